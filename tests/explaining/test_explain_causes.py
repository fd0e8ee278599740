"""The cause of an explanation names what decided in one sentence, even if Kubernetes' message does not."""

import re
from collections.abc import Callable
from typing import Any

import msgspec
import pytest

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.testing.manifests import priority_class
from support.objects.build import VIRTUAL_START_US, MemoryLog, composite, group, node, pod
from support.objects.memory_clusters import MemoryCluster
from support.objects.trees import group_with_pods, topology_constraint
from support.questions.analysis import analysis_of

GANG = "PodGroup/default/g"
ENDED = msgspec.Raw(canonical_json({"phase": "Succeeded"}))


def members(count: int, *, first: int = 0, **spec: Any) -> list[dict[str, Any]]:
    return [pod(f"g-{index}", group="g", **{"cpu": "1", **spec}) for index in range(first, first + count)]


def cause_text(story: MemoryLog, subject: str = GANG) -> str:
    cause = analysis_of(story, subject).cause
    assert cause is not None
    return cause.text


def required(kind: str, role: str) -> dict[str, Any]:
    term = {"labelSelector": {"matchLabels": {"role": role}}, "topologyKey": "kubernetes.io/hostname"}
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


def tainted() -> MemoryLog:
    taint = {"key": "gpu", "value": "yes", "effect": "NoSchedule"}
    return MemoryLog(
        node("n1", gpu=8, taints=[taint]),
        node("n2", gpu=8, taints=[taint]),
        node("c1"),
        group("g", 2),
        *members(2, gpu=8),
    ).decide()


def in_use() -> MemoryLog:
    """Most nodes have another label. What counts is that the others are in use."""
    return MemoryLog(
        node("n1", gpu=8, labels={"pool": "h100"}),
        *(node(f"c{number}", gpu=8, labels={"pool": "a100"}, cpu="1") for number in range(3)),
        pod("other", node="n1", gpu=8),
        group("g", 1),
        *members(1, gpu=8, cpu="2", nodeSelector={"pool": "h100"}),
    ).decide()


def selected() -> MemoryLog:
    return MemoryLog(
        node("n1", labels={"pool": "a100"}),
        node("n2", labels={"pool": "h100"}),
        group("g", 1),
        *members(1, nodeSelector={"pool": "a-100"}),
    ).decide()


def two_reasons() -> MemoryLog:
    rule = required("podAntiAffinity", "train")
    return MemoryLog(
        node("n1"),
        node("n2", cpu="1"),
        pod("svc", node="n1", affinity=rule),
        group("g", 2),
        *members(2, labels={"role": "train"}),
    ).decide()


def ports() -> MemoryLog:
    wanted = [{"containerPort": 80, "hostPort": 8080}]
    return MemoryLog(node("n1"), group("g", 2), *members(2, ports=wanted)).decide()


def leader_last() -> MemoryLog:
    followers = members(2, affinity=required("podAffinity", "leader"))
    return MemoryLog(
        node("n1"), group("g", 3), *followers, pod("l", group="g", labels={"role": "leader"})
    ).decide()


def spread() -> MemoryLog:
    rule = {
        "maxSkew": 1,
        "topologyKey": "zone",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "s"}},
    }
    return MemoryLog(
        node("a", labels={"zone": "a"}),
        node("b", cpu="1", labels={"zone": "b"}),
        group("g", 4),
        *members(4, labels={"app": "s"}, topologySpreadConstraints=[rule]),
    ).decide()


def beyond_the_minimum() -> MemoryLog:
    return MemoryLog(node("n1", cpu="2"), group("g", 2), *members(3)).decide().decide()


def unlabelled() -> MemoryLog:
    return MemoryLog(node("n1"), group("g", 1, **topology_constraint("rack")), *members(1)).decide()


def one_is_leaving() -> MemoryLog:
    story = MemoryLog(node("n1"), group("g", 2), *members(2))
    deletion = ev.Deletion(at=story.now, grace=30)
    story.append(ev.PodUpdated(key="default/g-1", group="default/g", deletion=deletion))
    return story.decide()


