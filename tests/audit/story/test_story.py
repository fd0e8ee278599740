"""The story of a gang in a simulated cluster: its waits, its gates, and its counts."""

import re
from collections import Counter
from contextlib import closing

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from ganger.audit.story.story import build_story_page
from ganger.cli.text.history import render_story
from ganger.domain import events as ev
from ganger.domain.errors import GangerError
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.exporting.retention import prune
from ganger.history.excerpt import Excerpt
from ganger.store.engine import open_store
from ganger.testing.manifests import group_with_pods
from ganger.text.ages import format_two_units
from ganger.why.question import why
from ganger.worker.cluster import Cluster
from support.objects.build import composite, group, node, pod
from support.questions.story_world import GANG, HIGH, World, member


def test_story_has_one_row_per_phase_of_gang_lifecycle(world):
    world.apply(node("n", cpu="1"), group("g", 3), wait=30)
    for name in "abc":
        world.apply(member(name), wait=60)
    world.apply(node("m", cpu="2"), wait=200)
    for name in "abc":
        world.delete(POD, name, wait=3)
    world.delete(POD_GROUP, "g")
    assert world.texts() == [
        "It waited 3m30s, and ran for 3m20s",
        "created: gang, minCount 3; waited 30s. Cause at the time: no Pod names it as its group",
        "3 Pods were created (over 2m); waited 2m. Cause at the time: it needs 3 Pods, and only 1 exists",
        (
            "waited 1m. Cause at the time: it needs 3 nodes with 1 cpu, and there is only 1; 1 rejection; "
            "it started after node m was created"
        ),
        "3 Pods were bound to m, n",
        (
            "3 Pods were deleted (over 6s); did not run for 6s before its end, which is no wait. "
            "Cause at the time: its gang is 1 Pod short of its minimum of 3"
        ),
        "deleted",
    ]


def test_the_first_line_has_the_standing_and_the_cause_that_matters(world):
    world.apply(node("n", cpu="1"), group("g", 2), member("a"), member("b"), wait=60)
    cause = "it needs 2 nodes with 1 cpu, and there is only 1"
    assert world.story().opening_lines(Ref.parse(GANG))[0] == f"PodGroup default/g cannot start: {cause}."
    world.apply(node("m", cpu="1"), wait=5)
    standing = world.story().summary.splitlines()[0]
    assert standing == "is running."


def test_wait_row_names_jobs_that_overtook_gang_or_used_its_room(world):
    world.apply(node("n", cpu="2"), pod("old", cpu="1"), wait=10)
    world.apply(group("g", 2), member("a"), member("b"), wait=100)
    world.apply(pod("long", cpu="1"), wait=50)
    world.delete(POD, "old", wait=900)
    world.apply(pod("last", cpu="1"), wait=50)
    world.delete(POD, "long", wait=50)
    world.delete(POD, "last", wait=30)
    assert world.texts()[3] == (
        "waited 19m10s. Cause at the time: it needs capacity for 2 Pods with 1 cpu each, "
        "and only 1 will fit at best; 3 rejections; 2 later jobs started first; "
        "Pod long used the needed resources longest (16m40s); it started after Pod last freed capacity"
    )


@pytest.mark.parametrize("seconds", [0, 300])
def test_deleted_gang_without_quorum_still_reports_too_few_pods(world, seconds):
    world.apply(node("n"), group("g", 2), member("a"), wait=seconds)
    world.delete(POD, "a")
    world.delete(POD_GROUP, "g", wait=5)
    (gated,) = (each for each in world.story().items if each.findings)
    answer = why(world.cluster, POD_GROUP, "default/g")
    assert gated.findings[0].text == answer.findings[0].text == "it needs 2 Pods, and only 1 exists"


