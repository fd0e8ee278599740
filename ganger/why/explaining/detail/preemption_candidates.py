"""Preemption in detail: which Pods could have been evicted, which were, and why."""

from collections.abc import Iterator, Sequence

from ganger.domain.describing.figures import EvictedUnit, Preemption, PreemptionCandidate
from ganger.domain.kube.node_names import compressed
from ganger.domain.log.preemption_answers import PreemptionAnswer
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.scheduling.policy import NodeWithVictims as Node
from ganger.domain.scheduling.preemption import units_by_node
from ganger.domain.scheduling.victims import DisruptionUnit as Evicted
from ganger.domain.scheduling.victims import allowances, subject_of, violating
from ganger.domain.state.objects import Pod
from ganger.why.explaining.detail.attempt_again import RepeatedAttempt
from ganger.why.explaining.recorded_attempt import names


def in_detail(again: RepeatedAttempt, preemption: Preemption) -> Preemption:
    """`preemption` of an attempt, with the units that could have been evicted, and the candidate nodes."""
    if not preemption.tried:
        return preemption
    victims, state = frozenset(preemption.victims), again.state
    answered = again.recorded.findings.preemption
    awaited = answered is not None and answered.answer == PreemptionAnswer.ONGOING.value
    entity, at = again.entity, again.attempt.at
    policy = policy_of(state)
    units = sorted(policy.evictable(entity, at), key=Evicted.importance)
    candidates: tuple[PreemptionCandidate, ...] = ()
    cleared = [] if awaited or not victims else units
    if again.entity.is_pod and not awaited:
        nodes = again.diagnosis().resolvable
        ranked = sorted(policy.nodes_for_pod(entity, units, nodes, at)[0], key=lambda each: each.order())
        candidates = tuple(_candidates(ranked))
        cleared = units_by_node(units, nodes).get(ranked[0].node, []) if ranked else []
    if not policy.reprieves:
        cleared = [unit for unit in cleared if any(pod.key in victims for pod in unit.pods)]
    broken = violating(allowances(state), cleared)
    evictable = tuple(
        EvictedUnit(
            unit=subject_of(state, unit),
            order=order,
            priority=unit.priority,
            pods=names(pod.key for pod in unit.pods),
            nodes=compressed(sorted({str(pod.node) for pod in unit.pods})),
            fate=_victims_outcome(unit, victims, cleared),
            breaks_budget=unit.name in broken,
        )
        for order, unit in enumerate(units, 1)
    )
    return Preemption(
        tried=True,
        outcome=preemption.outcome,
        victims=preemption.victims,
        units=evictable,
        candidates=candidates,
    )


def _victims_outcome(unit: Evicted, victims: frozenset[str], cleared: Sequence[Evicted]) -> str:
    if any(pod.key in victims for pod in unit.pods):
        return "victim"
    return "reprieved" if unit in cleared else "spared"


def _candidates(ranked: Sequence[Node]) -> Iterator[PreemptionCandidate]:
    """The candidate nodes for a single Pod, the best first."""
    before: Node | None = None
    for node in ranked:
        pods: list[Pod] = [pod for unit in node.victims for pod in unit.pods]
        yield PreemptionCandidate(
            node=node.node,
            victims=tuple(pod.key for pod in pods),
            broken_budgets=node.violations,
            highest_priority=max(unit.priority for unit in node.victims),
            pods=len(pods),
            worse_by=None if before is None else _worse_by(before, node),
        )
        before = node


def _worse_by(better: Node, worse: Node) -> str:
    pairs = zip(better.compared, better.order(), worse.order(), strict=True)
    return next(text for text, first, second in pairs if first != second)
