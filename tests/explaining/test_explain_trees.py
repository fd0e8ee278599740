"""`why` of trees and of groups with a topology constraint: verdicts, what decided, and domains."""

import re
from collections.abc import Callable

import msgspec
import pytest

from ganger.domain import events as ev
from ganger.domain.kube.messages import NO_VICTIMS
from ganger.interpreting.describing.figures.groups import TreeNode
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.why.answer.explanation import Explanation
from support.objects.build import Manifest, MemoryLog, composite, event_for_manifest, group, node, pod
from support.objects.trees import NO_VICTIMS as UNHELPED
from support.objects.trees import WRAP, child_composite, group_with_pods, rack, topology_constraint
from support.questions.analysis import analysis_of

TOP = "CompositePodGroup/default/top"
ENOUGH = "has its minimum, further members do not fit"


def tree(*nodes: Manifest, late: int = 1, need: int = 2) -> MemoryLog:
    """Three levels; `second` wants `late` cores for each of its Pods."""
    return MemoryLog(
        *nodes,
        composite("top", 2),
        child_composite("mid", need, parent="top"),
        *group_with_pods("first", 1, [1], parent="mid"),
        *group_with_pods("second", 2, [late, late], parent="mid"),
        *group_with_pods("third", 1, [1], parent="top"),
    )


def refused() -> MemoryLog:
    return tree(node("n", cpu="4"), late=9).decide()


def preempting() -> MemoryLog:
    high = {"priority": 9}
    return MemoryLog(
        node("n", cpu="2"),
        pod("low", cpu="2", node="n"),
        composite("top", 1, **high),
        *group_with_pods("first", 1, [1], parent="top", pods=high, **high),
    ).decide()


def left_over() -> MemoryLog:
    return MemoryLog(
        node("n", cpu="3"),
        composite("top", 1),
        *group_with_pods("first", 1, [1], parent="top"),
        *group_with_pods("second", 1, [9], parent="top"),
    ).decide()


def ended() -> MemoryLog:
    story = tree(node("n")).decide()
    for member in list(story.state.pods.values()):
        status = msgspec.Raw(b'{"phase":"Succeeded"}')
        story.append(ev.PodUpdated(key=member.key, group=member.group, node=member.node, status=status))
    return story


@pytest.mark.parametrize(
    ("story", "verdict", "summary", "note", "placed"),
    [
        pytest.param(
            lambda: tree(node("n")),
            VerdictKind.PENDING,
            "",
            "it is number 1 of 1 in the active queue",
            False,
            id="in line",
        ),
        pytest.param(
            lambda: tree(node("n")).decide(),
            VerdictKind.SCHEDULED,
            "",
            "4 members running, none pending",
            True,
            id="started",
        ),
        pytest.param(
            refused,
            VerdictKind.UNSCHEDULABLE,
            f"{WRAP}minGroupCount (2) cannot be satisfied: 0 scheduled, 1 remaining{UNHELPED}",
            "it is in backoff until 2026-01-01T00:00:02Z, then retried when something changes",
            False,
            id="refused",
        ),
        pytest.param(
            lambda: tree(node("n"), need=3),
            VerdictKind.GATED,
            'waiting for composite pod group "top" tree to meet quorum',
            "1 of its 2 child groups has a quorum, and it needs 2",
            False,
            id="held",
        ),
        pytest.param(
            preempting,
            VerdictKind.WAITING_ON_PREEMPTION,
            f"{WRAP}minGroupCount (1) cannot be satisfied: 0 scheduled, 0 remaining, pod group preemption: "
            "found a placement for podgroup, preempting 1 victims",
            "it is waiting for Pod default/low to end, evicted at 2026-01-01T00:00:00Z, "
            "grace period until 2026-01-01T00:00:30Z; "
            "it is in backoff and will be retried at 2026-01-01T00:00:02Z",
            False,
            id="others make room",
        ),
        pytest.param(
            left_over,
            VerdictKind.PARTLY_SCHEDULED,
            f"pod group is unschedulable, pod group preemption: {NO_VICTIMS}",
            "1 member running, 1 pending; "
            "it is in backoff until 2026-01-01T00:00:02Z, then retried when something changes",
            False,
            id="a group left over",
        ),
        pytest.param(
            lambda: MemoryLog(composite("top", 1)),
            VerdictKind.GATED,
            "",
            "it has no PodGroups",
            False,
            id="empty",
        ),
        pytest.param(
            lambda: MemoryLog(composite("top", 1), *group_with_pods("first", 1, [], parent="top")),
            VerdictKind.GATED,
            "",
            "its groups have no Pods",
            False,
            id="without Pods",
        ),
        pytest.param(ended, VerdictKind.SCHEDULED, "", "4 finished, none pending", True, id="over"),
    ],
)
def test_why_gives_verdict_summary_and_note_for_each_composite_state(
    story: Callable[[], MemoryLog], verdict: VerdictKind, summary: str, note: str, placed: bool
) -> None:
    told = analysis_of(story(), TOP)
    assert (told.verdict, told.summary, told.note, told.placed) == (verdict, summary, note, placed)


