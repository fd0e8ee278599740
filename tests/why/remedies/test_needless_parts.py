"""A remedy asks for no more than it needs, and the answer explains what looks like too much."""

import json

import pytest
from msgspec.structs import replace

from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.counterfactuals.search_context import combine_remedies
from ganger.counterfactuals.trials import needed_parts
from ganger.interpreting.findings.edits import PutObject
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.why.remedies.needless_parts import without_needless_parts
from support.objects.job_objects import new_job
from support.objects.trees_of_jobs import ROOT, child, node, root
from support.paths import DATA
from support.questions.asking import answer, report
from support.questions.creating import spec_of

TREE = "CompositePodGroup/asr/rl"
TUNE = "Job/asr/tune"
TAINTED = {"spec": {"taints": [{"key": "team", "effect": "NoSchedule"}]}}


def cluster(name, *replacements):
    text = json.dumps(report(name, DATA / "saved_clusters" / "least_remedies"))
    for old, new in replacements:
        text = text.replace(old, new)
    return json.loads(text)


def text_of(subject, objects):
    return " ".join(str(render_why(answer(objects, subject, forks=1000))).split())


@pytest.mark.parametrize("trials", range(12))
def test_parts_stay_when_the_budget_ends(trials):
    budget = SearchBudget(trials)

    def has_same_result(parts):
        budget.spend()
        return {1, 4} <= set(parts)

    kept = needed_parts(range(7), has_same_result)
    assert {1, 4} <= set(kept)
    assert kept == (1, 4) or trials < 8


@pytest.mark.parametrize(
    ("victims_without_node", "kept"),
    [
        pytest.param((), ("Job/team/train",), id="no victim"),
        pytest.param(("team/a",), ("Job/team/train",), id="the same victim"),
        pytest.param(("team/a", "team/b"), ("Job/team/train", "Node/new"), id="a further victim"),
        pytest.param(("team/b",), ("Job/team/train", "Node/new"), id="another victim"),
    ],
)
def test_a_part_stays_if_the_job_would_evict_other_pods_without_it(victims_without_node, kept):
    """The job starts whenever it is activated. The new node only decides which Pods it evicts."""

    def part(kind, subject):
        return Remedy(kind=kind, phrase=(subject,), subjects=(subject,), edits=(PutObject({}),))

    def verify(remedy):
        victims = ("team/a",) if "Node/new" in remedy.subjects else victims_without_node
        return replace(remedy, proved="Job/team/train" in remedy.subjects, evicts=victims)

    whole = verify(combine_remedies(part(Fix.ACTIVATE, "Job/team/train"), part(Fix.ADD_NODES, "Node/new")))
    finding = Finding(
        code="queue.deactivated", status=Effect.BLOCKS, summary=(), clauses=(), remedies=(whole,)
    )
    (reduced,) = without_needless_parts(None, [finding], [whole], verify)
    assert [remedy.subjects for remedy in reduced.remedies] == [kept]


def test_no_quota_is_raised_if_the_job_waits_with_it_as_without():
    text = text_of(TUNE, cluster("shrinks-too-far"))
    assert text.count("uncordon node h200-08") == 1
    assert "nominalQuota" not in text


def test_only_the_role_on_tainted_nodes_gets_a_toleration():
    roles = {
        role: {"replicas": 1, "template": {"spec": spec_of({"cpu": "1"}, nodeSelector={"pool": pool})}}
        for role, pool in (("Master", "a"), ("Worker", "b"))
    }
    objects = [
        node("a", 4),
        node("b", 4) | TAINTED,
        new_job("PyTorchJob", "train", pytorchReplicaSpecs=roles),
    ]
    remedies = answer(objects, "PyTorchJob/team/train", forks=1000).would_help
    (toleration,) = (each.change for each in remedies if "toleration" in each.change)
    assert "to the template worker of" in toleration.lower()


def test_a_toleration_stays_if_it_starts_a_further_group():
    objects = [node("a", 4) | TAINTED, root(), *child("x", 1, 1), *child("y", 1, 1)]
    assert "to the templates of Job x, Job y" in text_of(ROOT, objects)


def test_the_awaited_job_of_a_partly_started_tree_is_an_example():
    assert "for example Job protein/one (tested)" in text_of(TREE, cluster("either-job-would-do"))


@pytest.mark.parametrize("idle", ["hr0", "hr2"])
def test_the_rack_with_more_room_now_wins_a_tie(idle):
    text = text_of(TUNE, cluster("move-into-idle-rack", ("hr2", idle)))
    assert f"the best rack, {idle}," in text
    assert "from h200-03 to h200-01 (tested)" in text


def test_a_zone_with_enough_nodes_is_ruled_out_by_a_sibling():
    text = text_of(TREE, cluster("best-domain-of-tree"))
    assert "PodGroup rl-sim needs nodes with pool=l40" in text.partition("zone east-a is ruled out")[2]


@pytest.mark.parametrize("outlook", ["cannot start", "is waiting"])
def test_a_rack_with_enough_nodes_is_ruled_out_by_cordons(outlook):
    objects = cluster("move-into-idle-rack")
    if outlook == "is waiting":
        objects = [each for each in objects if each["metadata"].get("namespace") != "serve"]
    for each in objects:
        if "hr2" in each["metadata"].get("labels", {}).values():
            each["spec"]["unschedulable"] = True
    text = text_of(TUNE, objects)
    assert outlook in text
    assert "in rack hr2, h200-[03-04] are cordoned" in text


@pytest.mark.parametrize(
    ("cpu", "reason"),
    [(32, "the scheduler spreads the small Pods first"), (100, "its Pods also need more cpu")],
)
def test_more_nodes_than_the_gpus_suggest_have_a_reason(cpu, reason):
    text = text_of(TREE, cluster("spread-needs-more-nodes", ('"cpu": "32"', f'"cpu": "{cpu}"')))
    assert "add 3 nodes like h200-01" in text
    assert f"1 would have enough GPUs, but {reason}" in text
