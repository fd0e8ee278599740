"""The entities that wait for capacity under the policy `gpu`, in classes of similar demands.

Jobs often differ only in their cpu or memory, so a long queue can have as many demands as entities. It has
few classes: the demands of a class are equal once cpu, memory and storage are rounded down to a power of two.
Where that rounded demand cannot be met, no demand of the class can.

    class ──▶ demand ──▶ part ──▶ bucket of entities
    class ──▶ part ──▶ the head of each of those buckets

A *part* is a `QueuePartition`: within it, the order of the queue is the order of age. A *bucket* has the
entities of one part with one exact demand, and its *head* is the first of them. With the heads, a part can be
read in the order of the queue without a look at the demands that come later.
"""

from bisect import bisect_left, insort
from collections.abc import Callable, Iterator
from heapq import heappop, heappush
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, to_int64_or_text
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import SortKey
from ganger.domain.state.gpu.entity_lines import EntityQueue

_ROUNDED: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)

Head = tuple[SortKey, str, MinimumDemand]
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
        """The buckets, by exact demand and part."""
        self.heads: dict[QueuePartition, list[Head]] = {}
        """The heads of each part's buckets, in the order of the queue."""

    def copy(self) -> DemandClass:
        other = DemandClass(self.rounded)
        for demand, lines in self.lines.items():
            other.lines[demand] = {part: line.copy() for part, line in lines.items()}
        other.heads = {part: heads.copy() for part, heads in self.heads.items()}
        return other

    @property
    def lower_bound_demand(self) -> MinimumDemand:
        """A demand that no entity of the class is below."""
        if len(self.lines) == 1:
            return next(iter(self.lines))  # the exact demand rules out more than the rounded one
        return self.rounded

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
        # This merges the buckets, but opens one only when its head is next: most are never read.
        heads, reached = self.heads[part], 0
        # A heap with the next entry of each open bucket, its index there, and the bucket.
        begun: list[tuple[SortKey, str, int, EntityQueue]] = []
        while reached < len(heads) or begun:
            if reached == len(heads):
                continues_bucket = True
            elif not begun:
                continues_bucket = False
            else:
                order_in_bucket, _, _, _ = begun[0]
                order_of_head, _, _ = heads[reached]
                continues_bucket = order_in_bucket < order_of_head
            if continues_bucket:
                _, name, index, bucket = heappop(begun)
                if as_long_as is not None and not as_long_as(name):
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
                next_order, next_name = bucket[index + 1]
                heappush(begun, (next_order, next_name, index + 1, bucket))

    def add(self, name: str, order: SortKey, demand: MinimumDemand) -> None:
        part = _partition_of(order)
        bucket = self.lines.setdefault(demand, {}).setdefault(part, [])
        index = bisect_left(bucket, (order, name))
        bucket.insert(index, (order, name))
        if index == 0:  # a bucket has one head, so this entity takes over from the former first
            heads = self.heads.setdefault(part, [])
            if len(bucket) > 1:
                former_first = bucket[1]
                del heads[bisect_left(heads, former_first)]
            insort(heads, (order, name, demand))

    def remove(self, name: str, order: SortKey, demand: MinimumDemand) -> None:
        part, lines = _partition_of(order), self.lines[demand]
        bucket, heads = lines[part], self.heads[part]
        index = bisect_left(bucket, (order, name))
        del bucket[index]
        if index == 0:
            del heads[bisect_left(heads, (order, name))]
            if bucket:
                insort(heads, (*bucket[0], demand))
        # Readers take every key for a sign that some entity waits, so nothing empty may stay.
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
        """By name: the rounded demand, the order and the exact demand that `add` has used."""

    def copy(self) -> DemandClasses:
        other = DemandClasses()
        other.by_rounded = {rounded: of_class.copy() for rounded, of_class in self.by_rounded.items()}
        other._filed_under = self._filed_under.copy()
        return other

    def class_of(self, name: str) -> DemandClass | None:
        if name not in self._filed_under:
            return None
        rounded, _, _ = self._filed_under[name]
        return self.by_rounded[rounded]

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
    # The priority is left out, since it is part of the demand.
    _priority, is_not_short, gpus, _timestamp, _arrival, namespace, _name, _uid = order
    return QueuePartition(namespace, is_not_short, gpus)


@bounded_cache(1024, key_bytes=2048)
def _round_down_shape(shape: PodShape) -> PodShape:
    requests = []
    for resource, amount in shape.requests:
        if resource in _ROUNDED:
            power_of_two = 1 << (int(amount).bit_length() - 1)
            requests.append((resource, to_int64_or_text(power_of_two)))
        else:
            requests.append((resource, amount))
    # The amounts for scoring do not decide whether a Pod fits, and would split the class again.
    return replace(shape, requests=tuple(requests), scored_cpu=0, scored_memory=0)
