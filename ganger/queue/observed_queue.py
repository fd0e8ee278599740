"""The queue of an observed cluster: what its scheduler must place, and the gangs that other systems queue."""

from collections.abc import Iterator
from itertools import count
from operator import itemgetter
from typing import Any, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from ganger.advising.scheduler_verdicts import (
    find_scheduler_refusal,
    gang_system_adapter,
    last_admission_verdict,
)
from ganger.domain.events import VerdictObserved
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.objects import Group
from ganger.domain.queue.queue import Lane
from ganger.domain.state.pre_bind import find_binding_blocker
from ganger.domain.state.state import State
from ganger.explaining.members_that_differ import cause_of_member_mismatch
from ganger.history.gaps import describe_gaps_at
from ganger.interpreting.describing.queue_listing import (
    BINDING,
    QueuedEntity,
    QueueListing,
    describe_assumed_pod,
    describe_retry_trigger,
    list_queue,
    queue_sort_key,
    shown_lane_of,
)
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.workloads.gang_systems.adapter import GangSystemAdapter
from ganger.trial.admitted_gangs import planned_size_and_priority
from ganger.why.case.case import Case
from ganger.why.doors.queue import first_finding_of_queue, read_kueue_snapshot
from ganger.why.waiting.failed_checks import CheckGuard
from ganger.worker.cluster_view import ClusterView
lazy from ganger.interpreting.quota import order
lazy from ganger.interpreting.quota.stop_reasons import cluster_queue_of, workload_stop_reasons

_LANES = (BINDING, *Lane)


class GatedGang(NamedTuple):
    """A gang that has no Pods because its queueing system gates it, with the reported reason."""

    group: Group
    system: GangSystemAdapter
    said: VerdictObserved


def gated_gangs(cluster: ClusterView, state: State) -> Iterator[GatedGang]:
    """Yield the gangs in `state` that have no Pods because their system gates them, by name."""
    if state.observed is None:
        return
    with_pods = {pod.group for pod in state.pods.values()}
    for _, group in sorted({**state.groups, **state.composites}.items()):
        if not group.foreign or state.forest.ancestor_chain(group.kind, group.key).root not in (None, group):
            continue
        if not with_pods.isdisjoint(state.leaf_group_keys(group.kind, group.key)):
            continue
        system = gang_system_adapter(cluster, group)
        admission = last_admission_verdict(cluster, state, group)
        if system is None or admission is None or admission.status != "False":
            continue
        refusal = find_scheduler_refusal(cluster, state, group)
        yield GatedGang(group, system, admission if refusal is None else refusal.words)


def observed_queue(cluster: ClusterView, state: State, now: int) -> QueueListing:
    """Return an observed cluster's queue at `now` (microseconds). Gated gangs without Pods are included."""
    listing = replace(list_queue(state, now), not_watched=describe_gaps_at(cluster, now) or UNSET)
    rows = list(listing.waiters)
    if not cluster.log.is_fork():
        rows = [_with_observed_queue_state(state, row) for row in rows]
    rows = [_with_mismatch_reason(state, row) for row in rows]
    case = Case(cluster, state, now, Ref("", "", ""))
    gated = (
        _gated_gang_row(case.for_other_job(Ref.parse(each.group.subject)), each)
        for each in gated_gangs(cluster, state)
    )
    rows += sorted(gated, key=lambda row: (-row.priority, row.since))
    places = {lane: count(1) for lane in _LANES}
    order = queue_sort_key(state, now)

    def sort_key(row: QueuedEntity) -> tuple[int, tuple[Any, ...]]:
        """Sort by lane. Unschedulable rows, which can come from several lanes, also by queue order."""
        within = order(state.queue.entities[row.entity]) if row.lane == Lane.UNSCHEDULABLE else ()
        return _LANES.index(row.lane), within

    rows.sort(key=sort_key)
    return replace(listing, waiters=tuple(replace(row, place=next(places[row.lane])) for row in rows))


