"""A simulated Pod is `Ready` while it runs. The condition is shown, and not stored."""

import json

import pytest

from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.history.changes import ChangeReader
from support.objects.build import node, pod
from support.running.api_world import NODES, PODS, Api

STRATEGIC = {"content-type": "application/strategic-merge-patch+json"}


def readiness(shown: dict) -> list[str]:
    return [each["status"] for each in shown["status"].get("conditions", ()) if each["type"] == "Ready"]


def set_condition(api: Api, kind: str, value: str) -> dict:
    patch = {"status": {"conditions": [{"type": kind, "status": value}]}}
    return api.client.patch(f"{PODS}/p/status", json=patch, headers=STRATEGIC).raise_for_status().json()


def start(api: Api, manifest: dict) -> dict:
    api.post(NODES, node("n"))
    api.post(PODS, manifest)
    api.settle()
    return api.get(f"{PODS}/p")


def test_a_watch_sees_ready_only_while_the_pod_runs(api: Api) -> None:
    start(api, pod("p", annotations={RUN_SECONDS: "5"}))
    versions = [each.after for each in ChangeReader(api.served.cluster, 1).read(100)]
    seen = {(each["status"]["phase"], *readiness(each)) for each in versions}
    assert seen == {("Pending",), ("Running", "True"), ("Succeeded",)}


@pytest.mark.parametrize("path", ["p", "p/status"])
def test_an_update_does_not_store_ready(api: Api, path: str) -> None:
    shown = start(api, pod("p"))
    assert readiness(shown) == readiness(api.get(PODS)["items"][0]) == ["True"]
    shown["metadata"]["labels"] = {"a": "b"}
    shown["status"]["message"] = "changed"

    answer = api.client.put(f"{PODS}/{path}", json=shown).json()

    assert readiness(answer) == ["True"]
    cluster = api.served.requests.cluster
    stored = json.dumps(cluster.manifest_at(cluster.state.pods["default/p"].manifest))
    assert "changed" in stored
    assert "Ready" not in stored


def test_readiness_gates_and_a_condition_of_a_client_decide(api: Api) -> None:
    assert readiness(start(api, pod("p", readinessGates=[{"conditionType": "example.com/warm"}]))) == []
    assert readiness(set_condition(api, "example.com/warm", "True")) == ["True"]
    assert readiness(set_condition(api, "Ready", "False")) == ["False"]
