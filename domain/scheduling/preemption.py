"""Preemption: which Pods to evict so that a Pod or a group fits.

Victims are chosen in units: Pods that are evicted together (`victims`). For a group, all units of lower
priority are removed, the whole group is tried again, and the units that are not in its way can stay
(`reprieve`). For a single Pod, the same is done on each node where preemption can help, and the nodes are
compared: first by violations of PodDisruptionBudgets, then by the importance of the victims. The policy `gpu`
chooses in another way (`gpu/cheapest_victims`).

Nothing is evicted unless a trial on a copy of the node usage has shown that the preemptor then fits. The
result is victims and nominated nodes. It binds no Pod, since the victims use their nodes until they have
ended.

A single Pod and a group can get different victims. For example, a Pod of priority 50 fills the node n1, and a
Pod of priority 10 fills the equal node n2. A single Pod that needs a whole node compares both nodes, and
evicts the Pod of priority 10. A gang with one such Pod is placed as if both nodes were empty. It gets n1, the
smaller name, and so evicts the Pod of priority 50.

Sources: kube-scheduler 1.37, framework/preemption and DefaultPreemption; KEP-5710.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence

import numpy as np

from ganger.domain.events.decision_events import PreemptionAnswer
from ganger.domain.kube import messages as texts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.filter import Evaluation, fits_on_node, run_filters
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.diagnosis import Diagnosis
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.pod_rules import inter_pod_rules_apply, pods_with_shapes
from ganger.domain.scheduling.policy import (
    ClearedGroup,
    NodeWithVictims,
    Policy,
    PreemptionCandidates,
    PreemptionResult,
    Rerun,
    VictimChoice,
)
from ganger.domain.scheduling.reprieve import (
    PreemptorNodes,
    SparingOrder,
    find_victims,
    remove_victims_from_usage,
    restore_victims_to_usage,
    victims_left_after_reprieve,
)
from ganger.domain.scheduling.victims import (
    DisruptionUnit,
    budget_allowances,
    count_budget_violations,
    never_preempts,
    priority_as_victim,
)
from ganger.domain.state.state import State


def preempt_for_group(
    policy: Policy,
    entity: Entity,
    members: Sequence[Member],
    try_again: Callable[[NodeUsage], Rerun],
    now: int,
) -> PreemptionResult:
    """Choose the victims and the nominated nodes for a refused group, or return why there are none.

    `members` are the Pods of the attempt, in order. `try_again` tries the group in another node usage.
    """
    state = policy.state
    pods, root = [pod for pod, _ in members], state.group_of(entity.name)
    assert root is not None
    # 1. Check that the group may evict. If not, `gpu/release` may still offer victims.
    never = never_preempts(state, entity, pods)
    if never and not policy.evictable_units(entity, now, may_preempt=False):
        return PreemptionResult(texts.NEVER_PREEMPTS, PreemptionAnswer.NEVER)
    # 2. While earlier victims are still terminating on the nominated nodes, wait and evict no more.
    nodes = {pod.nominated for pod in pods if pod.nominated is not None}
    if ending := _terminating_victims_on(policy, nodes, root.priority):
        return PreemptionResult(texts.ONGOING, PreemptionAnswer.ONGOING, victims=ending, nominations=None)
    # 3. Remove all evictable units, and try the group again. If it still fails, preemption cannot help.
    units = policy.evictable_units(entity, now, may_preempt=not never)
    if not units:
        return PreemptionResult(texts.NO_VICTIMS)
    usage = policy.node_usage_for(entity, pods, now)
    remove_victims_from_usage(state, usage, units, rules=inter_pod_rules_apply(state, pods))
    rerun = try_again(usage)
    if not (outcome := rerun.outcome).succeeded:
        return PreemptionResult(outcome.text, fault=outcome.fault, search_stopped=outcome.has_stopped_search)
    # 4. The policy chooses the victims among these units, and the nodes to nominate.
    chosen = policy.victims_for_group(ClearedGroup(entity, pods, units, usage, rerun, try_again), now)
    victims = _pods_of(chosen.victims)
    text = texts.group_preempts_text(len(victims))
    found = PreemptionResult(text, PreemptionAnswer.VICTIMS, victims=victims, nominations=chosen.nominations)
    return policy.apply_preemption_pause(entity, found, now)


def choose_victims_by_reprieve(state: State, group: ClearedGroup) -> VictimChoice:
    """Choose victims as kube-scheduler does: fix the group's nodes, and evict only the Pods in its way."""
    units, usage, rerun = group.units, group.usage, group.rerun
    placed = [(shape, row) for _, shape, row in rerun.placed]
    if usage.claims is not None:
        # As in kube-scheduler 1.37.2, a plugin that has nothing to check without the units is not asked when
        # they come back. So a unit can stay although it uses a ReadWriteOncePod claim that the group needs.
        usage.claims.skip_idle_plugins(shape.claimant for shape, _ in placed if shape.claimant is not None)
    violators = count_budget_violations(budget_allowances(state), units)
    rules = inter_pod_rules_apply(state, group.pods)
    victims = find_victims(state, usage, units, violators, placed, rules=rules)
    return VictimChoice(victims, {pod.key: usage.names[row] for pod, _, row in rerun.placed})


