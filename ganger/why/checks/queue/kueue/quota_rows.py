"""Counts the quota that a Workload lacks in each flavor, and finds the jobs whose end would give it."""

from collections.abc import Iterator, Sequence

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.interpreting.findings.quota_shortage import (
    QuotaHolder,
    QuotaRow,
    QuotaShortage,
    SharedLimit,
    deciding_rows,
)
from ganger.interpreting.findings.shortage import Horizon
from ganger.interpreting.quota.answers import BindingLimit, ResourceGrade
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    FlavorResource,
    KueueWorkload,
    QuotaNode,
    total_request,
)
from ganger.interpreting.quota.tree import QuotaTree
from ganger.text.ages import for_duration_suffix
from ganger.why.case.kueue.dead_workloads import dead_workloads
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.checks.queue.kueue.more_quota import lacking_resources, request_of_workload


def kueue_quota_shortage(queued: QueuedWorkload, queue: ClusterQueue) -> QuotaShortage | None:
    """Return the rows of the flavors that the Pods may use, the most hopeful first; None without any."""
    flavors = []
    for grade in queued.failed_flavor_attempts:
        lacking = sorted(lacking_resources(grade), key=lambda each: gpus_first_key(each.pair.resource))
        if lacking:
            flavors.append(deciding_rows(_make_row(queued, queue, each) for each in lacking))
    if not flavors:
        return None
    best, *others = sorted(flavors, key=lambda rows: _distance_from_admission(rows[0]))
    return QuotaShortage(rows=(*best, *(rows[0] for rows in others)))


def _distance_from_admission(row: QuotaRow) -> tuple[bool, tuple[int, str], int]:
    horizon = Horizon.IF_EMPTY if row.exceeds_whole_quota else Horizon.NOW
    return row.exceeds_whole_quota, gpus_first_key(row.resource), row.needed - row.room[horizon]


def _make_row(queued: QueuedWorkload, queue: ClusterQueue, short: ResourceGrade) -> QuotaRow:
    pair = short.pair
    tree = queued.quota_tree
    pod_sets = queued.workload.pod_sets
    request = request_of_workload(queued, queue, short)
    optional = sum(
        (pods.count - pods.min_count) * pods.requests.get(pair.resource, 0)
        for pods in pod_sets
        if pods.min_count
    )
    whole = total_request(pod_sets, pair.resource)
    is_minimum = optional > 0 and request == whole and request - optional > short.free
    needed = request - optional if is_minimum else request
    replaced = queued.objects.workloads.get(queued.workload.replaces or "")
    own = replaced.reservation.usage.get(pair, 0) if replaced and replaced.reservation else 0
    is_too_large = needed + own > short.most

    def find_limit_and_holders(_: object) -> tuple[SharedLimit | None, dict[Ref, QuotaHolder]]:
        limit = tree.tightest_limit(queue.node, pair, idle=is_too_large)
        return _shared_limit(tree, queue, pair, limit), _find_holders(queued, queue, pair, limit.node)

    alike = (
        _make_row,
        queue.name,
        pair,
        is_too_large,
        queued.own_reserved_workloads,
        queued.is_detailed,
    )
    shared, holders = queued.case.cached_for_all_jobs(find_limit_and_holders, alike)
    return QuotaRow(
        owner=(f"ClusterQueue {queue.name}",),
        flavor=pair.flavor if len(queued.failed_flavor_attempts) > 1 else "",
        resource=pair.resource,
        counted_as=pair.resource,
        needed=needed,
        is_minimum=is_minimum,
        needed_elsewhere=max(whole - request, 0),
        room={Horizon.NOW: short.free, Horizon.IF_EMPTY: short.most - own},
        own=own,
        limit=tree.nominal_quota(queue.node, pair),
        used=tree.used(queue.node, pair),
        rule=("the queue's nominalQuota",),
        shared=shared,
        holders=holders,
    )


def _shared_limit(
    tree: QuotaTree, queue: ClusterQueue, pair: FlavorResource, limit: BindingLimit
) -> SharedLimit | None:
    if tree.parent(queue.node) is None:
        return None
    others = [each for each in tree.queues_under(limit.node) if each != queue.node]
    kept = [(each.name, amount) for each in others if (amount := tree.unlendable_quota(each, pair))]
    borrowed = [(each.name, amount) for each in others if (amount := tree.borrowed(each, pair))]
    return SharedLimit(
        owner=f"{limit.node.kind} {limit.node.name}",
        is_borrowing_limit=limit.field == "borrowingLimit",
        amount=limit.amount,
        used=tree.used(limit.node, pair),
        kept=tuple(kept),
        borrowed=tuple(sorted(borrowed, key=lambda loan: -loan[1])),
    )


def _find_holders(
    queued: QueuedWorkload, queue: ClusterQueue, pair: FlavorResource, limit: QuotaNode
) -> dict[Ref, QuotaHolder]:
    """Return the holders by amount: first those in the job's queue or in a queue that borrows."""
    tree = queued.quota_tree
    by_job: dict[Ref, list[KueueWorkload]] = {}  # a Deployment has a Workload for each Pod
    within_own_quota = set()
    for other in _queues_sharing_quota(tree, queue, pair, limit):
        for workload in tree.workloads_with_quota(other, pair):
            if workload.key in queued.own_reserved_workloads:
                continue
            job = queued.job_of(workload.key)
            by_job.setdefault(job, []).append(workload)
            if other != queue.node and not tree.borrowed(other, pair):
                within_own_quota.add(job)
    holders = {job: _make_holder(queued, workloads, pair) for job, workloads in by_job.items()}
    order = sorted(holders, key=lambda job: (job in within_own_quota, -holders[job].amount))
    return {job: holders[job] for job in order}


def _queues_sharing_quota(
    tree: QuotaTree, queue: ClusterQueue, pair: FlavorResource, limit: QuotaNode
) -> Iterator[QuotaNode]:
    """Yield the queues below `limit`, except those that use only what a lendingLimit keeps from `queue`."""
    own_path = tree.path_to_root(queue.node)
    for other in tree.queues_under(limit):
        branch = (node for node in tree.path_to_root(other) if node not in own_path)
        if all(tree.used(node, pair) > tree.unlendable_quota(node, pair) for node in branch):
            yield other


def _make_holder(
    queued: QueuedWorkload, workloads: Sequence[KueueWorkload], pair: FlavorResource
) -> QuotaHolder:
    reservations = [each.reservation for each in workloads if each.reservation]
    return QuotaHolder(
        amount=sum(each.usage[pair] for each in reservations),
        age=for_duration_suffix(reservations[0].since_us, queued.case.now),
        remark=_describe_idle_workload(queued, workloads[0]),
    )


def _describe_idle_workload(queued: QueuedWorkload, workload: KueueWorkload) -> str:
    if dead := dead_workloads(queued.case).get(workload.key):
        return "evicted" if dead.is_evicted else "failed"
    if workload.evicted:
        return "being evicted"
    if pending := [name for name, state in workload.checks.items() if state != "Ready"]:
        return f"waits for AdmissionCheck {pending[0]}"
    if not queued.is_detailed:
        return ""  # only a detailed answer reads the Pods of other jobs
    phases = {pod.phase for pod in queued.queues.pods_of(workload.key) if not pod.terminal}
    return "but none of its Pods runs" if phases and "Running" not in phases else ""
