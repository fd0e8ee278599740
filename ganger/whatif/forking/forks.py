"""Forks: clusters that continue from a moment of another cluster, in memory and in virtual time."""

from collections.abc import Callable, Iterable, Sequence
from tempfile import SpooledTemporaryFile
from typing import BinaryIO, cast

from ganger.domain.events import Event, GroupAttempted
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, encode_state
from ganger.domain.state.state import State
from ganger.exporting.log_window import build_start_with_older_events
from ganger.history.history import decode_attempt
from ganger.history.times.moments import Moment
from ganger.store.beginning_rows import ForkOrigin
from ganger.store.branch import Branch, BranchSnapshots
from ganger.store.chain import LogHead
from ganger.store.files.archive import export_log
from ganger.store.files.importing import import_log
from ganger.store.log_reader import ATTEMPT, LogReader
from ganger.whatif.forking.record_replay import RecordReplayer
from ganger.whatif.forking.request_replay import RequestReplayer
from ganger.worker.atomic_commit import Write
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_copy import folding_simulated_events
from ganger.worker.cluster_view import ClusterView
from ganger.worker.cycle_worker import Limits, Worker, earliest_time

_MAX_IN_MEMORY_BYTES = 64 << 20
"""A fork's log up to this size in bytes is not written to a temporary file when it is saved."""

LIMITS = Limits(seconds=0.1)
"""The limits of one worker step, which set how often the deadline is checked."""


class _ForkedCluster(Cluster):
    def _write(self, write: Write, *, listing: bool = False) -> list[Event]:
        with folding_simulated_events():
            return super()._write(write, listing=listing)

    def save_snapshot(self, state: State) -> None:
        """Save nothing, since a fork is short enough to replay."""


class Fork:
    """An in-memory copy of a cluster at a past or present moment. `body` is its encoded State.

    It replays the parent's later requests, up to log position `head`, at their original times, and never
    writes to the parent's log. `attempts` counts the fork's scheduling attempts.
    """

    def __init__(self, parent: ClusterView, moment: Moment, body: bytes, head: int) -> None:
        self.branch = Branch(parent.log, moment.position)
        self.clock = VirtualClock(moment.now)
        self.cluster: Cluster = _ForkedCluster(
            self.branch, BranchSnapshots(self.branch, body, format=SNAPSHOT_FORMAT), clock=self.clock
        )
        has_record = parent.is_observed and moment.position < head
        self.requests = (RecordReplayer if has_record else RequestReplayer)(parent, self.cluster, head)
        self.attempts = 0
        self._worker = Worker(self.cluster, limits=LIMITS)
        self.cluster.listen(self._count_attempts)

    @property
    def state(self) -> State:
        return self.cluster.state

    @property
    def is_attempt_due(self) -> bool:
        due = self._worker.next_decision_time()
        return due is not None and due <= self.clock.now()

    def step_worker(self, attempts: int = LIMITS.decisions) -> bool:
        """Run due node actions, or else up to `attempts` scheduling attempts; False if none was due."""
        self._worker.limits = LIMITS._replace(decisions=attempts)
        return self._worker.step()

    def replay_due_request(self) -> bool:
        """Replay the next request of the parent's log if it is due; return False if it is not."""
        asked = self.requests.next_due
        if asked is None or asked > self.clock.now():
            return False
        self.requests.replay_next()
        return True

    def next_worker_time(self) -> int | None:
        """Return when the worker next has work under its last attempt limit; None if it is idle."""
        return self._worker.next_due()

    @property
    def has_settled(self) -> bool:
        """Whether nothing is left to come but timeouts of assumed Pods."""
        return self.requests.next_due is None and self._worker.next_progress_time() is None

    def _count_attempts(self, _: State, events: Iterable[Event]) -> None:
        self.attempts += sum(isinstance(event.payload, GroupAttempted) for event in events)


class AttemptSchedule:
    """The times of the scheduling attempts in a range of the log, so that a fork can repeat them."""

    def __init__(self, log: LogReader, after: int, until: int) -> None:
        found = log.events_of_type(ATTEMPT, after=after, until=until)
        self._attempts = map(decode_attempt, found)
        self._next = next(self._attempts, None)
        self._passed = 0

    def next_attempt_time(self, fork: Fork) -> int | None:
        """Return when the next logged attempt is due; None if a request comes first or none is left."""
        while self._next is not None and self._passed < fork.attempts:
            self._next = next(self._attempts, None)
            self._passed += 1
        if self._next is None:
            return None
        attempt, request = self._next, fork.requests.next_position
        return attempt.at if request is None or attempt.snapshot < request else None

    def is_exhausted(self, fork: Fork) -> bool:
        """Return True if `fork` has repeated all attempts and requests of the log."""
        return self.next_attempt_time(fork) is None and fork.requests.next_position is None


