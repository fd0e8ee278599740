"""A proxy before the real API server, which notes and refuses writes, and delays watches."""

import json
import ssl
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPException, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import NamedTuple

_HOP_BY_HOP = ("connection", "transfer-encoding", "content-length")


class Write(NamedTuple):
    at_s: float
    method: str
    path: str

    @property
    def pod(self) -> str | None:
        """The name of the Pod that is written to."""
        return self.path.partition("/pods/")[2].split("/")[0] or None


class Refusal(NamedTuple):
    code: int
    retry_after_s: int | None = None


class Gateway(ThreadingHTTPServer):
    """`refuse` is asked about each write. `folder` has the certificates of the server at `port`."""

    request_queue_size = 128

    def __init__(self, folder: Path, port: int) -> None:
        super().__init__(("127.0.0.1", 0), _Forwarder)
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.writes: list[Write] = []
        """All but those to the Lease, which never end."""
        self.renewals = 0
        """Of the Lease."""
        self.refuse: Callable[[Write], Refusal | None] = lambda _: None
        self.watch_delays_s: dict[str, float] = {}
        """By the plural of a kind: for how long each piece of its watches is held back."""
        trusting = ssl.create_default_context(cafile=folder / "ca.crt")
        trusting.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self.connect = lambda: HTTPSConnection("127.0.0.1", port, context=trusting)
        serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        serving.load_cert_chain(folder / "server.pem")
        self.socket = serving.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)

    def rests(self) -> bool:
        """Whether no write comes while the leader renews its Lease twice."""
        writes, renewals, until = len(self.writes), self.renewals, time.monotonic() + 30
        while len(self.writes) == writes and self.renewals < renewals + 2 and time.monotonic() < until:
            time.sleep(0.05)
        return len(self.writes) == writes and self.renewals >= renewals + 2


@contextmanager
def gateway(folder: Path, port: int) -> Iterator[Gateway]:
    with Gateway(folder, port) as server:
        Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


class _Forwarder(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Gateway

    def handle(self) -> None:
        # Schedulers get killed, and the server in the end.
        with suppress(OSError, HTTPException), closing(self.server.connect()) as self._upstream:
            super().handle()

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if (refusal := self._check_request()) is not None:
            self._refuse(refusal)
            return
        self._upstream.request(self.command, self.path, body or None, dict(self.headers))
        answer = self._upstream.getresponse()
        self.send_response_only(answer.status)
        for name, value in answer.getheaders():
            if name.lower() not in _HOP_BY_HOP:
                self.send_header(name, value)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        path, _, query = self.path.partition("?")
        while piece := answer.read1():
            if "watch=" in query:
                time.sleep(self.server.watch_delays_s.get(path.rpartition("/")[2], 0))
            self.wfile.write(b"%x\r\n%b\r\n" % (len(piece), piece))
        answer.close()
        self.wfile.write(b"0\r\n\r\n")

    do_POST = do_PATCH = do_PUT = do_DELETE = do_GET  # noqa: N815 — the names of http.server

    def _check_request(self) -> Refusal | None:
        if self.command == "GET" or self.path.endswith("reviews"):
            return None
        if "/leases/" in self.path:
            self.server.renewals += 1
            return None
        self.server.writes.append(write := Write(time.monotonic(), self.command, self.path))
        return self.server.refuse(write)

    def _refuse(self, refusal: Refusal) -> None:
        body = json.dumps({"kind": "Status", "code": refusal.code, "message": "not now"}).encode()
        self.send_response_only(refusal.code)
        if refusal.retry_after_s is not None:
            self.send_header("Retry-After", str(refusal.retry_after_s))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
