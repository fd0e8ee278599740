"""Runs a migration that may have to wait for a lock, and names the process that has the lock.

PostgreSQL grants locks in the order of arrival. While `ALTER TABLE` waits behind `pg_dump`, each reader of
the table waits behind `ALTER TABLE`. So a migration stays in that queue only for a moment. Then it rolls
back, and waits without any lock until the blocking transactions have ended. SQLite's readers never wait.
"""

import logging
import os
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from datetime import datetime
from pathlib import Path
from threading import Event, Thread
from typing import Final

from sqlalchemy import Connection, Engine
from sqlalchemy.exc import DBAPIError

from ganger.store.databases.backend import Backend
from ganger.store.errors import LockTimeout, StoreLocked
from ganger.store.location import sqlite_path

QUEUE_TIME_MS: Final = 200
"""How long a migration waits in PostgreSQL's queue for a lock, and so the longest that it delays a reader."""

RETRY_S: Final = 1.0
_WATCH_INTERVAL_S: Final = 0.04

_BLOCKERS: Final = """
SELECT virtualtransaction, pid, application_name, usename, host(client_addr), xact_start AT TIME ZONE 'UTC'
FROM pg_stat_activity JOIN pg_locks USING (pid) WHERE pid = ANY(pg_blocking_pids(%s)) ORDER BY pid
"""
"""Any role sees the process, its name and its role. Host and time are NULL for other roles."""

_ANY_RUNS: Final = "SELECT EXISTS (SELECT FROM pg_locks WHERE virtualtransaction = ANY(%s))"

_WAL_WRITE_LOCK: Final = "120"
"""The byte of the -shm file that a writer locks. Source: sqlite.org/walformat.html."""

log = logging.getLogger("ganger.store")


def run_when_unlocked(
    backend: Backend,
    migrate: Callable[[Connection], None],
    *,
    translated_errors: AbstractContextManager[None],
    timeout_s: float,
) -> None:
    """Run `migrate` in one transaction. Raises StoreLocked if it is still blocked after `timeout_s`."""
    engine = backend.engine
    blockers = _FileBlockers(engine) if engine.dialect.name == "sqlite" else _SessionBlockers(engine)
    deadline = time.monotonic() + timeout_s
    announced = None
    while True:
        try:
            with translated_errors, blockers.watch() as follow, backend.write_transaction() as connection:
                follow(connection)
                return migrate(connection)
        except LockTimeout:
            names = " and ".join(blockers.names()) or "another process"
        if names != announced and time.monotonic() < deadline:
            log.warning("the upgrade is waiting for a lock held by %s", names)
            announced = names
        with translated_errors:
            is_free = _wait_until(blockers.may_have_ended, deadline)
        if not is_free:
            raise StoreLocked(
                f"the store was not upgraded, because it is locked by {names}: try again when the lock is "
                "released, or wait longer with `ganger db upgrade --timeout 1h`"
            )


def _wait_until(condition: Callable[[], bool], deadline: float) -> bool:
    while (left_s := deadline - time.monotonic()) > 0:
        time.sleep(min(RETRY_S, left_s))
        if condition():
            return True
    return False


class _SessionBlockers:
    """The sessions of PostgreSQL that last blocked a migration. Only a second connection can see them."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._pid: int | None = None
        self._names_by_transaction: dict[str, str] = {}

    @contextmanager
    def watch(self) -> Iterator[Callable[[Connection], None]]:
        """Yield a function that takes the migration's connection, and look for its blockers meanwhile."""
        ended = Event()
        thread = Thread(target=self._watch_until, args=(ended,), name="blockers", daemon=True)

        def follow(connection: Connection) -> None:
            connection.exec_driver_sql(f"SET LOCAL lock_timeout = {QUEUE_TIME_MS}")
            self._pid = connection.exec_driver_sql("SELECT pg_backend_pid()").scalar_one()
            thread.start()

        self._names_by_transaction = {}
        try:
            yield follow
        finally:  # after the transaction, since a pooler may have only one session for both
            ended.set()
            if thread.is_alive():
                thread.join()

    def names(self) -> list[str]:
        return list(self._names_by_transaction.values())

    def may_have_ended(self) -> bool:
        with self._engine.begin() as connection:
            return not connection.exec_driver_sql(_ANY_RUNS, (list(self._names_by_transaction),)).scalar()

    def _watch_until(self, ended: Event) -> None:
        while not ended.is_set():
            try:
                with self._engine.begin() as connection:
                    rows = connection.exec_driver_sql(_BLOCKERS, (self._pid,)).all()
            except DBAPIError as error:
                log.warning("the upgrade cannot see which sessions block it: %s", error.orig)
                return
            if rows:
                self._names_by_transaction = {key: _describe_session(*facts) for key, *facts in rows}
            ended.wait(_WATCH_INTERVAL_S)


def _describe_session(
    pid: int, program: str, role: str | None, host: str | None, began: datetime | None
) -> str:
    facts = [f"PostgreSQL process {pid}"]
    if role:
        facts.append(f"role {role}")
    if host:
        facts.append(f"from {host}")
    if began:
        facts.append(f"in a transaction since {began:%Y-%m-%dT%H:%M:%SZ}")
    return f"{program or 'a session'} ({', '.join(facts)})"


class _FileBlockers:
    """The process that writes to an SQLite file. Only Linux names it, and only within one container."""

    def __init__(self, engine: Engine) -> None:
        self._path = sqlite_path(engine.url)

    @contextmanager
    def watch(self) -> Iterator[Callable[[Connection], None]]:
        yield lambda _connection: None

    def names(self) -> list[str]:
        try:
            pids = [] if self._path is None else _writer_pids(self._path)
            return [f"{Path('/proc', pid, 'comm').read_text().strip()} (process {pid})" for pid in pids]
        except OSError:  # another system, or the process has just ended
            return []

    def may_have_ended(self) -> bool:
        return True


def _writer_pids(path: Path) -> list[str]:
    """Ask /proc/locks: to open and close the -shm file would drop this process's own locks on it."""
    status = Path(f"{path.resolve()}-shm").stat()
    file = f"{os.major(status.st_dev):02x}:{os.minor(status.st_dev):02x}:{status.st_ino}"
    locks = (line.split()[-5:] for line in Path("/proc/locks").read_text().splitlines())
    return [
        pid
        for mode, pid, locked, first, _ in locks
        if (mode, locked, first) == ("WRITE", file, _WAL_WRITE_LOCK)
    ]
