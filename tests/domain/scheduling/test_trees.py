"""Trees of composite groups: which groups start, and the condition of each level.

Sources: kube-scheduler 1.37.2 and, for the words of composites, 1.38; KEP-6012.
"""

from collections import Counter
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.scheduling.commit_check import is_still_valid
from support.objects.build import Manifest, MemoryLog, composite, event_for_manifest, group, node, pod
from support.objects.memory_clusters import entities_with_missed_retry
from support.objects.trees import (
    NO_VICTIMS,
    WRAP,
    child_composite,
    group_with_pods,
    rack,
    reasons,
    said,
    topology_constraint,
)

FLAG = "pod group is unschedulable"


def farm(min_groups: int) -> MemoryLog:
    """Three children in need of 6, 2 and 8 cores, on one node of 5."""
    return MemoryLog(
        node("n", cpu="5"),
        composite("farm", min_groups),
        *group_with_pods("east", 3, [2, 2, 2], parent="farm"),
        *group_with_pods("spare", 1, [8], parent="farm"),
        *group_with_pods("west", 2, [1, 1], parent="farm"),
    )


def test_capacity_tried_by_failed_child_group_is_free_for_next_sibling() -> None:
    story = farm(1)
    decision = decide(story.state, story.now)
    assert decision is not None
    story.append(*decision.payloads)
    assert said(story, "PodGroup/east", "PodGroup/spare", "PodGroup/west", "CompositePodGroup/farm") == {
        "PodGroup/east": WRAP + "minCount (3) cannot be satisfied: 2 scheduled, 0 remaining",
        "PodGroup/spare": WRAP + "minCount (1) cannot be satisfied: 0 scheduled, 0 remaining",
        "PodGroup/west": "True",
        "CompositePodGroup/farm": "True",
    }
    assert said(story, "Pod/east-0", "Pod/east-2", "Pod/spare-0", "Pod/west-0") == {
        "Pod/east-0": f"{FLAG}, {WRAP}minCount (3) cannot be satisfied: 2 scheduled, 0 remaining",
        "Pod/east-2": "0/1 nodes are available: 1 Insufficient cpu.",
        "Pod/spare-0": "0/1 nodes are available: 1 Insufficient cpu.",
        "Pod/west-0": "bound",
    }
    again = decide(story.state, story.now)  # at once: what is left of the tree
    assert again is not None
    root, *children = again.attempt.groups
    assert (root.text, root.scheduled, again.attempt.outcome) == (FLAG, 1, "unschedulable")
    assert [child.status for child in children] == ["Unschedulable"] * 3
    assert children[2].text == f'parent composite pod group "farm" is unschedulable: {FLAG}'


def test_unreachable_min_group_count_skips_remaining_children() -> None:
    story = farm(3).decide()
    needs = "minGroupCount (3) cannot be satisfied: 0 scheduled, 2 remaining"
    down = f'parent composite pod group "farm" is unschedulable: {WRAP}{needs}'
    assert said(story, "CompositePodGroup/farm", "PodGroup/west", "Pod/west-0", "Pod/spare-0") == {
        "CompositePodGroup/farm": WRAP + needs + NO_VICTIMS,
        "PodGroup/west": down + NO_VICTIMS,
        "Pod/west-0": down,
        "Pod/spare-0": down,
    }


def test_fitting_child_group_is_unschedulable_if_its_parent_fails() -> None:
    story = MemoryLog(
        node("n", cpu="3"),
        composite("pair", 2),
        *group_with_pods("a", 2, [1, 1], parent="pair"),
        *group_with_pods("b", 2, [2, 2], parent="pair"),
    ).decide()
    needs = WRAP + "minGroupCount (2) cannot be satisfied: 1 scheduled, 0 remaining"
    own = WRAP + "minCount (2) cannot be satisfied: 0 scheduled, 1 remaining"
    down = f'parent composite pod group "pair" is unschedulable: {needs}'
    names = ("CompositePodGroup/pair", "PodGroup/a", "PodGroup/b", "Pod/a-0", "Pod/b-0", "Pod/b-1")
    assert said(story, *names) == {
        "CompositePodGroup/pair": needs + NO_VICTIMS,
        "PodGroup/a": down + NO_VICTIMS,
        "PodGroup/b": own + NO_VICTIMS,
        "Pod/a-0": down,
        "Pod/b-0": "0/1 nodes are available: 1 Insufficient cpu.",
        "Pod/b-1": own,
    }
    assert reasons(story) == {"Unschedulable"}


