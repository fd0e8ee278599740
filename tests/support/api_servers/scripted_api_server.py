"""An API server that plays recorded exchanges byte by byte, and its kubeconfig.

`tests/data/http/` has the recordings: one exchange a file, in the order of its bytes, each piece of a
chunked answer in its own chunk. They are played without their pauses.
"""

import gzip
import json
import socket
import ssl
import threading
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple
from urllib.parse import parse_qsl, urlsplit

import yaml

from ganger.domain.kube.kinds import CLAIM_KINDS
from ganger.interpreting.workloads.needed_kinds import BUILT_IN
from ganger.sources.api_server.lists import Collection
from support.paths import DATA

RECORDINGS = DATA / "http"


class Reply(NamedTuple):
    """Bytes that are sent unchanged. With `ends`, the connection is closed after them."""

    content: bytes
    ends: bool = False


class Silence(NamedTuple):
    """No answer until the server stops."""


class Request(NamedTuple):
    """A request that came: path, query and headers, the names of which are in lower case."""

    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body: bytes = b""
    method: str = "GET"


def recordings() -> list[str]:
    """The names of all recordings, such as `list/pages-1`."""
    files = RECORDINGS.rglob("*.jsonl")
    return sorted(file.relative_to(RECORDINGS).with_suffix("").as_posix() for file in files)


def _read_recording(name: str) -> list[dict[str, Any]]:
    text = (RECORDINGS / f"{name}.jsonl").read_text(encoding="utf-8")
    return [json.loads(line) for line in text.splitlines()]


def recorded_request(name: str) -> str:
    """Return the request line, such as `GET /api/v1/pods?limit=2 HTTP/1.1`."""
    request: str = _read_recording(name)[0]["request"]
    return request


def recorded_body(name: str) -> bytes:
    """Return the response body, without chunking and compression."""
    body = b"".join(map(_decode_data, _read_recording(name)))
    return gzip.decompress(body) if body.startswith(b"\x1f\x8b") else body


def _decode_data(line: Mapping[str, Any]) -> bytes:
    return b64decode(line["base64"]) if "base64" in line else line.get("data", "").encode()


def recorded(name: str) -> Reply:
    """The answer in the recording `name`."""
    content, chunked = b"", False
    for line in _read_recording(name):
        if "status" in line:
            chunked = ["Transfer-Encoding", "chunked"] in line["headers"]
            head = [line["status"], *(f"{key}: {value}" for key, value in line["headers"])]
            content += "\r\n".join([*head, "", ""]).encode()
        elif data := _decode_data(line):
            if not chunked:
                content += data
            elif "of" in line:
                content += f"{line['of']:x}\r\n".encode() + data
            else:
                content += f"{len(data):x}\r\n".encode() + data + b"\r\n"
        elif "end" in line:
            content += b"0\r\n\r\n" if line["end"] == "last chunk" else b""
            return Reply(content, ends=line["end"] == "closed in the middle")
    raise AssertionError(f"{name} has no end")


def http_reply(body: Any, status: str = "200 OK", **headers: str) -> Reply:
    """Build a reply that no recording has. In `headers`, `_` stands for `-`."""
    content = body if isinstance(body, bytes) else json.dumps(body).encode()
    head = [f"HTTP/1.1 {status}", f"Content-Length: {len(content)}"]
    head += [f"{name.replace('_', '-')}: {value}" for name, value in headers.items()]
    return Reply("\r\n".join([*head, "", ""]).encode() + content)


Answer = Reply | Silence | Callable[[Request], Reply]


