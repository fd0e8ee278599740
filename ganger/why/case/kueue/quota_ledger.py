"""The ledger of a wait in Kueue: which jobs had the quota that a Workload needs, from when and until when.

Kueue counts quota by flavor. So a job is in the ledger only with its part of the scarcest resource, in a
flavor that the waiting Workload can use. `why` and the story both read this ledger.
"""

from collections.abc import Container, Iterator
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.arrivals import LaterArrivals
from ganger.interpreting.describing.contention import overtakes
from ganger.interpreting.quota.answers import ResourceGrade
from ganger.interpreting.quota.objects import KueueWorkload
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.interpreting.workloads.queues.kueue.reading import parse_workload
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.store.chain import StoredEvent
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.case.kueue.stored import has_finished


@dataclass
class QuotaUse:
    """An amount of one flavor's quota that another job has had.

    `begin` is the first event that shows it, or None if it was read from the State. `end` is the event that
    gave it back. `has_overtaken` means that the job came later, and got the quota during the present wait.
    """

    job: str
    flavor: str
    amount: int
    has_overtaken: bool
    begin: StoredEvent | None
    end: StoredEvent | None = None


class _Account(NamedTuple):
    """The uses of one Workload that have not ended, by flavor, and what its status said of them."""

    uses: dict[str, QuotaUse]
    status: object = None


class QuotaLedger:
    """The uses of the quota of `resource` for which a Workload waits. Read the sources in the log's order."""

    def __init__(self, queued: QueuedWorkload, resource: str) -> None:
        self.uses: list[QuotaUse] = []
        self.wait_start = _start_of_present_wait(queued)
        self._queued = queued
        self._resource = resource
        self._queues_by_flavor = _queues_by_flavor(queued, resource)
        self._queues = {name for names in self._queues_by_flavor.values() for name in names}
        self._own_job = queued.job_of(queued.workload.key).subject
        case = queued.case
        self._created = queued.workload.created_us or case.now
        self._later = LaterArrivals(case.cluster, case.state, self._created, self._own_job)
        self._preemption = queued.condition("Preempted").get("message", "")
        self._accounts: dict[str, _Account] = {}
        self._finished_overtakers: list[str] = []

    def read_state(self) -> None:
        """Enter the Workloads of the State. A finished Workload still shows when it was admitted."""
        stored = self._queued.case.state.read_objects.get(KUEUE_WORKLOAD.name, {})
        for key, workload in self._queued.objects.workloads.items():
            if not self._amounts_of(workload):
                continue
            if not workload.finished:
                self._enter(workload, stored[key].manifest, None)
                continue
            job = _job_of(key, stored[key].manifest)
            if self._has_overtaken(workload, job, stored[key].revision):
                self._finished_overtakers.append(job)

    def read_log(self, after: int, until: int) -> None:
        """Enter the changes of Workloads between two positions."""
        log = self._queued.case.cluster.log
        kind = f'"kind":"{KUEUE_WORKLOAD.name}"'.encode()
        types = (ev.ObjectObserved.__name__, ev.ObjectGone.__name__)
        events = (each for name in types for each in log.events_of_type(name, after=after, until=until))
        for event in sorted(each for each in events if kind in each.line):
            match EVENT_READER.decode_event(event.type, event.line).payload:
                case ev.ObjectObserved(kind=KUEUE_WORKLOAD.name, key=key, object=body):
                    self._read_version(key, bytes(body), event)
                case ev.ObjectGone(kind=KUEUE_WORKLOAD.name, key=key):
                    self._close(key, event)
                case _:
                    pass

    def overtakers(self, preemptors: Container[str]) -> list[str]:
        """Return the jobs that came later to the same queue, and got the quota during the present wait."""
        jobs = [*(each.job for each in self.uses if each.has_overtaken), *self._finished_overtakers]
        return [job for job in dict.fromkeys(jobs) if job not in preemptors and job != self._own_job]

    def _read_version(self, key: str, body: bytes, event: StoredEvent) -> None:
        manifest = msgspec.json.decode(body)
        admission = (manifest.get("status") or {}).get("admission") or {}
        if admission.get("clusterQueue") not in self._queues or has_finished(manifest):
            self._close(key, event)
            return
        is_known = key in self._accounts and self._accounts[key].status == _quota_status(manifest)
        if not is_known and (workload := parse_workload(key, body)) is not None:
            self._enter(workload, manifest, event)

    def _enter(self, workload: KueueWorkload, manifest: dict[str, Any], event: StoredEvent | None) -> None:
        job = _job_of(workload.key, manifest)
        if job == self._own_job or workload.key == self._queued.workload.key:
            return
        earlier = self._close(workload.key, event)
        position = self._queued.case.state.position if event is None else event.position
        uses = {}
        for flavor, amount in self._amounts_of(workload).items():
            use = earlier.get(flavor)
            if use is None or use.amount < amount:
                use = QuotaUse(job, flavor, amount, self._has_overtaken(workload, job, position), event)
                self.uses.append(use)
            elif use.amount > amount:  # Pods that have succeeded give their part back
                self.uses.append(replace(use, amount=use.amount - amount))
                use.amount = amount
            use.end = None
            uses[flavor] = use
        self._accounts[workload.key] = _Account(uses, _quota_status(manifest))

    def _close(self, key: str, event: StoredEvent | None) -> dict[str, QuotaUse]:
        """End the uses of a Workload, and return them."""
        uses = self._accounts.pop(key, _Account({})).uses
        for use in uses.values():
            use.end = event
        return uses

    def _amounts_of(self, workload: KueueWorkload) -> dict[str, int]:
        """Return by flavor what `workload` has of the quota. If it has finished, the amounts can be 0."""
        reservation = workload.reservation
        if reservation is None:
            return {}
        return {
            flavor: amount
            for (flavor, resource), amount in reservation.usage.items()
            if resource == self._resource and (amount or workload.finished)
            if reservation.cluster_queue in self._queues_by_flavor.get(flavor, ())
        }

    def _has_overtaken(self, other: KueueWorkload, job: str, position: int) -> bool:
        own = self._queued.workload
        reservation = other.reservation
        if reservation is None or reservation.cluster_queue != self._queued.admission.cluster_queue:
            return False
        is_preemptor = bool(other.uid) and other.uid in self._preemption
        if is_preemptor or max(reservation.since_us, other.created_us) < self.wait_start:
            return False
        is_younger = overtakes(
            other.created_us, other.priority, since=self._created, own_priority=own.priority
        )
        return is_younger and self._later.includes_owner(job, position)


