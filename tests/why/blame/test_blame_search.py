"""Which changes `why` blames, and how it offers to undo them. The job needs three whole nodes of its pool."""

import json
from copy import deepcopy
from functools import partial
from itertools import product

import msgspec
import pytest

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.testing.manifests import GPU
from ganger.why.blame import undo_search
from ganger.why.question import search_budget, why_job
from support.objects.job_objects import owned
from support.questions.creating import spec_of, thing
from support.questions.watched_pool import EVENING, MORNING, NOON, POOL, answer_after, created, node
from support.running.observed import observed, recorded

POD_SECURITY = "pod-security.kubernetes.io/enforce"


def quota(gpus):
    hard = {f"requests.{GPU}": str(gpus)}
    status = {"hard": hard, "used": dict.fromkeys(hard, "0")}
    return created(thing("ResourceQuota", "gpus", spec={"hard": hard}, status=status))


def namespace(**labels):
    manifest = thing("Namespace", "team", namespace="")
    manifest["metadata"]["labels"] = labels
    return created(manifest)


def running_pod(kind, name, on, amounts):
    spec = spec_of(amounts, amounts, restartPolicy="Never" if kind == "Job" else "Always", nodeName=on)
    pod = thing("Pod", f"{name}-{on}", spec=spec, status={"phase": "Running"})
    return created(owned(pod, thing(kind, name, api="batch/v1" if kind == "Job" else "apps/v1")))


def deleted(manifest):
    return {"type": "DELETED", "object": manifest}


@pytest.fixture
def ask(tmp_path):
    return partial(answer_after, tmp_path)


def blamed(answer):
    assert answer.outlook == "stuck", answer.findings
    return [change.text for change in answer.changes or ()]


def test_node_that_was_replaced_is_not_missing(ask):
    assert blamed(ask(*POOL, deleted(node("n2")), node("n3", NOON), pods=4)) == []


def test_replacement_may_join_before_the_deletion(ask):
    assert blamed(ask(*POOL, node("n3", NOON), deleted(node("n2")), pods=4)) == []


def test_node_of_another_pool_is_no_replacement(ask):
    answer = ask(*POOL, deleted(node("n2")), node("n3", NOON, pool="serving"))
    assert blamed(answer) == ["node n2 was deleted"]


def test_node_that_an_autoscaler_removed_is_not_missing(ask):
    drained = node("n2", taint="ToBeDeletedByClusterAutoscaler")
    assert blamed(ask(*POOL, drained, deleted(drained))) == []


@pytest.mark.parametrize("owner", ["DaemonSet", "Node"])
def test_deleted_node_would_carry_its_daemon_sets_and_static_pods(ask, owner):
    daemons = [running_pod(owner, "agent", name, {"cpu": "2"}) for name in ("n0", "n1")]
    assert blamed(ask(*POOL, *daemons, deleted(node("n2")), pods=1, cpu=96)) == []


def test_helpful_label_stays_although_a_taint_hides_its_worth(ask):
    versions = node("n2", pool="spare"), node("n2", taint="demo", pool="spare"), node("n2", taint="demo")
    assert blamed(ask(*POOL[:2], *versions)) == ["node n2 got the taint demo:NoSchedule"]


def test_raised_quota_stays(ask):
    answer = ask(*POOL, quota(8), node("n2", pool="serving"), quota(24))
    assert blamed(answer) == ["node n2 went from pool=train to pool=serving"]


def test_giving_back_a_part_of_a_quota_is_not_blamed(ask):
    answer = ask(*POOL, quota(24), quota(8), quota(16))
    assert [(change.before, change.after) for change in answer.changes] == [("24", "8")]


