"""Situations and the texts that Kubernetes 1.37.2 had for them: ganger's are the same, but for its own.

`recordings/texts.json` has the conditions that were recorded; here is what makes each situation.
"""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pytest

from ganger.domain.kube.kinds import POD, POD_GROUP, kind_named
from ganger.domain.kube.times import SECOND
from ganger.simulate.scenarios import normalize_message, strip_composite_group_wording
from ganger.store.engine import Store
from ganger.testing.manifests import priority_class
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.comparing.recorded import FOLDER, condition, is_plain
from support.objects import build
from support.objects.build import Manifest, group, node, pod

RECORDED: dict[str, dict[str, list[str]]] = json.loads((FOLDER / "texts.json").read_text())
ALL_GATES, ALONE = RECORDED["all gates"], RECORDED["GenericWorkload alone"]

HOST = "kubernetes.io/hostname"


@dataclass(frozen=True)
class Delete:
    """A step: a user deletes `subject`, `Kind/namespace/name`."""

    subject: str


@dataclass(frozen=True)
class Situation:
    """Batches of manifests and deletions, each decided before the next.

    `seconds`: how long the last one is given; None: until nothing moves any more.
    """

    batches: Sequence[Sequence[Manifest | Delete]]
    seconds: int | None = None


def at_rest(*batch: Manifest | Delete) -> Situation:
    return Situation([batch])


def soon(*batch: Manifest | Delete) -> Situation:
    """What comes of `batch` before ganger says what is missing, of which Kubernetes never speaks."""
    return Situation([batch], seconds=60)


def under_way(*batches: Sequence[Manifest | Delete], seconds: int = 0) -> Situation:
    """Victims have long grace periods; they still end."""
    return Situation(batches, seconds)


def members(name: str, count: int, cpu: str = "1", **spec: Any) -> list[Manifest]:
    return [pod(f"{name}-{number}", cpu=cpu, group=name, **spec) for number in range(count)]


def composite(name: str, least: int | None, parent: str | None = None, **spec: Any) -> Manifest:
    above = {} if parent is None else {"parentCompositePodGroupName": parent}
    return build.composite(name, least, **above, **spec)


def child(name: str, least: int, parent: str, **spec: Any) -> Manifest:
    reference = {"workloadName": "w", "templateName": "t"}
    return group(name, least, parentCompositePodGroupName=parent, workloadRef=reference, **spec)


def within(key: str) -> Manifest:
    return {"topology": [{"key": key}]}


def chain(levels: int) -> list[Manifest]:
    """`levels` composites below each other, and the PodGroup `a` below the last."""
    parents = [None, *(f"c{level}" for level in range(1, levels))]
    composites = [composite(f"c{level}", 1, parent) for level, parent in enumerate(parents, 1)]
    return [*composites, child("a", 1, f"c{levels}"), *members("a", 1)]


def required(term: Manifest) -> Manifest:
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


def beside(kind: str, label: str) -> Manifest:
    term = {"labelSelector": {"matchLabels": {"app": label}}, "topologyKey": HOST}
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


def labelled(manifest: Manifest, app: str) -> Manifest:
    return {**manifest, "metadata": {**manifest["metadata"], "labels": {"app": app}}}


def with_finalizer(manifest: Manifest) -> Manifest:
    return {**manifest, "metadata": {**manifest["metadata"], "finalizers": ["example.com/hold"]}}


LOW, HIGH = priority_class("low", 10), priority_class("high", 100)
LONG = {"terminationGracePeriodSeconds": 3600}
TAINT = {"key": "dedicated", "value": "x", "effect": "NoSchedule"}
NO_NODE_HAS_IT = {"key": "example.com/none", "operator": "Exists"}

SPREAD = {
    "maxSkew": 1,
    "topologyKey": "zone",
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"app": "s"}},
}