def flavors_at_admission(queued: QueuedWorkload, after: int) -> set[str]:
    """Return the flavors that the Workload has in its next version after a position; none if it waits on."""
    key = queued.workload.key
    for event in queued.case.cluster.log.history(f"{KUEUE_WORKLOAD.kind.name}/{key}", after=after):
        seen = EVENT_READER.decode_event(event.type, event.line).payload
        if isinstance(seen, ev.ObjectObserved) and seen.kind == KUEUE_WORKLOAD.name:
            workload = parse_workload(key, bytes(seen.object))
            if workload is None or workload.reservation is None:
                break
            return {pair.flavor for pair in workload.reservation.usage}
    return set()


def _start_of_present_wait(queued: QueuedWorkload) -> int:
    """Return when the Workload was created, or when it was last evicted and came back to its queue."""
    conditions = (queued.condition(name) for name in ("Evicted", "Requeued"))
    stamps = (each.get("lastTransitionTime") for each in conditions if each.get("status") == "True")
    return max([queued.workload.created_us, *map(parse_rfc3339, filter(None, stamps))])


def _queues_by_flavor(queued: QueuedWorkload, resource: str) -> dict[str, set[str]]:
    """Return the flavors that the Workload can use, each with the ClusterQueues that share its quota."""
    usable = queued.usable_flavors(queued.workload)
    queues: dict[str, set[str]] = {}
    for grade in queued.admission.grades:
        if grade.out is not None or (usable and grade.flavor not in usable):
            continue
        for need in grade.resources:
            if need.pair.resource == resource:
                queues.setdefault(grade.flavor, set()).update(_queues_that_share(queued, need))
    return queues


def _queues_that_share(queued: QueuedWorkload, need: ResourceGrade) -> Iterator[str]:
    """Yield the queues below the limit that the Workload meets, except those that neither lend nor borrow."""
    own = queued.queue
    assert own is not None
    tree = queued.quota_tree
    top = queued.queues.cohort_root_of(own)
    if need.limit is not None and need.request > need.free:
        top = need.limit.node
    for node in tree.queues_under(top):
        quota = queued.objects.cluster_queues[node.name].quotas.get(need.pair)
        lends = quota is None or quota.lending_limit != 0
        if node == own.node or lends or tree.borrowed(node, need.pair):
            yield node.name


def _quota_status(manifest: dict[str, Any]) -> object:
    """Return the fields on which a Workload's use of quota depends. Most versions change none of them."""
    status = manifest["status"]
    return status["admission"], status.get("reclaimablePods")


def _job_of(key: str, manifest: dict[str, Any]) -> str:
    return owning_job_of(manifest["metadata"]) or f"{KUEUE_WORKLOAD.kind.name}/{key}"
