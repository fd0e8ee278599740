"""Finds the jobs whose Pods take the room that a row of a shortage lacks."""

from collections.abc import Collection
from functools import cached_property
from itertools import compress, islice
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.describing.contention import pod_start_time
from ganger.interpreting.findings.quota_shortage import QuotaShortage
from ganger.interpreting.findings.shortage import Holder, Horizon, ShortageRow
from ganger.text.ages import for_duration_suffix
from ganger.why.case.case import Case
from ganger.why.checks.awaited.ending_jobs import pod_will_end, running_job_of
from ganger.why.checks.awaited.quota_users import MAX_EXAMINED_JOBS
from ganger.why.checks.awaited.stalled_jobs import job_exists
from ganger.why.checks.shortage.capacity import NodeCapacity, request_of
from ganger.why.checks.shortage.needs import Need

_MAX_COMBINED_PODS: Final = 6
"""On a node with more Pods, each of them is taken to matter."""


class Occupants(NamedTuple):
    """The Pods on the nodes of `case`. On the copy `later`, the jobs have ended that are known to end.

    `awaited` are the jobs that the answer advises to wait for. Without `names_holders`, only figures count.
    """

    case: Case
    later: State | None = None
    awaited: Collection[Ref] = ()
    names_holders: bool = True

    @property
    def daemons(self) -> list[Pod]:
        return self.case.daemon_pods

    @property
    def awaited_nodes(self) -> set[str]:
        return {str(pod.node) for job in self.awaited for pod in self.case.for_other_job(job).job.bound}

    def stays(self, pod: Pod) -> bool:
        if self.later is None:
            return False
        later_pod = self.later.pods.get(pod.key)
        return later_pod is not None and not later_pod.terminal


def find_holders(
    occupants: Occupants, capacity: NodeCapacity, need: Need, row: ShortageRow, horizon: Horizon
) -> tuple[Holder, ...]:
    """Return the holders of a row: first the awaited jobs, then by amount, and last the jobs that stay."""
    if horizon is Horizon.IF_EMPTY or not occupants.names_holders:
        return ()
    case = occupants.case
    # A job beside a service is no holder if the service alone keeps the Pods off that node.
    contested = {
        False: _contested_nodes(capacity, need, row, horizon, Horizon.AT_BEST),
        True: _contested_nodes(capacity, need, row, Horizon.AT_BEST, Horizon.IF_EMPTY),
    }
    pods_by_job = _pods_by_job(case, capacity, row)
    shares = _NodeShares(occupants, capacity, need, horizon, pods_by_job)
    holders = []
    for job, pods in pods_by_job.items():
        blocking = (
            (resource, pod)
            for resource in row.requests
            for pod in pods
            if capacity.use_of(pod, resource) and pod.node in contested[occupants.stays(pod)][resource]
            if shares.can_decide(job, pod, resource)
        )
        for resource, pod in islice(blocking, 1):
            is_own = job == case.ref
            is_service = not is_own and occupants.stays(pod) and not pod_will_end(case, pod)
            holder = Holder(
                job=None if is_own else job,
                resource=resource,
                amount=sum(capacity.use_of(each, resource) for each in pods),
                age="" if is_service else for_duration_suffix(min(map(pod_start_time, pods)), case.now),
                stays=occupants.stays(pod),
                is_service=is_service,
                is_terminating=all(each.deletion is not None for each in pods),
            )
            holders.append(holder)
    awaited = set(occupants.awaited)
    holders.sort(key=lambda each: (each.stays, each.job not in awaited, -each.amount, each.job or case.ref))
    return tuple(holders)


def with_quota_holders_sorted(shortage: QuotaShortage, occupants: Occupants) -> QuotaShortage:
    """Return `shortage` with the awaited jobs first among its holders, and with the services set apart."""
    awaited = set(occupants.awaited)
    rows = []
    for row in shortage.rows:
        holders = dict(sorted(row.holders.items(), key=lambda each: each[0] not in awaited))
        services = dict(row.services)
        for job in islice(row.holders, MAX_EXAMINED_JOBS):
            if _is_service(occupants.case, job):
                services[job] = holders.pop(job)._replace(age="")
        rows.append(replace(row, holders=holders, services=services))
    return replace(shortage, rows=tuple(rows))


def _is_service(case: Case, job: Ref) -> bool:
    if not job_exists(case, job):
        return False
    return not all(pod_will_end(case, pod) for pod in case.for_other_job(job).job.bound)


class _NodeShares:
    """What each job uses on each node. A small share can be irrelevant beside the large shares."""

    def __init__(
        self,
        occupants: Occupants,
        capacity: NodeCapacity,
        need: Need,
        horizon: Horizon,
        pods_by_job: dict[Ref, list[Pod]],
    ) -> None:
        self._occupants = occupants
        self._capacity = capacity
        self._need = need
        self._horizon = horizon
        self._pods_by_job = pods_by_job

    def can_decide(self, job: Ref, pod: Pod, resource: str) -> bool:
        """Return True if the job's end frees `resource` for one more Pod, alone or after other ends."""
        request = request_of(self._need.shape, resource)
        if self._need.summed or self._capacity.use_of(pod, resource) >= request:
            return True
        node = str(pod.node)
        if len(self._pods_by_node[node]) > _MAX_COMBINED_PODS:
            return True
        stays = self._occupants.stays
        share = 0
        totals = {int(self._capacity.free(resource, self._horizon)[self._capacity.columns.row[node]])}
        for owner, other in self._pods_by_node[node]:
            amount = self._capacity.use_of(other, resource)
            if owner == job:
                share += amount
            elif stays(pod) or not stays(other):
                totals |= {total + amount for total in totals}
        return any((total + share) // request > total // request for total in totals)

    @cached_property
    def _pods_by_node(self) -> dict[str | None, list[tuple[Ref, Pod]]]:
        by_node: dict[str | None, list[tuple[Ref, Pod]]] = {}
        for job, pods in self._pods_by_job.items():
            for pod in pods:
                by_node.setdefault(pod.node, []).append((job, pod))
        return by_node


def _contested_nodes(
    capacity: NodeCapacity, need: Need, row: ShortageRow, before: Horizon, after: Horizon
) -> dict[str, set[str]]:
    """Return for each resource the nodes on which it allows less room `before` than there is `after`."""
    nodes = np.array([capacity.columns.row[name] for name in row.usable], dtype=np.intp)
    room_after = need.room_per_node(capacity, after, nodes)
    contested = {}
    for resource in row.requests:
        by_resource = need if need.summed else need._replace(only=resource)
        is_contested = by_resource.room_per_node(capacity, before, nodes) < room_after
        contested[resource] = set(compress(row.usable, is_contested.tolist()))
    return contested


def _pods_by_job(case: Case, capacity: NodeCapacity, row: ShortageRow) -> dict[Ref, list[Pod]]:
    nodes = set(row.usable)
    fixed = {pod.key for pod in (*capacity.own, *capacity.daemons)}
    by_job: dict[Ref, list[Pod]] = {}
    for pod in case.state.bound_pods():
        if pod.node not in nodes or pod.key in fixed:
            continue
        if any(capacity.use_of(pod, resource) for resource in row.requests):
            by_job.setdefault(running_job_of(case, pod), []).append(pod)
    return by_job
