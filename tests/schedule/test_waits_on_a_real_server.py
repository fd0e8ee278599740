"""A wait survives the loss of the store and an eviction by Kueue. A stand-in writes Kueue's objects."""

from collections.abc import Iterator
from contextlib import ExitStack
from copy import deepcopy

import pytest

from ganger.cli.main import run
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.testing.manifests import Manifest
from ganger.worker.clocks import wall_us
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.cluster import RealCluster, shared_cluster
from tests.schedule.test_gpu_policy_on_a_real_server import World, job, name_of
from tests.schedule.test_whole_gangs_on_a_real_server import VOLCANO_CRD

pytestmark = needs_assets

WORKLOADS = "/apis/kueue.x-k8s.io/v1beta2/namespaces/default/workloads"
MERGE = {"Content-Type": "application/merge-patch+json"}


@pytest.fixture
def cluster(tmp_path) -> Iterator[RealCluster]:
    crd = deepcopy(VOLCANO_CRD)
    crd["metadata"]["name"] = "workloads.kueue.x-k8s.io"
    crd["spec"] |= {"group": "kueue.x-k8s.io", "names": {"kind": "Workload", "plural": "workloads"}}
    crd["spec"]["versions"][0]["name"] = "v1beta2"
    with shared_cluster(tmp_path, controllers="job") as cluster:
        cluster.client.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json=crd)
        wait_until(lambda: cluster.client.get(WORKLOADS).is_success, "the CRD is served")
        yield cluster


def set_admitted(cluster: RealCluster, is_admitted: bool) -> None:
    """What Kueue does to the Workload and the Job when it admits them, and when `waitForPodsReady` ends."""
    conditions = [
        {"type": "QuotaReserved", "status": str(is_admitted)},
        {"type": "Admitted", "status": str(is_admitted)},
        *([] if is_admitted else [{"type": "Evicted", "status": "True", "reason": "PodsReadyTimeout"}]),
    ]
    status = {"status": {"conditions": conditions}}
    cluster.client.patch(f"{WORKLOADS}/job-queued", json=status, headers=MERGE).raise_for_status()
    cluster.patch("Job", "queued", {"spec": {"suspend": not is_admitted}})


def created(manifest: Manifest) -> int:
    return parse_rfc3339(manifest["metadata"]["creationTimestamp"])


def next_second() -> int:
    """The cluster's times are whole seconds."""
    second = (wall_us() // SECOND + 1) * SECOND
    wait_until(lambda: wall_us() >= second, "the next second begins")
    return second


def test_waits_survive_an_eviction_by_kueue_and_a_lost_store(cluster: RealCluster) -> None:
    with ExitStack() as stack:
        world = World(cluster, stack)
        world.schedule_with({"policy": "gpu"})
        world.nodes(2)
        world.create(job("runs"))
        world.running("runs", 1)
        gated = job("gated", 2)
        gated["spec"]["template"]["spec"]["schedulingGates"] = [{"name": "example.com/later"}]
        world.create(gated, job("plain", 2), job("queued", 2, suspend=True))
        complete = max(map(created, world.refused("plain", 2)))
        uid = cluster.objects("Job")["queued"]["metadata"]["uid"]
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "queued", "uid": uid, "controller": True}
        workload = {
            "apiVersion": "kueue.x-k8s.io/v1beta2",
            "kind": "Workload",
            "metadata": {"name": "job-queued", "ownerReferences": [owner]},
            "spec": {"podSets": [{"name": "main", "count": 2}]},
        }
        workload = cluster.client.post(WORKLOADS, json=workload).raise_for_status().json()
        said = f"which has waited since {workload['metadata']['creationTimestamp']}"

        set_admitted(cluster, True)
        assert said in world.told(world.refused("queued", 2)[0], "NodesHeld")
        set_admitted(cluster, False)
        wait_until(lambda: not world.active("queued"), "the Job controller has deleted its Pods")
        ungated = next_second()
        for each in world.active("gated"):
            cluster.patch("Pod", name_of(each), {"spec": {"schedulingGates": None}})
        world.refused("gated", 2)
        set_admitted(cluster, True)
        world.refused("queued", 2)
        world.rest()
        assert run(["--store", world.store, "replay"]) == 0
        world.stop()

    lost = next_second()
    with ExitStack() as stack:
        world = World(cluster, stack, "new.db")
        world.schedule_with({"policy": "gpu"})
        names = [f"PodGroup/default/{name}" for name in ("plain", "queued", "gated")]

        def waits() -> list[int]:
            world.log.refresh()
            entities = world.log.state.queue.entities
            return [
                entities[name].timestamp for name in names if name in entities and entities[name].rejected
            ]

        wait_until(lambda: len(waits()) == len(names), "all are refused again")
        plain, queued, once_gated = waits()
        assert (plain, queued) == (complete, created(workload))
        assert ungated <= once_gated < lost
