"""The cheapest victims: choose the victims first, and then the nodes.

Sets of victims are compared by their `EvictionCost`. The best set is too costly to find, so the search has
steps:

1. The goal is to place all Pods that fit once all units are removed. A Pod that stayed Pending would cause a
   second preemption.
2. A pool has the units up to some priority. Pools are tried from the lowest on, until no budget is violated.
3. `victim_plan` proposes victims by resources. If the filters refuse that plan, the whole pool is taken.
4. Victims are spared, the most costly first, until none can be. The preemptor may move to other nodes.

A set counts only after a real attempt without those victims has reached the goal, and that attempt gives the
nominated nodes. So the preemptor starts there when the victims have ended. A single Pod compares nodes
instead of step 3, so that `why` can list the nodes.
"""

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import ClassVar

from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.victim_plan import (
    EvictionCost,
    FreeByRow,
    FreeResources,
    VictimCosts,
    VictimPlanner,
)
from ganger.domain.scheduling.group_tree import PlacedPod
from ganger.domain.scheduling.pod_rules import inter_pod_rules_apply, pods_with_shapes
from ganger.domain.scheduling.policy import (
    ClearedGroup,
    NodeWithVictims,
    Policy,
    PreemptionCandidates,
    Units,
    VictimChoice,
)
from ganger.domain.scheduling.preemption import preemption_candidates_for_pod, units_by_node
from ganger.domain.scheduling.reprieve import find_victims, remove_victims_from_usage
from ganger.domain.scheduling.victims import DisruptionUnit

_MOST_PLACEMENTS = 50_000
"""After trying this many Pods, the search stops moving the preemptor. This bounds the time."""

_STEPS_PER_PLACEMENT = 2
"""So many steps of an exact search take about as long as trying one Pod."""


class NodeWithCost(NodeWithVictims, frozen=True):
    cost: EvictionCost
    compared: ClassVar[tuple[str, ...]] = (
        *NodeWithVictims.compared[:2],
        "the victims have more GPUs",
        "the victims have run longer",
        "there are more victims",
        "the node comes later by name",
    )

    def sort_key(self) -> tuple[float | str, ...]:
        return (*self.cost, self.node)


