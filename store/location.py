"""The location of a store: the path of an SQLite file, an SQLAlchemy URL, or what libpq accepts."""

import os
import re
from pathlib import Path
from typing import Final

from sqlalchemy import URL, make_url
from sqlalchemy.exc import ArgumentError

from ganger.store.errors import StoreError
from ganger.text.url_masking import mask_secrets
lazy from ganger.store.databases.connection_string import parse_postgres_location

ONE_HOST: Final = "one_host"
"""The parameter of an SQLite URL by which a user says that only one machine uses the file."""

_SQLITE_MAGIC: Final = b"SQLite format 3\0"

_POSTGRES_LOCATION: Final = re.compile(
    r"postgres(ql)?(\+\w+)?://"
    r"|(?is:\s*(\w+\s*=(.*[\s;])?)?(host|hostaddr|port|dbname|user|password|service|sslmode)\s*=)"
)
"""A URL of PostgreSQL, or the `key=value` form of libpq."""

_MISTYPED_SERVER: Final = re.compile(
    r"(?is)://|^\W*postgres(ql)?(\+\w+)?:|^(?![a-z]:\\)[^/]*:.*@|(password|pwd)\s*="
)
"""A mistyped location of a server. As the name of a file it could show a password."""


def is_store_location(location: str) -> bool:
    """Whether `location` is a file of SQLite, or looks like the address of a database."""
    path = Path(location)
    if os.path.lexists(path):
        return is_sqlite_file(path)
    return bool(_POSTGRES_LOCATION.match(location) or _MISTYPED_SERVER.search(location))


def is_sqlite_file(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as content:
        return content.read(len(_SQLITE_MAGIC)) == _SQLITE_MAGIC


def parse_location(location: str) -> URL:
    """Parse a store's path or connection string to a URL. Raises StoreError, with passwords masked."""
    if not location:
        raise StoreError("the store location is empty: give a path or a database URL")
    if _POSTGRES_LOCATION.match(location):
        return parse_postgres_location(location)
    try:
        is_path = not _MISTYPED_SERVER.search(location)
        url = URL.create("sqlite", database=location) if is_path else make_url(location)
    except ArgumentError, ValueError:
        raise StoreError(f"{mask_secrets(location)!r} is neither a path nor a database URL") from None
    if url.get_backend_name() != "sqlite":
        raise StoreError(f"{url.drivername!r} is not supported: give a path, sqlite:///… or postgresql://…")
    if url.username or url.password or url.host or url.port:
        raise StoreError(
            f"{mask_secrets(location)!r} names a user or a host: write sqlite:///PATH for a file"
        )
    if url.database in (None, "", ":memory:"):
        raise StoreError("a store in memory is not supported: give the path of a file")
    return url.set(drivername="sqlite+pysqlite")


def sqlite_path(url: URL) -> Path | None:
    """The file of an SQLite URL, None for a URL that SQLite itself parses (`file:…?uri=true`)."""
    database = url.database or ""
    return None if database.startswith("file:") else Path(database)
