"""What may give a Workload its quota, the smallest change first. The runner tests each."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from ganger.domain.findings.finding import Remedy
from ganger.domain.quota.answers import FlavorGrade, Grade, Protected, ResourceGrade
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair, QuotaNode
from ganger.live.read_kinds.kueue import RESOURCE_FLAVOR
from ganger.live.read_kinds.objects import object_of
from ganger.queries.stages.queue.kueue import changes
from ganger.queries.stages.queue.kueue.ticket import Ticket


def shortages(grade: FlavorGrade) -> list[ResourceGrade]:
    return [each for each in grade.resources if each.request > each.free]


def quota_remedies(ticket: Ticket, queue: ClusterQueue, rules: Sequence[Protected]) -> Iterator[Remedy]:
    failed = ticket.failed_grades
    short = [each for grade in failed if (each := shortages(grade))]
    if ends := [jobs for one in short if (jobs := _must_end(ticket, queue, one))]:
        yield changes.waiting_for(ticket, min(ends, key=len))
    yield from _other_flavor(ticket, queue, failed)
    for one in short:
        yield from _raised(ticket, queue, one)
    yield from (changes.policy(queue.name, *each) for each in dict.fromkeys(_policies(ticket, queue, rules)))
    yield from changes.other_queues(ticket)
    if any(each.rule == "priority" for each in rules):
        higher = (each for each in ticket.priority_classes if each[1] > ticket.workload.priority)
        if enough := next((each for each in higher if ticket.would_pass(priority=each[1])), None):
            yield changes.with_priority_class(ticket, *enough)
    yield from _fewer_pods(ticket, short)


def _must_end(ticket: Ticket, queue: ClusterQueue, short: Sequence[ResourceGrade]) -> list[KueueWorkload]:
    """The first holders whose end frees enough; none if it is too large anyway."""
    if any(each.request > each.most for each in short):
        return []
    tree, gone = ticket.tree, list[KueueWorkload]()
    for each in short:
        for holder in ticket.holders(each):
            if tree.free(queue.node, each.pair) >= each.request:
                break
            tree.remove(holder)
            gone.append(holder)
    for holder in gone:
        tree.add(holder)
    return gone


def _raised(ticket: Ticket, queue: ClusterQueue, short: Sequence[ResourceGrade]) -> Iterator[Remedy]:
    """Raise the borrowingLimit that binds, or else the quota of its queue."""
    tree, lacking = ticket.tree, dict[Pair, int]()
    limits: dict[QuotaNode, dict[Pair, int]] = defaultdict(dict)
    for each in short:
        limit = tree.limit(queue.node, each.pair)
        borrows = limit.field == "borrowingLimit"
        beyond = tree.borrowed(limit.node, each.pair) - (limit.amount if borrows else 0)
        lacking[each.pair] = each.request - each.free + max(0, beyond)
        if borrows:
            limits[limit.node][each.pair] = lacking[each.pair]
    for node, more in limits.items():
        if more == lacking:
            yield changes.raising(ticket, node, "borrowingLimit", more)
    if lacking.keys() <= queue.quotas.keys():
        yield changes.raising(ticket, queue.node, "nominalQuota", lacking)


def _policies(ticket: Ticket, queue: ClusterQueue, rules: Sequence[Protected]) -> Iterator[tuple[str, str]]:
    for kept in rules:
        lower = any(
            ticket.objects.workloads[key].priority < ticket.workload.priority for key in kept.workloads
        )
        if kept.rule == "withinClusterQueue" and lower:
            yield "preemption.withinClusterQueue", "LowerPriority"
        elif kept.rule in ("reclaimWithinCohort", "priority") and kept.cluster_queue != queue.name:
            if (wider := "LowerPriority" if lower else "Any") != queue.reclaim_within_cohort:
                yield "preemption.reclaimWithinCohort", wider
        elif kept.rule == "mustBorrow" and lower and queue.reclaim_within_cohort != "Never":
            yield "preemption.borrowWithinCohort.policy", "LowerPriority"


def _other_flavor(ticket: Ticket, queue: ClusterQueue, failed: Sequence[FlavorGrade]) -> Iterator[Remedy]:
    """Changes by which Kueue would choose another flavor."""
    if any(each.grade is Grade.FITS for each in failed):
        yield changes.policy(queue.name, "flavorFungibility.preference", "BorrowingOverPreemption")
    for each in failed:
        if (taint := each.taint) is not None:
            spec = (object_of(ticket.case.state, RESOURCE_FLAVOR, each.flavor) or {}).get("spec") or {}
            tolerations = [*(spec.get("tolerations") or ()), {"key": taint.key, "operator": "Exists"}]
            phrase = (f"add a toleration for {taint.key} to ResourceFlavor {each.flavor}",)
            yield changes.setting(
                "tolerate", phrase, RESOURCE_FLAVOR, each.flavor, (("spec", "tolerations"), tolerations)
            )
    earlier = [each for each in ticket.admission.grades if each.chosen and each not in failed]
    for taken in earlier[:1] if len(failed) > 1 else ():
        groups = changes.resource_groups(ticket, queue.node)
        for group in groups:
            group["flavors"].sort(key=lambda flavor, last=taken.flavor: flavor["name"] == last)
        phrase = (f"list flavor {taken.flavor} last in ClusterQueue {queue.name}",)
        yield changes.regrouped("reorderFlavors", phrase, queue.node, groups)


def _fewer_pods(ticket: Ticket, short: Sequence[Sequence[ResourceGrade]]) -> Iterator[Remedy]:
    from ganger.queries.trials.job_size import fewer_pods

    if ticket.top is None or len(sets := ticket.workload.pod_sets) != 1 or not short:
        return
    count = sets[0].count
    most = max(min(count * each.free // each.request for each in one) for one in short)
    if (remedy := fewer_pods(ticket.case, by=count - most)) is not None:
        yield remedy
