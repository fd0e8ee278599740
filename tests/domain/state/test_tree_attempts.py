"""How the fold takes attempts at trees, whoever made them: conditions, backoff, who is left."""

import pytest
from msgspec import structs

from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import StatusCondition
from ganger.domain.queue.queue import LastOutcome
from support.objects.build import VIRTUAL_START_US, MemoryLog, composite, event_for_manifest, group, node, pod

ROOT = "CompositePodGroup/default/root"


def under(parent: str) -> dict[str, str]:
    return {"parentCompositePodGroupName": parent}


def tree(*, pods: int = 1) -> MemoryLog:
    """A root of two PodGroups, `a` and `b`, each with so many Pods."""
    story = MemoryLog(node("n"), node("m"), composite("root", 1))
    story.add(group("a", 1, **under("root")), group("b", 1, **under("root")))
    for name in "ab":
        story.add(*(pod(f"{name}-{number}", group=name) for number in range(pods)))
    return story


def finding(subject: str, status: str, message: str = "", **fields: object) -> ev.GroupFinding:
    return ev.GroupFinding(
        group=subject, status=status, message=message, created=1, minimum=1, policy="gang", **fields
    )


def attempted(story: MemoryLog, outcome: str, *found: ev.GroupFinding) -> ev.GroupAttempted:
    entity = story.state.queue.entities[ROOT]
    return ev.GroupAttempted(
        at=story.now,
        entity=ROOT,
        groups=found,
        number=entity.attempts + 1,
        outcome=outcome,
        scheduler="s",
        snapshot=story.state.position,
    )


def bound(name: str, to: str = "n") -> ev.PodBound:
    return ev.PodBound(pod=f"default/{name}", uid=f"uid-of-{name}", group=f"default/{name[0]}", node=to)


def test_tree_attempt_sets_conditions_on_composite_groups_and_pods() -> None:
    story = tree()
    why = finding("PodGroup/default/b", "Unschedulable", "why", untried=("default/b-0",), text="short")
    story.append(
        attempted(
            story,
            "scheduled",
            finding(ROOT, "Success"),
            finding("PodGroup/default/a", "Success"),
            why,
        ),
        bound("a-0"),
    )
    state = story.state
    scheduled = StatusCondition("True", "Scheduled", "", VIRTUAL_START_US)
    assert state.composites["default/root"].condition == scheduled
    assert state.composites["default/root"].revision == story.state.position - 1
    assert state.groups["default/a"].condition == scheduled
    assert state.groups["default/b"].condition == StatusCondition(
        "False", "Unschedulable", "why", VIRTUAL_START_US
    )
    assert state.pods["default/b-0"].condition == StatusCondition(
        "False", "Unschedulable", "short", VIRTUAL_START_US
    )


def test_scheduled_condition_of_composite_stays_true_after_failed_attempt() -> None:
    story = tree()
    story.append(attempted(story, "scheduled", finding(ROOT, "Success")), bound("a-0"))
    story.append(attempted(story, "unschedulable", finding(ROOT, "Unschedulable", "no")))
    condition = story.state.composites["default/root"].condition
    assert condition is not None
    assert condition.status == "True"


@pytest.mark.parametrize(
    ("pods", "failures", "seconds"),
    [
        pytest.param(1, 1, 2, id="once"),
        pytest.param(1, 6, 15, id="two Pods, at most 10 s times the square root of 2"),
        pytest.param(2, 6, 21, id="four Pods"),
    ],
)
def test_max_backoff_of_tree_scales_with_pod_count_of_all_its_groups(
    pods: int, failures: int, seconds: int
) -> None:
    story = tree(pods=pods)
    for _ in range(failures):
        story.append(attempted(story, "unschedulable", finding(ROOT, "Unschedulable", "no")))
    entity = story.state.queue.entities[ROOT]
    assert (entity.unschedulable, entity.due_us) == (failures, story.now + seconds * SECOND)


