"""The reasons why a request cannot have a device."""

from fractions import Fraction
from typing import TypeAlias

import msgspec

from ganger.domain.devices.resource_claims import ConstraintFacts
from ganger.domain.kube.taints import Taint


class NotSelected(msgspec.Struct, frozen=True):
    """A device fails selector number `index` of `device_class` (None: of the request), maybe by `error`."""

    device_class: str | None
    index: int
    expression: str
    error: str | None


class DeviceInUse(msgspec.Struct, frozen=True):
    """A device is taken by `claims` (sorted keys), which may be other claims of the same Pod."""

    claims: tuple[str, ...]


class CapacityShort(msgspec.Struct, frozen=True):
    """A device has only `free` left of a capacity; `free` is None if it has no such capacity."""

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
    """A device's attribute `value` (None: missing) breaks a matchAttribute or distinctAttribute rule."""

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
