"""The outline of a history: the positions of its events, from which any page is read at the same cost.

The log has no index by job, tree or uid, so it takes the whole history to learn which events belong to it.
A process does that once, and keeps the outline for the next pages.
"""

import heapq
import threading
from array import array
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from typing import Final
from weakref import WeakKeyDictionary

from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.history.excerpt import Excerpt
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import ATTEMPT
from ganger.store.skipped_damage import skipped_events
from ganger.worker.cluster_view import ClusterView

_OUTLINES_IN_MEMORY: Final = 64
_EVENTS_IN_MEMORY: Final = 1_000_000
"""For all outlines of a cluster, which take up to 32 bytes for each event. A longer one is kept alone."""

type _Topic = tuple[str, ...]


class Outline:
    """The positions of the events of an excerpt, up to the position `last`.

    An event is described by what it changes. So `with_context`, the outline also knows the earlier events
    with which each event is compared.
    """

    def __init__(self, excerpt: Excerpt, *, with_context: bool) -> None:
        log = excerpt.cluster.log
        self._log_start, self._head = log.position_before_start(), log.head()
        self._after, self.last = excerpt.position_before_start, excerpt.last_position
        self.first_subject = excerpt.require_existing().subjects[0]
        self._positions = array("q")
        self._positions_by_type: defaultdict[str, array[int]] = defaultdict(lambda: array("q"))
        self._predecessors, self._bindings = array("q"), array("q")
        newest: dict[_Topic, int] = {}
        for stored in excerpt.events():
            self._positions.append(stored.position)
            self._positions_by_type[stored.type].append(stored.position)
            if with_context:
                self._add_context(stored, newest)

    @property
    def event_count(self) -> int:
        return len(self._positions)

    def _add_context(self, stored: StoredEvent, newest: dict[_Topic, int]) -> None:
        predecessor = binding = 0
        if topic := _topic_of(stored):
            predecessor, newest[topic] = newest.get(topic, 0), stored.position
            binding = newest.get(("binding", *topic[1:]), 0)
        self._predecessors.append(predecessor)
        self._bindings.append(binding)

    def covers_start_of(self, excerpt: Excerpt) -> bool:
        """Return False if the excerpt begins earlier, or if the log was pruned or replaced since."""
        log = excerpt.cluster.log
        if excerpt.position_before_start < self._after or log.position_before_start() != self._log_start:
            return False
        if log.head() == self._head:
            return True
        return any(each.hash == self._head.hash for each in log.search_positions([self._head.position]))

    def is_current(self, excerpt: Excerpt) -> bool:
        return excerpt.last_position == self.last and excerpt.cluster.log.head() == self._head

    def positions(
        self, after: int, last: int, types: Collection[str], *, newest_first: bool
    ) -> Iterator[int]:
        """Yield the positions in (`after`, `last`] of the events with one of `types`, or else of all."""
        lists = [self._positions_by_type.get(each, ()) for each in set(types)] or [self._positions]
        parts = (_between(each, after, last, newest_first=newest_first) for each in lists)
        return iter(heapq.merge(*parts, reverse=newest_first))

    def context_of(self, positions: Iterable[int]) -> set[int]:
        """Return the positions of the events with which these are compared."""
        indexes = [bisect_left(self._positions, each) for each in positions]
        return {earlier[index] for earlier in (self._predecessors, self._bindings) for index in indexes} - {0}


def _between(positions: Sequence[int], after: int, last: int, *, newest_first: bool) -> Iterator[int]:
    indexes = range(bisect_right(positions, after), bisect_right(positions, last))
    return (positions[index] for index in (reversed(indexes) if newest_first else indexes))


def _topic_of(stored: StoredEvent) -> _Topic | None:
    """Return what `to_history_entries` remembers of an event, until the next event on that topic."""
    if stored.type == ATTEMPT:
        return None
    match payload := EVENT_READER.decode_event(stored.type, stored.line).payload:
        case ev.PodBound() | ev.PodPlaced():
            return "binding", "Pod", payload.pod
        case ev.VerdictObserved():
            return "verdict", payload.subject, payload.condition
        case ev.ObjectObserved():
            return "version", payload.kind, payload.key
        case ev.Added() | ev.Updated() | ev.PodAdded() | ev.PodUpdated() if payload.object is not UNSET:
            return "version", ev.kind_of(payload), payload.key
        case _:
            return None


_KEPT: Final[WeakKeyDictionary[ClusterView, dict[Hashable, Outline]]] = WeakKeyDictionary()
"""The outlines of each cluster, the one that was used last at the end."""
_LOCK: Final = threading.Lock()


def kept_outline(excerpt: Excerpt, *, with_context: bool) -> Outline | None:
    """Return the outline that an earlier page has left; None if there is none. It may lack new events."""
    key = _key_of(excerpt, with_context)
    with _LOCK:
        kept = _KEPT.get(excerpt.cluster, {})
        if key not in kept:
            return None
        outline = kept[key] = kept.pop(key)
    return outline if outline.covers_start_of(excerpt) else None


def new_outline(excerpt: Excerpt, *, with_context: bool) -> Outline:
    """Read the whole excerpt, and keep its outline unless damage was left out. Raises NotFound."""
    outline, key = Outline(excerpt, with_context=with_context), _key_of(excerpt, with_context)
    with _LOCK:
        kept = _KEPT.setdefault(excerpt.cluster, {})
        kept.pop(key, None)
        if not skipped_events():
            kept[key] = outline
        while _are_too_many(kept.values()):
            del kept[next(iter(kept))]
    return outline


def _are_too_many(outlines: Collection[Outline]) -> bool:
    events = sum(each.event_count for each in outlines)
    return len(outlines) > (_OUTLINES_IN_MEMORY if events <= _EVENTS_IN_MEMORY else 1)


def _key_of(excerpt: Excerpt, with_context: bool) -> Hashable:
    """A bound that is a time is no part of the key, since an age means another time for each page."""
    return excerpt.ref, excerpt.uid, excerpt.until and excerpt.until.position, with_context
