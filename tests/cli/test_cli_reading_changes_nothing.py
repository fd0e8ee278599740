"""Commands that only read leave a store as it is, also one of an older schema or in a read-only folder."""

import json
import os
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
import yaml
from alembic import command
from alembic.config import Config
from sqlalchemy import create_engine

from ganger.store.engine import open_store, store_version
from ganger.store.errors import StoreLocked, StoreReadOnly
from ganger.store.location import parse_location
from ganger.store.log_reader import LogReader
from ganger.store.schema_revision import REVISION
from support.objects.build import group, node, pod

MANIFESTS = yaml.safe_dump_all(
    [node("n1", gpu=8), group("g", 1), pod("a", gpu=4, group="g"), pod("b", gpu=8)]
)
READING = [
    "log head",
    "log verify",
    "log export",
    "log export --since 4",
    "log prune --before 4 --dry-run",
    "get pods -o name",
    "get pods -o name --at 4",
    "why pg/g -o json --at 8",
    "history pod a -o json",
    "diff --from 4 --to 8",
    "delete pod a --dry-run",
    "db backup {folder}/saved",
]


@pytest.fixture(autouse=True)
def many_snapshots(monkeypatch):
    monkeypatch.setattr("ganger.worker.folded_log.SNAPSHOT_EVERY", 2)
    monkeypatch.setattr("ganger.worker.folded_log.WAYPOINT_EVERY", 2)


def fill_store(ganger, location):
    ganger.out("--store", location, "apply", "-f", "-", stdin=MANIFESTS)
    ganger("--store", location, "run", "--until-settled", "--virtual-time")


def answers(ganger, location, folder):
    results = [ganger("--store", location, *line.format(folder=folder).split()) for line in READING]
    assert [result.err for result in results if result.code == 2] == []
    for line in ("db size", "replay"):  # they count snapshots
        assert ganger("--store", location, *line.split()).code == 0
    said = {line: result[:2] for line, result in zip(READING, results, strict=True)}
    return said | {"saved": (folder / "saved").read_bytes()}


def downgrade_store(location, revision):
    config, engine = (
        Config(Path(__file__).parents[2] / "alembic.ini"),
        create_engine(parse_location(location)),
    )
    with engine.begin() as connection:
        config.attributes["connection"] = connection
        command.downgrade(config, revision)
        connection.exec_driver_sql("UPDATE snapshots SET format = 7")
    engine.dispose()


def contents(folder):
    return {each.name: each.read_bytes() for each in folder.iterdir()}


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("revision", ["0003", "0009"])
@pytest.mark.parametrize("modes", [(0o644, 0o755), (0o444, 0o755), (0o444, 0o555)], ids=str)
def test_old_or_read_only_sqlite_store_is_read_without_being_changed(revision, modes, ganger, folder):
    kept = folder / "kept 100%?"
    kept.mkdir()
    location = str(kept / "a.db")
    fill_store(ganger, location)
    expected = answers(ganger, location, folder)
    downgrade_store(location, revision)
    before = contents(kept)
    Path(location).chmod(modes[0])
    kept.chmod(modes[1])

    assert answers(ganger, location, folder) == expected
    assert contents(kept) == before
    kept.chmod(0o755)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("revision", "mode", "is_changed"),
    [(REVISION, 0o644, True), (REVISION, 0o444, False), ("0009", 0o644, False)],
)
def test_report_writes_its_cache_only_to_a_writable_up_to_date_store(revision, mode, is_changed, ganger):
    fill_store(ganger, "ganger.db")
    downgrade_store("ganger.db", revision)
    before = contents(Path.cwd())
    Path("ganger.db").chmod(mode)

    assert json.loads(ganger("report", "-o", "json").out)["total"]["jobs"] == 2
    assert (contents(Path.cwd()) != before) is is_changed


@pytest.mark.parametrize("words", ["report", "periods -A", "rejections -A --by cause", "changes"])
def test_store_that_is_given_as_a_file_gets_no_cache(words, ganger):
    fill_store(ganger, "evidence.db")
    before = Path("evidence.db").read_bytes()

    assert ganger(*words.split(), "-f", "evidence.db").code in (0, 1)

    assert Path("evidence.db").read_bytes() == before


@pytest.mark.slow
def test_old_schema_database_is_read_and_backed_up_without_an_upgrade(postgres_url, ganger, folder):
    fill_store(ganger, postgres_url)
    expected = answers(ganger, postgres_url, folder)
    downgrade_store(postgres_url, "0003")

    standby = f"{postgres_url}&options=-c%20default_transaction_read_only%3Don"
    assert answers(ganger, standby, folder) == expected
    assert store_version(postgres_url).revision == "0003"
    assert "run `ganger db upgrade --store " in ganger.error("--store", postgres_url, "delete", "pod", "a")


def test_outdated_snapshots_cause_one_warning_until_db_upgrade(ganger):
    fill_store(ganger, "ganger.db")
    downgrade_store("ganger.db", "0003")

    (line,) = ganger("get", "pods", "--at", "4").err.splitlines()
    assert "`ganger db upgrade` replaces them" in line
    assert "only when no older ganger needs this store" in line
    assert ganger.out("db", "upgrade") == f"0003 -> {REVISION}\n"
    assert ganger("get", "pods", "--at", "4").err == ""
    assert newest_snapshot("ganger.db") == 8


def newest_snapshot(path):
    with closing(sqlite3.connect(path)) as connection:
        return connection.execute("SELECT max(position) FROM snapshots").fetchone()[0]


@pytest.mark.parametrize(("out", "back"), [("log export", "log import"), ("db backup", "db restore")])
def test_log_import_and_db_restore_create_snapshots(out, back, ganger):
    fill_store(ganger, "ganger.db")
    ganger(*out.split(), "file")
    ganger.out("--store", "new.db", *back.split(), "file")
    assert newest_snapshot("new.db") == 8


def test_writing_command_upgrades_an_old_store_and_logs_it(ganger, caplog):
    fill_store(ganger, "ganger.db")
    downgrade_store("ganger.db", "0003")
    assert caplog.messages == []

    assert ganger("delete", "pod", "b").code == 0
    (said,) = caplog.messages
    assert said.startswith(f"upgraded the store ganger.db from schema 0003 to {REVISION}")


def test_a_read_only_copy_with_its_wal_file_has_all_events(ganger, folder):
    ganger.out("db", "upgrade")
    with closing(open_store("ganger.db", create=False)):  # keeps the events in the -wal file
        fill_store(ganger, "ganger.db")
        (folder / "copy").mkdir()
        for name in ("ganger.db", "ganger.db-wal"):
            Path(shutil.copy(name, "copy")).chmod(0o444)
    assert ganger.out("--store", "copy/ganger.db", "log", "verify") == ganger.out("log", "verify")


def test_read_only_store_rejects_writes_and_detects_concurrent_changes(sqlite_path):
    sqlite_path.chmod(0o444)
    with closing(open_store(str(sqlite_path), create=False, read_only=True)) as store:
        with pytest.raises(StoreReadOnly), store.write_transaction():
            pass
        os.utime(sqlite_path, (1, 1))
        with pytest.raises(StoreLocked, match="was changed while it was read"):
            LogReader(store, "default").head()
