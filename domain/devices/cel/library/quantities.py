"""Quantities and semantic versions. Source: k8s.io/apiserver, cel/library."""

import operator
from functools import partial

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.library.overloads import Signatures, make_succeeds_predicate
from ganger.domain.devices.cel.semver import Semver, parse_semver
from ganger.domain.devices.cel.values import (
    INT_RANGE,
    NANO,
    CelQuantity,
    Value,
    parse_cel_quantity,
)


def _as_integer(amount: CelQuantity) -> int:
    whole = amount.nanos // NANO
    if not amount.integral or whole not in INT_RANGE:
        raise SelectorRuntimeError("cannot convert value to integer")
    return whole


def _add_quantities(a: CelQuantity, b: CelQuantity | int, sign: int = 1) -> CelQuantity:
    if isinstance(b, int):
        b = CelQuantity(b * NANO, integral=True)
    return CelQuantity(a.nanos + sign * b.nanos, a.integral and b.integral)


def _semver_component(part: str, version: Semver) -> int:
    """Return the major, minor or patch number. As in Go, one that is too large for an int wraps around."""
    number: int = getattr(version, part)
    return number if number in INT_RANGE else number - 2**64


def _three_way_compare(a: Value, b: Value) -> int:
    return 1 if a > b else -1 if a < b else 0


SIGNATURES: Signatures = {
    "quantity string -> quantity": parse_cel_quantity,
    "isQuantity string -> bool": make_succeeds_predicate(parse_cel_quantity),
    "sign quantity -> int": lambda amount: _three_way_compare(amount.nanos, 0),
    ".asInteger quantity -> int": _as_integer,
    ".isInteger quantity -> bool": make_succeeds_predicate(_as_integer),
    ".asApproximateFloat quantity -> double": lambda amount: float(f"{amount.nanos}e-9"),
    ".add quantity quantity|int -> quantity": _add_quantities,
    ".sub quantity quantity|int -> quantity": lambda a, b: _add_quantities(a, b, -1),
    "semver string -> semver": parse_semver,
    "semver string bool -> semver": parse_semver,
    "isSemver string -> bool": make_succeeds_predicate(parse_semver),
    "isSemver string bool -> bool": make_succeeds_predicate(parse_semver),
    **{f".{part} semver -> int": partial(_semver_component, part) for part in ("major", "minor", "patch")},
    **{f".compareTo {t} {t} -> int": _three_way_compare for t in ("quantity", "semver")},
    **{f".isGreaterThan {t} {t} -> bool": operator.gt for t in ("quantity", "semver")},
    **{f".isLessThan {t} {t} -> bool": operator.lt for t in ("quantity", "semver")},
}
