"""Moments as people write them: `--at 120`, `2h`, `02:00`, `yesterday 14:30`, `2026-12-17`.

Times without a zone are in that of this machine.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import click

from ganger.cli.console import note
from ganger.domain.errors import Expired
from ganger.history.times.written_times import AGE, local_time

if TYPE_CHECKING:
    from ganger.history.times.moments import Moment
    from ganger.worker.cluster import Cluster

FORMS = "a position (120), a time (02:00, yesterday 14:30, 2026-12-17, or RFC 3339) or an age (2h)"

OF_STORES = re.compile(rf"\d+|{AGE.pattern}|\d{{4}}-\d\d-\d\dT\S+")
"""The forms that stores and servers take, too, and check."""


class MomentText(click.ParamType):
    """A moment. A local time becomes RFC 3339, and a note says which one was meant."""

    name = "MOMENT"
    may_be_future = False

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """`value` as stores and servers take it."""
        now = datetime.now(UTC)
        try:
            meant = local_time(value, now)
        except ValueError as error:
            self.fail(f"{value!r}: {error}", param, ctx)
        if meant is None:
            if OF_STORES.fullmatch(value) is None:
                self.fail(f"{value!r} must be {FORMS}", param, ctx)
            # Servers of earlier releases take an age only with its minus.
            return f"-{value.removeprefix('-')}" if AGE.fullmatch(value) else value
        if meant > now and not self.may_be_future:
            self.fail(f"{value!r} is {_written(meant)}, which is in the future", param, ctx)
        note(f"{value} is {_written(meant)}")
        return meant.astimezone(UTC).isoformat().replace("+00:00", "Z")


class WindowEdge(MomentText):
    """An edge of a window of time, such as a month that is not over."""

    may_be_future = True


class Retention(click.ParamType):
    """How long events are kept: `30d`."""

    name = "AGE"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> int:
        """`value` in microseconds."""
        from ganger.history.times.moments import span_of

        try:
            return span_of(value) or self.fail(f"{value!r} must be longer than 0", param, ctx)
        except ValueError as error:
            self.fail(f"{value!r} {error}", param, ctx)


def moment_of(
    cluster: "Cluster", text: str | None, option: str = "--at", *, may_precede: bool = False
) -> "Moment | None":
    """The moment in `text`; None if it is None. With `may_precede`, it can be before the log begins.

    Raises Expired for a moment outside of the log, and a usage error for other texts.
    """
    if text is None:
        return None
    from ganger.history.times import moments
    from ganger.worker.listed_cluster import ListedCluster

    try:
        with _as_usage_error(text, option):
            return moments.moment_of(cluster, text, may_precede=may_precede)
    except Expired as error:
        if not isinstance(cluster, ListedCluster):
            raise
        way = "for other times, run `ganger` without -f or --context on the store of `ganger record`"
        raise Expired(f"{error}; a running or saved cluster shows one point in time: {way}") from None


def time_of(cluster: "Cluster", text: str | None, option: str) -> int | None:
    """The time in `text`, in microseconds. It may be outside of the log. Otherwise as `moment_of`."""
    from ganger.history.times import moments

    with _as_usage_error(text, option):
        return None if text is None else moments.time_of(cluster, text)


@contextmanager
def _as_usage_error(text: str | None, option: str) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        context = click.get_current_context(silent=True)
        raise click.BadParameter(f"{text!r} {error}", context, param_hint=option) from error


def _written(moment: datetime) -> str:
    """`2026-12-16 02:00 CET`, with seconds only if there are any."""
    local = moment.astimezone()
    return f"{local:%Y-%m-%d %H:%M}{f':{local:%S}' if local.second else ''} {local:%Z}"
