"""Exclusive topology with a real API server. The test makes the Pods, in the order of the operators."""

import subprocess
from collections.abc import Iterator

import pytest

from ganger.testing.manifests import Manifest, node, pod
from support.api_servers.real_api_server import TIMEOUT_S, needs_assets, wait_until
from support.commands.serving import GANGER
from support.objects.leaders import RACK, Unit, group_of_set, job_of_set
from support.real_cluster import large_gang
from support.real_cluster.cluster import RealCluster, is_unschedulable, node_of, shared_cluster

pytestmark = needs_assets

PATHS = {
    "Job": "/apis/batch/v1/namespaces/default/jobs",
    "LeaderWorkerSet": "/apis/leaderworkerset.x-k8s.io/v1/namespaces/default/leaderworkersets",
}
SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
CRD = {
    "metadata": {"name": "leaderworkersets.leaderworkerset.x-k8s.io"},
    "spec": {
        "group": "leaderworkerset.x-k8s.io",
        "scope": "Namespaced",
        "names": {"kind": "LeaderWorkerSet", "plural": "leaderworkersets"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": SCHEMA}],
    },
}


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    with shared_cluster(tmp_path_factory.mktemp("followers")) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared: RealCluster) -> Iterator[RealCluster]:
    yield shared
    shared.clear()


def create_job_and_leader(cluster: RealCluster, unit: Unit) -> None:
    given = unit.job["metadata"].pop("uid")
    made = cluster.client.post(PATHS[unit.job["kind"]], json=unit.job).raise_for_status().json()
    for each in (unit.leader, *unit.later):
        del each["metadata"]["uid"]
        if (owner := each["metadata"]["ownerReferences"][0])["uid"] == given:
            owner["uid"] = made["metadata"]["uid"]
    cluster.create(unit.leader)


def racks_of(cluster: RealCluster, *pods: Manifest) -> str:
    """Once each is decided: the rack of each, or `-` if it is refused."""
    names = [each["metadata"]["name"] for each in pods]
    found = cluster.wait_for(
        lambda now: all(node_of(now[name]) or is_unschedulable(now[name]) for name in names),
        f"{names} are bound or refused",
    )
    return "".join((node_of(found[name]) or "-")[0] for name in names)


def test_leaders_are_bound_where_their_followers_fit_and_no_other_pod_takes_that_room(cluster, tmp_path):
    store = str(tmp_path / "ganger.db")
    cluster.client.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json=CRD)
    wait_until(lambda: cluster.client.get(PATHS["LeaderWorkerSet"]).is_success, "the CRD is served")
    names = "a1 b1 b2 c1 c2 d1 d2 d3".split()
    cluster.create(*(node(name, gpu=1, labels={RACK: name[0]}) for name in names))
    with cluster.ganger(store, "--policy", "gpu") as first:
        serve = group_of_set("serve", 4, leader_gpus=0)
        create_job_and_leader(cluster, serve)
        assert racks_of(cluster, serve.leader) == "d"
        jobs = [job_of_set("train", 2, index=index, replicas=2) for index in range(2)]
        for each in jobs:
            create_job_and_leader(cluster, each)
        racks = racks_of(cluster, *(each.leader for each in jobs))
        assert sorted(racks) == ["b", "c"]
        others = [pod(f"other-{number}", gpu=1, schedulerName="ganger") for number in range(2)]
        cluster.create(*others)
        assert racks_of(cluster, *others) == "a-"
        first.terminate()
        first.wait(TIMEOUT_S)
    with cluster.ganger(store, "--policy", "gpu"):
        followers = [*jobs[0].followers(racks[0]), *jobs[1].followers(racks[1]), *serve.followers("d")]
        for each in followers:
            cluster.create(each)
        assert racks_of(cluster, *followers, others[1]) == f"{racks}ddd-"
    assert "Traceback" not in cluster.notes()
    replay = subprocess.run([GANGER, "--store", store, "replay"], capture_output=True, text=True, check=False)
    assert replay.returncode == 0, replay.stdout + replay.stderr


def test_the_large_gang_of_the_demo_starts_although_small_jobs_keep_coming(cluster, tmp_path):
    with cluster.ganger(str(tmp_path / "ganger.db"), *large_gang.immediate_hold_options(tmp_path)):
        assert list(large_gang.gpus_of_gang_and_small_jobs(cluster, "ganger")) == [
            (0, 3),
            (0, 2),
            (0, 1),
            (4, 0),
        ]
