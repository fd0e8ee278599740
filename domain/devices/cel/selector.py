"""A compiled device selector: whether it selects a device, why it does not, and what it reads.

The compiler is imported on first use: most clusters have no selectors.
"""

import json
from collections.abc import Iterator, Mapping
from functools import cached_property, lru_cache, partial
from typing import NamedTuple, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from ganger.domain.devices.cel.cost import MAX_COST, estimated_cost
from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError
from ganger.domain.devices.cel.semver import Semver
from ganger.domain.devices.cel.syntax import Expr, ExprKind
from ganger.domain.devices.cel.values import (
    CHARACTERS_PER_STEP,
    MAX_STEPS,
    CelQuantity,
    CelRun,
    CostExceeded,
    Value,
    type_name,
)
from ganger.domain.devices.cel.view import DeviceView
from ganger.domain.interruption import may_interrupt

_NOUNS = {"attributes": "attribute", "capacity": "capacity"}
_MAX_BOUND_PARTS = 16
"""Each part repeats the `cel.bind` around it. A longer chain inside one stays whole, to limit the cost."""

MAX_BYTES = 10 * 1024
"""Source: resource.k8s.io/v1, CELSelectorExpressionMaxLength."""

_KEPT = 128
_COST_EXCEEDED = "operation cancelled: actual cost limit exceeded"
_NOT_BOOL = {
    "string": "unsupported native conversion from string to 'bool'",
    "int": "unsupported type conversion from 'int' to bool",
}
_MISSING_KEY_HINT = (
    ". consider using CEL optional chaining (.? followed by orValue()) "
    "or guarding the check with has() for optional fields"
)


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


def _conjuncts(node: Expr) -> list[Expr]:
    """The parts that must all be true. A part inside `cel.bind` keeps the binding, but has its own span."""
    if node.name == "_&&_":
        return [part for operand in node.operands for part in _conjuncts(operand)]
    if node.is_bind and len(parts := _conjuncts(node.operands[1])) <= _MAX_BOUND_PARTS:
        return [replace(node, operands=(node.operands[0], part), span=part.span) for part in parts]
    return [node]


def reads(node: Expr, device: Mapping[str, Value]) -> tuple[DeviceRead, ...]:
    """What `node` names of the device, in the order of the text. Keys that it computes are left out."""
    found = []
    for path in _named_paths(node, device["driver"]):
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


class _Outcome(NamedTuple):
    """The answer, or the text of the error."""

    answer: bool | str
    steps: int


class DeviceSelector:
    """Most devices are equal in the few values that a selector names. It runs once for all of them."""

    def __init__(self, text: str, tree: Expr) -> None:
        from ganger.domain.devices.cel.compiler import compile_tree

        self._text = text
        self._tree = tree
        self._closure = compile_tree(tree)
        self._named_entries = lru_cache(maxsize=_KEPT)(partial(named_entries, tree))
        self._outcomes: dict[str, _Outcome] = {}

    def matches(self, view: DeviceView) -> bool:
        """Raises SelectorRuntimeError, with the text that Kubernetes puts behind `CEL runtime error: `."""
        outcome = self._outcome(view).answer
        if isinstance(outcome, bool):
            return outcome
        raise SelectorRuntimeError(
            outcome + _MISSING_KEY_HINT if outcome.startswith("no such key:") else outcome
        )

    def steps(self, view: DeviceView) -> int:
        """What a run for `view` costs, whether it is remembered or not."""
        return len(self._text) // CHARACTERS_PER_STEP + self._outcome(view).steps

    def mismatch(self, view: DeviceView) -> SelectorMismatch | None:
        """Why the device is not selected, or None if it is.

        Names the first part of the `&&` chain that ends as the whole does: false, or with the same error.
        """
        outcome = self._outcome(view).answer
        if outcome is True:
            return None
        try:
            device = self._named(view).variable()
        except SelectorRuntimeError as error:
            return SelectorMismatch(self._text, str(error), ())
        parts = [] if outcome == _COST_EXCEEDED else self._parts
        tree = next((part._tree for part in parts if part._outcome(view).answer == outcome), self._tree)
        return SelectorMismatch(self._text[slice(*tree.span)], outcome or None, reads(tree, device))

    def _named(self, view: DeviceView) -> DeviceView:
        names = self._named_entries(view.driver)
        return view if names is None else view.only(*names)

    @cached_property
    def is_too_complex(self) -> bool:
        """Whether the API server would refuse it for its estimated cost."""
        return estimated_cost(self._tree) > MAX_COST

    @cached_property
    def attributes(self) -> frozenset[str] | None:
        """The attributes that it may read; None for any."""
        return _attributes_named(self._tree)

    def _outcome(self, view: DeviceView) -> _Outcome:
        named = self._named(view)
        key = f"{named.driver!r}{named.shared}{named.attributes}{named.capacity}"
        if (outcome := self._outcomes.get(key)) is None:
            may_interrupt()
            if len(self._outcomes) >= _KEPT:
                self._outcomes.clear()
            run = CelRun(None)
            answer = self._run(run, named)
            outcome = self._outcomes[key] = _Outcome(answer, MAX_STEPS - max(run.steps_left, 0))
        return outcome

    def _run(self, run: CelRun, view: DeviceView) -> bool | str:
        try:
            run.variables[0] = view.variable()
            result = self._closure(run)
        except CostExceeded:
            return _COST_EXCEEDED
        except SelectorRuntimeError as error:
            return str(error)
        if isinstance(result, bool):
            return result
        name = type_name(result)
        reason = _NOT_BOOL.get(name, f"type conversion error from '{name.split('.')[-1]}' to 'bool'")
        return f"CEL result of type {name} could not be converted to bool: {reason}"

    @cached_property
    def _parts(self) -> list["DeviceSelector"]:
        return [DeviceSelector(self._text, part) for part in _conjuncts(self._tree)]


@lru_cache(maxsize=1024)
def compile_selector(text: str) -> DeviceSelector:
    """Raises SelectorCompileError, with the text that the API server puts behind the invalid value."""
    from ganger.domain.devices.cel.checker import check
    from ganger.domain.devices.cel.parser import parse

    if len(text.encode(errors="replace")) > MAX_BYTES:
        raise SelectorCompileError(f"may not be more than {MAX_BYTES} bytes")
    tree = parse(text)
    check(text, tree)
    return DeviceSelector(text, tree)


# What an expression can read of a device, found from its tree alone.


_Path: TypeAlias = tuple[str, ...]
"""The keys that lead from `device` to a value."""
_Aliases: TypeAlias = Mapping[str, _Path | None]
EntryNames: TypeAlias = tuple[list[str], list[str]]
"""Names of attributes and of capacities, as in a manifest."""


def _named_paths(tree: Expr, driver: str) -> list[_Path]:
    """In the order of the text. A path ends before a key that is computed, other than `device.driver`."""
    return list(dict.fromkeys(_paths(tree, {"device": ()}, driver)))


def named_entries(tree: Expr, driver: str) -> EntryNames | None:
    """All entries that the result can depend on. None if the expression uses a map as a whole."""
    names: dict[str, list[str]] = {"attributes": [], "capacity": []}
    for path in _named_paths(tree, driver):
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


def _attributes_named(node: Expr) -> frozenset[str] | None:
    """The attributes whose values `node` may read, each `domain/name`; None if it may read any."""
    names = set()
    for path in _named_paths(node, driver=""):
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
