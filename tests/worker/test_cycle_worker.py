"""The worker takes one step at a time, and commits a decision only if its inputs are unchanged."""

from collections.abc import Callable
from itertools import count
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.queue.queue import Lane
from ganger.domain.reducer import fold
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.snapshots.codec import encode_state
from ganger.domain.state.state import State
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store
from ganger.store.errors import CommitConflict, LeaseHeld, StaleEpoch
from ganger.store.leases import UNSETTLED, acquire, release
from ganger.store.verify import verify_log
from ganger.worker import cycle_worker
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, Manifest, group, node, pod
from support.objects.memory_clusters import entities_with_missed_retry
from support.objects.strategies import CLASSES, Action, actions, perform
from support.suite.rounds import rounds

_streams = count(1)


class Writer:
    """A process that opens the cluster, and what it asks of it."""

    def __init__(self, store: Store, stream: str, clock: VirtualClock) -> None:
        self.cluster = Cluster.open(store, stream, clock=clock)

    def apply(self, manifests: list[Manifest]) -> Any:
        return self.cluster.apply(manifests)

    def delete(self, kind: str, key: str, *, grace: int | None = None) -> Any:
        return self.cluster.delete([(kind_named(kind), key)], grace=grace)

    def stored(self, kind: str, key: str) -> Any:
        self.cluster.refresh()
        return self.cluster.new_batch().get(kind, key)


class WorkerSetup:
    """A worker on a stream of its own, with writers beside it."""

    def __init__(self, store: Store, *manifests: Manifest) -> None:
        self.store = store
        self.stream = f"scene-{next(_streams)}"
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.writer = Writer(store, self.stream, self.clock)
        if manifests:
            self.writer.apply(list(manifests))
        self.cluster = Cluster.open(store, self.stream, clock=self.clock)
        self.worker = Worker(self.cluster)

    @property
    def state(self) -> State:
        return self.cluster.state

    def node_of(self, name: str) -> str | None:
        return self.state.pods[f"default/{name}"].node

    def attempts(self) -> list[ev.GroupAttempted]:
        found = []
        for stored in self.cluster.log.events_of_type("GroupAttempted"):
            payload = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(payload, ev.GroupAttempted)
            found.append(payload)
        return found

    def types(self) -> list[str]:
        return [stored.type for stored in self.cluster.log.read()]

    def assert_sound(self) -> None:
        """The log folds to the State, and its chain holds."""
        events = [EVENT_READER.decode_event(each.type, each.line) for each in self.cluster.log.read()]
        assert encode_state(fold(State(), events)) == encode_state(self.state)
        verify_log(self.cluster.log)


@pytest.fixture
def context(store: Store) -> Callable[..., WorkerSetup]:
    """Create a `WorkerSetup` on either store."""
    return lambda *manifests: WorkerSetup(store, *manifests)


GANG = [group("g", 2), pod("g-0", cpu="1", group="g"), pod("g-1", cpu="1", group="g")]


# One thing after the other


def test_worker_step_is_one_scheduling_decision_or_kubelet_update(
    context: Callable[..., WorkerSetup],
) -> None:
    at = context(node("n", cpu="2"), *GANG)
    assert at.worker.step()
    assert at.types()[4:] == ["GroupAttempted", "PodBound", "PodBound"]
    assert at.worker.step()
    assert at.types()[7:] == ["PodUpdated", "PodUpdated"]
    assert not at.worker.step()
    at.assert_sound()


def test_a_decision_is_one_batch_by_the_scheduler_with_its_cause(
    context: Callable[..., WorkerSetup],
) -> None:
    at = context(node("n", cpu="2"), *GANG)
    at.worker.step()
    lines = [decode_line(stored.line) for stored in at.cluster.log.read(4)]
    assert [(line.batch, line.index) for line in lines] == [(5, 0), (5, 1), (5, 2)]
    assert {line.actor for line in lines} == {"scheduler"}
    assert {line.cause for line in lines} == {4}
    assert {line.at for line in lines} == {VIRTUAL_START_US}


def test_next_due_gives_time_of_next_attempt_backoff_or_pod_end(context: Callable[..., WorkerSetup]) -> None:
    at = context(node("n", cpu="1"))
    assert at.worker.next_due() is None
    at.writer.apply([group("g", 1), pod("g-0", cpu="2", group="g")])
    at.cluster.refresh()
    assert at.worker.next_due() == 0
    assert at.worker.step()
    assert at.worker.next_due() is None  # refused, and nothing has changed
    at.writer.apply([node("m", cpu="2")])
    assert not at.worker.step()  # it backs off
    assert at.worker.next_due() == VIRTUAL_START_US + 2 * SECOND
    at.writer.apply([pod("short", cpu="0", annotations={"ganger.dev/run-seconds": "1"})])
    assert at.worker.step()
    assert at.worker.step()
    assert at.worker.next_due() == VIRTUAL_START_US + SECOND


