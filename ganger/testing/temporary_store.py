"""Temporary stores for the clusters of tests, of which one process opens many."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from ganger.store.engine import Store, open_store


@contextmanager
def temporary_store() -> Iterator[Store]:
    """Yield an empty SQLite store, and remove it afterwards."""
    with TemporaryDirectory(prefix="ganger-test-") as folder:
        path = Path(folder, "test.db")
        path.write_bytes(_empty_store_bytes())
        with closing(open_store(path, create=True, durable=False)) as store:
            yield store


@cache
def _empty_store_bytes() -> bytes:
    """Return the file of an empty store. Creating its tables takes longer than most questions."""
    with TemporaryDirectory(prefix="ganger-test-") as folder:
        path = Path(folder, "empty.db")
        open_store(path, create=True, durable=False).close()
        return path.read_bytes()