def victims_for_group(policy: Policy, group: ClearedGroup, now: int) -> VictimChoice:

    def place_group(usage: NodeUsage) -> Sequence[PlacedPod]:
        outcome = group.try_again(usage).outcome
        search.count_placements(outcome.search_steps // _STEPS_PER_PLACEMENT)
        return outcome.placed if outcome.succeeded else ()

    goal = group.rerun.outcome
    costs = VictimCosts(policy.state, group.units, now)
    search = _VictimSearch(policy, group.entity, group.pods, now, costs, place_group, goal.placed)
    planner = VictimPlanner(costs, search.resources, group.usage, goal.placed)
    results: list[tuple[EvictionCost, list[int], Sequence[PlacedPod]]] = []
    # Steps 2 to 4 of the module. A higher priority is tried only if this pool fails or violates a budget.
    for pool in costs.victim_pools_by_max_priority():
        if search.adopt_victims_if_enough(planner.choose_victims(goal.branch, pool)):
            search.spare_victims_one_by_one()
        elif search.adopt_victims_if_enough(pool):
            search.spare_victims_by_bisection(costs.most_costly_first(pool[len(costs.terminating) :]))
            search.spare_victims_one_by_one()
        else:
            continue
        results.append((costs.cost(search.victims), sorted(search.victims), search.placed))
        if not results[-1][0].violations:
            break
    _, victims, placed = min(results, key=lambda each: each[:2])
    return VictimChoice(costs.units_by_importance(victims), {each.pod.key: each.node for each in placed})


def preemption_nodes_for_pod(
    policy: Policy, entity: Entity, units: Units, nodes: frozenset[str], now: int
) -> PreemptionCandidates:
    """Each node among `nodes` on which a single Pod fits by preemption, with its cheapest victims."""
    costs = VictimCosts(policy.state, units, now)
    numbers = {unit.name: number for number, unit in enumerate(costs.units)}

    def most_costly_first(some: Collection[DisruptionUnit]) -> list[DisruptionUnit]:
        return [costs.units[each] for each in costs.most_costly_first([numbers[unit.name] for unit in some])]

    def node_with_cost(node: str, victims: set[int]) -> NodeWithCost:
        cost = costs.cost(victims)
        return NodeWithCost(node, costs.units_by_importance(victims), cost.violations, cost)

    best: dict[str, NodeWithCost] = {}
    refusals = Counter[str]()
    # 1. Find the cheapest victims on each node. A node is settled once its victims violate no budget.
    for pool in costs.victim_pools_by_max_priority():
        unsettled = nodes - {node for node, each in best.items() if not each.violations}
        on_node = units_by_node([costs.units[each] for each in pool], unsettled)
        found, refusals = preemption_candidates_for_pod(policy, entity, on_node, now, most_costly_first)
        for each in found:
            new = node_with_cost(
                each.node, costs.with_whole_gangs([numbers[unit.name] for unit in each.victims])
            )
            best[new.node] = min(best.get(new.node, new), new, key=NodeWithCost.sort_key)
    if not best:
        return [], refusals

    # 2. Evicting a whole gang frees other nodes too, on which the Pod may need fewer victims.
    first = min(best.values(), key=NodeWithCost.sort_key)
    ((pod, shape),) = pods_with_shapes(policy.state, [policy.state.pods[entity.key]])

    def place_pod(usage: NodeUsage) -> Sequence[PlacedPod]:
        return [PlacedPod(pod, shape, usage.names[row]) for row in place_pods(usage, shape, 1)]

    search = _VictimSearch(policy, entity, [pod], now, costs, place_pod, [PlacedPod(pod, shape, first.node)])
    if len(first.victims) > 1 and search.adopt_victims_if_enough(
        [numbers[unit.name] for unit in first.victims]
    ):
        search.spare_victims_one_by_one()
        if len(search.victims) < len(first.victims):
            best[search.placed[0].node] = node_with_cost(search.placed[0].node, search.victims)
    return list(best.values()), refusals


class _VictimSearch:
    """Searches for a minimal set of preemption victims, and tracks where the preemptor's Pods would go.

    A set is enough if `attempt`, run without the victims, places as many Pods of each shape as `goal` has.
    """

    def __init__(
        self,
        policy: Policy,
        entity: Entity,
        pods: Sequence[Pod],
        now: int,
        costs: VictimCosts,
        attempt: Callable[[NodeUsage], Sequence[PlacedPod]],
        goal: Sequence[PlacedPod],
    ) -> None:
        self._state, self._costs, self._attempt = policy.state, costs, attempt
        self._new_usage = partial(policy.node_usage_for, entity, pods, now)
        self._rules = inter_pod_rules_apply(policy.state, pods)
        self._goal = Counter(each.shape.without_claims for each in goal)
        self._placements_left, self._pods = _MOST_PLACEMENTS, len(goal)
        usage = self._new_usage()
        self.resources = FreeResources(usage, costs, self._goal)
        self._demands = list(self.resources.demands.values()) if usage.profile.checks_resources else []
        self._room_now = [
            sum(self.resources.pods_fitting_without_victims(each).values()) for each in self._demands
        ]
        self.victims: set[int] = set()
        self.placed = goal
        self._free: FreeByRow = {}
        self._surplus: list[int] = []
        """For each demand: how many more Pods than needed fit by resources once the victims are gone."""

    def count_placements(self, placements: int) -> None:
        self._placements_left -= placements

    def adopt_victims_if_enough(self, victims: Collection[int] | None) -> bool:
        """Adopt these victims, plus the rest of any gang that they break, if the preemptor then fits."""
        if victims is None:
            return False
        whole = self._costs.with_whole_gangs(victims)
        placed = self._attempt(self._usage_without_victims(whole))
        if self._goal - Counter(each.shape.without_claims for each in placed):
            return False
        self.victims, self.placed, self._free = whole, placed, self.resources.free_after_eviction({}, whole)
        self._surplus = [
            room + self.resources.count_gained_pods(demand, {}, self._free) - demand.pods
            for demand, room in zip(self._demands, self._room_now, strict=True)
        ]
        return True

    def spare_victims_by_bisection(self, victims: Sequence[int]) -> None:
        """Try to spare all these victims at once, else each half recursively, to need few attempts."""
        if not self._try_to_spare_victims(victims) and len(victims) > 1:
            self.spare_victims_by_bisection(victims[: len(victims) // 2])
            self.spare_victims_by_bisection(victims[len(victims) // 2 :])

    def spare_victims_one_by_one(self) -> None:
        costs, before = self._costs, None
        while before != self.victims:
            before = self.victims
            gangs = {member: members for members in costs.gangs_below_minimum(before) for member in members}
            for victim in costs.most_costly_first(before.difference(costs.terminating)):
                members = gangs.get(victim, [victim])
                if victim == members[0] and not self._try_to_spare_victims(members) and len(members) > 1:
                    # The gang may retain its minimum if it loses only its members on the preemptor's nodes.
                    nodes = {each.node for each in self.placed}
                    self._try_to_spare_victims(
                        [each for each in members if not costs.units[each].has_pod_on(nodes)]
                    )
        # Terminating Pods cost nothing, but the preemptor should wait only for those that are in its way.
        self.spare_victims_by_bisection(sorted(self.victims.intersection(costs.terminating)))
        if self._placements_left < self._pods:
            self._reprieve_in_place()

    def _try_to_spare_victims(self, spared: Collection[int]) -> bool:
        """Drop some victims if the preemptor still fits without evicting them; return whether it does."""
        spared = self.victims.intersection(spared)
        # Most victims are needed for their resources, which is known without an attempt.
        changed = self.resources.free_after_eviction(self._free, spared, evicted=False)
        for demand, surplus in zip(self._demands, self._surplus, strict=True):
            if surplus + self.resources.count_gained_pods(demand, self._free, changed) < 0:
                return False
        if self._placements_left < self._pods:
            return False
        if self._costs.with_whole_gangs(self.victims - spared) == self.victims:
            return False
        self.count_placements(self._pods)
        return self.adopt_victims_if_enough(self.victims - spared)

    def _reprieve_in_place(self) -> None:
        """Reprieve victims as kube-scheduler does: with the preemptor's Pods fixed on their nodes."""
        usage, units = self._usage_without_victims(self.victims), self._costs.units
        placed = [(shape, usage.columns.row[node]) for _, shape, node in self.placed]
        chosen = [units[each] for each in self.victims]
        needed = {
            unit.name for unit in find_victims(self._state, usage, chosen, (), placed, rules=self._rules)
        }
        self.adopt_victims_if_enough([each for each in self.victims if units[each].name in needed])

    def _usage_without_victims(self, victims: Collection[int]) -> NodeUsage:
        usage = self._new_usage()
        remove_victims_from_usage(
            self._state, usage, [self._costs.units[each] for each in sorted(victims)], rules=self._rules
        )
        return usage
