"""The cost of a write is bounded by its size, and large writes are admitted before the cluster's lock."""

import json
import threading
from typing import Any
from unittest.mock import patch

import pytest

from ganger.api.body_turns import MAX_BODY_BYTES, SMALL_BODY_BYTES
from ganger.api.kubernetes.patches import JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, _parse_patch
from ganger.api.kubernetes.strategic_merge import MAX_SAME_KEY
from ganger.domain.errors import AlreadyExists, FieldError, Invalid
from ganger.domain.kube.kinds import POD
from ganger.domain.nodes.plugins import installed
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.core import Pod
from ganger.interpreting.admission.api_types.go_types import WrongTypes
from ganger.interpreting.admission.api_types.scheduling import Workload
from ganger.worker.prepared_admission import PreparedAdmission
from support.objects.build import node, pod
from support.running.api_world import NODES, PODS, SCHEDULING, Api

MANY = 20 * faults.MAX_ERRORS
EMPTY: list[Any] = [{}] * MANY
BAD_NAMES = {f"-{number}": "1" for number in range(MANY)}
WORKLOADS = f"{SCHEDULING}/namespaces/default/workloads"


def pod_with(**spec: Any) -> dict[str, Any]:
    manifest = pod("p")
    return manifest | {"spec": manifest["spec"] | spec}


def send_patch(api: Api, media_type: str, patch: Any, path: str = f"{PODS}/p") -> Any:
    return api.client.patch(path, content=json.dumps(patch), headers={"Content-Type": media_type})


