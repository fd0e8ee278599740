"""A store is named as libpq names a database, and its password is never shown."""

import socket
from contextlib import closing

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from sqlalchemy import create_engine

from ganger.store.engine import open_store
from ganger.store.location import parse_location
from ganger.store.log import EventLog
from ganger.store.verify import verify_log
from support.stores.drafts import draft, drafts
from support.stores.postgres import pgbouncer

SECRET = "hunter2"

OF_LIBPQ = [
    "postgresql://g:{P}@127.0.0.1:{port}/a",
    "postgres://g:{P}%40+%2F{P}@127.0.0.1:{port}/a",
    "postgresql://g:{P}?#{P}@127.0.0.1:{port}/a",
    "postgresql://g@127.0.0.1:{port}/a?password={P}+{P}",
    "postgresql://127.0.0.1:{port}/a?password={P}@{P}&user=g@corp",
    "postgresql://g@127.0.0.1:{port}/a?pass%77ord={P}&sslpassword={P}",
    "postgresql://g:{P}@127.0.0.1:{port},[::1]:{port}/a?target_session_attrs=read-write",
    "postgresql://g:{P}@%2Fno%2Fsuch%2Ffolder/a",
    "host=127.0.0.1 port={port} dbname=a password={P}",
    " password = '{P} \\' ://{P}' host=127.0.0.1 port={port}",
    "application_name=x host=127.0.0.1,::1 port={port},{port} sslpassword={P}",
]
OTHERS = [
    "postgresql+psycopg://g:{P}@127.0.0.1:{port},127.0.0.1:{port}/a",
    "postgresql+psycopg2://g:{P}@127.0.0.1:{port}/a",
    "postgresql://g@corp:{P}@127.0.0.1:{port}/a",
    "postgresql://g:1/{P}%{P}@127.0.0.1:{port}/a",
    "postgresql://g:1/{P}@127.0.0.1:{port}/a",
    "postgresql://g:{P}@/a?host=127.0.0.1:{port}&host=127.0.0.1:{port}",
    "postgresql://g:{P}@127.0.0.1:{port}/a?options=-c+lock_timeout%3D1s",
    "host=127.0.0.1,127.0.0.1 port={port} password={P}",
]
REFUSED = [
    "postgresql://g:{P}@{P}@127.0.0.1/a",
    "postgresql://g:{P}@{P}/{P}@127.0.0.1/a",
    "postgresql://g:{P}@{P}?{P}={P}@127.0.0.1/a",
    "postgresql://g:{P}/a",
    "postgresql://g:{P}@127.0.0.1:port/a",
    "postgresql://g:{P}@[::1/a",
    "postgresql://127.0.0.1/a&password={P}",
    "postgresql://127.0.0.1/a?pasword={P}",
    "postgresql://127.0.0.1/a?password={P}&{P}=1",
    "postgresql://127.0.0.1/a?sslmode=require?password={P}",
    "postgresql:/g:{P}@127.0.0.1/a",
    "postgresql:g:{P}",
    " postgresql://g:{P}@127.0.0.1/a",
    "'postgresql://g:{P}@127.0.0.1/a'",
    "jdbc:postgresql://127.0.0.1/a?password={P}",
    "mysql://g:{P}@127.0.0.1/a",
    "sqlite://g:{P}@/a.db",
    "g:{P}@127.0.0.1",
    "127.0.0.1?password={P}",
    "host=127.0.0.1 password={P} {P}",
    "host=127.0.0.1 password='{P}",
    "host=127.0.0.1 pasword={P}",
    "host= password={P}",
    "host=127.0.0.1,password={P}",
    "Server=127.0.0.1;Password={P}",
]


@pytest.fixture
def closed_port():
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


@pytest.mark.parametrize("form", OF_LIBPQ)
def test_store_location_parses_to_the_same_parameters_as_in_libpq(form):
    location = form.format(P=SECRET, port=1)
    url = parse_location(location)
    _, arguments = create_engine(url).dialect.create_connect_args(url)
    arguments.pop("context", None)
    assert {key: str(value) for key, value in arguments.items()} == conninfo_to_dict(location)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("form", OF_LIBPQ + OTHERS + REFUSED)
def test_a_password_is_in_no_output_and_no_file_name(form, closed_port, ganger, folder, caplog):
    for words in (["db", "upgrade"], ["db", "current"], ["get", "pods"], ["db", "backup", "b"]):
        error = ganger.error("--store", form.format(P=SECRET, port=closed_port), *words)
        assert SECRET not in error + caplog.text
        assert ("cannot be reached" in error) == (form not in REFUSED)
    assert list(folder.iterdir()) == []


@pytest.mark.parametrize("name", ["year=2026.db", "me@work.db", "12:30.db", "postgres.db"])
def test_file_names_resembling_connection_strings_are_treated_as_files(name, ganger, folder):
    ganger.out("--store", name, "db", "upgrade")
    assert [each.name for each in folder.iterdir()] == [name]


def test_error_from_a_reachable_database_omits_the_password(postgres_url, ganger):
    location = make_conninfo(postgres_url.replace("+psycopg", ""), password=SECRET)
    error = ganger.error("--store", location, "get", "pods")
    assert "cluster 'default' does not exist in " in error
    assert SECRET not in error


@pytest.fixture
def pooled(postgres_url):
    """The store behind PgBouncer, where all clients share one session."""
    with pgbouncer(postgres_url, sessions=1) as location:
        yield location


def test_store_leaves_no_session_state_behind_in_pgbouncer(pooled):
    settings = (
        "SELECT current_setting('lock_timeout'), current_setting('idle_in_transaction_session_timeout')"
    )
    for _ in range(2):
        with closing(open_store(pooled, create=False)) as store:
            log = EventLog(store, "default")
            for _ in range(10):
                log.append([draft()], at=1)
            log.append(drafts(300), at=1)
            head = verify_log(log, deep=True)
            with store.write_transaction() as connection:
                assert connection.exec_driver_sql(settings).one() == ("12s", "10s")
    assert head.position == 620
    with psycopg.connect(pooled) as other:
        assert other.execute(settings).fetchone() == ("0", "0")
        assert other.execute("SELECT name FROM pg_prepared_statements").fetchall() == []
        assert (
            other.execute(
                "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
            ).fetchall()
            == []
        )
