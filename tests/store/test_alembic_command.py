"""The command `alembic` migrates a store as a whole or not at all."""

import sqlite3
from argparse import Namespace
from contextlib import closing

import pytest
from alembic import command
from alembic.config import Config
from sqlalchemy.exc import OperationalError

from ganger.store.engine import upgrade_store
from ganger.store.schema_revision import REVISION
from support.paths import REPO


def test_a_failed_upgrade_leaves_an_sqlite_store_as_it_was(tmp_path):
    path = tmp_path / "g.db"
    config = Config(cmd_opts=Namespace(x=[f"url={path}"]))
    config.set_main_option("script_location", str(REPO / "migrations"))
    command.upgrade(config, "0001")
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        connection.execute("CREATE TABLE report_jobs (x)")  # a later migration creates it too
        before = list(connection.iterdump())
        with pytest.raises(OperationalError, match="already exists"):
            command.upgrade(config, "head")
        assert list(connection.iterdump()) == before
        connection.execute("DROP TABLE report_jobs")
    assert upgrade_store(str(path)) == ("0001", REVISION)
