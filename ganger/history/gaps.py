"""What answers say about the times in which a recorder did not watch."""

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

MOST_GAPS: Final = 3
"""So many gaps of a record get a note of their own."""


def gaps_between(log: EventLog, since: int, until: int | None) -> list[LoggedGap]:
    """The gaps that overlap a time in microseconds, in the order of the log. `until` None: up to now."""
    overlapping = (
        each
        for each in gaps_by_kind(log)
        if _lasts_to(each.gap, since) and (until is None or each.gap.since <= until)
    )
    return sorted(_joined(overlapping), key=lambda each: each.first.position)


def gap_notes(log: EventLog, since: int, until: int) -> list[str]:
    """A gap in the last second gets no note: each record ends with such a one."""
    gaps = [each.gap for each in gaps_between(log, since, until - SECOND)] if since < until else []
    notes = [f"The record has a gap: {describe_watch_gap(gap)}." for gap in gaps[:MOST_GAPS]]
    if len(gaps) > MOST_GAPS:
        notes.append(f"The record has {count_noun(len(gaps) - MOST_GAPS, 'more gap')} in this time.")
    return notes


def not_watched_at(log: EventLog, at: int) -> tuple[str, ...]:
    """A sentence for each gap that a moment is in, also for one that a killed recorder could not write."""
    gaps = [each.gap for each in gaps_between(log, at, at)]
    sentences = tuple(map(describe_watch_gap, gaps))
    last = log.recorded_until()
    if last is None or at < last + OVERDUE_US or any(gap.cause == "stopped" for gap in gaps):
        return sentences
    return (f"nothing has been recorded since {rfc3339(last)}: check that `ganger record` runs", *sentences)


@contextmanager
def naming_gaps(log: EventLog, at: int) -> Iterator[None]:
    """Adds the gaps of a moment to NotFound: the object may have existed."""
    try:
        yield
    except NotFound as error:
        text = "; ".join((str(error), *not_watched_at(log, at)))
        raise NotFound(text, name=error.name, group=error.group, kind=error.kind) from error


def _joined(gaps: Iterable[LoggedGap]) -> list[LoggedGap]:
    """One gap for those that overlap and have one cause. Kinds break and resume some moments apart."""
    joined: list[LoggedGap] = []
    newest: dict[tuple[str, bool], int] = {}
    for first, gap in gaps:
        sort = gap.cause, gap.until is None
        if sort not in newest or not _lasts_to(joined[newest[sort]].gap, gap.since):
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


def _lasts_to(gap: NotWatched, at: int) -> bool:
    return gap.until is None or at < gap.until
