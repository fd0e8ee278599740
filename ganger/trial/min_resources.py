"""Coscheduling's `minResources`: what all nodes together must have free before a Pod of a gang is tried.

Every node counts, whatever its taints and labels, and so does what the gang's own Pods use. A gang that fails
this test preempts no Pod. Source: scheduler-plugins, PreFilter and CheckClusterResource.
"""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from ganger.advising.scheduler_verdicts import HasManifests
from ganger.domain.kube.resources import PODS, parse_amounts
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.gang_systems.groups import MIN_RESOURCES


class ResourceGap(NamedTuple):
    """A resource of which `minResources` needs more than is free, in base units."""

    resource: str
    needed: int
    free: int


def min_resources_of(manifests: HasManifests, group: Group | None) -> dict[str, int]:
    """Return the `minResources` of a gang of Coscheduling in base units; empty for any other group."""
    if group is None or not group.foreign:
        return {}
    amounts = parse_amounts(manifests.manifest_at(group.manifest)["spec"].get(MIN_RESOURCES, {}))
    amounts.pop(PODS, None)  # Coscheduling replaces it by minMember
    return amounts


def find_resource_gaps(
    manifests: HasManifests, state: State, group: Group | None, *, after_terminations: bool = False
) -> list[ResourceGap]:
    """Return what the nodes lack for the gang's `minResources`, now or once terminating Pods are gone."""
    needed = min_resources_of(manifests, group)
    if group is None or not needed:
        return []
    not_counted = {pod.key: pod for pod in state.bound_pods_below(group.kind, group.key)}
    if after_terminations:
        not_counted |= {pod.key: pod for pod in state.bound_pods() if pod.deletion is not None}
    free = total_requests(not_counted.values())
    for resource, (allocatable, used) in state.nodes.allocatable_and_used_totals().items():
        free[resource] += allocatable - used
    figures = (ResourceGap(name, amount, max(free[name], 0)) for name, amount in needed.items())
    return [each for each in figures if each.needed > each.free]


def total_requests(pods: Iterable[Pod]) -> Counter[str]:
    """Add up the requests of `pods`, in base units."""
    return sum((Counter(dict(pod.spec.shape.requests)) for pod in pods), Counter[str]())
