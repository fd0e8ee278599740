"""Events between a decision's snapshot and its commit invalidate it only if they conflict."""

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import Raw

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.events import Event
from ganger.domain.objects import POD_GROUP
from ganger.domain.reducer import fold
from ganger.domain.scheduling.commit_check import is_still_valid
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.snapshots.codec import copy_state, encode_state
from ganger.domain.state.state import State
from support.objects.build import MemoryLog, event_for_manifest, group, node, pod
from support.objects.memory_clusters import MemoryCluster, entities_with_missed_retry
from support.objects.strategies import Action, actions, default_clusters, perform

CHOSEN, OTHER = "n1", "n2"


def log_with_gang() -> MemoryLog:
    """A gang that goes to n1 with a member that runs on n2, and a Pod that waits behind it."""
    return MemoryLog(
        node(CHOSEN, cpu="8"),
        node(OTHER, cpu="1"),
        pod("runs", cpu="100m", node=CHOSEN),
        pod("far", cpu="100m", node=OTHER),
        group("g", 3),
        pod("g-0", cpu="1", group="g"),
        pod("g-1", cpu="1", group="g"),
        pod("g-runs", cpu="500m", group="g", node=OTHER),
        group("other", 1),
        pod("other-0", cpu="1", group="other"),
        pod("alone", cpu="1"),
    )


def pod_deleted(name: str, **fields: str) -> ev.Payload:
    return ev.PodDeleted(key=f"default/{name}", uid=f"uid-of-{name}", **fields)


def phase_changed(name: str, phase: str, **fields: str) -> ev.Payload:
    return ev.PodUpdated(key=f"default/{name}", status=Raw(f'{{"phase":"{phase}"}}'.encode()), **fields)


def terminating(name: str, **fields: str) -> ev.Payload:
    return ev.PodUpdated(key=f"default/{name}", deletion=ev.Deletion(at=0, grace=30), **fields)


def attempted(entity: str) -> ev.Payload:
    return ev.GroupAttempted(at=0, entity=entity, number=1, outcome="error", scheduler="", snapshot=0)


MINE = {"group": "default/g"}
EVENTS = {
    "a Pod waits": (lambda: event_for_manifest(pod("new", cpu="1")), True),
    "a new member waits": (lambda: event_for_manifest(pod("g-9", group="g")), True),
    "a Pod comes bound to a chosen node": (lambda: event_for_manifest(pod("new", node=CHOSEN)), False),
    "a Pod comes bound elsewhere": (lambda: event_for_manifest(pod("new", node=OTHER)), True),
    "a member comes bound elsewhere": (lambda: event_for_manifest(pod("g-9", group="g", node=OTHER)), False),
    "a member of the decision changes": (
        lambda: event_for_manifest(pod("g-0", cpu="1", group="g"), "Updated"),
        False,
    ),
    "a member of the decision is to go": (lambda: terminating("g-0", **MINE), False),
    "a member of the decision goes": (lambda: pod_deleted("g-0", **MINE), False),
    "a running member changes": (
        lambda: event_for_manifest(pod("g-runs", cpu="500m", group="g", node=OTHER), "Updated"),
        False,
    ),
    "a running member ends": (lambda: phase_changed("g-runs", "Failed", node=OTHER, **MINE), False),
    "a running member goes": (lambda: pod_deleted("g-runs", node=OTHER, **MINE), False),
    "a running member is refused by its node": (
        lambda: ev.BindingFailed(
            pod="default/g-runs", uid="uid-of-g-runs", node=OTHER, message="", group="default/g"
        ),
        False,
    ),
    "another Pod changes on a chosen node": (
        lambda: event_for_manifest(pod("runs", cpu="100m", node=CHOSEN), "Updated"),
        False,
    ),
    "another Pod runs on a chosen node": (lambda: phase_changed("runs", "Running", node=CHOSEN), True),
    "another Pod is to go from a chosen node": (lambda: terminating("runs", node=CHOSEN), True),
    "another Pod goes from a chosen node": (lambda: pod_deleted("runs", node=CHOSEN), True),
    "another Pod changes elsewhere": (
        lambda: event_for_manifest(pod("far", cpu="100m", node=OTHER), "Updated"),
        True,
    ),
    "another Pod is bound to a chosen node": (
        lambda: ev.PodBound(pod="default/alone", uid="uid-of-alone", node=CHOSEN),
        False,
    ),
    "another Pod is bound elsewhere": (
        lambda: ev.PodBound(pod="default/alone", uid="uid-of-alone", node=OTHER),
        True,
    ),
    "another scheduler binds a Pod to a chosen node": (
        lambda: ev.PodPlaced(pod="default/alone", uid="uid-of-alone", node=CHOSEN),
        False,
    ),
    "another scheduler binds a Pod elsewhere": (
        lambda: ev.PodPlaced(pod="default/alone", uid="uid-of-alone", node=OTHER),
        True,
    ),
    "another Pod is nominated": (
        lambda: ev.PodNominated(pod="default/alone", uid="uid-of-alone", node=CHOSEN),
        True,
    ),
    "a chosen node changes": (lambda: event_for_manifest(node(CHOSEN, cpu="9"), "Updated"), False),
    "a chosen node goes": (lambda: ev.NodeDeleted(key=CHOSEN, uid="uid-of-n1"), False),
    "another node changes": (lambda: event_for_manifest(node(OTHER, cpu="2"), "Updated"), True),
    "another node comes": (lambda: event_for_manifest(node("n3")), True),
    "its minCount changes": (lambda: event_for_manifest(group("g", 2), "Updated"), False),
    "its group goes": (lambda: ev.PodGroupDeleted(key="default/g", uid="uid-of-g"), False),
    "another group changes": (lambda: event_for_manifest(group("other", 2), "Updated"), True),
    "another group comes": (lambda: event_for_manifest(group("third", 2)), True),
    "the scheduler is configured": (ev.SchedulerConfigured, False),
    "another worker tried the same": (lambda: attempted("PodGroup/default/g"), False),
    "another worker tried another": (lambda: attempted("PodGroup/default/other"), True),
    "a PriorityClass comes": (
        lambda: event_for_manifest({"kind": "PriorityClass", "metadata": {"name": "high"}, "value": 5}),
        True,
    ),
}


