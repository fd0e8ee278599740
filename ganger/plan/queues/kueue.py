"""Kueue in virtual time: Workloads come, get quota by the model in interpreting/quota/, and give it back.

A cycle takes no time, and cycles run until one changes nothing. All else is on a timer, by the `KueueDelays`.
As in Kueue, a Workload that is evicted or has finished uses its quota a little longer, and is the first
choice of every preemptor. So a preemptor that bids again in this time finds no new victims.

Quota that becomes free goes at once to a new Workload, to a preemptor or to the head of a StrictFIFO queue.
Workloads that were put aside are tried again only after a delay, in one batch for each tree of cohorts.
Source: Kueue 0.19, pkg/cache/queue/inadmissible_workloads.go.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from heapq import heappop, heappush
from itertools import chain, count
from typing import NamedTuple

from msgspec.structs import replace

from ganger.interpreting.quota.backlog import QueueBacklog
from ganger.interpreting.quota.bids import QuotaBid, compute_flavors_and_victims
from ganger.interpreting.quota.cycles import MOST_EVICTIONS, QuotaContest
from ganger.interpreting.quota.draft import QuotaDraft
from ganger.interpreting.quota.objects import (
    FlavorResource,
    KueueWorkload,
    QuotaNode,
    QuotaObjects,
    QuotaReservation,
    ResourceFlavor,
)
from ganger.interpreting.quota.stop_reasons import due_eviction_reason
from ganger.interpreting.quota.tree import QuotaTree
from ganger.plan.load import KueueDelays, Load, LoadJob
from ganger.plan.queues.jobs import QueuedJobs
from ganger.plan.queues.objects import cluster_queue_and_blockers


class JobCommand(NamedTuple):
    """Kueue's command to start a Workload's job with `flavors` by pod set, or to stop it (None)."""

    key: str
    flavors: Mapping[str, list[ResourceFlavor]] | None


class SimulatedKueue:
    """Simulates Kueue in virtual time. `versions` are (time, quota objects) pairs, oldest first."""

    def __init__(self, versions: Iterable[tuple[int, QuotaObjects]], delays: KueueDelays) -> None:
        (self._now, first), *later = versions
        self._delays, self._lowest_priority = delays, 2**63
        self._timers: list[tuple[int, int, Callable[[], None]]] = []
        self._turn = count()
        self._orders: list[JobCommand] = []
        self._holders: dict[str, KueueWorkload] = {}
        self._finished: set[str] = set()
        """Admitted Workloads that ended, and those that were deleted in their queue and have not reached
        its head since.
        """
        self._own_delays: dict[str, KueueDelays] = {}
        self._flavors: dict[str, Mapping[str, Mapping[str, str]]] = {}
        """For each admitted Workload, the flavor of each pod set and resource."""
        self._to_requeue: set[QuotaNode] = set()
        self._backlogs: dict[str, QueueBacklog] = {}
        self._stopped: list[KueueWorkload] = []
        self._returning: list[KueueWorkload] = []
        self._preemptors: dict[str, Counter[str]] = {}
        """For each victim, how often each Workload has preempted it."""
        self._replace_quota_objects(first)
        for at, objects in later:
            self._set_timer(at, self._replace_quota_objects, objects)

    def next_timer_time(self) -> int | None:
        return self._timers[0][0] if self._timers else None

    def submit(self, workload: KueueWorkload, delays: KueueDelays | None = None) -> None:
        """Enqueue `workload` after the admission delay. `delays` override the default ones for it."""
        if delays is not None:
            self._own_delays[workload.key] = delays
        self._lowest_priority = min(self._lowest_priority, workload.priority)
        self._set_timer(workload.created_us + self._delays.admit_us, self._enqueue, workload)

    def add_running_workload(
        self, workload: KueueWorkload, labels: Mapping[str, Mapping[str, str]], since: int
    ) -> None:
        """Reserve quota for a running Workload, even over the limit. Node `labels` select its flavors."""
        self._lowest_priority = min(self._lowest_priority, workload.priority)
        tree, usage = self._draft.tree, Counter[FlavorResource]()
        if (queue := cluster_queue_and_blockers(tree, workload)[0]) is None:
            return
        flavors = {pods.name: dict[str, str]() for pods in workload.pod_sets}
        self._flavors[workload.key] = flavors
        for pods in workload.pod_sets:
            amounts, has = {**pods.requests, "pods": 1}, labels.get(pods.name, {}).items()
            for group in queue.groups:
                # Of the flavors that its nodes are of, the first that has free quota.
                ranked: list[tuple[bool, bool, int, dict[FlavorResource, int]]] = []
                for flavor in filter(None, map(tree.objects.flavors.get, group.flavors)):
                    more = {
                        FlavorResource(flavor.name, n): amounts[n] * pods.count
                        for n in group.resources
                        if n in amounts
                    }
                    is_full = any(usage[pair] + n > tree.free(queue.node, pair) for pair, n in more.items())
                    ranked.append((not flavor.node_labels.items() <= has, is_full, len(ranked), more))
                usage.update(chosen := min(ranked)[-1] if ranked else {})
                flavors[pods.name] |= {pair.resource: pair.flavor for pair in chosen}
        self._draft.reserve(workload, QuotaReservation(cluster_queue=queue.name, usage=usage, since_us=since))

    def finish_workload(self, key: str, now: int) -> None:
        """Release the quota of a finished or deleted job, after the release delay."""
        self._preemptors.pop(key, None)
        self._finished.add(key)
        due = now + self._own_delays.pop(key, self._delays).release_us
        if key in self._holders:
            self._evict_with_delayed_release(key, due)
        else:
            self._set_timer(now, lambda: None)  # a cycle: it may have been the head of a StrictFIFO queue

    def reclaim_quota(self, key: str, counts: Mapping[str, int], now: int) -> None:
        """Reduce the job's quota, after a delay, to `counts` Pods of each pod set."""
        if (holder := self._holders.get(key)) is not None and holder.reservation is not None:
            self._set_timer(
                now + self._delays.release_us,
                self._reduce_quota_reservation,
                key,
                holder.reservation.since_us,
                counts,
            )

    def advance_to(self, now: int) -> list[JobCommand]:
        """Run all timers and cycles that are due at `now`. Return the jobs to start or stop."""
        self._now, moved = now, True
        while moved:
            while self._timers and self._timers[0][0] <= now:
                heappop(self._timers)[-1]()
            moved = self._run_admission_cycle()
        orders, self._orders = self._orders, []
        return orders

    def _set_timer(self, due: int, action: Callable[..., None], *arguments: object) -> None:
        timer: Callable[[], None] = partial(action, *arguments)
        heappush(self._timers, (due, next(self._turn), timer))

    def _replace_quota_objects(self, objects: QuotaObjects) -> None:
        """Switch to new queues and flavors. Admitted Workloads retain quota, unless their queue drains."""
        admitted, waiting = self._holders, list(chain(self._stopped, *self._backlogs.values()))
        self._draft = draft = QuotaDraft(QuotaTree(replace(objects, now_us=self._now)), None)
        self._contest, self._stopped = QuotaContest(draft), []
        self._holders = draft.changed  # `_release_quota` drops the others
        self._backlogs = {name: QueueBacklog(draft.tree, one) for name, one in objects.cluster_queues.items()}
        self._roots = {
            name: draft.tree.path_to_root(one.node)[-1] for name, one in objects.cluster_queues.items()
        }
        for workload in waiting:
            self._enqueue(workload)
        for key, workload in admitted.items():
            draft.add_usage(workload)
            if not workload.evicted and due_eviction_reason(objects, workload):
                self._evict_with_delayed_release(key, self._now + self._delays.evict_us)

    def _reduce_quota_reservation(self, key: str, since: int, counts: Mapping[str, int]) -> None:
        holder = self._holders.get(key)
        if holder is None or holder.evicted or not (held := holder.reservation) or held.since_us != since:
            return
        usage = Counter[FlavorResource]()
        for pods in holder.pod_sets:
            amounts = {**pods.requests, "pods": 1}
            for resource, flavor in self._flavors[key].get(pods.name, {}).items():
                usage[FlavorResource(flavor, resource)] += amounts.get(resource, 0) * min(
                    counts[pods.name], pods.count
                )
        self._draft.release(holder)
        self._draft.reserve(holder, replace(held, usage=+usage))
        self._schedule_cohort_requeue(held.cluster_queue)

    def _enqueue(self, workload: KueueWorkload) -> None:
        queue, stops = cluster_queue_and_blockers(self._draft.tree, workload)
        if queue is None or stops:
            self._stopped.append(workload)
        else:
            self._backlogs[queue.name].add(workload)

    def _run_admission_cycle(self) -> bool:
        """Admit or preempt for the head of each queue. Return True if another cycle can change more.

        Evicted Workloads queue again only after the cycle, so that their preemptor gets the freed quota
        first.
        """
        bids, moved = [], bool(self._returning)
        for backlog in self._backlogs.values():
            while (head := backlog.head(self._lowest_priority)) and head.key in self._finished:
                self._finished.remove(head.key)
                backlog.pop_admitted_head()  # this only takes it out of the queue
            if head:
                bid = compute_flavors_and_victims(self._draft, head, backlog.queue)
                if self._is_preemption_loop(bid):
                    moved |= backlog.set_head_aside()
                else:
                    bids.append(bid)
        for bid, granted, _ in self._contest.grant_quota_in_cycle_order(bids) if bids else ():
            key, backlog = bid.need.workload.key, self._backlogs[bid.need.queue.name]
            if granted and bid.victims:
                backlog.pin_preemptor_as_head()
                for victim in (holder.key for holder, _ in bid.victims if holder.staying):
                    self._preemptors.setdefault(victim, Counter())[key] += 1
                    self._evict_with_delayed_release(victim, self._now + self._delays.evict_us)
                    moved = True
            elif granted:
                backlog.pop_admitted_head()
                known = self._draft.objects.flavors
                flavors = {
                    pod_set: [known[name] for name in dict.fromkeys(chosen.values())]
                    for pod_set, chosen in bid.choice.flavors.items()
                }
                self._flavors[key] = bid.choice.flavors
                due = self._now + self._own_delays.get(key, self._delays).create_us
                self._set_timer(due, self._start_unless_evicted, self._holders[key], JobCommand(key, flavors))
                moved = True
            elif not bid.succeeds:
                moved |= backlog.set_head_aside()
        while self._returning:
            self._enqueue(self._returning.pop())
        return moved

    def _is_preemption_loop(self, bid: QuotaBid) -> bool:
        known = (self._preemptors.get(holder.key) for holder, _ in bid.victims if holder.staying)
        return any(times[bid.need.workload.key] >= MOST_EVICTIONS for times in known if times)

    def _start_unless_evicted(self, admitted: KueueWorkload, order: JobCommand) -> None:
        if self._holders.get(order.key) is admitted:  # else it has been evicted since
            self._orders.append(order)

    def _evict_with_delayed_release(self, key: str, due: int) -> None:
        self._set_timer(due, self._release_quota, self._draft.evict(self._holders[key]))

    def _release_quota(self, leaving: KueueWorkload) -> None:
        if self._holders.get(key := leaving.key) is not leaving:  # it has finished while it was evicted
            return
        workload = self._draft.release(leaving)
        del self._holders[key], self._flavors[key]
        if key in self._finished:
            self._finished.remove(key)
        else:
            self._orders.append(JobCommand(key, None))
            self._returning.append(workload)
        assert leaving.reservation is not None
        self._schedule_cohort_requeue(leaving.reservation.cluster_queue)

    def _schedule_cohort_requeue(self, queue: str) -> None:
        if queue in self._roots and (root := self._roots[queue]) not in self._to_requeue:
            self._to_requeue.add(root)
            self._set_timer(self._now + self._delays.requeue_us, self._requeue_cohort_tree, root)

    def _requeue_cohort_tree(self, root: QuotaNode) -> None:
        self._to_requeue.remove(root)
        for name, backlog in self._backlogs.items():
            if self._roots[name] == root:
                backlog.requeue_all()


