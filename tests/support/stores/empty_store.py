"""An SQLite store that is copied from an empty one, which is quicker than running the migrations again."""

from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from ganger.store.engine import Store, open_store


@cache
def empty_store() -> bytes:
    """The file of a store without a log."""
    with TemporaryDirectory() as folder:
        path = Path(folder, "ganger.db")
        open_store(str(path), create=True).close()
        return path.read_bytes()


def open_new_store(path: Path) -> Store:
    """The store at `path`, an empty one if there was none."""
    if not path.exists():
        path.write_bytes(empty_store())
    return open_store(str(path), create=True, durable=False)
