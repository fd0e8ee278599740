"""The queue: order, lanes, backoff, who wakes whom. Source: kube-scheduler 1.37, scheduling queue."""

import random
from collections.abc import Callable
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.kube.times import SECOND
from ganger.domain.queue.backoff import backoff_end_time, backoff_us
from ganger.domain.queue.queue import ChangeKind, Entity, Lane, LastOutcome, Queue, QueueGate, RefusedRequest
from ganger.domain.state.snapshots.codec import copy_state
from support.objects.build import MemoryLog, event_for_manifest, group, key_of, node, pod
from support.objects.memory_clusters import MemoryCluster, entities_with_missed_retry
from support.objects.strategies import default_clusters

GANG = "PodGroup/default/g"
POD = "Pod/default/p"


def deleted(manifest: dict, **fields: str) -> ev.Payload:
    """The event that the object of `manifest` is gone."""
    uid = f"uid-of-{manifest['metadata']['name']}"
    return ev.PAYLOADS[f"{manifest['kind']}Deleted"](key=key_of(manifest), uid=uid, **fields)


# Backoff


@pytest.mark.parametrize(
    ("pods", "seconds"),
    [
        pytest.param(1, [1, 2, 4, 8, 10, 10, 10], id="a Pod or a group with one"),
        pytest.param(4, [1, 2, 4, 8, 16, 20, 20], id="four Pods"),
        pytest.param(9, [1, 2, 4, 8, 16, 30, 30], id="nine Pods"),
        pytest.param(100, [1, 2, 4, 8, 16, 32, 64, 100, 100], id="a hundred Pods"),
    ],
)
def test_backoff_doubles_up_to_ten_seconds_times_sqrt_of_pod_count(pods: int, seconds: list[int]) -> None:
    found = [
        backoff_us(count, pods, initial=SECOND, longest=10 * SECOND) for count in range(1, len(seconds) + 1)
    ]
    assert found == [second * SECOND for second in seconds]


def test_max_backoff_times_sqrt_of_pods_is_floored_to_microseconds() -> None:
    assert backoff_us(50, 2, initial=SECOND, longest=10 * SECOND) == 14_142_135


@given(
    st.integers(1, 10**6), st.integers(0, 10**5), st.integers(1, 60 * SECOND), st.integers(1, 3600 * SECOND)
)
def test_backoff_never_shrinks_and_never_exceeds_its_limit(
    count: int, pods: int, initial: int, longest: int
) -> None:
    now, later = (backoff_us(n, pods, initial=initial, longest=longest) for n in (count, count + 1))
    assert 0 < now <= later
    assert later**2 <= longest**2 * max(pods, 1)


@pytest.mark.parametrize(
    ("timestamp", "backoff", "due"),
    [
        pytest.param(10_400_000, 1_000_000, 12_000_000, id="between two seconds"),
        pytest.param(10_000_000, 1_000_000, 12_000_000, id="on a second still backs off"),
        pytest.param(10_999_999, 1_000_000, 12_000_000, id="just before a second"),
        pytest.param(0, 14_142_135, 15_000_000, id="a root"),
    ],
)
def test_backoff_is_over_on_the_next_whole_second(timestamp: int, backoff: int, due: int) -> None:
    assert backoff_end_time(timestamp, backoff) == due


