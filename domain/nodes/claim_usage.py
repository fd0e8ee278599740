"""Claim usage: the volumes and devices that one scheduling cycle has taken, and the plugins' results.

It belongs to a NodeUsage, and follows the Pods that are assumed there. Reserve chooses by nothing but what
was reserved before. So Pods that are assumed again, in the same order on the same nodes, get the same again.
That is how the result of a trial in one topology domain is taken over.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import numpy as np

from ganger.domain.events import ClaimPayload, DevicesDeallocated
from ganger.domain.nodes.node_columns import Mask, NodeColumns, Points, Rows
from ganger.domain.nodes.plugins.claims.claim_cycle import (
    Claimant,
    ClaimCycle,
    NodeResult,
    PluginText,
    PodRefused,
    ReserveResult,
)
from ganger.domain.nodes.verdict import FilterVerdict

_UNKNOWN: Final = -1
_MAX_CACHED_DEMANDS: Final = 64
"""The number of demands whose answers are cached for each plugin."""


class NodeFilterResults:
    """Caches a volume or device plugin's filter result per node, for Pods with the same claim needs."""

    def __init__(self, plugin: str, cycle: ClaimCycle[Any], demand: Hashable, columns: NodeColumns) -> None:
        self._plugin, self._cycle, self._demand, self._columns = plugin, cycle, demand, columns
        self._distinct: dict[NodeResult, int] = {}
        self._codes = np.full(len(columns), _UNKNOWN, dtype=np.intp)
        """For each node, the number of its answer in `_distinct`."""
        self.prefill_in_bulk()

    def prefill_in_bulk(self) -> None:
        for nodes, answer in self._cycle.filter_in_bulk(self._demand, self._columns):
            self._codes[nodes] = self._index_of_distinct_result(answer)

    def invalidate(self, nodes: int | Mask) -> None:
        self._codes[nodes] = _UNKNOWN

    def verdict(self, among: Mask) -> FilterVerdict:
        """Return which of the given nodes the plugin rejects, and why."""
        reasons: dict[str, Mask] = {}
        unresolvable = np.zeros_like(among)
        for answer, nodes in self._refusals_and_errors(among):
            for reason in answer.reasons:
                reasons[reason] = nodes | reasons.get(reason, False)
            if not answer.resolvable:
                unresolvable |= nodes
        return FilterVerdict(self._plugin, dict(sorted(reasons.items())), unresolvable)

    def first_error(self, pod: Claimant, among: Mask) -> PluginText | None:
        """Return the plugin's error on the first of the given nodes that has one, or None."""
        errors = [
            (int(nodes.argmax()), said.error)
            for said, nodes in self._refusals_and_errors(among)
            if said.error
        ]
        if not errors:
            return None
        row, error = min(errors)
        text = self._cycle.describe_filter_error(pod, self._columns.facts[row], error)
        return PluginText(self._plugin, f'running "{self._plugin}" filter plugin: {text}')

    def scores(self, rows: Rows) -> Points:
        self._filter_uncached_nodes(rows)
        return np.array([answer.score for answer in self._distinct], dtype=np.int64)[self._codes[rows]]

    def _refusals_and_errors(self, among: Mask) -> Iterator[tuple[NodeResult, Mask]]:
        self._filter_uncached_nodes(np.flatnonzero(among))
        for answer, code in self._distinct.items():
            if (answer.reasons or answer.error) and (nodes := among & (self._codes == code)).any():
                yield answer, nodes

    def _filter_uncached_nodes(self, rows: Rows) -> None:
        rows, facts = rows[self._codes[rows] == _UNKNOWN], self._columns.facts
        self._codes[rows] = [
            self._index_of_distinct_result(self._cycle.filter(self._demand, facts[row]))
            for row in rows.tolist()
        ]

    def _index_of_distinct_result(self, answer: NodeResult) -> int:
        return self._distinct.setdefault(answer, len(self._distinct))


