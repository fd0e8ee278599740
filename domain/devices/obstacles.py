"""The reasons why a request cannot have a device."""

from fractions import Fraction
from typing import TypeAlias

import msgspec

from ganger.domain.devices.resource_claims import ConstraintFacts
from ganger.domain.kube.taints import Taint


class NotSelected(msgspec.Struct, frozen=True):
    """Selector number `index` is false, or fails with `error`. Without `device_class` it is the request's."""

    device_class: str | None
    index: int
    expression: str
    error: str | None


class DeviceInUse(msgspec.Struct, frozen=True):
    """`claims` use the device, or are claims of the same Pod which need it too. They are sorted keys."""

    claims: tuple[str, ...]


class CapacityShort(msgspec.Struct, frozen=True):
    """Only the quantity `free` of a capacity is left. It is None if the device has no such capacity."""

    capacity: str
    needed: str
    free: str | None


class ShareNotAllowed(msgspec.Struct, frozen=True):
    """The request asks for more of a capacity than the `requestPolicy` of the device allows."""

    capacity: str


class CounterShort(msgspec.Struct, frozen=True):
    """Other devices of the pool, such as partitions of the same GPU, leave too little of a counter."""

    counter_set: str
    counter: str
    needed: Fraction
    free: Fraction


class DeviceTainted(msgspec.Struct, frozen=True):
    """The request does not tolerate `taint`. It comes from the DeviceTaintRule `rule`, or from the driver."""

    taint: Taint
    rule: str | None


class ConstraintBroken(msgspec.Struct, frozen=True):
    """The `value` of the attribute conflicts with that of a chosen device. None means that it is missing."""

    constraint: ConstraintFacts
    value: str | None


DeviceObstacle: TypeAlias = (
    NotSelected
    | DeviceInUse
    | CapacityShort
    | ShareNotAllowed
    | CounterShort
    | DeviceTainted
    | ConstraintBroken
)
