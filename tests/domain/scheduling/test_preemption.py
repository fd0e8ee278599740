"""Preemption: the choice of victims, the conditions and messages, and nominated nodes."""

from typing import Any

import pytest

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.queue.queue import LastOutcome
from ganger.domain.scheduling.commit_check import is_still_valid
from ganger.domain.scheduling.decision import Decision
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.worker.object_views import as_api_object
from support.objects.build import Manifest, composite, group, node, pod
from support.objects.memory_clusters import MemoryCluster
from support.objects.trees import child_composite, group_with_pods

FOUND = ", pod group preemption: found a placement for podgroup, preempting"
HELD = "example.com/hold"
HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
TAINT = {"key": "dedicated", "value": "x", "effect": "NoSchedule"}


def _class(name: str, value: int) -> Manifest:
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": value,
    }


CLASSES = [_class("low", 10), _class("mid", 50), _class("high", 100)]


def running(
    name: str, on: str, *, started: int | None = None, app: str | None = None, **spec: Any
) -> Manifest:
    """A Pod on a node, of priority 0 unless it says otherwise, since second `started` of the hour."""
    made = pod(name, node=on, **spec)
    made["status"] = {"phase": "Running"}
    if started is not None:
        made["status"]["startTime"] = f"2025-12-31T23:00:{started:02}Z"
    if app is not None:
        made["metadata"]["labels"] = {"app": app}
    return made


def finalizing(manifest: Manifest) -> Manifest:
    """Give a Pod a finalizer, so that it stays on its node once it is evicted."""
    manifest["metadata"]["finalizers"] = [HELD]
    manifest["spec"]["terminationGracePeriodSeconds"] = 0
    return manifest


def gang(name: str, size: int, *, least: int | None = None, cpu: str = "1", **spec: Any) -> list[Manifest]:
    """A gang of priority 100 with its Pods."""
    more: Manifest = {"priorityClassName": "high", **spec}
    members = [
        pod(f"{name}-{number}", cpu=cpu, group=name, priorityClassName=more["priorityClassName"])
        for number in range(size)
    ]
    return [group(name, size if least is None else least, **more), *members]


def budget(name: str, selector: Manifest, *, allowed: int | None = None, **spec: Any) -> Manifest:
    """A PodDisruptionBudget, with a status where `allowed` is given."""
    made: Manifest = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"minAvailable": 1, "selector": selector, **spec},
    }
    if allowed is not None:
        made["status"] = {"disruptionsAllowed": allowed}
    return made


def cluster_of(*manifests: Manifest) -> MemoryCluster:
    """A cluster to which `manifests` came as one batch."""
    return MemoryCluster(*CLASSES, *manifests)


def evicted(cluster: MemoryCluster) -> list[str]:
    """The names of all Pods that were evicted, in order."""
    return [e.payload.pod[8:] for e in cluster.events if isinstance(e.payload, ev.PodEvicted)]


def attempts(cluster: MemoryCluster) -> list[ev.GroupAttempted]:
    return [event.payload for event in cluster.events if isinstance(event.payload, ev.GroupAttempted)]


def message(cluster: MemoryCluster, kind: str, name: str) -> str:
    """The message of the condition of an object that waits."""
    objects = cluster.state.groups if kind == "PodGroup" else cluster.state.pods
    condition = objects[f"default/{name}"].condition
    assert condition is not None
    assert (condition.status, condition.reason) == ("False", "Unschedulable")
    return condition.message


def nominations(cluster: MemoryCluster) -> dict[str, str]:
    by_node = [(key, node) for node, keys in cluster.state.nominated_to.items() for key in keys]
    assert sorted(by_node) == sorted(
        (key, cluster.state.pods[key].nominated) for key in cluster.state.nominated
    )
    return {key[8:]: str(cluster.state.pods[key].nominated) for key in sorted(cluster.state.nominated)}


# A group