def rows(node: TreeNode) -> list[tuple[str, VerdictKind, str, int | None]]:
    """The groups of a tree, parents first."""
    own = (node.group.rpartition("/")[2], node.verdict, node.reason, node.placeable)
    return [own, *(row for child in node.children for row in rows(child))]


ANYONE = (TOP, "CompositePodGroup/default/mid", "PodGroup/default/second", "Pod/default/third-0")


@pytest.mark.parametrize("subject", ANYONE)
def test_why_of_any_tree_member_shows_whole_tree_and_cause(subject: str) -> None:
    told = analysis_of(refused(), subject)
    assert told.tree is not None
    assert told.cause is not None
    assert rows(told.tree) == [
        ("top", VerdictKind.UNSCHEDULABLE, "0 of 2 groups fit, 1 not tried", 0),
        ("mid", VerdictKind.UNSCHEDULABLE, "1 of 2 groups fit, 0 not tried", 1),
        ("first", VerdictKind.UNSCHEDULABLE, "fits, but mid does not", 1),
        ("second", VerdictKind.UNSCHEDULABLE, "Insufficient cpu on the only node", 0),
        ("third", VerdictKind.UNSCHEDULABLE, "not tried", 0),
    ]
    assert told.cause.path == (TOP, "CompositePodGroup/default/mid", "PodGroup/default/second")
    assert (told.cause.pods, told.cause.resource, told.cause.domain) == (("second-0",), "cpu", None)
    assert re.search("9 cpu.* largest node has only 4", told.cause.text)


@pytest.mark.parametrize(
    "subject", [TOP, "CompositePodGroup/default/mid", "PodGroup/default/second", "Pod/default/second-1"]
)
def test_tree_at_its_minimum_shows_extra_members_that_do_not_fit(subject: str) -> None:
    story = MemoryLog(
        node("n", cpu="3"),
        composite("top", 2),
        *group_with_pods("first", 1, [1], parent="top"),
        child_composite("mid", 1, parent="top"),
        *group_with_pods("second", 1, [2, 2], parent="mid"),
        *group_with_pods("third", 2, [1], parent="mid"),
    )
    told = analysis_of(story.decide(), subject)
    assert told.tree is not None
    assert told.cause is not None
    assert rows(told.tree) == [
        ("top", VerdictKind.PARTLY_SCHEDULED, ENOUGH, 2),
        ("first", VerdictKind.SCHEDULED, "running", None),
        ("mid", VerdictKind.PARTLY_SCHEDULED, ENOUGH, 1),
        ("second", VerdictKind.PARTLY_SCHEDULED, ENOUGH, 0),
        ("third", VerdictKind.UNSCHEDULABLE, "only 1 of 2 Pods can be tried", 0),
    ]
    assert told.cause.path == (TOP, "CompositePodGroup/default/mid", "PodGroup/default/second")
    assert told.cause.pods == ("second-1",)
    assert re.search("beyond its minimum.* 1 of its 2 Pods.* second-1 ", told.cause.text)
    assert told.untried == ()
    if subject.startswith("Pod/"):
        assert told.note.startswith("it does not fit on any node; ")


def test_gated_tree_gives_path_to_group_with_missing_or_gated_pod() -> None:
    story = MemoryLog(
        composite("top", 2),
        *group_with_pods("first", 1, [1], parent="top"),
        child_composite("mid", 1, parent="top"),
        *group_with_pods("second", 3, [1, 1], parent="mid"),
    )
    told = analysis_of(story, "Pod/default/first-0")
    assert told.cause is not None
    assert told.cause.path == (TOP, "CompositePodGroup/default/mid", "PodGroup/default/second")
    assert re.search("PodGroup second needs 3 Pods.* only 2 ", told.cause.text)
    story.add(pod("second-2", group="second", gates=["example.com/data"]))
    told = analysis_of(story, TOP)
    assert told.cause is not None
    assert (told.cause.path[-1], told.cause.text) == ("PodGroup/default/second", "1 Pod has scheduling gates")


