"""A device as selectors see it. Source: k8s.io/dynamic-resource-allocation, cel."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from msgspec import Struct

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.semver import parse_semver
from ganger.domain.devices.cel.values import INT_RANGE, ByDomain, Value, quantity
from ganger.domain.kube.quantities import canonical_quantity

_CLASSES = {"string": str, "int": int, "bool": bool, "version": str}


class DeviceView(Struct, frozen=True):
    """`fields` is the variable `device`. If a value is invalid, every selector fails with `fault`."""

    fields: dict[str, Value]
    fault: str | None


def device_view(driver: str, device: Mapping[str, Any]) -> DeviceView:
    """The view of an entry of a ResourceSlice's `spec.devices`. A short name is in the driver's domain."""
    fields: dict[str, Value] = {
        "driver": driver,
        "allowMultipleAllocations": device.get("allowMultipleAllocations") is True,
    }
    faults = []
    for section, noun, read in (("attributes", "attribute", _attribute), ("capacity", "capacity", _capacity)):
        fields[section] = domains = ByDomain()
        for qualified, entry in (device.get(section) or {}).items():
            domain, _, name = qualified.rpartition("/")
            values = domains.setdefault(domain or driver, {})
            try:
                value = read(entry or {})
            except SelectorRuntimeError as error:
                faults.append(f"{noun} {qualified}: {error}")
                continue
            if domain or name not in values:  # If a device has both names, the long name counts.
                values[name] = value
    return DeviceView(fields, min(faults) if faults else None)


def _attribute(entry: Mapping[str, Any]) -> Value:
    for kind in _CLASSES:
        if (value := entry.get(kind)) is not None:
            return _scalar(kind, value)
        if isinstance(values := entry.get(kind + "s"), list):
            return [_scalar(kind, value) for value in values]
    raise SelectorRuntimeError("unsupported attribute value")


def _scalar(kind: str, value: Value) -> Value:
    if type(value) is not _CLASSES[kind] or (kind == "int" and value not in INT_RANGE):
        raise SelectorRuntimeError("unsupported attribute value")
    try:
        return parse_semver(value) if kind == "version" else value
    except SelectorRuntimeError as error:
        raise SelectorRuntimeError(f"parse semantic version: {error}") from None


def _capacity(entry: Mapping[str, Any]) -> Value:
    return _stored_quantity(str(entry.get("value", 0)))


@lru_cache(maxsize=1024)
def _stored_quantity(text: str) -> Value:
    """The API server stores the canonical form, and `isInteger` depends on the form."""
    try:
        return quantity(canonical_quantity(text))
    except ValueError as error:
        raise SelectorRuntimeError(str(error)) from None
