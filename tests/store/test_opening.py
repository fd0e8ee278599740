"""Opening a store: what is there, whose it is, how old; and one clear line for all that can be wrong."""

import os
import re
import sqlite3
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing, nullcontext
from pathlib import Path
from urllib.parse import quote

import psycopg
import pytest
from sqlalchemy import text

from ganger.domain.errors import GangerError
from ganger.store import errors
from ganger.store.databases.sqlite.write_ahead_log import PAGE_SIZE
from ganger.store.engine import Store, is_current_and_writable, open_store, store_version, upgrade_store
from ganger.store.log import EventLog
from ganger.store.schema_revision import REVISION
from ganger.store.tables import metadata
from ganger.store.verify import verify_log
from support.stores.drafts import draft, drafts
from support.stores.postgres import Postgres


def test_missing_sqlite_file_is_created_only_with_create_true(tmp_path: Path) -> None:
    path = tmp_path / "new.db"
    with pytest.raises(errors.StoreMissing, match=r"store .*new\.db does not exist: .*ganger apply"):
        open_store(str(path), create=False)
    assert not path.exists()
    open_store(str(path), create=True).close()
    open_store(str(path), create=False).close()


@pytest.mark.parametrize("form", ["{path}", "sqlite:///{path}", "sqlite+pysqlite:///{path}"])
def test_path_and_sqlite_urls_open_the_same_file(tmp_path: Path, form: str) -> None:
    path = tmp_path / "a b%20ü.db"
    named = str(path) if form == "{path}" else quote(str(path))
    store = open_store(form.format(path=named), create=True)
    store.close()
    assert path.exists()
    assert store.where == str(path)


@pytest.mark.parametrize(
    ("location", "message"),
    [
        ("mysql://host/db", "'mysql' is not supported"),
        ("sqlite://", "is not supported"),
        (":memory:", "is not supported"),
        ("sqlite:///:memory:", "is not supported"),
        ("://", "neither a path nor a database URL"),
        ("no/such/folder/x.db", r"folder no/such/folder does not exist"),
    ],
)
def test_unsupported_or_invalid_store_location_is_rejected(location: str, message: str) -> None:
    with pytest.raises(errors.StoreError, match=message):
        open_store(location, create=True)


def test_sqlite_store_uses_wal_full_sync_and_the_expected_pragmas(sqlite_path: Path) -> None:
    store = open_store(str(sqlite_path), create=False)
    with store.read_transaction() as connection:
        settings = {
            name: connection.exec_driver_sql(f"PRAGMA {name}").scalar()
            for name in (
                "journal_mode",
                "synchronous",
                "fullfsync",
                "foreign_keys",
                "busy_timeout",
                "page_size",
            )
        }
    store.close()
    assert settings == {
        "journal_mode": "wal",
        "synchronous": 2,  # FULL
        "fullfsync": 1,
        "foreign_keys": 1,
        "busy_timeout": 5000,
        "page_size": PAGE_SIZE,
    }


def text_file(path: Path) -> None:
    path.write_text("kind: Pod\n" * 200)


def other_database(path: Path) -> None:
    with sqlite3.connect(path) as connection:
        connection.execute("CREATE TABLE alembic_version (version_num TEXT)")
    connection.close()


def newer_store(path: Path) -> None:
    open_store(str(path), create=True).close()
    with sqlite3.connect(path) as connection:
        connection.execute("UPDATE ganger_schema SET version_num = '9999'")
    connection.close()


