"""`why` finds the node group that matters, in clusters that were saved beside Cluster Autoscaler 1.34.5."""

import json
import re

import pytest

from ganger.domain.kube.phrase import Audience
from ganger.interpreting.findings.shown import render_finding
from ganger.testing.manifests import pod
from ganger.why.checks.runner import findings_of
from support.commands.cli_world import Ganger
from support.objects.node_groups import CASES, group, objects_of, status, with_refusal
from support.questions.asking import case_of

FULL = "max node group size reached"
BACKOFF = "in backoff after failed scale-up"


@pytest.fixture
def why(tmp_path, capsys, monkeypatch):
    def run(objects):
        file = tmp_path / "cluster.json"
        file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        out = Ganger(capsys, monkeypatch)("why", "job/train", "-n", "team-ml", "-f", str(file)).out
        return re.sub(r"\n {4,}", " ", out)

    return run


def assert_expected_answer(name, answer):
    assert [each for each in CASES[name]["must"] if not re.search(each, answer, re.I)] == [], answer
    assert [each for each in CASES[name]["must_not"] if re.search(each, answer, re.I)] == [], answer


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("name", CASES)
def test_recorded_cluster_gets_its_true_cause(why, name):
    assert_expected_answer(name, why(objects_of(name)))


def test_unread_provisioning_request_may_still_bring_nodes(why):
    answer = why(objects_of("provreq"))
    assert answer.startswith("Job team-ml/train has not started: it needs new nodes")
    assert "ProvisioningRequest train gets nodes for these Pods, and it was not read" in answer


GPU_GROUPS = {
    "expendable": (0, 0, 8),
    "from-zero": (0, 4, 8, "InProgress"),
    "gang-launcher-typo": (4, 4, 8),
    "gang-one-by-one": (1, 4, 8, "InProgress"),
    "gang-three-of-four": (3, 3, 3),
    "tainted-system": (0, 0, 8),
    "three-of-four": (3, 3, 3),
    "too-large-selector": (1, 1, 8),
    "typo": (1, 1, 8),
}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("name", GPU_GROUPS)
def test_cause_is_the_same_with_a_status(why, name):
    added = status(group("system", 1, 1, 3), group("gpu", *GPU_GROUPS[name]))
    assert_expected_answer(name, why([*objects_of(name), added]))


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("without", ["ConfigMap", "NotTriggerScaleUp", "Event"])
@pytest.mark.parametrize("name", ["stockout", "never-registers"])
def test_either_the_status_or_the_refusal_shows_a_failed_scale_up(why, name, without):
    answer = why(objects_of(name, without))
    assert_expected_answer(name, answer)
    assert "maximum" not in answer


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("name", "reasons", "groups", "pattern"),
    [
        pytest.param(
            "three-of-four",
            f"1 {FULL}, 1 {BACKOFF}",
            [],
            "failed or timed out\n(.*\n)*.*a node group is at its maximum",
            id="alternatives",
        ),
        pytest.param(
            "three-of-four",
            f"1 {FULL}, 1 {BACKOFF}",
            [group("system", 1, 1, 1), group("gpu", 3, 3, 8, "Backoff")],
            "because the last scale-up of node group gpu failed\n",
            id="the status decides",
        ),
        pytest.param(
            "three-of-four",
            f"1 {FULL}, 1 {BACKOFF}",
            [group("system", 1, 1, 3, "Backoff"), group("gpu", 3, 3, 3)],
            "because node group gpu is at its maximum size of 3\n",
            id="backoff of another group",
        ),
        pytest.param(
            "stockout",
            f"1 {FULL}, 1 {BACKOFF}",
            [group("a", 1, 1, 1), group("b", 0, 0, 8, "Backoff")],
            "because the last scale-up of node group b failed\n",
            id="names that match no node",
        ),
        pytest.param(
            "stockout",
            f"1 {FULL}, 1 {BACKOFF}",
            [group("system", 1, 1, 1), group("gpu", 0, 4, 8, "InProgress")],
            "grows node group gpu from 0 to 4",
            id="backoff is over",
        ),
        pytest.param("typo", f"2 {FULL}", [], "Would help +correct the selector", id="typo behind a maximum"),
        pytest.param(
            "typo",
            f"1 {FULL}, 2 node(s) didn't match Pod's node affinity/selector",
            [group("system", 1, 1, 1), group("gpu", 1, 1, 8), group("other", 0, 1, 8, "InProgress")],
            "Would help +correct the selector",
            id="another group grows",
        ),
        pytest.param(
            "three-of-four",
            f"3 Insufficient cpu, 3 Insufficient nvidia.com/gpu, 1 {FULL}",
            [],
            "because a node group is at its maximum",
            id="a system group in each zone",
        ),
    ],
)
def test_reasons_of_other_groups_are_set_aside(why, name, reasons, groups, pattern):
    objects = with_refusal(objects_of(name, "ConfigMap"), reasons)
    if groups:
        objects.append(status(*groups))
    assert re.search(pattern, why(objects))


