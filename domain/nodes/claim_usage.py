"""Claim usage: the volumes and devices that one scheduling cycle has taken, and what plugins say of nodes.

It belongs to a NodeUsage, and follows the Pods that are assumed there. Reserve chooses by nothing but what
was reserved before. So Pods that are assumed again, in the same order on the same nodes, get the same again.
That is how the result of a trial in one topology domain is taken over.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import numpy as np

from ganger.domain.log.events import ClaimPayload, DevicesDeallocated
from ganger.domain.nodes.node_columns import Mask, NodeColumns, Points, Rows
from ganger.domain.nodes.plugins.claims.claim_cycle import (
    Claimant,
    ClaimCycle,
    NodeAnswer,
    PodRefused,
    Reservation,
)
from ganger.domain.nodes.verdict import Verdict

_UNKNOWN: Final = -1
_DEMANDS: Final = 64
"""The answers to so many demands are kept for each plugin."""


class PluginText(NamedTuple):
    """What `plugin` says of a Pod for all nodes."""

    plugin: str
    text: str


class NodeAnswers:
    """What one plugin answers to one demand. A node is asked about only when its answer is needed."""

    def __init__(self, plugin: str, cycle: ClaimCycle[Any], demand: Hashable, columns: NodeColumns) -> None:
        self._plugin, self._cycle, self._demand, self._columns = plugin, cycle, demand, columns
        self._distinct: dict[NodeAnswer, int] = {}
        self._codes = np.full(len(columns), _UNKNOWN, dtype=np.intp)
        """For each node, the number of its answer in `_distinct`."""
        self.ask_in_bulk()

    def ask_in_bulk(self) -> None:
        for nodes, answer in self._cycle.in_bulk(self._demand, self._columns):
            self._codes[nodes] = self._code(answer)

    def forget(self, nodes: int | Mask) -> None:
        self._codes[nodes] = _UNKNOWN

    def verdict(self, among: Mask) -> Verdict:
        """Which of the nodes `among` are refused, and why."""
        reasons: dict[str, Mask] = {}
        unresolvable = np.zeros_like(among)
        for answer, nodes in self._negative(among):
            for reason in answer.reasons:
                reasons[reason] = nodes | reasons.get(reason, False)
            if not answer.resolvable:
                unresolvable |= nodes
        return Verdict(self._plugin, dict(sorted(reasons.items())), unresolvable)

    def error(self, pod: Claimant, among: Mask) -> PluginText | None:
        """The error on the first of the nodes `among` that has one."""
        errors = [(int(nodes.argmax()), said.error) for said, nodes in self._negative(among) if said.error]
        if not errors:
            return None
        row, error = min(errors)
        text = self._cycle.error_text(pod, self._columns.facts[row], error)
        return PluginText(self._plugin, f'running "{self._plugin}" filter plugin: {text}')

    def scores(self, rows: Rows) -> Points:
        self._ask(rows)
        return np.array([answer.score for answer in self._distinct], dtype=np.int64)[self._codes[rows]]

    def _negative(self, among: Mask) -> Iterator[tuple[NodeAnswer, Mask]]:
        self._ask(np.flatnonzero(among))
        for answer, code in self._distinct.items():
            if (answer.reasons or answer.error) and (nodes := among & (self._codes == code)).any():
                yield answer, nodes

    def _ask(self, rows: Rows) -> None:
        rows, facts = rows[self._codes[rows] == _UNKNOWN], self._columns.facts
        self._codes[rows] = [
            self._code(self._cycle.filter(self._demand, facts[row])) for row in rows.tolist()
        ]

    def _code(self, answer: NodeAnswer) -> int:
        return self._distinct.setdefault(answer, len(self._distinct))


class ClaimUsage:
    """The `cycles` of the plugins that are on, by name and in order, for the nodes of `columns`.

    Pods are named by their keys, which `claimant` looks up.
    """

    def __init__(
        self, columns: NodeColumns, cycles: Mapping[str, ClaimCycle[Any]], claimant: Callable[[str], Claimant]
    ) -> None:
        self.claimant = claimant
        self._columns = columns
        self._cycles = cycles
        self._answers: dict[str, dict[Hashable, NodeAnswers]] = {plugin: {} for plugin in cycles}
        self._reserved: dict[str, dict[str, Reservation]] = {}
        """By Pod, in the order of the cycle, and by plugin."""

    def within(self, part: NodeColumns) -> "ClaimUsage":
        """An independent copy for a part of the nodes. It can undo only what is reserved from now on."""
        return ClaimUsage(part, {name: cycle.copy() for name, cycle in self._cycles.items()}, self.claimant)

    def cycle_of(self, plugin: str) -> ClaimCycle[Any] | None:
        """None if `plugin` is off."""
        return self._cycles.get(plugin)

    def skip_idle_plugins(self, pods: Iterable[str]) -> None:
        """From now on, ask only the plugins that have something to check for one of `pods` now."""
        asked = {plugin for found in map(self._demands, pods) if isinstance(found, dict) for plugin in found}
        self._cycles = {plugin: cycle for plugin, cycle in self._cycles.items() if plugin in asked}

    def ignore(self, plugin: str) -> None:
        self._cycles = {name: cycle for name, cycle in self._cycles.items() if name != plugin}

    def pre_filter(self, pod: str) -> dict[str, NodeAnswers] | PluginText:
        """The answers of each plugin that has something to check, or the first refusal of `pod`."""
        demands = self._demands(pod)
        if isinstance(demands, PluginText):
            return demands
        return {plugin: self._answers_to(plugin, demand) for plugin, demand in demands.items()}

    def fits(self, pod: str, row: int) -> bool:
        demands, node = self._demands(pod), self._columns.facts[row]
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
        """Take what `pod` needs on the node in `row`, where it `fits`."""
        assert pod not in self._reserved, f"{pod} is assumed already"
        claimant, node = self.claimant(pod), self._columns.facts[row]
        self._reserved[pod] = {
            plugin: cycle.reserve(claimant, node)
            for plugin, cycle in self._cycles.items()
            if cycle.pre_filter(claimant) is not None
        }
        self._forget_other_nodes(self._reserved[pod])
        self.add_pod(pod, row)

    def unreserve(self, pod: str, row: int) -> None:
        """Undo the last `reserve`."""
        last, reservations = self._reserved.popitem()
        assert last == pod, f"{last} was assumed after {pod}"
        self.remove_pod(pod, row)
        for plugin in reversed(reservations):
            self._cycles[plugin].unreserve(self.claimant(pod), self._columns.facts[row])
        self._forget_other_nodes(reservations)

    def add_pod(self, pod: str, row: int) -> None:
        """Count the volumes of `pod` as in use on the node in `row`."""
        if (claimant := self.claimant(pod)).volumes is not None:
            for cycle in self._cycles.values():
                cycle.add_pod(claimant, self._columns.facts[row])
        self._forget_node(row)

    def remove_pod(self, pod: str, row: int) -> None:
        """Stop counting them. The devices of `pod` stay allocated: preemption frees none."""
        if (claimant := self.claimant(pod)).volumes is not None:
            for cycle in self._cycles.values():
                cycle.remove_pod(claimant, self._columns.facts[row])
        self._forget_node(row)

    def post_filter(self, pod: str, verdicts: Sequence[Verdict]) -> Iterator[DevicesDeallocated]:
        """What the plugins give back for `pod`, which all nodes have refused."""
        for verdict in verdicts:
            if (cycle := self._cycles.get(verdict.filter)) is not None:
                nodes = (self._columns.facts[row] for row in np.flatnonzero(verdict.refused))
                if (event := cycle.post_filter(self.claimant(pod), nodes)) is not None:
                    yield event

    def events(self) -> Iterator[ClaimPayload]:
        """The events that record all that is reserved."""
        for reservations in self._reserved.values():
            for reservation in reservations.values():
                yield from reservation.events

    def waiting(self) -> frozenset[str]:
        """The assumed Pods that cannot be bound at once."""
        return frozenset(
            pod for pod, all_ in self._reserved.items() if any(one.waits for one in all_.values())
        )

    def _demands(self, pod: str) -> dict[str, Hashable] | PluginText:
        demands = {}
        for plugin, cycle in self._cycles.items():
            try:
                demand = cycle.pre_filter(self.claimant(pod))
            except PodRefused as refusal:
                return PluginText(plugin, str(refusal))
            if demand is not None:
                demands[plugin] = demand
        return demands

    def _answers_to(self, plugin: str, demand: Hashable) -> NodeAnswers:
        known = self._answers[plugin]
        if demand not in known:
            if len(known) >= _DEMANDS:
                known.clear()
            known[demand] = NodeAnswers(plugin, self._cycles[plugin], demand, self._columns)
        return known[demand]

    def _forget_node(self, row: int) -> None:
        for known in self._answers.values():
            for answers in known.values():
                answers.forget(row)

    def _forget_other_nodes(self, reservations: Mapping[str, Reservation]) -> None:
        for plugin, reservation in reservations.items():
            if not reservation.local:
                self._answers[plugin].clear()
            elif reservation.changed is not None:
                nodes = reservation.changed(self._columns)
                for answers in self._answers[plugin].values():
                    answers.forget(nodes)
                    if np.count_nonzero(nodes) > 1:
                        answers.ask_in_bulk()
