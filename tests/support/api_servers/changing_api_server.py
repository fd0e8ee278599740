"""An API server whose objects change, over real HTTP, and which fails in the ways that real ones do.

It has what a recorder relies on: one sequence of versions for all kinds, pages of one moment, WatchList, and
watches with bookmarks from any version since the last compaction.
"""

import json
import random
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlsplit

from ganger.domain.kube.kinds import NAMESPACE, NODE, POD, POD_GROUP, Kind

Manifest = dict[str, Any]
PAGE = 7


class Revision(NamedTuple):
    """A change. Its version is its place in the history, from 1."""

    kind: Kind
    key: str
    type: str
    object: Manifest


class ChangingApiServer(ThreadingHTTPServer):
    """`trouble` is the share of requests that are refused, and of answers that are cut in their middle."""

    daemon_threads = False
    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.kinds = [NODE, NAMESPACE, POD_GROUP, POD]
        self.forbidden: set[Kind] = set()
        self.only_namespace: str | None = None
        self.version: Manifest | None = None
        self.has_watch_list = True
        self.trouble = 0.0
        self.chance = random.Random(0)
        self.requests: list[tuple[str, dict[str, str]]] = []
        self.history: list[Revision] = []
        self.compacted = 0
        self.connections: set[socket.socket] = set()
        self.changed = threading.Condition()
        """Hold it to make several changes that no client sees in between."""
        self._uids = count(1)
        self.put(NAMESPACE, {"metadata": {"name": "kube-system"}})

    @contextmanager
    def running(self) -> Iterator[ChangingApiServer]:
        """The server while it listens."""
        threading.Thread(target=self.serve_forever, args=(0.01,)).start()
        with self:
            try:
                yield self
            finally:
                self.shutdown()
                self.cut()

    def get_request(self) -> tuple[socket.socket, Any]:
        connection, address = super().get_request()
        with self.changed:
            self.connections.add(connection)
        return connection, address

    def objects(self, kind: Kind, version: int | None = None) -> dict[str, Manifest]:
        """The objects of a kind by key, now or at a version."""
        last = {each.key: each for each in self.history[:version] if each.kind is kind}
        return {key: each.object for key, each in sorted(last.items()) if each.type != "DELETED"}

    def put(self, kind: Kind, manifest: Manifest) -> None:
        """Create or replace an object."""
        metadata = {"namespace": "default"} if kind.namespaced else {}
        metadata |= manifest["metadata"]
        key = kind.key_of(metadata.get("namespace"), metadata["name"])
        before = self.objects(kind).get(key)
        metadata["uid"] = before["metadata"]["uid"] if before else f"uid-{next(self._uids)}"
        self._add_revision(kind, key, "MODIFIED" if before else "ADDED", {**manifest, "metadata": metadata})

    def delete(self, kind: Kind, key: str) -> None:
        """Delete an object at once."""
        self._add_revision(kind, key, "DELETED", self.objects(kind)[key])

    def compact(self) -> None:
        """Forget the changes up to now."""
        self.compacted = len(self.history)

    def cut(self) -> None:
        """Close all connections."""
        with self.changed:
            for connection in self.connections:
                with suppress(OSError):  # the client has closed it
                    connection.shutdown(socket.SHUT_RDWR)
            self.connections.clear()
            self.changed.notify_all()

    def _add_revision(self, kind: Kind, key: str, change: str, manifest: Manifest) -> None:
        with self.changed:
            metadata = {**manifest["metadata"], "resourceVersion": str(len(self.history) + 1)}
            self.history.append(Revision(kind, key, change, {**manifest, "metadata": metadata}))
            self.changed.notify_all()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: ChangingApiServer

    def log_message(self, *_: Any, **__: Any) -> None:
        """Requests are not printed."""

    def handle(self) -> None:
        with suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        server, url = self.server, urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        with server.changed:
            server.requests.append((url.path, query))
        *root, plural = url.path.split("/")
        prefix = f"{root[-1]}/" if "namespaces" in root else ""
        kind = next((each for each in server.kinds if each.plural == plural and each.group in root), None)
        if plural in ("api", "apis"):
            self._answer(
                200,
                {
                    "items": [
                        _discovery_entry(each)
                        for each in server.kinds
                        if bool(each.group) == (plural == "apis")
                    ]
                },
            )
        elif url.path == "/version" and server.version is not None:
            self._answer(200, server.version)
        elif kind is None:
            self._answer(404)
        elif kind in server.forbidden or (kind.namespaced and server.only_namespace not in (None, root[-1])):
            self._answer(403)
        elif server.chance.random() < server.trouble:
            self._answer(server.chance.choice([401, 403, 500, 503]))
        elif "watch" not in query:
            self._list(kind, query.get("fieldSelector", "").partition("metadata.name=")[2] or prefix, query)
        elif "sendInitialEvents" in query and not server.has_watch_list:
            self._answer(422)
        else:
            self._stream(200, self._watch(kind, prefix, query))

    def _list(self, kind: Kind, prefix: str, query: dict[str, str]) -> None:
        version, start = map(int, query.get("continue", f"{len(self.server.history)}-0").split("-"))
        if start and version < self.server.compacted:
            self._answer(410)
            return
        items = [each for key, each in self.server.objects(kind, version).items() if key.startswith(prefix)]
        rest = f"{version}-{start + PAGE}" if start + PAGE < len(items) else ""
        metadata = {"resourceVersion": str(version), "continue": rest}
        self._answer(200, {"metadata": metadata, "items": items[start : start + PAGE]})

    def _watch(self, kind: Kind, prefix: str, query: dict[str, str]) -> Iterator[list[Manifest]]:
        server = self.server
        version = int(query.get("resourceVersion", len(server.history)))
        if "sendInitialEvents" in query:
            objects = server.objects(kind, version)
            yield [{"type": "ADDED", "object": objects[key]} for key in objects if key.startswith(prefix)] + [
                _bookmark(version, {"k8s.io/initial-events-end": "true"})
            ]
        while version >= server.compacted:
            with server.changed:
                while self.connection in server.connections and len(server.history) <= version:
                    server.changed.wait()
                new, version = server.history[version:], len(server.history)
            own = [each for each in new if each.kind is kind and each.key.startswith(prefix)]
            yield [*({"type": each.type, "object": each.object} for each in own), _bookmark(version)]
        yield [{"type": "ERROR", "object": {"code": 410, "message": "too old resource version"}}]

    def _answer(self, code: int, body: Manifest | None = None) -> None:
        self._stream(code, iter([[body or {"message": "refused"}]]))

    def _stream(self, code: int, chunks: Iterator[list[Manifest]]) -> None:
        self.send_response(code)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        for lines in chunks:
            data = "".join(f"{json.dumps(line)}\n" for line in lines).encode()
            chunk = b"%x\r\n%b\r\n" % (len(data), data)
            if self.server.chance.random() < self.server.trouble:
                self.wfile.write(chunk[: self.server.chance.randrange(len(chunk))])
                raise ConnectionAbortedError
            self.wfile.write(chunk)
        self.wfile.write(b"0\r\n\r\n")


def _bookmark(version: int, annotations: dict[str, str] | None = None) -> Manifest:
    metadata = {"resourceVersion": str(version), "annotations": annotations}
    return {"type": "BOOKMARK", "object": {"metadata": metadata}}


def _discovery_entry(kind: Kind) -> Manifest:
    resource = {
        "resource": kind.plural,
        "responseKind": {"kind": kind.name},
        "scope": "Namespaced" if kind.namespaced else "Cluster",
        "verbs": ["list", "watch"],
    }
    return {
        "metadata": {"name": kind.group},
        "versions": [{"version": kind.version, "resources": [resource]}],
    }
