"""Checks of what a job's controller reports in its status, its conditions and its Warning Events."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.kinds import WORKLOAD
from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.domain.kube.times import rfc3339
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_on_object
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Quoted, Remedy, Stage, Topic
from ganger.interpreting.observing.lasting_conditions import FIRST_DELAY_US
from ganger.interpreting.workloads.creation.refusals import parse_creation_refusal
from ganger.interpreting.workloads.jobs.group_requests import describe_failed_join
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.reader import (
    CreationOrder,
    JobPart,
    JoinedWorkload,
    OperatorProgress,
    OperatorStatus,
    is_active,
)
from ganger.interpreting.workloads.read_scope import has_listed_all, has_unreadable
from ganger.why.case.case import Case
from ganger.why.case.warnings import is_recent_warning
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import (
    current_complaint_of_controller,
    describe_warning,
    has_generic_status,
    kubectl_describe_remedy,
    last_readiness_failure,
    newest_warning_since_last_pod,
    parsed_top_level_job,
    pods_reported_unready,
    unfinished_job_objects,
)
from ganger.why.checks.common.program_logs import heed_message_or_read_log, remedy_prefix_unless_stalled
from ganger.why.checks.started import enough_pods_run, is_pod_running

_NOT_FOUND: Final = ("SchedulingDependencyNotFound", "WorkloadNotFound", "PodGroupTemplateNotFound")


class OperatorStatusCheck(Check):
    """Reports what a job's status adds to its Pods' state, such as that it waits or is not ready.

    - `controller.waits`: The job's status says that it waits, for example for a lock, a RayCluster or a
      retry. Or a RayJob is still Initializing, although the Pods of its RayCluster are ready.
    - `controller.notReady`: The Pods run, but the job begins only when they are ready.
    - `controller.note`: The job has started, but it is not ready, an optional Pod waits, or an object such as
      a Service is missing.
    """

    codes = (Code.CONTROLLER_WAITS, Code.CONTROLLER_NOT_READY, "controller.note")

    def applies(self, case: Case) -> bool:
        """Return False on a copy of the cluster, where no controller writes a status."""
        return case.forked_at is None

    def run(self, case: Case) -> Iterator[Finding]:
        facts = parsed_top_level_job(case)
        if facts is None or facts.operator_status is None or facts.has_ended or facts.suspended:
            return
        status = facts.operator_status
        if status.once_ready and _are_pods_ready(case.for_other_job(status.awaited or case.ref)):
            waits = OperatorStatus(OperatorProgress.WAITS, status.once_ready)
            yield _refusal_instead_of_unreadiness(case) or _controller_waits_finding(case, waits)
        elif status.progress is OperatorProgress.WAITS:
            yield _controller_waits_finding(case, status)
        elif status.progress is OperatorProgress.WAITS_FOR_READY:
            if case.cached(enough_pods_run) or _are_first_pods_running(case, facts.order):
                yield _refusal_instead_of_unreadiness(case) or _not_ready_finding(case, status)
        elif not case.cached(enough_pods_run):
            return
        elif status.progress is OperatorProgress.UNREADY:
            probe = last_readiness_failure(case)
            yield _non_blocking_note_finding((status.meaning,), *(probe[:1] if probe else ()))
        elif waiting := [(Ref.parse(pod.subject),) for pod in case.job.pending]:
            yield _non_blocking_note_finding(
                (status.meaning,), ("it is running, although there is no node for ", *join_first_few(waiting))
            )


def _are_first_pods_running(case: Case, order: CreationOrder | None) -> bool:
    """Return True if all existing Pods run, and the missing ones are created only once they are ready."""
    pods, later = list(filter(is_active, case.job.pods)), order.later if order else ()
    if not pods or any(role.name not in later for role in case.job.missing):
        return False
    return all(is_pod_running(case, pod) for pod in pods)


def _are_pods_ready(case: Case) -> bool:
    """Return True if the job has all the Pods that it can have so far, and they run and seem ready."""
    facts = parsed_top_level_job(case)
    if not _are_first_pods_running(case, facts.order if facts else None):
        return False
    # A recorder logs that a Pod is not ready only once that has lasted.
    is_too_early = any(case.now < (pod.started_us or 0) + FIRST_DELAY_US for pod in case.job.pods)
    return not (is_too_early or _has_sign_of_unreadiness(case))


def _has_sign_of_unreadiness(case: Case) -> bool:
    probe = last_readiness_failure(case)
    return bool(pods_reported_unready(case) or (probe and is_recent_warning(case, probe[1])))


def _controller_waits_finding(case: Case, status: OperatorStatus) -> Finding:
    summary: Phrase = (status.meaning,)
    clauses: list[Phrase] = []
    remedies: tuple[Remedy, ...] = ()
    if (other := status.awaited) is not None:
        summary, clauses = ("it needs ", other, ", which is not ready"), [summary]
        pending = view_of(case.state, case.manifests_at, other).pending
        if pending:
            clauses.append(
                (other, " has no node for ", *join_first_few((Ref.parse(pod.subject),) for pod in pending))
            )
        remedies = (Remedy(kind=Fix.ASK_ABOUT, phrase=("ask why ", other, " has not started")),)
    refusal = status.said and parse_creation_refusal(status.said)
    if status.is_fault:
        remedies = (_fault_remedy(case, case.job.parts[0], status.said),)
    return Finding(
        code="controller.reportsFault" if status.is_fault else Code.CONTROLLER_WAITS,
        status=Effect.BLOCKS if status.is_fault else Effect.WAITS,
        summary=summary,
        results_from=(Stage.CREATION,),
        ends_with=(refusal.code,) if refusal else (),
        clauses=tuple(clauses),
        said=status.said,
        remedies=remedies,
    )


def _refusal_instead_of_unreadiness(case: Case) -> Finding | None:
    """Return the controller's own complaint, if no Pod supports the guess that it waits for readiness."""
    if _has_sign_of_unreadiness(case) or (complaint := current_complaint_of_controller(case)) is None:
        return None
    cause, said = complaint
    return Finding(
        code=Code.CONTROLLER_WARNS,
        status=Effect.BLOCKS,
        summary=cause,
        said=said,
        remedies=(_fault_remedy(case, case.job.parts[0], said),),
    )


