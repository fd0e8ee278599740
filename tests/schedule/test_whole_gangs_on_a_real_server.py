"""All or nothing, with the real Job controller: a Job that is made again, waves, and required topologies."""

import json
import shlex
import subprocess
from collections.abc import Iterator

import pytest

from ganger.testing.manifests import Manifest, node, pod
from support.api_servers.real_api_server import needs_assets, wait_until
from support.commands.serving import GANGER
from support.real_cluster.cluster import (
    RealCluster,
    condition_of,
    gang_labels,
    has_ended,
    is_unschedulable,
    node_of,
    shared_cluster,
)

pytestmark = needs_assets

RACK = "example.com/rack"
KUEUE = "kueue.x-k8s.io/podset-required-topology"
KAI = "kai.scheduler/topology-required-placement"
VOLCANO_GROUPS = "/apis/scheduling.volcano.sh/v1beta1/namespaces/default/podgroups"
VOLCANO_CRD = {
    "metadata": {"name": "podgroups.scheduling.volcano.sh"},
    "spec": {
        "group": "scheduling.volcano.sh",
        "scope": "Namespaced",
        "names": {"kind": "PodGroup", "plural": "podgroups"},
        "versions": [
            {
                "name": "v1beta1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
                },
            }
        ],
    },
}


def ganger(cluster: RealCluster, *words: str) -> subprocess.CompletedProcess[str]:
    command = [GANGER, "--store", str(cluster.folder / "ganger.db"), *words]
    return subprocess.run(command, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    with shared_cluster(tmp_path_factory.mktemp("whole"), controllers="job") as cluster:
        cluster.client.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json=VOLCANO_CRD)
        wait_until(lambda: cluster.client.get(VOLCANO_GROUPS).is_success, "the CRD is served")
        with cluster.ganger(str(cluster.folder / "ganger.db")):
            yield cluster
        assert "Traceback" not in cluster.notes()
        replay = ganger(cluster, "replay")
        assert replay.returncode == 0, replay.stdout + replay.stderr


@pytest.fixture
def cluster(shared: RealCluster) -> Iterator[RealCluster]:
    yield shared
    shared.clear()


def job(name: str, size: int, completions: int | None = None, **metadata: object) -> Manifest:
    template = {
        "metadata": {"labels": gang_labels(name, size), **metadata},
        "spec": pod(name, gpu=1, schedulerName="ganger", restartPolicy="Never")["spec"],
    }
    spec = {"parallelism": size, "completions": completions or size, "template": template}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}


def active(cluster: RealCluster) -> list[Manifest]:
    pods = cluster.objects("Pod").values()
    return [each for each in pods if not has_ended(each) and "deletionTimestamp" not in each["metadata"]]


def wait_for_placement(cluster: RealCluster, size: int) -> list[str]:
    """The nodes of the active Pods, once there are `size` of them, and each is bound or refused."""

    def is_decided() -> bool:
        return [bool(node_of(each)) or is_unschedulable(each) for each in active(cluster)] == [True] * size

    wait_until(is_decided, f"{size} Pods are bound or refused")
    return sorted(filter(None, map(node_of, active(cluster))))


def wait_for_bound(cluster: RealCluster, size: int) -> list[Manifest]:
    wait_until(
        lambda: [bool(node_of(each)) for each in active(cluster)] == [True] * size, f"{size} are bound"
    )
    return active(cluster)


def test_the_terminating_pods_of_a_deleted_job_are_no_members(cluster: RealCluster) -> None:
    cluster.create(node("n", gpu=6), job("again", 4))
    old = [each["metadata"]["name"] for each in wait_for_bound(cluster, 4)]
    cluster.delete("Job", "again", propagationPolicy="Background")
    for name in old:
        cluster.delete("Pod", name, gracePeriodSeconds=600)
    cluster.create(job("again", 4))
    assert wait_for_placement(cluster, 4) == []
    assert "4 wanted, 4 created, 0 bound" in ganger(cluster, "why", "job/again").stdout
    for name in old:
        cluster.delete("Pod", name, gracePeriodSeconds=0)
    wait_for_bound(cluster, 4)


def test_second_wave_of_job_pods_is_bound_all_or_nothing(cluster: RealCluster) -> None:
    cluster.create(node("n", gpu=4), job("waves", 4, completions=8))
    first = wait_for_bound(cluster, 4)
    cluster.create(node("half", gpu=2))
    cluster.patch("Node", "n", {"spec": {"unschedulable": True}})
    cluster.finish(first)
    assert wait_for_placement(cluster, 4) == []
    cluster.patch("Node", "n", {"spec": {"unschedulable": False}})
    wait_for_bound(cluster, 4)


def test_a_last_wave_starts_after_the_succeeded_pods_are_deleted(cluster: RealCluster) -> None:
    cluster.create(node("n", gpu=4), job("last", 4, completions=6))
    first = wait_for_bound(cluster, 4)
    cluster.patch("Node", "n", {"spec": {"unschedulable": True}})
    cluster.finish(first)
    wait_until(lambda: cluster.objects("Job")["last"]["status"].get("succeeded") == 4, "the Job has counted")
    for each in first:
        cluster.delete("Pod", each["metadata"]["name"], gracePeriodSeconds=0)
    assert wait_for_placement(cluster, 2) == []
    cluster.patch("Node", "n", {"spec": {"unschedulable": False}})
    wait_for_bound(cluster, 2)


