"""Following the periods of all jobs. The stream is the pages, each read from the cursor of the one before."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Hashable
from functools import lru_cache, partial
from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec
from starlette.concurrency import run_in_threadpool

from ganger.api.access import UserAccess
from ganger.api.log_stream import HEARTBEAT_S, RETRY_S, TRANSIENT_ERRORS, LogGrowthWaiter, id_frame
from ganger.audit.all_periods.items import PeriodPage
from ganger.domain.errors import Expired
from ganger.history.cursors import make_cursor
from ganger.store.bounded_store import BoundedStore
from ganger.store.errors import DamagedEvent, StoreWentBack
from ganger.store.log_reader import LogReader

POLL_S: Final = 1.0
"""Seconds until a follower looks again. An item becomes final by time alone, so no event announces it."""

_KEPT_PAGES: Final = 64
_KEPT_BYTES: Final = 16 * 2**20
_KEPT_CURSORS: Final = 4_096


class Follower(NamedTuple):
    """`read` returns the page after a cursor, or for None the first page of the `query`. It blocks."""

    query: Hashable
    access: UserAccess
    read: Callable[[str | None], PeriodPage]


class _Frames(NamedTuple):
    """The items of a page as server-sent events, and the page's cursor."""

    text: bytes
    cursor: str
    has_more: bool


class _Kept(NamedTuple):
    frames: _Frames
    access: UserAccess
    read_at: float


class PeriodStreams:
    """The streams of one log. They read in turn, so that any number of them take only one thread.

    Streams of one user with the same query also share their pages, once they are at the same place.
    """

    def __init__(self, log: LogReader) -> None:
        self._log = log
        self._turn = asyncio.Lock()
        self._kept: BoundedStore[_Kept] = BoundedStore(_KEPT_BYTES, _size_of)
        self._cursor_at = lru_cache(_KEPT_CURSORS)(partial(make_cursor, log))

    async def open(
        self, follower: Follower, tail: LogGrowthWaiter, cursor: str | None
    ) -> AsyncIterator[bytes]:
        """Return the items as server-sent events. The first page is read at once, and can raise."""
        return self._follow(follower, tail, await self._read_in_turn(follower, cursor))

    async def _follow(
        self, follower: Follower, tail: LogGrowthWaiter, frames: _Frames
    ) -> AsyncIterator[bytes]:
        heartbeat_at = time.monotonic()
        while not tail.closed:
            if frames.text or time.monotonic() >= heartbeat_at:
                yield frames.text or id_frame(frames.cursor)
                heartbeat_at = time.monotonic() + HEARTBEAT_S
            if not frames.has_more:
                await asyncio.sleep(POLL_S)
            try:
                frames = await self._read_in_turn(follower, frames.cursor)
            except TRANSIENT_ERRORS:
                frames = frames._replace(text=b"")
                await asyncio.sleep(RETRY_S)
            except Expired, StoreWentBack, DamagedEvent:  # the client connects again, and gets the error
                return

    async def _read_in_turn(self, follower: Follower, cursor: str | None) -> _Frames:
        not_before = time.monotonic() - POLL_S
        async with self._turn:
            return await run_in_threadpool(self._find_or_read, follower, cursor, not_before)

    def _find_or_read(self, follower: Follower, cursor: str | None, not_before: float) -> _Frames:
        key = follower.query, follower.access.user, cursor
        kept = self._kept.get(key)
        if kept is None or kept.read_at <= not_before or not _has_same_rights(follower.access, kept.access):
            kept = _Kept(self._read(follower, cursor), follower.access, time.monotonic())
            self._kept.put(key, kept)
        return kept.frames

    def _read(self, follower: Follower, cursor: str | None) -> _Frames:
        """Only the last item of a position has an id, so that no client goes on from inside a position."""
        begins = self._log.position_before_start()
        page = follower.read(cursor)
        assert isinstance(page.cursor, str)
        text = bytearray()
        for position, items in groupby(page.items, key=attrgetter("position")):
            is_last = position == page.items[-1].position
            place = page.cursor if is_last else self._cursor_at(position, begins=begins)
            text += b"\n".join(b"data: %b\n" % msgspec.json.encode(each) for each in items)
            text += b"id: %b\n\n" % place.encode()
        return _Frames(bytes(text), page.cursor, has_more=page.next is not None)


def _size_of(kept: _Kept) -> int:
    return max(len(kept.frames.text), _KEPT_BYTES // _KEPT_PAGES)


def _has_same_rights(access: UserAccess, other: UserAccess) -> bool:
    """Two tokens of one user can differ, also in the right to see causes."""
    return all(access.has_right(right) == has for right, has in other.right_checks_so_far().items())
