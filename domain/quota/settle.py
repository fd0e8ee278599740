"""Where Kueue's cycles lead: who is admitted, and who is evicted by whom."""

from collections import Counter
from collections.abc import Iterable, Iterator

from msgspec import structs

from ganger.domain.quota.answers import Admission, QueueStop, QuotaEviction, Settlement
from ganger.domain.quota.contest import HeadTurn
from ganger.domain.quota.cycles import QuotaCycles
from ganger.domain.quota.draft import FitsTopology, QuotaDraft
from ganger.domain.quota.objects import KueueWorkload, QuotaNode, QuotaObjects
from ganger.domain.quota.stops import eviction_due, queue_of
from ganger.domain.quota.tree import QuotaTree

MOST_EVICTIONS = 20
"""A Workload that is preempted more often than this is taken to be in a circle of preemptions."""


def settle(
    objects: QuotaObjects, fits_topology: FitsTopology | None = None, *, tree: QuotaTree | None = None
) -> Settlement:
    """Run cycles until nothing changes. No job ends and no time passes; the arguments are as for `admit`."""
    draft = QuotaDraft(tree or QuotaTree(objects), fits_topology)
    evicted = {one.workload: one for one in _evict_stopped(draft)}
    admitted: dict[str, Admission] = {}
    unknown: dict[str, tuple[QueueStop, ...]] = {}
    at_rest = True
    for _, waiting in sorted(waiting_by_root(draft).items(), key=lambda item: item[0] or ()):
        cycles = QuotaCycles(draft, waiting)
        preempted: dict[str, Admission] = {}
        for turn in turns_of(cycles):
            if not turn.granted:
                continue
            key, admission = turn.bid.need.workload.key, turn.bid.granted()
            for victim in admission.victims:
                # One that the model itself had admitted loses nothing that it has now.
                if admitted.pop(victim.workload, None) is None:
                    evicted[victim.workload] = QuotaEviction(victim.workload, victim.reason, key)
            earlier = preempted.pop(key).victims if key in preempted else ()
            if victims := earlier + admission.victims:
                admission = structs.replace(admission, outcome="preempts", victims=victims)
            (preempted if turn.bid.victims else admitted)[key] = admission
        unknown |= cycles.unknown
        at_rest = at_rest and not cycles.moved
    return Settlement(
        objects=structs.replace(objects, workloads={**objects.workloads, **draft.changed}),
        admitted=admitted,
        evicted=tuple(evicted.values()),
        unknown=dict(sorted(unknown.items())),
        at_rest=at_rest,
    )


def turns_of(cycles: QuotaCycles) -> Iterator[HeadTurn]:
    """The turns of all cycles, until they rest or go in a circle."""
    evictions: Counter[str] = Counter()
    circling = False
    while cycles.moved and not circling:
        for turn in cycles.run():
            yield turn
            for holder, _ in turn.bid.victims if turn.granted else ():
                evictions[holder.key] += 1
                circling = circling or evictions[holder.key] > MOST_EVICTIONS


def waiting_by_root(draft: QuotaDraft) -> dict[QuotaNode | None, list[KueueWorkload]]:
    """The Workloads without quota, by the root of their queue's tree; None for those that reach no queue."""
    roots = {name: draft.tree.path(one.node)[-1] for name, one in draft.objects.cluster_queues.items()}
    waiting: dict[QuotaNode | None, list[KueueWorkload]] = {}
    for workload in {**draft.objects.workloads, **draft.changed}.values():
        if workload.reservation is None and not workload.finished:
            queue = queue_of(draft.objects, workload)
            waiting.setdefault(roots[queue.name] if queue else None, []).append(workload)
    return waiting


def _evict_stopped(draft: QuotaDraft) -> Iterable[QuotaEviction]:
    """Take back the quota that Kueue's controllers take back. Those evicted before are not reported again."""
    for key, workload in sorted(draft.objects.workloads.items()):
        reason = eviction_due(draft.objects, workload)
        if reason or (workload.evicted and not workload.finished):
            draft.release(workload)
        if reason and not workload.evicted:
            yield QuotaEviction(key, reason)