@pytest.mark.parametrize("create", [False, True])
@pytest.mark.parametrize(
    ("make", "error", "message"),
    [
        pytest.param(text_file, errors.NotAStore, "is not an SQLite database", id="not a database"),
        pytest.param(other_database, errors.NotAStore, "a table 'alembic_version'", id="another program's"),
        pytest.param(newer_store, errors.SchemaNewer, "made by a newer ganger", id="newer"),
        pytest.param(Path.mkdir, errors.StoreUnavailable, "cannot be opened", id="folder"),
    ],
)
def test_foreign_or_newer_file_is_rejected_and_left_unmodified(
    tmp_path: Path, make: Callable[[Path], None], error: type[Exception], message: str, create: bool
) -> None:
    path = tmp_path / "x.db"
    make(path)
    before = path.read_bytes() if path.is_file() else None
    with pytest.raises(error, match=message) as caught:
        open_store(str(path), create=create)
    assert "\n" not in str(caught.value)
    assert str(path) in str(caught.value)
    assert (path.read_bytes() if path.is_file() else None) == before


def test_an_empty_file_becomes_a_store(tmp_path: Path) -> None:
    path = tmp_path / "empty.db"
    path.touch()
    with pytest.raises(errors.StoreMissing, match="has no store"):
        open_store(str(path), create=False)
    open_store(str(path), create=True).close()


def test_a_store_without_tables_is_upgraded(sqlite_path: Path) -> None:
    with sqlite3.connect(sqlite_path) as connection:
        for table in metadata.tables:
            connection.execute(f"DROP TABLE {table}")
        connection.execute("DELETE FROM ganger_schema")
    connection.close()
    store = open_store(str(sqlite_path), create=True)
    EventLog(store, "default").append([draft()], at=1)
    store.close()


def test_database_server_schema_is_upgraded_only_by_explicit_upgrade(bare_postgres_url: str) -> None:
    with pytest.raises(errors.SchemaOutdated, match="run `ganger db upgrade`"):
        open_store(bare_postgres_url, create=True)
    assert store_version(bare_postgres_url).revision is None
    assert upgrade_store(bare_postgres_url) == (None, REVISION)
    assert upgrade_store(bare_postgres_url) == (REVISION, REVISION)
    assert store_version(bare_postgres_url).revision == REVISION
    open_store(bare_postgres_url, create=False).close()


_PRINT_IMPORTS_OF_UPGRADE = """
import sys
from ganger.store import engine, schema_revision

def upgrade(connection, where, upgrade=schema_revision.upgrade):
    before = set(sys.modules)
    upgrade(connection, where)
    print(*set(sys.modules) - before)

schema_revision.upgrade = upgrade
engine.upgrade_store(sys.argv[1])
"""


@pytest.mark.slow
def test_no_large_library_is_imported_in_the_transaction_of_an_upgrade(bare_postgres_url: str) -> None:
    """On a throttled processor, that takes longer than PostgreSQL lets a transaction be idle."""
    command = [sys.executable, "-c", _PRINT_IMPORTS_OF_UPGRADE, bare_postgres_url]
    imported = subprocess.run(command, capture_output=True, check=True, text=True).stdout.split()
    assert store_version(bare_postgres_url).revision == REVISION
    assert [name for name in imported if name.startswith(("alembic", "mako", "numpy"))] == []


def test_store_version_raises_for_missing_file_and_is_current_after_upgrade(tmp_path: Path) -> None:
    path = str(tmp_path / "x.db")
    with pytest.raises(errors.StoreMissing):
        store_version(path)
    assert upgrade_store(path) == (None, REVISION)
    assert store_version(path).revision == REVISION


def test_upgrade_tolerates_unrelated_tables_but_rejects_name_clashes(bare_postgres_url: str) -> None:
    with psycopg.connect(bare_postgres_url.replace("+psycopg", ""), autocommit=True) as connection:
        connection.execute("CREATE TABLE customers (id int)")
        upgrade_store(bare_postgres_url)
        connection.execute("DROP TABLE ganger_schema")
    with pytest.raises(errors.NotAStore, match="a table 'beginnings'"):
        upgrade_store(bare_postgres_url)