@pytest.mark.parametrize(
    ("story", "kind", "in_summary", "in_details"),
    [
        pytest.param(
            lambda: MemoryLog(node("n1", cpu="5"), group("g", 3), *members(3, cpu="2")).decide(),
            CauseKind.RESOURCES,
            "2 cpu.* no node .* left",
            "2 of the 3 Pods.* g-2 ",
            id="an amount",
        ),
        pytest.param(tainted, CauseKind.TAINTS, "n\\[1-2\\] .* gpu=yes:NoSchedule", "^$", id="a taint"),
        pytest.param(
            in_use,
            CauseKind.RESOURCES,
            "8 nvidia.com/gpu.* eligible node has 0 free",
            "^$",
            id="the nodes that it may use",
        ),
        pytest.param(selected, CauseKind.AFFINITY, "node selector", "pool=a-100 .*pool=a100", id="a label"),
        pytest.param(
            two_reasons,
            CauseKind.AFFINITY,
            "anti-affinity .* n1",
            "Pod default/svc on n1 .*role=train.* n2 has too little cpu.* 1 of the 2 Pods.* g-1 ",
            id="no amount is lacking where another rule decides",
        ),
        pytest.param(
            ports, CauseKind.PORTS, "host port TCP 8080", "1 of the 2 Pods.* g-1 ", id="a host port"
        ),
        pytest.param(
            leader_last, CauseKind.AFFINITY, "Pod affinity .* same node .*role=leader", "g-0 ", id="company"
        ),
        pytest.param(
            spread,
            CauseKind.TOPOLOGY,
            "topology spread",
            "app=s .* at most 1 .* zone.* b has too little cpu.* 3 of the 4 Pods.* g-3 ",
            id="spreading",
        ),
        pytest.param(
            beyond_the_minimum,
            CauseKind.RESOURCES,
            "1 cpu.* 0 free",
            "has the 2 Pods.* g-2 ",
            id="beyond the minimum",
        ),
        pytest.param(
            unlabelled, CauseKind.TOPOLOGY, "no node has the label rack", "^$", id="no domain at all"
        ),
        pytest.param(
            one_is_leaving,
            CauseKind.MINIMUM,
            "1 of the 2 Pods",
            "Pod g-1 is being deleted",
            id="a member that is being deleted",
        ),
    ],
)
def test_cause_of_refused_group_names_deciding_resource_or_rule(
    story: Callable[[], MemoryLog], kind: CauseKind, in_summary: str, in_details: str
) -> None:
    cause = analysis_of(story(), GANG).cause
    assert cause is not None
    assert cause.kind is kind
    assert re.search(in_summary, cause.clauses[0])
    assert re.search(in_details, "; ".join(cause.clauses[1:]))


def test_cause_of_refused_single_pod_names_tainted_nodes() -> None:
    taint = {"key": "gpu", "effect": "NoSchedule"}
    nodes = [node("n1", cpu="2"), node("n2", taints=[taint]), node("n3", taints=[taint])]
    assert cause_text(MemoryLog(*nodes, pod("solo", cpu="3")).decide(), "Pod/default/solo") == (
        "n[2-3] have the taint gpu:NoSchedule"
    )


def test_explanation_has_no_cause_in_cluster_without_nodes() -> None:
    assert analysis_of(MemoryLog(pod("solo")).decide(), "Pod/default/solo").cause is None


def two_racks() -> MemoryLog:
    racks = [node(name, cpu="2", labels={"rack": rack}) for name, rack in (("n1", "a"), ("n2", "b"))]
    placed = [pod(f"g-{index}", group="g", node=f"n{index + 1}") for index in range(2)]
    return MemoryLog(
        *racks, group("g", 2, **topology_constraint("rack")), *placed, *members(1, first=2)
    ).decide()


def no_rack() -> MemoryLog:
    placed = pod("g-0", group="g", node="n1")
    return MemoryLog(
        node("n1"), group("g", 1, **topology_constraint("rack")), placed, *members(1, first=1)
    ).decide()


def other_scheduler() -> MemoryLog:
    placed = pod("x", group="g", node="n1", schedulerName="volcano")
    return MemoryLog(node("n1"), group("g", 2), placed, *members(2)).decide()


def dying_with_another_priority() -> MemoryLog:
    odd = pod("odd", group="g", priorityClassName="high")
    odd["metadata"]["finalizers"] = ["example.com/keep"]
    cluster = MemoryCluster(node("n1"), priority_class("high", 7), group("g", 1), *members(1), odd)
    cluster.delete("Pod", "default/odd")
    return cluster.decide()


@pytest.mark.parametrize(
    ("story", "pattern"),
    [
        pytest.param(
            dying_with_another_priority,
            r"priority 7 \(PriorityClass high\).* PodGroup g has 0.* Pod odd",
            id="priority of one that is being deleted",
        ),
        pytest.param(
            lambda: MemoryLog(node("n1"), group("g", 2, priority=7), *members(2)).decide(),
            "2 Pods .* priority 0.* PodGroup g has 7.*g-0, g-1",
            id="priority",
        ),
        pytest.param(
            lambda: MemoryLog(node("n1"), group("g", 1, preemptionPolicy="Never"), *members(1)).decide(),
            "PreemptLowerPriority.* PodGroup g has Never.* Pod g-0",
            id="preemption policy",
        ),
        pytest.param(
            other_scheduler,
            "volcano.* default-scheduler.* Pod x on n1",
            id="scheduler",
        ),
        pytest.param(
            two_racks,
            "one rack.* rack a has Pod g-0, rack b has Pod g-1",
            id="two domains",
        ),
        pytest.param(no_rack, "n1.* no label rack.* Pod g-0", id="no domain"),
    ],
)
def test_cause_of_scheduler_error_names_inconsistent_members(
    story: Callable[[], MemoryLog], pattern: str
) -> None:
    assert re.search(pattern, cause_text(story()))


