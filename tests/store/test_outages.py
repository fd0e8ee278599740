"""Paused processes, lost connections, servers in trouble: what others notice, and what they are told."""

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext
from itertools import count

import psycopg
import pytest
from psycopg.conninfo import make_conninfo
from psycopg.errors import LockNotAvailable
from sqlalchemy import Connection, make_url

from ganger.store import errors
from ganger.store.append import EventBatch
from ganger.store.databases.postgres import POOL_SIZE
from ganger.store.engine import Store, open_store
from ganger.store.log import EventLog
from ganger.store.log_reader import PAGE
from ganger.store.verify import verify_log
from ganger.worker.batch import Batch
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, node
from support.stores.cuttable_proxy import CuttableProxy
from support.stores.drafts import draft, drafts
from support.stores.postgres import Postgres, pgbouncer
from support.stores.waiting import Subscriber

MANY = 300
"""Events that are copied, not sent with the statement."""


@pytest.fixture
def open_with(postgres_url: str) -> Iterator[Callable[..., Store]]:
    """Opens the store again with `settings` of the server, or another `host`, in its URL."""
    with ExitStack() as opened:

        def another(host: str | None = None, **settings: str) -> Store:
            query = {"options": " ".join(f"-c {name}={value}" for name, value in settings.items())}
            if host is not None:
                query["host"] = host
            url = make_url(postgres_url).update_query_dict(query)
            store = open_store(url.render_as_string(hide_password=False), create=False)
            opened.callback(store.close)
            return store

        yield another


@pytest.fixture
def admin(postgres_url: str) -> Iterator[psycopg.Connection]:
    """A connection beside the store's."""
    with psycopg.connect(postgres_url.replace("+psycopg", ""), autocommit=True) as connection:
        yield connection


def end_connections(admin: psycopg.Connection) -> None:
    """End all connections but that of `admin`."""
    others = "datname = current_database() AND pid <> pg_backend_pid()"
    admin.execute(f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE {others}")


def open_cluster(store: Store) -> Cluster:
    return Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))


# Paused processes


def test_writer_stalled_in_transaction_is_overtaken_and_then_retries(
    open_with: Callable[..., Store],
) -> None:
    """It stands still while it holds the stream, as a stopped process does."""
    pausing = open_cluster(open_with(idle_in_transaction_session_timeout="500"))
    other = open_cluster(open_with())
    other.apply([node("first")])
    seen = []

    def pause(batch: Batch) -> None:
        seen.append(pausing.position)
        if len(seen) == 1:
            other.apply([node("other")])
            assert other.position == 2
        batch.apply(node("paused"), namespace=None)

    assert [event.position for event in pausing.append_changes(pause, actor="test", epoch=None)] == [3]
    assert seen == [1, 2]
    assert verify_log(other.log, deep=True).position == 3


@pytest.fixture
def quick_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ganger.store.databases.postgres.POLL_INTERVAL_S", 0.02)
    monkeypatch.setattr("ganger.store.databases.postgres.STALLED_S", 0.1)


@contextmanager
def paused_copy(connection: psycopg.Connection, into: str = "events (stream_id, position)") -> Iterator[None]:
    """Lock the table `streams`, and wait in a COPY. Raises an error at the end if the session was ended."""
    connection.execute("LOCK streams IN EXCLUSIVE MODE")
    with connection.cursor().copy(f"COPY {into} FROM STDIN"):
        yield


def pass_paused_writer(paused: Store, serving: Store) -> int:
    """Append to `serving` while `paused` has the lock. Return the pid of the session that was ended."""
    with (  # noqa: PT012
        Subscriber(serving, "default"),
        pytest.raises(errors.ConnectionLost),
        paused.write_transaction() as connection,
    ):
        (pid,) = connection.exec_driver_sql("SELECT pg_backend_pid()").one()
        paused.backend.lock_stream(connection, "default")
        with _driver(connection).cursor().copy("COPY snapshots FROM STDIN"):
            EventLog(serving, "default").append([draft()], at=1)
    assert EventLog(serving, "default").head().position == 1
    return pid


@pytest.mark.usefixtures("quick_checks")
@pytest.mark.parametrize("name", ["ganger", "mine"])
@pytest.mark.parametrize(
    "is_pooled", [False, pytest.param(True, marks=pytest.mark.slow)], ids=["direct", "behind a pooler"]
)
def test_a_writer_that_is_paused_while_it_copies_is_passed_by(
    postgres_url: str, name: str, is_pooled: bool, caplog: pytest.LogCaptureFixture
) -> None:
    """The time-outs of the server do not end this."""
    direct = nullcontext(postgres_url.replace("+psycopg", ""))
    with (
        pgbouncer(postgres_url, sessions=5) if is_pooled else direct as location,
        closing(open_store(make_conninfo(location, application_name=name), create=False)) as paused,
        closing(open_store(location, create=False)) as serving,
    ):
        pid = pass_paused_writer(paused, serving)
    assert any(line.startswith(f"ended the PostgreSQL session {pid} ") for line in caplog.messages)


