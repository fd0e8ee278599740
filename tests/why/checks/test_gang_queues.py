"""The queues of Volcano and KAI, and their own rules of placement."""

import json

import pytest

from ganger.interpreting.findings.endless_jobs import RESTART_POLICY_ADVICE
from ganger.interpreting.quota.gang_queues import GangQueue, GangQueues, QueuedGang
from ganger.interpreting.quota.volcano import proportion_shares
from ganger.quota.gang_queues import kai_queues, volcano_queues
from support.paths import DATA
from support.questions.asking import answer, case_of, codes

TRAIN, GPU = "PodGroup/default/train", "nvidia.com/gpu"
VOLCANO, KAI = "scheduling.volcano.sh/v1beta1", "scheduling.run.ai/v2"


def saved(name, without=""):
    items = json.loads((DATA / "saved_clusters" / "gangs" / f"{name}.json").read_text())["items"]
    return [each for each in items if each["kind"] != without]


def named(found, name):
    return next(each for each in found if each["metadata"]["name"] == name)


def made(version, kind, name, spec, status=None):
    metadata = {"name": name, "uid": f"{kind}-{name}", "creationTimestamp": "2026-12-17T07:00:00Z"}
    if kind in ("Pod", "PodGroup"):
        metadata["namespace"] = "default"
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec, "status": status or {}}


NODE = made("v1", "Node", "n1", {}, {"allocatable": {"cpu": "32", "pods": "110", GPU: "8"}})


def member(group, gpus, scheduler, annotation, *, runs):
    spec = {
        "containers": [{"name": "c", "resources": {"requests": {GPU: str(gpus)}}}],
        "schedulerName": scheduler,
    }
    status = {"phase": "Running" if runs else "Pending"}
    pod = made("v1", "Pod", f"{group}-0", spec | ({"nodeName": "n1"} if runs else {}), status)
    pod["metadata"]["annotations"] = {annotation: group}
    return pod


def volcano_gang(name, queue, gpus, phase):
    spec = {"minMember": 1, "queue": queue, "minResources": {GPU: str(gpus)}}
    pod = member(name, gpus, "volcano", "scheduling.k8s.io/group-name", runs=phase == "Running")
    return [made(VOLCANO, "PodGroup", name, spec, {"phase": phase}), *([] if phase == "Pending" else [pod])]


def volcano_queue(name, state="Open", **spec):
    return made(VOLCANO, "Queue", name, spec, {"state": state})


def volcano(*queues, phase="Pending"):
    return [NODE, *queues, *volcano_gang("old", "a", 3, "Running"), *volcano_gang("train", "a", 2, phase)]


def kai_queue(name, parent="", **gpu):
    return made(KAI, "Queue", name, {"parentQueue": parent, "resources": {"gpu": gpu}})


def kai(*queues, preemptibility="preemptible"):
    found = [NODE, *queues]
    for name, gpus in (("old", 3), ("train", 2)):
        spec = {"minMember": 1, "queue": "a", "preemptibility": preemptibility}
        found.append(made(f"{KAI}alpha2", "PodGroup", name, spec))
        found.append(member(name, gpus, "kai-scheduler", "pod-group-name", runs=name == "old"))
    return found


FOUR = {GPU: "4"}
HELD = {
    "capability": (
        volcano(volcano_queue("a", capability=FOUR)),
        "it needs 2 nvidia.com/gpu, and Volcano's Queue a has 1 free",
    ),
    "capability, once it is enqueued": (
        volcano(volcano_queue("a", capability=FOUR), phase="Inqueue"),
        "spec.capability is 4",
    ),
    "an idle guarantee": (
        volcano(volcano_queue("a"), volcano_queue("b", guarantee={"resource": FOUR})),
        "guaranteed to Queue b, the limit is 4",
    ),
    "a parent": (
        volcano(volcano_queue("a", parent="p"), volcano_queue("p", capability=FOUR)),
        "Volcano's Queue p has 1 free",
    ),
    "pending Pods of another queue": (
        [
            *volcano(volcano_queue("a"), volcano_queue("b"), phase="Inqueue"),
            *volcano_gang("big", "b", 9, "Inqueue"),
        ],
        "spec.weight, in competition with Queue b, is 4",
    ),
    "closed": (volcano(volcano_queue("a", "Closed")), "Queue a is closed"),
    "missing": (volcano(volcano_queue("b")), "Queue a does not exist"),
    "KAI: limit": (
        kai(kai_queue("a", limit=4.5)),
        "spec.resources.gpu.limit is 4.5, with 3",
    ),
    "KAI: an absent limit is 0": (
        kai(kai_queue("a", "p", limit=-1), kai_queue("p")),
        "gpu.limit is 0; Queue p is an ancestor of its Queue a",
    ),
    "KAI: quota": (
        kai(kai_queue("a", limit=-1, quota=4), preemptibility="non-preemptible"),
        "not preemptible, so it must stay within the Queue's spec.resources.gpu.quota, which is 4",
    ),
    "KAI: no leaf": (kai(kai_queue("a", limit=-1), kai_queue("b", "a")), "Queue a has child Queues"),
    "KAI: no parent": (
        kai(kai_queue("a", "p", limit=-1)),
        "Queue p, the parent of its Queue a, does not exist",
    ),
}
DEPEND_ON_CONFIGURATION = {"a parent", "pending Pods of another queue"}


