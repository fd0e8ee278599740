"""Runs of decisions: several in one transaction, and yet the same log as one by one."""

from collections.abc import Callable, Iterator, Sequence
from itertools import count, islice
from types import SimpleNamespace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain import cycle
from ganger.domain.cycle import decide
from ganger.domain.events import Event, GroupAttempted
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.snapshots.codec import encode_state
from ganger.domain.state.state import State
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store
from ganger.store.errors import CommitConflict, StaleEpoch, StoreUnavailable
from ganger.store.leases import acquire
from ganger.store.verify import verify_log
from ganger.testing.manifests import configuration
from ganger.worker import cycle_worker
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Limits, Worker
from support.objects.build import VIRTUAL_START_US, Manifest, group, node, pod
from support.objects.memory_clusters import entities_with_missed_retry
from support.objects.strategies import CLASSES, Action, actions, perform, priority_class
from support.stores.transactions import count_batches, losing_connection
from support.suite.rounds import rounds

_streams = count(1)


class Writer:
    """The interface through which random actions change a cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def apply(self, manifests: list[Manifest]) -> None:
        self.cluster.apply(manifests)

    def delete(self, kind: str, key: str, *, grace: int | None = None) -> None:
        self.cluster.delete([(kind_named(kind), key)], grace=grace)

    def stored(self, kind: str, key: str) -> object:
        return self.cluster.new_batch().get(kind, key)


class RunSetup(Writer):
    """A cluster in a stream of its own, and how many batches each of its transactions had."""

    def __init__(self, store: Store, *manifests: Manifest) -> None:
        self.store = store
        self.stream = f"run-{next(_streams)}"
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.uids = count(1)
        super().__init__(self.open())
        if manifests:
            self.cluster.apply(manifests)
        self.together = count_batches(self.cluster.log)

    def open(self) -> Cluster:
        """What another process sees."""
        uid = lambda: f"00000000-0000-4000-8000-{next(self.uids):012x}"  # noqa: E731
        return Cluster.open(self.store, self.stream, clock=self.clock, new_uid=uid)

    def lines(self) -> list[bytes]:
        return [stored.line for stored in self.cluster.log.read()]

    def types(self) -> list[str]:
        return [stored.type for stored in self.cluster.log.read()]

    def assert_sound(self) -> None:
        """The log folds to the State, its chain holds, and every decision comes out again."""
        events = [EVENT_READER.decode_event(each.type, each.line) for each in self.cluster.log.read()]
        assert encode_state(fold(State(), events)) == encode_state(self.cluster.state)
        verify_log(self.cluster.log)
        assert replay(StoredLog(self.cluster.log)).same
        assert entities_with_missed_retry(self.cluster.state, self.clock.now()) == []


@pytest.fixture
def context(store: Store) -> Callable[..., RunSetup]:
    """Create a `RunSetup` on either store."""
    return lambda *manifests: RunSetup(store, *manifests)


def gang(name: str, size: int = 2) -> list[Manifest]:
    return [group(name, size), *[pod(f"{name}-{n}", cpu="1", group=name) for n in range(size)]]


GANGS = [each for name in "abcd" for each in gang(name)]


def test_run_commits_several_decisions_in_one_transaction(context: Callable[..., RunSetup]) -> None:
    at = context(node("n", cpu="8"), *GANGS)
    worker = Worker(at.cluster)
    assert worker.step()
    assert at.together == [4]
    assert not worker.behind
    assert at.types()[13:] == ["GroupAttempted", "PodBound", "PodBound"] * 4
    places = [(line.batch, line.index) for line in map(decode_line, at.lines()[13:])]
    assert places == [(first, index) for first in (14, 17, 20, 23) for index in range(3)]
    assert worker.step()
    assert at.together == [4, 1]
    assert at.types()[25:] == ["PodUpdated"] * 8  # nodes act once, after the run
    assert not worker.step()
    at.assert_sound()


def test_single_decision_is_committed_without_a_run(
    context: Callable[..., RunSetup], monkeypatch: pytest.MonkeyPatch
) -> None:
    at = context(node("n", cpu="8"), *gang("a"))
    monkeypatch.delattr(Worker.__base__, "_continue_run")
    Worker(at.cluster).settle(at.clock)
    assert at.together == [1, 1]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("limits", "expected"),
    [
        pytest.param(Limits(), 4, id="none that counts here"),
        pytest.param(Limits(decisions=3), 3, id="decisions"),
        pytest.param(Limits(decisions=1), 1, id="one decision"),
        pytest.param(Limits(events=4), 2, id="events"),
        pytest.param(Limits(seconds=0), 1, id="time"),
    ],
)
def test_run_stops_at_limit_of_decisions_events_or_time(
    limits: Limits, expected: int, context: Callable[..., RunSetup]
) -> None:
    at = context(node("n", cpu="8"), *GANGS)
    Worker(at.cluster, limits=limits).step()
    assert at.together == [expected]


def test_eviction_ends_run_before_next_pod_is_tried(context: Callable[..., RunSetup]) -> None:
    at = context(
        priority_class("high", 100),
        node("n", cpu="1"),
        pod("low", cpu="1", node="n"),
        pod("first", cpu="1", priorityClassName="high"),
        pod("second", cpu="1"),
    )
    worker = Worker(at.cluster)
    worker.step()
    worker.step()
    assert at.together == [1, 1]
    assert at.types()[5:] == ["PodUpdated", "GroupAttempted", "PodNominated", "PodEvicted"]
    worker.settle(at.clock)
    at.assert_sound()


def test_attempts_are_timed_from_each_decision_to_the_commit(context: Callable[..., RunSetup]) -> None:
    at = context(node("n", cpu="8"), *GANGS)
    told: list[tuple[GroupAttempted, float]] = []

    def timed(attempt: GroupAttempted, seconds: float) -> None:
        assert at.cluster.log.head().position == 25
        told.append((attempt, seconds))

    Worker(at.cluster, timed=timed).step()
    assert [attempt.entity for attempt, _ in told] == [f"PodGroup/default/{name}" for name in "abcd"]
    seconds = [each for _, each in told]
    assert seconds == sorted(seconds, reverse=True)


def test_listeners_are_notified_only_of_committed_events(context: Callable[..., RunSetup]) -> None:
    at = context(node("n", cpu="8"), *GANGS)
    heard: list[int] = []

    def listen(state: State, events: Sequence[Event]) -> None:
        assert at.cluster.log.head().position == state.position == events[-1].position
        heard.append(len(events))

    at.cluster.listen(listen)
    Worker(at.cluster).settle(at.clock)
    assert heard == [12, 8]


# When it comes to nothing


def in_the_run(monkeypatch: pytest.MonkeyPatch, number: int, happens: Callable[[], object]) -> list[Decision]:
    """Lets something happen after decision `number`, from 1; gives the decisions made."""
    made: list[Decision] = []

    def decide_while_it_happens(state: State, now: int) -> Decision | None:
        decision = decide(state, now)
        if decision is not None:
            made.append(decision)
            if len(made) == number:
                happens()
        return decision

    monkeypatch.setattr(cycle_worker, "decide", decide_while_it_happens)
    return made


def test_run_goes_on_from_a_concurrent_write_that_leaves_its_first_decision_valid(
    context: Callable[..., RunSetup], monkeypatch: pytest.MonkeyPatch
) -> None:
    at = context(node("n", cpu="8"), *GANGS)
    made = in_the_run(monkeypatch, 1, lambda: at.open().apply([node("m", cpu="64")]))
    worker = Worker(at.cluster)
    assert worker.step()
    assert at.together == [4]
    assert at.types()[13:] == ["NodeAdded", *["GroupAttempted", "PodBound", "PodBound"] * 4]
    at.assert_sound()
    worker.settle(at.clock)
    assert [decision.attempt.entity for decision in made] == [f"PodGroup/default/{x}" for x in "abcd"]
    assert [each.node for each in at.cluster.state.pods.values()] == [*"nn", *"m" * 6]
    at.assert_sound()


def test_only_the_first_decision_of_a_run_is_made_without_the_lock(
    context: Callable[..., RunSetup], monkeypatch: pytest.MonkeyPatch
) -> None:
    at, locks = context(node("n", cpu="8"), *GANGS), []
    monkeypatch.setattr(
        cycle_worker,
        "decide",
        lambda *when: locks.append(at.store.backend.is_locked(at.stream)) or decide(*when),
    )
    assert Worker(at.cluster).step()
    assert locks == [False, True, True, True, True]
    assert not at.store.backend.is_locked(at.stream)


def test_whole_run_is_discarded_if_its_first_decision_is_outdated(
    context: Callable[..., RunSetup], monkeypatch: pytest.MonkeyPatch
) -> None:
    at = context(node("n", cpu="8"), *GANGS)
    in_the_run(monkeypatch, 1, lambda: at.open().apply([node("n", cpu="4")]))
    worker = Worker(at.cluster)
    assert worker.step()
    bound, refused = ["GroupAttempted", "PodBound", "PodBound"], ["GroupAttempted"]
    assert at.types()[13:] == ["NodeUpdated", *bound * 2, *refused * 2]
    worker.settle(at.clock)
    assert sum(each.node is not None for each in at.cluster.state.pods.values()) == 4
    at.assert_sound()


def test_a_worker_that_lost_its_lease_commits_nothing_of_a_run(context: Callable[..., RunSetup]) -> None:
    at = context(node("n", cpu="8"), *GANGS)
    old = acquire(at.store, at.stream, "old")
    acquire(at.store, at.stream, "new", abandoned=old.epoch)
    before = at.lines()
    with pytest.raises(StaleEpoch):
        Worker(at.cluster, epoch=old.epoch).step()
    assert at.together == [1]
    assert at.lines() == before
    at.assert_sound()


@pytest.mark.parametrize("written", [False, True], ids=["nothing was written", "all was written"])
def test_state_matches_log_after_connection_loss_during_run_commit(
    written: bool, context: Callable[..., RunSetup], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whoever loses the connection in a commit cannot know whether that was done."""
    at = context(node("n", cpu="8"), *GANGS)
    heard: list[Event] = []
    at.cluster.listen(lambda state, events: heard.extend(events))

    worker = Worker(at.cluster)
    with monkeypatch.context() as during:
        during.setattr(at.cluster.log, "transaction", losing_connection(at.cluster.log, written=written))
        with pytest.raises(StoreUnavailable):
            worker.step()
    assert at.cluster.state.position == 13
    assert heard == []
    worker.settle(at.clock)
    assert [event.position for event in heard] == list(range(14, 34))
    at.assert_sound()


