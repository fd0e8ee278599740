"""A copy of the cluster has what the real cluster would have: after an end, an admission or a remedy."""

import pytest

from ganger.cli.text.why import render_why
from support.objects.build import GPU, composite, group
from support.objects.job_objects import batch_job, new_job, owned
from support.questions.asking import answer
from support.questions.creating import spec_of, thing
from support.running.observed import refused

TRAIN = "Job/team/train"


def node(name, unhealthy=0, *, pool="a", taint=None):
    capacity = {"cpu": "64", "pods": "110", GPU: "8"}
    status = {"capacity": capacity, "allocatable": capacity | {GPU: str(8 - unhealthy)}}
    taints = [{"key": taint, "effect": "NoSchedule"}] if taint else []
    manifest = thing("Node", name, namespace="", spec={"taints": taints}, status=status)
    manifest["metadata"]["labels"] = {"pool": pool}
    return manifest


def whole_node(**fields):
    return spec_of({GPU: "8"}, {GPU: "8"}, **fields)


def job(name, spec, nodes, labels=None):
    """Return a Job with a Pod on each of `nodes`. For None, the Pod waits."""
    template = {"metadata": {"labels": labels or {}}, "spec": spec}
    owner = batch_job(name, template=template, parallelism=len(nodes), completions=len(nodes))
    objects = [owner]
    for index, on in enumerate(nodes):
        pod = owned(thing("Pod", f"{name}-{index}", spec=spec, status={"phase": "Running"}), owner)
        pod["metadata"]["labels"] = labels or {}
        objects.append(pod | {"spec": spec | {"nodeName": on}} if on else refused(pod, ""))
    return objects


def gang(name, *nodes, parent=None, workload="job"):
    reference = {"workloadName": workload, "templateName": name}
    tree = {"parentCompositePodGroupName": parent, "workloadRef": reference} if parent else {}
    spec = whole_node(schedulingGroup={"podGroupName": name})
    return [group(name, len(nodes), namespace="team", **tree), *job(name, spec, nodes)]


def ask(objects, subject=TRAIN):
    return answer(objects, subject, forks=300)


def text_of(answered):
    return " ".join(render_why(answered).plain.split())


def remedies_that_work(answered):
    return [each.change for each in answered.would_help if each.proved or each.then_waits]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("minimum", [None, 1, 2])
@pytest.mark.parametrize("subject", [TRAIN, "PodGroup/team/train", "Pod/team/train-0"])
def test_child_of_partly_running_tree_waits_its_turn(minimum, subject):
    siblings = [*gang("one", "n1", parent="top"), *gang("two", "n2", parent="top")]
    tree = [composite("top", minimum, namespace="team"), *siblings, *gang("train", None, None, parent="top")]
    answered = ask([*map(node, ("n1", "n2", "n3", "n4")), *tree, *gang("old", "n3", "n4")], subject)
    assert answered.outlook == "waiting"
    assert remedies_that_work(answered)[0].startswith("wait ")


@pytest.mark.parametrize("subject", [TRAIN, "CompositePodGroup/team/top"])
def test_child_can_wait_for_its_only_sibling(subject):
    tree = [
        composite("top", namespace="team"),
        *gang("one", "n1", parent="top"),
        *gang("train", None, parent="top"),
    ]
    assert ask([node("n1"), *tree], subject).findings[0].standing == "is waiting"


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("pool", "tolerations", "status"),
    [
        ("a", [{"operator": "Exists"}], "cleared"),
        ("b", [{"operator": "Exists"}], "blocks"),
        ("a", [], "unknown"),  # no Pod shows whether the API server adds the toleration
    ],
)
@pytest.mark.parametrize("subject", [TRAIN, "PodGroup/team/train"])
def test_room_for_gated_volcano_job_follows_its_template(pool, tolerations, status, subject):
    template = {"spec": whole_node(nodeSelector={"pool": pool}, tolerations=tolerations)}
    owner = new_job("Job-volcano", minAvailable=2, tasks=[{"name": "w", "replicas": 2, "template": template}])
    spec = {"minMember": 2, "minTaskMember": {"w": 2}, "minResources": {GPU: "16"}}
    gated = thing(
        "PodGroup", "train", api="scheduling.volcano.sh/v1beta1", spec=spec, status={"phase": "Pending"}
    )
    nodes = [node("n1", taint=GPU), node("n2", taint=GPU), node("n3", pool="b")]
    findings = answer([*nodes, owner, owned(gated, owner)], subject).findings
    assert [each.status for each in findings if each.code == "scheduling.room"] == [status]