def test_exceeded_capability_is_given_with_its_usage_and_its_holder():
    told = answer(volcano(volcano_queue("a", capability=FOUR)), TRAIN)
    *_, limit, users, advice = told.findings[0].further_clauses
    assert "spec.capability is 4, with 3 " in limit
    assert "PodGroup old (3)" in users
    assert (advice,) == RESTART_POLICY_ADVICE


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("name", HELD)
def test_queue_that_blocks_a_gang_is_reported_as_the_main_cause(name):
    objects, words = HELD[name]
    told = answer(objects, TRAIN, forks=20)
    [(code, status)] = [each for each in codes(told) if each[0].startswith("queue.")]
    assert (code, status) == codes(told)[0] == (code, "blocks")
    assert words in told.findings[0].text
    assert words in told.cause.text
    assert ("ganger assumes" in told.cause.text) is (name in DEPEND_ON_CONFIGURATION)
    assert "quota" not in told.not_judged
    assert told.would_help
    has_field = code == "queue.overLimit" and "Queue's spec." in told.findings[0].text
    has_pods = any(each["metadata"]["name"] == "train-0" for each in objects)
    tested = [each.kind for each in told.would_help if each.proved]
    assert tested == (["raiseQuota"] if has_field and has_pods else [])


@pytest.mark.parametrize(
    "objects",
    [
        volcano(volcano_queue("a", capability={GPU: "5", "cpu": "0"})),
        volcano(volcano_queue("a"), volcano_queue("idle", weight=100), phase="Inqueue"),
        kai(kai_queue("a", limit=5, quota=0)),
    ],
)
def test_gang_within_queue_limits_gets_no_over_limit_finding(objects):
    assert not {"queue.overLimit", "queue.unusable"} & dict(codes(answer(objects, TRAIN))).keys()


@pytest.mark.parametrize(
    "objects",
    [
        volcano(volcano_queue("a", capability={GPU: "many"})),
        volcano(volcano_queue("a", parent="b"), volcano_queue("b", parent="a")),
        kai(kai_queue("a", limit=-2)),
    ],
)
def test_invalid_queue_gives_unreadable_finding_with_status_unknown(objects):
    assert ("queue.unreadable", "unknown") in codes(answer(objects, TRAIN))


def rivals_for_shares(**gpus):
    """Return an empty node with 8 GPUs, and a gang in a Queue of its own for each name."""
    objects = [NODE]
    for name, count in gpus.items():
        group, pod = volcano_gang(name, name, count, "Inqueue")
        pod["spec"]["restartPolicy"] = "Never"
        objects += [volcano_queue(name), group, pod]
    return objects


@pytest.mark.parametrize(
    "gpus", [{"a": 5, "b": 5}, {"a": 8, "b": 6}, {"a": 3, "b": 3, "c": 3}, dict.fromkeys("abc", 6)]
)
def test_jobs_that_lower_each_others_share_are_not_sent_to_each_other(gpus):
    for name in gpus:
        told = answer(rivals_for_shares(**gpus), f"PodGroup/default/{name}", forks=50)
        assert "cannot start either" in told.findings[0].text
        assert "repairOtherJob" not in {each.kind for each in told.would_help}
        assert "spec.weight" in told.would_help[0].change


def test_a_job_that_lowers_the_share_and_has_a_cause_of_its_own_is_worth_asking_about():
    told = answer(rivals_for_shares(a=5, b=9), "PodGroup/default/a", forks=50)
    assert (told.would_help[0].kind, told.would_help[0].subjects) == (
        "repairOtherJob",
        ("PodGroup/default/b",),
    )


def test_unused_share_of_a_queue_goes_to_other_queues_by_weight():
    queues = {name: GangQueue(name, weight=weight) for name, weight in (("a", 1), ("b", 2), ("c", 3))}
    gangs = {name: QueuedGang(name, name, name, pending={GPU: 1 if name == "c" else 99}) for name in queues}
    assert proportion_shares(GangQueues(queues, gangs, {GPU: 10}), GPU) == {"a": 3, "b": 6, "c": 1}


