"""The revision of a store's tables, their upgrade, and reading older tables without an upgrade.

Alembic is slow to import and seldom needed, so its imports are lazy.
"""

from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import Any, Final, NamedTuple

from sqlalchemy import Column, Connection, DefaultClause, Engine, delete, event, inspect, select, update
from sqlalchemy.sql import column, table
lazy from alembic import command
lazy from alembic.config import Config
lazy from alembic.script import ScriptDirectory

from ganger.store.databases.queries import fetch_value
from ganger.store.errors import NotAStore, SchemaNewer
from ganger.store.releases import THIS_RELEASE, Requirement, schema_feature
from ganger.store.requirement_rows import read_requirements
from ganger.store.tables import VERSION_TABLE, metadata, requirements, snapshots
lazy from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT

REVISION: Final = "0015"
"""The newest migration; a test compares it with what Alembic finds."""

_SCRIPTS = Path(__file__).resolve().parent.parent / "migrations"
_STORED_REVISION = select(table(VERSION_TABLE, column("version_num")))
_UPGRADE_LOCK = 0x67616E676572  # "ganger"


def current_revision(connection: Connection, where: str) -> str | None:
    """The revision of the store, None if there are no tables yet.

    Raises NotAStore if the database has other tables: any table in an SQLite file, tables with our names on a
    server.
    """
    names = set(inspect(connection).get_table_names())
    if VERSION_TABLE in names:
        return read_version_table(connection)
    foreign = names if connection.dialect.name == "sqlite" else names & set(metadata.tables)
    if foreign:
        raise NotAStore(
            f"the database {where} is not a ganger store, because it has a table {min(foreign)!r}: use "
            "another database"
        )
    return None


def read_version_table(connection: Connection) -> str | None:
    """Return the revision in Alembic's version table, which must exist."""
    revision: str | None = fetch_value(connection, _STORED_REVISION)
    return revision


class StoreVersion(NamedTuple):
    """A store's schema revision, None if it has no tables, and what its contents require of a program."""

    revision: str | None
    requirements: Sequence[Requirement]

    @property
    def is_outdated(self) -> bool:
        """Whether this program has migrations that the store lacks."""
        return self.revision is None or (self.revision != REVISION and _has_migration(self.revision))

    @property
    def unmet_requirement(self) -> Requirement | None:
        return max((each for each in self.requirements if each.release > THIS_RELEASE), default=None)

    @property
    def is_too_new(self) -> bool:
        """Whether this program must not use the store. An unknown schema must name its oldest release."""
        if self.unmet_requirement is not None:
            return True
        if self.revision == REVISION or self.is_outdated:
            return False
        return schema_feature(str(self.revision)) not in {each.feature for each in self.requirements}

    def require_not_too_new(self, where: str) -> None:
        if (unmet := self.unmet_requirement) is not None:
            raise SchemaNewer(f"the store {where} {unmet.describe()}: upgrade ganger")
        if self.is_too_new:
            raise SchemaNewer(
                f"the store {where} was made by a newer ganger (schema {self.revision}, this one knows"
                f" {REVISION}): upgrade ganger"
            )


def read_store_version(connection: Connection, where: str) -> StoreVersion:
    """Read the schema and the requirements of any release's store. Raises NotAStore."""
    revision = current_revision(connection, where)
    has_requirements = revision == REVISION or inspect(connection).has_table(requirements.name)
    return StoreVersion(revision, read_requirements(connection) if has_requirements else [])


def _has_migration(revision: str) -> bool:
    return any(script.revision == revision for script in _alembic_scripts().walk_revisions())


def import_for_upgrade() -> None:
    """Import all that `upgrade` needs. On a slow processor, its transaction would time out meanwhile."""
    _alembic_scripts().get_current_head()
    import_module("ganger.domain.state.snapshots.codec")


