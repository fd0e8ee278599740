"""A test finds nothing on a shared control plane of the tests before it."""

from pathlib import Path

import pytest

from ganger.testing.manifests import node, pod
from support.api_servers import shared_planes
from support.api_servers.admission_policies import enforce_policy
from support.api_servers.real_api_server import needs_assets, wait_until
from support.api_servers.shared_planes import shared_api_server

pytestmark = needs_assets

NAMESPACES = "/api/v1/namespaces"
WIDGETS = "/apis/example.com/v1/widgets"
VERSION = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
DEFINITION = {
    "metadata": {"name": "widgets.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Cluster",
        "names": {"kind": "Widget", "plural": "widgets"},
        "versions": [VERSION],
    },
}


def test_shared_api_server_is_reused_and_reset_between_tests(tmp_path: Path) -> None:
    widget = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}}
    held = {"metadata": {"name": "held", "finalizers": ["example.com/hold"]}}
    label, merge = {"metadata": {"labels": {"a": "b"}}}, {"Content-Type": "application/merge-patch+json"}
    urls = set()
    for _ in range(2):
        with shared_api_server(tmp_path) as server:
            urls.add(server.url)
            assert "example.com" not in server.client.get("/apis").text
            assert "a" not in server.client.get(f"{NAMESPACES}/default").json()["metadata"]["labels"]
            # Each of these would be refused if its object were still there.
            server.post(NAMESPACES, {"metadata": {"name": "team"}})
            server.post("/api/v1/nodes", node("n"))
            server.post(f"{NAMESPACES}/team/pods", pod("held", node="n") | held)
            server.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)
            wait_until(lambda: server.client.get(WIDGETS).is_success, "widgets are served")
            server.post(WIDGETS, widget)
            server.client.patch(f"{NAMESPACES}/default", json=label, headers=merge).raise_for_status()
    assert len(urls) == 1


def test_an_admission_policy_is_out_of_force_for_the_next_user(tmp_path: Path) -> None:
    with shared_api_server(tmp_path) as first:
        enforce_policy(first.client, "none", "pods", {"expression": "false"})
    with shared_api_server(tmp_path) as second:
        assert second.url == first.url
        second.post(f"{NAMESPACES}/default/pods", pod("p"))


def test_concurrent_users_get_separate_api_servers_that_stop_when_idle(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    folders = [tmp_path_factory.mktemp("user") for _ in range(2)]
    with shared_api_server(folders[0]) as first, shared_api_server(folders[1]) as second:
        assert first.url != second.url
    monkeypatch.setattr(shared_planes, "IDLE_S", 0)
    shared_planes.pytest_runtest_logfinish()
    assert (first.client.is_closed, second.client.is_closed) == (True, True)