@pytest.mark.parametrize(
    ("listed", "objects"),
    [
        (volcano_queues, volcano(volcano_queue("a", capability=FOUR, deserved={GPU: "2"}))),
        (kai_queues, kai(kai_queue("a", limit=4, quota=2))),
    ],
)
def test_queue_listing_has_quota_limit_usage_and_jobs(listed, objects):
    with case_of(objects, TRAIN) as case:
        [queue] = listed(case.state, case.manifests_at).queues
    gpus = queue.figures[0]
    assert (gpus.quota, gpus.limit, gpus.used, gpus.borrowed, gpus.waiting) == ("2", "4", "3", "1", "2")
    assert [each.job for each in (*queue.holders, *queue.waiters)] == ["PodGroup/default/old", TRAIN]


@pytest.mark.parametrize(
    ("name", "subject", "words"),
    [
        (
            "kai-topology-alias",
            TRAIN,
            "2 nodes with 1 nvidia.com/gpu free in one rack, and the best rack, r0, has only 1",
        ),
        ("kai-minimum-zero", "CompositePodGroup/default/train", "requests 2 nvidia.com/gpu"),
        ("volcano-task-minimum", TRAIN, "spec.minTaskMember requires (1 of master, 2 of worker)"),
        (
            "volcano-topology",
            TRAIN,
            "3 nodes with 1 nvidia.com/gpu in one HyperNode, and the best HyperNode, r0, has only 2",
        ),
        ("kai-gpu-fraction", TRAIN, "gpu-fraction 0.5"),
    ],
)
def test_a_gang_is_placed_by_the_rules_of_its_scheduler(name, subject, words):
    told = answer(saved(name), subject)
    assert (told.findings[0].status, told.not_judged) == ("blocks", ())
    assert words in told.findings[0].text


def test_kai_subgroup_with_minimum_zero_does_not_block_its_gang():
    found = saved("kai-minimum-zero")
    named(found, "n1")["status"]["allocatable"][GPU] = "2"
    assert "1 Pod fits on n1" in answer(found, "CompositePodGroup/default/train").findings[0].text


def test_gang_fits_across_hyper_nodes_only_if_higher_tier_is_allowed():
    found = saved("volcano-topology")
    members = [{"type": "HyperNode", "selector": {"exactMatch": {"name": name}}} for name in ("r0", "r1")]
    found.append(made("topology.volcano.sh/v1alpha1", "HyperNode", "spine", {"tier": 2, "members": members}))
    told = answer(found, TRAIN)
    assert codes(told)[0] == ("scheduling.topology", "blocks")
    assert "HyperNode, r0, has only 2" in told.findings[0].text
    named(found, "train")["spec"]["networkTopology"]["highestTierAllowed"] = 2
    told = answer(found, TRAIN)
    assert (codes(told)[0][1], told.not_judged) == ("waits", ())


def test_adding_a_node_outside_the_hyper_nodes_is_not_marked_tested():
    found = [each for each in saved("volcano-topology") if each["metadata"]["name"] not in ("n2", "n4")]
    assert not any(each.proved for each in answer(found, TRAIN, forks=30).would_help if "add" in each.change)


@pytest.mark.parametrize(
    ("name", "without", "unread"),
    [
        ("kai-topology-alias", "Topology", "Topology"),
        ("volcano-topology", "HyperNode", "spec.networkTopology"),
    ],
)
def test_unread_topology_objects_are_reported_as_not_modelled(name, without, unread):
    told = answer(saved(name, without), TRAIN, forks=50)
    assert (told.not_judged[0], told.agrees, told.proof) == (unread, None, None)
    assert [each.kind for each in told.would_help] == [
        "readWarning" if name.startswith("kai") else "nextStep"
    ]


def test_gpu_fraction_is_not_modelled_unless_no_shared_gpu_has_room():
    found = saved("kai-gpu-fraction")
    sharing = named(found, "dns")
    sharing["spec"]["schedulerName"], sharing["metadata"]["annotations"] = (
        "kai-scheduler",
        {"gpu-fraction": "0.5"},
    )
    assert answer(found, TRAIN).not_judged[0] == "annotation gpu-fraction"
    sharing["metadata"]["annotations"]["gpu-fraction"] = "0.6"
    told = answer(found, TRAIN)
    assert (codes(told)[0], told.not_judged) == (("scheduling.resources", "blocks"), ())
    assert "shared" in told.findings[0].summary


def test_gpu_fraction_job_is_advised_only_to_wait_or_add_nodes():
    objects = saved("kai-gpu-fraction")
    assert [each.kind for each in answer(objects, TRAIN, forks=50).would_help] == ["addNodes"]
    for each in objects:
        if each["kind"] == "Pod":
            each["spec"]["restartPolicy"] = "Never"
    assert [each.kind for each in answer(objects, TRAIN, forks=50).would_help] == ["waitForJobs", "addNodes"]


def test_remedy_for_misspelled_queue_suggests_the_similar_queue():
    found = [NODE, made(VOLCANO, "Queue", "research", {}), *volcano_gang("train", "reserch", 1, "Pending")]
    assert answer(found, TRAIN).would_help[0].change.startswith("use Queue research, which was probably")
