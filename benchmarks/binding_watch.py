"""A watch that shows when Pods are bound. It is cheap, since it shares the cores with what is measured.

The server selects the bound Pods, and sends only their metadata.
"""

import ssl
import time
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from http import HTTPStatus
from http.client import HTTPResponse, HTTPSConnection, IncompleteRead
from typing import Final
from urllib.parse import urlencode

import msgspec

from ganger.testing.manifests import Manifest
from support.api_servers.real_api_server import TIMEOUT_S
from support.real_cluster.cluster import RealCluster, condition_of, node_of

_BOUND: Final = {"fieldSelector": "spec.nodeName!="}
_ONLY_METADATA: Final = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"


class _Metadata(msgspec.Struct, rename="camel"):
    name: str = ""
    resource_version: str = ""


class _Object(msgspec.Struct):
    metadata: _Metadata


class _Event(msgspec.Struct):
    type: str
    object: _Object


_decode_event: Final = msgspec.json.Decoder(_Event).decode


class BindingWatch:
    """Open from its creation until `close`."""

    def __init__(self, cluster: RealCluster) -> None:
        self._cluster = cluster
        context = ssl.create_default_context(cafile=cluster.folder / "ca.crt")
        url = cluster.client.base_url
        self._connection = HTTPSConnection(url.host, url.port, timeout=TIMEOUT_S, context=context)
        self.reopened = 0
        """How often the server has ended the watch, as it does if one falls behind."""
        self._list()
        self._stream = self._open()

    def bound_at(self, names: Iterable[str], within_s: float = TIMEOUT_S) -> float:
        """Wait until all these Pods are bound, and return `perf_counter` of that moment."""
        deadline = time.perf_counter() + within_s
        waiting = set(names)
        while waiting := waiting - self._bound:
            try:
                self._read_until_bound(waiting, deadline)
            except TimeoutError:
                raise TimeoutError(f"after {within_s:g} s, {self._describe(waiting)}") from None
        return time.perf_counter()

    def close(self) -> None:
        self._connection.close()

    def _read_until_bound(self, waiting: set[str], deadline: float) -> None:
        """Take each bound Pod out of `waiting`. Return early, with a new stream, if the server ends this."""
        while waiting:
            event = self._next_event(deadline)
            if event is None or event.type == "ERROR":
                if event is not None:  # the server no longer has the changes since our version
                    self._list()
                self.reopened += 1
                self._stream = self._open()
                return
            self._version = event.object.metadata.resource_version
            self._bound.add(event.object.metadata.name)
            waiting.discard(event.object.metadata.name)

    def _next_event(self, deadline: float) -> _Event | None:
        """None at the end of the stream, which can come in the middle of a line."""
        left_s = deadline - time.perf_counter()
        if left_s <= 0:
            raise TimeoutError
        self._connection.sock.settimeout(left_s)
        line = b""
        with suppress(IncompleteRead, ConnectionResetError):
            line = self._stream.readline()
        return _decode_event(line) if line.endswith(b"\n") else None

    def _list(self) -> None:
        found = self._cluster.client.get(self._cluster.paths["Pod"], params=_BOUND).raise_for_status().json()
        self._bound = {each["metadata"]["name"] for each in found["items"]}
        self._version = found["metadata"]["resourceVersion"]

    def _open(self) -> HTTPResponse:
        self._connection.close()
        query = urlencode(_BOUND | {"watch": "true", "resourceVersion": self._version})
        headers = {"Authorization": self._cluster.client.headers["Authorization"], "Accept": _ONLY_METADATA}
        self._connection.request("GET", f"{self._cluster.paths['Pod']}?{query}", headers=headers)
        stream = self._connection.getresponse()
        assert stream.status == HTTPStatus.OK, stream.read()
        return stream

    def _describe(self, waiting: set[str]) -> str:
        """Ask the server, to tell a scheduler that does not bind from a watch that does not show it."""
        pods = self._cluster.objects("Pod")
        states = Counter(_state_of(pods.get(name)) for name in waiting)
        found = "; ".join(f"{count} × {state}" for state, count in states.most_common(3))
        return f"the watch has shown no binding for {len(waiting)} of the Pods. The server has: {found}"


def _state_of(pod: Manifest | None) -> str:
    if pod is None:
        return "no such Pod"
    if node_of(pod):
        return "bound"
    if pod["status"].get("nominatedNodeName"):
        return "nominated, but not bound"
    return f"not bound ({condition_of(pod).get('message', 'no reason given')})"
