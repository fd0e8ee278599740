"""The room on each node: now, at best, and if it were empty. Arrays have one element for each node."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.node_columns import AmountArray, Mask, NodeColumns, amount_array
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.node_affinity import NodeAffinityPlugin
from ganger.domain.nodes.plugins.node_declared_features import NodeDeclaredFeatures
from ganger.domain.nodes.plugins.plugin import NodeTrait
from ganger.domain.nodes.plugins.registry import NODE_FILTERS
from ganger.domain.nodes.pods_that_fit import count_pods_that_fit_per_node
from ganger.domain.objects import Pod
from ganger.interpreting.findings.shortage import Horizon, NodesWithTrait
from ganger.interpreting.findings.shortage_resources import is_unlisted
from ganger.why.checks.shortage.unlisted import UnlistedResources

CORDONED: Final = NodeTrait("is", "cordoned")
_UNLIMITED: Final = 1_000_000
type _RowsOfEqualPods = Sequence[tuple[PodShape, list[int]]]
"""For Pods with equal requests: the shape of one of them, and the row of each Pod's node."""


class NodeAccess(NamedTuple):
    """The nodes that a Pod selects, those of them that it may use, and what closes each of the others."""

    selected: Mask
    allowed: Mask
    closed_by: dict[NodeTrait, Mask]
    lacks_features: Mask


class NodeCapacity:
    """The free resources of the nodes at each horizon.

    `now` also counts what is reserved for other jobs. Without `at_best`, all other Pods are taken to end.
    Even on an empty node, the job's `own` running Pods and the `daemons` use their requests.
    `count_unhealthy` returns the unhealthy devices of a resource on some nodes. A host port or a device that
    is not among the `unlisted` resources limits nothing.
    """

    def __init__(
        self,
        now: NodeUsage,
        at_best: NodeUsage | None = None,
        own: Sequence[Pod] = (),
        daemons: Sequence[Pod] = (),
        count_unhealthy: Callable[[str, Sequence[str]], Mapping[str, int]] = lambda resource, nodes: {},
        unlisted: UnlistedResources | None = None,
    ) -> None:
        self.columns = now.columns
        self._now = now
        self._at_best = at_best
        self.own = own
        self.daemons = daemons
        self.count_unhealthy = count_unhealthy
        self._unlisted = unlisted
        self._free: dict[tuple[str, Horizon], AmountArray] = {}
        self._after_daemons: dict[str, AmountArray] = {}
        self._access: dict[PodShape, NodeAccess] = {}
        self._room: dict[tuple[PodShape, Horizon], AmountArray] = {}

    @property
    def known_horizons(self) -> list[Horizon]:
        return [each for each in Horizon if each is not Horizon.AT_BEST or self._at_best is not None]

    @cached_property
    def without_own_pods(self) -> NodeCapacity:
        """The capacity in which an empty node has only its daemons."""
        return NodeCapacity(self._now, daemons=self.daemons, unlisted=self._unlisted)

    def access(self, shape: PodShape) -> NodeAccess:
        if shape not in self._access:
            sizeless, disabled = replace(shape, requests=()), self._now.profile.disabled_filters
            self._access[shape] = self.columns.memoized(_node_access, sizeless, disabled)
        return self._access[shape]

    def room(self, shape: PodShape, horizon: Horizon) -> AmountArray:
        """Count the Pods of `shape` that fit on each node."""
        if (shape, horizon) not in self._room:
            self._room[shape, horizon] = self.room_by(shape, requests_of(shape), horizon)
        return self._room[shape, horizon]

    def room_by(self, shape: PodShape, resources: Iterable[str], horizon: Horizon) -> AmountArray:
        """Count the Pods of `shape` that would fit on each node if only `resources` mattered."""
        return self._count_pods(shape, {name: self.free(name, horizon) for name in resources})

    def room_if_allowed(self, shape: PodShape, horizon: Horizon, nodes: Mask) -> AmountArray:
        """Count the Pods of `shape` that would fit on each of `nodes` if they could use it."""
        limits = [(self.free(name, horizon), amount) for name, amount in requests_of(shape).items()]
        return count_pods_that_fit_per_node(limits, nodes * _UNLIMITED)

    def room_if_unreserved(self, shape: PodShape) -> AmountArray:
        return self._count_pods(shape, {name: self._unused_now(name) for name in requests_of(shape)})

    def free(self, resource: str, horizon: Horizon) -> AmountArray:
        if (resource, horizon) not in self._free:
            free = self._count_free(resource, horizon)
            if horizon is Horizon.AT_BEST:  # on that copy, a Job of the same tree may have run and ended
                free = np.minimum(free, self.free(resource, Horizon.IF_EMPTY))
            self._free[resource, horizon] = np.maximum(free, 0)
        return self._free[resource, horizon]

    def allocatable(self, resource: str) -> AmountArray:
        if unlisted := self._unlisted_with(resource):
            return unlisted.supplies[resource].total
        if is_unlisted(resource):
            return np.full(len(self.columns), _UNLIMITED)
        return self._column(self._now.allocatable, resource)

    def after_daemons(self, resource: str) -> AmountArray:
        if resource not in self._after_daemons:
            if unlisted := self._unlisted_with(resource):
                left = unlisted.unused(resource, Horizon.NOW, only=self.daemons)
            else:
                left = _without_requests(self.allocatable(resource), resource, self._daemon_rows)
            self._after_daemons[resource] = left
        return self._after_daemons[resource]

    def faulty_nodes(self, resource: str) -> Sequence[NodesWithTrait]:
        """Return the nodes that lack an unlisted resource because of a fault, such as a missing driver."""
        unlisted = self._unlisted_with(resource)
        return unlisted.supplies[resource].faulty if unlisted else ()

    def use_of(self, pod: Pod, resource: str) -> int:
        """Return the amount of `resource` that a bound Pod uses."""
        unlisted = self._unlisted_with(resource)
        return unlisted.use_of(pod, resource) if unlisted else request_of(pod.spec.shape, resource)

    def _count_free(self, resource: str, horizon: Horizon) -> AmountArray:
        usage = {Horizon.NOW: self._now, Horizon.AT_BEST: self._at_best}.get(horizon)
        if unlisted := self._unlisted_with(resource):
            if usage is None:
                return unlisted.unused(resource, Horizon.NOW, only=(*self.daemons, *self.own))
            return np.minimum(unlisted.unused(resource, horizon), unlisted.supplies[resource].limit_in(usage))
        if usage is None or resource not in usage.columns.column:
            return _without_requests(self.after_daemons(resource), resource, self._rows_of(self.own))
        return usage.free(usage.columns.column[resource])

    def _unused_now(self, resource: str) -> AmountArray:
        if unlisted := self._unlisted_with(resource):
            return unlisted.unused(resource, Horizon.NOW)
        return self.allocatable(resource) - self._column(self._now.used, resource)

    def _unlisted_with(self, resource: str) -> UnlistedResources | None:
        return self._unlisted if self._unlisted and resource in self._unlisted.supplies else None

    def _column(self, table: AmountArray, resource: str) -> AmountArray:
        if resource not in self.columns.column:
            return np.zeros(len(self.columns), dtype=np.int64)
        column: AmountArray = table[self.columns.column[resource]]
        return column

    @cached_property
    def _daemon_rows(self) -> _RowsOfEqualPods:
        return self._rows_of(self.daemons)

    def _rows_of(self, pods: Sequence[Pod]) -> _RowsOfEqualPods:
        """Each Pod of a DaemonSet has a shape of its own, since that names its node."""
        by_requests: dict[object, tuple[PodShape, list[int]]] = {}
        row_of = self.columns.row
        for pod in pods:
            if (row := row_of.get(pod.node or "")) is not None:
                shape = pod.spec.shape
                _, rows = by_requests.setdefault(shape.requests, (shape, []))
                rows.append(row)
        return list(by_requests.values())

    def _count_pods(self, shape: PodShape, free: dict[str, AmountArray]) -> AmountArray:
        limits = [(amounts, request_of(shape, resource)) for resource, amounts in free.items()]
        return count_pods_that_fit_per_node(limits, self.access(shape).allowed * _UNLIMITED)