def test_gang_attempt_nominations_and_evictions_form_one_decision() -> None:
    cluster = cluster_of(
        node("n1", cpu="2"),
        node("n2", cpu="2"),
        running("old", "n1", cpu="1", started=1),
        running("new", "n1", cpu="1", started=2),
        running("mate", "n2", cpu="500m", priorityClassName="high"),
        *gang("g", 2),
    )
    decision = cluster.cycle()
    assert decision is not None
    assert [type(payload).__name__ for payload in decision.payloads] == [
        "GroupAttempted",
        "PodNominated",
        "PodNominated",
        "PodEvicted",
    ]
    assert decision.attempt.outcome == "waitingOnPreemption"
    assert decision.attempt.victims == ("default/new",)
    assert nominations(cluster) == {"g-0": "n1", "g-1": "n2"}
    assert (
        message(cluster, "PodGroup", "g")
        == f"minCount (2) cannot be satisfied: 1 scheduled, 0 remaining{FOUND} 1 victims"
    )


def test_preempting_gang_members_get_fitted_failed_or_untried_message() -> None:
    cluster = cluster_of(
        node("n1", cpu="2"), finalizing(running("low", "n1", cpu="1")), *gang("g", 3, cpu="600m")
    )
    cluster.cycle()
    assert message(cluster, "PodGroup", "g") == (
        f"minCount (3) cannot be satisfied: 1 scheduled, 1 remaining{FOUND} 1 victims"
    )
    assert message(cluster, "Pod", "g-0") == message(cluster, "PodGroup", "g")
    assert message(cluster, "Pod", "g-1") == "0/1 nodes are available: 1 Insufficient cpu."
    assert message(cluster, "Pod", "g-2") == "minCount (3) cannot be satisfied: 1 scheduled, 1 remaining"
    assert nominations(cluster) == {"g-0": "n1", "g-1": "n1", "g-2": "n1"}


def test_gang_evicts_no_further_pods_while_its_victims_terminate() -> None:
    cluster = cluster_of(node("n1", cpu="1"), finalizing(running("a", "n1", cpu="1")), *gang("g", 1)).settle()
    assert message(cluster, "PodGroup", "g") == (
        "minCount (1) cannot be satisfied: 0 scheduled, 0 remaining, "
        "pod group preemption: ongoing preemption on nominated nodes"
    )
    cluster.apply([node("n3", cpu="500m")])
    cluster.settle()
    assert evicted(cluster) == ["a"]
    assert nominations(cluster) == {"g-0": "n1"}
    assert {attempt.outcome for attempt in attempts(cluster)} == {"waitingOnPreemption"}


@pytest.mark.parametrize(
    ("policy", "answer"),
    [
        pytest.param("Never", "not eligible due to preemptionPolicy=Never.", id="Never"),
        pytest.param(
            "PreemptLowerPriority",
            "minCount (2) cannot be satisfied: 1 scheduled, 0 remaining",
            id="the rerun fails",
        ),
    ],
)
def test_gang_evicts_nothing_if_policy_is_never_or_it_still_cannot_fit(policy: str, answer: str) -> None:
    calm = {**_class("calm", 100), "preemptionPolicy": policy}
    top = _class("top", 200)
    cluster = cluster_of(calm, top, node("n1", cpu="2"))
    cluster.apply([running("low", "n1", cpu="1"), running("rock", "n1", cpu="1", priorityClassName="top")])
    cluster.apply(gang("g", 2, priorityClassName="calm"))
    cluster.settle()
    assert evicted(cluster) == []
    assert nominations(cluster) == {}
    refusal = "minCount (2) cannot be satisfied: 0 scheduled, 1 remaining"
    assert message(cluster, "PodGroup", "g") == f"{refusal}, pod group preemption: {answer}"


