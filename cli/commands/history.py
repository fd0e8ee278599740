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
from ganger.cli.named_objects import find_asked, find_object, job_in
from ganger.cli.settings import Settings, pass_settings
from ganger.cli.targets import parse_target, split_name
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import Kind, known_kind
from ganger.domain.log.events import PAYLOADS
from ganger.queries.past.history import Entry
from ganger.queries.story.excerpt import Edge, Excerpt
from ganger.queries.story.items import StoryPage
from ganger.queries.tables.unsafe_characters import escaped
from ganger.worker.cluster import Cluster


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
    yield client.history(*_target(selection), since=selection.since, until=selection.until)


@contextmanager
def _excerpt(settings: Settings, selection: _Selection) -> Iterator[Excerpt]:
    from ganger.cli.open_cluster import open_for_reading
    from ganger.queries.lookup.find import missing

    with open_for_reading(settings) as cluster:
        since = moment_of(cluster, selection.since, "--since", may_precede=True)
        until = moment_of(cluster, selection.until, "--until/--at")
        ref = _asked(cluster, selection, until and until.position)
        first = Edge.of(selection.since, since and since.now)
        excerpt = Excerpt(cluster, ref, first, Edge.of(selection.until, until and until.now))
        if not excerpt.subjects and (kind := known_kind(ref.kind)) is not None:
            raise missing(cluster.state, kind, ref.key)
        yield excerpt.existing()


def _asked(cluster: Cluster, selection: _Selection, position: int | None) -> Ref:
    words, namespace = selection.words, selection.namespace
    job = job_in(words)
    is_object = job is None and split_name(words).kind is not None
    found = (find_object if is_object else find_asked)(cluster, words, namespace, position)
    if isinstance(found, Ref):
        return found
    ref = Ref.of(f"{found[0].name}/{found[1]}")
    if job is None or job.kind is None:
        return ref
    from ganger.queries.story.job_subjects import job_behind

    return job_behind(cluster, ref, job.kind, job.name.lower())


def _target(selection: _Selection) -> tuple[Kind | str, str, str]:
    """Kind, namespace and name for a server."""
    job = job_in(selection.words)
    if job is None or job.kind is None:
        return parse_target(selection.words, selection.namespace)
    return job.kind, job.namespace or selection.namespace, job.name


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
    client = Client(server, settings.cluster)
    return client.story(*_target(selection), query, newest_first=is_newest, limit=limit)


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
