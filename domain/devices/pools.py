"""Pools: which devices a node can use, in the order in which the allocator tries them.

Source: k8s.io/dynamic-resource-allocation 0.37, GatherPools.
"""

import hashlib
from collections.abc import Collection
from fractions import Fraction
from functools import cached_property
from typing import Any, NamedTuple

import msgspec

from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.resource_slices import (
    CounterId,
    PoolId,
    PublishedDevice,
    ResourceSliceFacts,
    parse_counters,
    parse_node_reach,
)
from ganger.domain.kube.node_facts import NodeFacts

AttributeNames = frozenset[str] | None
"""A set of attribute names; None stands for all."""

_MAX_CACHED_DIGESTS = 16


class PoolOnNode(NamedTuple):
    """The devices of `pool` that a node can use.

    It is not `valid` if the slices for this node repeat a device name, or if the pool has invalid counters.
    """

    pool: DevicePool
    devices: list[PublishedDevice]
    valid: bool
    has_binding_conditions: bool


class DevicePool:
    """A DRA pool: its ResourceSlices of the newest generation, by name. `complete` means none is missing."""

    def __init__(self, pool_id: PoolId, slices: Collection[ResourceSliceFacts]) -> None:
        generation = max(one.generation for one in slices)
        newest = sorted((one for one in slices if one.generation == generation), key=lambda one: one.name)
        self.id = pool_id
        self.complete = len(newest) == newest[0].slice_count
        self.slices = newest
        self._reaches = [reach for one in newest for reach in one.node_reaches]
        self._digests: dict[AttributeNames, bytes] = {}
        self._published = list(slices)
        self._parts: dict[frozenset[str], DevicePool] = {}

    def __str__(self) -> str:
        return "/".join(self.id)

    @cached_property
    def counters(self) -> dict[CounterId, Fraction]:
        sets = (counter_set for one in self.slices for counter_set in one.counter_sets)
        return dict(counter for one in sets for counter in parse_counters(one.get("name") or "", one))

    @cached_property
    def _has_valid_counters(self) -> bool:
        """Whether the names of counter sets are unique, and devices consume only counters that exist."""
        names = [counter_set.get("name") for one in self.slices for counter_set in one.counter_sets]
        consumed = (counter for device in self.devices for counter, _ in device.counters)
        return len(set(names)) == len(names) and all(counter in self.counters for counter in consumed)

    @cached_property
    def devices(self) -> list[PublishedDevice]:
        return [device for devices in self._devices_by_slice for device in devices]

    @cached_property
    def _devices_by_slice(self) -> list[list[PublishedDevice]]:
        return list(map(_devices_of_slice, self.slices))

    @cached_property
    def _whole_pool_on_node(self) -> PoolOnNode:
        return self._build_pool_on_node(self.devices, self.devices)

    def is_local_to(self, node: str) -> bool:
        return all(reach.node_name == node for one in self._published for reach in one.node_reaches)

    def restricted_to_node_slices(self, node: NodeFacts) -> DevicePool:
        """Return a pool of only the slices that a node can access, as Kubernetes does.

        Returns this pool unchanged if those slices do not form a complete pool.
        """
        if self.complete and len(self.slices) == len(self._published):
            return self
        near = [
            one for one in self._published if any(reach.includes_node(node) for reach in one.node_reaches)
        ]
        names = frozenset(one.name for one in near)
        if near and names not in self._parts:
            self._parts[names] = DevicePool(self.id, near)
        return self._parts[names] if near and self._parts[names].complete else self

    def reachable_flags(self, node: NodeFacts) -> tuple[bool, ...]:
        """Return whether the node can access each slice (each device, with `perDeviceNodeSelection`)."""
        return tuple([reach.includes_node(node) for reach in self._reaches])

    def digest(self, read: AttributeNames) -> bytes:
        """Hash the pool's content, ignoring its name, its nodes, and attribute values not named in `read`."""
        digest = self._digests.get(read)
        if digest is None:
            if len(self._digests) >= _MAX_CACHED_DIGESTS:
                self._digests.clear()
            slices = [
                (
                    one.reach is None,
                    one.counter_sets,
                    [_mask_unread_attributes(device, read) for device in one.devices],
                )
                for one in self.slices
            ]
            content = msgspec.json.encode((self.id[0], self.complete, slices))
            digest = self._digests[read] = hashlib.sha256(content).digest()
        return digest

    def devices_usable_on_node(self, node: NodeFacts) -> PoolOnNode | None:
        """Return the pool's devices that a node can use; None if it can access none of the slices."""
        if not any(self.reachable_flags(node)):
            return None
        usable: list[PublishedDevice] = []
        listed: list[PublishedDevice] = []
        for devices in self._devices_by_slice:
            if near := [device for device in devices if device.reach.includes_node(node)]:
                usable += near
                listed += devices
        return (
            self._whole_pool_on_node
            if len(usable) == len(self.devices)
            else self._build_pool_on_node(usable, listed)
        )

    def _build_pool_on_node(self, usable: list[PublishedDevice], listed: list[PublishedDevice]) -> PoolOnNode:
        unique = len({device.id.name for device in listed}) == len(listed)
        waits = any(device.manifest.get("bindingConditions") for device in listed)
        valid = unique and self._has_valid_counters
        return PoolOnNode(self, usable, valid, waits and valid and self.complete)