def backoff_seconds(story: MemoryLog, name: str, rounds: int) -> list[int]:
    """How long `name` waits after each of its refusals, in seconds, if something always wakes it."""
    found = []
    for number in range(rounds):
        story.decide()
        entity = story.state.queue.entities[name]
        found.append((entity.due_us - story.now) // SECOND)
        story.append(event_for_manifest(node("small", cpu="1", pods=111 + number), "Updated"))
        story.wait(entity.due_us // SECOND - story.now // SECOND)
    return found


def test_a_gang_backs_off_longer_each_time() -> None:
    members = [pod(f"g-{number}", cpu="1", group="g") for number in range(4)]
    story = MemoryLog(node("small", cpu="1"), group("g", 4), *members)
    assert backoff_seconds(story, GANG, 7) == [2, 3, 5, 9, 17, 21, 21]


def test_members_that_are_being_deleted_do_not_lengthen_the_backoff() -> None:
    """They are left out of the cycle, and of the queue after it (kube-scheduler 1.37)."""
    members = [pod(f"g-{number}", cpu="1", group="g") for number in range(9)]
    story = MemoryLog(node("small", cpu="1"), group("g", 4), *members)
    for number in range(4, 9):
        dying = ev.Deletion(at=story.now, grace=30)
        story.append(ev.PodUpdated(key=f"default/g-{number}", group="default/g", deletion=dying))
    assert backoff_seconds(story, GANG, 7) == [2, 3, 5, 9, 17, 21, 21]


def test_successful_attempt_resets_backoff_and_failure_counters() -> None:
    story = MemoryLog(
        node("small", cpu="1"), group("g", 2), *[pod(f"g-{n}", cpu="1", group="g") for n in range(3)]
    )
    story.decide()
    assert story.state.queue.entities[GANG].unschedulable == 1
    story.append(event_for_manifest(node("big", cpu="1"))).wait(2)
    first = decide(story.state, story.now)
    assert first is not None
    story.append(*first.payloads)
    left = story.state.queue.entities[GANG]
    assert (left.unschedulable, left.errors, left.verdict) == (0, 0, LastOutcome.UNTRIED)
    assert story.state.queue.lane_of(left, story.now) is Lane.ACTIVE


def test_error_backoff_is_counted_separately_from_unschedulable_attempts() -> None:
    """Refused twice and then in error: backs off for the first time."""
    story = MemoryLog(
        node("small", cpu="1"), group("g", 2), *[pod(f"g-{n}", cpu="1", group="g") for n in range(2)]
    )
    backoff_seconds(story, GANG, 2)
    story.append(event_for_manifest(pod("g-bad", cpu="1", group="g", priority=7))).decide()
    entity = story.state.queue.entities[GANG]
    assert (entity.unschedulable, entity.errors, entity.verdict) == (2, 1, LastOutcome.ERROR)
    assert entity.due_us == story.now + 2 * SECOND


def test_the_configuration_sets_initial_and_longest_backoff() -> None:
    story = MemoryLog(
        node("small", cpu="1"), group("g", 2), *[pod(f"g-{n}", cpu="1", group="g") for n in range(2)]
    )
    story.append(ev.SchedulerConfigured(initial_backoff_us=3 * SECOND, max_backoff_us=5 * SECOND))
    assert backoff_seconds(story, GANG, 3) == [4, 7, 8]  # 3, 6, 5 × √2


# Order


def entity(name: str, **fields: int | str) -> Entity:
    return Entity(
        **{"name": name, "uid": "", "priority": 0, "timestamp": 0, "arrival": 0, "is_pod": True, **fields}
    )


@pytest.mark.parametrize(
    ("first", "second"),
    [
        pytest.param({"priority": 5, "timestamp": 9}, {"priority": 4, "timestamp": 1}, id="priority"),
        pytest.param({"timestamp": 1, "arrival": 9}, {"timestamp": 2, "arrival": 1}, id="timestamp"),
        pytest.param({"arrival": 1, "name": "Pod/z/z"}, {"arrival": 2, "name": "Pod/a/a"}, id="arrival"),
        pytest.param({"name": "Pod/a/z"}, {"name": "Pod/b/a"}, id="namespace"),
        pytest.param({"name": "Pod/a/a"}, {"name": "PodGroup/a/b"}, id="name"),
        pytest.param({"uid": "1"}, {"uid": "2"}, id="uid"),
    ],
)
def test_active_queue_orders_by_priority_timestamp_arrival_name_and_uid(first: dict, second: dict) -> None:
    one, other = ({"name": "Pod/a/a", **fields} for fields in (first, second))
    assert entity(**one).sort_key() < entity(**other).sort_key()


def test_group_is_ordered_by_pod_group_creation_not_by_its_older_pods() -> None:
    """The Pods of `late` are older than `g`, but they became an entity after it."""
    story = MemoryLog(node("n", cpu="8"), pod("late-0", group="late"))
    story.wait(1).add(group("g", 1), pod("g-0", group="g")).wait(1).add(group("late", 1))
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.attempt.entity == GANG


def test_recreated_pod_group_gets_fresh_queue_entry_without_attempts() -> None:
    story = MemoryLog(node("n", cpu="1"), group("g", 1), pod("g-0", cpu="2", group="g")).decide()
    assert story.state.queue.entities[GANG].attempts == 1
    story.append(deleted(group("g")))
    assert story.state.queue.entities[GANG].attempts == 0
    again = group("g", 1)
    again["metadata"]["uid"] = "another"
    story.wait(1).add(again)
    found = story.state.queue.entities[GANG]
    assert (found.uid, found.attempts, found.timestamp) == ("another", 0, story.now)
    assert story.state.queue.lane_of(found, story.now) is Lane.ACTIVE


def test_new_members_do_not_change_queue_timestamp_of_group() -> None:
    story = MemoryLog(group("g", 3), pod("g-0", group="g"))
    since = story.state.queue.entities[GANG].timestamp
    story.wait(5).add(pod("g-1", group="g"), pod("g-2", group="g"))
    assert story.state.queue.entities[GANG].timestamp == since


def test_failed_attempt_renews_queue_timestamp_but_new_node_does_not() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("p", cpu="2")).wait(3).decide()
    assert story.state.queue.entities[POD].timestamp == story.now
    refused = story.now
    story.wait(2).add(node("m", cpu="1"))
    assert story.state.queue.entities[POD].timestamp == refused


def test_partly_bound_group_retains_queue_timestamp_for_other_members() -> None:
    story = MemoryLog(
        node("n", cpu="2"), group("g", 1), *[pod(f"g-{n}", cpu="1", group="g") for n in range(3)]
    )
    since = story.now
    story.wait(4)
    decision = decide(story.state, story.now)
    assert decision is not None
    story.append(*decision.payloads)
    assert story.state.queue.entities[GANG].timestamp == since


# Lanes


def lane(story: MemoryLog, name: str, seconds: int = 0) -> Lane:
    return story.state.queue.lane_of(story.state.queue.entities[name], story.now + seconds * SECOND)


def test_failed_group_moves_from_backoff_to_unschedulable_queue() -> None:
    story = MemoryLog(node("n", cpu="1"), group("g", 1), pod("g-0", cpu="2", group="g"))
    assert lane(story, GANG) is Lane.ACTIVE
    story.decide()
    assert [lane(story, GANG, seconds) for seconds in (0, 1, 2, 600)] == [
        Lane.BACKOFF,
        Lane.BACKOFF,
        Lane.UNSCHEDULABLE,
        Lane.UNSCHEDULABLE,
    ]
    story.add(node("m", cpu="4"))
    assert [lane(story, GANG, seconds) for seconds in (0, 1, 2)] == [
        Lane.BACKOFF,
        Lane.BACKOFF,
        Lane.ACTIVE,
    ]


def test_failed_pod_stays_unschedulable_until_event_then_finishes_backoff() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("p", cpu="2")).decide()
    assert lane(story, POD) is Lane.UNSCHEDULABLE
    story.add(node("m", cpu="2"))
    assert lane(story, POD) is Lane.BACKOFF
    assert lane(story, POD, 2) is Lane.ACTIVE