def test_tenant_gets_only_the_code_of_a_providers_error():
    failed = group("gpu", 0, 0, 8, "Backoff")
    failed["scaleUp"]["backoffInfo"] = {"errorCode": "QUOTA", "errorMessage": "account 4711"}
    objects = [*objects_of("stockout", "ConfigMap"), status(group("system", 1, 1, 1), failed)]
    with case_of(objects, "Job/team-ml/train") as case:
        cause = findings_of(case)[0]
    assert "account 4711" in render_finding(cause, Audience()).text
    shown = repr(render_finding(cause, Audience.for_tenant("team-ml")))
    assert "QUOTA" in shown
    assert "account 4711" not in shown


def test_refusal_without_a_status_is_said_to_lag(why):
    assert "its Events can lag by 5 minutes" in why(objects_of("max-raised", "ConfigMap"))


@pytest.mark.parametrize(("without", "holds"), [((), True), (("TriggeredScaleUp",), False)])
def test_later_nodes_end_a_refusal_unless_they_were_on_their_way(why, without, holds):
    objects = objects_of("three-of-four", *without)
    for each in objects:
        if each["kind"] == "Node":
            each["metadata"]["creationTimestamp"] = "2026-12-31T12:20:06Z"
    assert ("at its maximum" in why(objects)) is holds


def test_remedy_names_the_job_of_the_gang_that_has_the_typo(why):
    answer = why(objects_of("gang-launcher-typo"))
    assert "cannot start: its gang needs Job launcher" in answer
    assert "template of Job launcher" in answer
    assert "Job train" not in answer


GKE_GROUPS = "https://www.googleapis.com/compute/v1/projects/acme/zones/us-central1-b/instanceGroups"


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("group_name", "node_name", "label"),
    [
        ("eks-{}-bad02f24-c810-afdf-2bab-6e88222abb34", "ip-10-0-0-", "eks.amazonaws.com/nodegroup"),
        ("eksctl-ml-nodegroup-{}-NodeGroup-99D2CVRZ0VOS", "ip-10-0-0-", "alpha.eksctl.io/nodegroup-name"),
        ("aks-{}-98036146-vmss", "aks-{}-98036146-vmss00000", "agentpool"),
        (GKE_GROUPS + "/gke-ml-{}-05ab12cd-grp", "gke-ml-{}-05ab12cd-x", "cloud.google.com/gke-nodepool"),
    ],
)
def test_full_system_group_is_set_aside_under_the_names_of_each_cloud(why, group_name, node_name, label):
    objects = with_refusal(objects_of("gang-three-of-four", "TriggeredScaleUp"), f"1 {BACKOFF}, 1 {FULL}")
    for index, node in enumerate(each["metadata"] for each in objects if each["kind"] == "Node"):
        pool = node["labels"][label] = node["labels"].pop("nodegroup")
        node["name"] = f"{node_name.format(pool)}{index}"
    system = group(group_name.format("system"), 1, 1, 1)
    answer = why([*objects, status(system, group(group_name.format("gpu"), 3, 3, 8, "Backoff"))])
    assert re.search(r"because the last scale-up of node group \S+gpu\S+ failed", answer)
    assert "maximum" not in answer