def test_a_refused_gang_that_loses_a_pod_waits_for_another_cause(world):
    world.apply(node("n", cpu="1"), group("g", 2), member("a"), member("b"), wait=100)
    world.delete(POD, "b", wait=500)
    assert world.texts()[3:] == [
        ("waited 1m40s. Cause at the time: it needs 2 nodes with 1 cpu, and there is only 1; 1 rejection"),
        "Pod b deleted; has waited at least 8m20s: it needs 2 Pods, and only 1 exists",
    ]


def test_scheduling_gates_are_a_wait_also_before_the_group_exists(world):
    world.apply(node("n"), member("a", schedulingGates=[{"name": "example.com/hold"}]), wait=20)
    world.apply(group("g", 1), wait=60)
    world.apply(member("a"), wait=5)
    assert world.texts()[:3] == [
        "It waited 1m20s, and has run for at least 5s",
        (
            "Pod a created; waited 1m20s. Cause at the time: "
            "it still has the scheduling gate example.com/hold; then the gates were removed"
        ),
        "created: gang, minCount 1",
    ]


def test_story_of_composite_includes_its_child_groups_and_pods(world):
    world.apply(node("n"), composite("top", 2), *group_with_pods("x", 2, [1, 1], parent="top"), wait=60)
    world.apply(*group_with_pods("y", 1, [1], parent="top"), *group_with_pods("stranger", 1, [1]), wait=5)
    assert world.texts("CompositePodGroup/default/top") == [
        "It waited 1m, and has run for at least 5s",
        "created: gang, minGroupCount 2",
        "PodGroup x created: gang, minCount 2",
        (
            "2 Pods were created; waited 1m. Cause at the time: "
            "it needs 2 groups with enough members, and only 1 has enough"
        ),
        "PodGroup y created: gang, minCount 1",
        "Pod y-0 created",
        "3 Pods were bound to n",
    ]
    events = Excerpt(world.cluster, Ref.parse("CompositePodGroup/default/top")).history_entries()
    attempts = [each.summary for each in events if each.type == "GroupAttempted"]
    assert attempts[-1] == "attempt 1: Scheduled, 3 placed"


def test_story_of_composite_has_a_wait_for_each_group_that_blocks(world):
    x, y = (group_with_pods(name, 2, [1, 1], parent="top") for name in "xy")
    world.apply(node("n", cpu="3"), composite("top", 2), *x[:2], *y[:2], wait=60)
    world.apply(x[2], wait=120)
    world.apply(y[2], wait=30)
    world.delete(POD, "x-1", wait=40)
    facts = (fact for each in world.story("CompositePodGroup/default/top").items for fact in each.facts)
    assert [each for each in facts if "waited" in each] == [
        "waited 1m. Cause at the time: PodGroup x needs 2 Pods, and only 1 exists",
        "waited 2m. Cause at the time: PodGroup y needs 2 Pods, and only 1 exists",
        (
            "waited 30s. Cause at the time: it needs capacity for 4 Pods with 1 cpu each, "
            "and only 3 will fit, even on empty nodes"
        ),
        "has waited at least 40s: PodGroup x needs 2 Pods, and only 1 exists",
    ]


def test_a_story_ranks_the_jobs_in_its_way_as_its_life_does(world):
    world.apply(node("n", gpu=9), pod("small", gpu=1), pod("large", gpu=8), wait=1)
    world.apply(group("g", 1), pod("a", gpu=9, group="g"), wait=3600)
    world.delete(POD, "large", wait=3600)
    story = world.story()
    assert story.life.periods[-1].blockers == ("Pod/default/small", "Pod/default/large")
    assert "Pod small used the needed resources longest (2h, 2 GPU-hours)" in story.items[-1].facts
    assert story.items[-1].details.endswith("in its way: Pods default/small, default/large")


