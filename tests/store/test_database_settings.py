"""The store works alike, whatever the settings of the server, the database or the role are."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, nullcontext

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from ganger.store.engine import open_store, upgrade_store
from ganger.store.errors import StoreError, StoreLocked
from ganger.store.log import EventLog
from ganger.store.snapshots import Snapshots
from ganger.store.verify import verify_log
from support.stores.drafts import draft
from support.stores.postgres import Postgres, pgbouncer

POOLING = pytest.mark.parametrize("is_pooled", [False, True], ids=["direct", "behind a pooler"])


def connect(url, **options):
    return psycopg.connect(url.replace("+psycopg", ""), **options)


def alter_database(postgres, url, **settings):
    database = conninfo_to_dict(url.replace("+psycopg", ""))["dbname"]
    for name, value in settings.items():
        postgres.execute(f"ALTER DATABASE {database} SET {name} = '{value}'")


@contextmanager
def opened(url, is_pooled=False):
    with (
        pgbouncer(url, sessions=3) if is_pooled else nullcontext(url) as location,
        closing(open_store(location, create=False)) as store,
    ):
        yield store


def setting_of_writes(store, name):
    with store.write_transaction() as connection:
        return connection.exec_driver_sql(f"SHOW {name}").scalar()


def until_sessions_wait(postgres, count=1):
    deadline = time.monotonic() + 30
    while postgres.execute("SELECT count(*) FROM pg_locks WHERE NOT granted") != [(count,)]:
        assert time.monotonic() < deadline


@POOLING
@pytest.mark.parametrize("isolation", ["repeatable read", "serializable"])
@pytest.mark.parametrize("events", [1, 300], ids=["one statement", "a transaction"])
def test_a_write_that_waited_for_another_succeeds(postgres, postgres_url, is_pooled, isolation, events):
    alter_database(postgres, postgres_url, default_transaction_isolation=isolation)
    with opened(postgres_url, is_pooled) as store, ThreadPoolExecutor(1) as thread:
        log = EventLog(store, "default")
        log.append([draft()], at=1)
        log.head()  # a read changes the isolation of its connection
        with connect(postgres_url) as other:
            other.execute("UPDATE streams SET position = position")
            write = thread.submit(log.append, [draft()] * events, at=2)
            until_sessions_wait(postgres)
        assert write.result().last == 1 + events


@POOLING
@pytest.mark.parametrize(
    ("given", "used"), [("off", "local"), ("on", "on"), ("remote_apply", "remote_apply")]
)
def test_a_commit_waits_at_least_for_the_disk(postgres, postgres_url, is_pooled, given, used):
    alter_database(postgres, postgres_url, synchronous_commit=given)
    with opened(postgres_url, is_pooled) as store:
        assert setting_of_writes(store, "synchronous_commit") == used


def test_only_the_url_can_turn_synchronous_commit_off(postgres_url):
    with opened(f"{postgres_url}&options=-c+synchronous_commit=off") as store:
        assert setting_of_writes(store, "synchronous_commit") == "off"


@pytest.mark.slow
def test_the_time_outs_of_the_whole_server_are_ignored():
    names = ("statement_timeout", "transaction_timeout", "idle_session_timeout")
    with closing(Postgres(fsync="off", **dict.fromkeys(names, "'1min'"))) as server:
        upgrade_store(server.uri)
        with opened(server.uri) as store:
            assert [setting_of_writes(store, name) for name in names] == ["0"] * 3


def test_a_wait_for_the_log_leaves_the_statement_timeout_of_the_database(postgres, postgres_url):
    alter_database(postgres, postgres_url, statement_timeout="7min")
    with opened(postgres_url) as store, store.write_transaction() as connection:
        store.backend.lock_stream(connection, "new")
        assert connection.exec_driver_sql("SHOW statement_timeout").scalar() == "7min"


def test_a_wait_for_the_log_shortens_the_wait_for_the_next_lock(postgres, postgres_url):
    alter_database(postgres, postgres_url, lock_timeout="1min")

    def milliseconds_left():
        with store.write_transaction() as connection:
            store.backend.lock_stream(connection, "default")
            return connection.exec_driver_sql(
                "SELECT setting::int FROM pg_settings WHERE name = 'lock_timeout'"
            ).scalar()

    with opened(postgres_url) as store, ThreadPoolExecutor(1) as thread:
        EventLog(store, "default").append([draft()], at=1)
        with connect(postgres_url) as holder:
            holder.execute("SELECT FROM streams FOR UPDATE")
            left = thread.submit(milliseconds_left)
            until_sessions_wait(postgres)
            time.sleep(0.2)
        assert 0 < left.result() <= 59_800


@pytest.mark.slow
def test_the_wait_does_not_begin_again_when_a_writer_ahead_gives_up(postgres, postgres_url):
    """PostgreSQL counts `lock_timeout` for the row, and then anew for the transaction that has it."""
    alter_database(postgres, postgres_url, lock_timeout="1s")
    lock = "SELECT FROM streams FOR UPDATE"
    with (
        opened(postgres_url) as store,
        ThreadPoolExecutor(2) as threads,
        connect(postgres_url) as ahead,
        connect(postgres_url) as holder,
    ):
        EventLog(store, "default").append([draft()], at=1)
        holder.execute(lock)
        threads.submit(ahead.execute, lock)
        until_sessions_wait(postgres)
        time.sleep(0.3)
        with pytest.raises(StoreLocked, match=r"is locked.*due to statement timeout"):
            EventLog(store, "default").append([draft()], at=2)


@POOLING
def test_settings_for_text_times_and_plans_change_nothing(postgres, bare_postgres_url, is_pooled):
    alter_database(
        postgres,
        bare_postgres_url,
        client_encoding="LATIN1",
        timezone="Pacific/Chatham",
        datestyle="German, DMY",
        intervalstyle="sql_standard",
        bytea_output="escape",
        standard_conforming_strings="off",
        quote_all_identifiers="on",
        extra_float_digits="-15",
        transform_null_equals="on",
        array_nulls="off",
        default_transaction_deferrable="on",
        default_transaction_isolation="serializable",
    )
    upgrade_store(bare_postgres_url)
    subject = "Node/研究\\_%"
    with opened(bare_postgres_url, is_pooled) as store:
        log = EventLog(store, "研究")
        for count in (1, 2, 300):
            head = log.append([draft(subjects=[subject])] * count, at=1)
        snapshots = Snapshots(store, log.stream, format=1)
        snapshots.save(head.last, head.head_hash, bytes(range(256)))
        assert snapshots.load().snapshot.body == bytes(range(256))
        assert len(list(log.history(subject))) == 303
        assert log.subjects_with_prefix("Node/研") == [subject]
        assert list(log.search_object_keys("Node", "\\_%", page=5)) == ["研究\\_%"]
        assert abs(store.clock_skew.measure_skew(lambda: time.time_ns() // 1000)) < 60_000_000
        verify_log(log)


def test_a_database_in_another_encoding_works_until_it_lacks_a_character(postgres):
    postgres.execute("CREATE DATABASE latin TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'")
    upgrade_store(postgres.location("latin"))
    with opened(postgres.location("latin")) as store:
        log = EventLog(store, "default")
        log.append([draft(subjects=["Node/é", "Node0"])], at=1)
        with pytest.raises(StoreError, match="lacks a character: create another database with `createdb"):
            log.append([draft(subjects=["Node/研究"])], at=1)
        assert log.subjects_with_prefix("Node/") == ["Node/é"]
    postgres.execute("DROP DATABASE latin")
