"""Whether a store can be used is known without asking it."""

from queue import SimpleQueue

import psycopg
import pytest

from ganger.store.engine import Store
from ganger.store.errors import StoreReadOnly, StoreUnavailable
from ganger.store.health import HealthChecker, check_writable
from ganger.store.log_reader import LogReader
from support.stores.waiting import wait_for


def test_check_writable_passes_without_appending_an_event(store: Store) -> None:
    check_writable(store)
    assert LogReader(store, "default").head().position == 0


def test_check_writable_raises_for_a_read_only_database(postgres_store: Store) -> None:
    url = postgres_store.url
    with psycopg.connect(url.set(drivername="postgresql").render_as_string(False), autocommit=True) as other:
        other.execute(f'ALTER DATABASE "{url.database}" SET default_transaction_read_only = on')
    postgres_store.backend.close()  # the connections before that may still write
    with pytest.raises(StoreReadOnly):
        check_writable(postgres_store)


def test_health_reports_unavailable_without_blocking_while_check_hangs() -> None:
    now, answers = 0.0, SimpleQueue[Exception]()

    def check() -> None:
        raise answers.get()

    health = HealthChecker(check, steady=lambda: now)
    assert health.current_error is None
    now = 16.0
    assert isinstance(health.current_error, StoreUnavailable)
    answers.put(StoreReadOnly("the store is read-only"))
    wait_for(lambda: isinstance(health.current_error, StoreReadOnly))
    health.close()