def _not_ready_finding(case: Case, status: OperatorStatus) -> Finding:
    probe = last_readiness_failure(case)
    commands = (
        tuple(kubectl_on_object("describe", each) for each in probe[0] if isinstance(each, Ref))
        if probe
        else ()
    )
    when = remedy_prefix_unless_stalled(case, probe and probe[1], "if the probe keeps failing, ")
    remedy = Remedy(kind=Fix.FIX_PROBE, phrase=(f"{when}correct the probe or the image",), commands=commands)
    return Finding(
        code=Code.CONTROLLER_NOT_READY,
        status=Effect.WAITS,
        summary=("its Pods are running, but ", *(probe[0] if probe else ("it is not ready",))),
        clauses=((status.meaning,),),
        said=probe[1] if probe else status.said,
        remedies=(remedy,) if probe else (),
    )


def _non_blocking_note_finding(summary: Phrase, *clauses: Phrase) -> Finding:
    return Finding(
        code="controller.note",
        status=Effect.CLEARED,
        topic=Topic.NOTE,
        summary=summary,
        clauses=clauses,
        ends_with=(Code.CONTROLLER_JOB_LOST, Code.CONTROLLER_STRAY_PODS),
    )


class SchedulingBlockedConditionCheck(Check):
    """A Job gets no Pods, because it cannot join its Workload, or has the condition `SchedulingBlocked`.

    One of its two annotations, its Workload or the template is missing, or its PodGroup does not match it.
    Source: KEP-5547, and the Job controller's job_scheduling_manager.go after 1.37.
    """

    codes = ("controller.schedulingBlocked",)

    def applies(self, case: Case) -> bool:
        return bool(case.job.missing)

    def run(self, case: Case) -> Iterator[Finding]:
        """On a copy, no controller writes a status, so only the objects count."""
        for part, facts in unfinished_job_objects(case):
            if facts.blocked is not None and case.forked_at is None and not case.cached(enough_pods_run):
                yield self._finding_of_condition(case, part, facts.blocked)
                return
            if facts.joins is not None and all(each.foreign for each in case.job.groups):
                yield self._finding_of_failed_join(case, part, facts.joins)
                return

    def _finding_of_condition(self, case: Case, part: JobPart, said: Quoted) -> Finding:
        if said.reason in _NOT_FOUND:
            fault = "its Workload or the PodGroup template in that Workload is missing"
            helps = "create what the message names, or correct the annotations of the Job"
        else:
            fault = "its Workload or PodGroup does not match it"
            helps = "correct the object or the annotation that the message names"
        return Finding(
            code=self.codes[0],
            status=Effect.BLOCKS,
            summary=(fault,),
            clauses=((part.ref, " has the condition SchedulingBlocked, so it gets no new Pod"),),
            said=said,
            remedies=(_fault_remedy(case, part, said, helps),),
        )

    def _finding_of_failed_join(self, case: Case, part: JobPart, joined: JoinedWorkload) -> Finding:
        workload = Ref(WORKLOAD.name, part.ref.namespace, joined.workload)
        rule = ("the Job controller creates its Pods only when it has found that template of a Workload",)
        finding = Finding(
            code=self.codes[0], status=Effect.BLOCKS, summary=(describe_failed_join(joined),), clauses=(rule,)
        )
        if not (joined.workload and joined.template):
            advice: Phrase = ("give ", part.ref, " both annotations, or neither")
            rule = ("the Job controller creates no Pods for a Job with only one of these annotations",)
            return replace(finding, clauses=(rule,), remedies=(Remedy(kind=Fix.RESUBMIT, phrase=advice),))
        if joined.exists:
            advice = ("submit ", part.ref, " with the name of a template that ", workload, " has")
            return replace(finding, remedies=(Remedy(kind=Fix.RESUBMIT, phrase=advice),))
        if not _has_read_workloads(case.original or case):
            return replace(finding, status=Effect.UNKNOWN, summary=(workload, " was not read"))
        advice = ("create ", workload, f" with the template {joined.template}")
        create = Remedy(kind=Fix.CREATE_OBJECT, phrase=advice, subjects=(workload.subject,))
        return replace(finding, remedies=(create,), absent=(workload,))


