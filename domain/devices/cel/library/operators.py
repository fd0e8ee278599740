"""Arithmetic and comparisons. Doubles use only the operations that IEEE 754 defines to the last bit."""

import math
import operator
from collections.abc import Callable
from functools import partial

from ganger.domain.devices.cel.errors import NO_OVERLOAD, SelectorRuntimeError
from ganger.domain.devices.cel.library.overloads import Signatures
from ganger.domain.devices.cel.values import (
    NUMBERS,
    CelDuration,
    UInt,
    Value,
    checked_int64,
    checked_uint64,
    equal,
    type_name,
)

ORDERED = ("int", "uint", "double", "bool", "string", "bytes", "duration")
_RELATIONS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}


def equals_operator(a: Value, b: Value) -> bool:
    """Evaluate CEL's `==`. Raises if a Kubernetes type, such as a quantity, is compared to another type.

    Only a Kubernetes type on the left side raises, and a comparison with null never does.
    """
    name = type_name(a)
    if name != type_name(b) and b is not None and name.startswith(("kubernetes.", "net.")):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return equal(a, b)


def compare(a: Value, b: Value) -> int:
    """Compare two values, and return -1, 0 or 1. Raises SelectorRuntimeError if they have no order."""
    if type(a) in NUMBERS and type(b) in NUMBERS:
        if float in (type(a), type(b)):
            a, b = float(a), float(b)
        if math.isnan(a) or math.isnan(b):
            raise SelectorRuntimeError("NaN values cannot be ordered")
    elif type(a) is not type(b) or type(a) not in (bool, str, bytes, CelDuration):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return int(a > b) - int(a < b)


def divide_towards_zero(a: int, b: int) -> int:
    if b == 0:
        raise SelectorRuntimeError("division by zero")
    return abs(a) // abs(b) * (1 if (a < 0) == (b < 0) else -1)


def _remainder(a: int, b: int) -> int:
    if b == 0:
        raise SelectorRuntimeError("modulus by zero")
    return a % b if type(a) is UInt else a - checked_int64(divide_towards_zero(a, b)) * b


def _divide_doubles(a: float, b: float) -> float:
    return a / b if b else a * math.copysign(math.inf, b)


def _with_overflow_check(
    in_range: Callable[[int], int], operation: Callable[[int, int], int], a: int, b: int
) -> int:
    return in_range(operation(a, b))


def _evaluate_ordering_operator(relation: Callable[[int, int], bool], a: Value, b: Value) -> bool:
    return relation(compare(a, b), 0)


_ON_INTEGERS: dict[str, Callable[[int, int], int]] = {
    "+": operator.add,
    "-": operator.sub,
    "*": operator.mul,
    "/": divide_towards_zero,
    "%": _remainder,
}

SIGNATURES: Signatures = {
    "!_ bool -> bool": None,
    "_?_:_ bool A A -> A": None,
    "_==_ A A -> bool": equals_operator,
    "_!=_ A A -> bool": lambda a, b: not equal(a, b),
    **{f"_{sign}_ {t} {t} -> bool": f for sign, f in _RELATIONS.items() for t in ORDERED if t != "double"},
    **{
        f"_{sign}_ int|uint|double int|uint|double -> bool": partial(_evaluate_ordering_operator, f)
        for sign, f in _RELATIONS.items()
    },
    **{
        f"_{sign}_ int int -> int": partial(_with_overflow_check, checked_int64, f)
        for sign, f in _ON_INTEGERS.items()
    },
    **{
        f"_{sign}_ uint uint -> uint": partial(_with_overflow_check, checked_uint64, f)
        for sign, f in _ON_INTEGERS.items()
    },
    **{f"_+_ {t} {t} -> {t}": operator.add for t in ("double", "string", "bytes", "list:A")},
    "_-_ double double -> double": operator.sub,
    "_*_ double double -> double": operator.mul,
    "_/_ double double -> double": _divide_doubles,
    "-_ int -> int": lambda number: checked_int64(-number),
    "-_ double -> double": operator.neg,
}