def three_levels() -> MemoryLog:
    return MemoryLog(
        node("n", cpu="4"),
        composite("top", 2),
        child_composite("mid-a", 2, parent="top"),
        *group_with_pods("a1", 2, [1, 1], parent="mid-a"),
        *group_with_pods("a2", 2, [9, 9], parent="mid-a"),
        child_composite("mid-b", 1, parent="top"),
        *group_with_pods("b1", 1, [1], parent="mid-b"),
    )


def test_condition_of_each_group_names_own_failure_or_failed_ancestor() -> None:
    story = three_levels().decide()
    top = WRAP + "minGroupCount (2) cannot be satisfied: 0 scheduled, 1 remaining"
    mid = WRAP + "minGroupCount (2) cannot be satisfied: 1 scheduled, 0 remaining"
    assert said(story, "CompositePodGroup/top", "CompositePodGroup/mid-a", "CompositePodGroup/mid-b") == {
        "CompositePodGroup/top": top + NO_VICTIMS,
        "CompositePodGroup/mid-a": mid + NO_VICTIMS,
        "CompositePodGroup/mid-b": f'parent composite pod group "top" is unschedulable: {top}{NO_VICTIMS}',
    }
    assert said(story, "PodGroup/a1", "PodGroup/a2", "PodGroup/b1") == {
        "PodGroup/a1": f'parent composite pod group "mid-a" is unschedulable: {mid}{NO_VICTIMS}',
        "PodGroup/a2": WRAP + "minCount (2) cannot be satisfied: 0 scheduled, 1 remaining" + NO_VICTIMS,
        "PodGroup/b1": f'ancestor composite pod group "top" is unschedulable: {top}{NO_VICTIMS}',
    }


def test_attempt_has_one_finding_per_group_in_depth_first_order() -> None:
    story = three_levels()
    decision = decide(story.state, story.now)
    assert decision is not None
    found = decision.attempt.groups
    assert [(each.group.rpartition("/")[2], (each.parent or "").rpartition("/")[2]) for each in found] == [
        ("top", ""),
        ("mid-a", "top"),
        ("a1", "mid-a"),
        ("a2", "mid-a"),
        ("mid-b", "top"),
        ("b1", "mid-b"),
    ]
    assert [(each.created, each.scheduled, each.remaining, each.placed) for each in found] == [
        (2, 0, 1, 0),
        (2, 1, 0, 2),
        (2, 2, 0, 2),
        (2, 0, 1, 0),
        (1, 0, 1, 0),
        (1, 0, 1, 0),
    ]
    assert [each.untried for each in found if each.untried] == [
        ("default/a1-0", "default/a1-1"),
        ("default/a2-1",),
        ("default/b1-0",),
    ]
    assert decision.groups == {each.group for each in found}


@pytest.mark.parametrize(
    ("objects", "outcome"),
    [
        pytest.param(
            [composite("t"), *group_with_pods("a", 1, [9], parent="t")],
            "unschedulable",
            id="basic, none fits",
        ),
        pytest.param(
            [
                composite("t"),
                *group_with_pods("a", 1, [9], parent="t"),
                *group_with_pods("b", 1, [1], parent="t"),
            ],
            "scheduled",
            id="basic, one fits",
        ),
        pytest.param(
            [
                composite("t", 1),
                *group_with_pods("a", 1, [1], parent="t"),
                *group_with_pods("b", 3, [1], parent="t"),
            ],
            "scheduled",
            id="a child that is not ready",
        ),
        pytest.param(
            [
                composite("t", 1),
                *group_with_pods("a", 1, [1], parent="t"),
                child_composite("b", 1, parent="t"),
            ],
            "scheduled",
            id="a composite without children",
        ),
        pytest.param(
            [
                composite("t", 2),
                *group_with_pods("a", 1, [1], parent="t"),
                *group_with_pods("b", 1, [], parent="t"),
                pod("b-9", group="b", node="n"),
            ],
            "scheduled",
            id="a child that runs already counts",
        ),
    ],
)
def test_composite_is_scheduled_if_enough_children_fit_or_already_run(
    objects: list[Manifest], outcome: str
) -> None:
    story = MemoryLog(node("n", cpu="4"), *objects)
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.attempt.outcome == outcome


