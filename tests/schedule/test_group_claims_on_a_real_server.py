"""A gang that shares a claim of its PodGroup: `ganger schedule` leaves the claim as kube-scheduler does.

ganger has only the rights of deploy/scheduler/.
"""

import subprocess
from contextlib import contextmanager

import pytest

from support.api_servers.real_api_server import Gates, needs_pod_groups, wait_until
from support.commands.serving import GANGER
from support.native_gangs.real_play import kube_scheduler
from support.objects import devices
from support.objects.build import group, node, pod
from support.real_cluster.cluster import node_of, shared_cluster

pytestmark = needs_pod_groups

DRA = "/apis/resource.k8s.io/v1"
PATHS = {
    "DeviceClass": f"{DRA}/deviceclasses",
    "ResourceSlice": f"{DRA}/resourceslices",
    "ResourceClaim": f"{DRA}/namespaces/default/resourceclaims",
    "ResourceClaimTemplate": f"{DRA}/namespaces/default/resourceclaimtemplates",
}
FROM_TEMPLATE = {"name": "link", "resourceClaimTemplateName": "link"}
BY_NAME = {"name": "link", "resourceClaimName": "link"}


@contextmanager
def cluster_with_a_gang(folder, entry, **device):
    """Only the node `b` has a device."""
    with shared_cluster(folder, controllers="resource-claim-controller", gates=Gates.ALPHA) as cluster:
        cluster.paths |= PATHS
        claim = devices.claim("link")
        template = devices.resource("ResourceClaimTemplate", "link", spec=claim["spec"])
        cluster.create(node("a"), node("b"), devices.resource("DeviceClass", "gpu"))
        cluster.create(devices.pool([devices.device("d0", **device)], "b"))
        cluster.create(claim if entry is BY_NAME else template, group("g", 2, resourceClaims=[entry]))
        cluster.create(member("g-0", entry), member("g-1", entry))
        yield cluster


def member(name, entry):
    return pod(name, cpu=1, group="g", schedulerName="ganger", resourceClaims=[entry])


def bind_gang_and_a_late_member(cluster, entry):
    cluster.wait_for(lambda pods: all(map(node_of, pods.values())), "the gang is bound")
    cluster.create(member("g-2", entry))
    pods = cluster.wait_for(lambda pods: all(map(node_of, pods.values())), "the late member is bound")
    (claim,) = cluster.objects("ResourceClaim").values()
    (consumer,) = claim["status"]["reservedFor"]
    assert consumer.pop("uid") == cluster.objects("PodGroup")["g"]["metadata"]["uid"]
    allocation = claim["status"]["allocation"]
    allocation.pop("allocationTimestamp", None)
    return list(map(node_of, pods.values())), consumer, allocation, claim["metadata"]["finalizers"]


def ganger(store, *words):
    return subprocess.run([GANGER, "--store", store, *words], capture_output=True, text=True, check=False)


@pytest.mark.parametrize("entry", [FROM_TEMPLATE, BY_NAME], ids=["template", "claim"])
def test_gang_is_bound_and_its_claim_is_reserved_as_by_kube_scheduler(entry, tmp_path_factory):
    with cluster_with_a_gang(tmp_path_factory.mktemp("kube"), entry) as cluster, kube_scheduler(cluster):
        expected = bind_gang_and_a_late_member(cluster, entry)
    with cluster_with_a_gang(tmp_path_factory.mktemp("ganger"), entry) as cluster:
        store = str(cluster.folder / "ganger.db")
        with cluster.ganger(store):
            assert bind_gang_and_a_late_member(cluster, entry) == expected
    assert ganger(store, "replay").returncode == 0


def test_gang_with_binding_conditions_is_rejected_and_why_says_so(tmp_path):
    def messages():
        statuses = (each["status"] for each in cluster.objects("Pod").values())
        return [each.get("message", "") for status in statuses for each in status.get("conditions", ())]

    attached = {"bindingConditions": ["Attached"], "bindingFailureConditions": ["Failed"]}
    with cluster_with_a_gang(tmp_path, BY_NAME, **attached) as cluster:
        store = str(cluster.folder / "ganger.db")
        with cluster.ganger(store):
            wait_until(lambda: any("binding conditions" in each for each in messages()), "it is rejected")
            told = ganger(store, "why", "podgroup/g").stdout
        assert not cluster.objects("ResourceClaim")["link"]["status"]
    assert "cannot start" in told
    assert "binding conditions" in told
