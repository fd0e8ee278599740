"""The location of a PostgreSQL store, as libpq or SQLAlchemy reads it.

Parsers, libpq and the server quote what they cannot use, and in a mistyped location that can be a part of the
password. So the errors of the parsers are dropped, and what they misread is refused before it is sent.
"""

import re
from contextlib import suppress
from typing import Final

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from sqlalchemy import URL, make_url
from sqlalchemy.dialects.postgresql.psycopg import PGDialect_psycopg
from sqlalchemy.exc import ArgumentError

from ganger.store.errors import StoreError
from ganger.text.url_masking import mask_secrets

_SCHEME: Final = re.compile(r"^postgres(ql)?(\+\w+)?://")
_SQLALCHEMY_URL: Final = re.compile(r"^\w+\+|[?&]host=.*&host=|[?&]options=-c\+")
"""URLs that are meant for SQLAlchemy: with a driver, with `host` repeated, or with `+` for a space."""

_AT_IN_PASSWORD: Final = re.compile(r"(?s)[\w+]+://[^:/]*:[^@]*@((?![?&]\w+=).)*@")
_HOST: Final = re.compile(r"/.*|@?[\w.-]*|[\da-fA-F.]*(:[\da-fA-F.]*){2,}(%\w+)?")
_PORTS: Final = re.compile(r"[\d, ]*")
_PASSWORD: Final = re.compile(r"(?i)(password|pwd)\s*=")


def parse_postgres_location(location: str) -> URL:
    """Parse a PostgreSQL URL, or the `key=value` form of libpq. Raises StoreError."""
    is_url = _SCHEME.match(location)
    readers = [_parse_with_libpq, _libpq_parameters_from_url] if is_url else [_parse_with_libpq]
    if _SQLALCHEMY_URL.search(location):
        readers.reverse()
    for read in () if _AT_IN_PASSWORD.match(location) else readers:
        with suppress(psycopg.ProgrammingError, ArgumentError, ValueError):
            return _build_url(read(location))
    rule = (
        "write postgresql://USER:PASSWORD@HOST:PORT/DATABASE?KEY=VALUE, and %40 for an @ in the password"
        if is_url
        else "write KEY=VALUE with spaces between them, and a value with spaces in single quotes"
    )
    raise StoreError(
        f"{mask_secrets(location)!r} is not a valid PostgreSQL connection string: {rule}; a KEY is a "
        "parameter of libpq"
    )


def _parse_with_libpq(location: str) -> dict[str, str]:
    found = _parse_conninfo(_SCHEME.sub("postgresql://", location))
    if re.match(r"[\w+]+://[^@/]*:[^@/]*/[^?]*@", location):
        raise ValueError("libpq takes a password with a slash for a port and a database")
    return found


def _libpq_parameters_from_url(location: str) -> dict[str, str]:
    _, arguments = PGDialect_psycopg().create_connect_args(make_url(location))  # type: ignore[no-untyped-call]
    return _parse_conninfo(make_conninfo(**arguments))


def _parse_conninfo(conninfo: str) -> dict[str, str]:
    return {key: str(value) for key, value in conninfo_to_dict(conninfo).items()}


def _build_url(parameters: dict[str, str]) -> URL:
    """Build a SQLAlchemy URL from libpq parameters. Raises ValueError if a value looks misparsed."""
    password = parameters.pop("password", None)
    hosts, ports = parameters.get("host", "").split(","), parameters.get("port", "")
    if (
        not all(map(_HOST.fullmatch, hosts))
        or not _PORTS.fullmatch(ports)
        or ports.count(",") not in (0, len(hosts) - 1)
        or any(_PASSWORD.search(value) for key, value in parameters.items() if key != "sslpassword")
    ):
        raise ValueError("a parameter was misread")
    if ports and "," not in ports:  # SQLAlchemy needs a port for each host
        parameters["port"] = ",".join([ports] * len(hosts))
    user, database = parameters.pop("user", None), parameters.pop("dbname", None)
    return URL.create("postgresql+psycopg", user, password, database=database, query=parameters)
