"""`ganger schedule` asks only for nodes that can start a gang.

Karpenter and Cluster Autoscaler buy nodes for the Pods whose reason is `Unschedulable`, and for no others.
"""

import pytest

from ganger.interpreting.workloads.read_kinds.published_policy import LEASES
from ganger.testing.manifests import GPU, node, pod
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.cluster import condition_of, gang_labels, node_of, shared_cluster

pytestmark = [needs_assets, pytest.mark.slow]

ZONE, POOLS = "topology.kubernetes.io/zone", "/apis/karpenter.sh/v1/nodepools"
SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
CRD = {
    "metadata": {"name": "nodepools.karpenter.sh"},
    "spec": {
        "group": "karpenter.sh",
        "scope": "Cluster",
        "names": {"kind": "NodePool", "plural": "nodepools"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": SCHEMA}],
    },
}
POOL = {
    "apiVersion": "karpenter.sh/v1",
    "kind": "NodePool",
    "metadata": {"name": "gpu"},
    "spec": {"limits": {GPU: 24}, "template": {"spec": {}}},
}
IN_ONE_ZONE = {"kueue.x-k8s.io/podset-required-topology": ZONE}
ASKS, WITHHELD, WAITS = "Unschedulable", "UnschedulableWithoutScaleUp", "WaitingForGang"


def gang(name, size, minimum, annotations=(), **spec):
    for index in range(size):
        made = pod(
            f"{name}-{index}", gpu=8, labels=gang_labels(name, minimum), schedulerName="ganger", **spec
        )
        made["metadata"]["annotations"] = dict(annotations)
        yield made


def wait_for_reasons(cluster, **reasons):
    def has_reasons(pods):
        found = {(name.partition("-")[0], condition_of(each).get("reason")) for name, each in pods.items()}
        return {each for each in found if each[0] in reasons} == set(reasons.items())

    return cluster.wait_for(has_reasons, f"the reasons are {reasons}")


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("policy", ["gpu", "kube-scheduler"])
def test_pods_are_unschedulable_only_if_new_nodes_can_start_their_gang(tmp_path, policy):
    term = {"topologyKey": ZONE, "labelSelector": {"matchLabels": gang_labels("near", 2)}}
    near = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    with shared_cluster(tmp_path) as cluster:
        cluster.client.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json=CRD)
        wait_until(lambda: cluster.client.post(POOLS, json=POOL).is_success, "the CRD is served")
        with cluster.ganger(str(tmp_path / "ganger.db"), "--policy", policy):
            cluster.create(*gang("short", 1, 2), *gang("large", 4, 4), *gang("small", 3, 3))
            cluster.create(*gang("zone", 2, 2, IN_ONE_ZONE), *gang("near", 2, 2, IN_ONE_ZONE, affinity=near))
            pods = wait_for_reasons(
                cluster, short=WAITS, large=WITHHELD, small=ASKS, zone=WITHHELD, near=ASKS
            )
            assert "the limits of NodePool gpu" in condition_of(pods["large-0"])["message"]

            raised, merging = (
                {"spec": {"limits": {GPU: 32}}},
                {"Content-Type": "application/merge-patch+json"},
            )
            cluster.client.patch(f"{POOLS}/gpu", json=raised, headers=merging).raise_for_status()
            wait_for_reasons(cluster, large=ASKS)

            # Nodes that use up the limit go without a new attempt for the gang.
            cluster.create(
                node("cordoned", gpu=8, labels={"karpenter.sh/nodepool": "gpu"}, unschedulable=True)
            )
            cluster.client.patch(f"{POOLS}/gpu", json={"spec": {"limits": {GPU: 33}}}, headers=merging)
            wait_for_reasons(cluster, large=WITHHELD)
            cluster.client.delete("/api/v1/nodes/cordoned").raise_for_status()
            assert not any(map(node_of, wait_for_reasons(cluster, large=ASKS).values()))
        cluster.client.delete(f"{POOLS}/gpu")
        assert "Traceback" not in cluster.notes()


def trigger_scale_up(cluster):
    """Answer the Pods that ask for nodes, as Cluster Autoscaler does. Return the nodes that will arrive."""
    asking = [each for each in cluster.objects("Pod").values() if condition_of(each).get("reason") == ASKS]
    for each in asking:
        about = {field: each["metadata"][field] for field in ("name", "namespace", "uid")}
        event = {
            "metadata": {"generateName": "scale-up-"},
            "involvedObject": {"apiVersion": "v1", "kind": "Pod", **about},
            "source": {"component": "cluster-autoscaler"},
            "reason": "TriggeredScaleUp",
            "message": f"pod triggered scale-up: [{{gpu 0->{len(asking)} (max: 8)}}]",
        }
        cluster.client.post("/api/v1/namespaces/default/events", json=event).raise_for_status()
    return [node(f"for-{each['metadata']['name']}", gpu=8, labels={ZONE: "a"}) for each in asking]


def test_zone_gangs_ask_only_with_the_setting_and_keep_asking_while_nodes_arrive(tmp_path):
    store = str(tmp_path / "ganger.db")
    with shared_cluster(tmp_path) as cluster:
        cluster.create(*gang("first", 2, 2, IN_ONE_ZONE), *gang("second", 2, 2, IN_ONE_ZONE))
        with cluster.ganger(store, "--policy", "gpu"):
            wait_for_reasons(cluster, first=WITHHELD, second=WITHHELD)
        with cluster.ganger(store, "--single-zone-node-groups"):
            wait_for_reasons(cluster, first=ASKS, second=ASKS)
            lease = f"{LEASES}/ganger"
            wait_until(lambda: "singleZoneNodeGroups" in cluster.client.get(lease).text, "it is published")
        arriving = trigger_scale_up(cluster)
        with cluster.ganger(store):
            cluster.create(*gang("third", 2, 2, IN_ONE_ZONE))
            wait_for_reasons(cluster, first=ASKS, second=ASKS, third=WITHHELD)
            cluster.create(*arriving)
            cluster.wait_for(lambda pods: len(list(filter(node_of, pods.values()))) == 4, "two gangs start")
        assert "Traceback" not in cluster.notes()
