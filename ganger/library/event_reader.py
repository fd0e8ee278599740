"""Reads the events after a place in a log, for a program that keeps a view of its own."""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from typing import Final

from ganger.domain.errors import Expired
from ganger.domain.events import Event
from ganger.domain.events.upcasters import EVENT_READER
from ganger.history.cursors import cursor_after_event, make_cursor, position_of_cursor
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import PAGE, LogReader, before_log_start_error
from ganger.worker.cluster_view import ClusterView

_PAGE_BYTES: Final = 4 * 2**20


class EventReader(Iterator[Event]):
    """Yields events, oldest first, up to the end that the log had at the call. Raises GangerError."""

    def __init__(self, opened: Callable[[], AbstractContextManager[ClusterView]], place: int | str) -> None:
        self._opened = opened
        self._page: deque[StoredEvent] = deque()
        with opened() as cluster:
            self._end = cluster.log.head().position
            self.cursor: str = place if isinstance(place, str) else _cursor_at(cluster.log, place)
            """The place after the last event that was yielded. Save it, and give it to `events_after`."""
            self._position = position_of_cursor(cluster.log, self.cursor)

    def __next__(self) -> Event:
        if self._position >= self._end:
            raise StopIteration
        if not self._page:
            self._read_page()
        stored = self._page.popleft()
        event = EVENT_READER.decode_event(stored.type, stored.line)
        self._position, self.cursor = stored.position, cursor_after_event(stored)
        return event

    def _read_page(self) -> None:
        page, size = [], 0
        with self._opened() as cluster:
            for stored in cluster.log.read(self._position, min(self._position + PAGE, self._end)):
                page.append(stored)
                size += len(stored.line)
                if size > _PAGE_BYTES:
                    break
            position_of_cursor(cluster.log, self.cursor)  # last, so that no prune or restore goes unseen
        if not page:
            raise Expired(f"the store went back: the log no longer has position {self._position + 1}")
        self._page.extend(page)


def _cursor_at(log: LogReader, position: int) -> str:
    begins, head = log.position_before_start(), log.head().position
    if position < begins:
        raise before_log_start_error(position, begins)
    if position > head:
        raise Expired(f"the log ends at position {head}, before {position}: the store may have gone back")
    return make_cursor(log, position)
