"""A lock that waiting threads get in the order in which they came."""

import threading
from collections import deque
from collections.abc import Callable
from types import TracebackType


class FairLock:
    """A re-entrant lock with a queue.

    A lock of Python goes to the fastest thread, which is usually the one that has just released it. A busy
    worker would block all other threads for as long as it has work.
    """

    def __init__(self) -> None:
        self._guard = threading.Lock()
        self._owner: int | None = None
        self._depth = 0
        self._queue: deque[tuple[int, threading.Lock]] = deque()

    @property
    def is_locked(self) -> bool:
        return self._owner is not None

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
                self._owner, self._depth = me, 1
                return True
            turn = threading.Lock()
            turn.acquire()
            self._queue.append((me, turn))
        try:
            while (left := None if seconds_left is None else seconds_left()) is None or left > 0:
                if turn.acquire(timeout=left or -1):
                    return True
        except BaseException:  # such as Ctrl-C
            self._leave_queue(me, turn)
            raise
        self._leave_queue(me, turn)
        return False

    def _leave_queue(self, me: int, turn: "threading.Lock") -> None:
        """Stop waiting, and pass the lock on if it has just come."""
        with self._guard:
            if self._owner != me:
                self._queue.remove((me, turn))
                return
        self.release()

    def release(self) -> None:
        """Release the lock; as often as it was acquired. Then the next thread gets it."""
        if self._owner != threading.get_ident():
            raise RuntimeError("only the thread that has the lock can release it")
        self._depth -= 1
        if self._depth:
            return
        with self._guard:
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
