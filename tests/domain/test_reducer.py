"""The fold: what each event does to the objects, and what it refuses to believe."""

import re
from collections.abc import Callable

import pytest
from msgspec import Raw, structs

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.errors import CorruptLog
from ganger.domain.events import Event
from ganger.domain.kube.alpha_groups import VERSION_ANNOTATION
from ganger.domain.kube.messages import GATED_MESSAGE
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import StatusCondition
from ganger.domain.queue.queue import ChangeKind, Lane, LastOutcome
from ganger.domain.reducer import REDUCERS, fold
from ganger.domain.state.state import State
from support.objects.build import VIRTUAL_START_US, MemoryLog, composite, event_for_manifest, group, node, pod
from support.paths import REPO

GANG = "PodGroup/default/g"


def bound(name: str, to: str = "n", **fields: str) -> ev.PodBound:
    return ev.PodBound(pod=f"default/{name}", uid=f"uid-of-{name}", node=to, **fields)


def status(name: str, body: str, **fields: str) -> ev.PodUpdated:
    return ev.PodUpdated(key=f"default/{name}", status=Raw(body.encode()), **fields)


def attempted(
    entity: str, number: int = 1, outcome: str = "scheduled", **fields: object
) -> ev.GroupAttempted:
    return ev.GroupAttempted(
        at=VIRTUAL_START_US,
        entity=entity,
        number=number,
        outcome=outcome,
        scheduler="s",
        snapshot=1,
        **fields,
    )


def test_every_type_of_event_has_a_reducer() -> None:
    assert REDUCERS.keys() == set(ev.PAYLOADS.values())


def test_unknown_event_type_raises_corrupt_log_with_its_position() -> None:
    class GearChanged(ev.Fact, frozen=True):
        """No fact of this log."""

    with pytest.raises(CorruptLog, match="position 1: unknown event type 'GearChanged'") as caught:
        fold(State(), (Event(1, 0, GearChanged()),))
    assert caught.value.position == 1


# What cannot have happened


def other_uid(manifest: dict) -> dict:
    return {**manifest, "metadata": {**manifest["metadata"], "uid": "another"}}


