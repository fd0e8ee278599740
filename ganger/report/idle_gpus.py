"""The GPUs that were free while jobs waited that could have used them.

At each time, that is the most that the waiting jobs could take of the free GPUs on ready, schedulable nodes:
a maximum flow. Jobs with equal needs are one source, and nodes that the same jobs could use are one sink.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from ganger.interpreting.gpus.cards import GpuNeed, Gpus
from ganger.report.rows import CapacityStep, GpuPeriod, JobRow, NodeHealth, capacity_steps_with_periods


class MaxFlow:
    """An incremental maximum-flow solver, whose sources and sinks are identified by integers."""

    def __init__(self) -> None:
        self._links = defaultdict[int, list[int]](list)
        self._unsent: dict[int, int] = {}
        """What each source has left, if that is more than 0."""
        self._room: list[int] = []
        self._received: list[dict[int, int]] = []
        """By sink, then by source."""
        self._total = self._all_room = 0

    def new_sink(self, sources: Iterable[int]) -> int:
        for source in sources:
            self._links[source].append(len(self._room))
        self._room.append(0)
        self._received.append({})
        return len(self._room) - 1

    def add_source_supply(self, source: int, amount: int) -> None:
        """Change a source's supply by `amount`, which may be negative as long as the supply is not."""
        for sink in self._links[source] if amount < 0 else ():
            lacking = -amount - self._unsent.get(source, 0)
            if lacking <= 0:
                break
            self._add_flow(source, sink, -min(lacking, self._received[sink].get(source, 0)))
        _add_and_drop_if_zero(self._unsent, source, amount)

    def add_sink_capacity(self, sink: int, amount: int) -> None:
        self._room[sink] += amount
        self._all_room += amount
        while self._room[sink] < 0:
            source, received = next(iter(self._received[sink].items()))
            self._add_flow(source, sink, -min(received, -self._room[sink]))

    def maximize(self) -> int:
        while self._unsent and self._all_room and self._augment_shortest_path():
            pass
        return self._total

    def _add_flow(self, source: int, sink: int, amount: int) -> None:
        _add_and_drop_if_zero(self._unsent, source, -amount)
        _add_and_drop_if_zero(self._received[sink], source, amount)
        self._room[sink] -= amount
        self._all_room -= amount
        self._total += amount

    def _augment_shortest_path(self) -> bool:
        """Increase the flow along a shortest augmenting path. Return False if there is none."""
        came_by: dict[int, int | None] = dict.fromkeys(self._unsent)
        came_from: dict[int, int] = {}
        queue = list(came_by)
        for source in queue:
            for sink in self._links[source]:
                if sink in came_from:
                    continue
                came_from[sink] = source
                if self._room[sink]:
                    self._add_flow_along_path(sink, came_from, came_by)
                    return True
                for other in self._received[sink]:
                    if other not in came_by:
                        came_by[other] = sink
                        queue.append(other)
        return False

    def _add_flow_along_path(
        self, last: int, came_from: dict[int, int], came_by: dict[int, int | None]
    ) -> None:
        moves, amount = [(came_from[last], last, 1)], self._room[last]
        while (sink := came_by[source := moves[-1][0]]) is not None:
            amount = min(amount, self._received[sink][source])
            moves += (source, sink, -1), (came_from[sink], sink, 1)
        amount = min(amount, self._unsent[source])
        for source, sink, sign in moves:
            self._add_flow(source, sink, sign * amount)


def _add_and_drop_if_zero(amounts: dict[int, int], key: int, amount: int) -> None:
    if total := amounts.get(key, 0) + amount:
        amounts[key] = total
    else:
        amounts.pop(key, None)


_JobNeeds = tuple[GpuNeed, ...]
_Sinks = tuple[tuple[str, Gpus, int], ...]
"""A node's resources ("" for all its GPUs), each with its GPUs and the number of its sink."""