def test_requeued_pod_leaves_backoff_early_if_active_queue_is_empty() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("p", cpu="2")).decide()
    story.add(node("m", cpu="4"))
    assert story.state.queue.next_due_time() == 0
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.attempt.entity == POD


def test_active_pod_is_attempted_before_pod_in_backoff() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("p", cpu="2")).decide()
    story.add(node("m", cpu="4"), pod("other", cpu="8"))
    decision = decide(story.state, story.now)
    assert decision is not None
    assert decision.attempt.entity == "Pod/default/other"


def test_of_pods_in_backoff_the_one_due_first_leaves_first() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("p", cpu="2")).decide().wait(3)
    story.add(pod("important", cpu="3", priority=9)).decide()
    story.add(node("m", cpu="3"), pod("there", cpu="2", node="m", priority=9))
    decision = decide(story.state, story.now + 500_000)
    assert decision is not None
    assert decision.attempt.entity == POD  # its backoff was over long ago
    story.append(*decision.payloads)
    decision = decide(story.state, story.now + 500_000)
    assert decision is not None
    assert decision.attempt.entity == "Pod/default/important"


def test_a_group_never_leaves_backoff_early() -> None:
    story = MemoryLog(node("n", cpu="1"), group("g", 1), pod("g-0", cpu="2", group="g")).decide()
    story.add(node("m", cpu="4"))
    assert decide(story.state, story.now) is None
    assert story.state.queue.next_due_time() == story.now + 2 * SECOND
    assert decide(story.state, story.now + 2 * SECOND - 1) is None
    assert decide(story.state, story.now + 2 * SECOND) is not None