@pytest.mark.parametrize(
    ("since", "is_over"), [("2026-12-31T23:00:00Z", True), ("2026-12-31T01:00:00Z", False)]
)
def test_failed_scale_up_is_over_once_another_group_begins_to_grow(why, since, is_over):
    objects = objects_of("stockout", "ConfigMap")
    for each in objects:
        if each.get("reason") == "NotTriggerScaleUp":
            each.update(reason="FailedScaleUp", message="Node scale up failed")
    spare = group("spare", 0, 4, 8, "InProgress")
    spare["scaleUp"]["lastTransitionTime"] = since
    answer = why([*objects, status(group("gpu", 0, 0, 8, "Backoff"), spare)])
    assert ("grows node group spare" in answer) is is_over


def test_groups_with_the_same_fault_are_named_together(why):
    objects = with_refusal(objects_of("stockout", "ConfigMap"), f"1 {FULL}, 3 {BACKOFF}")
    zones = [group(f"gpu-{zone}", 0, 0, 8, "Backoff") for zone in "abc"]
    answer = why([*objects, status(group("system", 1, 1, 1), *zones)])
    assert "because the last scale-up of each of the node groups gpu-a, gpu-b, gpu-c failed\n" in answer
    assert answer.count("quota and capacity") == 1


def test_tenant_gets_only_the_code_of_karpenters_failed_launch():
    objects = objects_of("from-zero")
    events = [each for each in objects if each.get("reason") == "TriggeredScaleUp"]
    for each in events:
        each.update(reason="Nominated", message="Pod should schedule on: nodeclaim/gpu-x")
    failed = events[0] | {
        "metadata": {"name": "failed", "namespace": "default", "uid": "failed"},
        "involvedObject": {"apiVersion": "karpenter.sh/v1", "kind": "NodeClaim", "name": "gpu-x", "uid": "x"},
        "type": "Warning",
        "reason": "InsufficientCapacityError",
        "message": "NodeClaim gpu-x event: account 4711",
    }
    with case_of([*objects, failed], "Job/team-ml/train") as case:
        cause = findings_of(case)[0]
    assert "account 4711" in repr(render_finding(cause, Audience()))
    shown = repr(render_finding(cause, Audience.for_tenant("team-ml")))
    assert "InsufficientCapacityError" in shown
    assert "account 4711" not in shown


def test_providers_error_names_its_group_among_alternatives(why):
    failed = group("gpu", 0, 0, 8, "Backoff")
    failed["scaleUp"]["backoffInfo"] = {"errorCode": "QUOTA", "errorMessage": "account 4711"}
    answer = why([*objects_of("stockout", "ConfigMap"), status(group("off", 0, 0, 0), failed)])
    assert "node group off is at its maximum" in answer
    assert "the status of node group gpu says 'account 4711'" in answer


@pytest.mark.parametrize("name", ["stockout", "from-zero"])
@pytest.mark.parametrize(("last_write", "has_stopped"), [("13:00:00", True), ("09:00:00", False)])
def test_stale_status_ends_an_event_unless_the_event_is_later(why, name, last_write, has_stopped):
    stale = status()
    stale["data"]["status"] = f"time: 2026-12-31 {last_write} +0000 UTC"
    metadata = {"name": "newest", "creationTimestamp": "2026-12-31T13:30:00Z"}
    newest = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
    answer = why([*objects_of(name, "ConfigMap"), stale, newest])
    assert ("check that Cluster Autoscaler runs" in answer) == has_stopped, answer