def test_empty_pod_group_in_failed_tree_gets_generic_unschedulable_message() -> None:
    story = MemoryLog(
        node("n", cpu="1"),
        composite("t", 1),
        *group_with_pods("a", 1, [], parent="t"),
        *group_with_pods("b", 1, [9], parent="t"),
    ).decide()
    assert said(story, "PodGroup/a") == {"PodGroup/a": f"{WRAP}{FLAG}{NO_VICTIMS}"}


@pytest.mark.parametrize(
    ("objects", "text"),
    [
        pytest.param(
            [composite("t", 1, priority=7), *group_with_pods("a", 1, [1], parent="t", priority=3)],
            "all pod groups in a hierarchy should have the same priority as the root pod group's priority, "
            'got 3 ("default/a") and 7 ("default/t")',
            id="priority of a group",
        ),
        pytest.param(
            [composite("t", 1), *group_with_pods("a", 1, [1], parent="t", preemptionPolicy="Never")],
            "all pod groups in a hierarchy should have the same preemption policy as the root pod group's "
            'preemption policy, got Never ("default/a") and PreemptLowerPriority ("default/t")',
            id="policy of a group",
        ),
        pytest.param(
            [composite("t", 1), *group_with_pods("a", 1, [1], parent="t", pods={"priority": 5})],
            "all pods in a single pod group should have the same priority as the pod group's priority, "
            "got 5 and 0",
            id="priority of a Pod",
        ),
        pytest.param(
            [
                composite("l1", 1),
                child_composite("l2", 1, parent="l1"),
                child_composite("l3", 1, parent="l2"),
                child_composite("l4", 1, parent="l3"),
                child_composite("l5", 1, parent="l4"),
                *group_with_pods("a", 1, [1], parent="l5"),
            ],
            "hierarchy depth 6 exceeds maximum allowed depth 5",
            id="six levels",
        ),
    ],
)
def test_priority_policy_mismatch_or_excess_depth_is_error_for_whole_tree(
    objects: list[Manifest], text: str
) -> None:
    story = MemoryLog(node("n", cpu="9"), *objects).decide()
    groups = [f"{made['kind']}/{made['metadata']['name']}" for made in objects if made["kind"] != "Pod"]
    assert set(said(story, *groups, "Pod/a-0").values()) == {text}
    assert reasons(story) == {"SchedulerError"}


def test_child_error_fails_tree_but_earlier_failed_child_retains_message() -> None:
    racks = [node("n1", cpu="2", labels={"rack": "r1"}), node("n2", cpu="2", labels={"rack": "r2"})]
    story = MemoryLog(
        *racks,
        composite("t", 1),
        *group_with_pods("a", 1, [9], parent="t"),
        *group_with_pods("b", 1, [1], parent="t", **rack()),
        pod("b-8", group="b", node="n1"),
        pod("b-9", group="b", node="n2"),
        *group_with_pods("c", 1, [1], parent="t"),
    ).decide()
    fault = (
        "cannot determine domain for already scheduled pods: more than 1 domain found for pod group: r1, r2"
    )
    child = f"composite pod group evaluation failed due to child error: {fault}"
    own = WRAP + "minCount (1) cannot be satisfied: 0 scheduled, 0 remaining"
    names = ("CompositePodGroup/t", "PodGroup/a", "PodGroup/b", "PodGroup/c", "Pod/a-0", "Pod/b-0", "Pod/c-0")
    assert said(story, *names) == {
        "CompositePodGroup/t": child,
        "PodGroup/a": own,
        "PodGroup/b": fault,
        "PodGroup/c": child,
        "Pod/a-0": "0/2 nodes are available: 2 Insufficient cpu.",
        "Pod/b-0": fault,
        "Pod/c-0": child,
    }


def low(name: str, on: str, cpu: str, in_group: str | None = None) -> Manifest:
    return pod(name, cpu=cpu, node=on, group=in_group)


