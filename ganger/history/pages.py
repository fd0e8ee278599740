"""Reads one page of a history, as stored events or as entries, without reading the pages before it."""

import heapq
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec

from ganger.history.excerpt import Excerpt
from ganger.history.group_origins import GroupOrigins
from ganger.history.history import HistoryEntry, to_history_entries
from ganger.history.outlines import Outline, kept_outline, new_outline
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import PAGE
from ganger.store.page_size import take_page

_FEWEST_EVENTS_IN_A_READ: Final = 32


@dataclass(frozen=True, kw_only=True)
class PageRequest:
    """Which items of a history are wanted. None, and no `types`, select all.

    `after` and `before` are exclusive positions, which turn the pages.
    """

    types: tuple[str, ...] = ()
    after: int = 0
    before: int | None = None
    limit: int | None = None
    newest_first: bool = False
    ends_when_full: bool = False
    """Whether a page of `PAGE_BYTES` ends before its `limit`."""


class Page[Item: (StoredEvent, HistoryEntry)](NamedTuple):
    """The items of a page, and the position at which the next page begins; None on the last page."""

    items: list[Item]
    next: int | None


def page_of_events(excerpt: Excerpt, request: PageRequest) -> Page[StoredEvent]:
    """Return a page of the stored events. Raises NotFound."""
    log = excerpt.cluster.log
    if excerpt.is_indexed_under_its_name:
        after, last = excerpt.require_existing().range_between(request.after, request.before)
        events = log.history(excerpt.ref.subject, after=after, until=last, newest_first=request.newest_first)
        return _take_page(events, request)

    def read(outline: Outline) -> Iterator[StoredEvent]:
        for positions in _runs_of_positions(excerpt, outline, request):
            yield from sorted(log.search_positions(positions), reverse=request.newest_first)

    return _page_by_outline(excerpt, request, read, with_context=False)


def page_of_entries(
    excerpt: Excerpt,
    request: PageRequest,
    is_shown: Callable[[StoredEvent], bool],
    sees: Callable[[str], bool],
) -> Page[HistoryEntry]:
    """Return a page of entries for the events that are shown, and for the gaps. Raises NotFound."""
    is_first = not request.after and not request.newest_first
    if is_first and (request.limit is None or (excerpt.is_indexed_under_its_name and not request.types)):
        return _take_page(excerpt.require_existing().history_entries(is_shown, sees), request)
    cluster, is_reversed = excerpt.cluster, request.newest_first
    real_subject = GroupOrigins(cluster, sees).real_subject

    def describe(outline: Outline) -> Iterator[HistoryEntry]:
        for positions in _runs_of_positions(excerpt, outline, request):
            context = (each for each in outline.context_of(positions) if each > excerpt.position_before_start)
            events = filter(is_shown, cluster.log.search_positions([*context, *positions]))
            described = to_history_entries(
                events, excerpt.ref.subject, cluster.event, cluster, sees, real_subject
            )
            entries = {each.position: each for each in described}
            yield from (entries[each] for each in positions if each in entries)

    def read(outline: Outline) -> Iterable[HistoryEntry]:
        gaps = [each for each in excerpt.gap_entries(outline.first_subject) if each.position <= outline.last]
        ordered = reversed(gaps) if is_reversed else gaps
        return heapq.merge(describe(outline), ordered, key=attrgetter("position"), reverse=is_reversed)

    return _page_by_outline(excerpt, request, read, with_context=True)


def _page_by_outline[Item: (StoredEvent, HistoryEntry)](
    excerpt: Excerpt, request: PageRequest, read: Callable[[Outline], Iterable[Item]], *, with_context: bool
) -> Page[Item]:
    """If the log has grown, a kept outline still gives the later pages that end within it.

    It gives no first page, since a new group brings the earlier events of its Pods into a history.
    """
    if (outline := kept_outline(excerpt, with_context=with_context)) is not None:
        ends_within = request.newest_first and request.before is not None and request.before <= outline.last
        if ends_within or outline.is_current(excerpt):
            return _take_page(read(outline), request)
        if request.after and not request.newest_first:
            page = _take_page(read(outline), request)
            if page.next is not None:
                return page
    return _take_page(read(new_outline(excerpt, with_context=with_context)), request)


def _runs_of_positions(excerpt: Excerpt, outline: Outline, request: PageRequest) -> Iterator[list[int]]:
    """Yield the wanted positions in the wanted order, in runs that are read together."""
    after, last = excerpt.range_between(request.after, request.before)
    positions = outline.positions(after, last, request.types, newest_first=request.newest_first)
    size = PAGE if request.limit is None else min(max(request.limit + 1, _FEWEST_EVENTS_IN_A_READ), PAGE)
    while run := list(islice(positions, size)):
        yield from excerpt.cluster.log.pages_of_positions(run)


def _take_page[Item: (StoredEvent, HistoryEntry)](
    in_order: Iterable[Item], request: PageRequest
) -> Page[Item]:
    limit = request.limit
    wanted = (each for each in in_order if _is_wanted(each, request))
    if limit is None:
        return Page(list(wanted), None)
    if request.ends_when_full:
        items = take_page(islice(wanted, limit), _size_of)
    else:
        items = list(islice(wanted, limit))
    return Page(items, None if next(wanted, None) is None else items[-1].position)


def _size_of(item: StoredEvent | HistoryEntry) -> int:
    return len(item.line if isinstance(item, StoredEvent) else msgspec.json.encode(item))


def _is_wanted(item: StoredEvent | HistoryEntry, request: PageRequest) -> bool:
    if request.types and item.type not in request.types:
        return False
    if request.before is not None and item.position >= request.before:
        return False
    return item.position > request.after
