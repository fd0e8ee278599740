"""The groups and Workloads of Kubernetes 1.35 and 1.36, at their own paths."""

import json

import pytest

from ganger.domain.kube.alpha_groups import VERSION_ANNOTATION, from_stored_version, to_stored_version
from ganger.domain.kube.kinds import kind_of
from support.objects.build import node, pod
from support.paths import DATA
from support.running.api_world import NODES, PODS, SCHEDULING, Api
from support.running.tokens import bearer, require_tokens

WORKLOADS = "/apis/scheduling.k8s.io/v1alpha1/namespaces/default/workloads"


def workload(min_count: object) -> dict:
    return {
        "metadata": {"name": "w"},
        "spec": {"podGroups": [{"name": "z", "policy": {"gang": {"minCount": min_count}}}]},
    }


def test_a_workload_of_v1alpha1_makes_a_gang_of_its_pods(api: Api) -> None:
    api.post(NODES, node("n"))
    api.post(WORKLOADS, workload(2))
    api.post(PODS, pod("a", workloadRef={"name": "w", "podGroup": "z"}))
    api.settle()
    assert [each["spec"].get("nodeName") for each in api.get(PODS)["items"]] == [None]
    api.post(PODS, pod("b", workloadRef={"name": "w", "podGroup": "z"}))
    api.settle()
    assert [each["spec"].get("nodeName") for each in api.get(PODS)["items"]] == ["n", "n"]


def test_a_workload_is_read_in_the_version_of_the_path_and_can_be_deleted(api: Api) -> None:
    (created,) = api.post(f"{WORKLOADS}?fieldValidation=Strict", workload(2))
    watched = json.loads(api.client.get(f"{WORKLOADS}?watch=true&timeoutSeconds=1").text.splitlines()[0])
    for shown in (created, api.get(f"{WORKLOADS}/w"), *api.get(WORKLOADS)["items"], watched["object"]):
        assert (shown["apiVersion"], shown["spec"]) == ("scheduling.k8s.io/v1alpha1", workload(2)["spec"])
    assert list(api.get(f"{SCHEDULING}/namespaces/default/workloads/w")["spec"]) == ["podGroupTemplates"]

    assert api.client.delete(f"{WORKLOADS}/w").status_code == 200
    assert api.get(WORKLOADS)["items"] == []


def test_a_workload_of_v1alpha1_is_updated_by_its_own_fields(api: Api) -> None:
    (created,) = api.post(WORKLOADS, workload(2))
    assert api.client.put(f"{WORKLOADS}/w", json=created).json() == created
    patch = [{"op": "replace", "path": "/spec/podGroups/0/policy/gang/minCount", "value": 3}]
    headers = {"Content-Type": "application/json-patch+json"}
    patched = api.client.patch(f"{WORKLOADS}/w?fieldValidation=Strict", json=patch, headers=headers)
    assert patched.json()["spec"] == workload(3)["spec"]


def test_admission_refuses_a_wrong_workload_of_v1alpha1(api: Api) -> None:
    assert api.refused("POST", WORKLOADS, json=workload(-1))[:2] == (422, "Invalid")
    assert api.refused("POST", WORKLOADS, json=workload("two"))[:2] == (400, "BadRequest")
    misspelt = workload(2) | {"spek": {}}
    message = api.refused("POST", f"{WORKLOADS}?fieldValidation=Strict", json=misspelt)[2]
    assert message.endswith('strict decoding error: unknown field "spek"')


def test_the_alpha_paths_need_the_same_rights(api: Api, tmp_path) -> None:
    api.post(WORKLOADS, workload(2))
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, bob={"namespaces": ["other"]})
    assert api.client.get(WORKLOADS, headers=bearer("ada")).status_code == 200
    assert api.client.get(WORKLOADS, headers=bearer("bob")).status_code == 403


@pytest.mark.parametrize("version", ["k135", "k136"])
def test_the_objects_of_a_real_cluster_are_shown_as_they_came(version: str) -> None:
    dumps = sorted((DATA / "kubernetes_versions").glob(f"{version}*.json"))
    items = [each for dump in dumps for each in json.loads(dump.read_text())["items"]]
    alpha = [each for each in items if each["apiVersion"].startswith("scheduling.k8s.io/v1alpha")]
    assert alpha
    for each in alpha:
        kind, written = kind_of(each), each["apiVersion"].partition("/")[2]
        stored = to_stored_version(kind, written, each)
        assert stored["metadata"]["annotations"][VERSION_ANNOTATION] == written
        assert from_stored_version(kind, written, stored)["spec"] == each["spec"]


def test_a_label_that_is_added_at_another_alpha_path_changes_no_rule(api: Api) -> None:
    api.post(WORKLOADS, workload(2))
    patched = api.client.patch(
        f"{WORKLOADS.replace('v1alpha1', 'v1alpha2')}/w",
        json={"metadata": {"labels": {"team": "a"}}},
        headers={"Content-Type": "application/merge-patch+json"},
    ).json()["metadata"]
    assert (patched["labels"], patched["annotations"]) == ({"team": "a"}, {VERSION_ANNOTATION: "v1alpha1"})
