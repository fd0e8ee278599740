"""What may give a Workload its quota, the smallest change first. The runner tests each."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.taint_meanings import may_be_tolerated
from ganger.domain.quota.answers import FlavorGrade, Grade, Protected, ResourceGrade
from ganger.domain.quota.enough_quota import enough_quota, lacking_quota
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair, QuotaNode, total_request
from ganger.domain.quota.tree import QuotaTree
from ganger.live.read_kinds.kueue import RESOURCE_FLAVOR
from ganger.live.read_kinds.objects import object_of
from ganger.queries.why.case.kueue.queued_workload import QueuedWorkload
from ganger.queries.why.checks.queue.kueue import changes

_MOST_FLAVORS: Final = 4


def shortages(grade: FlavorGrade) -> list[ResourceGrade]:
    return [each for each in grade.resources if each.request > each.free]


def quota_remedies(
    queued: QueuedWorkload, queue: ClusterQueue, rules: Sequence[Protected]
) -> Iterator[Remedy]:
    failed = queued.failed_grades
    short = [each for grade in failed if (each := shortages(grade))]
    if ends := [jobs for one in short if (jobs := _must_end(queued, queue, one))]:
        yield changes.waiting_for(queued, min(ends, key=len))
    yield from _other_flavor(queued, queue, failed)
    for one in short:
        yield from _raised(queued, queue, one)
    yield from (changes.policy(queue.name, *each) for each in dict.fromkeys(_policies(queued, queue, rules)))
    yield from changes.other_queues(queued)
    if any(each.rule == "priority" for each in rules):
        higher = (each for each in queued.priority_classes if each[1] > queued.workload.priority)
        if enough := next((each for each in higher if queued.would_pass(priority=each[1])), None):
            yield changes.with_priority_class(queued, *enough)
    yield from _fewer_pods(queued, short)


def _must_end(
    queued: QueuedWorkload, queue: ClusterQueue, short: Sequence[ResourceGrade]
) -> list[KueueWorkload]:
    """The first holders whose end frees enough; none if it is too large anyway."""
    if any(each.request > each.most for each in short):
        return []
    tree, gone = queued.tree, list[KueueWorkload]()
    for each in short:
        for holder in queued.holders(each):
            if tree.free(queue.node, each.pair) >= each.request:
                break
            tree.remove(holder)
            gone.append(holder)
    for holder in gone:
        tree.add(holder)
    return gone


def _raised(queued: QueuedWorkload, queue: ClusterQueue, short: Sequence[ResourceGrade]) -> Iterator[Remedy]:
    """Raise the borrowingLimit that binds, or else the quota of its queue."""
    tree, lacking = queued.tree, dict[Pair, int]()
    limits: dict[QuotaNode, dict[Pair, int]] = defaultdict(dict)
    for each in short:
        limit = tree.limit(queue.node, each.pair)
        lacking[each.pair] = lacking_quota(tree, queue, each.pair, _request_of_job(queued, queue, each))
        if limit.field == "borrowingLimit":
            limits[limit.node][each.pair] = lacking[each.pair]
    for node, more in limits.items():
        if more == lacking:
            yield changes.raising(queued, node, "borrowingLimit", more)
    if lacking.keys() <= queue.quotas.keys():
        yield changes.raising(queued, queue.node, "nominalQuota", lacking)


def raises_for_backlog(queued: QueuedWorkload, spend: Callable[[], None]) -> Iterator[list[Remedy]]:
    """For each flavor that the job could get: the raises that admit it, although other jobs wait too."""
    if (queue := queued.queue) is None or queued.admission.stops:
        return
    grades = [each for each in queued.failed_grades or queued.admission.grades if each.out is None]
    tree, own = QuotaTree(queued.with_own), [queued.workload, *queued.siblings]
    for flavor in list(dict.fromkeys(each.flavor for each in grades))[:_MOST_FLAVORS]:
        if (more := enough_quota(tree, queue, own, [flavor], spend)) is not None:
            yield [changes.raising(queued, queue.node, "nominalQuota", more)] if more else []


def _request_of_job(queued: QueuedWorkload, queue: ClusterQueue, short: ResourceGrade) -> int:
    """With the Workloads of the same job, and with the later pod sets if they can get no other flavor."""
    resource, own = short.pair.resource, short.request
    if [pair for pair in queue.quotas if pair.resource == resource] == [short.pair]:
        fixed = (each for each in queued.workload.pod_sets if each.min_count is None)
        own = max(own, total_request(fixed, resource))
    return own * (1 + len(queued.siblings))


def above_threshold(queued: QueuedWorkload, queue: ClusterQueue, kept: Protected) -> list[KueueWorkload]:
    """Those of `kept` that only `maxPriorityThreshold` protects, the highest priority first."""
    threshold = queue.max_priority_threshold
    if kept.rule != "mustBorrow" or threshold is None or queue.borrow_within_cohort == "Never":
        return []
    holders = (queued.objects.workloads[key] for key in kept.workloads)
    above = (each for each in holders if threshold < each.priority < queued.workload.priority)
    return sorted(above, key=lambda each: -each.priority)


def _policies(
    queued: QueuedWorkload, queue: ClusterQueue, rules: Sequence[Protected]
) -> Iterator[tuple[str, str | int]]:
    for kept in rules:
        lower = any(
            queued.objects.workloads[key].priority < queued.workload.priority for key in kept.workloads
        )
        if kept.rule == "withinClusterQueue" and lower:
            yield "preemption.withinClusterQueue", "LowerPriority"
        elif kept.rule in ("reclaimWithinCohort", "priority") and kept.cluster_queue != queue.name:
            if (wider := "LowerPriority" if lower else "Any") != queue.reclaim_within_cohort:
                yield "preemption.reclaimWithinCohort", wider
        elif above := above_threshold(queued, queue, kept):
            yield "preemption.borrowWithinCohort.maxPriorityThreshold", above[0].priority
        elif kept.rule == "mustBorrow" and lower and queue.reclaim_within_cohort != "Never":
            yield "preemption.borrowWithinCohort.policy", "LowerPriority"


def _other_flavor(
    queued: QueuedWorkload, queue: ClusterQueue, failed: Sequence[FlavorGrade]
) -> Iterator[Remedy]:
    """Changes by which Kueue would choose another flavor."""
    if any(each.grade is Grade.FITS for each in failed):
        yield changes.policy(queue.name, "flavorFungibility.preference", "BorrowingOverPreemption")
    for each in failed:
        if (taint := each.taint) is not None and may_be_tolerated(taint):
            spec = (object_of(queued.case.state, RESOURCE_FLAVOR, each.flavor) or {}).get("spec") or {}
            tolerations = [*(spec.get("tolerations") or ()), {"key": taint.key, "operator": "Exists"}]
            phrase = (f"add a toleration for {taint.key} to ResourceFlavor {each.flavor}",)
            yield changes.setting(
                "tolerate", phrase, RESOURCE_FLAVOR, each.flavor, (("spec", "tolerations"), tolerations)
            )
    earlier = [each for each in queued.admission.grades if each.chosen and each not in failed]
    for taken in earlier[:1] if len(failed) > 1 else ():
        groups = changes.resource_groups(queued, queue.node)
        for group in groups:
            group["flavors"].sort(key=lambda flavor, last=taken.flavor: flavor["name"] == last)
        phrase = (f"list flavor {taken.flavor} last in ClusterQueue {queue.name}",)
        yield changes.regrouped("reorderFlavors", phrase, queue.node, groups)


def _fewer_pods(queued: QueuedWorkload, short: Sequence[Sequence[ResourceGrade]]) -> Iterator[Remedy]:
    from ganger.queries.why.case.job_size import fewer_pods

    if queued.top is None or len(sets := queued.workload.pod_sets) != 1 or not short:
        return
    count = sets[0].count
    most = max(min(count * each.free // each.request for each in one) for one in short)
    if (remedy := fewer_pods(queued.case, by=count - most)) is not None:
        yield remedy