def test_spread_that_fails_for_a_lost_label_does_not_name_the_skew(ask):
    spread = {"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}
    versions = node("other", pool="serving", rack="a"), node("n0", rack="a"), node("n0")
    answer = ask(*versions, pods=1, made=1, topologySpreadConstraints=[spread])
    assert blamed(answer) == ["node n0 lost the label rack=a"]
    assert "needs the label rack" in answer.findings[0].text
    assert "may differ" not in answer.findings[0].text


def test_job_that_only_waits_blames_nothing(ask):
    answer = ask(
        *POOL, node("n3"), running_pod("Job", "other", "n0", {GPU: "8"}), deleted(node("n3")), made=3
    )
    assert answer.outlook == "waiting", answer.findings
    assert not answer.changes


def test_remedy_says_who_uses_a_relabelled_node(ask):
    user = running_pod("StatefulSet", "chat", "n2", {"cpu": "1"})
    first = ask(*POOL, node("n2", pool="serving"), user).would_help[0]
    assert first.commands == ("kubectl label node n2 pool=train --overwrite",)
    assert "StatefulSet chat" in first.others


def test_label_that_would_misdescribe_a_node_does_not_lead(ask):
    answer = ask(*POOL, node("n2", **{"gpu.product": "a100"}))
    assert len(blamed(answer)) == 1
    assert all(each.level == 2 for each in answer.would_help if each.kind == "labelNodes")


def test_broken_node_gets_no_command(ask):
    first = ask(*POOL, node("n2", taint="gpu-failure")).would_help[0]
    assert first.change.startswith("repair node n2")
    assert not first.commands


def test_lowering_a_protection_does_not_lead(ask):
    answer = ask(*POOL, namespace(), namespace(**{POD_SECURITY: "restricted"}))
    assert POD_SECURITY in blamed(answer)[0]
    assert "Namespace/team" not in answer.would_help[0].subjects


def test_search_that_is_cut_short_says_so(ask, monkeypatch):
    monkeypatch.setattr(undo_search, "_MAX_TRIALS", 1)
    answer = ask(*POOL, node("n2", pool="serving"))
    assert blamed(answer) == []
    assert answer.changes_limits == ("the search ended before all changes were tested",)


def test_relabelled_nodes_that_are_not_needed_are_counted(ask):
    answer = ask(*POOL, *(node(name, pool="serving") for name in ("n0", "n1", "n2")), pods=2)
    assert answer.changes[0].summary == "3 nodes went from pool=train to pool=serving: n[0-2]"
    assert [each.object for each in answer.changes] == ["Node/n1", "Node/n2"]
    labelling = [each.commands for each in answer.would_help if each.kind == "labelNodes"]
    assert labelling == [("kubectl label node n1 n2 pool=train --overwrite",)]


def test_scaling_a_service_back_comes_before_a_smaller_job(ask):
    old = running_pod("StatefulSet", "chat", "n0", {"cpu": "1"})
    new = created(running_pod("StatefulSet", "chat", "n1", {"cpu": "95"}), NOON)
    answer = ask(*POOL, old, new, made=3)
    assert blamed(answer) == ["StatefulSet chat grew from 1 to 2 Pods"]
    assert answer.would_help[0].kind == "scaleBack"
    assert [loss.pods for loss in answer.would_help[0].loses] == [1]


def rollouts(*cpus):
    """Yield the Pods of a DaemonSet on n0, of which each replaces the Pod before."""
    for index, cpu in enumerate(cpus):
        pod = running_pod("DaemonSet", "agent", "n0", {"cpu": str(cpu)})
        pod["metadata"] |= {"name": f"agent-{index}", "uid": f"agent-{index}"}
        yield created(pod, NOON if index else MORNING)
        if index < len(cpus) - 1:
            yield deleted(pod)


@pytest.mark.slow(one_in=30, ci_one_in=11)
@pytest.mark.parametrize("cpus", [(*each, 9) for each in product((1, 5, 7), repeat=3)], ids=str)
def test_daemon_set_goes_back_to_its_last_size_that_leaves_room(ask, cpus):
    answer = ask(*POOL, *rollouts(*cpus), cpu=90, made=3)
    fitting = [cpu for cpu in cpus if cpu + 90 <= 96]
    assert [each.before for each in answer.changes or ()][:1] == [str(cpu) for cpu in fitting[-1:]]
    if fitting:
        assert blamed(answer)[-1] == f"DaemonSet agent went from {cpus[-2]} to 9 cpu per Pod"
        first = answer.would_help[0]
        assert first.change.startswith(f"set DaemonSet agent back to {fitting[-1]} cpu per Pod")
        assert first.proved
        assert not first.commands


def test_tenant_learns_neither_name_nor_size_of_larger_pods(ask):
    versions = list(rollouts("1111m", "7777m"))
    for each in versions:
        each.get("object", each)["metadata"]["namespace"] = "secret"
    answer = ask(*POOL, *versions, cpu=90, made=3, sees=lambda subject: "secret" not in subject)
    assert blamed(answer) == ["a DaemonSet in another namespace got larger Pods"]
    text = msgspec.json.encode(answer).decode()
    assert [word for word in ("secret", "agent", "1111") if word in text] == []


def with_amount(manifest, resource, amount):
    manifest["status"]["allocatable"][resource] = amount
    return manifest


def test_node_that_joined_with_a_taint_is_no_replacement(ask):
    answer = ask(*POOL, node("n3", NOON, taint="demo"), deleted(node("n2")))
    assert blamed(answer) == ["node n2 was deleted"]
    assert answer.changes[0].summary.endswith("its replacement has the taint demo:NoSchedule")


def test_replacement_that_was_tainted_later_is_blamed_itself(ask):
    answer = ask(*POOL, node("n3", NOON), node("n3", NOON, taint="demo"), deleted(node("n2")))
    assert blamed(answer) == ["node n3 got the taint demo:NoSchedule"]


def test_larger_node_is_a_replacement(ask):
    assert blamed(ask(*POOL, deleted(node("n2")), with_amount(node("n3", NOON), GPU, "16"), pods=5)) == []


def test_node_that_is_too_small_beside_its_daemon_sets_is_no_replacement(ask):
    smaller = with_amount(node("n3", NOON), "cpu", "91")
    agent = running_pod("DaemonSet", "agent", "n3", {"cpu": "2"})
    assert blamed(ask(*POOL, deleted(node("n2")), smaller, agent, cpu=90)) == ["node n2 was deleted"]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("first", "is_blamed"),
    [({}, True), ({POD_SECURITY: "baseline"}, True), ({POD_SECURITY: "restricted"}, False)],
)
def test_pod_security_level_is_blamed_although_an_event_reports_the_refusal(ask, first, is_blamed):
    refusal = thing(
        "Event",
        "refusal",
        type="Warning",
        reason="FailedCreate",
        message='Error creating: pods "train-0" is forbidden: violates PodSecurity "restricted:latest": x',
        involvedObject={
            "apiVersion": "batch/v1",
            "kind": "Job",
            "name": "train",
            "namespace": "team",
            "uid": "uid-Job-train",
        },
        lastTimestamp=EVENING,
    )
    versions = (created(namespace(**labels), NOON) for labels in (first, {POD_SECURITY: "restricted"}))
    answer = ask(*POOL, *versions, then=[created(refusal, EVENING)])
    assert answer.findings[0].said
    assert [POD_SECURITY in text for text in blamed(answer)] == [True] * is_blamed


