"""Groups without a preemptionPolicy, and the features that nodes declare, as on Kubernetes 1.37."""

import json
from pathlib import Path

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.cycle import decide
from ganger.domain.kube.kinds import kind_named
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.testing.manifests import priority_class
from ganger.why.question import why
from support.objects.worlds import a_composite, a_group, a_node, a_pod
from support.paths import DATA
from support.running.observed import added, observed, refused

NEVER, LOWER = "Never", "PreemptLowerPriority"
RESTART_ALL = "RestartAllContainersOnContainerExits"
RULE = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [42]}}
RESTARTING = {"name": "main", "image": "app", "restartPolicy": "Never", "restartPolicyRules": [RULE]}
MOUNTS = [
    {"name": "token", "mountPath": "/a"},
    {"name": "v", "mountPath": "/b", "bindMountOptions": ["noexec"]},
]
NEEDS = [
    pytest.param(RESTART_ALL, {"containers": [RESTARTING]}, id="a container's rule"),
    pytest.param(RESTART_ALL, {"initContainers": [RESTARTING | {"name": "init"}]}, id="an init container's"),
    pytest.param("UserNamespacesHostNetworkSupport", {"hostNetwork": True, "hostUsers": False}, id="users"),
    pytest.param(
        "VolumeBindMountOptions",
        {"containers": [{"name": "main", "image": "app", "volumeMounts": MOUNTS}]},
        id="mount options",
    ),
]


def node(name, *features, pods=2, **status):
    declared = {"declaredFeatures": list(features)} if features else {}
    return a_node(name, status={"allocatable": {"cpu": "8", "pods": str(pods)}, **declared, **status})


def stored(*objects):
    """Return the objects as an API server has them."""
    for each in objects:
        name = each["metadata"]["name"]
        namespace = {} if each["kind"] == "Node" else {"namespace": "default"}
        each["metadata"] |= {"uid": f"uid-{name}", **namespace}
    return list(objects)


def members(*policies):
    spec = {"priority": 100, "schedulingGroup": {"podGroupName": "g"}}
    return [a_pod(f"g-{at}", preemptionPolicy=policy, **spec) for at, policy in enumerate(policies)]


