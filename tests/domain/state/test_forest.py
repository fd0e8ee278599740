"""Trees of groups: ancestors, broken trees, and quorums as groups and Pods come and go."""

import sys
from collections.abc import Callable
from types import FrameType
from typing import Any

import pytest
from hypothesis import given

from ganger.domain import events as ev
from ganger.domain.objects import Group, PodStage
from ganger.domain.queue.queue import Lane
from ganger.domain.reducer import fold
from ganger.domain.state.group_forest import MAX_TREE_LEVELS, ParentChain, ParentChainFlaw, Tree
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.state import State
from support.objects.build import VIRTUAL_START_US, MemoryLog, composite, event_for_manifest, group, node, pod
from support.objects.strategies import ForestStep, forests, take_step


def under(parent: str) -> dict[str, str]:
    return {"parentCompositePodGroupName": parent}


def group_chain(length: int) -> list[dict]:
    """Composites `l1` to `l<length>`, each below the one before, and the PodGroup `g` below the last."""
    made = [composite("l1", 1)]
    made += [composite(f"l{level}", 1, **under(f"l{level - 1}")) for level in range(2, length + 1)]
    return [*made, group("g", 1, **under(f"l{length}"))]


def deleted(kind: str, name: str) -> ev.Payload:
    return ev.PAYLOADS[f"{kind}Deleted"](key=f"default/{name}", uid=f"uid-of-{name}")


# The plain definitions


def plain_chain(state: State, leaf: str) -> tuple[list[str], str | None]:
    """The subjects from the PodGroup `leaf` upward, and what ends that: a subject, `ring`, `deep` or None."""
    way: list[str] = []
    subject = f"PodGroup/{leaf}"
    while True:
        if subject in way:
            return way, "ring"
        found = state.group_of(subject)
        if found is None:
            return way, subject
        way.append(subject)
        if found.parent is None:
            return way, "deep" if len(way) > 6 else None
        subject = f"CompositePodGroup/default/{found.parent}"


def plain_ready(state: State, of: Group) -> bool:
    """Whether `of` has its quorum by KEP-6012. A child in a ring does not count."""
    if of.kind == "PodGroup":
        standings = [state.stage_of(each) for each in state.pods.values() if each.group == of.key]
        return sum(each in (PodStage.PENDING, PodStage.BOUND) for each in standings) >= of.min_count
    below = [each for each in all_groups(state) if each.parent == of.name and not is_in_ring(state, each)]
    return sum(plain_ready(state, each) for each in below) >= of.min_count


def plain_name(state: State, leaf: str) -> str:
    way, end = plain_chain(state, leaf)
    if end in ("ring", "deep"):
        return way[0]
    return way[-1] if end is None else end


def all_groups(state: State) -> list[Group]:
    return [*state.groups.values(), *state.composites.values()]


def is_in_ring(state: State, of: Group) -> bool:
    at: Group | None = of
    for _ in state.composites:
        at = None if at is None or at.parent_key is None else state.composites.get(at.parent_key)
        if at is of:
            return True
    return False


@given(forests())
def test_incremental_ancestors_and_quorums_match_naive_computation(steps: list[ForestStep]) -> None:
    story = MemoryLog(node("n"))
    for number, step in enumerate(steps):
        take_step(story, step, f"uid-{number}")
    state = story.state
    for leaf in {each.group for each in state.pods.values() if each.group} | set(state.groups):
        way, end = plain_chain(state, leaf)
        chain = state.chain_to_root(leaf)
        assert [each.subject for each in chain.groups] == way
        assert chain.missing == (None if end in (None, "ring", "deep") else end)
        assert state.forest.root_entity_name(leaf) == plain_name(state, leaf)
    for each in all_groups(state):
        assert state.forest.has_quorum(each) is plain_ready(state, each), each.subject


