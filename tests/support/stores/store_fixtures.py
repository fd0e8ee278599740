"""Stores to test with: SQLite files, and databases of a real PostgreSQL server.

Where PostgreSQL is not installed, its tests are skipped, which fails CI.
"""

import itertools
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from ganger.store.engine import Store, open_store, upgrade_store
from ganger.store.log import EventLog
from support.stores.empty_store import empty_store
from support.stores.postgres import Postgres
from support.suite.programs import NOT_INSTALLED, POSTGRESQL, find_postgres

BACKENDS = ("sqlite", "postgres")
_TEMPLATE = "ganger_template"
_names = itertools.count(1)


@pytest.fixture(scope="session")
def postgres() -> Iterator[Postgres]:
    """A running server. The tests kill clients, never the machine, so nothing need reach the disk."""
    if find_postgres() is None:
        pytest.skip(NOT_INSTALLED + POSTGRESQL)
    server = Postgres(fsync="off", full_page_writes="off", synchronous_commit="off")
    yield server
    server.close()


@pytest.fixture(scope="session")
def postgres_template(postgres: Postgres) -> str:
    """The name of a database that has ganger's tables, to copy."""
    postgres.execute(f"CREATE DATABASE {_TEMPLATE}")
    upgrade_store(postgres.location(_TEMPLATE))
    return _TEMPLATE


@pytest.fixture
def postgres_url(postgres: Postgres, postgres_template: str) -> Iterator[str]:
    """A store of this test's own on the server, empty."""
    with postgres.database(postgres_template) as location:
        yield location


@pytest.fixture
def bare_postgres_url(postgres: Postgres) -> Iterator[str]:
    """A database of this test's own, without tables."""
    with postgres.database() as location:
        yield location


@pytest.fixture(scope="session")
def sqlite_template(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An empty store, to copy."""
    path = tmp_path_factory.mktemp("sqlite") / "template.db"
    path.write_bytes(empty_store())
    return path


@pytest.fixture
def sqlite_path(tmp_path: Path, sqlite_template: Path) -> Path:
    """An empty store of this test's own."""
    return Path(shutil.copy(sqlite_template, tmp_path / "ganger.db"))


@pytest.fixture(params=BACKENDS)
def location(request: pytest.FixtureRequest) -> str:
    """Where an empty store of this test's own is."""
    return str(request.getfixturevalue("sqlite_path" if request.param == "sqlite" else "postgres_url"))


@pytest.fixture
def store(location: str) -> Iterator[Store]:
    """An empty store of this test's own."""
    yield from _open_then_close(location)


@pytest.fixture
def sqlite_store(sqlite_path: Path) -> Iterator[Store]:
    """An empty SQLite store of this test's own."""
    yield from _open_then_close(str(sqlite_path))


@pytest.fixture
def postgres_store(postgres_url: str) -> Iterator[Store]:
    """An empty PostgreSQL store of this test's own."""
    yield from _open_then_close(postgres_url)


@pytest.fixture(scope="session", params=BACKENDS)
def shared_store(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """One store for all tests that need no more than a stream of their own."""
    if request.param == "sqlite":
        template = request.getfixturevalue("sqlite_template")
        path = shutil.copy(template, tmp_path_factory.mktemp("shared") / "ganger.db")
        yield from _open_then_close(str(path))
        return
    postgres = request.getfixturevalue("postgres")
    with postgres.database(request.getfixturevalue("postgres_template")) as location:
        yield from _open_then_close(location)


@pytest.fixture(scope="session")
def new_log(shared_store: Store) -> Callable[[], EventLog]:
    """Makes empty logs in the shared store: cheap enough for every example of a property."""
    return lambda: EventLog(shared_store, f"stream-{next(_names)}")


@pytest.fixture
def log(new_log: Callable[[], EventLog]) -> EventLog:
    """An empty log in the shared store."""
    return new_log()


def _open_then_close(location: str) -> Iterator[Store]:
    store = open_store(location, create=False, durable=False)
    yield store
    store.close()
