"""Conversions between the basic types. Numbers are read and printed as in Go."""

import math
import re
from decimal import Decimal

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.library.overloads import Signatures
from ganger.domain.devices.cel.values import (
    INT_RANGE,
    NANO,
    CelDuration,
    TypeValue,
    UInt,
    Value,
    checked_uint64,
    type_name,
)

_BOOLS = dict.fromkeys("1 t T true TRUE True".split(), True) | dict.fromkeys(
    "0 f F false FALSE False".split(), False
)
_DOUBLE = re.compile(
    r"[+-]?(?:(?:\d++\.?\d*+|\.\d++)(?:e[+-]?\d++)?|(inf|infinity))|(nan)", re.ASCII | re.IGNORECASE
)


def to_string(value: Value) -> str:
    match value:
        case bool():
            return str(value).lower()
        case float():
            return _format_double(value)
        case CelDuration(nanos=nanos):
            return f"{Decimal(repr(nanos / NANO)).normalize():f}s"
        case bytes():
            try:
                return value.decode()
            except UnicodeDecodeError:
                raise SelectorRuntimeError("invalid UTF-8 in bytes, cannot convert to string") from None
        case _:
            return str(value)


def conversion_error(target: str) -> SelectorRuntimeError:
    return SelectorRuntimeError(f"type conversion error from 'string' to '{target}'")


def _format_double(number: float) -> str:
    if not math.isfinite(number):
        return {"inf": "+Inf", "-inf": "-Inf", "nan": "NaN"}[repr(number)]
    shortest = Decimal(repr(number)).normalize()
    exponent = shortest.adjusted()
    return f"{shortest:f}" if -4 <= exponent < 6 else f"{shortest.scaleb(-exponent):f}e{exponent:+03}"


def _parse_int(text: str) -> int:
    found = re.fullmatch("([+-]?)0*([0-9]{1,19})", text)
    if found is None or (number := int(found[1] + found[2])) not in INT_RANGE:
        raise conversion_error("int")
    return number


def _parse_uint(text: str) -> UInt:
    found = re.fullmatch("0*([0-9]{1,20})", text)
    if found is None or int(found[1]) >= 2**64:
        raise conversion_error("uint")
    return UInt(found[1])


def _parse_double(text: str) -> float:
    found = _DOUBLE.fullmatch(text)
    if found is None or not (any(found.groups()) or math.isfinite(float(text))):
        raise conversion_error("double")
    return float(text)


def _parse_bool(text: str) -> bool:
    if text not in _BOOLS:
        raise conversion_error("bool")
    return _BOOLS[text]


def _truncate_to_int(number: float) -> int:
    if not abs(number) < 2**63:
        raise SelectorRuntimeError("integer overflow")
    return int(number)


SIGNATURES: Signatures = {
    "dyn A -> dyn": lambda value: value,
    "type A -> type:A": lambda value: TypeValue(type_name(value)),
    "bool bool -> bool": bool,
    "bool string -> bool": _parse_bool,
    "int int -> int": int,
    "int uint|double -> int": _truncate_to_int,
    "int string -> int": _parse_int,
    "uint int|uint|double -> uint": checked_uint64,
    "uint string -> uint": _parse_uint,
    "double int|uint|double -> double": float,
    "double string -> double": _parse_double,
    "string string|bool|int|uint|double|bytes|duration|ip|cidr -> string": to_string,
    "bytes bytes -> bytes": bytes,
    "bytes string -> bytes": lambda text: text.encode(errors="replace"),
}