def test_advance_runs_due_work_and_stops_at_given_time(
    context: Callable[..., WorkerSetup],
) -> None:
    run = {"ganger.dev/run-seconds": "10"}
    at = context(node("n", cpu="1"), pod("a", cpu="1", annotations=run), pod("b", cpu="1", annotations=run))
    at.worker.advance(at.clock, VIRTUAL_START_US + 15 * SECOND)
    assert at.clock.now() == VIRTUAL_START_US + 15 * SECOND
    assert [at.state.pods[f"default/{name}"].phase for name in "ab"] == ["Succeeded", "Running"]
    at.worker.settle(at.clock)
    assert at.clock.now() == VIRTUAL_START_US + 20 * SECOND
    assert at.state.pods["default/b"].phase == "Succeeded"
    at.assert_sound()


def test_settle_does_not_advance_clock_if_nothing_is_due(context: Callable[..., WorkerSetup]) -> None:
    at = context(node("n", cpu="1"), group("g", 1), pod("g-0", cpu="2", group="g"), pod("p", gates=["x/y"]))
    at.worker.settle(at.clock)
    assert at.clock.now() == VIRTUAL_START_US
    assert at.worker.next_due() is None
    assert len(at.attempts()) == 1


def test_settle_waits_until_pod_with_missing_group_gets_its_condition(
    context: Callable[..., WorkerSetup],
) -> None:
    at = context(pod("g-0", group="g"))
    assert "conditions" not in at.cluster.get_object(kind_named("pod"), "default/g-0")["status"]
    at.worker.settle(at.clock)
    assert at.clock.now() == VIRTUAL_START_US + 300 * SECOND
    assert at.worker.next_due() is None
    for shown in (
        at.cluster.get_object(kind_named("pod"), "default/g-0"),
        *at.cluster.list_objects(kind_named("pod")),
    ):
        assert shown is not None
        assert shown["status"]["conditions"] == [
            {
                "type": "PodScheduled",
                "status": "False",
                "lastTransitionTime": "2026-01-01T00:05:00Z",
                "reason": "Unschedulable",
                "message": "pod group default/g not found in workload forest",
                "observedGeneration": 1,
            }
        ]
    assert len(at.attempts()) == 0


def test_time_does_not_go_back_in_the_log(context: Callable[..., WorkerSetup]) -> None:
    at = context(node("n"), pod("a"))
    at.worker.settle(at.clock)
    slow = Cluster.open(at.store, at.stream, clock=VirtualClock(VIRTUAL_START_US - 3600 * SECOND))
    slow.apply([node("m"), pod("b")])
    Worker(slow).step()
    assert [stored.at for stored in at.cluster.log.read()] == [VIRTUAL_START_US] * len(at.types())


# While it decides, others write


@pytest.fixture
def meanwhile(monkeypatch: pytest.MonkeyPatch) -> Callable[[Callable[[], object]], list[Decision]]:
    """Lets something happen between the first decision and its commit; gives the decisions made."""
    made: list[Decision] = []

    def install(happens: Callable[[], object]) -> list[Decision]:
        def decide_while_it_happens(state: State, now: int) -> Decision | None:
            decision = decide(state, now)
            if decision is not None:
                made.append(decision)
                if len(made) == 1:
                    happens()
            return decision

        monkeypatch.setattr(cycle_worker, "decide", decide_while_it_happens)
        return made

    return install


Happening = Callable[[WorkerSetup], object]


def busy() -> list[Manifest]:
    """n1 is where the gang goes; `far` and n2 are none of its business."""
    return [
        node("n1", cpu="4"),
        node("n2", cpu="1"),
        pod("far", cpu="1", node="n2"),
        pod("near", cpu="1", node="n1"),
        group("other", 5),
        *GANG,
    ]


