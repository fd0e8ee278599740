"""Caches, for each test process, the setup that a command does once and the tests thousands of times.

Processes which a test starts are not affected.
"""

import sqlite3
from contextlib import closing
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory

import httpcore2
import pytest
from sqlalchemy import Connection, create_engine, inspect

from ganger.store import schema_revision
from ganger.store.databases import postgres
from ganger.store.databases.sqlite import backend as sqlite

_migrate = schema_revision.upgrade


def pytest_configure(config: pytest.Config) -> None:
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    for database in (sqlite, postgres):
        sharing = partial(create_engine, execution_options={"compiled_cache": _CompiledStatements()})
        patch.setattr(database, "create_engine", sharing)
    patch.setattr(schema_revision, "upgrade", _upgrade)
    # Each client of the tests would read all certificate authorities of this machine, even for plain HTTP.
    patch.setattr(httpcore2, "default_ssl_context", cache(httpcore2.default_ssl_context))


class _CompiledStatements(dict):
    """For all engines of one database system. SQLAlchemy begins each key with the engine's own dialect."""

    def get(self, key: tuple) -> object:
        return super().get(key[1:])

    def __setitem__(self, key: tuple, compiled: object) -> None:
        super().__setitem__(key[1:], compiled)


def _upgrade(connection: Connection, where: str) -> None:
    """Give a new SQLite file the cached result of the migrations. Migrate any other database."""
    if connection.dialect.name != "sqlite" or inspect(connection).get_table_names():
        _migrate(connection, where)
        return
    for statement in _migrated_schema_sql():
        connection.exec_driver_sql(statement)


@cache
def _migrated_schema_sql() -> list[str]:
    with TemporaryDirectory() as folder:
        path = Path(folder, "ganger.db")
        engine = create_engine(f"sqlite:///{path}")
        with engine.begin() as connection:
            _migrate(connection, path.name)
        engine.dispose()
        with closing(sqlite3.connect(path)) as migrated:
            _begin, *statements, _commit = migrated.iterdump()
    return statements
