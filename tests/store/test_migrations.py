"""The migrations make the tables of `store.tables`, can be undone, and bear being run by two processes."""

import sqlite3
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config, main
from alembic.runtime.migration import MigrationContext
from alembic.script import ScriptDirectory
from sqlalchemy import create_engine, inspect

from ganger.store.engine import Store, open_store, upgrade_store
from ganger.store.errors import StoreLocked
from ganger.store.location import parse_location
from ganger.store.log import EventLog
from ganger.store.log_reader import ATTEMPT, NODE_EVENTS, PLACEMENT
from ganger.store.releases import FIRST_SCHEMA, SCHEMA_RELEASES
from ganger.store.schema_revision import REVISION
from ganger.store.tables import VERSION_TABLE, metadata
from support.commands.forking import python
from support.stores.drafts import draft

ROOT = Path(__file__).resolve().parents[2]


def developer_config() -> Config:
    """What `alembic` itself reads."""
    return Config(ROOT / "alembic.ini")


def test_migrated_schema_matches_the_sqlalchemy_metadata(store: Store) -> None:
    with store.engine.connect() as connection:
        context = MigrationContext.configure(
            connection, opts={"compare_type": True, "version_table": VERSION_TABLE}
        )
        assert compare_metadata(context, metadata) == []


def test_event_indexes_have_a_where_clause_on_type(store: Store) -> None:
    attempts, nodes, placements = sorted(
        inspect(store.engine).get_indexes("events"), key=lambda each: str(each["name"])
    )
    for index, indexed in (
        (attempts, ATTEMPT),
        (placements, PLACEMENT),
        *((nodes, each) for each in NODE_EVENTS),
    ):
        condition = index["dialect_options"][f"{store.engine.dialect.name}_where"]
        assert f"type = '{indexed}'" in str(condition)


def test_alembic_has_a_single_head_equal_to_the_revision_constant() -> None:
    assert ScriptDirectory.from_config(developer_config()).get_heads() == [REVISION]


def test_each_migration_states_its_oldest_release() -> None:
    scripts = ScriptDirectory.from_config(developer_config()).walk_revisions(FIRST_SCHEMA)
    assert {script.revision for script in scripts} == set(SCHEMA_RELEASES)


@pytest.mark.parametrize("backend", ["sqlite", "postgres"])
def test_downgrade_to_base_and_upgrade_again_gives_a_working_store(
    backend: str, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    location = str(tmp_path / "x.db") if backend == "sqlite" else request.getfixturevalue("bare_postgres_url")
    upgrade_store(location)
    config = developer_config()
    engine = create_engine(parse_location(location))
    for revision, expected in (("base", {VERSION_TABLE}), ("head", {VERSION_TABLE, *metadata.tables})):
        with engine.begin() as connection:
            config.attributes["connection"] = connection
            move = command.downgrade if revision == "base" else command.upgrade
            move(config, revision)
        assert set(inspect(engine).get_table_names()) == expected
    engine.dispose()
    store = open_store(location, create=False)
    assert EventLog(store, "default").append([draft()], at=1).last == 1
    store.close()


@pytest.mark.parametrize("how", ["-x", "environment"])
def test_alembic_cli_upgrades_store_named_by_x_option_or_environment(
    tmp_path: Path, how: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "x.db"
    arguments = ["-x", f"url={path}"] if how == "-x" else []
    monkeypatch.setenv("GANGER_STORE", str(path if how == "environment" else tmp_path / "other.db"))
    alembic = ["-c", str(ROOT / "alembic.ini"), *arguments]
    main([*alembic, "upgrade", "head"])
    open_store(str(path), create=False).close()
    main([*alembic, "upgrade", "head", "--sql"])
    assert "CREATE TABLE events" in capsys.readouterr().out


def test_opening_new_sqlite_file_waits_for_another_writers_lock(tmp_path: Path, monkeypatch) -> None:
    path = str(tmp_path / "new.db")
    with closing(sqlite3.connect(path, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        with pytest.raises(StoreLocked):
            open_store(f"sqlite:///{path}?timeout=0", create=True)
        monkeypatch.setattr(time, "sleep", lambda _: other.rollback())
        with closing(open_store(path, create=True)) as store:
            assert EventLog(store, "default").head().position == 0


def test_concurrent_processes_can_create_and_append_to_one_new_file(tmp_path: Path) -> None:
    path = str(tmp_path / "new.db")

    def open_and_append(number: int) -> int:
        code = (
            "import sys; from ganger.store.engine import open_store;"
            "from ganger.store.log import EventLog;"
            "from ganger.domain.events.envelope import Draft;"
            "log = EventLog(open_store(sys.argv[1], create=True), 'default');"
            "log.append([Draft(type='T', version=1, subjects=(), payload=b'{}', actor='t')], at=1)"
        )
        return subprocess.run([*python(), "-c", code, path], cwd=ROOT, check=False).returncode

    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(open_and_append, range(3))) == [0] * 3
    store = open_store(path, create=False)
    assert EventLog(store, "default").head().position == 3
    store.close()


def test_concurrent_upgrades_of_one_database_all_succeed(bare_postgres_url: str) -> None:
    with ThreadPoolExecutor(3) as pool:
        versions = list(pool.map(upgrade_store, [bare_postgres_url] * 3))
    assert {version.wanted for version in versions} == {REVISION}
    open_store(bare_postgres_url, create=False).close()