def test_members_beyond_the_minimum_preempt_in_a_cycle_of_their_own() -> None:
    cluster = cluster_of(node("n1", cpu="2"), running("low", "n1", cpu="1"), *gang("g", 2, least=1))
    cluster.cycle()
    assert evicted(cluster) == []
    cluster.cycle()
    assert evicted(cluster) == ["low"]
    assert message(cluster, "Pod", "g-1") == "0/1 nodes are available: 1 Insufficient cpu."
    cluster.settle()
    assert cluster.state.pods["default/g-1"].node == "n1"
    condition = cluster.state.groups["default/g"].condition
    assert condition is not None
    assert condition.status == "True"


HIGH: Manifest = {"priorityClassName": "high"}


@pytest.mark.parametrize(
    ("children", "nominated"),
    [
        pytest.param(
            group_with_pods("m", 2, [1, 9], parent="t", pods=HIGH, **HIGH),
            ["m-0", "n-0"],
            id="in a PodGroup that fails",
        ),
        pytest.param(
            [
                child_composite("m", 2, parent="t", **HIGH),
                *group_with_pods("m1", 1, [1], parent="m", pods=HIGH, **HIGH),
                *group_with_pods("m2", 1, [9], parent="m", pods=HIGH, **HIGH),
            ],
            ["m1-0", "n-0"],
            id="in a PodGroup that its composite pulls down",
        ),
    ],
)
def test_preemption_also_evicts_for_fitting_pods_of_failing_child_group(
    children: list[Manifest], nominated: list[str]
) -> None:
    old = [running("a", "n1", cpu="1"), running("b", "n1", cpu="1")]
    sibling = group_with_pods("n", 1, [1], parent="t", pods=HIGH, **HIGH)
    cluster = cluster_of(node("n1", cpu="2"), *old, composite("t", None, **HIGH), *children, *sibling)
    cluster.cycle()
    assert evicted(cluster) == ["a", "b"]
    assert nominations(cluster) == dict.fromkeys(nominated, "n1")
    cluster.settle()
    assert [pod.key for pod in cluster.state.pods.values() if pod.node] == ["default/n-0"]


# Units, their order, budgets


@pytest.mark.parametrize(
    ("others", "victims"),
    [
        pytest.param(
            [running("a", "n1", cpu="1"), running("b", "n1", cpu="1", priorityClassName="low")],
            ["a"],
            id="lower priority goes",
        ),
        pytest.param(
            [group("s", 1), running("a", "n1", cpu="1"), running("s-0", "n1", cpu="1", group="s")],
            ["a"],
            id="a plain Pod goes before a member",
        ),
        pytest.param(
            [running("a", "n1", cpu="1"), running("s-0", "n1", cpu="1", group="unknown")],
            ["a"],
            id="a plain Pod goes before a member of a group that is not there",
        ),
        pytest.param(
            [
                group("s", 1, priorityClassName="low"),
                running("a", "n1", cpu="1", priorityClassName="low"),
                running("s-0", "n1", cpu="1", group="s", priorityClassName="mid"),
            ],
            ["a"],
            id="a member has the priority of its group",
        ),
        pytest.param(
            [running("a", "n1", cpu="1", started=1), running("b", "n1", cpu="1", started=2)],
            ["b"],
            id="who started later goes",
        ),
        pytest.param(
            [
                group("w", 1, disruptionMode={"all": {}}),
                running("w-0", "n1", cpu="1", group="w"),
                running("w-1", "n2", cpu="1", group="w"),
                running("b", "n1", cpu="1", priorityClassName="low"),
            ],
            ["w-0", "w-1"],
            id="all: goes whole, over all nodes",
        ),
        pytest.param(
            [
                running("a", "n1", cpu="1", app="store"),
                running("b", "n1", cpu="1", priorityClassName="low"),
                budget("keep", {"matchLabels": {"app": "store"}}, allowed=0),
            ],
            ["b"],
            id="who is protected stays",
        ),
        pytest.param(
            [
                running("a", "n1", cpu="1", app="store"),
                running("b", "n1", cpu="1", priorityClassName="low"),
                budget("keep", {"matchLabels": {"app": "store"}}),
            ],
            ["b"],
            id="a budget without status is counted",
        ),
        pytest.param(
            [
                running("a", "n1", cpu="1", app="store"),
                running("b", "n1", cpu="1", priorityClassName="low"),
                budget("keep", {}, allowed=0),
            ],
            ["a"],
            id="an empty selector protects nobody",
        ),
    ],
)
@pytest.mark.parametrize("preemptor", ["group", "pod"])
def test_victims_are_chosen_by_pdb_priority_group_and_start_time(
    others: list[Manifest], victims: list[str], preemptor: str
) -> None:
    cluster = cluster_of(node("n1", cpu="2"), node("n2", cpu="1", taints=[TAINT]), *others)
    single = [pod("boss", cpu="1", priorityClassName="high")]
    cluster.apply(gang("g", 1) if preemptor == "group" else single)
    cluster.cycle()
    assert evicted(cluster) == victims