SERVICE = thing(
    "Pod", "server", spec=whole_node(nodeName="n1", restartPolicy="Always"), status={"phase": "Running"}
)


@pytest.mark.parametrize(
    ("others", "size", "outlook", "place", "words"),
    [
        pytest.param(gang("old", "n1"), 2, "waiting", 1, "have 1 unhealthy GPU each", id="busy"),
        pytest.param([SERVICE], 2, "stuck", 0, "have 1 unhealthy GPU each", id="a service"),
        pytest.param(gang("old", "n1"), 3, "stuck", 0, "n[3-4] have 1 unhealthy GPU each", id="too few"),
        pytest.param(
            [node("n5", taint="node.kubernetes.io/not-ready")],
            3,
            "stuck",
            0,
            "n[3-4] have 1 unhealthy GPU each",
            id="or a node",
        ),
        pytest.param(
            [node("n5", taint="node.kubernetes.io/not-ready")],
            5,
            "stuck",
            0,
            "have 1 unhealthy GPU each",
            id="and a node",
        ),
    ],
)
def test_repair_of_devices_leads_only_if_job_needs_it(others, size, outlook, place, words):
    nodes = [node("n1"), node("n2"), node("n3", 1), node("n4", 1)]
    answered = ask([*nodes, *others, *gang("train", *[None] * size)])
    text = text_of(answered)
    assert answered.outlook == outlook
    assert words in text
    assert text.count("unhealthy") == text.count("repair the devices") == 1, text
    assert remedies_that_work(answered)[place].startswith("repair the devices")


@pytest.mark.parametrize(
    ("workload", "remedy", "is_tested"),
    [
        ("job", "recreate PodGroup lost with parentCompositePodGroupName top", True),
        ("other", "create 1 more group with Pods, and with parentCompositePodGroupName top", False),
    ],
)
def test_missing_child_group_is_not_invented(workload, remedy, is_tested):
    tree = [composite("top", 2, namespace="team"), *gang("train", None, parent="top")]
    lost = gang("lost", None, parent="gone", workload=workload)
    answered = ask([node("n1"), node("n2"), *tree, *lost], "CompositePodGroup/team/top")
    cures = [(each.change, each.proved) for each in answered.would_help if each.kind != "lowerMinimum"]
    assert cures == [(remedy, is_tested)]
    assert text_of(answered).count("names the parent") == is_tested


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("cpu", [63, 64, 100])
@pytest.mark.parametrize(("owner", "api"), [("DaemonSet", "apps/v1"), ("Node", "v1")])
def test_new_kind_of_node_has_room_for_daemon_sets(cpu, owner, api):
    spec = spec_of({"cpu": "2"}, nodeName="n1", restartPolicy="Always")
    daemon = owned(
        thing("Pod", "agent", spec=spec, status={"phase": "Running"}),
        thing(owner, "agent", api=api),
    )
    answered = ask([node("n1"), daemon, *job("train", spec_of({"cpu": str(cpu)}), [None])])
    (adding,) = (each for each in answered.would_help if each.kind == "addNodes")
    assert adding.proved
    assert f"with {cpu + 2} cpu" in adding.change
    assert "DaemonSets" in adding.change


def test_new_nodes_alone_do_not_start_gang_that_lacks_members():
    prefix = "pod-group.scheduling.sigs.k8s.io"
    labels = {f"{prefix}/name": "train", f"{prefix}/min-available": "3"}
    owner, *pods = job("train", whole_node(schedulerName="ganger"), [None, None], labels)
    message = "waiting for minCount pods from a gang to appear in scheduling queue: 2 of 3 exist"
    answered = ask([node("n1"), owner, *(refused(pod, message) for pod in pods)])
    assert "scheduling.minimum" in [each.code for each in answered.findings]
    assert "addNodes" not in [each.kind for each in answered.would_help]
