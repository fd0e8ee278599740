"""Whether there is room for a job that has not come to the scheduler yet."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from ganger.advising.not_judged import UNREAD_NODES, UNREAD_PODS, unmodelled_factors_clause
from ganger.advising.unread_kinds import describe_unread_kinds, unread_kinds_needed_by
from ganger.advising.unread_objects import find_unread_nodes
from ganger.domain.describing.figures import FITS_NOW, CauseKind
from ganger.domain.describing.next_try import describe_min_count_shortfall
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.wording import count_noun
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.workloads.read_scope import lacks_other_namespaces
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.scheduling_unit import SchedulingState, SchedulingUnit
from ganger.why.checks.check import Check
from ganger.why.checks.scheduling.unplaced_pods import (
    with_cause_of_refusal,
)
from ganger.why.explaining.analysis import Analysis
from ganger.why.explaining.explain import explain
from ganger.why.trial.dry_run_scheduler import DryRunDecision
from ganger.why.trial.unknown_room import describe_total_shortage, unknown_room_reason

if TYPE_CHECKING:
    from ganger.domain.workloads.gang_systems.adapter import GangSystemAdapter

_WHY_NO_PODS: Final = (Code.CREATION_INVALID_TEMPLATE, Code.CREATION_LIMIT_RANGE)
_LEADER_AND_FOLLOWERS: Final = "its leader and the Pods that follow it"


class FitOnceAdmittedCheck(Check):
    """Looks ahead to the scheduling of all Pods of the job.

    - `scheduling.room`: Says whether all Pods of the job would fit, including Pods that are queued or do not
      exist yet. The status is `cleared`, `wouldBlock` or `unknown`. It is `blocks` if free capacity is all
      that the job lacks.
    - `scheduling.roomByPreemption`: The job's Pods would fit if Pods of lower priority were preempted.
      Volcano does not preempt for a gang that it has not admitted.
    """

    codes = (Code.SCHEDULING_ROOM, Code.SCHEDULING_ROOM_BY_PREEMPTION)

    def applies(self, case: Case) -> bool:
        """Return False when listing all jobs if an earlier stage blocks this one: the check is costly."""
        if case.shared is None:
            return True
        unit = case.unit
        return (
            unit.reported.waits_for_capacity if unit and unit.reported.gating_system else not case.job.missing
        )

    def run(self, case: Case) -> Iterator[Finding]:
        for found in self._compute_fit_findings(case):
            if found.status is Effect.CLEARED and lacks_other_namespaces(case.state, for_certain=True):
                yield _cannot_tell_finding(unmodelled_factors_clause([UNREAD_PODS]), (UNREAD_PODS,))
            else:
                yield found

    def _compute_fit_findings(self, case: Case) -> Iterator[Finding]:
        unit, job = case.unit, case.job
        standing = SchedulingState.DONE if unit is None else unit.scheduling_state
        if unit is not None and unit.reported.gating_system is not None and unit.group is not None:
            if (
                unit.is_fork
                or (unit.dry_run.opinion is None and job.missing)
                or _does_admission_affect_fit(case)
            ):
                yield from _planned_pods_fit_findings(
                    case, Effect.BLOCKS if unit.reported.waits_for_capacity else Effect.WOULD_BLOCK
                )
            else:
                yield from _room_if_admitted_findings(case, unit, unit.reported.gating_system)
        elif standing in (SchedulingState.REFUSED, SchedulingState.UNKNOWN) or (
            job.needed and len(job.bound) >= job.needed
        ):
            return
        elif job.missing:
            is_refused = unit is not None and unit.reported.refuses_leaders_with_followers
            yield from _planned_pods_fit_findings(case, Effect.BLOCKS if is_refused else Effect.WOULD_BLOCK)
        elif unit is not None and standing is SchedulingState.FITS and len(unit.pods) < len(job.pending):
            # Its first Pod fits. That proves nothing about the others.
            yield from (each for each in _planned_pods_fit_findings(case, Effect.BLOCKS) if each.needs_change)


def _planned_pods_fit_findings(case: Case, status: Effect) -> Iterator[Finding]:
    """Yield whether all the job's Pods, even uncreated ones, would fit. If not, the finding has `status`."""
    from ganger.why.case.planned_pods import plan_job_with_all_pods

    plan = plan_job_with_all_pods(case)
    if plan.reason:
        yield replace(_cannot_tell_finding(plan.reason), repeats=_WHY_NO_PODS)
    if plan.entity is None or plan.entity.gate is not None:
        return
    before, decision = plan.trial.state, plan.trial.decide(plan.entity)
    if decision.attempt.outcome == "scheduled":
        opinion, unread = DryRunDecision(before, before, decision), unread_kinds_needed_by(before, plan.pods)
        doubts = [
            *plan.left_out,
            *([f"its claims may decide. {describe_unread_kinds(before, unread)}"] if unread else ()),
        ]
        if doubts:
            yield _cannot_tell_finding(
                f"{opinion.fitting_pods_text} by the rules that ganger models, but {doubts[0]}"
            )
        elif plan.is_led:
            yield _build_room_finding(
                Effect.CLEARED,
                f"there is room for {_LEADER_AND_FOLLOWERS}",
                (f"{opinion.fitting_pods_text}, and those that follow",),
            )
        else:
            yield _build_room_finding(
                Effect.CLEARED, _describe_how_many_pods_fit(opinion), (opinion.fitting_pods_text,)
            )
    elif (
        case.state.observed is not None and (nodes := find_unread_nodes(case.cluster, case.state)) is not None
    ):
        yield _cannot_tell_finding(nodes.text, (UNREAD_NODES,))
    elif victims := decision.attempt.victims:
        yield _room_by_preemption_finding(len(victims), "", Effect.CLEARED)
    else:
        opinion = DryRunDecision(before, plan.trial.fork().apply_events([decision.attempt]).state, decision)
        analysis = explain(
            opinion.after,
            plan.entity.kind,
            plan.entity.key,
            now=case.now,
            attempt=opinion.as_recorded_attempt,
        )
        summary = (
            f"there is no room for {_LEADER_AND_FOLLOWERS}"
            if plan.is_led
            else _describe_how_many_pods_fit(opinion)
        )
        clauses: list[Phrase] = []
        if flavors := _restricting_flavors(case):  # the nodes of another flavor may have room
            summary += f" in flavor {flavors}"
            clauses.append((f"only the nodes of its flavor count: {flavors}",))
        yield _with_cause(case, _build_room_finding(status, summary, *clauses), analysis)


