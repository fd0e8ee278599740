"""`ganger history`."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from itertools import dropwhile, islice, takewhile
from typing import NamedTuple

import click
import msgspec

from ganger.cli import options
from ganger.cli.console import print_text
from ganger.cli.moments import MomentText, moment_of
from ganger.cli.named_objects import find_object
from ganger.cli.settings import Settings, pass_settings
from ganger.cli.targets import parse_target
from ganger.queries.past.history import Entry
from ganger.queries.tables.unsafe_characters import escaped


@click.command()
@click.argument("words", metavar="[KIND/]NAME", nargs=-1, required=True, type=options.KindName())
@options.namespace_option
@click.option("--since", type=MomentText(), help="Start at this position, time or age (-2h).")
@click.option("--until", "--at", "until", type=MomentText(), help="End at this position, time or age.")
@click.option(
    "--limit", type=options.WholeNumber(1), metavar="N", help="Print at most N events, the oldest ones."
)
@options.output_option("json", "wide")
@options.server_option
@options.observed_options("-f")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    since: str | None,
    until: str | None,
    limit: int | None,
    output: str | None,
    server: str | None,
) -> None:
    """Print all events and scheduling attempts of an object.

    The oldest come first. Deleted objects keep their history.
    """
    from ganger.cli.text.history import render_history

    selection = _Selection(words, namespace, since, until)
    with (
        _from_store(settings, selection)
        if server is None
        else _from_server(settings, selection, server) as found
    ):
        entries = islice(_between(found, since, until), limit)
        if output == "json":
            _print_json(entries)
        else:
            print_text(render_history(entries, wide=output == "wide"))


class _Selection(NamedTuple):
    """An object, and the part of its history to print."""

    words: tuple[str, ...]
    namespace: str
    since: str | None
    until: str | None


@contextmanager
def _from_store(settings: Settings, selection: _Selection) -> Iterator[Iterable[Entry]]:
    from ganger.cli.open_cluster import open_for_reading
    from ganger.queries.lookup.find import missing
    from ganger.queries.past.history import history

    with open_for_reading(settings) as cluster:
        since = moment_of(cluster, selection.since, "--since", may_precede=True)
        until = moment_of(cluster, selection.until, "--until/--at")
        kind, key = find_object(cluster, selection.words, selection.namespace, until and until.position)
        if next(history(cluster, kind, key, limit=1), None) is None:
            raise missing(cluster.state, kind, key)
        yield history(cluster, kind, key, since=since and since.now, until=until and until.now)


@contextmanager
def _from_server(settings: Settings, selection: _Selection, server: str) -> Iterator[Iterable[Entry]]:
    from ganger.cli.source.client import Client

    client = Client(server, settings.cluster)
    kind, namespace, name = parse_target(selection.words, selection.namespace)
    yield client.history(kind, namespace, name, since=selection.since, until=selection.until)


def _between(entries: Iterable[Entry], since: str | None, until: str | None) -> Iterable[Entry]:
    """The `entries` from `since` up to `until`, if these are positions.

    They are selected by time before, but several events can have the same time.
    """
    if since is not None and since.isdecimal():
        entries = dropwhile(lambda entry: entry.position < int(since), entries)
    if until is not None and until.isdecimal():
        entries = takewhile(lambda entry: entry.position <= int(until), entries)
    return entries


def _print_json(entries: Iterable[Entry]) -> None:
    """Print `entries` as a JSON list, each when it is read."""
    separator = "["
    for entry in entries:
        print(f"{separator}\n{escaped(msgspec.json.encode(entry).decode())}", end="")
        separator = ","
    print("\n]" if separator == "," else "[]")
