"""`ganger serve` under the mixed load, with and without followers of the periods of all jobs."""

import statistics
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from socket import SHUT_RDWR
from threading import Event
from typing import Final

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.mixed_load import NODES, WAITING_GANGS
from benchmarks.processes import FORKED
from support.commands.serving import Server
from support.soak.harness import Harness
from support.soak.mixed import Measured, serving_full_cluster
from support.stores.postgres import Postgres
from support.stores.waiting import wait_for

FOLLOWERS: Final = sized(50, tiny=2)
WRITES: Final = sized(5_000, tiny=20)
"""The load must last much longer than the seconds after which an item is final."""

_ROUTE: Final = "/ganger/v1/periods"


def measure() -> list[Row]:
    """The rows of this module. Each side has a new store, since the load makes its log grow."""
    with tempfile.TemporaryDirectory() as folder:
        harness = Harness(Path(folder), Postgres, forked=FORKED)
        alone, followed = (_measure_load(harness, followers) for followers in (0, FOLLOWERS))
    if harness.figures.broken:
        raise AssertionError("\n".join(harness.figures.broken))
    what, reference = f"{FOLLOWERS} followers of the periods", "without followers"
    binding = statistics.median(followed.binding_s) / statistics.median(alone.binding_s)
    cpu = (followed.cpu_s / followed.writes) / (alone.cpu_s / alone.writes)
    return [
        Row("P252", f"{what}: from a gang's last Pod to its binding, median", reference, binding, THE_COST),
        Row("P253", f"{what}: the server's cpu for a write", reference, cpu, THE_COST),
    ]


def _measure_load(harness: Harness, followers: int) -> Measured:
    store = harness.new_file_store()
    with (
        serving_full_cluster(harness, store, 1, nodes=NODES, waiting=WAITING_GANGS) as load,
        _following(load.servers[0], followers),
    ):
        return load.measure(WRITES, with_readers=True)


@contextmanager
def _following(server: Server, followers: int) -> Iterator[None]:
    """Follow the jobs that begin from now on. Each follower must get items, and keep its connection."""
    # The first page examines each waiting gang, which takes longer than a test may wait.
    first_page = server.client.get(f"{_ROUTE}?since=0s&limit=10000", timeout=None).raise_for_status()
    address, cursor = server.client.base_url, first_page.json()["cursor"]
    connections = [HTTPConnection(address.host, address.port) for _ in range(followers)]
    for connection in connections:
        connection.request("GET", _ROUTE, headers={"Accept": "text/event-stream", "Last-Event-ID": cursor})
    sockets = [connection.sock for connection in connections]
    has_item = [Event() for _ in connections]
    with ThreadPoolExecutor(followers + 1) as threads:
        readers = list(map(partial(threads.submit, _read_stream), connections, has_item, strict=False))
        try:
            yield
            wait_for(lambda: all(each.is_set() for each in has_item))  # they fall behind a busy server
            if any(reader.done() for reader in readers):
                raise AssertionError("a stream has ended early")
        finally:
            for each in sockets:
                each.shutdown(SHUT_RDWR)
    for reader in readers:
        reader.result()


def _read_stream(connection: HTTPConnection, has_item: Event) -> None:
    with closing(connection):
        for line in connection.getresponse():
            if line.startswith(b"data: "):
                has_item.set()
