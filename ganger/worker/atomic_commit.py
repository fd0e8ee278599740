"""The atomic commit: a decision, a request or an observation is appended as one batch, or not at all.

A write stores its events in the log, and folds them into the State. Listeners are called after both. Read
`commit` first. What makes it atomic is the one transaction of `EventLog.append`. The calls that lend, offer
or take back the lock only keep readers from waiting (`lending_log.py`), and a first reading can skip them.

The lock on the log is the store's, and excludes other processes. `lock` guards this process's State.

**Which comes first.** To fold first keeps an event that cannot be folded out of the log. But it puts the
State ahead of the log, and a fold cannot be undone. So if the write fails, or a reader cannot wait for it,
the State must be dropped and computed again from a snapshot. That is why there are four ways to commit, and a
write folds first only if it has to:

- `append` stores, then folds. It is for events that ganger itself has made for this State, such as those of
  the simulated kubelet. Only a bug could make one of them impossible to fold.
- `commit` does the same for one decision. It also lets events of other processes come first, if they leave
  the decision valid. So the positions of its events are not known until they are stored.
- `commit_run` folds before its transaction, since each decision is made on the result of the one before it.
- `_fold_and_append_atomically` folds requests and observations inside their transaction. They come from
  outside, so they may be impossible to fold. It cannot fold earlier, since only the log knows which requests
  repeat an idempotency key. This way must lock the log, whereas a small write of the other three takes one
  round trip to PostgreSQL.

**Other processes.** A write is made from a State, which their events make outdated. `write_in_turn` makes
sure that a writer gets a State that is up to date, however fast they write.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.errors import GangerError, PositionConflict, Unfoldable
from ganger.domain.events import Event, Payload
from ganger.domain.events.envelope import NO_WRITERS, OBSERVER, SCHEDULER, Draft, Writers
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from ganger.domain.scheduling.commit_check import is_still_valid
from ganger.domain.state.state import State
from ganger.store.append import AppendOutcome, EventBatch
from ganger.store.appending_log import ExtraWrite
from ganger.store.chain import StoredEvent
from ganger.store.errors import CommitConflict
from ganger.store.log import EventLog
from ganger.worker.lending_log import LendingLog
lazy from ganger.domain.scheduling.decision import Decision

LOCKED_WRITES: Final = 64
"""After another process was faster, this one locks the log before each write, until so many writes in a row
have found no new events. To do the work of a write again costs more than the lock."""


class AdmittedRequest(NamedTuple):
    """The events of one admitted request. `request` is its index in the list of requests."""

    request: int
    payloads: Sequence[Payload]
    batch: EventBatch


class Committed(NamedTuple):
    """The State after a transaction, its events, and by request the errors for which the log has refused."""

    state: State
    events: list[Event]
    refusals: dict[int, GangerError]


class CannotFold(Exception):
    """Raised when a request's events cannot be applied to the State."""

    def __init__(self, request: int, index: int, error: Exception) -> None:
        super().__init__(request)
        self.request = request
        self.error = Unfoldable(f"nothing was changed: ganger cannot apply the change: {error!r}", index)
        self.error.__cause__ = error