def _with_cause(case: Case, finding: Finding, analysis: Analysis) -> Finding:
    """Add the cause. A taint or selector that also rules out each flavor is not said twice."""
    finding = with_cause_of_refusal(case, finding, analysis)
    is_of_flavor = analysis.cause and analysis.cause.kind in (CauseKind.TAINTS, CauseKind.AFFINITY)
    return replace(finding, repeats=(Code.QUEUE_NO_FLAVOR,)) if is_of_flavor else finding


def _does_admission_affect_fit(case: Case) -> bool:
    if (queued := queued_workload(case)) is None:
        return False
    from ganger.why.case.kueue.placing import admission_affects_placement

    return admission_affects_placement(queued)


def _restricting_flavors(case: Case) -> str:
    if (queued := queued_workload(case)) is None:
        return ""
    from ganger.why.case.kueue.placing import node_restricting_flavors

    return " and ".join(node_restricting_flavors(queued))


def _room_if_admitted_findings(
    case: Case, unit: SchedulingUnit, system: "GangSystemAdapter"
) -> Iterator[Finding]:
    """Yield a finding on whether a gang would fit on the nodes if its queue admitted it.

    A lack of room counts as the blocking cause only if the queue also reports a lack of capacity.
    """
    cluster, state, group, quorum = unit.cluster, unit.state, unit.group, unit.logged_analysis.quorum
    assert group is not None
    if quorum is None or (quorum.created and describe_min_count_shortfall(state, group)):
        return
    opinion = unit.dry_run.opinion
    status = Effect.BLOCKS if unit.reported.waits_for_capacity else Effect.WOULD_BLOCK
    if unknown := unknown_room_reason(cluster, state, group, opinion):
        yield _cannot_tell_finding(unknown)
    elif opinion is None:
        if shortage := describe_total_shortage(cluster, state, group):
            yield _build_room_finding(status, "there is no room for it", (shortage,))
    elif not opinion.refuses:
        yield _gated_gang_fits_finding(unit, system, opinion)
    elif victims := opinion.decision.attempt.victims:
        then = (
            f", but {system.system} evicts none for a gang that it has not admitted"
            if system.schedules
            else ""
        )
        finding = _room_by_preemption_finding(len(victims), then, status if then else Effect.CLEARED)
        yield replace(finding, agrees=unit.dry_run.agrees_with_scheduler or None)
    else:
        finding = _build_room_finding(status, _describe_how_many_pods_fit(opinion))
        yield replace(
            _with_cause(case, finding, unit.dry_run.refusal_analysis),
            agrees=unit.dry_run.agrees_with_scheduler or None,
        )


