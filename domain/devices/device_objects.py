"""The DeviceClasses, ResourceSlices, ResourceClaims, templates and DeviceTaintRules of a cluster.

`DeviceUsage` records which claims use which devices.
"""

from collections.abc import Hashable, Iterator, Mapping
from fractions import Fraction
from functools import cached_property
from typing import Any, NamedTuple

from ganger.domain.devices.allocations import AllocatedDevice, Allocation, DeviceId
from ganger.domain.devices.pools import Pools
from ganger.domain.devices.resource_claims import (
    ClaimedDevices,
    DeviceClassFacts,
    ResourceClaimFacts,
    parse_claim_spec,
    parse_device_class,
    parse_resource_claim,
)
from ganger.domain.devices.resource_slices import (
    NOT_UNDERSTOOD,
    DeviceTaintRuleFacts,
    PoolId,
    PublishedDevice,
    parse_device_taint_rule,
    parse_resource_slice,
)
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.taints import Taint, parse_taint

CLASS_RESOURCE_PREFIX = "deviceclass.resource.kubernetes.io/"


class DeviceObjects:
    """The parsed DRA objects of a cluster, by key. The order in which they are added does not matter."""

    def __init__(self) -> None:
        self.classes: dict[str, DeviceClassFacts] = {}
        self.claims: dict[str, ResourceClaimFacts] = {}
        self.templates: dict[str, ClaimedDevices] = {}
        self.pools = Pools()
        self.usage = DeviceUsage()
        self.taint_rules: dict[str, DeviceTaintRuleFacts] = {}
        self.not_understood: frozenset[str] = frozenset()
        """The ResourceSlices whose devices are not known."""

    def put(self, kind: str, key: str, manifest: Mapping[str, Any]) -> None:
        match kind:
            case "DeviceClass":
                self.classes[key] = parse_device_class(key, manifest)
            case "ResourceClaim":
                self._put_claim(parse_resource_claim(key, manifest))
            case "ResourceClaimTemplate":
                self.templates[key] = parse_claim_spec((manifest.get("spec") or {}).get("spec") or {})
            case "ResourceSlice":
                self.pools.put(parse_resource_slice(key, manifest))
                self.not_understood -= {key}
                if NOT_UNDERSTOOD in ((manifest.get("metadata") or {}).get("annotations") or ()):
                    self.not_understood |= {key}
            case "DeviceTaintRule":
                self.taint_rules[key] = parse_device_taint_rule(manifest)
            case _:
                raise ValueError(f"{kind} is no kind for devices")

    def remove(self, kind: str, key: str) -> None:
        """Remove a DRA object by kind and key. The object must exist."""
        match kind:
            case "DeviceClass":
                del self.classes[key]
            case "ResourceClaim":
                self._remove_claim(key)
            case "ResourceClaimTemplate":
                del self.templates[key]
            case "ResourceSlice":
                self.pools.remove(key)
                self.not_understood -= {key}
            case "DeviceTaintRule":
                del self.taint_rules[key]
            case _:
                raise ValueError(f"{kind} is no kind for devices")

    def _put_claim(self, claim: ResourceClaimFacts) -> None:
        if claim.key in self.claims:
            self._remove_claim(claim.key)
        self.claims[claim.key] = claim
        if claim.allocation is not None:
            self.usage.add(claim.key, claim.allocation)

    def _remove_claim(self, key: str) -> None:
        allocation = self.claims.pop(key).allocation
        if allocation is not None:
            self.usage.remove(key, allocation)

    def claims_reserved_only_for(self, uid: str) -> list[str]:
        """The keys of the allocated claims whose only consumer has this `uid`, sorted."""
        return sorted(
            key
            for key, claim in self.claims.items()
            if claim.allocation is not None and [one.uid for one in claim.reserved_for] == [uid]
        )

    def taints_of(self, device: PublishedDevice) -> Iterator[tuple[Taint, str | None]]:
        """Yield a device's taints, each with its DeviceTaintRule's name; the driver's first, with None."""
        for taint in device.manifest.get("taints") or ():
            yield parse_taint(taint), None
        for name, rule in sorted(self.taint_rules.items()):
            if rule.applies_to(device.id):
                yield rule.taint, name

    def class_for_extended_resource(self, resource: str) -> DeviceClassFacts | None:
        """Return the newest DeviceClass that backs an extended resource (ties by name), or None."""
        if resource.startswith(CLASS_RESOURCE_PREFIX):
            return self.classes.get(resource.removeprefix(CLASS_RESOURCE_PREFIX))
        serving = [one for one in self.classes.values() if one.extended_resource == resource]
        return max(sorted(serving, key=lambda one: one.name), key=lambda one: one.created, default=None)

    def copy(self) -> DeviceObjects:
        copied = DeviceObjects()
        copied.classes = dict(self.classes)
        copied.claims = dict(self.claims)
        copied.templates = dict(self.templates)
        copied.pools = self.pools.copy()
        copied.usage = self.usage.copy()
        copied.taint_rules = dict(self.taint_rules)
        copied.not_understood = self.not_understood
        return copied


