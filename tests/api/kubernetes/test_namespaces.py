"""The Namespace `default` exists, and a deleted Namespace takes its objects with it."""

import pytest

from ganger.domain.kube.kinds import KINDS, NAMESPACE
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.replay.replay import StoredLog, replay
from ganger.testing import MemoryCluster
from support.objects.build import group, node, pod
from support.running.api_world import CORE, NODES, PODS, SCHEDULING, Api

NAMESPACES = f"{CORE}/namespaces"
TEAM = f"{NAMESPACES}/team"
MERGE = {"content-type": "application/merge-patch+json"}


def namespace(name: str, **metadata: object) -> dict:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, **metadata}}


def names(api: Api, path: str) -> list[str]:
    return [each["metadata"]["name"] for each in api.get(path)["items"]]


@pytest.fixture
def team(api: Api) -> Api:
    api.post(NODES, node("n"))
    api.post(NAMESPACES, namespace("team"))
    api.post(PODS, pod("other"))
    return api


def test_default_can_be_read_and_labelled_but_not_deleted(api: Api) -> None:
    api.post(NODES, node("n"))
    default = f"{NAMESPACES}/default"
    assert names(api, NAMESPACES) == ["default"]
    uid = api.get(default)["metadata"]["uid"]
    assert api.refused("POST", NAMESPACES, json=namespace("default"))[:2] == (409, "AlreadyExists")

    api.client.patch(default, json={"metadata": {"labels": {"a": "b"}}}, headers=MERGE).raise_for_status()

    assert [each["metadata"]["uid"] for each in api.get(f"{NAMESPACES}?labelSelector=a=b")["items"]] == [uid]
    assert api.refused("DELETE", default)[:2] == (403, "Forbidden")


def test_default_of_another_cluster_can_be_applied(api: Api) -> None:
    api.served.requests.cluster.apply([namespace("default", uid="theirs")])
    assert api.get(f"{NAMESPACES}/default")["metadata"]["uid"] == "theirs"


def test_a_deleted_namespace_refuses_new_objects_and_goes_after_its_own(team: Api) -> None:
    labels = {GANG_NAME: "labelled", GANG_MINIMUM: "1"}
    team.post(f"{SCHEDULING}/namespaces/team/podgroups", group("g", min_count=1, namespace="team"))
    team.post(
        f"{TEAM}/pods",
        pod("member", namespace="team", group="g", terminationGracePeriodSeconds=60),
        pod("labelled", namespace="team", labels=labels),
        pod("waits", namespace="team", cpu="9999"),
    )
    volume = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    team.post(f"{TEAM}/persistentvolumeclaims", {"metadata": {"name": "c"}, "spec": volume})
    team.settle()
    began = team.clock.now()

    assert team.client.delete(TEAM).json()["status"] == {"phase": "Terminating"}
    assert team.refused("POST", f"{TEAM}/pods", json=pod("late", namespace="team"))[:2] == (403, "Forbidden")
    team.settle()

    cluster = team.served.requests.cluster
    left = [each for kind in KINDS if kind.namespaced for each in cluster.list_objects(kind)]
    assert [each["metadata"]["name"] for each in left] == ["other"]
    assert names(team, NAMESPACES) == ["default"]
    assert team.clock.now() - began == 62_000_000
    assert replay(StoredLog(cluster.log)).same


def test_a_finalizer_of_a_pod_keeps_the_namespace_but_not_the_pod_running(team: Api) -> None:
    held = pod("held", namespace="team")
    held["metadata"]["finalizers"] = ["example.com/held"]
    team.post(f"{TEAM}/pods", held)
    team.settle()
    team.client.delete(TEAM).raise_for_status()
    team.settle()
    assert team.get(f"{TEAM}/pods/held")["status"]["phase"] == "Failed"
    assert names(team, NAMESPACES) == ["default", "team"]

    team.client.patch(f"{TEAM}/pods/held", json={"metadata": {"finalizers": None}}, headers=MERGE)
    team.settle()
    assert names(team, NAMESPACES) == ["default"]


def test_a_cluster_in_memory_empties_a_deleted_namespace() -> None:
    cluster = MemoryCluster(node("n"), namespace("team"), pod("p", namespace="team")).settle()
    cluster.delete(NAMESPACE.name, "team")
    cluster.settle()
    assert (cluster.stored("Pod", "team/p"), cluster.stored("Namespace", "team")) == (None, None)


@pytest.mark.parametrize(
    ("metadata", "change"),
    [({}, "unchanged"), ({"finalizers": []}, "unchanged"), ({"labels": {"a": "b"}}, "configured")],
)
def test_an_update_does_not_end_a_terminating_namespace_before_its_pods(metadata: dict, change: str) -> None:
    cluster = MemoryCluster(node("n"), namespace("team"), pod("p", namespace="team")).settle()
    cluster.delete(NAMESPACE.name, "team")
    assert cluster.apply(namespace("team", **metadata))[0].change == change
    assert cluster.stored("Namespace", "team")["status"] == {"phase": "Terminating"}
    cluster.settle()
    assert (cluster.stored("Pod", "team/p"), cluster.stored("Namespace", "team")) == (None, None)
