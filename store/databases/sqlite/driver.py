"""The connection of sqlite3 below SQLAlchemy, on which ganger begins each transaction itself."""

import sqlite3

from sqlalchemy import Connection

BEGIN_OPTION = "ganger_begin"
"""Execution option: the statement that begins a transaction, empty for none."""


def driver_of(connection: Connection) -> sqlite3.Connection:
    """Return the connection of sqlite3, for the statements of each append and read.

    SQLAlchemy takes several times as long to pass on such a statement as SQLite takes to run it.
    """
    driver: object = connection.connection.dbapi_connection
    assert isinstance(driver, sqlite3.Connection)
    return driver


def begin_transaction(connection: Connection) -> None:
    statement = connection.get_execution_options().get(BEGIN_OPTION, "BEGIN")
    driver = driver_of(connection)
    if statement and not driver.in_transaction:  # a kept connection has begun its own
        driver.execute(statement)
