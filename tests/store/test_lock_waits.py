"""An upgrade names what blocks it, lets others work meanwhile, and accepts an index that was built before."""

import os
import re
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest

from ganger.store.databases import lock_waits
from ganger.store.engine import store_version, upgrade_store
from ganger.store.errors import StoreLocked
from ganger.store.schema_revision import REVISION
from support.paths import REPO
from support.stores.migrating import downgrade
from support.stores.waiting import wait_for
from support.suite.programs import find_postgres

INDEX = (
    "SELECT indexrelid, indisvalid, pg_get_indexdef(indexrelid) FROM pg_index"
    " WHERE indexrelid::regclass::text ~ 'ix_events_nodes'"
)


def connect(url):
    return psycopg.connect(url.replace("+psycopg", ""), autocommit=True)


def documented_index():
    (statement,) = re.findall(
        r"CREATE INDEX CONCURRENTLY[^;]+", (REPO / "docs/reference/storage.md").read_text()
    )
    return statement


@pytest.mark.slow
def test_an_upgrade_behind_pg_dump_names_it_and_waits_without_locks(
    postgres_store, postgres_url, caplog, monkeypatch
):
    monkeypatch.setattr(lock_waits, "RETRY_S", 0.01)
    downgrade(postgres_store, "0010")
    pg_dump = [find_postgres().with_name("pg_dump"), postgres_url.replace("+psycopg", "")]
    with connect(postgres_url) as other:
        other.execute(
            "INSERT INTO workers SELECT repeat('x', 500) || n, 0 FROM generate_series(1, 1000) AS n"
        )
        with ThreadPoolExecutor(1) as pool, subprocess.Popen(pg_dump, stdout=subprocess.PIPE) as dump:
            dump.stdout.readline()  # it has its locks, and stops at the full pipe
            (pid,) = other.execute(
                "SELECT pid FROM pg_stat_activity WHERE application_name = 'pg_dump'"
            ).fetchone()
            upgrade = pool.submit(upgrade_store, postgres_url)
            wait_for(lambda: f"lock held by pg_dump (PostgreSQL process {pid}, role" in caplog.text)
            other.execute("BEGIN; LOCK streams, events IN ROW EXCLUSIVE MODE NOWAIT; COMMIT")
            with pytest.raises(StoreLocked, match="the store was not upgraded"):
                upgrade_store(postgres_url, timeout_s=0)
            assert not upgrade.done()
            dump.communicate()
            assert (dump.returncode, upgrade.result()) == (0, ("0010", REVISION))
    assert store_version(postgres_url).revision == REVISION


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has /proc/locks")
def test_an_upgrade_of_a_locked_file_names_the_writer(sqlite_store, sqlite_path):
    downgrade(sqlite_store, "0010")
    with closing(sqlite3.connect(sqlite_path, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        with pytest.raises(StoreLocked, match=rf"locked by .+ \(process {os.getpid()}\)"):
            upgrade_store(f"sqlite:///{sqlite_path}?timeout=0", timeout_s=0)
    assert upgrade_store(str(sqlite_path)) == ("0010", REVISION)


@pytest.mark.parametrize("built", ["as documented", "interrupted", "for other events"])
def test_postgres_keeps_an_existing_index_only_if_it_is_right(postgres_store, postgres_url, built):
    with connect(postgres_url) as admin, connect(postgres_url) as writer:
        ((_, *wanted),) = admin.execute(INDEX)
        downgrade(postgres_store, "0010")
        if built == "interrupted":
            admin.execute("SET lock_timeout = 20")
            writer.execute("BEGIN; LOCK events IN ROW EXCLUSIVE MODE")
            with pytest.raises(psycopg.errors.LockNotAvailable):
                admin.execute(documented_index())
            writer.execute("COMMIT")
        elif built == "for other events":
            admin.execute(documented_index().replace("NodeDeleted", "PodDeleted"))
        else:
            admin.execute(documented_index())
        ((before, *_),) = admin.execute(INDEX)
        upgrade_store(postgres_url)
        ((after, *index),) = admin.execute(INDEX)
    assert index == wanted
    assert (after == before) == (built == "as documented")


@pytest.mark.parametrize("event", ["NodeDeleted", "PodDeleted"])
def test_sqlite_keeps_an_existing_index_only_if_it_is_right(sqlite_store, sqlite_path, event):
    downgrade(sqlite_store, "0010")
    statement = documented_index().replace("CONCURRENTLY ", "").replace("NodeDeleted", event)
    with closing(sqlite3.connect(sqlite_path, isolation_level=None)) as admin:
        admin.execute(statement)
        upgrade_store(str(sqlite_path))
        ((stored,),) = admin.execute("SELECT sql FROM sqlite_master WHERE name = 'ix_events_nodes'")
    assert "NodeDeleted" in stored
    assert (stored == statement) == (event == "NodeDeleted")
