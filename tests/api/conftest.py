from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser

from ganger.store.engine import Store
from support.pages.browser import NoBrowser, browser
from support.running.api_world import Api


@pytest.fixture
def api(sqlite_store: Store) -> Iterator[Api]:
    """The application over SQLite."""
    yield from _open(sqlite_store)


@pytest.fixture
def api_on_both(store: Store) -> Iterator[Api]:
    """The application over each of the two stores."""
    yield from _open(store)


def _open(store: Store) -> Iterator[Api]:
    api = Api(store)
    with api.client:
        yield api
    api.clusters.close()


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    """One browser for all tests of a module."""
    try:
        with browser() as opened:
            yield opened
    except NoBrowser as reason:
        pytest.skip(str(reason))
