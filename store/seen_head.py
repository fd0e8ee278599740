"""Notices a store that goes back: after a failover to a standby that was behind, a restore, or a removal.

The hash of an event covers all events before it. So a log has everything that a process has read or written
if, and only if, it still has the newest of those events. The length of the log does not show it: another
process may have filled the lost positions again.
"""

import logging
from collections.abc import Callable
from threading import Lock

from ganger.store.chain import EMPTY_HEAD, LogHead
from ganger.store.errors import StoreWentBack

log = logging.getLogger("ganger.store")


class RewindDetector:
    """Tracks the newest `head` of `stream` that this process saw, to detect lost commits. Thread-safe."""

    def __init__(self, stream: str) -> None:
        self.head = EMPTY_HEAD
        self.loss: str | None = None
        """The message of the error, once the store has gone back. It is never cleared."""
        self._stream = stream
        self._lock = Lock()

    def check_not_rewound(
        self, seen: LogHead, stored: LogHead, hash_at: Callable[[int], bytes | None]
    ) -> None:
        """Raise StoreWentBack if the stored log no longer contains the newest event that this process saw.

        `seen` must be read before the transaction begins, since other threads may see later commits.
        `hash_at` is called only if the log has grown. The check passes if the event was pruned.
        """
        self.raise_if_rewound()
        if stored.position < seen.position:
            raise self.record_rewind(
                f"its log ends at position {stored.position}, but had reached {seen.position}"
            )
        there: bytes | None = stored.hash
        if stored.position > seen.position > 0:
            there = hash_at(seen.position)
        if seen.position and there not in (None, seen.hash):
            raise self.record_rewind(f"its log now has a different event at position {seen.position}")
        self.advance_head(stored)

    def advance_head(self, head: LogHead) -> None:
        """Remember a committed head as the newest one seen, unless a later one is already known."""
        with self._lock:
            self.head = max(self.head, head)

    def raise_if_rewound(self) -> None:
        if self.loss is not None:
            raise StoreWentBack(self.loss)

    def record_rewind(self, sign: str) -> StoreWentBack:
        """Record that the store lost commits, log this once, and return the error to raise."""
        with self._lock:
            if self.loss is None:
                self.loss = f"the store of cluster {self._stream!r} went back (failover or restore?): {sign}"
                log.warning("%s; ganger continues from what the store has now", self.loss)
            return StoreWentBack(self.loss)