@given(forests())
def test_pending_pods_are_queued_as_one_entity_per_root_group(steps: list[ForestStep]) -> None:
    story = MemoryLog(node("n"))
    for number, step in enumerate(steps):
        take_step(story, step, f"uid-{number}")
    state = story.state
    waiting: dict[str, list[str]] = {}
    for each in state.pods.values():
        if state.stage_of(each) is PodStage.PENDING:
            assert each.group is not None
            waiting.setdefault(plain_name(state, each.group), []).append(each.key)
    assert waiting == {
        name: [each.key for each in state.pending_pods_of(entity)]
        for name, entity in state.queue.entities.items()
    }
    for name, pods in waiting.items():
        together, entity = state.pending_record_of(name), state.queue.entities[name]
        assert list(together.gated) == [key for key in pods if state.pods[key].spec.gates]
        assert together.terminating == 0
        assert entity.arrival == state.pods[pods[0]].arrival
        _, end = plain_chain(state, str(state.pods[pods[0]].group))
        root = state.group_of(name)
        lane = None if entity.gate is None else entity.gate.lane
        if together.gated:
            assert lane is Lane.GATED
        elif end is not None:
            assert lane is Lane.INCOMPLETE
        elif root is not None and not plain_ready(state, root):
            assert lane is Lane.GATED


@given(forests())
def test_group_trees_and_quorums_survive_snapshot_round_trip(steps: list[ForestStep]) -> None:
    story = MemoryLog(node("n"))
    for number, step in enumerate(steps):
        take_step(story, step, f"uid-{number}")
    again = decode_state(encode_state(story.state))
    assert encode_state(again) == encode_state(story.state)
    for each in all_groups(again):
        assert again.forest.has_quorum(each) is story.state.forest.has_quorum(each)
    for name in again.queue.entities:
        assert again.pending_record_of(name) == story.state.pending_record_of(name)
    for number, step in enumerate(steps[:10]):  # and both go on alike
        take_step(story, step, f"again-{number}")
        fold(again, story.events[again.position :])
    assert encode_state(again) == encode_state(story.state)


# One case after the other


@pytest.mark.parametrize("length", [1, 2, 3, MAX_TREE_LEVELS + 2])
def test_parent_cycle_of_composites_does_not_sustain_its_own_quorum(length: int) -> None:
    def ready_groups() -> set[str]:
        folded, restored = (
            {each.name for each in all_groups(state) if state.forest.has_quorum(each)}
            for state in (story.state, decode_state(encode_state(story.state)))
        )
        assert folded == restored
        return folded

    story = MemoryLog(*group_chain(length), pod("g-0", group="g"))
    whole_line = ready_groups()
    assert len(whole_line) == length + 1
    story.append(event_for_manifest(composite("l1", 1, **under(f"l{length}")), "Updated"))
    story.append(ev.PodDeleted(key="default/g-0", uid="uid-of-g-0", group="default/g", node=None))
    assert ready_groups() == set()
    story.add(pod("g-1", group="g"))
    assert ready_groups() == {"g", f"l{length}"}
    story.append(deleted("CompositePodGroup", "l1")).add(composite("l1", 1))
    assert ready_groups() == whole_line


