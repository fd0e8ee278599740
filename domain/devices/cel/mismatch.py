"""Why a selector does not select a device: the part that decides, and the values that it names."""

import json
from collections.abc import Mapping

from msgspec import Struct
from msgspec.structs import replace

from ganger.domain.devices.cel.inputs import named_paths
from ganger.domain.devices.cel.semver import Semver
from ganger.domain.devices.cel.syntax import Expr
from ganger.domain.devices.cel.values import CelQuantity, Value

_NOUNS = {"attributes": "attribute", "capacity": "capacity"}
_MAX_BOUND_PARTS = 16
"""Each part repeats the `cel.bind` around it. A longer chain inside one stays whole, to limit the cost."""


class DeviceRead(Struct, frozen=True):
    """`section` is a field of `device`; only attributes and capacity have a domain and a name.

    `value` is printed, a string with quotes. It is None if the device does not have it.
    """

    section: str
    domain: str
    name: str
    value: str | None

    def __str__(self) -> str:
        what = f"{_NOUNS[self.section]} {self.domain}/{self.name}" if self.section in _NOUNS else self.section
        return f"{what} is {self.value or 'missing'}"


class SelectorMismatch(Struct, frozen=True):
    """`part` is a piece of the selector's text. It is false if `error` is None."""

    part: str
    error: str | None
    reads: tuple[DeviceRead, ...]


def conjuncts(node: Expr) -> list[Expr]:
    """The parts that must all be true. A part inside `cel.bind` keeps the binding, but has its own span."""
    if node.name == "_&&_":
        return [part for operand in node.operands for part in conjuncts(operand)]
    if node.is_bind and len(parts := conjuncts(node.operands[1])) <= _MAX_BOUND_PARTS:
        return [replace(node, operands=(node.operands[0], part), span=part.span) for part in parts]
    return [node]


def reads(node: Expr, device: Mapping[str, Value]) -> tuple[DeviceRead, ...]:
    """What `node` names of the device, in the order of the text. Keys that it computes are left out."""
    found = []
    for path in named_paths(node, device["driver"]):
        match path:
            case [("driver" | "allowMultipleAllocations") as section]:
                found.append(DeviceRead(section, "", "", _printed(device[section])))
            case [section, domain, name, *_] if section in _NOUNS:
                value = device[section][domain].get(name)
                found.append(DeviceRead(section, domain, name, None if value is None else _printed(value)))
            case _:
                continue
    return tuple(found)


def _printed(value: Value) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_printed, value))}]"
    if isinstance(value, Semver | CelQuantity):
        return value.text
    return json.dumps(value, ensure_ascii=False)