DRIVER = "nvidia.com/cuda.driver.major"
OLD_DRIVER_TERM = {"matchExpressions": [{"key": DRIVER, "operator": "In", "values": ["525", "535"]}]}
BY_SELECTOR = {"nodeSelector": {DRIVER: "535"}}
BY_AFFINITY = {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [OLD_DRIVER_TERM]}}}}


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("placement", "labels", "pods", "advice"),
    [
        pytest.param(BY_SELECTOR, {DRIVER: "550"}, 1, f"select {DRIVER}=550 instead of 535", id="selector"),
        pytest.param(BY_AFFINITY, {DRIVER: "550"}, 1, f"select {DRIVER}=550 instead of 535", id="affinity"),
        pytest.param(BY_SELECTOR, {}, 1, "restore the software", id="label lost"),
        pytest.param(BY_SELECTOR, {DRIVER: "550"}, 2, "restore the software", id="half upgraded"),
    ],
)
def test_label_that_reports_a_fact_is_not_set_back(ask, placement, labels, pods, advice):
    old = (node(f"n{index}", **{DRIVER: "535"}) for index in range(pods))
    answer = ask(*old, node("n0", **labels), pods=pods, made=pods, **placement)
    assert answer.would_help[0].change.startswith(advice)
    assert answer.would_help[0].proved
    assert not any("labelNodes" in each.kind for each in answer.would_help)


def test_flavor_selects_the_new_value(tmp_path):
    watched = json.loads(json.dumps(recorded("kueue/admitted-but-no-room")).replace("accelerator", DRIVER))
    watched = watched[:39]  # until the second node has joined
    upgraded = [deepcopy(each) | {"type": "MODIFIED"} for each in watched if each["object"]["kind"] == "Node"]
    for each in upgraded:
        each["object"]["metadata"]["labels"][DRIVER] = "550"
    job = next(each["object"]["metadata"] for each in watched if each["object"]["kind"] == "Job")
    with observed(tmp_path, [*watched, *upgraded]) as cluster:
        answer = why_job(cluster, Ref("Job", job["namespace"], "train"), budget=search_budget(None))
    assert answer.would_help[0].change.startswith(f"select {DRIVER}=550 instead of h100 in ResourceFlavor")