def _mask_unread_attributes(device: dict[str, Any], read: AttributeNames) -> dict[str, Any]:
    """The device without the values of attributes that no selector or constraint reads."""
    if read is None:
        return device
    attributes = {
        name: typed if name in read else "unread" for name, typed in (device.get("attributes") or {}).items()
    }
    return {**device, "attributes": attributes}


def _devices_of_slice(facts: ResourceSliceFacts) -> list[PublishedDevice]:
    driver, pool = facts.pool
    return [
        PublishedDevice(
            DeviceId(driver, pool, one.get("name") or ""), one, facts.reach or parse_node_reach(one)
        )
        for one in facts.devices
    ]


class Pools:
    """An index of all ResourceSlices by name, pool and node. DevicePools are built lazily and cached."""

    def __init__(self) -> None:
        self.slices: dict[str, ResourceSliceFacts] = {}
        self._by_pool: dict[PoolId, dict[str, ResourceSliceFacts]] = {}
        self._by_node: dict[str | None, dict[str, PoolId]] = {}
        """The slices that name a node, with their pools. Under None are those which select nodes."""
        self._made: dict[PoolId, DevicePool] = {}

    def put(self, facts: ResourceSliceFacts) -> None:
        if facts.name in self.slices:
            self.remove(facts.name)
        self.slices[facts.name] = facts
        self._made.pop(facts.pool, None)
        self._by_pool.setdefault(facts.pool, {})[facts.name] = facts
        for node in facts.node_names:
            self._by_node.setdefault(node, {})[facts.name] = facts.pool

    def remove(self, name: str) -> None:
        facts = self.slices.pop(name)
        self._made.pop(facts.pool, None)
        del self._by_pool[facts.pool][name]
        if not self._by_pool[facts.pool]:
            del self._by_pool[facts.pool]
        for node in facts.node_names:
            del self._by_node[node][name]
            if not self._by_node[node]:
                del self._by_node[node]

    def get(self, pool_id: PoolId) -> DevicePool:
        pool = self._made.get(pool_id)
        if pool is None:
            pool = self._made[pool_id] = DevicePool(pool_id, self._by_pool[pool_id].values())
        return pool

    def node_names(self) -> list[str | None]:
        """Return the slices' `nodeName`s, unordered, and None if any slice uses a selector or `allNodes`."""
        return list(self._by_node)

    def nodes_of_slice_pool(self, slice_name: str) -> set[str | None]:
        """Return the node names of all slices in the same pool as this slice; empty if it is unknown.

        None in the result stands for a node selector or `allNodes`.
        """
        facts = self.slices.get(slice_name)
        return (
            set()
            if facts is None
            else {n for one in self._by_pool[facts.pool].values() for n in one.node_names}
        )

    def candidates_for_node(self, node: str) -> list[DevicePool]:
        """Return the pools that a node might be able to access, sorted by driver and name."""
        ids = {*self._by_node.get(node, {}).values(), *self._by_node.get(None, {}).values()}
        return list(map(self.get, sorted(ids)))

    def usable_on_node(self, node: NodeFacts) -> list[PoolOnNode]:
        """Return the pools that a node can use, in allocation order: those with binding conditions last."""
        found = [
            part
            for pool in self.candidates_for_node(node.name)
            if (part := pool.restricted_to_node_slices(node).devices_usable_on_node(node)) is not None
        ]
        return sorted(found, key=lambda part: part.has_binding_conditions)

    def copy(self) -> Pools:
        copied = Pools()
        copied.slices = dict(self.slices)
        copied._by_pool = {pool: dict(slices) for pool, slices in self._by_pool.items()}
        copied._by_node = {node: dict(slices) for node, slices in self._by_node.items()}
        copied._made = dict(self._made)
        return copied