def test_a_job_that_was_scaled_down_gets_a_lost_pod_back(cluster: RealCluster) -> None:
    cluster.create(node("n", gpu=4), job("scaled", 4))
    wait_for_bound(cluster, 4)
    cluster.patch("Job", "scaled", {"spec": {"parallelism": 2}})
    lost = wait_for_bound(cluster, 2)[0]["metadata"]["name"]
    cluster.patch("Pod", f"{lost}/status", {"status": {"phase": "Failed"}})
    wait_for_bound(cluster, 2)


FAIL_INDEX = {"action": "FailIndex", "onPodConditions": [{"type": "example.com/Broken", "status": "True"}]}


@pytest.mark.parametrize(
    "rules",
    [{"backoffLimitPerIndex": 0}, {"backoffLimitPerIndex": 3, "podFailurePolicy": {"rules": [FAIL_INDEX]}}],
    ids=["limit", "FailIndex"],
)
def test_the_last_indexes_start_after_a_wave_has_failed(cluster: RealCluster, rules: Manifest) -> None:
    indexed = job("indexed", 4, completions=6)
    indexed["spec"] |= {"completionMode": "Indexed", **rules}
    cluster.create(node("n", gpu=4), indexed)
    first = wait_for_bound(cluster, 4)
    cluster.patch("Node", "n", {"spec": {"unschedulable": True}})
    for each in first:
        status = {"phase": "Failed", "conditions": FAIL_INDEX["onPodConditions"]}
        cluster.patch("Pod", f"{each['metadata']['name']}/status", {"status": status})
    wait_until(lambda: cluster.objects("Job")["indexed"]["status"].get("failedIndexes") == "0-3", "they fail")
    cluster.patch("Node", "n", {"spec": {"unschedulable": False}})
    wait_for_bound(cluster, 2)


def test_patch_command_that_why_suggests_to_lower_parallelism_starts_job(cluster: RealCluster) -> None:
    large = job("large", 4)
    large["spec"]["suspend"] = True
    cluster.create(node("n", gpu=2), large)
    commands: list[str] = []

    def is_offered() -> bool:
        told = json.loads(ganger(cluster, "why", "job/large", "-o", "json").stdout or "{}")
        smaller = (each for each in told.get("wouldHelp", ()) if "lower parallelism" in each["change"])
        commands.extend(next(smaller, {}).get("commands", ()))
        return bool(commands)

    wait_until(is_offered, "a smaller Job is offered")
    [words] = (shlex.split(each) for each in commands if "parallelism" in each)
    reply = cluster.client.patch(
        "/apis/batch/v1/namespaces/default/jobs/large",
        content=words[words.index("-p") + 1],
        headers={"Content-Type": f"application/{'json' if '--type=json' in words else 'merge'}-patch+json"},
    )
    assert reply.is_success, reply.text
    cluster.patch("Job", "large", {"spec": {"suspend": False}})
    wait_for_bound(cluster, 2)


def test_why_suggests_lowering_min_available_of_job_scaled_down_unstarted(cluster: RealCluster) -> None:
    cluster.create(node("n", gpu=2), job("early", 4))
    assert wait_for_placement(cluster, 4) == []
    cluster.patch("Job", "early", {"spec": {"parallelism": 2}})
    advice = "lower the label min-available of Job early from 4 to 2"
    wait_until(lambda: advice in ganger(cluster, "why", "job/early", "-o", "json").stdout, "it is named")
    assert wait_for_placement(cluster, 2) == []


def create_racks(cluster: RealCluster) -> None:
    cluster.create(*(node(f"{rack}1", gpu=1, labels={RACK: rack}) for rack in "ab"))


@pytest.mark.parametrize("where", ["template", "job"])
def test_gang_with_required_topology_waits_until_it_fits_one_rack(cluster: RealCluster, where: str) -> None:
    create_racks(cluster)
    made = job("rack", 2, annotations={KUEUE: RACK} if where == "template" else {})
    if where == "job":
        made["metadata"]["annotations"] = {"kai.scheduler/topology": "racks", KAI: RACK}
    cluster.create(made)
    assert wait_for_placement(cluster, 2) == []
    cluster.create(node("b2", gpu=1, labels={RACK: "b"}))
    assert sorted(map(node_of, wait_for_bound(cluster, 2))) == ["b1", "b2"]


def test_pod_condition_names_topology_label_that_no_node_has(cluster: RealCluster) -> None:
    create_racks(cluster)
    cluster.create(job("typo", 2, annotations={KUEUE: "example.com/rak"}))
    assert wait_for_placement(cluster, 2) == []
    assert all("example.com/rak" in condition_of(each)["message"] for each in active(cluster))


def test_a_hard_network_topology_is_refused_and_a_soft_one_is_not(cluster: RealCluster) -> None:
    create_racks(cluster)
    group = {
        "apiVersion": "scheduling.volcano.sh/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": "hard"},
        "spec": {"minMember": 2, "networkTopology": {"mode": "hard", "highestTierAllowed": 1}},
    }
    cluster.client.post(VOLCANO_GROUPS, json=group).raise_for_status()
    cluster.create(job("hard", 2, labels={}, annotations={"scheduling.k8s.io/group-name": "hard"}))
    assert wait_for_placement(cluster, 2) == []
    assert all("spec.networkTopology" in condition_of(each)["message"] for each in active(cluster))
    told = ganger(cluster, "why", "job/hard")
    assert (told.returncode, "spec.networkTopology" in told.stdout) == (1, True)
    soft = {"spec": {"networkTopology": {"mode": "soft"}}}
    merge = {"Content-Type": "application/merge-patch+json"}
    cluster.client.patch(f"{VOLCANO_GROUPS}/hard", json=soft, headers=merge).raise_for_status()
    wait_for_bound(cluster, 2)