@pytest.mark.slow(one_in=6)
@pytest.mark.usefixtures("quick_checks")
@pytest.mark.parametrize(
    ("name", "place"),
    [
        ("loader", "this store"),
        ("loader", "another schema"),
        ("loader", "another database"),
        ("ganger", "this store"),
        ("ganger", "another schema"),
        ("ganger", "another database"),
    ],
)
def test_a_slow_copy_of_another_program_or_store_finishes(
    postgres_store: Store,
    postgres_url: str,
    postgres: Postgres,
    postgres_template: str,
    name: str,
    place: str,
) -> None:
    """It has the same role, and blocks a session for many checks. A copied database has the same oids."""
    with ExitStack() as opened:
        if place == "another database":
            postgres_url = opened.enter_context(postgres.database(postgres_template))
        copying, waiting = (
            opened.enter_context(psycopg.connect(postgres_url.replace("+psycopg", ""), application_name=name))
            for _ in range(2)
        )
        if place == "another schema":
            copying.execute("CREATE SCHEMA other; CREATE TABLE other.streams (LIKE streams)")
            copying.execute("CREATE TABLE other.events (LIKE events); COMMIT")
            for connection in (copying, waiting):
                connection.execute("SET search_path = other")
        with Subscriber(postgres_store, "default"), paused_copy(copying), pytest.raises(LockNotAvailable):
            waiting.execute("SET lock_timeout = 400; DELETE FROM streams")
        copying.commit()


@pytest.mark.slow
@pytest.mark.usefixtures("quick_checks")
def test_a_program_that_inherits_the_name_from_a_pooler_is_not_ended(
    postgres_store: Store, postgres_url: str, admin: psycopg.Connection
) -> None:
    with pgbouncer(postgres_url, sessions=1) as location, closing(psycopg.connect(location)) as other:
        open_store(location, create=False).close()
        with (
            Subscriber(postgres_store, "default"),
            paused_copy(other, "streams"),
            pytest.raises(LockNotAvailable),
        ):
            admin.execute("SET lock_timeout = 400; DELETE FROM streams")
        other.commit()


def _driver(connection: Connection) -> psycopg.Connection:
    driver = connection.connection.driver_connection
    assert isinstance(driver, psycopg.Connection)
    return driver


def test_a_slow_reader_keeps_no_transaction_open(postgres_store: Store, admin: psycopg.Connection) -> None:
    """So that no time-out ends an export to a slow pipe."""
    log = EventLog(postgres_store, "default")
    log.append(drafts(2 * PAGE + 1), at=1)
    open_now = "datname = current_database() AND state LIKE 'idle in transaction%'"
    for event in log.read():
        if event.position % PAGE < 2:
            found = admin.execute(f"SELECT count(*) FROM pg_stat_activity WHERE {open_now}").fetchone()
            assert found == (0,)


# Lost connections


