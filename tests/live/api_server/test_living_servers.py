"""Reading clusters that live: that of `ganger serve`, and that of a real kube-apiserver."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any, Protocol
from uuid import UUID

import pytest

from ganger.live.api_server import lists
from ganger.live.api_server.errors import CredentialsFailed
from ganger.live.api_server.opening import open_cluster
from ganger.live.reading.following import follow
from ganger.store.engine import Store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.real_api_server import RealApiServer, needs_assets, real_api_server
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.serving import serving
from support.objects.build import group, node, pod


class _Server(Protocol):
    url: str

    def post(self, path: str, *manifests: Any) -> object: ...


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealApiServer]:
    with real_api_server(tmp_path_factory.mktemp("real")) as server:
        yield server


@pytest.fixture(params=["ganger serve", pytest.param("kube-apiserver", marks=needs_assets)])
def living(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[tuple[_Server, Path]]:
    """A running API server, and a kubeconfig for it."""
    if request.param == "kube-apiserver":
        real: RealApiServer = request.getfixturevalue("real")
        yield real, write_kubeconfig(tmp_path, real.url, cluster=real.cluster, user={"token": "admin"})
    else:
        (tmp_path / "server").mkdir()
        with serving(tmp_path / "server", "--no-worker") as server:
            yield server, write_kubeconfig(tmp_path, server.url)


@pytest.mark.sampled(every=2)
def test_what_a_cluster_has_gets_into_a_log(
    living: tuple[_Server, Path], sqlite_store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lists, "PAGE", 2)
    server, kubeconfig = living
    server.post("/api/v1/nodes", *(node(f"n{number}") for number in range(5)))
    gang = None if isinstance(server, RealApiServer) and not server.serves_pod_groups else "g"
    if gang:
        server.post("/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups", group(gang, minimum=2))
    server.post("/api/v1/namespaces/default/pods", pod("a", group=gang), pod("b", group=gang))
    clock = VirtualClock(0)
    cluster = Cluster.open(sqlite_store, "default", clock=clock)
    with open_cluster(kubeconfig=kubeconfig) as source:
        assert source.lacks == []
        assert follow(cluster, clock, [source]) == []
    assert sorted(cluster.state.nodes.names()) == ["n0", "n1", "n2", "n3", "n4"]
    assert {key: each.group for key, each in cluster.state.pods.items()} == {
        "default/a": gang and "default/g",
        "default/b": gang and "default/g",
    }


@needs_assets
def test_a_real_cluster_is_known_by_its_uid(real: RealApiServer, tmp_path: Path) -> None:
    with open_cluster(kubeconfig=_as(real, tmp_path, "admin")) as source:
        assert str(UUID(source.cluster)) == source.cluster


@needs_assets
def test_a_wrong_token_is_refused(real: RealApiServer, tmp_path: Path) -> None:
    opened = open_cluster(kubeconfig=_as(real, tmp_path, "other"))
    with pytest.raises(CredentialsFailed, match="does not accept the credentials of user 'alice'"), opened:
        pass


@needs_assets
def test_rights_in_one_namespace_are_enough_for_it(real: RealApiServer, tmp_path: Path) -> None:
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}]
    roles = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
    real.post(f"{roles}/roles", {"metadata": {"name": "lister"}, "rules": rules})
    reader = {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "reader"}
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "lister"}
    binding = {"metadata": {"name": "lister"}, "subjects": [reader], "roleRef": role}
    real.post(f"{roles}/rolebindings", binding)
    with open_cluster(kubeconfig=_as(real, tmp_path, "reader")) as source:
        assert {moment.seen.kind for moment in source.moments} <= {"Pod"}
    lacks = "\n".join(source.lacks)
    assert 'nodes could not be read. Missing in a ClusterRole: `list` on `nodes` in API group ""' in lacks
    assert "pods were read in namespace default only." in lacks


def _as(real: RealApiServer, folder: Path, token: str) -> Path:
    return write_kubeconfig(folder, real.url, cluster=real.cluster, user={"token": token})
