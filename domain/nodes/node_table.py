"""The node table: the nodes of a State, and what the Pods on them use.

The reducer counts one Pod at a time, a cycle reads columns of all nodes. So a change only marks its node as
stale, and `update_columns` computes the columns of all stale nodes together, when a cycle asks for them. What
is counted for each node is how many Pods of each shape it has: on a large cluster, far fewer shapes than
Pods.
"""

from collections.abc import Mapping
from copy import copy

import numpy as np
from msgspec.structs import replace

from ganger.domain.errors import CorruptLog
from ganger.domain.kube.host_ports import HostPorts
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import DEFAULT_PROFILE, Profile
from ganger.domain.kube.resources import CPU, GPU_DEVICES, MEMORY, PODS
from ganger.domain.nodes.node_columns import AmountArray, NodeColumns, amount_array
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.pods_on_nodes import PodsOnNodes

_MAX_TOUCHES_PER_NODE = 4
"""A NodeUsage is replaced once each node was touched so many times on average, as its list only grows."""


class NodeTable:
    """Nodes by name, and the Pods on them by shape; mutable, owned by one State.

    Pods can be on a node that does not exist. They count as soon as a node of this name is added.
    """

    def __init__(self) -> None:
        self._facts: dict[str, NodeFacts] = {}
        self._pods: dict[str, Mapping[PodShape, int]] = {}
        """The counts of a node are replaced, never changed, so that copies of the table can share them."""
        self._ports = HostPorts()
        self.pods_on_nodes = PodsOnNodes()
        self._columns = NodeColumns(())
        self._empty_is_domain = True
        self._gpu_resources: tuple[str, ...] = ()
        self.gpu_devices: dict[str, int] = {}
        """How many GPU_DEVICES each node has. Only the columns have this resource, not the facts."""
        self._outdated = False
        """Whether `_facts` have changed since `_columns` was made of them."""
        self._used: AmountArray = _zero_usage(self._columns)
        """As `NodeUsage.used`, for the rows of `_columns`; outdated for the nodes in `_stale`."""
        self._stale: set[str] = set()
        self._usages: dict[Profile, NodeUsage] = {}
        """One for each profile, with the caches that cycles have filled."""

    def __len__(self) -> int:
        return len(self._facts)

    def __contains__(self, name: str) -> bool:
        return name in self._facts

    def names(self) -> list[str]:
        """The names of the nodes, sorted."""
        return sorted(self._facts)

    def facts(self, name: str) -> NodeFacts:
        """Return the facts of the node `name`. Raises KeyError if there is none."""
        return self._facts[name]

    def set_empty_label_is_domain(self, *, as_domain: bool) -> None:
        self._outdated |= as_domain != self._empty_is_domain
        self._empty_is_domain = as_domain

    def set_gpu_resources(self, resources: tuple[str, ...]) -> None:
        self._outdated |= resources != self._gpu_resources
        self._gpu_resources = resources

    def set_gpu_device_count(self, node: str, count: int) -> None:
        self._outdated |= count != self.gpu_devices.pop(node, 0)
        if count:
            self.gpu_devices[node] = count

    def put(self, facts: NodeFacts) -> None:
        if self._facts.get(facts.name) != facts:
            self._facts[facts.name] = facts
            self._outdated = True

    def remove(self, name: str) -> None:
        """Remove a node; its Pods stay counted under its name. Raises KeyError if there is none."""
        del self._facts[name]
        self._outdated = True

    def add_pods(self, node: str, shape: PodShape, peer: Peer | None = None, count: int = 1) -> None:
        """Record `count` equal Pods on `node`, even if no such node exists yet.

        `peer` is the Pod as affinity and spread rules see it; None if no such rule can match it.
        """
        pods = self._pods.get(node, {})
        self._pods[node] = {**pods, shape: pods.get(shape, 0) + count}
        self._stale.add(node)
        if shape.host_ports:
            self._ports.reserve(node, shape.host_ports, count)
        if peer is not None:
            self.pods_on_nodes.add_pods(node, peer, count)

    def remove_pod(self, node: str, shape: PodShape, peer: Peer | None = None) -> None:
        """Remove one Pod of this shape from the counts of `node`. Raises CorruptLog if there is none."""
        pods = {**self._pods.get(node, {})}
        if shape not in pods:
            raise CorruptLog(f"no Pod of this shape is on node {node!r}: {shape}")
        pods[shape] -= 1
        if not pods[shape]:
            del pods[shape]
        self._pods[node] = pods
        if not pods:
            del self._pods[node]
        self._stale.add(node)
        if shape.host_ports:
            self._ports.release(node, shape.host_ports)
        if peer is not None:
            self.pods_on_nodes.remove_pod(node, peer)

    def pods(self, node: str) -> Mapping[PodShape, int]:
        """Return the number of Pods of each shape on `node`."""
        return self._pods.get(node, {})

    def used(self, node: str) -> dict[str, int]:
        """Return the requests of the Pods on `node`, by resource in base units, `pods` first."""
        used = self._used_with_gpu_devices(node)
        used.pop(GPU_DEVICES, None)
        return used

    def free(self, node: str) -> dict[str, int]:
        """Return the free amount, maybe negative, of each resource of `node`, GPU_DEVICES included."""
        used, has = (
            self._used_with_gpu_devices(node),
            self._facts_with_gpu_devices(self._facts[node]).allocatable,
        )
        return {name: int(amount) - used.get(name, 0) for name, amount in has.items()}

    def _facts_with_gpu_devices(self, facts: NodeFacts) -> NodeFacts:
        count = self.gpu_devices.get(facts.name)
        return replace(facts, allocatable={**facts.allocatable, GPU_DEVICES: count}) if count else facts

    def _used_with_gpu_devices(self, node: str) -> dict[str, int]:
        used = {PODS: 0, CPU: 0, MEMORY: 0}
        for shape, count in self.pods(node).items():
            used[PODS] += count
            for resource, amount in shape.requests:
                used[resource] = used.get(resource, 0) + count * int(amount)
        return used

    def allocatable_and_used_totals(self) -> dict[str, tuple[int, int]]:
        """Return the allocatable and used amounts of all nodes together, by resource in base units."""
        self.update_columns()
        columns = self._columns
        pairs = zip(columns.resources, columns.allocatable, self._used, strict=False)  # that has two more
        return {
            name: (sum(has.tolist()), sum(used.tolist())) for name, has, used in pairs if name != GPU_DEVICES
        }

    def usage_for_cycle(self, profile: Profile = DEFAULT_PROFILE) -> NodeUsage:
        """Return a copy of the current usage of all nodes, which one scheduling cycle may change."""
        self.update_columns()
        usage = self._usages.get(profile)
        if usage is None:
            usage = self._usages[profile] = NodeUsage(
                self._columns, self._used, self._ports, self.pods_on_nodes, profile
            )
        return usage.copy_for_cycle()

    def current_columns(self) -> NodeColumns:
        """Return the nodes as arrays. They stay the same object for as long as no node changes."""
        if self._outdated:
            self._rebuild_columns()
        return self._columns

    def update_columns(self) -> None:
        """Refresh the node arrays and their usage now, to save the next scheduling cycle that work."""
        if self._outdated:
            self._rebuild_columns()
        self._recompute_stale_usage()

    def copy(self) -> NodeTable:
        """Return an independent table. It shares the columns, which are replaced and never changed."""
        other = copy(self)
        other._facts = self._facts.copy()
        other._pods = self._pods.copy()
        other._ports = self._ports.copy()
        other.pods_on_nodes = self.pods_on_nodes.copy()
        other.gpu_devices = self.gpu_devices.copy()
        other._used = self._used.copy()
        other._stale = self._stale.copy()
        other._usages = {}
        return other

    def _rebuild_columns(self) -> None:
        """Rebuild the node arrays after a node change, preserving the usage of the remaining nodes."""
        old, facts = self._columns, map(self._facts_with_gpu_devices, self._facts.values())
        self._columns = NodeColumns(
            facts, empty_is_domain=self._empty_is_domain, gpu_resources=self._gpu_resources
        )
        old_rows = np.array([old.row.get(name, -1) for name in self._columns.names], dtype=np.intp)
        if old.resources != self._columns.resources:
            old_rows = np.full_like(old_rows, -1)
        has_old_row = old_rows >= 0
        used: AmountArray = _zero_usage(self._columns)
        if self._used.dtype == np.object_:
            used = used.astype(np.object_)
        if has_old_row.any():
            used[:, has_old_row] = self._used[:, old_rows[has_old_row]]
        self._used = used
        self._usages.clear()
        self._stale.update(self._columns.names[row] for row in np.flatnonzero(~has_old_row))
        self._outdated = False

    def _recompute_stale_usage(self) -> None:
        row_of = self._columns.row
        empty = [row_of[node] for node in self._stale if node in row_of and node not in self._pods]
        stale = [node for node in self._stale if node in row_of and node in self._pods]
        self._stale.clear()
        if empty:
            self._used[:, empty] = 0
        rows = [row_of[node] for node in stale]
        if stale:
            amounts = amount_array([self._used_amounts_of_node(node) for node in stale])
            if amounts.dtype == np.object_:
                self._used = self._used.astype(np.object_)
            self._used[:, rows] = amounts.T
        for profile, usage in list(self._usages.items()):
            if len(usage.touched) > _MAX_TOUCHES_PER_NODE * len(self._columns):
                del self._usages[profile]
            elif empty or rows:
                usage.replace_used_amounts(self._used, [*empty, *rows])

    def _used_amounts_of_node(self, node: str) -> list[int]:
        """Sum the requests of the Pods on `node`, in the resource order of `NodeUsage.used`.

        This bypasses the per-shape cache, since running Pods can have more shapes than fit into it.
        """
        used = self._used_with_gpu_devices(node)
        cpu = memory = 0
        for shape, count in self.pods(node).items():
            cpu += count * int(shape.scored_cpu)
            memory += count * int(shape.scored_memory)
        return [*[used.get(resource, 0) for resource in self._columns.resources], cpu, memory]


def _zero_usage(columns: NodeColumns) -> AmountArray:
    return np.zeros((len(columns.resources) + 2, len(columns)), dtype=np.int64)
