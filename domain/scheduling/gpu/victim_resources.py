"""How much each victim frees of the resources that a preemptor requests. No filters run here."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate
from operator import add, sub
from typing import NamedTuple, TypeAlias

import numpy as np

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_columns import Whole, whole_numbers
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.gpu.victim_costs import VictimCosts

Amounts: TypeAlias = Sequence[int]
"""Of each resource that the preemptor requests."""
Free: TypeAlias = dict[int, Amounts]
"""What is free, by row, on the nodes that have changed."""


class PodDemand(NamedTuple):
    """So many `pods` of one shape. Each takes `amounts`, and may go to one of `rows`."""

    pods: int
    amounts: Amounts
    rows: frozenset[int]

    def room(self, free: Amounts) -> int:
        """How many of the Pods fit on a node with so much `free`."""
        return max(min([left // each for left, each in zip(free, self.amounts, strict=True) if each]), 0)

    def rooms(self, free: Whole) -> Whole:
        """`room` for each line of `free`."""
        fitting: Whole = np.min([free[:, at] // each for at, each in enumerate(self.amounts) if each], axis=0)
        return np.maximum(fitting, 0)


class Resources:
    """What is free in `usage` for the Pods that are `wanted`, and what each unit would give back."""

    def __init__(self, usage: NodeUsage, costs: VictimCosts, wanted: Mapping[PodShape, int]) -> None:
        asked = {shape: {usage.columns.column[PODS]: 1, **dict(usage.ask(shape).columns)} for shape in wanted}
        columns = sorted(set().union(*asked.values()))
        self.demands = {
            shape: PodDemand(
                pods,
                [asked[shape].get(column, 0) for column in columns],
                frozenset(np.flatnonzero(eligibility(usage, shape).allowed).tolist()),
            )
            for shape, pods in wanted.items()
        }
        # The arrays have a line for each Pod of each unit. Pods of missing nodes get an extra row.
        pods = [pod for unit in costs.units for pod in unit.pods]
        sizes = [len(unit.pods) for unit in costs.units]
        examples = {pod.spec: pod for pod in pods}
        numbers = {spec: number for number, spec in enumerate(examples)}
        by_spec = np.array([usage.taken(costs.state.shape_of(pod))[columns] for pod in examples.values()])
        self._back: Whole = by_spec[[numbers[pod.spec] for pod in pods]]
        rows, nowhere = usage.columns.row, len(usage)
        self._row = np.array([rows.get(pod.node or "", nowhere) for pod in pods])
        self._unit = np.repeat(np.arange(len(sizes)), sizes)
        self._first_pod = [0, *accumulate(sizes)]
        self._shares = [(whole_numbers(each) // sizes)[self._unit] for each in (costs.gpus, costs.run_us)]
        self._free: Whole = np.array([np.append(usage.free(column), 0) for column in columns]).T
        self.free: list[Amounts] = self._free.tolist()
        self._given_back: dict[int, Free] = {}
        self._units_on: dict[int, list[int]] = {}

    def given_back(self, unit: int) -> Free:
        if (back := self._given_back.get(unit)) is None:
            back = self._given_back[unit] = {}
            pods = slice(*self._first_pod[unit : unit + 2])
            for row, amounts in zip(self._row[pods].tolist(), self._back[pods].tolist(), strict=True):
                back[row] = list(map(add, back[row], amounts)) if row in back else amounts
        return back

    def units_on(self, row: int) -> list[int]:
        if row not in self._units_on:
            self._units_on[row] = list(dict.fromkeys(self._unit[self._row == row].tolist()))
        return self._units_on[row]

    def room_now(self, demand: PodDemand) -> dict[int, int]:
        """How many Pods of `demand` fit without victims, on each row where some do."""
        rooms = demand.rooms(self._free)
        return {row: int(rooms[row]) for row in demand.rows.intersection(np.flatnonzero(rooms).tolist())}

    def after(self, free: Free, units: Iterable[int], *, evicted: bool = True) -> Free:
        """What is free on the nodes of `units` once they are evicted, or else once they are back."""
        changed: Free = {}
        for unit in units:
            for row, amounts in self.given_back(unit).items():
                before = changed.get(row) or free.get(row) or self.free[row]
                changed[row] = list(map(add if evicted else sub, before, amounts))
        return changed

    def gain(self, demand: PodDemand, free: Free, changed: Free) -> int:
        """How many more Pods of `demand` fit after the change."""
        return sum(
            demand.room(after) - demand.room(free.get(row) or self.free[row])
            for row, after in changed.items()
            if row in demand.rows
        )

    def estimates(
        self, demand: PodDemand, free: Free, pool: frozenset[int], gone: set[int]
    ) -> Iterable[tuple[int, ...]]:
        """One tuple for each node on which a Pod fits without the units of `pool` that are not `gone` yet.

        The tuple has the row, and how many Pods then fit. Three numbers follow, about the Pods that must be
        evicted there in any case: their GPUs, their run time, and their most costly unit, or -1.
        """
        rows = np.array(sorted(demand.rows), dtype=np.int64)
        pods = np.flatnonzero(np.isin(self._row, rows))
        pods = pods[[unit in pool and unit not in gone for unit in self._unit[pods].tolist()]]
        on, back = self._row[pods], self._back[pods]
        cleared: Whole = self._free.copy()
        for row in demand.rows.intersection(free):
            cleared[row] = free[row]
        np.add.at(cleared, on, back)
        if_it_stays: Whole = cleared[on] - back
        must_go = pods[demand.rooms(if_it_stays) == 0]
        sums = [np.zeros(len(cleared), dtype=shares.dtype) for shares in self._shares]
        for total, shares in zip(sums, self._shares, strict=True):
            np.add.at(total, self._row[must_go], shares[must_go])
        dearest = np.full(len(cleared), -1)
        np.maximum.at(dearest, self._row[must_go], self._unit[must_go])
        rooms = demand.rooms(cleared)
        rows = rows[rooms[rows] > 0]
        return zip(rows.tolist(), *(each[rows].tolist() for each in (rooms, *sums, dearest)), strict=True)
