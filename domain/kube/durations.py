"""Durations as Go writes them, such as `1h30m`. Source: Go, time.ParseDuration."""

import re
from collections.abc import Mapping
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
WITH_DAYS = {**_NANOS, "d": 86_400 * 10**9, "w": 7 * 86_400 * 10**9}
"""The units of a duration that a person gives to ganger."""


def part_pattern(units: Mapping[str, int]) -> str:
    """That of one number with its unit, such as `1.5h`."""
    return rf"([0-9]{{1,30}}(?:\.[0-9]{{0,30}})?|\.[0-9]{{1,30}})({'|'.join(units)})"


def nanoseconds_in(text: str, units: Mapping[str, int] = _NANOS) -> int | None:
    """None if `text` is no duration, or one that does not fit 64 bits."""
    part = part_pattern(units)
    if not re.fullmatch(f"[+-]?(?:0|(?:{part})+)", text):
        return None
    length = sum(int(Fraction(number) * units[unit]) for number, unit in re.findall(part, text))
    nanos = -length if text[0] == "-" else length
    return nanos if -(2**63) <= nanos < 2**63 else None


def go_duration(microseconds: int) -> str:
    """Exactly, and without the units of which it has none."""
    text, left = "", microseconds * 1000
    for unit in ("h", "m", "s", "ms", "us"):
        count, left = divmod(left, _NANOS[unit])
        text += f"{count}{unit}" if count else ""
    return text or "0s"
