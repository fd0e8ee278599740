"""The question of `ganger history`, and its answer in three views: stored events, entries and the story.

The command, the route, the web page, Python and MCP all ask here, so that they give the same answer.

Each view selects an `Excerpt`, which is the object's part of the log in a period, and reads one page of it.
A damaged event does not fail the question: it is skipped, and a note of the page says so.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref, always_visible
from ganger.domain.kube.times import rfc3339
from ganger.history.cursors import may_have_lost, require_unpruned
from ganger.history.excerpt import Excerpt, ExcerptBound
from ganger.history.gaps import damage_notes
from ganger.history.history import EntryPage
from ganger.history.pages import PageRequest, page_of_entries, page_of_events
from ganger.history.selection import describe_log_start, parse_time_field
from ganger.history.times.decisions import end_of_decision
from ganger.history.times.present import clock_time
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView
lazy from ganger.audit.story.items import StoryPage
lazy from ganger.audit.story.story import build_story_page

LARGEST_PAGE: Final = 10_000
"""The most items that a server sends in one page."""


@dataclass(frozen=True, kw_only=True)
class HistoryQuestion(PageRequest):
    """The filters of a history, and its page. None selects all.

    `since` and `until` are inclusive, and each is a position, an RFC 3339 time or an age. `uid` selects one
    of the objects that had a name.
    """

    since: str | None = None
    until: str | None = None
    uid: str | None = None


class EventPage(NamedTuple):
    """A page of stored events. `next` and `notes` are as in a LogPage."""

    items: list[StoredEvent]
    next: int | None
    notes: tuple[str, ...]


@skipping_damage()
def read_event_page(cluster: ClusterView, ref: Ref, question: HistoryQuestion) -> EventPage:
    """Return the stored events of an object or a job. Raises BadRequest, Expired or NotFound."""
    excerpt = _select_excerpt(cluster, ref, question)
    items, following = page_of_events(excerpt, question)

    def is_listed(position: int) -> bool:
        return any(page_of_events(excerpt, _only(position)).items)

    pruned = _notes_on_prune(excerpt, question, is_listed)
    return EventPage(items, following, (*pruned, *damage_notes()))


@skipping_damage()
def read_entry_page(
    cluster: ClusterView,
    ref: Ref,
    question: HistoryQuestion,
    *,
    is_shown: Callable[[StoredEvent], bool] = lambda _: True,
    sees: Callable[[str], bool] = always_visible,
) -> EntryPage:
    """Return a sentence for each event and each gap of the record. Raises like `read_event_page`.

    For a reader with limited rights, `is_shown` selects the events, and `sees` the names in the sentences.
    """
    excerpt = _select_excerpt(cluster, ref, question)
    items, following = page_of_entries(excerpt, question, is_shown, sees)

    def is_listed(position: int) -> bool:
        return any(page_of_entries(excerpt, _only(position), is_shown, sees).items)

    pruned = _notes_on_prune(excerpt, question, is_listed)
    notes = (*_notes_on_period(excerpt), *pruned, *damage_notes())
    return EntryPage(items=tuple(items), next=following, notes=notes)


@skipping_damage()
def read_story_page(
    cluster: ClusterView, ref: Ref, question: HistoryQuestion, *, sees: Callable[[str], bool] = always_visible
) -> StoryPage:
    """Return the waits and runs of a job, with their causes. Raises like `read_event_page`."""
    excerpt = _select_excerpt(cluster, ref, question).require_existing()
    story = build_story_page(
        excerpt,
        after=question.after,
        before=question.before,
        limit=question.limit,
        types=question.types,
        newest_first=question.newest_first,
        sees=sees,
    )

    def is_listed(position: int) -> bool:
        return bool(build_story_page(excerpt, after=position - 1, before=position + 1).items)

    pruned = _notes_on_prune(excerpt, question, is_listed)
    notes = (*_notes_on_period(excerpt), *pruned)
    if story.notes:
        notes += story.notes
    if not notes:
        return replace(story, notes=UNSET)  # which leaves the field out of the JSON
    return replace(story, notes=notes)


def _select_excerpt(cluster: ClusterView, ref: Ref, question: HistoryQuestion) -> Excerpt:
    since = _parse_bound(cluster, "since", question.since)
    until = _parse_bound(cluster, "until", question.until)
    if until is not None and _is_in_future(cluster, until):
        until = None  # otherwise a wait that still lasts would be counted up to that future time
    if until is not None and until.position is not None:
        # A decision is committed as a whole, so a history must not end between its attempt and its bindings.
        until = ExcerptBound(until.at, end_of_decision(cluster.log, until.position))
    return Excerpt(cluster, ref, since, until, question.uid)


def _notes_on_prune(
    excerpt: Excerpt, question: HistoryQuestion, is_listed: Callable[[int], bool]
) -> tuple[str, ...]:
    """Return the notes for a reader who goes on after `question.after`, if a prune has removed events.

    Raises Expired if the reader may miss items. There is one exception. A prune keeps a few old events, so a
    page can end with one of them, and give its position as `next`. `is_listed` tells whether the view has an
    item at a position. Such a position only gets a note, since the reader may have it from before the prune.
    """
    log, period_after = excerpt.cluster.log, excerpt.position_before_start
    if not may_have_lost(log, question.after, period_after):
        return ()
    require_unpruned(log, question.after, is_listed=is_listed)
    return (f"Earlier events were pruned, except for a few: {describe_log_start(excerpt.cluster)}.",)


def _only(position: int) -> PageRequest:
    """Return the request for a page with only this position. Both bounds are exclusive."""
    return PageRequest(after=position - 1, before=position + 1)


def _parse_bound(cluster: ClusterView, field: str, text: str | None) -> ExcerptBound | None:
    if text is None:
        return None
    at = parse_time_field(cluster, field, text)
    # Many events can have the same time, so a bound that is given as a position keeps it beside its time.
    position = int(text) if text.isdecimal() else None
    return ExcerptBound(at, position)


def _is_in_future(cluster: ClusterView, bound: ExcerptBound) -> bool:
    """Whether a bound is later than both the clock and the log, which virtual time can put ahead of it."""
    return bound.at > max(clock_time(cluster), cluster.log.head().at)


def _notes_on_period(excerpt: Excerpt) -> tuple[str, ...]:
    """Say so if the period has not begun. That is no error, since a client's clock may be a little ahead."""
    if excerpt.since is None or not _is_in_future(excerpt.cluster, excerpt.since):
        return ()
    now = rfc3339(clock_time(excerpt.cluster))
    return (f"The period begins in the future, at {rfc3339(excerpt.since.at)}. It is {now} now.",)
