"""The gates that bar an entity from the active lane. Source: kube-scheduler 1.37, PreEnqueue."""

import pytest

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.queue.queue import Lane, QueueGate
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from support.objects.build import MemoryLog, composite, event_for_manifest, group, node, pod
from support.objects.claim_users import gpu_user

QUORUM = QueueGate(
    Lane.GATED, "GangScheduling", "waiting for minCount pods from a gang to appear in scheduling queue"
)
NO_GROUP = QueueGate(
    Lane.INCOMPLETE, "GangScheduling", 'waiting for pods\'s pod group "g" to appear in scheduling queue'
)


def gates(*names: str) -> QueueGate:
    return QueueGate(Lane.GATED, "SchedulingGates", f"waiting for scheduling gates: [{' '.join(names)}]")


def members(count: int, **spec: object) -> list[dict]:
    return [pod(f"g-{number}", group="g", **spec) for number in range(count)]


ANTI_AFFINITY = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "kubernetes.io/hostname"}]
    }
}
SPREAD = [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}]
TOPOLOGY = {"topology": [{"key": "rack"}]}


@pytest.mark.parametrize(
    ("objects", "gate"),
    [
        pytest.param([group("g", 2), *members(2)], None, id="a gang that is complete"),
        pytest.param([group("g", 3), *members(2)], QUORUM, id="a member short"),
        pytest.param(
            [group("g", 3), *members(1), pod("x", group="g", node="n"), pod("y", group="g", node="n")],
            None,
            id="running members count",
        ),
        pytest.param(
            [group("g", 2), *members(1), pod("x", group="g", gates=["a/b"])],
            gates("a/b"),
            id="a gated sibling holds all",
        ),
        pytest.param([group("g"), *members(1)], None, id="basic, one member"),
        pytest.param(
            [group("g"), *members(1), pod("x", group="g", gates=["a/b", "c/d"])],
            gates("a/b", "c/d"),
            id="basic, a gated sibling",
        ),
        pytest.param(members(2), NO_GROUP, id="no group"),
        pytest.param(
            [*members(1), pod("x", group="g", gates=["a/b"])],
            gates("a/b"),
            id="no group either, but gates first",
        ),
        pytest.param(
            [group("g", 9), pod("x", group="g", gates=["a/b"])], gates("a/b"), id="gates before quorum"
        ),
        pytest.param(
            [group("g", 2), *members(1), pod("x", group="g", schedulerName="other")],
            QUORUM,
            id="another scheduler's member does not count",
        ),
        pytest.param(
            [group("g", 2), *members(1), {**pod("x", group="g", node="n"), "status": {"phase": "Succeeded"}}],
            QUORUM,
            id="an ended member does not count",
        ),
        pytest.param(
            [composite("tree"), group("g", 1, parentCompositePodGroupName="tree"), *members(1)],
            None,
            id="a tree with its quorum",
        ),
        pytest.param(
            [group("g", 1, schedulingConstraints=TOPOLOGY), *members(1)], None, id="topology holds nobody"
        ),
        pytest.param(
            [group("g", 1), *members(1), *[pod("x", group="g", affinity=ANTI_AFFINITY)]],
            None,
            id="rules between Pods are no gate",
        ),
    ],
)
def test_group_is_gated_by_scheduling_gates_missing_pod_group_or_min_count(
    objects: list[dict], gate: QueueGate | None
) -> None:
    state = MemoryLog(node("n"), *objects).state
    (entity,) = state.queue.entities.values()
    assert entity.gate == gate
    assert state.queue.lane_of(entity, 0) is (Lane.ACTIVE if gate is None else gate.lane)
    assert (decide(state, 0) is None) is (gate is not None)


@pytest.mark.parametrize(
    ("made", "gate"),
    [
        pytest.param(pod("p"), None, id="nothing"),
        pytest.param(pod("p", gates=["a/b"]), gates("a/b"), id="a gate"),
        pytest.param(pod("p", gates=["b", "a"]), gates("b", "a"), id="gates in their own order"),
        pytest.param(pod("p", affinity=ANTI_AFFINITY), None, id="anti-affinity holds nobody"),
        pytest.param(pod("p", topologySpreadConstraints=SPREAD), None, id="spread holds nobody"),
        pytest.param(
            pod("p", gates=["a/b"], topologySpreadConstraints=SPREAD), gates("a/b"), id="gates first"
        ),
    ],
)
def test_single_pod_is_gated_by_scheduling_gates_not_affinity_or_spread(
    made: dict, gate: QueueGate | None
) -> None:
    state = MemoryLog(node("n"), made).state
    assert state.queue.entities["Pod/default/p"].gate == gate
    assert (decide(state, 0) is None) is (gate is not None)


