"""The Status of a Case: `verdict`, `summary`, `note`, `cause` and the other fields beside `findings`."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from msgspec import structs

from ganger.advising.not_judged import in_words
from ganger.advising.unjudged_reasons import kind_of_reason
from ganger.domain.describing.figures import CauseKind, Gate, LogMoment, VerdictKind
from ganger.domain.describing.next_try import missing_below
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import so_many
from ganger.domain.state.objects import Group, Pod
from ganger.domain.workloads.kept.verdicts import GATED
from ganger.history.observed_preemptions import preemption_of_group, preemption_of_pod
from ganger.why.answer.conclusions import Status
from ganger.why.answer.explanation import SchedulerVerdict
from ganger.why.case.absent_members import shortfall_of
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import is_admitted
from ganger.why.case.scheduling_unit import SchedulingUnit, Standing
from ganger.why.explaining.analysis import Analysis, RootCause

OF_GANG_QUEUES = (Code.QUEUE_UNUSABLE, Code.QUEUE_OVER_LIMIT)
"""A Queue of Volcano or KAI comes before the room on the nodes."""


def status_of(case: Case, analysis: Analysis, findings: Sequence[Finding]) -> Status:
    """In a cluster that ganger runs, this is what the `analysis` of the logged attempt says."""
    unit, status = case.unit, Status.of(analysis)
    if elsewhere := first_of(findings, Code.QUEUE_FINISHED, Code.QUEUE_SENT_ELSEWHERE):
        return replace(status, notes=elsewhere.clauses, quorum=None)  # it lacks no Pods here
    if unit is None or unit.standing is Standing.DONE:
        if unit is not None and status.verdict is VerdictKind.GATED and is_admitted(case):
            notes = (("its Workload is admitted",), *status.notes)
            status = replace(status, verdict=VerdictKind.PENDING, notes=notes)
        if status.verdict is VerdictKind.SCHEDULED and case.once(shortfall_of) is not None:
            status = replace(status, verdict=VerdictKind.PARTLY_SCHEDULED)
        status = _at_another_stage(case, status, analysis, findings)
    elif not unit.is_logged:
        status = _as_reported(unit, status, findings)
        if chosen := first_of(findings, Code.BINDING_WAITS_FOR_BINDER):  # its scheduler takes no refusal back
            verdict = VerdictKind.WAITING_ON_BINDING
            status = replace(status, verdict=verdict, summary=chosen.summary, scheduler=None)
        if over := first_of(findings, *OF_GANG_QUEUES):
            path = (unit.record.subject,)
            status = replace(status, cause=RootCause(kind=CauseKind.QUOTA, path=path, clauses=over.clauses))
    return status if unit is None or unit.is_logged else _with_its_past(unit, status)


def first_of(findings: Sequence[Finding], *codes: str) -> Finding | None:
    """The finding with the first of `codes` that there is."""
    return next((each for code in codes for each in findings if each.code == code), None)


def _at_another_stage(case: Case, status: Status, analysis: Analysis, findings: Sequence[Finding]) -> Status:
    """No Pod waits for a node. A cause that still blocks the job is at an earlier or a later stage."""
    headline = next((each for each in findings if each.is_blocking), None)
    if headline is None or headline.stage in (Stage.SCHEDULING, Stage.BINDING):
        return status
    notes = () if case.record is None else status.notes
    if headline.stage is Stage.STARTUP and isinstance(case.record, Group):
        notes = ((f"{so_many(sum(len(each.pods) for each in analysis.bound), 'member')} bound",),)
    return replace(status, notes=(*notes, headline.sentence))


def _as_reported(unit: SchedulingUnit, status: Status, findings: Sequence[Finding]) -> Status:
    """For Pods that another scheduler or a queue has before it."""
    reported = unit.reported
    if isinstance(pod := unit.record, Pod) and reported.has_own_gates and reported.holder is None:
        message, since = unit.analysis.summary, rfc3339(pod.created_us)
        said = SchedulerVerdict(name=pod.spec.scheduler, reason=GATED, message=message, since=since)
        return replace(status, scheduler=said)
    status = replace(status, attempts=0 if unit.entity is None else unit.entity.attempts)
    if reported.refusal is not None:
        words = reported.refusal.words
        said = SchedulerVerdict(
            name=words.scheduler, reason=words.reason, message=words.message, since=rfc3339(words.since)
        )
        status = replace(status, scheduler=said, attempts=max(status.attempts, words.attempts))
    match unit.standing:
        case Standing.NOT_ADMITTED:
            return _held(unit, status, findings)
        case Standing.REFUSED:
            return _refused(unit, status)
        case Standing.GATED if (gate := reported.claim_gate) is not None:
            gated = replace(status, verdict=VerdictKind.GATED, summary=(gate.text,), hold=gate)
            return replace(gated, cause=None, is_queue_known=False)
        case Standing.GATED:
            return replace(status, summary=(reported.message,)) if reported.message else status
        case _:
            return _not_refused(unit, status, findings)


def _held(unit: SchedulingUnit, status: Status, findings: Sequence[Finding]) -> Status:
    """A job that a queue keeps waiting. Only the queue can admit it: users must not remove its gates."""
    system, quorum = unit.reported.holder, status.quorum
    assert system is not None
    held = f"{system.not_admitted}: {unit.reported.message or f'{system.system} has not said why'}"
    if unit.reported.admitted:
        held = f"admitted, but {system.system} has not released its Pods yet"
    if unit.group is not None and quorum is not None and quorum.created:
        quorum = structs.replace(quorum, missing=missing_below(unit.state, unit.group))
    elif quorum is not None:
        quorum = structs.replace(quorum, missing=())
    running = sum(len(each.pods) for each in unit.analysis.bound)
    given_up = first_of(findings, Code.QUEUE_DEACTIVATED)
    return replace(
        status,
        verdict=VerdictKind.PARTLY_SCHEDULED if running else VerdictKind.GATED,
        summary=(held,),
        notes=(
            (f"{so_many(running, 'member')} running",) if running else (),
            *(given_up.clauses if given_up else [(f"it waits for {system.system}",)]),
        ),
        cause=_cause_of_hold(unit, findings),
        hold=Gate(plugin=system.system, text=held),
        woken_by=(),
        quorum=quorum,
    )


def _cause_of_hold(unit: SchedulingUnit, findings: Sequence[Finding]) -> RootCause | None:
    from ganger.domain.workloads.foreign.missing_quota import missing_quota

    path = (unit.analysis.group or unit.analysis.object.subject,)
    quota, room = first_of(findings, Code.QUEUE_QUOTA_EXCEEDED), first_of(findings, Code.SCHEDULING_ROOM)
    if quota is not None and (lacking := missing_quota(unit.reported.message)):
        return RootCause(kind=CauseKind.QUOTA, path=path, clauses=quota.clauses, resource=lacking[0].resource)
    if room is None or room.status is not Effect.BLOCKS:
        return unit.analysis.cause
    if unit.dry_run.opinion is None:
        return RootCause(kind=CauseKind.RESOURCES, path=path, clauses=room.clauses)
    return unit.dry_run.decided.cause


def _refused(unit: SchedulingUnit, status: Status) -> Status:
    """ganger's own refusal, under the words of the scheduler."""
    found = status.summary if status.cause is None else status.cause.phrase
    unsaid = (f"no message of {unit.scheduler} was found. ganger finds: ", *found)
    summary = (unit.reported.message,) if unit.reported.message else unsaid
    at = LogMoment(position=unit.state.position, time=status.at.time)  # a dry run is not in the log
    reported = unit.reported
    has_own_rule = reported.names_avoided_nodes or reported.needs_certain_members
    is_withheld = reported.withholds_preemption or (has_own_rule and unit.starts_only_in_dry_run)
    if is_withheld and status.verdict is VerdictKind.WAITING_ON_PREEMPTION:  # only the dry run preempts
        status = replace(status, verdict=VerdictKind.UNSCHEDULABLE)
    return replace(status, at=at, summary=summary, attempt=None, is_queue_known=False)


