"""What a researcher gets from a dump that was saved with the rights of one namespace."""

import gzip
import json
import re
from pathlib import Path

import pytest

from ganger.advising.unjudged_reasons import sanitized_reasons
from ganger.domain.kube.kinds import CLAIM_KINDS, NODE, POD, PRIORITY_CLASS, Kind
from ganger.domain.workloads.read_scope import (
    describe_forbidden_kinds,
    describe_kubectl_refusal,
    summarize_missing_rights,
)
from support.objects.job_objects import NODE as NODE_OBJECT
from support.objects.job_objects import TEMPLATE
from support.paths import REPO
from support.questions.asking import REPORTS, report
from support.questions.creating import thing
from support.suite.rounds import sample

FORBIDDEN_ADVICE = re.compile(r" -A\b|kubectl \w+ node|ganger dump|[Ss]ave ")
WORKLOAD = Kind(name="Workload", group="kueue.x-k8s.io", versions=(), plural="workloads")
IN_KUEUE = json.loads((REPO / "examples/clusters/kueue.json").read_text())["items"]


def saved(objects, namespace, forbidden=(NODE,)):
    """The options that ask about such a dump of `objects`."""
    refused = dict.fromkeys((PRIORITY_CLASS, *CLAIM_KINDS, *forbidden)) | {POD: namespace}
    items = [
        each
        for each in objects
        if each["kind"] == "Node" or each["metadata"].get("namespace") == namespace
        if each["kind"] not in {kind.name for kind in forbidden}
    ]
    time = max(each["metadata"].get("creationTimestamp") or "" for each in objects)
    facts = {"time": time, "lacks": list(describe_forbidden_kinds(refused, ()))}
    Path("own.json").write_text(json.dumps({"kind": "List", "items": items, "ganger": facts}))
    return "-f", "own.json", "-n", namespace


def asked(name):
    ask = json.loads((REPORTS / name / "case.json").read_text())["ask"]
    return ask, ask[ask.index("-n") + 1]


@pytest.mark.parametrize("name", sample(sorted(each.name for each in REPORTS.glob("*/")), every=5))
def test_one_line_is_about_rights_and_nothing_forbidden_is_advised(ganger, name):
    ask, namespace = asked(name)
    _, out, err = ganger("why", *ask, *saved(report(name), namespace))
    (line,) = (each for each in (out + err).splitlines() if re.search("rights|Role", each))
    assert f"only namespace {namespace}" in line
    assert "--server" in line
    assert not FORBIDDEN_ADVICE.search(out + err)


@pytest.mark.parametrize("forbidden", [(NODE,), ()], ids=["without Nodes", "with Nodes"])
def test_the_report_does_not_count_the_gpus_of_the_cluster(ganger, forbidden):
    out = ganger("report", *saved(report("fragmented"), asked("fragmented")[1], forbidden)).out
    assert "cannot tell how many of the cluster's GPUs were idle" in out
    assert " 0 GPU-hours" not in out


def test_the_refusal_of_a_pod_comes_before_pods_that_do_not_exist_yet(ganger):
    objects = json.loads(gzip.decompress((REPORTS.parent / "one_namespace/ray-no-room.json.gz").read_bytes()))
    told = ganger("why", "rayjob/embed", *saved(objects, "lab-9bdd"), "-o", "json")
    cause, *others = json.loads(told.out)["findings"]
    assert cause["clauses"] == ["default-scheduler says: 4 Insufficient nvidia.com/gpu"]
    assert "controller.podsNotMade" in [each["code"] for each in others]


def test_an_event_gives_the_reason_of_a_forbidden_workload(ganger):
    out = ganger("why", "job/train", *saved(IN_KUEUE, "default", (NODE, WORKLOAD))).out
    assert "insufficient quota for nvidia.com/gpu in flavor h100" in out
    assert not FORBIDDEN_ADVICE.search(out)


def test_an_empty_list_does_not_advise_all_namespaces(ganger):
    code, out, _ = ganger("why", *saved(IN_KUEUE, "empty", forbidden=()))
    assert (code, out.splitlines()[0]) == (0, "No job in namespace empty is known to wait.")


