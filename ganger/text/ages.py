"""Lengths of time for people, as kubectl writes an age: `45s`, `5m30s`, `3h20m`, `2d4h`."""

from itertools import pairwise

from ganger.domain.kube.times import SECOND, parse_rfc3339

_MINUTE = 60
_HOUR = 60 * _MINUTE
_DAY = 24 * _HOUR
_YEAR = 365 * _DAY

_SCALE = (
    # below this many seconds: the unit in seconds, its name, and a smaller unit that is shown, too
    (2 * _MINUTE, 1, "s", None),
    (10 * _MINUTE, _MINUTE, "m", (1, "s")),
    (3 * _HOUR, _MINUTE, "m", None),
    (8 * _HOUR, _HOUR, "h", (_MINUTE, "m")),
    (2 * _DAY, _HOUR, "h", None),
    (8 * _DAY, _DAY, "d", (_HOUR, "h")),
    (2 * _YEAR, _DAY, "d", None),
    (8 * _YEAR, _YEAR, "y", (_DAY, "d")),
)


def format_duration(microseconds: int) -> str:
    """A length of time in at most two units, rounded down; `0s` if it is negative."""
    seconds = max(microseconds // SECOND, 0)
    for limit, unit, name, smaller in _SCALE:
        if seconds < limit:
            return f"{seconds // unit}{name}{_format_smaller_unit(seconds % unit, smaller)}"
    return f"{seconds // _YEAR}y"


def format_two_units(microseconds: int) -> str:
    """Format a duration in its two largest units, such as `9d19h`."""
    seconds = max(microseconds // SECOND, 0)
    for (unit, name), smaller in pairwise(((_DAY, "d"), (_HOUR, "h"), (_MINUTE, "m"), (1, "s"))):
        if seconds >= unit:
            return f"{seconds // unit}{name}{_format_smaller_unit(seconds % unit, smaller)}"
    return f"{seconds}s"


def format_duration_ceil(microseconds: int) -> str:
    """Format a duration as kubectl writes an age, but rounded up, for an upper bound."""
    units = (
        smaller[0] if smaller else unit for limit, unit, _, smaller in _SCALE if microseconds < limit * SECOND
    )
    step = next(units, _YEAR) * SECOND
    return format_duration(-(-microseconds // step) * step)


def format_seconds(seconds: float) -> str:
    """Format a wait of a report or a plan as a story does, after rounding to whole seconds."""
    return format_two_units(round(seconds) * SECOND)


def format_age(since: str | None, now: int) -> str:
    """Format the time since an RFC 3339 timestamp as a kubectl age; `<unknown>` without a timestamp."""
    return "<unknown>" if since is None else format_duration(now - parse_rfc3339(since))


def _format_smaller_unit(seconds: int, smaller: tuple[int, str] | None) -> str:
    if smaller is None or seconds < smaller[0]:
        return ""
    return f"{seconds // smaller[0]}{smaller[1]}"


def for_duration_suffix(since: int, now: int) -> str:
    """Return `, for 3h46m` for two times in microseconds; empty below a minute, or if `since` is 0."""
    return f", for {format_duration(now - since)}" if since and now - since >= 60 * SECOND else ""
