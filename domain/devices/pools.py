"""Pools: which devices a node can use, in the order in which the allocator tries them.

Source: k8s.io/dynamic-resource-allocation 0.37, GatherPools.
"""

from collections.abc import Collection
from typing import NamedTuple

from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.device import Device, counters_of
from ganger.domain.devices.resource_slices import PoolId, ResourceSliceFacts, reach_of
from ganger.domain.kube.node_facts import NodeFacts


class PoolOnNode(NamedTuple):
    """The devices of `pool` that a node can use.

    It is not `valid` if the slices for this node repeat a device name or name an unknown counter.
    """

    pool: "Pool"
    devices: list[Device]
    valid: bool
    has_binding_conditions: bool


class Pool:
    """The slices of the newest generation of a pool, by name. It is `complete` if all have been published."""

    def __init__(self, pool_id: PoolId, slices: Collection[ResourceSliceFacts]) -> None:
        generation = max(one.generation for one in slices)
        newest = sorted((one for one in slices if one.generation == generation), key=lambda one: one.name)
        self.id = pool_id
        self.complete = len(newest) == newest[0].slice_count
        self.counters = {
            counter: amount
            for one in newest
            for counter_set in one.counter_sets
            for counter, amount in counters_of(counter_set.get("name") or "", counter_set)
        }
        self._slices = [(one.reach, _devices(one)) for one in newest]
        self.devices = [device for _, devices in self._slices for device in devices]
        self._whole = self._part(self.devices, self.devices)

    def __str__(self) -> str:
        return "/".join(self.id)

    def on(self, node: NodeFacts) -> PoolOnNode | None:
        """What `node` can use; None if no slice reaches it."""
        usable: list[Device] = []
        listed: list[Device] = []
        reached = False
        for reach, devices in self._slices:
            near = devices if reach else [device for device in devices if device.reach.includes(node)]
            if reach.includes(node) if reach else near:
                reached = True
                usable += near
                listed += devices
        if not reached:
            return None
        return self._whole if len(usable) == len(self.devices) else self._part(usable, listed)

    def _part(self, usable: list[Device], listed: list[Device]) -> PoolOnNode:
        unique = len({device.id.name for device in listed}) == len(listed)
        known = all(counter in self.counters for device in listed for counter, _ in device.counters)
        waits = any(device.manifest.get("bindingConditions") for device in listed)
        return PoolOnNode(self, usable, unique and known, waits)


def _devices(facts: ResourceSliceFacts) -> list[Device]:
    driver, pool = facts.pool
    return [
        Device(DeviceId(driver, pool, one.get("name") or ""), one, facts.reach or reach_of(one))
        for one in facts.devices
    ]


class Pools:
    """All ResourceSlices by name, with an index by node. A `Pool` is made at its first use after a change."""

    def __init__(self) -> None:
        self.slices: dict[str, ResourceSliceFacts] = {}
        self._by_pool: dict[PoolId, dict[str, ResourceSliceFacts]] = {}
        self._by_node: dict[str | None, dict[str, PoolId]] = {}
        """The slices that name a node, with their pools. Under None are those which select nodes."""
        self._made: dict[PoolId, Pool] = {}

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

    def get(self, pool_id: PoolId) -> Pool:
        pool = self._made.get(pool_id)
        if pool is None:
            pool = self._made[pool_id] = Pool(pool_id, self._by_pool[pool_id].values())
        return pool

    def on(self, node: NodeFacts) -> list[PoolOnNode]:
        """The pools that reach `node`, by driver and name. Those with binding conditions come last."""
        near = {*self._by_node.get(node.name, {}).values(), *self._by_node.get(None, {}).values()}
        found = [part for pool_id in near if (part := self.get(pool_id).on(node)) is not None]
        return sorted(found, key=lambda part: (part.has_binding_conditions, part.pool.id))

    def is_local(self, device: Device, node: str) -> bool:
        """Whether only `node` can use the pool of `device`, with its names and counters."""
        return all(one.reach.node_name == node for one in self.get(device.id.pool_id).devices)

    def copy(self) -> "Pools":
        copied = Pools()
        copied.slices = dict(self.slices)
        copied._by_pool = {pool: dict(slices) for pool, slices in self._by_pool.items()}
        copied._by_node = {node: dict(slices) for node, slices in self._by_node.items()}
        copied._made = dict(self._made)
        return copied
