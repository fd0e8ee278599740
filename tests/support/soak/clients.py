"""Clients of a server as others write them: some make gangs and change them, some watch Pods."""

import json
import socket
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from random import Random
from threading import Event
from typing import Any, Final

import httpx2

from ganger.testing.manifests import Manifest, group, pod
from support.commands.serving import TIMEOUT_S, Server
from support.soak.acknowledged import Acknowledged, Change

TRY_AGAIN: Final = (429, 503)
_PATCH: Final = {"Content-Type": "application/merge-patch+json"}
_RETRY_S: Final = 0.05


def pods_path(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/pods"


def groups_path(namespace: str) -> str:
    return f"/apis/scheduling.k8s.io/v1beta1/namespaces/{namespace}/podgroups"


class Unanswered(Exception):
    """A request got no answer, so it may or may not have been applied."""


class Writer:
    """Makes gangs in `namespace` one after another, patches some, and deletes the oldest.

    What was acknowledged goes to `acknowledged`; objects of which that is not known are left alone.
    """

    def __init__(self, url: str, namespace: str, acknowledged: Acknowledged, random: Random) -> None:
        self._url = url
        self._namespace = namespace
        self._acknowledged = acknowledged
        self._random = random
        self._made = 0
        self._gangs: list[dict[str, Change]] = []  # how each object was made, by its path

    def write(self, until: Event) -> None:
        """Go on until `until` is set, whatever happens to the server."""
        with httpx2.Client(base_url=self._url, timeout=TIMEOUT_S) as self._http:
            while not until.is_set():
                try:
                    self._step()
                except httpx2.TransportError, Unanswered:
                    self._gangs.clear()
                    until.wait(_RETRY_S)

    def _step(self) -> None:
        chance = self._random.random()
        if chance < 0.6 or not self._gangs:
            self._create_gang(size=self._random.randint(2, 4))
        else:
            self._patch(self._random.choice(self._gangs))
        if len(self._gangs) > 6:
            self._delete(self._gangs.pop(0))

    def _create_gang(self, size: int) -> None:
        self._made += 1
        name, place = f"g{self._made}", {"namespace": self._namespace}
        runs = {"ganger.dev/run-seconds": str(self._random.randint(1, 5))}
        members = [f"{name}-{number}" for number in range(size)]
        gang = self._create(groups_path(self._namespace), [group(name, size, **place)])
        gang |= self._create(
            pods_path(self._namespace),
            [pod(member, cpu="1", group=name, annotations=runs, **place) for member in members],
        )
        self._gangs.append(gang)

    def _create(self, path: str, manifests: list[Manifest]) -> dict[str, Change]:
        made = {}
        for manifest in manifests:
            change = _parse_change(self._send("POST", path, manifest))
            self._acknowledged.add(change)
            made[f"{path}/{manifest['metadata']['name']}"] = change
        return made

    def _patch(self, gang: dict[str, Change]) -> None:
        mark = str(self._random.randrange(10**9))
        patch = {"metadata": {"annotations": {"mark": mark}}}
        self._acknowledged.add(
            _parse_change(self._send("PATCH", self._random.choice(list(gang)), patch), mark)
        )

    def _delete(self, gang: dict[str, Change]) -> None:
        for path, made in reversed(gang.items()):
            self._send("DELETE", f"{path}?gracePeriodSeconds=0", None)
            self._acknowledged.add(made._replace(position=None))

    def _send(self, method: str, path: str, body: Manifest | None) -> Manifest:
        """The answer to a request that succeeds. Raises Unanswered and TransportError."""
        began = time.monotonic()
        reply = self._http.request(method, path, json=body, headers=_PATCH if method == "PATCH" else {})
        noted = self._acknowledged
        noted.answers[reply.status_code] += 1
        noted.latency_s = max(noted.latency_s, time.monotonic() - began)
        if reply.is_success:
            return dict(reply.json())
        if reply.status_code not in TRY_AGAIN:
            noted.defects.append(f"{method} {path}: {reply.status_code} {reply.text}")
        raise Unanswered


def _parse_change(answer: Manifest, mark: str | None = None) -> Change:
    metadata = answer["metadata"]
    subject = f"{answer['kind']}/{metadata['namespace']}/{metadata['name']}"
    return Change(subject, metadata["uid"], int(metadata["resourceVersion"]), mark)


class Watch:
    """Follows objects as Kubernetes' clients do: after an interruption it goes on from the last version."""

    def __init__(self, url: str, path: str) -> None:
        self.heard: set[str] = set()  # uids of the objects that it was told of
        self._url = url
        self._path = path
        self._version = "0"
        self._ended = Event()
        self._socket: socket.socket | None = None

    def follow(self) -> None:
        """Go on until it is closed, whatever happens to the server."""
        with httpx2.Client(base_url=self._url, timeout=httpx2.Timeout(TIMEOUT_S, read=None)) as http:
            while not self._ended.is_set():
                with suppress(httpx2.TransportError):
                    self._follow(http)
                self._ended.wait(_RETRY_S)

    def close(self) -> None:
        """Let it end, though it waits for the server to say something."""
        self._ended.set()
        if self._socket is not None:
            with suppress(OSError):  # the server was the first to end it
                self._socket.shutdown(socket.SHUT_RDWR)

    def _follow(self, http: httpx2.Client) -> None:
        query = {"watch": "true", "timeoutSeconds": "3600", "resourceVersion": self._version}
        with http.stream("GET", self._path, params=query) as reply:
            self._socket = reply.extensions["network_stream"].get_extra_info("socket")
            if self._ended.is_set() or not reply.is_success:
                return
            for line in reply.iter_lines():
                change: dict[str, Any] = json.loads(line)
                if change["type"] == "ERROR":
                    self._version = "0"  # it is told to list again
                    return
                self._version = change["object"]["metadata"]["resourceVersion"]
                self.heard.add(change["object"]["metadata"]["uid"])


@contextmanager
def writing(server: Server, acknowledged: Acknowledged, random: Random, writers: int = 4) -> Iterator[None]:
    """Several writers at work, each in a namespace of its own."""
    until = Event()
    with ThreadPoolExecutor(writers) as threads:
        work = []
        for _ in range(writers):
            chance = Random(random.random())
            writer = Writer(server.url, f"load-{chance.randrange(10**9)}", acknowledged, chance)
            work.append(threads.submit(writer.write, until))
        try:
            yield
        finally:
            until.set()
    for each in work:
        each.result()


@contextmanager
def watching(server: Server, watches: int = 1, path: str = "/api/v1/pods") -> Iterator[list[Watch]]:
    """Several watches of `path`."""
    following = [Watch(server.url, path) for _ in range(watches)]
    with ThreadPoolExecutor(watches) as threads:
        work = [threads.submit(each.follow) for each in following]
        try:
            yield following
        finally:
            for each in following:
                each.close()
    for each in work:
        each.result()