def victims_of(*objects: Manifest) -> tuple[tuple[str, ...], set[str]]:
    """Return the victims of the tree of `objects`, and the preemptor's kind in their messages."""
    story = MemoryLog(*objects)
    decision = decide(story.state, story.now)
    assert decision is not None
    evicted = [made for made in decision.payloads if isinstance(made, ev.PodEvicted)]
    assert {made.pod for made in evicted} == set(decision.attempt.victims)
    return decision.attempt.victims, {made.message.rpartition(" ")[2] for made in evicted}


def urgent_tree(name: str, cpus: list[int], **spec: object) -> list[Manifest]:
    """A tree of priority 100 with one child for each number of cores, all of which are needed."""
    return [
        composite(name, len(cpus), priority=100, **spec),
        *(
            made
            for number, cpu in enumerate(cpus)
            for made in group_with_pods(
                f"{name}-{number}", 1, [cpu], parent=name, priority=100, pods={"priority": 100}
            )
        ),
    ]


def test_composite_preempts_victims_for_all_its_child_groups() -> None:
    victims, kinds = victims_of(
        node("n1", cpu="4"),
        node("n2", cpu="4"),
        low("one", "n1", "4"),
        low("two", "n2", "4"),
        *urgent_tree("t", [4, 3]),
    )
    assert victims == ("default/one", "default/two")
    assert kinds == {"compositepodgroup"}


@pytest.mark.parametrize(
    ("top", "middle", "bottom", "victims"),
    [
        pytest.param({}, {}, {}, 1, id="each Pod by itself"),
        pytest.param({}, {}, {"all": {}}, 2, id="a PodGroup as a whole"),
        pytest.param({}, {"all": {}}, {}, 3, id="a composite above it"),
        pytest.param({"all": {}}, {}, {"all": {}}, 4, id="the highest decides"),
    ],
)
def test_highest_group_with_disruption_mode_all_is_evicted_whole(
    top: Manifest, middle: Manifest, bottom: Manifest, victims: int
) -> None:
    """`a` has a Pod on the node that is wanted and one elsewhere, `b` and `c` run elsewhere."""

    def mode(of: Manifest) -> Manifest:
        return {"disruptionMode": of or {"single": {}}}

    evicted, _ = victims_of(
        node("n1", cpu="4"),
        node("n2", cpu="4", unschedulable=True),
        composite("top", 1, **mode(top)),
        child_composite("middle", 1, parent="top", **mode(middle)),
        *group_with_pods("a", 1, [], parent="middle", **mode(bottom)),
        *group_with_pods("b", 1, [], parent="middle"),
        *group_with_pods("c", 1, [], parent="top"),
        low("a-0", "n1", "4", "a"),
        low("a-1", "n2", "1", "a"),
        low("b-0", "n2", "1", "b"),
        low("c-0", "n2", "1", "c"),
        *urgent_tree("t", [4]),
    )
    assert len(evicted) == victims


def test_pod_in_tree_is_protected_from_preemption_by_priority_of_root() -> None:
    victims, _ = victims_of(
        node("n", cpu="4"),
        composite("rich", 1, priority=1000),
        *group_with_pods("a", 1, [], parent="rich"),
        low("a-0", "n", "2", "a"),
        low("b", "n", "2"),
        *urgent_tree("t", [2]),
    )
    assert victims == ("default/b",)


def test_update_of_group_in_the_tree_invalidates_uncommitted_decision() -> None:
    story = three_levels()
    decision = decide(story.state, story.now)
    assert decision is not None
    after = story.state.position + 1
    changed = ev.Event(after, story.now, ev.CompositePodGroupUpdated(key="default/mid-a"))
    other = ev.Event(after, story.now, ev.CompositePodGroupUpdated(key="default/other"))
    child = ev.Event(after, story.now, event_for_manifest(group("z", 1, parentCompositePodGroupName="top")))
    assert [is_still_valid(decision, event, story.state) for event in (changed, other, child)] == [
        False,
        True,
        True,
    ]