def test_pod_with_binding_error_never_leaves_backoff_early() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("p", cpu="1")).decide()
    story.append(ev.BindingFailed(pod="default/p", uid="uid-of-p", node="n", message="no"))
    assert story.state.queue.entities[POD].verdict is LastOutcome.ERROR
    assert decide(story.state, story.now) is None
    assert decide(story.state, story.now + 2 * SECOND) is not None


def test_retry_by_clock_retries_failed_group_after_every_backoff() -> None:
    story = MemoryLog(node("n", cpu="1"), group("g", 1), pod("g-0", cpu="2", group="g"))
    story.append(ev.SchedulerConfigured(retry="byClock")).decide()
    waits = []
    for _ in range(6):
        due = story.state.queue.next_due_time()
        assert due is not None
        waits.append((due - story.now) // SECOND)
        story.wait(waits[-1]).decide()
    assert waits == [2, 3, 5, 9, 11, 11]
    attempts = [event.payload for event in story.events if isinstance(event.payload, ev.GroupAttempted)]
    assert [attempt.same_as is None for attempt in attempts] == [True] + [False] * 6
    assert len({attempt.same_as for attempt in attempts[1:]}) == 1


def test_retry_by_clock_does_not_retry_single_pod_without_an_event() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("p", cpu="2"))
    story.append(ev.SchedulerConfigured(retry="byClock")).decide()
    assert story.state.queue.next_due_time() is None
    assert lane(story, POD, 3600) is Lane.UNSCHEDULABLE


def test_failed_group_has_no_retry_timer_unless_retry_is_by_clock() -> None:
    story = MemoryLog(node("n", cpu="1"), group("g", 1), pod("g-0", cpu="2", group="g")).decide()
    assert story.state.queue.next_due_time() is None
    story.append(ev.SchedulerConfigured(retry="byClock"))
    assert story.state.queue.next_due_time() == story.now + 2 * SECOND
    story.append(ev.SchedulerConfigured())
    story.wait(2).decide()
    assert story.state.queue.next_due_time() is None


# Who wakes whom

ROOMLESS = [node("n", cpu="8"), node("m", cpu="1"), pod("busy", cpu="1", node="n")]
WAITERS: dict[str, tuple[str, list]] = {
    "a Pod": (POD, [pod("p", cpu="8"), group("g", 9), pod("g-0", group="g")]),
    "members alike": (GANG, [group("g", 2), *[pod(f"g-{n}", cpu="8", group="g") for n in range(2)]]),
    "members that differ": (
        GANG,
        [group("g", 2), pod("g-0", cpu="8", group="g"), pod("g-1", cpu="7", group="g")],
    ),
    "members that disagree": (GANG, [group("g", 1), pod("g-0", group="g", priority=4)]),
}
ALL = frozenset(WAITERS)
REFUSED = ALL - {"members that disagree"}
NO_PODS: frozenset[str] = frozenset()
SOME = frozenset({"members that differ"})
GROUPS = ALL - {"a Pod"}