# The same as one by one


def _one_by_one(cluster: Cluster) -> None:
    while (decision := decide(cluster.state, cluster.clock.now())) is not None:
        cluster.commit(decision)


def _in_runs(cluster: Cluster, lengths: list[int]) -> None:
    """Runs of `lengths`, and what is left in one."""

    def run(length: int) -> Iterator[Decision]:
        for _ in range(length):
            decision = decide(cluster.state, cluster.clock.now())
            if decision is None:
                return
            yield decision

    for length in [*lengths, 1_000]:
        cluster.commit_run(run(length))


@pytest.mark.slow
def test_runs_produce_same_log_as_single_commits(shared_store: Store) -> None:
    on_a_server = shared_store.url.get_backend_name() != "sqlite"
    asked = st.lists(actions(), min_size=1, max_size=8)

    @given(st.lists(st.tuples(asked, st.sampled_from([0, 1, 60])), min_size=1, max_size=4), st.data())
    @settings(max_examples=rounds(2 if on_a_server else 10, full=100))
    def holds(story: list[tuple[list[Action], int]], data: st.DataObject) -> None:
        begin = [*CLASSES, node("n0", cpu="4"), *GANGS]
        single, together = RunSetup(shared_store, *begin), RunSetup(shared_store, *begin)
        for moves, seconds in story:
            for at in (single, together):
                for action in moves:
                    perform(action, at)
            _one_by_one(single.cluster)
            _in_runs(together.cluster, data.draw(st.lists(st.integers(1, 4), max_size=3), label="lengths"))
            assert together.lines() == single.lines()
            for at in (single, together):
                Worker(at.cluster)._step_simulated_components()
                at.clock.advance_to(at.clock.now() + seconds * SECOND)
        together.assert_sound()
        assert encode_state(together.cluster.state) == encode_state(single.cluster.state)

    holds()


