"""Moments in the log: a position, a time, or an age such as `2h`.

Ages and times such as `10:15` count from the cluster's clock, which for a file or an imported record stands
at its end.
"""

import re
from datetime import UTC, datetime, tzinfo
from typing import NamedTuple

from ganger.domain.errors import Expired
from ganger.domain.kube.times import (
    SECOND,
    UNITS_WITH_DAYS,
    parse_duration_nanos,
    parse_rfc3339,
    rfc3339,
    rfc3339_micro,
    strip_zero_micros,
)
from ganger.history.times.decisions import end_of_decision
from ganger.history.times.present import clock_time
from ganger.history.times.written_times import (
    AGE,
    SECONDS_BY_UNIT,
    format_in_utc,
    parse_human_time,
    parse_seconds_ago,
)
from ganger.store.chain import StoredEvent
from ganger.store.errors import DamagedEvent
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView

MOMENT_FORMS = "a position (120), an RFC 3339 time (2026-01-01T00:00:00Z), a date or an age (2h)"

_MAX_DAYS = 36_500


class Moment(NamedTuple):
    """A log position, and the time in microseconds at which its State is viewed.

    `now` is the time that the user gave, or else that of the event at `position`. It decides, for example,
    whether a backoff has expired.
    """

    position: int
    now: int


def resolve_moment(cluster: ClusterView, text: str, *, may_precede: bool = False) -> Moment:
    """Resolve a log position, a time or an age. Raises ValueError if invalid, Expired for the future.

    A position inside a decision means its end, and a time before the log begins raises Expired too. Neither
    holds with `may_precede`, which is for the start of a range.
    """
    if text.isascii() and text.isdecimal():
        now = _time_at_position(cluster, int(text))
        return Moment(int(text) if may_precede else end_of_decision(cluster.log, int(text)), now)
    now = _parse_age_or_time(cluster, text)
    if now > cluster.clock.now():
        raise Expired(f"{text} is in the future: it is {rfc3339(clock_time(cluster))} now")
    position = cluster.log.position_at(now)
    begins = (
        None
        if may_precede or position != cluster.log.position_before_start()
        else log_start_time(cluster.log)
    )
    if begins is not None and now < begins:
        raise Expired(f"{text} is before the log begins, at {strip_zero_micros(rfc3339_micro(begins))}")
    return Moment(position, now)


def as_start_of_period(cluster: ClusterView, text: str | None, moment: Moment | None) -> Moment | None:
    """Move `moment` before the events of its very time, unless its `text` is a position."""
    if text is None or moment is None or text.isdecimal():
        return moment
    return Moment(cluster.log.position_at(moment.now - 1), moment.now)


def is_relative_time(text: str) -> bool:
    """Return True if a valid moment depends on when it is read, as an age does."""
    try:
        parse_rfc3339(text)
    except ValueError:
        return not text.isdecimal()
    return False


def human_time_to_rfc3339(cluster: ClusterView, text: str, zone: tzinfo | None = UTC) -> str | None:
    """Convert a time such as `yesterday 14:30` to RFC 3339; None if it is in no such format.

    A date without a year gets a year that the log covers, if possible. Raises ValueError for an impossible
    date or time. A `zone` of None is that of this machine.
    """
    now = clock_time(cluster)
    meant = parse_human_time(text, _to_utc_datetime(now), zone)
    if meant is None:
        return None
    near_end = _to_utc_datetime(min(now, cluster.log.head().at + 30 * SECONDS_BY_UNIT["d"] * SECOND))
    in_log = parse_human_time(text, _to_utc_datetime(now), zone, last_day=near_end.astimezone(zone).date())
    start = _to_utc_datetime(log_start_time(cluster.log) or now)
    if in_log is not None and in_log.date() >= start.astimezone(zone).date():
        meant = in_log
    return format_in_utc(meant)


def _to_utc_datetime(at: int) -> datetime:
    return datetime.fromisoformat(rfc3339(at))


def log_start_time(log: LogReader) -> int | None:
    """Return the start of `log` in microseconds; None if it is empty."""
    base = log.head_before_start()
    if base.position:
        return base.at
    try:
        return next((each.at for each in log.events_at_positions([1])), None)
    except DamagedEvent:  # the readable log begins later
        return next((each.at for each in log.scan() if isinstance(each, StoredEvent)), None)


def parse_duration_us(text: str) -> int:
    """Parse a duration such as `90s` or `2h`. Raises ValueError."""
    span = AGE.fullmatch(f"-{text}")
    if span is None:
        raise ValueError("must be a duration, such as 90s, 15m or 2h")
    return _age_match_to_us(span)


def parse_time_us(cluster: ClusterView, text: str) -> int:
    """Parse a log position, a time or an age to microseconds. Raises ValueError and Expired."""
    if text.isascii() and text.isdecimal():
        return _time_at_position(cluster, int(text))
    return _parse_age_or_time(cluster, text)


def _time_at_position(cluster: ClusterView, position: int) -> int:
    head = cluster.log.head()
    if position > head.position:
        raise Expired(f"position {position} is in the future: the log ends at {head.position}")
    try:
        stored = cluster.log.get(position) if position else None
    except DamagedEvent:
        return cluster.last_readable_state(position).at
    return cluster.log.head_before_start().at if stored is None else stored.at


def parse_age_us(text: str) -> int | None:
    """Parse an age such as `2h` or `2 hours ago`; None for any other text."""
    seconds = parse_seconds_ago(text)
    age = AGE.fullmatch(text if seconds is None else f"{seconds}s")
    return None if age is None else _age_match_to_us(age)


def _parse_age_or_time(cluster: ClusterView, text: str) -> int:
    text = text.strip()
    if (age := parse_age_us(text)) is not None:
        return max(clock_time(cluster) - age, 0)
    exact = human_time_to_rfc3339(cluster, text) or text
    try:
        return parse_rfc3339(exact)
    except ValueError as error:
        raise ValueError(f"must be {MOMENT_FORMS}") from error


def _age_match_to_us(found: re.Match[str]) -> int:
    """The duration in a match of `AGE`, in microseconds. Raises ValueError for more than a hundred years."""
    nanos = parse_duration_nanos(found[0].removeprefix("-"), UNITS_WITH_DAYS)
    if nanos is None or nanos > _MAX_DAYS * UNITS_WITH_DAYS["d"]:
        raise ValueError(f"must be at most {_MAX_DAYS}d")
    return nanos // 1000
