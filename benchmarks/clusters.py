"""The cost of 1,000 settled clusters for a running `ganger serve`, compared to a server without them.

Needs /proc, so it runs on Linux only.
"""

import json
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from typing import Final

import psycopg

from benchmarks.databases import postgres
from benchmarks.harness import Row, sized
from benchmarks.workbench import cpu_s, serving
from ganger.store.engine import upgrade_store
from ganger.worker.pool import LINGER_S, SEARCH_INTERVAL_S

CLUSTERS: Final = sized(1_000, tiny=2)
WATCHED_S: Final = sized(20.0, tiny=0.1)
"""Seconds for which a server without work is measured."""


@dataclass(frozen=True)
class Cost:
    """The use of a process: percent of a core, KiB, threads, files, and connections to PostgreSQL."""

    cpu: float
    memory: int
    threads: int
    files: int
    connections: int


def measure() -> list[Row]:
    """The rows of this module."""
    with tempfile.TemporaryDirectory() as folder, postgres() as url:
        location = url.replace("postgresql://", "postgresql+psycopg://")
        upgrade_store(location)
        return [
            *_rows("SQLite", str(Path(folder) / "clusters.db"), lambda: 0),
            *_rows("PostgreSQL", location, lambda: _connections(url)),
        ]


def _rows(database: str, location: str, connections: Callable[[], int]) -> Iterator[Row]:
    with _server(location) as (process, port, start_s):
        before = _at_rest(process, connections)
        for number in range(CLUSTERS):
            _create_node(port, f"cluster-{number}")
        time.sleep(sized(LINGER_S + 2 * SEARCH_INTERVAL_S, tiny=0))
        after = _at_rest(process, connections)
    with _server(location) as (_, _, again_s):
        pass
    for what, more, unit in (
        ("cpu of a core", after.cpu - before.cpu, " %"),
        ("memory of each", (after.memory - before.memory) / CLUSTERS, " KiB"),
        ("threads", after.threads - before.threads, ""),
        ("files", after.files - before.files, ""),
        ("connections", after.connections - before.connections, ""),
        ("start of a server", again_s - start_s, " s"),
    ):
        what = f"{CLUSTERS:,} idle clusters on {database}, added: {what}"
        yield Row("P27", what, "the server without them", more, unit)


@contextmanager
def _server(location: str) -> Iterator[tuple[int, int, float]]:
    """A running `ganger serve`: its process and port, and the seconds until it was ready."""
    began = time.perf_counter()
    with serving(location) as (process, port):
        _answer(port, "GET", "/readyz")
        yield process, port, time.perf_counter() - began


def _create_node(port: int, cluster: str) -> None:
    node = {"metadata": {"name": "n"}, "status": {"allocatable": {"cpu": "4", "pods": "10"}}}
    _answer(port, "POST", f"/clusters/{cluster}/api/v1/nodes", json.dumps(node))


def _answer(port: int, method: str, path: str, body: str | None = None) -> None:
    connection = HTTPConnection("127.0.0.1", port)
    connection.request(method, path, body, {"Content-Type": "application/json"})
    answer = connection.getresponse()
    assert answer.status < 300, answer.read()
    connection.close()


def _at_rest(process: int, connections: Callable[[], int]) -> Cost:
    used = cpu_s(process)
    time.sleep(WATCHED_S)
    cpu = 100 * (cpu_s(process) - used) / WATCHED_S
    status = dict(line.split(":", 1) for line in Path(f"/proc/{process}/status").read_text().splitlines())
    return Cost(
        cpu=cpu,
        memory=int(status["VmRSS"].split()[0]),
        threads=int(status["Threads"]),
        files=sum(1 for _ in Path(f"/proc/{process}/fd").iterdir()),
        connections=connections(),
    )


def _connections(url: str) -> int:
    query = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'ganger'"
    with psycopg.connect(url) as connection:
        row = connection.execute(query).fetchone()
    return 0 if row is None else int(row[0])