def preempt_for_pod(policy: Policy, entity: Entity, diagnosis: Diagnosis, now: int) -> PreemptionResult:
    """Choose the node and the victims for a refused single Pod, or return why there are none."""
    pod = policy.state.pods[entity.key]
    spec, never = pod.spec, pod.spec.preemption_policy == "Never"
    # 1. Check that the Pod may evict.
    if never and not policy.evictable_units(entity, now, may_preempt=False):
        return PreemptionResult(texts.NEVER_PREEMPTS, PreemptionAnswer.NEVER, nominations=None)
    # 2. While earlier victims are still terminating on the nominated node, wait and evict no more.
    if pod.nominated in diagnosis.resolvable and (
        ending := _terminating_victims_on(policy, {pod.nominated}, spec.priority)
    ):
        return PreemptionResult(texts.VICTIM_ENDS, PreemptionAnswer.ONGOING, victims=ending, nominations=None)
    # 3. Find the victims on each node where preemption can help.
    units = policy.evictable_units(entity, now, may_preempt=not never)
    candidates, refusals = policy.preemption_nodes_for_pod(entity, units, diagnosis.resolvable, now)
    if not candidates:
        looked_at = len(units_by_node(units, diagnosis.resolvable))
        return PreemptionResult(_no_candidate_message(refusals, diagnosis, looked_at))
    # 4. Nominate the node whose victims rank best.
    best = min(candidates, key=lambda each: each.sort_key())
    victims = _pods_of(best.victims)
    text = texts.pod_preempts_text(best.node, len(victims))
    found = PreemptionResult(
        text, PreemptionAnswer.VICTIMS, victims=victims, nominations={pod.key: best.node}
    )
    return policy.apply_preemption_pause(entity, found, now)


def preemption_candidates_for_pod(
    policy: Policy, entity: Entity, on_node: UnitsByNode, now: int, order: SparingOrder | None = None
) -> PreemptionCandidates:
    """Return the nodes where preemption makes a Pod fit, with their victims, and why other nodes fail."""
    if not on_node:
        return [], Counter()
    state = policy.state
    pod = state.pods[entity.key]
    usage = policy.node_usage_for(entity, [pod], now)
    ((_, shape),) = pods_with_shapes(state, [pod])
    search = (
        _candidates_in_one_pass if shape.peer is None and shape.claimant is None else _candidates_node_by_node
    )
    return search(state, usage, shape, on_node, order)


type UnitsByNode = Mapping[str, Sequence[DisruptionUnit]]
"""The units with a Pod on each node that is looked at."""


