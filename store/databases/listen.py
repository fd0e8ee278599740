"""Changes of a PostgreSQL store: each append notifies the store's channel when it commits."""

import logging
import socket
import time
from typing import Final

import psycopg

from ganger.store.change_feed import HEADS, Positions, readable
from ganger.store.tables import metadata

CHANNEL: Final = "ganger_growth"

_LISTEN: Final = f"LISTEN {CHANNEL}"

CHECK_S: Final = 10.0
"""How often all heads are read, which also shows whether the connection still works."""

STALLED_S: Final = 10
"""How long a process may block others while the server waits for it."""

APPLICATION_NAME: Final = "ganger"

SESSION_MARK: Final = int.from_bytes(b"gang")
"""The key of a shared advisory lock that marks a session as ganger's, whichever name the user gives it."""

_END_STALLED: Final = f"""
SELECT pid, coalesce(host(client_addr), 'a local socket'), pg_terminate_backend(pid) FROM pg_stat_activity
WHERE pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity WHERE wait_event_type = 'Lock')
AND datname = current_database() AND usename = current_user
AND state = 'active' AND wait_event_type = 'Client'
AND state_change < clock_timestamp() - make_interval(secs => %s)
AND pid IN (SELECT pid FROM pg_locks JOIN unnest(%s::text[]) AS name ON relation = to_regclass(name))
AND (application_name = '{APPLICATION_NAME}' AND query ~ 'stream_id' OR pid IN (
    SELECT pid FROM pg_locks WHERE (locktype, classid, objid, objsubid) = ('advisory', 0, {SESSION_MARK}, 1)
))
"""
"""Ends the paused sessions of ganger that have locked a table of this store, and block another session.

`idle_in_transaction_session_timeout` ends a transaction whose process was paused between two statements.
No timeout of the server ends one that was paused while it sent or received rows (COPY). Older releases, and
single statements behind a pooler, have no `SESSION_MARK`, and are known by name and statement. The name alone
proves nothing: PgBouncer leaves it in a session for the next client that gives no name."""

log = logging.getLogger("ganger.store")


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
            self._end_stalled_sessions()
            self._connection.execute(_LISTEN)  # as `pg_stat_activity` is to show it
        # Last: psycopg keeps a notice that comes during a statement, and the socket then shows nothing of it.
        return [_read(notice.payload) for notice in self._connection.notifies(timeout=0)] + heads

    def close(self) -> None:
        self._connection.close()

    def _end_stalled_sessions(self) -> None:
        sessions = self._connection.execute(_END_STALLED, [STALLED_S, list(metadata.tables)])
        for pid, client, was_ended in sessions:
            if was_ended:
                log.warning(
                    "ended the PostgreSQL session %s of ganger from %s: it blocked the store, and its"
                    " statement had waited for its process for over %s s",
                    *(pid, client, STALLED_S),
                )


def notice(stream: str, position: int) -> str:
    """The payload that says which position `stream` has reached."""
    return f"{position} {stream}"


def _read(payload: str) -> tuple[str, int]:
    position, _, stream = payload.partition(" ")
    return stream, int(position)
