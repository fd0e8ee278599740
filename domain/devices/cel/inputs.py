"""What an expression can read of a device, found from its tree alone."""

from collections.abc import Iterator, Mapping
from typing import TypeAlias

from ganger.domain.devices.cel.syntax import Expr, ExprKind

_Path: TypeAlias = tuple[str, ...]
"""The keys that lead from `device` to a value."""
_Aliases: TypeAlias = Mapping[str, _Path | None]
EntryNames: TypeAlias = tuple[list[str], list[str]]
"""Names of attributes and of capacities, as in a manifest."""


def named_paths(tree: Expr, driver: str) -> list[_Path]:
    """In the order of the text. A path ends before a key that is computed, other than `device.driver`."""
    return list(dict.fromkeys(_paths(tree, {"device": ()}, driver)))


def named_entries(tree: Expr, driver: str) -> EntryNames | None:
    """All entries that the result can depend on. None if the expression uses a map as a whole."""
    names: dict[str, list[str]] = {"attributes": [], "capacity": []}
    for path in named_paths(tree, driver):
        match path:
            case ["driver" | "allowMultipleAllocations"]:
                continue
            case [section, domain, name, *_] if section in names:
                names[section].append(f"{domain}/{name}")
                if domain == driver:
                    names[section].append(name)
            case _:
                return None
    return names["attributes"], names["capacity"]


def attributes_named(node: Expr) -> frozenset[str] | None:
    """The attributes whose values `node` may read, each `domain/name`; None if it may read any."""
    names = set()
    for path in named_paths(node, driver=""):
        match path:
            case ["attributes", domain, name, *_] if domain and name:
                names.add(f"{domain}/{name}")
            case [] | ["attributes", *_]:
                return None
            case _:
                continue
    return frozenset(names)


def _paths(node: Expr, aliases: _Aliases, driver: str) -> Iterator[_Path]:
    if (path := _path(node, aliases, driver)) is not None:
        yield path
    elif node.operands:
        first, *others = node.operands
        alias = _path(first, aliases, driver) if node.is_bind else None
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
