"""A lower minimum is offered in the place that decides it, for the gangs of other systems too."""

import pytest

from support.questions.asking import answer
from support.questions.creating import job, spec_of, thing
from support.real_cluster.cluster import gang_labels

GPU = "nvidia.com/gpu"
SPEC = spec_of({GPU: "1"}, {GPU: "1"})
ROOM = {"cpu": "8", "memory": "8Gi", "pods": "10", GPU: "2"}
NODE = thing("Node", "n", namespace="", status={"allocatable": ROOM})
WORKERS = {"replicas": 3, "template": {"spec": SPEC}}

JOB = job(SPEC, 3)
PYTORCH = thing(
    "PyTorchJob", "train", api="kubeflow.org/v1", spec={"pytorchReplicaSpecs": {"Worker": WORKERS}}
)
VCJOB = thing(
    "Job",
    "train",
    api="batch.volcano.sh/v1alpha1",
    spec={"minAvailable": 3, "tasks": [{"name": "w", **WORKERS}]},
)
UNKNOWN = thing("Workflow", "train", api="example.com/v1")


def owned(made, owner):
    reference = {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": "train",
        "uid": "uid-train",
    }
    made["metadata"]["ownerReferences"] = [{**reference, "controller": True}]
    return made


def admitted(owner, count):
    sets = [{"name": "main", "count": count}]
    status = {
        "admission": {"clusterQueue": "all", "podSetAssignments": sets},
        "conditions": [{"type": each, "status": "True"} for each in ("QuotaReserved", "Admitted")],
    }
    spec = {"queueName": "team", "podSets": [sets[0] | {"template": {"spec": SPEC}}]}
    return owned(thing("Workload", "w", api="kueue.x-k8s.io/v1beta2", spec=spec, status=status), owner)


def pod_group(api, **marks):
    return thing("PodGroup", "g", api=api, spec={"minMember": 3}), marks


SYSTEMS = {
    "Volcano": pod_group("scheduling.volcano.sh/v1beta1", annotations={"scheduling.k8s.io/group-name": "g"}),
    "KAI": pod_group("scheduling.run.ai/v2alpha2", annotations={"pod-group-name": "g"}),
    "coscheduling": pod_group("scheduling.x-k8s.io/v1alpha1", labels={"scheduling.x-k8s.io/pod-group": "g"}),
}


def offered(owner, marks, *groups, asked=None):
    pods = [owned(thing("Pod", f"p-{number}", spec=SPEC), owner) for number in range(3)]
    for pod in pods:
        labels = {"training.kubeflow.org/replica-type": "worker", "volcano.sh/task-spec": "w"}
        pod["metadata"] |= {**marks, "labels": labels | marks.get("labels", {})}
    told = answer([NODE, owner, *groups, *pods], asked or f"{owner['kind']}/team/train", forks=200)
    assert "addNodes" in [each.kind for each in told.would_help]
    return [each.change.partition(" from ")[0] for each in told.would_help if "lowerMinimum" in each.kind]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("system", SYSTEMS)
@pytest.mark.parametrize("owner", [JOB, PYTORCH], ids=lambda each: each["kind"])
def test_remedy_lowers_min_member_on_user_written_pod_group(system, owner):
    group, marks = SYSTEMS[system]
    assert offered(owner, marks, group) == ["lower minMember of PodGroup g"]


def test_remedy_lowers_min_available_label_on_pods_not_the_job():
    labels = {
        "pod-group.scheduling.sigs.k8s.io/name": "g",
        "pod-group.scheduling.sigs.k8s.io/min-available": "3",
    }
    assert offered(JOB, {"labels": labels}) == ["lower the label min-available of its Pods"]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("size", "others", "expected"),
    [
        (3, 0, "lower parallelism of Job train from 3 to 2, and its label min-available to 2"),
        (4, 0, "lower the label min-available of Job train from 3 to 2"),
        (3, 1, "lower the label min-available of Job train and the other jobs of its gang from 3 to 2"),
    ],
)
@pytest.mark.parametrize("queued", [False, True])
def test_remedy_lowers_min_available_label_in_job_template(size, others, expected, queued):
    labels = gang_labels("g", 3)
    owner = job(SPEC, size, template={"metadata": {"labels": labels}, "spec": SPEC})
    pods = [thing("Pod", f"p-{number}", spec=SPEC) for number in range(size + others)]
    for pod in pods:
        pod["metadata"]["labels"] = labels
    own = (owned(pod, owner) for pod in pods[:size])
    workloads = [admitted(owner, size)] if queued else []
    told = answer([NODE, owner, *workloads, *own, *pods[size:]], "Job/team/train", forks=200)
    [lower] = (each for each in told.would_help if "lower" in each.change)
    assert (lower.change, lower.proved) == (f"{expected}, and submit it again, if it can run with 2", True)
    assert not lower.commands, "the API server refuses to change the template of a Job that has Pods"


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("system", "owner", "asked", "expected"),
    [
        pytest.param("Volcano", JOB, None, [], id="from an annotation of a Job"),
        pytest.param("KAI", UNKNOWN, None, [], id="from a kind that is not read"),
        pytest.param(
            "coscheduling", PYTORCH, None, ["lower replicas of PyTorchJob train"], id="from replicas"
        ),
        pytest.param("KAI", PYTORCH, "PodGroup/team/g", [], id="asked about the group"),
        pytest.param("Volcano", VCJOB, None, ["lower minAvailable of Job train"], id="from a field"),
        pytest.param("Volcano", VCJOB, "Pod/team/p-0", ["lower minAvailable of Job train"], id="its Pod"),
    ],
)
def test_remedy_never_edits_controller_owned_pod_group(system, owner, asked, expected):
    group, marks = SYSTEMS[system]
    made = owned({**group, "metadata": dict(group["metadata"])}, owner)
    assert offered(owner, marks, made, asked=asked) == expected


@pytest.mark.parametrize(
    ("prefix", "labels", "size"),
    [
        ("kueue.x-k8s.io", {"pod-group-name": "g"}, "pod-group-total-count"),
        ("leaderworkerset.sigs.k8s.io", {"name": "g", "group-index": "0"}, "size"),
    ],
)
def test_a_gang_that_needs_all_its_pods_has_no_minimum_to_lower(prefix, labels, size):
    marks = {
        "labels": {f"{prefix}/{key}": value for key, value in labels.items()},
        "annotations": {f"{prefix}/{size}": "3"},
    }
    assert offered(UNKNOWN, marks) == []
