"""A real control plane to measure with: a new one, unless a test lends its own for a tiny run."""

import json
import os
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Final

import httpx2

from benchmarks.kube import CLIENTS
from benchmarks.processes import FORKED
from ganger.testing.manifests import Manifest
from support.api_servers.real_api_server import (
    TIMEOUT_S,
    Gates,
    RealApiServer,
    real_api_server,
    run_components,
)
from support.real_cluster.cluster import RealCluster

LEASE: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/ganger"
LENT_PLANE: Final = "BENCH_PLANE"
"""The variable that names the folder of a `shared_api_server`."""


@contextmanager
def control_plane(folder: Path, *, controllers: str = "", gates: Gates = Gates.BETA) -> Iterator[RealCluster]:
    """An empty cluster with `deploy/scheduler/` applied."""
    if LENT_PLANE not in os.environ:
        with real_api_server(folder, controllers=controllers, gates=gates) as server:
            yield RealCluster(server, folder, forked=FORKED)
        return
    server, cluster = _lent_cluster()
    cluster.gates = gates  # for kube-scheduler; the lender has chosen those of the API server
    with run_components(server, cluster.folder, controllers=controllers, scheduler=False):
        yield cluster
    cluster.clear()
    cluster.client.delete(LEASE)


def create_all(cluster: RealCluster, manifests: list[Manifest]) -> None:
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(cluster.create, manifests))


@cache
def _lent_cluster() -> tuple[RealApiServer, RealCluster]:
    folder = Path(os.environ[LENT_PLANE])
    reached_as = json.loads((folder / "admin.kubeconfig").read_text())["clusters"][0]["cluster"]
    url = reached_as.pop("server")
    client = httpx2.Client(
        base_url=url,
        headers={"Authorization": "Bearer admin"},
        timeout=TIMEOUT_S,
        verify=ssl.create_default_context(cafile=folder / "ca.crt"),
    )
    server = RealApiServer(url, reached_as, client, etcd_url="", gates=Gates.BETA)
    return server, RealCluster(server, folder, forked=FORKED)
