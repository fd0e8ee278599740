"""The costs of victims, and a greedy choice by resources. `cheapest_victims` checks it with filters.

Free capacity is used first. Each node then offers victims, chosen greedily, that let one more Pod fit. The
offer with the fewest GPUs for each Pod gained is taken, until all Pods fit. A victim with Pods on several
nodes gains on all of them. A group that needs one topology domain is planned in each, and the cheapest plan
wins. Among plans, the victims' priority ranks before their GPUs.

Violations of PodDisruptionBudgets rank before GPUs, and run time breaks ties. An offer gains at most as many
Pods as are still lacking. For example, a gang lacks two whole nodes. The job `wide` has 3 GPUs on each of two
nodes, and is evicted only as a whole. The job `small` has 4 GPUs on a third node. `wide` costs 6 GPUs for two
Pods and `small` costs 4 for one, so `wide` is evicted. If the gang lacks only one node, `wide` costs 6 for
one Pod, so `small` is evicted.

At each step, `VictimPlan.free` is what the changed nodes have left without the victims and with the planned
Pods. No victim is taken back here. So a plan has enough resources, but may have needless victims, and may
fail a filter.
"""

import heapq
from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import accumulate, compress
from operator import add, sub
from typing import NamedTuple

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.filter import feasible_nodes
from ganger.domain.nodes.node_columns import AmountArray, amount_array, stack_amounts
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Group, SchedulingSpec
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import PlacedPod
from ganger.domain.scheduling.placements import candidate_domains
from ganger.domain.scheduling.victims import DisruptionUnit, budget_allowances, budgets_charged_by_eviction
from ganger.domain.state.gpu.minimum import irreplaceable_members
from ganger.domain.state.state import State

EvictionTally = Counter[tuple[str, str]]
"""How many Pods are evicted, by `("budget", key)` and `("group", key)`. `("needed", root)` counts the members
without which a gang cannot go on."""

_LOWEST = -(2**31)

_PRECISION = 2**20
"""Prices are fractions with this denominator, since a decision may not depend on floats."""


# What a set of victims costs. Units are known by their number, and unit 0 is the cheapest.
#
# Costs do not simply add up. A Pod violates a PodDisruptionBudget only after other Pods have used it up. A
# member above the minimum of its gang goes alone, but the next member takes the whole gang with it. So a cost
# is always counted on top of a `EvictionTally` of the victims that were chosen before.


class EvictionCost(NamedTuple):
    """The cost of evicting a set of victims, compared as a tuple; smaller is better.

    `violations` counts the Pods that violate a PodDisruptionBudget; `run_us` sums the Pods' run times.
    """

    violations: int
    highest_priority: int
    gpus: int
    run_us: int
    pods: int


class ElasticGang(NamedTuple):
    """A gang whose Pods can be evicted one by one until it would fall below its minimum.

    `members` are indexes into `VictimCosts.units`. `terminating` counts each PodGroup's terminating Pods.
    """

    root: Group
    members: list[int]
    terminating: dict[str, int]


