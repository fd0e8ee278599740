"""A compiled device selector: whether it selects a device, why it does not, and what it reads.

The compiler is imported on first use: most clusters have no selectors.
"""

import json
from collections.abc import Iterator, Mapping
from functools import cached_property, lru_cache, partial
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from ganger.domain.caches import bounded_cache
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
from ganger.domain.interruption import check_for_interrupt
lazy from ganger.domain.devices.cel.checker import check_types
lazy from ganger.domain.devices.cel.compiler import compile_tree
lazy from ganger.domain.devices.cel.parser import parse

_NOUNS = {"attributes": "attribute", "capacity": "capacity"}
_MAX_BOUND_PARTS = 16
"""The longest `&&` chain in a `cel.bind` that is split. Each part repeats the binding, at a cost."""

MAX_BYTES = 10 * 1024
"""Source: resource.k8s.io/v1, CELSelectorExpressionMaxLength."""

_CACHE_SIZE = 128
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
    """A device's attribute, capacity or other field that a selector reads, with its value.

    `value` is formatted for display, and None if the device lacks it. `domain` and `name` are set only for
    attributes and capacities.
    """

    section: str
    domain: str
    name: str
    value: str | None

    def __str__(self) -> str:
        what = f"{_NOUNS[self.section]} {self.domain}/{self.name}" if self.section in _NOUNS else self.section
        return f"{what} is {self.value or 'missing'}"


class SelectorMismatch(Struct, frozen=True):
    """The sub-expression of a selector that rejects a device: it was false, or failed with `error`."""

    part: str
    error: str | None
    reads: tuple[DeviceRead, ...]


def _split_at_and_operators(node: Expr) -> list[Expr]:
    """Split an expression at `&&`. A `cel.bind` around the chain is repeated around each part."""
    if node.name == "_&&_":
        return [part for operand in node.operands for part in _split_at_and_operators(operand)]
    if node.is_cel_bind_macro and len(parts := _split_at_and_operators(node.operands[1])) <= _MAX_BOUND_PARTS:
        return [replace(node, operands=(node.operands[0], part), span=part.span) for part in parts]
    return [node]


def device_values_read(node: Expr, device: Mapping[str, Value]) -> tuple[DeviceRead, ...]:
    """Return the device values that an expression reads, in source order. Computed keys are skipped."""
    reads = []
    for path in _unique_device_paths(node, device["driver"]):
        match path:
            case [("driver" | "allowMultipleAllocations") as section]:
                reads.append(DeviceRead(section, "", "", _format_value(device[section])))
            case [section, domain, name, *_] if section in _NOUNS:
                value = device[section][domain].get(name)
                reads.append(
                    DeviceRead(section, domain, name, None if value is None else _format_value(value))
                )
            case _:
                continue
    return tuple(reads)


def _format_value(value: Value) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(_format_value, value))}]"
    if isinstance(value, Semver | CelQuantity):
        return value.text
    return json.dumps(value, ensure_ascii=False)


class _Outcome(NamedTuple):
    """The result of running a selector (a bool, or the text of its error), and its cost."""

    answer: bool | str
    steps: int


