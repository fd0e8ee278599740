"""The limit on the memory of answers that clients have yet to read.

A large answer begins only if there is room for it, and waits in line otherwise. Some cannot wait: a small
answer, the answer to a write, and the next part of an answer that has begun. They take room beyond the limit,
which keeps the line waiting. Only at twice the limit does a client lose its connection for lack of memory.
"""

import asyncio
import logging
from typing import Final, NamedTuple

MAX_UNREAD_BYTES: Final = 128 * 2**20

LARGE_ANSWER_BYTES: Final = 256 * 2**10
"""An answer that needs less memory never waits."""

log = logging.getLogger("ganger.api")


class _Waiter(NamedTuple):
    size: int
    is_admitted: asyncio.Future[bool]


class AnswerRoom:
    """The memory that the answers of one server hold, by connection. For use in one event loop.

    One answer counts as a quarter of the limit at most, so that a single large one can be read beside others.
    """

    def __init__(self, most: int = MAX_UNREAD_BYTES) -> None:
        self._most = most
        self._size = 0
        self._slowest_first: dict[asyncio.Transport, int] = {}
        self._line: dict[asyncio.Transport, _Waiter] = {}

    def admits(self, size: int) -> bool:
        """Return whether an answer of `size` bytes may begin at once."""
        return size < LARGE_ANSWER_BYTES or (not self._line and self._fits(size))

    def is_wanted_from(self, connection: asyncio.Transport) -> bool:
        """Return whether `connection` holds room while there is too little."""
        is_full = bool(self._line) or self._size > self._most
        return is_full and connection in self._slowest_first

    async def wait(self, connection: asyncio.Transport, size: int) -> bool:
        """Wait in line until `connection` holds `size` bytes. Return False if its client leaves first."""
        if connection.is_closing():
            return False
        waiter = self._line[connection] = _Waiter(size, asyncio.get_running_loop().create_future())
        self._admit_waiters()
        return await asyncio.shield(waiter.is_admitted)

    def hold(self, connection: asyncio.Transport, size: int) -> None:
        """Note that `connection` has made progress, and that its answer now needs `size` bytes."""
        self._count(connection, size)
        while self._size > 2 * self._most and (slowest := self._slowest_reader()):
            self.drop(slowest, "too many answers wait for their clients")
        self._admit_waiters()

    def release(self, connection: asyncio.Transport) -> None:
        self._count(connection, 0)
        self._admit_waiters()

    def forget(self, connection: asyncio.Transport) -> None:
        """Take a lost connection out of the line, and release its room."""
        if waiter := self._line.pop(connection, None):
            waiter.is_admitted.set_result(False)
        self.release(connection)

    def drop(self, connection: asyncio.Transport, reason: str) -> None:
        """Reset `connection` with a warning."""
        address = connection.get_extra_info("peername") or ("an unknown address",)
        log.warning("a client at %s was dropped: %s", address[0], reason)
        connection.abort()
        self.forget(connection)

    def _admit_waiters(self) -> None:
        while self._line:
            connection, waiter = next(iter(self._line.items()))
            if not self._fits(waiter.size):
                return
            del self._line[connection]
            self._count(connection, waiter.size)
            waiter.is_admitted.set_result(True)

    def _slowest_reader(self) -> asyncio.Transport | None:
        """Skip the connections that wait for the server, and not for their client."""
        return next((each for each in self._slowest_first if each.get_write_buffer_size()), None)

    def _count(self, connection: asyncio.Transport, size: int) -> None:
        self._size -= self._slowest_first.pop(connection, 0)
        if size and not connection.is_closing():
            self._slowest_first[connection] = self._counted(size)
            self._size += self._counted(size)

    def _fits(self, size: int) -> bool:
        return self._size + self._counted(size) <= self._most

    def _counted(self, size: int) -> int:
        return min(size, self._most // 4)