@pytest.mark.slow
def test_log_stays_consistent_under_any_concurrent_write_during_run(shared_store: Store) -> None:
    on_a_server = shared_store.url.get_backend_name() != "sqlite"

    @given(st.lists(actions(), max_size=8), st.lists(st.tuples(actions(), st.integers(1, 4)), min_size=1))
    @settings(max_examples=rounds(2 if on_a_server else 10, full=100))
    def holds(first: list[Action], moves: list[tuple[Action, int]]) -> None:
        at = RunSetup(shared_store, *CLASSES, node("n0", cpu="4"), *GANGS)
        for action in first:
            perform(action, at)
        for action, number in moves:
            at.cluster.refresh()
            head = at.cluster.state.position
            decided = decide(at.cluster.state, at.clock.now())
            perform(action, Writer(at.open()))
            following = iter(lambda: decide(at.cluster.state, at.clock.now()), None)
            try:
                if decided is not None:
                    at.cluster.commit(decided, islice(following, number - 1))
                    assert at.cluster.state.position == at.cluster.log.head().position
            except CommitConflict:
                assert at.cluster.state.position == head
        at.cluster.refresh()
        at.assert_sound()

    holds()


@pytest.mark.parametrize("limits", [Limits(decisions=2), Limits(events=6)], ids=["decisions", "events"])
def test_worker_is_behind_only_after_a_run_that_has_ended_at_a_limit(
    sqlite_store: Store, limits: Limits
) -> None:
    at = RunSetup(sqlite_store, node("n", cpu="8"), *gang("a"), *gang("b"), *gang("c"))
    worker = Worker(at.cluster, limits=limits)
    assert worker.schedule_due_entities()
    assert (at.together, worker.behind) == ([2], True)
    assert worker.schedule_due_entities()
    assert (at.together, worker.behind) == ([2, 1], False)


