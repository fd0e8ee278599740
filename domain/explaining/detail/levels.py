"""Adds details to an explanation by repeating its attempt.

These are levels 2 and 3, whether `siblings: lean` would have helped, and why members beyond the minimum of
their group do not fit.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.explaining.causes import cause_of_refusal
from ganger.domain.explaining.detail.attempt_again import (
    RepeatedAttempt,
    lean_could_help,
    nothing_more_fits,
)
from ganger.domain.explaining.detail.node_verdicts import look
from ganger.domain.explaining.detail.preemption_candidates import in_detail
from ganger.domain.explaining.detail.turns import TriedPod
from ganger.domain.explaining.explanation import Explanation, NodeOverview, Preemption, VerdictKind, title
from ganger.domain.explaining.findings_by_group import found_in
from ganger.domain.explaining.recorded_attempt import preemption_part, shapes_part
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.log.scheduler_version import has_earlier_rules


def decided_again(explanation: Explanation, again: RepeatedAttempt, level: int) -> Explanation:
    """`explanation` with the details that its repeated attempt, `again`, has for `level`.

    At level 1 that is only whether `siblings: lean` would have started the tree, and why members of groups
    that have their minimum do not fit.
    """
    greedy = again.state.config.siblings == "greedy"
    explanation = replace(explanation, lean=greedy and lean_could_help(explanation) and again.starts_lean())
    if nothing_more_fits(explanation):
        explanation = _with_misfits(explanation, again)
    if level == 1:
        return explanation
    return replace(
        explanation,
        looks=tuple(_looks(explanation, again, every_node=level > 2)),
        preemption=None if explanation.preemption is None else in_detail(again, explanation.preemption),
    )


def as_logged(explanation: Explanation, again: RepeatedAttempt) -> Explanation:
    """`explanation` without details, since its attempt, `again`, has another result when it is repeated."""
    scheduler = again.attempt.scheduler
    rules = "earlier rules" if has_earlier_rules(scheduler) else "other rules"
    return replace(
        explanation,
        not_repeated=f"{rules} ({scheduler}) made the attempt at position {again.recorded.position}, and"
        " this ganger decides differently; only what the log says is shown",
    )


def _with_misfits(explanation: Explanation, again: RepeatedAttempt) -> Explanation:
    """`explanation` of a tree that has its minimum, with the reasons why further members do not fit."""
    state, misfits = again.state, again.misfits()
    root = state.group_of(again.attempt.entity)
    recorded = again.recorded._replace(findings=replace(again.recorded.findings, shapes=misfits))
    found = found_in(state, recorded)
    if root is None or found is None:
        return explanation
    own = [
        shape
        for shape in misfits
        if f"{explanation.object.namespace}/{explanation.object.name}" in shape.pods
    ]
    shapes = shapes_part(state, own if explanation.object.kind == "Pod" and own else misfits)
    return replace(explanation, cause=cause_of_refusal(state, found, root), shapes=shapes)


def eviction_in_detail(explanation: Explanation, again: RepeatedAttempt) -> Explanation:
    """`explanation` of an evicted object, with the other candidates for eviction in the attempt `again`."""
    assert explanation.evicted is not None
    preemption = preemption_part(again.recorded)
    if preemption is None:
        return explanation
    preemption = in_detail(again, preemption)
    because = _because(title(explanation.evicted.by), preemption)
    return replace(explanation, evicted=replace(explanation.evicted, because=because, preemption=preemption))


def _because(by: str, preemption: Preemption) -> str:
    """Why these Pods were evicted and no others, in a sentence."""
    if preemption.candidates:
        best, *others = preemption.candidates
        if not others:
            return f"{best.node} was the only candidate node"
        text = f"{best.node} was the best of {len(preemption.candidates)} candidate nodes"
        return f"{text}; on {others[0].node}, {others[0].worse_by}"
    gone = sum(unit.fate == "victim" for unit in preemption.units)
    return (
        f"{len(preemption.units)} candidates have a lower priority than {by}; "
        f"the more important ones were kept where possible, {gone} preempted"
    )


def _looks(explanation: Explanation, again: RepeatedAttempt, *, every_node: bool) -> Iterator[NodeOverview]:
    """The nodes as they were for some Pods of the attempt.

    These are the Pod that the question is about, or the first of each shape that does not fit, or, in a group
    that was placed, the first of each shape.
    """
    wanted = _wanted(explanation)
    decided = explanation.verdict in (VerdictKind.SCHEDULED, VerdictKind.WAITING_ON_BINDING)
    placed = decided and explanation.object.kind != "Pod"
    seen: set[PodShape] = set()
    for turn in again.turns():
        if placed:
            if not _is_in(explanation, turn) or turn.shape in seen:
                continue
            seen.add(turn.shape)
        elif turn.pod.key not in wanted:
            continue
        yield look(turn, every_node=every_node)


def _wanted(explanation: Explanation) -> set[str]:
    """The keys of the Pods for which the nodes are shown."""
    first = {shape.pods[0] for shape in explanation.shapes}
    if explanation.object.kind == "Pod":
        first.add(explanation.object.name)
    return {f"{explanation.object.namespace}/{name}" for name in first}


def _is_in(explanation: Explanation, turn: TriedPod) -> bool:
    """Whether the Pod of `turn` is on a node according to `explanation`."""
    name = turn.pod.name
    return any(name in place.pods for place in explanation.bound)