def test_deleted_composite_still_reports_its_missing_quorum(world):
    world.apply(node("n"), composite("top", 2), *group_with_pods("x", 1, [1], parent="top"), wait=60)
    before = why(world.cluster, COMPOSITE_POD_GROUP, "default/top").findings[0].text
    for kind, name in ((POD, "x-0"), (POD_GROUP, "x"), (COMPOSITE_POD_GROUP, "top")):
        world.delete(kind, name)
    assert "needs 2 groups with enough members, and only 1" in before
    assert why(world.cluster, COMPOSITE_POD_GROUP, "default/top").findings[0].text == before


def test_story_splits_waits_without_attempt_by_cause(world):
    world.apply(node("n"), group("g", 2), member("a"), wait=600)
    world.apply(member("b", schedulingGates=[{"name": "example.com/hold"}]), wait=60)
    world.apply(member("b"), wait=5)
    assert world.texts()[2] == (
        "2 Pods were created (over 10m); waited 10m. Cause at the time: it needs 2 Pods, and only 1 exists; "
        "waited 1m. Cause at the time: 1 of its 2 Pods still has the scheduling gate example.com/hold; "
        "then the gates were removed"
    )


def test_an_endless_pod_that_came_after_the_attempt_begins_another_wait(world):
    world.apply(node("n", cpu="2"), pod("holder", cpu="1", restartPolicy="Never"), wait=10)
    world.apply(group("g", 2), member("a"), member("b"), wait=50)
    world.apply(pod("latecomer", cpu="1", node="n"))
    world.delete(POD, "holder", wait=60)
    *_, first, second = world.story().items
    assert "latecomer" not in first.findings[0].text
    assert first.text.startswith("waited 50s. ")
    assert (second.time, second.count) == ("2026-01-01T00:01:00.000000Z", 1)
    assert "Pod latecomer (1), which runs until it is deleted" in second.findings[0].text


def test_a_pod_is_not_blamed_for_the_gate_of_another_member(world):
    world.apply(
        node("n"),
        group("g", 2),
        member("a"),
        member("b", schedulingGates=[{"name": "example.com/hold"}]),
        wait=60,
    )
    assert ": another Pod of its gang still has the scheduling gate" in world.texts("Pod/default/a")[1]
    assert ": it still has the scheduling gate" in world.texts("Pod/default/b")[1]


def test_a_tree_waits_while_it_is_below_its_minimum(world):
    leaves = [*group_with_pods("a", 1, [1], parent="top"), *group_with_pods("b", 1, [1], parent="top")]
    world.apply(node("n", cpu="2"), composite("top", 2), *leaves, wait=60)
    world.delete(POD, "b-0")
    world.apply(pod("b-1", cpu="2", group="b"), wait=3600)
    summary = world.story("CompositePodGroup/default/top").summary
    assert summary.startswith(("is waiting: ", "cannot start: "))
    assert "It ran for 1m, and has waited at least 1h" in summary


def test_story_reports_time_below_minimum_and_min_count_change(world):
    world.apply(node("n"), group("g", 2), member("a"), member("b"), wait=60)
    world.delete(POD, "b", wait=120)
    world.apply(group("g", 1), wait=60)
    summary, *rows = world.texts()
    assert (
        summary == "It has run twice, for at least 2m in total, and waited 2m after it was stopped. "
        "It was stopped by the deletion of a Pod once"
    )
    assert rows[-1] == "went from a minCount of 2 to 1"


def test_a_wait_whose_beginning_was_pruned_is_one_wait(world):
    world.apply(node("n", cpu="3"), *(pod(each, cpu="1") for each in ("r1", "r2", "r3")), wait=1)
    world.apply(group("g", 3), member("a"), member("b"), member("c"), wait=60)
    world.delete(POD, "r1", wait=60)
    position = world.cluster.position
    for name in ("r2", "r3"):
        world.delete(POD, name, wait=60)
    prune(world.cluster, position)
    world.cluster = Cluster.open(world.cluster.log.store, "default", clock=world.clock)
    summary, *rows = world.texts()
    (wait,) = (each for each in rows if "rejection" in each)
    assert wait.startswith(
        "waited 3m since 2026-01-01T00:00:01Z. Cause at the time: "
        "it needs capacity for 3 Pods with 1 cpu each, and only 1 will fit at best; at least "
    )
    assert "The log has only some of the events before" in summary


