"""Reads and writes the table `requirements`. `releases.py` defines a requirement."""

from collections.abc import Iterable
from typing import Final

from sqlalchemy import Connection, text

from ganger.store.releases import THIS_RELEASE, Release, Requirement
from ganger.store.tables import requirements

_ALL: Final = "SELECT feature, major, minor, patch FROM requirements"

UNMET_REQUIREMENTS: Final = f"{_ALL} WHERE (major, minor, patch) > {tuple(THIS_RELEASE)}"
"""The query for the rows that forbid this program to use the store."""

_ADD: Final = text(
    "INSERT INTO requirements (feature, major, minor, patch) VALUES (:feature, :major, :minor, :patch)"
    " ON CONFLICT DO NOTHING"
)


def read_requirements(connection: Connection) -> list[Requirement]:
    rows = connection.exec_driver_sql(_ALL)
    return [Requirement(Release(*numbers), feature) for feature, *numbers in rows]


def add_requirements(connection: Connection, added: Iterable[Requirement]) -> None:
    """Add the requirements that the store lacks, in the transaction that writes their features."""
    for requirement in added:
        connection.execute(_ADD, dict(zip(requirements.columns.keys(), requirement.row, strict=True)))