def saved(name, *objects):
    Path(name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": stored(*objects)}))
    return name


def attempt_in(folder, *objects):
    """Return ganger's attempt on the observed objects, after a restart from a snapshot."""
    with observed(folder, added(*stored(*objects))) as cluster:
        state = decode_state(encode_state(cluster.state))
        assert (state.groups, state.composites) == (cluster.state.groups, cluster.state.composites)
    return decide(state, state.at + 10**9)


def tree():
    leaf = a_group(priority=100, parentCompositePodGroupName="c")
    return [a_composite(priority=100, schedulingPolicy={"gang": {"minGroupCount": 1}}), leaf]


@pytest.mark.parametrize("groups", [lambda: [a_group(priority=100)], tree], ids=["group", "tree"])
@pytest.mark.parametrize(
    ("policies", "running", "outcome"),
    [
        ((NEVER, NEVER), 0, "scheduled"),
        ((NEVER, NEVER), 1, "unschedulable"),
        ((LOWER, LOWER), 1, "waitingOnPreemption"),
        ((NEVER, LOWER), 0, "error"),
    ],
)
def test_the_pods_decide_for_a_group_without_a_policy(folder, groups, policies, running, outcome):
    low = [a_pod("low", nodeName="n1")] * running
    attempt = attempt_in(folder, node("n1"), *low, *groups(), *members(*policies)).attempt
    assert attempt.outcome == outcome
    assert attempt.victims == (("default/low",) if outcome == "waitingOnPreemption" else ())


def test_pods_must_agree_with_a_policy_that_the_group_has(folder):
    group = a_group(priority=100, preemptionPolicy=LOWER)
    attempt = attempt_in(folder, node("n1"), group, *members(NEVER, NEVER)).attempt
    assert "as the pod group's preemption policy, got Never and" in attempt.groups[0].message


def test_why_compares_the_policies_of_the_pods_with_each_other(ganger):
    file = saved("dump.json", node("n1"), a_group(priority=100), *members(NEVER, LOWER))
    answer = ganger("why", "podgroup/g", "-f", file).unwrapped
    assert "but other members have" in answer
    assert "PodGroup g has" not in answer


@pytest.mark.parametrize(("policies", "odd"), [((NEVER, LOWER), "g-1"), ((LOWER, NEVER), "g-0")])
def test_the_remedy_recreates_the_pod_that_differs_from_the_class_of_its_group(folder, policies, odd):
    polite = priority_class("polite", 100, NEVER)
    group = a_group(priority=100, priorityClassName="polite")
    with observed(folder, added(polite, *stored(node("n1"), group, *members(*policies)))) as cluster:
        cluster.append(decide(cluster.state, cluster.state.at).payloads, actor="scheduler")
        told = why(cluster, kind_named("podgroup"), "default/g", budget=SearchBudget(None))
    texts = [each.change for each in told.would_help if each.proved]
    assert any(f"Pod {odd} with priorityClassName polite" in each for each in texts), texts


@pytest.mark.parametrize(("feature", "spec"), NEEDS)
def test_a_pod_goes_only_to_a_node_that_declares_its_feature(folder, feature, spec):
    objects = node("a-old"), node("b-other", "Other"), node("c-new", "Other", feature), a_pod(**spec)
    assert [each.node for each in attempt_in(folder, *objects).payloads[1:]] == ["c-new"]


@pytest.mark.parametrize("spec", [{"hostNetwork": True}, {"hostUsers": False}])
def test_half_of_a_combination_needs_no_feature(folder, spec):
    assert attempt_in(folder, node("n1"), a_pod(**spec)).attempt.outcome == "scheduled"


@pytest.mark.parametrize(("feature", "spec"), NEEDS)
@pytest.mark.parametrize("is_declared", [False, True])
def test_why_names_the_feature_also_in_a_redacted_log(ganger, feature, spec, is_declared):
    file = saved("dump.json", node("n1", feature if is_declared else "Other"), a_pod(**spec))
    assert ganger("log", "import", file).code == 0
    assert ganger("log", "export", "--redact", "redacted.jsonl").code == 0
    for source in (file, "redacted.jsonl"):
        answer = ganger("why", "-A", "-f", source, "-o", "json").out
        assert ("scheduling.features" in answer, f"lacks the feature {feature}" in answer) == (
            not is_declared,
        ) * 2


@pytest.mark.parametrize(
    ("spec", "verdict"),
    [({"containers": [RESTARTING]}, "(ganger agrees)"), ({}, "ganger cannot confirm")],
    ids=["the rule was recorded", "it was not"],
)
def test_why_judges_the_schedulers_reason_only_if_it_sees_the_need(ganger, spec, verdict):
    pod = refused(a_pod(**spec), "0/1 nodes are available: 1 node(s) didn't match Pod's required features.")
    assert verdict in ganger("why", "pod/p", "-f", saved("dump.json", node("n1"), pod)).unwrapped


def test_a_waiting_pod_is_tried_again_when_a_node_gains_its_feature(ganger):
    ganger.out("apply", "-f", saved("a.json", node("n1"), a_pod(containers=[RESTARTING])))
    ganger("run", "--until-settled", "--virtual-time")
    assert "1 node(s) didn't match Pod's required features" in ganger.out("get", "pod", "p", "-o", "json")
    ganger.out("delete", "node", "n1")
    ganger.out("apply", "-f", saved("b.json", node("n1", RESTART_ALL)))
    ganger("run", "--until-settled", "--virtual-time")
    assert json.loads(ganger.out("get", "pod", "p", "-o", "json"))["spec"]["nodeName"] == "n1"


def test_the_image_of_a_volume_draws_a_pod_also_in_a_redacted_log(ganger, folder):
    images = [{"names": ["example.org/weights:1"], "sizeBytes": 2**31}]
    volumes = [{"name": "v", "image": {"reference": "example.org/weights:1"}}]
    objects = node("n1"), node("n2", images=images), a_pod(volumes=volumes)
    assert [each.node for each in attempt_in(folder, *objects).payloads[1:]] == ["n2"]
    assert ganger("log", "import", saved("dump.json", *objects)).code == 0
    assert ganger("log", "export", "--redact", "redacted.jsonl").code == 0
    events = [json.loads(line).get("event") for line in Path("redacted.jsonl").read_text().splitlines()]
    *_, second, pod = (each["payload"]["object"] for each in events if each and "object" in each["payload"])
    (image,) = second["status"]["images"][0]["names"]
    assert "weights" not in image
    assert pod["spec"]["volumes"][0]["image"] == {"reference": image}


WINDOW = str(DATA / "snapshots" / "group-without-policy-by-0.9.0.jsonl")
"""It begins with `a_group`, its `members(NEVER, NEVER)`, and a node whose features 0.9.0 has left out."""


def test_a_log_that_0_9_0_has_cut_knows_that_its_group_has_no_policy(ganger):
    assert "although it fits" in ganger("why", "podgroup/g", "-f", WINDOW).unwrapped
    assert ganger("log", "import", WINDOW).code == 0
    assert ganger("log", "export", "--redact", "redacted.jsonl").code == 0
    assert "although it fits" in ganger("why", "podgroup/g").unwrapped
    assert ganger("replay").code == 0


def test_nodes_of_a_record_without_their_features_take_any_pod(ganger):
    file = saved("pod.json", a_pod(containers=[RESTARTING]))
    assert "it fits" in ganger("whatif", "--from", WINDOW, "-f", file).unwrapped