def _has_read_workloads(case: Case) -> bool:
    """A saved cluster without any Workload may have been saved without that kind."""
    state = case.state
    if state.observed is None or has_listed_all(state, WORKLOAD):
        return True
    return bool(state.other_objects.get(WORKLOAD.name)) and not has_unreadable(state, WORKLOAD.name)


class GenericControllerFaultCheck(Check):
    """A condition or a current Warning Event reports a fault in a job of an unknown kind.

    See docs/reference/kinds.md#any-other-kind.
    """

    codes = ("controller.reportsFault",)

    def applies(self, case: Case) -> bool:
        """Return True if an active job has an object without a dedicated parser; False in a what-if."""
        top = parsed_top_level_job(case)
        is_going = top is None or not (top.has_ended or top.suspended)
        return case.forked_at is None and is_going and any(map(has_generic_status, case.job.parts))

    def run(self, case: Case) -> Iterator[Finding]:
        """Yield the first reported fault. Other checks cover the top-level status and refused Pods."""
        parts = [part for part in case.job.parts if has_generic_status(part)]
        for part in parts:
            facts = None if part is case.job.parts[0] else part.facts
            if (
                facts is not None
                and facts.operator_status is not None
                and facts.reports_progress(OperatorProgress.WAITS)
            ):
                cause: Phrase = (part.ref, f" is not progressing because {facts.operator_status.meaning}")
                yield _reported_fault_finding(case, part, cause, facts.operator_status.said)
                return
        if (warning := newest_warning_since_last_pod(case, parts)) is not None and not case.cached(
            enough_pods_run
        ):
            said, part = warning
            cause = (*describe_warning(said, part.ref), ", and no Pod has been created since")
            yield _reported_fault_finding(case, part, cause, said)


def _reported_fault_finding(case: Case, part: JobPart, cause: Phrase, said: Quoted | None) -> Finding:
    return Finding(
        code="controller.reportsFault",
        status=Effect.BLOCKS,
        summary=cause,
        said=said,
        remedies=(_fault_remedy(case, part, said),),
    )


def _fault_remedy(
    case: Case, part: JobPart, said: Quoted | None, step: str = "remove the cause that the message names"
) -> Remedy:
    return heed_message_or_read_log(case, Stage.CONTROLLER, said, kubectl_describe_remedy(part, step))


class ControllerWarningEventCheck(Check):
    """All Pods of a job exist, and a part of it has had a Warning Event since they were made.

    - `controller.warns`: No Pod runs, and a part of the job has a Warning Event that is newer than all its
      Pods. The warning may be harmless, so it comes after all causes that block the Pods. It blocks only if
      Pods are missing for no other known cause.
    """

    codes = (Code.CONTROLLER_WARNS, "controller.note")

    def applies(self, case: Case) -> bool:
        """Return True if all Pods exist, except on a copy, where no controller runs."""
        job = case.job
        return case.forked_at is None and not job.missing and bool(job.pending or job.bound)

    def run(self, case: Case) -> Iterator[Finding]:
        parts = [
            part
            for part, _ in unfinished_job_objects(case)
            if not has_generic_status(part) and case.kube_events_about(part.uid)
        ]
        if not parts:
            return
        refused = _refused_creation_after_last_pod(case, parts)
        if not case.cached(enough_pods_run):
            if (warning := refused or newest_warning_since_last_pod(case, parts)) is not None:
                yield _controller_warning_finding(*warning)
        elif refused is not None:
            said, part = refused
            yield Finding(
                code="controller.note",
                status=Effect.CLEARED,
                topic=Topic.NOTE,
                summary=("its controller could not create an object that the job may need",),
                clauses=((*describe_warning(said, part.ref), f" at {rfc3339(said.last)}"),),
                said=said,
                ends_with=(Code.CONTROLLER_WARNS,),
            )


def _refused_creation_after_last_pod(case: Case, parts: list[JobPart]) -> tuple[Quoted, JobPart] | None:
    """Find an Event, newer than all Pods, about a refused creation (say, of a Service), with its object."""
    last_created = max(pod.created_us for pod in case.job.pods)
    warnings = (
        (said, part)
        for part in parts
        for said in case.kube_events_about(part.uid)
        if said.last > last_created
    )
    return next((each for each in warnings if parse_creation_refusal(each[0])), None)


def _controller_warning_finding(said: Quoted, part: JobPart) -> Finding:
    return Finding(
        code=Code.CONTROLLER_WARNS,
        status=Effect.WAITS,
        summary=describe_warning(said, part.ref),
        clauses=(("that warning is newer than all its Pods",),),
        said=said,
        results_from=tuple(stage for stage in Stage if stage is not Stage.CONTROLLER),
    )