@pytest.mark.parametrize(
    ("objects", "groups", "flaw", "missing", "name"),
    [
        pytest.param(
            [], (), ParentChainFlaw.MISSING, "PodGroup/default/g", "PodGroup/default/g", id="no group"
        ),
        pytest.param([group("g")], ("g",), None, None, "PodGroup/default/g", id="a tree of one"),
        pytest.param(
            [group("g", **under("c"))],
            ("g",),
            ParentChainFlaw.MISSING,
            "CompositePodGroup/default/c",
            "CompositePodGroup/default/c",
            id="no parent",
        ),
        pytest.param(
            [composite("c"), group("g", **under("c"))],
            ("g", "c"),
            None,
            None,
            "CompositePodGroup/default/c",
            id="a root",
        ),
        pytest.param(
            [composite("c", namespace="other"), group("g", **under("c"))],
            ("g",),
            ParentChainFlaw.MISSING,
            "CompositePodGroup/default/c",
            "CompositePodGroup/default/c",
            id="a parent of that name in another namespace",
        ),
        pytest.param(
            [group("c"), group("g", **under("c"))],
            ("g",),
            ParentChainFlaw.MISSING,
            "CompositePodGroup/default/c",
            "CompositePodGroup/default/c",
            id="a PodGroup of that name is no parent",
        ),
        pytest.param(
            [composite("g"), group("g", **under("g"))],
            ("g", "g"),
            None,
            None,
            "CompositePodGroup/default/g",
            id="a parent of its own name",
        ),
        pytest.param(
            [composite("c", **under("d")), group("g", **under("c"))],
            ("g", "c"),
            ParentChainFlaw.MISSING,
            "CompositePodGroup/default/d",
            "CompositePodGroup/default/d",
            id="no grandparent",
        ),
        pytest.param(
            [composite("c", **under("c")), group("g", **under("c"))],
            ("g", "c"),
            ParentChainFlaw.RING,
            None,
            "PodGroup/default/g",
            id="its own parent",
        ),
        pytest.param(
            [composite("c", **under("d")), composite("d", **under("c")), group("g", **under("c"))],
            ("g", "c", "d"),
            ParentChainFlaw.RING,
            None,
            "PodGroup/default/g",
            id="a ring",
        ),
        pytest.param(
            group_chain(MAX_TREE_LEVELS - 1),
            ("g", *(f"l{level}" for level in range(MAX_TREE_LEVELS - 1, 0, -1))),
            None,
            None,
            "CompositePodGroup/default/l1",
            id="as many levels as are looked at",
        ),
        pytest.param(
            group_chain(MAX_TREE_LEVELS),
            ("g", *(f"l{level}" for level in range(MAX_TREE_LEVELS, 0, -1))),
            ParentChainFlaw.DEPTH,
            None,
            "PodGroup/default/g",
            id="one level more",
        ),
    ],
)
def test_root_of_lists_ancestors_and_flags_missing_cyclic_or_deep_chain(
    objects: list[dict], groups: tuple[str, ...], flaw: ParentChainFlaw | None, missing: str | None, name: str
) -> None:
    state = MemoryLog(*objects, pod("p", group="g")).state
    chain = state.chain_to_root("default/g")
    found = ParentChain(chain.groups, flaw, missing)
    assert chain == found
    assert tuple(each.name for each in chain.groups) == groups
    assert (chain.root is None) is (flaw is not None)
    assert list(state.queue.entities) == [name]
    entity = state.queue.entities[name]
    assert (state.queue.lane_of(entity, 0) is Lane.INCOMPLETE) is (flaw is not None)


def names(tree: Tree) -> Any:
    return {tree.group.name: [names(child) for child in tree.children]} if tree.children else tree.group.name


def created_at(manifest: dict, second: int) -> dict:
    stamp = f"2026-01-01T00:00:0{second}Z"
    return {**manifest, "metadata": {**manifest["metadata"], "creationTimestamp": stamp}}


def test_child_groups_are_ordered_by_creation_time_name_and_kind() -> None:
    story = MemoryLog(
        created_at(group("b", **under("root")), 1),
        created_at(group("c", **under("root")), 0),
        created_at(composite("b", **under("root")), 1),
        created_at(composite("a", **under("root")), 1),
        created_at(group("below", **under("b")), 0),
        composite("root"),
        pod("p", group="b"),
    )
    (entity,) = story.state.queue.entities.values()
    tree = story.state.tree_of(entity)
    assert [(child.group.kind, child.group.name) for child in tree.children] == [
        ("PodGroup", "c"),
        ("CompositePodGroup", "a"),
        ("CompositePodGroup", "b"),
        ("PodGroup", "b"),
    ]
    assert names(tree) == {"root": ["c", "a", {"b": ["below"]}, "b"]}
    assert [leaf.group.name for leaf in tree.leaves()] == ["c", "below", "b"]
    assert tree.levels == 3


def test_tree_of_truncates_hierarchy_one_level_past_maximum_depth() -> None:
    story = MemoryLog(*group_chain(60), group("near", 1, **under("l1")), pod("p", group="near"))
    (entity,) = story.state.queue.entities.values()
    assert story.state.tree_of(entity).levels == MAX_TREE_LEVELS + 1


def gate_messages(story: MemoryLog) -> list[str]:
    return [entity.gate.text for entity in story.state.queue.entities.values() if entity.gate is not None]


