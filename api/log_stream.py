"""Following the event log as it grows, for any number of clients."""

import asyncio
import heapq
import threading
import time
from bisect import bisect_right
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, groupby, islice, takewhile
from typing import Final

from ganger.api.answer_parts import LOG_THREADS, AnswerInParts, releasing_parts
from ganger.api.replies import encode_log_item, encode_log_lines
from ganger.domain.errors import Expired
from ganger.domain.events.envelope import decode_line
from ganger.history.cursors import cursor_after_event, make_cursor, require_unpruned
from ganger.store.chain import StoredEvent
from ganger.store.engine import Store
from ganger.store.errors import StoreLocked, StoreUnavailable, StoreWentBack
from ganger.store.log_reader import LogReader
from ganger.store.page_size import size_of_event, take_page

MEDIA_TYPE: Final = "text/event-stream"

PAGE: Final = 500
"""Events that are read in one query."""

TYPE_SCAN_RANGE: Final = 20_000
"""Positions in which one query looks for a type. Most types have no index."""

HEARTBEAT_S: Final = 15.0
"""Seconds without new events after which a client gets an id alone, so the connection stays open."""

RETRY_S: Final = 1.0
"""Seconds until the next try if the log cannot be read."""

FILTERED_POLL_S: Final = 0.1
"""Seconds until a follower with a filter looks again. Without it, each commit would cost a query."""

TRANSIENT_ERRORS: Final = (StoreLocked, StoreUnavailable)
"""Errors after which followers try again."""

ObjectEvents = Callable[[int, int], Sequence[int]]
"""Returns the ascending positions of one object's or job's events, after a position and up to another."""


class LogGrowthWaiter:
    """Lets asyncio tasks wait until new events are appended to one cluster's log."""

    def __init__(self, store: Store, stream: str) -> None:
        self._change_feed = store.change_feed
        self._stream = stream
        self._lock = threading.Lock()
        self._unsubscribe: Callable[[], None] | None = None
        self._closed = False
        self._waiting: set[tuple[asyncio.AbstractEventLoop, asyncio.Event]] = set()

    @property
    def closed(self) -> bool:
        return self._closed

    async def wait(self, after: int, timeout_s: float) -> bool:
        """Wait for an event after position `after`, or for `close`. Return False on timeout."""
        event = asyncio.Event()
        waiter = (asyncio.get_running_loop(), event)
        with self._lock:
            if self._closed:
                return True
            self._waiting.add(waiter)
            if self._unsubscribe is None:
                self._unsubscribe = self._change_feed.subscribe(self._wake_if_own_stream)
        try:
            if self._change_feed.last_reported_position(self._stream) <= after:
                await asyncio.wait_for(event.wait(), timeout_s)
        except TimeoutError:
            return False
        finally:
            with self._lock:
                self._waiting.discard(waiter)
        return True

    def close(self) -> None:
        """Wake all waiters, and unsubscribe from the store."""
        with self._lock:
            self._closed = True
            self._wake_waiters()
            if self._unsubscribe is not None:
                self._unsubscribe()

    def _wake_if_own_stream(self, stream: str, _position: int) -> None:
        if stream == self._stream:
            with self._lock:
                self._wake_waiters()

    def _wake_waiters(self) -> None:
        for loop, event in self._waiting:
            loop.call_soon_threadsafe(event.set)
        self._waiting.clear()


def event_stream_reply(frames: AsyncIterator[bytes]) -> AnswerInParts:
    """Return an answer of server-sent events, which no proxy should buffer."""
    headers = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
    return AnswerInParts(releasing_parts(frames), media_type=MEDIA_TYPE, headers=headers)


def id_frame(cursor: str) -> bytes:
    """Return an id without data. It moves the cursor of an idle follower, so that no prune overtakes it."""
    return b"id: %b\n\n" % cursor.encode()


async def stream_sse_events(
    events: LogReader,
    tail: LogGrowthWaiter,
    after: int,
    subjects: Sequence[str] = (),
    types: Sequence[str] = (),
    of_object: ObjectEvents | None = None,
) -> AsyncIterator[bytes]:
    """Stream the log after position `after` as server-sent events, then follow new events.

    The filters are those of `read_filtered_events`. An event's SSE id is a cursor, so that a client can
    resume after a lost connection. A stream that begins without events sends an id at once. Events are
    unnamed, since a browser's `onmessage` ignores named ones.
    """
    heartbeat_at = time.monotonic()
    while not tail.closed:
        try:
            frames, after = await LOG_THREADS.run(
                _next_frames_and_position, events, after, subjects, types, of_object
            )
            if not frames and time.monotonic() >= heartbeat_at:
                frames = id_frame(await LOG_THREADS.run(make_cursor, events, after))
        except TRANSIENT_ERRORS:
            await asyncio.sleep(RETRY_S)
            continue
        except Expired, StoreWentBack:  # the client connects again, and gets 410 for a lost cursor
            return
        if frames:
            yield frames
            heartbeat_at = time.monotonic() + HEARTBEAT_S
            continue
        if subjects or types or of_object:
            await asyncio.sleep(FILTERED_POLL_S)
        await tail.wait(after, heartbeat_at - time.monotonic())


