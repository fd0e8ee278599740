"""`why` prints the difference, in the names of the cluster, and looks for signs of life before it guesses."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.times import SECOND
from ganger.why.question import why_job
from support.questions.asking import answer, case_of

GPU, START = "nvidia.com/gpu", "2026-01-01T10:00:00Z"
OWNER = {"apiVersion": "batch/v1", "kind": "Job", "name": "train", "uid": "train", "controller": True}


def made(kind, name, version="v1", metadata=(), **fields):
    home = {} if kind == "Node" else {"namespace": "team"}
    metadata = {"name": name, "uid": name, "creationTimestamp": START, **home, **dict(metadata)}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def node(name="n1", offers=(GPU,), **labels):
    amounts = {"cpu": "8", "pods": "9", **dict.fromkeys(offers, "8")}
    return made(
        "Node", name, metadata={"labels": labels}, status={"allocatable": amounts, "capacity": amounts}
    )


def spec(asks=GPU, **more):
    return {"containers": [{"name": "c", "image": "i", "resources": {"limits": {asks: "1"}}}], **more}


def job(of, refusal="", annotations=None):
    refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": refusal}
    status = {"phase": "Pending", "conditions": [refused] if refusal else []}
    return [
        made("Job", "train", "batch/v1", spec={"parallelism": 1, "template": {"spec": of}}),
        made(
            "Pod",
            "train-0",
            "v1",
            {"ownerReferences": [OWNER], "annotations": annotations},
            spec=of,
            status=status,
        ),
    ]


def daemon(name):
    owners = {"ownerReferences": [{**OWNER, "apiVersion": "apps/v1", "kind": "DaemonSet", "uid": "d"}]}
    return made("Pod", name, "v1", owners, spec=spec("cpu", nodeName="n1"), status={"phase": "Running"})


def why_text(objects):
    """The findings and remedies of the Job after an hour, as text."""
    with case_of(objects, "Job/team/train") as case:
        found = why_job(case.cluster, case.ref, now=case.now + 3600 * SECOND, budget=SearchBudget(40))
    remedies = (f"{each.change}{' (tested)' * each.proved}" for each in found.would_help)
    return "\n".join((*(each.text for each in found.findings), *remedies))


def affinity(**wanted):
    term = {"matchExpressions": [{"key": k, "operator": "In", "values": [v]} for k, v in wanted.items()]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("field", ["nodeSelector", "affinity"])
@pytest.mark.parametrize(
    ("wanted", "cause", "remedy"),
    [
        (
            {"pool": "trainig"},
            "pool=trainig (did you mean pool=training?)",
            "replace pool=trainig with pool=training",
        ),
        (
            {"zone": "east-la"},
            "zone=east-la (did you mean zone=east-1a?)",
            "replace zone=east-la with zone=east-1a",
        ),
        ({"pol": "training"}, "pol=training (did you mean pool?)", "replace pol=training with pool=training"),
        ({"zone": "east-1c"}, "zone=east-1c (1 node has east-1a, 1 node has east-1b)", "remove zone=east-1c"),
        ({"spot": "true"}, "no node has the label spot=true", "remove spot=true"),
        ({"os": "linux", "pool": "training", "zone": "east-1b"}, "no node with os=linux, ", "remove "),
    ],
)
def test_unmatched_node_label_is_named_with_suggestion_and_tested_remedy(field, wanted, cause, remedy):
    nodes = (
        node(os="linux", pool="training", zone="east-1a"),
        node("n2", os="linux", pool="web", zone="east-1b"),
    )
    wanted = {"os": "linux", **wanted}
    text = why_text([*nodes, *job(spec(**{field: affinity(**wanted) if field == "affinity" else wanted}))])
    assert cause in text
    assert any(line.startswith(remedy) and line.endswith("(tested)") for line in text.splitlines())


OWN_REASON = "0/1 nodes are available: 1 node unregistered."
OF_OTHER = job(spec(schedulerName="fair-scheduler"))
SHARED = spec("nvidia.com/cores", schedulerName="sharing")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("objects", "guess", "sign", "fact"),
    [
        (
            [node(), *OF_OTHER],
            "seems to be running",
            [daemon("fair-scheduler-1")],
            "Pod fair-scheduler-1 is running",
        ),
        (
            [node(offers=(), gpu="a100"), *job(spec())],
            "install the device plugin",
            [daemon("nvidia-device-plugin-1")],
            "is running but offers no nvidia.com/gpu",
        ),
        (
            [node(offers=()), *job(spec())],
            "install its",
            [node("n2", ["nvidia.com/mig-1g.5gb"])],
            "nodes offer",
        ),
        (
            [node(), *job(SHARED)],
            "no node has a resource",
            [made("Pod", "other", spec={**SHARED, "nodeName": "n1"}, status={"phase": "Running"})],
            "an extender of sharing",
        ),
        (
            [node(offers=()), *job(SHARED, OWN_REASON)],
            "no node has a resource",
            [node("n2")],
            "an extender of",
        ),
    ],
)
def test_evidence_of_scheduler_or_plugin_replaces_guess_that_it_is_absent(objects, guess, sign, fact):
    assert guess in why_text(objects)
    text = why_text([*objects, *sign])
    assert fact in text
    assert guess not in text


@pytest.mark.parametrize(
    ("metadata", "field"),
    [
        ({}, "minMember of PodGroup g"),
        (
            {"ownerReferences": [OWNER], "annotations": {"kai.scheduler/batch-min-member": "4"}},
            "the annotation kai.scheduler/batch-min-member of Job train",
        ),
    ],
)
def test_finding_and_remedy_name_field_that_sets_gang_minimum(metadata, field):
    group = made("PodGroup", "g", "scheduling.run.ai/v2alpha2", metadata, spec={"minMember": 4})
    pods = job(spec(schedulerName="kai-scheduler"), annotations={"pod-group-name": "g"})
    text = why_text([node(), group, *pods])
    assert f"{field} is 4, but " in text
    assert f"lower {field} from 4 to 1" in text


def test_kai_pod_group_and_subgroup_are_titled_with_kai_names():
    parts = {"subGroups": [{"name": "decode", "minMember": 1}]}
    group = made("PodGroup", "g", "scheduling.run.ai/v2alpha2", spec=parts)
    owner, pod = job(spec(schedulerName="kai-scheduler"), "no room", {"pod-group-name": "g"})
    pod["metadata"]["labels"] = {"kai.scheduler/subgroup-name": "decode"}
    found = answer([node(offers=()), group, owner, pod], "Job/team/train")
    assert found.titles == {
        "CompositePodGroup/team/g": "PodGroup team/g",
        "PodGroup/team/g.decode": "subgroup decode",
    }