def test_a_gang_that_fits_during_its_backoff_is_not_said_to_lack_room(world):
    world.apply(node("n", cpu="2"), pod("r1", cpu="1"), wait=1)
    world.apply(group("g", 2), member("a"), member("b"))
    world.delete(POD, "r1")
    story = world.story()
    assert story.summary.startswith("is waiting: it fits now, but ganger has not tried it again")
    assert [period.cause.code for period in story.life.periods] == ["scheduling.resources"]


MEMBERS, RIVALS = st.sampled_from("abc"), st.sampled_from(["r1", "r2", "r3"])
ACTIONS = st.one_of(
    st.lists(MEMBERS, min_size=1, unique=True).map(lambda names: ("apply", *map(member, names))),
    st.lists(MEMBERS, min_size=1, unique=True).map(lambda names: ("delete", POD, *names)),
    RIVALS.map(lambda name: ("apply", pod(name, cpu="1"))),
    RIVALS.map(lambda name: ("apply", pod(name, cpu="1", priorityClassName="high"))),
    RIVALS.map(lambda name: ("delete", POD, name)),
    st.integers(1, 3).map(lambda count: ("apply", group("g", count))),
    st.sampled_from([("delete", POD_GROUP, "g"), ("apply", node("m", cpu="1"))]),
)
RUN_OF_AN_INSTANT = [
    (("delete", POD, "r1"), 0),
    (("apply", member("c")), 1),
    (("delete", POD, "a"), 0),
    (("apply", pod("r1", cpu="1")), 0),
]
REJECTED_AFTER_THE_CAUSE_CHANGED = [
    (("apply", pod("r2", cpu="1", priorityClassName="high")), 0),
    (("apply", member("c")), 45),
    (("apply", group("g", 1)), 2),
    (("apply", pod("r3", cpu="1", priorityClassName="high")), 1),
    (("delete", POD, "r2"), 1),
]
PREEMPTED_AS_IT_STARTS = [
    (("delete", POD, "r1"), 1),
    (("apply", pod("r3", cpu="1", priorityClassName="high")), 1),
    (("apply", group("g", 1)), 45),
]
SPARE_POD_AT_THE_END_OF_A_RUN = [
    (("apply", member("c")), 45),
    (("apply", group("g", 1)), 2),
    (("apply", pod("r3", cpu="1", priorityClassName="high")), 1),
    (("apply", node("m", cpu="1")), 1),
    (("delete", POD, "r1"), 1),
    (("apply", group("g", 3)), 0),
]


