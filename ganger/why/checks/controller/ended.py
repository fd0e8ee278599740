"""A job has ended: it has succeeded, has failed, is past its deadline, or is deleted."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.events import ObjectGone
from ganger.domain.kube.phrase import Phrase, QuotedText, Ref, join_first_few
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import by_count
from ganger.domain.objects import Pod
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.history.history import newest_event_of
from ganger.interpreting.describing.stop_words import describe_stop_as_cause, time_run_suffix
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import Command, kubectl, kubectl_on_object
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Quoted, Remedy, Stage, Topic
from ganger.interpreting.findings.stops import (
    FAILURES,
    OWN_FAILURES,
    Stop,
    StopCause,
    StopDetail,
    is_deletion,
)
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobPart
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.reporters import kubelet
from ganger.interpreting.workloads.stops.pod_names import PodNames
from ganger.trial.setbacks import is_termination_overdue
from ganger.why.case.absent_members import gang_shortfall
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.common.first_failure import (
    first_failure,
    is_evicted_by_kubelet,
    is_member_still_down,
    logs_of_first_failure,
    name_first_pod,
    stop_of_first_failed_pod,
)
from ganger.why.checks.common.job_parts import metadata_of, parsed_top_level_job, unfinished_job_objects
from ganger.why.checks.common.node_health import stuck_pod_remedies
from ganger.why.checks.common.stop_cures import cure_for
from ganger.why.checks.controller.volcano_policies import with_volcano_policy
lazy from ganger.why.checks.startup.crash import CrashAtStartCheck
lazy from ganger.why.checks.startup.image_and_runtime import RuntimeFailureCheck

_IGNORE_DISRUPTIONS: Final = (
    "restartPolicy: Never and podFailurePolicy: "
    "{rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}"
)
_FAILS_AFTER_STOP_US: Final = 600 * SECOND
"""A controller may count a Pod only after its grace period, and a driver gives up even later."""
_NOTICES_SILENCE_US: Final = 60 * SECOND
"""The node controller waits 50 s for a silent node, so the job's other Pods can notice the loss first."""
_CURED_IN_TEMPLATE: Final = (StopCause.EVICTED_BY_KUBELET, StopCause.SCALED_DOWN)
_BACKOFF_LIMIT_EXCEEDED: Final = "BackoffLimitExceeded"
_CAUSES_BY_REASON: Final = {
    _BACKOFF_LIMIT_EXCEEDED: "its Pods failed more often than its backoffLimit allows",
    "PodFailurePolicy": "a failed Pod matched a FailJob rule of its podFailurePolicy",
    "FailedIndexes": "some of its indexes used up their backoffLimitPerIndex, or matched a FailIndex rule",
    "MaxFailedIndexesExceeded": "more of its indexes failed than maxFailedIndexes allows",
    "ValidationFailed": "{by} rejected its spec as invalid",
    "AppFailed": "its Ray application failed",
    "SubmissionFailed": "the submission of its Ray job failed",
}
"""What the reason in a failed job's status means."""
_CAUSES_BY_MESSAGE: Final = {
    "reached the specified backoff limit": _CAUSES_BY_REASON[_BACKOFF_LIMIT_EXCEEDED],
    "failed to run spark-submit": "spark-submit exited with an error",
}
"""The same for operators that give one reason for all failures, by words in their message."""


class JobEndedCheck(Check):
    """A job has succeeded or failed, a part of it has failed, or its deadline is over.

    - `controller.failed`: The job has failed. The answer begins with what kept its Pods from running, even if
      they were deleted. If an eviction made it fail, the answer names the preemptor or the autoscaler.
      If a deleted Pod's node was not ready just before the failure, that is the likely cause.
    - `controller.childFailed`: A part of the job has failed, such as the last Job of a CronJob.
    - `controller.restarts`: A JobSet is restarting, and waits for its old Pods to end.
    - `controller.deadlineExceeded`: The job has exceeded `activeDeadlineSeconds`, which includes waiting
      time.
    - `controller.finished`: The job has succeeded. That counts as started.
    """

    codes = (
        "controller.finished",
        Code.CONTROLLER_FAILED,
        Code.CONTROLLER_CHILD_FAILED,
        Code.CONTROLLER_DEADLINE_EXCEEDED,
        Code.CONTROLLER_RESTARTS,
    )

    def run(self, case: Case) -> Iterator[Finding]:
        job, top = case.job, parsed_top_level_job(case)
        if top is not None and top.succeeded is not None:
            yield Finding(
                code="controller.finished",
                status=Effect.CLEARED,
                topic=Topic.SUCCEEDED,
                summary=("it has succeeded",),
                clauses=(
                    (
                        job.parts[0].ref,
                        f" finished{_at_time_suffix(top.succeeded)}, and needs no more Pods",
                    ),
                ),
            )
            return
        for part in job.parts:
            if part.facts is not None and (said := part.facts.failed) is not None:
                if top is not None and top.restarts and not top.has_ended:
                    yield _restarting_finding(case, part)
                elif part.facts.resume:
                    yield with_volcano_policy(
                        case, part, _aborted_finding(part, part.facts.resume, said), None
                    )
                elif said.reason == "DeadlineExceeded":
                    yield _deadline_exceeded_finding(case, part, part.facts, said)
                else:
                    yield _failed_finding(case, part, said)
                return
        if len(job.bound) < (job.needed or 0):
            for part, facts in unfinished_job_objects(case):
                if facts.deadline is not None and facts.deadline <= case.now:
                    yield _deadline_exceeded_finding(case, part, facts, None)
                    return