def busy_ends() -> ev.Payload:
    ended = pod("busy", cpu="1", node="n")
    ended["status"] = {"phase": "Succeeded"}
    return event_for_manifest(ended, "Updated")


def busy_begins_to_end() -> ev.Payload:
    return ev.PodUpdated(key="default/busy", node="n", deletion=ev.Deletion(at=0, grace=30))


@pytest.mark.parametrize("waiter", WAITERS)
@pytest.mark.parametrize(
    ("change", "wakes"),
    [
        pytest.param(lambda: event_for_manifest(node("new", cpu="8")), REFUSED, id="a node comes"),
        pytest.param(
            lambda: event_for_manifest(node("new", cpu="1")), SOME, id="a node comes that is too small"
        ),
        pytest.param(lambda: event_for_manifest(node("m", cpu="8"), "Updated"), REFUSED, id="a node changes"),
        pytest.param(
            lambda: event_for_manifest(node("m", cpu="4"), "Updated"), NO_PODS, id="a node stays too small"
        ),
        pytest.param(lambda: deleted(node("m")), SOME, id="a node goes"),
        pytest.param(lambda: deleted(pod("busy"), node="n"), REFUSED, id="a Pod leaves its node"),
        pytest.param(busy_ends, REFUSED, id="a Pod ends"),
        pytest.param(busy_begins_to_end, NO_PODS, id="a Pod begins to end"),
        pytest.param(
            lambda: event_for_manifest(pod("extra", cpu="1", node="n")), SOME, id="a Pod comes bound"
        ),
        pytest.param(
            lambda: event_for_manifest(pod("extra", cpu="1", node="m")), NO_PODS, id="a Pod comes to no use"
        ),
        pytest.param(lambda: event_for_manifest(pod("q", cpu="9")), NO_PODS, id="another Pod waits"),
        pytest.param(lambda: deleted(pod("waits")), NO_PODS, id="a waiting Pod goes"),
        pytest.param(lambda: event_for_manifest(pod("g-9", cpu="8", group="g")), GROUPS, id="a member comes"),
        pytest.param(lambda: deleted(pod("g-0"), group="default/g"), GROUPS, id="a member goes"),
        pytest.param(lambda: event_for_manifest(group("g", 1), "Updated"), GROUPS, id="minCount changes"),
        pytest.param(lambda: event_for_manifest(group("other", 1)), NO_PODS, id="another group comes"),
        pytest.param(ev.SchedulerConfigured, REFUSED, id="configuration"),
    ],
)
def test_each_event_requeues_only_the_pods_and_gangs_it_could_help(
    waiter: str, change: Callable[[], ev.Payload], wakes: frozenset[str]
) -> None:
    """After a member is deleted, the entity may be gone or gated. That counts as woken."""
    name, objects = WAITERS[waiter]
    story = MemoryLog(*ROOMLESS, pod("waits", gates=["example.com/wait"]), *objects).decide()
    entity = story.state.queue.entities[name]
    assert not story.state.queue.is_woken(entity)
    story.append(change())
    after = story.state.queue.entities.get(name)
    awake = after is None or after.gate is not None or story.state.queue.is_woken(after)
    assert awake is (waiter in wakes)


@given(default_clusters(min_size=12))
def test_no_schedulable_entity_misses_its_retry_in_random_cluster(cluster: MemoryCluster) -> None:
    assert entities_with_missed_retry(cluster.state, cluster.now) == []


# The indexes


@given(default_clusters(min_size=8), st.lists(st.integers(-3, 90), min_size=1, max_size=12))
def test_indexed_first_due_matches_linear_search_at_any_time(
    cluster: MemoryCluster, seconds: list[int]
) -> None:
    queue = cluster.state.queue
    for second in seconds:  # in any order: a replay may look back
        now = cluster.now + second * SECOND
        assert queue.next_entity_to_try(now) is queue._next_entity_by_search(now)


