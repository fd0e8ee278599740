"""Limits for connections: a request must arrive in time, and only so many connections may be idle.

uvicorn's own timeout begins with the first answer. Without these limits, clients that never send a whole
request could use up all the connections that a process may have.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, Final, Protocol, cast

from ganger.api.answer_room import AnswerRoom
from ganger.api.unread_answers import SendLimitedConnection

REQUEST_TIMEOUT_S: Final = 10.0
"""Seconds in which the headers of a request must arrive, and after them each `MIN_BODY_BYTES` bytes of its
body."""

MIN_BODY_BYTES: Final = 1024

MAX_IDLE: Final = 512
"""Most connections without a request. For one more, the one that has been idle longest is closed."""


class Timer(Protocol):
    """A call that is scheduled for later."""

    def cancel(self) -> None: ...


CallLater = Callable[[float, Callable[[], None]], Timer]
"""Calls a function after a number of seconds."""


class IdleConnections:
    """Tracks a server's idle connections, and closes the oldest when there are too many."""

    def __init__(self, most: int = MAX_IDLE) -> None:
        self._most = most
        self._oldest_first: dict[asyncio.Transport, None] = {}

    def add(self, connection: asyncio.Transport) -> None:
        """Add `connection`, which is idle now, and close the oldest one if there are too many."""
        self._oldest_first[connection] = None
        if len(self._oldest_first) > self._most:
            oldest = next(iter(self._oldest_first))
            self.discard(oldest)
            oldest.close()

    def discard(self, connection: asyncio.Transport) -> None:
        """Remove `connection`, which has a request or is closed."""
        self._oldest_first.pop(connection, None)


class TimeLimitedConnection(SendLimitedConnection):
    """uvicorn's HTTP connection, closed if the client does not send the rest of a request in time."""

    def __init__(self, *, idle: IdleConnections, later: CallLater | None = None, **given: Any) -> None:
        super().__init__(**given)
        self._idle = idle
        self._later = later or self.loop.call_later
        self._turns = 0
        """Requests that began, and answers that ended."""
        self._received = 0
        """Bytes of request bodies."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._idle.add(transport)
        self._schedule_timeout_check()

    def connection_lost(self, exc: Exception | None) -> None:
        self._idle.discard(self.transport)
        self._next_check.cancel()
        super().connection_lost(exc)

    def on_headers_complete(self) -> None:
        self._turns += 1
        self._idle.discard(self.transport)
        self._add_host_from_absolute_url()
        super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        self._received += len(body)
        super().on_body(body)

    def on_response_complete(self) -> None:
        self._turns += 1
        super().on_response_complete()
        if self.cycle.response_complete and not self.transport.is_closing():
            self._idle.add(self.transport)

    def _schedule_timeout_check(self) -> None:
        """Close the connection unless the client sends enough in each `REQUEST_TIMEOUT_S` seconds."""
        turns, received = self._turns, self._received

        def close_if_stalled() -> None:
            if self._turns == turns and self._is_client_stalled(received):
                self.transport.close()
            else:
                self._schedule_timeout_check()

        self._next_check = self._later(REQUEST_TIMEOUT_S, close_if_stalled)

    def _is_client_stalled(self, received: int) -> bool:
        """Return whether the connection is idle, or a request body grew too little since the last check."""
        if not self._turns or self.cycle.response_complete:  # there is no request
            return True
        going_on = self.flow.read_paused or self._received - received >= MIN_BODY_BYTES
        return self.cycle.more_body and not going_on

    def _add_host_from_absolute_url(self) -> None:
        """Add the host of a proxy-style URL (`http://host/path`) as a `Host` header, so it is checked.

        uvicorn refuses a request that then has two.
        """
        host = self.url.partition(b"://")[2].partition(b"/")[0]
        if not self.url.startswith(b"/") and (b"host", host) not in self.headers:
            self.headers.append((b"host", host))


def limited_http_protocol() -> type[asyncio.Protocol]:
    """Return the `http` setting of one uvicorn server, with the limits on time, headers and connections."""
    protocol = partial(TimeLimitedConnection, idle=IdleConnections(), room=AnswerRoom())
    return cast(type[asyncio.Protocol], protocol)
