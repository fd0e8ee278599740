"""Times as people write them: `02:00`, `Tuesday 14:30`, `14 Jan 06:43`, `2026-12-17`, `2 hours ago`, `now`.

Every command imports this module when it starts, so it must load little.
"""

import re
from datetime import MAXYEAR, MINYEAR, UTC, date, datetime, time, timedelta, tzinfo
from typing import Final

from ganger.domain.kube.times import MAX_TIME_CHARS, UNITS_WITH_DAYS, duration_part_pattern

_MONTHS: Final = (
    "january february march april may june july august september october november december".split()
)
_MONTH = "|".join(f"{name}|{name[:3]}" for name in _MONTHS)
_WEEKDAYS: Final = "monday tuesday wednesday thursday friday saturday sunday".split()
_SHORT_WEEKDAYS: Final = [name[:3] for name in _WEEKDAYS]
_WEEKDAY = "|".join(rf"(?:last )?{name}|{name[:3]}(?= \d)" for name in _WEEKDAYS)
"""The short form needs a time, since `mon` or `sun` alone is more likely a name."""
_DAY = rf"today|yesterday|{_WEEKDAY}|\d{{4}}-\d\d-\d\d|(?:\d\d? (?:{_MONTH})|(?:{_MONTH}) \d\d?)(?: \d{{4}})?"
_TIME = r"(?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d))?"
_DAY_AND_TIME = re.compile(rf"(?:(?P<day>{_DAY})(?:(?: at |[ t])(?=\d)|$))?(?:{_TIME}(?P<utc> utc)?)?")
_AGO = re.compile(
    r"(?P<count>\d{1,4}|an?) ?(?P<unit>[smhdw]|(?:sec|second|min|minute|hour|day|week)s?) ago",
)

SECONDS_BY_UNIT: Final = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 7 * 86_400}
AGE: Final = re.compile(f"-?(?!.{{{MAX_TIME_CHARS + 1}}})(?:{duration_part_pattern(UNITS_WITH_DAYS)})+")
"""An age: `2h`, or `-2h`."""


def parse_human_time(
    text: str, now: datetime, zone: tzinfo | None = None, *, last_day: date | None = None
) -> datetime | None:
    """Parse a time such as `yesterday 14:30` in `zone` (default: local); None for other formats.

    A time without a date means its most recent occurrence. So does a weekday, and a date without a year, up
    to `last_day` (default: today). Raises ValueError for an impossible date or time.
    """
    if (seconds := parse_seconds_ago(text)) is not None:
        return now.replace(microsecond=0) - timedelta(seconds=seconds)
    words = _normalize(text)
    parts = _DAY_AND_TIME.fullmatch(words)
    if parts is None or not words:
        return None
    zone = UTC if parts["utc"] else zone
    try:
        return _resolve_day_and_time(parts, now, zone, last_day)
    except ValueError as error:
        raise ValueError(f"does not exist: {error}") from error


def parse_seconds_ago(text: str) -> int | None:
    """Parse an age in words, such as `2 hours ago` or `now`; None for other formats."""
    if is_now(text):
        return 0
    ago = _AGO.fullmatch(_normalize(text))
    if ago is None:
        return None
    count = int(ago["count"]) if ago["count"].isdecimal() else 1
    return count * SECONDS_BY_UNIT[ago["unit"][0]]


def is_now(text: str) -> bool:
    return _normalize(text) == "now"


def is_age_or_written_time(text: str) -> bool:
    return bool(AGE.fullmatch(text)) or parse_seconds_ago(text) is not None or is_day_or_clock_time(text)


def is_day_or_clock_time(text: str) -> bool:
    """Return whether `text` has the form of a time that depends on a time zone or on today's date."""
    words = _normalize(text)
    return bool(words and _DAY_AND_TIME.fullmatch(words))


def is_time_without_day(text: str) -> bool:
    return re.fullmatch(f"{_TIME}(?: utc)?", _normalize(text)) is not None


def format_in_utc(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat().replace("+00:00", "Z")


def _normalize(text: str) -> str:
    return " ".join(text.lower().replace(",", " ").split())


def _resolve_day_and_time(
    parts: re.Match[str], now: datetime, zone: tzinfo | None, last_day: date | None
) -> datetime:
    today = now.astimezone(zone).date()
    at = time(int(parts["hour"] or 0), int(parts["minute"] or 0), int(parts["second"] or 0), tzinfo=zone)
    day = _parse_day(parts["day"] or "today", today, last_day or today)
    meant = _combine_day_and_time(day, at)
    if meant > now and parts["day"] is None:
        return _combine_day_and_time(day - timedelta(days=1), at)
    if meant > now and parts["day"][:3] in _SHORT_WEEKDAYS:
        return _combine_day_and_time(day - timedelta(weeks=1), at)
    return meant


def _combine_day_and_time(day: date, at: time) -> datetime:
    if not MINYEAR < day.year < MAXYEAR:  # another time zone may have no such year
        raise ValueError(f"year {day.year} is out of range")
    return datetime.combine(day, at).astimezone(at.tzinfo)


def _parse_day(text: str, today: date, last_day: date) -> date:
    match text.split():
        case ["today"]:
            return today
        case ["yesterday"]:
            return today - timedelta(days=1)
        case ["last", weekday]:
            return _parse_day(weekday, today - timedelta(days=1), last_day)
        case [weekday] if weekday.isalpha():
            return today - timedelta(days=(today.weekday() - _SHORT_WEEKDAYS.index(weekday[:3])) % 7)
        case [first, second, *year]:
            day, name = (int(first), second) if first.isdecimal() else (int(second), first)
            month = next(number for number, each in enumerate(_MONTHS, 1) if each.startswith(name))
            is_later = (month, day) > (last_day.month, last_day.day)
            return date(int(year[0]) if year else last_day.year - is_later, month, day)
        case _:
            return date.fromisoformat(text)