SITUATIONS: dict[str, Situation] = {
    "basic-nothing-fits": at_rest(node("n1", cpu="1"), group("b"), *members("b", 2, "2")),
    "basic-part-fits": at_rest(node("n1", cpu="1"), group("b"), *members("b", 2)),
    "cpg-all-over-single": at_rest(
        node("n1"), composite("x", 1, disruptionMode={"all": {}}), child("a", 1, "x"), *members("a", 1)
    ),
    "cpg-basic-one-child-fits": at_rest(
        node("n1", cpu="2"),
        composite("x", None),
        child("a", 2, "x"),
        child("b", 2, "x"),
        *members("a", 2),
        *members("b", 2),
    ),
    "cpg-child-does-not-fit": at_rest(
        node("n1", cpu="2"),
        composite("x", 2),
        child("a", 2, "x"),
        child("b", 2, "x"),
        *members("a", 2),
        *members("b", 2),
    ),
    "cpg-child-priority-mismatch": at_rest(
        HIGH,
        node("n1"),
        composite("x", 1),
        child("a", 1, "x", priorityClassName="high"),
        *members("a", 1, priorityClassName="high"),
    ),
    "cpg-child-short-of-pods": at_rest(
        node("n1"),
        composite("x", 2),
        child("a", 1, "x"),
        child("b", 2, "x"),
        *members("a", 1),
        *members("b", 1),
    ),
    "cpg-cycle": soon(
        node("n1"), composite("x", 1, "y"), composite("y", 1, "x"), child("a", 1, "x"), *members("a", 1)
    ),
    "cpg-depth-5": at_rest(node("n1"), *chain(4)),
    "cpg-depth-6": at_rest(node("n1"), *chain(5)),
    "cpg-parent-missing": soon(node("n1"), child("a", 1, "nobody"), *members("a", 1)),
    "cpg-preemption-waiting": under_way(
        [LOW, HIGH, node("n1", cpu="2"), pod("low", cpu="2", priorityClassName="low", **LONG)],
        [
            composite("x", 2, priorityClassName="high"),
            child("a", 1, "x", priorityClassName="high"),
            child("b", 1, "x", priorityClassName="high"),
            *members("a", 1, priorityClassName="high"),
            *members("b", 1, priorityClassName="high"),
        ],
        seconds=30,
    ),
    "cpg-priority-mismatch": at_rest(
        HIGH, node("n1"), composite("x", 1, priorityClassName="high"), child("a", 1, "x"), *members("a", 1)
    ),
    "cpg-self-parent": soon(node("n1"), composite("x", 1, "x"), child("a", 1, "x"), *members("a", 1)),
    "cpg-tas-no-domain": at_rest(
        node("n1", cpu="1", labels={"block": "b1"}),
        node("n2", cpu="1", labels={"block": "b2"}),
        composite("x", 2, schedulingConstraints=within("block")),
        child("a", 1, "x"),
        child("b", 1, "x"),
        *members("a", 1),
        *members("b", 1),
    ),
    "cpg-too-few-children": at_rest(node("n1"), composite("x", 2), child("a", 1, "x"), *members("a", 1)),
    "disruption-all-victims": under_way(
        [
            LOW,
            HIGH,
            node("n1", cpu="1"),
            node("n2", cpu="1"),
            group("tight", 2, priorityClassName="low", disruptionMode={"all": {}}),
            *members("tight", 2, priorityClassName="low", **LONG),
        ],
        [group("g", 1, priorityClassName="high"), *members("g", 1, priorityClassName="high")],
    ),
    "gang-below-quorum": at_rest(node("n1"), group("g", 3), *members("g", 2)),
    "gang-extra-member-unschedulable": at_rest(node("n1", cpu="2"), group("g", 2), *members("g", 3)),
    "gang-gated-member": at_rest(
        node("n1"), group("g", 1), *members("g", 1), pod("g-1", group="g", gates=["example.com/wait"])
    ),
    "gang-group-missing": soon(node("n1"), *members("g", 2)),
    "gang-insufficient": at_rest(node("n1", cpu="2"), node("n2", cpu="1"), group("g", 4), *members("g", 4)),
    "gang-late-member-no-room": Situation(
        [[node("n1", cpu="2"), group("g", 2), *members("g", 2)], [pod("g-2", cpu="1", group="g")]]
    ),
    "gang-late-other-priority": Situation(
        [
            [HIGH, node("n1"), group("g", 1), *members("g", 1)],
            [pod("g-1", cpu="1", group="g", priorityClassName="high")],
        ]
    ),
    "gang-one-member-impossible": at_rest(
        node("n1"),
        group("g", 3),
        pod("g-0", cpu="1", group="g"),
        pod("g-1", cpu="1", group="g", nodeSelector={"disk": "none"}),
        pod("g-2", cpu="1", group="g"),
    ),
    "gang-preemption-cannot-help": Situation(
        [
            [
                LOW,
                HIGH,
                node("n1", cpu="4"),
                node("n2", cpu="4"),
                pod("low-1", cpu="4", node="n1", priorityClassName="low"),
            ],
            [group("g", 3, priorityClassName="high"), *members("g", 3, "4", priorityClassName="high")],
        ]
    ),
    "gang-preemption-policy-mismatch": at_rest(
        priority_class("polite", 0, "Never"),
        node("n1"),
        group("g", 2),
        *members("g", 2, priorityClassName="polite"),
    ),
    "gang-preemption-waiting": under_way(
        [
            LOW,
            HIGH,
            node("n1", cpu="1"),
            node("n2", cpu="1"),
            pod("low-1", cpu="1", node="n1", priorityClassName="low", **LONG),
            pod("low-2", cpu="1", node="n2", priorityClassName="low", **LONG),
        ],
        [group("g", 2, priorityClassName="high"), *members("g", 2, priorityClassName="high")],
    ),
    "gang-priority-mismatch": at_rest(
        HIGH, node("n1"), group("hi", 2, priorityClassName="high"), *members("hi", 2)
    ),
    "gang-scheduler-name-mismatch": at_rest(
        node("n1"),
        group("g", 2),
        *members("g", 2),
        pod("g-2", cpu="1", group="g", node="n1", schedulerName="other-scheduler"),
    ),
    "gang-terminating-member": at_rest(
        node("n1"),
        group("g", 2),
        pod("g-0", cpu="1", group="g"),
        with_finalizer(pod("g-1", cpu="1", group="g")),
        Delete("Pod/default/g-1"),
    ),
    "no-nodes-gang": at_rest(group("g", 2), *members("g", 2)),
    "no-nodes-single": at_rest(pod("lonely", cpu="1")),
    "single-anti-affinity": at_rest(
        node("n1"),
        node("n2"),
        *(labelled(pod(f"x-{n}", cpu="1", affinity=beside("podAntiAffinity", "x")), "x") for n in range(3)),
    ),
    "single-existing-anti-affinity": Situation(
        [
            [node("n1"), pod("loner", cpu="1", affinity=beside("podAntiAffinity", "y"))],
            [labelled(pod("y-0", cpu="1"), "y")],
        ]
    ),
    "single-gated": at_rest(node("n1"), pod("gated", cpu="1", gates=["example.com/wait"])),
    "single-hostport": Situation(
        [
            [node("n1"), pod("a", ports=[{"containerPort": 80, "hostPort": 8080}])],
            [pod("b", ports=[{"containerPort": 80, "hostPort": 8080}])],
        ]
    ),
    "single-named-node-missing": at_rest(
        node("n1"),
        pod(
            "nn",
            affinity=required(
                {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["gone"]}]}
            ),
        ),
    ),
    "single-node-affinity": at_rest(
        node("n1"), pod("na", affinity=required({"matchExpressions": [NO_NODE_HAS_IT]}))
    ),
    "single-pod-affinity": at_rest(
        node("n1"), node("n2"), pod("needs-friend", cpu="1", affinity=beside("podAffinity", "friend"))
    ),
    "single-preemption-never": Situation(
        [
            [
                priority_class("never", 100, "Never"),
                node("n1", cpu="1"),
                pod("low", cpu="1", node="n1"),
            ],
            [pod("hi", cpu="1", priorityClassName="never")],
        ]
    ),
    "single-preemption-not-enough": Situation(
        [
            [
                LOW,
                HIGH,
                node("n1", cpu="2"),
                node("n2", cpu="8", taints=[TAINT]),
                node("n3", cpu="4"),
                pod("low", cpu="1", node="n1", priorityClassName="low"),
                pod("peer", cpu="1", node="n3", priorityClassName="high"),
            ],
            [pod("hi", cpu="4", priorityClassName="high")],
        ]
    ),
    "single-preemption-works": under_way(
        [
            LOW,
            HIGH,
            node("n1", cpu="2"),
            node("n2", cpu="1"),
            pod("low", cpu="2", node="n1", priorityClassName="low", **LONG),
        ],
        [pod("hi", cpu="2", priorityClassName="high")],
    ),
    "single-reasons": at_rest(
        node("n1", cpu="1"),
        node("n2", taints=[TAINT]),
        node("n3", unschedulable=True),
        node("n4", pods=0),
        node("n5", memory="1Mi"),
        node("n6", labels={"disk": "ssd"}),
        pod("taints", nodeSelector={"disk": "none"}),
        pod("cpu99", cpu="99", memory="1Gi"),
        pod("mem", cpu="1", memory="999Gi"),
        pod("cpumem", cpu="99", memory="999Gi"),
        pod("gpu", cpu="1", memory="1Gi", gpu=1),
        pod("gpu-cpu", cpu="99", memory="1Gi", gpu=1),
    ),
    "single-spread": Situation(
        [
            [
                node("n1", cpu="1", labels={"zone": "z1"}),
                node("n2", cpu="8", labels={"zone": "z2"}),
                node("n3"),
                labelled(pod("s-0", cpu="1", node="n1"), "s"),
                labelled(pod("s-1", cpu="1", node="n2"), "s"),
                labelled(pod("s-2", cpu="1", topologySpreadConstraints=[SPREAD]), "s"),
            ],
            [labelled(pod("s-3", cpu="1", topologySpreadConstraints=[SPREAD]), "s")],
        ]
    ),
    "tas-members-in-two-racks": at_rest(
        node("n1", labels={"rack": "r1"}),
        node("n2", labels={"rack": "r2"}),
        group("g", 3, schedulingConstraints=within("rack")),
        pod("g-0", cpu="1", group="g", node="n1"),
        pod("g-1", cpu="1", group="g", node="n2"),
        pod("g-2", cpu="1", group="g"),
    ),
    "tas-no-domain-fits": at_rest(
        *(node(f"n{n}", cpu="1", labels={"rack": f"r{(n + 1) // 2}"}) for n in range(1, 5)),
        group("g", 3, schedulingConstraints=within("rack")),
        *members("g", 3),
    ),
    "tas-no-node-has-label": at_rest(
        node("n1"), group("g", 2, schedulingConstraints=within("rack")), *members("g", 2)
    ),
    "tas-running-member-elsewhere": at_rest(
        node("n1", cpu="1", labels={"rack": "r1"}),
        node("n2", labels={"rack": "r2"}),
        group("g", 2, schedulingConstraints=within("rack")),
        pod("g-0", cpu="1", group="g", node="n1"),
        pod("g-1", cpu="1", group="g"),
        pod("g-2", cpu="1", group="g"),
    ),
}

