"""Runs the frequent queries. SQLAlchemy takes several times as long to pass one on as SQLite to answer it."""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any, Final

from sqlalchemy import Connection, Select
from sqlalchemy.dialects import sqlite

from ganger.store.databases.sqlite.driver import driver_of

Row = Sequence[Any]
"""A row as the database's driver returns it. SQLite allows any type in any column."""

type _Query = Select[*tuple[Any, ...]]

_SQLITE: Final = sqlite.dialect()
_MAX_TEXTS: Final = 1024


def fetch_rows(connection: Connection, query: _Query, **parameters: object) -> Sequence[Row]:
    """Run a query in the caller's transaction. It must be a constant, since it is compiled once.

    No value is converted. So parameters are integers or text, and columns may also be bytes.
    """
    # Only SQLAlchemy replaces a lost connection to a server, and lets `emulate_current_schema` see a query.
    if connection.dialect.name == "sqlite" and not connection.dispatch.before_cursor_execute:
        return driver_of(connection).execute(*_compiled(query).bind(parameters)).fetchall()
    result = connection.execute(query, parameters)
    rows = result.cursor.fetchall()
    result.close()
    return rows


def fetch_row(connection: Connection, query: _Query, **parameters: object) -> Row | None:
    """Return the only row of `fetch_rows`; None if there is none."""
    rows = fetch_rows(connection, query, **parameters)
    return rows[0] if rows else None


def fetch_value(connection: Connection, query: _Query, **parameters: object) -> Any:
    """Return the only value of `fetch_rows`; None if there is no row."""
    rows = fetch_rows(connection, query, **parameters)
    return rows[0][0] if rows else None


class _SQLiteQuery:
    """A query that is compiled for all SQLite files. Safe to share between threads."""

    def __init__(self, query: _Query) -> None:
        self._compiled = query.compile(dialect=_SQLITE)
        self._parameters = [(name, self._compiled.binds[name]) for name in self._compiled.positiontup or ()]
        self._constants = {name: each.value for name, each in self._parameters if not each.required}
        self._texts: dict[tuple[object, ...], str] = {}
        """By all that the text depends on: the values of literal parameters, and the lengths of lists."""

    def bind(self, parameters: Mapping[str, Any]) -> tuple[str, list[object]]:
        """Return the text of the statement, and the values for its question marks."""
        values: list[object] = []
        in_text: list[object] = []
        for name, parameter in self._parameters:
            value: Any = parameters[name] if name in parameters else self._constants[name]
            if parameter.literal_execute:
                in_text.append(value)
            elif parameter.expanding:
                in_text.append(len(value))
                values += value
            else:
                values.append(value)
        key = tuple(in_text)
        text = self._texts.get(key)
        if text is None:
            text = self._compiled.construct_expanded_state(parameters).statement
            if len(self._texts) < _MAX_TEXTS:
                self._texts[key] = text
        return text, values


_compiled: Final = lru_cache(maxsize=128)(_SQLiteQuery)
