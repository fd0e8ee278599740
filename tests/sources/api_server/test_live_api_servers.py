"""Read running clusters: that of `ganger serve`, and that of a real kube-apiserver."""

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, Protocol
from uuid import UUID

import pytest
import yaml

from ganger.domain.kube.messages import no_nodes_available_text
from ganger.sources.api_server import lists
from ganger.sources.api_server.errors import CredentialsFailed
from ganger.sources.api_server.opening import open_live_cluster_source
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.engine import Store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.real_api_server import RealApiServer, needs_assets, wait_until
from support.api_servers.scripted_api_server import write_kubeconfig
from support.api_servers.shared_planes import shared_api_server
from support.commands.cli_world import Ganger
from support.commands.serving import serving
from support.commands.ui_process import client_of, running_ui, stop
from support.objects.build import group, node, pod
from support.paths import REPO


class _Server(Protocol):
    url: str

    def post(self, path: str, *manifests: Any) -> object: ...


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealApiServer]:
    with shared_api_server(tmp_path_factory.mktemp("real")) as server:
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


def test_nodes_pods_and_groups_of_a_live_cluster_are_imported_into_log(
    living: tuple[_Server, Path], sqlite_store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lists, "PAGE_SIZE", 2)
    server, kubeconfig = living
    server.post("/api/v1/nodes", *(node(f"n{number}") for number in range(5)))
    gang = None if isinstance(server, RealApiServer) and not server.serves_pod_groups else "g"
    if gang:
        server.post("/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups", group(gang, min_count=2))
    server.post("/api/v1/namespaces/default/pods", pod("a", group=gang), pod("b", group=gang))
    clock = VirtualClock(0)
    cluster = Cluster.open(sqlite_store, "default", clock=clock)
    with open_live_cluster_source(kubeconfig=kubeconfig) as source:
        assert source.lacks == []
        assert write_sources_to_log(cluster, clock, [source]) == []
    assert sorted(cluster.state.nodes.names()) == ["n0", "n1", "n2", "n3", "n4"]
    assert {key: each.group for key, each in cluster.state.pods.items()} == {
        "default/a": gang and "default/g",
        "default/b": gang and "default/g",
    }


@needs_assets
def test_a_real_cluster_is_known_by_its_uid(real: RealApiServer, tmp_path: Path) -> None:
    with open_live_cluster_source(kubeconfig=_kubeconfig_with_token(real, tmp_path, "admin")) as source:
        assert str(UUID(source.cluster)) == source.cluster


@needs_assets
def test_a_wrong_token_is_refused(real: RealApiServer, tmp_path: Path) -> None:
    opened = open_live_cluster_source(kubeconfig=_kubeconfig_with_token(real, tmp_path, "other"))
    with pytest.raises(CredentialsFailed, match="does not accept the credentials of user 'alice'"), opened:
        pass


@needs_assets
def test_namespaced_role_reads_its_pods_and_reports_missing_cluster_rights(
    real: RealApiServer, tmp_path: Path
) -> None:
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}]
    roles = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
    real.post(f"{roles}/roles", {"metadata": {"name": "lister"}, "rules": rules})
    reader = {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "reader"}
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "lister"}
    binding = {"metadata": {"name": "lister"}, "subjects": [reader], "roleRef": role}
    real.post(f"{roles}/rolebindings", binding)
    pods, as_reader = "/api/v1/namespaces/default/pods", {"Authorization": "Bearer reader"}
    wait_until(lambda: real.client.get(pods, headers=as_reader).is_success, "the role holds")
    with open_live_cluster_source(kubeconfig=_kubeconfig_with_token(real, tmp_path, "reader")) as source:
        assert {moment.seen.kind for moment in source.moments} <= {"Pod"}
    lacks = "\n".join(source.lacks)
    assert 'nodes could not be read. Missing in a ClusterRole: `list` on `nodes` in API group ""' in lacks
    assert "pods were read in namespace default only." in lacks


def _kubeconfig_with_token(real: RealApiServer, folder: Path, token: str) -> Path:
    return write_kubeconfig(folder, real.url, cluster=real.cluster, user={"token": token})