def test_database_with_newer_schema_is_rejected_by_open_and_upgrade(postgres_url: str) -> None:
    with psycopg.connect(postgres_url.replace("+psycopg", ""), autocommit=True) as connection:
        connection.execute("UPDATE ganger_schema SET version_num = '9999'")
    for attempt in (lambda: open_store(postgres_url, create=True), lambda: upgrade_store(postgres_url)):
        with pytest.raises(errors.SchemaNewer, match="schema 9999"):
            attempt()


def test_unreachable_database_raises_one_line_error_without_password() -> None:
    with pytest.raises(errors.StoreUnavailable, match="cannot be reached") as caught:
        open_store("postgresql://me:secret@127.0.0.1:1/db?connect_timeout=2", create=True)
    assert "secret" not in str(caught.value)
    assert "\n" not in str(caught.value)


def test_nonexistent_database_raises_store_unavailable(postgres_url: str) -> None:
    with pytest.raises(errors.StoreUnavailable, match="does not exist"):
        open_store(postgres_url.replace("/ganger_", "/nothing_"), create=True)


def test_database_with_sql_ascii_encoding_is_rejected(postgres: Postgres) -> None:
    postgres.execute("CREATE DATABASE bytes TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C'")
    location = postgres.location("bytes")
    for attempt in (lambda: open_store(location, create=True), lambda: upgrade_store(location)):
        with pytest.raises(
            errors.StoreError, match=r"'bytes' has the encoding SQL_ASCII.*createdb"
        ) as caught:
            attempt()
        assert "\n" not in str(caught.value)
    assert upgrade_store(f"{location}&client_encoding=UTF8") == (None, REVISION)  # as in earlier releases
    postgres.execute("DROP DATABASE bytes")


def test_sql_ascii_client_encoding_is_rejected(postgres_url: str) -> None:
    with pytest.raises(errors.StoreError, match="client_encoding is SQL_ASCII: set it to UTF8"):
        open_store(f"{postgres_url}&client_encoding=SQL_ASCII", create=False)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lists its mounts in a file")
