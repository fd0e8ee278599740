"""Finds the signs of stops in the events of a log, and in the objects of a State.

A sign is read from one object alone. Whether the Pod then ended, or was being deleted anyway, is decided in
`merging.py`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.events import (
    Event,
    ObjectObserved,
    PodDeleted,
    PodEvicted,
    PodUpdated,
    VerdictObserved,
)
from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import DISRUPTION_TARGET
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.findings.stops import StopCause, StopDetail, StopSign
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.interpreting.workloads.reporters import disruptions, kubelet
from ganger.interpreting.workloads.reporters.disruptions import DEACTIVATED
from ganger.interpreting.workloads.trimming.verdicts import EVENT

SubjectSign = tuple[str, str, StopSign]
"""The subject and the uid of an object, and a sign about it. An unknown uid is empty, or is the key."""
type _StatusReader = Callable[[ManifestSection, int], Iterable[StopSign]]

POD_COLLECTOR: Final = "podgc"
"""The actor that ends the Pods of a deleted node in a simulated cluster. It writes no condition."""

_TYPES_WITH_SIGNS: Final = frozenset({ObjectObserved, VerdictObserved, PodEvicted})
_FAILED: Final = b'"Failed"'
_SAME_OCCURRENCE_US: Final = 2 * SECOND
"""A controller with an outdated cache repeats an Event within this time."""


def may_have_signs(event: Event) -> bool:
    """Rule out most events at a fraction of the cost of `signs_in`."""
    payload = event.payload
    if type(payload) in _TYPES_WITH_SIGNS or event.actor == POD_COLLECTOR:
        return True
    return type(payload) is PodUpdated and payload.status is not UNSET and _FAILED in bytes(payload.status)


def signs_in(event: Event) -> Iterator[SubjectSign]:
    """Yield the signs in an event of the log. Later events may repeat a sign."""
    match payload := event.payload:
        case ObjectObserved() if _may_object_have_signs(payload):
            yield from signs_in_object(payload.kind, msgspec.json.decode(payload.object), event.at)
        case VerdictObserved(status="True"):
            if sign := _verdict_sign(payload):
                yield payload.subject, payload.uid, sign
        case PodEvicted():
            yield f"Pod/{payload.pod}", payload.uid, _own_eviction_sign(payload)
        case PodUpdated() | PodDeleted() if event.actor == POD_COLLECTOR:
            uid = payload.uid if isinstance(payload, PodDeleted) else ""
            yield f"Pod/{payload.key}", uid, StopSign(at=event.at, cause=StopCause.NODE_LOST)
        case PodUpdated(status=msgspec.Raw() as status) if _FAILED in bytes(status):
            finished = payload.times.finished if payload.times else None
            manifest = {"status": msgspec.json.decode(status)}
            for each in _read_status(_pod_signs, manifest, finished or event.at):
                yield f"Pod/{payload.key}", "", each


def signs_in_object(kind: str, manifest: Mapping[str, Any], seen_at: int = 0) -> Iterator[SubjectSign]:
    """Yield the signs in a stored object. `kind` has its API group, as in `ObjectObserved`.

    `seen_at` dates the failure of a Pod whose status has no time; without it, that failure has no sign.
    """
    metadata = manifest["metadata"]
    namespace = metadata.get("namespace", "")
    if kind == KUBE_EVENT.name:
        about = manifest["about"]
        for sign in _event_signs(manifest):
            yield f"{about['kind']}/{namespace}/{about['name']}", about["uid"], sign
    elif kind in _STATUS_READERS:
        subject_kind = "Pod" if kind == POD_STATUS.name else kind.partition(".")[0]
        for sign in _read_status(_STATUS_READERS[kind][1], manifest, seen_at):
            yield f"{subject_kind}/{namespace}/{metadata['name']}", metadata.get("uid", ""), sign


def _may_object_have_signs(observed: ObjectObserved) -> bool:
    if observed.kind in _STATUS_READERS:
        return _STATUS_READERS[observed.kind][0] in bytes(observed.object)
    return observed.kind == KUBE_EVENT.name


def _read_status(reader: _StatusReader, manifest: Mapping[str, Any], seen_at: int) -> list[StopSign]:
    """Return the signs in an object's status. A malformed status proves no stop, so it has none."""
    try:
        return list(reader(ManifestSection(manifest).at("status"), seen_at))
    except ValueError:
        return []


def _verdict_sign(verdict: VerdictObserved) -> StopSign | None:
    at = verdict.since
    said = Quoted(by=verdict.scheduler, reason=verdict.reason, message=verdict.message, since=at, last=at)
    if verdict.condition == DISRUPTION_TARGET:
        return disruptions.parse_disruption_target(said)
    return disruptions.parse_stop_event("Pod", said) if verdict.condition == EVENT else None


def _own_eviction_sign(evicted: PodEvicted) -> StopSign:
    said = Quoted(by="ganger", reason=PREEMPTED, message=evicted.message, since=evicted.at, last=evicted.at)
    sign = StopSign(at=evicted.at, cause=StopCause.PREEMPTED_BY_SCHEDULER, by=said.by, said=said)
    if evicted.released:
        return replace(sign, cause=StopCause.EVICTED, detail=StopDetail.RELEASED)
    return replace(sign, preemptor=(evicted.preemptor,))


