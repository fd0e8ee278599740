"""Host ports and DRA devices are counted like the resources that a Node lists."""

import re

import pytest

from ganger.testing import manifests
from support.questions.asking import answer
from support.questions.said_once import said_once_cluster

FOLD = "Job/genomics/fold"
PORT = {"containerPort": 29500, "hostPort": 29500, "protocol": "TCP"}


def of_kind(objects, kind, prefix=""):
    return [each for each in objects if each["kind"] == kind and each["metadata"]["name"].startswith(prefix)]


def without_node(objects, name):
    def is_there(each):
        return name in (each["metadata"]["name"], each.get("spec", {}).get("nodeName"))

    return [each for each in objects if not is_there(each)]


def requests_of_fold(objects):
    return [each["spec"]["devices"] for each in of_kind(objects, "ResourceClaim", "fold")]


def test_a_host_port_allows_one_pod_on_each_node():
    told = answer(said_once_cluster("port-is-no-pod-limit"), FOLD, forks=20)

    count, *details = told.findings[0].clauses
    assert re.search("4 nodes with 4 nvidia.com/gpu and host port TCP 29500 free.* only 2", count)
    assert any(each.startswith("nvidia.com/gpu is used by Job climate/old") for each in details)
    assert not any("Pod slots" in each.change for each in told.would_help)


def test_the_job_that_uses_the_host_port_is_named():
    objects = said_once_cluster("port-is-no-pod-limit")
    for pod in of_kind(objects, "Pod", "old"):
        pod["spec"]["containers"] = [{"name": "main", "image": "old", "ports": [PORT]}]

    count, *details = answer(objects, FOLD, forks=20).findings[0].clauses

    assert re.search("4 nodes with host port TCP 29500 free.* only 2", count)
    assert "host port TCP 29500 is used by Job climate/old (on 2 nodes, for 7h18m)" in details


def test_a_host_port_can_need_more_nodes_than_exist():
    told = answer(without_node(said_once_cluster("port-is-no-pod-limit"), "b200-01"), FOLD)

    assert told.findings[0].clauses[:2] == (
        "it needs 4 nodes with pool=b200, and there are only 3",
        "each of its 4 Pods requests host port TCP 29500, and needs a node of its own",
    )


def test_without_a_selector_a_host_port_needs_nodes_with_the_gpus():
    objects = without_node(said_once_cluster("port-is-no-pod-limit"), "b200-01")
    for pod in of_kind(objects, "Pod", "fold"):
        del pod["spec"]["nodeSelector"]

    told = answer(objects, FOLD)

    assert told.findings[0].summary == "it needs 4 nodes with nvidia.com/gpu, and there are only 3"


def test_devices_are_counted_and_their_users_are_named_as_jobs():
    told = answer(said_once_cluster("devices-are-counted"), FOLD, forks=20)

    count, *details = told.findings[0].clauses
    assert re.search("3 nodes with 8 gpu.nvidia.com devices free.* only 1", count)
    assert "gpu.nvidia.com devices are used by Job climate/old (6, for 6h21m)" in details
    assert not any("ResourceClaim" in each or "old-0" in each for each in details)


def test_a_tainted_device_is_not_counted_and_its_taint_is_named():
    objects = said_once_cluster("devices-are-counted")
    for published in of_kind(objects, "ResourceSlice")[:2]:
        published["spec"]["devices"][7]["taints"] = [{"key": "xid", "effect": "NoSchedule"}]

    main = answer(objects, FOLD).findings[0]

    assert re.search("3 nodes with pool=b200.* only 2 ", main.summary)
    assert "b200-[01-02] have only 7 gpu.nvidia.com devices" in main.text
    assert "the taint xid:NoSchedule of the driver is not tolerated" in main.text


def with_constraint(objects):
    for devices in requests_of_fold(objects):
        devices["constraints"] = [{"matchAttribute": "gpu.nvidia.com/productName"}]


def with_alternatives(objects):
    for devices in requests_of_fold(objects):
        exactly = devices["requests"][0].pop("exactly")
        devices["requests"][0]["firstAvailable"] = [{"name": name, **exactly} for name in ("a", "b")]


def with_all_devices(objects):
    for devices in requests_of_fold(objects):
        devices["requests"][0]["exactly"] = {"deviceClassName": "gpu.nvidia.com", "allocationMode": "All"}


def with_partitions(objects):
    counters = {"memory": {"value": "1"}}
    published = of_kind(objects, "ResourceSlice")[0]["spec"]
    published["sharedCounters"] = [{"name": "card", "counters": counters}]
    published["devices"][0]["consumesCounters"] = [{"counterSet": "card", "counters": counters}]


def with_a_leftover_claim(objects):
    claim = of_kind(objects, "ResourceClaim", "old")[0]
    del claim["status"]["reservedFor"]


def with_a_shared_claim(objects):
    name = of_kind(objects, "ResourceClaim", "fold")[0]["metadata"]["name"]
    for pod in of_kind(objects, "Pod", "fold"):
        pod["spec"]["resourceClaims"] = [{"name": "gpu", "resourceClaimName": name}]
        del pod["status"]["resourceClaimStatuses"]


@pytest.mark.parametrize(
    "change",
    [
        with_constraint,
        with_alternatives,
        with_all_devices,
        with_partitions,
        with_a_leftover_claim,
        with_a_shared_claim,
    ],
)
def test_claims_that_cannot_be_counted_get_no_count(change):
    objects = said_once_cluster("devices-are-counted")
    change(objects)

    main = answer(objects, FOLD).findings[0]

    assert not main.shortage
    assert "ResourceClaim" in main.text


@pytest.mark.parametrize("has_selector", [True, False])
def test_a_node_without_its_driver_is_named_once(has_selector):
    objects = said_once_cluster("devices-are-counted")
    objects.remove(of_kind(objects, "ResourceSlice", "b200-01")[0])
    for pod in () if has_selector else of_kind(objects, "Pod", "fold"):
        del pod["spec"]["nodeSelector"]

    main = answer(objects, FOLD).findings[0]

    assert main.shortage
    (fact,) = (each for each in main.clauses if "b200-01" in each)
    assert "no ResourceSlice of gpu.nvidia.com, unlike b200-02" in fact


@pytest.mark.parametrize(
    ("nodes", "fact"),
    [
        (["b200-01"], "b200-01 has a DaemonSet's Pod that uses host port TCP 29500"),
        (
            ["b200-01", "b200-02", "b200-03", "b200-04"],
            "it requests host port TCP 29500, which a DaemonSet uses on every node with pool=b200",
        ),
    ],
)
def test_a_host_port_of_a_daemon_set_never_gets_free(nodes, fact):
    objects = said_once_cluster("port-is-no-pod-limit")
    owner = {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "name": "agent",
        "uid": "agent",
        "controller": True,
    }
    for node in nodes:
        agent = manifests.pod(f"agent-{node}", namespace="climate", node=node, ports=[PORT])
        agent["metadata"] |= {"uid": f"agent-{node}", "ownerReferences": [owner]}
        objects.append(agent | {"status": {"phase": "Running"}})

    main = answer(objects, FOLD).findings[0]

    assert main.shortage.horizon == "ifEmpty"
    assert fact in main.summary