@given(default_clusters(min_size=8))
def test_next_due_is_earliest_time_at_which_an_entity_can_be_attempted(cluster: MemoryCluster) -> None:
    queue = copy_state(cluster.state).queue
    due = queue.next_due_time()
    if due is None:
        assert queue._next_entity_by_search(cluster.now + 10**9 * SECOND) is None
    elif due > cluster.now:
        assert queue._next_entity_by_search(due - 1) is None
        assert queue._next_entity_by_search(due) is not None
    else:
        assert queue._next_entity_by_search(cluster.now) is not None


@given(default_clusters(min_size=8), st.integers(0, 100))
def test_in_order_lists_all_entities_by_lane_in_scheduling_order(
    cluster: MemoryCluster, seconds: int
) -> None:
    now = cluster.now + seconds * SECOND
    listed = list(cluster.state.queue.entities_by_lane(now))
    assert {found.name for _, found in listed} == cluster.state.queue.entities.keys()
    for (lane, one), (next_lane, other) in pairwise(listed):
        assert list(Lane).index(lane) <= list(Lane).index(next_lane)
        if lane is next_lane is Lane.BACKOFF:
            assert (one.due_us, one.sort_key()) < (other.due_us, other.sort_key())
        elif lane is next_lane:
            assert one.sort_key() < other.sort_key()
    if listed and listed[0][0] is Lane.ACTIVE:
        assert cluster.state.queue.next_entity_to_try(now) is listed[0][1]


def test_change_wakes_entities_subscribed_to_its_kind_or_a_broader_one() -> None:
    queue = Queue()
    for name, kind in (
        ("Pod/a/own", ChangeKind.OWN),
        ("Pod/a/room", ChangeKind.FREED),
        ("Pod/a/move", ChangeKind.MOVE),
    ):
        queue.put(entity(name, verdict=LastOutcome.REJECTED, wakes_on=kind, snapshot=5))
    queue.record_and_wake(ChangeKind.MOVE, 6)
    assert [queue.is_woken(found) for found in queue.entities.values()] == [False, False, True]
    queue.record_and_wake(ChangeKind.FREED, 7)
    assert [queue.is_woken(found) for found in queue.entities.values()] == [False, True, True]


def test_stale_heap_entries_do_not_accumulate_on_repeated_put() -> None:
    queue = Queue()
    others = [entity(f"Pod/a/{number}", priority=number) for number in range(3)]
    for one in others:
        queue.put(one)
    for turn in range(1_000):
        last = others[turn % 3]
        last.priority += 3
        queue.put(last)
        if turn % 100 == 0:
            assert queue.next_entity_to_try(0) is max(others, key=lambda one: one.priority)
    entries = queue._ready
    assert len(entries) < 100
    assert queue.next_entity_to_try(0) is max(others, key=lambda one: one.priority)


def tried_in_order(queue: Queue, now: int) -> list[str]:
    """Take each entity that can be tried at `now` out of the queue, and return their names."""
    names = []
    while (first := queue.next_entity_to_try(now)) is not None:
        names.append(first.name)
        queue.drop(first.name)
    return names


@pytest.mark.parametrize("seed", range(5))
def test_order_holds_after_outdated_entries_are_purged(seed: int) -> None:
    """The first entity never changes, so the outdated entries below it pile up until they are purged."""
    draw = random.Random(seed)
    queue = Queue()
    queue.put(entity("Pod/a/first", priority=1000))
    priorities = {"Pod/a/first": 1000}
    for priority in draw.sample(range(1000), 200):
        name = f"Pod/a/{draw.randrange(20)}"
        priorities[name] = priority
        queue.put(entity(name, priority=priority))
        assert queue.next_entity_to_try(0).name == "Pod/a/first"
        assert tried_in_order(queue.copy(), 0) == sorted(priorities, key=priorities.get, reverse=True)