@pytest.mark.parametrize(
    ("below", "path", "pattern"),
    [
        pytest.param(
            [
                *group_with_pods("third", 2, [1, 9], parent="mid"),
                *group_with_pods("fourth", 2, [1], parent="mid"),
            ],
            ["top", "mid", "third"],
            "9 cpu.* largest node has only 3.* 1 of the 2 Pods.* third-1 ",
            id="a group below one that has enough",
        ),
        pytest.param(
            [child_composite("low", 1, parent="mid"), *group_with_pods("third", 1, [9], parent="low")],
            ["top", "mid", "low", "third"],
            "9 cpu.* largest node has only 3",
            id="further down",
        ),
        pytest.param(
            group_with_pods("third", 2, [1], parent="mid"),
            ["top", "mid", "third"],
            "only 1 of the 2 Pods it needs can be tried",
            id="a group that lacks Pods",
        ),
    ],
)
def test_running_tree_gives_path_and_cause_of_its_pending_group(
    below: list[Manifest], path: list[str], pattern: str
) -> None:
    story = MemoryLog(
        node("n", cpu="3"),
        composite("top", 1),
        child_composite("mid", 1, parent="top"),
        *group_with_pods("first", 1, [1], parent="mid"),
        *below,
    )
    cause = analysis_of(story.decide(), TOP).cause
    assert cause is not None
    assert [each.rpartition("/")[2] for each in cause.path] == path
    assert re.search(pattern, cause.text)


DEEP = [
    composite("top", 1),
    *group_with_pods("side", 1, [1], parent="top"),
    child_composite("mid", 1, parent="top"),
    child_composite("low", 1, parent="mid"),
    *group_with_pods("near", 1, [1], parent="low"),
    child_composite("lower", 1, parent="low"),
    child_composite("last", 1, parent="lower"),
    *group_with_pods("far", 1, [1], parent="last"),
]


@pytest.mark.parametrize("subject", [TOP, "PodGroup/default/side", "Pod/default/far-0"])
def test_cause_gives_path_to_group_beyond_depth_limit(subject: str) -> None:
    told = analysis_of(MemoryLog(node("n"), *DEEP).decide(), subject)
    assert told.cause is not None
    assert [each.rpartition("/")[2] for each in told.cause.path] == [
        "top",
        "mid",
        "low",
        "lower",
        "last",
        "far",
    ]
    assert re.search("PodGroup far is 6 levels.* limit is 5", told.cause.text)


@pytest.mark.parametrize(
    ("subject", "path"),
    [
        pytest.param("Pod/default/far-0", ["top", "mid", "low", "lower", "last", "far"], id="Pod"),
        pytest.param("CompositePodGroup/default/low", ["top", "mid", "low"], id="composite"),
        pytest.param("CompositePodGroup/default/mid", None, id="its own parent"),
    ],
)
def test_cause_gives_path_from_missing_ancestor_group(subject: str, path: list[str] | None) -> None:
    told = analysis_of(MemoryLog(*DEEP[1:]), subject)
    if path is None:
        assert told.cause is None
        return
    assert told.cause is not None
    assert [each.rpartition("/")[2] for each in told.cause.path] == path
    assert told.cause.text == "top, the parent of CompositePodGroup mid, does not exist"


@pytest.mark.parametrize(
    ("objects", "missing"),
    [
        pytest.param([], "PodGroup default/gang", id="the PodGroup"),
        pytest.param(
            group_with_pods("gang", 1, [], parent="top"), "CompositePodGroup default/top", id="its parent"
        ),
    ],
)
@pytest.mark.parametrize("subject", ["Pod/default/free", "Pod/default/gated"])
def test_a_missing_group_is_named_beside_scheduling_gates(
    objects: list[Manifest], missing: str, subject: str
) -> None:
    pods = [pod("free", group="gang"), pod("gated", group="gang", gates=["a/b"])]
    told = analysis_of(MemoryLog(*objects, *pods), subject)
    if told.quorum is not None:
        assert told.quorum.missing == ("scheduling gate of Pod gated: a/b", missing)
    assert told.note == (
        f"1 of 2 members has scheduling gates, so the whole group is waiting; {missing} does not exist"
    )


def test_late_group_is_marked_as_created_after_last_attempt() -> None:
    story = refused().add(*group_with_pods("late", 1, [1], parent="top"))
    told = analysis_of(story, TOP)
    assert told.tree is not None
    assert ("late", VerdictKind.UNSCHEDULABLE, "created after the last attempt", None) in rows(told.tree)


def in_racks(*objects: Manifest) -> Explanation:
    nodes = [
        node("a1", cpu="4", labels={"rack": "a"}),
        node("a2", cpu="3", labels={"rack": "a"}),
        node("b1", cpu="9", labels={"rack": "b"}, unschedulable=True),
        node("c1", cpu="4", labels={"rack": "c"}),
    ]
    return analysis_of(MemoryLog(*nodes, *objects).decide(), "PodGroup/default/gang")