def _restarting_finding(case: Case, part: JobPart) -> Finding:
    leaving = [pod for pod in case.job.pods if pod.deletion is not None and not pod.terminal]
    clauses: list[Phrase] = [("its controller restarts it once the old Pods are gone",)]
    remedies: tuple[Remedy, ...] = (
        Remedy(kind=Fix.WAIT, phrase=("wait until its controller has restarted it",)),
    )
    refs = [Ref.parse(pod.subject) for pod in leaving]
    stuck = [pod for pod in leaving if is_termination_overdue(case.state, pod, case.now)]
    has_own_finding = bool(stuck and case.job.missing)
    if leaving and not has_own_finding:
        clauses.append(
            (
                *join_first_few((ref,) for ref in refs),
                f" {by_count(len(refs), 'is', 'are')} still terminating",
            )
        )
    if stuck:
        remedies = () if has_own_finding else stuck_pod_remedies(case.state, stuck)
    elif leaving:
        phrase = ("if ", refs[0], " does not terminate, check its node and its finalizers")
        remedies = (
            Remedy(kind=Fix.CHECK_POD, phrase=phrase, commands=(kubectl_on_object("describe", refs[0]),)),
        )
    return Finding(
        code=Code.CONTROLLER_RESTARTS,
        status=Effect.BLOCKS if stuck else Effect.WAITS,
        summary=("it is restarting because ", part.ref, " failed"),
        clauses=tuple(clauses),
        remedies=remedies,
        results_from=(Code.SCHEDULING_MEMBER_STUCK,) if stuck else (Stage.STARTUP,),
    )


def _aborted_finding(part: JobPart, resume: Command, said: Quoted) -> Finding:
    return Finding(
        code=Code.CONTROLLER_SUSPENDED,
        status=Effect.BLOCKS,
        summary=("it was suspended or aborted",),
        clauses=((part.ref, f" stopped{_at_time_suffix(said)}, and creates no Pods until it is resumed"),),
        said=said if said.message else None,
        remedies=(Remedy(kind=Fix.RESUME, phrase=("resume ", part.ref), commands=(resume,)),),
        results_from=(Stage.STARTUP,),
    )


def _failed_finding(case: Case, part: JobPart, quote: Quoted) -> Finding:
    """Return the finding of a failed job or part, led by the stop or the Pod that made it fail."""
    is_top = part is case.job.parts[0]
    stop = stop_that_failed_job(case)
    finding = Finding(
        code=Code.CONTROLLER_FAILED if is_top else Code.CONTROLLER_CHILD_FAILED,
        status=Effect.BLOCKS,
        summary=_describe_reported_cause(case, quote),
        clauses=tuple(_failure_clauses(case, part, quote)),
        said=quote,
        remedies=(_resubmission(case),),
        results_from=(Stage.SCHEDULING, Stage.STARTUP),
    )
    if stop is None:
        finding = _with_warning_of_deleted_pod(case, finding, quote)
    else:
        finding = _with_fatal_stop(case, part, finding, stop)
    finding = _with_silent_node(case, finding, quote, stop)
    finding = with_volcano_policy(case, part, finding, stop)
    if is_top:
        return finding
    return replace(finding, summary=("its ", part.ref, " failed because ", *finding.summary))