class DeviceUser(NamedTuple):
    claim: str
    allocated: AllocatedDevice


class PoolUsage:
    """An immutable map from each allocated device of one pool to the claims that use it."""

    def __init__(self, holders: dict[str, tuple[DeviceUser, ...]]) -> None:
        self.holders = holders

    @cached_property
    def usage_signature(self) -> Hashable:
        """A hashable summary of the allocations, without the names of the pool and of the claims."""
        return frozenset(
            (name, *((bool(one.share_id), one.consumed_capacity) for _, one in holders))
            for name, holders in self.holders.items()
        )


_UNUSED = PoolUsage({})


class DeviceUsage:
    """Tracks which claims use which devices. Admin access does not count as use.

    It can overlay a `base` instance and store only the differences, so a scheduling cycle copies nothing.
    """

    def __init__(self, base: DeviceUsage | None = None) -> None:
        self._base = base
        self._pools: dict[PoolId, PoolUsage] = {}

    def copy(self) -> DeviceUsage:
        copied = DeviceUsage(self._base)
        copied._pools = dict(self._pools)
        return copied

    def of_pool(self, pool: PoolId) -> PoolUsage:
        return self._pools.get(pool) or (_UNUSED if self._base is None else self._base.of_pool(pool))

    def users_of(self, device: DeviceId) -> tuple[DeviceUser, ...]:
        """Return the claims that use a device, unordered; a shared device has one entry per share."""
        return self.of_pool(device.pool_id).holders.get(device.name, ())

    def consumed_capacity(self, device: DeviceId, capacity: str) -> Fraction:
        """Return how much of a shared device's named capacity its allocations consume in total."""
        shares = (dict(holder.allocated.consumed_capacity) for holder in self.users_of(device))
        return sum((parse_quantity(share.get(capacity, 0)) for share in shares), Fraction())

    def add(self, claim: str, allocation: Allocation) -> None:
        for one in allocation.devices:
            if not one.admin_access:
                self._set_users(one.device_id, (*self.users_of(one.device_id), DeviceUser(claim, one)))

    def remove(self, claim: str, allocation: Allocation) -> None:
        for one in allocation.devices:
            left = tuple(holder for holder in self.users_of(one.device_id) if holder.claim != claim)
            self._set_users(one.device_id, left)

    def _set_users(self, device: DeviceId, holders: tuple[DeviceUser, ...]) -> None:
        changed = {**self.of_pool(device.pool_id).holders, device.name: holders}
        if not holders:
            del changed[device.name]
        if changed or self._base is not None:
            self._pools[device.pool_id] = PoolUsage(changed)
        else:
            self._pools.pop(device.pool_id, None)