def test_terminating_pod_or_group_of_only_terminating_pods_is_gated() -> None:
    story = MemoryLog(node("n"), pod("p"), group("g", 1), pod("g-0", group="g"))
    for name, of in (("p", None), ("g-0", "default/g")):
        story.append(ev.PodUpdated(key=f"default/{name}", group=of, deletion=ev.Deletion(at=0, grace=0)))
    held = {name: entity.gate for name, entity in story.state.queue.entities.items()}
    assert held == {
        "Pod/default/p": QueueGate(Lane.GATED, "ganger", "skip schedule deleting pod: default/p"),
        "PodGroup/default/g": QueueGate(Lane.GATED, "ganger", "skip schedule deleting pod: default/g-0"),
    }


def test_terminating_member_counts_for_quorum_gate_but_attempt_skips_it() -> None:
    story = MemoryLog(node("n"), group("g", 2), *members(2))
    story.append(ev.PodUpdated(key="default/g-0", group="default/g", deletion=ev.Deletion(at=0, grace=0)))
    assert story.state.queue.entities["PodGroup/default/g"].gate is None
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.attempt.skipped == ("default/g-0",)
    assert decision.attempt.outcome == "unschedulable"
    assert decision.attempt.groups[0].text == (
        "pod group is unschedulable, minCount (2) cannot be satisfied: 0 scheduled, 1 remaining"
    )


@pytest.mark.parametrize(
    ("before", "change"),
    [
        pytest.param(
            [group("g", 2), *members(1)], event_for_manifest(pod("g-9", group="g")), id="a member comes"
        ),
        pytest.param(
            [group("g", 2), *members(1)],
            event_for_manifest(pod("g-9", group="g", node="n")),
            id="a member comes bound",
        ),
        pytest.param(
            [group("g", 2), *members(1)], event_for_manifest(group("g", 1), "Updated"), id="minCount lowered"
        ),
        pytest.param(members(1), event_for_manifest(group("g", 1)), id="the group comes"),
        pytest.param(
            [group("g", 1), pod("g-0", group="g", gates=["a/b"])],
            event_for_manifest(pod("g-0", group="g"), "Updated"),
            id="gates go",
        ),
    ],
)
def test_gated_group_is_attempted_once_cause_of_its_gate_is_removed(
    before: list[dict], change: ev.Payload
) -> None:
    story = MemoryLog(node("n"), *before)
    assert decide(story.state, 0) is None
    story.append(change)
    assert decide(story.state, 0) is not None


@pytest.mark.parametrize(
    ("objects", "change", "gate"),
    [
        pytest.param(
            [group("g", 2), *members(2)],
            ev.PodDeleted(key="default/g-0", uid="uid-of-g-0", group="default/g"),
            QUORUM,
            id="a member goes",
        ),
        pytest.param(
            [group("g", 2), *members(2)],
            event_for_manifest(group("g", 3), "Updated"),
            QUORUM,
            id="minCount raised",
        ),
        pytest.param(
            [group("g", 2), *members(2)],
            event_for_manifest(pod("g-9", group="g", gates=["a/b"])),
            gates("a/b"),
            id="a gated member comes",
        ),
        pytest.param(
            [group("g", 2), *members(2)],
            ev.PodGroupDeleted(key="default/g", uid="uid-of-g"),
            NO_GROUP,
            id="the group goes",
        ),
    ],
)
def test_active_group_is_gated_again_by_lost_quorum_gate_or_deletion(
    objects: list[dict], change: ev.Payload, gate: QueueGate
) -> None:
    story = MemoryLog(node("n"), *objects)
    assert decide(story.state, 0) is not None
    story.append(change)
    assert story.state.queue.entities["PodGroup/default/g"].gate == gate
    assert decide(story.state, 0) is None


CLUSTERS = {
    "simulated": (),
    "scheduled": (ev.ClusterObserved(source="test", schedules=("default-scheduler",)),),
}
LWS = "leaderworkerset.sigs.k8s.io"


