"""Durations, such as `1h30m`. Source: Go, time.ParseDuration."""

import re
from fractions import Fraction

from ganger.domain.devices.cel.library.conversions import not_convertible
from ganger.domain.devices.cel.library.operators import quotient
from ganger.domain.devices.cel.library.overloads import Signatures
from ganger.domain.devices.cel.values import INT_RANGE, NANO, TYPE_NAMES, CelDuration, int64

_NANOS = {
    "ns": 1,
    "us": 1000,
    "µs": 1000,
    "μs": 1000,
    "ms": 10**6,
    "s": NANO,
    "m": 60 * NANO,
    "h": 3600 * NANO,
}
_PART = rf"([0-9]{{1,30}}(?:\.[0-9]{{0,30}})?|\.[0-9]{{1,30}})({'|'.join(_NANOS)})"


def parse_duration(text: str) -> CelDuration:
    if re.fullmatch(f"[+-]?(?:0|(?:{_PART})+)", text):
        length = sum(int(Fraction(number) * _NANOS[unit]) for number, unit in re.findall(_PART, text))
        if (nanos := -length if text[0] == "-" else length) in INT_RANGE:
            return CelDuration(nanos)
    raise not_convertible(TYPE_NAMES[CelDuration])


SIGNATURES: Signatures = {
    "duration string -> duration": parse_duration,
    "duration duration -> duration": lambda duration: duration,
    "int duration -> int": lambda duration: duration.nanos,
    "_+_ duration duration -> duration": lambda a, b: CelDuration(int64(a.nanos + b.nanos)),
    "_-_ duration duration -> duration": lambda a, b: CelDuration(int64(a.nanos - b.nanos)),
    ".getHours duration -> int": lambda duration: quotient(duration.nanos, _NANOS["h"]),
    ".getMinutes duration -> int": lambda duration: quotient(duration.nanos, _NANOS["m"]),
    ".getSeconds duration -> int": lambda duration: quotient(duration.nanos, _NANOS["s"]),
    ".getMilliseconds duration -> int": lambda duration: quotient(duration.nanos, _NANOS["ms"]),
}
