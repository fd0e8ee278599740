"""Changes of a PostgreSQL store: each append notifies the store's channel when it commits."""

import socket
import time
from typing import Final

import psycopg

from ganger.store.change_feed import HEADS, Positions, readable

CHANNEL: Final = "ganger_growth"

_LISTEN: Final = f"LISTEN {CHANNEL}"

CHECK_S: Final = 10.0
"""How often all heads are read, which also shows whether the connection still works."""

STALLED_S: Final = 10
"""How long a process may block others while the server waits for it."""

_END_STALLED: Final = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity WHERE wait_event_type = 'Lock')
AND usename = current_user AND state = 'active' AND wait_event_type = 'Client'
AND state_change < clock_timestamp() - make_interval(secs => %s)
"""
"""`idle_in_transaction_session_timeout` ends a transaction whose process was paused between two statements.
No timeout of the server ends one that was paused while it sent or received rows (COPY)."""


class Listener:
    """Listens on `connection`, which no other code may use from here on."""

    def __init__(self, connection: psycopg.Connection) -> None:
        self._connection = connection
        self._connection.execute(_LISTEN)
        self._due = 0.0

    def wait(self, woken: socket.socket) -> Positions:
        readable([self._connection.fileno(), woken], self._due - time.monotonic())
        heads: list[tuple[str, int]] = []
        if time.monotonic() >= self._due:
            self._due = time.monotonic() + CHECK_S
            heads = self._connection.execute(HEADS).fetchall()
            self._connection.execute(_END_STALLED, [STALLED_S])
            self._connection.execute(_LISTEN)  # as `pg_stat_activity` is to show it
        # Last: psycopg keeps a notice that comes during a statement, and the socket then shows nothing of it.
        return [_read(notice.payload) for notice in self._connection.notifies(timeout=0)] + heads

    def close(self) -> None:
        self._connection.close()


def notice(stream: str, position: int) -> str:
    """The payload that says which position `stream` has reached."""
    return f"{position} {stream}"


def _read(payload: str) -> tuple[str, int]:
    position, _, stream = payload.partition(" ")
    return stream, int(position)
