"""Lets readers use the State while a writer waits for the store, which can take a long time.

A writer takes `write_turn`, and then `lock`, which guards the State. While it waits for the store, it offers
`lock` to readers (`lending_lock.py`). A reader can then do three things, for which the writer checks when it
has the lock back:

- It folds what the log has, so `position` grows.
- It drops a State that is ahead of the log, so `_state` is another object. The next `refresh` then reads the
  writer's events from the log, if they were committed.
- It finds that the log was pruned or has gone back, so `jumps` grows, and `log` may be another object.
"""

import math
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from ganger.store.log import EventLog
from ganger.worker.clocks import SystemClock
from ganger.worker.folded_log import FoldedLog

LEND_AFTER_S: Final = 0.05
"""A write that has been in the store for longer lets readers pass."""

LEND_LATE_S: Final = 1.0
"""Replaces `LEND_AFTER_S` where lending is costly: a reader would have to drop a State that is ahead of the
log, or a reader did not give the lock back in time for the last try."""

TAKE_BACK_S: Final = 0.5
"""How long a writer keeps the log locked while it waits for a reader, which may need its connection."""


class LendingLog(FoldedLog):
    """A FoldedLog whose writer lends the State's lock to readers while it is in the store."""

    _lend_after_s = LEND_AFTER_S
    last_write_s = -math.inf
    """When the store last let this process write to the log, by the monotonic clock."""

    @contextmanager
    def _lending_lock(self, durable_position: int | None = None) -> Iterator[EventLog]:
        """Yield the log to append to, and let readers pass. Raises ClockWrong if the clock is skewed.

        The block may use the State only once the lock is back.
        """
        log = self.log  # a reader replaces it if the store goes back
        self._offer_lock(durable_position)
        try:
            if isinstance(self.clock, SystemClock):  # a wrong clock would write wrong times into a shared log
                log.store.clock_skew.raise_if_skewed(self.clock.wall, self.clock.steady)
            yield log
        finally:
            if self.write_turn.is_held_by_this_thread:
                self.lock.take_back()
        self.last_write_s = time.monotonic()

    def _offer_lock(self, durable_position: int | None = None) -> None:
        """Let readers have `lock` if the store is slow.

        `durable_position` is the end of the log, if the State is ahead of it.
        """
        if not self.write_turn.is_held_by_this_thread:
            return  # only one thread at a time may lend the lock, and the turn says which
        if durable_position is None:
            self.lock.offer(self._lend_after_s)
        else:
            # A reader must not see events that may never be committed.
            self.lock.offer(LEND_LATE_S, partial(self._drop_state, durable_position))

    def _take_lock_back(self) -> bool:
        """Take `lock` back from the readers, while the log is locked. Return False if that takes too long.

        The caller must then end its transaction and try again, since a reader may be waiting for it.
        """
        is_back = True  # a writer without the turn has not offered the lock
        if self.write_turn.is_held_by_this_thread:
            is_back = self.lock.take_back(TAKE_BACK_S)
        # After a failure, lend later. Otherwise slow readers could make every try fail.
        self._lend_after_s = LEND_AFTER_S if is_back else LEND_LATE_S
        return is_back
