"""The events that only a real cluster has: what its recorder saw, and what its scheduler did."""

from collections.abc import Mapping
from typing import Final

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.handlers.bindings import complete_binding
from ganger.domain.handlers.claims import sync_volume_or_device
from ganger.domain.handlers.pod_changes import PodChange, put_on_node, require_pod, update_absent_nodes
from ganger.domain.objects import (
    DISRUPTION_TARGET,
    POD_SCHEDULED,
    Pod,
    PodStage,
    StatusCondition,
)
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.state import queueing_hints as hints
from ganger.domain.state.asks import refused_request_of
from ganger.domain.state.daemon_nominations import update_daemon_nominations
from ganger.domain.state.gpu import fold as gpu
from ganger.domain.state.gpu.fold import Reducer
from ganger.domain.state.read_objects import drop_object, put_object
from ganger.domain.state.requeueing import (
    update_entity_of_pod,
)
from ganger.domain.state.state import State

# The cluster


def _apply_cluster_observed(state: State, observed: ev.ClusterObserved, position: int, at: int) -> None:
    before = state.observed
    if before is None and position == 1:
        state.set_observed_cluster(observed)
    elif before is None or not observed.changes_same_recording(before):
        raise CorruptLog("only the first event can say that the log follows a real cluster")
    elif (before.schedules, before.evicts_others) == (observed.schedules, observed.evicts_others):
        state.set_observed_cluster(observed)
    else:
        _change_scheduling_scope(state, observed, position, at)


def fork_as_observed_only(state: State) -> State:
    """Return a fork of a real cluster's State in which ganger decides nothing, so all Pods are queued."""
    assert state.observed is not None
    other = state.fork(share_pods=False)
    for observed in state.observed.scheduler_change_events(()):
        _change_scheduling_scope(other, observed, state.position, state.at)
    update_daemon_nominations(other, state.position)
    return other


def _change_scheduling_scope(state: State, observed: ev.ClusterObserved, position: int, at: int) -> None:
    """Apply a change of which Pods ganger schedules or may evict.

    The queue begins anew. Decisions that ganger will no longer carry out are taken back.
    """
    # 1. Take the unbound and the evicted Pods out of all counts, while the old rules still apply.
    keys = [key for key, pod in state.pods.items() if pod.bound_to is None or key in state.evicted]
    pods = [state.writable_pod(key) for key in keys]
    changes = [PodChange(state, pod) for pod in pods]
    for name in list(state.queue.entities):
        state.queue.drop(name)
    state.set_observed_cluster(observed)
    # 2. If ganger schedules nothing now, forget its unconfirmed choices of volumes and devices.
    for kind, objects in () if state.schedules else sorted(state.other_objects.items()):
        for kept in (each for each in objects.values() if each.observed):
            kept.body, kept.observed, kept.revision = kept.observed, b"", position
            sync_volume_or_device(state, kind, kept.key, position, at)
    # 3. Undo the assumed bindings and the evictions that will not be carried out, and count the Pods again.
    for change in changes:
        node = change.pod.node
        with change:
            _take_back_decisions(state, change.pod, position)
        update_absent_nodes(state, node, position, at)
    state.recount_gpus()
    # 4. Fill the queue again.
    for pod in pods:
        update_entity_of_pod(state, pod, position, at)
    gpu.rebuild_gpu_policy_state(state, at)


def _take_back_decisions(state: State, pod: Pod, position: int) -> None:
    if pod.assumed is not None and pod.spec.scheduler not in state.schedules:
        pod.node, pod.assumed, pod.revision = None, None, position
    is_victim = pod.deletion is not None and not pod.deletion_observed
    if is_victim and not (state.schedules and state.may_evict(pod)):
        pod.deletion, pod.disruption, pod.revision = None, None, position


# Pods and verdicts


def _apply_pod_placed(state: State, placed: ev.PodPlaced, position: int, at: int) -> None:
    pod = require_pod(state, placed.pod, placed.uid)
    if state.schedules and pod.node == placed.node:
        complete_binding(state, pod, position, at)
        return
    if pod.node is not None:
        raise CorruptLog(f"Pod {pod.key} cannot have got {placed.node}: it is on {pod.node}")
    put_on_node(state, pod, placed.node, position, at)
    update_absent_nodes(state, pod.node, position, at)


def record_wait(state: State, pod: Pod, wait: ev.Wait, position: int, at: int) -> None:
    """Record what an unbound Pod of a real cluster waits for."""
    if state.stage_of(pod) is PodStage.FOREIGN:
        pod.wait = wait
        state.daemons.add(pod)
    elif pod.node is None:  # else it was assumed meanwhile, which has ended its wait
        pod.wait = wait
        update_entity_of_pod(state, pod, position, at)


