"""The Status of a Case: `verdict`, `summary`, `note`, `cause` and the other fields beside `findings`."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from msgspec import structs

from ganger.advising.not_judged import describe_unmodelled_factor
from ganger.advising.unmodelled_reasons import classify_reason
from ganger.domain.kube.phrase import Audience, Phrase, QuotedText, Ref
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import Group, Pod
from ganger.explaining.analysis import Analysis, RootCause
from ganger.history.stops import stops_of_job
from ganger.interpreting.describing.figures.causes import CauseKind, Gate
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.next_try import describe_min_count_shortfall
from ganger.interpreting.describing.stop_words import describe_last_eviction
from ganger.interpreting.findings.codes import Code, Trait, codes_with
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.interpreting.workloads.read_scope import forbidden_resources
from ganger.interpreting.workloads.trimming.verdicts import GATED
from ganger.why.answer.conclusions import SchedulingStatus
from ganger.why.answer.explanation import SchedulerVerdict
from ganger.why.case.absent_members import gang_shortfall
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import is_workload_admitted
from ganger.why.case.scheduling_unit import SchedulingState, SchedulingUnit
from ganger.why.case.succeeded_group import has_succeeded_earlier
lazy from ganger.interpreting.observing.gangs.memberships import suffixed_gang_key
lazy from ganger.interpreting.workloads.gang_systems.adapter import GangSystemAdapter
lazy from ganger.interpreting.workloads.gang_systems.missing_quota import parse_missing_quota
lazy from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
lazy from ganger.why.case.room_once_admitted import dry_run_once_admitted


def status_of(case: Case, analysis: Analysis, findings: Sequence[Finding]) -> SchedulingStatus:
    """Return the scheduling status: from the logged attempt, or from another scheduler's reports."""
    unit, status = case.unit, SchedulingStatus.from_analysis(analysis)
    if case.cached(has_succeeded_earlier):
        return status
    if elsewhere := first_finding_with_code(findings, Code.QUEUE_FINISHED, Code.QUEUE_SENT_ELSEWHERE):
        return replace(status, notes=elsewhere.clauses, quorum=None)  # it lacks no Pods here
    if unit is None or unit.scheduling_state is SchedulingState.DONE:
        if unit is not None and status.verdict is VerdictKind.GATED and is_workload_admitted(case):
            notes = (("its Workload is admitted",), *status.notes)
            status = replace(status, verdict=VerdictKind.PENDING, notes=notes)
        if status.verdict is VerdictKind.SCHEDULED and case.cached(gang_shortfall) is not None:
            verdict = VerdictKind.PARTLY_SCHEDULED if case.job.bound else VerdictKind.GATED
            status = replace(status, verdict=verdict)
        status = _with_non_scheduling_cause_note(case, status, analysis, findings)
    elif not unit.is_scheduled_by_ganger:
        status = _status_for_other_scheduler(case, unit, status, findings)
        # Its scheduler takes no refusal back.
        if chosen := first_finding_with_code(findings, Code.BINDING_WAITS_FOR_BINDER):
            verdict = VerdictKind.WAITING_ON_BINDING
            status = replace(status, verdict=verdict, summary=chosen.summary, scheduler=None)
        elif chosen := _chosen_node_despite_dry_run(unit, findings):
            status = replace(
                status, verdict=VerdictKind.WAITING_ON_BINDING, summary=chosen.summary, cause=None
            )
        if over := first_finding_with_code(findings, *codes_with(Trait.OF_GANG_QUEUE)):
            path = (unit.record.subject,)
            status = replace(status, cause=RootCause(kind=CauseKind.QUOTA, path=path, clauses=over.facts))
    if first_finding_with_code(findings, Code.CONTROLLER_PODS_NOT_READ):
        status = replace(status, quorum=None)  # its members cannot be counted
    status = _with_shortage_as_cause(status, findings)
    return status if unit is None or unit.is_scheduled_by_ganger else _with_past_preemption_note(unit, status)


def _chosen_node_despite_dry_run(unit: SchedulingUnit, findings: Sequence[Finding]) -> Finding | None:
    """Return the failed binding of Pods for which only ganger finds no room."""
    if unit.scheduling_state is not SchedulingState.REFUSED or unit.reported.refusal is not None:
        return None
    return first_finding_with_code(findings, *codes_with(Trait.NODE_IS_CHOSEN))


def _with_shortage_as_cause(status: SchedulingStatus, findings: Sequence[Finding]) -> SchedulingStatus:
    """Let the field `cause` use the words of the finding that counts the room on the nodes."""
    refusals = (each for each in findings if each.stage is Stage.SCHEDULING and each.is_blocking)
    counted = next((each for each in refusals if each.shortage is not None), None)
    if counted is None or status.cause is None or status.cause.kind is CauseKind.QUOTA:
        return status
    return replace(status, cause=structs.replace(status.cause, clauses=counted.facts))


