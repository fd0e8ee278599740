"""The routes of the ordered system alone. The whole application, and `api_world.py`, load all tools."""

from collections.abc import Iterator, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from fastapi import FastAPI
from fastapi.testclient import TestClient
from starlette.types import ASGIApp, Receive, Scope, Send

from ganger.api.access import ACCESS_KEY, UNRESTRICTED
from ganger.api.body_turns import BodyLimits, BodyTurns
from ganger.api.concurrency_limits import ServerConcurrencyLimits
from ganger.api.errors import add_error_handlers
from ganger.api.routers import history, log, objects, replay
from ganger.api.served_cluster import ServedCluster, serve_cluster
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from ganger.worker.requests import RequestBatcher
from support.objects.build import VIRTUAL_START_US, group, node, pod

_PODS = "/api/v1/namespaces/default/pods"
_GROUPS = "/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups"
_HISTORIES = "/ganger/v1/namespaces/default"


@dataclass
class _OneCluster:
    """A ClusterOpener whose only cluster is open."""

    served: ServedCluster
    openers: Executor
    default: str = "default"

    def get_if_open(self, name: str) -> ServedCluster:
        return self.served

    def open(self, name: str, *, must_exist: bool = False) -> ServedCluster:
        return self.served


def follow_gang(views: Sequence[str] = ("entries",)) -> None:
    """Create a gang and schedule it. Then read it, its stored events and its `views`, and replay the log."""
    clock = VirtualClock(VIRTUAL_START_US)
    with _serving(clock) as (client, cluster):
        client.post("/api/v1/nodes", json=node("n")).raise_for_status()
        client.post(_GROUPS, json=group("train", min_count=2)).raise_for_status()
        for name in ("a", "b"):
            client.post(_PODS, json=pod(name, group="train")).raise_for_status()
        Worker(cluster).settle(clock)

        assert client.get(f"{_PODS}/a").json()["spec"]["nodeName"] == "n"
        client.get(f"{_GROUPS}/train").raise_for_status()
        for path in ("/api/v1/nodes", _PODS, _GROUPS, "/ganger/v1/log"):
            assert client.get(path).json()["items"]
        for subject in ("podgroups/train", "pods/a"):
            path = f"{_HISTORIES}/{subject}/history"
            assert client.get(path).json()["items"]
            for view in views:
                assert client.get(path, params={"view": view}).json()["items"]
        assert client.get(f"{_HISTORIES}/podgroups/absent/history").status_code == 404
        client.post("/ganger/v1/replay").raise_for_status()


@contextmanager
def _serving(clock: VirtualClock) -> Iterator[tuple[TestClient, Cluster]]:
    app = FastAPI()
    for router in (history.router, log.router, replay.router, *objects.object_routers()):
        app.include_router(router)
    add_error_handlers(app)
    app.add_middleware(BodyTurns)
    app.state.slots = ServerConcurrencyLimits()
    app.state.body_limits = BodyLimits()
    with (
        TemporaryDirectory() as folder,
        closing(open_store(Path(folder) / "ganger.db", create=True, durable=False)) as store,
        ThreadPoolExecutor() as threads,
    ):
        cluster = Cluster.open(store, "default", clock=clock)
        served = serve_cluster(cluster, RequestBatcher(cluster, threads), tool_caches=())
        app.state.clusters = _OneCluster(served, threads)
        with closing(served), TestClient(_allowing_all(app), base_url="http://localhost") as client:
            yield client, cluster


def _allowing_all(app: ASGIApp) -> ASGIApp:
    """Stand in for AuthGuard, whose page for signing in loads the wording of the tools."""

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        await app({**scope, ACCESS_KEY: UNRESTRICTED}, receive, send)

    return serve