def undo_eviction(state: State, pod: Pod, position: int) -> None:
    """Undo the eviction of `pod`. A preemptor that has counted on its capacity must be tried again."""
    if pod.disruption is None or pod.deletion_observed:
        raise CorruptLog(f"Pod {pod.key} cannot be spared: it does not wait to be deleted")
    with PodChange(state, pod):
        pod.disruption, pod.deletion = None, None
        pod.generation -= 1
    for group in () if pod.group is None else state.chain_to_root(pod.group).groups:
        if group.disruption and not any(
            each.disruption for each in state.bound_pods_below(group.kind, group.key)
        ):
            group.disruption, group.revision = None, position
    for key in sorted(state.nominated):
        if (entity := state.entity_of(state.pods[key])) is not None:
            entity.changed = position
            state.queue.put(entity)


def _apply_verdict_observed(state: State, verdict: ev.VerdictObserved, position: int, at: int) -> None:
    """Record a condition that was observed on a Pod or a group.

    Where ganger does not decide, a refusal counts as an attempt: the entity then waits for a change.
    """
    kind, _, key = verdict.subject.partition("/")
    condition = StatusCondition(
        "True" if verdict.status == "True" else "False", verdict.reason, verdict.message, verdict.since
    )
    if kind == "Pod":
        pod = require_pod(state, key, verdict.uid)
        _set_observed_condition(state, pod, verdict.condition, condition)
        pod.revision = position
        entity = state.entity_of(pod)
    else:
        group = state.group_of(verdict.subject)
        if group is None or group.uid != verdict.uid:
            raise CorruptLog(f"there is no {kind} {key} with uid {verdict.uid}")
        if verdict.condition == f"{kind}InitiallyScheduled":
            group.condition = condition
        elif verdict.condition == DISRUPTION_TARGET:
            group.disruption = condition
        group.revision = position
        entity = state.entity_of_group(kind, key)
    if entity is None or verdict.status != "False" or state.schedules:
        return  # where ganger decides, only its own attempts count
    entity.attempts = max(entity.attempts, verdict.attempts)
    if entity.gate is None:
        _record_external_refusal(state, entity, position)


def _set_observed_condition(state: State, pod: Pod, kind: str, condition: StatusCondition) -> None:
    if kind == POD_SCHEDULED and pod.node is None:
        pod.condition = condition
        if state.stage_of(pod) is PodStage.FOREIGN:
            state.daemons.add(pod)  # again, since a refusal can end its nomination
    elif kind == DISRUPTION_TARGET:
        with PodChange(state, pod):
            pod.disruption = condition


def _record_external_refusal(state: State, entity: Entity, position: int) -> None:
    """Record another scheduler's "unschedulable" verdict as a failed attempt of the queued entity."""
    asks = refused_request_of(state, entity)
    entity.snapshot = position
    entity.verdict = LastOutcome.REJECTED
    entity.wakes_on = hints.change_kind_to_wake_on(state, entity, list(state.pending_pods_of(entity)), asks)
    entity.woken = state.queue.last_change_position(entity.wakes_on)
    state.queue.put(entity, asks)


# Objects that are only read, and notes


def _apply_object_observed(state: State, seen: ev.ObjectObserved, position: int, _: int) -> None:
    state.update_time_limits(seen.kind, seen.key, put_object(state.read_objects, seen, position))


def _apply_object_gone(state: State, gone: ev.ObjectGone, _position: int, _: int) -> None:
    state.update_time_limits(gone.kind, gone.key, drop_object(state.read_objects, gone))


def _apply_kind_listed(state: State, listed: ev.KindListed, position: int, _: int) -> None:
    state.listed.add((listed.kind, listed.namespace))


def _validate_advice_event(state: State, advice: ev.Advised, position: int, _: int) -> None:
    """Only validate the event: advice binds nothing and evicts nothing."""
    if not 0 <= advice.snapshot < position:
        raise CorruptLog(f"advice cannot be based on position {advice.snapshot}")


def _ignore_not_understood(state: State, unread: ev.NotUnderstood, position: int, _: int) -> None:
    """Change nothing: the event only records that an unreadable object was there."""


def _ignore_not_watched(state: State, gap: ev.NotWatched, position: int, _: int) -> None:
    """Do nothing: a gap in the recording is read from the log directly, not from the State."""


REDUCERS: Final[Mapping[type[ev.Fact], Reducer]] = {
    ev.ClusterObserved: _apply_cluster_observed,
    ev.PodPlaced: _apply_pod_placed,
    ev.Advised: _validate_advice_event,
    ev.VerdictObserved: _apply_verdict_observed,
    ev.NotUnderstood: _ignore_not_understood,
    ev.NotWatched: _ignore_not_watched,
    ev.KindListed: _apply_kind_listed,
    ev.ObjectObserved: _apply_object_observed,
    ev.ObjectGone: _apply_object_gone,
}
"""The reducers for the events of a real cluster."""