NO_VICTIMS = "pod group preemption: No preemption victims found for incoming preemptor"
TOO_FEW = "minCount (2) cannot be satisfied: 0 scheduled, 1 remaining"
UNTRIED = f"pod group is unschedulable, {TOO_FEW}"

OTHER_PRIORITY = (
    "all pod groups in a hierarchy should have the same priority as the root pod group's priority, "
    'got {} ("default/a") and {} ("default/x")'
)


def _error(text: str) -> list[str]:
    """What the group `a` and its Pod `a-0` are told."""
    return [
        f"PodGroup/a PodGroupInitiallyScheduled=False SchedulerError: {text}",
        f"Pod/a-0 PodScheduled=False SchedulerError: {text}",
    ]


OURS: dict[str, list[str]] = {
    # Here a tree with more than five levels says so; Kubernetes 1.37 holds it back without a message.
    "cpg-depth-6": _error("hierarchy depth 6 exceeds maximum allowed depth 5"),
    # The priorities of groups are compared, too, before those of Pods.
    "cpg-child-priority-mismatch": _error(OTHER_PRIORITY.format(100, 0)),
    "cpg-priority-mismatch": _error(OTHER_PRIORITY.format(0, 100)),
    # Kubernetes has a race between a cycle that succeeded and the next one: True goes back to False.
    "gang-extra-member-unschedulable": [
        "PodGroup/g PodGroupInitiallyScheduled=True Scheduled: ",
        "Pod/g-0 is bound",
        "Pod/g-1 is bound",
        "Pod/g-2 PodScheduled=False Unschedulable: 0/1 nodes are available: 1 Insufficient cpu.",
    ],
    # Where no filter has run, the plugin for dynamic resources fails and its error replaces everything.
    "gang-terminating-member": [
        f"PodGroup/g PodGroupInitiallyScheduled=False Unschedulable: {UNTRIED}, {NO_VICTIMS}",
        f"Pod/g-0 PodScheduled=False Unschedulable: {UNTRIED}",
        "Pod/g-1 has no PodScheduled condition (terminating)",
    ],
    "no-nodes-gang": [
        f"PodGroup/g PodGroupInitiallyScheduled=False Unschedulable: {TOO_FEW}, {NO_VICTIMS}",
        "Pod/g-0 PodScheduled=False Unschedulable: no nodes available to schedule pods",
        f"Pod/g-1 PodScheduled=False Unschedulable: {TOO_FEW}",
    ],
}
"""What ganger says on purpose where Kubernetes says something else."""

