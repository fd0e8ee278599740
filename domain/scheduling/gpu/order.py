"""Queue order: priority, then gangs with kept capacity, gangs below their minimum, holders, then `order`.

The settings `smallest` and `oldest` are in `Entity.sort_key`. A refusal does not change the position of a
gang.

`fair` merges the namespaces, each in the order `smallest`: the namespace that uses the fewest GPUs of
contested nodes goes first, and between equals the namespace whose next gang is older. As a sort key, a gang
therefore counts as no older than any gang before it in its namespace. A start changes the usage, so an order
is for one State only.

Under `fair`, the replacement of a single Pod goes first within its namespace while its job returns.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from heapq import heappop, heappush
from operator import itemgetter
from typing import NamedTuple

from ganger.domain.kube.policy import FAIR
from ganger.domain.queue.queue import Entity, SortKey
from ganger.domain.scheduling.gpu.contested_nodes import gpus_on_contested_nodes
from ganger.domain.scheduling.gpu.reservation import ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.gpu.entity_lines import NAMESPACE, TIMESTAMP
from ganger.domain.state.state import State

_EXPECTED, _SHORT, _HOLDS, _UNRESERVED = range(4)

_Age = tuple[int, bool, int, int]
"""Priority and shortness as in a SortKey, so that only equals are compared; then timestamp and arrival."""

type LazyBucket = tuple[SortKey, Iterator[tuple[SortKey, str]]]
"""Entities of one namespace in their order, and a key that none of them goes before."""


class GpuSortKey(NamedTuple):
    """A job's queue sort key. `gpus_in_use` and `age` are set only if namespaces compete under `fair`."""

    minus_priority: int
    room: int
    is_not_short: bool
    gpus_in_use: int
    age: _Age | tuple[()]
    within_namespace: SortKey


def namespaces_compete(state: State) -> bool:
    """Whether the order is `fair`, and entities of several namespaces wait."""
    is_fair = state.policy is not None and state.policy.order == FAIR
    return is_fair and len(state.gpu.backlog.ungated.lines) > 1


class GpuOrder:
    """The queue order of the policy `gpu` in `state` at `now`. Calling it gives an entity's sort key."""

    def __init__(self, state: State, now: int) -> None:
        self._state = state
        self._gpus = gpus_on_contested_nodes(state) if namespaces_compete(state) else None
        self._ages: dict[tuple[str, tuple[object, ...]], list[_Age]] = {}
        self._rooms = {
            name: _HOLDS if each.purpose is ReservationPurpose.LONG_WAIT else _EXPECTED
            for each in active_reservations(state, now)
            for name in each.entities
        }

    def __call__(self, entity: Entity) -> GpuSortKey:
        return self._sort_key(entity.sort_key(), self._rooms.get(entity.name, _UNRESERVED))

    def goes_before_overdue_gang(self, entity: Entity, overdue: Entity) -> bool:
        """Whether a job sorts ahead of a long-waiting gang, even if that gang ranks as holding nodes."""
        own = self(overdue)
        return self(entity)[:2] < (own.minus_priority, min(own.room, _HOLDS))

    def merge_buckets_in_order(self, buckets: Iterable[LazyBucket]) -> Iterator[Entity]:
        """Yield the entities of `buckets`, in the order that they have without reservations.

        A bucket is read only when its head may be next, so most namespaces cost one comparison.
        """
        later = sorted(
            ((self._sort_key_lower_bound(key), line) for key, line in buckets),
            key=itemgetter(0),
            reverse=True,
        )
        heap: list[tuple[GpuSortKey, str, Iterator[tuple[SortKey, str]]]] = []
        while later or heap:
            if later and (not heap or later[-1][0] <= heap[0][0]):
                bucket = later.pop()[1]
            else:
                _, name, bucket = heappop(heap)
                yield self._state.queue.entities[name]
            if (entry := next(bucket, None)) is not None:
                heappush(heap, (self._sort_key(entry[0], _UNRESERVED), entry[1], bucket))

    def _sort_key_lower_bound(self, key: SortKey) -> tuple[int, int, bool, int, _Age | tuple[()], SortKey]:
        """Return a cheap lower bound for `_sort_key`, computed without looking at other jobs."""
        room = _UNRESERVED if key[1] else _SHORT
        if self._gpus is None:
            return key[0], room, key[1], 0, (), key
        return key[0], room, key[1], self._gpus.get(key[NAMESPACE], 0), _age_key(key), key

    def _sort_key(self, key: SortKey, tier: int) -> GpuSortKey:
        tier = tier if key[1] else min(tier, _SHORT)
        if self._gpus is None:
            return GpuSortKey(key[0], tier, key[1], 0, (), key)
        return GpuSortKey(
            key[0], tier, key[1], self._gpus.get(key[NAMESPACE], 0), self._youngest_age_up_to(key), key
        )

    def _youngest_age_up_to(self, key: SortKey) -> _Age:
        """Return the age key of the youngest among this job and the jobs ahead of it in its namespace."""
        namespace, rank = key[NAMESPACE], key[:TIMESTAMP]
        if (ages := self._ages.get((namespace, rank))) is None:
            # Entities of one rank are sorted by age, so only the last of each earlier rank counts.
            ages = self._ages[namespace, rank] = []
            line = self._state.gpu.backlog.ungated.lines.get(namespace, [])
            end = bisect_left(line, (rank,))
            while end and (last := line[end - 1][0])[:2] == rank[:2]:
                ages.append(_age_key(last))
                end = bisect_left(line, (last[:TIMESTAMP],))
        return max([*ages, _age_key(key)])


def _age_key(key: SortKey) -> _Age:
    return key[0], key[1], key[3], key[4]
