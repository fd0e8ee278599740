"""Pods of incomplete group trees get a condition after five minutes, which names the flaw."""

from collections.abc import Sequence

import msgspec
import pytest

from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import StatusCondition
from ganger.domain.state.conditions import with_current_condition
from support.objects.build import VIRTUAL_START_US, MemoryLog, composite, event_for_manifest, group, node, pod

SILENCE = 300 * SECOND


def under(parent: str) -> dict[str, str]:
    return {"parentCompositePodGroupName": parent}


def condition_at(story: MemoryLog, name: str, now: int) -> StatusCondition | None:
    return with_current_condition(story.state, story.state.pods[f"default/{name}"], now).condition


@pytest.mark.parametrize(
    ("objects", "message"),
    [
        pytest.param([], "pod group default/g not found in workload forest", id="no group"),
        pytest.param(
            [group("g", **under("c"))],
            "composite pod group default/c not found in workload forest",
            id="no parent",
        ),
        pytest.param(
            [group("g", **under("c")), composite("c", **under("d"))],
            "composite pod group default/d not found in workload forest",
            id="no grandparent",
        ),
        pytest.param(
            [group("g", **under("c")), composite("c", **under("c"))],
            "cycle detected in hierarchy: g -> c -> c",
            id="its own parent",
        ),
        pytest.param(
            [group("g", **under("a")), composite("a", **under("b")), composite("b", **under("a"))],
            "cycle detected in hierarchy: g -> a -> b -> a",
            id="a ring",
        ),
        pytest.param(
            [
                group("g", **under("c1")),
                *(composite(f"c{level}", **under(f"c{level + 1}")) for level in range(1, 32)),
                composite("c32"),
            ],
            "hierarchy depth 33 exceeds maximum tree depth 32",
            id="too deep",
        ),
        pytest.param([group("g", 2)], None, id="whole, and below its minimum"),
        pytest.param([group("g", **under("c")), composite("c", 2)], None, id="whole, and without a quorum"),
    ],
)
def test_pod_of_broken_group_tree_gets_condition_after_five_minutes(
    objects: Sequence[dict], message: str | None
) -> None:
    story = MemoryLog(node("n"), *objects, pod("p", group="g"))
    assert condition_at(story, "p", VIRTUAL_START_US + SILENCE - 1) is None
    reported = (
        None
        if message is None
        else StatusCondition("False", "Unschedulable", message, VIRTUAL_START_US + SILENCE)
    )
    assert condition_at(story, "p", VIRTUAL_START_US + SILENCE) == reported
    assert condition_at(story, "p", VIRTUAL_START_US + 10 * SILENCE) == reported


def test_five_minute_condition_delay_starts_when_pod_group_is_deleted() -> None:
    story = MemoryLog(group("g", 2), pod("p", group="g")).wait(1000)
    story.append(ev.PodGroupDeleted(key="default/g", uid="uid-of-g"))
    assert condition_at(story, "p", story.now + SILENCE - 1) is None
    assert condition_at(story, "p", story.now + SILENCE) is not None


def test_pod_joining_long_missing_group_gets_its_condition_at_once() -> None:
    story = MemoryLog(pod("p", group="g")).wait(1000).add(pod("q", group="g"))
    found = condition_at(story, "q", story.now)
    assert found is not None
    assert found.since == story.now


def test_old_condition_stays_until_new_tree_flaw_is_five_minutes_old() -> None:
    story = MemoryLog(group("g", **under("c")), pod("p", group="g"), pod("q", group="g")).wait(301)
    before = condition_at(story, "p", story.now)
    assert before is not None
    story.add(composite("c", **under("d")))
    assert story.state.pods["default/p"].revision == story.state.position
    assert condition_at(story, "p", story.now) == before
    found = condition_at(story.wait(300), "p", story.now)
    assert found is not None
    assert found.message == "composite pod group default/d not found in workload forest"
    assert found.since == before.since


@pytest.mark.parametrize(
    ("change", "message"),
    [
        pytest.param(
            [event_for_manifest(composite("c", **under("c"))), event_for_manifest(group("g", **under("c")))],
            "cycle detected in hierarchy: g -> c -> c",
            id="the group comes, into a ring",
        ),
        pytest.param(
            [
                ev.PodBound(pod="default/q", uid="uid-of-q", node="n"),
                ev.BindingFailed(pod="default/q", uid="uid-of-q", node="n", message="no"),
            ],
            "pod group default/g not found in workload forest",
            id="a member's binding fails",
        ),
        pytest.param(
            [ev.PodBound(pod="default/q", uid="uid-of-q", node="n")],
            "pod group default/g not found in workload forest",
            id="an older member is bound",
        ),
        pytest.param(
            [event_for_manifest(pod("r", group="g", gates=["a/b"]))],
            "pod group default/g not found in workload forest",
            id="a gated member holds all of them",
        ),
        pytest.param(
            [ev.PodUpdated(key="default/p", status=msgspec.Raw(b'{"phase":"Failed"}'))],
            "pod group default/g not found in workload forest",
            id="it is reported to have failed",
        ),
        pytest.param(
            [ev.SchedulerConfigured(scheduler_names=("other",))],
            "pod group default/g not found in workload forest",
            id="another scheduler's from now on",
        ),
    ],
)
def test_incomplete_tree_condition_and_its_time_survive_later_events(
    change: list[ev.Payload], message: str
) -> None:
    story = MemoryLog(node("n"), pod("q", group="g"), pod("p", group="g")).wait(1000)
    before = condition_at(story, "p", story.now)
    assert before is not None
    story.append(*change)
    found = condition_at(story, "p", story.now)
    assert found is not None
    assert (found.message, found.since) == (message, before.since)


def test_unschedulable_message_stays_five_minutes_after_group_deletion() -> None:
    story = MemoryLog(group("g", 1), pod("p", group="g")).decide()
    refused = condition_at(story, "p", story.now)
    assert refused is not None
    story.append(ev.PodGroupDeleted(key="default/g", uid="uid-of-g"))
    assert condition_at(story, "p", story.now + SILENCE - 1) == refused
    found = condition_at(story, "p", story.now + SILENCE)
    assert found is not None
    assert "not found" in found.message
    assert found.since == refused.since


def test_next_incomplete_report_returns_when_next_condition_is_due() -> None:
    story = (
        MemoryLog(pod("p", group="g")).wait(10).add(pod("q", group="h"), pod("r", gates=["a/b"], group="i"))
    )
    queue = story.state.queue
    assert queue.next_incomplete_report_time(VIRTUAL_START_US) == VIRTUAL_START_US + SILENCE
    assert queue.next_incomplete_report_time(VIRTUAL_START_US + SILENCE - 1) == VIRTUAL_START_US + SILENCE
    assert (
        queue.next_incomplete_report_time(VIRTUAL_START_US + SILENCE)
        == VIRTUAL_START_US + SILENCE + 10 * SECOND
    )
    story.add(group("h", 1))
    assert queue.next_incomplete_report_time(VIRTUAL_START_US + SILENCE) is None


def test_condition_of_a_member_outlives_the_deletion_of_its_group() -> None:
    story = MemoryLog(group("g", **under("c")), pod("p", group="g")).wait(301)
    before = condition_at(story, "p", story.now)
    assert before is not None
    story.append(ev.PodGroupDeleted(key="default/g", uid="uid-of-g"))
    assert story.state.pods["default/p"].condition == before