# A single Pod


def preemptor_pod(**spec: Any) -> Manifest:
    return pod("boss", cpu="2", priorityClassName="high", **spec)


@pytest.mark.parametrize(
    ("others", "taken"),
    [
        pytest.param(
            [
                running("a", "n1", cpu="2", app="store"),
                running("b", "n2", cpu="2", priorityClassName="mid"),
                budget("keep", {"matchLabels": {"app": "store"}}, allowed=0),
            ],
            "n2",
            id="fewest broken budgets",
        ),
        pytest.param(
            [
                group("w", 1, disruptionMode={"all": {}}),
                running("w-0", "n1", cpu="1", group="w", app="store"),
                running("w-1", "n1", cpu="1", group="w", app="store"),
                running("b", "n2", cpu="2", app="store", priorityClassName="mid"),
                budget("keep", {"matchLabels": {"app": "store"}}, allowed=0),
            ],
            "n2",
            id="fewest broken budgets, each Pod of a group counted",
        ),
        pytest.param(
            [running("a", "n1", cpu="2", priorityClassName="low"), running("b", "n2", cpu="2")],
            "n2",
            id="lowest of the highest priorities",
        ),
        pytest.param(
            [
                running("a1", "n1", cpu="1", priorityClassName="low"),
                running("a2", "n1", cpu="1", priorityClassName="low"),
                running("b1", "n2", cpu="1", priorityClassName="low"),
                running("b2", "n2", cpu="1"),
            ],
            "n2",
            id="smallest sum of priorities",
        ),
        pytest.param(
            [
                running("a1", "n1", cpu="1", started=9),
                running("a2", "n1", cpu="1", started=1),
                running("b1", "n2", cpu="1", started=3),
                running("b2", "n2", cpu="1", started=2),
            ],
            "n2",
            id="latest of the earliest starts",
        ),
        pytest.param(
            [running("b", "n2", cpu="2", started=1), running("a", "n1", cpu="2", started=1)],
            "n1",
            id="smaller name",
        ),
    ],
)
def test_single_pod_picks_preemption_node_by_pdb_priority_and_start_time(
    others: list[Manifest], taken: str
) -> None:
    cluster = cluster_of(node("n1", cpu="2"), node("n2", cpu="2"), *others, preemptor_pod())
    cluster.cycle()
    victims = len(evicted(cluster))
    assert nominations(cluster) == {"boss": taken}
    assert message(cluster, "Pod", "boss") == (
        "0/2 nodes are available: 2 Insufficient cpu. preemption: found a potential placement for pod on "
        f"node {taken}, preempting {victims} victims"
    )


