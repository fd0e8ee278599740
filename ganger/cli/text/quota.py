"""The tree of queues as text: a headline, tables of figures and of jobs, and the notes on each queue."""

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from rich.text import Text

from ganger.cli.console import PIPE, Screen
from ganger.cli.source.flags import hint_command
from ganger.cli.text.lines import TextLines
from ganger.cli.text.quota_headline import job_name, quota_headline
from ganger.cli.text.tables import add_listing_table, style_rows
from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.quota.listing import (
    FEW_JOBS,
    QuotaFigures,
    QuotaJob,
    QuotaListing,
    QuotaQueue,
    queues_with_tree_depth,
)

_QUOTA_COLUMNS: Final = (
    "NAME",
    "FLAVOR",
    "RESOURCE",
    "QUOTA",
    "LIMIT",
    "USED",
    "BORROWED",
    "LENT",
    "WAITING",
    "FAIR SHARE",
)
_OPTIONAL_COLUMNS: Final = ("FLAVOR", "FAIR SHARE")
_JOB_COLUMNS: Final = ("QUEUE", "JOB", "STATE", "SINCE", "AMOUNTS")
_DROPPABLE_COLUMNS: Final = ("LENT", "LIMIT", "FAIR SHARE", "BORROWED", "WAITING")
_NO_BOUNDS: Final = {
    "KAI": ("unlimited", "unlimited"),
    "Volcano": ("not set", "unlimited"),
}
"""The cells for a missing quota and limit. In Kueue, only requests without a flavor have neither."""
_BLANK: Final = " "
"""A cell which stays empty: `style_rows` fills one without any text."""


def render_quota(listing: QuotaListing, *, all_jobs: bool, screen: Screen = PIPE) -> Text:
    """Format the queues. Without `all_jobs`, name only the first few admitted and waiting jobs of each."""
    rows = [
        row for depth, queue in queues_with_tree_depth(listing.queues) for row in _quota_rows(queue, depth)
    ]
    shown = [
        index
        for index, name in enumerate(_QUOTA_COLUMNS)
        if name not in _OPTIONAL_COLUMNS or any(row[index] != "-" for row in rows)
    ]
    page = TextLines(screen)
    page.add_line(quota_headline(listing), hang=4)
    page.add_blank_line()
    add_listing_table(
        page,
        [_QUOTA_COLUMNS[index] for index in shown],
        style_rows([row[index] for index in shown] for row in rows),
        spare=_DROPPABLE_COLUMNS,
    )
    most = None if all_jobs else FEW_JOBS
    jobs = [
        row
        for queue in listing.queues
        for state, found in (("using", queue.holders), ("waiting", queue.waiters))
        for row in _job_rows(queue.name, state, found, most)
    ]
    if jobs:
        page.add_blank_line()
        add_listing_table(page, _JOB_COLUMNS, style_rows(jobs), align="<<<<~", spare=("SINCE",))
    if notes := [
        f"{queue.kind} {queue.name}: {each}" for queue in listing.queues for each in _notes_of(queue)
    ]:
        page.add_blank_line()
        for note in notes:
            page.add_line(note, hang=4)
    return page.text()


def _notes_of(queue: QuotaQueue) -> Iterator[str]:
    yield from queue.notes
    for job in queue.holders:
        if job.stalled:
            yield f"{job_name(job)} keeps its quota, although {job.stalled}."


def _quota_rows(queue: QuotaQueue, depth: int) -> Iterator[Sequence[str]]:
    name = f"{'  ' * depth}{queue.kind} {queue.name}"
    no_bounds = _NO_BOUNDS.get(queue.system, ("n/a", "n/a"))
    if not queue.figures:
        yield name, "-", "all", *no_bounds, "-", "-", "-", "-", "-"
    for each in [each for each in queue.figures if not _is_empty(each)] or queue.figures[:1]:
        amounts = each.quota, each.limit, each.used, each.borrowed, each.lent, each.waiting, each.fair_share
        if_missing = *no_bounds, "unknown", "unknown", "unknown", "unknown", "-"
        cells = (
            missing if amount is None else readable_quantity(each.resource, amount)
            for amount, missing in zip(amounts, if_missing, strict=True)
        )
        yield name, each.flavor or "-", each.resource, *cells
        name = _BLANK


def _is_empty(figures: QuotaFigures) -> bool:
    """Whether the queue can get none of the resource, or has no bound on it, and no job uses or awaits it."""
    amounts = figures.quota, figures.limit, figures.used, figures.waiting, figures.fair_share
    return all(amount in (None, "0") for amount in amounts)


def _job_rows(queue: str, state: str, jobs: Sequence[QuotaJob], most: int | None) -> Iterator[Sequence[str]]:
    shown = jobs[:most]
    for job in shown:
        yield queue, job_name(job), state, job.since or "-", job.amounts_in_words() or "-"
    if more := len(jobs) - len(shown):
        yield queue, f"and {more} more", state, "-", f"see `{hint_command(f'quota {shlex.quote(queue)}')}`"
