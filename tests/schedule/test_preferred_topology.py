"""Each way in which Kueue and KAI prefer a rack, as a scheduler observes it."""

from io import BytesIO

import pytest
from msgspec.structs import replace

from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.state.stored_manifests import KAI_PREFERRED, KAI_TOPOLOGY_NAME, PREFERRED_TOPOLOGY
from ganger.exporting.redact import redact_log
from ganger.replay.replay import StoredLog, replay
from ganger.schedule.desired_status import ignored_topology_message
from ganger.store.files.importing import import_log
from ganger.worker.cluster import Cluster
from tests.schedule.test_gang_terms import KAI, RACK, Gang
from tests.schedule.test_rules import manifest, node, stored_cluster

BLOCK = "example.com/block"
OF_KAI = {KAI_PREFERRED: "rack", KAI_TOPOLOGY_NAME: "t"}
CONSTRAINT = {"topologyConstraint": {"preferredTopologyLevel": "rack", "topology": "t"}}


def topology(api_version, name, *levels):
    return {
        "apiVersion": api_version,
        "kind": "Topology",
        "metadata": {"name": name},
        "spec": {"levels": levels},
    }


def gang_in_blocks(way):
    """Only the block b has room for four Pods, in two of its three racks."""
    world = Gang(way, gpus=0)
    world.add(replace(world.state.config, gpu=GpuPolicy()))
    for name, gpus in {"aa": 3, "bb": 1, "bc": 2, "bd": 2, "ce": 1}.items():
        made = node(name, gpus)
        made["metadata"]["labels"] = {BLOCK: name[0], RACK: name[1]}
        world.see(made)
    world.see(
        topology("kueue.x-k8s.io/v1beta2", "k", {"nodeLabel": BLOCK}, {"nodeLabel": RACK}),
        topology("kai.scheduler/v1alpha1", "other", {"nodeLabel": RACK, "alias": "rack"}),
        topology("kai.scheduler/v1alpha1", "t", {"nodeLabel": BLOCK}, {"nodeLabel": RACK, "alias": "rack"}),
    )
    return world


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("on_job", [False, True])
@pytest.mark.parametrize(
    "annotations", [{PREFERRED_TOPOLOGY: RACK}, OF_KAI, {KAI_PREFERRED: RACK, KAI: BLOCK}]
)
def test_preferred_topology_annotation_packs_gang_and_redacted_log_replays(sqlite_store, annotations, on_job):
    world = gang_in_blocks("labels")
    job = world.job(4, 0)
    job["metadata"] |= {"uid": "uid-job", "annotations": annotations if on_job else {}}
    world.see(*world.pods("p", annotations={} if on_job else annotations), job)
    assert world.nodes_after_a_run() == ["bc", "bc", "bd", "bd"]
    assert ignored_topology_message(world.state, world.pod("p0")) == ""
    cluster, file = stored_cluster(world, sqlite_store), BytesIO()
    redact_log(cluster.log, file, codes={}, spool=BytesIO)
    assert b"rack" not in file.getvalue()
    file.seek(0)
    import_log(sqlite_store, "shared", file)
    assert replay(StoredLog(Cluster.open(sqlite_store, "shared", clock=cluster.clock).log)).same


@pytest.mark.parametrize("parts", [[], [{"name": "x", "minMember": 2}, {"name": "y", "minMember": 2}]])
def test_preferred_topology_of_kai_pod_group_packs_gang_into_one_block(parts):
    world = gang_in_blocks("KAI")
    world.see(
        manifest(
            "scheduling.run.ai/v2alpha2", "PodGroup", "g", {"minMember": 4, "subGroups": parts, **CONSTRAINT}
        )
    )
    for name in "xy":
        world.labels = {"kai.scheduler/subgroup-name": name} if parts else {}
        world.see(*world.pods(name, 2))
    assert world.nodes_after_a_run() == ["bc", "bc", "bd", "bd"]


def test_preferred_topology_of_one_subgroup_does_not_block_another():
    world = gang_in_blocks("KAI")
    parts = [{"name": "x", "minMember": 3, **CONSTRAINT}, {"name": "y", "minMember": 3}]
    world.see(manifest("scheduling.run.ai/v2alpha2", "PodGroup", "g", {"subGroups": parts}))
    for name, selector in {"x": None, "y": {RACK: "a"}}.items():
        world.labels = {"kai.scheduler/subgroup-name": name}
        world.see(*world.pods(name, 3, selector=selector))
    assert len(world.nodes_after_a_run()) == 6