class CompiledSelector:
    """A compiled CEL device selector. Devices that are equal in the fields it reads share one result."""

    def __init__(self, text: str, tree: Expr) -> None:
        self._text = text
        self._tree = tree
        self._closure = compile_tree(tree)
        self._named_entries = lru_cache(maxsize=_CACHE_SIZE)(partial(referenced_attrs_and_capacities, tree))
        self._outcomes: dict[str, _Outcome] = {}

    def matches(self, view: DeviceView) -> bool:
        """Return True if the device is selected. Raises SelectorRuntimeError, with Kubernetes' text."""
        outcome = self._cached_outcome(view).answer
        if isinstance(outcome, bool):
            return outcome
        raise SelectorRuntimeError(
            outcome + _MISSING_KEY_HINT if outcome.startswith("no such key:") else outcome
        )

    def cost_in_steps(self, view: DeviceView) -> int:
        """Return the cost of evaluating the selector on a device, even if the result is cached."""
        return len(self._text) // CHARACTERS_PER_STEP + self._cached_outcome(view).steps

    def explain_mismatch(self, view: DeviceView) -> SelectorMismatch | None:
        """Return why the device is not selected; None if it is.

        Blames the first `&&` operand with the same result as the whole selector (false, or an error).
        """
        outcome = self._cached_outcome(view).answer
        if outcome is True:
            return None
        try:
            device = self._trim_to_referenced_values(view).to_cel_value()
        except SelectorRuntimeError as error:
            return SelectorMismatch(self._text, str(error), ())
        parts = [] if outcome == _COST_EXCEEDED else self._selectors_of_and_parts
        tree = next(
            (part._tree for part in parts if part._cached_outcome(view).answer == outcome), self._tree
        )
        return SelectorMismatch(
            self._text[slice(*tree.span)], outcome or None, device_values_read(tree, device)
        )

    def _trim_to_referenced_values(self, view: DeviceView) -> DeviceView:
        names = self._named_entries(view.driver)
        return view if names is None else view.restricted_to(*names)

    @cached_property
    def is_too_complex(self) -> bool:
        """Whether the API server would reject the selector for its estimated cost."""
        return estimated_cost(self._tree) > MAX_COST

    @cached_property
    def attributes_read(self) -> frozenset[str] | None:
        """The names of the attributes that the selector may read; None if it may read any."""
        return _referenced_attributes(self._tree)

    def _cached_outcome(self, view: DeviceView) -> _Outcome:
        named = self._trim_to_referenced_values(view)
        key = f"{named.driver!r}{named.shared}{named.attributes}{named.capacity}"
        if (outcome := self._outcomes.get(key)) is None:
            check_for_interrupt()
            if len(self._outcomes) >= _CACHE_SIZE:
                self._outcomes.clear()
            run = CelRun(None)
            answer = self._evaluate(run, named)
            outcome = self._outcomes[key] = _Outcome(answer, MAX_STEPS - max(run.steps_left, 0))
        return outcome

    def _evaluate(self, run: CelRun, view: DeviceView) -> bool | str:
        try:
            run.variables[0] = view.to_cel_value()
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
    def _selectors_of_and_parts(self) -> list[CompiledSelector]:
        return [CompiledSelector(self._text, part) for part in _split_at_and_operators(self._tree)]


@bounded_cache(1024, key_bytes=512)
def compile_selector(text: str) -> CompiledSelector:
    """Parse, check and compile `text`. Raises SelectorCompileError, with the API server's text."""
    if len(text.encode(errors="replace")) > MAX_BYTES:
        raise SelectorCompileError(f"may not be more than {MAX_BYTES} bytes")
    tree = parse(text)
    check_types(text, tree)
    return CompiledSelector(text, tree)


# What an expression can read of a device, found from its tree alone.


type _Path = tuple[str, ...]
"""The keys that lead from `device` to a value."""
type _Aliases = Mapping[str, _Path | None]
type EntryNames = tuple[list[str], list[str]]
"""Names of attributes and of capacities, as in a manifest."""


def _unique_device_paths(tree: Expr, driver: str) -> list[_Path]:
    """List the key paths that an expression reads from `device`, in source order, without repeats.

    A path stops before a computed key, unless that key is `device.driver`.
    """
    return list(dict.fromkeys(_walk_device_paths(tree, {"device": ()}, driver)))


def referenced_attrs_and_capacities(tree: Expr, driver: str) -> EntryNames | None:
    """Return the names of the attributes and capacities that `tree` reads; None if it may read any."""
    names: dict[str, list[str]] = {"attributes": [], "capacity": []}
    for path in _unique_device_paths(tree, driver):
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


def _referenced_attributes(node: Expr) -> frozenset[str] | None:
    """Return the `domain/name` of each attribute that an expression may read; None if it may read any."""
    names = set()
    for path in _unique_device_paths(node, driver=""):
        match path:
            case ["attributes", domain, name, *_] if domain and name:
                names.add(f"{domain}/{name}")
            case [] | ["attributes", *_]:
                return None
            case _:
                continue
    return frozenset(names)


def _walk_device_paths(node: Expr, aliases: _Aliases, driver: str) -> Iterator[_Path]:
    if (path := _device_path_of(node, aliases, driver)) is not None:
        yield path
    elif node.operands:
        first, *others = node.operands
        alias = _device_path_of(first, aliases, driver) if node.is_cel_bind_macro else None
        if alias is None:
            yield from _walk_device_paths(first, aliases, driver)
        inner = {**aliases, **dict.fromkeys(node.variables, alias)}
        for operand in others:
            yield from _walk_device_paths(operand, inner, driver)


def _device_path_of(node: Expr, aliases: _Aliases, driver: str) -> _Path | None:
    if node.kind is ExprKind.NAME:
        return aliases.get(node.name)
    if node.kind in (ExprKind.FIELD, ExprKind.HAS):
        target, name = node.operands[0], node.name
    elif node.name in ("_[_]", "_[?_]", "_?._", "@in"):
        target, key = node.operands[::-1] if node.name == "@in" else node.operands
        if _device_path_of(key, aliases, driver) == ("driver",):
            name = driver
        elif isinstance(key.value, str):
            name = key.value
        else:
            return None
    else:
        return None
    path = _device_path_of(target, aliases, driver)
    return None if path is None else (*path, name)
