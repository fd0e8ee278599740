"""Pods that wait although ganger finds room for them, and what may decide that ganger does not judge."""

from collections.abc import Iterator

from ganger.domain.explaining.explanation import FITS_NOW, CauseKind
from ganger.domain.findings.finding import Effect, Finding
from ganger.live.advising.not_judged import UNREAD_NODES, may_decide, not_judged_for
from ganger.live.advising.unjudged_reasons import are_fixed_phrases, kind_of_reason, unread_behind
from ganger.live.advising.unread_kinds import about_unread, unread_kinds
from ganger.live.advising.unread_objects import unread_nodes
from ganger.queries.stages.case import Case
from ganger.queries.stages.check import Check
from ganger.queries.stages.queue.by_objects import is_held_by_gang_queue
from ganger.queries.stages.scheduling.placement_words import its_pods
from ganger.queries.stages.waiter import Doubt, Standing, Waiter


class FitsOrNotJudged(Check):
    codes = ("scheduling.fitsNow", "scheduling.fits", "scheduling.nodesChosen", "scheduling.notJudged")

    def run(self, case: Case) -> Iterator[Finding]:
        waiter = case.waiter
        if waiter is None or waiter.is_logged:
            return
        if waiter.standing is Standing.FITS:
            if not is_held_by_gang_queue(case):
                yield _fits(case, waiter)
        elif waiter.standing is Standing.UNKNOWN and waiter.unread is not None:
            yield _cannot_tell(case, waiter, waiter.unread)
        elif waiter.standing is Standing.REFUSED and (doubt := _doubt_of_refusal(waiter)) is not None:
            yield _cannot_tell(case, waiter, doubt)


def _fits(case: Case, waiter: Waiter) -> Finding:
    """ganger would start it: the scheduler has refused it, or not tried it since something changed."""
    assert waiter.opinion is not None
    room, number, agrees = waiter.opinion.room, len(case.job.pending), waiter.agrees
    if len(waiter.pods) == 1 < number and (places := waiter.opinion.decision.bindings):
        room = f"the first Pod fits on {places[0].node}"
    code, summary, clauses = "fits", its_pods(case, number, "is not bound yet", "are not bound yet"), [room]
    if awaited := waiter.opinion.awaited:
        code, clauses, agrees = "nodesChosen", [f"{room}, but {awaited}"], agrees or None
    elif (doubt := _doubt_of_room(waiter, room)) is not None:
        return _cannot_tell(case, waiter, doubt, agrees=None if waiter.unread_fields else agrees or None)
    elif waiter.refused_then:
        code, summary = (
            "fitsNow",
            its_pods(case, number, "was refused, but fits now", "were refused, but fit now"),
        )
        clauses = [f"{FITS_NOW}: {room}", f"{waiter.scheduler} has not tried it since"]
    return Finding(
        code=f"scheduling.{code}",
        status=Effect.WAITS,
        summary=summary,
        clauses=tuple((each,) for each in clauses),
        said=waiter.said,
        agrees=agrees,
    )


def _doubt_of_room(waiter: Waiter, room: str) -> Doubt | None:
    state, pods, reasons = waiter.state, waiter.pods, waiter.unjudged_reasons
    if not state.others_decide:
        return None
    names = tuple(
        not_judged_for(
            waiter.cluster, state, pods, waiter.group, refused_then=waiter.refused_then, copy=waiter.trial
        )
    )
    unread = [*unread_kinds(state, pods), *unread_behind(state, ", ".join(reasons))]
    fits, to_read = f"{room} by what ganger judges", f". {about_unread(state, unread)}" if unread else ""
    if fields := waiter.unread_fields:
        return Doubt(f"{fits}, but {fields.text}{to_read}", (*fields.names, *names))
    if reasons:
        names = tuple(dict.fromkeys((kind_of_reason(reasons[0]).value, *names)))
        says = f"says: {', '.join(reasons)}" if are_fixed_phrases(reasons) else "gives a reason of its own"
        return Doubt(f"{fits}, but its scheduler {says}{to_read}", names)
    return Doubt(f"{fits}, but {may_decide(names)}{to_read}", names) if names else None


def _doubt_of_refusal(waiter: Waiter) -> Doubt | None:
    if not waiter.state.others_decide:
        return None
    if (nodes := unread_nodes(waiter.cluster, waiter.state)) is not None:
        return Doubt(nodes.text, (UNREAD_NODES,))
    if not waiter.agrees and CauseKind.PLUGIN in map(kind_of_reason, waiter.unjudged_reasons):
        text = "its scheduler names a plugin or an extender that ganger does not judge"
        return Doubt(text, (CauseKind.PLUGIN.value,))
    return None


def _cannot_tell(case: Case, waiter: Waiter, doubt: Doubt, *, agrees: bool | None = None) -> Finding:
    pods = its_pods(case, len(case.job.pending), "has no node", "have no node")
    is_untried = waiter.refusal is None and waiter.standing is Standing.FITS
    return Finding(
        code="scheduling.notJudged",
        status=Effect.UNKNOWN,
        summary=(*pods, " yet" if is_untried else ", and ganger cannot tell why"),
        clauses=((doubt.text,),),
        said=waiter.said,
        agrees=agrees,
        not_judged=doubt.names,
        repeats=("scheduling.noScheduler",) if is_untried else (),
    )


CHECK = FitsOrNotJudged()
