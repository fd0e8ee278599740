"""Parses ResourceSlices, their devices, and DeviceTaintRules, for scheduling."""

from collections.abc import Mapping
from fractions import Fraction
from typing import Any, NamedTuple

import msgspec

from ganger.domain.devices.allocations import DeviceId, parse_node_selector
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import SelectorTerm, selects_node
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.taints import Taint, parse_taint

NOT_UNDERSTOOD = "ganger.dev/not-understood"
"""Annotation: the devices and counters of an observed ResourceSlice could not be read, and are left out."""

PoolId = tuple[str, str]
"""The driver and the name of a pool."""


class NodeReach(msgspec.Struct, frozen=True, array_like=True):
    """The nodes that can access a ResourceSlice or a device: `nodeName`, `nodeSelector` or `allNodes`."""

    node_name: str | None = None
    selector: tuple[SelectorTerm, ...] | None = None
    all_nodes: bool = False

    def includes_node(self, node: NodeFacts) -> bool:
        if self.node_name is not None:
            return self.node_name == node.name
        return self.all_nodes or selects_node(self.selector or (), node.name, node.labels)


class ResourceSliceFacts(msgspec.Struct, frozen=True, kw_only=True, array_like=True):
    """A parsed ResourceSlice. `reach`, the nodes that can use it, is None if each device has its own.

    `devices` and `counter_sets` are as the driver wrote them. They are read when a claim needs the pool.
    """

    name: str
    pool: PoolId
    generation: int
    slice_count: int
    reach: NodeReach | None
    devices: tuple[dict[str, Any], ...] = ()
    counter_sets: tuple[dict[str, Any], ...] = ()

    @property
    def node_reaches(self) -> list[NodeReach]:
        """The slice's node selection, or each device's with `perDeviceNodeSelection`."""
        return [self.reach] if self.reach else list(map(parse_node_reach, self.devices))

    @property
    def node_names(self) -> set[str | None]:
        """The node names in the slice, and None if it uses a selector or `allNodes`."""
        return {reach.node_name for reach in self.node_reaches}


class DeviceTaintRuleFacts(msgspec.Struct, frozen=True, kw_only=True, array_like=True):
    """A parsed DeviceTaintRule.

    `selector` is (driver, pool, device name), where None is a wildcard. A rule without a selector matches no
    device.
    """

    taint: Taint
    selector: tuple[str | None, str | None, str | None] | None

    def applies_to(self, named: PoolId | DeviceId) -> bool:
        """Whether the rule selects a device, or may select some devices of a pool."""
        return self.selector is not None and all(
            wanted in (None, actual) for wanted, actual in zip(self.selector, named, strict=False)
        )


def parse_resource_slice(name: str, manifest: Mapping[str, Any]) -> ResourceSliceFacts:
    spec = manifest.get("spec") or {}
    pool = spec.get("pool") or {}
    return ResourceSliceFacts(
        name=name,
        pool=(spec.get("driver") or "", pool.get("name") or ""),
        generation=pool.get("generation") or 0,
        slice_count=pool.get("resourceSliceCount") or 0,
        reach=None if spec.get("perDeviceNodeSelection") else parse_node_reach(spec),
        devices=tuple(spec.get("devices") or ()),
        counter_sets=tuple(spec.get("sharedCounters") or ()),
    )


def parse_node_reach(manifest: Mapping[str, Any]) -> NodeReach:
    """Parse `nodeName`, `nodeSelector` and `allNodes` of a slice's spec or of a device."""
    return NodeReach(
        manifest.get("nodeName") or None, parse_node_selector(manifest), bool(manifest.get("allNodes"))
    )


def parse_device_taint_rule(manifest: Mapping[str, Any]) -> DeviceTaintRuleFacts:
    spec = manifest["spec"]
    chosen = spec.get("deviceSelector")
    return DeviceTaintRuleFacts(
        taint=parse_taint(spec["taint"]),
        selector=None if chosen is None else (chosen.get("driver"), chosen.get("pool"), chosen.get("device")),
    )


type CounterId = tuple[str, str]
"""The name of a counter set of a pool, and that of a counter in it."""


_ATTRIBUTE_TYPES = ("string", "int", "bool", "version")
"""The fields of an attribute with one value. The field for a list has the plural name."""


class AttributeValues(NamedTuple):
    """The type and the values of a device's attribute. A single value counts as a list of one."""

    type: str
    values: tuple[str, ...]

    def __str__(self) -> str:
        return self.values[0] if len(self.values) == 1 else f"[{', '.join(self.values)}]"

    def shares_a_value_with(self, *others: AttributeValues) -> bool:
        """Whether one value is in this attribute and in all `others`. Values of two types always differ."""
        if any(other.type != self.type for other in others):
            return False
        return any(all(value in other.values for other in others) for value in self.values)


class PublishedDevice:
    """An immutable device from a ResourceSlice. It caches the results of CEL selectors in `answers`.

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
            self.counters += parse_counters(consumed.get("counterSet") or "", consumed)
        self.answers: dict[str, tuple[bool | str, int]] = {}

    def attribute(self, qualified_name: str) -> AttributeValues | None:
        """Return an attribute's type and values, or None. A name without a domain is in the driver's."""
        attributes = self.manifest.get("attributes") or {}
        short_name = qualified_name.removeprefix(f"{self.id.driver}/")
        typed = attributes.get(qualified_name) or attributes.get(short_name) or {}
        for kind in _ATTRIBUTE_TYPES:
            if (value := typed.get(kind)) is not None:
                return AttributeValues(kind, (str(value),))
            if isinstance(values := typed.get(f"{kind}s"), list):
                return AttributeValues(kind, tuple(map(str, values)))
        return None


def parse_counters(counter_set: str, entry: Mapping[str, Any]) -> tuple[tuple[CounterId, Fraction], ...]:
    """Parse the `counters` of a `sharedCounters` or `consumesCounters` entry, sorted by name."""
    counters = sorted((entry.get("counters") or {}).items())
    return tuple(((counter_set, name), parse_quantity(one.get("value") or 0)) for name, one in counters)