def test_failed_preemption_message_of_single_pod_counts_nodes_by_reason() -> None:
    cluster = cluster_of(
        node("n1", cpu="2"),
        node("n2", cpu="2", taints=[TAINT]),
        node("n3", cpu="2"),
        running("a", "n1", cpu="2", priorityClassName="high"),
        running("b", "n3", cpu="1", priorityClassName="high"),
        running("c", "n3", cpu="1"),
        preemptor_pod(),
    )
    cluster.settle()
    assert evicted(cluster) == []
    assert message(cluster, "Pod", "boss") == (
        "0/3 nodes are available: 1 node(s) had untolerated taint(s), 2 Insufficient cpu. preemption: "
        "0/3 nodes are available: 1 Insufficient cpu, 1 No preemption victims found for incoming pod, "
        "1 Preemption is not helpful for scheduling."
    )


def test_a_single_pod_waits_for_the_end_of_its_victim() -> None:
    cluster = cluster_of(
        node("n1", cpu="2"), finalizing(running("a", "n1", cpu="2")), preemptor_pod()
    ).settle()
    assert message(cluster, "Pod", "boss").endswith(
        "found a potential placement for pod on node n1, preempting 1 victims"
    )
    cluster.apply([node("n1", cpu="2", labels={"new": "label"})])
    cluster.settle()
    assert message(cluster, "Pod", "boss").endswith(
        "preemption: not eligible due to a terminating pod on the nominated node."
    )
    assert evicted(cluster) == ["a"]
    assert nominations(cluster) == {"boss": "n1"}


# Among rules about other Pods


def near(app: str, key: str = HOST) -> Manifest:
    return {"podAffinity": {REQUIRED: [term_for(app, key)]}}


def apart(app: str, key: str = HOST) -> Manifest:
    return {"podAntiAffinity": {REQUIRED: [term_for(app, key)]}}


def term_for(app: str, key: str) -> Manifest:
    return {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}}


def evenly(app: str, key: str = ZONE) -> list[Manifest]:
    hard = {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "nodeAffinityPolicy": "Ignore"}
    return [{**term_for(app, key), **hard}]


def in_zone(name: str, zone: str) -> Manifest:
    return node(name, cpu="2", labels={ZONE: zone})


def labelled(manifest: Manifest, app: str) -> Manifest:
    manifest["metadata"]["labels"] = {"app": app}
    return manifest


def terminating(manifest: Manifest) -> Manifest:
    """A Pod on a node that is being deleted already."""
    finalizing(manifest)["metadata"].update(
        deletionTimestamp="2025-12-31T23:59:00Z", deletionGracePeriodSeconds=0
    )
    return manifest


@pytest.mark.parametrize(
    ("others", "wants", "victims"),
    [
        pytest.param(
            [running("a", "n1", app="web"), running("b", "n1", app="db"), running("c", "n2", app="web")],
            {"affinity": apart("web")},
            ["a"],
            id="whom it cannot stand on its node",
        ),
        pytest.param(
            [running("a", "n2", app="web"), running("b", "n3", app="web"), running("c", "n1", app="db")],
            {"affinity": apart("web", ZONE)},
            ["a"],
            id="whom it cannot stand in its zone",
        ),
        pytest.param(
            [
                running("a", "n2", affinity=apart("g", ZONE)),
                running("b", "n3", affinity=apart("g", ZONE)),
                running("c", "n1"),
            ],
            {},
            ["a"],
            id="who cannot stand it in its zone",
        ),
        pytest.param(
            [
                running("a", "n1", app="g", started=1),
                running("b", "n2", app="g", started=2),
                running("c", "n3", app="g", started=0),
                running("d", "n1", app="db"),
            ],
            {"topologySpreadConstraints": evenly("g")},
            ["b"],
            id="as many as are too many in its zone",
        ),
        pytest.param(
            [
                running("a", "n1", app="g"),
                terminating(running("b", "n2", app="g")),
                running("c", "n3", cpu="2", app="db"),
            ],
            {"topologySpreadConstraints": evenly("g")},
            ["a"],
            id="who is ending is not spread over",
        ),
        pytest.param(
            [
                group("w", 1, disruptionMode={"all": {}}),
                running("w-0", "n1", app="web", group="w"),
                running("w-1", "n3", app="db", group="w"),
                running("c", "n2", app="db"),
            ],
            {"affinity": apart("web")},
            ["w-0", "w-1"],
            id="all: goes whole for one of its Pods",
        ),
    ],
)
def test_gang_evicts_pods_that_conflict_by_anti_affinity_or_spread(
    others: list[Manifest], wants: Manifest, victims: list[str]
) -> None:
    cluster = cluster_of(in_zone("n1", "a"), in_zone("n2", "a"), in_zone("n3", "b"), *others)
    member = pod("g-0", group="g", priorityClassName="high", nodeSelector={HOST: "n1"}, **wants)
    cluster.apply([group("g", 1, priorityClassName="high"), labelled(member, "g")])
    cluster.cycle()
    assert evicted(cluster) == victims


