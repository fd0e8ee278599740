"""What a researcher gets from a dump that was saved with the rights of one namespace."""

import gzip
import json
import re
from pathlib import Path

import pytest

from ganger.advising.unmodelled_reasons import sanitized_reasons
from ganger.domain.events.observed_events import ReadScope
from ganger.domain.kube.kinds import CLAIM_KINDS, NODE, POD, PRIORITY_CLASS, Kind
from ganger.interpreting.workloads.read_scope import (
    describe_forbidden_kinds,
    describe_kubectl_refusal,
    summarize_missing_rights,
)
from support.objects.job_objects import NODE as NODE_OBJECT
from support.objects.job_objects import TEMPLATE
from support.paths import REPO
from support.questions.asking import REPORTS, report
from support.questions.creating import thing

FORBIDDEN_ADVICE = re.compile(r" -A\b|kubectl \w+ node|ganger dump|[Ss]ave ")
WORKLOAD = Kind(name="Workload", group="kueue.x-k8s.io", versions=(), plural="workloads")
IN_KUEUE = json.loads((REPO / "examples/clusters/kueue.json").read_text())["items"]


def dump_options(objects, namespace, forbidden=(NODE,)):
    """Write such a dump of `objects`, and return the options that read it."""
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


def case_arguments(name):
    ask = json.loads((REPORTS / name / "case.json").read_text())["ask"]
    return ask, ask[ask.index("-n") + 1]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("name", sorted(each.name for each in REPORTS.glob("*/")))
def test_why_notes_missing_rights_once_and_advises_nothing_forbidden(ganger, name):
    ask, namespace = case_arguments(name)
    _, out, err = ganger("why", *ask, *dump_options(report(name), namespace))
    (line,) = (each for each in (out + err).splitlines() if re.search("rights|Role", each))
    assert f"only namespace {namespace}" in line
    assert "--server" in line
    assert not FORBIDDEN_ADVICE.search(out + err)


@pytest.mark.parametrize("forbidden", [(NODE,), ()], ids=["without Nodes", "with Nodes"])
def test_the_report_does_not_count_the_gpus_of_the_cluster(ganger, forbidden):
    out = ganger(
        "report", *dump_options(report("fragmented"), case_arguments("fragmented")[1], forbidden)
    ).out
    assert "cannot tell how many of the cluster's GPUs were idle" in out
    assert " 0 GPU-hours" not in out


def test_why_ranks_a_scheduler_refusal_before_pods_not_yet_created(ganger):
    objects = json.loads(gzip.decompress((REPORTS.parent / "one_namespace/ray-no-room.json.gz").read_bytes()))
    told = ganger("why", "rayjob/embed", *dump_options(objects, "lab-9bdd"), "-o", "json")
    cause, *others = json.loads(told.out)["findings"]
    assert "default-scheduler" in cause["summary"]
    assert "4 Insufficient nvidia.com/gpu" in cause["summary"]
    assert "controller.podsNotMade" in [each["code"] for each in others]


def test_why_reads_quota_reason_from_an_event_if_workloads_are_forbidden(ganger):
    out = ganger("why", "job/train", *dump_options(IN_KUEUE, "default", (NODE, WORKLOAD))).out
    assert "insufficient quota for nvidia.com/gpu in flavor h100" in out
    assert not FORBIDDEN_ADVICE.search(out)


def test_an_empty_list_does_not_advise_all_namespaces(ganger):
    code, out, _ = ganger("why", *dump_options(IN_KUEUE, "empty", forbidden=()))
    assert (code, out.splitlines()[0]) == (0, "No job in namespace empty is known to be waiting.")


def test_forbidden_errors_of_kubectl_merge_into_one_missing_rights_line():
    lacks = [
        describe_kubectl_refusal("Nodes", "nodes"),
        "a.json is empty",
        describe_kubectl_refusal("Jobs", "jobs"),
    ]
    rights, other = summarize_missing_rights(lacks, ReadScope(forbidden=("nodes", "jobs")))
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
def test_known_reasons_extracts_scheduler_phrases_without_user_names(reasons, expected):
    assert sanitized_reasons(f"0/3 nodes are available: {reasons}. preemption: not eligible", []) == expected


def test_known_reasons_splits_a_kai_message_into_one_reason_per_line():
    reasons = ["1 node(s) didn't have enough resources: GPUs", "3 node is unschedulable"]
    assert (
        sanitized_reasons("no nodes with enough resources were found: {}. \n{}.".format(*reasons), [])
        == reasons
    )


def test_why_does_not_advise_dumping_forbidden_kueue_workloads(ganger):
    objects = [each for each in IN_KUEUE if each["kind"] != "Event"]
    out = ganger("why", "job/train", *dump_options(objects, "default", (NODE, WORKLOAD))).out
    assert "Kueue" in out
    assert not FORBIDDEN_ADVICE.search(out)


def test_why_cannot_tell_room_if_other_namespaces_pods_are_unread(ganger):
    out = ganger("why", "job/train", *dump_options(IN_KUEUE, "default", forbidden=())).out
    assert "it needs 6 nvidia.com/gpu, and its queue allows 4" in out
    assert "cannot tell whether its Pods would fit" in out


A_NODE = next(each["metadata"]["name"] for each in IN_KUEUE if each["kind"] == "Node")


def test_why_node_warns_that_less_may_be_free_if_pods_are_unread(ganger):
    out = ganger("why", f"node/{A_NODE}", *dump_options(IN_KUEUE, "default", forbidden=())).out
    assert "less may be free" in " ".join(out.split())
    assert (
        "less may be" not in ganger("why", f"node/{A_NODE}", "-f", REPO / "examples/clusters/kueue.json").out
    )


def test_forbidden_node_is_reported_as_unreadable_not_as_missing(ganger):
    err = ganger("why", f"node/{A_NODE}", *dump_options(IN_KUEUE, "default")).err
    assert "not found" not in err
    assert "nodes could not be read" in err


def refused_pod_cluster(message, *more, **spec):
    """Return a Node, a Pod that the scheduler has refused with `message`, and `more`."""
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
def test_suggested_next_step_matches_the_schedulers_refusal_reason(ganger, message, step):
    assert step in ganger("why", "pod/p", *dump_options(refused_pod_cluster(message), "team")).out


def test_forbidden_storage_classes_are_not_reported_as_missing(ganger):
    wanted = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    objects = refused_pod_cluster(
        "pod has unbound immediate PersistentVolumeClaims",
        thing("PersistentVolumeClaim", "data", spec=wanted),
        volumes=[{"name": "d", "persistentVolumeClaim": {"claimName": "data"}}],
    )
    out = ganger("why", "pod/p", *dump_options(objects, "team", forbidden=())).out
    assert "install a provisioner" not in out
    assert "set a StorageClass in PersistentVolumeClaim data" in out


def test_uncordon_advice_is_addressed_to_the_administrator(ganger):
    _, waiting = refused_pod_cluster("1 node(s) were unschedulable")
    cordoned = NODE_OBJECT | {"spec": {"unschedulable": True}}
    out = ganger("why", "pod/p", *dump_options([cordoned, waiting], "team", forbidden=())).out
    assert "for your administrator: uncordon" in out
    assert "kubectl uncordon" not in out
