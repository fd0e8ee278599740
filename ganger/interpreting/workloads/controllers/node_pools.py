"""What Karpenter's NodePools allow for a Pod. The choice of instances is not simulated, so counts are bounds.

Source: Karpenter 1.14, addToNewNodeClaim, filterByRemainingResources and its well-known labels.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import (
    Requirement,
    equals_requirement,
    parse_term,
    selector_text,
    selects_labels,
)
from ganger.domain.kube.phrase import QuotedText, Ref
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import round_up_to_quota_unit
from ganger.domain.kube.resources import CPU, MEMORY, parse_amounts, to_quantity
from ganger.domain.kube.taints import Taint, format_taint, is_taint_tolerated, parse_taint
from ganger.domain.kube.wording import count_noun, first_few
from ganger.domain.state.state import State
from ganger.domain.volumes.topology import TOPOLOGY_ALIASES, ZONE
from ganger.interpreting.findings.commands import kubectl_patch
from ganger.interpreting.workloads.controllers.disk_affinity import (
    DiskRequirement,
    disk_requirements,
    shape_without_disks,
)
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind
from ganger.interpreting.workloads.reporters.cluster_autoscaler import Distance, ScaleUpObstacle
from ganger.interpreting.workloads.reporters.karpenter import is_node_initializing

ANY_NUMBER: Final = 10**9
POOL_LABEL: Final = "karpenter.sh/nodepool"
_INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
_HOSTNAME: Final = "kubernetes.io/hostname"
_NODE_LABEL_OF_DRIVER: Final = re.compile(r"(?:node|host)-?(?:name|id)?$")
"""A driver of local disks can have its own label for the node's name."""
_LABEL_ALIASES: Final = {
    "beta.kubernetes.io/arch": "kubernetes.io/arch",
    "beta.kubernetes.io/instance-type": _INSTANCE_TYPE,
    "beta.kubernetes.io/os": "kubernetes.io/os",
    **TOPOLOGY_ALIASES,
}
"""The NormalizedLabels of Karpenter, and of its providers for AWS, Azure and GCP."""
_CLOUD_LABELS: Final = re.compile(
    r"karpenter\.|kubernetes\.azure\.com/|eks\.amazonaws\.com/(?!nodegroup|capacityType)"
    r"|(?:kubernetes\.io/(?:arch|hostname|os)|node\.kubernetes\.io/(?:instance-type|windows-build)"
    r"|topology\.kubernetes\.io/(?:region|zone)|topology\.k8s\.aws/zone-id)$"
)
"""The labels that a new node can get from its cloud, although its NodePool does not name them."""


