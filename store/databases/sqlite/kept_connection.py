"""Keeps a connection for the next transaction. The way through the pool takes longer than a small read."""

from contextlib import closing, suppress
from typing import Final

from sqlalchemy import Connection, Engine

from ganger.store.databases.sqlite.replaced_file import ReplacedFileGuard

_POOL_KEY: Final = "ganger_pool"


class KeptConnection:
    """An idle connection of `engine`. Safe to share between threads.

    Writes have one of their own, since a connection loses its cache of pages when another one writes.
    """

    def __init__(self, engine: Engine, file: ReplacedFileGuard | None) -> None:
        self._engine = engine
        self._file = file
        self._idle: list[Connection] = []  # `pop` is atomic, so only one thread gets each

    def take(self) -> Connection:
        """Return the kept connection. If there is none, or its file was replaced, ask the pool."""
        try:
            connection = self._idle.pop()
        except IndexError:
            return self._connect()
        if self._file is None or self._file.has_current_file(connection):
            return connection
        connection.close()
        return self._connect()

    def put_back(self, connection: Connection) -> None:
        """Keep a connection that has no transaction, or give it to the pool if one is kept already."""
        if connection.info[_POOL_KEY] is not self._engine.pool:  # the store was closed meanwhile
            _discard(connection)
        elif self._idle:
            connection.close()
        else:
            self._idle.append(connection)

    def close(self) -> None:
        with suppress(IndexError):
            while True:  # two threads may have put one back at the same time
                _discard(self._idle.pop())

    def _connect(self) -> Connection:
        connection = self._engine.connect()
        connection.info[_POOL_KEY] = self._engine.pool
        return connection


def _discard(connection: Connection) -> None:
    with closing(connection):
        connection.detach()  # its pool is gone