@pytest.mark.parametrize(
    ("payload", "text"),
    [
        pytest.param(lambda: event_for_manifest(pod("a")), "Pod default/a exists already", id="a Pod twice"),
        pytest.param(lambda: event_for_manifest(node("n")), "Node n exists already", id="a node twice"),
        pytest.param(
            lambda: event_for_manifest(group("g", 1)), "PodGroup default/g exists already", id="a group twice"
        ),
        pytest.param(
            lambda: event_for_manifest(NAMESPACE), "Namespace prod exists already", id="a namespace twice"
        ),
        pytest.param(
            lambda: event_for_manifest(pod("x"), "Updated"), "there is no Pod default/x", id="no such Pod"
        ),
        pytest.param(lambda: status("x", "{}"), "there is no Pod default/x", id="status of no such Pod"),
        pytest.param(
            lambda: event_for_manifest(node("x"), "Updated"), "there is no Node x", id="no such node"
        ),
        pytest.param(
            lambda: event_for_manifest(group("x", 1), "Updated"),
            "there is no PodGroup default/x",
            id="no such group",
        ),
        pytest.param(
            lambda: event_for_manifest({"kind": "Namespace", "metadata": {"name": "x"}}, "Updated"),
            "there is no Namespace x",
            id="no such namespace",
        ),
        pytest.param(
            lambda: event_for_manifest(other_uid(pod("a")), "Updated"),
            "has uid uid-of-a, not another",
            id="another Pod's update",
        ),
        pytest.param(
            lambda: event_for_manifest(other_uid(group("g", 1)), "Updated"),
            "has uid uid-of-g, not another",
            id="another group's update",
        ),
        pytest.param(
            lambda: ev.PodDeleted(key="default/a", uid="another"),
            "has uid uid-of-a, not another",
            id="another Pod's end",
        ),
        pytest.param(
            lambda: ev.PodDeleted(key="default/x", uid=""), "there is no Pod default/x", id="Pod gone twice"
        ),
        pytest.param(lambda: ev.NodeDeleted(key="x", uid=""), "there is no Node x", id="node gone twice"),
        pytest.param(
            lambda: ev.PodGroupDeleted(key="default/g", uid="another"),
            "there is no PodGroup default/g with uid another",
            id="another group's end",
        ),
        pytest.param(
            lambda: ev.NamespaceDeleted(key="x", uid=""), "there is no Namespace x", id="namespace gone"
        ),
        pytest.param(lambda: bound("x"), "there is no Pod default/x", id="binding of no Pod"),
        pytest.param(lambda: bound("a", "x"), "there is no such node", id="binding to no node"),
        pytest.param(lambda: bound("runs"), "it is on n", id="binding twice"),
        pytest.param(
            lambda: structs.replace(bound("a"), uid="another"),
            "has uid uid-of-a, not another",
            id="binding of another",
        ),
        pytest.param(
            lambda: ev.BindingFailed(pod="default/a", uid="uid-of-a", node="n", message=""),
            "binding of Pod default/a to n failed: it is on None",
            id="a binding failed that was not",
        ),
        pytest.param(lambda: attempted("Pod/default/x"), "not in the queue", id="attempt at nothing"),
        pytest.param(
            lambda: attempted("Pod/default/a", number=3),
            "was attempted 0 times before, not 2",
            id="attempts skipped",
        ),
        pytest.param(
            lambda: attempted("Pod/default/a", outcome="fine"), "unknown outcome 'fine'", id="outcome"
        ),
        pytest.param(
            lambda: attempted("Pod/default/a", same_as=2), "same as the attempt at 2", id="same as nothing"
        ),
        pytest.param(lambda: ev.PodAdded(key="default/x", object=Raw(b"[]")), "not a Pod", id="no Pod in it"),
        pytest.param(lambda: status("runs", '{"phase":5}'), "not a Pod status", id="no status in it"),
        pytest.param(
            lambda: ev.NodeAdded(key="x", object=Raw(b'{"metadata":{}}')), "not an object", id="no object"
        ),
    ],
)
def test_event_inconsistent_with_state_raises_corrupt_log_with_position(
    payload: Callable[[], ev.Payload], text: str
) -> None:
    story = MemoryLog(node("n"), pod("a"), pod("runs", node="n"), group("g", 1), NAMESPACE)
    position = story.state.position + 1
    with pytest.raises(CorruptLog) as caught:
        fold(story.state, [Event(position, VIRTUAL_START_US, payload())])
    assert str(caught.value).startswith(f"position {position}: ")
    assert text in str(caught.value)
    assert caught.value.position == position


NAMESPACE = {"kind": "Namespace", "metadata": {"name": "prod"}}


@pytest.mark.parametrize("position", [1, 2, 4], ids=["again", "the same", "a gap"])
def test_non_consecutive_event_position_raises_corrupt_log(position: int) -> None:
    story = MemoryLog(node("a"), node("b"))
    with pytest.raises(CorruptLog, match=f"position {position}: follows position 2"):
        fold(story.state, [Event(position, VIRTUAL_START_US, event_for_manifest(node("c")))])


# Conditions


def condition(story: MemoryLog, name: str) -> StatusCondition | None:
    return story.state.pods[f"default/{name}"].condition


def group_condition(story: MemoryLog) -> StatusCondition | None:
    return story.state.groups["default/g"].condition


def test_a_new_pod_has_a_condition_only_if_it_is_gated_or_bound() -> None:
    story = MemoryLog(pod("a"), pod("gated", gates=["x/y"]), pod("runs", node="n"))
    assert condition(story, "a") is None
    assert condition(story, "gated") == StatusCondition(
        "False", "SchedulingGated", GATED_MESSAGE, VIRTUAL_START_US
    )
    assert condition(story, "runs") == StatusCondition("True", "", "", VIRTUAL_START_US)


