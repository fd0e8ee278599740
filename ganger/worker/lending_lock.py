"""A lock that its owner lends to other threads while it waits for something else."""

import threading
import time
from collections.abc import Callable
from typing import Final, NamedTuple

from ganger.store.fair_lock import FairLock

_POLL_S: Final = 0.025
"""How often a waiting thread looks for an offer. So an offer that nobody takes costs no timer or thread."""


class _Offer(NamedTuple):
    since: float
    after_s: float
    on_lent: Callable[[], None] | None


class LendingLock(FairLock):
    """A FairLock that passes to the waiting threads if its owner has offered it for long enough.

    Only one thread at a time may be between `offer` and `take_back`. There it must not touch the lock, or
    what the lock guards.
    """

    def __init__(self) -> None:
        super().__init__()
        self._offer: _Offer | None = None
        self._lent_depth = 0

    @property
    def offered_for_s(self) -> float:
        """How long the lock has been offered or lent; 0 if it is neither."""
        offer = self._offer
        return 0.0 if offer is None else time.monotonic() - offer.since

    def offer(self, after_s: float, on_lent: Callable[[], None] | None = None) -> None:
        """Let waiting threads have the lock after `after_s`. One of them first calls `on_lent`."""
        assert self.is_held_by_this_thread
        self._offer = _Offer(time.monotonic(), after_s, on_lent)

    def take_back(self, timeout_s: float | None = None) -> bool:
        """End the offer, and wait ahead of all others if the lock was lent. False if that times out."""
        with self._guard:
            if not self._lent_depth:
                self._offer = None
                return True
        deadline = time.monotonic() + (timeout_s or 0)
        if not self.acquire(None if timeout_s is None else lambda: deadline - time.monotonic(), first=True):
            return False
        with self._guard:
            self._depth, self._lent_depth, self._offer = self._lent_depth, 0, None
        return True

    def _wait_for_turn(self, turn: threading.Lock, most_s: float | None) -> bool:
        with self._guard:
            offer = self._offer
            if offer and not self._lent_depth and self.offered_for_s >= offer.after_s:
                if offer.on_lent is not None:
                    offer.on_lent()
                self._lent_depth = self._depth
                self._hand_over()
        return turn.acquire(timeout=min(most_s or _POLL_S, _POLL_S))