class VictimCosts:
    """Computes the cost of sets of victims. A terminating Pod is a separate victim, and costs no GPUs."""

    def __init__(self, state: State, units: Iterable[DisruptionUnit], now: int) -> None:
        self.state = state
        rows, gpus_of = [], dict[SchedulingSpec, int]()
        for unit in units:
            gpus = run_us = 0
            for pod in (pods := unit.pods):
                if pod.deletion is None:
                    if (spec := pod.spec) not in gpus_of or spec.entries:  # claims differ from Pod to Pod
                        gpus_of[spec] = state.gpus_of(pod)
                    gpus += gpus_of[spec]
                    if (started := pod.started_us) is not None and started < now:
                        run_us += now - started
                else:
                    # The -1 sorts terminating Pods before all other units, so they get the first numbers.
                    rows.append((-1, 0, _LOWEST, pod.key, unit._replace(pods=(pod,))))
                    pods = tuple(other for other in pods if other is not pod)
            if pods:
                alive = unit if pods is unit.pods else unit._replace(pods=pods)
                rows.append((gpus, run_us, unit.priority, pods[0].key, alive))
        rows.sort()
        self.units = [row[4] for row in rows]
        self.terminating = range(bisect_left(rows, (0,)))
        self.gpus = [0] * len(self.terminating) + [row[0] for row in rows[len(self.terminating) :]]
        self.run_us = [row[1] for row in rows]
        self._priorities = [row[2] for row in rows]
        self._allowed = {budget.key: allowed for budget, allowed in budget_allowances(state)}
        self._budgets = [state.budgets[key] for key in self._allowed]
        self._needed: set[str] = set()
        """The members of elastic gangs without which their gangs cannot go on."""
        self._gangs = self._elastic_gang_by_unit()

    def _elastic_gang_by_unit(self) -> dict[int, ElasticGang]:
        """Map each single-Pod victim in a third-party gang to its gang, if all its Pods may be evicted."""
        state, by_leaf = self.state, dict[str, list[int]]()
        for number in range(len(self.terminating), len(self.units)):
            if len(pods := self.units[number].pods) == 1 and pods[0].group is not None:
                by_leaf.setdefault(pods[0].group, []).append(number)
        gangs: dict[str, ElasticGang] = {}
        for leaf, members in by_leaf.items():
            if (root := state.chain_to_root(leaf).root) is not None and root.foreign:
                gang = gangs.setdefault(root.subject, ElasticGang(root, [], {}))
                gang.members.extend(members)
                self._needed |= irreplaceable_members(state, state.groups[leaf])
                bound = map(state.pods.__getitem__, state.members_of(leaf).bound)
                gang.terminating[leaf] = sum(pod.deletion is not None for pod in bound)
        return {
            member: gang
            for gang in gangs.values()
            if all(map(state.may_evict, state.bound_pods_below(gang.root.kind, gang.root.key)))
            for member in gang.members
        }

    def victim_pools_by_max_priority(self) -> Iterable[list[int]]:
        """Yield, for each priority from the lowest up, all possible victims with at most that priority."""
        for ceiling in sorted(set(self._priorities)):
            yield [number for number, priority in enumerate(self._priorities) if priority <= ceiling]

    def cost(self, victims: Collection[int], before: EvictionTally | None = None) -> EvictionCost:
        tally = Counter(before) if self._allowed else None
        return EvictionCost(
            0
            if tally is None
            else sum(self.tally_and_count_violations(each, tally) for each in sorted(victims)),
            max(map(self._priorities.__getitem__, victims), default=_LOWEST),
            sum(map(self.gpus.__getitem__, victims)),
            sum(map(self.run_us.__getitem__, victims)),
            sum([len(self.units[each].pods) for each in victims]),
        )

    def tally_and_count_violations(self, victim: int, tally: EvictionTally) -> int:
        if (gang := self._gangs.get(victim)) is not None:
            (member,) = self.units[victim].pods
            tally["group", str(member.group)] += 1
            tally["needed", gang.root.subject] += member.key in self._needed
        violations = 0
        for pod in self.units[victim].pods if self._allowed and victim not in self.terminating else ():
            keys = [budget.key for budget in budgets_charged_by_eviction(self._budgets, pod)]
            tally.update(("budget", key) for key in keys)
            violations += any(tally["budget", key] > self._allowed[key] for key in keys)
        return violations

    def most_costly_first(self, victims: Iterable[int], before: EvictionTally | None = None) -> list[int]:
        """Sort victims by descending cost, the order in which to try sparing them.

        Disruption budgets and a gang's spare members are charged to the cheapest victims first.
        """
        if not self._allowed and not self._gangs:
            return sorted(victims, reverse=True)
        tally, keys = Counter(before), []
        for victim in sorted(victims, key=lambda each: (self.units[each].name in self._needed, each)):
            violations, gang = self.tally_and_count_violations(victim, tally), self._gangs.get(victim)
            lost = gang.members if gang is not None and self._falls_below_minimum(gang, tally) else [victim]
            keys.append((violations, sum(map(self.gpus.__getitem__, lost)), len(lost) > 1, victim))
        return [key[-1] for key in sorted(keys, reverse=True)]

    def gangs_below_minimum(
        self, victims: Iterable[int], before: EvictionTally | None = None
    ) -> list[list[int]]:
        """The members of each gang that `victims` leave below its minimum."""
        if not self._gangs:
            return []
        tally, hit = Counter(before), {}
        for victim in sorted(self._gangs.keys() & victims):
            self.tally_and_count_violations(victim, tally)
            hit[self._gangs[victim].root.subject] = self._gangs[victim]
        return [gang.members for gang in hit.values() if self._falls_below_minimum(gang, tally)]

    def with_whole_gangs(self, victims: Collection[int], before: EvictionTally | None = None) -> set[int]:
        return set(victims).union(*self.gangs_below_minimum(victims, before))

    def _falls_below_minimum(self, gang: ElasticGang, tally: EvictionTally) -> bool:
        lost = {leaf: -tally["group", leaf] - count for leaf, count in gang.terminating.items()}
        return tally["needed", gang.root.subject] > 0 or not self.state.has_minimum(gang.root, lost)

    def units_by_importance(self, victims: Iterable[int]) -> list[DisruptionUnit]:
        return sorted(map(self.units.__getitem__, victims), key=DisruptionUnit.importance_key)