IRRELEVANT: dict[str, Happening] = {
    "a Pod waits": lambda at: at.writer.apply([pod("x", cpu="1", gates=["x/y"])]),
    "a member waits": lambda at: at.writer.apply([pod("g-2", cpu="1", group="g")]),
    "a node comes": lambda at: at.writer.apply([node("n3", cpu="8")]),
    "another node changes": lambda at: at.writer.apply([node("n2", cpu="2")]),
    "another node goes": lambda at: at.writer.delete("Node", "n2"),
    "a Pod elsewhere goes": lambda at: at.writer.delete("Pod", "default/far", grace=0),
    "a Pod goes from its node": lambda at: at.writer.delete("Pod", "default/near", grace=0),
    "a Pod comes bound elsewhere": lambda at: at.writer.apply([pod("x", node="n2")]),
    "another group changes": lambda at: at.writer.apply([group("other", 4)]),
    "many write": lambda at: [at.writer.apply([pod(f"x{n}", gates=["x/y"])]) for n in range(20)],
}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("happens", IRRELEVANT.values(), ids=IRRELEVANT)
def test_unrelated_concurrent_write_does_not_invalidate_decision(
    happens: Happening, context: Callable[..., WorkerSetup], meanwhile: Callable[..., list[Decision]]
) -> None:
    at = context(*busy())
    at.worker._step_simulated_components()
    made = meanwhile(lambda: happens(at))
    assert at.worker.step()
    assert len(made) == 1
    (attempt,) = at.attempts()
    assert attempt.snapshot == made[0].snapshot
    assert attempt.outcome == "scheduled"
    assert (at.node_of("g-0"), at.node_of("g-1")) == ("n1", "n1")
    at.worker.settle(at.clock)
    assert entities_with_missed_retry(at.state, at.clock.now()) == []
    at.assert_sound()


def configure(at: WorkerSetup) -> None:
    at.writer.cluster.refresh()
    at.writer.cluster.append([ev.SchedulerConfigured(initial_backoff_us=2 * SECOND)], actor="user")


RELEVANT: dict[str, tuple[Happening, str]] = {
    "a member goes": (lambda at: at.writer.delete("Pod", "default/g-0", grace=0), "held"),
    "its node goes": (lambda at: at.writer.delete("Node", "n1"), "unschedulable"),
    "its node is cordoned": (
        lambda at: at.writer.apply([node("n1", cpu="4", unschedulable=True)]),
        "unschedulable",
    ),
    "its node shrinks": (lambda at: at.writer.apply([node("n1", cpu="2")]), "unschedulable"),
    "its room is taken": (lambda at: at.writer.apply([pod("x", cpu="2", node="n1")]), "unschedulable"),
    "its minimum is raised": (lambda at: at.writer.apply([group("g", 3)]), "held"),
    "its minimum is lowered": (lambda at: at.writer.apply([group("g", 1)]), "scheduled"),
    "a member gets a node from elsewhere": (
        lambda at: at.writer.apply([pod("g-9", cpu="1", group="g", node="n2")]),
        "scheduled",
    ),
    "configuration": (configure, "scheduled"),
}


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(("happens", "expected"), RELEVANT.values(), ids=RELEVANT)
def test_relevant_concurrent_write_discards_decision_for_a_new_one(
    happens: Happening,
    expected: str,
    context: Callable[..., WorkerSetup],
    meanwhile: Callable[..., list[Decision]],
) -> None:
    at = context(*busy())
    at.worker._step_simulated_components()
    made = meanwhile(lambda: happens(at))
    assert at.worker.step() is (expected != "held")
    assert all(each.snapshot > made[0].snapshot for each in at.attempts())  # the first is thrown away, whole
    assert len(at.attempts()) == (expected != "held")
    at.worker.settle(at.clock)
    if expected == "held":
        assert len(made) == 1
        assert at.attempts() == []
        assert (
            at.state.queue.lane_of(at.state.queue.entities["PodGroup/default/g"], at.clock.now())
            is Lane.GATED
        )
    else:
        assert len(made) == 2
        (attempt,) = at.attempts()
        assert (attempt.outcome, attempt.snapshot) == (expected, made[1].snapshot)
        assert attempt.number == 1
        assert (at.node_of("g-0") is not None) is (expected == "scheduled")
    at.assert_sound()


@pytest.mark.parametrize("place", range(3), ids=["first", "in the middle", "last"])
def test_one_conflict_among_harmless_events_refuses_the_commit(sqlite_store: Store, place: int) -> None:
    at = WorkerSetup(sqlite_store, *busy())
    decision = decide(at.state, at.clock.now())
    assert decision is not None
    writes = [node("n3", cpu="8"), group("other", 4)]
    writes.insert(place, pod("takes-the-room", cpu="2", node="n1"))
    for manifest in writes:
        at.writer.apply([manifest])
    head = at.cluster.log.head()
    with pytest.raises(CommitConflict):
        at.cluster.commit(decision)
    assert at.cluster.log.head() == head


def _check_concurrent_writes(at: WorkerSetup, first: list[Action], moves: list[Action]) -> None:
    for action in first:
        perform(action, at.writer)
    left = iter(moves)
    for _ in range(4 * len(moves)):
        at.cluster.refresh()
        decision = decide(at.state, at.clock.now())
        if decision is None:
            break
        action = next(left, None)
        if action is not None:
            perform(action, at.writer)
        try:
            at.cluster.commit(decision)
        except CommitConflict:
            continue
        assert entities_with_missed_retry(at.state, at.clock.now()) == []
    at.worker.settle(at.clock)
    at.assert_sound()
    assert replay(StoredLog(at.cluster.log)).same