class ScriptedApiServer:
    """Answers each path with the replies given to `answer`, in order. The last one is repeated."""

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        self.requests: list[Request] = []
        self._answers: dict[str, list[Answer]] = {}
        self._forbidden: tuple[str, ...] = ()
        self._tls = tls
        self._stopped = threading.Event()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._connections: list[socket.socket] = []
        self._threads = [threading.Thread(target=self._listen)]
        self.port: int = self._listener.getsockname()[1]
        self.url = f"{'http' if tls is None else 'https'}://127.0.0.1:{self.port}"

    def answer(self, path: str, *replies: Answer | str) -> ScriptedApiServer:
        """Answer requests for `path` with `replies`, where a text names a recording."""
        self._answers[path] = [recorded(each) if isinstance(each, str) else each for each in replies]
        return self

    def forbid(self, *resources: str) -> None:
        """Refuse lists of `resources` (`pods`) in every namespace, as for a user without the right to."""
        self._forbidden = resources

    def asked(self, path: str) -> list[Request]:
        """The requests for `path`."""
        return [request for request in self.requests if request.path == path]

    def send_to_newest_connection(self, content: bytes) -> None:
        """Continue a reply, without TLS."""
        self._connections[-1].sendall(content)

    @contextmanager
    def running(self) -> Iterator[ScriptedApiServer]:
        """The server while it listens."""
        self._threads[0].start()
        try:
            yield self
        finally:
            self._stopped.set()
            for connection in (self._listener, *self._connections):
                with suppress(OSError):  # the client has closed it
                    connection.shutdown(socket.SHUT_RDWR)
            for thread in self._threads:
                thread.join(10)
            self._listener.close()

    def _listen(self) -> None:
        with suppress(OSError):  # the listener was shut down
            while True:
                connection, _ = self._listener.accept()
                self._connections.append(connection)
                self._threads.append(threading.Thread(target=self._serve, args=(connection,)))
                self._threads[-1].start()

    def _serve(self, connection: socket.socket) -> None:
        with suppress(OSError), connection:  # the client may close it, or refuse the certificate
            if self._tls is not None:
                connection = self._tls.wrap_socket(connection, server_side=True)
            with connection, connection.makefile("rb") as lines:
                while (request := _read_request(lines)) is not None:
                    self.requests.append(request)
                    reply = self._reply_to(request)
                    if isinstance(reply, Silence):
                        self._stopped.wait()
                        return
                    connection.sendall(reply.content)
                    if reply.ends:
                        return

    def _reply_to(self, request: Request) -> Reply | Silence:
        if request.path.rpartition("/")[2] in self._forbidden:
            return recorded("refused/one-kind-403")
        replies = self._answers.get(request.path) or [recorded("discovery/apis-group-not-served")]
        reply = replies[0] if len(replies) == 1 else replies.pop(0)
        return reply(request) if callable(reply) else reply


def _read_request(lines: BinaryIO) -> Request | None:
    """The next request of a connection; None at its end, or if it is not HTTP."""
    head = []
    for line in lines:
        if not line.strip():
            break
        head.append(line.decode(errors="replace").strip())
    if not head or not head[0].startswith(("GET ", "POST ", "PATCH ", "DELETE ")):
        return None
    url = urlsplit(head[0].split()[1])
    headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in head[1:])}
    body = lines.read(int(headers.get("content-length", 0)))
    return Request(url.path, dict(parse_qsl(url.query)), headers, body, head[0].split()[0])


@cache
def _authority():
    import trustme  # conftest.py loads this module, also where only the extra `testing` is installed

    return trustme.CA()


def serving_tls(*names: str) -> ssl.SSLContext:
    """TLS for a server with `names`, or for 127.0.0.1, which a cluster with `ca_entry()` accepts."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    _authority().issue_cert(*names or ["127.0.0.1"]).configure_cert(context)
    return context


def ca_entry() -> dict[str, str]:
    """The entry of a kubeconfig's cluster that trusts `serving_tls`."""
    return {"certificate-authority-data": b64encode(_authority().cert_pem.bytes()).decode()}


Entries = Mapping[str, Any]


def write_kubeconfig(
    folder: Path, server: str, *, cluster: Entries | None = None, user: Entries | None = None
) -> Path:
    """A kubeconfig in `folder` with the context `prod`; `cluster` and `user` have more of its entries."""
    path = folder / "kubeconfig"
    context = {"cluster": "prod"} | ({} if user is None else {"user": "alice"})
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "prod", "cluster": {"server": server, **(cluster or {})}}],
        "contexts": [{"name": "prod", "context": context}],
        "current-context": "prod",
        "users": None if user is None else [{"name": "alice", "user": dict(user)}],
    }
    path.write_text(yaml.safe_dump(config))
    return path


def small_cluster(server: ScriptedApiServer) -> ScriptedApiServer:
    """Have `server` answer as the recorded one does, with three Nodes, five Pods and a PodGroup."""
    server.answer("/api", "discovery/aggregated-api").answer("/apis", "discovery/aggregated-apis")
    server.answer("/version", "discovery/version")
    server.answer("/api/v1/nodes", "list/nodes")
    server.answer("/api/v1/pods", "list/pages-1", "list/pages-2", "list/pages-3")
    server.answer("/apis/scheduling.k8s.io/v1beta1/podgroups", "list/podgroups")
    for path in EMPTY:
        server.answer(path, "list/empty")
    return server


EMPTY = (
    "/api/v1/namespaces",
    "/apis/policy/v1/poddisruptionbudgets",
    "/apis/scheduling.k8s.io/v1/priorityclasses",
    "/apis/scheduling.k8s.io/v1alpha3/compositepodgroups",
    "/apis/scheduling.k8s.io/v1beta1/workloads",
    "/api/v1/events",
    *(Collection(kind).path for kind in (*CLAIM_KINDS, *BUILT_IN)),
)