def idle_gpu_time_while_jobs_wait(
    capacity: Sequence[CapacityStep],
    jobs: Sequence[JobRow],
    waiting: Iterable[JobRow],
    window: tuple[int, int],
) -> int:
    """Return the GPU-microseconds that were free although waiting jobs could have used them.

    The GPU usage of all `jobs` counts, but only the demand of the jobs in `waiting`.
    """
    sources: dict[_JobNeeds, int] = {}
    wanted, used = (
        defaultdict[int, list[tuple[int, Gpus]]](list),
        defaultdict[int, list[tuple[GpuPeriod, Gpus]]](list),
    )
    for job in waiting:
        for period in job.waiting:
            for at, sign in _clipped_start_and_end(period, window):
                wanted[at].append((sources.setdefault(job.asks, len(sources)), sign * period.gpus))
    if not wanted:
        return 0
    for job in jobs:
        for period in job.allocated:
            for at, sign in _clipped_start_and_end(period, window):
                used[at].append((period, sign * period.gpus))
    flow, steps = MaxFlow(), defaultdict[int, list[tuple[str, _Sinks]]](list)
    reach = _NodeMatcher(list(sources), flow)
    for step, period in capacity_steps_with_periods(capacity):
        for at, _ in list(_clipped_start_and_end(period, window))[:1]:
            steps[at].append((step.node, reach.flow_sinks_for_node(step)))

    nodes, total, before = defaultdict[str, _Node](_Node), 0, window[0]
    for at in sorted({*wanted, *used, *steps}):
        total, before = total + flow.maximize() * (at - before), at
        for name, sinks in steps.get(at, ()):
            nodes[name].update_free_gpus(flow, sinks, "", 0)
        for period, gpus in used.get(at, ()):
            node = nodes[period.node]
            node.update_free_gpus(flow, node.sinks, period.resource, gpus)
        for source, gpus in wanted.get(at, ()):
            flow.add_source_supply(source, gpus)
    return total


def _clipped_start_and_end(period: GpuPeriod, window: tuple[int, int]) -> tuple[tuple[int, int], ...]:
    """Clip the period to the window, and return (start, 1) and (end, -1); nothing if they do not overlap."""
    begin = max(period.begin, window[0])
    end = window[1] if period.end is None else min(period.end, window[1])
    return ((begin, 1), (end, -1)) if begin < end else ()


class _Node:
    """A node's GPU usage, which feeds its free GPUs into the flow network. Usage may exceed capacity."""

    __slots__ = ("_used", "sinks")

    def __init__(self) -> None:
        self.sinks: _Sinks = ()
        self._used: defaultdict[str, Gpus] = defaultdict(int)

    def update_free_gpus(self, flow: MaxFlow, sinks: _Sinks, resource: str, more_used: Gpus) -> None:
        before = self._free_gpus_by_sink()
        self.sinks = sinks
        for key in {"", resource}:
            self._used[key] += more_used
        for sink, gpus in self._free_gpus_by_sink():
            flow.add_sink_capacity(sink, gpus)
        for sink, gpus in before:
            flow.add_sink_capacity(sink, -gpus)

    def _free_gpus_by_sink(self) -> list[tuple[int, Gpus]]:
        return [(sink, gpus - self._used[key]) for key, gpus, sink in self.sinks if gpus > self._used[key]]


class _NodeMatcher:
    """Finds the waiting jobs that could use a node's GPUs. Identical nodes share a cached result."""

    def __init__(self, sources: Sequence[_JobNeeds], flow: MaxFlow) -> None:
        self._flow = flow
        self._sinks: dict[tuple[int, ...], int] = {}
        self._known: dict[object, _Sinks] = {}
        self._by_label = defaultdict[tuple[str, str] | None, list[tuple[int, GpuNeed]]](list)
        for source, asks in enumerate(sources):
            for need in asks or (GpuNeed(),):
                self._by_label[need.node_selector[0] if need.node_selector else None].append((source, need))
        self._names_nodes = any(need.selects_by_node_name for asks in sources for need in asks)

    def flow_sinks_for_node(self, step: CapacityStep) -> _Sinks:
        if step.health is not NodeHealth.SCHEDULABLE or not step.gpus:
            return ()
        kind = (
            self._names_nodes and step.node,
            step.gpus,
            step.offers,
            step.labels,
            step.taints,
            step.by_resource,
        )
        if kind not in self._known:
            self._known[kind] = tuple(self._build_flow_sinks(step))
        return self._known[kind]

    def _build_flow_sinks(self, step: CapacityStep) -> Iterator[tuple[str, Gpus, int]]:
        labels, offers = dict(step.labels), dict(step.offers)
        near = (each for label in (None, *step.labels) for each in self._by_label.get(label, ()))
        met = [
            (source, need) for source, need in near if need.is_met_by(step.node, labels, step.taints, offers)
        ]
        for resource, gpus in step.by_resource or (("", step.gpus),):
            users = {
                each
                for each, need in met
                if not (resource and need.amounts) or resource in dict(need.amounts)
            }
            if key := tuple(sorted(users)):
                if key not in self._sinks:
                    self._sinks[key] = self._flow.new_sink(key)
                yield resource, gpus, self._sinks[key]
