"""A reproduction shows the same incident: what stops the job stays, and what would start it still does."""

import json
from copy import deepcopy
from pathlib import Path
from random import Random

import pytest

from ganger.testing.memory_cluster import MemoryCluster
from support.commands.cli_world import Ganger
from support.objects.build import GPU, group, node, pod
from support.paths import DATA
from support.suite.rounds import rounds

TAINT = {"key": "repair", "effect": "NoSchedule"}
TUNE = ("job/tune", "-n", "asr")


@pytest.fixture
def ganger(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Ganger(capsys, monkeypatch)


def saved(*objects):
    Path("source.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return "source.json"


def reproduced(ganger, *words):
    """Write the reproduction to `small.json`, and return its objects."""
    result = ganger("reproduce", *words, "-o", "json")
    assert result.code == 0, result.err
    assert "`ganger apply`" not in result.err
    Path("small.json").write_text(result.out)
    return json.loads(result.out)["items"]


def why(ganger, *words):
    return " ".join(ganger("why", *words, "--deadline", "0").out.split())


def run_again(ganger):
    applied = ganger("apply", "-f", "small.json", "--store", "again.db")
    assert applied.code == 0, applied.err
    return ganger("run", "--until-settled", "--virtual-time", "--store", "again.db").out


def gang(size, **spec):
    return [group("g", size), *(pod(f"g-{index}", gpu=8, group="g", **spec) for index in range(size))]


def of_kind(objects, kind):
    return [each for each in objects if each["kind"] == kind]


def random_incident(random):
    """Return a cluster whose free nodes are too few for the gang `g`."""
    size = random.randint(2, 4)
    states = random.choices(["cordoned", "tainted", "small", "full", "shared"], k=random.randint(3, 7))
    states += ["free"] * random.randrange(size)
    random.shuffle(states)
    objects = []
    for index, state in enumerate(states):
        gpus = 7 if state == "small" else 8
        taints = [TAINT] if state == "tainted" else []
        objects.append(node(f"n{index}", gpu=gpus, taints=taints, unschedulable=state == "cordoned"))
        if used := {"full": 8, "shared": 1}.get(state):
            objects.append(pod(f"other-{index}", gpu=used, node=f"n{index}"))
    return [*objects, *gang(size)]


def starts_on_empty_nodes(objects, *, opened, repaired):
    changed = [each for each in deepcopy(objects) if "nodeName" not in each.get("spec", {})]
    for each in of_kind(changed, "Node"):
        if opened:
            each.pop("spec", None)
        if repaired:
            each["status"] = {"allocatable": each["status"]["allocatable"] | {GPU: "8"}}
    return MemoryCluster(*changed).settle().state.pods["default/g-0"].node is not None


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("seed", range(rounds(3, full=60)))
def test_obstacles_stay_and_the_scheduler_finds_no_new_one(ganger, seed):
    source = random_incident(Random(seed))
    small = reproduced(ganger, "podgroup/g", "-f", saved(*source))
    before, after = (why(ganger, "podgroup/g", "-f", file) for file in ("source.json", "small.json"))
    for words in (" cordoned", "the taint repair", f"7 {GPU} allocatable", f"7 {GPU} free", "is used by"):
        assert (words in after) == (words in before), words
    for opened, repaired in [(False, False), (True, False), (True, True)]:
        helps = starts_on_empty_nodes(source, opened=opened, repaired=repaired)
        assert starts_on_empty_nodes(small, opened=opened, repaired=repaired) == helps
    assert "PodGroup/default/g unschedulable" in run_again(ganger)


def test_one_example_of_an_obstacle_is_enough(ganger):
    cordoned = [node(f"c{index}", gpu=8, unschedulable=True) for index in range(5)]
    small = [node(f"s{gpus}", gpu=gpus) for gpus in range(1, 6)]
    objects = reproduced(ganger, "podgroup/g", "-f", saved(*cordoned, *small, *gang(1)))
    assert [each["metadata"]["name"][0] for each in of_kind(objects, "Node")] == ["c", "s"]


def test_examples_are_found_among_many_nodes(ganger):
    nodes = [node(f"n{index}", gpu=8, unschedulable=index == 30) for index in range(60)]
    running = [pod(f"p{index}", gpu=1 if index == 50 else 8, node=f"n{index}") for index in range(60)]
    kept = of_kind(reproduced(ganger, "podgroup/g", "-f", saved(*nodes, *running, *gang(1))), "Node")
    assert [each["metadata"]["name"] for each in kept] == ["n30", "n50"]


def test_a_running_gang_is_not_cut_into_a_stalled_gang(ganger):
    objects = [node(f"n{index}", gpu=8) for index in range(4)]
    for index, (name, gpus) in enumerate([("a", 8), ("a", 8), ("b", 1), ("b", 1)]):
        member = pod(f"{name}-{index}", gpu=gpus, node=f"n{index}", group=name, restartPolicy="Never")
        objects.append(member | {"status": {"phase": "Running"}})
    small = reproduced(ganger, "podgroup/g", "-f", saved(*objects, group("a", 2), group("b", 2), *gang(1)))
    assert [each["metadata"]["name"] for each in of_kind(small, "Pod")] == ["b-2", "b-3", "g-0"]


def test_a_misspelt_selector_keeps_enough_of_the_nodes_that_were_meant(ganger):
    nodes = [
        node(f"{pool}-{n}", gpu=8, labels={"pool": pool}) for pool in ("a", "training") for n in range(4)
    ]
    source = saved(*nodes, *gang(3, nodeSelector={"pool": "trainig"}))
    kept = of_kind(reproduced(ganger, "podgroup/g", "-f", source), "Node")
    assert [each["metadata"]["labels"]["pool"] for each in kept] == ["training"] * 3


def test_one_of_the_jobs_ahead_stays(ganger):
    pods = [pod("holder", gpu=8, node="n"), *(pod(name, gpu=8) for name in "abc")]
    for hour, each in enumerate(pods):
        each["metadata"]["creationTimestamp"] = f"2026-01-01T0{hour}:00:00Z"
        each["spec"]["restartPolicy"] = "Never"
    pods[0]["status"] = {"phase": "Running"}
    reproduced(ganger, "pod/c", "-f", saved(node("n", gpu=8), *pods))
    assert "behind 2 jobs" in why(ganger, "pod/c", "-f", "source.json")
    assert "behind 1 job" in why(ganger, "pod/c", "-f", "small.json")


def test_nodes_without_pod_slots_keep_the_gpus_for_all_pods(ganger):
    nodes = [node(f"n{index}", gpu=16, pods=0) for index in range(3)]
    kept = of_kind(reproduced(ganger, "podgroup/g", "-f", saved(*nodes, *gang(4))), "Node")
    assert len(kept) == 2


@pytest.mark.parametrize("flags", [(), ("--redact",)])
def test_the_node_that_changed_stays_with_its_new_label(ganger, flags):
    nodes = [node(f"n{index}", gpu=8, labels={"pool": "train"}) for index in range(2)]
    ganger.out("apply", "-f", saved(node("bystander", gpu=8), *nodes))
    ganger.out("apply", "-f", saved(node("n1", gpu=8, labels={"pool": "serve"})))
    ganger.out("apply", "-f", saved(*gang(2, nodeSelector={"pool": "train"})))
    ganger("run", "--until-settled", "--virtual-time")
    assert "node n1 went from pool=train" in ganger("why", "podgroup/g").out
    objects = reproduced(ganger, "podgroup/g", *flags)
    ((key, selected),) = of_kind(objects, "Pod")[0]["spec"]["nodeSelector"].items()
    assert [each["metadata"]["labels"][key] == selected for each in of_kind(objects, "Node")] == [True, False]


@pytest.mark.slow
def test_a_fragmented_real_cluster_stays_fragmented_and_rejects_the_job_again(ganger):
    objects = reproduced(ganger, *TUNE, "-f", str(DATA / "reproduce/fragments.json.gz"))
    assert f"only 7 {GPU} free" in why(ganger, *TUNE, "-f", "small.json")
    assert f"PodGroup/asr/tune unschedulable: Insufficient {GPU}" in run_again(ganger)
    pods = json.loads(ganger("get", "pods", "-A", "-o", "json", "--store", "again.db").out)["items"]
    assert len(pods) == len(of_kind(objects, "Pod"))


@pytest.mark.slow
def test_a_job_that_waits_for_quota_keeps_nodes_for_its_pods(ganger):
    reproduced(ganger, *TUNE, "-f", str(DATA / "reproduce/room.json.gz"))
    answer = why(ganger, *TUNE, "-f", "small.json")
    assert f"After that it needs 2 nodes with 8 {GPU} free (pool=h200), and only 1" in answer


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("named", [{}, {"priorityClassName": "not-saved"}])
def test_a_dump_gets_what_apply_needs(ganger, named):
    holder = pod("holder", node="n", priority=5, **named)
    holder["spec"]["containers"] = [{"name": "main", "resources": {"requests": {GPU: "8"}}}]
    waiting = pod("p", gpu=8, priority=9, preemptionPolicy="Never")
    reproduced(ganger, "pod/p", "-f", saved(node("n", gpu=8), holder, waiting))
    assert "its preemptionPolicy is Never" in why(ganger, "pod/p", "-f", "small.json")
    assert "Pod/default/p unschedulable" in run_again(ganger)


def preemption(size, **metadata):
    """Return a file in which a gang of `size` Pods has only one node, on which a Pod is terminating."""
    victim = pod("victim", gpu=8, node="n", priority=-1) | {"status": {"phase": "Running"}}
    victim["metadata"] |= {"deletionTimestamp": "2020-01-01T10:00:30Z", "deletionGracePeriodSeconds": 30}
    victim["metadata"] |= {"creationTimestamp": "2020-01-01T10:00:00Z", **metadata}
    return saved(node("n", gpu=8), victim, *gang(size))


def test_a_victim_keeps_the_time_of_its_eviction(ganger):
    reproduced(ganger, "podgroup/g", "-f", preemption(1))
    times = "terminating since 2020-01-01T10:00:00Z, grace period until 2020-01-01T10:00:30Z"
    assert times in why(ganger, "podgroup/g", "-f", "small.json")


@pytest.mark.parametrize(
    ("size", "finalizers", "starts"), [(1, [], True), (1, ["example.com/stay"], False), (2, [], False)]
)
def test_a_note_says_if_the_job_starts_once_terminating_pods_are_gone(ganger, size, finalizers, starts):
    result = ganger("reproduce", "podgroup/g", "-f", preemption(size, finalizers=finalizers), "-o", "json")
    Path("small.json").write_text(result.out)
    assert ("PodGroup/default/g scheduled" in run_again(ganger)) == starts
    assert ("`ganger run` may not reject" in result.err) == starts
    assert ("terminating Pods (default/victim)" in result.err) == starts


def test_a_note_says_what_apply_refuses(ganger):
    result = ganger("reproduce", "pod/a_b", "-f", saved(node("n", gpu=4), pod("a_b", gpu=8)))
    assert "`ganger apply` rejects this List: Pod a_b: metadata.name: Invalid value" in result.err


def test_a_note_names_a_further_cause_that_only_the_log_has(ganger):
    log = str(DATA / "stories/job-controller.jsonl.zst")
    result = ganger("reproduce", "job/ranks", "-f", log, "--at", "2026-12-30T14:39:55Z", "--deadline", "0")
    assert "the List does not have scheduling.roomKept" in result.err


def test_apply_makes_pods_only_for_a_job_that_has_none_in_the_file(ganger):
    def workload(kind, name):
        template = {"metadata": {"labels": {"app": name}}, "spec": pod("")["spec"]}
        spec = {"replicas": 1, "selector": {"matchLabels": {"app": name}}, "template": template}
        metadata = {"name": name, "namespace": "default"}
        return {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": spec}

    def owned_by(kind, name, manifest):
        owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name}
        return manifest | {"metadata": manifest["metadata"] | {"ownerReferences": [owner]}}

    source = saved(
        workload("Deployment", "new"),
        workload("Deployment", "web"),
        owned_by("Deployment", "web", workload("ReplicaSet", "web-1")),
        owned_by("ReplicaSet", "web-1", pod("web-1-x")),
    )
    assert ganger("apply", "-f", source).out == "pod/new-0 created\npod/web-1-x created\n"


@pytest.mark.parametrize(
    "limit", [{"annotations": {"ganger.dev/run-seconds": "7200"}}, {"activeDeadlineSeconds": 7200}]
)
def test_the_list_is_rejected_long_after_its_running_pods_would_have_ended(ganger, limit):
    holder = pod("holder", gpu=8, node="n", **limit)
    holder["status"] = {"phase": "Running", "startTime": "2020-01-01T09:00:00Z"}
    waiting = pod("p", gpu=8)
    waiting["metadata"]["creationTimestamp"] = "2020-01-01T10:00:00Z"
    reproduced(ganger, "pod/p", "-f", saved(node("n", gpu=8), holder, waiting))
    assert "Pod/default/p unschedulable" in run_again(ganger)