@pytest.mark.slow(one_in=20)
@pytest.mark.parametrize("name", CASES)
def test_redacted_log_keeps_the_outlook_of_each_job(tmp_path, capsys, monkeypatch, name):
    def outlooks(file):
        listed = ganger("why", "-A", "-f", str(file)).out
        return sorted(re.findall(r" (stuck|waiting|unknown) +scheduling ", listed))

    ganger, store = Ganger(capsys, monkeypatch), ("--store", str(tmp_path / "ganger.db"))
    saved, redacted = tmp_path / "cluster.json", tmp_path / "redacted.jsonl"
    saved.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects_of(name)}))
    ganger(*store, "log", "import", str(saved))
    ganger(*store, "log", "export", "--redact", str(redacted))
    assert outlooks(redacted) == outlooks(saved) != []


SYSTEM = group("system", 1, 1, 3)
NO_GPU = "1 Insufficient nvidia.com/gpu"


def three_of_four(reasons, *added):
    """Return a job that lacks one GPU node. If `reasons` is None, the autoscaler has not answered."""
    if reasons is None:
        return [*objects_of("three-of-four", "Event"), *added]
    return [*with_refusal(objects_of("three-of-four", "TriggeredScaleUp"), reasons), *added]


@pytest.mark.slow(one_in=4, ci_one_in=2)
@pytest.mark.parametrize(
    ("reasons", "added", "cause"),
    [
        pytest.param("", [], "gives no reason", id="no reason and no status"),
        pytest.param(NO_GPU, [], "too little nvidia.com/gpu", id="no status"),
        pytest.param(
            f"1 {BACKOFF}", [status(SYSTEM, group("spot", 0, 0, 4, "Backoff"))], "spot", id="other group"
        ),
    ],
)
def test_nodes_outside_all_groups_can_be_added_by_hand(why, reasons, added, cause):
    answer = why(three_of_four(reasons, *added))
    assert cause in answer
    assert "node like" in answer
    assert not re.search("only its message|does not recognize", answer)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("reasons", "added"),
    [
        pytest.param(NO_GPU, status(SYSTEM), id="fixed pool"),
        pytest.param(None, status(SYSTEM), id="no Event"),
        pytest.param("", status(health="Healthy"), id="no groups"),
        pytest.param(None, status(health="Healthy"), id="no groups and no Event"),
    ],
)
def test_autoscaler_is_no_cause_for_nodes_that_it_does_not_manage(why, reasons, added):
    answer = why(three_of_four(reasons, added))
    assert "cannot start: it needs 4 nodes with 8 nvidia.com/gpu, and there are only 3" in answer
    assert "node like" in answer
    assert "autoscaler" not in answer.lower()


def test_autoscaler_without_groups_is_the_cause_if_no_node_suits(why):
    objects = with_refusal(objects_of("tainted-system"), "")
    for each in objects:
        if each["kind"] in ("Pod", "Job"):
            each["spec"].get("template", each)["spec"]["nodeSelector"] = {"pool": "gpu"}
    assert "its status shows no node groups" in why([*objects, status(health="Healthy")])


def test_tested_remedy_comes_before_a_guess_about_a_node_group(why):
    answer = why(three_of_four(NO_GPU))
    assert answer.index("add a node like") < answer.index("add a node group")


def three_of_four_with_selector(selector, reasons, *added):
    """Give the job a `selector`. Its nodes have `pool=gpu`, and only the system node has `driver=550`."""
    objects = three_of_four(reasons, *added)
    for each in objects:
        if each["kind"] == "Node":
            labels = each["metadata"]["labels"]
            labels |= {
                "pool": labels["nodegroup"],
                "driver": "570" if labels["nodegroup"] == "gpu" else "550",
            }
        if each["kind"] in ("Pod", "Job"):
            each["spec"].get("template", each)["spec"]["nodeSelector"] = selector
    return objects


@pytest.mark.parametrize(
    ("selector", "empty_group"),
    [
        pytest.param({"pool": "gpu"}, "gpu-spot", id="group with the name of the pool"),
        pytest.param({"driver": "570"}, "spot", id="label that names no pool"),
    ],
)
def test_empty_group_that_may_match_the_selector_stays_the_cause(why, selector, empty_group):
    added = status(SYSTEM, group(empty_group, 0, 0, 4, "Backoff"))
    answer = why(three_of_four_with_selector(selector, f"1 {BACKOFF}", added))
    assert f"the last scale-up of node group {empty_group} failed" in answer


