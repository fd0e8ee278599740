"""Capacity that no node lists: nodes that an autoscaler may add, and the resources of a scheduler extender.

ganger runs neither. It looks for their signs, and for what rules their help out. Counts are upper bounds.
Sources: Karpenter 1, filterByRemainingResources and its well-known labels; the resources of HAMi.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.findings.edits import ChangeObject, Manifest
from ganger.domain.kube.gpu_names import HAMI_RESOURCES
from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import Requirement, equals_requirement, parse_term, selects_labels
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import CPU, MEMORY, parse_amounts, to_quantity
from ganger.domain.kube.taints import Taint, is_taint_tolerated, parse_taint
from ganger.domain.kube.wording import first_few
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.manifests import ManifestSection
from ganger.domain.workloads.jobs.per_state import once_per_state
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT
from ganger.domain.workloads.read_kinds.node_pools import NODE_POOL
from ganger.domain.workloads.read_kinds.objects import is_kind_read, manifests_of_kind
from ganger.domain.workloads.reporters.karpenter import is_node_initializing

_ANY_NUMBER: Final = 10**9
_POOL_LABEL: Final = "karpenter.sh/nodepool"
_INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
_HOSTNAME: Final = "kubernetes.io/hostname"
_CLOUD_LABELS: Final = re.compile(r"karpenter\.|[^/]*(?:kubernetes\.io|\.aws|amazonaws\.com|azure\.com)/")
"""The labels that a new node can get from its cloud, although its NodePool does not name them."""
_CLUSTER_AUTOSCALER: Final = re.compile(r"cluster-autoscaler|ClusterAutoscaler")
_KARPENTER: Final = re.compile(r"karpenter")


class AutoscalerOutlook(NamedTuple):
    """A prediction of whether an autoscaler will add nodes for pending Pods, as text.

    `may_come` says which autoscaler may add nodes. `limit` says what prevents it, and `way_out` how to lift
    that limit.
    """

    may_come: str = ""
    limit: str = ""
    way_out: str = ""


class _NodePool(NamedTuple):
    """A Karpenter NodePool.

    `left` is its `spec.limits` minus what its nodes use. `sizes` has the allocatable resources of each of its
    instance types, if known.
    """

    name: str
    requirements: Sequence[Requirement]
    taints: Sequence[Taint]
    left: Mapping[str, int]
    sizes: Sequence[Mapping[str, int]]
    limits: Mapping[str, int]


def predict_autoscaler_help(
    state: State, lacking: Mapping[PodShape, int], *, is_about_taints: bool
) -> AutoscalerOutlook:
    """Predict whether Cluster Autoscaler or Karpenter may add nodes for these counts of Pods by shape."""
    if not all(_may_select_new_node(shape, None) for shape in lacking):
        return AutoscalerOutlook()
    # Without its pools, new nodes are like the old ones.
    signs = () if is_about_taints else _program_name_hints(state)
    if any(map(_CLUSTER_AUTOSCALER.search, signs)):
        return AutoscalerOutlook("Cluster Autoscaler may add nodes")
    if not is_kind_read(state, NODE_POOL):
        is_there = any(map(_KARPENTER.search, signs))
        return AutoscalerOutlook(
            "Karpenter may add nodes, and its NodePools were not read" if is_there else ""
        )
    try:
        pools = list(_read_node_pools(state))
    except (KeyError, TypeError, ValueError):
        return AutoscalerOutlook("Karpenter may add nodes, and one of its NodePools is not understood")
    useful: set[str] = set()
    for shape, number in lacking.items():
        suitable = [each for each in pools if _pool_suits_pod(each, shape)]
        if not suitable:
            return AutoscalerOutlook()
        if sum(_pool_pod_capacity(each, shape) for each in suitable) < number:
            limit = (
                f"spec.limits of NodePool "
                f"{first_few([each.name for each in suitable])} allows too few new nodes"
            )
            rest = number - sum(_pool_pod_capacity(each, shape) for each in suitable[1:])
            return AutoscalerOutlook(limit=limit, way_out=_raise_pool_limits_advice(suitable[0], shape, rest))
        useful.update(each.name for each in suitable if _pool_pod_capacity(each, shape))
    return AutoscalerOutlook(f"Karpenter may add nodes to NodePool {first_few(sorted(useful))}")


def extender_resources(state: State, asked: Iterable[str]) -> list[str]:
    """Return the requested resources that no node lists, but a scheduler extender seems to provide.

    Pods of any scheduler count as evidence, since a webhook can redirect a new Pod to that scheduler.
    """
    used = {name for _, name in scheduler_resource_pairs(state)}
    if any(re.match("hami-(?:scheduler|device-plugin)", each) for each in _program_name_hints(state)):
        used.update(HAMI_RESOURCES)
    unlisted = used.intersection(asked) - allocatable_resource_names(state)
    return sorted(
        name for name in unlisted if "/" in name and state.devices.class_for_extended_resource(name) is None
    )


def unlimited_resource_edits(state: State, resources: Iterable[str]) -> list[ChangeObject]:
    """Return edits that give every node a practically unlimited amount of these resources."""
    plenty = dict.fromkeys(resources, str(_ANY_NUMBER))

    def add_unlimited_allocatable(node: Manifest) -> None:
        node.setdefault("status", {}).setdefault("allocatable", {}).update(plenty)

    return [ChangeObject(NODE.name, name, add_unlimited_allocatable) for name in state.nodes.names()]


@once_per_state
def allocatable_resource_names(state: State) -> frozenset[str]:
    return frozenset(name for node in state.nodes.names() for name in state.nodes.facts(node).allocatable)


@once_per_state
def scheduler_resource_pairs(state: State) -> frozenset[tuple[str, str]]:
    """Return a (scheduler name, resource name) pair for each resource that Pods on nodes request."""
    specs = {pod.spec for pod in state.pods.values() if pod.node in state.node_records and not pod.terminal}
    return frozenset((spec.scheduler, name) for spec in specs for name, _ in spec.shape.requests)


@once_per_state
def _program_name_hints(state: State) -> frozenset[str]:
    """Collect strings that may reveal installed add-ons, such as an autoscaler or a GPU extender.

    They are node label and taint keys, Pod and scheduler names, and the sources of Events.
    """
    nodes = map(state.nodes.facts, state.nodes.names())
    return frozenset().union(
        (key for node in nodes for key in (*node.labels, *(each.key for each in node.taints))),
        (word for pod in state.bound_pods() for word in (pod.name, pod.spec.scheduler)),
        (each["by"] or "" for each in manifests_of_kind(state, KUBE_EVENT)),
    )


def _read_node_pools(state: State) -> Iterator[_NodePool]:
    """Yield the Karpenter NodePools that scale on demand, skipping those with fixed `replicas`."""
    nodes = [state.nodes.facts(name) for name in state.nodes.names()]
    for manifest in manifests_of_kind(state, NODE_POOL):
        name, spec = manifest["metadata"]["name"], ManifestSection(manifest).at("spec")
        if spec.number("replicas", None) is not None:
            continue
        template, pool_nodes = (
            spec.at("template"),
            [each for each in nodes if each.labels.get(_POOL_LABEL) == name],
        )
        labels = {**template.at("metadata", "labels").fields, _POOL_LABEL: name}
        stated = parse_term(
            {"matchExpressions": [each.fields for each in template.at("spec").items_of("requirements")]}
        )
        requirements = (*stated.labels, *(equals_requirement(*each) for each in labels.items()))
        limits = parse_amounts(spec.at("limits").fields)
        left = {
            resource: limit - sum(_node_size(each).get(resource, 0) for each in pool_nodes)
            for resource, limit in limits.items()
        }
        taints = [parse_taint(each.fields) for each in template.at("spec").items_of("taints")]
        yield _NodePool(name, requirements, taints, left, _instance_type_sizes(requirements, nodes), limits)


def _instance_type_sizes(
    requirements: Iterable[Requirement], nodes: Iterable[NodeFacts]
) -> list[Mapping[str, int]]:
    """Return the sizes of the allowed instance types, if the cluster has a node of each."""
    seen = {each.labels.get(_INSTANCE_TYPE): each for each in nodes if not is_node_initializing(each.labels)}
    allowed = (each.values for each in requirements if (each.key, each.operator) == (_INSTANCE_TYPE, "In"))
    types = next(allowed, ())
    return [_node_size(seen[each]) for each in types] if seen.keys() >= set(types) else []


def _node_size(node: NodeFacts) -> dict[str, int]:
    return {"nodes": 1, **{name: int(amount) for name, amount in node.allocatable.items()}}


def _pool_suits_pod(pool: _NodePool, shape: PodShape) -> bool:
    repelling = (each for each in pool.taints if each.effect != "PreferNoSchedule")
    is_large_enough = not pool.sizes or any(_pods_per_node(size, shape) for size in pool.sizes)
    is_tolerated = all(is_taint_tolerated(each, shape.tolerations) for each in repelling)
    return is_large_enough and is_tolerated and _may_select_new_node(shape, pool.requirements)


def _may_select_new_node(shape: PodShape, of_pool: Collection[Requirement] | None) -> bool:
    """Whether a Pod's node selector and affinity could match a new node of a NodePool.

    Pass None for the pool's requirements if they are unknown.
    """

    def may_meet_requirement(required: Requirement) -> bool:
        if required.key == _HOSTNAME:
            return required.operator != "In"
        same = (required, *(each for each in of_pool or () if each.key == required.key))
        if of_pool is not None and len(same) == 1 and not _CLOUD_LABELS.match(required.key):
            return selects_labels(same, {})
        values = ("", *(value for each in same for value in each.values))
        is_range = any(each.operator[:2] in ("Gt", "Lt") for each in same)
        return (
            is_range
            or selects_labels(same, {})
            or any(selects_labels(same, {required.key: each}) for each in values)
        )

    terms = [()] if shape.required is None else [each.labels for each in shape.required if not each.fields]
    selector = [equals_requirement(*each) for each in shape.node_selector]
    return any(all(map(may_meet_requirement, (*selector, *term))) for term in terms)


def _pool_pod_capacity(pool: _NodePool, shape: PodShape) -> int:
    """Return how many Pods of this shape fit on the nodes that a NodePool may still add.

    If its instance types are unknown, each node is assumed to fit one Pod exactly.
    """
    if any(pool.left.get(name, 1) <= 0 for name in (CPU, MEMORY, "nodes")):
        return 0
    places = 0
    for size in pool.sizes or [{name: int(amount) for name, amount in shape.requests}]:
        nodes = (max(left, 0) // size[name] for name, left in pool.left.items() if size.get(name))
        places += min(nodes, default=_ANY_NUMBER) * _pods_per_node(size, shape)
    return places


def _raise_pool_limits_advice(pool: _NodePool, shape: PodShape, number: int) -> str:
    """Return advice on how far to raise a NodePool's limits so that it can add nodes for the Pods.

    It assumes the instance type that fits the most Pods.
    """
    exact = {name: int(amount) for name, amount in shape.requests}
    size = max(pool.sizes or [exact], key=lambda each: _pods_per_node(each, shape))
    nodes = -(-number // _pods_per_node(size, shape))
    needs = {name: nodes * size.get(name, 0) for name in pool.left}
    lacks = {
        name: max(needs[name], name in (CPU, MEMORY, "nodes")) - left for name, left in pool.left.items()
    }
    raised = (
        f"{to_quantity(name, pool.limits[name] + lack)} {name}"
        for name, lack in sorted(lacks.items())
        if lack > 0
    )
    return f"raise spec.limits of NodePool {pool.name} to at least {' and '.join(raised)}"


def _pods_per_node(size: Mapping[str, int], shape: PodShape) -> int:
    return min((size.get(name, 0) // int(amount) for name, amount in shape.requests), default=_ANY_NUMBER)
