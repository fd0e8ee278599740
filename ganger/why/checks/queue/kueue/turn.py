"""A Workload waits for its turn: behind another Workload, or for admission checks, victims or Kueue."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, join_first_few, name_of_queue
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.why.case.case import Case
from ganger.why.case.kueue.dead_workloads import dead_workloads
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.case.kueue.retries import was_rejected_by_check
from ganger.why.checks.awaited.stalled_jobs import deletion_of_all, describe_dead_workload
from ganger.why.checks.check import Check
from ganger.why.checks.queue.kueue.finding import kueue_finding
from ganger.why.checks.queue.kueue.preemption_loop import returning_victims
from ganger.why.checks.queue.kueue.remedies import queue_policy_remedy, switch_queue_remedies

_MAX_NAMED_BLOCKERS = 3


class BehindOtherWorkloadCheck(Check):
    """A Workload waits because of another one that waits: the head of a StrictFIFO queue.

    - `queue.behindAnother`: Another job is ahead in the queue. Under `StrictFIFO`, even a job that can never
      start blocks the jobs behind it.
    - `queue.borrowingBlocked`: Kueue keeps idle quota for the head of a `StrictFIFO` queue in the same
      cohort. Give that queue `BestEffortFIFO`, or `reclaimWithinCohort: Any`.
    """

    codes = (Code.QUEUE_BEHIND_ANOTHER, Code.QUEUE_BORROWING_BLOCKED)

    def run(self, case: Case) -> Iterator[Finding]:
        if (
            (queued := queued_workload(case)) is None
            or queued.queue is None
            or queued.admission.outcome != "waits"
        ):
            return
        if (ahead := queued.admission.ahead) is not None:
            name = queued.queue.name
            summary: Phrase = (
                queued.job_of(ahead),
                f" is ahead of it in ClusterQueue {name}, which is StrictFIFO",
            )
            clauses: list[Phrase] = [("no job may overtake a waiting job in such a queue",)]
            remedies = [
                queue_policy_remedy(name, "queueingStrategy", "BestEffortFIFO"),
                *switch_queue_remedies(queued),
            ]
            yield kueue_finding(queued, Code.QUEUE_BEHIND_ANOTHER, summary, clauses, remedies)
        for key in queued.admission.blocked_by[:_MAX_NAMED_BLOCKERS]:
            head = queued.objects.workloads[key]
            name = queued.objects.local_queues[f"{head.namespace}/{head.queue}"].cluster_queue
            theirs = name_of_queue("ClusterQueue", name)
            if queued.objects.cluster_queues[name].queueing_strategy != "StrictFIFO":
                first = (
                    queued.job_of(key),
                    " of ClusterQueue ",
                    theirs,
                    " is ahead of it and takes the quota",
                )
                yield kueue_finding(
                    queued, Code.QUEUE_BEHIND_ANOTHER, first, remedies=switch_queue_remedies(queued)
                )
                continue
            summary = ("the idle quota that it needs is reserved for ", queued.job_of(key))
            clauses = [("that job is waiting at the head of ClusterQueue ", theirs, ", which is StrictFIFO")]
            remedies = [
                queue_policy_remedy(name, "queueingStrategy", "BestEffortFIFO"),
                queue_policy_remedy(name, "preemption.reclaimWithinCohort", "Any"),
            ]
            yield kueue_finding(queued, Code.QUEUE_BORROWING_BLOCKED, summary, clauses, remedies)


class OverdueEvictionCheck(Check):
    """Kueue evicted a Workload more than five minutes ago and none of its Pods runs, but it keeps its quota.

    Kueue does not queue that job again, and a job that preempts it waits in vain.
    See docs/reference/quota.md#a-job-that-keeps-quota-without-running.
    """

    codes = ("queue.evictionOverdue",)
    tells_equal_jobs_apart = True

    def run(self, case: Case) -> Iterator[Finding]:
        if (queued := queued_workload(case)) is None or (key := _awaited_overdue_eviction(queued)) is None:
            return
        dead = dead_workloads(case)[key]
        stalled = describe_dead_workload(case.for_other_job(queued.job_of(key)), dead)
        summary: Phrase = ("it needs the quota that Kueue has not released after evicting ", stalled.job)
        clauses = [stalled.clause]
        if key == queued.workload.key:
            summary = ("Kueue has not put its evicted Workload back into the queue",)
            clauses = [(dead.ref, f" keeps its quota, although {dead.reason} and no Pod is running")]
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS,
            summary=summary,
            clauses=tuple(clauses),
            said=queued.kueue_message,
            remedies=tuple(filter(None, (stalled.inquiry, deletion_of_all([stalled])))),
        )


def _awaited_overdue_eviction(queued: QueuedWorkload) -> str | None:
    """Return the key of the job's own Workload or of a victim, if its eviction is overdue."""
    keys = (queued.workload.key, *(each.workload for each in queued.admission.victims))
    return next((key for key in keys if key in queued.objects.overdue_evictions), None)