def test_failed_gang_attempt_sets_fitted_failed_or_untried_pod_conditions() -> None:
    """Two fit, one does not, and one is not tried any more; preemption's answer is for the group."""
    tail = ", pod group preemption: No preemption victims found for incoming preemptor"
    story = MemoryLog(
        node("n", cpu="2"),
        group("g", 4),
        *[pod(f"g-{number}", cpu=cpu, group="g") for number, cpu in enumerate(["1", "1", "2", "1"])],
    ).decide()
    stopped = "minCount (4) cannot be satisfied: 2 scheduled, 1 remaining"
    assert [condition(story, f"g-{number}") for number in range(4)] == [
        StatusCondition(
            "False", "Unschedulable", f"pod group is unschedulable, {stopped}{tail}", VIRTUAL_START_US
        ),
        StatusCondition(
            "False", "Unschedulable", f"pod group is unschedulable, {stopped}{tail}", VIRTUAL_START_US
        ),
        StatusCondition(
            "False", "Unschedulable", "0/1 nodes are available: 1 Insufficient cpu.", VIRTUAL_START_US
        ),
        StatusCondition("False", "Unschedulable", stopped, VIRTUAL_START_US),
    ]
    assert group_condition(story) == StatusCondition(
        "False", "Unschedulable", stopped + tail, VIRTUAL_START_US
    )


def test_condition_transition_time_is_unchanged_while_status_stays_false() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("a", cpu="2")).decide()
    story.wait(5).add(node("m", cpu="2"), pod("full", cpu="1", node="m")).decide()
    told = condition(story, "a")
    assert told is not None
    assert told.message.startswith("0/2 nodes are available: 2 Insufficient cpu.")
    assert told.since == VIRTUAL_START_US


def test_once_true_the_condition_of_a_group_stays_true() -> None:
    story = MemoryLog(node("n", cpu="1"), group("g", 1), pod("g-0", cpu="1", group="g")).decide()
    scheduled = StatusCondition("True", "Scheduled", "", VIRTUAL_START_US)
    assert group_condition(story) == scheduled
    story.wait(1).add(pod("g-1", cpu="1", group="g")).decide()
    assert condition(story, "g-1") is not None
    story.append(ev.PodDeleted(key="default/g-0", uid="uid-of-g-0", group="default/g", node="n"))
    assert group_condition(story) == scheduled


def test_scheduler_error_condition_is_set_on_group_and_every_member() -> None:
    story = MemoryLog(
        node("n"), group("g", 1), pod("g-0", group="g"), pod("g-1", group="g", priority=5)
    ).decide()
    same = "all pods in a single pod group should have the same priority as the pod group's priority"
    text = f"{same}, got 5 and 0"
    error = StatusCondition("False", "SchedulerError", text, VIRTUAL_START_US)
    assert (condition(story, "g-0"), condition(story, "g-1"), group_condition(story)) == (error, error, error)


def test_repeated_attempt_with_same_result_does_not_bump_pod_revision() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("a", cpu="2")).decide()
    revision = story.state.pods["default/a"].revision
    story.wait(5).append(ev.SchedulerConfigured()).decide()
    attempts = [event.payload for event in story.events if isinstance(event.payload, ev.GroupAttempted)]
    assert [attempt.same_as for attempt in attempts] == [None, 3]
    assert attempts[1].shapes == ()
    assert story.state.pods["default/a"].revision == revision


def test_member_added_during_fully_successful_attempt_is_queued_afresh() -> None:
    story = MemoryLog(
        node("n", cpu="8"), group("g", 2), *[pod(f"g-{n}", cpu="1", group="g") for n in range(2)]
    )
    story.wait(5)
    decision = decide(story.state, story.now)
    assert decision is not None
    story.wait(3).add(pod("g-late", cpu="1", group="g"))
    came = story.now
    story.wait(1).append(*decision.payloads)
    entity = story.state.queue.entities[GANG]
    assert (entity.attempts, entity.timestamp, entity.verdict) == (0, came, LastOutcome.UNTRIED)
    story.decide()
    assert story.state.pods["default/g-late"].node == "n"


def test_member_added_during_partial_success_joins_existing_queue_entry() -> None:
    story = MemoryLog(
        node("n", cpu="1"), group("g", 1), *[pod(f"g-{n}", cpu="1", group="g") for n in range(2)]
    )
    decision = decide(story.state, story.now)
    assert decision is not None
    story.wait(3).add(pod("g-late", cpu="1", group="g")).append(*decision.payloads)
    entity = story.state.queue.entities[GANG]
    assert (entity.attempts, entity.timestamp) == (1, VIRTUAL_START_US)