def upgrade(connection: Connection, where: str) -> None:
    """Upgrade older tables to `REVISION`, within the caller's transaction. Raises SchemaNewer.

    If two processes upgrade at the same time, one waits for the other and then has nothing to do.
    """
    if connection.dialect.name == "postgresql":
        connection.exec_driver_sql("SELECT pg_advisory_xact_lock(%s)", (_UPGRADE_LOCK,))
    version = read_store_version(connection, where)
    version.require_not_too_new(where)
    if version.is_outdated:
        config = _alembic_config()
        config.attributes["connection"] = connection
        command.upgrade(config, "head")
    _adopt_prepared_snapshots(connection)


def streams_with_prepared_snapshots(connection: Connection) -> list[int]:
    """Return the ids of the streams that were prepared for this release. See `prepared_snapshots.py`."""
    query = select(-snapshots.c.stream_id).where(
        snapshots.c.stream_id < 0, snapshots.c.format == SNAPSHOT_FORMAT
    )
    return list(connection.scalars(query.distinct()))


def _adopt_prepared_snapshots(connection: Connection) -> None:
    """Replace the snapshots of other releases, so that no process sees the new schema without snapshots."""
    for stream_id in streams_with_prepared_snapshots(connection):
        is_prepared = snapshots.c.stream_id == -stream_id
        positions = select(snapshots.c.position).where(is_prepared).correlate(None)
        is_replaced = (snapshots.c.format != SNAPSHOT_FORMAT) | snapshots.c.position.in_(positions)
        connection.execute(delete(snapshots).where(snapshots.c.stream_id == stream_id, is_replaced))
        connection.execute(update(snapshots).where(is_prepared).values(stream_id=stream_id))


def _alembic_config() -> Config:
    config = Config()
    config.set_main_option("script_location", str(_SCRIPTS).replace("%", "%%"))
    return config


def _alembic_scripts() -> ScriptDirectory:
    return ScriptDirectory.from_config(_alembic_config())


# Reads the tables of an older schema as if they were upgraded, without changing them.
#
# Migrations have only added what is empty at first: tables, and columns with a default. So each query gets a
# `WITH` clause that stands in for the tables which differ. Unlike a temporary view, this needs no right to
# write, and works on a standby and behind a connection pooler. A migration that changes rows needs more here.


def emulate_current_schema(engine: Engine, connection: Connection) -> None:
    """Rewrite the engine's later SELECTs so that an older database appears to have the current schema."""
    stand_ins = ", ".join(_compatibility_ctes(connection))

    def prepend_ctes(statement: str, parameters: object, **_: object) -> tuple[str, object]:
        if statement.lstrip().startswith("SELECT"):
            statement = f"WITH {stand_ins} {statement}"
        return statement, parameters

    if stand_ins:
        event.listen(engine, "before_cursor_execute", prepend_ctes, retval=True, named=True)


def _compatibility_ctes(connection: Connection) -> list[str]:
    inspector, quote = inspect(connection), connection.dialect.identifier_preparer.quote
    stored = set(inspector.get_table_names())
    schema = "main." if connection.dialect.name == "sqlite" else ""  # or SQLite takes it for a recursion
    ctes = []
    for name, wanted in metadata.tables.items():
        has = {column["name"] for column in inspector.get_columns(name)} if name in stored else set()
        if not has.issuperset(wanted.columns.keys()):
            columns = ", ".join(
                quote(column.name)
                if column.name in has
                else f"CAST({_default_value_sql(column)} AS {_type_sql(column, connection)})"
                f" AS {quote(column.name)}"
                for column in wanted.columns
            )
            ctes.append(f"{name} AS (SELECT {columns} {f'FROM {schema}{name}' if has else 'WHERE 1 = 0'})")
    return ctes


def _type_sql(column: Column[Any], connection: Connection) -> str:
    """Return the column's type as CAST takes it, which is without a collation."""
    return column.type.compile(connection.dialect).partition(" COLLATE ")[0]


def _default_value_sql(column: Column[Any]) -> str:
    return str(column.server_default.arg) if isinstance(column.server_default, DefaultClause) else "NULL"
