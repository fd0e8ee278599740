"""What a job's stops mean for the answer, and their form for a reader."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET, UnsetType

from ganger.domain.kube.phrase import Audience
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.interpreting.describing.shown_stop import ShownStop
from ganger.interpreting.describing.stop_words import (
    count_by_cause,
    describe_stop,
    describe_stop_counts,
    describe_whole_stop,
)
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Outlook, Remedy
from ganger.interpreting.findings.shown import render_quote
from ganger.interpreting.findings.stops import FAILURES, JobStops, Stop, StopCause
from ganger.why.answer.explanation import StopSummary
from ganger.why.answer.shown_remedies import render_remedies
from ganger.why.case.case import Case
from ganger.why.case.failed_pods import LONGEST_REPLACEMENT_US
from ganger.why.checks.forbidden_commands import delegate_if_forbidden
lazy from ganger.history.stops import life_of_job
lazy from ganger.why.checks.common.stop_cures import cure_for, find_suspect_node, suspect_node_cure
lazy from ganger.why.checks.controller.ended import stop_that_failed_job

_CAUSES_BY_CODE: Final[dict[str, tuple[StopCause, ...]]] = {
    Code.STARTUP_CRASHED: FAILURES,
    Code.STARTUP_INIT_FAILED: FAILURES,
    Code.STARTUP_RUNTIME_FAILED: FAILURES,
    Code.STARTUP_EVICTED: (StopCause.EVICTED_BY_KUBELET,),
    Code.STARTUP_NODE_GONE: (StopCause.NODE_LOST,),
    Code.STARTUP_NODE_NOT_READY: (StopCause.NODE_LOST,),
    Code.STARTUP_NODE_REBOOTED: (StopCause.NODE_LOST,),
}
"""The findings that describe a stop whose Pod is still there, and give its cure."""


class StopConclusions(NamedTuple):
    """A job's stops, and what follows from them. `StopSummary` describes the fields."""

    known: JobStops = JobStops()
    waits_after: Stop | None = None
    is_last_told: bool = False
    suspect_node: str | None = None
    cures: tuple[Remedy, ...] = ()
    was_interrupted: bool = False


def conclude_from_stops(case: Case, findings: Sequence[Finding], outlook: Outlook | None) -> StopConclusions:
    """Decide what the answer says about the job's stops. `outlook` is None for a job that has started."""
    known = case.stops
    if not (known.stops or known.undated):
        return StopConclusions(was_interrupted=outlook is not None and was_interrupted(case))
    told = {cause for each in findings for cause in _CAUSES_BY_CODE.get(each.code, ())}
    if fatal := stop_that_failed_job(case):
        told.add(fatal.cause)
    if any(each.code == Code.CONTROLLER_PODS_FAILED for each in findings):
        return StopConclusions(known)  # a queue evicts such a job again and again, whatever its timeout
    cures = [cure_for(case, stop) for stop in _last_stops_of_repeated_causes(known) if stop.cause not in told]
    advised = {remedy.phrase for each in findings for remedy in each.remedies}
    cures = [cure for cure in cures if cure.phrase not in advised]
    if suspect := find_suspect_node(known.stops):
        cures.insert(0, suspect_node_cure(suspect))
    concluded = StopConclusions(
        known,
        suspect_node=suspect,
        cures=tuple(dict.fromkeys(delegate_if_forbidden(case.state, cure) for cure in cures)),
    )
    if not known.stops or outlook is None:
        return concluded
    last = known.stops[-1]
    if last.cause in told or findings[0].code == Code.SCHEDULING_EVICTED:
        return concluded._replace(is_last_told=True)
    if outlook is Outlook.IDLE or case.ref.kind == "Pod" or _has_recovered(case, last):
        return concluded
    if outlook is Outlook.STUCK and _has_never_started(case):
        return concluded
    return concluded._replace(waits_after=last, is_last_told=True)


def _has_never_started(case: Case) -> bool:
    """Return True if the source has the job's whole life, and that has no start."""
    if not case.stops.is_complete:
        return False
    life, _ = life_of_job(case.cluster, case.state, case.ref)
    return life.started is None


def was_interrupted(case: Case) -> bool:
    """Return True if Pods of the job were deleted from their nodes, or it was suspended after its start."""
    if any(pod.deletion and pod.bound_to and pod.phase != "Pending" for pod in case.job.pods):
        return True
    if case.stops.pods_deleted_since or case.stops.is_complete:
        return case.stops.pods_deleted_since > 0
    jobs = (part.manifest for part in case.job.parts if part.ref.kind == "Job" and part.manifest)
    return any(job.get("spec", {}).get("suspend") and job.get("status", {}).get("startTime") for job in jobs)


def _last_stops_of_repeated_causes(known: JobStops) -> Iterator[Stop]:
    """Yield a stop for each cause that occurred more than once, the most frequent cause first."""
    last_by_cause = {stop.cause: stop for stop in known.stops}
    for cause, count in count_by_cause(known).most_common():
        if count > 1:
            yield last_by_cause.get(cause, Stop(at=0, cause=cause))


def _has_recovered(case: Case, stop: Stop) -> bool:
    """Return True if the job got over `stop`, so that today's wait has another origin, such as scaling."""
    running = [pod for pod in case.job.bound if pod.phase == "Running" and pod.deletion is None]
    may_keep_pod = stop.cause in FAILURES or stop.is_in_place
    if may_keep_pod and any(pod.uid == stop.pod_uid for pod in running):
        return True
    replaced_by = stop.at + LONGEST_REPLACEMENT_US
    if any(pod.phase == "Pending" and pod.created_us <= replaced_by for pod in case.job.pods):
        return False
    replacements = sum(pod.created_us >= stop.at for pod in running)
    return replacements + case.stops.pods_deleted_since >= max(len(stop.pods), 1)


def render_stops(known: JobStops, audience: Audience) -> tuple[ShownStop, ...]:
    return tuple(_render_stop(stop, audience) for stop in known.stops)


def _render_stop(stop: Stop, audience: Audience) -> ShownStop:
    may_quote = stop.preemptor is None or audience.sees(stop.preemptor)
    return ShownStop(
        time=rfc3339(stop.at),
        cause=stop.cause,
        by=stop.by or None,
        preemptor=stop.preemptor and audience.mask_subject(stop.preemptor),
        pod=stop.pod or None,
        node=stop.node or None,
        ran_seconds=None if stop.ran_for is None else stop.ran_for // SECOND,
        text=audience.render(describe_whole_stop(stop)),
        said=render_quote(stop.said, audience) if stop.said and may_quote else None,
    )


def render_stop_summary(concluded: StopConclusions, audience: Audience) -> StopSummary | UnsetType:
    counts = count_by_cause(concluded.known)
    if not counts:
        return UNSET
    last = concluded.waits_after
    return StopSummary(
        count=counts.total(),
        at_least=not concluded.known.is_complete,
        by_cause={cause.value: count for cause, count in counts.most_common()},
        text=describe_stop_counts(concluded.known, audience),
        waits_after="" if last is None else audience.render(describe_stop(last)),
        is_last_told=concluded.is_last_told,
        suspect_node=concluded.suspect_node,
        cures=render_remedies(concluded.cures, audience),
    )
