"""A Workload waits because of another one that waits: the head of a StrictFIFO queue."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Phrase
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.awaited.ending_jobs import turn_comes
from ganger.why.checks.awaited.examined import behind
from ganger.why.checks.check import Check
from ganger.why.checks.queue.kueue.changes import other_queues, policy
from ganger.why.checks.queue.kueue.finding import kueue_finding

_NAMED = 3


class QueueTurnCheck(Check):
    codes = (Code.QUEUE_BEHIND_ANOTHER, Code.QUEUE_BORROWING_BLOCKED)

    def run(self, case: Case) -> Iterator[Finding]:
        if (
            (queued := queued_workload(case)) is None
            or queued.queue is None
            or queued.admission.outcome != "waits"
        ):
            return
        blocker, passes = turn_comes(queued)
        if (ahead := blocker or queued.admission.ahead) is not None:
            name = queued.queue.name
            clauses: list[Phrase] = [
                (queued.job_of(ahead), f" is ahead of it in ClusterQueue {name}"),
                ("the queueingStrategy is StrictFIFO, so no job passes one that waits",),
            ]
            remedies = [policy(name, "queueingStrategy", "BestEffortFIFO"), *other_queues(queued)]
            found = kueue_finding(
                queued, Code.QUEUE_BEHIND_ANOTHER, clauses, remedies, is_used_by_others=passes
            )
            yield behind(case, found, queued.job_of(ahead))
        for key in queued.admission.blocked_by[:_NAMED]:
            head = queued.objects.workloads[key]
            name = queued.objects.local_queues[f"{head.namespace}/{head.queue}"].cluster_queue
            if queued.objects.cluster_queues[name].queueing_strategy != "StrictFIFO":
                first = (queued.job_of(key), f" of ClusterQueue {name} comes first, and takes the quota")
                yield kueue_finding(
                    queued, Code.QUEUE_BEHIND_ANOTHER, [first], other_queues(queued), is_used_by_others=True
                )
                continue
            clauses = [
                ("the quota that it needs is idle, but is kept for ", queued.job_of(key)),
                (f"that waits at the head of ClusterQueue {name}, which is StrictFIFO",),
            ]
            remedies = [
                policy(name, "queueingStrategy", "BestEffortFIFO"),
                policy(name, "preemption.reclaimWithinCohort", "Any"),
            ]
            found = kueue_finding(
                queued, Code.QUEUE_BORROWING_BLOCKED, clauses, remedies, is_used_by_others=True
            )
            yield behind(case, found, queued.job_of(key))
