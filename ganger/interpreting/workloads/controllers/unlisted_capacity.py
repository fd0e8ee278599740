"""The resources of a scheduler extender, which no node lists, and the signs of such add-ons. Source: HAMi."""

import re
from collections.abc import Iterable
from typing import Final

from ganger.domain.kube.gpu_names import HAMI_RESOURCES
from ganger.domain.kube.kinds import NODE
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.workloads.controllers.add_on_pods import is_add_on_pod
from ganger.interpreting.workloads.controllers.node_pools import ANY_NUMBER
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind

_HAMI_PROGRAMS: Final = re.compile("hami-(?:scheduler|device-plugin)")


def extender_resources(state: State, asked: Iterable[str]) -> list[str]:
    """Return the requested resources that no node lists, but a scheduler extender seems to provide.

    Pods of any scheduler count as evidence, since a webhook can redirect a new Pod to that scheduler.
    """
    used = {name for _, name in scheduler_resource_pairs(state)}
    if _has_signs_of_hami(state):
        used.update(HAMI_RESOURCES)
    unlisted = used.intersection(asked) - allocatable_resource_names(state)
    return sorted(
        name for name in unlisted if "/" in name and state.devices.class_for_extended_resource(name) is None
    )


def unlimited_resource_edits(state: State, resources: Iterable[str]) -> list[ChangeObject]:
    """Return edits that give every node a practically unlimited amount of these resources."""
    plenty = dict.fromkeys(resources, str(ANY_NUMBER))

    def add_unlimited_allocatable(node: Manifest) -> None:
        node.setdefault("status", {}).setdefault("allocatable", {}).update(plenty)

    return [ChangeObject(NODE.name, name, add_unlimited_allocatable) for name in state.nodes.names()]


@once_per_state
def allocatable_resource_names(state: State) -> frozenset[str]:
    return frozenset[str]().union(*(state.nodes.facts(node).allocatable for node in state.nodes.names()))


@once_per_state
def scheduler_resource_pairs(state: State) -> frozenset[tuple[str, str]]:
    """Return a (scheduler name, resource name) pair for each resource that Pods on nodes request."""
    specs = {pod.spec for pod in state.pods.values() if pod.node in state.node_records and not pod.terminal}
    return frozenset((spec.scheduler, name) for spec in specs for name, _ in spec.shape.requests)


@once_per_state
def _has_signs_of_hami(state: State) -> bool:
    """Whether HAMi's own Pods run, or a scheduler, an Event's source or a node's key has its name."""
    pods = list(state.bound_pods())
    if any(
        is_add_on_pod(_HAMI_PROGRAMS, pod.name, pod.namespace, pod.labels, pod.spec.priority) for pod in pods
    ):
        return True
    names = {pod.spec.scheduler for pod in pods}
    names.update(each["by"] or "" for each in manifests_of_kind(state, KUBE_EVENT))
    for node in map(state.nodes.facts, state.nodes.names()):
        names.update(node.labels, (taint.key for taint in node.taints))
    return any(map(_HAMI_PROGRAMS.match, names))