def test_victim_reprieve_checks_member_affinity_in_placement_order() -> None:
    """The first member matches only itself, so a matching Pod in another zone is evicted too."""
    full, like = running("full", "n1", cpu="2"), running("like", "n3", cpu="2", app="g")
    cluster = cluster_of(in_zone("n1", "a"), in_zone("n3", "b"), full, like)
    rules: Manifest = {"priorityClassName": "high", "affinity": near("g", ZONE)}
    members = [labelled(pod(f"g-{number}", cpu="1", group="g", **rules), "g") for number in range(2)]
    cluster.apply([group("g", 2, priorityClassName="high"), *members])
    cluster.cycle()
    assert sorted(evicted(cluster)) == ["full", "like"]
    assert nominations(cluster) == {"g-0": "n1", "g-1": "n1"}
    cluster.settle()
    assert {cluster.state.pods[f"default/g-{number}"].node for number in range(2)} == {"n1"}


@pytest.mark.parametrize(
    ("others", "taken", "victims"),
    [
        pytest.param(
            [running("a", "n1", app="web", started=1), running("b", "n2", app="web", started=2)],
            "n2",
            ["b"],
            id="a node's own Pods go",
        ),
        pytest.param(
            [
                running("a", "n1", app="web"),
                running("rock", "n1", app="web", priorityClassName="high"),
                running("b", "n2", app="web", priorityClassName="mid"),
            ],
            "n2",
            ["b"],
            id="not where a higher Pod is that it cannot stand",
        ),
        pytest.param(
            [
                group("w", 1, disruptionMode={"all": {}}),
                running("w-0", "n1", app="web", group="w"),
                running("w-1", "n2", app="web", group="w"),
                running("c", "n1", app="db"),
            ],
            "n1",
            ["w-0", "w-1"],
            id="all: a unit goes from all nodes",
        ),
    ],
)
def test_single_pod_preempts_on_node_where_anti_affinity_can_be_met(
    others: list[Manifest], taken: str, victims: list[str]
) -> None:
    cluster = cluster_of(node("n1", cpu="2"), node("n2", cpu="2"), *others)
    cluster.apply([pod("boss", priorityClassName="high", affinity=apart("web"))])
    cluster.cycle()
    assert evicted(cluster) == victims
    assert nominations(cluster) == {"boss": taken}


def test_single_pod_does_not_preempt_across_nodes_for_zone_anti_affinity() -> None:
    one, other = running("a", "n1", app="web"), running("b", "n2", app="web")
    cluster = cluster_of(in_zone("n1", "a"), in_zone("n2", "a"), one, other)
    cluster.apply([pod("boss", priorityClassName="high", affinity=apart("web", ZONE))])
    cluster.settle()
    assert evicted(cluster) == []
    refused = "0/2 nodes are available: 2 node(s) didn't match pod anti-affinity rules."
    assert message(cluster, "Pod", "boss") == f"{refused} preemption: {refused}"


