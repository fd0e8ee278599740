"""Databases to measure with."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from support.stores.postgres import Postgres


@contextmanager
def postgres() -> Iterator[str]:
    """The URL of a PostgreSQL server with default settings: every commit is on disk."""
    with closing(Postgres(in_memory=False)) as server:
        yield server.uri


def postgres_cpu_s(url: str) -> float:
    """Return the CPU time of all processes of a server from `postgres`, including those that have ended."""
    folder = Path(url.partition("host=")[2])
    postmaster = (folder / "postmaster.pid").read_text().split()[0]
    ticks = 0
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(FileNotFoundError, ProcessLookupError):  # the process has ended
            fields = path.read_text().rpartition(")")[2].split()
            if postmaster in (path.parent.name, fields[1]):
                ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")
