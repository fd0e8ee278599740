"""The fields that must be equal in all members of a group. Texts: kube-scheduler 1.37."""

import pytest

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from support.objects.build import MemoryLog, group, node, pod

SAME = "all pods in a single pod group should have the same"


def priority_error(pod: int, group: int) -> str:
    return f"{SAME} priority as the pod group's priority, got {pod} and {group}"


def policy_error(pod: str, group: str) -> str:
    return f"{SAME} preemption policy as the pod group's preemption policy, got {pod} and {group}"


def scheduler_error(this: str, first: str) -> str:
    return f'{SAME} .spec.schedulerName set, got: "{this}" and "{first}"'


def member(name: str, **spec: object) -> dict:
    return pod(f"g-{name}", group="g", **spec)


@pytest.mark.parametrize(
    ("objects", "fault"),
    [
        pytest.param([group("g", 1, priority=5), member("a", priority=5)], None, id="all alike"),
        pytest.param(
            [group("g", 1), member("a", cpu="1"), member("b", gpu=1)], None, id="requests may differ"
        ),
        pytest.param([group("g", 1, priority=5), member("a")], priority_error(0, 5), id="priority below"),
        pytest.param(
            [group("g", 1), member("a"), member("b", priority=7)], priority_error(7, 0), id="one above"
        ),
        pytest.param(
            [
                group("g", 1, priority=5),
                member("a", priority=5),
                member("b", priority=5, node="n"),
                member("c", priority=9, node="n"),
            ],
            priority_error(9, 5),
            id="a running member's priority",
        ),
        pytest.param(
            [group("g", 1), member("a", preemptionPolicy="Never")],
            policy_error("Never", "PreemptLowerPriority"),
            id="policy",
        ),
        pytest.param(
            [group("g", 1, preemptionPolicy="Never"), member("a", preemptionPolicy="Never"), member("b")],
            policy_error("PreemptLowerPriority", "Never"),
            id="policy of one",
        ),
        pytest.param(
            [group("g", 1), member("a"), member("b", node="n", schedulerName="other")],
            scheduler_error("other", "default-scheduler"),
            id="a running member's scheduler",
        ),
        pytest.param(
            [group("g", 1), member("a"), member("b", schedulerName="other")],
            None,
            id="a waiting member of another scheduler is not asked",
        ),
        pytest.param(
            [group("g", 1), member("a"), member("b", priority=7, preemptionPolicy="Never")],
            priority_error(7, 0),
            id="priority before policy",
        ),
        pytest.param(
            [group("g", 1), member("a", priority=3), member("b", node="n", schedulerName="other")],
            priority_error(3, 0),
            id="waiting members before running ones",
        ),
        pytest.param(
            [group("g", 1), member("a", priority=3), member("b", priority=4)],
            priority_error(4, 0),
            id="the first that is tried",
        ),
    ],
)
def test_attempt_fails_with_first_priority_policy_or_scheduler_mismatch(
    objects: list[dict], fault: str | None
) -> None:
    decision = decide(MemoryLog(node("n"), *objects).state, 0)
    assert decision is not None
    attempt = decision.attempt
    if fault is None:
        assert attempt.outcome == "scheduled"
        return
    (found,) = attempt.groups
    assert (attempt.outcome, found.status, found.message, found.text) == ("error", "Error", fault, fault)
    assert len(decision.payloads) == 1
    assert set(found.untried) == decision.pods


def test_one_member_with_other_priority_leaves_whole_group_unbound() -> None:
    story = MemoryLog(node("n"), group("g", 1), member("a"), member("b"), member("c", priority=1)).decide()
    assert [each.node for each in story.state.pods.values()] == [None, None, None]


def test_members_with_different_configured_scheduler_names_are_an_error() -> None:
    story = MemoryLog(node("n")).append(ev.SchedulerConfigured(scheduler_names=("default-scheduler", "mine")))
    story.add(group("g", 1), member("a", schedulerName="mine"), member("b"))
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.attempt.groups[0].text == scheduler_error("default-scheduler", "mine")


def test_terminating_member_with_other_priority_still_fails_the_group() -> None:
    """Terminating members are skipped only after this check."""
    story = MemoryLog(node("n"), group("g", 1), member("a"), member("b", priority=9))
    story.append(ev.PodUpdated(key="default/g-b", group="default/g", deletion=ev.Deletion(at=0, grace=0)))
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.attempt.skipped == ()
    assert decision.attempt.groups[0].text == priority_error(9, 0)
