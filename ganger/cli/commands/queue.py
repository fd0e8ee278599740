"""`ganger queue`."""

from collections.abc import Sequence

import click
from msgspec import UnsetType
from msgspec.structs import replace

from ganger.cli import options
from ganger.cli.console import print_json, staleness_notes
from ganger.cli.options import pass_settings
from ganger.cli.source.backends import open_question_backend
from ganger.cli.source.namespace_hints import print_namespace_hints
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.queue.queue import Lane
from ganger.interpreting.describing.queue_listing import QueuedEntity, QueueListing
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
from ganger.text.ages import format_duration
lazy from ganger.cli.text.tables import print_table

HEADERS = (
    "OBJECT",
    "QUEUE",
    "PLACE",
    "PRIORITY",
    "PODS",
    "ATTEMPTS",
    "QUEUED",
    "BACKOFF ENDS",
    "NEXT ATTEMPT",
)
WIDE_HEADERS = ("USED BY", "OVERTAKEN BY")
_DROPPABLE_COLUMNS = ("ATTEMPTS", "BACKOFF ENDS", "PRIORITY", "PODS", "NEXT ATTEMPT", "QUEUED")


@click.command()
@click.option("-n", "--namespace", type=options.NamespaceParam(), help="Print only this namespace.")
@click.option("-A", "--all-namespaces", is_flag=True, help="Print all namespaces. This is the default.")
@options.output_option("json", "wide")
@options.at_option
@options.server_option
@options.cluster_source_options("-f")
@pass_settings
def command(
    settings: Settings,
    namespace: str | None,
    all_namespaces: bool,
    output: str | None,
    at: str | None,
    server: str | None,
) -> None:
    """Print the scheduling queue, in the order of the next attempts.

    A Pod or a group is `active` (tried next), in `backoff` (retried after a delay), `unschedulable` (retried
    when the cluster changes), `gated` (waiting for scheduling gates, more members, or admission by another
    system), `incomplete` (its group is missing or invalid) or `binding` (placed, and waiting for volumes or
    devices).

    For the first 100 entries, `-o wide` adds the jobs that occupy eligible nodes, and the later jobs that
    started first without a higher priority.
    """
    only = namespace if options.is_option_given("namespace") and not all_namespaces else None
    with open_question_backend(settings, server) as questions:
        whole = questions.queue(at=at, wide=output == "wide")
        waiters = tuple(each for each in whole.waiters if only in (None, _namespace_of(each)))
        _print_queue(replace(whole, waiters=waiters), only, output)
        if only is not None and not waiters and output != "json":
            print_namespace_hints(questions.source, only, lambda: map(_namespace_of, whole.waiters))


def _namespace_of(waiter: QueuedEntity) -> str:
    return waiter.entity.split("/")[1]


def _print_queue(listing: QueueListing, only: str | None, output: str | None) -> None:
    for sentence in staleness_notes(listing.not_watched):
        print_note(sentence)
    if output == "json":
        print_json(listing)
    elif listing.waiters:
        rows = _queue_rows(listing.waiters, parse_rfc3339(listing.time))
        if output == "wide":
            for row, each in zip(rows, listing.waiters, strict=True):
                row += [_abbreviate_name_list(each.held_by), _abbreviate_name_list(each.overtaken_by)]
            print_table((*HEADERS, *WIDE_HEADERS), rows, align="<<<<<<<<~~~", spare=_DROPPABLE_COLUMNS)
        else:
            print_table(HEADERS, rows, align="<<<<<<<<~", spare=_DROPPABLE_COLUMNS[:4])
    else:
        print_note("The queue is empty." if only is None else f"Nothing is waiting in namespace {only}.")


def _abbreviate_name_list(names: tuple[str, ...] | UnsetType) -> str:
    """Format names for a table cell: `a and 2 more`; `-` for none, `?` if they were not looked up."""
    if isinstance(names, UnsetType):
        return "?"
    if not names:
        return "-"
    return f"{names[0]} and {len(names) - 1} more" if len(names) > 1 else names[0]


def _queue_rows(waiters: Sequence[QueuedEntity], now: int) -> list[list[str]]:
    return [
        [
            waiter.job or waiter.entity,
            waiter.lane,
            str(waiter.place),
            str(waiter.priority),
            str(waiter.pods),
            str(waiter.attempts) if waiter.attempts or waiter.lane != Lane.UNSCHEDULABLE else "-",
            f"{format_duration(now - parse_rfc3339(waiter.since))} ago",
            f"in {format_duration(parse_rfc3339(waiter.due) - now)}" if waiter.due else "-",
            waiter.waits_for,
        ]
        for waiter in waiters
    ]
