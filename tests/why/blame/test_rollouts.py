"""Rollouts whose Pods stay as large: how they are listed, and when they are blamed."""

import pytest

from ganger.changes.listing import list_changes
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.testing.manifests import node, pod
from ganger.why.question import search_budget, why_job
from support.running.changing_cluster import ChangingCluster

PORT = {"ports": [{"containerPort": 80, "hostPort": 80}]}
ON_N1 = {"nodeSelector": {"kubernetes.io/hostname": "n1"}}


def replica(version, node_name="n1", suffix="a", **fields):
    labels = {"pod-template-hash": version}
    made = pod(f"web-{version}-{suffix}", cpu="6", node=node_name, labels=labels, namespace="shop", **fields)
    made["spec"]["containers"][0]["image"] = f"app:{version}"
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"web-{version}", "uid": version}
    made["metadata"]["ownerReferences"] = [owner | {"controller": True}]
    return made


def deployment(version, replicas=1):
    spec = {"replicas": replicas, "template": {"spec": replica(version, None)["spec"]}}
    metadata = {"name": "web", "namespace": "shop"}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": metadata,
        "spec": spec,
        SUMMARY: {"wantedPods": replicas},
    }


def record_of(store, first, *later):
    """Replace the only Pod by each of `later`. Return the record, and where each replacement begins."""
    record = ChangingCluster(store, node("n1"), node("n2"), deployment("v1"), first)
    positions = []
    for old, new in zip((first, *later), later, strict=False):
        positions.append(record.put(deployment(new["metadata"]["labels"]["pod-template-hash"])))
        record.delete(old)
        record.put(new)
    return record, positions


def answer_for(record, job, **options):
    record.put(pod("train", restartPolicy="Never", **ON_N1, **job))
    return why_job(record.cluster, Ref("Pod", "default", "train"), budget=search_budget(None), **options)


def test_rollout_and_rollback_are_operations_but_a_replaced_pod_is_not(sqlite_store):
    pods = replica("v1"), replica("v2"), replica("v2", suffix="b"), replica("v1", suffix="b")
    record, positions = record_of(sqlite_store, *pods)

    rollout, rollback = list_changes(record.cluster, with_harmless=True).operations
    assert rollout.summary == "Deployment shop/web rolled out new Pods with image app:v2 instead of app:v1"
    assert (rollout.position, bool(rollout.taken_back)) == (positions[0], True)
    assert (rollback.position, bool(rollback.taken_back)) == (positions[2], False)


CASES = {
    "takes a port": ([replica("v1"), replica("v2", **PORT), replica("v3", **PORT)], PORT, [0]),
    "always had the port": ([replica("v1", **PORT), replica("v2", **PORT)], PORT, []),
    "selects the node": ([replica("v1", "n2"), replica("v2", **ON_N1)], {"cpu": "4"}, [0]),
    "lands on the node": ([replica("v1", "n2"), replica("v2"), replica("v3")], {"cpu": "4"}, [0]),
    "moves later": ([replica("v1", "n2"), replica("v2", "n2"), replica("v2", suffix="b")], {"cpu": "4"}, []),
}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("pods", "job", "guilty"), CASES.values(), ids=CASES)
def test_rollout_is_blamed_if_the_job_fits_beside_the_old_pods(sqlite_store, pods, job, guilty):
    record, positions = record_of(sqlite_store, *pods)

    answer = answer_for(record, job)
    assert [each.proved for each in answer.would_help if each.kind == "rollBack"] == [True] * len(guilty)
    assert [each.position for each in answer.changes or ()] == [positions[index] for index in guilty]


def test_tenant_learns_nothing_about_a_foreign_rollout(sqlite_store):
    record, _ = record_of(sqlite_store, replica("v1", "n2"), replica("v2", **ON_N1))

    answer = answer_for(record, {"cpu": "4"}, sees=lambda subject: "/shop" not in subject)
    assert [each.action for each in answer.changes] == ["rolledOut"]
    assert not any(word in repr(answer) for word in ("shop", "web", "app:v"))


@pytest.mark.parametrize(("replicas", "is_blamed"), [(1, True), (2, False)])
def test_unfinished_rollout_is_blamed_only_for_its_surplus_pods(sqlite_store, replicas, is_blamed):
    old = [replica("v1", "n2"), replica("v1", suffix="b")][:replicas]
    record = ChangingCluster(sqlite_store, node("n1"), node("n2"), deployment("v1", replicas), *old)
    position = record.put(deployment("v2", replicas))
    for each in old[1:]:
        record.delete(each)
    record.put(replica("v2"))

    answer = answer_for(record, {"cpu": "4"})
    assert [each.position for each in answer.changes or ()] == [position] * is_blamed
    undoings = [each for each in answer.would_help if "undo that rollout" in each.change]
    assert [each.proved for each in undoings] == [True] * is_blamed


def test_surge_pod_of_a_daemon_set_goes_with_its_rollout(sqlite_store):
    old, new = replica("v1"), replica("v2")
    for each in old, new:
        each["metadata"]["ownerReferences"][0].update(kind="DaemonSet", name="web", uid="web")
    record = ChangingCluster(sqlite_store, node("n1", cpu="12"), old)
    position = record.put(new)

    assert [each.position for each in answer_for(record, {"cpu": "4"}).changes] == [position]