# Bindings that fail


def test_failed_binding_requeues_only_that_member_with_error_backoff() -> None:
    story = MemoryLog(
        node("n", cpu="8"), group("g", 2), *[pod(f"g-{n}", cpu="1", group="g") for n in range(2)]
    ).decide()
    story.wait(3)
    story.append(
        ev.BindingFailed(pod="default/g-0", uid="uid-of-g-0", node="n", message="no route", group="default/g")
    )
    member, entity = story.state.pods["default/g-0"], story.state.queue.entities[GANG]
    assert (member.node, member.queued_us) == (None, story.now)
    assert member.condition == StatusCondition("False", "SchedulerError", "no route", story.now)
    assert story.state.pods["default/g-1"].node == "n"
    assert (entity.verdict, entity.errors, entity.due_us) == (LastOutcome.ERROR, 1, story.now + 2 * SECOND)
    assert story.state.queue.lane_of(entity, story.now) is Lane.BACKOFF
    story.wait(2).decide()
    assert story.state.pods["default/g-0"].node == "n"
    assert not story.state.queue.entities


def test_failed_binding_frees_node_capacity_for_another_pod() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("a", cpu="1"), pod("b", cpu="1")).decide()
    placed = next(name for name in "ab" if story.state.pods[f"default/{name}"].node)
    story.append(
        ev.BindingFailed(pod=f"default/{placed}", uid=f"uid-of-{placed}", node="n", message="no")
    ).wait(1)
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.attempt.entity != f"Pod/default/{placed}"
    assert decision.attempt.outcome == "scheduled"


# Pods and nodes


def test_bound_pod_still_uses_capacity_after_its_node_is_recreated() -> None:
    story = MemoryLog(node("n", cpu="2"), pod("runs", cpu="2", node="n"))
    story.append(ev.NodeDeleted(key="n", uid="uid-of-n")).add(node("n", cpu="2"), pod("a", cpu="1")).decide()
    assert story.state.pods["default/a"].node is None
    assert story.state.nodes.used("n")["cpu"] == 2000


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_terminal_pod_frees_its_capacity_and_is_no_longer_group_member(phase: str) -> None:
    story = MemoryLog(
        node("n", cpu="1"), group("g", 1), pod("g-0", cpu="1", group="g", node="n"), pod("a", cpu="1")
    )
    story.decide().append(status("g-0", f'{{"phase":"{phase}"}}', node="n", group="default/g")).decide()
    assert story.state.pods["default/g-0"].phase == phase
    assert story.state.pods["default/a"].node == "n"
    assert "default/g" not in story.state.members


def test_running_status_update_sets_start_time_and_requeues_nothing() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("runs", cpu="1", node="n"), pod("a", cpu="1")).decide()
    last_changes = list(story.state.queue.last_changes)
    story.append(status("runs", '{"phase":"Running","startTime":"2026-01-01T00:00:07Z"}', node="n"))
    assert story.state.queue.last_changes == last_changes
    assert story.state.pods["default/runs"].started_us == VIRTUAL_START_US + 7 * SECOND


def test_update_that_removes_scheduling_gates_lets_gang_be_scheduled() -> None:
    story = MemoryLog(
        node("n"), group("g", 2), pod("g-0", group="g"), pod("g-1", group="g", gates=["x/y"])
    ).decide()
    assert story.state.pods["default/g-0"].node is None
    story.append(event_for_manifest(pod("g-1", group="g"), "Updated"))
    assert story.state.members_of("default/g").gated == {}
    story.decide()
    assert {each.node for each in story.state.pods.values()} == {"n"}


def test_lowering_min_count_starts_gang_and_raising_it_gates_gang() -> None:
    story = MemoryLog(
        node("n", cpu="2"), group("g", 3), *[pod(f"g-{n}", cpu="1", group="g") for n in range(3)]
    ).decide()
    story.append(event_for_manifest(group("g", 2), "Updated")).wait(2).decide()
    assert sum(each.node is not None for each in story.state.pods.values()) == 2
    story.append(event_for_manifest(group("g", 9), "Updated"))
    assert story.state.queue.entities[GANG].gate is not None


