"""Kueue in virtual time: Workloads come, get quota by the model in domain/quota/, and give it back.

A cycle takes no time, and cycles run until one changes nothing. All else is on a timer, by the `Delays`. As
in Kueue, a Workload that is evicted or has finished holds its quota a little longer, and is the first choice
of every preemptor. So a preemptor that bids again in this time finds no new victims.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from heapq import heappop, heappush
from itertools import chain, count
from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.quota.backlog import QueueBacklog
from ganger.domain.quota.bids import QuotaBid, bid_of
from ganger.domain.quota.contest import QuotaContest
from ganger.domain.quota.draft import QuotaDraft
from ganger.domain.quota.objects import KueueWorkload, Pair, QuotaObjects, QuotaReservation, ResourceFlavor
from ganger.domain.quota.settle import MOST_EVICTIONS
from ganger.domain.quota.stops import eviction_due
from ganger.domain.quota.tree import QuotaTree
from ganger.replay.planning.load import Delays
from ganger.replay.planning.queues.objects import route


class Order(NamedTuple):
    """The job of the Workload `key` must start with these `flavors` for each pod set; with None, stop."""

    key: str
    flavors: Mapping[str, list[ResourceFlavor]] | None


class SimulatedKueue:
    """`versions` are Kueue's objects from each time on. The first time is the beginning."""

    def __init__(self, versions: Iterable[tuple[int, QuotaObjects]], delays: Delays) -> None:
        (self._now, first), *later = versions
        self._delays, self._lowest_priority = delays, 2**63
        self._timers: list[tuple[int, int, Callable[[], None]]] = []
        self._turn = count()
        self._orders: list[Order] = []
        self._holders: dict[str, KueueWorkload] = {}
        self._finished: set[str] = set()
        self._backlogs: dict[str, QueueBacklog] = {}
        self._stopped: list[KueueWorkload] = []
        self._returning: list[KueueWorkload] = []
        self._preemptors: dict[str, Counter[str]] = {}
        """For each victim, how often each Workload has preempted it."""
        self._change(first)
        for at, objects in later:
            self._at(at, self._change, objects)

    def next_due(self) -> int | None:
        return self._timers[0][0] if self._timers else None

    def submit(self, workload: KueueWorkload) -> None:
        self._lowest_priority = min(self._lowest_priority, workload.priority)
        self._at(workload.created_us + self._delays.admit_us, self._enqueue, workload)

    def hold(self, workload: KueueWorkload, labels: Mapping[str, Mapping[str, str]], since: int) -> None:
        """Count one that runs already, even above the quota. `labels` are of the nodes of each pod set."""
        self._lowest_priority = min(self._lowest_priority, workload.priority)
        tree, usage = self._draft.tree, Counter[Pair]()
        if (queue := route(tree, workload)[0]) is None:
            return
        for pods in workload.pod_sets:
            amounts, has = {**pods.requests, "pods": 1}, labels.get(pods.name, {}).items()
            for group in queue.groups:
                # Of the flavors that its nodes are of, the first that has room.
                ranked: list[tuple[bool, bool, int, dict[Pair, int]]] = []
                for flavor in filter(None, map(tree.objects.flavors.get, group.flavors)):
                    more = {
                        Pair(flavor.name, n): amounts[n] * pods.count for n in group.resources if n in amounts
                    }
                    is_full = any(usage[pair] + n > tree.free(queue.node, pair) for pair, n in more.items())
                    ranked.append((not flavor.node_labels.items() <= has, is_full, len(ranked), more))
                usage.update(min(ranked)[-1] if ranked else {})
        self._draft.reserve(workload, QuotaReservation(cluster_queue=queue.name, usage=usage, since_us=since))

    def finish(self, key: str, now: int) -> None:
        self._preemptors.pop(key, None)
        if key in self._holders:
            self._finished.add(key)
            self._leave(key, now + self._delays.release_us)

    def act(self, now: int) -> list[Order]:
        """Do all that is due at `now`."""
        self._now, moved = now, True
        while moved:
            while self._timers and self._timers[0][0] <= now:
                heappop(self._timers)[-1]()
            moved = self._cycle()
        orders, self._orders = self._orders, []
        return orders

    def _at(self, due: int, action: Callable[..., None], *arguments: object) -> None:
        timer: Callable[[], None] = partial(action, *arguments)
        heappush(self._timers, (due, next(self._turn), timer))

    def _change(self, objects: QuotaObjects) -> None:
        """Build all anew for other objects. Holders keep their quota, unless their queue is drained."""
        held, waiting = self._holders, list(chain(self._stopped, *self._backlogs.values()))
        self._draft = draft = QuotaDraft(QuotaTree(replace(objects, now_us=self._now)), None)
        self._contest, self._stopped = QuotaContest(draft), []
        self._holders = draft.changed  # `_release` drops the others
        self._backlogs = {name: QueueBacklog(draft.tree, one) for name, one in objects.cluster_queues.items()}
        for workload in waiting:
            self._enqueue(workload)
        for key, workload in held.items():
            draft.count(workload)
            if not workload.evicted and eviction_due(objects, workload):
                self._leave(key, self._now + self._delays.evict_us)

    def _enqueue(self, workload: KueueWorkload) -> None:
        queue, stops = route(self._draft.tree, workload)
        if queue is None or stops:
            self._stopped.append(workload)
        else:
            self._backlogs[queue.name].add(workload)

    def _cycle(self) -> bool:
        """Whether the next cycle can differ. Victims queue again after it, so their preemptor comes first."""
        bids, moved = [], bool(self._returning)
        for backlog in self._backlogs.values():
            if head := backlog.head(self._lowest_priority):
                bid = bid_of(self._draft, head, backlog.queue)
                if self._goes_in_a_circle(bid):
                    moved |= backlog.put_aside()
                else:
                    bids.append(bid)
        for bid, granted, _ in self._contest.turns(bids) if bids else ():
            key, backlog = bid.need.workload.key, self._backlogs[bid.need.queue.name]
            if granted and bid.victims:
                backlog.keep_head()
                for victim in (holder.key for holder, _ in bid.victims if holder.staying):
                    self._preemptors.setdefault(victim, Counter())[key] += 1
                    self._leave(victim, self._now + self._delays.evict_us)
                    moved = True
            elif granted:
                backlog.admit()
                known = self._draft.objects.flavors
                flavors = {
                    pod_set: [known[name] for name in dict.fromkeys(chosen.values())]
                    for pod_set, chosen in bid.choice.flavors.items()
                }
                due = self._now + self._delays.create_us
                self._at(due, self._start, self._holders[key], Order(key, flavors))
                moved = True
            elif not bid.succeeds:
                moved |= backlog.put_aside()
        while self._returning:
            self._enqueue(self._returning.pop())
        return moved

    def _goes_in_a_circle(self, bid: QuotaBid) -> bool:
        known = (self._preemptors.get(holder.key) for holder, _ in bid.victims if holder.staying)
        return any(times[bid.need.workload.key] >= MOST_EVICTIONS for times in known if times)

    def _start(self, admitted: KueueWorkload, order: Order) -> None:
        if self._holders.get(order.key) is admitted:  # else it has been evicted since
            self._orders.append(order)

    def _leave(self, key: str, due: int) -> None:
        self._at(due, self._release, self._draft.evict(self._holders[key]))

    def _release(self, leaving: KueueWorkload) -> None:
        if self._holders.get(key := leaving.key) is not leaving:  # it has finished while it was evicted
            return
        workload = self._draft.release(leaving)
        del self._holders[key]
        if key in self._finished:
            self._finished.remove(key)
        else:
            self._orders.append(Order(key, None))
            self._returning.append(workload)
        for backlog in self._backlogs.values():
            backlog.wake()