def _gated_gang_fits_finding(
    unit: SchedulingUnit, system: "GangSystemAdapter", opinion: DryRunDecision
) -> Finding:
    if fields := unit.dry_run.unmodelled_fields_reason:
        return _cannot_tell_finding(
            f"{opinion.fitting_pods_text} by the rules that ganger models, but {fields.text}", fields.names
        )
    finding = replace(
        _build_room_finding(
            Effect.CLEARED, _describe_how_many_pods_fit(opinion), (opinion.fitting_pods_text,)
        ),
        agrees=unit.dry_run.agrees_with_scheduler or None,
    )
    if not (finding.agrees and system.schedules):
        return finding
    clauses = (
        (f"{FITS_NOW}: {opinion.fitting_pods_text}",),
        (f"{system.system} has not let it into its queue since",),
    )
    return replace(finding, code="scheduling.fitsNow", clauses=clauses)


def _describe_how_many_pods_fit(opinion: DryRunDecision) -> str:
    """Return text like `there is room for only 1 of its 2 Pods`."""
    decision = opinion.decision
    wanted = len(decision.pods)
    leaves = (each for each in decision.attempt.groups if each.group.startswith(f"{POD_GROUP}/"))
    fit = len(decision.bindings) or sum(each.placed for each in leaves)
    if not opinion.refuses and fit >= wanted:
        return f"there is room on the nodes for its {'Pod' if wanted == 1 else f'{wanted} Pods'}"
    if 0 < fit < wanted:
        return f"there is room for only {fit} of its {wanted} Pods"
    return f"there is no room for its {'Pod' if wanted == 1 else f'{wanted} Pods'}"


def _room_by_preemption_finding(victims: int, then: str, status: Effect) -> Finding:
    return Finding(
        code=Code.SCHEDULING_ROOM_BY_PREEMPTION,
        status=status,
        summary=("there is room only after a preemption",),
        clauses=((f"it would fit after evicting {count_noun(victims, 'Pod')} of lower priority{then}",),),
    )


def _cannot_tell_finding(why: str, names: tuple[str, ...] = ()) -> Finding:
    return replace(
        _build_room_finding(Effect.UNKNOWN, "ganger cannot tell whether there is room", (why,)),
        not_judged=names,
    )


def _build_room_finding(status: Effect, summary: str, *clauses: Phrase) -> Finding:
    return Finding(code=Code.SCHEDULING_ROOM, status=status, summary=(summary,), clauses=clauses)