# What a run sees of Kueue: jobs go in, and come out to be started or stopped. Jobs are known by number.


class KueueGate:
    """Passes simulated jobs through Kueue's admission. `templates` includes those of admitted Pods."""

    def __init__(self, load: Load) -> None:
        self._load, self._jobs = load, QueuedJobs(load)
        self._kueue = SimulatedKueue(self._jobs.versions, load.delays)
        self._workloads: dict[int, KueueWorkload] = {}
        self.templates, self.next_due = self._jobs.templates, self._kueue.next_timer_time

    def submit_job(self, job: LoadJob, number: int) -> bool:
        """Submit a job to Kueue; return True if it must wait for admission, which running jobs skip."""
        if job.workload is None or not self._load.queues:
            return False
        workload = self._workloads[number] = self._jobs.workload_of(job, number)
        if has_pods_on_nodes(job):
            self._kueue.add_running_workload(
                workload, self._jobs.node_labels_by_pod_set(job, workload.pod_sets), job.submitted_us
            )
        else:
            own = {name: getattr(job.workload, name) for name in ("create_us", "release_us")}
            known = {name: delay for name, delay in own.items() if delay is not None}
            self._kueue.submit(workload, replace(self._load.delays, **known) if known else None)
        return not has_pods_on_nodes(job)

    def reclaim_quota(self, number: int, left: Mapping[int, int], now: int) -> None:
        """Return the quota of a job's ended Pods. `left` counts the remaining Pods by template."""
        own = self._load.jobs[number].workload
        if own is not None and own.reclaims and (workload := self._workloads.get(number)):
            self._kueue.reclaim_quota(
                workload.key, self._jobs.unreclaimable_pod_counts(left, workload.pod_sets), now
            )

    def finish_job(self, number: int, now: int) -> None:
        if workload := self._workloads.pop(number, None):
            self._kueue.finish_workload(workload.key, now)

    def advance_to(self, now: int) -> Iterator[tuple[int, LoadJob | None]]:
        """Run Kueue up to `now`. Yield (index, job) for each admission, and (index, None) for evictions."""
        for key, flavors in self._kueue.advance_to(now):
            number = int(key.rpartition("/")[2])
            job, sets = self._load.jobs[number], self._workloads[number].pod_sets
            yield number, None if flavors is None else self._jobs.apply_admission(job, sets, flavors)


def has_pods_on_nodes(job: LoadJob) -> bool:
    return job.is_already_running or any(each.node is not None for each in job.pods)
