"""Decides whether a change is what the signs of a stop point to. A preemption gets a trial instead.

A sign says what the evicting program has reacted to: a node that went out of use, a taint, a shortage on the
node, or a stopped queue. The change that has brought this about is to blame. No other change is, however near
it is in time, since the log does not show who has evicted or deleted a Pod.
"""

from typing import Final

from ganger.domain.kube import kinds
from ganger.domain.kube.taints import NO_EXECUTE
from ganger.domain.kube.times import SECOND
from ganger.interpreting.describing.operations import OutageStage, outage_stage
from ganger.interpreting.findings.changes import Action, Change, ListItem
from ganger.interpreting.findings.stops import POD_LIMITS, SLOW_END_US, Stop, StopCause, StopDetail

WATCH_SKEW_US: Final = 5 * SECOND


def was_in_effect(change: Change, stop: Stop) -> bool:
    """Nodes and Pods have their own watches, so a change can reach the log just after its effect."""
    has_begun = change.position <= stop.position or change.at <= stop.at + WATCH_SKEW_US
    is_over = change.taken_back is not None and change.taken_back < stop.at - WATCH_SKEW_US
    return has_begun and not is_over


def explains_stop(change: Change, stop: Stop) -> bool:
    """Whether a change of the stopped Pod's node, devices or queue has led to the stop."""
    if not was_in_effect(change, stop):
        return False
    if stage := outage_stage(change):
        return _follows_outage(stop, stage)
    if change.kind == kinds.NODE.name:
        return _is_named_taint(change, stop) or _is_named_pressure(change, stop)
    is_just_before = stop.at - change.at <= SLOW_END_US
    return is_just_before and (_taints_devices(change, stop) or _stops_queue(change, stop))


def _follows_outage(stop: Stop, stage: OutageStage) -> bool:
    """A node that is down loses its Pods. From a node that is closed, they are evicted or deleted."""
    if stage in (OutageStage.FAILURE, OutageStage.DELETION):
        return stop.cause is StopCause.NODE_LOST
    if stop.cause in (StopCause.DRAINED, StopCause.SCALED_DOWN):
        return True
    # A cordon that was in effect has already made such a stop a drain.
    return stage is not OutageStage.CORDON and names_no_reason(stop)


def names_no_reason(stop: Stop) -> bool:
    return stop.cause in (StopCause.EVICTED, StopCause.DELETED) and not stop.detail


def _is_named_taint(change: Change, stop: Stop) -> bool:
    taints = (each.after for each in change.fields if each.path[:-1] == ("spec", "taints") and each.after)
    keys = {taint["key"] for taint in taints if taint.get("effect") == NO_EXECUTE}
    is_for_taint = stop.cause is StopCause.EVICTED and stop.detail == StopDetail.TAINT
    return is_for_taint and not keys.isdisjoint(stop.detail_names or keys)


def _is_named_pressure(change: Change, stop: Stop) -> bool:
    if stop.cause is not StopCause.EVICTED_BY_KUBELET or stop.detail in POD_LIMITS:
        return False
    for field in change.fields:
        match field.path, field.after:
            case ("status", "conditions", ListItem(((_, name),)), *_), {"status": "True"} | "True":
                return name.endswith("Pressure")
            case _:
                pass
    return False


def _taints_devices(change: Change, stop: Stop) -> bool:
    is_of_devices = change.kind in (kinds.DEVICE_TAINT_RULE.name, kinds.RESOURCE_SLICE.name)
    written = change.manifest if change.action is Action.CREATED else [each.after for each in change.fields]
    return stop.detail == StopDetail.DEVICE_TAINT and is_of_devices and NO_EXECUTE in repr(written)


def _stops_queue(change: Change, stop: Stop) -> bool:
    drains = any(
        (each.path, each.after) == (("spec", "stopPolicy"), "HoldAndDrain") for each in change.fields
    )
    return drains and stop.detail == f"{change.ref.kind}Stopped"
