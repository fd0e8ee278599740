"""The application over a store, under a clock that stands still until it is moved."""

from functools import cache
from typing import Any, cast

import httpx2
from fastapi import FastAPI
from fastapi.testclient import TestClient

from ganger.api.access import AccessPolicy
from ganger.api.app import create_app
from ganger.api.body_turns import BodyLimits
from ganger.api.clusters import Clusters
from ganger.api.concurrency_limits import ServerConcurrencyLimits
from ganger.api.served_cluster import ServedCluster
from ganger.store.engine import Store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US

CORE = "/api/v1"
PODS = f"{CORE}/namespaces/default/pods"
NODES = f"{CORE}/nodes"
SCHEDULING = "/apis/scheduling.k8s.io/v1beta1"
GROUPS = f"{SCHEDULING}/namespaces/default/podgroups"
GANGER_V1 = "/ganger/v1"


class Api:
    """A client of the application, and what stands behind it."""

    def __init__(self, store: Store) -> None:
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.clusters = Clusters(store, "default", clock=lambda: self.clock, work=False)
        self.clusters.metrics.fresh_s, self.clusters.metrics.patience_s = 0, 60
        self.clusters.searches.page_patience_s = 60
        self.clusters.results.reuse_factor = 0  # or the speed of the machine would decide what is shared
        self.app = application(self.clusters)
        self.client = TestClient(self.app, base_url="http://localhost", raise_server_exceptions=False)

    @property
    def served(self) -> ServedCluster:
        """The server's own cluster."""
        return self.clusters.open("default")

    def get(self, path: str, **headers: str) -> Any:
        """The body of a GET that succeeds."""
        reply = self.client.get(path, headers=headers)
        assert reply.status_code == 200, reply.text
        return reply.json()

    def post(self, path: str, *manifests: Any) -> list[Any]:
        """The bodies of the POSTs of `manifests`, which succeed."""
        replies = [self.client.post(path, json=manifest) for manifest in manifests]
        assert [reply.status_code for reply in replies] == [201] * len(manifests), replies[-1].text
        return [reply.json() for reply in replies]

    def refused(self, method: str, path: str, **request: Any) -> tuple[int, str, str]:
        """Code, reason and message of a request that is refused; the rest of the Status is checked."""
        return status_of(self.client.request(method, path, **request))

    def settle(self) -> None:
        """Let the worker do all that time would bring."""
        Worker(self.served.requests.cluster).settle(self.clock)


def application(clusters: Clusters, name: str = "") -> FastAPI:
    """The application `name` with a new state. Its routes take a while to make, so all tests share them."""
    app = _app(name)
    app.state.clusters = clusters
    app.state.policy = AccessPolicy()
    app.state.slots = ServerConcurrencyLimits()
    app.state.body_limits = BodyLimits()
    return app


@cache
def _app(_name: str) -> FastAPI:
    return create_app(cast(Clusters, None))


def status_of(reply: httpx2.Response) -> tuple[int, str, str]:
    """Code, reason and message of a refusal."""
    body = reply.json()
    assert reply.headers["content-type"] == "application/json"
    fixed = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure"}
    assert body == body | fixed | {"code": reply.status_code}
    return reply.status_code, body["reason"], body["message"]