DIFFERENT_GATES = {"gang-preemption-policy-mismatch"}
"""With GenericWorkload alone groups have no preemption policy, so that nothing can disagree with it."""


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("name", sorted(SITUATIONS))
def test_condition_messages_match_those_recorded_from_kubernetes(sqlite_store: Store, name: str) -> None:
    told = lines_of(run(sqlite_store, SITUATIONS[name]))
    expected = sorted(OURS[name]) if name in OURS else expectation(name, ALL_GATES)
    subjects = {line.partition(" ")[0] for line in expected}
    found = [line for line in told if line.partition(" ")[0] in subjects]
    assert found == expected


@pytest.mark.parametrize("name", sorted(ALONE.keys() - DIFFERENT_GATES - OURS.keys()))
def test_feature_gates_change_only_wrapping_of_recorded_messages(name: str) -> None:
    assert expectation(name, ALL_GATES) == expectation(name, ALONE)


def test_every_recorded_situation_has_a_test_definition() -> None:
    assert SITUATIONS.keys() == ALL_GATES.keys()
    assert ALONE.keys() <= ALL_GATES.keys()
    assert OURS.keys() <= SITUATIONS.keys()


def expectation(name: str, recorded: dict[str, list[str]]) -> list[str]:
    """The recorded lines about objects in ganger's form, without the node, which can be another."""
    lines = [line for line in recorded[name] if not line.startswith("Event")]
    return sorted(_translated(line, plain=not name.startswith(("cpg-", "tas-"))) for line in lines)


