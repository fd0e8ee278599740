"""Turns the stored Events and the verdicts of a log back into Kubernetes Events and conditions."""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.events.observed_events import VerdictObserved
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.times import rfc3339, rfc3339_micro, strip_zero_micros
from ganger.domain.objects import POD_SCHEDULED
from ganger.domain.state.state import State
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT, ROUTINE
from ganger.interpreting.workloads.reporters.kai import EVICTION_ANNOTATIONS
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED, EVENT, SCHEDULED
from ganger.worker.cluster_view import ClusterView

type Verdicts = Mapping[str, VerdictObserved]
"""The newest verdicts on one Pod or group, by the type of their condition."""


def newest_verdicts(cluster: ClusterView, state: State) -> Mapping[str, Verdicts]:
    """Return the verdicts on groups, and on Pods that wait or are evicted, by subject."""
    uids = {pod.subject: pod.uid for pod in state.pods.values() if pod.node is None or pod.disruption}
    groups = (*state.groups.values(), *state.composites.values())
    uids |= {group.subject: group.uid for group in groups}
    newest: dict[str, dict[str, VerdictObserved]] = {}
    for subject, stored in cluster.log.events_with_their_subject(list(uids), until=state.position):
        if stored.type == VerdictObserved.__name__:
            verdict = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(verdict, VerdictObserved)
            if (verdict.subject, verdict.uid) == (subject, uids[subject]):
                _add_verdict(newest.setdefault(subject, {}), verdict)
    return newest


def _add_verdict(verdicts: dict[str, VerdictObserved], verdict: VerdictObserved) -> None:
    """Put `verdict` last. An older refusal in an Event goes: Events are read last, so it would seem newer."""
    if EVENT in verdicts and verdicts[EVENT].status == "False":
        del verdicts[EVENT]
    verdicts.pop(verdict.condition, None)
    verdicts[verdict.condition] = verdict


def condition_of(verdict: VerdictObserved) -> dict[str, str]:
    return {
        "type": verdict.condition,
        "status": verdict.status,
        "reason": verdict.reason,
        "message": verdict.message,
        "lastTransitionTime": rfc3339(verdict.since),
    }


def events_of_verdicts(manifest: dict[str, Any], verdicts: Verdicts) -> Iterator[dict[str, Any]]:
    """Yield an Event about the object `manifest` for each verdict that an Event has given or counted."""
    metadata = manifest["metadata"]
    for condition, verdict in verdicts.items():
        if not verdict.attempts:
            continue
        reporter, reason = verdict.scheduler, verdict.reason
        if condition == POD_SCHEDULED:
            reason = "FailedScheduling"
        elif condition == SCHEDULED:
            reason = "Unschedulable"
        elif reporter == "kueue":
            reporter = "kueue-admission"
            reason = "Pending" if condition == ADMITTED else reason
        name = f"{metadata['name']}.{manifest['kind']}.{condition}".lower()
        about = {field: manifest[field] for field in ("apiVersion", "kind")}
        yield restore_event(
            {
                "metadata": {"name": name, "namespace": metadata["namespace"]},
                "about": about | {"name": metadata["name"], "uid": verdict.uid},
                "by": reporter,
                "reason": reason,
                "message": verdict.message,
                "count": verdict.attempts,
                "since": verdict.since,
                "last": verdict.last or verdict.since,
            }
        )


def restore_event(stored: dict[str, Any]) -> dict[str, Any]:
    """Return the Kubernetes Event for an object of the kind KUBE_EVENT."""
    metadata = stored["metadata"]
    if eviction := stored.get("eviction"):
        notes = {name: eviction[field] for name, field in EVICTION_ANNOTATIONS.items() if field in eviction}
        metadata = metadata | {"annotations": notes}
    is_normal = "isNote" in stored or stored["reason"] in ROUTINE
    return {
        "apiVersion": "v1",
        "kind": KUBE_EVENT.name,
        "metadata": metadata,
        "involvedObject": stored["about"] | {"namespace": metadata["namespace"]},
        "type": "Normal" if is_normal else "Warning",
        "reason": stored["reason"],
        "message": stored.get("message", ""),
        "reportingComponent": stored["by"],
        "firstTimestamp": strip_zero_micros(rfc3339_micro(stored["since"])),
        # A `lastTimestamp` could move the time of the dump forward.
        "series": {"count": stored.get("count", 1), "lastObservedTime": rfc3339_micro(stored["last"])},
    }