def with_jobs_and_order_of_kueue(
    cluster: ClusterView, state: State, now: int, listing: QueueListing
) -> QueueListing:
    """Name the job of each Workload, and number the gated ones in the order of their ClusterQueue."""
    queues = read_kueue_snapshot(Case(cluster, state, now, Ref("", "", "")))
    objects, lines = queues.objects, dict[str, list[tuple[object, QueuedEntity]]]()
    workloads = {
        group.subject: each for key, each in objects.workloads.items() if (group := queues.group_of(key))
    }
    rows = []
    for row in listing.waiters:
        if (each := workloads.get(row.entity)) is None:
            rows.append(row)
        elif row.lane != Lane.GATED:
            rows.append(replace(row, job=queues.job_of(each.key).subject))
        else:
            queue, is_stopped = cluster_queue_of(objects, each), any(workload_stop_reasons(objects, each))
            named = replace(row, job=queues.job_of(each.key).subject, priority=each.priority or row.priority)
            lines.setdefault(queue.name if queue else "", []).append(
                ((is_stopped, order.queue_sort_key(each)), named)
            )
    in_line = (
        replace(row, place=place)
        for _, line in sorted(lines.items())
        for place, (_, row) in enumerate(sorted(line, key=itemgetter(0)), 1)
    )
    return replace(listing, waiters=tuple(sorted((*in_line, *rows), key=lambda row: _LANES.index(row.lane))))


def _with_observed_queue_state(state: State, waiter: QueuedEntity) -> QueuedEntity:
    entity = state.queue.entities[waiter.entity]
    if entity.gate is not None:
        return waiter
    # kube-scheduler nominates a Pod for its node while it waits for volumes or devices.
    for pod in (replace(pod, node=pod.nominated) for pod in state.pending_pods_of(entity) if pod.nominated):
        if (found := find_binding_blocker(state, pod)) is not None and found.waits_for is not None:
            return replace(
                waiter, lane=BINDING, due=None, waits_for=describe_assumed_pod(pod, found.waits_for)
            )
    if shown_lane_of(state, entity, state.at) is Lane.UNSCHEDULABLE:
        return replace(
            waiter,
            lane=Lane.UNSCHEDULABLE,
            due=None,
            waits_for=describe_retry_trigger(state, entity, state.at),
        )
    return waiter


def _with_mismatch_reason(state: State, waiter: QueuedEntity) -> QueuedEntity:
    """Return the queue row with a new wait reason if the gang's members conflict with each other."""
    if waiter.lane != Lane.UNSCHEDULABLE:
        return waiter
    entity = state.queue.entities[waiter.entity]
    cause = None if entity.is_pod else cause_of_member_mismatch(state, entity)
    if cause is None:
        return waiter
    return replace(
        waiter, waits_for=f"when one of its own Pods or groups changes: {Audience().render(cause.phrase)}"
    )


def _gated_gang_row(case: Case, gang: GatedGang) -> QueuedEntity:
    pods, priority = planned_size_and_priority(case.cluster, case.state, gang.group)
    return QueuedEntity(
        entity=gang.group.subject,
        lane=Lane.GATED,
        place=0,
        priority=priority,
        pods=pods,
        attempts=gang.said.attempts,
        since=rfc3339_micro(gang.group.created_us),
        due=None,
        waits_for=_describe_gang_wait(case, gang),
    )


def _describe_gang_wait(case: Case, gang: GatedGang) -> str:
    """Describe what must happen first: `when Kueue admits it: LocalQueue gpu does not exist`.

    If ganger knows no remedy, the queue's own message is used, since it is more informative.
    """
    with CheckGuard(case.ref) as guard:
        first = first_finding_of_queue(case)
    if guard.failure:
        return f"when {gang.system.lets_go}: {Audience().render(guard.failure.summary)}"
    why = gang.said.message
    if first is not None:
        ours = Audience().render(first.summary)
        if first.code == Code.QUEUE_DEACTIVATED:
            return f"none: {ours}"
        is_known = first.remedies or first.code == Code.QUEUE_QUOTA_EXCEEDED
        why = ours if is_known else why or ours
    return ": ".join(filter(None, (f"when {gang.system.lets_go}", why)))