QUORUM = 'waiting for composite pod group "root" tree to meet quorum'


def test_quorum_gate_of_tree_toggles_as_members_and_min_count_change() -> None:
    tree = [composite("root", 2), composite("mid", 1, **under("root")), group("a", 2, **under("mid"))]
    story = MemoryLog(*tree, group("b", **under("root")), pod("a-0", group="a"), pod("b-0", group="b"))
    assert gate_messages(story) == [QUORUM]
    story.add(pod("a-1", group="a"))
    assert QUORUM not in gate_messages(story)
    story.append(ev.PodDeleted(key="default/b-0", uid="uid-of-b-0", group="default/b", node=None))
    assert gate_messages(story) == [QUORUM]
    story.add({**pod("b-1", group="b"), "status": {"phase": "Failed"}})
    assert gate_messages(story) == [QUORUM]  # what has ended counts for nothing
    story.add(node("n"), pod("b-2", group="b", node="n"))
    assert QUORUM not in gate_messages(story)
    story.append(event_for_manifest(group("a", 3, **under("mid")), "Updated"))
    assert gate_messages(story) == [QUORUM]


def test_scheduling_gate_on_one_member_gates_the_whole_tree() -> None:
    story = MemoryLog(
        composite("root"),
        group("a", **under("root")),
        group("b", **under("root")),
        pod("a-0", group="a"),
        pod("b-0", group="b", gates=["x/y"]),
    )
    assert gate_messages(story) == ["waiting for scheduling gates: [x/y]"]


def test_deleting_and_recreating_parent_moves_subtree_to_new_queue_entry() -> None:
    story = MemoryLog(composite("root"), composite("mid", **under("root")))
    story.add(
        group("a", **under("mid")), group("b", **under("root")), pod("a-0", group="a"), pod("b-0", group="b")
    )
    assert list(story.state.queue.entities) == ["CompositePodGroup/default/root"]
    since = story.state.queue.entities["CompositePodGroup/default/root"].timestamp
    story.wait(5).append(deleted("CompositePodGroup", "mid"))
    found = {entity.name: entity for entity in story.state.queue.entities.values()}
    assert found.keys() == {"CompositePodGroup/default/root", "CompositePodGroup/default/mid"}
    assert found["CompositePodGroup/default/root"].timestamp == since
    assert found["CompositePodGroup/default/mid"].timestamp == story.now
    story.wait(5).add(composite("mid", **under("elsewhere")))
    assert list(story.state.queue.entities) == [
        "CompositePodGroup/default/root",
        "CompositePodGroup/default/elsewhere",
    ]
    story.add(composite("elsewhere"))
    entity = story.state.queue.entities["CompositePodGroup/default/elsewhere"]
    assert (entity.uid, entity.timestamp) == ("uid-of-elsewhere", story.now)


def test_late_created_root_requeues_tree_with_its_priority_and_timestamp() -> None:
    story = (
        MemoryLog(group("a", **under("root")), pod("a-0", group="a"))
        .wait(7)
        .add(composite("root", priority=5))
    )
    (entity,) = story.state.queue.entities.values()
    assert (entity.name, entity.priority, entity.timestamp) == (
        "CompositePodGroup/default/root",
        5,
        VIRTUAL_START_US + 7_000_000,
    )


def calls_of(work: Callable[[], object]) -> int:
    """How many Python functions `work` calls."""
    count = 0

    def note(frame: FrameType, event: str, _: object) -> None:
        nonlocal count
        count += event == "call"

    sys.setprofile(note)
    try:
        work()
    finally:
        sys.setprofile(None)
    return count


def test_cost_of_adding_pod_does_not_grow_with_width_of_its_tree() -> None:
    def cost(width: int) -> int:
        story = MemoryLog(composite("root", width), composite("mid", width, **under("root")))
        for number in range(width):
            story.add(
                group(f"g{number}", 1 if number else 2, **under("mid")),
                pod(f"g{number}-0", group=f"g{number}"),
            )
        new = event_for_manifest(pod("late", group="g0"))
        return calls_of(lambda: story.append(new))

    assert cost(40) == cost(4)
