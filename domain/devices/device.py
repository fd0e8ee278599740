"""One device of a ResourceSlice."""

from collections.abc import Mapping
from fractions import Fraction
from typing import Any, TypeAlias

from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.resource_slices import NodeReach
from ganger.domain.kube.quantities import parse_quantity

CounterId: TypeAlias = tuple[str, str]
"""The name of a counter set of a pool, and that of a counter in it."""


class Device:
    """A device as its driver published it. It never changes, so it keeps the `answers` of selectors.

    `counters` is what it consumes of the counters of its pool. A `shared` device can be in several claims.
    """

    __slots__ = ("answers", "counters", "id", "manifest", "reach", "shared")

    def __init__(self, device_id: DeviceId, manifest: Mapping[str, Any], reach: NodeReach) -> None:
        self.id = device_id
        self.manifest = manifest
        self.reach = reach
        self.shared = bool(manifest.get("allowMultipleAllocations"))
        self.counters: tuple[tuple[CounterId, Fraction], ...] = ()
        for consumed in manifest.get("consumesCounters") or ():
            self.counters += counters_of(consumed.get("counterSet") or "", consumed)
        self.answers: dict[str, tuple[bool | str, int]] = {}

    def attribute(self, qualified_name: str) -> tuple[str, str] | None:
        """The type and the value of an attribute, if there is one. A short name has the driver's domain."""
        attributes = self.manifest.get("attributes") or {}
        short_name = qualified_name.removeprefix(f"{self.id.driver}/")
        typed = attributes.get(qualified_name) or attributes.get(short_name) or {}
        return next(((kind, str(value)) for kind, value in typed.items() if value is not None), None)


def counters_of(counter_set: str, holder: Mapping[str, Any]) -> tuple[tuple[CounterId, Fraction], ...]:
    """The field `counters` of an entry of `sharedCounters` or `consumesCounters`, sorted."""
    counters = sorted((holder.get("counters") or {}).items())
    return tuple(((counter_set, name), parse_quantity(one.get("value") or 0)) for name, one in counters)
