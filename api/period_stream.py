"""Following the periods of all jobs. The stream is the pages, each read from the cursor of the one before."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple, TypeAlias

import msgspec
from starlette.concurrency import run_in_threadpool

from ganger.api.log_stream import HEARTBEAT_S, RETRY_S, TRANSIENT_ERRORS
from ganger.api.served_cluster import ServedCluster
from ganger.audit.all_periods.items import PeriodPage
from ganger.domain.errors import Expired
from ganger.history.cursors import make_cursor
from ganger.store.errors import StoreWentBack
from ganger.store.log import EventLog

POLL_S: Final = 1.0
"""Seconds until a follower looks again. An item becomes final by time alone, so no event announces it."""

PageReader: TypeAlias = Callable[[str | None], PeriodPage]
"""Returns the page after a cursor, or for None the first page. It blocks."""


class _Frames(NamedTuple):
    """The items of a page as server-sent events, and the page's cursor."""

    text: bytes
    cursor: str
    has_more: bool


async def open_period_stream(served: ServedCluster, read: PageReader) -> AsyncIterator[bytes]:
    """Return all items as server-sent events. Raises the errors of the first page, which is read at once."""
    return _follow(served, read, await _read_in_turn(served, read, None))


async def _follow(served: ServedCluster, read: PageReader, frames: _Frames) -> AsyncIterator[bytes]:
    heartbeat_at = 0.0
    while not served.tail.closed:
        if frames.text or time.monotonic() >= heartbeat_at:
            # An id without data moves the cursor of an idle follower, so that no prune overtakes it.
            yield frames.text or b"id: %b\n\n" % frames.cursor.encode()
            heartbeat_at = time.monotonic() + HEARTBEAT_S
        if not frames.has_more:
            await asyncio.sleep(POLL_S)
        try:
            frames = await _read_in_turn(served, read, frames.cursor)
        except TRANSIENT_ERRORS:
            frames = frames._replace(text=b"")
            await asyncio.sleep(RETRY_S)
        except (Expired, StoreWentBack):  # the client connects again, and gets 410 for a lost place
            return


async def _read_in_turn(served: ServedCluster, read: PageReader, cursor: str | None) -> _Frames:
    async with served.period_followers:
        return await run_in_threadpool(_read_frames, served.cluster.log, read, cursor)


def _read_frames(log: EventLog, read: PageReader, cursor: str | None) -> _Frames:
    """Only the last item of a position has an id, so that a client never goes on from inside a position."""
    begins = log.position_before_start()
    page = read(cursor)
    assert isinstance(page.cursor, str)
    text = bytearray()
    for position, items in groupby(page.items, key=attrgetter("position")):
        is_last = position == page.items[-1].position
        place = page.cursor if is_last else make_cursor(log, position, begins=begins)
        text += b"\n".join(b"data: %b\n" % msgspec.json.encode(each) for each in items)
        text += b"id: %b\n\n" % place.encode()
    return _Frames(bytes(text), page.cursor, has_more=page.next is not None)
