"""Subscribers are told of every stream that grows, whichever process appends, also after lost connections."""

import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing

import psycopg
import pytest
from sqlalchemy import make_url

from ganger.store.databases import postgres
from ganger.store.engine import Store, open_store
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader
from support.commands.forking import Forked
from support.stores.drafts import draft
from support.stores.postgres import Postgres
from support.stores.waiting import Subscriber, wait_for

NewLog = Callable[[], LogReader]


@pytest.fixture
def heard(log: LogReader) -> Iterator[Subscriber]:
    """What is heard of the stream of `log`."""
    with Subscriber(log.store, log.stream) as heard:
        yield heard


@pytest.fixture
def elsewhere(log: LogReader) -> Iterator[LogReader]:
    """The same log through another store object, which shares nothing with the first."""
    store = open_store(log.store.url.render_as_string(hide_password=False), create=False, durable=False)
    yield EventLog(store, log.stream)
    store.close()


@pytest.mark.parametrize("writer", ["log", "elsewhere"])
def test_subscriber_is_notified_of_each_append(
    heard: Subscriber, writer: str, request: pytest.FixtureRequest
) -> None:
    log: LogReader = request.getfixturevalue(writer)
    for position in range(1, 6):
        log.append([draft()], at=1)
        assert heard.wait(position)
    assert heard.positions == [1, 2, 3, 4, 5]


def test_new_subscriber_learns_position_of_earlier_appends(store: Store) -> None:
    log = EventLog(store, "default")
    log.append([draft(), draft()], at=1)
    with Subscriber(store, "default") as first:
        assert first.wait(2)
        assert first.positions == [2]
        with Subscriber(store, "default") as second:
            assert second.wait(2, 0)


def test_subscriber_is_notified_of_append_by_another_process(heard: Subscriber, log: LogReader) -> None:
    code = (
        "import sys; from ganger.store.engine import open_store;"
        "from ganger.store.log import EventLog;"
        "from ganger.domain.events.envelope import Draft;"
        "log = EventLog(open_store(sys.argv[1], create=False), sys.argv[2]);"
        "log.append([Draft(type='T', version=1, subjects=(), payload=b'{}', actor='t')], at=1)"
    )
    location = log.store.url.render_as_string(hide_password=False)
    with Forked(["-c", code, location, log.stream]) as process:
        assert heard.wait(1)
    assert process.returncode == 0


def test_any_number_of_streams_takes_one_thread_and_one_connection(store: Store) -> None:
    before = threading.active_count()
    streams = [f"stream-{number}" for number in range(20)]
    heard = [Subscriber(store, stream) for stream in streams]
    for each in heard:
        each.__enter__()
    assert threading.active_count() == before + 1
    for stream in streams:
        EventLog(store, stream).append([draft()], at=1)
    assert all(each.wait(1) for each in heard)
    assert all(each.positions == [1] for each in heard)
    store.close()
    assert threading.active_count() == before


def test_unsubscribed_listener_gets_no_more_notifications(store: Store) -> None:
    log = EventLog(store, "default")
    with Subscriber(store, "default") as first, Subscriber(store, "default") as second:
        log.append([draft()], at=1)
        assert first.wait(1)
        assert second.wait(1)
        first.__exit__(None, None, None)
        log.append([draft()], at=1)
        assert second.wait(2)
        assert (first.positions, second.positions) == ([1], [1, 2])


def test_a_subscriber_that_fails_does_not_silence_the_others(
    store: Store, caplog: pytest.LogCaptureFixture
) -> None:
    def fail(stream: str, position: int) -> None:
        raise RuntimeError("a defect")

    store.change_feed.subscribe(fail)
    with Subscriber(store, "default") as heard:
        for position in (1, 2):
            EventLog(store, "default").append([draft()], at=1)
            assert heard.wait(position)
    assert "internal error after cluster 'default' reached position 1" in caplog.text


def test_closing_the_store_stops_notifications_and_the_feed_thread(store: Store) -> None:
    before = threading.active_count()
    with Subscriber(store, "default") as heard:
        store.close()
        EventLog(store, "default").append([draft()], at=1)
        assert not heard.wait(1, 0)
    store.change_feed.subscribe(lambda stream, position: None)  # too late, and without effect
    assert threading.active_count() == before


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("lost", "deaf"),
    [
        pytest.param("starts_with(query, 'LISTEN')", False, id="the listening connection"),
        pytest.param("true", True, id="every connection"),
    ],
)
def test_feed_reconnects_after_lost_connection_and_misses_no_append(
    postgres: Postgres, postgres_url: str, lost: str, deaf: bool
) -> None:
    """The server ends connections and takes no new ones for a while; another process goes on appending."""
    database = make_url(postgres_url).database
    listening, writing = (
        open_store(f"{postgres_url}&application_name={name}", create=False)
        for name in ("listening", "writing")
    )
    log = EventLog(writing, "default")
    with Subscriber(listening, "default") as heard, psycopg.connect(postgres.uri, autocommit=True) as admin:
        for position in (1, 2):  # as often as it takes until the writer has all connections that it needs
            log.append([draft()], at=1)
            assert heard.wait(position)
        admin.execute(f"ALTER DATABASE {database} ALLOW_CONNECTIONS false")
        ended = admin.execute(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity"
            f" WHERE datname = %s AND application_name = 'listening' AND {lost}",
            [database],
        )
        assert (True,) in ended.fetchall()
        log.append([draft()], at=1)
        if deaf:
            wait_for(lambda: "not currently accepting connections" in str(listening.change_feed.failure))
        else:
            assert heard.wait(3)
        admin.execute(f"ALTER DATABASE {database} ALLOW_CONNECTIONS true")
        assert heard.wait(3)
        wait_for(lambda: listening.change_feed.failure is None)
        log.append([draft()], at=1)
        assert heard.wait(4)
        assert heard.positions == [1, 2, 3, 4]
    listening.close()
    writing.close()


@pytest.mark.slow
def test_idle_change_feed_uses_little_cpu(heard: Subscriber) -> None:
    """No busy loop: most of the time is spent asleep."""
    before = time.process_time()
    assert not heard.wait(1, 0.5)
    assert time.process_time() - before < 0.25


def test_notify_arriving_during_stalled_session_check_is_delivered_at_once(
    postgres_store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    notify = (
        f"SELECT pg_notify('{postgres.CHANNEL}', '{postgres.format_notify_payload('late', 7)}'), "
        "(%s::int, %s::text[]), false"
    )
    monkeypatch.setattr(postgres, "_END_STALLED", notify)
    with closing(postgres_store.backend.listen_for_appends()) as listener, socket.socket() as never_woken:
        assert listener.wait(never_woken) == [("late", 7)]