@pytest.mark.slow
def test_log_stays_consistent_under_any_write_between_decision_and_commit(shared_store: Store) -> None:
    """Each decision finds that somebody wrote while it was made."""
    on_a_server = shared_store.url.get_backend_name() != "sqlite"

    @given(st.lists(actions(), min_size=3, max_size=10), st.lists(actions(), min_size=1, max_size=6))
    @settings(max_examples=rounds(2 if on_a_server else 10, full=100))
    def holds(first: list[Action], moves: list[Action]) -> None:
        _check_concurrent_writes(
            WorkerSetup(shared_store, *CLASSES, node("n0", cpu="4"), *GANG), first, moves
        )

    holds()


# Two workers


@pytest.fixture
def two(context: Callable[..., WorkerSetup]) -> tuple[WorkerSetup, Worker, Worker]:
    """A worker that was taken for dead while it was asleep, and the one that took over."""
    at = context(node("n", cpu="2"), *GANG)
    old = acquire(at.store, at.stream, "old")
    asleep = Worker(at.cluster, epoch=old.epoch)
    with pytest.raises(LeaseHeld):
        acquire(at.store, at.stream, "new")
    new = acquire(at.store, at.stream, "new", abandoned=old.epoch)
    return at, asleep, Worker(Cluster.open(at.store, at.stream, clock=at.clock), epoch=new.epoch)


def test_a_worker_that_lost_its_lease_decides_nothing(two: tuple[WorkerSetup, Worker, Worker]) -> None:
    at, asleep, active = two
    head = at.cluster.log.head()
    with pytest.raises(StaleEpoch):
        asleep.step()
    assert at.cluster.log.head() == head
    active.settle(at.clock)
    at.cluster.refresh()
    assert (at.node_of("g-0"), at.node_of("g-1")) == ("n", "n")
    at.assert_sound()


def test_worker_that_lost_its_lease_writes_no_kubelet_updates(
    two: tuple[WorkerSetup, Worker, Worker],
) -> None:
    at, asleep, active = two
    active.step()  # the binding; what nodes do about it comes next
    head = at.cluster.log.head()
    with pytest.raises(StaleEpoch):
        asleep.step()
    assert at.cluster.log.head() == head


def test_a_decision_made_before_the_lease_was_lost_is_fenced_off(
    two: tuple[WorkerSetup, Worker, Worker],
) -> None:
    at, asleep, _ = two
    decision = decide(at.state, at.clock.now())
    assert decision is not None
    with pytest.raises(StaleEpoch):
        at.cluster.commit(decision, epoch=asleep.epoch)
    assert at.attempts() == []


def test_a_worker_that_gave_its_lease_back_is_fenced_off_too(context: Callable[..., WorkerSetup]) -> None:
    at = context(node("n", cpu="2"), *GANG)
    lease = acquire(at.store, at.stream, "me")
    worker = Worker(at.cluster, epoch=lease.epoch)
    assert worker.step()
    release(at.store, {lease: UNSETTLED})
    with pytest.raises(StaleEpoch):
        worker.step()


def test_same_decision_of_two_workers_is_committed_only_once(context: Callable[..., WorkerSetup]) -> None:
    """Without leases: the commit's own check is enough to keep the log sound."""
    at = context(node("n", cpu="2"), *GANG)
    other = Cluster.open(at.store, at.stream, clock=at.clock)
    mine, theirs = decide(at.state, VIRTUAL_START_US), decide(other.state, VIRTUAL_START_US)
    assert mine is not None
    assert mine == theirs
    other.commit(theirs)
    with pytest.raises(CommitConflict):
        at.cluster.commit(mine)
    at.worker.settle(at.clock)
    assert len(at.attempts()) == 1
    at.assert_sound()


def test_two_workers_without_leases_bind_whole_gangs_without_overcommit(
    context: Callable[..., WorkerSetup],
) -> None:
    gangs = [
        each
        for name in "abcdef"
        for each in (group(name, 2), *[pod(f"{name}-{n}", cpu="1", group=name) for n in range(2)])
    ]
    at = context(node("n", cpu="6"), *gangs)
    second = Worker(Cluster.open(at.store, at.stream, clock=at.clock))
    while at.worker.step() or second.step():
        pass
    at.cluster.refresh()
    whole = [name for name in "abcdef" if at.node_of(f"{name}-0") and at.node_of(f"{name}-1")]
    assert whole == ["a", "b", "c"]
    assert sum(each.node is not None for each in at.state.pods.values()) == 6
    at.assert_sound()