def _describe_reported_cause(case: Case, quote: Quoted) -> Phrase:
    """Return the cause of a failure as far as the status of the job and of its parts shows it."""
    if quote.reason != _BACKOFF_LIMIT_EXCEEDED and (child := _part_at_backoff_limit(case)):
        return "the Pods of ", child.ref, " failed more often than its backoffLimit allows"
    if quote.reason in _CAUSES_BY_REASON:
        return (_CAUSES_BY_REASON[quote.reason].format(by=quote.by),)
    for words, cause in _CAUSES_BY_MESSAGE.items():
        if words in quote.message:
            return (cause,)
    marked = f"{quote.by or 'its controller'} marked it as failed"
    if quote.reason in ("", "Failed", "FAILED"):
        return (marked,)
    return f"{marked} with the reason ", QuotedText(quote.reason)


def _with_fatal_stop(case: Case, part: JobPart, finding: Finding, stop: Stop) -> Finding:
    """Return the finding of a failed `part` with the stop that made it fail as its cause."""
    summary, clauses = describe_stop_as_cause(stop), finding.clauses
    if stop.cause in FAILURES:
        summary = (*summary, time_run_suffix(stop))
    elif _counts_evictions(part):
        lost = "lost" if stop.detail == StopDetail.REBOOT else "evicted"
        clauses = ((f"each {lost} Pod counts as failed",), *clauses)
    if limited := _part_at_backoff_limit(case):
        summary = (*summary, f", and the {limited.ref.kind} reached its backoffLimit")
    return replace(
        finding,
        summary=summary,
        clauses=clauses,
        said=(stop.said if stop.cause in _CURED_IN_TEMPLATE else None) or finding.said,
        remedies=(_resubmission_after(case, part, stop),),
    )


def _failure_clauses(case: Case, part: JobPart, quote: Quoted) -> Iterator[Phrase]:
    if unplaced := [(Ref.parse(pod.subject),) for pod in case.job.pending]:
        yield *join_first_few(unplaced), " never got a node"
    yield part.ref, f" failed{_at_time_suffix(quote)}, and creates no more Pods"
    failed = _failed_pods(case)
    if len(failed) == 1:
        yield (f"the failed Pod is {failed[0].name}",)
    elif failed and (stop := stop_of_first_failed_pod(case)):
        yield f"{len(failed)} Pods failed, and in the last run ", *name_first_pod(case, stop), " failed first"
    elif failed:
        yield (f"{len(failed)} Pods failed, and the newest is {failed[-1].name}",)


def _part_at_backoff_limit(case: Case) -> JobPart | None:
    return next(filter(_has_exceeded_backoff_limit, case.job.parts), None)


def _has_exceeded_backoff_limit(part: JobPart) -> bool:
    return bool(part.facts and part.facts.failed and part.facts.failed.reason == _BACKOFF_LIMIT_EXCEEDED)


def _failed_pods(case: Case) -> list[Pod]:
    """Return the job's failed Pods, the newest last."""
    failed = (pod for pod in case.job.pods if pod.phase == "Failed")
    return sorted(failed, key=lambda pod: (pod.created_us, pod.key))


def _starts_its_next_job(case: Case) -> bool:
    reader = case.job.parts[0].reader
    return reader is not None and reader.repeats


def _run_again(case: Case) -> Phrase:
    top = case.job.parts[0].ref
    return ("let ", top, " start its next Job") if _starts_its_next_job(case) else ("submit ", top, " again")


def _resubmission(case: Case) -> Remedy:
    again = _run_again(case)
    if case.job.pending:
        return Remedy(kind=Fix.RESUBMIT, phrase=("free enough capacity for all its Pods, and then ", *again))
    remedy = Remedy(kind=Fix.RESUBMIT, phrase=("fix the cause of the failure, and ", *again))
    if failed := _failed_pods(case):
        return replace(remedy, commands=logs_of_first_failure(case, otherwise=failed[-1]))
    return remedy


def _with_warning_of_deleted_pod(case: Case, finding: Finding, quote: Quoted) -> Finding:
    """Add the last warning of a deleted Pod, unless an existing Pod shows why the job has failed."""
    if case.job.pending or _failed_pods(case) or not (gone := _last_warning_of_deleted_pod(case)):
        return finding
    pod, warning = gone
    quotes_warning = quote.reason == _BACKOFF_LIMIT_EXCEEDED or not quote.message
    clause = (pod, " was deleted, and its last warning was ", QuotedText(warning.reason))
    return replace(finding, clauses=(*finding.clauses, clause), said=warning if quotes_warning else quote)


