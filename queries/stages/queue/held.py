"""A gang that Kueue, Volcano or KAI holds, as far as their messages tell."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.explaining.explanation import CauseKind
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.live.advising.same_cause import causes_in
from ganger.live.foreign.adapter import Adapter
from ganger.live.foreign.missing_quota import missing_quota, quota_clauses, quota_remedies
from ganger.queries.stages.case import Case
from ganger.queries.stages.check import Check
from ganger.queries.stages.queue.by_objects import is_held_by_gang_queue
from ganger.queries.stages.queue.kueue.lookup import ticket_of
from ganger.queries.stages.waiter import Waiter


class HeldByQueue(Check):
    codes = ("queue.quotaExceeded", "queue.deactivated", "queue.notAdmitted", "queue.notReleased")

    def run(self, case: Case) -> Iterator[Finding]:
        waiter = case.waiter
        if waiter is None or waiter.is_logged or is_held_by_gang_queue(case):
            return
        if (ticket := ticket_of(case)) is not None and ticket.explains_hold:
            return
        if waiter.holder is not None:
            yield _held(waiter, waiter.holder)
        elif waiter.entity is not None and waiter.system is not None and _blames_quota(waiter):
            yield _over_quota(waiter, waiter.system)


def _held(waiter: Waiter, system: Adapter) -> Finding:
    name, group, refusal = system.system, waiter.group, waiter.last_refusal
    if waiter.admitted:
        released = f"it is admitted, but {name} has not released its Pods yet"
        return _finding(waiter, system, "notReleased", released, Effect.WAITS)
    if (
        group is not None
        and refusal is not None
        and (to_do := system.given_up(group.name, refusal.words.reason))
    ):
        return _finding(waiter, system, "deactivated", to_do)
    if _blames_quota(waiter):
        return _over_quota(waiter, system)
    if waiter.is_held_for_room:
        return _finding(waiter, system, "notAdmitted", f"{name} found no room in the cluster", Effect.WAITS)
    why = f"it goes on when {system.lets_go}" if _message(waiter) else f"{name} has not said why"
    if (quorum := waiter.logged.quorum) is not None and 0 < quorum.created < quorum.min_count:
        why = f"{quorum.created} of {quorum.min_count} Pods exist, and {name} waits for all of them"
        return replace(_finding(waiter, system, "notAdmitted", why), summary=("it has too few Pods",))
    return replace(_finding(waiter, system, "notAdmitted", why), held_by_others=None)


def _message(waiter: Waiter) -> str:
    """No change on a copy of the cluster lifts it, since the queues are not read."""
    return "" if waiter.last_refusal is None else waiter.last_refusal.words.message


def _blames_quota(waiter: Waiter) -> bool:
    return CauseKind.QUOTA in causes_in([_message(waiter)])


def _over_quota(waiter: Waiter, system: Adapter) -> Finding:
    found = _finding(waiter, system, "quotaExceeded", f"{system.system} says that its queue lacks quota")
    if not (lacking := missing_quota(_message(waiter))):
        return replace(found, held_by_others=True)
    return replace(
        found,
        held_by_others=any(each.quota is None for each in lacking),
        summary=("its queue lacks quota",),
        clauses=tuple((clause,) for clause in quota_clauses(lacking)),
        remedies=tuple(Remedy(kind="raiseQuota", phrase=(each,)) for each in quota_remedies(lacking)),
    )


def _finding(
    waiter: Waiter, system: Adapter, cause: str, why: str, status: Effect = Effect.BLOCKS
) -> Finding:
    return Finding(
        code=f"queue.{cause}",
        status=status,
        summary=(f"{system.system} holds it",),
        clauses=((why,),),
        said=waiter.said,
    )


CHECK = HeldByQueue()
