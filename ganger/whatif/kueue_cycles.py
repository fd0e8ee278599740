"""What Kueue would do in a fork, by ganger's model of it, until nothing changes any more."""

import dataclasses
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import asdict, replace

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.quota.answers import Admission, QueueStop, QuotaEviction
from ganger.interpreting.quota.cycles import run_until_settled
from ganger.interpreting.quota.objects import KueueWorkload, QuotaObjects
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.queues.kueue.job_workloads import workload_of
from ganger.interpreting.workloads.queues.kueue.reading import QUEUE_LABEL, kueue_reading
from ganger.interpreting.workloads.queues.kueue.topology import TopologyRoom
from ganger.trial.admitted_gangs import ALL_ROLES, QueueAdditions
from ganger.whatif.forking.forks import Fork
from ganger.why.case.case import NO_JOB, SCHEDULED_KINDS, Case
from ganger.why.case.kueue.dead_workloads import with_overdue_evictions
from ganger.why.doors.whatif import describe_kueue_outage
from ganger.worker.object_views import record_of


class KueueDecisions(NamedTuple):
    """Kueue's simulated admissions and evictions in a fork, by Workload key.

    `objects` is the state before the simulation, `jobs` has each Workload's owner, and `unknown` has the
    reason for each undecided Workload.
    """

    objects: QuotaObjects
    jobs: Mapping[str, Ref]
    admitted: Mapping[str, Admission]
    evicted: Mapping[str, QuotaEviction]
    unknown: Mapping[str, str]
    is_cut_off: bool

    def comparison_key(self, key: str) -> object:
        """Return a value that is equal in two forks if Kueue does the same with a Workload in both."""
        got, lost = self.admitted.get(key), self.evicted.get(key)
        granted = got and (got.cluster_queue, got.flavors, got.counts, got.victims, got.checks)
        return granted, lost, self.unknown.get(key)

    def flavor_additions_by_pod_set(self, key: str) -> dict[str, QueueAdditions]:
        """Return the node labels and tolerations that an admitted Workload's flavors add to its Pods."""
        placings = {}
        for name, chosen in self.admitted[key].flavors.items():
            flavors = [self.objects.flavors[each] for each in sorted(set(chosen.values()))]
            placings[name] = QueueAdditions(
                {label: value for each in flavors for label, value in each.node_labels.items()},
                [asdict(one) for each in flavors for one in each.tolerations],
            )
        return {ALL_ROLES: next(iter(placings.values()))} if len(placings) == 1 else placings


def case_in_fork(fork: Fork, ref: Ref) -> Case:
    return Case(fork.cluster, fork.state, fork.clock.now(), ref, forked_at=fork.branch.base.position)


def with_case_before_change(without: Fork, case: Case) -> Case:
    """Return `case` with `original` set to the job in the unchanged fork, unless it is a new Pod or group."""
    ref = case.ref
    if ref.kind in SCHEDULED_KINDS and record_of(without.state, ref.kind, ref.key) is None:
        return case
    return dataclasses.replace(case, original=case_in_fork(without, ref))


def simulate_kueue_cycles(fork: Fork, edited: Collection[Ref] = ()) -> KueueDecisions:
    """Simulate Kueue until nothing changes. Workloads are first built for edited jobs and new jobs."""
    state, reading = fork.state, kueue_reading(fork.state)
    workloads, jobs = dict(reading.objects.workloads), {}
    stops = {key: reading.extra_admission_stops(each) for key, each in workloads.items() if not each.finished}
    for ref, uid, body in _job_refs_uids_and_bodies(fork):
        if (stored := reading.owned.get(uid)) is not None and ref not in edited:
            jobs[stored.workload.key] = ref
        elif ref in edited or (QUEUE_LABEL.encode() in body and b'"ownerReferences"' not in body):
            job = case_in_fork(fork, ref).job
            is_due = ref in edited or (job.missing and not job.pods)
            if is_due and (found := workload_of(state, job)) is not None:
                key = found.workload.key
                workloads[key], jobs[key], stops[key] = found.workload, ref, found.stops
    objects = replace(reading.objects, workloads=workloads, now_us=fork.clock.now())
    objects = with_overdue_evictions(case_in_fork(fork, NO_JOB), objects)
    waiting = {key: found for key, found in stops.items() if found and workloads[key].reservation is None}
    taking_part = {key: each for key, each in workloads.items() if key not in waiting}
    settled = run_until_settled(replace(objects, workloads=taking_part), TopologyRoom(state).fits)
    unknown = {
        key: "; ".join(map(_describe_why_undecided, found))
        for key, found in {**settled.unknown, **waiting}.items()
        if all(each.cannot_tell for each in found)
    }
    if not settled.at_rest:
        unknown |= dict.fromkeys(settled.admitted, "Workloads would preempt each other for ever")
    if outage := describe_kueue_outage(case_in_fork(fork, NO_JOB)):
        unknown |= dict.fromkeys(settled.admitted, outage)
    admitted = {key: each for key, each in settled.admitted.items() if key not in unknown}
    evicted = {each.workload: each for each in settled.evicted}
    is_cut_off = any(each.cause == "cutOff" for found in settled.unknown.values() for each in found)
    return KueueDecisions(objects, jobs, admitted, evicted, unknown, is_cut_off)


def has_quota_reserved(workload: KueueWorkload | None) -> bool:
    return workload is not None and workload.reservation is not None and not workload.evicted


def _job_refs_uids_and_bodies(fork: Fork) -> Iterator[tuple[Ref, str, bytes]]:
    for kind, reader in readers_in(fork.state).items():
        for key, each in sorted(fork.state.read_objects.get(kind, {}).items()):
            yield Ref.parse(f"{reader.declared.kind.name}/{key}"), each.uid, each.body


def _describe_why_undecided(stop: QueueStop) -> str:
    named = f"{stop.kind} {stop.name}"
    match stop.cause:
        case "unread":
            return f"{named} was not read" if stop.name else f"not all {stop.kind}s were read"
        case "cycle":
            return f"the cohorts form a cycle: {stop.value}"
        case "cutOff":
            return f"ganger stopped early because too many Workloads compete for the quota of {named}"
        case "unknownPolicy":
            return f"{named} has {stop.field}: {stop.value}, which ganger does not know"
        case _:
            return f"ganger cannot evaluate {stop.field} of {named}: {stop.value}"
