"""Searches with the real filters, one Pod at a time, where packing alone does not decide.

That is so for rules between Pods that reach beyond one node, for affinity between members, and for claims. If
one member can allow another, their order matters too, and all orders are tried. Of the nodes that no rule can
tell apart, only one is tried. The cost still grows exponentially with the Pods.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.filter import feasible_nodes, fits_on_node
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.nodes.topology_counts import topology_counts_of
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.search.demand import GroupInArea, Placement, demand_of
from ganger.domain.scheduling.search.node_kinds import group_equal_lines
from ganger.domain.scheduling.search.pod_kinds import PodKinds, is_one_node_each, required_rules
from ganger.domain.scheduling.search.steps import Steps


def order_that_filters_allow(placed: Placement, pods: PodKinds, steps: Steps) -> Placement | None:
    """Return the Pods in an order in which each fits on its node; None if no such order is found."""
    usage, done, waiting = pods.usage, Placement(), placed
    try:
        while waiting:
            steps.spend(4 * len(waiting))
            tried, waiting = waiting, []
            for member, row in tried:
                if fits_on_node(usage, _shape_of(member, pods), row):
                    usage.assume(row, _shape_of(member, pods))
                    done.append((member, row))
                else:
                    waiting.append((member, row))
            if len(waiting) == len(tried):
                return None
        return done
    finally:
        _forget(done, pods)


def _shape_of(member: Member, pods: PodKinds) -> PodShape:
    """Return the shape of a Pod's kind, so that the kind shares one set of topology counts."""
    shape = pods.shapes[pods.number_of[member[0].key]]
    return shape if shape.claimant is None else replace(shape, claimant=member[0].key)


def _forget(placed: Placement, pods: PodKinds) -> None:
    for member, row in reversed(placed):
        pods.usage.forget(row, _shape_of(member, pods))


class PodByPod:
    """A depth-first search for the node of each needed Pod. It leaves the node usage as it was.

    A needed Pod can depend on a spare one, for example on one of another group. So these are tried too, last.
    """

    def __init__(self, groups: Sequence[GroupInArea], pods: PodKinds, steps: Steps) -> None:
        self._follows = any(pods.follows_members)
        # In a single PodGroup, a spare Pod that has a node counts towards the minimum.
        self._tries_spares = self._follows and (len(groups) > 1 or bool(groups[0].need.required))
        demand = demand_of(groups, pods, with_spares=self._tries_spares)
        self._lots, self._pods, self._steps = demand.lots, pods, steps
        # A task is to place a number of Pods out of some lots.
        pooled = {lot for pool in demand.pools for lot in pool.lots}
        whole = [number for number in range(len(demand.lots)) if number not in pooled]
        self._tasks = [([number], len(demand.lots[number].members)) for number in whole]
        self._tasks += ((pool.lots, pool.needed) for pool in demand.pools)
        self._alike = self._number_alike_nodes()
        self._placed: Placement = []
        self._counts = [0] * len(demand.lots)
        self._lots_on: dict[int, tuple[int, ...]] = {}

    def run(self) -> Placement | None:
        stack, seen = [self._place_one_more()], set()
        try:
            while stack:
                if not next(stack[-1], False):
                    stack.pop()
                elif all(self._is_done(*task) for task in self._tasks):
                    return list(self._placed)
                elif (state := frozenset(Counter(map(self._likeness, self._lots_on)).items())) not in seen:
                    seen.add(state)
                    stack.append(self._place_one_more())
            return None
        finally:
            _forget(self._placed, self._pods)

    def _is_done(self, lots: Sequence[int], needed: int) -> bool:
        return sum(self._counts[lot] for lot in lots) >= needed

    def _likeness(self, row: int) -> tuple[int, tuple[int, ...]]:
        return self._alike[row], self._lots_on.get(row, ())

    def _place_one_more(self) -> Iterator[bool]:
        """Assume each possible next Pod on each possible node in turn, and yield while it is there."""
        usage = self._pods.usage
        for lot, rows in self._next_lots():
            member = self._lots[lot].members[self._counts[lot]]
            shape, tried = _shape_of(member, self._pods), set()
            for row in rows[np.argsort(self._pods.preference[rows], kind="stable")].tolist():
                if (likeness := self._likeness(row)) in tried:
                    continue
                tried.add(likeness)
                self._steps.spend(4 + len(self._lots_on) // 10)
                before = self._lots_on
                self._lots_on = {**before, row: tuple(sorted((*before.get(row, ()), lot)))}
                self._counts[lot] += 1
                usage.assume(row, shape)
                self._placed.append((member, row))
                yield True
                self._placed.pop()
                usage.forget(row, shape)
                self._counts[lot] -= 1
                self._lots_on = before

    def _next_lots(self) -> list[tuple[int, Rows]]:
        """Return the lots from which the next Pod is tried, each with the nodes on which it fits."""
        tasks, spares = [], []
        for lots, needed in self._tasks:
            left = (lot for lot in lots if self._counts[lot] < len(self._lots[lot].members))
            with_nodes = ((lot, self._nodes_for_next_pod(lot)) for lot in left)
            if not self._is_done(lots, needed):
                tasks.append(list(with_nodes))
            elif self._tries_spares:
                spares.append(list(with_nodes))
        tasks.sort(key=lambda task: sum(len(rows) for _, rows in task))
        if not self._follows:
            return tasks[0]
        for task in tasks:
            if not any(len(rows) or self._pods.follows_members[self._lots[lot].kind] for lot, rows in task):
                return []
        return [each for task in (*tasks, *spares) for each in task]

    def _nodes_for_next_pod(self, number: int) -> Rows:
        lot = self._lots[number]
        shape = _shape_of(lot.members[self._counts[number]], self._pods)
        self._steps.spend(20 if shape.claimant else 4, cells=len(self._pods.usage) + 10 * len(lot.rows))
        rows: Rows = lot.rows[feasible_nodes(self._pods.usage, shape)[lot.rows]]
        return rows

    def _number_alike_nodes(self) -> list[int]:
        """Give each node a number. Nodes with the same number can swap their Pods in any placement."""
        pods, usage = self._pods, self._pods.usage
        self._steps.spend(10 * len(self._lots), cells=(20 + len(self._lots)) * len(usage))
        rows = np.arange(len(usage))
        traits = [*pods.free.T, np.where(pods.has_claims | np.isin(rows, list(usage.expected)), rows, -1)]
        for lot in self._lots:
            shape = pods.shapes[lot.kind].without_claims
            traits.append(pods.nodes[lot.kind] & np.isin(rows, lot.rows))
            for rule in required_rules(shape):
                codes = usage.columns.labels(rule.topology_key).codes
                traits.append(codes >= 0 if is_one_node_each(usage.columns, rule.topology_key) else codes)
            if shape.peer is not None:
                counts = topology_counts_of(usage, shape)
                for tally in (*counts.needed, *(spread.tally for spread in counts.hard)):
                    traits += tally.by_node, tally.counted_nodes
        numbers = np.zeros_like(rows)
        for number, equal in enumerate(group_equal_lines(np.array(traits).T)):
            numbers[equal] = number
        return list(numbers.tolist())
