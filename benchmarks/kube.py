"""The same work that was measured with the real kube-scheduler 1.37.2.

5,000 empty nodes in 10 zones and 200 racks. Every node is evaluated, and decisions are durable. The figures
are times on machines like the one that kube-scheduler ran on: 2 cores.
"""

import asyncio
import gc
import json
import statistics
import tempfile
import time
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Final

from benchmarks.harness import Row, sized
from benchmarks.workbench import gang, scratch_store, serving
from ganger.domain.cycle import decide
from ganger.store.engine import Store, open_store
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import Manifest, node
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker

NODES: Final = sized(5_000, tiny=20)
ZONES: Final = 10
RACK: Final = 25
GANGS: Final = sized(300, tiny=3)
SMALL: Final = 3
LARGE: Final = sized(1_000, tiny=10)
RUNS: Final = sized(5, tiny=1)
CLIENTS: Final = 16
"""Over how many connections objects are created at the same time, as by kubectl and controllers."""


_streams = count()


def nodes(size: int = NODES) -> list[Manifest]:
    """The empty cluster: half of the nodes have 4 cpu, half have 8."""
    return [
        node(
            f"node-{number:05}",
            cpu=str(4 + number % 2 * 4),
            labels={
                "topology.kubernetes.io/zone": f"zone-{number % ZONES}",
                "topology.kubernetes.io/rack": f"rack-{number // RACK:03}",
            },
        )
        for number in range(size)
    ]


def measure() -> list[Row]:
    """The rows of this module."""
    with scratch_store() as store:
        rows = [*_small_gangs(store), _large_gang(store)]
    return [*rows, _over_http()]


def _small_gangs(store: Store) -> list[Row]:
    """Gangs of three, all created first, then scheduled."""
    attempts, alone = [], []
    for _ in range(RUNS):
        cluster = _cluster(store, GANGS, SMALL)
        alone.append(_seconds_to_decide(cluster))
        attempts.append(seconds_to_bind_all(cluster) / GANGS)
    attempt, decided = 1_000 * statistics.median(attempts), 1_000 * statistics.median(alone)
    what = f"{GANGS} gangs of {SMALL} that wait on {NODES:,} empty nodes"
    return [
        Row("P20", f"{what}: mean attempt", "46 ms (38 ms decide)", attempt, " ms"),
        Row("P20", "decide alone", "38 ms", decided, " ms"),
        Row("P20", "gangs a second", "22", 1_000 / attempt, " /s"),
    ]


def _large_gang(store: Store) -> Row:
    """One gang of a thousand."""
    attempts = [1_000 * seconds_to_bind_all(_cluster(store, 1, LARGE)) for _ in range(RUNS)]
    attempt = statistics.median(attempts)
    what = f"one gang of {LARGE:,} on {NODES:,} empty nodes: attempt"
    return Row("P21", what, "3.8 s", attempt, " ms")


def _cluster(store: Store, gangs: int, size: int) -> Cluster:
    """A new cluster with so many waiting gangs of `size`."""
    cluster = Cluster.open(store, f"kube-{next(_streams)}", clock=SystemClock())
    cluster.apply(nodes())
    Worker(cluster).step()  # as the worker of a server does after nodes were added
    cluster.apply([each for number in range(gangs) for each in gang(f"gang-{number:03}", size)])
    return cluster


def _seconds_to_decide(cluster: Cluster) -> float:
    """The time of the decision for the first gang in the queue, the median of many."""
    taken = []
    for _ in range(101):
        start = time.perf_counter()
        decide(cluster.state, cluster.clock.now())
        taken.append(time.perf_counter() - start)
    return statistics.median(taken)


def seconds_to_bind_all(cluster: Cluster) -> float:
    """How long a worker takes until nothing waits in `cluster`."""
    worker = Worker(cluster)
    gc.collect()
    start = time.perf_counter()
    while cluster.state.queue.entities:
        worker.step()
    return time.perf_counter() - start


def _over_http() -> Row:
    """Created over HTTP and bound, by a normal server."""
    seconds = statistics.median(_seconds_over_http() for _ in range(RUNS))
    what = f"{GANGS} gangs of {SMALL} created over HTTP and bound, from the first request to the last binding"
    return Row("P24", what, "6.6 s", seconds, " s")


def _seconds_over_http() -> float:
    with tempfile.TemporaryDirectory() as folder:
        path = str(Path(folder) / "log.db")
        store = open_store(path, create=True)
        Cluster.open(store, "default", clock=SystemClock()).apply(nodes())
        with serving(path) as (_, port):
            start = time.perf_counter()
            asyncio.run(_create_all(port))
            while sum(1 for _ in LogReader(store, "default").events_of_type("GroupAttempted")) < GANGS:
                time.sleep(0.01)
            seconds = time.perf_counter() - start
        cluster = Cluster.open(store, "default", clock=SystemClock())
        assert all(pod.node is not None for pod in cluster.state.pods.values())
        store.close()
        return seconds


async def _create_all(port: int) -> None:
    todo = iter([gang(f"gang-{number:03}", SMALL) for number in range(GANGS)])
    await asyncio.gather(*(_create(port, todo) for _ in range(CLIENTS)))


async def _create(port: int, todo: Iterator[list[Manifest]]) -> None:
    """Create gangs one after the other, object by object, over one connection."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    for manifests in todo:
        for manifest in manifests:
            group, version, plural = (
                ("api", "v1", "pods")
                if manifest["kind"] == "Pod"
                else ("apis/scheduling.k8s.io", "v1beta1", "podgroups")
            )
            body = json.dumps(manifest).encode()
            writer.write(
                f"POST /{group}/{version}/namespaces/default/{plural} HTTP/1.1\r\nHost: localhost\r\n"
                f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n".encode()
                + body
            )
            head = await reader.readuntil(b"\r\n\r\n")
            assert b" 201 " in head, head
            length = next(line for line in head.lower().split(b"\r\n") if line.startswith(b"content-length"))
            await reader.readexactly(int(length.partition(b":")[2]))
    writer.close()
