"""`ganger history`."""

from collections.abc import Iterable

import click
import msgspec

from ganger.cli import options
from ganger.cli.console import current_screen, print_json, print_text
from ganger.cli.options import MomentParam, pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.domain.events import PAYLOADS
from ganger.domain.kube.phrase import Ref
from ganger.history.history import EntryPage, HistoryEntry
from ganger.questions.history_question import HistoryQuestion
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery
from ganger.tables.unsafe_characters import escape_unsafe_characters
lazy from ganger.audit.story.items import StoryPage
lazy from ganger.cli.text.history import render_history, render_story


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
@options.order_option("entries")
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
    `-o wide` adds the process that wrote each event and the event that caused it, or the details of --story.
    `-o json` prints the stored events.
    """
    target = NameQuery(words, namespace, options.is_option_given("namespace"))
    question = HistoryQuestion(
        since=since, until=until, uid=uid, types=types, limit=limit, newest_first=order == "newest"
    )
    with open_question_backend(settings, server) as questions:
        if story:
            _print_story(*questions.story(target, question), output)
        else:
            _print_entries(questions.history(target, question), output)


def _print_story(job: Ref, page: StoryPage, output: str | None) -> None:
    if output == "json":
        print_json(page)
        return
    print_text(render_story(job, page, wide=output == "wide", screen=current_screen()))
    for note in page.notes or ():
        print_note(note)


def _print_entries(page: EntryPage, output: str | None) -> None:
    if output == "json":
        _print_entries_as_json(page.items)
    else:
        print_text(render_history(page.items, wide=output == "wide", screen=current_screen()))
    for note in page.notes:
        print_note(note)


def _print_entries_as_json(entries: Iterable[HistoryEntry]) -> None:
    separator = "["
    for entry in entries:
        print(f"{separator}\n{escape_unsafe_characters(msgspec.json.encode(entry).decode())}", end="")
        separator = ","
    print("\n]" if separator == "," else "[]")