def first_finding_with_code(findings: Sequence[Finding], *codes: str) -> Finding | None:
    """Return a finding with one of `codes`, preferring earlier codes; None if there is none."""
    return next((each for code in codes for each in findings if each.code == code), None)


def _with_non_scheduling_cause_note(
    case: Case, status: SchedulingStatus, analysis: Analysis, findings: Sequence[Finding]
) -> SchedulingStatus:
    """Return `status` with a note on the main cause, if that is outside scheduling and binding."""
    headline = next((each for each in findings if each.is_blocking), None)
    if headline is None or headline.stage in (Stage.SCHEDULING, Stage.BINDING):
        return status
    notes = () if case.record is None else status.notes
    if headline.stage is Stage.STARTUP and isinstance(case.record, Group):
        notes = ((f"{count_noun(sum(len(each.pods) for each in analysis.bound), 'member')} bound",),)
    return replace(status, notes=(*notes, headline.sentence))


def _status_for_other_scheduler(
    case: Case, unit: SchedulingUnit, status: SchedulingStatus, findings: Sequence[Finding]
) -> SchedulingStatus:
    """Return the status of Pods that wait for another scheduler or for a queue."""
    reported = unit.reported
    if (
        isinstance(pod := unit.record, Pod)
        and reported.has_only_scheduling_gates
        and reported.gating_system is None
    ):
        message, since = unit.analysis.summary, rfc3339(pod.created_us)
        scheduler = SchedulerVerdict(name=pod.spec.scheduler, reason=GATED, message=message, since=since)
        return replace(status, scheduler=scheduler)
    status = replace(status, attempts=0 if unit.entity is None else unit.entity.attempts)
    if reported.refusal is not None:
        words = reported.refusal.words
        scheduler = SchedulerVerdict(
            name=words.scheduler, reason=words.reason, message=words.message, since=rfc3339(words.since)
        )
        status = replace(status, scheduler=scheduler, attempts=max(status.attempts, words.attempts))
    match unit.scheduling_state:
        case SchedulingState.NOT_ADMITTED:
            return _not_admitted_status(case, unit, status, findings)
        case SchedulingState.REFUSED:
            return _refused_status(unit, status)
        case SchedulingState.GATED if (gate := reported.missing_resource_claim_gate) is not None:
            gated = replace(status, verdict=VerdictKind.GATED, summary=(gate.text,), hold=gate)
            return replace(gated, cause=None, is_queue_known=False)
        case SchedulingState.GATED:
            return replace(status, summary=(QuotedText(reported.message),)) if reported.message else status
        case _:
            return _status_if_not_refused(unit, status, findings)


def _not_admitted_status(
    case: Case, unit: SchedulingUnit, status: SchedulingStatus, findings: Sequence[Finding]
) -> SchedulingStatus:
    """Return the status of a job that a queue gates. Only the queue may remove its scheduling gates."""
    system, quorum = unit.reported.gating_system, status.quorum
    assert system is not None
    summary = _describe_not_admitted(unit, system)
    if unit.group is not None and quorum is not None and quorum.created:
        quorum = structs.replace(quorum, missing=describe_min_count_shortfall(unit.state, unit.group))
    elif quorum is not None:
        quorum = structs.replace(quorum, missing=())
    running = sum(len(each.pods) for each in unit.analysis.bound)
    given_up = first_finding_with_code(findings, Code.QUEUE_DEACTIVATED)
    return replace(
        status,
        verdict=VerdictKind.PARTLY_SCHEDULED if running else VerdictKind.GATED,
        summary=summary,
        notes=(
            (f"{count_noun(running, 'member')} running",) if running else (),
            *(given_up.clauses if given_up else [(f"it is waiting for {system.system}",)]),
        ),
        cause=_not_admitted_cause(case, unit, findings),
        hold=Gate(plugin=system.system, text=Audience().render(summary)),
        woken_by=(),
        quorum=quorum,
    )


def _describe_not_admitted(unit: SchedulingUnit, system: GangSystemAdapter) -> Phrase:
    if unit.reported.admitted:
        return (f"admitted, but {system.system} has not released its Pods yet",)
    if unit.reported.message:
        return f"{system.not_admitted}: ", QuotedText(unit.reported.message)
    if forbidden_resources(unit.state):
        return (system.not_admitted,)
    return (f"{system.not_admitted}: {system.system} has not said why",)


