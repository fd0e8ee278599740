"""Durations as Go writes them, such as `1h30m`. Source: Go, time.ParseDuration."""

import re
from fractions import Fraction

_NANOS = {
    "ns": 1,
    "us": 1000,
    "µs": 1000,
    "μs": 1000,
    "ms": 10**6,
    "s": 10**9,
    "m": 60 * 10**9,
    "h": 3600 * 10**9,
}
_PART = rf"([0-9]{{1,30}}(?:\.[0-9]{{0,30}})?|\.[0-9]{{1,30}})({'|'.join(_NANOS)})"


def nanoseconds_in(text: str) -> int | None:
    """None if `text` is no duration, or one that does not fit 64 bits."""
    if not re.fullmatch(f"[+-]?(?:0|(?:{_PART})+)", text):
        return None
    length = sum(int(Fraction(number) * _NANOS[unit]) for number, unit in re.findall(_PART, text))
    nanos = -length if text[0] == "-" else length
    return nanos if -(2**63) <= nanos < 2**63 else None


def go_duration(microseconds: int) -> str:
    """Exactly, and without the units of which it has none."""
    text, left = "", microseconds * 1000
    for unit in ("h", "m", "s", "ms", "us"):
        count, left = divmod(left, _NANOS[unit])
        text += f"{count}{unit}" if count else ""
    return text or "0s"