def cut_an_append_everywhere(host: str, open_with: Callable[..., Store], events: int) -> set[str]:
    """Cut one append after each number of pieces, check what is stored, and return the outcomes."""
    outcomes = set()
    with CuttableProxy(host) as way:
        log = EventLog(open_with(host=way.folder), "default")
        for pieces in count():
            for _ in range(2):  # so that there are connections, and none is cut while it is made
                before = log.append(drafts(events), at=1).last
            way.cut_after(pieces)
            try:
                appended = log.append(drafts(events), at=1)
                outcomes.add("committed" if way.cuts > pieces else "not cut")
            except errors.RolledBack:
                appended = log.append(drafts(events), at=1)
                outcomes.add("rolled back")
            assert (appended.first, appended.last) == (before + 1, before + events)
            if way.cuts <= pieces:
                break  # the whole conversation is shorter
        log.store.close()
    assert verify_log(EventLog(open_with(), "default"), deep=True).position == appended.last
    return outcomes


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("events", [1, MANY])
def test_append_knows_whether_it_is_stored_wherever_the_connection_is_cut(
    postgres_url: str, open_with: Callable[..., Store], events: int
) -> None:
    """Before it is sent, in the middle, and after it was committed but before that was heard."""
    host = make_url(postgres_url).query["host"]
    assert isinstance(host, str)
    wanted, outcomes = {"rolled back", "committed", "not cut"}, set()
    for _ in range(5):  # on a busy machine, the number of pieces varies, so a round can miss the last one
        outcomes |= cut_an_append_everywhere(host, open_with, events)
        if outcomes == wanted:
            break
    assert outcomes == wanted


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("events", [1, MANY])
def test_commit_is_stored_exactly_once_wherever_the_connection_is_cut(
    postgres_url: str, open_with: Callable[..., Store], events: int
) -> None:
    """The caller notices nothing, and the State has each event once."""
    host = make_url(postgres_url).query["host"]
    assert isinstance(host, str)
    names = map("n{}".format, count())
    with CuttableProxy(host) as way:
        cluster = open_cluster(open_with(host=way.folder))
        for pieces in count():
            for _ in range(2):  # so that there are connections, and none is cut while it is made
                cluster.apply([node(next(names))])
            before, batch = cluster.position, cluster.new_batch()
            for _ in range(events):
                batch.apply(node(next(names)), namespace=None)
            way.cut_after(pieces)
            appended = cluster.append(batch.payloads, actor="test")
            assert [event.position for event in appended] == list(range(before + 1, before + events + 1))
            if way.cuts <= pieces:
                break  # the whole conversation is shorter
            assert cluster.position == cluster.log.head().position == before + events
        assert way.cuts >= 2
        cluster.log.store.close()
    assert verify_log(EventLog(open_with(), "default"), deep=True).position == before + events


@pytest.mark.parametrize("pieces", [0, 1])
def test_append_with_unknown_outcome_raises_connection_lost(
    postgres_url: str, open_with: Callable[..., Store], pieces: int
) -> None:
    """The request to commit or its answer is lost, and then the server is away."""
    host = make_url(postgres_url).query["host"]
    assert isinstance(host, str)
    with CuttableProxy(host) as way:
        log = EventLog(open_with(host=way.folder), "default")
        for _ in range(2):
            log.append([draft()], at=1)
        with (
            pytest.raises(errors.ConnectionLost, match="check whether the change was made"),
            log.transaction(alongside=lambda _: way.cut_after(pieces, for_good=True)) as pending,
        ):
            pending.append(EventBatch(drafts=[draft()], at=1))
        with pytest.raises(errors.StoreUnavailable, match="cannot be reached") as caught:
            log.append([draft()], at=1)
        assert not isinstance(caught.value, errors.ConnectionLost)  # nothing was sent
        log.store.close()
    assert EventLog(open_with(), "default").head().position == 2 + pieces


@pytest.mark.slow
def test_next_call_reconnects_after_connections_were_terminated(
    postgres_store: Store, admin: psycopg.Connection
) -> None:
    log = EventLog(postgres_store, "default")
    for position in range(1, 6):
        assert log.append([draft()], at=1).last == position
        if position % 2:
            assert log.head().position == position
        end_connections(admin)
    assert log.head().position == 5


# Troubles and what is said of them


def test_store_is_unavailable_only_while_database_refuses_connections(
    postgres_store: Store, postgres: Postgres, admin: psycopg.Connection
) -> None:
    log = EventLog(postgres_store, "default")
    log.append([draft()], at=1)
    with psycopg.connect(postgres.uri, autocommit=True) as outside:
        outside.execute(f"ALTER DATABASE {admin.info.dbname} ALLOW_CONNECTIONS false")
        end_connections(admin)
        for ask in (log.head, lambda: log.append([draft()], at=1)):
            with pytest.raises(errors.StoreUnavailable, match="not currently accepting connections"):
                ask()
        outside.execute(f"ALTER DATABASE {admin.info.dbname} ALLOW_CONNECTIONS true")
    assert log.append([draft()], at=1).last == 2


