"""Moments as people write them: `--at 120`, `2h`, `02:00`, `yesterday 14:30`, `2026-12-17`.

Times without a zone are in that of this machine. Their day depends on the clock of the source, so they are
resolved only when the source is open.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from ganger.domain.errors import Expired
from ganger.history.times.written_times import (
    AGE,
    format_in_utc,
    is_day_or_clock_time,
    parse_human_time,
    parse_seconds_ago,
)
from ganger.questions.errors import InvalidOption
from ganger.questions.notes import print_note_once
lazy from ganger.history.times import moments
lazy from ganger.history.times.moments import Moment, human_time_to_rfc3339
lazy from ganger.worker.cluster_view import ClusterView
lazy from ganger.worker.listed_cluster import ListedCluster

MOMENT_FORMS_TEXT = (
    "a position (120), a time (02:00, yesterday 14:30, 2026-12-17, or RFC 3339) or an age (2h)"
)

STORE_MOMENT_PATTERN = re.compile(rf"\d+|{AGE.pattern}|\d{{4}}-\d\d-\d\dT\S+")
"""The forms of a moment that stores and servers accept and validate themselves."""

_END_OF_LEAP_YEAR = datetime(2000, 12, 31, tzinfo=UTC)
"""Stands for the present until the source is open. Each date without a year has occurred by then."""


def normalize_moment(text: str) -> str:
    """Check the form of a moment, and write an age as stores and servers accept it. Raises ValueError."""
    text = text.strip()
    if (seconds := parse_seconds_ago(text)) is not None:
        return f"{seconds}s"
    try:
        is_time = parse_human_time(text, _END_OF_LEAP_YEAR, UTC) is not None
    except ValueError as error:
        raise ValueError(f"{text!r}: {error}") from error
    if not is_time and STORE_MOMENT_PATTERN.fullmatch(text) is None:
        raise ValueError(f"{text!r} must be {MOMENT_FORMS_TEXT}")
    return text


def parse_moment_option(
    cluster: ClusterView, text: str | None, option: str = "--at", *, may_precede: bool = False
) -> Moment | None:
    """Resolve an option's text to a log position and time; None if the option was not given.

    Raises a usage error for invalid text, and Expired for a time that the log does not cover. `may_precede`
    allows times before the log begins.
    """
    text = resolve_local_time(cluster, text, option)
    if text is None:
        return None
    try:
        with _reraise_as_usage_error(text, option):
            return moments.resolve_moment(cluster, text, may_precede=may_precede)
    except Expired as error:
        if not isinstance(cluster, ListedCluster):
            raise
        way = "to ask about other times, run `ganger record`, and ask without -f or --context"
        raise Expired(f"{error}; a running or saved cluster shows one point in time: {way}") from None


def parse_time_option(cluster: ClusterView, text: str | None, option: str) -> int | None:
    """Like `parse_moment_option`, but return only the time in microseconds, even outside the log."""
    text = resolve_local_time(cluster, text, option)
    with _reraise_as_usage_error(text, option):
        return None if text is None else moments.parse_time_us(cluster, text)


def resolve_local_time(cluster: ClusterView, text: str | None, option: str) -> str | None:
    """Convert a time such as `10:15` to RFC 3339 by the cluster's clock, and echo it. Other text stays."""
    if text is None or not is_day_or_clock_time(text):
        return text
    with _reraise_as_usage_error(text, option):
        exact = human_time_to_rfc3339(cluster, text, zone=None)
    assert exact is not None
    _echo_once(text, datetime.fromisoformat(exact))
    return exact


def resolve_local_time_by_clock(read_clock: Callable[[], datetime], text: str, option: str) -> str:
    """Like `resolve_local_time`, but by another clock, which is read only if it is needed."""
    if not is_day_or_clock_time(text):
        return text
    now = read_clock()
    with _reraise_as_usage_error(text, option):
        meant = parse_human_time(text, now)
    assert meant is not None
    _echo_once(text, meant)
    return format_in_utc(meant)


def _echo_once(text: str, meant: datetime) -> None:
    """Print how a time was understood, unless this command has printed that already."""
    print_note_once(f"{text} is {_format_local_time(meant)}")


@contextmanager
def _reraise_as_usage_error(text: str | None, option: str) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise InvalidOption(option, f"{text!r} {error}") from error


def _format_local_time(moment: datetime) -> str:
    """Format as `2026-12-16 02:00 CET`, with seconds only if there are any."""
    local = moment.astimezone()
    return f"{local:%Y-%m-%d %H:%M}{f':{local:%S}' if local.second else ''} {local:%Z}"
