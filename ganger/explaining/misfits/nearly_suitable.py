"""The nodes that a waiting Pod could use if one thing were different, and what that is.

They are found in the State, in which no member of a refused group is on a node. So the amounts are those that
are really free. Room that is held for another gang is not, and the Pod may not use an avoided node.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from typing import NamedTuple

import numpy as np

from ganger.domain.errors import PluginError
from ganger.domain.events import NodeReason, ResourceFinding, ShapeFinding
from ganger.domain.kube.gpu_names import is_accelerator
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.phrase import Phrase, RefList
from ganger.domain.kube.readable_amounts import format_amount, format_amount_pair, gpus_first_key
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import by_count
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.filter import all_filter_verdicts
from ganger.domain.nodes.node_columns import NO_DOMAIN, AmountArray, Mask
from ganger.domain.nodes.plugins.inter_pod_affinity import InterPodAffinity
from ganger.domain.nodes.plugins.node_affinity import NodeAffinityPlugin
from ganger.domain.nodes.plugins.node_resources_fit import NodeResourcesFit
from ganger.domain.nodes.plugins.node_unschedulable import NodeUnschedulable
from ganger.domain.nodes.plugins.plugin import NodeTrait
from ganger.domain.nodes.plugins.registry import NODE_FILTERS
from ganger.domain.nodes.plugins.taint_toleration import TaintToleration
from ganger.domain.nodes.pods_that_fit import NodeRoom, count_pods_that_fit_per_node
from ganger.domain.nodes.topology_counts import relevant_topology_counts
from ganger.domain.objects import Pod
from ganger.domain.scheduling.gpu.reservation import apply_reservations
from ganger.domain.scheduling.gpu.reservations import reservations_for_others
from ganger.domain.scheduling.nominated_nodes import blocking_nominated_pods, usage_with_nominated
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.state.state import State
from ganger.interpreting.describing.avoided_nodes import avoided_nodes, exclude_avoided_nodes
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.shortage import NodesWithTrait
from ganger.interpreting.findings.shortage_words.unusable_nodes import describe_nodes

_UNLIMITED = 1_000_000

_MAX_NODES = 512
"""No more nodes are looked at one by one."""


class NearNode(NamedTuple):
    """A node that would suit the Pod but for one obstacle, which `trait` describes.

    If a `resource` is lacking, `pods` are its users, the largest first, and `use` is the text that names
    them. Both are empty if the node is too small even when empty.
    """

    node: str
    kind: CauseKind
    trait: NodeTrait
    resource: str | None = None
    pods: tuple[Pod, ...] = ()
    use: Phrase = ()

    @property
    def change_effort_rank(self) -> int:
        """Return the rank of the change that the node needs; the smallest change is 0."""
        if self.kind is CauseKind.CORDONS:
            return 0
        if self.pods:
            return 1
        return 2 if self.kind is CauseKind.TAINTS else 3 if self.kind is CauseKind.RESOURCES else 4


class FreeAmounts(NamedTuple):
    """Free base units of a resource: on the Pod's best usable node, all usable nodes, and the others."""

    on_best_node: int
    in_cluster: int
    elsewhere: int


