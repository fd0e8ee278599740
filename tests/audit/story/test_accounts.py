"""A story reads like an account: each fact once, with victims, blockers and spare Pods told as such."""

import pytest

from ganger.audit.story.items import LineKind
from ganger.audit.story.story import build_story_page
from ganger.cli.text.history import render_story
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.excerpt import Excerpt
from support.objects.build import group, node, pod
from support.questions.story_world import GANG, HIGH, member
from support.running.advising import Advising

CAUSE = "it needs 2 nodes with 1 cpu, and there is only 1"


def printed(world):
    return " ".join(render_story(Ref.parse(GANG), world.story()).plain.split())


def lines(story, *kinds):
    return [line.text for item in story.items for line in item.typed_lines if line.kind in kinds]


@pytest.mark.parametrize("starts", [False, True], ids=["waiting", "started"])
def test_one_wait_has_its_length_and_its_cause_once(world, starts):
    world.apply(node("n", cpu="1"), group("g", 2), member("a"), member("b"), wait=420)
    if starts:
        world.apply(node("m", cpu="1"), wait=5)
    text = printed(world)
    assert (text.count("7m"), text.count(CAUSE)) == (1, 1), text


def test_the_present_one_of_two_waits_has_its_own_length(world):
    world.apply(node("n", cpu="1"), group("g", 2), member("a"), wait=120)
    world.apply(member("b"), wait=420)
    text = printed(world)
    assert [text.count(each) for each in ("waited 2m", "7m", "9m", CAUSE)] == [1, 1, 1, 1], text


def test_a_preemptor_names_its_victim_and_blames_no_bystander(world):
    world.apply(HIGH, node("n", cpu="1"), node("m", cpu="4"), pod("victim", cpu="1", node="n"))
    world.apply(pod("bystander", cpu="4", node="m", priorityClassName="high"), wait=60)
    gang = group("g", 1)
    gang["spec"]["priorityClassName"] = "high"
    world.apply(gang, member("a", priorityClassName="high"), wait=60)
    story = world.story()
    assert lines(story, LineKind.VICTIMS, LineKind.BLOCKERS, LineKind.END) == [
        "it preempted Pod default/victim",
        "it started after its victims had stopped",
    ]
    hidden = build_story_page(Excerpt(world.cluster, Ref.parse(GANG)), sees=lambda each: "victim" not in each)
    assert lines(hidden, LineKind.VICTIMS) == ["it preempted a Pod in another namespace"]


def test_a_preemptor_names_a_victim_that_stops_at_once(world):
    victim = pod("victim", cpu="1", node="n", terminationGracePeriodSeconds=0)
    world.apply(HIGH, node("n", cpu="1"), victim, wait=60)
    world.apply(pod("urgent", cpu="1", priorityClassName="high"), wait=60)
    story = build_story_page(Excerpt(world.cluster, Ref.parse("Pod/default/urgent")))
    assert lines(story, LineKind.VICTIMS) == ["it preempted Pod default/victim"]


def test_the_wait_of_a_spare_pod_is_no_wait_of_the_gang(world):
    world.apply(node("n", cpu="2"), group("g", 2), *map(member, "abc"), wait=600)
    (lasting,) = lines(world.story(), LineKind.WAIT, LineKind.SPARE_WAIT)
    assert lasting.startswith("1 spare Pod has waited at least 10m: ")
    world.apply(node("m", cpu="1"), wait=60)
    story = world.story()
    assert (story.life.waited_seconds, lines(story, LineKind.WAIT)) == (0, [])
    assert lines(story, LineKind.SPARE_WAIT)[0].startswith("1 spare Pod waited 10m. ")
    assert lines(story, LineKind.END) == ["more of its Pods got nodes after node m was created"]


def test_the_wait_of_a_spare_pod_ends_when_the_gang_needs_it(world):
    world.apply(node("n", cpu="2"), group("g", 2), *map(member, "abc"), wait=600)
    world.apply(group("g", 3), wait=300)
    story = world.story()
    assert lines(story, LineKind.SPARE_WAIT)[0].startswith("1 spare Pod waited 10m. ")
    assert lines(story, LineKind.WAIT)[0].startswith("has waited at least 5m: ")


def test_a_cause_that_begins_without_an_event_of_the_gang_has_a_row(world):
    world.apply(node("n", cpu="2"), pod("holder", cpu="1", restartPolicy="Never"))
    world.apply(group("g", 2), member("a"), member("b"), wait=60)
    world.apply(pod("endless", cpu="1", node="n"), wait=120)
    story = world.story()
    *_, first, second = story.items
    assert [each.position for each in story.life.periods[1:]] == [second.position]
    assert (first.count, second.count, second.kinds[0]) == (1, 0, LineKind.WAIT)
    assert first.text.startswith("waited 1m. ")
    assert second.text.startswith("has waited at least 2m: ")


def test_a_change_between_two_waits_is_named_once(world):
    world.apply(node("n", cpu="1"), pod("holder", cpu="1", restartPolicy="Never"), wait=60)
    world.apply(group("g", 1), member("a"), wait=60)
    world.apply(node("n", cpu="1") | {"spec": {"unschedulable": True}}, wait=60)
    assert printed(world).count("node n was cordoned") == 1


def test_spare_pods_that_preempt_have_one_wait_with_their_victim(world):
    world.apply(HIGH, node("n", cpu="2"), pod("victim", cpu="1"), wait=60)
    gang = group("g", 1)
    gang["spec"]["priorityClassName"] = "high"
    world.apply(gang, *(member(each, priorityClassName="high") for each in "ab"), wait=60)
    story = world.story()
    assert len(lines(story, LineKind.SPARE_WAIT)) == 1
    assert lines(story, LineKind.VICTIMS) == ["it preempted Pod default/victim"]


@pytest.mark.parametrize(("rounds", "rows"), [(3, 3), (12, 2)])
def test_only_a_long_story_folds_its_rounds(world, rounds, rows):
    world.apply(node("n", cpu="2"), group("g", 2), member("a"), member("b"), wait=60)
    for _ in range(rounds):
        world.delete(POD, "b", wait=60)
        world.apply(member("b"), wait=60)
    deletions = [each for each in world.story().items if each.type == "PodDeleted"]
    assert (len(deletions), sum(each.count for each in deletions)) == (rows, rounds)
    assert all(len(each.kinds) == len(each.facts) for each in deletions)


def test_a_wait_without_a_rejection_names_the_jobs_in_its_way(sqlite_store):
    holder = pod("holder", cpu="1", node="n", restartPolicy="Never")
    record = Advising(sqlite_store, node("n", cpu="1"), holder)
    record.see(pod("late", cpu="1"), after_us=60 * SECOND)
    record.see(node("elsewhere", cpu="0"), after_us=600 * SECOND)
    (item,) = build_story_page(Excerpt(record.cluster, Ref.parse("Pod/default/late"))).items
    assert (item.type, item.details) == ("PodAdded", "in its way: Pod default/holder")


def test_a_gang_that_lost_all_its_pods_says_how(world):
    world.apply(HIGH, node("n", cpu="2"), group("g", 2), member("a"), member("b"), wait=60)
    world.apply(pod("urgent", cpu="2", priorityClassName="high"), wait=600)
    cause = "it was preempted by {}, and has no Pods left"
    assert world.story().life.periods[-1].cause.summary == cause.format("Pod urgent")
    hidden = build_story_page(Excerpt(world.cluster, Ref.parse(GANG)), sees=lambda each: "urgent" not in each)
    assert hidden.life.periods[-1].cause.summary == cause.format("a Pod in another namespace")
