"""A Workload waits because of another one that waits: the head of a StrictFIFO queue."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Phrase
from ganger.queries.stages.case import Case
from ganger.queries.stages.check import Check
from ganger.queries.stages.queue.kueue.changes import other_queues, policy
from ganger.queries.stages.queue.kueue.lookup import ticket_of

_NAMED = 3


class QueueTurnCheck(Check):
    codes = ("queue.behindAnother", "queue.borrowingBlocked")

    def run(self, case: Case) -> Iterator[Finding]:
        if (ticket := ticket_of(case)) is None or ticket.queue is None or ticket.admission.outcome != "waits":
            return
        if (ahead := ticket.admission.ahead) is not None:
            name = ticket.queue.name
            clauses: list[Phrase] = [
                (ticket.job_of(ahead), f" is ahead of it in ClusterQueue {name}"),
                ("the queueingStrategy is StrictFIFO, so no job passes one that waits",),
            ]
            remedies = [policy(name, "queueingStrategy", "BestEffortFIFO"), *other_queues(ticket)]
            yield ticket.finding("behindAnother", clauses, remedies, held_by_others=True)
        for key in ticket.admission.blocked_by[:_NAMED]:
            head = ticket.objects.workloads[key]
            name = ticket.objects.local_queues[f"{head.namespace}/{head.queue}"].cluster_queue
            if ticket.objects.cluster_queues[name].queueing_strategy != "StrictFIFO":
                first = (ticket.job_of(key), f" of ClusterQueue {name} comes first, and takes the quota")
                yield ticket.finding("behindAnother", [first], other_queues(ticket), held_by_others=True)
                continue
            clauses = [
                ("the quota that it needs is idle, but is kept for ", ticket.job_of(key)),
                (f"that waits at the head of ClusterQueue {name}, which is StrictFIFO",),
            ]
            remedies = [
                policy(name, "queueingStrategy", "BestEffortFIFO"),
                policy(name, "preemption.reclaimWithinCohort", "Any"),
            ]
            yield ticket.finding("borrowingBlocked", clauses, remedies, held_by_others=True)


CHECK = QueueTurnCheck()
