"""The reasons why a request cannot have a device."""

from fractions import Fraction

import msgspec

from ganger.domain.devices.resource_claims import ConstraintFacts
from ganger.domain.kube.taints import Taint


class NotSelected(msgspec.Struct, frozen=True):
    """A device is rejected because a CEL selector was false, or failed with `error`.

    `index` is the selector's position in `device_class`, or in the request if `device_class` is None.
    """

    device_class: str | None
    index: int
    expression: str
    error: str | None


class DeviceInUse(msgspec.Struct, frozen=True):
    """A device is already allocated to other claims (sorted keys), possibly of the same Pod."""

    claims: tuple[str, ...]


class CapacityShort(msgspec.Struct, frozen=True):
    """A device has too little of a capacity left. `free` is None if it lacks that capacity entirely."""

    capacity: str
    needed: str
    free: str | None


class ShareNotAllowed(msgspec.Struct, frozen=True):
    """The request asks for more of a capacity than the `requestPolicy` of the device allows."""

    capacity: str


class CounterShort(msgspec.Struct, frozen=True):
    """Too little of a shared counter is left, since other devices (such as GPU partitions) consume it."""

    counter_set: str
    counter: str
    needed: Fraction
    free: Fraction


class DeviceTainted(msgspec.Struct, frozen=True):
    """A device has a taint that the request does not tolerate. `rule` is its DeviceTaintRule, if any."""

    taint: Taint
    rule: str | None


class ConstraintBroken(msgspec.Struct, frozen=True):
    """A device violates a matchAttribute or distinctAttribute. `value` is None if it lacks the attribute."""

    constraint: ConstraintFacts
    value: str | None


DeviceObstacle = (
    NotSelected
    | DeviceInUse
    | CapacityShort
    | ShareNotAllowed
    | CounterShort
    | DeviceTainted
    | ConstraintBroken
)
