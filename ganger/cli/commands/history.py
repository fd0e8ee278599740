"""`ganger history`."""

from collections import deque
from collections.abc import Iterable
from itertools import dropwhile, islice, takewhile

import click
import msgspec

from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.options import MomentParam, pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.domain.log.events import PAYLOADS
from ganger.history.gaps import damage_notes
from ganger.history.history import HistoryEntry
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery, PeriodQuery
from ganger.store.skipped_damage import skipping_damage
from ganger.tables.unsafe_characters import escape_unsafe_characters


@click.command()
@click.argument("words", metavar="[KIND/]NAME", nargs=-1, required=True, type=options.KindParam())
@options.namespace_option
@click.option("--since", type=MomentParam(), help="Start at this position, time or age (2h).")
@click.option("--until", "--at", "until", type=MomentParam(), help="End at this position, time or age.")
@click.option("--story", is_flag=True, help="Print a summary: each wait, with its length and its cause.")
@click.option(
    "--type",
    "types",
    type=click.Choice(sorted(PAYLOADS)),
    metavar="TYPE",
    multiple=True,
    help="Print only events of this type, such as GroupAttempted. Can be repeated.",
)
@click.option("--uid", metavar="UID", help="If the name was used again, print only the object with this uid.")
@click.option(
    "--order",
    type=click.Choice(["oldest", "newest"]),
    default="oldest",
    show_default=True,
    help="Which entries come first.",
)
@click.option("--limit", type=options.WholeNumber(1), metavar="N", help="Print only the first N entries.")
@options.output_option("json", "wide")
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings,
    words: tuple[str, ...],
    namespace: str,
    since: str | None,
    until: str | None,
    story: bool,
    types: tuple[str, ...],
    uid: str | None,
    order: str,
    limit: int | None,
    output: str | None,
    server: str | None,
) -> None:
    """Print all events and scheduling attempts of an object.

    Deleted objects keep their history. The history of a job, such as job/llama, includes its Pods and groups.
    Every recorded kind has a history, such as resourcequota/gpus; changes of status counters are left out.
    `-o wide` adds the actor and cause of each event, or the details of --story. `-o json` prints the stored
    events.
    """
    from ganger.cli.text.history import render_history, render_story

    target, period = (
        NameQuery(words, namespace, options.is_option_given("namespace")),
        PeriodQuery(since, until, uid),
    )
    with open_question_backend(settings, server) as questions, skipping_damage():
        if story:
            page = questions.story(target, period, types=types, newest_first=order == "newest", limit=limit)
            if output == "json":
                print_json(page)
            else:
                print_text(render_story(page, wide=output == "wide", screen=current_screen()))
                _print_notes(page.notes or ())
            return
        found = _filter_by_position(questions.history(target, period), since, until)
        asked: Iterable[HistoryEntry] = (each for each in found if not types or each.type in types)
        entries = islice(reversed(deque(asked, limit)) if order == "newest" else asked, limit)
        if output == "json":
            _print_entries_as_json(entries)
        else:
            print_text(render_history(entries, wide=output == "wide", screen=current_screen()))
        _print_notes(damage_notes())


def _print_notes(notes: Iterable[str]) -> None:
    for note in notes:
        print_note(note)


def _filter_by_position(
    entries: Iterable[HistoryEntry], since: str | None, until: str | None
) -> Iterable[HistoryEntry]:
    """Drop the entries outside the range, if `since` or `until` is a log position and not a time.

    The earlier filter by time is not exact, because several events can share a timestamp.
    """
    if since is not None and since.isdecimal():
        entries = dropwhile(lambda entry: entry.position < int(since), entries)
    if until is not None and until.isdecimal():
        entries = takewhile(lambda entry: entry.position <= int(until), entries)
    return entries


def _print_entries_as_json(entries: Iterable[HistoryEntry]) -> None:
    separator = "["
    for entry in entries:
        print(f"{separator}\n{escape_unsafe_characters(msgspec.json.encode(entry).decode())}", end="")
        separator = ","
    print("\n]" if separator == "," else "[]")
