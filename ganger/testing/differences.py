"""Finds the first field in which two values differ, such as two States or two decisions."""

from collections import deque
from collections.abc import Iterator, Mapping
from enum import Enum
from functools import cache
from itertools import zip_longest
from typing import Any, Final, Literal, NamedTuple

import msgspec
import numpy as np

from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.state.snapshots.codec import encode_state
from ganger.domain.state.state import State

_MAX_VALUE_WIDTH: Final = 300
_KEY_ORDER: Final = "(the order of its keys)"
MISSING: Final = "(missing)"

Check = Literal["fold", "fork", "replay", "snapshot", "rules", "policy", "processes", "plugin"]


class Unequal(NamedTuple):
    """A `field`, such as `pods['default/a'].node`, and its two values."""

    field: str
    first: Any
    second: Any


class BrokenRule(Exception):
    """The error for a log that violates a scheduling rule, with the field's actual and allowed values."""

    def __init__(self, what: str, field: str, found: object, allowed: object) -> None:
        super().__init__(what)
        self.unequal = Unequal(field, found, allowed)


class Difference(NamedTuple):
    """A mismatch between two values that a check found at a log position. `sides` labels the values.

    To reproduce it, run `command` (`{log}` stands for the log file), or, if that is empty, `python -m
    ganger.testing` with `check` and `options`.
    """

    what: str
    position: int
    unequal: Unequal
    sides: tuple[str, str]
    check: Check = "fold"
    options: tuple[str, ...] = ()
    command: str = ""

    def lines(self) -> list[str]:
        rows = [
            ("position", str(self.position)),
            ("field", self.unequal.field),
            *zip(self.sides, map(truncated_repr, self.unequal[1:]), strict=True),
        ]
        width = max(len(label) for label, _ in rows)
        return [self.what, *(f"  {label:<{width}}  {value}" for label, value in rows)]


def truncated_repr(value: object) -> str:
    text = MISSING if value == MISSING else repr(value)
    return text if len(text) <= _MAX_VALUE_WIDTH else f"{text[: _MAX_VALUE_WIDTH - 1]}…"


def state_comparison_key(state: State) -> object:
    """Return all that must not depend on how a State was computed: its contents, indexes and snapshot."""
    return state.contents(), derived_indexes(state), encode_state(state)


def derived_indexes(state: State) -> dict[str, object]:
    """Return what the reducer maintains event by event, and `decode_state` must derive again."""
    used_nodes = (*state.node_records, *state.absent)
    return {
        "deleting_groups": state.deleting_groups,
        "members": state.members,
        "pending": {name: state.pending_record_of(name) for name in state.queue.entities},
        "ready_children": {key: state.forest.count_ready_children(key) for key in state.composites},
        "node_usage": {name: state.nodes.pods(name) for name in used_nodes},
        "bound_priorities": state.bound_priorities,
        "group_priorities": state.group_priorities,
        "nominated": state.nominated,
        "nominated_to": {node: set(keys) for node, keys in state.nominated_to.items()},
        "pending_daemons": state.daemons.keys_by_node,
        "nominated_daemons": {
            node: [pod.key for pod in pods] for node, pods in state.daemons.nominated.items()
        },
        "evicted": state.evicted,
        "assumed": state.assumed,
        "claim_gates": state.claims.gates,
        "gpu_claims": state.gpu_claims.pods,
        "gpu_resources": state.gpu_resources,
        "in_use": state.gpu.in_use,
        "terminating": state.gpu.terminating,
    }


def first_unequal_state_field(first: State, second: State) -> Unequal:
    """Return the first differing field of two States that are known to differ."""
    found = unequal_parts(*(each.contents() | derived_indexes(each) for each in (first, second)))
    return next(found, None) or Unequal("(the snapshot)", encode_state(first), encode_state(second))


def unequal_parts(first: Mapping[str, object], second: Mapping[str, object]) -> Iterator[Unequal]:
    """Yield one differing field for each part of two States that differs: a value, or else an order."""
    for name, part in first.items():
        if part != second[name]:
            fields = _unequal_fields(part, second[name], name)
            whole_part = Unequal(name, part, second[name])
            yield min(fields, key=lambda each: each.field.endswith(_KEY_ORDER), default=whole_part)


def first_unequal_field(first: object, second: object) -> Unequal | None:
    """Return the first field that differs, or None. Dict order counts, since it can affect scheduling."""
    return next(_unequal_fields(first, second, ""), None)


def _unequal_fields(first: Any, second: Any, path: str) -> Iterator[Unequal]:
    if first is second:
        return
    if type(first) is type(second) and (names := _field_names(first)):
        first, second = ({name: getattr(each, name) for name in names} for each in (first, second))
    if isinstance(first, Mapping) and isinstance(second, Mapping):
        for key in {**first, **second}:
            is_name = isinstance(key, str) and key.isidentifier()
            below = f"{path}.{key}".lstrip(".") if is_name else f"{path}[{key!r}]"
            yield from _unequal_fields(first.get(key, MISSING), second.get(key, MISSING), below)
        if list(first) != list(second):
            yield Unequal(f"{path} {_KEY_ORDER}", list(first), list(second))
    elif isinstance(first, list | tuple) and isinstance(second, list | tuple):
        for index, pair in enumerate(zip_longest(first, second, fillvalue=MISSING)):
            yield from _unequal_fields(*pair, f"{path}[{index}]")
    elif first != second:
        yield Unequal(path, first, second)


def _field_names(value: object) -> tuple[str, ...]:
    return tuple(getattr(value, "__struct_fields__", getattr(value, "_fields", ())))


def deep_copy_as_plain_data(state: State) -> object:
    """A deep copy of all that can change in `state`, its indexes too, as plain data."""
    seen: set[int] = set()

    def copy_mutable(value: Any) -> object:
        if isinstance(value, dict):
            fields = value
        elif isinstance(value, msgspec.Struct):
            fields = msgspec.structs.asdict(value)
        elif isinstance(value, (tuple, list, deque)):
            parts = [each if _is_shareable(each.__class__) else copy_mutable(each) for each in value]
            if not isinstance(value, tuple):
                return parts
            return dict(zip(names, parts, strict=True)) if (names := _field_names(value)) else tuple(parts)
        elif isinstance(value, set):
            return frozenset(value)
        elif isinstance(value, np.ndarray):
            return value.tolist()
        else:
            names = (*getattr(value, "__slots__", ()), *getattr(value, "__dict__", ()))
            if not (fields := {name: getattr(value, name, MISSING) for name in names}):
                return value
        if id(value) in seen:  # an index refers to records, which are in the copy already
            return type(value).__name__
        seen.add(id(value))
        return {
            key: each if _is_shareable(each.__class__) else copy_mutable(each) for key, each in fields.items()
        }

    return copy_mutable(state)


@cache
def _is_shareable(kind: type) -> bool:
    """Return True if values of this type are immutable, or are NodeColumns, which forks share."""
    if issubclass(kind, dict | tuple | list | deque | set | np.ndarray):
        return False
    if issubclass(kind, msgspec.Struct):
        return kind.__struct_config__.frozen
    return issubclass(kind, NodeColumns | Enum | type) or not kind.__module__.startswith("ganger.")
