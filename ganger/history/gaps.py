"""Notes about what a log lacks: the times in which a recorder did not watch, and damaged events."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from msgspec.structs import replace

from ganger.domain.errors import NotFound
from ganger.domain.events import NotWatched
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import first_few
from ganger.domain.state.state import State
from ganger.history.logged_gaps import LoggedGap, read_gaps_split_by_kind
from ganger.history.times.present import OVERDUE_US, is_imported_record
from ganger.interpreting.describing.event_summaries import describe_watch_gap
from ganger.store.errors import DamagedEvent, describe_harmful_damage
from ganger.store.log_reader import LogReader
from ganger.store.skipped_damage import skipped_events, skipping_damage
from ganger.worker.cluster_view import ClusterView

MAX_GAP_NOTES: Final = 2


def gaps_between(log: LogReader, since: int, until: int | None) -> list[LoggedGap]:
    """Return the periods between two times (µs) in which no recorder watched. `until` None: up to now."""
    overlapping = (
        each
        for each in read_gaps_split_by_kind(log)
        if _gap_ends_after(each.gap, since) and (until is None or each.gap.since <= until)
    )
    return sorted(_merge_overlapping_gaps(overlapping), key=lambda each: each.first.position)


def gaps_to_report(cluster: ClusterView, since: int, until: int | None) -> list[LoggedGap]:
    """Like `gaps_between`, but without the recorder's stop at the end of an export, which hides nothing."""
    gaps = gaps_between(cluster.log, since, until)
    return [each for each in gaps if not _is_end_of_export(cluster, each.gap)]


def _is_end_of_export(cluster: ClusterView, gap: NotWatched) -> bool:
    is_last_stop = gap.cause == "stopped" and gap.until is None
    return is_last_stop and is_imported_record(cluster) and cluster.log.head().at - gap.since <= SECOND


def has_lost_pods(gap: NotWatched) -> bool:
    """Whether Pods may have come and gone in a gap, and jobs may have had stops that the log lacks."""
    return gap.lost and POD.plural in gap.kinds


def gap_notes(log: LogReader, since: int, until: int, *, with_first_list: bool = True) -> list[str]:
    """Return notes on the recording gaps in a period, and the `damage_notes`.

    The last second is left out, since every recording ends in a gap. Without `with_first_list`, so is a
    recorder's completed first read of the cluster.
    """
    with skipping_damage():
        gaps = [each.gap for each in gaps_between(log, since, until - SECOND)] if since < until else []
        if not with_first_list:
            gaps = [gap for gap in gaps if gap.cause != "listing" or gap.until is None]
        return [*describe_gaps(gaps), *damage_notes()]


def damage_notes() -> tuple[str, ...]:
    """Return a sentence on the damage that the running question has left out so far, if there is any."""
    return (f"This answer {_describe_skipped_events()}.",) if skipped_events() else ()


@contextmanager
def asking_about_moment(cluster: ClusterView) -> Iterator[None]:
    """Skip damage in the block. If the moment rests on damage, the error says which moments do not."""
    try:
        with skipping_damage():
            yield
    except DamagedEvent as damage:
        raise cluster.with_unreadable_span(damage, also_manifest=True) from damage.__cause__


def describe_gaps(gaps: Sequence[NotWatched]) -> list[str]:
    """Return a sentence for each gap. Of many gaps, one note gives the number, and describes the longest."""
    if len(gaps) <= MAX_GAP_NOTES:
        return [f"The record has a gap: {describe_watch_gap(gap)}." for gap in gaps]
    longest = max(gaps, key=lambda gap: (gap.until is None, (gap.until or 0) - gap.since))
    return [f"The record has {len(gaps)} gaps in this period. In the longest, {describe_watch_gap(longest)}."]


def describe_gaps_at(cluster: ClusterView, at: int, state: State | None = None) -> tuple[str, ...]:
    """Say why an answer about a time may be out of date: damage that stops all writes, or gaps of a record.

    `state` is that of the answer, if it is known. In a block of `skipping_damage`, this also names the events
    that the answer has left out so far.
    """
    log = cluster.log
    harm = log.read_harm()
    if harm and (log.position_at(at) if state is None else state.position) < log.head().position:
        harm = None  # writes went on at that time
    sentences = [describe_harmful_damage(log.stream, harm)] if harm else []
    with skipping_damage():
        if state is None or state.observed is not None:
            sentences += _describe_recording_gaps(cluster, at, expects_commits=not harm)
        if skipped_events():
            sentences.append(f"this answer {_describe_skipped_events()}")
    return tuple(sentences)


def _describe_skipped_events() -> str:
    skipped = skipped_events()
    if len(skipped) == 1:
        missing = f"the damaged event at position {min(skipped)}"
    else:
        missing = f"{len(skipped)} damaged events from position {min(skipped)} on"
    spans = sorted({each.span for each in skipped.values() if each.span is not None})
    if spans:
        missing += f", and {first_few([span.describe() for span in spans])}"
    return f"leaves out {missing}; `ganger log verify` says how to repair the log"


def _describe_recording_gaps(cluster: ClusterView, at: int, *, expects_commits: bool) -> tuple[str, ...]:
    """Describe each recording gap that covers a time, including a recorder that has silently stopped."""
    gaps = [each.gap for each in gaps_to_report(cluster, at, at)]
    sentences = tuple(map(describe_watch_gap, gaps))
    last = cluster.log.last_recorder_commit_time() if expects_commits else None
    if last is None or at < last or any(gap.cause == "stopped" for gap in gaps):
        return sentences
    if max(at, cluster.clock.now()) < last + OVERDUE_US:
        return sentences
    return (
        f"nothing has been recorded since {rfc3339(last)}: check that `ganger record` is running",
        *sentences,
    )


@contextmanager
def add_gaps_to_not_found(cluster: ClusterView, at: int) -> Iterator[None]:
    """Append any recording gaps to a NotFound raised in the block, since the object may have been missed."""
    try:
        yield
    except NotFound as error:
        text = "; ".join((str(error), *describe_gaps_at(cluster, at)))
        raise NotFound(text, name=error.name, group=error.group, kind=error.kind) from error


def _merge_overlapping_gaps(gaps: Iterable[LoggedGap]) -> list[LoggedGap]:
    """Merge overlapping gaps with the same cause, since each kind's watch breaks at its own time."""
    joined: list[LoggedGap] = []
    newest: dict[tuple[str, bool], int] = {}
    for first, gap in gaps:
        sort = gap.cause, gap.until is None
        if sort not in newest or not _gap_ends_after(joined[newest[sort]].gap, gap.since):
            newest[sort] = len(joined)
            joined.append(LoggedGap(first, gap))
            continue
        earlier, earlier_gap = joined[newest[sort]]
        both = replace(
            earlier_gap,
            kinds=tuple(sorted({*earlier_gap.kinds, *gap.kinds})),
            lost=earlier_gap.lost or gap.lost,
            until=max(filter(None, (earlier_gap.until, gap.until)), default=None),
        )
        joined[newest[sort]] = LoggedGap(min(first, earlier), both)
    return joined


def _gap_ends_after(gap: NotWatched, at: int) -> bool:
    return gap.until is None or at < gap.until