def test_run_goes_on_until_its_time_is_over(sqlite_store: Store) -> None:
    at = RunSetup(sqlite_store, node("n", cpu="8"), *GANGS)
    clock = iter(range(1000, 2000))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(cycle_worker, "time", SimpleNamespace(perf_counter=lambda: next(clock)))
        worker = Worker(at.cluster, limits=Limits(seconds=2.5))
        worker.schedule_due_entities()
    assert 1 < at.together[0] < 4


def test_worker_without_decisions_starts_bound_pods_but_schedules_none(sqlite_store: Store) -> None:
    at = RunSetup(sqlite_store, node("n"), pod("bound", node="n"), pod("waits"))
    Worker(at.cluster, limits=Limits(decisions=0)).settle(at.clock)
    assert [made.phase for made in at.cluster.state.pods.values()] == ["Running", "Pending"]


def test_single_decision_is_timed_too(sqlite_store: Store) -> None:
    at = RunSetup(sqlite_store, node("n", cpu="8"), *gang("a"))
    told: list[str] = []
    Worker(at.cluster, timed=lambda attempt, _: told.append(attempt.entity)).step()
    assert told == ["PodGroup/default/a"]


@pytest.mark.parametrize("policy", ["kube-scheduler", "gpu"])
def test_a_large_gang_is_not_decided_while_the_log_is_locked(sqlite_store, monkeypatch, policy):
    at = RunSetup(sqlite_store, node("n", cpu="8"), *gang("a"), *gang("b"), *gang("large", 3), *gang("z"))
    at.cluster.configure(configuration(ganger={"policy": policy}))
    decide_for, under_lock = cycle.decide_for, []

    def noting(state, entity, now):
        under_lock.extend([entity.key] if at.store.backend.is_locked(at.stream) else [])
        return decide_for(state, entity, now)

    monkeypatch.setattr(cycle, "decide_for", noting)
    Worker(at.cluster, limits=Limits(pods=2)).settle(at.clock)
    assert "default/b" in under_lock
    assert "default/large" not in under_lock
    assert at.cluster.state.pods["default/large-0"].node == "n"
    at.assert_sound()