def attempt_schedule_of(parent: ClusterView, after: int, until: int) -> AttemptSchedule | None:
    """Return the scheduling attempts between two log positions; None for an observed cluster."""
    return None if parent.is_observed else AttemptSchedule(parent.log, after, until)


def save_fork(fork: Fork, name: str) -> LogHead:
    """Save `fork` as the stream `name` in the parent's store; return its head.

    The stream begins with the State at the fork and the events to which it refers. It also has the parent's
    position and hash. Raises StreamNotEmpty if the stream has events.
    """
    branch = fork.branch
    origin = ForkOrigin(branch.trunk.stream, branch.base.position, branch.base.hash)
    with SpooledTemporaryFile(max_size=_MAX_IN_MEMORY_BYTES) as file:
        out = cast(BinaryIO, file)
        export_log(branch, out, beginning=build_start_with_older_events(fork.cluster, branch.base.position))
        file.seek(0)
        return import_log(branch.store, name, out, origin=origin)


def create_forks(parent: ClusterView, moment: Moment, count: int, *, head: int) -> list[Fork]:
    """Create `count` forks of a cluster at `moment`, which must be the end of an event batch.

    They replay the parent's log up to position `head`. Raises Expired if the moment is not in the log.
    """
    with parent.lock:
        present = parent.state.position == moment.position
        body = encode_state(parent.state if present else parent.state_at(moment.position))
    return [Fork(parent, moment, body, head) for _ in range(count)]


def run_forks_in_lockstep(
    forks: Sequence[Fork],
    *,
    pace: AttemptSchedule | None = None,
    until: int | None = None,
    is_past_deadline: Callable[[], bool] = lambda: False,
    should_stop: Callable[[], bool] = lambda: False,
) -> bool:
    """Run `forks`, whose clocks are equal, from one due step to the next until nothing is due.

    With a `pace`, the first (unchanged) fork makes each scheduling attempt at its logged time, after the
    requests that preceded it. In the log, entities may have waited because the worker was busy or stopped.
    The other forks then wait, too.

    Ends at `until` (microseconds) if that comes first. Returns False if `is_past_deadline` returned True
    before. It is called between steps, so all forks have then reached the same time. `should_stop` is called
    whenever all that is due at one time is done, and ends the run if it returns True.
    """
    while True:
        moved = _step_forks(forks, pace)
        if is_past_deadline():
            return False
        if moved:
            continue
        if should_stop():
            return True
        due = _next_due_time(forks, pace)
        target = due if until is None else until if due is None else min(due, until)
        if target is None or (until is None and _only_timeouts_are_left(forks)):
            return True
        for fork in forks:
            fork.clock.advance_to(target)
        if due is None or (until is not None and due > until):
            return True


def _step_forks(forks: Sequence[Fork], pace: AttemptSchedule | None) -> bool:
    """Do the next due step in each fork; return False if there was none."""
    first, *others = forks
    if pace is None or pace.is_exhausted(first):
        return _any_without_short_circuit(fork.replay_due_request() or fork.step_worker() for fork in forks)
    turn = pace.next_attempt_time(first)
    has_turn = turn is not None and turn <= first.clock.now()
    if _any_without_short_circuit(fork.step_worker(int(has_turn)) for fork in forks):
        return True
    if not first.is_attempt_due and _any_without_short_circuit(fork.step_worker() for fork in others):
        return True
    return (turn is None or has_turn) and _any_without_short_circuit(
        fork.replay_due_request() for fork in forks
    )


def _next_due_time(forks: Sequence[Fork], pace: AttemptSchedule | None) -> int | None:
    """Return the time of the next request, attempt or timer in any fork; None if there is none."""
    first, *_ = forks
    turn = None if pace is None else pace.next_attempt_time(first)
    waits = turn is not None and turn > first.clock.now()
    # In forks of a record, the same Pod can end at different times.
    request = earliest_time(*(fork.requests.next_due for fork in forks))
    return earliest_time(turn if waits else request, *(fork.next_worker_time() for fork in forks))


def _only_timeouts_are_left(forks: Sequence[Fork]) -> bool:
    return any(fork.state.assumed for fork in forks) and all(fork.has_settled for fork in forks)


def _any_without_short_circuit(moved: Iterable[bool]) -> bool:
    return bool(sum(moved))