def _with_silent_node(case: Case, finding: Finding, quote: Quoted, stop: Stop | None) -> Finding:
    """Name an ended Pod whose node was not ready just before the job failed.

    The node may have come back, so that is no stop. It leads the answer only if nothing else explains it.
    """
    is_stopped_from_outside = stop is not None and stop.cause not in FAILURES
    if case.job.pending or is_stopped_from_outside or case.read_stops().is_complete:
        return finding
    first = min(_node_warnings_before(case, quote), default=None)
    if first is None:
        return finding
    at, pod = first
    clause: Phrase = ("the node of ", pod, f" was reported as not ready at {rfc3339(at)}")
    if at > quote.since:
        clause = (*clause, ", which Kubernetes does up to a minute after a node falls silent")
    finding = replace(finding, clauses=(clause, *finding.clauses))
    if stop is not None or _failed_pods(case) or _last_warning_of_deleted_pod(case):
        return finding
    events = kubectl("get", "events", "-A", "--field-selector", "involvedObject.kind=Node")
    check = Remedy(kind=Fix.CHECK_JOB, phrase=("check whether that node shut down",), commands=(events,))
    cure = cure_for(case, Stop(at=at, cause=StopCause.NODE_LOST))
    again = Remedy(kind=Fix.RESUBMIT, phrase=(*cure.phrase, ", and then ", *_run_again(case)))
    return replace(finding, summary=("it probably lost the node of ", pod), remedies=(check, again))


def _node_warnings_before(case: Case, failure: Quoted) -> Iterator[tuple[int, Ref]]:
    """Yield the time and the Pod of each Event NodeNotReady that can explain the job's failure."""
    survivors = {pod.uid for pod in case.job.pods if pod.phase != "Failed"}
    created = creation_time_or(metadata_of(case.job.parts[0]), 0)
    earliest, latest = max(created, failure.since - _FAILS_AFTER_STOP_US), failure.since + _NOTICES_SILENCE_US
    for pod, uid in _pods_with_events(case):
        for said in () if uid in survivors else case.kube_events_about(uid):
            if said.reason == "NodeNotReady" and earliest <= said.last <= latest:
                yield said.last, pod


def stop_that_failed_job(case: Case) -> Stop | None:
    """Return the stop that made the job fail, unless a finding of the startup stage describes it.

    A stop from outside, such as an eviction, comes before the failure of a container.
    """
    part = next((each for each in case.job.parts if each.facts and each.facts.failed), None)
    if part is None or part.facts is None or (failure := part.facts.failed) is None:
        return None
    top = parsed_top_level_job(case)
    restarts = top is not None and top.restarts and not top.has_ended
    if restarts or part.facts.resume or failure.reason == "DeadlineExceeded":
        return None
    stops = case.read_stops().stops
    recent = [stop for stop in stops if -SECOND <= failure.since - stop.at <= _FAILS_AFTER_STOP_US]
    if failure.reason == _BACKOFF_LIMIT_EXCEEDED:  # only the last Pod has exceeded the limit
        recent = recent[-1:] if _counts_evictions(part) or any(map(is_deletion, recent[-1:])) else []
    last = next((stop for stop in reversed(recent) if stop.cause not in OWN_FAILURES), None)
    if last is None:
        return _fatal_container_failure(case, failure)
    return None if _is_reported_at_startup(case, last) else last


def _fatal_container_failure(case: Case, failure: Quoted) -> Stop | None:
    stop = failure_after_start(case)
    if stop is None or case.job.pending:
        return None
    delay = failure.since - stop.at
    is_related = delay <= _FAILS_AFTER_STOP_US or is_member_still_down(case, stop)
    return stop if delay >= -SECOND and is_related else None


def failure_after_start(case: Case) -> Stop | None:
    """Return the job's first failure, unless a finding of the startup stage describes it."""
    if CrashAtStartCheck().find_faults(case) or RuntimeFailureCheck().find_faults(case):
        return None
    return case.cached(first_failure)


def _is_reported_at_startup(case: Case, stop: Stop) -> bool:
    """Return True if the kubelet's eviction has a finding of its own, since the Pod is still there."""
    pods = (pod for pod in case.job.pods if pod.uid == stop.pod_uid and pod.deletion is None)
    return any(is_evicted_by_kubelet(case, pod) for pod in pods)


def _counts_evictions(part: JobPart) -> bool:
    return part.facts is not None and part.facts.evictions_survived is not None