def test_relabelling_node_of_running_member_invalidates_topology_decision() -> None:
    story = MemoryLog(
        node("n1", cpu="1", labels={"rack": "r1"}),
        node("n2", cpu="4", labels={"rack": "r1"}),
        node("n3", cpu="4", labels={"rack": "r1"}),
        *group_with_pods("g", 1, [2], **topology_constraint("rack")),
        pod("g-9", cpu=1000, group="g", node="n1"),
    )
    decision = decide(story.state, story.now)
    assert decision is not None
    assert (decision.nodes, decision.domain_nodes) == ({"n2"}, {"n1"})
    after = story.state.position + 1
    relabelled = [
        ev.Event(after, story.now, event_for_manifest(node(name, labels={"rack": "r2"}), "Updated"))
        for name in ("n1", "n3")
    ]
    assert [is_still_valid(decision, event, story.state) for event in relabelled] == [False, True]


@pytest.mark.parametrize(
    ("known", "parent", "stood"),
    [
        pytest.param(True, "t", False, id="in a group that came to the tree"),
        pytest.param(False, "t", False, id="in one of which nothing is known"),
        pytest.param(True, "u", True, id="in another tree"),
        pytest.param(True, None, True, id="in no tree"),
    ],
)
def test_bound_pod_in_new_group_of_the_tree_invalidates_decision(
    known: bool, parent: str | None, stood: bool
) -> None:
    """It may run in another domain than the decision chose."""
    story = MemoryLog(
        node("n1", cpu="4", labels={"rack": "r1"}),
        node("n2", cpu="4", labels={"rack": "r2"}),
        composite("u", 1),
        composite("t", 1, **rack()),
        *group_with_pods("a", 1, [1], parent="t"),
    )
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.nodes == {"n1"}
    if known:
        story.add(*group_with_pods("late", 1, [], parent=parent))
    put = ev.Event(
        story.state.position + 1, story.now, event_for_manifest(pod("late-0", group="late", node="n2"))
    )
    assert is_still_valid(decision, put, story.state) is stood


def siblings(division: str, *objects: Manifest) -> tuple[bool, dict[str, int]]:
    """Whether the lean pass counted, and how many Pods of each group were bound in the first attempt."""
    story = MemoryLog(*objects).append(ev.SchedulerConfigured(siblings=division))
    decision = decide(story.state, story.now)
    assert decision is not None
    groups = [str(made.group) for made in decision.payloads if isinstance(made, ev.PodBound)]
    assert {each.group for each in decision.attempt.groups if each.untried and not each.message} == set()
    return decision.attempt.lean, Counter(group.rpartition("/")[2] for group in groups)


GREEDY = [
    composite("t", 2),
    *group_with_pods("a", 1, [1, 1, 1, 1], parent="t"),
    *group_with_pods("b", 2, [1, 1, 1], parent="t"),
]


@pytest.mark.parametrize(
    ("division", "cores", "objects", "expected"),
    [
        pytest.param("greedy", "4", GREEDY, (False, {}), id="greedy: the first takes all"),
        pytest.param("lean", "4", GREEDY, (True, {"a": 2, "b": 2}), id="lean: minimums, then the rest"),
        pytest.param("lean", "6", GREEDY, (False, {"a": 4, "b": 2}), id="lean: no need"),
        pytest.param("lean", "2", GREEDY, (False, {}), id="lean: no use"),
        pytest.param(
            "lean",
            "3",
            [composite("t", 1), *GREEDY[1:]],
            (True, {"a": 1, "b": 2}),
            id="lean: more groups start",
        ),
        pytest.param(
            "lean",
            "2",
            [composite("t", 1), *GREEDY[1:]],
            (False, {"a": 2}),
            id="lean: no more groups start, so that greedy counts",
        ),
        pytest.param(
            "lean",
            "4",
            [composite("t", 2, **rack()), *GREEDY[1:]],
            (True, {"a": 2, "b": 2}),
            id="lean: in a rack",
        ),
        pytest.param(
            "lean",
            "4",
            [
                composite("t", 2),
                *group_with_pods("a", 1, [9, 1, 1, 1, 1], parent="t", **rack()),
                *group_with_pods("b", 2, [1, 1], parent="t", **rack()),
            ],
            (True, {"a": 2, "b": 2}),
            id="lean: racks below, and a member that never fits",
        ),
    ],
)
def test_siblings_lean_places_minimums_first_if_more_groups_then_start(
    division: str, cores: str, objects: list[Manifest], expected: tuple[bool, dict[str, int]]
) -> None:
    assert siblings(division, node("n", cpu=cores, labels={"rack": "r"}), *objects) == expected


