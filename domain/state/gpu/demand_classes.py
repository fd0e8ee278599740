"""The entities that wait for capacity under the policy `gpu`, in classes of similar demands.

Jobs often differ only in their cpu or memory, so a long queue can have as many demands as entities. It has
few classes: the demands of a class are equal once cpu, memory and storage are rounded down to a power of two.
Where that rounded demand cannot be met, no demand of the class can.

    class ──▶ demand ──▶ part ──▶ bucket of entities
    class ──▶ part ──▶ the head of each of those buckets

Within a part, the order of the queue is the order of age. With the heads, a part can be read in that order
without a look at the demands that come later.
"""

from bisect import bisect_left, insort
from collections.abc import Callable, Iterator
from heapq import heappop, heappush
from typing import Final, NamedTuple, TypeAlias

from msgspec.structs import replace

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, to_int64_or_text
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import SortKey
from ganger.domain.state.gpu.entity_lines import NAMESPACE, EntityQueue

_ROUNDED: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)

Head: TypeAlias = tuple[SortKey, str, MinimumDemand]
"""The first entry of a bucket, and the demand of that bucket."""


class QueuePartition(NamedTuple):
    """The sort fields that divide similar waiting jobs into sub-queues, each ordered by age.

    Most namespaces have only one such sub-queue.
    """

    namespace: str
    is_not_short: bool
    gpus: int


class DemandClass:
    """Waiting jobs with similar resource demands, in one non-empty queue for each exact demand."""

    def __init__(self, rounded: MinimumDemand) -> None:
        self.rounded = rounded
        self.lines: dict[MinimumDemand, dict[QueuePartition, EntityQueue]] = {}
        self.heads: dict[QueuePartition, list[Head]] = {}

    def copy(self) -> "DemandClass":
        other = DemandClass(self.rounded)
        for demand, lines in self.lines.items():
            other.lines[demand] = {part: line.copy() for part, line in lines.items()}
        other.heads = {part: heads.copy() for part, heads in self.heads.items()}
        return other

    @property
    def lower_bound_demand(self) -> MinimumDemand:
        return next(iter(self.lines)) if len(self.lines) == 1 else self.rounded

    def entity_names(self) -> Iterator[str]:
        return (name for lines in self.lines.values() for line in lines.values() for _, name in line)

    def entities_in_order(
        self,
        part: QueuePartition,
        takes: Callable[[MinimumDemand], bool],
        as_long_as: Callable[[str], bool] | None = None,
    ) -> Iterator[tuple[SortKey, str]]:
        """Yield the entities of one partition in queue order, lazily filtered by their demand.

        `takes` is that filter. Iteration stops at the first entity name that the predicate `as_long_as`
        rejects; the predicate must reject all later names too.
        """
        heads, reached = self.heads[part], 0
        begun: list[tuple[tuple[SortKey, str], int, EntityQueue]] = []
        while reached < len(heads) or begun:
            if begun and (reached == len(heads) or begun[0][0][0] < heads[reached][0]):
                _, index, bucket = heappop(begun)
                if as_long_as is not None and not as_long_as(bucket[index][1]):
                    return
            else:
                _, name, demand = heads[reached]
                reached += 1
                if as_long_as is not None and not as_long_as(name):
                    return
                if not takes(demand):
                    continue
                index, bucket = 0, self.lines[demand][part]
            yield bucket[index]
            if index + 1 < len(bucket):
                heappush(begun, (bucket[index + 1], index + 1, bucket))

    def add(self, name: str, order: SortKey, demand: MinimumDemand) -> None:
        part = _partition_of(order)
        bucket = self.lines.setdefault(demand, {}).setdefault(part, [])
        bucket.insert(index := bisect_left(bucket, (order, name)), (order, name))
        if index == 0:
            heads = self.heads.setdefault(part, [])
            if len(bucket) > 1:
                del heads[bisect_left(heads, bucket[1])]
            insort(heads, (order, name, demand))

    def remove(self, name: str, order: SortKey, demand: MinimumDemand) -> None:
        part, lines = _partition_of(order), self.lines[demand]
        bucket, heads = lines[part], self.heads[part]
        del bucket[index := bisect_left(bucket, (order, name))]
        if index == 0:
            del heads[bisect_left(heads, (order, name))]
            if bucket:
                insort(heads, (*bucket[0], demand))
        if not bucket:
            del lines[part]
        if not lines:
            del self.lines[demand]
        if not heads:
            del self.heads[part]


class DemandClasses:
    """An index of the waiting entities by their rounded demand. No class in it is empty."""

    def __init__(self) -> None:
        self.by_rounded: dict[MinimumDemand, DemandClass] = {}
        self._filed_under: dict[str, tuple[MinimumDemand, SortKey, MinimumDemand]] = {}

    def copy(self) -> "DemandClasses":
        other = DemandClasses()
        other.by_rounded = {rounded: each.copy() for rounded, each in self.by_rounded.items()}
        other._filed_under = self._filed_under.copy()
        return other

    def class_of(self, name: str) -> DemandClass | None:
        return self.by_rounded[self._filed_under[name][0]] if name in self._filed_under else None

    def add(self, name: str, order: SortKey, demand: MinimumDemand) -> None:
        rounded = demand._replace(
            counts=tuple((_round_down_shape(shape), count) for shape, count in demand.counts)
        )
        if (found := self.by_rounded.get(rounded)) is None:
            found = self.by_rounded[rounded] = DemandClass(rounded)
        found.add(name, order, demand)
        self._filed_under[name] = found.rounded, order, demand

    def discard(self, name: str) -> None:
        if (place := self._filed_under.pop(name, None)) is not None:
            rounded, order, demand = place
            found = self.by_rounded[rounded]
            found.remove(name, order, demand)
            if not found.lines:
                del self.by_rounded[rounded]


def _partition_of(order: SortKey) -> QueuePartition:
    return QueuePartition(order[NAMESPACE], order[1], order[2])


@bounded_cache(1024, key_bytes=2048)
def _round_down_shape(shape: PodShape) -> PodShape:
    requests = tuple(
        (name, to_int64_or_text(1 << (int(amount).bit_length() - 1)) if name in _ROUNDED else amount)
        for name, amount in shape.requests
    )
    return replace(shape, requests=requests, scored_cpu=0, scored_memory=0)
