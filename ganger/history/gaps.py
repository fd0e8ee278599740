"""Notes about the gaps of a record: the times in which a recorder did not watch."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

from msgspec.structs import replace

from ganger.domain.describing.event_summaries import describe_watch_gap
from ganger.domain.errors import NotFound
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import count_noun
from ganger.domain.log.events import NotWatched
from ganger.record.logged_gaps import LoggedGap, gaps_by_kind
from ganger.store.log import EventLog

OVERDUE_US: Final = 30 * SECOND
"""A recorder that has not committed for so long has missed three heartbeats."""

MAX_GAP_NOTES: Final = 3


def gaps_between(log: EventLog, since: int, until: int | None) -> list[LoggedGap]:
    """The gaps that overlap a time in microseconds, in the order of the log. `until` None: up to now."""
    overlapping = (
        each
        for each in gaps_by_kind(log)
        if _gap_ends_after(each.gap, since) and (until is None or each.gap.since <= until)
    )
    return sorted(_merge_overlapping_gaps(overlapping), key=lambda each: each.first.position)


def gap_notes(log: EventLog, since: int, until: int) -> list[str]:
    """Return notes on the gaps in a period. Ignore the last second: every record ends with a gap."""
    gaps = [each.gap for each in gaps_between(log, since, until - SECOND)] if since < until else []
    notes = [f"The record has a gap: {describe_watch_gap(gap)}." for gap in gaps[:MAX_GAP_NOTES]]
    if len(gaps) > MAX_GAP_NOTES:
        notes.append(f"The record has {count_noun(len(gaps) - MAX_GAP_NOTES, 'more gap')} in this time.")
    return notes


def describe_gaps_at(log: EventLog, at: int) -> tuple[str, ...]:
    """A sentence for each gap that a moment is in, also for one that a killed recorder could not write."""
    gaps = [each.gap for each in gaps_between(log, at, at)]
    sentences = tuple(map(describe_watch_gap, gaps))
    last = log.last_recorder_commit_time()
    if last is None or at < last + OVERDUE_US or any(gap.cause == "stopped" for gap in gaps):
        return sentences
    return (f"nothing has been recorded since {rfc3339(last)}: check that `ganger record` runs", *sentences)


@contextmanager
def add_gaps_to_not_found(log: EventLog, at: int) -> Iterator[None]:
    """Adds the gaps of a moment to NotFound: the object may have existed."""
    try:
        yield
    except NotFound as error:
        text = "; ".join((str(error), *describe_gaps_at(log, at)))
        raise NotFound(text, name=error.name, group=error.group, kind=error.kind) from error


def _merge_overlapping_gaps(gaps: Iterable[LoggedGap]) -> list[LoggedGap]:
    """Merge gaps that overlap and have the same cause. Kinds break and resume some moments apart."""
    joined: list[LoggedGap] = []
    newest: dict[tuple[str, bool], int] = {}
    for first, gap in gaps:
        sort = gap.cause, gap.until is None
        if sort not in newest or not _gap_ends_after(joined[newest[sort]].gap, gap.since):
            newest[sort] = len(joined)
            joined.append(LoggedGap(first, gap))
            continue
        earlier, known = joined[newest[sort]]
        both = replace(
            known,
            kinds=tuple(sorted({*known.kinds, *gap.kinds})),
            lost=known.lost or gap.lost,
            until=max(filter(None, (known.until, gap.until)), default=None),
        )
        joined[newest[sort]] = LoggedGap(min(first, earlier), both)
    return joined


def _gap_ends_after(gap: NotWatched, at: int) -> bool:
    return gap.until is None or at < gap.until