@pytest.mark.parametrize(
    ("kind", "is_refused"), [("nfs4", True), ("fuse.sshfs", True), ("ext4", False), ("fuse", False)]
)
def test_a_network_file_system_is_written_only_on_request(
    sqlite_path: Path, kind: str, is_refused: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The mounts are those of this machine, with other types. Only the store's mount has the type `kind`."""
    device, mounts = sqlite_path.stat().st_dev, sqlite_path.with_name("mountinfo")
    own = f" {os.major(device)}:{os.minor(device)} "
    lines = Path("/proc/self/mountinfo").read_text().splitlines(keepends=True)
    if not any(own in line for line in lines):
        pytest.skip("this file system gives its files devices of their own")
    mounts.write_text(
        "".join(re.sub(r" - \S+", f" - {kind if own in line else 'cifs'}", line) for line in lines)
    )
    monkeypatch.setattr("ganger.store.disks._MOUNTS", mounts)
    new = sqlite_path.with_name("new.db")
    for path in (sqlite_path, new):
        with (
            pytest.raises(errors.StoreReadOnly, match="network file system") if is_refused else nullcontext()
        ):
            open_store(path, create=True).close()
    assert new.exists() == is_current_and_writable(str(sqlite_path)) == (not is_refused)
    open_store(sqlite_path, create=False, read_only=True).close()
    with closing(open_store(f"sqlite:///{new}?one_host=true", create=True)) as store:
        assert EventLog(store, "default").append([draft()], at=1).last == 1


def test_only_the_owner_can_read_a_new_store_and_an_old_one_keeps_its_mode(tmp_path: Path) -> None:
    for mode in (0o600, 0o640):
        with closing(open_store(tmp_path / "g.db", create=True)) as store:
            EventLog(store, "default").append([draft()], at=1)
            modes = {each.name: each.stat().st_mode & 0o777 for each in tmp_path.iterdir()}
        assert modes == dict.fromkeys(("g.db", "g.db-wal", "g.db-shm"), mode)
        (tmp_path / "g.db").chmod(0o640)


def test_locked_sqlite_file_raises_store_locked_on_append_but_is_readable(sqlite_path: Path) -> None:
    store = open_store(f"sqlite:///{sqlite_path}?timeout=0.01", create=False)
    log = EventLog(store, "default")
    other = sqlite3.connect(sqlite_path, isolation_level=None)
    other.execute("BEGIN IMMEDIATE")
    with pytest.raises(errors.StoreLocked, match="locked by another process"):
        log.append([draft()], at=1)
    assert log.head().position == 0  # readers do not wait
    other.execute("ROLLBACK")
    assert log.append([draft()], at=1).last == 1
    other.close()
    store.close()


def test_full_disk_raises_store_full_and_appends_nothing(sqlite_store: Store) -> None:
    log = EventLog(sqlite_store, "default")
    log.append([draft()], at=1)
    with sqlite_store.read_transaction() as connection:
        pages = connection.exec_driver_sql("PRAGMA page_count").scalar()
    limit_pages(sqlite_store, pages)
    with pytest.raises(errors.StoreFull, match="free some space"):
        log.append(drafts(1000), at=2, idempotency_key="k")
    limit_pages(sqlite_store, 1 << 30)
    assert log.head().position == 1
    assert log.append(drafts(1000), at=2, idempotency_key="k").first == 2
    verify_log(log, deep=True)


def test_a_read_only_file_can_be_read(sqlite_path: Path) -> None:
    writer = open_store(str(sqlite_path), create=False)
    EventLog(writer, "default").append([draft()], at=1)
    store = open_store(f"sqlite:///file:{sqlite_path}?mode=ro&uri=true", create=True)
    log = EventLog(store, "default")
    assert verify_log(log).position == 1
    with pytest.raises(errors.StoreReadOnly, match="is read-only"):
        log.append([draft()], at=1)
    store.close()
    writer.close()


def test_immutable_sqlite_file_is_read_without_creating_side_files(sqlite_path: Path) -> None:
    writer = open_store(str(sqlite_path), create=False)
    EventLog(writer, "default").append([draft()], at=1)
    writer.close()
    store = open_store(f"sqlite:///file:{sqlite_path}?immutable=1&uri=true", create=False)
    try:
        assert verify_log(EventLog(store, "default")).position == 1
        assert [each.name for each in sqlite_path.parent.iterdir()] == [sqlite_path.name]
    finally:
        store.close()


def test_unopenable_file_error_suggests_copying_to_another_folder(tmp_path: Path) -> None:
    with pytest.raises(errors.StoreUnavailable, match="copy both files to another folder"):
        open_store(str(tmp_path), create=False)


@pytest.mark.skipif(os.name != "posix" or os.geteuid() == 0, reason="root may write anywhere")
def test_writing_to_a_store_in_a_read_only_folder_raises_ganger_error(sqlite_path: Path) -> None:
    def open_and_append() -> None:
        store = open_store(str(sqlite_path), create=True)
        EventLog(store, "default").append([draft()], at=1)

    sqlite_path.parent.chmod(0o555)
    try:
        with pytest.raises(GangerError):
            open_and_append()
    finally:
        sqlite_path.parent.chmod(0o755)


def test_append_to_a_read_only_database_raises_store_read_only(postgres_url: str) -> None:
    store = open_store(f"{postgres_url}&options=-c%20default_transaction_read_only%3Don", create=False)
    log = EventLog(store, "default")
    assert log.head().position == 0
    with pytest.raises(errors.StoreReadOnly):
        log.append([draft()], at=1)
    store.close()


def limit_pages(store: Store, pages: int) -> None:
    """Let no connection of the pool make the file larger than so many pages."""
    store.engine.dispose()
    with store.engine.connect() as connection:
        connection.execute(text(f"PRAGMA max_page_count = {pages}"))