def _next_frames_and_position(
    events: LogReader,
    after: int,
    subjects: Sequence[str],
    types: Sequence[str],
    of_object: ObjectEvents | None,
) -> tuple[bytes, int]:
    """Encode the next page of matching events, and return it with the log position from which to continue."""
    searched = events.head().position if subjects or types or of_object else after
    page = read_filtered_events(events, after, PAGE, subjects, types, of_object=of_object)
    return b"".join(map(_sse_frame, page)), page[-1].position if page else searched


def read_filtered_events(
    events: LogReader,
    after: int,
    count: int,
    subjects: Sequence[str],
    types: Sequence[str],
    *,
    until: int | None = None,
    of_object: ObjectEvents | None = None,
) -> list[StoredEvent]:
    """Read a page of up to `count` events after position `after`; 0 means from the oldest stored event.

    With `subjects`, only the events about one of them; with `types`, only the events of one of these.
    `until` is the last position to read. With `of_object`, only the events that it returns.
    """
    found = _filtered_events(events, after, count, subjects, types, until, of_object)
    page = take_page(islice(found, count), size_of_event)
    require_unpruned(events, after)  # a prune can overtake the read
    return page


def read_filtered_page(
    events: LogReader,
    after: int,
    count: int,
    subjects: Sequence[str],
    types: Sequence[str],
    *,
    until: int | None,
    of_object: ObjectEvents | None,
) -> tuple[list[StoredEvent], int | None]:
    """Return what `read_filtered_events` does, and the `after` of the next page; None if none follows."""
    found = _filtered_events(events, after, count + 1, subjects, types, until, of_object)
    page = take_page(islice(found, count), size_of_event)
    following = None if next(found, None) is None else page[-1].position
    require_unpruned(events, after)
    return page, following


def _filtered_events(
    events: LogReader,
    after: int,
    count: int,
    subjects: Sequence[str],
    types: Sequence[str],
    until: int | None,
    of_object: ObjectEvents | None,
) -> Iterator[StoredEvent]:
    """Yield the matching events. Only the first `count` are sure to have no gap between them."""
    first = resolve_start_position(events, after)
    if not (subjects or types or of_object):
        return takewhile(
            lambda each: until is None or each.position <= until, events.read(first, first + count)
        )
    # One end for all queries, or a commit between two of them would leave a gap.
    last = events.head().position if until is None else until
    about: Iterable[StoredEvent]
    if of_object is not None:
        own = chain.from_iterable(
            map(events.events_at_positions, events.pages_of_positions(of_object(first, last)))
        )
        about = (each for each in own if not subjects or _is_about_any(each, subjects))
    elif subjects:
        limit = None if types else count
        about = heapq.merge(
            *(events.history(each, after=first, until=last, limit=limit) for each in subjects)
        )
    else:
        about = _events_of_types(events, first, last, count, types)
    return (each for each, _ in groupby(about) if not types or each.type in types)


def iterate_filtered_lines(
    events: LogReader,
    after: int,
    subjects: Sequence[str],
    types: Sequence[str],
    *,
    until: int | None,
    of_object: ObjectEvents | None,
) -> Iterator[bytes]:
    """Yield all that `read_filtered_events` finds up to the present head, as pages of JSON lines."""
    last = events.head().position if until is None else until
    if of_object is not None:  # each call of `of_object` reads all that is left
        of_object = partial(_positions_between, of_object(resolve_start_position(events, after), last))
    while page := read_filtered_events(events, after, PAGE, subjects, types, until=last, of_object=of_object):
        after, lines = page[-1].position, encode_log_lines(page)
        page.clear()  # while the client reads, only the lines stay in memory
        yield lines


def _positions_between(positions: Sequence[int], after: int, last: int) -> Sequence[int]:
    return positions[bisect_right(positions, after) : bisect_right(positions, last)]


def _is_about_any(event: StoredEvent, subjects: Sequence[str]) -> bool:
    return any(each in subjects for each in decode_line(event.line).subjects)


def _events_of_types(
    events: LogReader, after: int, head: int, count: int, types: Sequence[str]
) -> Iterator[StoredEvent]:
    """Yield the events of the given types in log order: the first `count` of them, and maybe more.

    The log is searched in ranges, or else a rare type would cause a scan of the whole log for each page.
    """
    for first in range(after, head, TYPE_SCAN_RANGE):
        until = min(first + TYPE_SCAN_RANGE, head)
        yield from heapq.merge(
            *(events.events_of_type(each, after=first, until=until, limit=count) for each in set(types))
        )


def resolve_start_position(events: LogReader, after: int) -> int:
    """Return `after`, with 0 replaced by the log's start. Raises Expired if it precedes the log."""
    require_unpruned(events, after)
    return after or events.position_before_start()


def _sse_frame(event: StoredEvent) -> bytes:
    return b"id: %b\ndata: %b\n\n" % (cursor_after_event(event).encode(), encode_log_item(event))