def nested(*below: Manifest, minimum: int = 2, **constraint: Manifest) -> list[Manifest]:
    """A tree whose first group is a composite that needs one of `a1`, `a2` and what is `below` it."""
    return [
        composite("t", minimum),
        child_composite("a", 1, parent="t", **constraint),
        *group_with_pods("a1", 2, [1, 1, 1], parent="a"),
        *below,
        *group_with_pods("a2", 2, [1, 1], parent="a"),
        *group_with_pods("b", 2, [1, 1], parent="t"),
    ]


@pytest.mark.parametrize(
    ("cores", "objects", "expected"),
    [
        pytest.param("3", nested(), (False, {}), id="no use"),
        pytest.param("4", nested(), (True, {"a1": 2, "b": 2}), id="one group of each"),
        pytest.param("5", nested(), (True, {"a1": 3, "b": 2}), id="then members"),
        pytest.param("6", nested(), (True, {"a1": 2, "a2": 2, "b": 2}), id="groups before members"),
        pytest.param("7", nested(), (False, {"a1": 3, "a2": 2, "b": 2}), id="no need"),
        pytest.param("6", nested(**rack()), (True, {"a1": 2, "a2": 2, "b": 2}), id="in a rack"),
        pytest.param(
            "6",
            nested(child_composite("a3", 1, parent="a"), *group_with_pods("x", 1, [1, 1], parent="a3")),
            (True, {"a1": 2, "a2": 2, "b": 2}),
            id="a composite beyond the minimum has no room",
        ),
        pytest.param(
            "8",
            nested(
                child_composite("a3", 1, parent="a"),
                *group_with_pods("x", 1, [1, 1], parent="a3"),
                *group_with_pods("y", 1, [1], parent="a3"),
            ),
            (True, {"a1": 2, "a2": 2, "b": 2, "x": 1, "y": 1}),
            id="a composite beyond the minimum goes beyond its own last",
        ),
        pytest.param(
            "5",
            nested(*group_with_pods("a3", 1, [], parent="a"), pod("a3-0", cpu=1000, group="a3", node="n")),
            (True, {"a1": 2, "b": 2}),
            id="a group that runs is the one",
        ),
        pytest.param(
            "3",
            nested(*group_with_pods("a3", 1, [], parent="a"), pod("a3-0", cpu=1000, group="a3", node="n")),
            (True, {"b": 2}),
            id="a group that runs is the one, and others have no room",
        ),
    ],
)
def test_lean_pass_gives_nested_composites_only_their_minimum_first(
    cores: str, objects: list[Manifest], expected: tuple[bool, dict[str, int]]
) -> None:
    assert siblings("lean", node("n", cpu=cores, labels={"rack": "r"}), *objects) == expected


@pytest.mark.parametrize(
    "above",
    [pytest.param("a", id="the greedy pass has it"), pytest.param("c", id="only the lean pass has it")],
)
def test_error_in_last_group_of_lean_pass_leaves_whole_tree_unbound(above: str) -> None:
    """One member of `z` runs where no zone is; without it, the lean pass would start the tree."""
    objects = [
        *nested(minimum=3),
        child_composite("c", 1, parent="t"),
        *group_with_pods("c1", 1, [1], parent="c"),
        *group_with_pods("z", 2, [1], parent=above, **topology_constraint("zone")),
    ]
    host, culprit = node("n", cpu="5"), pod("z-9", cpu=0, group="z", node="n")
    assert siblings("lean", host, *objects) == (True, {"a1": 2, "b": 2, "c1": 1})
    assert siblings("lean", host, *objects, culprit) == (False, {})


def test_tree_with_rack_constraints_is_retried_when_another_pod_is_bound() -> None:
    """The first child takes the fuller rack: more use of one rack can make room in the other."""
    story = MemoryLog(
        node("n1", cpu="6", labels={"rack": "r1"}),
        node("n2", cpu="3", labels={"rack": "r2"}),
        pod("x", cpu="2", node="n1"),
        composite("t", 2),
        *group_with_pods("a", 2, [1, 1], parent="t", **rack()),
        *group_with_pods("b", 4, [1, 1, 1, 1], parent="t", **rack()),
    ).decide()
    assert "1 scheduled, 0 remaining" in said(story, "CompositePodGroup/t")["CompositePodGroup/t"]
    story.wait(5).decide().add(pod("y", cpu="1", node="n2")).decide()
    assert set(said(story, "Pod/a-0", "Pod/a-1", "Pod/b-0", "Pod/b-3").values()) == {"bound"}