class CommittingLog(LendingLog):
    """An event log with its current State, to which this process appends atomically."""

    _locked_writes_left = 0

    def write_in_turn[Result](self, write: Callable[[], Result]) -> Result:
        """Call `write`, which reads the State and commits at most once, and return its result.

        If another process was faster, the others wait while this one catches up and calls `write` again.
        Otherwise a slow process could be overtaken for ever. Raises PositionConflict or CommitConflict if
        the lock was lost with its connection, and the log has grown.
        """
        with self.lock:
            # 1. Most logs have one writing process, so try without a lock on the log.
            if not self._locked_writes_left:
                try:
                    return write()
                except PositionConflict, CommitConflict:
                    self._locked_writes_left = LOCKED_WRITES
                    self.refresh()  # most of the catching up need not keep the others waiting
            # 2. Lock the log. Until its append, this thread cannot write anything else. So the State is read
            # before, since loading it can save a snapshot.
            position = self.state.position
            jumps = self.jumps  # this grows if a reader meanwhile finds that the log was pruned or went back
            with self._lending_lock() as log, log.locked_until_append():
                if not self._take_lock_back() or self.jumps != jumps:
                    raise PositionConflict(log.stream, expected=position, head=self.position)
                # 3. Catch up, as `refresh` does, but without saving a snapshot.
                events = list(self.read_events(self.state.position))
                self._fold_or_drop_state(events)
                self._notify(events)
                if events:  # the other process is still writing
                    self._locked_writes_left = LOCKED_WRITES
                else:
                    self._locked_writes_left -= 1
                return write()

    def commit(self, decision: Decision, *, epoch: int | None = None) -> list[Event]:
        """Append a decision as one batch, if it is still valid after the events since its snapshot.

        Raises CommitConflict, appending nothing, if it is outdated, and StaleEpoch if another worker took
        over.
        """
        with self.lock:
            at, position, drafts = self.clock.now(), self.position, _decision_drafts(decision)

            def guard(tail: Sequence[StoredEvent]) -> bool:
                """The log calls this if it has events that the decision did not see."""
                if not self._take_lock_back():
                    return False  # a reader has kept the lock, so the caller must decide again
                events = (EVENT_READER.decode_event(stored.type, stored.line) for stored in tail)
                # The check needs the State from before these events, which is gone if a reader folded them.
                is_valid = self.position == position and all(
                    is_still_valid(decision, event, self.state) for event in events
                )
                self._offer_lock()  # the store has yet to write and commit
                return is_valid

            with self._lending_lock() as log:
                appended = log.append(
                    drafts, at=at, epoch=epoch, snapshot_position=decision.snapshot, guard=guard
                )
            return self._fold_appended(log, position, decision.payloads, appended.first, at)

    def commit_run(self, decisions: Iterable[Decision], *, epoch: int | None = None) -> list[Event]:
        """Append decisions in one transaction, each as a batch of its own.

        Each decision is folded before the next is requested, so the next is based on the new State. Raises
        PositionConflict, and appends nothing, if the log has moved on since the first decision, and
        StaleEpoch if another worker has taken over.
        """
        with self.lock:
            state, start_position = self.state, self.state.position
            try:
                batches, events = self._fold_uncommitted(decisions, epoch)
                with self._lending_lock(durable_position=start_position) as log:
                    outcomes = log.append_all(batches, expected=start_position)
                for outcome in outcomes:  # they have one epoch, so the log has refused all batches or none
                    if isinstance(outcome, GangerError):
                        raise outcome
            except BaseException:
                if self._state is state:  # else a reader has dropped it, and the new State is right
                    self._drop_state(start_position)
                raise
            self._publish(Committed(state, events, {}))
            return events

    def append(
        self,
        payloads: Sequence[Payload],
        *,
        actor: str,
        cause: int | None = None,
        epoch: int | None = None,
        idempotency_key: str | None = None,
    ) -> list[Event]:
        """Append `payloads` as one batch right after the current State, and fold them.

        Raises PositionConflict if the log has moved on since the last refresh.
        """
        with self.lock:
            at, position = self.clock.now(), self.state.position
            drafts = [encode_event_for_append(payload, actor=actor, cause=cause) for payload in payloads]
            with self._lending_lock() as log:
                appended = log.append(
                    drafts, at=at, expected=position, epoch=epoch, idempotency_key=idempotency_key
                )
            if appended.replayed:  # the key was used before, so the log has nothing new
                return []
            return self._fold_appended(log, position, payloads, appended.first, at)

    def append_observed(
        self,
        payloads: Sequence[Payload],
        alongside: ExtraWrite | None = None,
        writers: Mapping[int, Writers] = NO_WRITERS,
        *,
        listing: bool = False,
    ) -> list[Event]:
        """Append what was observed in a real cluster as one batch, which may be empty.

        `listing=True` means that more objects of one LIST call follow, which defers snapshots. Raises
        Unfoldable, and writes nothing, if an event cannot be applied to the State. `writers` maps the index
        of a payload to those who wrote its fields.
        """
        drafts = [
            encode_event_for_append(payload, actor=OBSERVER, writers=writers.get(index))
            for index, payload in enumerate(payloads)
        ]

        def write() -> list[Event]:
            admitted = AdmittedRequest(0, payloads, EventBatch(drafts=drafts, at=self.clock.now()))
            committed = self._fold_and_append_atomically([admitted], alongside)
            self._publish(committed, listing=listing)
            return committed.events

        while True:
            try:
                return self.write_in_turn(write)
            except PositionConflict:  # nothing was written, and what was observed is still true
                continue
            except CannotFold as fault:
                raise fault.error from fault.__cause__

    def _fold_uncommitted(
        self, decisions: Iterable[Decision], epoch: int | None
    ) -> tuple[list[EventBatch], list[Event]]:
        """Apply decisions to the State before commit, without listeners. Return batches and events."""
        batches: list[EventBatch] = []
        events: list[Event] = []
        for decision in decisions:
            at = self.clock.now()
            batches.append(EventBatch(drafts=_decision_drafts(decision), at=at, epoch=epoch))
            new = _numbered_events(decision.payloads, self.state.position + 1, at)
            self._fold(new)
            events += new
        return batches, events

    def _fold_and_append_atomically(
        self, admitted: Sequence[AdmittedRequest], alongside: ExtraWrite | None = None
    ) -> Committed:
        """Fold and append the `admitted` batches in one transaction.

        They are folded before the commit, so the log never has an event that cannot be folded. Raises
        CannotFold, and PositionConflict if the log has grown.
        """
        state, start_position = self.state, self.state.position
        events: list[Event] = []
        refusals: dict[int, GangerError] = {}
        has_begun_to_fold = False

        def fold_all(outcomes: Sequence[AppendOutcome]) -> None:
            """The log calls this just before the commit, which an error cancels."""
            nonlocal has_begun_to_fold
            if has_begun_to_fold:
                return  # called again after a lost connection: they are folded already
            if not self._take_lock_back() or self._state is not state:
                raise PositionConflict(self.log.stream, expected=start_position, head=self.position)
            has_begun_to_fold = True
            for admission, outcome in zip(admitted, outcomes, strict=True):
                if isinstance(outcome, GangerError):
                    refusals[admission.request] = outcome
                elif not outcome.replayed:
                    new = _numbered_events(admission.payloads, outcome.first, admission.batch.at)
                    try:
                        self._fold(new)
                    except Exception as error:
                        failed_position = self.state.position + 1  # a fold stops before the event that fails
                        raise CannotFold(admission.request, failed_position - outcome.first, error) from error
                    events.extend(new)
            self._offer_lock(durable_position=start_position)

        try:
            batches = [admission.batch for admission in admitted]
            with self._lending_lock() as log:
                log.append_all(batches, expected=start_position, check=fold_all, alongside=alongside)
        except BaseException:
            if has_begun_to_fold and self._state is state:  # the State may be ahead of the log
                self._drop_state(start_position)
            raise
        return Committed(state, events, refusals)

    def _publish(self, committed: Committed, *, listing: bool = False) -> None:
        """Call the listeners, unless a reader has dropped the State: then the next `refresh` calls them."""
        if self._state is committed.state:
            self._notify_and_snapshot(committed.events, listing=listing)

    def _fold_appended(
        self, log: EventLog, position: int, payloads: Sequence[Payload], first: int, at: int
    ) -> list[Event]:
        """Fold the events that were made at `position` and just appended to `log`, without reading them."""
        if first != position + 1:
            return self.refresh()  # other events came first, and must be read and folded before these
        if self.log is not log or self.position != position:
            return self.refresh()  # meanwhile, a reader has found that the store went back, or folded them
        events = _numbered_events(payloads, first, at)
        self._fold_and_publish(events)
        return events


def _decision_drafts(decision: Decision) -> list[Draft]:
    return [
        encode_event_for_append(payload, actor=SCHEDULER, cause=decision.cause)
        for payload in decision.payloads
    ]


def _numbered_events(payloads: Sequence[Payload], first: int, at: int) -> list[Event]:
    return [Event(position, at, payload) for position, payload in enumerate(payloads, first)]
