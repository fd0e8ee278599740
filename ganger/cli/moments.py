"""Moments as people write them: `--at 120`, `2h`, `02:00`, `yesterday 14:30`, `2026-12-17`.

Times without a zone are in that of this machine.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import click

from ganger.cli.console import print_note
from ganger.domain.errors import Expired
from ganger.history.times.written_times import AGE, parse_human_time

if TYPE_CHECKING:
    from ganger.history.times.moments import Moment
    from ganger.worker.cluster import Cluster

MOMENT_FORMS_TEXT = (
    "a position (120), a time (02:00, yesterday 14:30, 2026-12-17, or RFC 3339) or an age (2h)"
)

STORE_MOMENT_PATTERN = re.compile(rf"\d+|{AGE.pattern}|\d{{4}}-\d\d-\d\dT\S+")
"""The forms of a moment that stores and servers accept and validate themselves."""


class MomentParam(click.ParamType):
    """An option for a log position, time or age. A local time is converted to RFC 3339 and echoed."""

    name = "MOMENT"
    may_be_future = False

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Return `value` in a form that stores and servers accept."""
        now = datetime.now(UTC)
        try:
            meant = parse_human_time(value, now)
        except ValueError as error:
            self.fail(f"{value!r}: {error}", param, ctx)
        if meant is None:
            if STORE_MOMENT_PATTERN.fullmatch(value) is None:
                self.fail(f"{value!r} must be {MOMENT_FORMS_TEXT}", param, ctx)
            # Servers of earlier releases take an age only with its minus.
            return f"-{value.removeprefix('-')}" if AGE.fullmatch(value) else value
        if meant > now and not self.may_be_future:
            self.fail(f"{value!r} is {_format_local_time(meant)}, which is in the future", param, ctx)
        print_note(f"{value} is {_format_local_time(meant)}")
        return meant.astimezone(UTC).isoformat().replace("+00:00", "Z")


class WindowEdgeParam(MomentParam):
    """The start or end of a time window. It may be in the future, as for a month that is not over."""

    may_be_future = True


class RetentionParam(click.ParamType):
    name = "AGE"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> int:
        """Return `value` in microseconds."""
        from ganger.history.times.moments import parse_duration_us

        try:
            return parse_duration_us(value) or self.fail(f"{value!r} must be longer than 0", param, ctx)
        except ValueError as error:
            self.fail(f"{value!r} {error}", param, ctx)


def parse_moment_option(
    cluster: "Cluster", text: str | None, option: str = "--at", *, may_precede: bool = False
) -> "Moment | None":
    """Resolve an option's text to a log position and time; None if the option was not given.

    Raises a usage error for invalid text, and Expired for a time that the log does not cover. `may_precede`
    allows times before the log begins.
    """
    if text is None:
        return None
    from ganger.history.times import moments
    from ganger.worker.listed_cluster import ListedCluster

    try:
        with _reraise_as_usage_error(text, option):
            return moments.resolve_moment(cluster, text, may_precede=may_precede)
    except Expired as error:
        if not isinstance(cluster, ListedCluster):
            raise
        way = "for other times, run `ganger` without -f or --context on the store of `ganger record`"
        raise Expired(f"{error}; a running or saved cluster shows one point in time: {way}") from None


def parse_time_option(cluster: "Cluster", text: str | None, option: str) -> int | None:
    """Like `parse_moment_option`, but return only the time in microseconds, even outside the log."""
    from ganger.history.times import moments

    with _reraise_as_usage_error(text, option):
        return None if text is None else moments.parse_time_us(cluster, text)


@contextmanager
def _reraise_as_usage_error(text: str | None, option: str) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        context = click.get_current_context(silent=True)
        raise click.BadParameter(f"{text!r} {error}", context, param_hint=option) from error


def _format_local_time(moment: datetime) -> str:
    """Format as `2026-12-16 02:00 CET`, with seconds only if there are any."""
    local = moment.astimezone()
    return f"{local:%Y-%m-%d %H:%M}{f':{local:%S}' if local.second else ''} {local:%Z}"
