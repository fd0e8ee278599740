"""What a GET costs while a write waits for a store that another process has locked."""

import json
import sqlite3
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.workbench import serving

REQUESTS: Final = sized(100, tiny=2)
RUNS: Final = sized(9, tiny=1)

_NODES: Final = "/api/v1/nodes"
_PATHS: Final = {"P310": ("a GET of an object", f"{_NODES}/first"), "P311": ("a list", _NODES)}
_HEAD_START_S: Final = 0.1


def measure() -> list[Row]:
    """Alternate between a free and a locked store. The server schedules, and its write waits throughout."""
    with (
        TemporaryDirectory() as folder,
        serving(f"sqlite:///{folder}/g.db?timeout=600") as (_, port),
        closing(sqlite3.connect(f"{folder}/g.db", isolation_level=None, timeout=60)) as other,
        ThreadPoolExecutor(1) as writer,
    ):
        _create_node(port, "first")
        rows = []
        for name, (what, path) in _PATHS.items():
            ratios = []
            for run in range(RUNS):
                free_s = _seconds_of_gets(port, path)
                other.execute("BEGIN IMMEDIATE")
                write = writer.submit(_create_node, port, f"{name.lower()}-{run}")
                time.sleep(_HEAD_START_S)
                ratios.append(_seconds_of_gets(port, path) / free_s)
                assert not write.done()
                other.execute("ROLLBACK")
                write.result()
            what += ", while a write waits for a locked store"
            rows.append(Row(name, what, "on a free store", statistics.median(ratios), THE_COST))
    return rows


def _create_node(port: int, name: str) -> None:
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}
    with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as client:
        client.request("POST", _NODES, json.dumps(node), {"Content-Type": "application/json"})
        assert client.getresponse().status == 201


def _seconds_of_gets(port: int, path: str) -> float:
    with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as client:
        start = time.perf_counter()
        for _ in range(REQUESTS):
            client.request("GET", path)
            with client.getresponse() as answer:
                assert (answer.status, bool(answer.read())) == (200, True)
        return time.perf_counter() - start
