"""Whether there is room for a job that has not come to the scheduler yet."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from ganger.advising.not_judged import UNREAD_NODES, UNREAD_PODS, may_decide
from ganger.advising.unread_kinds import about_unread, unread_kinds
from ganger.advising.unread_objects import unread_nodes
from ganger.domain.describing.figures import FITS_NOW
from ganger.domain.describing.next_try import missing_below
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.wording import so_many
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.workloads.read_scope import lacks_other_namespaces
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.scheduling_unit import SchedulingUnit, Standing
from ganger.why.checks.awaited.ending_jobs import makes_room_for_itself
from ganger.why.checks.awaited.examined import with_node_users
from ganger.why.checks.check import Check
from ganger.why.checks.common.free_room import ends_one_by_one, never_fits
from ganger.why.checks.scheduling.unplaced_pods import about_cause, cause_clauses
from ganger.why.explaining.explain import explain
from ganger.why.trial.dry_run_scheduler import Opinion
from ganger.why.trial.unknown_room import shortage_in_all, why_unknown

if TYPE_CHECKING:
    from ganger.domain.workloads.foreign.adapter import Adapter

_WHY_NO_PODS: Final = (Code.CREATION_INVALID_TEMPLATE, Code.CREATION_LIMIT_RANGE)
_LED: Final = "its leader and the Pods that follow it"


class RoomAhead(Check):
    codes = (Code.SCHEDULING_ROOM, Code.SCHEDULING_ROOM_BY_PREEMPTION)

    def applies(self, case: Case) -> bool:
        """Among all jobs, not where an earlier stage has the cause: it needs a State of its own."""
        if case.shared is None:
            return True
        unit = case.unit
        return unit.reported.waits_for_capacity if unit and unit.reported.holder else not case.job.missing

    def run(self, case: Case) -> Iterator[Finding]:
        for found in self._among_known_pods(case):
            if found.status is Effect.CLEARED and lacks_other_namespaces(case.state, for_certain=True):
                yield _cannot_tell(may_decide([UNREAD_PODS]), (UNREAD_PODS,))
            else:
                yield found

    def _among_known_pods(self, case: Case) -> Iterator[Finding]:
        unit, job = case.unit, case.job
        standing = Standing.DONE if unit is None else unit.standing
        if unit is not None and unit.reported.holder is not None and unit.group is not None:
            if unit.is_fork or (unit.dry_run.opinion is None and job.missing) or _kueue_changes_room(case):
                yield from _if_planned(
                    case, Effect.BLOCKS if unit.reported.waits_for_capacity else Effect.WOULD_BLOCK
                )
            else:
                yield from _if_admitted(unit, unit.reported.holder)
        elif standing in (Standing.REFUSED, Standing.UNKNOWN) or (
            job.needed and len(job.bound) >= job.needed
        ):
            return
        elif job.missing:
            is_refused = unit is not None and unit.reported.refuses_leaders
            yield from _if_planned(case, Effect.BLOCKS if is_refused else Effect.WOULD_BLOCK)
        elif unit is not None and standing is Standing.FITS and len(unit.pods) < len(job.pending):
            # Its first Pod fits. That says nothing of the others.
            yield from (each for each in _if_planned(case, Effect.BLOCKS) if each.needs_change)


def _if_planned(case: Case, status: Effect) -> Iterator[Finding]:
    """The room for all Pods that the job wants. `status` is that of a finding that there is none."""
    from ganger.why.case.planned_pods import planned

    plan = planned(case)
    if plan.reason:
        yield replace(_cannot_tell(plan.reason), repeats=_WHY_NO_PODS)
    if plan.entity is None or plan.entity.gate is not None:
        return
    before, decision = plan.trial.state, plan.trial.decide(plan.entity)
    if decision.attempt.outcome == "scheduled":
        opinion, unread = Opinion(before, before, decision), unread_kinds(before, plan.pods)
        doubts = [
            *plan.left_out,
            *([f"its claims may decide. {about_unread(before, unread)}"] if unread else ()),
        ]
        if doubts:
            yield _cannot_tell(f"{opinion.room} by the rules that ganger models, but {doubts[0]}")
        elif plan.is_led:
            yield _room(
                Effect.CLEARED, f"there is room for {_LED}", (f"{opinion.room}, and those that follow",)
            )
        else:
            yield _room(Effect.CLEARED, _room_for(opinion), (opinion.room,))
    elif case.state.observed is not None and (nodes := unread_nodes(case.cluster, case.state)) is not None:
        yield _cannot_tell(nodes.text, (UNREAD_NODES,))
    elif victims := decision.attempt.victims:
        yield _by_preemption(len(victims), "", Effect.CLEARED)
    else:
        opinion = Opinion(before, plan.trial.fork().assume([decision.attempt]).state, decision)
        told = explain(
            opinion.after, plan.entity.kind, plan.entity.key, now=case.now, attempt=opinion.recorded
        )
        summary = f"there is no room for {_LED}" if plan.is_led else _room_for(opinion)
        found = _room(status, summary, *cause_clauses(told), *_flavors(case))
        is_no_gang = plan.gang or (queued_workload(case) is not None and makes_room_for_itself(case))
        group = None if is_no_gang and ends_one_by_one(case) else before.group_of(plan.entity.name)
        found = about_cause(_if_never(found, never_fits(before, plan.pods, group)), told)
        yield with_node_users(case, found, plan.pods) if found.is_blocking else found


def _if_never(found: Finding, never: bool) -> Finding:
    return replace(found, never=never, is_used_by_others=not never)


def _kueue_changes_room(case: Case) -> bool:
    if (queued := queued_workload(case)) is None:
        return False
    from ganger.why.case.kueue.placing import changes_room

    return changes_room(queued)


def _flavors(case: Case) -> Iterator[Phrase]:
    if (queued := queued_workload(case)) is not None:
        from ganger.why.case.kueue.placing import narrowing_flavors

        if names := narrowing_flavors(queued):
            yield (f"only the nodes of its flavor count: {', '.join(names)}",)


def _if_admitted(unit: SchedulingUnit, system: "Adapter") -> Iterator[Finding]:
    """Whether a gang fits that `system` keeps waiting. If not, that is the cause if `system` agrees."""
    cluster, state, group, quorum = unit.cluster, unit.state, unit.group, unit.logged.quorum
    assert group is not None
    if quorum is None or (quorum.created and missing_below(state, group)):
        return
    opinion = unit.dry_run.opinion
    status = Effect.BLOCKS if unit.reported.waits_for_capacity else Effect.WOULD_BLOCK
    if unknown := why_unknown(cluster, state, group, opinion):
        yield _cannot_tell(unknown)
    elif opinion is None:
        if shortage := shortage_in_all(cluster, state, group):
            yield _room(status, "there is no room for it", (shortage,))
    elif not opinion.refuses:
        yield _room_for_held(unit, system, opinion)
    elif victims := opinion.decision.attempt.victims:
        then = (
            f", but {system.system} evicts none for a gang that it has not admitted"
            if system.schedules
            else ""
        )
        found = _by_preemption(len(victims), then, status if then else Effect.CLEARED)
        yield replace(found, agrees=unit.dry_run.agrees or None)
    else:
        found = _room(status, _room_for(opinion), *cause_clauses(unit.dry_run.decided))
        # The Pods that were tried include those that are not made yet.
        tried = [opinion.before.pods[key] for key in opinion.decision.pods]
        found = _if_never(found, never_fits(opinion.before, tried, group))
        yield replace(about_cause(found, unit.dry_run.decided), agrees=unit.dry_run.agrees or None)


def _room_for_held(unit: SchedulingUnit, system: "Adapter", opinion: Opinion) -> Finding:
    if fields := unit.dry_run.unread_fields:
        return _cannot_tell(
            f"{opinion.room} by the rules that ganger models, but {fields.text}", fields.names
        )
    found = replace(
        _room(Effect.CLEARED, _room_for(opinion), (opinion.room,)), agrees=unit.dry_run.agrees or None
    )
    if not (found.agrees and system.schedules):
        return found
    clauses = (f"{FITS_NOW}: {opinion.room}",), (f"{system.system} has not let it into its queue since",)
    return replace(found, code="scheduling.fitsNow", clauses=clauses)


def _room_for(opinion: Opinion) -> str:
    """`there is room on the nodes for its 2 Pods`, or `there is room for only 1 of its 2 Pods`."""
    decision = opinion.decision
    wanted = len(decision.pods)
    leaves = (each for each in decision.attempt.groups if each.group.startswith(f"{POD_GROUP}/"))
    fit = len(decision.bindings) or sum(each.placed for each in leaves)
    if not opinion.refuses and fit >= wanted:
        return f"there is room on the nodes for its {'Pod' if wanted == 1 else f'{wanted} Pods'}"
    if 0 < fit < wanted:
        return f"there is room for only {fit} of its {wanted} Pods"
    return f"there is no room for its {'Pod' if wanted == 1 else f'{wanted} Pods'}"


def _by_preemption(victims: int, then: str, status: Effect) -> Finding:
    return Finding(
        code=Code.SCHEDULING_ROOM_BY_PREEMPTION,
        status=status,
        summary=("there is room only after a preemption",),
        clauses=((f"it would fit after evicting {so_many(victims, 'Pod')} of lower priority{then}",),),
        is_used_by_others=True,
    )


def _cannot_tell(why: str, names: tuple[str, ...] = ()) -> Finding:
    return replace(
        _room(Effect.UNKNOWN, "ganger cannot tell whether there is room", (why,)), not_judged=names
    )


def _room(status: Effect, summary: str, *clauses: Phrase) -> Finding:
    return Finding(
        code=Code.SCHEDULING_ROOM, status=status, summary=(summary,), clauses=clauses, is_used_by_others=True
    )