def test_group_that_has_tried_to_grow_for_the_job_stays_the_cause_under_any_name(why):
    added = status(SYSTEM, group("burst", 0, 0, 4, "Backoff"))
    objects = three_of_four_with_selector({"pool": "gpu"}, f"1 {BACKOFF}", added)
    refusal = next(each for each in objects if each.get("reason") == "NotTriggerScaleUp")
    earlier = refusal | {
        "metadata": refusal["metadata"] | {"name": "earlier", "uid": "earlier"},
        "reason": "TriggeredScaleUp",
        "message": "pod triggered scale-up: [{burst 0->1 (max: 4)}]",
        "lastTimestamp": refusal["firstTimestamp"],
    }
    assert "node group burst" not in why(objects)
    assert "the last scale-up of node group burst failed" in why([earlier, *objects])


def test_nodes_for_some_pods_do_not_hide_that_a_fixed_pool_is_too_small(why):
    objects = objects_of("from-zero", "ConfigMap")
    member = next(each for each in objects if each["kind"] == "Pod" and not each["spec"].get("nodeName"))
    member["spec"]["nodeSelector"] = {"nodegroup": "system"}
    member["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1000"}}
    objects = [
        each for each in objects if each.get("involvedObject", {}).get("uid") != member["metadata"]["uid"]
    ]
    answer = why([*objects, status(group("gpu", 0, 3, 8, "InProgress"))])
    assert "1 of its Pods requests 1000 cpu" in answer
    assert re.search("Also +3 of its 4 Pods must wait for new nodes", answer)


def test_fixed_pool_with_another_driver_is_no_wrong_selector(why):
    reasons = "1 node(s) didn't match Pod's node affinity/selector"
    answer = why(three_of_four_with_selector({"pool": "gpu", "driver": "550"}, reasons, status(SYSTEM)))
    assert "no node with pool=gpu has the label driver=550 (3 nodes have 570)" in answer
    assert "no node with driver=550 has the label pool=gpu (1 node has system)" in answer
    assert "autoscaler" not in answer.lower()


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("reasons", "maximum"), [(None, 8), (f"1 {FULL}", 3), (NO_GPU, 8)])
def test_unhealthy_cluster_gets_no_nodes(why, reasons, maximum):
    answer = why(three_of_four(reasons, status(SYSTEM, group("gpu", 3, 3, maximum), health="Unhealthy")))
    assert "repair or remove the nodes that are not ready" in answer
    assert ("raise the maximum" in answer) == (maximum == 3)
    assert "may add" not in answer


def test_log_command_names_no_pod_of_a_user(why):
    objects = three_of_four("")
    host = next(each["metadata"]["name"] for each in objects if each["kind"] == "Node")
    notebook = pod("cluster-autoscaler-notes", node=host, namespace="a") | {"status": {"phase": "Running"}}
    answer = why([*objects, notebook])
    assert "log" in answer
    assert "notes" not in answer


@pytest.mark.parametrize("labels", [{}, {"karpenter.sh/nodepool": "gpu"}], ids=["fixed", "in a NodePool"])
def test_nodes_outside_all_node_pools_can_be_added_by_hand(why, labels):
    objects = three_of_four("")
    for each in objects:
        if each["kind"] == "Node":
            each["metadata"]["labels"] |= labels
        if each.get("reason") == "NotTriggerScaleUp":
            each["reason"] = "FailedScheduling"
            each["message"] = "Failed to schedule pod, incompatible requirements"
            each |= {"source": {"component": "karpenter"}, "reportingComponent": "karpenter"}
    answer = why(objects)
    assert ("cannot start: Karpenter" in answer) == bool(labels)
    assert ("node like" in answer) == (not labels)
