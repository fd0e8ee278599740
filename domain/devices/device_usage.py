"""Which claims hold which devices."""

from collections.abc import Hashable
from fractions import Fraction
from functools import cached_property
from typing import NamedTuple

from ganger.domain.devices.allocations import AllocatedDevice, Allocation, DeviceId
from ganger.domain.devices.resource_slices import PoolId
from ganger.domain.kube.quantities import parse_quantity


class DeviceHolder(NamedTuple):
    claim: str
    allocated: AllocatedDevice


class PoolUsage:
    """The holders of the allocated devices of one pool, by the name of the device. It never changes."""

    def __init__(self, holders: dict[str, tuple[DeviceHolder, ...]]) -> None:
        self.holders = holders

    @cached_property
    def pattern(self) -> Hashable:
        """What is taken, without the names of the pool and of the claims."""
        return frozenset(
            (name, *((bool(one.share_id), one.consumed_capacity) for _, one in holders))
            for name, holders in self.holders.items()
        )


_UNUSED = PoolUsage({})


class DeviceUsage:
    """The allocated devices. Admin access holds no device.

    With a `base` it starts as that, and keeps only its own changes. So a cycle copies nothing of the cluster.
    """

    def __init__(self, base: "DeviceUsage | None" = None) -> None:
        self._base = base
        self._pools: dict[PoolId, PoolUsage] = {}

    def copy(self) -> "DeviceUsage":
        copied = DeviceUsage(self._base)
        copied._pools = dict(self._pools)
        return copied

    def of_pool(self, pool: PoolId) -> PoolUsage:
        return self._pools.get(pool) or (_UNUSED if self._base is None else self._base.of_pool(pool))

    def holders(self, device: DeviceId) -> tuple[DeviceHolder, ...]:
        """One entry for a whole device, or one for each share, in no fixed order."""
        return self.of_pool(device.pool_id).holders.get(device.name, ())

    def consumed(self, device: DeviceId, capacity: str) -> Fraction:
        """How much of a capacity the shares of `device` have."""
        shares = (dict(holder.allocated.consumed_capacity) for holder in self.holders(device))
        return sum((parse_quantity(share.get(capacity, 0)) for share in shares), Fraction())

    def add(self, claim: str, allocation: Allocation) -> None:
        for one in allocation.devices:
            if not one.admin_access:
                self._set(one.device_id, (*self.holders(one.device_id), DeviceHolder(claim, one)))

    def remove(self, claim: str, allocation: Allocation) -> None:
        for one in allocation.devices:
            left = tuple(holder for holder in self.holders(one.device_id) if holder.claim != claim)
            self._set(one.device_id, left)

    def _set(self, device: DeviceId, holders: tuple[DeviceHolder, ...]) -> None:
        changed = {**self.of_pool(device.pool_id).holders, device.name: holders}
        if not holders:
            del changed[device.name]
        if changed or self._base is not None:
            self._pools[device.pool_id] = PoolUsage(changed)
        else:
            self._pools.pop(device.pool_id, None)