class NodeSuitability:
    """Evaluates every node for one waiting Pod. Its arrays have one element per node.

    Raises PluginError if a plugin of another package is enabled and cannot be used.
    """

    def __init__(self, state: State, pod: Pod, now: int) -> None:
        self._state, self._pod = state, pod
        self._usage = state.nodes.usage_for_cycle(state.profile_for([pod]))
        entity = state.entity_of(pod)
        others = () if entity is None else reservations_for_others(state, entity, now)
        apply_reservations(self._usage, held := [share for each in others for share in each.shares])
        self._held = {share.node for share in held}
        self.avoided = {} if entity is None else avoided_nodes(state, entity, [pod], now)
        exclude_avoided_nodes(self._usage, self.avoided)
        ((_, self._shape),) = pods_with_shapes(state, [pod])
        self._asked = {name: int(amount) for name, amount in self._shape.requests}
        self.allowed: Mask = node_eligibility(self._usage, self._shape).allowed
        """The nodes that the Pod may use, if they have enough free and no other Pod is in the way."""
        if self.avoided:
            self.allowed = self.allowed & ~np.isin(self._usage.names, list(self.avoided))

    @cached_property
    def refused_nodes_by_filter(self) -> defaultdict[str, Mask]:
        """A mask of the nodes that each filter rejects on its own. The cordon taint counts as a cordon."""
        usage, shape, found = self._usage, self._shape, defaultdict[str, Mask](lambda: self.allowed & False)
        for verdict in all_filter_verdicts(usage, shape):
            found[verdict.filter] |= verdict.refused_nodes
        taints, tainted = TaintToleration(), found[TaintToleration.name]
        for row in np.flatnonzero(tainted & found[NodeUnschedulable.name]).tolist():
            tainted[row] = taints.describe_blocking_trait(usage.columns.facts[row], shape) is not None
        return found

    def extra_pods_without_filter(self, reason: NodeReason) -> int:
        """Count how many more Pods would fit if the filter behind `reason` were disabled.

        For the resource filter, the nodes count as empty. Node affinity gives 0 if it already selects a node
        that is large enough. Each node that only the gang's own members blocked adds one Pod.
        """
        own, usage = self.refused_nodes_by_filter[reason.filter], self._usage
        alone = sum(mask.astype(np.int64) for mask in self.refused_nodes_by_filter.values()) == own
        free, empty = self._fitting_now_and_if_empty
        if reason.filter == NodeResourcesFit.name:
            is_one_each = self._shape.host_ports or relevant_topology_counts(usage, self._shape) is not None
            return int((empty - free)[alone & own if is_one_each else alone].sum())
        if reason.filter == NodeAffinityPlugin.name and empty[~own].any():
            return 0
        if reason.filter != NodeUnschedulable.name:
            free = free * ~(self.gpu_nodes_not_meant & ~self.allowed)
        return int(free[alone & own].sum()) + max(reason.count - int(own.sum()), 0)

    @cached_property
    def _fitting_now_and_if_empty(self) -> tuple[AmountArray, AmountArray]:
        return (
            self._count_fitting_per_node(self._usage.free),
            self._count_fitting_per_node(self._usage.allocatable.__getitem__),
        )

    @cached_property
    def gpu_nodes_not_meant(self) -> Mask:
        """A mask of the GPU nodes, if the Pod uses no GPU and its selectors allow nodes without one."""
        usage, has_gpus = self._usage, np.zeros_like(self.allowed)
        if self._pod.spec.entries or any(map(is_accelerator, self._asked)):
            return has_gpus
        for name, column in usage.columns.column.items():
            has_gpus |= is_accelerator(name) & (usage.allocatable[column] > 0)
        selected = ~self.refused_nodes_by_filter[NodeAffinityPlugin.name]
        return has_gpus & bool((selected & ~has_gpus).any() or not selected.any())

    def is_any_not_meant(self, nodes: Iterable[str]) -> bool:
        rows = self._usage.columns.row
        return any(self.gpu_nodes_not_meant[rows[each]] for each in nodes if each in rows)

    def _count_fitting_per_node(self, amounts: Callable[[int], AmountArray]) -> AmountArray:
        """Count the Pods that fit on each node; `amounts` returns a resource's available amounts."""
        limits, columns = np.full(len(self._usage), _UNLIMITED), self._usage.columns.column
        resources = (
            (amounts(columns[name]), asked) if name in columns else (limits * 0, 1)
            for name, asked in {**self._asked, PODS: 1}.items()
            if asked and name not in self._shape.from_devices
        )
        return count_pods_that_fit_per_node(resources, limits)

    @cached_property
    def _unusable_nodes(self) -> Mask:
        """A mask of the nodes ruled out by their labels, taints or cordon, or by inter-Pod affinity."""
        return ~self.allowed | self.refused_nodes_by_filter[InterPodAffinity.name]

    def free_per_node(self, resource: str) -> AmountArray:
        column = self._usage.columns.column.get(resource)
        if column is None:
            return np.zeros(len(self._usage), dtype=np.int64)
        free: AmountArray = np.maximum(self._usage.free(column), 0)
        return free

    def most_free_on_usable_node(self, resource: str) -> int:
        return int(self.free_per_node(resource)[~self._unusable_nodes].max(initial=0))

    def count_fitting_by_domain(self, resource: str, key: str) -> dict[str, tuple[int, int]]:
        """Return for each topology domain the free amount of `resource`, and how many Pods it serves."""
        free, domains = self.free_per_node(resource) * self.allowed, self._usage.columns.domains(key)
        sums = (domains.sum_by_domain(each).tolist() for each in (free, free // self._asked[resource]))
        return dict(zip(domains.names, zip(*sums, strict=True), strict=True))

    @property
    def fits_on_disallowed_node(self) -> bool:
        return bool((self.fitting_pods_per_node[self._unusable_nodes] > 0).any())

    @cached_property
    def fitting_pods_per_node(self) -> AmountArray:
        return self._usage.count_fitting_pods(self._shape, slice(None), limit=_UNLIMITED)

    def largest_allocatable(self, resource: str) -> int:
        """Return the largest allocatable amount of `resource` among the nodes that the Pod may use."""
        column = self._usage.columns.column.get(resource)
        return 0 if column is None else int(self._usage.allocatable[column][self.allowed].max(initial=0))

    def usable_free_amounts(self, finding: ResourceFinding) -> FreeAmounts:
        """Return the free amounts in `finding`, without those on nodes that the Pod may not use."""
        free = self.free_per_node(finding.name)
        elsewhere = free[self._unusable_nodes].tolist()
        in_cluster, best = int(finding.free_in_cluster), int(finding.free_on_best_node)
        if not any(elsewhere):
            return FreeAmounts(best, in_cluster, 0)
        if best <= max(elsewhere):
            taken = self.fitting_pods_per_node.astype(np.object_) * int(finding.asked)  # can exceed 64 bits
            left = np.maximum(free - taken, 0)[~self._unusable_nodes].tolist()
            best = min(best, max(left, default=0))
        return FreeAmounts(best, max(in_cluster - sum(elsewhere), best), sum(elsewhere))

    @cached_property
    def scarcest_resource(self) -> str | None:
        """The requested resource that most nodes lack; None if the Pod requests nothing.

        Nearly suitable nodes are counted first, then all usable nodes. GPUs win a tie.
        """
        lacking = [each.resource for each in self.nearly_suitable_nodes]

        def scarcity_key(name: str) -> tuple[int, int, tuple[int, str]]:
            short = self.allowed & (self.free_per_node(name) < self._asked[name])
            return -lacking.count(name), -int(np.count_nonzero(short)), gpus_first_key(name)

        return min(self._asked, key=scarcity_key, default=None)

    @cached_property
    def nearly_suitable_nodes(self) -> tuple[NearNode, ...]:
        """The nodes with just one obstacle for the Pod, the easiest to fix first."""
        found = [*self._nodes_refused_by_one_filter(), *self._nodes_short_of_one_resource()]
        return tuple(
            sorted(
                (each for each in found if each.node not in self._held),
                key=lambda near: near.change_effort_rank,
            )
        )

    def room_around_closed_nodes(self, key: str | None) -> Iterator[NodeRoom]:
        """Yield the room on each suitable node of the topology domains with tainted or cordoned nodes.

        Without `key`, all nodes are one domain.
        """
        usage = self._usage
        if_empty = self._count_fitting_per_node(usage.allocatable.__getitem__)
        domains = usage.columns.domains(key).of if key else np.full(len(usage), NO_DOMAIN + 1)
        suitable = (if_empty > 0) & (domains != NO_DOMAIN)
        closed = np.zeros_like(suitable)
        for verdict in node_eligibility(usage, self._shape).verdicts:
            if verdict.filter in (TaintToleration.name, NodeUnschedulable.name):
                closed |= verdict.refused_nodes
            else:
                suitable &= ~verdict.refused_nodes
        for row in np.flatnonzero(suitable & np.isin(domains, domains[suitable & closed])).tolist():
            node, now = usage.columns.facts[row], int(self.fitting_pods_per_node[row])
            yield NodeRoom(node, node.labels[key] if key else "", now, int(if_empty[row]), bool(closed[row]))

    def blocking_nominated_pods(self) -> list[Pod]:
        """Return the other Pods whose nomination to a node takes room that this Pod could use."""
        state, entity = self._state, self._state.entity_of(self._pod)
        if entity is None or not (state.nominated or state.daemons.nominated):
            return []
        own = list(state.pending_pods_of(entity))
        without, beside = (
            usage.count_fitting_pods(self._shape, slice(None), limit=len(own))
            for usage in (self._usage, usage_with_nominated(state, entity.priority, own))
        )
        fewer, rows = self.allowed & (beside < without), self._usage.columns.row
        found = (
            pod
            for pod in blocking_nominated_pods(state, entity.priority, own)
            if fewer[rows[str(pod.nominated)]]
        )
        return sorted(found, key=lambda pod: pod.key)

    def _nodes_refused_by_one_filter(self) -> Iterator[NearNode]:
        filters = [each for each in NODE_FILTERS if self._usage.profile.has_filter(each.name)]
        for row in np.flatnonzero(~self.allowed & (self.fitting_pods_per_node > 0))[:_MAX_NODES].tolist():
            node = self._usage.columns.facts[row]
            said = [
                (each.cause, found)
                for each in filters
                if (found := each.describe_blocking_trait(node, self._shape))
            ]
            if len(said) == 1 and (node.unschedulable or not self.gpu_nodes_not_meant[row]):
                ((cause, trait),) = said
                yield NearNode(node.name, CauseKind(cause), trait)

    def _nodes_short_of_one_resource(self) -> Iterator[NearNode]:
        """The nodes that have at least half of what the Pod requests of one resource, and enough of all
        others."""
        free = {name: self.free_per_node(name) for name in self._asked}
        lacking = sum((free[name] < asked).astype(np.int64) for name, asked in self._asked.items())
        for name, asked in self._asked.items():
            close = (free[name] < asked) & (free[name] * 2 >= asked)
            for row in np.flatnonzero(self.allowed & (lacking == 1) & close)[:_MAX_NODES].tolist():
                yield self._explain_node_shortage(
                    self._usage.columns.facts[row], name, int(free[name][row]), asked
                )

    def _explain_node_shortage(self, node: NodeFacts, resource: str, free: int, asked: int) -> NearNode:
        whole = int(node.allocatable.get(resource, 0))
        pods = self._pods_using_resource(node.name, resource)
        if whole < asked or not pods:
            has, _ = format_amount_pair(resource, free, asked)
            return NearNode(
                node.name, CauseKind.RESOURCES, NodeTrait("has", f"only {has} {resource}"), resource
            )
        has, of = format_amount_pair(resource, free, whole)
        used = format_amount(resource, sum(pod.spec.shape.requested(resource) for pod in pods))
        users = RefList.of(*(pod.subject for pod in pods))
        use = (", ", users, f" {by_count(len(pods), 'uses', 'use')} {used}")
        trait = NodeTrait("has", f"{has} of {of} {resource} free")
        return NearNode(node.name, CauseKind.RESOURCES, trait, resource, pods, use)

    def _pods_using_resource(self, node: str, resource: str) -> tuple[Pod, ...]:
        users = [pod for pod in self._pods_by_node.get(node, ()) if pod.spec.shape.requested(resource)]
        return tuple(sorted(users, key=lambda pod: (-pod.spec.shape.requested(resource), pod.key)))

    @cached_property
    def _pods_by_node(self) -> dict[str, list[Pod]]:
        return self._state.bound_pods_by_node()


def suitability_for_shape(state: State, shape: ShapeFinding, now: int) -> NodeSuitability | None:
    """Return the suitability of the nodes for the Pods of `shape`.

    None if none of these waits any more, or if they were tried on other nodes: in one topology domain, or
    before nodes came or went.
    """
    if shape.total != len(state.node_records):
        return None
    return suitability_for_pod(state, first_waiting_pod(state, shape), now)


def first_waiting_pod(state: State, shape: ShapeFinding) -> Pod | None:
    waiting = (state.pods[key] for key in shape.pods if key in state.pods)
    return next((pod for pod in waiting if pod.node is None and not pod.terminal), None)


def suitability_for_pod(state: State, pod: Pod | None, now: int) -> NodeSuitability | None:
    """Return the nodes' suitability for `pod`; None without a Pod, or if an added plugin is unusable."""
    try:
        return None if pod is None else NodeSuitability(state, pod, now)
    except PluginError:
        return None


def describe_nearly_suitable(near: Iterable[NearNode], *, most: int = 4) -> list[Phrase]:
    """Describe the first `most` obstacles on nearly suitable nodes: `n[1-3] are cordoned`."""
    alike: dict[tuple[NodeTrait, Phrase], list[str]] = {}
    for each in near:
        alike.setdefault((each.trait, each.use), []).append(each.node)
    said = [
        (describe_nodes(NodesWithTrait(tuple(sorted(nodes)), *trait)), *use)
        for (trait, use), nodes in list(alike.items())[:most]
    ]
    if left := sum(map(len, list(alike.values())[most:])):
        said.append((f"{left} more {by_count(left, 'node is', 'nodes are')} nearly suitable",))
    return said
