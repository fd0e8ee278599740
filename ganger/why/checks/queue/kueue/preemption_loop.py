"""Kueue preempts jobs for a Workload, and then admits them again in its place."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.wording import by_count
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.quota.objects import KueueWorkload
from ganger.interpreting.quota.order import queue_sort_key
from ganger.interpreting.quota.stop_reasons import cluster_queue_of
from ganger.interpreting.workloads.queues.refusals import awaits_preemption
from ganger.interpreting.workloads.read_kinds.events import quote_stored_event, stored_events
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD, LOCAL_QUEUE
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.case.kueue.stored import condition_of
from ganger.why.case.warnings import is_recent_warning
from ganger.why.checks.check import Check
from ganger.why.checks.queue.kueue.remedies import set_fields_remedy

_UPGRADE: Final = "upgrade Kueue, if it is older than 0.13.6 or is 0.14.0"
"""Later releases keep a preemptor at the head of a BestEffortFIFO queue. Source: Kueue's changelog."""


class PreemptionLoopCheck(Check):
    """Kueue preempts other jobs for this job, but admits them again before it admits this job.

    The Workloads and Events of those jobs show that. A known cause is a job ahead in the same ClusterQueue
    that gets no quota, and takes the turn after each preemption. ganger cannot test the remedies, because
    its model of Kueue admits the job.
    """

    codes = (Code.QUEUE_PREEMPTION_LOOP,)
    tells_equal_jobs_apart = True

    def run(self, case: Case) -> Iterator[Finding]:
        if (queued := queued_workload(case)) is None or not (victims := returning_victims(queued)):
            return
        clauses: list[Phrase] = []
        most = max(victims, key=victims.__getitem__)
        if (times := victims[most]) > 1:
            clauses.append((queued.job_of(most), f" has been preempted {times} times for it"))
        remedies: list[Remedy] = []
        if ahead := _unadmittable_workloads_ahead(queued):
            jobs = queued.describe_first_jobs([each.key for each in ahead])
            clauses.append(
                ("after each preemption, the turn goes to ", *jobs, ", for which there is no quota")
            )
            remedies += _remedies_for_jobs_ahead(queued, ahead)
        names, those = queued.describe_first_jobs(list(victims)), by_count(len(victims), "that job", "them")
        yield Finding(
            code=Code.QUEUE_PREEMPTION_LOOP,
            status=Effect.BLOCKS,
            summary=("Kueue preempts ", *names, f" for it, but then admits {those} again"),
            clauses=tuple(clauses),
            said=queued.kueue_message,
            remedies=(*remedies, *_hold_remedies(queued, victims)),
            is_unmodelled=True,
        )


def returning_victims(queued: QueuedWorkload) -> dict[str, int]:
    """Return the keys of the Workloads that came back after Kueue had preempted them for this waiting job.

    Each has the number of those preemptions that its Events show, which is 0 without Events.
    """
    said, gets_quota = queued.kueue_message, queued.admission.outcome in ("admitted", "preempts")
    if said is None or not awaits_preemption(said.message) or not gets_quota:
        return {}
    sign = f"(UID: {queued.workload.uid}"
    # If the job has had quota, a victim may have come back after the job's own eviction.
    is_first_wait = not queued.condition("Evicted")
    needed = {each.workload for each in queued.admission.victims}
    victims = {}
    for key, other in sorted(queued.objects.workloads.items()):
        preempted = condition_of(find_manifest(queued.case.state, KUEUE_WORKLOAD, key), "Preempted")
        if other.finished or sign not in preempted.get("message", ""):
            continue
        # An Event can repeat within one preemption. But a readmission changes the victim's condition, too.
        changed = parse_time_or(preempted.get("lastTransitionTime"), 0)
        began = range(0 if is_first_wait else said.since, changed)
        times = _count_recent_preemptions(queued, other, sign, began)
        is_back = is_first_wait and key in needed and queued.kueue_contradicts_model
        if times > 1 or (is_back and preempted.get("status") == "False"):
            victims[key] = times
    return victims


def _count_recent_preemptions(queued: QueuedWorkload, victim: KueueWorkload, sign: str, began: range) -> int:
    """Return the count of the victim's Event with `sign`, if its first time is in `began`, and it repeats."""
    counts = [0]
    for stored in stored_events(queued.case.state, victim.namespace, victim.uid):
        said = quote_stored_event(stored)
        if sign in said.message and said.since in began and is_recent_warning(queued.case, said):
            counts.append(stored.get("count", 1))
    return max(counts)


def _unadmittable_workloads_ahead(queued: QueuedWorkload) -> list[KueueWorkload]:
    """Return the Workloads that Kueue tries before this one in its ClusterQueue, and that lack quota."""
    own = queue_sort_key(queued.workload)
    waiting = (each for each in queued.objects.workloads.values() if not (each.reservation or each.finished))
    ahead = sorted((each for each in waiting if queue_sort_key(each) < own), key=queue_sort_key)
    in_queue = (each for each in ahead if cluster_queue_of(queued.objects, each) == queued.queue)
    return [each for each in in_queue if queued.for_other_workload(each).lacks_quota]


def _remedies_for_jobs_ahead(queued: QueuedWorkload, ahead: Sequence[KueueWorkload]) -> Iterator[Remedy]:
    if all(queued.usable_flavors(each) == set() for each in ahead):
        jobs = queued.describe_first_jobs([each.key for each in ahead])
        yield Remedy(
            kind=Fix.DELETE_OBJECT,
            phrase=("delete ", *jobs, ", for which the queue's whole quota is too small"),
            subjects=tuple(queued.job_of(each.key).subject for each in ahead),
            stops_no_work=True,
        )
    yield Remedy(kind=Fix.CONFIGURE, phrase=(_UPGRADE,))


def _hold_remedies(queued: QueuedWorkload, victims: Iterable[str]) -> Iterator[Remedy]:
    """Yield a remedy that holds the victims' LocalQueue, if they share one and this job is not in it."""
    queue, *others = {_local_queue_of(queued.objects.workloads[key]) for key in victims}
    if not others and queue != _local_queue_of(queued.workload):
        phrase = ("set stopPolicy of ", queue, " to Hold, until this job is admitted")
        field = ("spec", "stopPolicy"), "Hold"
        hold = set_fields_remedy(Fix.CHANGE_QUEUE_POLICY, phrase, LOCAL_QUEUE, queue.key, field)
        yield replace(hold, edits=())  # a test would prove nothing, since a copy admits the job anyway


def _local_queue_of(workload: KueueWorkload) -> Ref:
    return Ref(LOCAL_QUEUE.kind.name, workload.namespace, workload.queue)
