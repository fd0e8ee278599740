"""Expensive questions, and requests that are never sent to their end: probes are answered meanwhile."""

import socket
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import Final

import httpx2

from ganger.testing.manifests import pod
from support.commands.serving import Server
from support.soak.harness import PATIENCE_S, Harness

MOST_S: Final = 3
"""Until a probe is answered."""

PROBES: Final = ("/livez", "/readyz", "/healthz")
EXPENSIVE: Final = (
    ("POST", "/ganger/v1/replay"),
    ("GET", "/ganger/v1/namespaces/default/pods/large-0/why?level=3&deadline=10"),
    ("POST", "/ganger/v1/whatif"),
)


def run(harness: Harness, *, pods: int = 3_000, questions: int = 45) -> None:
    """Ask all expensive questions at once, again and again, with half requests held open beside them."""
    store = harness.new_file_store()
    harness.apply(store, [pod(f"large-{number}", cpu="2") for number in range(pods)])  # few have room
    with harness.serving(store) as server, half_requests(server):
        for _ in harness.rounds():
            with ThreadPoolExecutor(questions) as threads:
                asked = [threads.submit(ask, server, *EXPENSIVE[n % 3]) for n in range(questions)]
                while not all(each.done() for each in asked):
                    for path in PROBES:
                        probe(harness, server, path)
            for each in asked:
                harness.figures.check(*each.result())


def ask(server: Server, method: str, path: str) -> tuple[bool, str]:
    """Whether the answer is one that may be given, and what it was."""
    with httpx2.Client(base_url=server.url, timeout=10 * PATIENCE_S) as http:
        reply = http.request(method, path)
    busy = reply.status_code == 429 and "Retry-After" in reply.headers
    return reply.is_success or busy, f"{method} {path}: {reply.status_code} {reply.text[:200]}"


def probe(harness: Harness, server: Server, path: str) -> None:
    """Ask as the kubelet does, over a new connection."""
    began = time.monotonic()
    status = httpx2.get(server.url + path, timeout=PATIENCE_S).status_code
    took = time.monotonic() - began
    harness.figures.latency_s = max(harness.figures.latency_s, took)
    harness.figures.check(status == 200 and took <= MOST_S, f"{path}: {status} after {took:.1f} s")


@contextmanager
def half_requests(server: Server, number: int = 200) -> Iterator[None]:
    """Connections over which the beginning of a request came, and no more."""
    address = (server.client.base_url.host, server.client.base_url.port)
    with ExitStack() as stack:
        for _ in range(number):
            connection = stack.enter_context(socket.create_connection(address))
            connection.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Header: ")
        yield