def test_errors_of_kubectl_share_a_line():
    lacks = [
        describe_kubectl_refusal("Nodes", "nodes"),
        "a.json is empty",
        describe_kubectl_refusal("Jobs", "jobs"),
    ]
    rights, other = summarize_missing_rights(lacks)
    assert rights.startswith("missing rights: `list` on nodes, jobs.")
    assert other == lacks[1]


@pytest.mark.parametrize(
    ("reasons", "expected"),
    [
        (
            "1 Too many pods, 2 node(s) were unschedulable",
            ["1 Too many pods", "2 node(s) were unschedulable"],
        ),
        ("3 node(s) had untolerated taint {team: llama}", ["3 node(s) had untolerated taint"]),
        ('persistentvolumeclaim "llama" not found', ["persistentvolumeclaim not found"]),
        ("3 Insufficient llama", []),
        ("1 Too many pods, 2 reserved for llama", []),
    ],
)
def test_a_cause_has_only_fixed_words_of_the_scheduler(reasons, expected):
    assert sanitized_reasons(f"0/3 nodes are available: {reasons}. preemption: not eligible", []) == expected


def test_each_line_of_kai_is_a_reason():
    reasons = ["1 node(s) didn't have enough resources: GPUs", "3 node is unschedulable"]
    assert (
        sanitized_reasons("no nodes with enough resources were found: {}. \n{}.".format(*reasons), [])
        == reasons
    )


def test_a_forbidden_workload_is_not_asked_for(ganger):
    objects = [each for each in IN_KUEUE if each["kind"] != "Event"]
    out = ganger("why", "job/train", *saved(objects, "default", (NODE, WORKLOAD))).out
    assert "Kueue" in out
    assert not FORBIDDEN_ADVICE.search(out)


def test_nodes_with_unread_pods_are_not_said_to_have_room(ganger):
    out = ganger("why", "job/train", *saved(IN_KUEUE, "default", forbidden=())).out
    assert "its queue lacks quota" in out
    assert "cannot tell whether there is room" in out


A_NODE = next(each["metadata"]["name"] for each in IN_KUEUE if each["kind"] == "Node")


def test_a_node_may_have_less_free_than_is_shown(ganger):
    out = ganger("why", f"node/{A_NODE}", *saved(IN_KUEUE, "default", forbidden=())).out
    assert "less may be free" in " ".join(out.split())
    assert (
        "less may be" not in ganger("why", f"node/{A_NODE}", "-f", REPO / "examples/clusters/kueue.json").out
    )


def test_a_forbidden_node_is_not_said_to_be_missing(ganger):
    err = ganger("why", f"node/{A_NODE}", *saved(IN_KUEUE, "default")).err
    assert "not found" not in err
    assert "nodes could not be read" in err


def refused(message, *more, **spec):
    """A Pod that the scheduler has refused with `message`."""
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    condition["message"] = f"0/1 nodes are available: {message}."
    status = {"phase": "Pending", "conditions": [condition]}
    return [NODE_OBJECT, thing("Pod", "p", spec=TEMPLATE["spec"] | spec, status=status), *more]


@pytest.mark.parametrize(
    ("message", "step"),
    [
        ("1 Too many pods", "Pod slots"),
        ("1 Too many pods, 1 Insufficient cpu", "request less"),
        ("1 node(s) were unschedulable", "why the nodes are cordoned"),
    ],
)
def test_the_step_suits_the_reason_of_the_scheduler(ganger, message, step):
    assert step in ganger("why", "pod/p", *saved(refused(message), "team")).out


def test_forbidden_storage_classes_are_not_said_to_be_missing(ganger):
    wanted = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    objects = refused(
        "pod has unbound immediate PersistentVolumeClaims",
        thing("PersistentVolumeClaim", "data", spec=wanted),
        volumes=[{"name": "d", "persistentVolumeClaim": {"claimName": "data"}}],
    )
    out = ganger("why", "pod/p", *saved(objects, "team", forbidden=())).out
    assert "install a provisioner" not in out
    assert "set a StorageClass in PersistentVolumeClaim data" in out


def test_a_user_who_may_only_list_nodes_is_not_told_to_change_them(ganger):
    _, waiting = refused("1 node(s) were unschedulable")
    cordoned = NODE_OBJECT | {"spec": {"unschedulable": True}}
    out = ganger("why", "pod/p", *saved([cordoned, waiting], "team", forbidden=())).out
    assert "for your administrator: uncordon" in out
    assert "kubectl uncordon" not in out