def test_pod_nominated_event_sets_and_clears_nominated_node() -> None:
    story = MemoryLog(node("n"), pod("a", gates=["x/y"]))
    story.append(ev.PodNominated(pod="default/a", uid="uid-of-a", node="n"))
    assert story.state.pods["default/a"].nominated == "n"
    story.append(ev.PodNominated(pod="default/a", uid="uid-of-a"))
    assert story.state.pods["default/a"].nominated is None


def test_pod_evicted_event_marks_pod_terminating_with_grace_period() -> None:
    story = MemoryLog(node("n"), pod("a", node="n"))
    story.append(
        ev.PodEvicted(
            at=VIRTUAL_START_US,
            grace=7,
            message="",
            node="n",
            pod="default/a",
            preemptor="Pod/default/b",
            uid="uid-of-a",
        )
    )
    assert story.state.pods["default/a"].deletion == ev.Deletion(at=VIRTUAL_START_US, grace=7)


# Configuration


def test_pods_are_queued_only_while_their_scheduler_name_is_configured() -> None:
    story = MemoryLog(
        node("n"), group("g", 1), pod("a", schedulerName="mine"), pod("g-0", group="g", schedulerName="mine")
    )
    assert story.state.queue.entities == {}
    story.append(ev.SchedulerConfigured(scheduler_names=("mine", "default-scheduler")))
    assert story.state.queue.entities.keys() == {"Pod/default/a", GANG}
    story.append(ev.SchedulerConfigured())
    assert story.state.queue.entities == {}
    story.append(ev.SchedulerConfigured(scheduler_names=("mine", "default-scheduler"))).decide()
    assert {each.node for each in story.state.pods.values()} == {"n"}


# Other objects


def test_state_stores_namespaces_and_tracks_priority_class_changes() -> None:
    priority_class = {
        "kind": "PriorityClass",
        "metadata": {"name": "high"},
        "value": 7,
        "globalDefault": True,
    }
    story = MemoryLog(NAMESPACE, priority_class)
    assert story.state.other_objects["Namespace"]["prod"].uid == "uid-of-prod"
    assert story.state.priority_classes["high"].value == 7
    story.append(event_for_manifest({**priority_class, "value": 8}, "Updated"))
    assert story.state.priority_classes["high"].value == 8
    assert story.state.other_objects["PriorityClass"]["high"].revision == 3
    story.append(ev.PriorityClassUpdated(key="high", deletion=ev.Deletion(at=1, grace=0)))
    assert story.state.other_objects["PriorityClass"]["high"].deletion == ev.Deletion(at=1, grace=0)
    story.append(ev.PriorityClassDeleted(key="high", uid="uid-of-high"))
    assert "high" not in story.state.priority_classes


def test_only_pod_change_takes_a_pod_out_of_the_counts_and_puts_it_back() -> None:
    domain = REPO / "domain"
    handlers = [domain / "reducer.py", *domain.glob("handlers/*.py"), *domain.glob("state/gpu/*.py")]
    callers = [each.name for each in handlers if re.search(r"\.(add|remove)_pod\(", each.read_text())]
    assert callers == ["pod_changes.py"]


# What follows for the queue and for other objects

SCHEDULED_BY_GANGER = ev.ClusterObserved(source="test", schedules=("default-scheduler",))


def nominated(name: str, to: str = "n", **fields: str) -> ev.PodNominated:
    return ev.PodNominated(pod=f"default/{name}", uid=f"uid-of-{name}", node=to, **fields)


def evicted(name: str, **fields: str) -> ev.PodEvicted:
    key, uid = f"default/{name}", f"uid-of-{name}"
    return ev.PodEvicted(
        at=VIRTUAL_START_US, grace=30, message="", node="n", pod=key, preemptor="", uid=uid, **fields
    )


def updated(manifest: dict) -> ev.Payload:
    return event_for_manifest(manifest, "Updated")


def with_metadata(manifest: dict, **fields: object) -> dict:
    return {**manifest, "metadata": {**manifest["metadata"], **fields}}