def queue_with_each_kind_of_wait() -> Queue:
    queue = Queue()
    queue.put(entity("Pod/a/ready", priority=6))
    queue.next_entity_to_try(0)
    refused = {"verdict": LastOutcome.REJECTED, "snapshot": 5, "due_us": SECOND}
    queue.put(entity("Pod/a/new", priority=5))
    queue.put(entity("PodGroup/a/in-backoff", priority=4, is_pod=False, changed=6, **refused))
    queue.put(entity("Pod/a/in-backoff", priority=3, changed=6, **refused))
    queue.put(entity("Pod/a/waits-for-room", priority=2, wakes_on=ChangeKind.FREED, **refused))
    no_root = QueueGate(Lane.INCOMPLETE, "", "")
    queue.put(entity("PodGroup/a/incomplete", is_pod=False, gate=no_root, incomplete_us=0))
    return queue


@pytest.mark.parametrize("first_used", ["the original", "the copy"])
def test_emptying_a_queue_or_its_copy_leaves_the_other_as_it_was(first_used: str) -> None:
    original = queue_with_each_kind_of_wait()
    both = [original, original.copy()]
    if first_used == "the copy":
        both.reverse()
    for queue in both:
        assert queue.last_change_position(ChangeKind.FREED) == 0
        assert not queue.is_woken(queue.entities["Pod/a/waits-for-room"])
        assert queue.next_incomplete_report_time(0) == 300 * SECOND
        assert queue.next_incomplete_report_time(300 * SECOND) is None
        queue.record_and_wake(ChangeKind.FREED, 7)
        assert tried_in_order(queue, SECOND) == [
            "Pod/a/ready",
            "Pod/a/new",
            "PodGroup/a/in-backoff",
            "Pod/a/in-backoff",
            "Pod/a/waits-for-room",
        ]


def refused(name: str, **fields: object) -> Entity:
    return entity(name, **{"verdict": LastOutcome.REJECTED, "snapshot": 5, **fields})


def test_short_gang_goes_first_in_its_priority_but_not_before_a_higher_one() -> None:
    queue = Queue()
    queue.put(entity("PodGroup/a/older", is_pod=False, timestamp=1))
    queue.put(entity("PodGroup/a/short", is_pod=False, timestamp=2, is_short=True))
    queue.put(entity("PodGroup/a/important", is_pod=False, timestamp=3, priority=1))
    assert tried_in_order(queue, 0) == ["PodGroup/a/important", "PodGroup/a/short", "PodGroup/a/older"]


def test_copy_keeps_the_retry_by_clock_and_its_own_refused_requests() -> None:
    queue = MemoryLog().append(ev.SchedulerConfigured(retry="byClock")).state.queue
    queue.put(refused(GANG, is_pod=False), RefusedRequest((), 3))
    copy = queue.copy()
    queue.put(refused(GANG, is_pod=False), RefusedRequest((), 4))
    assert copy.last_refused_request(copy.entities[GANG]).pods == 3
    assert copy.is_woken(copy.entities[GANG])


def test_retry_by_clock_retries_a_single_pod_after_an_error() -> None:
    queue = MemoryLog().append(ev.SchedulerConfigured(retry="byClock")).state.queue
    queue.put(refused(POD, verdict=LastOutcome.ERROR, due_us=SECOND))
    assert queue.next_due_time() == SECOND


def test_queue_that_is_asked_about_an_earlier_time_answers_for_that_time() -> None:
    queue = Queue()
    queue.put(refused("PodGroup/a/g", is_pod=False, priority=9, changed=6, due_us=9))
    queue.put(refused("Pod/a/failed", verdict=LastOutcome.ERROR, priority=2, changed=6, due_us=3))
    queue.put(refused("Pod/a/due-first", priority=1, changed=6, due_us=4))
    queue.put(refused("Pod/a/due-later", priority=3, changed=6, due_us=5))
    queue.put(refused("Pod/a/not-woken", priority=8, due_us=1))
    assert [queue.next_entity_to_try(now).name for now in (9, 5, 4, 2)] == [
        "PodGroup/a/g",
        "Pod/a/due-later",
        "Pod/a/failed",
        "Pod/a/due-first",
    ]