class NodePool(NamedTuple):
    """A NodePool that scales on demand.

    `sizes` has the allocatable resources of each of its instance types, if known. `nodes` has those of each
    of its nodes, with whether the node is empty. `unready` is set if Karpenter passes the pool over.
    """

    name: str
    requirements: Sequence[Requirement]
    taints: Sequence[Taint]
    limits: Mapping[str, int]
    sizes: Sequence[Mapping[str, int]]
    nodes: Sequence[tuple[Mapping[str, int], bool]]
    unready: ScaleUpObstacle | None

    def obstacles(self, shape: PodShape, too_small: Collection[str] = ()) -> Iterator[ScaleUpObstacle]:
        """Yield what keeps a Pod from all its new nodes. Karpenter has called some pools `too_small`."""
        pool = f"NodePool {self.name}"
        yield from filter(None, [self.unready])
        repelling = (each for each in self.taints if each.effect != "PreferNoSchedule")
        if taints := first_few(
            format_taint(one) for one in repelling if not is_taint_tolerated(one, shape.tolerations)
        ):
            why = f"the Pods do not tolerate the taint {taints} of {pool}"
            yield ScaleUpObstacle(why, f"tolerate {taints}, if {pool} is meant for this job", Distance.TAINT)
        if not may_select_new_node(shape_without_disks(shape), self.requirements):
            own = (
                f"{key}={value}"
                for key, value in shape.node_selector
                if not _may_meet(equals_requirement(key, value), self.requirements)
            )
            wish = first_few(own) or "the labels of its node affinity"
            cure = f"change the job's choice of nodes, or let {pool} give its nodes {wish}"
            yield ScaleUpObstacle(f"no node of {pool} would have {wish}", cure, Distance.SELECTOR)
        elif not may_select_new_node(shape, self.requirements):
            place = first_few(selector_text((each,)) for each in disk_requirements(shape))
            why = f"no node of {pool} would have {place}, which the Pods' volumes need"
            yield ScaleUpObstacle(why, f"add a NodePool whose nodes have {place}", Distance.SELECTOR)
        elif self.name in too_small or (
            self.sizes and not any(_pods_per_node(one, shape) for one in self.sizes)
        ):
            cure = (
                f"allow an instance type that suits the Pods in {pool} or in a new NodePool, or request less"
            )
            yield ScaleUpObstacle(f"no instance type of {pool} suits the Pods", cure, Distance.INSTANCE_TYPE)

    def doubt_about_devices(self, shape: PodShape) -> int:
        """Return 0 if it shows the Pod's extended resources, 2 if its nodes lack one, and else 1."""
        sizes = *self.sizes, *(size for size, _ in self.nodes)
        lacking = (name for name, _ in shape.requests if "/" in name and name not in self.limits)
        return 0 if all(any(each.get(name) for each in sizes) for name in lacking) else 1 + bool(self.nodes)

    def with_other_pods(self, others: Mapping[PodShape, int]) -> NodePool:
        """Return the pool with the exact requests of more Pods in use. They may share nodes of any size."""
        used = Counter[str]()
        for shape, number in others.items():
            used.update({name: number * amount for name, amount in _exact_size(shape).items()})
        return self._replace(sizes=(), nodes=(*self.nodes, (used, False)))

    def has_nodes_to_replace(self, shape: PodShape) -> bool:
        return any(is_empty and not _pods_per_node(size, shape) for size, is_empty in self.nodes)

    def left_for(self, shape: PodShape) -> dict[str, int]:
        """Return the unused limits. An empty node that is too small for the Pod will be removed."""
        staying = [size for size, is_empty in self.nodes if not is_empty or _pods_per_node(size, shape)]
        return {
            name: limit - sum(each.get(name, 0) for each in staying) for name, limit in self.limits.items()
        }

    def pod_capacity(self, shape: PodShape) -> int:
        """Return how many Pods of this shape fit on the nodes that it may still add.

        If its instance types are unknown, each node is assumed to fit one Pod exactly.
        """
        left = self.left_for(shape)
        if any(left.get(name, 1) <= 0 for name in (CPU, MEMORY, "nodes")):
            return 0
        places = 0
        for size in self.sizes or [_exact_size(shape)]:
            nodes = (max(amount, 0) // size[name] for name, amount in left.items() if size.get(name))
            places += min(nodes, default=ANY_NUMBER) * _pods_per_node(size, shape)
        return places

    def limit_obstacle(self, shape: PodShape, number: int) -> ScaleUpObstacle:
        """Say how far to raise the limits for so many Pods, on the instance type that fits the most.

        Karpenter counts the capacity of a node, and only its allocatable cpu and memory are known here.
        """
        size = max(self.sizes or [_exact_size(shape)], key=lambda each: _pods_per_node(each, shape))
        nodes, left = -(-number // _pods_per_node(size, shape)), self.left_for(shape)
        needs = {
            name: max(nodes * size.get(name, 0), name in (CPU, MEMORY, "nodes")) for name in sorted(left)
        }
        short = {
            name: self.limits[name] + needs[name] - left[name] for name in needs if needs[name] > left[name]
        }
        raised = {
            name: to_quantity(name, round_up_to_quota_unit(name, amount)) for name, amount in short.items()
        }
        cure, command = f"raise spec.limits of NodePool {self.name}", None
        if raised:
            cure += f" to at least {' and '.join(f'{amount} {name}' for name, amount in raised.items())}"
        if not {CPU, MEMORY}.isdisjoint(raised):
            cure += ", plus what its nodes reserve"
        elif raised and self.sizes:
            ref, group = Ref(NODE_POOL.kind.name, "", self.name), NODE_POOL.kind.group
            command = kubectl_patch(ref, {"spec": {"limits": raised}}, group=group)
        if self.sizes and not short:
            why = f"it found NodePool {self.name} at its limits, although its nodes now leave room"
            return ScaleUpObstacle(
                why, f"wait for its next attempt, and if that fails too, {cure}", Distance.LIMIT
            )
        now = first_few(f"{to_quantity(name, self.limits[name])} {name}" for name in short or sorted(left))
        more = f" for {count_noun(nodes, 'more node')}" if self.sizes else ""
        why = f"the limits of NodePool {self.name}{now and f' ({now})'} are too low{more}"
        return ScaleUpObstacle(why, cure, Distance.LIMIT, (self.name,), command)

    def label_values(self, key: str) -> frozenset[str] | None:
        """Return the values that its new nodes can have for a label; None if these are not known."""
        key = _LABEL_ALIASES.get(key, key)
        same = [each for each in self.requirements if each.key == key]
        if stated := [frozenset(each.values) for each in same if each.operator == "In"]:
            return frozenset.intersection(*stated)
        return None if same or _CLOUD_LABELS.match(key) else frozenset()


@once_per_state
def read_node_pools(state: State) -> list[NodePool] | None:
    """Return the NodePools without fixed `replicas`; None if one of them is not understood."""
    return _read_node_pools(state, without=())


@once_per_state
def pools_after_scale_down(state: State) -> tuple[list[NodePool], list[str]]:
    """Return the NodePools as they will be read once their idle nodes are gone, and these nodes."""
    pools, busy = {each.name for each in read_node_pools(state) or ()}, _busy_nodes(state)
    empty = ((name, state.nodes.facts(name)) for name in state.nodes.names() if name not in busy)
    idle = [name for name, node in empty if node.labels.get(POOL_LABEL) in pools and not node.unschedulable]
    return _read_node_pools(state, without=set(idle)) or [], idle


@once_per_state
def _busy_nodes(state: State) -> set[str | None]:
    # The Pod of a DaemonSet selects its node by name.
    return {
        pod.node for pod in state.bound_pods() if not any(one.fields for one in pod.spec.shape.required or ())
    }


def _read_node_pools(state: State, without: Collection[str]) -> list[NodePool] | None:
    if not (manifests := list(manifests_of_kind(state, NODE_POOL))):
        return []
    nodes = {name: state.nodes.facts(name) for name in state.nodes.names() if name not in without}
    try:
        scaling = (
            each for each in manifests if ManifestSection(each).at("spec").number("replicas", None) is None
        )
        return [_read_node_pool(each, nodes, _busy_nodes(state)) for each in scaling]
    except KeyError, TypeError, ValueError:
        return None


def _read_node_pool(
    manifest: Mapping[str, Any], nodes: Mapping[str, NodeFacts], busy: Collection[str | None]
) -> NodePool:
    name, spec = manifest["metadata"]["name"], ManifestSection(manifest).at("spec")
    template = spec.at("template")
    labels = {**template.at("metadata", "labels").fields, POOL_LABEL: name}
    stated = parse_term(
        {"matchExpressions": [each.fields for each in template.at("spec").items_of("requirements")]}
    )
    written = (*stated.labels, *(equals_requirement(*each) for each in labels.items()))
    requirements = tuple(map(resolve_label_alias, written))
    own = (node for node in nodes if nodes[node].labels.get(POOL_LABEL) == name)
    return NodePool(
        name,
        requirements,
        [parse_taint(each.fields) for each in template.at("spec").items_of("taints")],
        parse_amounts(spec.at("limits").fields),
        _instance_type_sizes(requirements, nodes.values()),
        [
            (_node_size(nodes[node]), node not in busy)
            for node in own
            if _uses_up_limits(nodes[node], is_busy=node in busy)
        ],
        _unready_obstacle(name, ManifestSection(manifest)),
    )


def _uses_up_limits(node: NodeFacts, *, is_busy: bool) -> bool:
    """Karpenter does not count a node that it removes. A node that boots is among those that may come."""
    is_leaving = any(each.key == "karpenter.sh/disrupted" for each in node.taints)
    return not is_leaving and (is_busy or not is_node_initializing(node.labels))


def _unready_obstacle(name: str, pool: ManifestSection) -> ScaleUpObstacle | None:
    conditions = {each.text("type"): each for each in pool.at("status").items_of("conditions")}
    failed = {kind: each for kind, each in conditions.items() if each.text("status") != "True"}
    if "Ready" not in failed:
        return None
    why, cure = f"NodePool {name} is not ready", f"repair what the conditions of NodePool {name} name"
    said = failed.get("NodeClassReady") or failed.get("ValidationSucceeded") or failed["Ready"]
    if "NodeClassReady" in failed:
        named = pool.at("spec", "template", "spec", "nodeClassRef")
        is_absent = said.text("reason") == "NodeClassNotFound"
        node_class = " ".join(filter(None, ("the node class", named.text("kind"), named.text("name"))))
        why = f"{node_class} of NodePool {name} {'does not exist' if is_absent else 'is not ready'}"
        cure = f"{'create' if is_absent else 'repair'} {node_class}, or name another in NodePool {name}"
    message = said.text("message")
    detail = (f"NodePool {name} is not ready, with the message ", QuotedText(repr(message)))
    return ScaleUpObstacle(why, cure, Distance.NOT_READY, details=(detail,) if message else ())


def _exact_size(shape: PodShape) -> dict[str, int]:
    return {name: int(amount) for name, amount in shape.requests}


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


def may_select_new_node(shape: PodShape, of_pool: Collection[Requirement] | None) -> bool:
    """Whether a Pod's node selector and affinity could match a new node of a NodePool.

    Pass None for the pool's requirements if they are unknown.
    """
    return any(_may_meet_all(term, of_pool) for term in _label_terms(shape))


def _may_meet_all(term: Sequence[Requirement], of_pool: Collection[Requirement] | None) -> bool:
    """Whether a new node could meet each requirement, and all together: it cannot be in two zones."""
    together = (*map(resolve_label_alias, term), *(of_pool or ()))
    return all(_may_meet(each, of_pool) and _may_meet(each, together) for each in term)


def allows_zone(shape: PodShape, zone: str) -> bool:
    terms = (map(resolve_label_alias, term) for term in _label_terms(shape))
    about_zones = (tuple(each for each in term if each.key == ZONE) for term in terms)
    return any(selects_labels(term, {ZONE: zone}) for term in about_zones)


def _label_terms(shape: PodShape) -> list[tuple[Requirement, ...]]:
    """Return the alternatives that a Pod's node selector and affinity leave to a new node."""
    terms = [()] if shape.required is None else [each.labels for each in shape.required if not each.fields]
    selector = [equals_requirement(*each) for each in shape.node_selector]
    return [(*selector, *term) for term in terms]


def resolve_label_alias(required: Requirement) -> Requirement:
    return Requirement(_LABEL_ALIASES.get(required.key, required.key), required.operator, required.values)


def _may_meet(required: Requirement, of_pool: Collection[Requirement] | None) -> bool:
    is_local_disk = isinstance(required, DiskRequirement) and _NODE_LABEL_OF_DRIVER.search(required.key)
    required = resolve_label_alias(required)
    if required.key == _HOSTNAME or is_local_disk:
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


def _pods_per_node(size: Mapping[str, int], shape: PodShape) -> int:
    return min((size.get(name, 0) // int(amount) for name, amount in shape.requests), default=ANY_NUMBER)