def refuse(story: MemoryLog, name: str) -> None:
    """Log a failed attempt of an entity, which then waits for a change."""
    number = story.state.queue.entities[name].attempts + 1
    story.append(structs.replace(attempted(name, number, "unschedulable"), snapshot=story.state.position))
    assert not is_woken(story, name)


def is_woken(story: MemoryLog, name: str) -> bool:
    return story.state.queue.is_woken(story.state.queue.entities[name])


def test_deletion_of_a_group_that_does_not_exist_raises_corrupt_log() -> None:
    with pytest.raises(CorruptLog, match="there is no PodGroup default/g"):
        MemoryLog().append(ev.PodGroupDeleted(key="default/g", uid="uid-of-g"))


def test_each_change_of_a_pod_or_group_becomes_its_revision() -> None:
    story = MemoryLog(
        node("n"), group("g", 1, disruptionMode={"all": {}}), pod("g-0", group="g", node="n"), pod("a")
    )
    state = story.state
    story.append(nominated("a"))
    assert state.pods["default/a"].revision == state.position
    story.append(updated(pod("a")))
    assert state.pods["default/a"].revision == state.position
    story.append(evicted("g-0", group="default/g"))
    assert state.pods["default/g-0"].revision == state.groups["default/g"].revision == state.position
    story.append(ev.PodGroupUpdated(key="default/g", deletion=ev.Deletion(at=0, grace=0)))
    assert state.groups["default/g"].revision == state.position
    story.append(updated(node("n")))
    assert state.node_records["n"].revision == state.position


def test_new_manifest_of_a_group_keeps_its_conditions_and_its_deletion() -> None:
    gang = group("g", 1, disruptionMode={"all": {}})
    story = MemoryLog(node("n"), gang, pod("g-0", group="g")).decide()
    deletion = ev.Deletion(at=VIRTUAL_START_US, grace=0)
    story.append(evicted("g-0", group="default/g"), ev.PodGroupUpdated(key="default/g", deletion=deletion))
    story.append(updated(gang))
    found = story.state.groups["default/g"]
    assert (found.condition.reason, found.disruption.status, found.deletion) == (
        "Scheduled",
        "True",
        deletion,
    )
    assert found.manifest == story.state.position


@pytest.mark.parametrize("change", ["Added", "Updated"])
def test_group_is_being_deleted_from_the_manifest_that_says_so_until_it_is_gone(change: str) -> None:
    story = MemoryLog(group("stays", 1), *([group("g", 1)] if change == "Updated" else []))
    story.append(
        event_for_manifest(with_metadata(group("g", 1), deletionTimestamp="2026-01-01T00:00:00Z"), change)
    )
    assert story.state.groups["default/g"].deletion == ev.Deletion(at=VIRTUAL_START_US, grace=0)
    assert list(story.state.deleting_groups) == ["default/g"]
    story.append(ev.PodGroupDeleted(key="default/g", uid="uid-of-g"))
    assert list(story.state.deleting_groups) == []


def test_only_an_observed_group_of_a_tree_knows_its_workload() -> None:
    leaf = group("g", 1, parent="tree")
    for story, workload in (
        (MemoryLog(), None),
        (MemoryLog().append(ev.ClusterObserved(source="test")), "job"),
    ):
        assert story.add(leaf).state.groups["default/g"].workload == workload
        assert story.append(updated(leaf)).state.groups["default/g"].workload == workload


def test_alpha_group_without_a_priority_takes_that_of_its_first_member() -> None:
    alpha = with_metadata(group("g", 1), annotations={VERSION_ANNOTATION: "v1alpha2"})
    story = MemoryLog(alpha, pod("g-0", group="g", priority=7))
    assert story.state.groups["default/g"].priority == story.state.queue.entities[GANG].priority == 7


@pytest.mark.parametrize(
    ("before", "change", "wakes"),
    [
        pytest.param([], event_for_manifest(group("g", 1)), True, id="it comes"),
        pytest.param([group("g", 1, priority=5)], updated(group("g", 1)), True, id="its priority falls"),
        pytest.param([group("g", 1)], updated(group("g", 2)), False, id="its minCount changes"),
        pytest.param(
            [group("g", 1)], ev.PodGroupDeleted(key="default/g", uid="uid-of-g"), True, id="it goes"
        ),
    ],
)
def test_refused_pod_is_retried_if_a_group_changes_the_priority_of_running_members(
    before: list[dict], change: ev.Payload, wakes: bool
) -> None:
    story = MemoryLog(
        node("n", cpu="1"), *before, pod("g-0", cpu="1", group="g", node="n"), pod("a", cpu="1")
    )
    refuse(story, "Pod/default/a")
    assert is_woken(story.append(change), "Pod/default/a") is wakes


