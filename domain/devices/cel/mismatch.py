"""Why a selector does not select a device: the part that decides, and the values that it names."""

import json
from collections.abc import Iterator, Mapping
from typing import TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from ganger.domain.devices.cel.semver import Semver
from ganger.domain.devices.cel.syntax import Expr, ExprKind
from ganger.domain.devices.cel.values import CelQuantity, Value
from ganger.domain.devices.cel.view import DeviceView

_Path: TypeAlias = tuple[str, ...]
"""The keys that lead from `device` to a value."""
_Aliases: TypeAlias = Mapping[str, _Path | None]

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
    if _is_bind(node) and len(parts := conjuncts(node.operands[1])) <= _MAX_BOUND_PARTS:
        return [replace(node, operands=(node.operands[0], part), span=part.span) for part in parts]
    return [node]


def reads(node: Expr, view: DeviceView) -> tuple[DeviceRead, ...]:
    """What `node` names of the device, in the order of the text. Keys that it computes are left out."""
    found = []
    for path in dict.fromkeys(_paths(node, {"device": ()}, view.fields["driver"])):
        match path:
            case [("driver" | "allowMultipleAllocations") as section]:
                found.append(DeviceRead(section, "", "", _printed(view.fields[section])))
            case [section, domain, name, *_] if section in _NOUNS:
                value = view.fields[section][domain].get(name)
                found.append(DeviceRead(section, domain, name, None if value is None else _printed(value)))
            case _:
                continue
    return tuple(found)


def attributes_named(node: Expr) -> frozenset[str] | None:
    """The attributes whose values `node` may read, each `domain/name`; None if it may read any."""
    names = set()
    for path in _paths(node, {"device": ()}, driver=""):
        match path:
            case ["attributes", domain, name, *_] if domain and name:
                names.add(f"{domain}/{name}")
            case [] | ["attributes", *_]:
                return None
            case _:
                continue
    return frozenset(names)


def _is_bind(node: Expr) -> bool:
    return node.kind is ExprKind.MACRO and node.name == "bind"


def _paths(node: Expr, aliases: _Aliases, driver: str) -> Iterator[_Path]:
    if (path := _path(node, aliases, driver)) is not None:
        yield path
    elif node.operands:
        first, *others = node.operands
        alias = _path(first, aliases, driver) if _is_bind(node) else None
        if alias is None:
            yield from _paths(first, aliases, driver)
        inner = {**aliases, **dict.fromkeys(node.variables, alias)}
        for operand in others:
            yield from _paths(operand, inner, driver)


def _path(node: Expr, aliases: _Aliases, driver: str) -> _Path | None:
    if node.kind is ExprKind.NAME:
        return aliases.get(node.name)
    if node.kind in (ExprKind.FIELD, ExprKind.HAS):
        target, name = node.operands[0], node.name
    elif node.name in ("_[_]", "_[?_]", "_?._", "@in"):
        target, key = node.operands[::-1] if node.name == "@in" else node.operands
        if _path(key, aliases, driver) == ("driver",):
            name = driver
        elif isinstance(key.value, str):
            name = key.value
        else:
            return None
    else:
        return None
    path = _path(target, aliases, driver)
    return None if path is None else (*path, name)


def _printed(value: Value) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_printed, value))}]"
    if isinstance(value, Semver | CelQuantity):
        return value.text
    return json.dumps(value, ensure_ascii=False)
