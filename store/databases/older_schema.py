"""Reads the tables of an older schema as if they were upgraded, without changing them.

Migrations have only added what is empty at first: tables, and columns with a default. So each query gets a
`WITH` clause that stands in for the tables which differ. Unlike a temporary view, this needs no right to
write, and works on a standby and behind a connection pooler. A migration that changes rows needs more here.
"""

from typing import Any

from sqlalchemy import Column, Connection, DefaultClause, Engine, event, inspect

from ganger.store.tables import metadata


def read_as_upgraded(engine: Engine, connection: Connection) -> None:
    """Let all later queries of `engine` see today's tables in the database of `connection`."""
    stand_ins = ", ".join(_stand_ins(connection))

    def with_stand_ins(statement: str, parameters: object, **_: object) -> tuple[str, object]:
        if statement.lstrip().startswith("SELECT"):
            statement = f"WITH {stand_ins} {statement}"
        return statement, parameters

    if stand_ins:
        event.listen(engine, "before_cursor_execute", with_stand_ins, retval=True, named=True)


def _stand_ins(connection: Connection) -> list[str]:
    inspector, quote = inspect(connection), connection.dialect.identifier_preparer.quote
    stored = set(inspector.get_table_names())
    schema = "main." if connection.dialect.name == "sqlite" else ""  # or SQLite takes it for a recursion
    found = []
    for name, table in metadata.tables.items():
        has = {column["name"] for column in inspector.get_columns(name)} if name in stored else set()
        if not has.issuperset(table.columns.keys()):
            columns = ", ".join(
                quote(column.name)
                if column.name in has
                else f"CAST({_default(column)} AS {column.type.compile(connection.dialect).split()[0]})"
                f" AS {quote(column.name)}"
                for column in table.columns
            )
            found.append(f"{name} AS (SELECT {columns} {f'FROM {schema}{name}' if has else 'WHERE 1 = 0'})")
    return found


def _default(column: Column[Any]) -> str:
    return str(column.server_default.arg) if isinstance(column.server_default, DefaultClause) else "NULL"
