"""Trees in Kubernetes 1.37 and 1.38. The refused trees follow kube-scheduler's TestHierarchyValidation."""

import json
from pathlib import Path

import pytest

from ganger.domain.state.snapshots.codec import decode_state, encode_state
from support.objects.worlds import a_composite, a_group, a_node, a_pod
from support.running.observed import added, observed

BASIC = {"schedulingPolicy": {"basic": {}}}
ALL = {"disruptionMode": {"all": {}}}
OTHER_WORKLOAD = {"workloadRef": {"workloadName": "other", "templateName": "t"}}


def composite(name, minimum=1, **spec):
    return a_composite(name, **{"schedulingPolicy": {"gang": {"minGroupCount": minimum}}, **spec})


def leaf(name, parent, **spec):
    defaults = {
        "schedulingPolicy": {"gang": {"minCount": 1}},
        "workloadRef": {"workloadName": "w", "templateName": "t"},
        "parentCompositePodGroupName": parent,
    }
    return [a_group(name, **(defaults | spec)), a_pod(f"{name}-0", schedulingGroup={"podGroupName": name})]


def cluster_of(minor, *objects):
    """One node with room for one Pod, and `objects` as the API server has stored them."""
    status = {"allocatable": {"cpu": "8", "pods": "1"}, "nodeInfo": {"kubeletVersion": f"v1.{minor}.0"}}
    stored = [a_node(status=status)]
    for each in objects:
        name = each["metadata"]["name"]
        stored.append({**each, "metadata": {"name": name, "namespace": "default", "uid": f"uid-{name}"}})
    return stored


