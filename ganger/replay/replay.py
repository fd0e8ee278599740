"""Replay: fold a log from the beginning, check its hash chain, and repeat every decision.

Decisions are deterministic. So the batch of each attempt must be the same byte for byte when it is decided
again, on the State of its snapshot and at the recorded time. No event between snapshot and commit may make
the decision invalid. Advice is made again, too, and counts as an attempt. The first difference is reported.
"""

from collections import deque
from collections.abc import Callable, Iterator
from os import PathLike
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import msgspec

from ganger.advising.logged_advice import ADVISED, decode_advice
from ganger.domain.answers import JsonFields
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
from ganger.domain.scheduler_version import has_earlier_rules, is_replayed_by_default
from ganger.domain.state.gpu.idle_nominations import ends_expired_nomination
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, decode_state, encode_state
from ganger.domain.state.state import State
from ganger.replay.advice_replayer import AdviceReplayer
from ganger.replay.decision_replayer import DecisionReplayer, LoggedAttempt, decode_logged_attempt
from ganger.store.beginnings import LogStart
from ganger.store.chain import EMPTY_HEAD, ChainChecker, LogHead, StoredEvent, require_columns_of_line
from ganger.store.errors import BadArchive
from ganger.store.files.archive import find_events_of_type, read_archive
from ganger.store.files.compression import open_archive, read_lines
from ganger.store.log import ATTEMPT, EventLog, before_log_start_error
from ganger.store.snapshots import Snapshots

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
"""Types of events that only occur after an attempt, in its batch."""
_encode = msgspec.json.Encoder().encode


class ReplaySource(Protocol):
    """A log that can be read from its beginning several times."""

    checks_hashes: bool
    """Whether `events` checks the hash of each event. If not, the replay checks it."""

    def beginning(self) -> LogStart | None:
        """Return the State at which the log begins; None if it begins at position 1."""
        ...

    def events(self) -> Iterator[StoredEvent]:
        """All events, oldest first."""
        ...

    def attempts(self) -> Iterator[StoredEvent]:
        """The GroupAttempted events, oldest first."""
        ...

    def advice(self) -> Iterator[StoredEvent]:
        """Yield the Advised events, oldest first."""
        ...


class StoredLog:
    """The log of a stream in a store."""

    checks_hashes = True

    def __init__(self, log: EventLog) -> None:
        self.log = log

    def beginning(self) -> LogStart | None:
        return self.log.read_start()

    def events(self) -> Iterator[StoredEvent]:
        """All events, oldest first."""
        return self.log.read()

    def attempts(self) -> Iterator[StoredEvent]:
        return self.log.events_of_type(ATTEMPT, after=self.log.position_before_start())

    def advice(self) -> Iterator[StoredEvent]:
        """Select by the type's column. No hash covers the index of subjects, so a replay does not use it."""
        return self.log.events_of_type(ADVISED, after=self.log.position_before_start())


class ArchivedLog:
    """A `ganger-log` file."""

    checks_hashes = True

    def __init__(self, path: str | PathLike[str]) -> None:
        self.path = Path(path)

    def beginning(self) -> LogStart | None:
        """Return the State at which the log begins; None if at position 1. Raises BadArchive."""
        with open_archive(self.path, "r") as source:
            return read_archive(read_lines(source)).start

    def head(self) -> LogHead:
        """Return the end of the log, after all hashes were checked. Raises BadArchive."""
        start = self.beginning()
        head = EMPTY_HEAD if start is None else start.head
        for event in self.events():
            head = LogHead(event.position, event.hash, event.at)
        return head

    def carried_events(self) -> Iterator[StoredEvent]:
        """Yield the events retained from before the log's start, oldest first. Raises BadArchive."""
        with open_archive(self.path, "r") as source:
            yield from (event for event, _ in read_archive(read_lines(source)).carried)

    def events(self) -> Iterator[StoredEvent]:
        """All events, oldest first. Raises BadArchive if the file is damaged."""
        with open_archive(self.path, "r") as source:
            yield from read_archive(read_lines(source)).events

    def attempts(self) -> Iterator[StoredEvent]:
        return self._events_of_type(ATTEMPT)

    def advice(self) -> Iterator[StoredEvent]:
        return self._events_of_type(ADVISED)

    def _events_of_type(self, event_type: str) -> Iterator[StoredEvent]:
        try:
            with open_archive(self.path, "r") as source:
                yield from find_events_of_type(read_lines(source), event_type)
        except BadArchive:
            self.head()  # raises for the first damaged line, which the search may have passed over
            raise