@pytest.mark.parametrize(
    "taking",
    [
        pytest.param(event_for_manifest(pod("new", cpu="1", node="n")), id="a Pod comes bound"),
        pytest.param(updated(pod("other", cpu="1", node="n")), id="a manifest names the node"),
        pytest.param(nominated("other"), id="another Pod is nominated"),
    ],
)
def test_nominated_pod_is_retried_when_another_takes_room_on_its_node(taking: ev.Payload) -> None:
    story = MemoryLog(node("n", cpu="2"), pod("a", cpu="2"), pod("other", cpu="1")).append(nominated("a"))
    refuse(story, "Pod/default/a")
    assert is_woken(story.append(taking), "Pod/default/a")


@pytest.mark.parametrize(
    "arrival",
    [event_for_manifest(pod("v-2", group="v", node="far")), updated(pod("v-1", group="v", node="far"))],
    ids=["a new Pod", "a pending Pod"],
)
def test_preempting_gang_is_retried_when_its_victim_gets_a_member_on_another_node(
    arrival: ev.Payload,
) -> None:
    victim = [
        group("v", 1, disruptionMode={"all": {}}),
        pod("v-0", cpu="2", group="v", node="n"),
        pod("v-1", group="v"),
    ]
    story = MemoryLog(
        node("n", cpu="2"), node("far", cpu="1"), *victim, group("g", 1), pod("g-0", cpu="2", group="g")
    )
    story.append(nominated("g-0", group="default/g"))
    refuse(story, GANG)
    assert is_woken(story.append(arrival), GANG)


@pytest.mark.parametrize(
    "deletion",
    [evicted("runs"), ev.PodUpdated(key="default/runs", node="n", deletion=ev.Deletion(at=0, grace=30))],
    ids=["evicted", "deleted"],
)
def test_pod_with_a_spread_constraint_is_retried_once_when_a_counted_pod_begins_to_end(
    deletion: ev.Payload,
) -> None:
    labels = {"app": "web"}
    spread = {
        "maxSkew": 1,
        "topologyKey": "zone",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": labels},
    }
    story = MemoryLog(
        node("n"), pod("runs", node="n", labels=labels), pod("a", topologySpreadConstraints=[spread])
    )
    refuse(story, "Pod/default/a")
    assert is_woken(story.append(deletion), "Pod/default/a")
    refuse(story, "Pod/default/a")
    story.append(ev.PodUpdated(key="default/runs", node="n", deletion=ev.Deletion(at=0, grace=1)))
    assert not is_woken(story, "Pod/default/a")


def test_gang_is_gated_again_when_a_running_member_ends() -> None:
    story = MemoryLog(node("n"), group("g", 2), pod("g-0", group="g", node="n"), pod("g-1", group="g"))
    assert story.state.queue.entities[GANG].gate is None
    story.append(status("g-0", '{"phase":"Failed"}', node="n", group="default/g"))
    assert story.state.queue.entities[GANG].gate is not None


@pytest.mark.parametrize("was_refused", [False, True])
def test_manifest_that_names_a_node_marks_the_pod_scheduled_and_ends_its_nomination(
    was_refused: bool,
) -> None:
    story = MemoryLog(node("n", cpu="1"), pod("a", cpu="2"))
    if was_refused:
        story.decide()
    story.append(nominated("a")).wait(5).append(updated(pod("a", cpu="2", node="n")))
    scheduled = StatusCondition("True", "", "", story.now)
    assert (condition(story, "a"), story.state.pods["default/a"].nominated) == (scheduled, None)
    story.wait(5).append(updated(pod("a", cpu="2", node="n")))
    assert condition(story, "a") == scheduled