def test_last_change_of_a_kind_is_the_latest_of_that_kind_and_the_rarer_ones() -> None:
    queue = Queue()
    assert [queue.last_change_position(kind) for kind in ChangeKind] == [0] * len(ChangeKind)
    queue.record_change(ChangeKind.FREED, 3)
    queue.record_and_wake(ChangeKind.RULE, 5)
    queue.record_change(ChangeKind.MOVE, 7)
    queue.record_change(ChangeKind.ANY, 9)
    assert {kind.name: queue.last_change_position(kind) for kind in ChangeKind} == {
        "OWN": 0,
        "FREED": 3,
        "MOVE": 7,
        "RULE": 7,
        "CLAIM": 7,
        "ANY": 9,
    }


def test_node_that_comes_between_a_refusal_and_its_commit_is_not_missed() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("p", cpu="2"))
    refusal = decide(story.state, story.now)
    story.add(node("m", cpu="2")).append(*refusal.payloads).decide()
    assert story.state.pods["default/p"].node == "m"


def test_wake_condition_lasts_while_an_entity_waits_on_it() -> None:
    queue = Queue()
    for pods in (1, 2, 3):
        queue.put(refused(f"PodGroup/a/{pods}", wakes_on=ChangeKind.FREED), RefusedRequest((), pods))
    (condition,) = queue.wake_conditions()
    queue.wake(condition, 6, beyond=2)
    queue.wake_entity("PodGroup/a/2", 7)
    queue.wake_entity("PodGroup/a/3", 8)  # it is awake, so the first cause stays
    assert [queue.last_wake_position(waiter) for waiter in queue.entities.values()] == [0, 7, 6]
    assert queue.wake_conditions() == [condition]
    copy = queue.copy()
    queue.drop("PodGroup/a/1")
    copy.wake(condition, 9)
    assert queue.wake_conditions() == copy.wake_conditions() == []
    assert not queue.any_waits_for_change
    assert not copy.any_waits_for_change


def test_versions_tell_which_entities_were_put_since() -> None:
    queue = Queue()
    for name in "abcd":
        queue.put(entity(f"Pod/a/{name}"))
    seen = queue.version_of("Pod/a/c")
    queue.put(entity("Pod/a/a"))
    queue.drop("Pod/a/b")
    assert list(queue.names_changed_since(seen)) == ["Pod/a/a", "Pod/a/d"]
    assert queue.version_of("Pod/a/b") == 0
    queue = queue.copy()
    queue.put(entity("Pod/a/e"))
    assert list(queue.names_changed_since(seen)) == ["Pod/a/e", "Pod/a/a", "Pod/a/d"]


def test_tracked_changes_name_the_entities_that_were_put_woken_or_dropped() -> None:
    queue = queue_with_each_kind_of_wait()
    changed = queue.track_changes()
    queue.copy().drop("Pod/a/new")
    queue.put(entity("Pod/a/another"))
    queue.record_and_wake(ChangeKind.FREED, 7)
    queue.drop("Pod/a/ready")
    assert changed == {"Pod/a/another", "Pod/a/waits-for-room", "Pod/a/ready"}


def test_several_are_due_with_two_entities_that_can_be_tried() -> None:
    for second in (entity("Pod/a/new"), refused("Pod/a/in-backoff", changed=6, due_us=SECOND)):
        queue = Queue()
        queue.put(entity(POD))
        assert queue.next_entity_to_try(0).name == POD
        assert not queue.has_several_due
        queue.put(second)
        assert queue.has_several_due


def test_replacement_goes_before_smaller_and_older_entities_of_its_priority() -> None:
    replacement = entity("Pod/a/replacement", gpus=8, timestamp=9, is_first_in_namespace=True)
    small, large = entity("Pod/a/small", timestamp=2), entity("Pod/a/large", gpus=1, timestamp=1)
    assert replacement.sort_key() < small.sort_key() < large.sort_key()


def test_change_that_wakes_is_recorded_for_attempts_that_are_not_committed_yet() -> None:
    queue = Queue()
    queue.record_and_wake(ChangeKind.FREED, 7)
    assert queue.last_change_position(ChangeKind.FREED) == 7