def _resubmission_after(case: Case, part: JobPart, stop: Stop) -> Remedy:
    again = _run_again(case)
    # A failed container, a reboot and a deletion set no DisruptionTarget.
    can_be_ignored = not (stop.cause in FAILURES or stop.detail == StopDetail.REBOOT or is_deletion(stop))
    if _counts_evictions(part) and can_be_ignored and stop.cause not in _CURED_IN_TEMPLATE:
        return Remedy(kind=Fix.RESUBMIT, phrase=(*again, f", with {_IGNORE_DISRUPTIONS}"))
    cure = cure_for(case, stop)
    return Remedy(kind=Fix.RESUBMIT, phrase=(*cure.phrase, ", and then ", *again), commands=cure.commands)


def _deadline_exceeded_finding(case: Case, part: JobPart, facts: JobFacts, quote: Quoted | None) -> Finding:
    subject: Phrase = ("it",) if part is case.job.parts[0] else ("its ", part.ref)
    when = "has passed" if facts.deadline is None else f"passed at {rfc3339(facts.deadline)}"
    detail: Phrase = ("the time that its Pods spend waiting counts, too",)
    again = _run_again(case) if _starts_its_next_job(case) else ("submit it again",)
    remedy: Phrase = (*again, " with a larger activeDeadlineSeconds")
    if quote and not case.job.pods and (gone := _last_warning_of_deleted_pod(case)):
        pod, quote = gone
        detail = (pod, " was deleted, and its last warning was ", QuotedText(quote.reason))
        remedy = ("fix the cause of that warning, and ", *again)
    return Finding(
        code=Code.CONTROLLER_DEADLINE_EXCEEDED,
        status=Effect.BLOCKS,
        summary=(*subject, " exceeded its activeDeadlineSeconds"),
        clauses=(
            ("the deadline of ", part.ref, f" {when}"),
            detail,
        ),
        said=quote,
        remedies=(Remedy(kind=Fix.RESUBMIT, phrase=remedy),),
        results_from=(Stage.STARTUP, Code.CONTROLLER_MISSED_RUNS) if quote else (),
    )


def _last_warning_of_deleted_pod(case: Case) -> tuple[Ref, Quoted] | None:
    """Return the job's deleted Pod with the newest warning, and the warning; None if there is none."""
    created = metadata_of(case.job.parts[0]).get("creationTimestamp")
    warnings = []
    for pod, uid in _pods_with_events(case):
        events = case.kube_events_about(uid)
        said = kubelet.unresolved_startup_warning(events) or kubelet.warning_after_start(events)
        if said and created and rfc3339(said.since) >= str(created) and pod.key not in case.state.pods:
            warnings.append((pod, said))
    return max(warnings, key=lambda each: each[1].last, default=None)


def _pods_with_events(case: Case) -> list[tuple[Ref, str]]:
    """Return the job's Pods that have Events, with their uids.

    Events are matched by Pod name, too, since the Job controller deletes the active Pods of a failed Job.
    """
    names = PodNames(case.job)
    uids, about = {pod.uid for pod in case.job.pods}, (each["about"] for each in case.objects(KUBE_EVENT))
    own = (
        (Ref("Pod", case.ref.namespace, each["name"]), each["uid"])
        for each in about
        if each["kind"] == "Pod" and (each["uid"] in uids or each["name"] in names)
    )
    return list(dict.fromkeys(own))


def _at_time_suffix(said: Quoted) -> str:
    return f" at {rfc3339(said.since)}" if said.since else ""


def job_deletion_time(case: Case) -> str | None:
    """Return when the job was deleted, in RFC 3339; None if it was not."""
    top = case.job.parts[0]
    if top.manifest is not None:
        return metadata_of(top).get("deletionTimestamp")
    gone = newest_event_of(case.cluster.log, ObjectGone.__name__, top.ref.subject, until=case.state.position)
    return None if gone is None else rfc3339(gone.at)


class JobDeletedCheck(Check):
    """The job is deleted, or is being deleted."""

    codes = (Code.CONTROLLER_DELETED,)

    def applies(self, case: Case) -> bool:
        return not case.job.parts or case.job.parts[0].ref == case.ref

    def run(self, case: Case) -> Iterator[Finding]:
        when = case.cached(job_deletion_time) if case.job.parts else _gang_deletion_time(case)
        if when is not None:
            yield Finding(
                code=Code.CONTROLLER_DELETED,
                status=Effect.BLOCKS,
                summary=("it is deleted",),
                clauses=((case.ref, f" was deleted at {when}"),),
                remedies=(Remedy(kind=Fix.RESUBMIT, phrase=("submit it again",)),),
            )


def _gang_deletion_time(case: Case) -> str | None:
    """Return when a group without a job was deleted together with its Pods; None if it was not."""
    short = case.cached(gang_shortfall)
    return None if short is None or short.deleted_us is None else rfc3339(short.deleted_us)
