"""A device as selectors see it. Source: k8s.io/dynamic-resource-allocation, cel."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from msgspec import Struct

from ganger.domain.caches import cache_short_texts
from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.semver import parse_semver
from ganger.domain.devices.cel.values import INT_RANGE, Value, ValuesByDomain, parse_cel_quantity
from ganger.domain.kube.quantities import canonical_quantity

_CLASSES = {"string": str, "int": int, "bool": bool, "version": str}


class DeviceView(Struct, frozen=True):
    """A device with the raw attributes and capacity of its manifest, which are converted on demand."""

    driver: str
    shared: bool
    attributes: Mapping[str, Any]
    capacity: Mapping[str, Any]

    def restricted_to(self, attributes: Iterable[str], capacity: Iterable[str]) -> DeviceView:
        return DeviceView(
            self.driver,
            self.shared,
            {name: self.attributes[name] for name in attributes if name in self.attributes},
            {name: self.capacity[name] for name in capacity if name in self.capacity},
        )

    def to_cel_value(self) -> dict[str, Value]:
        """Build the CEL variable `device`. Raises SelectorRuntimeError for a bad attribute or capacity."""
        return {
            "driver": self.driver,
            "allowMultipleAllocations": self.shared,
            "attributes": self._group_by_domain("attribute", self.attributes, _parse_attribute),
            "capacity": self._group_by_domain("capacity", self.capacity, _parse_capacity),
        }

    def _group_by_domain(
        self, noun: str, entries: Mapping[str, Any], read: Callable[[Any], Value]
    ) -> ValuesByDomain:
        """Parse attributes or capacities, and group them by domain.

        A name without a domain is in the driver's domain. If both forms exist, the qualified name wins.
        """
        domains = ValuesByDomain()
        for qualified in sorted(entries):
            domain, _, name = qualified.rpartition("/")
            values = domains.setdefault(domain or self.driver, {})
            try:
                if domain or name not in values:
                    values[name] = read(entries[qualified] or {})
            except SelectorRuntimeError as error:
                raise SelectorRuntimeError(f"{noun} {qualified}: {error}") from None
        return domains


def device_view(driver: str, device: Mapping[str, Any]) -> DeviceView:
    """Wrap an entry of a ResourceSlice's `spec.devices` for the evaluation of selectors."""
    shared = device.get("allowMultipleAllocations") is True
    return DeviceView(driver, shared, device.get("attributes") or {}, device.get("capacity") or {})


def _parse_attribute(entry: Mapping[str, Any]) -> Value:
    for kind in _CLASSES:
        if (value := entry.get(kind)) is not None:
            return _parse_scalar(kind, value)
        if isinstance(values := entry.get(kind + "s"), list):
            return [_parse_scalar(kind, value) for value in values]
    raise SelectorRuntimeError("unsupported attribute value")


def _parse_scalar(kind: str, value: Value) -> Value:
    if type(value) is not _CLASSES[kind] or (kind == "int" and value not in INT_RANGE):
        raise SelectorRuntimeError("unsupported attribute value")
    try:
        return parse_semver(str(value)) if kind == "version" else value
    except SelectorRuntimeError as error:
        raise SelectorRuntimeError(f"parse semantic version: {error}") from None


def _parse_capacity(entry: Mapping[str, Any]) -> Value:
    return _parse_canonical_quantity(str(entry.get("value", 0)))


@cache_short_texts
def _parse_canonical_quantity(text: str) -> Value:
    """Parse a quantity in the canonical form that the API server stores, since `isInteger` depends on it."""
    try:
        return parse_cel_quantity(canonical_quantity(text))
    except ValueError as error:
        raise SelectorRuntimeError(str(error)) from None