def gate_in(cluster: str, *objects: dict) -> QueueGate | None:
    (entity,) = MemoryLog().append(*CLUSTERS[cluster]).add(*objects).state.queue.entities.values()
    return entity.gate


def labelled(gang: str, minimum: str = "1") -> dict[str, str]:
    return {GANG_NAME: gang, GANG_MINIMUM: minimum}


def of_another_system(made: dict) -> dict:
    made["metadata"]["annotations"] = {"ganger.dev/system": "labels"}
    return made


@pytest.mark.parametrize(
    ("cluster", "labels", "found"),
    [
        ("simulated", labelled("g", "0"), 'Invalid value: "0"'),
        ("simulated", labelled("g", "two"), 'Invalid value: "two"'),
        ("simulated", {GANG_NAME: "g"}, "Required value"),
        ("simulated", labelled("g", "2"), None),
        ("simulated", labelled("another", "0"), None),
        ("scheduled", labelled("another", "0"), 'Invalid value: "0"'),
        ("scheduled", {}, None),
    ],
)
def test_gate_names_an_invalid_minimum_in_the_labels_that_declare_the_missing_group(
    cluster: str, labels: dict, found: str | None
) -> None:
    text = f"pod p: metadata.labels[{GANG_MINIMUM}]: {found}: must be a whole number of at least 1"
    expected = NO_GROUP if found is None else QueueGate(Lane.INCOMPLETE, "ganger", text)
    assert gate_in(cluster, pod("p", group="g", labels=labels)) == expected


@pytest.mark.parametrize(
    ("cluster", "labels", "blames_size"),
    [
        ("scheduled", {f"{LWS}/name": "serve", f"{LWS}/group-index": "0"}, True),
        ("scheduled", {f"{LWS}/name": "serve", f"{LWS}/group-index": "1"}, False),
        ("scheduled", {f"{LWS}/name": "serve"}, False),
        ("simulated", {f"{LWS}/name": "serve", f"{LWS}/group-index": "0"}, False),
    ],
)
def test_gate_blames_the_size_of_a_leader_worker_set_only_if_ganger_derives_its_group(
    cluster: str, labels: dict, blames_size: bool
) -> None:
    gate = gate_in(cluster, pod("p", group="serve-0", labels=labels))
    assert gate.lane is Lane.INCOMPLETE
    assert (f"metadata.annotations[{LWS}/size]" in gate.text) is blames_size


@pytest.mark.parametrize(
    ("cluster", "is_foreign", "label", "has_real_rules"),
    [
        ("scheduled", False, "another", True),
        ("simulated", True, "g", True),
        ("simulated", True, "another", False),
        ("simulated", False, "g", False),
    ],
)
def test_rules_of_a_real_cluster_also_gate_a_simulated_gang_that_its_labels_declare(
    cluster: str, is_foreign: bool, label: str, has_real_rules: bool
) -> None:
    member = pod("p", group="g", labels=labelled(label))
    refused, short = group("g", 1, refusedBecause="no such level"), group("g", 2)
    if is_foreign:
        refused, short = of_another_system(refused), of_another_system(short)
    refusal = QueueGate(Lane.INCOMPLETE, "ganger", "no such level")
    assert gate_in(cluster, refused, member) == (refusal if has_real_rules else None)
    assert gate_in(cluster, short, member) == QUORUM
    # Without a gate, the attempt reports that the members name different schedulers.
    stranger = pod("q", group="g", labels=labelled(label), schedulerName="other")
    assert gate_in(cluster, short, stranger, member) == (None if has_real_rules else QUORUM)


def test_a_refused_topology_of_one_group_gates_its_whole_tree() -> None:
    groups = group("fine", 1, parent="root"), group("g", 1, parent="root", refusedBecause="no such level")
    pods = pod("q", group="fine"), pod("p", group="g")
    gate = gate_in("scheduled", composite("root", 2), *groups, *pods)
    assert gate == QueueGate(Lane.INCOMPLETE, "ganger", "no such level")


def test_member_with_a_missing_claim_gates_its_gang_only_in_a_simulated_cluster() -> None:
    gang = [group("g", 2), *members(1), gpu_user("x", "missing", group="g")]
    assert gate_in("simulated", *gang).plugin == "DynamicResources"
    assert gate_in("scheduled", *gang) is None