class ClaimUsage:
    """The state of the volume and device plugins during one scheduling cycle.

    Methods take a Pod's key, and the `claimant` callback looks up that Pod's claims.
    """

    def __init__(
        self, columns: NodeColumns, cycles: Mapping[str, ClaimCycle[Any]], claimant: Callable[[str], Claimant]
    ) -> None:
        self.claimant = claimant
        self._columns = columns
        self._cycles = cycles
        self._answers: dict[str, dict[Hashable, NodeFilterResults]] = {plugin: {} for plugin in cycles}
        self._reserved: dict[str, dict[str, ReserveResult]] = {}
        """By Pod, in the order of the cycle, and by plugin."""

    def copy_for_nodes(self, part: NodeColumns) -> ClaimUsage:
        """Return an independent copy for a subset of the nodes. It cannot undo earlier reservations."""
        return ClaimUsage(part, {name: cycle.copy() for name, cycle in self._cycles.items()}, self.claimant)

    def plugin_cycle_state(self, plugin: str) -> ClaimCycle[Any] | None:
        """Return the state of `plugin` in this scheduling cycle; None if the plugin is off."""
        return self._cycles.get(plugin)

    def skip_idle_plugins(self, pods: Iterable[str]) -> None:
        """Disable the plugins that currently have nothing to check for any of these Pods."""
        needed = {
            plugin
            for found in map(self._demands_by_plugin, pods)
            if isinstance(found, dict)
            for plugin in found
        }
        self._cycles = {plugin: cycle for plugin, cycle in self._cycles.items() if plugin in needed}

    def disable_plugin(self, plugin: str) -> None:
        self._cycles = {name: cycle for name, cycle in self._cycles.items() if name != plugin}

    def pre_filter(self, pod: str) -> dict[str, NodeFilterResults] | PluginText:
        """Run PreFilter for a Pod. Return each relevant plugin's node results, or the first rejection."""
        demands = self._demands_by_plugin(pod)
        if isinstance(demands, PluginText):
            return demands
        return {plugin: self._cached_filter_results(plugin, demand) for plugin, demand in demands.items()}

    def demands_of(self, pod: str) -> Hashable:
        """Return a value that is equal for Pods to which the filters give the same answers."""
        demands = self._demands_by_plugin(pod)
        return demands if isinstance(demands, PluginText) else tuple(demands.items())

    def fits(self, pod: str, row: int) -> bool:
        demands, node = self._demands_by_plugin(pod), self._columns.facts[row]
        if isinstance(demands, PluginText):
            return False
        answers = (self._cycles[plugin].filter(demand, node) for plugin, demand in demands.items())
        return not any(answer.reasons or answer.error for answer in answers)

    def scores(self, pod: str, rows: Rows) -> dict[str, Points]:
        """The raw scores of the feasible nodes `rows`, by plugin."""
        answers = self.pre_filter(pod)
        return (
            {name: each.scores(rows) for name, each in answers.items()} if isinstance(answers, dict) else {}
        )

    def reserve(self, pod: str, row: int) -> None:
        """Reserve the volumes and devices of `pod` on the node in `row`, where it must fit."""
        assert pod not in self._reserved, f"{pod} is assumed already"
        claimant, node = self.claimant(pod), self._columns.facts[row]
        self._reserved[pod] = {
            plugin: cycle.reserve(claimant, node)
            for plugin, cycle in self._cycles.items()
            if cycle.pre_filter(claimant) is not None
        }
        self._invalidate_affected_nodes(self._reserved[pod])
        self.add_pod(pod, row)

    def unreserve(self, pod: str, row: int) -> None:
        """Undo the last `reserve`."""
        last, reservations = self._reserved.popitem()
        assert last == pod, f"{last} was assumed after {pod}"
        self.remove_pod(pod, row)
        for plugin in reversed(reservations):
            self._cycles[plugin].unreserve(self.claimant(pod), self._columns.facts[row])
        self._invalidate_affected_nodes(reservations)

    def add_pod(self, pod: str, row: int) -> None:
        """Count the volumes of `pod` as in use on the node in `row`."""
        if (claimant := self.claimant(pod)).volumes is not None:
            for cycle in self._cycles.values():
                cycle.add_pod(claimant, self._columns.facts[row])
        self._invalidate_node(row)

    def remove_pod(self, pod: str, row: int) -> None:
        """Stop counting the volumes of `pod`. Its devices stay allocated: preemption frees none."""
        if (claimant := self.claimant(pod)).volumes is not None:
            for cycle in self._cycles.values():
                cycle.remove_pod(claimant, self._columns.facts[row])
        self._invalidate_node(row)

    def post_filter(self, pod: str, verdicts: Sequence[FilterVerdict]) -> Iterator[DevicesDeallocated]:
        """Run PostFilter for a Pod that fits on no node, and yield the device deallocations that result."""
        for verdict in verdicts:
            if (cycle := self._cycles.get(verdict.filter)) is not None:
                nodes = (self._columns.facts[row] for row in np.flatnonzero(verdict.refused_nodes))
                if (event := cycle.post_filter(self.claimant(pod), nodes)) is not None:
                    yield event

    def reservation_events(self) -> Iterator[ClaimPayload]:
        """Yield the log events for all volumes and devices that this cycle has reserved."""
        for reservations in self._reserved.values():
            for reservation in reservations.values():
                yield from reservation.events

    def pods_awaiting_claims(self) -> frozenset[str]:
        """Return the assumed Pods that must wait for their volumes or devices before they are bound."""
        return frozenset(
            pod for pod, all_ in self._reserved.items() if any(one.waits for one in all_.values())
        )

    def _demands_by_plugin(self, pod: str) -> dict[str, Hashable] | PluginText:
        if (unsupported := self.claimant(pod).refusal) is not None:
            return unsupported
        demands = {}
        for plugin, cycle in self._cycles.items():
            try:
                demand = cycle.pre_filter(self.claimant(pod))
            except PodRefused as refusal:
                return PluginText(plugin, str(refusal))
            if demand is not None:
                demands[plugin] = demand
        return demands

    def _cached_filter_results(self, plugin: str, demand: Hashable) -> NodeFilterResults:
        cache = self._answers[plugin]
        if demand not in cache:
            if len(cache) >= _MAX_CACHED_DEMANDS:
                cache.clear()
            cache[demand] = NodeFilterResults(plugin, self._cycles[plugin], demand, self._columns)
        return cache[demand]

    def _invalidate_node(self, row: int) -> None:
        for known in self._answers.values():
            for answers in known.values():
                answers.invalidate(row)

    def _invalidate_affected_nodes(self, reservations: Mapping[str, ReserveResult]) -> None:
        for plugin, reservation in reservations.items():
            if not reservation.local:
                self._answers[plugin].clear()
            elif reservation.changed is not None:
                nodes = reservation.changed(self._columns)
                for answers in self._answers[plugin].values():
                    answers.invalidate(nodes)
                    if np.count_nonzero(nodes) > 1:
                        answers.prefill_in_bulk()
