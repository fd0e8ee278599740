"""Notices a store that goes back: after a failover to a standby that was behind, a restore, or a removal.

The hash of an event covers all events before it. So a log has everything that a process has read or written
if, and only if, it still has the newest of those events. The length of the log does not tell: another process
may have filled the lost positions again.
"""

import logging
from threading import Lock
from typing import Final

from sqlalchemy import Connection, and_, bindparam, case, select

from ganger.store.chain import EMPTY_HEAD, Head
from ganger.store.errors import StoreWentBack
from ganger.store.tables import beginnings, events, streams

_AT: Final = bindparam("position", type_=events.c.position.type)
_HASH_AT: Final = (
    select(case((beginnings.c.position == _AT, beginnings.c.chain_hash), else_=events.c.hash))
    .select_from(streams)
    .outerjoin(beginnings, beginnings.c.stream_id == streams.c.id)
    .outerjoin(events, and_(events.c.stream_id == streams.c.id, events.c.position == _AT))
    .where(streams.c.name == bindparam("stream"))
)

log = logging.getLogger("ganger.store")


class SeenHead:
    """The newest `head` of `stream` that this process has seen. Safe to share between threads."""

    def __init__(self, stream: str) -> None:
        self.head = EMPTY_HEAD
        self.loss: str | None = None
        """The message of the error, once the store has gone back. It is never cleared."""
        self._stream = stream
        self._lock = Lock()

    def check(self, connection: Connection, seen: Head, found: Head) -> None:
        """Raise StoreWentBack unless the log that ends with `found` has `seen`.

        `seen` is `head` from before the transaction began: other threads may have seen later commits since.
        There is a query only if another process has appended. A pruned event cannot be compared.
        """
        self.raise_if_lost()
        if found.position < seen.position:
            raise self.lose(f"its log ends at position {found.position}, but had reached {seen.position}")
        there: bytes | None = found.hash
        if found.position > seen.position > 0:
            asked = {"stream": self._stream, "position": seen.position}
            there = connection.execute(_HASH_AT, asked).scalar()
        if seen.position and there not in (None, seen.hash):
            raise self.lose(f"its log has another event at position {seen.position} than before")
        self.advance(found)

    def advance(self, head: Head) -> None:
        """`head` is committed, and continues what was seen."""
        with self._lock:
            self.head = max(self.head, head)

    def raise_if_lost(self) -> None:
        if self.loss is not None:
            raise StoreWentBack(self.loss)

    def lose(self, sign: str) -> StoreWentBack:
        """The error for a store that has gone back, as `sign` shows. The first one is logged."""
        with self._lock:
            if self.loss is None:
                self.loss = f"the store of cluster {self._stream!r} went back (failover or restore?): {sign}"
                log.warning("%s; ganger goes on from what the store has now", self.loss)
            return StoreWentBack(self.loss)