def test_append_to_a_locked_stream_raises_store_locked_until_unlocked(
    open_with: Callable[..., Store],
) -> None:
    log = EventLog(open_with(lock_timeout="50"), "default")
    other = open_with()
    with other.write_transaction() as connection:
        other.backend.lock_stream(connection, "default")
        with pytest.raises(errors.StoreLocked, match="locked by another process: try again"):
            log.append([draft()], at=1)
    assert log.append([draft()], at=1).last == 1


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("state", "kind", "advice"),
    [
        pytest.param("08006", errors.StoreUnavailable, "try again", id="connection failure"),
        pytest.param("25006", errors.StoreReadOnly, "if it is a standby", id="read-only transaction"),
        pytest.param("25P03", errors.StoreUnavailable, "was idle for too long", id="idle in transaction"),
        pytest.param("25P04", errors.StoreLocked, "try again", id="transaction timeout"),
        pytest.param("40001", errors.StoreLocked, "try again", id="serialization failure"),
        pytest.param("40P01", errors.StoreLocked, "deadlock", id="deadlock"),
        pytest.param("53100", errors.StoreFull, "free some space", id="disk full"),
        pytest.param("53200", errors.StoreUnavailable, "free some", id="out of memory"),
        pytest.param("53300", errors.StoreUnavailable, "free some", id="too many connections"),
        pytest.param("55000", errors.StoreUnavailable, "try again", id="not in the right state"),
        pytest.param("55P03", errors.StoreLocked, "try again", id="lock not available"),
        pytest.param("57014", errors.StoreLocked, "try again", id="query cancelled"),
        pytest.param("57P01", errors.StoreUnavailable, "try again", id="admin shutdown"),
        pytest.param("57P02", errors.StoreUnavailable, "try again", id="crash shutdown"),
        pytest.param("57P03", errors.StoreUnavailable, "try again", id="cannot connect now"),
        pytest.param("57P05", errors.StoreUnavailable, "try again", id="idle session"),
        pytest.param("58030", errors.StoreUnavailable, "log of the database server", id="disk error"),
        pytest.param("XX001", errors.StoreDamaged, "restore it", id="data corrupted"),
    ],
)
def test_each_sqlstate_maps_to_a_store_error_with_advice(
    postgres_store: Store, state: str, kind: type[errors.StoreError], advice: str
) -> None:
    with pytest.raises(kind, match=advice) as caught, postgres_store.write_transaction() as connection:
        connection.exec_driver_sql(f"DO $$ BEGIN RAISE 'its own words' USING ERRCODE = '{state}'; END $$")
    assert "its own words" in str(caught.value)
    assert "\n" not in str(caught.value)


def test_driver_error_during_copy_is_wrapped_in_store_error(postgres_store: Store) -> None:
    """There the driver is used directly."""
    with (
        pytest.raises(errors.StoreError, match="reported an error"),
        postgres_store.write_transaction() as connection,
        _driver(connection).cursor().copy("COPY snapshots FROM STDIN") as copy,
    ):
        copy.write("nonsense")


# How many connections


@pytest.mark.slow
def test_connection_count_stays_within_pool_size_with_many_streams(
    postgres_store: Store, admin: psycopg.Connection
) -> None:
    """However many streams are in use at a time."""
    logs = [EventLog(postgres_store, f"stream-{number}") for number in range(40)]

    def use(log: EventLog) -> None:
        for _ in range(5):
            log.append([draft()], at=1)
            assert len(list(log.read())) == log.head().position

    with Subscriber(postgres_store, "stream-0") as heard:
        threads = [threading.Thread(target=use, args=[log]) for log in logs]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert heard.wait(5)
        others = "datname = current_database() AND pid <> pg_backend_pid()"
        found = admin.execute(f"SELECT count(*) FROM pg_stat_activity WHERE {others}").fetchone()
    assert found is not None
    assert found[0] <= POOL_SIZE + 1
    assert [log.head().position for log in logs] == [5] * 40


def test_exhausted_connection_pool_times_out_with_store_unavailable(
    open_with: Callable[..., Store], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.store.databases.postgres.POOL_TIMEOUT_S", 0.01)
    store = open_with()
    with ExitStack() as held:
        for _ in range(POOL_SIZE):
            held.enter_context(store.read_transaction())
        with pytest.raises(errors.StoreUnavailable, match=r"every connection .* is in use: try again"):
            EventLog(store, "default").head()
    assert EventLog(store, "default").head().position == 0


# Settings


def _setting(store: Store, name: str) -> str:
    with store.read_transaction() as connection:
        return str(connection.exec_driver_sql(f"SHOW {name}").scalar())


def test_time_outs_are_set_unless_the_url_or_the_database_has_its_own(
    open_with: Callable[..., Store], admin: psycopg.Connection
) -> None:
    assert _setting(open_with(), "lock_timeout") == "12s"
    assert _setting(open_with(), "idle_in_transaction_session_timeout") == "10s"
    assert _setting(open_with(lock_timeout="3s"), "lock_timeout") == "3s"
    assert _setting(open_with(lock_timeout="0"), "lock_timeout") == "0"
    admin.execute(f"ALTER DATABASE {admin.info.dbname} SET lock_timeout = '7s'")
    assert _setting(open_with(), "lock_timeout") == "7s"
