"""Restores an earlier state of a store while processes have it open."""

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

import psycopg

from ganger.store.tables import metadata


@contextmanager
def backed_up(location: str) -> Iterator[Callable[[], None]]:
    """A function which puts back, in one transaction, what the store at `location` has now."""
    if not location.startswith("postgresql"):
        with closing(sqlite3.connect(location)) as store, closing(sqlite3.connect(":memory:")) as backup:
            store.backup(backup)
            yield lambda: backup.backup(store)
        return
    tables = [each.name for each in metadata.sorted_tables]
    with psycopg.connect(location.replace("+psycopg", ""), autocommit=True) as connection:
        connection.execute(
            "BEGIN ISOLATION LEVEL REPEATABLE READ;"
            + "".join(f"CREATE TEMP TABLE old_{name} AS TABLE {name};" for name in tables)
            + "COMMIT"
        )
        yield lambda: connection.execute(
            "BEGIN; LOCK streams IN EXCLUSIVE MODE;"
            + "".join(f"DELETE FROM {name};" for name in reversed(tables))
            + "".join(f"INSERT INTO {name} TABLE old_{name};" for name in tables)
            + "COMMIT"
        )
