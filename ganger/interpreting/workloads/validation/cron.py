"""Parses the schedule of a CronJob, without its time zone. Source: robfig/cron 3.0.1, ParseStandard."""

import re
from typing import Final, NamedTuple

from ganger.domain.kube.times import parse_duration_nanos

ZONED_SCHEDULE: Final = re.compile(r"(?:CRON_)?TZ=(\S*) +(.*)")
"""The older way to give a time zone, allowed only in a CronJob that has it already."""

_EVERY: Final = "@every "
_MACROS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_FIELDS: Final = (
    ("minute", range(60), ""),
    ("hour", range(24), ""),
    ("day", range(1, 32), ""),
    ("month", range(1, 13), "jan feb mar apr may jun jul aug sep oct nov dec"),
    ("day of the week", range(7), "sun mon tue wed thu fri sat"),
)
_RANGE: Final = re.compile(r"(?:[*?](-[^/]*)?|([^-/]+)(?:-([^-/]+))?)(?:/(\+?[0-9]{1,18}))?")


class CronSchedule(NamedTuple):
    """A parsed schedule: an interval in seconds, or the values of five `fields` (None for a star)."""

    every_s: int = 0
    fields: tuple[tuple[int, ...] | None, ...] = ()


def parse_cron_schedule(text: str) -> CronSchedule:
    """Parse a cron expression, such as `0 3 * * *` or `@daily`. Raises ValueError if it is invalid."""
    if text.startswith(_EVERY) and (nanos := parse_duration_nanos(text.removeprefix(_EVERY))) is not None:
        return CronSchedule(every_s=max(nanos // 10**9, 1))
    if len(fields := _MACROS.get(text, text).split()) != len(_FIELDS):
        raise ValueError("must be a cron schedule with five fields")
    return CronSchedule(
        fields=tuple(_parse_field(each, *rule) for each, rule in zip(fields, _FIELDS, strict=True))
    )


def _parse_field(field: str, unit: str, allowed: range, names: str) -> tuple[int, ...] | None:
    numbers = dict(zip(names.split(), allowed, strict=False))

    def parse_number(word: str) -> int:
        return int(word) if re.fullmatch(r"\+?[0-9]{1,18}", word) else numbers.get(word.lower(), -1)

    values, is_star = set[int](), False
    for part in filter(None, field.split(",")):
        if (match := _RANGE.fullmatch(part)) is None or not (step := int(match[4] or 1)):
            raise ValueError(f"the {unit} {part} must be a value or a range, with a step of at least 1")
        first = parse_number(match[2]) if match[2] else allowed[0]
        last = parse_number(match[3]) if match[3] else first if match[2] and not match[4] else allowed[-1]
        if not allowed[0] <= first <= last <= allowed[-1]:
            raise ValueError(f"the {unit} {part} must be within {allowed[0]}-{allowed[-1]}, in rising order")
        values.update(range(first, last + 1, step))
        is_star |= not match[2] and step == 1
    return None if is_star else tuple(sorted(values))
