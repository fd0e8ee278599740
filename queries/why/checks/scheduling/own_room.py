"""Under the policy `gpu`: the room that is held or kept for the job itself, or from when it may hold some."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Listed, Phrase
from ganger.domain.kube.node_names import compressed
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import named, number_of, so_many
from ganger.domain.scheduling.gpu.draining import in_the_way
from ganger.domain.scheduling.gpu.followers import with_stand_ins
from ganger.domain.scheduling.gpu.holds import begin_of_hold, fits_when_others_end
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.state.objects import Pod
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.check import Check
from ganger.queries.why.checks.controller.parts import going_parts
from ganger.queries.why.checks.scheduling.free_room import FreeRoom
from ganger.queries.why.checks.scheduling.kept_off import expected, jobs_of, refused_entity, until


class OwnRoom(Check):
    codes = ("scheduling.holdsNodes", "scheduling.roomKept", "scheduling.holdsLater")

    def run(self, case: Case) -> Iterator[Finding]:
        state = case.state
        if state.policy is None or (record := case.record) is None:
            return
        if isinstance(record, Pod) and record.node is not None and case.ref.kind == "Pod":
            return
        name = (
            state.entity_name(record)
            if isinstance(record, Pod)
            else state.forest.entity_name(record.key, record.kind)
        )
        own = next((each for each in reservations(state, case.now) if name in each.entities), None)
        if own is None:
            yield from _holds_later(case)
        elif own.purpose is Purpose.LONG_WAIT:
            yield _holds(case, own)
        else:
            where = f"for {expected(own)} on {named(compressed(own.nodes))}, {until(own)}"
            rules = [(facts.order.rule,) for _, facts in going_parts(case) if facts.order]
            why = rules[:1] if own.purpose is Purpose.FOLLOWERS else []
            yield _finding("roomKept", "room is kept for it", (where,), *why, *_left(case, own)[1])


def _left(case: Case, own: Reservation) -> tuple[int, list[Phrase]]:
    """How many of its nodes have its room already, and which jobs are in the way on the others."""
    left = {node: pods for node, pods in in_the_way(case.state, own.entity, own.shares).items() if pods}
    jobs = jobs_of(case, (pod for pods in left.values() for pod in pods))
    where = f" {number_of(len(jobs), 'is', 'are')} left on {named(compressed(sorted(left)))}"
    return len(own.nodes) - len(left), [(Listed(tuple(jobs)), where)] if jobs else []


def _holds(case: Case, own: Reservation) -> Finding:
    (ready, left), needed = _left(case, own), so_many(len(own.nodes), "node")
    if not left:
        return _finding("holdsNodes", f"it holds {needed}", (named(compressed(own.nodes)),))
    if not ready:
        return _finding("holdsNodes", f"it holds {needed}, still in use", *left)
    return _finding("holdsNodes", f"it holds {ready} of the {needed} that it needs", *left)


def _holds_later(case: Case) -> Iterator[Finding]:
    """Only of a gang for which empty nodes would have room."""
    state, entity = case.state, refused_entity(case)
    if state.policy is None or entity is None or (begins := begin_of_hold(state.policy, entity)) is None:
        return
    root, pods = state.group_of(entity.name), list(state.pending_of(entity))
    if root is not None and state.has_minimum(root):
        return
    pods = with_stand_ins(state, root, pods)
    needed = 1 if root is None or root.kind != "PodGroup" else root.min_count
    if FreeRoom(state, is_empty=True).places(pods) < min(needed, len(pods)):
        return
    if not fits_when_others_end(state, entity):
        when = "it would not fit if the other jobs ended"
    else:
        when = "another gang is first" if begins <= case.now else f"it may hold some from {rfc3339(begins)}"
    yield _finding("holdsLater", "it holds no nodes", (when,))


def _finding(cause: str, summary: str, *clauses: Phrase) -> Finding:
    return Finding(
        code=f"scheduling.{cause}",
        status=Effect.WAITS,
        summary=(summary,),
        clauses=clauses,
        results_from=("binding.failed", "binding.short"),
        held_by_others=True,
    )


CHECK = OwnRoom()
