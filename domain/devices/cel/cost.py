"""The cost of an expression on the largest device that the API allows, estimated from its tree.

The API server refuses a selector by such an estimate. Two things make it large: loops inside loops, and
reading all of a value whose size is unknown, as in `.orValue("").lowerAscii()`. This module follows both.
Where Kubernetes has finer rules, it counts less, so that it refuses no selector which Kubernetes accepts.

Source: cel-go, checker.Cost; k8s.io/apiserver, library.CostEstimator.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ganger.domain.devices.cel.syntax import Expr, ExprKind

MAX_COST = 1_000_000
"""Source: resource.k8s.io/v1, CELSelectorExpressionMaxCost."""


class _Size(NamedTuple):
    """The estimated maximum length of a value, and the sizes of its items and, for a map, its keys."""

    length: int = 0
    item: _Size | None = None
    key: _Size | None = None


class _Estimate(NamedTuple):
    cost: int
    size: _Size = _Size()


_UNKNOWN = _Size(2**63)
_DEVICE = _Size()
_DEVICE_FIELDS = {
    "driver": _Size(63),
    "attributes": _Size(32, _Size(32, _Size(64), key=_Size(32)), key=_Size(63)),
    "capacity": _Size(32, _Size(32, key=_Size(32)), key=_Size(63)),
}
_NEW_LIST, _NEW_MAP, _TURN, _APPENDING_TURN = 10, 30, 3, 12


def estimated_cost(tree: Expr) -> int:
    """Estimate the CEL cost of a type-checked expression, in the API server's cost units."""
    return _estimate_node(tree, {"device": _DEVICE}).cost


def _estimate_node(node: Expr, scope: Mapping[str, _Size]) -> _Estimate:
    if node.kind is ExprKind.MACRO:
        return _estimate_macro(node, scope)
    operands = [_estimate_node(operand, scope) for operand in node.operands]
    if node.name == "_?_:_":
        condition, *branches = operands
        return _Estimate(condition.cost + max(branch.cost for branch in branches))
    own = _estimate_without_operands(node, [operand.size for operand in operands], scope)
    return _Estimate(own.cost + sum(operand.cost for operand in operands), own.size)


def _estimate_without_operands(node: Expr, sizes: Sequence[_Size], scope: Mapping[str, _Size]) -> _Estimate:
    match node.kind:
        case ExprKind.LITERAL:
            return _Estimate(0, _Size(len(node.value) if isinstance(node.value, str | bytes) else 1))
        case ExprKind.NAME:
            return _Estimate(1, scope.get(node.name, _Size()))
        case ExprKind.FIELD if sizes[0] is _DEVICE:
            return _Estimate(1, _DEVICE_FIELDS.get(node.name, _Size()))
        case kind if kind is ExprKind.FIELD or node.name == "_[_]":
            return _Estimate(1, sizes[0].item) if sizes[0].item else _Estimate(0)
        case ExprKind.LIST:
            return _Estimate(_NEW_LIST, _Size(len(sizes)))
        case ExprKind.MAP:
            return _Estimate(_NEW_MAP, _Size(len(sizes) // 2, key=_Size()))
        case ExprKind.CALL:
            return _estimate_call(node, [size.length for size in sizes])
        case _:
            return _Estimate(0)


def _estimate_call(node: Expr, lengths: Sequence[int]) -> _Estimate:
    """Estimate a call's cost: about 1 per ten characters of a string, and 1 per four of a regex."""
    match node.name, lengths:
        case ".orValue" | ".value" | ".charAt", _:
            return _Estimate(1, _UNKNOWN)
        case ".lowerAscii" | ".upperAscii" | ".trim" | ".substring", [text, *_]:
            return _Estimate(text // 10, _Size(text))
        case ".split", [text, _]:
            return _Estimate(text // 5, _Size(text, _UNKNOWN))
        case ".replace" | ".indexOf" | "quantity" | "semver" | "ip" | "cidr" | "url", [text, *_]:
            return _Estimate(text // 10)
        case "matches" | ".matches" | ".find" | ".findAll", [text, pattern, *_]:
            return _Estimate(text * pattern // 40)
        case ".startsWith" | ".endsWith", [_, part]:
            return _Estimate(part // 10)
        case ".contains", [text, part]:
            return _Estimate(text * part // 100)
        case "sets.contains" | "sets.intersects" | "sets.equivalent", [one, other]:
            return _Estimate(one * other)
        case ".sort" | ".distinct", [items]:
            return _Estimate(2 * items * items, _Size(items))
        case "lists.range", _:
            count = node.operands[0].value
            size = _UNKNOWN if count is None else _Size(max(count, 0))
            return _Estimate(size.length, size)
        case _:
            return _Estimate(0)


def _estimate_macro(node: Expr, scope: Mapping[str, _Size]) -> _Estimate:
    cost, source = _estimate_node(node.operands[0], scope)
    inner = {**scope, **dict(zip(node.variables, _macro_variable_sizes(node, source), strict=True))}
    body = sum(_estimate_node(operand, inner).cost for operand in node.operands[1:])
    match node.name:
        case "bind" | "optMap" | "optFlatMap":
            return _Estimate(cost + body)
        case "map" | "filter" | "transformList" | "sortBy":
            return _Estimate(cost + source.length * (body + _APPENDING_TURN), _Size(source.length))
        case "all" | "exists":
            return _Estimate(cost + source.length * (body + _TURN))
        case _:
            return _Estimate(cost + source.length * (body + 1))


def _macro_variable_sizes(node: Expr, source: _Size) -> tuple[_Size, ...]:
    if node.is_cel_bind_macro:
        return (source,)
    if len(node.variables) == 1:
        return (source.key or source.item or _Size(),)
    return source.key or _Size(), source.item or _Size()