def _event_signs(stored: Mapping[str, Any]) -> Iterator[StopSign]:
    """Yield the signs of the first and the last occurrence of a Kubernetes Event."""
    said = msgspec.convert(stored, Quoted)
    sign = disruptions.parse_stop_event(stored["about"]["kind"], said)
    if sign is None:
        return
    if (eviction := stored.get("eviction", {})).get("name"):
        sign = replace(sign, preemptor=(f"PodGroup/{eviction.get('namespace', '')}/{eviction['name']}",))
    if eviction.get("action") in ("consolidation", "reclaim", "stalegangeviction"):
        sign = replace(sign, detail=eviction["action"])
    yield replace(sign, at=said.since, said=replace(said, last=said.since))
    if sign.at - said.since > _SAME_OCCURRENCE_US:
        yield replace(sign, count=stored.get("count", 1))


def _pod_signs(status: ManifestSection, seen_at: int) -> Iterator[StopSign]:
    """Yield the earlier failures of a Pod's containers, and then what has ended their current runs."""
    containers = _deciding_containers(status)
    for container in containers:
        if container.before and container.before.reason == kubelet.RESTARTING_ALL:
            yield from _restart_of_all_signs(container, seen_at)
        elif container.before and container.before.code and container.before.ended:
            has_restarted = container.is_running or container.has_ended
            yield _exit_sign(container, container.before, container.restarts + (not has_restarted))
    exits = [
        _exit_sign(each, each.failure, each.restarts + 1)
        for each in containers
        if each.has_ended and each.failure and each.failure.code and each.failure.ended
    ]
    if status.text("phase") != "Failed":
        yield from exits
        return
    first_exit = min(exits, key=lambda sign: sign.at, default=None)
    ending = _ending_sign(status, first_exit, seen_at)
    if ending.at or ending.is_no_stop:
        yield ending


def _deciding_containers(status: ManifestSection) -> list[kubelet.ContainerReport]:
    """Return a Pod's containers. Once a main container has run, an init container can only be a sidecar."""
    for field in ("initContainerStatuses", "containerStatuses"):
        for each in status.items_of(field):
            _validate_container_status(each)
    containers = list(kubelet.container_reports(status.fields))
    main = [each for each in containers if not each.is_init]
    has_run = any(each.is_running or each.has_ended or each.before for each in main)
    return main if has_run else containers


def _validate_container_status(container: ManifestSection) -> None:
    """Raise ValueError if a field from which a sign is made has the wrong type."""
    container.text("name")
    container.number("restartCount", 0)
    for state in (container.at("state"), container.at("lastState")):
        state.at("waiting").text("reason")
        state.at("running").text("startedAt")
        for field in ("reason", "startedAt", "finishedAt"):
            state.at("terminated").text(field)


def _exit_sign(container: kubelet.ContainerReport, ended: kubelet.ContainerExit, count: int) -> StopSign:
    sign = _failure_sign(container, ended.ended, count)
    if ended.is_reboot:
        return replace(sign, detail=StopDetail.REBOOT)
    return disruptions.with_exit(sign, ended.code, ended.reason)


def _restart_of_all_signs(container: kubelet.ContainerReport, seen_at: int) -> Iterator[StopSign]:
    """Yield the last restart by a rule RestartAllContainers. The next start or the wait for it dates it."""
    if container.has_ended:
        at = container.failure.began if container.failure else 0
    else:
        at = container.began or seen_at
    if at:
        sign = _failure_sign(container, at, container.restarts)
        yield replace(sign, detail=StopDetail.ALL_CONTAINERS_RESTARTED)


def _failure_sign(container: kubelet.ContainerReport, at: int, count: int) -> StopSign:
    return StopSign(at=at, cause=StopCause.CONTAINER_FAILED, container=container.name, count=max(count, 1))


def _ending_sign(status: ManifestSection, first_exit: StopSign | None, seen_at: int) -> StopSign:
    """Return why a Pod has failed. Its exit codes are the cause only if nothing ended it from outside."""
    # A condition that is still true has the time of the Pod's start.
    unmet = (each for each in status.items_of("conditions") if each.text("status") != "True")
    changes = (each.time("lastTransitionTime") or 0 for each in unmet)
    failure = first_exit or StopSign(at=max(changes, default=0) or seen_at, cause=StopCause.CONTAINER_FAILED)
    no_stop = replace(failure, is_no_stop=True)
    reason = status.text("reason")
    said = Quoted(
        by=kubelet.KUBELET, reason=reason, message=status.text("message"), since=failure.at, last=failure.at
    )
    if target := status.first_true_condition("", DISRUPTION_TARGET):
        sign = disruptions.parse_disruption_target(target)
        # A drain also evicts Pods that have long failed.
        had_failed = first_exit is not None and sign.at > first_exit.at + _SAME_OCCURRENCE_US
        if not (had_failed and sign.cause is StopCause.EVICTED):
            # A kubelet sets the condition only after the containers have ended.
            return replace(sign, at=min(sign.at or failure.at, failure.at))
    if target := status.first_true_condition(disruptions.KUEUE, "TerminationTarget"):
        eviction = target.reason.partition("WorkloadEvictedDueTo")[2]
        return (disruptions.parse_kueue_eviction(eviction, target) if eviction else None) or no_stop
    if kubelet.is_pod_rejected(status.fields):
        # After a reboot, the kubelet admits its Pods anew, maybe before their devices are back.
        return failure if failure.detail == StopDetail.REBOOT else no_stop
    return disruptions.parse_pod_reason(said) or replace(failure, detail=reason or failure.detail)