@pytest.fixture
def error_threads(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The name of the thread that made each field error."""
    threads: list[str] = []

    def make_error(*fields: str) -> FieldError:
        threads.append(threading.current_thread().name)
        return FieldError(*fields)

    monkeypatch.setattr(faults, "FieldError", make_error)
    return threads


@pytest.mark.parametrize(
    ("path", "manifest"),
    [
        pytest.param(PODS, pod_with(containers=EMPTY), id="containers"),
        pytest.param(PODS, pod_with(containers=[{"ports": EMPTY}]), id="ports"),
        pytest.param(PODS, pod_with(containers=[{"resources": {"limits": BAD_NAMES}}]), id="limits"),
        pytest.param(PODS, pod_with(schedulingGates=[{"name": "a"}] * MANY), id="duplicates"),
        pytest.param(PODS, pod_with(tolerations=EMPTY), id="tolerations"),
        pytest.param(PODS, pod_with(topologySpreadConstraints=EMPTY), id="spread"),
        pytest.param(NODES, node("n") | {"spec": {"taints": EMPTY}}, id="taints"),
        pytest.param(NODES, {"metadata": {"name": "n", "labels": BAD_NAMES}}, id="labels"),
        pytest.param(NODES, {"metadata": {"name": "n", "ownerReferences": EMPTY}}, id="owners"),
        pytest.param(WORKLOADS, {"spec": {"compositePodGroupTemplates": EMPTY}}, id="templates"),
    ],
)
def test_validation_stops_at_the_errors_that_it_reports(
    api: Api, error_threads: list[str], path: str, manifest: dict[str, Any]
) -> None:
    reply = api.client.post(path, json=manifest)
    assert len(reply.json()["details"]["causes"]) == faults.MAX_ERRORS + 1
    assert len(error_threads) < faults.MAX_ERRORS + 10


def test_validation_of_a_configuration_stops_at_the_errors_that_it_reports(api, monkeypatch):
    looked_for = []
    monkeypatch.setattr(installed, "_LOADERS", [looked_for.append])
    plugins = {"score": {"enabled": [{"name": name} for name in BAD_NAMES]}}
    assert api.client.put("/ganger/v1/config", json={"profiles": [{"plugins": plugins}]}).status_code == 422
    assert len(looked_for) == faults.MAX_ERRORS + 1


def test_errors_that_repeat_a_long_text_stop_early(api: Api) -> None:
    claims = [{"name": f"claim-{number}", "resourceClaimName": "c"} for number in range(MANY)]
    container = {"name": "a", "image": "a", "resources": {"claims": [{"name": "other"}] * 900}}
    reply = api.client.post(PODS, json=pod_with(resourceClaims=claims, containers=[container]))
    assert len(reply.content) <= faults.MAX_REFUSAL_BYTES
    assert reply.json()["message"].endswith("this and any further errors are not listed]")


def test_decoding_stops_at_the_errors_that_it_reports() -> None:
    with pytest.raises(WrongTypes) as wrong:
        Pod.read({"spec": {"containers": [1] * MANY}})
    assert len(wrong.value.faults) == faults.MAX_ERRORS + 1


def test_a_wrong_type_below_many_lists_is_not_decoded_twice_for_each() -> None:
    spec: Any = {"name": 1}
    for _ in range(45):
        spec = {"compositePodGroupTemplates": [spec]}
    with pytest.raises(WrongTypes):
        Workload.read({"spec": spec})


def test_strict_validation_lists_only_the_first_unknown_fields(api: Api) -> None:
    *_, message = api.refused("POST", PODS, json=pod("p") | BAD_NAMES, params={"fieldValidation": "Strict"})
    assert message.endswith(", and 19,000 more")


def test_large_objects_and_patches_are_validated_before_the_lock(api: Api, error_threads: list[str]) -> None:
    api.post(PODS, pod("p") | {"a": "x" * SMALL_BODY_BYTES}, pod("small"))
    assert send_patch(api, MERGE_PATCH, {"spec": {"tolerations": EMPTY}}, f"{PODS}/small").status_code == 422
    assert api.client.post(PODS, json=pod_with(nodeSelector=BAD_NAMES)).status_code == 422
    assert send_patch(api, MERGE_PATCH, {"spec": {"tolerations": [{}]}}).status_code == 422
    assert {name.rpartition("_")[0] for name in error_threads} == {"admission"}


def test_a_prepared_admission_is_repeated_only_if_what_it_read_has_changed(api: Api) -> None:
    cluster = api.served.requests.cluster
    batch = cluster.new_batch()
    prepared = PreparedAdmission(batch.admission_of_new_object(pod("p"), namespace=None), cluster)
    admitted = prepared(batch)
    api.post(PODS, pod("other"))
    assert prepared(cluster.new_batch()) is admitted
    api.post(PODS, pod("p"))
    with pytest.raises(AlreadyExists):
        prepared(cluster.new_batch())


def test_a_prepared_refusal_ends_with_its_reason(api: Api) -> None:
    cluster = api.served.requests.cluster
    batch = cluster.new_batch()
    admission = batch.admission_of_new_object(pod_with(priorityClassName="high"), namespace=None)
    prepared = PreparedAdmission(admission, cluster)
    api.post("/apis/scheduling.k8s.io/v1/priorityclasses", {"metadata": {"name": "high"}, "value": 7})
    assert prepared(cluster.new_batch()).object["spec"]["priority"] == 7


def test_a_prepared_admission_locks_each_read_and_does_not_validate_an_invalid_object_again(api):
    cluster, was_locked = api.served.cluster, []

    def admission(view):
        view.read("Pod", "default/p")
        raise Invalid("it is invalid")

    batch = cluster.new_batch()
    batch.read = lambda *_: was_locked.append(cluster.lock.is_locked)
    with patch.object(cluster, "new_batch", return_value=batch):
        prepared = PreparedAdmission(admission, cluster)
    api.post(PODS, pod("p"))
    with pytest.raises(Invalid):
        prepared(batch)
    assert was_locked == [True]


def test_yaml_aliases_may_not_expand_a_body_beyond_the_limit(api):
    body = f"metadata: {{name: p}}\na: [&a {'x' * 10_000}{', *a' * 400}]\n"
    assert (
        api.client.post(PODS, content=body, headers={"Content-Type": "application/yaml"}).status_code == 413
    )


def test_a_json_patch_gives_the_same_when_it_is_applied_again() -> None:
    operations = [{"op": "add", "path": "/a", "value": []}, {"op": "add", "path": "/a/-", "value": 1}]
    change = _parse_patch(operations, JSON_PATCH, POD)
    assert [change({}), change({})] == [{"a": [1]}, {"a": [1]}]


@pytest.mark.parametrize(("count", "code"), [(MAX_SAME_KEY, 200), (MAX_SAME_KEY + 1, 400)])
def test_a_patch_may_not_merge_into_one_item_without_end(api: Api, count: int, code: int) -> None:
    api.post(PODS, pod("p"))
    patch = {"spec": {"containers": [{"name": pod("p")["spec"]["containers"][0]["name"]}] * count}}
    assert send_patch(api, STRATEGIC_MERGE_PATCH, patch).status_code == code


HALF = "x" * (MAX_BODY_BYTES // 2)


@pytest.mark.parametrize(
    ("path", "media_type", "patch"),
    [
        pytest.param("", MERGE_PATCH, {"b": HALF}, id="merge"),
        pytest.param("", STRATEGIC_MERGE_PATCH, {"b": HALF}, id="strategic"),
        pytest.param("", JSON_PATCH, [{"op": "add", "path": "/b", "value": HALF}], id="add"),
        pytest.param("", JSON_PATCH, [{"op": "copy", "from": "/status/a", "path": "/b"}], id="copy"),
        pytest.param("?dryRun=All", MERGE_PATCH, {"b": HALF}, id="dry run"),
        pytest.param("/status", MERGE_PATCH, {"status": {"b": HALF}}, id="status"),
        pytest.param("", MERGE_PATCH, {"status": {"a": None, "b": HALF}}, id="a removal that has no effect"),
    ],
)
def test_a_patch_may_not_grow_an_object_beyond_the_limit(
    api: Api, path: str, media_type: str, patch: Any
) -> None:
    (before,) = api.post(PODS, pod("p") | {"status": {"a": HALF}})
    reply = send_patch(api, media_type, patch, f"{PODS}/p{path}")
    assert (reply.status_code, reply.json()["reason"]) == (413, "RequestEntityTooLarge")
    assert api.get(f"{PODS}/p") == before


def test_a_put_of_the_status_may_not_grow_an_object_beyond_the_limit(api: Api) -> None:
    api.post(PODS, pod("p") | {"a": HALF})
    code, *_ = api.refused("PUT", f"{PODS}/p/status", json=pod("p") | {"status": {"b": HALF}})
    assert code == 413


def test_copies_that_double_an_object_are_refused_before_it_is_built(api: Api) -> None:
    api.post(PODS, pod("p"))
    patch = [{"op": "copy", "from": "/spec", "path": f"/spec/a{number}"} for number in range(60)]
    assert send_patch(api, JSON_PATCH, patch).status_code == 422


def test_an_object_beyond_the_limit_can_be_changed_scheduled_and_deleted(api: Api) -> None:
    large = pod("p") | {"a": HALF * 3}
    large["metadata"] |= {"finalizers": ["example.com/a", "example.com/b"]}
    api.served.requests.cluster.apply([node("n"), large])
    api.settle()
    assert api.get(f"{PODS}/p")["status"]["phase"] == "Running"
    for number in range(12):  # the generation gets a second digit
        image = {"op": "add", "path": "/spec/containers/0/image", "value": "ab"[number % 2]}
        assert send_patch(api, JSON_PATCH, [image]).status_code == 200
    assert send_patch(api, MERGE_PATCH, {"b": "more"}).status_code == 413
    assert api.client.delete(f"{PODS}/p", params={"gracePeriodSeconds": 0}).status_code == 200
    for _ in range(2):
        assert (
            send_patch(api, JSON_PATCH, [{"op": "remove", "path": "/metadata/finalizers/0"}]).status_code
            == 200
        )
    assert api.client.get(f"{PODS}/p").status_code == 404