def test_cause_points_to_group_whose_priority_differs_from_root() -> None:
    story = MemoryLog(
        node("n1"),
        composite("top", 2, priority=7),
        *group_with_pods("one", 1, [1], parent="top", priority=7, pods={"priority": 7}),
        *group_with_pods("two", 1, [1], parent="top", pods={"priority": 7}),
    ).decide()
    cause = analysis_of(story, "PodGroup/default/one").cause
    assert cause is not None
    assert cause.path == ("CompositePodGroup/default/top", "PodGroup/default/two")
    assert re.search("PodGroup two has priority 0.* top has 7", cause.text)


def test_priority_mismatch_has_no_cause_after_pod_is_replaced() -> None:
    story = MemoryLog(node("n1"), group("g", 1, priority=7), *members(1)).decide()
    story.append(ev.PodDeleted(key="default/g-0", uid="uid-of-g-0", group="default/g"))
    story.add(*members(1, first=1, priority=7))
    assert analysis_of(story, GANG).cause is None


def with_foreign() -> MemoryLog:
    foreign = [pod(f"v-{index}", group="g", schedulerName="volcano") for index in range(2)]
    return MemoryLog(node("n1"), group("g", 4), *members(2), *foreign)


def with_ended() -> MemoryLog:
    story = MemoryLog(node("n1"), group("g", 2), *members(2)).decide()
    story.append(ev.PodUpdated(key="default/g-0", group="default/g", node="n1", status=ENDED))
    story.append(ev.PodDeleted(key="default/g-1", uid="uid-of-g-1", group="default/g", node="n1"))
    return story.add(*members(1, first=2))


@pytest.mark.parametrize(
    ("story", "note"),
    [
        pytest.param(
            with_foreign,
            "2 of 4 members count; 2 Pods (v-0, v-1) use the scheduler volcano and do not count",
            id="another scheduler's",
        ),
        pytest.param(
            with_ended,
            "1 of 2 members count; Pod g-0 has finished and does not count",
            id="one that has ended",
        ),
    ],
)
def test_note_names_ended_and_other_scheduler_pods_as_not_counted(
    story: Callable[[], MemoryLog], note: str
) -> None:
    assert analysis_of(story(), GANG).note == note


def test_members_that_fit_in_refused_tree_are_listed_as_fitted() -> None:
    story = MemoryLog(
        node("n1", cpu="2"),
        composite("top", 2),
        *group_with_pods("one", 2, [1, 1], parent="top"),
        *group_with_pods("two", 1, [1], parent="top"),
    ).decide()
    told = analysis_of(story, "PodGroup/default/one")
    assert (told.fitted, told.untried) == (("one-0", "one-1"), ())
    assert analysis_of(story, "Pod/default/one-0").note.startswith("it fits, but its group was not scheduled")


def test_terminating_member_is_named_and_not_counted_as_running() -> None:
    story = MemoryLog(node("n1", cpu="2"), group("g", 2), *members(2)).decide()
    story.append(
        ev.PodUpdated(
            key="default/g-1",
            group="default/g",
            node="n1",
            deletion=ev.Deletion(at=VIRTUAL_START_US, grace=9),
        )
    )
    gone = "Pod g-1 is being deleted"
    assert analysis_of(story, GANG).note == f"1 member running, none pending; {gone}"
    assert analysis_of(story.add(*members(1, first=2)).decide(), GANG).note.split("; ")[:2] == [
        "1 member running, 1 pending",
        gone,
    ]


def test_cause_of_tree_names_group_that_spans_two_racks() -> None:
    racks = [node(name, labels={"rack": rack}) for name, rack in (("n1", "a"), ("n2", "b"))]
    apart = [pod(f"two-{index + 8}", group="two", node=f"n{index + 1}") for index in range(2)]
    story = MemoryLog(
        *racks,
        composite("top", 1),
        *group_with_pods("one", 1, [1], parent="top", **topology_constraint("rack")),
        *group_with_pods("two", 1, [1], parent="top", **topology_constraint("rack")),
        *apart,
    ).decide()
    cause = analysis_of(story, "Pod/default/one-0").cause
    assert cause is not None
    assert cause.path[-1] == "PodGroup/default/two"
    assert re.search("one rack.* rack a has Pod two-8, rack b has Pod two-9", cause.text)


def test_cause_of_gated_tree_names_uncounted_pod_of_other_scheduler() -> None:
    foreign = pod("v", group="one", schedulerName="volcano")
    story = MemoryLog(node("n1"), composite("top", 1), *group_with_pods("one", 2, [1], parent="top"), foreign)
    text = cause_text(story, "CompositePodGroup/default/top")
    assert re.search("PodGroup one needs 2 Pods.* only 1 .* Pod v .* volcano", text)