def test_assumed_pod_is_not_marked_scheduled_by_a_manifest_without_a_node() -> None:
    story = MemoryLog().append(SCHEDULED_BY_GANGER).add(node("n"), pod("a")).decide()
    story.append(updated(pod("a", labels={"new": "label"})))
    assert (story.state.pods["default/a"].node, condition(story, "a")) == ("n", None)


def test_node_is_absent_while_it_is_missing_and_has_a_pod_that_has_not_ended() -> None:
    story = MemoryLog(pod("a"), pod("b", node="m"))
    assert list(story.state.absent) == ["m"]
    story.append(updated(pod("a", node="n")))
    assert list(story.state.absent) == ["m", "n"]
    story.add(node("n")).append(status("b", '{"phase":"Failed"}', node="m"))
    assert list(story.state.absent) == []
    story.append(ev.NodeDeleted(key="n", uid="uid-of-n"))
    assert list(story.state.absent) == ["n"]


@pytest.mark.parametrize(
    "move",
    [ev.PodUpdated(key="default/a", group="default/g"), updated(pod("a", group="g"))],
    ids=["alone", "with its manifest"],
)
@pytest.mark.parametrize("old_group", [None, "old"])
def test_observed_pod_that_moves_to_a_group_is_queued_only_with_that_group(
    old_group: str | None, move: ev.Payload
) -> None:
    story = (
        MemoryLog().append(SCHEDULED_BY_GANGER).add(group("g", 1), group("old", 1), pod("a", group=old_group))
    )
    assert list(story.append(move).state.queue.entities) == [GANG]


def test_running_pod_that_moves_to_a_group_completes_its_quorum_and_may_be_a_new_victim() -> None:
    story = MemoryLog().append(SCHEDULED_BY_GANGER, ev.SchedulerConfigured(gpu=GpuPolicy()))
    story.add(node("n"), group("g", 2), pod("g-0", group="g"), pod("runs", node="n"))
    assert story.state.queue.entities[GANG].gate is not None
    story.append(
        ev.PodUpdated(key="default/runs", group="default/g", node="n", status=Raw(b'{"phase":"Running"}'))
    )
    assert story.state.queue.entities[GANG].gate is None
    assert story.state.queue.last_change_position(ChangeKind.FREED) == story.state.position


def test_state_has_the_time_of_its_last_event() -> None:
    assert MemoryLog(node("n")).wait(5).add(node("m")).state.at == VIRTUAL_START_US + 5 * SECOND


def test_one_event_can_change_the_status_of_a_running_pod_and_begin_its_deletion() -> None:
    story, deletion = MemoryLog(node("n"), pod("a", node="n")), ev.Deletion(at=0, grace=30)
    story.append(status("a", '{"phase":"Running"}', node="n", deletion=deletion))
    assert (story.state.pods["default/a"].phase, story.state.pods["default/a"].deletion) == (
        "Running",
        deletion,
    )


@pytest.mark.parametrize(
    "leaving",
    [updated(pod("a", node="n")), ev.PodDeleted(key="default/a", uid="uid-of-a", node="gone")],
    ids=["moves", "is deleted"],
)
def test_missing_node_is_forgotten_when_its_last_pod_leaves(leaving: ev.Payload) -> None:
    assert MemoryLog(node("n"), pod("a", node="gone")).append(leaving).state.absent == {}


def test_deletion_of_a_composite_does_not_delete_the_pod_group_of_the_same_name() -> None:
    story = MemoryLog(composite("g"), group("g", 1))
    story.append(ev.CompositePodGroupUpdated(key="default/g", deletion=ev.Deletion(at=0, grace=0)))
    assert list(story.state.deleting_groups) == []


def test_eviction_marks_the_groups_up_to_the_highest_that_is_disrupted_as_a_whole() -> None:
    middle = composite("middle", parent="top", disruptionMode={"all": {}})
    story = MemoryLog(
        node("n"), composite("top"), middle, group("g", 1, parent="middle"), pod("g-0", group="g", node="n")
    )
    story.append(evicted("g-0", group="default/g"))
    groups = (*story.state.composites.values(), *story.state.groups.values())
    assert [found.name for found in groups if found.disruption] == ["middle", "g"]
