"""Lists and sets. Source: cel-go, ext.Lists and ext.Sets; k8s.io/apiserver, cel/library."""

import operator
from collections.abc import Callable
from functools import cmp_to_key, partial, reduce
from itertools import pairwise

from ganger.domain.devices.cel.errors import NO_OVERLOAD, SelectorRuntimeError
from ganger.domain.devices.cel.library.access import is_in_container
from ganger.domain.devices.cel.library.operators import ORDERED, compare
from ganger.domain.devices.cel.library.overloads import Metered, Signatures
from ganger.domain.devices.cel.values import (
    CelDuration,
    CelRun,
    UInt,
    Value,
    checked_int64,
    checked_uint64,
    equal,
)

_ORDER = cmp_to_key(compare)
_ADD: dict[type, Callable[[Value, Value], Value]] = {
    int: lambda a, b: checked_int64(a + b),
    UInt: lambda a, b: checked_uint64(a + b),
    float: operator.add,
    CelDuration: lambda a, b: CelDuration(checked_int64(a.nanos + b.nanos)),
}


def sort_values_by_key(pairs: list[tuple[Value, Value]]) -> list[Value]:
    """Return the second item of each pair, sorted by the first."""
    if len({type(key) for key, _ in pairs}) > 1:
        raise SelectorRuntimeError("list elements must have the same type")
    return [item for _, item in sorted(pairs, key=lambda pair: _ORDER(pair[0]))]


def _sum(items: list[Value]) -> Value:
    if any(type(item) is not type(items[0]) or type(item) not in _ADD for item in items):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return reduce(_ADD[type(items[0])], items) if items else 0


def _min_or_max(choose: Callable[..., Value], items: list[Value]) -> Value:
    if not items:
        raise SelectorRuntimeError(f"{choose.__name__} called on empty list")
    return choose(items, key=_ORDER)


def _is_sorted(items: list[Value]) -> bool:
    return all(compare(a, b) <= 0 for a, b in pairwise(items))


def _indexes_of(items: list[Value], wanted: Value) -> list[int]:
    return [place for place, item in enumerate(items) if equal(item, wanted)]


def _slice(items: list[Value], start: int, end: int) -> list[Value]:
    if start < 0 or end < 0:
        problem = "negative indexes not supported"
    elif start > end:
        problem = "start index must be less than or equal to end index"
    elif end > len(items):
        problem = f"list is length {len(items)}"
    else:
        return items[start:end]
    raise SelectorRuntimeError(f"cannot slice({start}, {end}), {problem}")


def _flatten(items: list[Value], depth: int = 1) -> list[Value]:
    if depth < 0:
        raise SelectorRuntimeError("level must be non-negative")
    flat = []
    for item in items:
        flat += _flatten(item, depth - 1) if depth and isinstance(item, list) else [item]
    return flat


def _distinct(run: CelRun, items: list[Value]) -> list[Value]:
    unique: list[Value] = []
    for item in items:
        if not is_in_container(run, item, unique):
            unique.append(item)
    return unique


def _range(run: CelRun, count: int) -> list[int]:
    if count < 0:
        raise SelectorRuntimeError(f"lists.range: size must be non-negative, got {count}")
    run.spend_steps(count)
    return list(range(count))


def _contains_all(run: CelRun, whole: list[Value], part: list[Value]) -> bool:
    return all(is_in_container(run, item, whole) for item in part)


SIGNATURES: Signatures = {
    **{f".sum list:{t} -> {t}": _sum for t in ("int", "uint", "double", "duration")},
    **{f".min list:{t} -> {t}": partial(_min_or_max, min) for t in ORDERED},
    **{f".max list:{t} -> {t}": partial(_min_or_max, max) for t in ORDERED},
    **{f".isSorted list:{t} -> bool": _is_sorted for t in ORDERED},
    **{
        f".sort list:{t} -> list:{t}": lambda items: sort_values_by_key([(x, x) for x in items])
        for t in ORDERED
    },
    ".indexOf list:A A -> int": lambda items, item: min(_indexes_of(items, item), default=-1),
    ".lastIndexOf list:A A -> int": lambda items, item: max(_indexes_of(items, item), default=-1),
    ".includes dyn dyn -> bool": lambda a, b: bool(_indexes_of(a if isinstance(a, list) else [a], b)),
    ".slice list:A int int -> list:A": _slice,
    ".flatten list:list:A -> list:A": _flatten,
    ".flatten list:dyn int -> list:dyn": _flatten,
    ".distinct list:A -> list:A": Metered(_distinct),
    ".reverse list:A -> list:A": lambda items: items[::-1],
    "lists.range int -> list:int": Metered(_range),
    "sets.contains list:A list:A -> bool": Metered(_contains_all),
    "sets.equivalent list:A list:A -> bool": Metered(
        lambda run, a, b: _contains_all(run, a, b) and _contains_all(run, b, a)
    ),
    "sets.intersects list:A list:A -> bool": Metered(
        lambda run, a, b: any(is_in_container(run, x, b) for x in a)
    ),
}
