"""Which claims hold which devices."""

from fractions import Fraction
from typing import NamedTuple

from ganger.domain.devices.allocations import AllocatedDevice, Allocation, DeviceId
from ganger.domain.kube.quantities import parse_quantity


class DeviceHolder(NamedTuple):
    claim: str
    allocated: AllocatedDevice


class DeviceUsage:
    """The allocated devices. Admin access holds no device.

    With a `base` it starts as that, and keeps only its own changes. So a cycle copies nothing of the cluster.
    """

    def __init__(self, base: "DeviceUsage | None" = None) -> None:
        self._base = base
        self._holders: dict[DeviceId, tuple[DeviceHolder, ...]] = {}

    def copy(self) -> "DeviceUsage":
        copied = DeviceUsage(self._base)
        copied._holders = dict(self._holders)
        return copied

    def holders(self, device: DeviceId) -> tuple[DeviceHolder, ...]:
        """One entry for a whole device, or one for each share, in no fixed order."""
        own = self._holders.get(device)
        if own is not None:
            return own
        return () if self._base is None else self._base.holders(device)

    def consumed(self, device: DeviceId, capacity: str) -> Fraction:
        """How much of a capacity the shares of `device` have."""
        shares = (dict(holder.allocated.consumed_capacity) for holder in self.holders(device))
        return sum((parse_quantity(share.get(capacity, 0)) for share in shares), Fraction())

    def add(self, claim: str, allocation: Allocation) -> None:
        for one in allocation.devices:
            if not one.admin_access:
                self._holders[one.device_id] = (*self.holders(one.device_id), DeviceHolder(claim, one))

    def remove(self, claim: str, allocation: Allocation) -> None:
        for one in allocation.devices:
            left = tuple(holder for holder in self.holders(one.device_id) if holder.claim != claim)
            if left or self._base is not None:
                self._holders[one.device_id] = left
            else:
                self._holders.pop(one.device_id, None)