def test_blocking_group_is_evicted_whole_once_a_member_is_on_target_node() -> None:
    fence = running("w-0", "n2", group="w", affinity=apart("boss", ZONE))
    whole = group("w", 1, disruptionMode={"all": {}})
    cluster = cluster_of(in_zone("n1", "a"), in_zone("n2", "a"), whole, fence)
    cluster.apply([labelled(preemptor_pod(nodeSelector={HOST: "n1"}), "boss")])
    cluster.settle()
    assert evicted(cluster) == []
    cluster.apply([running("w-1", "n1", group="w")])
    cluster.settle()
    assert evicted(cluster) == ["w-0", "w-1"]
    assert cluster.state.pods["default/boss"].node == "n1"


# Nominated nodes


@pytest.mark.parametrize(
    ("late", "on"),
    [
        pytest.param("low", None, id="not for lower rank"),
        pytest.param("high", None, id="not for equal rank"),
        pytest.param("top", "n1", id="for higher rank"),
    ],
)
def test_only_higher_priority_pod_may_use_capacity_of_nominated_pod(late: str, on: str | None) -> None:
    top = _class("top", 200)
    cluster = cluster_of(
        top, node("n1", cpu="3"), finalizing(running("a", "n1", cpu="2")), preemptor_pod()
    ).settle()
    assert nominations(cluster) == {"boss": "n1"}
    cluster.apply([pod("late", cpu="1", priorityClassName=late)])
    cluster.settle()
    assert cluster.state.pods["default/late"].node == on


def test_preempting_pod_clears_nominations_of_lower_priority_pods() -> None:
    cluster = cluster_of(
        _class("top", 200), node("n1", cpu="2"), finalizing(running("a", "n1", cpu="2")), preemptor_pod()
    ).settle()
    cluster.apply([pod("late", cpu="2", priorityClassName="top")])
    cluster.cycle()
    assert nominations(cluster) == {"late": "n1"}
    assert evicted(cluster) == ["a"]


def test_a_refused_attempt_clears_nominations() -> None:
    cluster = cluster_of(node("n1", cpu="1"), finalizing(running("a", "n1", cpu="1")), *gang("g", 1)).settle()
    assert nominations(cluster) == {"g-0": "n1"}
    cluster.delete("Node", "n1")
    cluster.settle()
    assert nominations(cluster) == {}
    assert attempts(cluster)[-1].outcome == "unschedulable"


@pytest.mark.parametrize(
    ("late", "on"),
    [
        pytest.param({"affinity": apart("boss")}, None, id="cannot stand who is expected"),
        pytest.param({"affinity": near("boss")}, None, id="needs who is not there yet"),
        pytest.param({}, "n1", id="does not mind"),
    ],
)
def test_nominated_pod_counts_for_anti_affinity_but_not_for_affinity(late: Manifest, on: str | None) -> None:
    cluster = cluster_of(
        node("n1", cpu="3"), finalizing(running("a", "n1", cpu="2")), labelled(preemptor_pod(), "boss")
    ).settle()
    assert nominations(cluster) == {"boss": "n1"}
    cluster.apply([pod("late", **late)])
    cluster.settle()
    assert cluster.state.pods["default/late"].node == on


def test_anti_affinity_of_nominated_pod_blocks_new_pod() -> None:
    keeps = preemptor_pod(affinity=apart("late"))
    cluster = cluster_of(node("n1", cpu="3"), finalizing(running("a", "n1", cpu="2")), keeps).settle()
    cluster.apply([labelled(pod("late"), "late")])
    cluster.settle()
    assert message(cluster, "Pod", "late").startswith(
        "0/1 nodes are available: 1 node(s) didn't satisfy existing pods anti-affinity rules."
    )


# What is shown


