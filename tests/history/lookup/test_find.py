"""Names as people know them: of a workload that made the Pods, or a part of a name."""

from pathlib import Path
from typing import Any

import pytest

from ganger.domain.errors import NotFound
from ganger.history.lookup.made_by import find_gangs_and_pods_of_job
from ganger.history.lookup.partial_names import find_by_partial_name
from support.objects.build import group, node, pod
from support.running.observed import added, observed, recorded

Manifest = dict[str, Any]


def with_owner(manifest: Manifest, kind: str, name: str) -> Manifest:
    manifest["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": kind, "name": name, "uid": "u"}]
    return manifest


def labelled_pod(name: str, key: str, value: str, **more: Any) -> Manifest:
    """Return a Pod that names its workload only by a label; its owner is an intermediate object."""
    made = pod(name, **more)
    made["metadata"]["labels"] = {key: value}
    return with_owner(made, "Pod", "between")


MADE = [
    node("n1", gpu=8),
    group("llama-gang", 2),
    labelled_pod("llama-worker-0", "training.kubeflow.org/job-name", "llama", group="llama-gang"),
    labelled_pod("llama-worker-1", "training.kubeflow.org/job-name", "llama", group="llama-gang"),
    with_owner(pod("batch-a"), "Job", "batch"),
    with_owner(pod("nightly-a"), "Job", "nightly-29441010"),
    with_owner(pod("other-a"), "Job", "nightly-2"),
    labelled_pod("ray-head", "ray.io/originated-from-cr-name", "tune"),
    labelled_pod("set-0", "jobset.sigs.k8s.io/jobset-name", "sweep"),
    labelled_pod("lws-0", "leaderworkerset.sigs.k8s.io/name", "serve"),
    with_owner(labelled_pod("web-5d4f-x", "pod-template-hash", "5d4f"), "ReplicaSet", "web-5d4f"),
    with_owner(pod("db-0"), "StatefulSet", "db"),
    with_owner(pod("far-a", namespace="research"), "Job", "far"),
]


@pytest.mark.parametrize(
    ("workload", "name", "found"),
    [
        pytest.param("pytorchjob", "llama", ["PodGroup/default/llama-gang"], id="a gang"),
        pytest.param(
            "PyTorchJobs.kubeflow.org", "llama", ["PodGroup/default/llama-gang"], id="its full name"
        ),
        pytest.param("job", "batch", ["Pod/default/batch-a"], id="a Job"),
        pytest.param("jobs", "nightly-2", ["Pod/default/other-a"], id="a Job of a similar name"),
        pytest.param("cronjob", "nightly", ["Pod/default/nightly-a"], id="a CronJob"),
        pytest.param("rayjob", "tune", ["Pod/default/ray-head"], id="a RayJob"),
        pytest.param("jobset", "sweep", ["Pod/default/set-0"], id="a JobSet"),
        pytest.param("lws", "serve", ["Pod/default/lws-0"], id="a LeaderWorkerSet"),
        pytest.param("deployment", "web", ["Pod/default/web-5d4f-x"], id="a Deployment"),
        pytest.param("deploy", "web", ["Pod/default/web-5d4f-x"], id="its short name"),
        pytest.param("sts", "db", ["Pod/default/db-0"], id="a StatefulSet"),
    ],
)
def test_workload_kind_and_name_resolve_to_its_pods_or_pod_group(
    tmp_path: Path, workload: str, name: str, found: list[str]
) -> None:
    with observed(tmp_path, added(*MADE)) as cluster:
        made = find_gangs_and_pods_of_job(cluster, cluster.state, workload, name, "default")
    assert [f"{each.kind.name}/{each.key}" for each in made] == found


@pytest.mark.parametrize(
    ("name", "told"),
    [
        pytest.param("nope", "namespace default belongs to job/nope$", id="nowhere"),
        pytest.param("bacth", "belongs to job/bacth; similar: job/batch$", id="misspelt"),
    ],
)
def test_unknown_workload_raises_not_found_and_suggests_similar_names(
    tmp_path: Path, name: str, told: str
) -> None:
    with observed(tmp_path, added(*MADE)) as cluster, pytest.raises(NotFound, match=told):
        find_gangs_and_pods_of_job(cluster, cluster.state, "job", name, "default")


def test_workload_is_found_in_other_namespace_unless_namespace_is_fixed(tmp_path: Path) -> None:
    with observed(tmp_path, added(*MADE)) as cluster:
        (found,) = find_gangs_and_pods_of_job(cluster, cluster.state, "job", "far", "default")
        assert found.key == "research/far-a"
        with pytest.raises(NotFound, match=r"job/far; found in namespace research$"):
            find_gangs_and_pods_of_job(cluster, cluster.state, "job", "far", "default", only=True)


def test_name_of_missing_pod_group_raises_with_hint_to_save_pod_groups(tmp_path: Path) -> None:
    members = [pod(f"llama-{number}", group="llama") for number in range(12)]
    with observed(tmp_path, added(*members)) as cluster:
        told = r"'llama' is 12 Pods of PodGroup default/llama, .*: save the PodGroups, too$"
        with pytest.raises(NotFound, match=told):
            find_by_partial_name(cluster, cluster.state, "llama", "default")


def test_unbound_pod_of_a_workload_is_listed_before_bound_pods(tmp_path: Path) -> None:
    with observed(tmp_path, recorded("jobset/no-room-for-one")[:35]) as cluster:
        first, *others = find_gangs_and_pods_of_job(cluster, cluster.state, "jobset", "train", "default")
        assert cluster.state.pods[first.key].node is None
        assert all(cluster.state.pods[each.key].node for each in others)


@pytest.mark.parametrize(
    ("text", "found"),
    [
        pytest.param("llama-gang", "PodGroup/default/llama-gang", id="exact"),
        pytest.param("llama", "PodGroup/default/llama-gang", id="a group before its members"),
        pytest.param("worker-1", "Pod/default/llama-worker-1", id="a part"),
        pytest.param("far", "Pod/research/far-a", id="in another namespace"),
        pytest.param("n1", "Node/n1", id="a Node"),
    ],
)
def test_exact_or_partial_name_resolves_to_the_one_matching_object(
    tmp_path: Path, text: str, found: str
) -> None:
    with observed(tmp_path, added(*MADE)) as cluster:
        (like,) = find_by_partial_name(cluster, cluster.state, text, "default")
    assert f"{like.kind.name}/{like.key}" == found


def test_workload_name_without_kind_resolves_to_its_pods(tmp_path: Path) -> None:
    with observed(tmp_path, recorded("jobset/no-room-for-one")[:35]) as cluster:
        first, *others = find_by_partial_name(cluster, cluster.state, "train", "default")
        assert cluster.state.pods[first.key].node is None
        assert len(others) == 3
        with pytest.raises(NotFound, match="'workers' can be "):
            find_by_partial_name(cluster, cluster.state, "workers", "default")


@pytest.mark.parametrize(
    ("text", "told"),
    [
        pytest.param("nope", "nothing has 'nope' in its name; .* write KIND/nope$", id="none"),
        pytest.param("lamla", "; similar: podgroup/llama-gang -n default$", id="misspelt"),
        pytest.param("-0", "'-0' can be pod/db-0 -n default, pod/llama-worker-0 -n default, ", id="several"),
    ],
)
def test_unknown_misspelt_or_ambiguous_name_raises_not_found(tmp_path: Path, text: str, told: str) -> None:
    with observed(tmp_path, added(*MADE)) as cluster, pytest.raises(NotFound, match=told):
        find_by_partial_name(cluster, cluster.state, text, "default")