def test_partly_bound_tree_retains_queue_timestamp_for_remaining_pods() -> None:
    story = tree(pods=2).wait(5)
    before = story.state.queue.entities[ROOT]
    since, first = before.timestamp, before.arrival
    story.append(attempted(story, "scheduled"), bound("a-0"), bound("a-1"))
    entity = story.state.queue.entities[ROOT]
    assert (entity.verdict, entity.timestamp) == (LastOutcome.UNTRIED, since)
    assert entity.arrival == story.state.pods["default/b-0"].arrival > first
    story.append(bound("b-0"), bound("b-1"))
    assert not story.state.queue.entities


def test_pod_added_during_successful_tree_attempt_gets_fresh_queue_entry() -> None:
    story = tree().wait(3)
    attempt = attempted(story, "scheduled")
    story.add(pod("b-9", group="b")).wait(4)
    story.append(attempt, bound("a-0"), bound("b-0"))
    entity = story.state.queue.entities[ROOT]
    assert (entity.attempts, entity.timestamp) == (0, story.now - 4 * SECOND)


def test_tree_attempt_increments_attempt_count_of_pods_in_all_groups() -> None:
    story = tree()
    story.append(attempted(story, "unschedulable", finding(ROOT, "Unschedulable", "no")))
    assert [story.state.pods[f"default/{name}-0"].attempts for name in "ab"] == [1, 1]


@pytest.mark.parametrize(
    "change",
    [
        *(
            pytest.param(
                event_for_manifest(group(name, 1, **under("root")), "Updated"), id=f"{name} is updated"
            )
            for name in "ab"
        ),
        pytest.param(event_for_manifest(group("c", 1, **under("root"))), id="a PodGroup without Pods comes"),
        pytest.param(
            event_for_manifest(composite("more", 1, **under("inner"))),
            id="a composite without children comes",
        ),
        pytest.param(
            ev.CompositePodGroupDeleted(key="default/inner", uid="uid-of-inner"),
            id="a composite without children goes",
        ),
    ],
)
def test_change_to_any_group_in_unschedulable_tree_requeues_the_tree(change: ev.Payload) -> None:
    story = tree().add(composite("inner", 1, **under("root")))
    story.append(attempted(story, "unschedulable", finding(ROOT, "Unschedulable", "no")))
    assert not story.state.queue.is_woken(story.state.queue.entities[ROOT])
    story.append(change)
    assert story.state.queue.is_woken(story.state.queue.entities[ROOT])


def test_a_nomination_of_one_member_does_not_wake_its_own_tree() -> None:
    story = tree()
    nominated = ev.PodNominated(pod="default/a-0", uid="uid-of-a-0", group="default/a", node="n")
    story.append(nominated)
    changed = story.state.queue.entities[ROOT].changed
    story.append(structs.replace(nominated, pod="default/b-0", uid="uid-of-b-0", group="default/b"))
    assert story.state.queue.entities[ROOT].changed == changed
    story.add(pod("other", node="n"))
    assert story.state.queue.entities[ROOT].changed == story.state.position


def test_eviction_sets_disruption_condition_only_up_to_mode_all_ancestor() -> None:
    story = MemoryLog(node("n"), composite("top"), group("a", **under("root")))
    story.add(composite("root", disruptionMode={"all": {}}, **under("top")))
    story.add(pod("a-0", group="a", node="n"))
    story.append(
        ev.PodEvicted(
            at=VIRTUAL_START_US,
            grace=0,
            group="default/a",
            message="gone",
            node="n",
            pod="default/a-0",
            preemptor="Pod/default/x",
            uid="uid-of-a-0",
        )
    )
    goes = StatusCondition("True", "PreemptionByScheduler", "gone", VIRTUAL_START_US)
    assert story.state.groups["default/a"].disruption == goes
    assert story.state.composites["default/root"].disruption == goes
    assert story.state.composites["default/top"].disruption is None
