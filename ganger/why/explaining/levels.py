"""Adds details to an analysis by repeating its attempt.

These are levels 2 and 3, whether `siblings: lean` would have helped, and why members beyond the minimum of
their group do not fit.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.describing.figures import NodeOverview, Preemption, VerdictKind
from ganger.domain.describing.turns import TriedPod
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.log.scheduler_version import has_earlier_rules
from ganger.domain.scheduling.policies import policy_of
from ganger.why.explaining.analysis import Analysis
from ganger.why.explaining.causes import cause_of_refusal
from ganger.why.explaining.detail.attempt_again import (
    RepeatedAttempt,
    lean_could_help,
    nothing_more_fits,
)
from ganger.why.explaining.detail.node_verdicts import look
from ganger.why.explaining.detail.preemption_candidates import in_detail
from ganger.why.explaining.findings_by_group import found_in
from ganger.why.explaining.recorded_attempt import preemption_part, refused_shapes


def decided_again(analysis: Analysis, again: RepeatedAttempt, level: int) -> Analysis:
    """`analysis` with the details that its repeated attempt, `again`, has for `level`.

    At level 1 that is only whether `siblings: lean` would have started the tree, and why members of groups
    that have their minimum do not fit.
    """
    greedy = again.state.config.siblings == "greedy"
    analysis = replace(analysis, lean=greedy and lean_could_help(analysis) and again.starts_lean())
    if nothing_more_fits(analysis):
        analysis = _with_misfits(analysis, again)
    if level == 1:
        return analysis
    return replace(
        analysis,
        looks=tuple(_looks(analysis, again, every_node=level > 2)),
        preemption=None if analysis.preemption is None else in_detail(again, analysis.preemption),
    )


def as_logged(analysis: Analysis, again: RepeatedAttempt) -> Analysis:
    """`analysis` without details, since its attempt, `again`, has another result when it is repeated."""
    scheduler = again.attempt.scheduler
    rules = "earlier rules" if has_earlier_rules(scheduler) else "other rules"
    return replace(
        analysis,
        not_repeated=f"{rules} ({scheduler}) made the attempt at position {again.recorded.position}, and"
        " this ganger decides differently; only what the log says is shown",
    )


def _with_misfits(analysis: Analysis, again: RepeatedAttempt) -> Analysis:
    """`analysis` of a tree that has its minimum, with the reasons why further members do not fit."""
    state, now, misfits = again.state, again.attempt.at, again.misfits()
    root = state.group_of(again.attempt.entity)
    recorded = again.recorded._replace(findings=replace(again.recorded.findings, shapes=misfits))
    found = found_in(state, recorded)
    if root is None or found is None:
        return analysis
    own = [shape for shape in misfits if f"{analysis.object.namespace}/{analysis.object.name}" in shape.pods]
    shapes = refused_shapes(state, own if analysis.object.kind == "Pod" and own else misfits, now)
    return replace(analysis, cause=cause_of_refusal(state, found, root, now), refused=shapes)


def eviction_in_detail(analysis: Analysis, again: RepeatedAttempt) -> Analysis:
    """`analysis` of an evicted object, with the other candidates for eviction in the attempt `again`."""
    assert analysis.evicted is not None
    preemption = preemption_part(again.recorded)
    if preemption is None:
        return analysis
    preemption = in_detail(again, preemption)
    because = (
        "" if analysis.evicted.released else _because(preemption, reprieves=policy_of(again.state).reprieves)
    )
    return replace(analysis, evicted=replace(analysis.evicted, because=because, preemption=preemption))


def _because(preemption: Preemption, *, reprieves: bool) -> str:
    """Why these Pods were evicted and no others, in a sentence."""
    if preemption.candidates:
        best, *others = preemption.candidates
        if not others:
            return f"{best.node} was the only candidate node"
        text = f"{best.node} was the best of {len(preemption.candidates)} candidate nodes"
        return f"{text}; on {others[0].node}, {others[0].worse_by}"
    gone = sum(unit.fate == "victim" for unit in preemption.units)
    how = "the more important ones were kept where possible"
    if not reprieves:
        how = "they were compared by disruption budgets, priority, GPUs and time run"
    count = len(preemption.units)
    return f"{count} candidates have a lower priority than the preemptor; {how}, {gone} preempted"


def _looks(analysis: Analysis, again: RepeatedAttempt, *, every_node: bool) -> Iterator[NodeOverview]:
    """The nodes as they were for some Pods of the attempt.

    These are the Pod that the question is about, or the first of each shape that does not fit, or, in a group
    that was placed, the first of each shape.
    """
    wanted = _wanted(analysis)
    decided = analysis.verdict in (VerdictKind.SCHEDULED, VerdictKind.WAITING_ON_BINDING)
    placed = decided and analysis.object.kind != "Pod"
    seen: set[PodShape] = set()
    for turn in again.turns():
        if placed:
            if not _is_in(analysis, turn) or turn.shape in seen:
                continue
            seen.add(turn.shape)
        elif turn.pod.key not in wanted:
            continue
        yield look(turn, every_node=every_node)


def _wanted(analysis: Analysis) -> set[str]:
    """The keys of the Pods for which the nodes are shown."""
    first = {each.shape.pods[0] for each in analysis.refused}
    if analysis.object.kind == "Pod":
        first.add(analysis.object.name)
    return {f"{analysis.object.namespace}/{name}" for name in first}


def _is_in(analysis: Analysis, turn: TriedPod) -> bool:
    """Whether the Pod of `turn` is on a node according to `analysis`."""
    name = turn.pod.name
    return any(name in place.pods for place in analysis.bound)