def _workload_signs(status: ManifestSection, _: int) -> Iterator[StopSign]:
    """Yield the counters of a Workload's evictions, and its last eviction."""
    counts = _eviction_counts(status)
    for cause, count in counts.items():
        yield StopSign(at=0, cause=cause, by=disruptions.KUEUE, count=count, is_counter=True)
    evicted = status.first_true_condition(disruptions.KUEUE, "Evicted")
    if evicted is None:
        yield from _past_preemption_signs(status, counts)
        return
    if disruptions.may_precede_admission(evicted.reason) and not status.first_true_condition("", "Admitted"):
        return
    # The merge rule compares the counts of signs with one reason, and an Event `Preempted` has another count.
    said = replace(evicted, reason="Evicted") if evicted.reason == "Preempted" else evicted
    if sign := disruptions.parse_kueue_eviction(evicted.reason, said):
        preempted = status.first_true_condition("", "Preempted")
        if preempted and preempted.reason.startswith("InCohort"):
            sign = replace(sign, detail=sign.detail or StopDetail.RECLAIM)
        yield replace(sign, count=counts.get(sign.cause, 1), is_counter=not sign.at)


def _eviction_counts(status: ManifestSection) -> dict[StopCause, int]:
    counts: dict[StopCause, int] = {}
    for counter in status.at("schedulingStats").items_of("evictions"):
        reason = "DueTo".join(filter(None, (counter.text("reason"), counter.text("underlyingCause"))))
        count = counter.number("count", 0)
        if count and reason != DEACTIVATED and not disruptions.may_precede_admission(reason):
            is_preemption = counter.text("reason") == "Preempted"
            cause = StopCause.PREEMPTED_BY_QUEUE if is_preemption else StopCause.EVICTED_BY_QUEUE
            counts[cause] = counts.get(cause, 0) + count
    return counts


def _past_preemption_signs(status: ManifestSection, counts: Mapping[StopCause, int]) -> Iterator[StopSign]:
    """Yield the preemption of a Workload that has quota again, so that Evicted has lost its time.

    The condition Requeued stays true. It has the time of the first preemption, and the message of the last.
    """
    requeued = status.first_true_condition(disruptions.KUEUE, "Requeued")
    if requeued and requeued.reason == "Preempted" and sum(counts.values()) <= 1:
        if sign := disruptions.parse_kueue_eviction(requeued.reason, requeued):
            yield replace(sign, is_counter=True)
    elif any(each.text("type") == "Preempted" for each in status.items_of("conditions")):
        yield StopSign(at=0, cause=StopCause.PREEMPTED_BY_QUEUE, by=disruptions.KUEUE, is_counter=True)


def _job_set_signs(status: ManifestSection, _: int) -> Iterator[StopSign]:
    return _restart_counter(status.number("restarts", 0))


def _spark_signs(status: ManifestSection, _: int) -> Iterator[StopSign]:
    return _restart_counter(status.number("executionAttempts", 0) - 1)


def _volcano_signs(status: ManifestSection, _: int) -> Iterator[StopSign]:
    return _restart_counter(status.number("retryCount", 0) - status.number("resumeCount", 0))


def _restart_counter(restarts: int) -> Iterator[StopSign]:
    if restarts > 0:
        yield StopSign(at=0, cause=StopCause.RESTARTED_BY_OPERATOR, count=restarts, is_counter=True)


def _kubeflow_signs(status: ManifestSection, _: int) -> Iterator[StopSign]:
    if (said := status.first_true_condition("training-operator", "Restarting")) and said.since:
        yield StopSign(at=said.since, cause=StopCause.RESTARTED_BY_OPERATOR, by=said.by, said=said)


_STATUS_READERS: Final[Mapping[str, tuple[bytes, _StatusReader]]] = {
    POD_STATUS.name: (b'"status"', _pod_signs),
    KUEUE_WORKLOAD.name: (b"vict", _workload_signs),  # in `Evicted` and `evictions`
    "Job.batch.volcano.sh": (b'"retryCount"', _volcano_signs),
    "JobSet.jobset.x-k8s.io": (b'"restarts"', _job_set_signs),
    "SparkApplication.sparkoperator.k8s.io": (b'"executionAttempts"', _spark_signs),
    **{
        f"{framework}Job.kubeflow.org": (b'"Restarting"', _kubeflow_signs)
        for framework in ("JAX", "MPI", "Paddle", "PyTorch", "TF", "XGBoost")
    },
}
"""By kind: a text without which an object has no sign and need not be decoded, and the reader."""
