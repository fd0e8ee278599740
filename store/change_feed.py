"""Reports new events to subscribers, whichever process appends them: one thread and one connection per
store.

A connection for each log would exhaust PostgreSQL's connections at about a hundred clusters.
"""

import logging
import select
import socket
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import closing
from typing import Final, Protocol

type Positions = Iterable[tuple[str, int]]
"""Streams, each with a position that it has reached."""

HEADS_SQL: Final = "SELECT name, position FROM streams"

_RETRY_S: Final = (0.1, 2.0)
"""Seconds before the first and, after many failures, before any later attempt to reconnect."""

log = logging.getLogger("ganger.store")


class ChangeConnection(Protocol):
    """A connection that reports the appends of all processes. After an error it must be replaced."""

    def wait(self, woken: socket.socket) -> Positions:
        """Block until an append, a wake-up through `woken` or a timeout; return streams and positions.

        The first call returns every stream at once.
        """
        ...

    def close(self) -> None: ...


class ChangeFeed:
    """Calls subscribers when a stream has grown, from a thread that starts with the first subscriber.

    `listen` opens the connection, again after each failure. Without a connection, `ask` reads the positions
    of all streams. `failure` is the error if neither works, else None.
    """

    def __init__(self, listen: Callable[[], ChangeConnection], ask: Callable[[], Positions]) -> None:
        self.failure: Exception | None = None
        self._listen = listen
        self._ask = ask
        self._lock = threading.Lock()
        self._subscribers: dict[object, Callable[[str, int], None]] = {}
        self._positions: dict[str, int] = {}
        self._announced: list[tuple[str, int]] = []
        self._running: tuple[threading.Thread, socket.socket] | None = None
        self._closed = False

    def subscribe(self, callback: Callable[[str, int], None]) -> Callable[[], None]:
        """Call `callback(stream, position)` when a stream has grown, until the returned function is called.

        `callback` must not block. It may also be called for events appended before it subscribed.
        """
        key = object()
        with self._lock:
            self._subscribers[key] = callback
            if self._running is None and not self._closed:
                woken, waker = socket.socketpair()
                thread = threading.Thread(target=self._listen_loop, args=(woken,), name="growth", daemon=True)
                self._running = (thread, waker)
                thread.start()
        return lambda: self._unsubscribe(key)

    def last_reported_position(self, stream: str) -> int:
        """Return the stream's newest position that subscribers were notified of; 0 if none."""
        return self._positions.get(stream, 0)

    def announce_append(self, stream: str, position: int) -> None:
        """Notify subscribers of an append by this process, without waiting for the database."""
        with self._lock:
            if self._running is not None:
                self._announced.append((stream, position))
                if len(self._announced) == 1:
                    self._running[1].send(b"!")

    def reset_rewound_streams(self) -> list[str]:
        """Reset the cached positions of streams that lost events; return their names. Raises StoreError."""
        with self._lock:
            reported = dict(self._positions)
        heads = dict(self._ask()) if reported else {}
        behind = [stream for stream, position in reported.items() if heads.get(stream, 0) < position]
        if behind:
            with self._lock:
                self._positions.update(dict.fromkeys(behind, 0))
            for stream, position in self._ask():  # again, or an append in between would not be reported
                self.announce_append(stream, position)
        return behind

    def close(self) -> None:
        """End the thread and close its connection. No subscriber is called any more."""
        with self._lock:
            self._closed = True
            running, self._running = self._running, None
        if running is not None:
            thread, waker = running
            waker.close()  # which wakes it
            thread.join()

    def _unsubscribe(self, key: object) -> None:
        with self._lock:
            self._subscribers.pop(key, None)

    def _listen_loop(self, woken: socket.socket) -> None:
        retry_s = _RETRY_S[0]
        with woken:
            while not self._closed:
                try:
                    with closing(self._listen()) as connection:
                        while not self._closed:
                            self._notify_subscribers(connection.wait(woken))
                            self._notify_subscribers(self._pop_local_appends(woken))
                            self.failure, retry_s = None, _RETRY_S[0]
                except Exception as error:  # noqa: BLE001 — after any error, connect again
                    if retry_s == _RETRY_S[0]:
                        message = " ".join(str(error).split())
                        log.warning("the connection for changes was lost, reconnecting: %s", message)
                    self._poll_positions(woken, retry_s)
                    retry_s = min(2 * retry_s, _RETRY_S[1])

    def _poll_positions(self, woken: socket.socket, pause_s: float) -> None:
        """Query the position of every stream, notify subscribers of new events, then pause."""
        try:
            self._notify_subscribers(self._ask())
            self.failure = None
        except Exception as error:  # noqa: BLE001 — as above
            self.failure = error
        end = time.monotonic() + pause_s
        while not self._closed and (left := end - time.monotonic()) > 0:
            if wait_until_readable([woken], left):
                self._notify_subscribers(self._pop_local_appends(woken))

    def _pop_local_appends(self, woken: socket.socket) -> Positions:
        with self._lock:
            announced, self._announced = self._announced, []
            if announced:
                woken.recv(1)
        return announced

    def _notify_subscribers(self, positions: Positions) -> None:
        for stream, position in positions:
            if position <= self.last_reported_position(stream):
                continue
            with self._lock:
                self._positions[stream] = position
                subscribers = list(self._subscribers.values())
            for callback in subscribers:
                try:
                    callback(stream, position)
                except Exception:
                    log.exception("internal error after cluster %r reached position %s", stream, position)


def wait_until_readable(files: Iterable[int | socket.socket], timeout_s: float) -> bool:
    """Wait until one of `files` can be read; False after `timeout_s` seconds."""
    poll = select.poll()  # `select.select` does not support file numbers above 1023
    for file in files:
        poll.register(file, select.POLLIN)
    return bool(poll.poll(max(0.0, timeout_s) * 1000))
