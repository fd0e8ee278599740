"""Writers that never pause and readers share a full cluster. A gang that fits is still bound in time.

It runs with one server on SQLite, and with two on PostgreSQL. `benchmarks/mixed_load.py` measures with it.
"""

import json
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from itertools import count, cycle
from threading import Event
from typing import Final

import httpx2
import psutil

from ganger.testing.manifests import Manifest, group, node, pod
from support.commands.forking import pid_of
from support.commands.serving import TIMEOUT_S, Server
from support.soak.acknowledged import Acknowledged
from support.soak.clients import TRY_AGAIN, groups_path, pods_path, writing
from support.soak.harness import CPUS_PER_NODE, NODES, PATIENCE_S, Harness
from support.soak.log_check import overcommitted_nodes

MOST_S: Final = 10
"""From the last Pod of a gang that fits to its binding."""

WRITERS: Final = 4
FREE_NODES: Final = 3
"""The writers ask for more than these have, so some of their gangs are refused."""

QUESTIONS: Final = {
    "history": "/ganger/v1/namespaces/default/podgroups/waiting-0/history",
    "why": "/ganger/v1/namespaces/default/podgroups/waiting-0/why",
    "rejections": "/ganger/v1/rejections?order=newest",
    "a list by label": f"{pods_path('default')}?labelSelector=job%3Dwaiting-0",
    "the first page": "/ui",
    "metrics": "/metrics",
}

_READER_PAUSE_S: Final = 0.25
_PROBE_PAUSE_S: Final = 0.2
_probe_numbers = count(1)


@dataclass
class Measured:
    """What the clients saw, and the cpu that the servers used for it."""

    writes: int = 0
    seconds: float = 0.0
    cpu_s: float = 0.0
    binding_s: list[float] = field(default_factory=list)
    answer_s: defaultdict[str, list[float]] = field(default_factory=lambda: defaultdict(list))


def run(harness: Harness, *, nodes: int = 100, waiting: int = 20, writes: int = 500) -> None:
    """Each round puts the load on both kinds of store."""
    for _ in harness.rounds():
        with harness.database() as database:
            for name, store, servers in (
                ("SQLite", harness.new_file_store(), 1),
                ("PostgreSQL", database, 2),
            ):
                with serving_full_cluster(harness, store, servers, nodes=nodes, waiting=waiting) as load:
                    slowest = max(load.measure(writes, with_readers=True).binding_s)
                harness.figures.pause_s = max(harness.figures.pause_s, slowest)
                harness.figures.check(slowest <= MOST_S, f"on {name}, a gang waits for {slowest:.1f} s")


class MixedLoad:
    """Clients of the servers of one store. Their writes are collected in `acknowledged`."""

    def __init__(self, harness: Harness, servers: Sequence[Server]) -> None:
        self.acknowledged = Acknowledged()
        self._harness = harness
        self.servers = servers

    def measure(self, writes: int, *, with_readers: bool) -> Measured:
        """Run until so many writes are acknowledged, and start one gang after the other meanwhile."""
        measured, ended = Measured(), Event()
        began, cpu_before, writes_before = time.monotonic(), self._cpu_s(), len(self.acknowledged)
        with ThreadPoolExecutor() as threads, ExitStack() as stack:
            for server in self.servers:
                writers = WRITERS // len(self.servers)
                stack.enter_context(writing(server, self.acknowledged, self._harness.random, writers))
            stack.callback(ended.set)
            clients = [threads.submit(self._probe, measured, ended)]
            if with_readers:
                clients.append(threads.submit(self._read, measured, ended))
            is_done = self.acknowledged.wait_for(writes, 5 * PATIENCE_S)
            measured.writes = len(self.acknowledged) - writes_before
            measured.seconds, measured.cpu_s = time.monotonic() - began, self._cpu_s() - cpu_before
        for client in clients:
            client.result()
        self._harness.figures.check(is_done, f"only {measured.writes} of {writes} writes are acknowledged")
        return measured

    def _cpu_s(self) -> float:
        return sum(sum(psutil.Process(pid_of(each.process)).cpu_times()[:2]) for each in self.servers)

    def _probe(self, measured: Measured, ended: Event) -> None:
        while not (measured.binding_s and ended.wait(_PROBE_PAUSE_S)):
            measured.binding_s.append(_seconds_until_bound(self.servers[-1]))

    def _read(self, measured: Measured, ended: Event) -> None:
        for server in cycle(self.servers):
            for name, path in QUESTIONS.items():
                began = time.monotonic()
                reply = httpx2.get(server.url + path, timeout=TIMEOUT_S)
                if reply.is_success:
                    measured.answer_s[name].append(time.monotonic() - began)
                is_right = reply.is_success or reply.status_code in TRY_AGAIN
                self._harness.figures.check(is_right, f"{path}: {reply.status_code} {reply.text[:200]}")
                ended.wait(_READER_PAUSE_S)
            if ended.is_set():
                return


@contextmanager
def serving_full_cluster(
    harness: Harness, store: str, servers: int, *, nodes: int, waiting: int
) -> Iterator[MixedLoad]:
    """Serve a cluster in which few nodes are free and large gangs wait. Its log is checked at the end."""
    more_nodes = [node(f"n{number}", cpu=str(CPUS_PER_NODE)) for number in range(NODES, nodes)]
    running = [each for number in range(nodes - FREE_NODES) for each in _gang(f"running-{number}", 4, "4")]
    harness.apply(store, [*more_nodes, *running])
    harness.command(store, "run", "--until-settled").check_returncode()
    large = [_gang(f"waiting-{number}", FREE_NODES + 1, str(CPUS_PER_NODE)) for number in range(waiting)]
    harness.apply(store, [each for gang in large for each in gang])
    with ExitStack() as stack:
        started = [stack.enter_context(harness.serving(store))]
        _seconds_until_bound(started[0])  # so the first server is the one that schedules
        started += [stack.enter_context(harness.serving(store)) for _ in range(servers - 1)]
        load = MixedLoad(harness, started)
        yield load
    harness.check(store, load.acknowledged, overcommitted_nodes)


def _gang(name: str, size: int, cpu: str) -> list[Manifest]:
    members = [pod(f"{name}-{number}", cpu=cpu, group=name, labels={"job": name}) for number in range(size)]
    return [group(name, size), *members]


def _seconds_until_bound(server: Server) -> float:
    """Create a gang that needs no room, and return the time from its last Pod to that Pod's binding."""
    gang, *members = _gang(f"probe-{next(_probe_numbers)}", 4, "0")
    server.post(groups_path("default"), gang)
    last = server.post(pods_path("default"), *members)[-1]["metadata"]
    began = time.monotonic()
    query = {
        "watch": "true",
        "fieldSelector": f"metadata.name={last['name']}",
        "resourceVersion": last["resourceVersion"],
    }
    with server.client.stream("GET", pods_path("default"), params=query) as watch:
        for line in watch.iter_lines():
            if "nodeName" in json.loads(line)["object"]["spec"]:
                return time.monotonic() - began
    raise AssertionError(f"the watch of {last['name']} has ended before its binding")