def _translated(line: str, *, plain: bool) -> str:
    text, bar, nominated = line.partition("   |")
    text = re.sub(r"^(Pod/\S+) is bound to \S+$", r"\1 is bound", normalize_message(text, plain=plain))
    return re.sub(r"^(Pod/\S+) scheduled: \S+ \(terminating\)$", r"\1 ends", text) + bar + nominated


def lines_of(cluster: Cluster) -> list[str]:
    groups = {group["metadata"]["name"]: group for group in cluster.list_objects(POD_GROUP)}
    found = []
    for name, body in groups.items():
        said = condition(body, "PodGroupInitiallyScheduled")
        if said is not None:
            text = said.message if is_plain(body) else strip_composite_group_wording(said.message)
            found.append(f"PodGroup/{name} PodGroupInitiallyScheduled={said.status} {said.reason}: {text}")
    for body in cluster.list_objects(POD):
        group = groups.get(body["spec"].get("schedulingGroup", {}).get("podGroupName"))
        found.append(_line(body, plain=group is None or is_plain(group)))
    return sorted(found)


def _line(body: Manifest, *, plain: bool) -> str:
    name, said = f"Pod/{body['metadata']['name']}", condition(body, "PodScheduled")
    ending = "deletionTimestamp" in body["metadata"]
    if "nodeName" in body["spec"]:
        return f"{name} ends" if ending else f"{name} is bound"
    if said is None:
        return f"{name} has no PodScheduled condition{' (terminating)' if ending else ''}"
    nominated = body["status"].get("nominatedNodeName")
    tail = "" if nominated is None else f"   | nominatedNodeName {nominated}"
    text = said.message if plain else strip_composite_group_wording(said.message)
    return f"{name} PodScheduled={said.status} {said.reason}: {text}{tail}"


def run(store: Store, situation: Situation) -> Cluster:
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(store, "s", clock=clock)
    worker = Worker(cluster)
    for number, batch in enumerate(situation.batches, 1):
        cluster.apply([step for step in batch if not isinstance(step, Delete)])
        for step in batch:
            if isinstance(step, Delete):
                kind, _, key = step.subject.partition("/")
                cluster.delete([(kind_named(kind), key)])
        if number < len(situation.batches) or situation.seconds is None:
            worker.settle(clock)
        else:
            worker.advance(clock, clock.now() + situation.seconds * SECOND)
    return cluster