TAINTS = [{"key": "k", "value": "v", "effect": "NoSchedule"}]


@pytest.mark.parametrize(
    ("other", "on_it", "comes"),
    [
        pytest.param(
            node("c", cpu="8", labels={"rack": "r1"}, unschedulable=True), "8", False, id="cordoned"
        ),
        pytest.param(node("c", cpu="8", labels={"rack": "r1"}, taints=TAINTS), "8", False, id="tainted"),
        pytest.param(node("c", cpu="8", labels={"rack": "r2"}, taints=TAINTS), "7", True, id="filled"),
        pytest.param(node("c", cpu="900m", labels={"rack": "r2"}), "900m", True, id="too small"),
    ],
)
def test_usage_change_on_ineligible_node_changes_rack_choice_and_retries(
    other: Manifest, on_it: str, comes: bool
) -> None:
    """`a` chooses the fuller rack, whoever fills it; `b` fits into one of them only."""
    story = MemoryLog(
        node("n1", cpu="4", labels={"rack": "r1"}),
        node("n2", cpu="3", labels={"rack": "r2"}),
        other,
        *([] if comes else [pod("x", cpu=on_it, node="c")]),
        composite("t", 2),
        *group_with_pods("a", 1, [1], parent="t", **rack()),
        *group_with_pods("b", 1, [4], parent="t", **rack()),
    ).decide()
    assert "bound" not in said(story, "Pod/a-0", "Pod/b-0").values()
    story.wait(60).decide()
    if comes:
        story.add(pod("x", cpu=on_it, node="c"))
    else:
        story.append(ev.PodDeleted(key="default/x", uid="uid-of-x", node="c"))
    assert entities_with_missed_retry(story.state, story.now) == []
    assert said(story.decide(), "Pod/a-0", "Pod/b-0") == {"Pod/a-0": "bound", "Pod/b-0": "bound"}


@given(st.integers(0, 2**32))
def test_tree_with_rack_constraints_misses_no_retry_under_pod_churn(seed: int) -> None:
    """Two racks, each with one schedulable and one cordoned node, on which other Pods come and go."""
    random = Random(seed)
    hosts = [
        node(f"n{number}", cpu=str(random.choice((2, 3, 4, 6))), labels={"rack": f"r{number % 2}"},
             unschedulable=number > 1)
        for number in range(4)
    ]  # fmt: skip
    tree = [composite("t", 2)]
    for name in "ab":
        cores = [random.choice((1, 2, 3, 4))] * random.choice((1, 2))
        tree += group_with_pods(name, random.choice((1, 2)), cores, parent="t", **rack())
    story = MemoryLog(*hosts, *tree).decide()
    on: dict[str, str] = {}
    for number in range(12):
        if on and random.random() < 0.4:
            name = random.choice(sorted(on))
            story.append(ev.PodDeleted(key=f"default/{name}", uid=f"uid-of-{name}", node=on.pop(name)))
        else:
            on[f"x{number}"] = f"n{random.randrange(4)}"
            story.add(pod(f"x{number}", cpu=str(random.choice((1, 2, 4))), node=on[f"x{number}"]))
        assert entities_with_missed_retry(story.state, story.now) == []
        story.wait(120).decide()


def test_group_with_topology_domain_error_is_retried_after_node_relabel() -> None:
    story = MemoryLog(
        node("n1", cpu="2", labels={"rack": "r1"}),
        node("n2", cpu="2", labels={"rack": "r2"}),
        *group_with_pods("g", 1, [1], **rack()),
        pod("g-8", group="g", node="n1"),
        pod("g-9", group="g", node="n2"),
    ).decide()
    assert reasons(story) == {"SchedulerError"}
    story.wait(5).decide().append(
        event_for_manifest(node("n2", cpu="2", labels={"rack": "r1"}), "Updated")
    ).decide()
    assert said(story, "Pod/g-0") == {"Pod/g-0": "bound"}