def _account(real: RealApiServer, folder: Path, name: str, rules: Any, *, everywhere: bool = False) -> str:
    """The kubeconfig of a user with `rules` in the new namespace `name`, where the Pod `train` is refused."""
    home, rbac = f"/api/v1/namespaces/{name}", "/apis/rbac.authorization.k8s.io/v1"
    named = {"metadata": {"name": name}}
    real.post("/api/v1/namespaces", named)
    real.post(f"{home}/serviceaccounts", named)
    real.post(f"{rbac}/clusterroles", {**named, "rules": rules})
    subjects = [{"kind": "ServiceAccount", "name": name, "namespace": name}]
    bindings = "clusterrolebindings" if everywhere else f"namespaces/{name}/rolebindings"
    real.post(
        f"{rbac}/{bindings}",
        {**named, "subjects": subjects, "roleRef": {"kind": "ClusterRole", "name": name}},
    )
    real.post(f"{home}/pods", pod("train", gpu=1) | {"metadata": {"name": "train"}})
    refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    status = {
        "conditions": [refused | {"message": no_nodes_available_text(2, {"Insufficient nvidia.com/gpu": 2})}]
    }
    merge = {"Content-Type": "application/merge-patch+json"}
    real.client.patch(f"{home}/pods/train/status", json={"status": status}, headers=merge).raise_for_status()
    token = real.client.post(f"{home}/serviceaccounts/{name}/token", json={}).json()["status"]["token"]
    as_user = {"Authorization": f"Bearer {token}"}
    wait_until(lambda: real.client.get(f"{home}/pods", headers=as_user).is_success, "the role holds")
    config = yaml.safe_load((file := _kubeconfig_with_token(real, folder, token)).read_text())
    config["contexts"][0]["context"]["namespace"] = name
    file.write_text(yaml.safe_dump(config))
    return str(file)


@pytest.fixture
def account(real: RealApiServer, tmp_path: Path) -> Iterator[Callable[..., str]]:
    """`_account`. Its Pod is deleted at the end, since other tests list all Pods."""
    yield partial(_account, real, tmp_path)
    for each in real.client.get("/api/v1/pods?fieldSelector=metadata.name=train").json()["items"]:
        real.client.delete(f"/api/v1/namespaces/{each['metadata']['namespace']}/pods").raise_for_status()


def _few_rules(*verbs: str) -> list[Any]:
    return [{"apiGroups": ["", "batch"], "resources": ["pods", "jobs", "events"], "verbs": verbs}]


def _page_and_notes(folder: Path, kubeconfig: str) -> tuple[str, list[str]]:
    with (
        running_ui(folder, "--no-browser", "--kubeconfig", kubeconfig) as process,
        client_of(process) as client,
    ):
        page = client.get("/ui/pods").raise_for_status().text
        assert stop(process) == 0
        return page, [
            each for each in process.stderr if not each.startswith(("following", "read", "stopped"))
        ]


@needs_assets
def test_why_shows_scheduler_message_to_user_with_only_namespace_rights(account, capsys, monkeypatch) -> None:
    ganger, kubeconfig = Ganger(capsys, monkeypatch), account("asks", _few_rules("list"))
    for words in (["pod/train"], [], ["-A"]):
        code, out, err = ganger("why", *words, "--kubeconfig", kubeconfig)
        _, rights = err.splitlines()
        assert code == 1
        assert "default-scheduler with the reason '2 Insufficient nvidia.com/gpu" in " ".join(out.split())
        assert rights.startswith("missing rights: only namespace asks could be read, and no Nodes.")
    assert "anything in namespace other" in ganger.error("why", "-n", "other", "--kubeconfig", kubeconfig)


@needs_assets
@pytest.mark.parametrize("verbs", [("list", "watch"), ("list",)], ids="-".join)
def test_ui_with_only_namespace_rights_shows_pods_and_a_rights_warning(
    account, tmp_path: Path, verbs: tuple[str, ...]
) -> None:
    page, (rights, *others) = _page_and_notes(tmp_path, account(verbs[-1], _few_rules(*verbs)))
    assert f"/namespaces/{verbs[-1]}/pods/train" in page
    assert page.count("missing rights") == 1
    assert "--server" in rights
    assert ["will not be updated" in each for each in others] == ([] if "watch" in verbs else [True])


@needs_assets
def test_shipped_cli_cluster_role_is_enough_for_ui(account, tmp_path: Path) -> None:
    rules = yaml.safe_load((REPO / "deploy/cli-role.yaml").read_text())["rules"]
    page, notes = _page_and_notes(tmp_path, account("cli", rules, everywhere=True))
    assert notes == []
    assert "/namespaces/cli/pods/train" in page
    assert "Some objects were not read" not in page