def test_disruption_target_is_set_on_victims_and_groups_evicted_whole() -> None:
    cluster = cluster_of(
        node("n1", cpu="2"),
        group("w", 1, disruptionMode={"all": {}}),
        group("s", 1),
        finalizing(running("w-0", "n1", cpu="1", group="w")),
        finalizing(running("s-0", "n1", cpu="1", group="s")),
        *gang("g", 2),
    )
    cluster.cycle()
    state = cluster.state
    condition = {
        "type": "DisruptionTarget",
        "status": "True",
        "reason": "PreemptionByScheduler",
        "message": "default-scheduler: preempting to accommodate a higher priority podgroup",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }

    def conditions(kind: str, key: str) -> list[Manifest]:
        record = state.pods[key] if kind == "Pod" else state.groups[key]
        shown = as_api_object(record, cluster.manifest_at(record.manifest)).get("status", {})
        return [each for each in shown.get("conditions", ()) if each["type"] == "DisruptionTarget"]

    assert conditions("Pod", "default/w-0") == [condition | {"observedGeneration": 1}]
    assert conditions("Pod", "default/s-0") == [condition | {"observedGeneration": 1}]
    assert conditions("PodGroup", "default/w") == [condition]
    assert conditions("PodGroup", "default/s") == []
    assert conditions("PodGroup", "default/g") == []


def test_an_eviction_uses_the_grace_period_of_the_pod() -> None:
    slow = running("a", "n1", cpu="2", terminationGracePeriodSeconds=40)
    cluster = cluster_of(node("n1", cpu="2"), slow, preemptor_pod())
    cluster.cycle()
    deletion = cluster.state.pods["default/a"].deletion
    assert deletion == ev.Deletion(at=cluster.now, grace=40)
    assert cluster.kubelet.next_due(cluster.state) == cluster.now + 40_000_000
    cluster.settle()
    assert cluster.state.pods["default/boss"].node == "n1"


@pytest.mark.parametrize("subject", ["PodGroup/default/g", "Pod/default/g-0"])
def test_why_names_terminating_victim_that_preemptor_waits_for(subject: str) -> None:
    cluster = cluster_of(node("n1", cpu="1"), finalizing(running("a", "n1", cpu="1")), *gang("g", 1)).settle()
    told = cluster.why(subject)
    assert told.verdict is VerdictKind.WAITING_ON_PREEMPTION
    assert "Pod default/a" in told.note
    assert "evicted at 2026-01-01T00:00:00Z" in told.note
    assert told.preemption is not None
    assert told.preemption.victims == ("default/a",)
    assert cluster.state.queue.entities["PodGroup/default/g"].verdict is LastOutcome.WAITING


# What a decision with victims relies on


def _with_victim() -> tuple[MemoryCluster, Decision]:
    cluster = cluster_of(
        node("n1", cpu="2"), running("a", "n1", cpu="2"), running("b", "n1"), preemptor_pod()
    )
    decision = decide(cluster.state, cluster.now)
    assert decision is not None
    assert decision.victims == {"default/a"}
    return cluster, decision


@pytest.mark.parametrize(
    ("change", "still"),
    [
        pytest.param(
            lambda cluster: cluster.delete("Pod", "default/a", grace=0), False, id="the victim is gone"
        ),
        pytest.param(
            lambda cluster: cluster.delete("Pod", "default/a", grace=9), False, id="the victim ends"
        ),
        pytest.param(
            lambda cluster: cluster.delete("Pod", "default/b", grace=0), True, id="another Pod is gone"
        ),
        pytest.param(lambda cluster: cluster.apply([budget("k", {})]), False, id="a budget came"),
        pytest.param(
            lambda cluster: cluster.apply([group("g", 1)]), False, id="a group came: ranks may differ"
        ),
        pytest.param(lambda cluster: cluster.apply([node("n1", cpu="1")]), False, id="its node shrank"),
        pytest.param(lambda cluster: cluster.apply([node("n9")]), True, id="another node came"),
    ],
)
def test_preemption_decision_is_invalidated_only_by_conflicting_changes(change: Any, still: bool) -> None:
    cluster, decision = _with_victim()
    change(cluster)
    later = cluster.events[decision.snapshot :]
    assert all(is_still_valid(decision, event, cluster.state) for event in later) is still
