"""Examines the jobs whose Pods use the nodes that a job waits for."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from heapq import nsmallest

from ganger.domain.findings.finding import Finding
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.resources import PODS
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.reader import is_active
from ganger.why.case.case import Case
from ganger.why.checks.awaited.examined import MOST_EXAMINED, standstills_among, with_standstills
from ganger.why.checks.awaited.standstill import examines_others
from ganger.why.checks.pod_faults import pods_needed
from ganger.why.checks.scheduling.free_room import FreeRoom


def with_node_users(case: Case, finding: Finding, pods: Sequence[Pod]) -> Finding:
    """`finding`, by which `pods` lack a resource, with the jobs that keep this resource in vain."""
    is_awaited = finding.is_used_by_others and finding.needs_change
    if not (examines_others(case) and is_awaited and finding.resource and pods):
        return finding
    if not (stalled := standstills_among(case, _likely_stalled(case, pods, finding.resource))):
        return finding
    bound = {job: replace(case, ref=job).job.bound for job in stalled}
    needed = pods_needed(case.job)
    lacking = len(pods) if needed is None else max(min(needed - len(case.job.bound), len(pods)), 1)
    topology_key = next((group.topology_key for group in case.job.groups), None)

    def fits(room: FreeRoom) -> bool:
        return (
            room.places_in_one_domain(pods, topology_key) if topology_key else room.places(pods)
        ) >= lacking

    def is_enough(jobs: Collection[Ref]) -> bool:
        room = FreeRoom(case.state)
        room.take((pod for job in jobs for pod in bound[job]), -1)
        return fits(room)

    at_best = FreeRoom(case.state, is_empty=True)
    could_fit = fits(at_best)
    at_best.take(pod for each in bound.values() for pod in each)
    can_wait = fits(at_best)
    if not could_fit or (can_wait and not is_enough(stalled)):
        return finding  # these jobs make no difference
    return with_standstills(finding, stalled, is_enough, can_wait=can_wait)


def _likely_stalled(case: Case, pods: Sequence[Pod], resource: str) -> list[Ref]:
    """The jobs with `resource` on the nodes for `pods`: first by Pods that do not run, then by the oldest."""
    room = FreeRoom(case.state)
    nodes = {node for pod in {pod.spec.shape: pod for pod in pods}.values() for node in room.nodes_for(pod)}
    users = (
        pod
        for pod in case.state.pods.values()
        if pod.node in nodes and (resource == PODS or pod.spec.shape.requested(resource)) and is_active(pod)
    )
    first = nsmallest(MOST_EXAMINED, users, key=lambda pod: (pod.phase == "Running", pod.created_us, pod.key))
    return list(dict.fromkeys(case.job_of(pod) for pod in first))