def _candidates_in_one_pass(
    state: State, usage: NodeUsage, shape: PodShape, on_node: UnitsByNode, order: SparingOrder | None
) -> PreemptionCandidates:
    """Find each node's victims for a Pod to which no rules about other Pods apply.

    Removing Pods from one node then makes no difference to other nodes. So the units are removed from all
    nodes at once, and the filters run once.
    """
    remove_victims_from_usage(
        state, usage, {unit.name: unit for units in on_node.values() for unit in units}.values(), rules=False
    )
    evaluation = run_filters(usage, shape)
    names = usage.names
    feasible_rows = [row for row in np.flatnonzero(evaluation.feasible).tolist() if names[row] in on_node]
    preemptor_nodes = PreemptorNodes(usage, [(shape, row) for row in feasible_rows])
    allowed = budget_allowances(state)
    candidates = []
    for row in feasible_rows:
        node, units = names[row], on_node[names[row]]

        def can_stay(unit: DisruptionUnit, node: str = node, row: int = row) -> bool:
            return preemptor_nodes.reprieve_if_preemptor_fits(
                [(pod.spec.shape, row) for pod in unit.pods if pod.node == node]
            )

        violators = count_budget_violations(allowed, units)
        candidates.append(
            NodeWithVictims.from_victims(
                node, victims_left_after_reprieve(units, violators, can_stay, order), violators
            )
        )
    looked_at = np.array([name in on_node for name in names], dtype=np.bool_)
    return candidates, _count_refused_nodes_by_reason(evaluation, looked_at)


def _candidates_node_by_node(
    state: State, usage: NodeUsage, shape: PodShape, on_node: UnitsByNode, order: SparingOrder | None
) -> PreemptionCandidates:
    """Find each node's victims for a Pod with inter-Pod rules or claims, clearing one node at a time."""
    rules = shape.peer is not None
    candidates = []
    refusals = Counter[str]()
    allowed = budget_allowances(state)
    for node, units in sorted(on_node.items()):
        row = usage.columns.row[node]
        remove_victims_from_usage(state, usage, units, rules=rules)
        if fits_on_node(usage, shape, row):
            violators = count_budget_violations(allowed, units)
            victims = find_victims(state, usage, units, violators, [(shape, row)], rules=rules, order=order)
            candidates.append(NodeWithVictims.from_victims(node, victims, violators))
        else:
            looked_at = np.arange(len(usage)) == row
            refusals += _count_refused_nodes_by_reason(run_filters(usage, shape), looked_at)
        restore_victims_to_usage(state, usage, units, rules=rules)
    return candidates, refusals


def _count_refused_nodes_by_reason(evaluation: Evaluation, looked_at: Mask) -> Counter[str]:
    counts = Counter[str]()
    if evaluation.failed:
        counts[str(evaluation.prefilter)] = int(np.count_nonzero(looked_at))
    for verdict in evaluation.verdicts:
        for reason, nodes in verdict.restricted_to(looked_at).reasons.items():
            counts[reason] += int(np.count_nonzero(nodes))
    return counts


def _no_candidate_message(refusals: Counter[str], diagnosis: Diagnosis, looked_at: int) -> str:
    """Return the "0/N nodes are available" message for a failed preemption.

    `looked_at` is the number of nodes with possible victims.
    """
    counts = refusals + Counter(
        {
            texts.NO_VICTIMS_ON_NODE: len(diagnosis.resolvable) - looked_at,
            texts.NOT_HELPFUL: diagnosis.total - len(diagnosis.resolvable),
        }
    )
    parts = sorted(f"{count} {reason}" for reason, count in counts.items() if count)
    return f"0/{diagnosis.total} nodes are available: {', '.join(parts)}."


def units_by_node(units: Sequence[DisruptionUnit], nodes: frozenset[str]) -> dict[str, list[DisruptionUnit]]:
    found: dict[str, list[DisruptionUnit]] = {}
    for unit in units:
        for node in {str(pod.node): None for pod in unit.pods}:
            if node in nodes:
                found.setdefault(node, []).append(unit)
    return found


def _terminating_victims_on(policy: Policy, nodes: set[str], priority: int) -> tuple[Pod, ...]:
    """The victims on `nodes` that have not ended yet, and that a preemptor with `priority` may evict."""
    state = policy.state
    highest = priority if policy.evicts_equal_priority else priority - 1
    ending = [
        pod
        for pod in map(state.pods.__getitem__, state.evicted)
        if pod.deletion is not None  # an observed DisruptionTarget may be false, or lead to nothing
        and pod.key not in state.gpu.setbacks.stuck
        and pod.node in nodes
        and pod.node in state.node_records
        and priority_as_victim(state, pod) <= highest
    ]
    return tuple(sorted(ending, key=lambda pod: pod.arrival))


def _pods_of(units: Sequence[DisruptionUnit]) -> tuple[Pod, ...]:
    return tuple(pod for unit in units for pod in unit.pods)