def _not_refused(unit: SchedulingUnit, status: Status, findings: Sequence[Finding]) -> Status:
    """ganger would start it, or cannot tell."""
    reported, opinion = unit.reported, unit.dry_run.opinion
    status = replace(status, summary=(reported.message,), cause=None, is_queue_known=False)
    if status.verdict is not VerdictKind.PARTLY_SCHEDULED:
        verdict = VerdictKind.PENDING if reported.refusal is None else VerdictKind.UNSCHEDULABLE
        status = replace(status, verdict=verdict)
    if unserved := first_of(findings, Code.SCHEDULING_NO_SCHEDULER):
        status = replace(status, notes=(unserved.summary,))
    if opinion is None:
        return replace(status, hold=None)
    if first_of(findings, Code.SCHEDULING_NODES_CHOSEN):
        if status.verdict is VerdictKind.PENDING:
            return replace(status, verdict=VerdictKind.WAITING_ON_BINDING, notes=((opinion.awaited or "",),))
    elif unit.standing is Standing.FITS and (reasons := reported.unjudged_reasons):
        kind, pods = kind_of_reason(reasons[0]), tuple(pod.name for pod in unit.pods)
        guess = (f"probably {in_words(kind.value)}: {', '.join(reasons)}",)
        cause = RootCause(kind=kind, path=(unit.record.subject,), clauses=(guess,), pods=pods)
        return replace(status, cause=cause)
    return status


def _with_its_past(unit: SchedulingUnit, status: Status) -> Status:
    """With a preemption that it has suffered. A gang that runs short since is partly scheduled."""
    cluster, state, record, quorum = unit.cluster, unit.state, unit.record, status.quorum
    verdict, lost = status.verdict, None
    if isinstance(record, Pod):
        lost = preemption_of_pod(cluster, state, record.subject, record.uid)
    elif quorum is not None and quorum.scheduled < quorum.min_count:
        lost = preemption_of_group(cluster, state, record)
        if lost is not None and verdict is VerdictKind.SCHEDULED:
            done = sum(pod.group == record.key and pod.phase == "Succeeded" for pod in state.pods.values())
            verdict = VerdictKind.PARTLY_SCHEDULED if quorum.scheduled + done < quorum.min_count else verdict
    return replace(
        status, verdict=verdict, notes=(*status.notes, lost.phrase if lost else (), *_namesakes(unit))
    )


def _namesakes(unit: SchedulingUnit) -> Iterator[Phrase]:
    """The groups of other systems that are called as this group is."""
    if unit.state.observed is None or not isinstance(unit.record, Group):
        return
    from ganger.domain.observing.gangs.memberships import also_called
    from ganger.domain.workloads.foreign.registry import ADAPTERS

    for adapter in ADAPTERS:
        key = also_called(unit.record.key, adapter.system)
        if key in unit.state.groups or key in unit.state.composites:
            yield (f"{adapter.system} has a group of this name, too: podgroup/{key.rpartition('/')[2]}",)