@pytest.mark.slow
@given(st.lists(st.tuples(ACTIONS, st.sampled_from([0, 1, 45])), min_size=8, max_size=25))
@example(actions=[(("delete", POD, "b"), 45), (("apply", member("b")), 0)]).via("a rejection at the end")
@example(actions=RUN_OF_AN_INSTANT)
@example(actions=[*REJECTED_AFTER_THE_CAUSE_CHANGED, (("apply", member("a")), 45)])
@example(
    actions=[*REJECTED_AFTER_THE_CAUSE_CHANGED, (("delete", POD, "r1"), 1), (("apply", group("g", 2)), 0)]
)
@example(actions=SPARE_POD_AT_THE_END_OF_A_RUN)
@example(actions=PREEMPTED_AS_IT_STARTS)
def test_counts_and_durations_in_story_match_logged_events(tmp_path_factory, actions):
    with closing(open_store(str(tmp_path_factory.mktemp("story") / "s.db"), create=True)) as store:
        world = World(store)
        world.apply(HIGH, node("n", cpu="2"), pod("r1", cpu="1"), wait=1)
        world.apply(group("g", 2), member("a"), member("b"), wait=1)
        for (verb, *arguments), seconds in actions:
            position = world.cluster.position
            try:
                getattr(world, verb)(*arguments, wait=seconds)
            except GangerError:
                assert world.cluster.position == position  # such as a Pod that does not exist
        story, now = world.story(), world.clock.now()
        log = [world.cluster.event(each + 1) for each in range(world.cluster.position)]
        lives = {
            uid: build_story_page(Excerpt(world.cluster, Ref.parse(GANG), uid=uid)).life
            for uid in {each.uid for each in story.items}
        }
    own = [each for each in log if GANG in ev.subjects_of_event(each.payload)]
    _check_pod_counts(story.items, own)
    _check_waits(story.items, lives, own, log)
    uids = [
        msgspec.json.decode(e.payload.object)["metadata"]["uid"]
        for e in own
        if isinstance(e.payload, ev.PodGroupAdded)
    ]
    assert [each.uid for each in story.items if each.type == "PodGroupAdded"] == uids
    if len({each.uid for each in story.items}) == 1 and (ran := _time_with_minimum(own, now)):
        assert re.search(f"for (at least )?{format_two_units(ran)}\\b", story.summary)


def _check_pod_counts(items, own):
    logged = Counter(type(each.payload).__name__ for each in own)
    for name in ("PodAdded", "PodBound", "PodEvicted", "PodDeleted"):
        rows = [each for each in items if each.type == name and each.count]  # else another job's event
        for row in rows:
            number = re.match(r"(\d+) Pods", row.text)
            assert row.count == (int(number[1]) if number else 1), row.text
            assert "more time" not in row.text
        missing = logged[name] - sum(each.count for each in rows)
        assert 0 <= missing <= (logged["PodEvicted"] if name == "PodDeleted" else 0)


def _check_waits(items, lives, own, log):
    failed = [e for e in own if isinstance(e.payload, ev.GroupAttempted) and e.payload.outcome != "scheduled"]
    rows = [each for each in items if each.type == "GroupAttempted"]
    assert [_number(r"(\d+) rejection", each.text) for each in rows] == [each.count for each in rows]
    assert sum(each.count for each in rows) == len(failed)
    pods = (msgspec.json.decode(e.payload.object) for e in log if isinstance(e.payload, ev.PodAdded))
    urgent = {each["metadata"]["uid"] for each in pods if each["spec"].get("priorityClassName")}
    for row in rows:  # a higher priority does not overtake
        ends = (e for e in own if e.position > row.position and isinstance(e.payload, ev.PodBound))
        if "it started" not in row.text or "used the needed resources" not in row.text:
            continue
        begin, end = log[row.position - 1], next(ends, None)
        if end is None:  # a gang that has bound Pods can also start because its minimum is lowered
            assert any(e.position > row.position and isinstance(e.payload, ev.PodGroupUpdated) for e in own)
            continue
        if any(
            isinstance(e.payload, ev.PodBound | ev.PodDeleted | ev.Deleted)
            for e in own
            if e.position < end.position
        ):
            continue  # it has waited since a later creation
        created = {e.payload.key: e.at for e in log[: begin.position] if isinstance(e.payload, ev.PodAdded)}
        later = set()
        for event in log[begin.position : end.position - 1]:
            if isinstance(event.payload, ev.PodAdded):
                created[event.payload.key] = event.at
            elif isinstance(event.payload, ev.PodBound) and created[event.payload.pod] > own[0].at:
                later.add(event.payload.uid)
        assert _number(r"(\d+) later job", row.text) == len(later - urgent), row.text
        # Another job can change the cause, and so begin the row's wait, before the next rejection.
        *_, period = (each for each in lives[row.uid].periods if each.position <= row.position)
        since = log[period.position - 1].at
        until = _end_of_wait(own, end)
        assert until == since or re.match(f"waited {format_two_units(until - since)}(\\.| since)", row.text)


