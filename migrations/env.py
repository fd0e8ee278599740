"""Connects Alembic to the store: by the given connection, else by the URL in `-x url=` or GANGER_STORE."""

import os
from contextlib import closing

from alembic import context
from alembic.runtime.migration import MigrationInfo
from sqlalchemy import Connection, delete, insert

from ganger.store.engine import Store
from ganger.store.location import parse_location
from ganger.store.releases import FIRST_SCHEMA, SCHEMA_RELEASES, Requirement, schema_feature
from ganger.store.tables import VERSION_TABLE, metadata, requirements


def developer_url() -> str:
    """The store for `alembic` commands, in the same form as for `ganger`."""
    return context.get_x_argument(as_dictionary=True).get("url") or os.environ.get(
        "GANGER_STORE", "ganger.db"
    )


def update_requirements(*_: object, **arguments: object) -> None:
    """Add or remove the requirement of a migration, in its transaction."""
    step = arguments["step"]
    assert isinstance(step, MigrationInfo)
    (revision,) = step.up_revision_ids
    feature = schema_feature(revision)
    if step.is_upgrade and revision >= FIRST_SCHEMA:
        if revision not in SCHEMA_RELEASES:
            raise LookupError(f"add migration {revision} to SCHEMA_RELEASES in store/releases.py")
        context.execute(insert(requirements).values(Requirement(SCHEMA_RELEASES[revision], feature).row))
    elif revision > FIRST_SCHEMA:
        context.execute(delete(requirements).where(requirements.c.feature == feature))


def migrate(connection: Connection) -> None:
    """Run the migrations in one transaction: all of them, or none."""
    context.configure(
        connection=connection,
        target_metadata=metadata,
        version_table=VERSION_TABLE,
        transactional_ddl=True,
        on_version_apply=update_requirements,
    )
    with context.begin_transaction():
        context.run_migrations()


def print_sql() -> None:
    """`alembic upgrade --sql`: print the statements instead of running them."""
    context.configure(
        url=parse_location(developer_url()),
        target_metadata=metadata,
        version_table=VERSION_TABLE,
        literal_binds=True,
        transactional_ddl=True,
        on_version_apply=update_requirements,
    )
    with context.begin_transaction():
        context.run_migrations()


given: Connection | None = context.config.attributes.get("connection")
if context.is_offline_mode():
    print_sql()
elif given is not None:
    migrate(given)
else:
    # A plain engine of SQLite would commit each change of a table at once.
    with closing(Store(developer_url(), create=True)) as store, store.backend.writer.begin() as own:
        migrate(own)