def _not_admitted_cause(case: Case, unit: SchedulingUnit, findings: Sequence[Finding]) -> RootCause | None:
    path = (unit.analysis.group or unit.analysis.object.subject,)
    quota, room = (
        first_finding_with_code(findings, Code.QUEUE_QUOTA_EXCEEDED),
        first_finding_with_code(findings, Code.SCHEDULING_ROOM),
    )
    if quota is not None and (lacking := parse_missing_quota(unit.reported.message)):
        return RootCause(kind=CauseKind.QUOTA, path=path, clauses=quota.facts, resource=lacking[0].resource)
    if room is None or room.status is not Effect.BLOCKS:
        return unit.analysis.cause
    dry_run = dry_run_once_admitted(case)
    if dry_run.opinion is None:
        return RootCause(kind=CauseKind.RESOURCES, path=path, clauses=room.facts)
    return dry_run.refusal_analysis.cause


def _refused_status(unit: SchedulingUnit, status: SchedulingStatus) -> SchedulingStatus:
    """Return the status of Pods that ganger refuses, with the scheduler's message as the summary."""
    found = status.summary if status.cause is None else status.cause.phrase
    unsaid = (f"no message from {unit.scheduler} was found, but ganger finds that ", *found)
    summary = (QuotedText(unit.reported.message),) if unit.reported.message else unsaid
    at = LogMoment(position=unit.state.position, time=status.at.time)  # a dry run is not in the log
    is_withheld = unit.reported.withholds_preemption or unit.preempts_only_in_dry_run
    if is_withheld and status.verdict is VerdictKind.WAITING_ON_PREEMPTION:
        status = replace(status, verdict=VerdictKind.UNSCHEDULABLE)
    return replace(status, at=at, summary=summary, attempt=None, is_queue_known=False)


def _status_if_not_refused(
    unit: SchedulingUnit, status: SchedulingStatus, findings: Sequence[Finding]
) -> SchedulingStatus:
    """Return the status of another scheduler's Pods if ganger finds room for them, or cannot tell."""
    reported, opinion = unit.reported, unit.dry_run.opinion
    status = replace(status, summary=(QuotedText(reported.message),), cause=None, is_queue_known=False)
    if status.verdict is not VerdictKind.PARTLY_SCHEDULED:
        verdict = VerdictKind.PENDING if reported.refusal is None else VerdictKind.UNSCHEDULABLE
        status = replace(status, verdict=verdict)
    if unserved := first_finding_with_code(findings, Code.SCHEDULING_NO_SCHEDULER):
        status = replace(status, notes=(unserved.summary,))
    if opinion is None:
        return replace(status, hold=None)
    if first_finding_with_code(findings, Code.SCHEDULING_NODES_CHOSEN):
        if status.verdict is VerdictKind.PENDING:
            return replace(
                status, verdict=VerdictKind.WAITING_ON_BINDING, notes=((opinion.awaited_claim_text or "",),)
            )
    elif unit.scheduling_state is SchedulingState.FITS and (reasons := reported.unmodelled_refusal_reasons):
        kind, pods = classify_reason(reasons[0]), tuple(pod.name for pod in unit.pods)
        guess = (f"probably {describe_unmodelled_factor(kind.value)}: {', '.join(reasons)}",)
        cause = RootCause(kind=kind, path=(unit.record.subject,), clauses=(guess,), pods=pods)
        return replace(status, cause=cause)
    return status


def _with_past_preemption_note(unit: SchedulingUnit, status: SchedulingStatus) -> SchedulingStatus:
    """Return `status` with a note on a past preemption; PARTLY_SCHEDULED if it broke the gang."""
    cluster, state, record, quorum = unit.cluster, unit.state, unit.record, status.quorum
    verdict = status.verdict
    ref = Ref.parse(record.subject)
    lost: Phrase = ()
    if isinstance(record, Pod):
        if record.node is not None:
            lost = describe_last_eviction(stops_of_job(cluster, state, ref), names_pods=False)
    elif quorum is not None and quorum.scheduled < quorum.min_count:
        lost = describe_last_eviction(stops_of_job(cluster, state, ref), names_pods=True)
        if lost and verdict is VerdictKind.SCHEDULED:
            done = state.member_counts().succeeded(record.key)
            verdict = VerdictKind.PARTLY_SCHEDULED if quorum.scheduled + done < quorum.min_count else verdict
    return replace(
        status,
        verdict=verdict,
        notes=(*status.notes, lost, *_same_name_group_notes(unit)),
    )


def _same_name_group_notes(unit: SchedulingUnit) -> Iterator[Phrase]:
    """Yield a note for each other system that has a group with the same name."""
    if unit.state.observed is None or not isinstance(unit.record, Group):
        return
    for adapter in ADAPTERS:
        key = suffixed_gang_key(unit.record.key, adapter.system)
        if key in unit.state.groups or key in unit.state.composites:
            yield (f"{adapter.system} also has a group of this name, podgroup/{key.rpartition('/')[2]}",)
