"""The location of a store: an SQLAlchemy URL, or the path of an SQLite file."""

from pathlib import Path

from sqlalchemy import URL, make_url
from sqlalchemy.exc import ArgumentError

from ganger.store.errors import StoreError

_DRIVERS = {"sqlite": "sqlite+pysqlite", "postgresql": "postgresql+psycopg", "postgres": "postgresql+psycopg"}


def parse_location(location: str) -> URL:
    """The URL for `location`. Raises StoreError for an unsupported database."""
    if not location:
        raise StoreError("the store location is empty: give a path or a database URL")
    try:
        url = make_url(location) if "://" in location else URL.create("sqlite", database=location)
    except (ArgumentError, ValueError) as error:
        raise StoreError(f"{location!r} is neither a path nor a database URL") from error
    driver = _DRIVERS.get(url.drivername.partition("+")[0])
    if driver is None:
        raise StoreError(
            f"{url.drivername!r} is not supported: give a path, sqlite:///… or postgresql+psycopg://…"
        )
    if driver.startswith("sqlite") and url.database in (None, "", ":memory:"):
        raise StoreError("a store in memory is not supported: give the path of a file")
    return url.set(drivername=driver)


def sqlite_path(url: URL) -> Path | None:
    """The file of an SQLite URL, None for a URL that SQLite itself parses (`file:…?uri=true`)."""
    database = url.database or ""
    return None if database.startswith("file:") else Path(database)


def shown(url: URL) -> str:
    """`url` in messages: a path for SQLite, for a server the URL without its password."""
    if url.get_backend_name() == "sqlite":
        return url.database or ""
    return url.render_as_string(hide_password=True)
