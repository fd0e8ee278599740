"""The queue as people read it."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.interpreting.describing.next_try import next_try_us
from ganger.interpreting.describing.queue_listing import list_queue
from support.objects.build import VIRTUAL_START_US, Manifest, MemoryLog, composite, group, node, pod
from support.objects.trees import group_with_pods, rack


def test_queue_lists_entities_by_lane_in_scheduling_order() -> None:
    story = MemoryLog(node("n1", gpu=1), pod("big", gpu=2)).decide()
    story.wait(5).add(group("g", 2), pod("g-0", group="g"), pod("held", gates=["quota"]))
    story.wait(5).add(pod("late"), pod("soon", priority=7))

    line = list_queue(story.state, story.now)

    assert (line.position, line.time) == (story.state.position, "2026-01-01T00:00:10.000000Z")
    told = [(each.entity, each.lane, each.place, each.priority) for each in line.waiters]
    assert told == [
        ("Pod/default/soon", "active", 1, 7),
        ("Pod/default/late", "active", 2, 0),
        ("Pod/default/big", "unschedulable", 1, 0),
        ("PodGroup/default/g", "gated", 1, 0),
        ("Pod/default/held", "gated", 2, 0),
    ]


def test_queue_entry_has_lane_position_pods_attempts_and_retry_time() -> None:
    members = [pod(f"g-{number}", gpu=1, group="g") for number in range(2)]
    story = MemoryLog(node("n1", gpu=1), group("g", 2), *members).decide()

    (waiter,) = list_queue(story.state, VIRTUAL_START_US).waiters

    assert (waiter.lane, waiter.place, waiter.pods, waiter.attempts) == ("backoff", 1, 2, 1)
    assert waiter.since == "2026-01-01T00:00:00.000000Z"
    assert waiter.due == "2026-01-01T00:00:02.000000Z"
    (later,) = list_queue(story.state, VIRTUAL_START_US + 60 * SECOND).waiters
    assert (later.lane, later.due) == ("unschedulable", None)


TIGHT = node("n", cpu="1", memory="1Gi", gpu=1)
NEAR = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
    {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "web"}}}
]}}  # fmt: skip


@pytest.mark.parametrize(
    ("objects", "text"),
    [
        pytest.param(
            [TIGHT, pod("p", cpu="2")],
            "when a suitable node appears, or CPU or a Pod slot is freed",
            id="a Pod",
        ),
        pytest.param(
            [TIGHT, group("g", 1), pod("g-0", cpu="1", gpu=2, group="g", ports=[{"hostPort": 80}])],
            "when a suitable node appears, or CPU, GPUs, a host port or a Pod slot are freed",
            id="a group",
        ),
        pytest.param(
            [TIGHT, group("g", 2), pod("g-0", cpu="2", group="g"), pod("g-1", cpu="3", group="g")],
            "when a node is added or removed, or Pods on a suitable node change",
            id="members that differ",
        ),
        pytest.param(
            [TIGHT, *group_with_pods("g", 1, [2], **rack())],
            "when a node is added or changed, or Pods on a suitable node change",
            id="a group that has to be in one domain",
        ),
        pytest.param(
            [TIGHT, composite("t", 1), *group_with_pods("g", 1, [2], parent="t", **rack())],
            "when any node changes, or any Pod on a node",
            id="a tree with a group that chooses a domain",
        ),
        pytest.param(
            [TIGHT, pod("p", affinity=NEAR)],
            "when a node is added, changed or removed, a Pod slot is freed, "
            "or a Pod or namespace changes that its affinity or spread rules select",
            id="rules about other Pods",
        ),
        pytest.param(
            [TIGHT, pod("low", cpu="1", node="n"), pod("p", cpu="1", priority=9)],
            "when its nominated node changes, a suitable node appears, or CPU or a Pod slot is freed",
            id="preemption",
        ),
        pytest.param(
            [TIGHT, group("g", 1), pod("g-0", group="g", priority=4)],
            "when one of its own Pods or groups changes",
            id="an error",
        ),
    ],
)
def test_unschedulable_entry_names_the_changes_that_trigger_a_retry(
    objects: list[Manifest], text: str
) -> None:
    story = MemoryLog(*objects).decide()
    (waiter,) = list_queue(story.state, story.now + 60 * SECOND).waiters
    assert (waiter.lane, waiter.waits_for) == ("unschedulable", text)


def test_active_entry_waits_for_its_turn_and_backoff_entry_for_its_timer() -> None:
    story = MemoryLog(TIGHT, group("g", 1), pod("g-0", cpu="2", group="g")).decide()
    story.add(pod("p"), node("new"))
    told = {waiter.lane: waiter.waits_for for waiter in list_queue(story.state, story.now).waiters}
    assert told == {"active": "in the order of the queue", "backoff": "when its backoff ends"}


@pytest.mark.parametrize("changes", [[], [node("new")]], ids=["no change", "a new node"])
def test_an_attempt_after_the_backoff_is_promised_only_if_it_comes(changes: list[Manifest]) -> None:
    story = MemoryLog(TIGHT, group("g", 1), pod("g-0", cpu="2", group="g")).decide().add(*changes)
    entity = story.state.queue.entities["PodGroup/default/g"]
    (in_backoff,) = list_queue(story.state, story.now).waiters
    (later,) = list_queue(story.state, entity.due_us).waiters
    promise = in_backoff.waits_for, next_try_us(story.state, entity, story.now)
    if changes:
        assert later.lane == "active"
        assert promise == ("when its backoff ends", entity.due_us)
    else:
        assert later.lane == "unschedulable"
        assert promise == (f"after its backoff, and only {later.waits_for}", None)
