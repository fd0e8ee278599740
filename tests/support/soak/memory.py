"""Clients that cost much memory mix with the ordinary load. The server stays below a cap, and binds gangs.

They send large bodies, most of which are refused, change a large Pod, catch up with watches, read long lists
and pages of the log, and stop reading. A server that passes the cap is killed, as in a container.
"""

import json
import socket
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from threading import Event
from typing import Final

import httpx2
import psutil

from ganger.testing.manifests import Manifest, pod
from support.commands.serving import TIMEOUT_S, Server
from support.soak.acknowledged import Acknowledged
from support.soak.clients import TRY_AGAIN, pods_path, watching, writing
from support.soak.harness import PATIENCE_S, Harness

CAP_MIB: Final = 1024
MOST_S: Final = 30
"""From the creation of a gang to its binding."""

LARGE_PODS: Final = 100
SENDERS: Final = 14
DEAF_CLIENTS: Final = 60

_PODS: Final = pods_path("large")
_JSON: Final = "application/json"
_READS: Final = (
    (_PODS, _JSON),
    (f"{_PODS}?limit=500", _JSON),
    (f"{_PODS}?watch=true&timeoutSeconds=1", _JSON),
    (f"{_PODS}?watch=true&timeoutSeconds=1&resourceVersion=1", _JSON),
    ("/ganger/v1/log?limit=10000", _JSON),
    ("/ganger/v1/log", "application/x-ndjson"),
    ("/ganger/v1/namespaces/large/pods/p0/history?limit=10000", _JSON),
    ("/ganger/v1/state", _JSON),
)
_UNREAD: Final = (*_READS, ("/ganger/v1/log", "text/event-stream"), (f"{_PODS}?watch=true", _JSON))
_PAUSE_S: Final = 0.5
_MEASURE_S: Final = 0.02


def run(harness: Harness) -> None:
    """All clients work for the whole time. Each round starts one gang."""
    store, acknowledged = harness.new_file_store(), Acknowledged()
    with harness.serving(store) as server, _killed_above_cap(harness, server):
        server.post(_PODS, *(_large_pod(f"p{number}") for number in range(LARGE_PODS)))
        clients = _CostlyClients(harness, server)
        with watching(server, 2), writing(server, acknowledged, harness.random, 2), clients.working():
            for _ in harness.rounds(least=3):
                if server.process.poll() is not None:
                    break
                harness.start_gang(server, MOST_S, "beside clients that cost much memory")
                time.sleep(_PAUSE_S)
        harness.figures.check(server.process.poll() is None, "the server has ended")
    dropped = sum("was dropped" in line for line in server.told)
    harness.figures.notes.append(f"answers by status: {dict(clients.answers)}; {dropped} clients dropped")
    harness.check(store, acknowledged)


@contextmanager
def _killed_above_cap(harness: Harness, server: Server) -> Iterator[None]:
    ended, figures = Event(), harness.figures

    def measure() -> None:
        with suppress(psutil.NoSuchProcess):
            process = psutil.Process(server.process.pid)
            while figures.memory_mib <= CAP_MIB and not ended.wait(_MEASURE_S):
                figures.memory_mib = max(figures.memory_mib, process.memory_info().rss >> 20)
        if figures.memory_mib > CAP_MIB:
            figures.check(False, f"the server needs more than {CAP_MIB} MiB")
            server.kill()

    with ThreadPoolExecutor(1) as thread:
        measuring = thread.submit(measure)
        try:
            yield
        finally:
            ended.set()
    measuring.result()


def _large_pod(name: str) -> Manifest:
    """Within Kubernetes' limit on annotations, and not for ganger's scheduler."""
    return pod(name, namespace="large", annotations={"a": "x" * 250_000}, schedulerName="other")


def _refused_bodies() -> Iterator[bytes]:
    """Bodies of nearly 3 MiB: very many values, a long key, and a long quantity that is new each time."""
    for number in count(1):
        for containers in (
            [{}] * 900_000,
            [{"name": "c", "image": "x", "resources": {"limits": {"a.b/" + "x" * 2_500_000: "1"}}}],
            [{"name": "c", "image": "x", "resources": {"requests": {"cpu": "0" * 2_500_000 + str(number)}}}],
        ):
            manifest = pod("refused", namespace="large") | {"spec": {"containers": containers}}
            yield json.dumps(manifest, separators=(",", ":")).encode()


class _CostlyClients:
    """Each kind of client repeats its step in a thread. `answers` counts the statuses."""

    def __init__(self, harness: Harness, server: Server) -> None:
        self.answers: Counter[int] = Counter()
        self._figures = harness.figures
        self._server = server
        self._ended = Event()
        self._bodies = _refused_bodies()
        self._deaf: deque[socket.socket] = deque()

    @contextmanager
    def working(self) -> Iterator[None]:
        steps = (self._send_at_once, self._patch, self._read, self._stop_reading)
        with ThreadPoolExecutor(len(steps)) as threads:
            work = [threads.submit(self._repeat, step) for step in steps]
            try:
                yield
            finally:
                self._ended.set()
                while self._deaf:  # a reader may wait for the slot of one
                    self._deaf.pop().close()
        for connection in self._deaf:
            connection.close()
        for each in work:
            each.result()

    def _repeat(self, step: Callable[[int], None]) -> None:
        for number in count():
            step(number)
            if self._ended.wait(_PAUSE_S):
                return

    def _send_at_once(self, _number: int) -> None:
        body = next(self._bodies)

        def send(_: int) -> None:
            reply = self._server.client.post(_PODS, content=body, headers={"Content-Type": _JSON})
            self._note(reply, 400, 413, 422)

        with ThreadPoolExecutor(SENDERS) as threads:
            list(threads.map(send, range(SENDERS)))
        self._ended.wait(6 * _PAUSE_S)

    def _patch(self, number: int) -> None:
        headers = {"Content-Type": "application/merge-patch+json"}
        for each in range(3):
            patch = {"metadata": {"labels": {"n": f"{number}-{each}"}}}
            self._note(self._server.client.patch(f"{_PODS}/p0", json=patch, headers=headers), 200)

    def _read(self, number: int) -> None:
        path, accept = _READS[number % len(_READS)]
        url, timeout = self._server.url + path, TIMEOUT_S + PATIENCE_S
        with httpx2.stream("GET", url, headers={"Accept": accept}, timeout=timeout) as reply:
            deque(reply.iter_raw(), maxlen=0)  # raises if this client, which reads, is dropped
            self._note(reply, 200)

    def _stop_reading(self, number: int) -> None:
        path, accept = _UNREAD[number % len(_UNREAD)]
        address = self._server.client.base_url
        connection = socket.socket()
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.connect((address.host, address.port))
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nAccept: {accept}\r\n\r\n".encode())
        self._deaf.append(connection)
        if len(self._deaf) > DEAF_CLIENTS:
            self._deaf.popleft().close()

    def _note(self, reply: httpx2.Response, *expected: int) -> None:
        self.answers[reply.status_code] += 1
        is_right = reply.status_code in (*expected, *TRY_AGAIN)
        self._figures.check(is_right, f"{reply.request.method} {reply.url.path}: {reply.status_code}")
