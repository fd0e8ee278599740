"""Replay: checks that a log has exactly the decisions that the scheduler would make again.

Decisions are deterministic. So the batch of each attempt must be the same byte for byte when it is decided
again, on the State of its snapshot and at the recorded time. No event between snapshot and commit may make
the decision invalid. Advice, which is what ganger would have decided in a recorded cluster, is made again,
too, and counts as an attempt.

The replay folds the log from its beginning, and checks the hash chain on the way. At each attempt, it decides
again, and then expects the events of that decision, one by one. It stops at the first difference, since every
later decision is based on a State that this program would not have reached.

A decision's "snapshot" is the position of the State that it saw. The snapshots of a store are saved States.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

import msgspec

from ganger.advising.logged_advice import ADVISED, decode_advice
from ganger.domain.events import (
    VERSIONS,
    Advised,
    ClaimReserved,
    DevicesAllocated,
    Event,
    GroupAttempted,
    HoldPaused,
    NodesHeld,
    Payload,
    PodAssumed,
    PodBound,
    PodEvicted,
    PodNominated,
    PreemptionPaused,
    VolumeChosen,
)
from ganger.domain.events.envelope import Envelope, decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import CLAIM_KINDS
from ganger.domain.reducer import fold
from ganger.domain.scheduler_version import is_replayed_by_default
from ganger.domain.state.gpu.idle_nominations import ends_expired_nomination
from ganger.domain.state.state import State
from ganger.replay.advice_replayer import AdviceReplayer
from ganger.replay.decision_replayer import DecisionReplayer, LoggedAttempt, decode_logged_attempt
from ganger.replay.divergence import Divergence, build_divergence, with_entity_and_scheduler
from ganger.replay.result import ReplayResult
from ganger.replay.snapshot_checker import SnapshotChecker
from ganger.replay.sources import ArchivedLog, ReplaySource, StoredLog
from ganger.store.chain import EMPTY_HEAD, ChainChecker, StoredEvent, require_columns_of_line
from ganger.store.log_reader import ATTEMPT, before_log_start_error
from ganger.store.saved_states import state_at_start
from ganger.store.snapshots import Snapshots

# The manual names this module as the place of `ArchivedLog` and `StoredLog`.
__all__ = ["DECISION_TYPES", "ArchivedLog", "NextEvent", "ProgressCallback", "Replay", "StoredLog", "replay"]

ProgressCallback = Callable[[int], None]
"""Called with the position that was reached, from time to time."""

_PROGRESS_EVERY = 1000
DECISION_TYPES = frozenset(
    payload.__name__
    for payload in (
        PodBound,
        PodAssumed,
        PodNominated,
        PodEvicted,
        NodesHeld,
        HoldPaused,
        PreemptionPaused,
        VolumeChosen,
        DevicesAllocated,
        ClaimReserved,
    )
)
"""Types of events that follow an attempt, in its batch. Only PodNominated can also occur without one."""
_encode = msgspec.json.Encoder().encode


def replay(
    source: ReplaySource,
    progress: ProgressCallback | None = None,
    *,
    snapshots: Snapshots | None = None,
    against_current: bool = False,
    until: int | None = None,
) -> ReplayResult:
    """Replay a log, repeat its scheduling decisions, and stop at the first that differs from the record.

    `snapshots` are compared with the computed State. With `against_current`, attempts of ganger versions with
    other scheduling rules are repeated, too. Raises CorruptLog with the position if the hash chain is broken
    or an event cannot be folded. With the position `until`, the replay ends after the batch of that event.
    """
    run = Replay(source, snapshots=snapshots, against_current=against_current, until=until)
    for event in run.events():
        if progress is not None and event.stored.position % _PROGRESS_EVERY == 0:
            progress(event.stored.position)
    if progress is not None:
        progress(run.state.position)
    return run.result()


class NextEvent(NamedTuple):
    """An event that is about to be folded. `batch` is the first position of its batch."""

    stored: StoredEvent
    event: Event
    batch: int


class Replay:
    """A `replay` that can be watched: go through its `events`, and then ask for its `result`."""

    def __init__(
        self, source: ReplaySource, *, snapshots: Snapshots | None, against_current: bool, until: int | None
    ) -> None:
        self.divergence: Divergence | None = None
        self._source = source
        self._until = until
        self._against_current = against_current

        beginning = source.beginning()
        # A window or a pruned log lacks its first events, and has the State after them instead.
        self.state = state_at_start(beginning, source.older_events_at)
        self._chain = ChainChecker(EMPTY_HEAD if beginning is None else beginning.head)
        self._begins = self.state.position
        self._snapshots = SnapshotChecker(snapshots)

        # A decision can be based on an earlier State than the one that it is logged after. The fold cannot
        # go back, so these two read ahead, and decide while the fold passes that State.
        self._decisions = DecisionReplayer(self.state, source.attempts())
        advice = ((stored.position, decode_advice(stored)) for stored in source.advice())
        self._advice = AdviceReplayer(self.state, advice)

        self._attempt: LoggedAttempt | None = None
        """The last attempt that was read."""
        self._expected: deque[Payload] = deque()
        """The events of the repeated decision that the log has yet to show."""
        self._compared_batch: int | None = None
        """The batch that is being compared."""
        self._skipped_batch: int | None = None
        """The batch of the last attempt that is not repeated."""

        self._events = 0
        self._attempts = 0
        """How many decisions were made again."""
        self._unseen = 0
        """How many could not be, since they saw a State from before the log's beginning."""
        self._by_other_rules: Counter[str] = Counter()
        """How many were made by programs with other scheduling rules, by the program."""

    def events(self) -> Iterator[NextEvent]:
        """Yield each event after it was compared, and before it is folded. Stop at the first divergence."""
        if self._until is not None and self._until < self._begins:
            raise before_log_start_error(self._until, self._begins)
        divergence = None
        for stored in self._source.events():
            if self._is_past_end(stored):
                break
            self._decisions.redecide_for_current_state()
            self._advice.recompute_for_current_state()
            envelope = self._check_chain(stored)
            divergence = self._compare_event(stored, envelope)
            if divergence is not None:
                break
            event = EVENT_READER.decode_event(stored.type, stored.line)
            yield NextEvent(stored, event, envelope.batch)
            # This comes before the fold, since the commit, too, checks an event that it has not folded.
            self._decisions.mark_invalidated_decisions(event)
            fold(self.state, (event,))
            self._events += 1
            self._snapshots.check(self.state)
        if divergence is None:
            divergence = self._end_batch()  # no further event ends the last batch
        if divergence is not None and _has_claims_but_no_claim_objects(self.state):
            # Early builds ignored claims, and bound Pods that this program keeps waiting for them.
            divergence = msgspec.structs.replace(divergence, claims_unknown=True)
        self.divergence = divergence

    def result(self) -> ReplayResult:
        # A replay that has skipped every decision proves nothing, and must not pass in a script.
        has_skipped_all = self._attempts == 0 and (self._by_other_rules.total() > 0 or self._unseen > 0)
        return ReplayResult(
            same=self.divergence is None and not self._snapshots.bad and not has_skipped_all,
            events=self._events,
            attempts=self._attempts,
            elsewhere=self._by_other_rules.total(),
            head_hash=self._chain.head.hash.hex(),
            divergence=self.divergence,
            unseen=self._unseen,
            begins_after=self._begins,
            versions=tuple(sorted(self._by_other_rules)),
            snapshots=self._snapshots.compared,
            bad_snapshots=tuple(self._snapshots.bad),
        )

    def repeats(self, decision: GroupAttempted | Advised) -> bool:
        """Return whether this replay makes a logged decision again."""
        # The log has no State from before its beginning, on which such a decision could be made.
        has_its_state = decision.snapshot >= self._begins
        return self._accepts_rules_of(decision) and has_its_state

    def _accepts_rules_of(self, decision: GroupAttempted | Advised) -> bool:
        # Newer or unknown rules may rightly decide otherwise, so a difference would show no fault.
        return self._against_current or is_replayed_by_default(decision.scheduler)

    def _is_past_end(self, stored: StoredEvent) -> bool:
        if self._until is None or stored.position <= self._until:
            return False
        # The replay ends only between batches: the rest of a cut decision would seem to be missing.
        return decode_line(stored.line).index == 0

    def _check_chain(self, stored: StoredEvent) -> Envelope:
        if not self._source.checks_hashes:
            return self._chain.check(stored)
        # The source has hashed the line, and once is enough. But a hash covers neither the order of times
        # and batches, nor the columns of the row, by which the replay tells an attempt from other events.
        envelope = self._chain.check_order_of_line(stored.line, stored.hash)
        require_columns_of_line(stored, envelope)
        return envelope

    def _compare_event(self, stored: StoredEvent, envelope: Envelope) -> Divergence | None:
        if stored.type == ATTEMPT:
            return self._compare_attempt(stored, envelope)
        if stored.type == ADVISED:
            return self._compare_advice(stored, envelope)
        if envelope.batch == self._compared_batch:
            return self._compare_with_expected(stored, envelope)
        if self._lacks_its_attempt(stored, envelope):
            return build_divergence(stored.position, bytes(envelope.payload), None)
        # Any other event is an input, such as a new Pod, or part of a skipped decision. It is only folded.
        return self._end_batch()

    def _compare_attempt(self, stored: StoredEvent, envelope: Envelope) -> Divergence | None:
        """Make the decision again, and compare its first event, which is the attempt itself."""
        if (missing := self._end_batch()) is not None:
            return missing
        self._attempt = decode_logged_attempt(stored)
        self._count(self._attempt.payload)
        if not self.repeats(self._attempt.payload):
            self._skipped_batch = envelope.batch
            return None
        self._compared_batch = envelope.batch
        overtaken = self._decisions.invalidating_event_position(self._attempt)
        if overtaken is not None:
            # The commit had to refuse this decision, even if it was right for the State that it saw.
            recorded = bytes(envelope.payload)
            return build_divergence(stored.position, recorded, None, self._attempt, overtaken=overtaken)
        self._expected = deque(self._decisions.redecided_payloads(self._attempt))
        return self._compare_with_expected(stored, envelope)

    def _compare_with_expected(self, stored: StoredEvent, envelope: Envelope) -> Divergence | None:
        recorded = _payload_in_current_format(stored, envelope)
        if not self._expected:
            return build_divergence(stored.position, recorded, None, self._attempt)
        expected = self._expected.popleft()
        decided, decided_type = _encode(expected), type(expected).__name__
        # A payload does not name its type, and the payloads of two types can be equal.
        if stored.type == decided_type and recorded == decided:
            return None
        types = (stored.type, decided_type)
        return build_divergence(stored.position, recorded, decided, self._attempt, types=types)

    def _end_batch(self) -> Divergence | None:
        """Stop comparing a batch. Return a Divergence if the repeated decision has more events than it.

        A decision is committed whole, so its missing events cannot come later.
        """
        self._compared_batch = None
        if not self._expected:
            return None
        missing = _encode(self._expected.popleft())
        return build_divergence(self.state.position + 1, None, missing, self._attempt)

    def _lacks_its_attempt(self, stored: StoredEvent, envelope: Envelope) -> bool:
        """Whether an event outside the compared batch is one that only an attempt can cause.

        If such an event passed as an input, a log could bind or evict Pods without any comparison.
        """
        if stored.type not in DECISION_TYPES:
            return False
        if envelope.batch == self._skipped_batch:
            return False  # it has its attempt, which is only not repeated
        if stored.type != PodNominated.__name__:
            return True
        if self.state.observed is not None:
            return False  # in a real cluster, the observer and the evictor change nominations, too
        # A gated job is never tried, so its expired nominations end without an attempt.
        nomination = EVENT_READER.decode_event(stored.type, stored.line).payload
        assert isinstance(nomination, PodNominated)
        return not ends_expired_nomination(self.state, nomination, envelope.at)

    def _compare_advice(self, stored: StoredEvent, envelope: Envelope) -> Divergence | None:
        if (missing := self._end_batch()) is not None:
            return missing
        advice = decode_advice(stored)
        # Skipped advice is taken, too, or it would stay in memory until the replay ends.
        recomputed = self._advice.pop_recomputed(stored.position)
        self._count(advice)
        if not self.repeats(advice):
            return None
        recorded = _payload_in_current_format(stored, envelope)
        decided = None if recomputed is None else _encode(recomputed)
        if recorded == decided:
            return None
        return with_entity_and_scheduler(build_divergence(stored.position, recorded, decided), advice)

    def _count(self, decision: GroupAttempted | Advised) -> None:
        # `elsewhere` describes the log, so it also counts what `against_current` repeats.
        if not is_replayed_by_default(decision.scheduler):
            self._by_other_rules[decision.scheduler] += 1
        if self.repeats(decision):
            self._attempts += 1
        elif self._accepts_rules_of(decision):
            self._unseen += 1


def _payload_in_current_format(stored: StoredEvent, envelope: Envelope) -> bytes:
    if envelope.version == VERSIONS[stored.type]:
        return bytes(envelope.payload)
    # The repeated decision has the current version of the event, so the old bytes could never be equal.
    return _encode(EVENT_READER.decode_event(stored.type, stored.line).payload)


def _has_claims_but_no_claim_objects(state: State) -> bool:
    if not state.claims.any_pending_pod_has_claims:
        return False
    return not any(kind.name in state.other_objects for kind in CLAIM_KINDS)
