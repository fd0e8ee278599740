"""Creates an index in a migration, unless an administrator has built it before, as with CONCURRENTLY.

A migration should do that before any ALTER TABLE, which locks readers out until the commit.
"""

import logging
import re
from collections.abc import Sequence

import sqlalchemy as sa
from alembic import context, op

_DEFINITIONS = {
    "postgresql": "SELECT pg_get_indexdef(indexrelid) AS sql, indisvalid AS is_valid FROM pg_index"
    " WHERE indexrelid = to_regclass(:name) AND indrelid = to_regclass(:table)",
    "sqlite": "SELECT sql, 1 AS is_valid FROM sqlite_master"
    " WHERE type = 'index' AND name = :name AND tbl_name = :table",
}

log = logging.getLogger("ganger.store")


def ensure_index(name: str, table: str, columns: Sequence[str], *, where: str | None = None) -> None:
    """Create the index if it is missing. Replace an index of this name that is invalid or differs."""
    condition = None if where is None else sa.text(where)

    def create() -> None:
        op.create_index(name, table, columns, sqlite_where=condition, postgresql_where=condition)

    if context.is_offline_mode():
        create()
        return
    connection = op.get_bind()
    dialect = connection.dialect.name
    if dialect == "postgresql":  # this waits for a build in progress, whose index is not valid yet
        op.execute(f"LOCK TABLE {table} IN SHARE UPDATE EXCLUSIVE MODE")
    existing = connection.execute(sa.text(_DEFINITIONS[dialect]), {"name": name, "table": table}).first()
    if existing is None:
        create()
        return
    wanted = f"CREATE INDEX {name} ON {table} ({', '.join(columns)})" + (f" WHERE {where}" if where else "")
    if existing.is_valid and _words_of(existing.sql) == _words_of(wanted):
        return
    fault = "has another definition" if existing.is_valid else "is invalid"
    log.warning("the index %s exists, but %s: it is built again", name, fault)
    if dialect == "postgresql":  # DROP INDEX locks readers out until the commit, so it comes last
        op.execute(f"ALTER INDEX {name} RENAME TO {name}_replaced")
        create()
        op.drop_index(f"{name}_replaced")
    else:
        op.drop_index(name)
        create()


def _words_of(definition: str) -> list[str]:
    """Split CREATE INDEX into words and operators, without the schema, casts and brackets of PostgreSQL."""
    plain = re.sub(r"(?<= ON )\S+\.|USING btree|::text", "", definition)
    words = re.findall(r"'[^']*'|\w+|[<>=!]+", plain)
    return [word if word.startswith("'") else word.lower() for word in words]
