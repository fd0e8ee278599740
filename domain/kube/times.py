"""Times: whole microseconds since 1970 in the program, RFC 3339 in manifests and output.

Durations are read and written as in Go, such as `1h30m`. Source: Go, time.ParseDuration.
"""

import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from functools import lru_cache

from ganger.domain.caches import cache_short_texts

MAX_TIME_CHARS = 256
"""The greatest length of a time or a duration that a user writes."""

SECOND = 1_000_000
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

EARLIEST = (datetime.min.replace(tzinfo=UTC) - _EPOCH) // timedelta(microseconds=1)
LATEST = (datetime.max.replace(tzinfo=UTC) - _EPOCH) // timedelta(microseconds=1)
"""The last moment that RFC 3339 can write: the end of the year 9999."""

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
UNITS_WITH_DAYS = {**_NANOS, "d": 86_400 * 10**9, "w": 7 * 86_400 * 10**9}
"""The units of a duration that a person gives to ganger."""


@cache_short_texts
def parse_rfc3339(text: str) -> int:
    """Parse an RFC 3339 time to microseconds since 1970. Raises ValueError if invalid or without a zone."""
    moment = datetime.fromisoformat(text)
    if moment.tzinfo is None:
        raise ValueError(f"{text!r} has no time zone")
    return (moment - _EPOCH) // timedelta(microseconds=1)


def rfc3339(at: int) -> str:
    """The time in whole seconds, as Kubernetes writes it: `2026-01-01T00:03:10Z`.

    A time that RFC 3339 cannot write becomes the nearest one that it can.
    """
    return _format_epoch_seconds(_clamp_to_rfc3339(at) // SECOND)


@lru_cache(maxsize=4096)
def _format_epoch_seconds(seconds: int) -> str:
    return _format_utc(timedelta(seconds=seconds), "seconds")


def rfc3339_micro(at: int) -> str:
    """The time with its microseconds: `2026-01-01T00:03:10.000000Z`."""
    return _format_utc(timedelta(microseconds=_clamp_to_rfc3339(at)), "microseconds")


def _format_utc(since: timedelta, precision: str) -> str:
    """Format a time since 1970 as RFC 3339. Avoids strftime, which may not pad years before 1000."""
    return (_EPOCH + since).isoformat(timespec=precision).removesuffix("+00:00") + "Z"


def _clamp_to_rfc3339(at: int) -> int:
    return min(max(at, EARLIEST), LATEST)


def truncate_to_seconds(moment: str) -> str:
    """Drop the fractional seconds of an RFC 3339 time. Raises ValueError if it is invalid."""
    return rfc3339(parse_rfc3339(moment))


def strip_zero_micros(moment: str) -> str:
    return moment.replace(".000000Z", "Z")


def duration_part_pattern(units: Mapping[str, int]) -> str:
    """Return the regular expression for one number with its unit, such as `1.5h`."""
    return rf"([0-9]{{1,30}}(?:\.[0-9]{{0,30}})?|\.[0-9]{{1,30}})({'|'.join(units)})"


def parse_duration_nanos(text: str, units: Mapping[str, int] = _NANOS) -> int | None:
    """Parse a Go duration into nanoseconds; None if it is invalid, too long, or overflows 64 bits."""
    return None if len(text) > MAX_TIME_CHARS else parse_duration_of_any_length(text, units)


def parse_duration_of_any_length(text: str, units: Mapping[str, int] = _NANOS) -> int | None:
    """Like `parse_duration_nanos`, for a text that another rule limits."""
    part = re.compile(duration_part_pattern(units))
    unsigned = text[1:] if text.startswith(("+", "-")) else text
    # A pattern for the whole text would need memory for each of its parts.
    if unsigned != "0" and (not unsigned or part.sub("", unsigned)):
        return None
    length = sum(int(Fraction(each[1]) * units[each[2]]) for each in part.finditer(text))
    nanos = -length if text[0] == "-" else length
    return nanos if -(2**63) <= nanos < 2**63 else None


def format_go_duration(microseconds: int) -> str:
    """Format a duration exactly, leaving out the units that are zero."""
    text, left = "", microseconds * 1000
    for unit in ("h", "m", "s", "ms", "us"):
        count, left = divmod(left, _NANOS[unit])
        text += f"{count}{unit}" if count else ""
    return text or "0s"


def format_day(moment: datetime, *, year: bool = False) -> str:
    """Return `14 Jan`, or `14 Jan 2026`."""
    return f"{moment.day} {moment:%b}{f' {moment.year}' if year else ''}"


def needs_year(moment: datetime, today: datetime) -> bool:
    """Return whether a reader could take the day of `moment` for that of another year."""
    return abs(today - moment) >= timedelta(days=364)