class HasQuotaNotAdmittedCheck(Check):
    """Finds a job that has enough quota, but waits for admission checks, a preemption or Kueue's retry.

    - `queue.hasQuota`: ganger expects Kueue to admit the job in its next cycle.
    - `queue.preempts`: The job gets its quota once the named jobs are preempted.
    """

    codes = (Code.QUEUE_ADMISSION_CHECK, Code.QUEUE_PREEMPTS, Code.QUEUE_HAS_QUOTA)

    def run(self, case: Case) -> Iterator[Finding]:
        if (queued := queued_workload(case)) is None or was_rejected_by_check(case):
            return
        if queued.is_refused_for_limit_range:
            return  # the check of LimitRanges names the bound
        if returning_victims(queued):
            return  # PreemptionLoopCheck says why its preemption leads nowhere
        if queued.has_reservation:
            pending = {name: state for name, state in queued.workload.checks.items() if state != "Ready"}
            if pending and queued.condition("Admitted").get("status") != "True":
                first, *others = ((f"AdmissionCheck {name} is {state}",) for name, state in pending.items())
                summary = (*first, ", and Kueue admits it only when all its checks are Ready")
                clauses = [*others, ("Kueue has already reserved its quota",)]
                yield kueue_finding(queued, Code.QUEUE_ADMISSION_CHECK, summary, clauses, status=Effect.WAITS)
        elif queued.admission.outcome in ("admitted", "preempts") and not _awaited_overdue_eviction(queued):
            yield _has_quota_finding(queued)


def _has_quota_finding(queued: QueuedWorkload) -> Finding:
    admission = queued.admission
    flavors = ", ".join(sorted({name for each in admission.flavors.values() for name in each.values()}))
    quota: Phrase = (
        f"ClusterQueue {admission.cluster_queue} has quota for it" + (f" in {flavors}" if flavors else ""),
    )
    if admission.victims:
        quota = (*quota, " once Kueue has preempted ", *join_first_few((job,) for job in queued.victim_jobs))
    clauses: list[Phrase] = []
    if (given := sum(admission.counts.values())) < (
        wanted := sum(each.count for each in queued.workload.pod_sets)
    ):
        clauses.append((f"it gets {given} of its {wanted} Pods",))
    clauses += ((f"AdmissionCheck {name} must then become Ready",) for name in admission.checks)
    code = Code.QUEUE_PREEMPTS if admission.victims else Code.QUEUE_HAS_QUOTA
    if not queued.exists_in_real_cluster:
        return kueue_finding(
            queued, code, ("Kueue would admit it",), [quota, *clauses], status=Effect.CLEARED
        )
    summary = quota if admission.victims else (*quota, ", but Kueue has not admitted it yet")
    waits = kueue_finding(queued, code, summary, clauses, status=Effect.WAITS)
    if not admission.victims and queued.awaits_retry:
        freed = ("that quota became free after Kueue wrote its message",)
        retry = Remedy(kind=Fix.WAIT_FOR_RETRY, phrase=("wait a few seconds for Kueue to retry it",))
        return replace(waits, clauses=(*clauses, freed), remedies=(retry,))
    if not queued.kueue_contradicts_model:
        return waits
    doubt = (
        "Kueue's message may be out of date, or a setting in its Configuration may explain the difference",
    )
    summary = ("ganger finds quota for it, but Kueue reports that it cannot admit it",)
    return replace(
        waits, status=Effect.UNKNOWN, summary=summary, clauses=(quota, *clauses, doubt), agrees=False
    )