ResourceAmounts = Sequence[int]
"""An amount for each resource that the preemptor requests."""
FreeByRow = dict[int, ResourceAmounts]
"""The free amounts on the nodes that have changed, by row."""


class PodDemand(NamedTuple):
    """A number of identical Pods to place, with each one's requests and the rows of the nodes it may use."""

    pods: int
    amounts: ResourceAmounts
    rows: frozenset[int]

    def count_fitting_pods(self, free: ResourceAmounts) -> int:
        return max(min([left // each for left, each in zip(free, self.amounts, strict=True) if each]), 0)

    def count_fitting_by_row(self, free: AmountArray) -> AmountArray:
        fitting: AmountArray = np.min(
            [free[:, at] // each for at, each in enumerate(self.amounts) if each], axis=0
        )
        return np.maximum(fitting, 0)


class FreeResources:
    """Tracks, for the resources a preemptor requests, what each node has free and each victim would free."""

    def __init__(self, usage: NodeUsage, costs: VictimCosts, wanted: Mapping[PodShape, int]) -> None:
        asked = {
            shape: {usage.columns.column[PODS]: 1, **dict(usage.request_vector(shape).columns)}
            for shape in wanted
        }
        columns = sorted(set().union(*asked.values()))
        self.demands = {
            shape: PodDemand(
                pods,
                [asked[shape].get(column, 0) for column in columns],
                frozenset(np.flatnonzero(node_eligibility(usage, shape).allowed).tolist()),
            )
            for shape, pods in wanted.items()
        }
        # The arrays have an entry for each Pod of each unit. Pods of missing nodes get an extra row.
        pods = [pod for unit in costs.units for pod in unit.pods]
        sizes = [len(unit.pods) for unit in costs.units]
        examples = {pod.spec: pod for pod in pods}
        numbers = {spec: number for number, spec in enumerate(examples)}
        by_spec = stack_amounts(
            [usage.usage_per_pod(costs.state.shape_of(pod))[columns] for pod in examples.values()]
        )
        self._back: AmountArray = by_spec[[numbers[pod.spec] for pod in pods]]
        rows, nowhere = usage.columns.row, len(usage)
        self._row = np.array([rows.get(pod.node or "", nowhere) for pod in pods])
        self._unit = np.repeat(np.arange(len(sizes)), sizes)
        self._first_pod = [0, *accumulate(sizes)]
        self._shares = [(amount_array(each) // sizes)[self._unit] for each in (costs.gpus, costs.run_us)]
        self._free: AmountArray = np.array([np.append(usage.free(column), 0) for column in columns]).T
        self.free: list[ResourceAmounts] = self._free.tolist()
        self._given_back: dict[int, FreeByRow] = {}
        self._units_on: dict[int, list[int]] = {}

    def freed_by_evicting_unit(self, unit: int) -> FreeByRow:
        if (back := self._given_back.get(unit)) is None:
            back = self._given_back[unit] = {}
            pods = slice(*self._first_pod[unit : unit + 2])
            for row, amounts in zip(self._row[pods].tolist(), self._back[pods].tolist(), strict=True):
                back[row] = list(map(add, back[row], amounts, strict=False)) if row in back else amounts
        return back

    def units_on(self, row: int) -> list[int]:
        if row not in self._units_on:
            self._units_on[row] = list(dict.fromkeys(self._unit[self._row == row].tolist()))
        return self._units_on[row]

    def pods_fitting_without_victims(self, demand: PodDemand) -> dict[int, int]:
        rooms = demand.count_fitting_by_row(self._free)
        return {row: int(rooms[row]) for row in demand.rows.intersection(np.flatnonzero(rooms).tolist())}

    def free_after_eviction(
        self, free: FreeByRow, units: Iterable[int], *, evicted: bool = True
    ) -> FreeByRow:
        """Return the free resources on the victims' nodes after eviction (undone if `evicted` is False)."""
        changed: FreeByRow = {}
        for unit in units:
            for row, amounts in self.freed_by_evicting_unit(unit).items():
                before = changed.get(row) or free.get(row) or self.free[row]
                changed[row] = list(map(add if evicted else sub, before, amounts, strict=False))
        return changed

    def count_gained_pods(self, demand: PodDemand, free: FreeByRow, changed: FreeByRow) -> int:
        return sum(
            demand.count_fitting_pods(after) - demand.count_fitting_pods(free.get(row) or self.free[row])
            for row, after in changed.items()
            if row in demand.rows
        )

    def estimate_eviction_per_node(
        self, demand: PodDemand, free: FreeByRow, pool: frozenset[int], gone: set[int]
    ) -> Iterable[tuple[int, ...]]:
        """Return a low estimate of the eviction cost on each node where evicting from `pool` fits a Pod.

        Each tuple is (node row, Pods that then fit, GPUs, run time, most costly victim or -1). The last three
        cover only the Pods that must be evicted there in any case. Victims in `gone` are evicted already.
        """
        rows = np.array(sorted(demand.rows), dtype=np.int64)
        pods = np.flatnonzero(np.isin(self._row, rows))
        pods = pods[[unit in pool and unit not in gone for unit in self._unit[pods].tolist()]]
        on, back = self._row[pods], self._back[pods]
        cleared: AmountArray = self._free.copy()
        for row in demand.rows.intersection(free):
            cleared[row] = free[row]
        np.add.at(cleared, on, back)
        # A Pod must go in any case if it alone keeps the preemptor off its otherwise cleared node.
        if_it_stays: AmountArray = cleared[on] - back
        must_go = pods[demand.count_fitting_by_row(if_it_stays) == 0]
        sums = [np.zeros(len(cleared), dtype=shares.dtype) for shares in self._shares]
        for total, shares in zip(sums, self._shares, strict=True):
            np.add.at(total, self._row[must_go], shares[must_go])
        dearest = np.full(len(cleared), -1)
        np.maximum.at(dearest, self._row[must_go], self._unit[must_go])
        rooms = demand.count_fitting_by_row(cleared)
        rows = rows[rooms[rows] > 0]
        return zip(rows.tolist(), *(each[rows].tolist() for each in (rooms, *sums, dearest)), strict=True)


class VictimPlan(NamedTuple):
    """A preemption plan in progress: the victims so far, and the resources left after the planned Pods."""

    victims: set[int]
    tally: EvictionTally
    free: FreeByRow


class VictimOffer(NamedTuple):
    """The victims whose eviction lets one more Pod fit on a node.

    `price` is their budget violations, GPUs and run time, divided by the lacking Pods that then fit.
    """

    price: tuple[int, int, int]
    row: int
    victims: set[int]


class VictimPlanner:
    """Greedily chooses cheap victims, by resources, to make room for a preemptor's Pods.

    `cleared` is the node usage with all possible victims removed, and `placed` are the Pods that fit in it.
    """

    def __init__(
        self, costs: VictimCosts, resources: FreeResources, cleared: NodeUsage, placed: Sequence[PlacedPod]
    ) -> None:
        self._costs, self._resources, self._cleared = costs, resources, cleared
        self._wanted = {each.pod.key for each in placed}
        self._demands: dict[PodShape, PodDemand] = {}
        for shape, first in {each.shape.without_claims: each.shape for each in reversed(placed)}.items():
            rows = frozenset(np.flatnonzero(feasible_nodes(cleared, first)).tolist())
            demand = resources.demands[shape]
            self._demands[shape] = demand._replace(rows=rows or demand.rows)  # none: it follows a member
        # Host ports and rules about other Pods can limit the Pods on a node. The filters have shown how far.
        self._most = {shape: len(placed) for shape in self._demands}
        together = Counter((each.shape.without_claims, each.node) for each in placed)
        for (shape, _), count in reversed(together.most_common()):
            if shape.host_ports or shape.peer is not None:
                self._most[shape] = count

    def choose_victims(self, root: GroupToTry, pool: Sequence[int]) -> set[int] | None:
        """Victims out of `pool` that make room for `root`; None if this search finds none."""
        ending = self._costs.terminating
        start = VictimPlan(set(ending), Counter(), self._resources.free_after_eviction({}, ending))
        plan = self._plan_victims_for_group(
            root, frozenset(range(len(self._cleared))), start, frozenset(pool)
        )
        return None if plan is None else plan.victims

    def _plan_victims_for_group(
        self, group: GroupToTry, rows: frozenset[int], start: VictimPlan, pool: frozenset[int]
    ) -> VictimPlan | None:
        below = [each for each in group.leader_subgroups or group.children if self._has_pods_to_place(each)]
        members = () if below else group.members
        shapes = Counter(shape.without_claims for pod, shape in members if pod.key in self._wanted)

        def plan_on_rows(part: frozenset[int]) -> VictimPlan | None:
            plan = VictimPlan(start.victims.copy(), start.tally.copy(), start.free.copy())
            for child in below:
                if (further := self._plan_victims_for_group(child, part, plan, pool)) is None:
                    return None
                plan = further
            for shape, count in shapes.items():
                demand = self._demands[shape]
                if not self._add_victims_until_pods_fit(
                    plan, PodDemand(count, demand.amounts, demand.rows & part), shape, pool
                ):
                    return None
            return plan

        if (key := group.group.topology_key) is None:
            return plan_on_rows(rows)
        columns = self._cleared.columns
        domains = map(
            columns.domains(key).rows_of, candidate_domains(columns, key, group.all_running_members())
        )
        plans = (plan_on_rows(part) for domain in domains if (part := rows.intersection(domain.tolist())))
        return min(filter(None, plans), key=lambda plan: self._costs.cost(plan.victims), default=None)

    def _has_pods_to_place(self, group: GroupToTry) -> bool:
        return any(pod.key in self._wanted for pod, _ in group.all_members())

    def _add_victims_until_pods_fit(
        self, plan: VictimPlan, demand: PodDemand, shape: PodShape, pool: frozenset[int]
    ) -> bool:
        """Add victims and the Pods of `demand` to `plan`; return whether all Pods fit."""
        costs, resources, most = self._costs, self._resources, self._most[shape]
        lacking, planned = demand.pods, Counter[int]()

        def fill_free_capacity(rows: Iterable[int]) -> None:
            nonlocal lacking
            for row in sorted(rows):
                free = plan.free.get(row) or resources.free[row]
                if count := min(demand.count_fitting_pods(free), most - planned[row], lacking):
                    plan.free[row] = [
                        left - count * each for left, each in zip(free, demand.amounts, strict=True)
                    ]
                    planned[row] += count
                    lacking -= count

        def offer_for_row(row: int) -> VictimOffer | None:
            return (
                self._cheapest_victims_for_one_pod(plan, demand, row, pool, lacking)
                if lacking and planned[row] < most
                else None
            )

        # 1. Use the capacity that is free already.
        fill_free_capacity(
            demand.rows.intersection(plan.free).union(resources.pods_fitting_without_victims(demand))
        )
        # 2. Offers are costly to compute. So each node enters the heap with a low estimate of its price.
        estimates = list(
            resources.estimate_eviction_per_node(demand, plan.free, pool, plan.victims) if lacking else ()
        )
        offers = [
            (_eviction_cost_per_gained_pod(0, gpus, run_us, room), row)
            for row, room, gpus, run_us, _ in estimates
        ]
        dearest = {row: unit for row, *_, unit in estimates if unit >= 0}
        heapq.heapify(offers)
        # 3. Take the cheapest node. If its real price is higher than its entry, put it back with that price.
        while lacking and offers:
            old_price, row = heapq.heappop(offers)
            # A large victim costs more for each Pod when only a few Pods are still lacking.
            if (unit := dearest.get(row)) is not None and unit not in plan.victims:
                least = _eviction_cost_per_gained_pod(0, costs.gpus[unit], costs.run_us[unit], lacking)
                if least > old_price:
                    heapq.heappush(offers, (least, row))
                    continue
            if (made := offer_for_row(row)) is None:
                continue
            price, _, victims = made
            if price > old_price:
                heapq.heappush(offers, (price, row))
                continue
            # 4. Accept the offer, fill the nodes that it frees, and renew their offers.
            for victim in victims:
                costs.tally_and_count_violations(victim, plan.tally)
            changed = resources.free_after_eviction(plan.free, victims)
            plan.victims.update(victims)
            plan.free.update(changed)
            fill_free_capacity(touched := demand.rows.intersection(changed))
            for each in filter(None, map(offer_for_row, touched)):
                heapq.heappush(offers, each[:2])
        return not lacking

    def _cheapest_victims_for_one_pod(
        self, plan: VictimPlan, demand: PodDemand, row: int, pool: frozenset[int], lacking: int
    ) -> VictimOffer | None:
        """The victims that let one more Pod fit on `row`; None if `pool` has no such victims."""
        costs, resources = self._costs, self._resources
        units = [unit for unit in resources.units_on(row) if unit in pool and unit not in plan.victims]
        back = [resources.freed_by_evicting_unit(unit)[row] for unit in units]
        all_free = map(sum, zip(plan.free.get(row) or resources.free[row], *back, strict=True))
        slack = list(map(sub, all_free, demand.amounts, strict=False))
        if not units or min(compress(slack, demand.amounts)) < 0:
            return None
        # Start with all units evicted, and spare each unit that the slack allows, the most costly first.
        needed = []
        for unit in costs.most_costly_first(units, plan.tally):
            left = list(map(sub, slack, resources.freed_by_evicting_unit(unit)[row], strict=False))
            if min(compress(left, demand.amounts)) < 0:
                needed.append(unit)
            else:
                slack = left
        victims = costs.with_whole_gangs(needed, plan.tally) - plan.victims
        # A victim with Pods on several nodes can make room on the other nodes, too.
        if any(len(resources.freed_by_evicting_unit(unit)) > 1 for unit in victims):
            gain = resources.count_gained_pods(
                demand, plan.free, resources.free_after_eviction(plan.free, victims)
            )
        else:
            gain = 1 + demand.count_fitting_pods(slack)
        violations, _, gpus, run_us, _ = costs.cost(victims, plan.tally)
        return VictimOffer(
            _eviction_cost_per_gained_pod(violations, gpus, run_us, min(gain, lacking)), row, victims
        )


def _eviction_cost_per_gained_pod(violations: int, gpus: int, run_us: int, gain: int) -> tuple[int, int, int]:
    return violations * _PRECISION // gain, gpus * _PRECISION // gain, run_us // gain