class FieldDifference(JsonFields, msgspec.Struct, frozen=True, rename="camel"):
    """A field that differs between the log and the repeated decision."""

    path: str
    """The path of the field in the payload. `(type)` stands for the type of the event."""
    recorded: str | None
    """The value in the log, as JSON. None if it is missing."""
    decided: str | None
    """The value in the repeated decision, as JSON. None if it is missing."""


class Divergence(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The first event that differs from the repeated decision."""

    position: int
    attempt: int
    """The log position of the scheduling attempt."""
    entity: str | None = None
    """The Pod or group that was tried. None if the attempt is missing."""
    snapshot: int | None = None
    """The log position whose state the decision is based on. None if the attempt is missing."""
    overtaken: int | None = None
    """If the decision was out of date when it was committed, the position of the event that made it so."""
    claims_unknown: bool = False
    """Whether pending Pods have claims, but the log has no object about volumes or devices yet. All logs from
    before ganger checked claims are like that."""
    scheduler: str | None = None
    """The program that made the logged decision."""
    earlier_rules: bool = False
    """Whether `scheduler` had earlier scheduling rules than this program."""
    recorded: msgspec.Raw | None
    """The payload in the log, or None."""
    decided: msgspec.Raw | None
    """The payload of the repeated decision, or None."""
    differences: tuple[FieldDifference, ...]
    """The fields in which the two payloads differ."""


class BadSnapshot(JsonFields, msgspec.Struct, frozen=True, rename="camel"):
    """A snapshot of the store that differs from the state at its position. It can be deleted safely."""

    position: int
    fault: str
    """What is wrong with the snapshot."""


class ReplayResult(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What a replay found."""

    same: bool
    """Whether every repeated decision and every compared snapshot is the same as in the log. It is false if
    the log has decisions, and none could be repeated."""
    events: int
    """How many events were replayed."""
    begins_after: int = 0
    """The position before the first event. It is above 0 for a window or a pruned log."""
    head_hash: str
    """The hash of the last event that was checked."""
    attempts: int
    """How many scheduling attempts were repeated."""
    elsewhere: int = 0
    """How many attempts were made by other rules, and are repeated only with `--against-current`."""
    versions: tuple[str, ...] = ()
    """The programs that made the attempts in `elsewhere`."""
    unseen: int = 0
    """How many attempts cannot be repeated, because they are based on a state before the log begins."""
    snapshots: int = 0
    """How many snapshots of the store were compared."""
    bad_snapshots: tuple[BadSnapshot, ...] = ()
    """The snapshots that differ."""
    divergence: Divergence | None = None
    """The first difference from the log, or None."""

    @property
    def differs(self) -> bool:
        """Whether a difference was found. Without one, a result that is not `same` has compared nothing."""
        return self.divergence is not None or bool(self.bad_snapshots)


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
    for each in run.events():
        if progress is not None and each.stored.position % _PROGRESS_EVERY == 0:
            progress(each.stored.position)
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
        beginning = source.beginning()
        self.divergence: Divergence | None = None
        self._source = source
        self._until = until
        self._events = 0
        self._against_current = against_current
        self._snapshots = snapshots
        self._unchecked = [] if snapshots is None else snapshots.positions()  # newest first
        self.state = State() if beginning is None else decode_state(beginning.state.state)
        self._begins = self.state.position
        self._checker = ChainChecker(EMPTY_HEAD if beginning is None else beginning.head)
        self._again = DecisionReplayer(self.state, source.attempts())
        advice = ((each.position, decode_advice(each)) for each in source.advice())
        self._advice = AdviceReplayer(self.state, advice)
        self._attempts = 0
        self._unseen = 0
        self._elsewhere: dict[str, int] = {}
        self._attempt: LoggedAttempt | None = None
        self._expected: deque[Payload] = deque()
        self._batch: int | None = None
        """The batch that is being compared."""
        self._folded_batch: int | None = None
        """The batch of the last attempt that is not repeated."""
        self._compared = 0
        self._bad: list[BadSnapshot] = []

    def events(self) -> Iterator[NextEvent]:
        """Yield each event after it was compared, and before it is folded. Stop at the first divergence."""
        until = self._until
        if until is not None and until < self._begins:
            raise before_log_start_error(until, self._begins)
        divergence = None
        for stored in self._source.events():
            if until is not None and stored.position > until and decode_line(stored.line).index == 0:
                break
            self._again.redecide_for_current_state()
            self._advice.recompute_for_current_state()
            envelope = self._check_chain(stored)
            divergence = self._compare_event(stored, envelope)
            if divergence is not None:
                break
            event = EVENT_READER.decode_event(stored.type, stored.line)
            yield NextEvent(stored, event, envelope.batch)
            self._again.mark_invalidated_decisions(event)
            fold(self.state, (event,))
            self._events += 1
            self._verify_stored_snapshot(stored)
        divergence = divergence or self._missing_event_divergence()
        if divergence is not None and _has_claims_but_no_claim_objects(self.state):
            divergence = msgspec.structs.replace(divergence, claims_unknown=True)
        self.divergence = divergence

    def result(self) -> ReplayResult:
        has_skipped_all = not self._attempts and bool(self._elsewhere or self._unseen)
        return ReplayResult(
            same=self.divergence is None and not self._bad and not has_skipped_all,
            events=self._events,
            attempts=self._attempts,
            elsewhere=sum(self._elsewhere.values()),
            head_hash=self._checker.head.hash.hex(),
            divergence=self.divergence,
            unseen=self._unseen,
            begins_after=self._begins,
            versions=tuple(sorted(self._elsewhere)),
            snapshots=self._compared,
            bad_snapshots=tuple(self._bad),
        )

    def _check_chain(self, stored: StoredEvent) -> Envelope:
        if not self._source.checks_hashes:
            return self._checker.check(stored)
        envelope = self._checker.check_order_of_line(stored.line, stored.hash)
        require_columns_of_line(stored, envelope)
        return envelope

    def _compare_event(self, stored: StoredEvent, envelope: Envelope) -> Divergence | None:
        if stored.type == ADVISED:
            return self._missing_event_divergence() or self._compare_advice(stored, envelope)
        if stored.type == ATTEMPT:
            left = self._missing_event_divergence()
            if left is not None:
                return left
            self._attempt = decode_logged_attempt(stored)
            self._batch = None
            if not self._should_replay_and_count_skips(self._attempt.payload):
                self._folded_batch = envelope.batch
                return None
            self._attempts += 1
            self._batch = envelope.batch
            if (late := self._again.invalidating_event_position(self._attempt)) is not None:
                payload = bytes(envelope.payload)
                return build_divergence(stored.position, payload, None, self._attempt, overtaken=late)
            self._expected = deque(self._again.redecided_payloads(self._attempt))
        elif envelope.batch != self._batch:
            is_decided = stored.type in DECISION_TYPES and envelope.batch != self._folded_batch
            if is_decided and not self._needs_no_attempt(stored, envelope):
                return build_divergence(stored.position, bytes(envelope.payload), None)
            return self._missing_event_divergence()
        recorded = self._payload_in_current_format(stored, envelope)
        if not self._expected:
            return build_divergence(stored.position, recorded, None, self._attempt)
        decided = self._expected.popleft()
        types = stored.type, type(decided).__name__
        if types[0] == types[1] and recorded == _encode(decided):
            return None
        return build_divergence(stored.position, recorded, _encode(decided), self._attempt, types=types)

    def _needs_no_attempt(self, stored: StoredEvent, envelope: Envelope) -> bool:
        """Whether the event is a nomination that was seen in a real cluster, or the end of an expired one."""
        if stored.type != PodNominated.__name__:
            return False
        if self.state.observed is not None:
            return True
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        return isinstance(payload, PodNominated) and ends_expired_nomination(self.state, payload, envelope.at)

    def _compare_advice(self, stored: StoredEvent, envelope: Envelope) -> Divergence | None:
        advice, again = decode_advice(stored), self._advice.pop_recomputed(stored.position)
        if not self._should_replay_and_count_skips(advice):
            return None
        self._attempts += 1
        recorded, decided = (
            self._payload_in_current_format(stored, envelope),
            None if again is None else _encode(again),
        )
        if recorded == decided:
            return None
        found = build_divergence(stored.position, recorded, decided)
        return _with_entity_and_scheduler(found, advice)

    def _payload_in_current_format(self, stored: StoredEvent, envelope: Envelope) -> bytes:
        if envelope.version == VERSIONS[stored.type]:
            return bytes(envelope.payload)
        return _encode(EVENT_READER.decode_event(stored.type, stored.line).payload)

    def repeats(self, decision: GroupAttempted | Advised) -> bool:
        """Return whether this replay makes a logged decision again."""
        return self._accepts_rules_of(decision) and decision.snapshot >= self._begins

    def _accepts_rules_of(self, decision: GroupAttempted | Advised) -> bool:
        return self._against_current or is_replayed_by_default(decision.scheduler)

    def _should_replay_and_count_skips(self, attempt: GroupAttempted | Advised) -> bool:
        if not is_replayed_by_default(attempt.scheduler):
            self._elsewhere[attempt.scheduler] = self._elsewhere.get(attempt.scheduler, 0) + 1
        if self.repeats(attempt):
            return True
        if self._accepts_rules_of(attempt):
            self._unseen += 1
        return False

    def _missing_event_divergence(self) -> Divergence | None:
        """Return a Divergence if the replayed decision has more events than were logged; else None."""
        self._batch = None
        if not self._expected:
            return None
        return build_divergence(
            self.state.position + 1, None, _encode(self._expected.popleft()), self._attempt
        )

    def _verify_stored_snapshot(self, stored: StoredEvent) -> None:
        while self._unchecked and self._unchecked[-1] <= stored.position:
            position = self._unchecked.pop()
            assert self._snapshots is not None
            if position != stored.position:
                continue
            body, fault = self._snapshots.read_body_or_fault(position)
            if body is None and fault is None:
                continue
            self._compared += 1
            if fault is None and body != encode_state(self.state):
                fault = "it differs from the state computed from the log"
            if fault is not None:
                self._bad.append(BadSnapshot(position, fault))


def _has_claims_but_no_claim_objects(state: State) -> bool:
    return state.claims.any_pending_pod_has_claims and not any(
        kind.name in state.other_objects for kind in CLAIM_KINDS
    )


def snapshot_store_of(log: EventLog) -> Snapshots:
    return Snapshots(log.store, log.stream, format=SNAPSHOT_FORMAT)


def build_divergence(
    position: int,
    recorded: bytes | None,
    decided: bytes | None,
    attempt: LoggedAttempt | None = None,
    *,
    overtaken: int | None = None,
    types: tuple[str, str] | None = None,
) -> Divergence:
    """Compare a recorded and a replayed event payload field by field, and return the differences.

    A missing payload is None. `types` has the type names of the two events.
    """
    old, new = _leaf_values_by_path(recorded), _leaf_values_by_path(decided)
    if types is not None:
        old["(type)"], new["(type)"] = (_encode(name).decode() for name in types)
    divergence = Divergence(
        position=position,
        attempt=position if attempt is None else attempt.position,
        overtaken=overtaken,
        recorded=None if recorded is None else msgspec.Raw(recorded),
        decided=None if decided is None else msgspec.Raw(decided),
        differences=tuple(
            FieldDifference(path, old.get(path), new.get(path))
            for path in sorted({*old, *new}, key=_path_sort_key)
            if old.get(path) != new.get(path)
        ),
    )
    return divergence if attempt is None else _with_entity_and_scheduler(divergence, attempt.payload)


def _with_entity_and_scheduler(divergence: Divergence, decision: GroupAttempted | Advised) -> Divergence:
    return msgspec.structs.replace(
        divergence,
        entity=decision.entity,
        snapshot=decision.snapshot,
        scheduler=decision.scheduler,
        earlier_rules=has_earlier_rules(decision.scheduler),
    )


def _leaf_values_by_path(payload: bytes | None) -> dict[str, str]:
    """The values in a payload that are not lists or objects, as JSON, by path such as `groups[0].minimum`."""
    leaves: dict[str, str] = {}

    def collect_leaves(path: str, value: Any) -> None:
        if isinstance(value, dict) and value:
            for name, part in value.items():
                collect_leaves(f"{path}.{name}" if path else name, part)
        elif isinstance(value, list) and value:
            for number, part in enumerate(value):
                collect_leaves(f"{path}[{number}]", part)
        else:
            leaves[path] = _encode(value).decode()

    if payload is not None:
        collect_leaves("", msgspec.json.decode(payload))
    return leaves


def _path_sort_key(path: str) -> list[tuple[str, int]]:
    """Sorts paths by name, and the items of a list by number."""
    parts = []
    for part in path.split("."):
        name, _, number = part.partition("[")
        parts.append((name, int(number.partition("]")[0]) if number else -1))
    return parts
