"""A greedy choice of victims, by resources alone. `cheapest_victims` checks the choice with the real filters.

Free capacity is used first. Each node then offers the cheapest victims that let one more Pod fit. The offer
with the fewest GPUs for each Pod gained is taken, until all Pods fit. A victim with Pods on several nodes
gains on all of them. A group that needs one topology domain is planned in each, and the cheapest plan wins.
"""

import heapq
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import compress
from operator import sub
from typing import NamedTuple

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.filter import feasible
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.gpu.victim_costs import Tally, VictimCosts
from ganger.domain.scheduling.gpu.victim_resources import Free, PodDemand, Resources
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import Placed
from ganger.domain.scheduling.placements import candidates

_PRECISION = 2**20
"""Prices are fractions with this denominator, since a decision may not depend on floats."""


class Plan(NamedTuple):
    """The victims so far, and what is free without them and with the Pods that are planned."""

    victims: set[int]
    tally: Tally
    free: Free


class Offer(NamedTuple):
    """The `victims` for one more Pod on `row`. `price` is budgets, GPUs and time per Pod gained."""

    price: tuple[int, int, int]
    row: int
    victims: set[int]


class Planner:
    """Plans for the Pods that are `placed` in `cleared`, a usage without any of the units."""

    def __init__(
        self, costs: VictimCosts, resources: Resources, cleared: NodeUsage, placed: Sequence[Placed]
    ) -> None:
        self._costs, self._resources, self._cleared = costs, resources, cleared
        self._wanted = {each.pod.key for each in placed}
        self._demands: dict[PodShape, PodDemand] = {}
        for shape, first in {each.shape.without_claims: each.shape for each in reversed(placed)}.items():
            rows = frozenset(np.flatnonzero(feasible(cleared, first)).tolist())
            demand = resources.demands[shape]
            self._demands[shape] = demand._replace(rows=rows or demand.rows)  # none: it follows a member
        # Host ports and rules about other Pods can limit the Pods on a node. The filters have shown how far.
        self._most = {shape: len(placed) for shape in self._demands}
        together = Counter((each.shape.without_claims, each.node) for each in placed)
        for (shape, _), count in reversed(together.most_common()):
            if shape.host_ports or shape.peer is not None:
                self._most[shape] = count

    def victims(self, root: GroupToTry, pool: Sequence[int]) -> set[int] | None:
        """Victims out of `pool` that make room for `root`; None if this search finds none."""
        ending = self._costs.terminating
        start = Plan(set(ending), Counter(), self._resources.after({}, ending))
        plan = self._plan(root, frozenset(range(len(self._cleared))), start, frozenset(pool))
        return None if plan is None else plan.victims

    def _plan(
        self, group: GroupToTry, rows: frozenset[int], start: Plan, pool: frozenset[int]
    ) -> Plan | None:
        below = [each for each in group.leader_subgroups or group.children if self._is_wanted(each)]
        members = () if below else group.members
        shapes = Counter(shape.without_claims for pod, shape in members if pod.key in self._wanted)

        def within(part: frozenset[int]) -> Plan | None:
            plan = Plan(start.victims.copy(), start.tally.copy(), start.free.copy())
            for child in below:
                if (further := self._plan(child, part, plan, pool)) is None:
                    return None
                plan = further
            for shape, count in shapes.items():
                demand = self._demands[shape]
                if not self._make_room(
                    plan, PodDemand(count, demand.amounts, demand.rows & part), shape, pool
                ):
                    return None
            return plan

        if (key := group.group.topology_key) is None:
            return within(rows)
        columns = self._cleared.columns
        domains = map(columns.domains(key).rows_of, candidates(columns, key, group.all_running()))
        plans = (within(part) for domain in domains if (part := rows.intersection(domain.tolist())))
        return min(filter(None, plans), key=lambda plan: self._costs.cost(plan.victims), default=None)

    def _is_wanted(self, group: GroupToTry) -> bool:
        return any(pod.key in self._wanted for pod, _ in group.all_members())

    def _make_room(self, plan: Plan, demand: PodDemand, shape: PodShape, pool: frozenset[int]) -> bool:
        """Add victims and the Pods of `demand` to `plan`; return whether all Pods fit."""
        costs, resources, most = self._costs, self._resources, self._most[shape]
        lacking, planned = demand.pods, Counter[int]()

        def fill(rows: Iterable[int]) -> None:
            nonlocal lacking
            for row in sorted(rows):
                free = plan.free.get(row) or resources.free[row]
                if count := min(demand.room(free), most - planned[row], lacking):
                    plan.free[row] = [
                        left - count * each for left, each in zip(free, demand.amounts, strict=True)
                    ]
                    planned[row] += count
                    lacking -= count

        def offer(row: int) -> Offer | None:
            return self._offer(plan, demand, row, pool, lacking) if lacking and planned[row] < most else None

        # 1. Use the capacity that is free already.
        fill(demand.rows.intersection(plan.free).union(resources.room_now(demand)))
        # 2. Offers are costly to compute. So each node enters the heap with a low estimate of its price.
        estimates = list(resources.estimates(demand, plan.free, pool, plan.victims) if lacking else ())
        offers = [(_price(0, gpus, run_us, room), row) for row, room, gpus, run_us, _ in estimates]
        dearest = {row: unit for row, *_, unit in estimates if unit >= 0}
        heapq.heapify(offers)
        # 3. Take the cheapest node. If its real price is higher than its entry, put it back with that price.
        while lacking and offers:
            old_price, row = heapq.heappop(offers)
            # A large victim costs more for each Pod when only a few Pods are still lacking.
            if (unit := dearest.get(row)) is not None and unit not in plan.victims:
                least = _price(0, costs.gpus[unit], costs.run_us[unit], lacking)
                if least > old_price:
                    heapq.heappush(offers, (least, row))
                    continue
            if (made := offer(row)) is None:
                continue
            price, _, victims = made
            if price > old_price:
                heapq.heappush(offers, (price, row))
                continue
            # 4. Accept the offer, fill the nodes that it frees, and renew their offers.
            for victim in victims:
                costs.charge(victim, plan.tally)
            changed = resources.after(plan.free, victims)
            plan.victims.update(victims)
            plan.free.update(changed)
            fill(touched := demand.rows.intersection(changed))
            for each in filter(None, map(offer, touched)):
                heapq.heappush(offers, each[:2])
        return not lacking

    def _offer(
        self, plan: Plan, demand: PodDemand, row: int, pool: frozenset[int], lacking: int
    ) -> Offer | None:
        """The victims that let one more Pod fit on `row`; None if `pool` has no such victims."""
        costs, resources = self._costs, self._resources
        units = [unit for unit in resources.units_on(row) if unit in pool and unit not in plan.victims]
        back = [resources.given_back(unit)[row] for unit in units]
        all_free = map(sum, zip(plan.free.get(row) or resources.free[row], *back, strict=True))
        slack = list(map(sub, all_free, demand.amounts))
        if not units or min(compress(slack, demand.amounts)) < 0:
            return None
        # Start with all units evicted, and spare each unit that the slack allows, the most costly first.
        needed = []
        for unit in costs.most_costly_first(units, plan.tally):
            left = list(map(sub, slack, resources.given_back(unit)[row]))
            if min(compress(left, demand.amounts)) < 0:
                needed.append(unit)
            else:
                slack = left
        victims = costs.with_whole_gangs(needed, plan.tally) - plan.victims
        if any(len(resources.given_back(unit)) > 1 for unit in victims):
            gain = resources.gain(demand, plan.free, resources.after(plan.free, victims))
        else:
            gain = 1 + demand.room(slack)
        violations, _, gpus, run_us, _ = costs.cost(victims, plan.tally)
        return Offer(_price(violations, gpus, run_us, min(gain, lacking)), row, victims)


def _price(violations: int, gpus: int, run_us: int, gain: int) -> tuple[int, int, int]:
    return violations * _PRECISION // gain, gpus * _PRECISION // gain, run_us // gain
