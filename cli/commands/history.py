"""`ganger history`."""

from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from itertools import dropwhile, islice, takewhile
from typing import NamedTuple

import click
import msgspec

from ganger.cli import options
from ganger.cli.console import print_json, print_text
from ganger.cli.moments import MomentText, moment_of
from ganger.cli.named_objects import find_object
from ganger.cli.settings import Settings, pass_settings
from ganger.cli.targets import parse_target
from ganger.domain.findings.phrase import Ref
from ganger.domain.log.events import PAYLOADS
from ganger.queries.past.history import Entry
from ganger.queries.story.excerpt import Edge, Excerpt
from ganger.queries.story.items import StoryPage
from ganger.queries.tables.unsafe_characters import escaped


@click.command()
@click.argument("words", metavar="[KIND/]NAME", nargs=-1, required=True, type=options.KindName())
@options.namespace_option
@click.option("--since", type=MomentText(), help="Start at this position, time or age (-2h).")
@click.option("--until", "--at", "until", type=MomentText(), help="End at this position, time or age.")
@click.option("--story", is_flag=True, help="One line for each step, and the causes of each rejection.")
@click.option(
    "--type",
    "types",
    type=click.Choice(sorted(PAYLOADS)),
    metavar="TYPE",
    multiple=True,
    help="Print only events of this type, such as GroupAttempted. Can be repeated.",
)
@click.option("--order", type=click.Choice(["oldest", "newest"]), default="oldest", help="Which come first.")
@click.option("--limit", type=options.WholeNumber(1), metavar="N", help="Print only the first N entries.")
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
    story: bool,
    types: tuple[str, ...],
    order: str,
    limit: int | None,
    output: str | None,
    server: str | None,
) -> None:
    """Print all events and scheduling attempts of an object.

    The oldest come first. Deleted objects keep their history. That of a job, such as job/llama, has all its
    Pods and groups.
    """
    from ganger.cli.text.history import render_history, render_story

    selection = _Selection(words, namespace, since, until, types, order)
    if story:
        page = _story(settings, selection, server, limit)
        if output == "json":
            print_json(page)
        else:
            print_text(render_story(page.items, wide=output == "wide"))
        return
    with _entries(settings, selection, server) as found:
        asked: Iterable[Entry] = (
            each for each in _between(found, since, until) if not types or each.type in types
        )
        entries = islice(reversed(deque(asked, limit)) if order == "newest" else asked, limit)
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
    types: tuple[str, ...]
    order: str


@contextmanager
def _entries(settings: Settings, selection: _Selection, server: str | None) -> Iterator[Iterable[Entry]]:
    if server is None:
        with _excerpt(settings, selection) as excerpt:
            yield excerpt.entries()
        return
    from ganger.cli.source.client import Client

    client = Client(server, settings.cluster)
    kind, namespace, name = parse_target(selection.words, selection.namespace)
    yield client.history(kind, namespace, name, since=selection.since, until=selection.until)


@contextmanager
def _excerpt(settings: Settings, selection: _Selection) -> Iterator[Excerpt]:
    from ganger.cli.open_cluster import open_for_reading
    from ganger.queries.lookup.find import missing

    with open_for_reading(settings) as cluster:
        since = moment_of(cluster, selection.since, "--since", may_precede=True)
        until = moment_of(cluster, selection.until, "--until/--at")
        kind, key = find_object(cluster, selection.words, selection.namespace, until and until.position)
        first, last = (
            Edge.of(selection.since, since and since.now),
            Edge.of(selection.until, until and until.now),
        )
        excerpt = Excerpt(cluster, Ref.of(f"{kind.name}/{key}"), first, last)
        if not excerpt.subjects:
            raise missing(cluster.state, kind, key)
        yield excerpt


def _story(settings: Settings, selection: _Selection, server: str | None, limit: int | None) -> StoryPage:
    is_newest = selection.order == "newest"
    if server is None:
        from ganger.queries.story.story import story_of

        with _excerpt(settings, selection) as excerpt:
            return story_of(
                excerpt, limit=limit, most_rejections=None, types=selection.types, newest_first=is_newest
            )
    from ganger.cli.source.client import Client

    query = {"since": selection.since, "until": selection.until, "type": selection.types}
    target = parse_target(selection.words, selection.namespace)
    return Client(server, settings.cluster).story(*target, query, newest_first=is_newest, limit=limit)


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
