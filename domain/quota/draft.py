"""The model's private working copy: who holds quota, as its cycles admit and evict."""

from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple, TypeAlias

from msgspec import structs

from ganger.domain.quota.answers import QueueStop, TopologyQuestion
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair, QuotaNode, QuotaReservation
from ganger.domain.quota.stops import queue_of, queue_stops, route_stops, workload_stops
from ganger.domain.quota.tree import FairShares, QuotaTree

FitsTopology: TypeAlias = Callable[[TopologyQuestion], bool]


class QuotaHolder(NamedTuple):
    """A Workload with quota. Holders sort as Kueue takes victims among equals: its first five fields."""

    staying: bool  # not evicted yet
    priority: int
    recency: int  # the time of its reservation, negated
    uid: str
    key: str
    queue: QuotaNode
    usage: Mapping[Pair, int]
    workload: KueueWorkload


class QuotaDraft:
    """A fork of a tree, with what the model has decided so far. `changes` counts those decisions.

    `steps` counts the work: one for each holder that a search for victims looks at. Callers add their own.
    """

    def __init__(self, tree: QuotaTree, fits_topology: FitsTopology | None) -> None:
        self.objects = tree.objects
        self.tree = tree.fork()
        self.shares = FairShares(self.tree)
        self.fits_topology = fits_topology
        self.changed: dict[str, KueueWorkload] = {}
        self.changes = 0
        self.steps = 0
        self._queue_stops: dict[str, tuple[QueueStop, ...]] = {}
        self._route_stops: dict[tuple[str, str], tuple[QueueStop, ...]] = {}
        self._holders: dict[QuotaNode, dict[tuple[Pair, ...], list[QuotaHolder]]] = {}

    def stops(self, workload: KueueWorkload) -> tuple[QueueStop, ...]:
        """All that stops `workload` before any figure counts."""
        route = workload.namespace, workload.queue
        if route not in self._route_stops:
            queue = queue_of(self.objects, workload)
            of_queue = self._stops_of(queue) if queue else ()
            self._route_stops[route] = (*route_stops(self.objects, workload), *of_queue)
        return (*workload_stops(self.objects, workload), *self._route_stops[route])

    def _stops_of(self, queue: ClusterQueue) -> tuple[QueueStop, ...]:
        if queue.name not in self._queue_stops:
            self._queue_stops[queue.name] = tuple(queue_stops(self.tree, queue))
        return self._queue_stops[queue.name]

    def is_stopped(self, queue: QuotaNode) -> bool:
        """Whether the queue is inactive. It still lends, and its Workloads cannot be victims."""
        return any(not stop.cannot_tell for stop in self._stops_of(self.objects.cluster_queues[queue.name]))

    def holders(self, queue: QuotaNode, pairs: tuple[Pair, ...]) -> list[QuotaHolder]:
        """The Workloads of `queue` that hold one of `pairs`, sorted."""
        known = self._holders.setdefault(queue, {})
        if pairs not in known:
            known[pairs] = sorted(
                QuotaHolder(
                    not one.evicted, one.priority, -held.since_us, one.uid, one.key, queue, held.usage, one
                )
                for one in self.tree.holders(queue)
                if (held := one.reservation) and not held.usage.keys().isdisjoint(pairs)
            )
        self.steps += len(known[pairs])
        return known[pairs]

    def reserve(self, workload: KueueWorkload, reservation: QuotaReservation) -> None:
        self.count(structs.replace(workload, reservation=reservation, evicted=False))

    def count(self, holder: KueueWorkload) -> None:
        """Count the reservation that `holder` has."""
        assert holder.reservation is not None
        self.tree.add(self._change(holder, holder.reservation))

    def evict(self, holder: KueueWorkload) -> KueueWorkload:
        """Mark `holder` as evicted, and return it as it then is. It keeps its quota until `release`."""
        self.tree.remove(holder)
        self.count(evicted := structs.replace(holder, evicted=True))
        return evicted

    def release(self, workload: KueueWorkload) -> KueueWorkload:
        """Take back the quota of `workload`, and return it as it then is."""
        if workload.reservation is None:
            return workload
        self.tree.remove(workload)
        return self._change(structs.replace(workload, reservation=None), workload.reservation)

    def _change(self, workload: KueueWorkload, reservation: QuotaReservation) -> KueueWorkload:
        self._holders.pop(QuotaNode("ClusterQueue", reservation.cluster_queue), None)
        self.changed[workload.key] = workload
        self.changes += 1
        return workload

    def has_room(self, question: TopologyQuestion | None, victims: Iterable[QuotaHolder] = ()) -> bool:
        """The caller's answer to `question`, after the decisions so far and without `victims`."""
        if question is None or self.fits_topology is None:
            return True
        gone = {victim.key for victim in victims}
        beside = tuple(one for key, one in self.changed.items() if one.reservation and key not in gone)
        gone.update(
            key for key in self.changed if (was := self.objects.workloads.get(key)) and was.reservation
        )
        without = frozenset(gone)
        return self.fits_topology(
            structs.replace(question, without=without, beside=() if question.emptied else beside)
        )