def _without_requests(amounts: AmountArray, resource: str, pods: _RowsOfEqualPods) -> AmountArray:
    if not pods:
        return amounts
    left = amounts.tolist()
    for shape, rows in pods:
        request = request_of(shape, resource)
        for row in rows:
            left[row] -= request
    return amount_array([max(amount, 0) for amount in left])


def requests_of(shape: PodShape) -> dict[str, int]:
    """Return all that a Pod takes of a node: GPUs first, and its Pod slot last."""
    requests = sorted(shape.requests, key=lambda request: gpus_first_key(request[0]))
    return {**{name: int(amount) for name, amount in requests}, PODS: 1}


def request_of(shape: PodShape, resource: str) -> int:
    return 1 if resource == PODS else shape.requested(resource)


def _node_access(columns: NodeColumns, shape: PodShape, disabled: tuple[str, ...]) -> NodeAccess:
    plugins = [plugin for plugin in NODE_FILTERS if plugin.name not in disabled]
    refused = {plugin.name: plugin.refused_nodes(columns, shape) for plugin in plugins}
    no_nodes = np.zeros(len(columns), dtype=np.bool_)
    selected = ~refused.get(NodeAffinityPlugin.name, no_nodes)
    allowed = ~np.logical_or.reduce([no_nodes, *refused.values()])
    closed_by: dict[NodeTrait, Mask] = {}
    for row in np.flatnonzero(selected & ~allowed).tolist():
        # A taint says more than a cordon, which often only follows from it.
        traits = (plugin.describe_blocking_trait(columns.facts[row], shape) for plugin in reversed(plugins))
        trait = next(filter(None, traits), CORDONED)
        if trait.verb == "has":
            trait = trait._replace(rest=f"{trait.rest}, which it does not tolerate")
        if trait not in closed_by:
            closed_by[trait] = no_nodes.copy()
        closed_by[trait][row] = True
    return NodeAccess(selected, allowed, closed_by, refused.get(NodeDeclaredFeatures.name, no_nodes))