def test_refused_rack_gang_lists_fit_and_free_cpu_per_rack() -> None:
    told = in_racks(*group_with_pods("gang", 4, [2, 2, 2, 2], **rack()))
    assert told.cause is not None
    assert told.cause.clauses[1:] == (
        "0/3 racks fit: 2 Insufficient cpu (best: a, 7 free, 8 needed), 1 whose nodes were unschedulable",
    )
    assert (told.cause.domain, told.cause.resource, told.cause.topology_key) == ("a", "cpu", "rack")
    assert [(each.domain, each.nodes, each.scheduled, each.free, each.asked) for each in told.placements] == [
        ("a", 2, 3, "7", "8"),
        ("b", 1, 0, None, None),
        ("c", 1, 2, "4", "8"),
    ]
    assert {(each.group, each.key) for each in told.placements} == {("PodGroup/default/gang", "rack")}


@pytest.mark.parametrize(
    ("constraint", "text"),
    [
        pytest.param({}, "0/2 racks fit: 2 Insufficient cpu (best: a, 4 free, 6 needed)", id="all racks"),
        pytest.param(
            topology_constraint("zone"),
            "0/1 racks in zone z1 fit: 1 Insufficient cpu (best: a, 4 free, 6 needed)",
            id="of a zone",
        ),
    ],
)
def test_rack_cause_names_zone_if_parent_has_zone_constraint(constraint: Manifest, text: str) -> None:
    told = analysis_of(
        MemoryLog(
            node("n1", cpu="4", labels={"rack": "a", "zone": "z1"}),
            node("n2", cpu="3", labels={"rack": "b", "zone": "z2"}),
            composite("top", 1, **constraint),
            *group_with_pods("gang", 2, [3, 3], parent="top", **rack()),
        ).decide(),
        TOP,
    )
    assert told.cause is not None
    summary, counts = told.cause.clauses
    assert (counts, told.cause.domain) == (text, "a")
    assert "enough free cpu" in summary
    assert ("zone z1" in summary) is bool(constraint)


def test_cause_notes_that_running_members_pin_gang_to_their_rack() -> None:
    members = [
        pod("gang-0", cpu="3", group="gang", node="a1"),
        pod("gang-1", cpu="4", group="gang"),
    ]
    told = in_racks(group("gang", 2, **rack()), *members)
    assert told.cause is not None
    summary, counts, pinned = told.cause.clauses
    assert "enough free cpu" not in summary
    assert (
        counts == "0/1 racks fit: 1 with enough cpu in sum, but not node by node (best: a, 4 free, 4 needed)"
    )
    assert "members already run in a," in pinned


def test_fragmented_rack_is_reported_as_enough_in_sum_but_not_per_node() -> None:
    told = in_racks(*group_with_pods("gang", 3, [3, 2, 2], **rack()))
    assert told.cause is not None
    assert told.cause.clauses[1] == (
        "0/3 racks fit: 1 Insufficient cpu (best: c, 4 free, 7 needed), "
        "1 with enough cpu in sum, but not node by node "
        "(best: a, 7 free, 7 needed), 1 whose nodes were unschedulable"
    )


def test_a_composite_in_a_rack_names_leaf_resource_and_rack() -> None:
    story = MemoryLog(
        node("n1", cpu="3", labels={"rack": "a"}),
        node("n2", cpu="4", labels={"rack": "b"}),
        composite("top", 2, **rack()),
        *group_with_pods("first", 2, [1, 1], parent="top"),
        *group_with_pods("second", 3, [1, 1, 1], parent="top"),
    ).decide()
    told = analysis_of(story, TOP)
    assert told.cause is not None
    assert told.cause.path == (TOP, "PodGroup/default/second")
    assert (told.cause.resource, told.cause.domain) == ("cpu", "b")
    assert [(each.domain, each.resource, each.free, each.asked) for each in told.placements] == [
        ("a", "cpu", "3", "5"),
        ("b", "cpu", "4", "5"),
    ]
    assert told.tree is not None
    assert told.tree.reason == "0/2 racks fit: 2 Insufficient cpu (best: b, 4 free, 5 needed)"


def test_scheduled_standalone_group_has_no_tree_cause_or_placements() -> None:
    story = MemoryLog(node("n"), *group_with_pods("gang", 1, [1])).decide()
    told = analysis_of(story, "PodGroup/default/gang")
    assert (told.tree, told.cause, told.placements) == (None, None, ())


def test_refused_tree_lists_retry_events_until_it_is_woken() -> None:
    told = analysis_of(refused(), TOP)
    assert {"NodeAdded", "PodDeleted", "PodGroupAdded", "CompositePodGroupAdded"} <= set(told.woken_by)
    awake = analysis_of(refused().wait(1).append(event_for_manifest(group("other", 1))).add(node("n9")), TOP)
    assert awake.woken_by == ()
