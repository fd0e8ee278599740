"""A lock that waiting threads get in the order in which they came."""

import math
import threading
import time
from collections import deque
from collections.abc import Callable
from types import TracebackType


class FairLock:
    """A re-entrant lock that threads acquire in first-come, first-served order.

    Python's own locks usually go to the thread that has just released them, so a busy worker would starve the
    other threads.
    """

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._owner: int | None = None
        self._depth = 0
        self._queue: deque[tuple[int, threading.Lock]] = deque()
        self.owner_waited_since = math.inf
        """When the owner joined the queue, by the monotonic clock; infinite if the lock was free."""

    @property
    def is_locked(self) -> bool:
        return self._owner is not None

    @property
    def is_held_by_this_thread(self) -> bool:
        return self._owner == threading.get_ident()

    def acquire(self, seconds_left: Callable[[], float] | None = None) -> bool:
        """Wait for the lock. The thread that has it gets it again at once.

        Returns False, without the lock, once `seconds_left` returns 0 or less.
        """
        me = threading.get_ident()
        if self._owner == me:
            self._depth += 1
            return True
        with self._guard:
            if self._owner is None:
                self._owner, self._depth, self.owner_waited_since = me, 1, math.inf
                return True
            turn, arrival = threading.Lock(), time.monotonic()
            turn.acquire()
            self._queue.append((me, turn))
        try:
            while (left := None if seconds_left is None else seconds_left()) is None or left > 0:
                if turn.acquire(timeout=min(left or -1, threading.TIMEOUT_MAX)):
                    self.owner_waited_since = arrival
                    return True
        except BaseException:  # such as Ctrl-C
            self._leave_queue(me, turn)
            raise
        self._leave_queue(me, turn)
        return False

    def _leave_queue(self, me: int, turn: threading.Lock) -> None:
        """Remove this thread from the wait queue; if it has just been granted the lock, release it."""
        with self._guard:
            if self._owner != me:
                self._queue.remove((me, turn))
                return
        self.release()

    def release(self) -> None:
        """Undo one `acquire`. The last release hands the lock to the next waiting thread."""
        if self._owner != threading.get_ident():
            raise RuntimeError("only the thread that has the lock can release it")
        self._depth -= 1
        if self._depth:
            return
        with self._guard:
            self._hand_over()

    def _hand_over(self) -> None:
        if not self._queue:
            self._owner = None
            return
        self._owner, turn = self._queue.popleft()
        self._depth = 1
        turn.release()

    def __enter__(self) -> None:
        self.acquire()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.release()
