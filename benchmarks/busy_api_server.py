"""An API server with many running Pods, and Jobs that come and go. It also measures the reference."""

import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import product
from queue import Empty, SimpleQueue
from threading import Event
from typing import Any, Final
from urllib.parse import parse_qs

import msgspec

from benchmarks.listed_pods import (
    CREATED,
    DELETED,
    JOB,
    LIFE,
    PODS_A_NODE,
    listed_node,
    listed_pod,
    name_of,
    usual_events,
)

RATE: Final = 500
"""Watch events a second."""

_END_OF_LIST: Final = (
    b'{"metadata":{"resourceVersion":"1","annotations":{"k8s.io/initial-events-end":"true"}}}'
)
_ANSWERS: Final[dict[str, Any]] = {
    "/api": {"versions": ["v1"]},
    "/api/v1": {
        "resources": [
            {"kind": "Pod", "name": "pods", "namespaced": True, "verbs": ["list", "watch"]},
            {"kind": "Node", "name": "nodes", "verbs": ["list", "watch"]},
            {"kind": "Event", "name": "events", "namespaced": True, "verbs": ["list", "watch"]},
        ]
    },
    "/api/v1/namespaces": {"items": [{"metadata": {"uid": "bench"}}]},
}


class BusyApiServer(ThreadingHTTPServer):
    """Lists `pods`. Once `busy` is set, a watch gets the lives of `jobs` Jobs, then a waiting Pod.

    If a `scheduler` is named, the Pods of these Jobs get its usual Events, and those of a kubelet.
    """

    def __init__(self, pods: int, jobs: int, scheduler: str = "") -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.pods, self.nodes, self.jobs = pods, pods // PODS_A_NODE, jobs
        self.busy, self.closed = Event(), Event()
        self._scheduler = scheduler
        self._events: SimpleQueue[dict[str, Any]] = SimpleQueue()
        self.decoding_s = 0.0
        """The cpu that msgspec took to decode the Pods that were sent into dictionaries, one by one."""
        self.created: SimpleQueue[tuple[str, float]] = SimpleQueue()
        """The key of the first Pod of each Job, and when it was due to be sent."""

    def listed(self) -> Iterator[bytes]:
        for start in range(0, self.pods, 100):
            part = [listed_pod(number, self.nodes) for number in range(start, min(start + 100, self.pods))]
            self._decode(part)
            yield b"".join(_line(b"ADDED", pod) for pod in part)

    def changes(self) -> Iterator[bytes]:
        self.busy.wait()
        began, sent = time.monotonic(), []
        for count, (job, stage, index) in enumerate(product(range(self.jobs), LIFE, range(JOB))):
            number, due = self.pods + job * JOB + index, began + count / RATE
            time.sleep(max(0, due - time.monotonic()))
            if (stage, index) == (CREATED, 0):
                self.created.put(("/".join(name_of(number)), due))
            change = {CREATED: b"ADDED", DELETED: b"DELETED"}.get(stage, b"MODIFIED")
            sent.append(listed_pod(number, self.nodes, stage, count + 2, self._scheduler))
            yield _line(change, sent[-1])
            for event in usual_events(number, stage, self._scheduler) if self._scheduler else ():
                self._events.put(event)
            if len(sent) == JOB * len(LIFE):
                self._decode(sent)
                sent.clear()
        yield _line(b"ADDED", listed_pod(self.pods + self.jobs * JOB, self.nodes, CREATED, 2**40))

    def kube_events(self, field_selector: str) -> Iterator[bytes]:
        while not self.closed.is_set():
            try:
                event = self._events.get(timeout=60)
            except Empty:
                yield _line(b"BOOKMARK", b'{"metadata":{"resourceVersion":"1"}}')
                continue
            if f"reason!={event['reason']}" not in field_selector.split(","):
                yield _line(b"ADDED", msgspec.json.encode(event))

    def _decode(self, pods: Iterable[bytes]) -> None:
        """The reference is measured while the recorder works, since the speed of a machine changes."""
        began = time.thread_time()
        for pod in pods:
            msgspec.json.decode(pod)
        self.decoding_s += time.thread_time() - began


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: BusyApiServer

    def handle(self) -> None:
        with suppress(ConnectionError):  # the recorder closes a WatchList at its bookmark
            super().handle()

    def do_GET(self) -> None:
        path, _, query = self.path.partition("?")
        self.send_response_only(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        for chunk in self._chunks(path, parse_qs(query)):
            self.wfile.write(b"%x\r\n%b\r\n" % (len(chunk), chunk))
        self.wfile.write(b"0\r\n\r\n")

    def _chunks(self, path: str, query: Mapping[str, list[str]]) -> Iterator[bytes]:
        server, of_pods = self.server, path.endswith("/pods")
        if "watch" not in query:
            yield msgspec.json.encode(_ANSWERS.get(path, {"metadata": {"resourceVersion": "1"}}))
        elif path.endswith("/events") and "sendInitialEvents" in query:
            yield _line(b"BOOKMARK", _END_OF_LIST)
        elif path.endswith("/events"):
            yield from server.kube_events(query["fieldSelector"][0])
        elif "sendInitialEvents" in query:
            nodes = (_line(b"ADDED", listed_node(number)) for number in range(server.nodes))
            yield from server.listed() if of_pods else nodes
            yield _line(b"BOOKMARK", _END_OF_LIST)
        else:
            yield from server.changes() if of_pods else ()
            while not server.closed.wait(60):
                yield _line(b"BOOKMARK", b'{"metadata":{"resourceVersion":"1"}}')


def _line(change: bytes, body: bytes) -> bytes:
    return b'{"type":"%b","object":%b}\n' % (change, body)