def _end_of_wait(own, binding):
    """Return when the gang began to run. A run that ends in the instant of its binding does not count."""
    times = sorted({each.at for each in own if each.at >= binding.at})
    runs = (at for at in times if _time_with_minimum([each for each in own if each.at <= at], at + 1))
    return next(runs, binding.at)


def _number(pattern, text):
    return int(found[1]) if (found := re.search(pattern, text)) else 0


def _time_with_minimum(own, now):
    """Sum the time until the gang's deletion in which it had minCount Pods on nodes that were no victims."""
    running = set()
    minimum = total = 0
    for event, until in zip(own, [*(each.at for each in own[1:]), now], strict=True):
        match event.payload:
            case ev.PodGroupDeleted():
                break
            case ev.PodGroupAdded() | ev.PodGroupUpdated() if event.payload.object:
                spec = msgspec.json.decode(event.payload.object)["spec"]
                minimum = spec["schedulingPolicy"]["gang"]["minCount"]
            case ev.PodBound(pod=key):
                running.add(key)
            case ev.PodDeleted(key=key) | ev.PodEvicted(pod=key):
                running.discard(key)
        if len(running) >= minimum:
            total += until - event.at
    return total


def waits_of(world, subject):
    return [fact for each in world.story(subject).items for fact in each.facts if "waited" in fact]


@pytest.mark.parametrize("subject", ["PodGroup/default/z", "Pod/default/z-0"])
def test_a_part_of_a_tree_has_a_wait_for_each_other_group_that_blocks(world, subject):
    x, y, z = (group_with_pods(name, 2, [1, 1], parent="top") for name in "xyz")
    world.apply(node("n", cpu="3"), composite("top", 3), *x[:2], *y[:2], *z, wait=60)
    world.apply(x[2], wait=120)
    world.apply(y[2], wait=30)
    world.delete(POD, "x-1", wait=40)
    waits_of_tree = waits_of(world, "CompositePodGroup/default/top")
    expected = [wait.replace("it needs", "CompositePodGroup top needs") for wait in waits_of_tree]
    assert waits_of(world, subject) == expected
    *_, before, last = world.story(subject).items
    excerpt = Excerpt(world.cluster, Ref.parse(subject))
    assert build_story_page(excerpt, after=before.position).items == (last,)


def test_a_group_neither_starts_nor_waits_by_an_attempt_for_its_sibling(world):
    small, large = (
        group_with_pods(name, 1, [cpus], parent="top") for name, cpus in (("small", 2), ("large", 9))
    )
    world.apply(node("n", cpu="1"), composite("top", 1), *small, *large, wait=60)
    world.apply(node("m", cpu="2"), wait=60)
    assert world.texts("PodGroup/default/small")[-1] == "Pod small-0 bound to m"
    for subject in ("PodGroup/default/large", "Pod/default/large-0"):
        assert "it started" not in " ".join(world.texts(subject))


def test_a_tree_that_is_created_object_by_object_has_no_rounds(world):
    world.apply(node("n"), composite("top", 4))
    for name in "xyz":
        for each in group_with_pods(name, 1, [1], parent="top"):
            world.apply(each)
    world.wait(60)
    assert world.texts("CompositePodGroup/default/top")[2:] == [
        "3 PodGroups were created",
        (
            "3 Pods were created; has waited at least 1m: "
            "it needs 4 groups with enough members, and only 3 have enough"
        ),
    ]


def test_the_details_of_a_wait_stand_below_that_wait(world):
    world.apply(node("n"), group("g", 2), member("a"), wait=600)
    world.apply(member("b", schedulingGates=[{"name": "example.com/hold"}]), wait=60)
    world.apply(member("b"), wait=5)
    text = render_story(Ref.parse(GANG), world.story()).plain
    assert text.index("waited 10m") < text.rindex("it needs 2 Pods") < text.index("waited 1m. ")