def saved(name, objects):
    Path(name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return name


def submit(ganger, minor, tree):
    return ganger(
        "whatif",
        "--from",
        saved("idle.json", cluster_of(minor)),
        "-f",
        saved("tree.json", tree),
        "--require-start",
    )


TWO_WORKLOADS = [composite("root"), *leaf("a", "root", **OTHER_WORKLOAD)]
REFUSED = [
    pytest.param(TWO_WORKLOADS, "must name the same Workload", "workloadName w for a", id="two Workloads"),
    pytest.param(
        [composite("root"), *leaf("a", "root", **BASIC)],
        "must be gangs",
        "gang (minimum 1) for a",
        id="basic",
    ),
    pytest.param(
        [composite("root", **ALL), *leaf("a", "root")],
        'must have "all"',
        '"all" for a',
        id="single by default",
    ),
    pytest.param(
        [
            composite("root", **ALL),
            composite("mid", parentCompositePodGroupName="root", **BASIC),
            *leaf("a", "mid", **BASIC),
        ],
        "mid has the policy basic",
        '(minimum 1) for mid, a, and the disruptionMode "all" for mid, a',
        id="two rules on two levels",
    ),
]


@pytest.mark.slow(one_in=4, ci_one_in=3)
@pytest.mark.parametrize(("tree", "rule", "remedy"), REFUSED)
def test_only_1_38_refuses_the_tree_and_a_tested_remedy_corrects_it(ganger, tree, rule, remedy):
    assert submit(ganger, 37, tree).code == 0
    explained = ganger("why", "cpg/root", "-f", saved("dump.json", cluster_of(38, *tree)))
    for answer in (submit(ganger, 38, tree), explained):
        assert answer.code == 1
        assert rule in answer.unwrapped
        assert "PodGroup a: PodGroup a" not in answer.unwrapped
        assert f"{remedy} (tested)" in answer.unwrapped


def test_1_38_allows_a_child_that_is_stricter_than_its_parent(ganger):
    assert submit(ganger, 38, [composite("root", **BASIC), *leaf("a", "root", **ALL)]).code == 0


@pytest.mark.parametrize(("minor", "remedy"), [(37, "recreate the tree"), (38, "lower minGroupCount")])
def test_why_lowers_min_group_count_in_place_only_in_1_38(ganger, minor, remedy):
    objects = cluster_of(minor, composite("root", 2), *leaf("a", "root"), *leaf("b", "root"))
    assert remedy in ganger("why", "cpg/root", "-f", saved("dump.json", objects)).unwrapped


def test_a_redacted_window_keeps_the_workloads_apart_and_hides_their_names(ganger):
    assert ganger("log", "import", saved("dump.json", cluster_of(38, *TWO_WORKLOADS))).code == 0
    assert ganger("log", "export", "--since", "5", "--redact", "window.jsonl").code == 0
    assert ganger("--cluster", "copy", "log", "import", "window.jsonl").code == 0
    answer = ganger("--cluster", "copy", "why", "-A", "-o", "json").out
    assert "names the Workload" in answer
    assert r"Workload \"other" not in answer


@pytest.mark.parametrize("objects", [TWO_WORKLOADS, [a_group(**OTHER_WORKLOAD)]], ids=["tree", "no tree"])
def test_an_encoded_state_keeps_the_workloads_of_groups(folder, objects):
    objects = [each | {"spec": each["spec"] | {"preemptionPolicy": "Never"}} for each in objects]
    with observed(folder, added(*cluster_of(38, *objects))) as cluster:
        body = encode_state(cluster.state)
        restored = decode_state(body)
        assert (restored.groups, restored.composites) == (cluster.state.groups, cluster.state.composites)


THRESHOLD = "scheduling policy's minimum threshold (5) cannot be satisfied: 4 scheduled, 1 unschedulable"


@pytest.mark.parametrize(
    ("reason", "message", "expected"),
    [
        ("Unschedulable", THRESHOLD, ("unschedulable", ["pod group is unschedulable"], 4)),
        (
            "Unschedulable",
            f'parent composite pod group "root" is unschedulable: {THRESHOLD}',
            ("unschedulable", ["pod group is unschedulable"], None),
        ),
        (
            "PodGroupError",
            'gang parent "default/root" cannot have basic child "default/a"',
            ("error", ["a gang has a basic child group"], None),
        ),
    ],
)
def test_the_rejections_of_1_38_have_reasons_without_names_and_numbers(ganger, reason, message, expected):
    group, pod = leaf("a", "root")
    of_group = {"type": "PodGroupInitiallyScheduled", "status": "False", "reason": reason, "message": message}
    of_pod = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    group["status"] = {"conditions": [of_group]}
    pod["status"] = {"conditions": [{**of_pod, "message": 'parent pod group "a" is unschedulable'}]}
    file = saved("dump.json", cluster_of(38, composite("root"), group, pod))
    (item,) = json.loads(ganger("rejections", "-f", file, "-o", "json").out)["items"]
    assert (item["outcome"], item["reasons"], item["fitted"]) == expected


POINTER = 'parent pod group "g" is unschedulable'
NO_ROOM = "0/1 nodes are available: 1 Too many pods."


def why_with_messages(ganger, of_group, of_pods, *flags, target="podgroup/g", slots=1):
    def refused(condition, message):
        fields = {"type": condition, "status": "False", "reason": "Unschedulable", "message": message}
        return {"status": {"conditions": [fields] if message else []}}

    group = a_group("g", schedulingPolicy={"gang": {"minCount": len(of_pods)}})
    pods = [
        a_pod(f"g-{number}", schedulingGroup={"podGroupName": "g"}) | refused("PodScheduled", message)
        for number, message in enumerate(of_pods)
    ]
    objects = cluster_of(38, group | refused("PodGroupInitiallyScheduled", of_group), *pods)
    objects[0]["status"]["allocatable"]["pods"] = str(slots)
    return " ".join(ganger("why", target, "-f", saved("dump.json", objects), *flags).out.split())


@pytest.mark.parametrize("level", ["1", "2"])
@pytest.mark.parametrize(
    ("of_group", "of_pods"),
    [(THRESHOLD, [POINTER] * 3), (THRESHOLD, [POINTER, POINTER, NO_ROOM]), ("", [POINTER, POINTER, NO_ROOM])],
)
def test_a_pointer_to_the_group_is_no_warning_beside_a_message_with_details(ganger, of_group, of_pods, level):
    shown = why_with_messages(ganger, of_group, of_pods, "--level", level)
    assert "parent pod group" not in shown.partition("Warnings")[2]
    assert "and 2 more: Unschedulable" not in shown
    assert of_group in shown
    is_second_message = bool(of_group) and level == "1"  # the short answer has the count in its place
    assert ("1 Pod slot" if is_second_message else "1 Too many pods") in shown or NO_ROOM not in of_pods


COUNT = "pod group is unschedulable, minCount (2) cannot be satisfied: 1 scheduled, 0 remaining"
WITHOUT_CAUSE = [
    COUNT,
    THRESHOLD,
    f"{COUNT}, pod group preemption: No preemption victims found for incoming preemptor",
    (
        'parent composite pod group "top" is unschedulable: '
        "minGroupCount (2) cannot be satisfied: 1 scheduled, 0 remaining"
    ),
]


@pytest.mark.parametrize("target", ["podgroup/g", "pod/g-0"])
@pytest.mark.parametrize("of_group", WITHOUT_CAUSE)
def test_the_member_with_the_cause_is_quoted_if_ganger_knows_none(ganger, of_group, target):
    cause = "0/1 nodes are available: 1 node(s) had no license."
    shown = why_with_messages(ganger, of_group, [of_group, cause], target=target, slots=2)
    assert cause in shown.partition("Said by")[2].partition("Warnings")[0]
    assert "Pod g-1" in shown


@pytest.mark.parametrize("message", WITHOUT_CAUSE)
def test_no_remedy_points_to_a_message_that_only_counts_members(ganger, message):
    shown = why_with_messages(ganger, message, [message] * 2, slots=2)
    assert message.partition(", pod group preemption")[0] in shown
    assert "the message names" not in shown


def test_a_pointer_to_the_group_is_quoted_if_the_scheduler_has_said_nothing_else(ganger):
    assert POINTER in why_with_messages(ganger, "", [POINTER] * 3)


def test_a_member_with_a_pointer_gets_the_message_of_its_group(ganger):
    shown = why_with_messages(ganger, THRESHOLD, [POINTER] * 3, target="pod/g-0")
    assert THRESHOLD in shown
    assert POINTER not in shown