@pytest.mark.parametrize(("event", "expected"), EVENTS.values(), ids=EVENTS)
def test_gang_decision_is_invalidated_only_by_conflicting_events(
    event: Callable[[], ev.Payload], expected: bool
) -> None:
    state = log_with_gang().state
    decision = decide(state, 0)
    assert decision is not None
    assert decision.nodes == {CHOSEN}
    assert decision.pods == {"default/g-0", "default/g-1"}
    assert is_still_valid(decision, Event(99, 0, event()), state) is expected


ALONE = {
    "a Pod waits": (lambda: event_for_manifest(pod("new")), True),
    "a Pod comes bound elsewhere": (lambda: event_for_manifest(pod("new", node=OTHER)), True),
    "a Pod comes bound to its node": (lambda: event_for_manifest(pod("new", node=CHOSEN)), False),
    "another Pod goes": (lambda: pod_deleted("far", node=OTHER), True),
    "another Pod changes elsewhere": (
        lambda: event_for_manifest(pod("far", cpu="100m", node=OTHER), "Updated"),
        True,
    ),
    "it goes": (lambda: pod_deleted("alone"), False),
    "it changes": (lambda: event_for_manifest(pod("alone", cpu="1"), "Updated"), False),
    "a group comes": (lambda: event_for_manifest(group("third", 1)), True),
}


@pytest.mark.parametrize(("event", "expected"), ALONE.values(), ids=ALONE)
def test_single_pod_decision_is_invalidated_only_by_conflicting_events(
    event: Callable[[], ev.Payload], expected: bool
) -> None:
    state = MemoryLog(
        node(CHOSEN, cpu="8"), node(OTHER, cpu="1"), pod("far", cpu="100m", node=OTHER), pod("alone", cpu="1")
    ).state
    decision = decide(state, 0)
    assert decision is not None
    assert (decision.pods, decision.nodes, decision.groups) == ({"default/alone"}, {CHOSEN}, frozenset())
    assert is_still_valid(decision, Event(99, 0, event()), state) is expected


def test_unschedulable_decision_stays_valid_after_node_changes() -> None:
    state = MemoryLog(node(CHOSEN, cpu="1"), pod("alone", cpu="2")).state
    decision = decide(state, 0)
    assert decision is not None
    for event in (
        event_for_manifest(node(CHOSEN, cpu="4"), "Updated"),
        event_for_manifest(node(OTHER)),
        event_for_manifest(pod("new", node=CHOSEN)),
    ):
        assert is_still_valid(decision, Event(99, 0, event), state)


def assert_sound(state: State, decision: Decision) -> None:
    """Assert that the applied decision overcommits no node and meets the minimum of each gang."""
    bindings = [payload for payload in decision.payloads if isinstance(payload, ev.PodBound)]
    for bound in bindings:
        has, used = state.nodes.facts(bound.node).allocatable, state.nodes.used(bound.node)
        shape = state.pods[bound.pod].spec.shape
        for resource, _ in (*shape.requests, ("pods", 1)):
            assert used[resource] <= int(has.get(resource, 0)), (bound, resource)
    started = [each for each in decision.attempt.groups if bindings and each.status == "Success"]
    for found in started:
        gang = state.group_of(found.group)
        assert gang is not None
        below = sum(each.parent == found.group for each in started)
        running = len(state.members_of(gang.key).bound) if gang.kind == POD_GROUP else below
        assert running >= gang.min_count


EXTRA = [
    group("extra", 2),
    pod("extra-0", cpu="500m", group="extra"),
    pod("extra-1", cpu="500m", group="extra"),
]


@given(default_clusters(min_size=10), st.lists(actions(), min_size=1, max_size=3))
def test_decision_committed_after_concurrent_events_breaks_no_invariant(
    cluster: MemoryCluster, meanwhile: list[Action]
) -> None:
    """The gang is whole, no node is overcommitted, and no entity misses its retry."""
    cluster.apply(EXTRA)
    decision = decide(cluster.state, cluster.now)
    assert decision is not None
    before = copy_state(cluster.state)
    for action in meanwhile:
        perform(action, cluster)
    if not all(is_still_valid(decision, event, before) for event in cluster.events[before.position :]):
        decision = decide(cluster.state, cluster.now)
        if decision is None:
            return
    cluster.append(*decision.payloads)
    assert_sound(cluster.state, decision)
    assert entities_with_missed_retry(cluster.state, cluster.now) == []
    assert encode_state(fold(State(), cluster.events)) == encode_state(cluster.state)
