"""Examines the jobs that use the quota of Kueue which a job waits for."""

from collections.abc import Collection

from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Ref
from ganger.domain.quota.objects import ClusterQueue
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.checks.awaited.examined import MOST_EXAMINED, examined
from ganger.why.checks.awaited.standstill import examines_others
from ganger.why.checks.queue.kueue.more_quota import shortages


def with_quota_users(queued: QueuedWorkload, queue: ClusterQueue, finding: Finding) -> Finding:
    """`finding`, by which `queue` lacks quota, with the jobs that keep this quota in vain."""
    if not (examines_others(queued.case) and finding.is_used_by_others):
        return finding
    tree, flavors = queued.tree, list(filter(None, map(shortages, queued.failed_grades)))
    lacking = [each for short in flavors for each in short]
    holders = {holder.key: holder for each in lacking for holder in queued.holders(each)}
    for each in lacking:  # a queue that does not borrow can lend more once its own jobs end
        for other in tree.queues(each.limit.node) if each.limit else ():
            holders |= {holder.key: holder for holder in tree.holders(other, each.pair)}
    jobs = {
        key: queued.job_of(key) if index < MOST_EXAMINED else Ref.of(f"Workload/{key}")
        for index, key in enumerate(holders)
        if key not in (queued.workload.key, queued.workload.replaces)
    }

    def is_enough(ended: Collection[Ref]) -> bool:
        refs = set(ended)
        gone = [holders[key] for key, job in jobs.items() if job in refs]
        for holder in gone:
            tree.remove(holder)
        fits = any(
            all(tree.free(queue.node, each.pair) >= each.request for each in short) for short in flavors
        )
        for holder in gone:
            tree.add(holder)
        return fits

    return examined(queued.case, finding, list(dict.fromkeys(jobs.values())), is_enough)
