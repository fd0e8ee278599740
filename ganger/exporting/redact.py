"""Exports a log with pseudonyms. It still replays to the same decisions.

Changes from outside are rewritten, and every decision is repeated on them. It must be the same as the
recorded one, except for names in texts, or the log is not exported. Attempts of another scheduler version
cannot be repeated: their findings are rewritten, and their texts removed. The same applies to advice on a
moment before the log begins.
"""

import itertools
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import BinaryIO

from ganger.advising.logged_advice import decode_advice
from ganger.domain.errors import GangerError
from ganger.domain.events import ALL_ADVICE, Advised, Event, GroupAttempted, Payload, SchedulerConfigured
from ganger.domain.events.envelope import IMPORT, USER, Envelope, decode_line, encode_line
from ganger.domain.events.envelope import SCHEDULER as SCHEDULER_ACTOR
from ganger.domain.events.hash_chain import chained_hash
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from ganger.domain.reducer import fold
from ganger.domain.scheduler_version import has_earlier_rules, is_replayed_by_default
from ganger.domain.state.snapshots.codec import encode_state, format_of
from ganger.domain.state.state import State
from ganger.interpreting.observing.read_redactor import ReadRedactor
from ganger.interpreting.redaction.claims import (
    gpu_device_class_names,
    scheduler_generated_names,
    words_in_device_selectors,
)
from ganger.interpreting.redaction.pseudonyms import PieceCollector, Pseudonyms, assign_pseudonyms
from ganger.interpreting.redaction.rebuilt_state import (
    can_be_rebuilt,
    payloads_missing_from_record,
    rebuild_redacted_state,
)
from ganger.interpreting.redaction.redaction import Redactor, numerically_compared_keys, redact_messages
from ganger.replay.advice_replayer import AdviceReplayer
from ganger.replay.decision_replayer import DecisionReplayer, decode_logged_attempt
from ganger.simulate.simulate import ACTOR as TRACE
from ganger.store.beginning_rows import read_fork_origin
from ganger.store.beginnings import LogStartWithEvents, StateLine
from ganger.store.chain import EMPTY_HEAD, ChainChecker, LogHead, StoredEvent
from ganger.store.files.archive import format_event_line, format_header_line, format_start_lines
from ganger.store.log_reader import ATTEMPT, LogReader
from ganger.store.saved_states import state_at_start
from ganger.store.verify import verify_log_start
from ganger.worker.controllers.manager import ACTOR as CONTROLLER_MANAGER
from ganger.worker.kubelet import ACTOR as KUBELET
from ganger.worker.podgc import ACTOR as PODGC

ProgressCallback = Callable[[int], None]
Spool = Callable[[], AbstractContextManager[BinaryIO]]
"""Creates a temporary file."""

STREAM = "redacted"
"""The stream's name in the header of every redacted file."""
_ACTORS = frozenset({SCHEDULER_ACTOR, USER, KUBELET, PODGC, CONTROLLER_MANAGER, IMPORT, TRACE})
_PROGRESS_EVERY = 1000


class CannotRedact(GangerError):
    """The error for a log that would not replay to the same decisions with pseudonyms."""


def redact_log(
    log: LogReader,
    out: BinaryIO,
    *,
    codes: Mapping[str, str],
    spool: Spool,
    after: int = 0,
    carried: Sequence[int] = (),
    until: int | None = None,
    progress: ProgressCallback | None = None,
) -> tuple[LogHead, dict[str, str]]:
    """Export the log's events from position `after` (exclusive) to `until`, with pseudonyms for names.

    Returns the head of the exported log, and the map from name parts to pseudonyms, which extends `codes`.
    `carried` lists the positions of older events to include. The log is read twice, so it must not change.
    Raises CannotRedact, or CorruptLog if the log is broken.
    """
    saved = _initial_state(log)
    if after <= saved.position:
        after, carried = saved.position, [stored.position for stored in log.retained_old_events()]
    last = log.head().position if until is None else until
    redactor, codes = build_redactor(_payloads_with_actors(log, saved, last), codes)
    writing = _RedactedLog(log, saved, redactor, after, frozenset(carried), last)
    with spool() as rows:
        for row in writing.redacted_event_lines(progress):
            rows.write(row)
        out.write(format_header_line(STREAM, writing.beginning, writing.head, redacted=True))
        out.writelines(format_start_lines(writing.beginning))
        rows.seek(0)
        out.writelines(rows)
    return writing.head, dict(codes)


def build_redactor(
    payloads: Iterable[tuple[Payload, str]],
    codes: Mapping[str, str],
    rules: type[ReadRedactor] = ReadRedactor,
) -> tuple[Redactor, dict[str, str]]:
    """Return a redactor for `payloads`, each with a further name such as its actor, and all codes."""
    collector = PieceCollector()
    numeric: dict[str, None] = {}
    selected: set[str] = set()
    for_gpus: set[str] = set()
    collecting = rules(collector, numeric)
    for payload, name in payloads:
        collecting.redact_payload(payload)
        collector.pseudonymize(name)
        numeric.update(numerically_compared_keys(payload))
        selected.update(words_in_device_selectors(payload))
        for_gpus.update(gpu_device_class_names(payload))
    extended = assign_pseudonyms(codes, collector.pieces)
    redactor = rules(Pseudonyms(extended), numeric, selected, for_gpus)
    redactor.resources = collecting.resources  # a message can name a resource before any object does
    return redactor, extended


def _payloads_with_actors(log: LogReader, saved: State, last: int) -> Iterator[tuple[Payload, str]]:
    if saved.observed is not None:
        yield saved.observed, ""
    for payload in payloads_missing_from_record(saved):
        yield payload, ""
    for stored in itertools.chain(log.retained_old_events(), log.read(saved.position, last)):
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        if isinstance(payload, SchedulerConfigured) and payload.added_plugins:
            raise _custom_plugins_error(payload, stored.position)
        yield payload, decode_line(stored.line).actor


def _custom_plugins_error(config: SchedulerConfigured, position: int) -> CannotRedact:
    """Return the error that third-party plugins prevent redaction: pseudonyms change their results."""
    return CannotRedact(
        f"the configuration at position {position} enables {', '.join(sorted(config.added_plugins))}, which"
        " cannot read pseudonyms: a log with plugins of your own cannot be exported with --redact"
    )


def _initial_state(log: LogReader) -> State:
    """Return the log's initial State. Raises CannotRedact if retained old events cannot rebuild it."""
    start = log.read_start()
    if start is None:
        return State()
    verify_log_start(log)
    saved = state_at_start(start, log.search_in_pages)
    if saved.observed is None or not can_be_rebuilt(saved, _decode_carried_events(log)):
        raise _unredactable_start_error(log)
    return saved


def _decode_carried_events(log: LogReader) -> Iterator[Event]:
    return (EVENT_READER.decode_event(stored.type, stored.line) for stored in log.retained_old_events())


def _unredactable_start_error(log: LogReader) -> CannotRedact:
    begins = log.position_before_start()
    with log.store.read_transaction() as connection:
        origin = read_fork_origin(connection, log.stream)
    if origin is None:
        return CannotRedact(
            f"the log begins with a saved state, after position {begins}, which cannot be redacted: export"
            f" this window from the original log, with `ganger log export --redact --since {begins}`."
            " If that log was pruned, first restore a backup from before its first prune"
        )
    return CannotRedact(
        f"the log begins with a saved state, after position {begins} of cluster {origin.parent!r}, which"
        f" cannot be redacted: redact the log of that cluster, import it, and fork it at {begins} again"
    )


class _RedactedLog:
    """Rewrites each event of a log with pseudonyms, replays it, and builds a new hash chain."""

    def __init__(
        self, log: LogReader, saved: State, redactor: Redactor, after: int, carried: frozenset[int], last: int
    ) -> None:
        self.beginning: LogStartWithEvents | None = None
        self.head = EMPTY_HEAD
        self._log = log
        self._redactor = redactor
        self._after = after
        self._carried_at = carried
        self._carried: list[bytes] = []
        self._last = last
        self._begins = saved.position
        self._state = rebuild_redacted_state(saved, _decode_carried_events(log), redactor.redact_payload)
        self._again = DecisionReplayer(self._state, log.events_of_type(ATTEMPT, until=last))
        logged = log.history(ALL_ADVICE, after=self._begins, until=last)
        advice = ((each.position, redactor.redact_advice(decode_advice(each))) for each in logged)
        self._advice = AdviceReplayer(self._state, advice)
        self._expected: deque[Payload] = deque()
        self._batch: int | None = None
        self._may_differ = False
        """Whether earlier rules made the batch. Where it differs, it is written without its texts."""

    def redacted_event_lines(self, progress: ProgressCallback | None) -> Iterator[bytes]:
        """Yield one redacted line for each exported event. Also sets the attribute `beginning`."""
        for stored in self._log.retained_old_events():
            payload = EVENT_READER.decode_event(stored.type, stored.line).payload
            self._append_to_hash_chain(
                stored, decode_line(stored.line), self._redactor.redact_payload(payload)
            )
        self.head = LogHead(self._begins, self.head.hash, self._state.at)
        if 0 < self._begins == self._after:
            self.beginning = self._build_start_with_older_events()
        checker = ChainChecker(self._log.head_before_start())
        for stored in self._log.read(self._begins, self._last):
            self._again.redecide_for_current_state()
            self._advice.recompute_for_current_state()
            envelope = checker.check(stored)
            line = self._append_to_hash_chain(
                stored, envelope, self._redact_and_verify_payload(stored, envelope.batch)
            )
            fold(self._state, (EVENT_READER.decode_event(stored.type, line),))
            if stored.position == self._after:
                self.beginning = self._build_start_with_older_events()
            if stored.position > self._after:
                yield format_event_line(self.head.hash, line)
            if progress is not None and stored.position % _PROGRESS_EVERY == 0:
                progress(stored.position)
        self._end_batch_comparison(self._last)

    def _append_to_hash_chain(self, stored: StoredEvent, envelope: Envelope, payload: Payload) -> bytes:
        """Encode `stored` with another `payload`, make it the chain's head, and return its line."""
        made = encode_event_for_append(
            payload, actor=self._redact_actor(envelope.actor), cause=envelope.cause
        )
        line = encode_line(made, position=stored.position, batch=envelope.batch, at=stored.at)
        self.head = LogHead(stored.position, chained_hash(self.head.hash, line), stored.at)
        if stored.position in self._carried_at:
            self._carried.append(line)
        return line

    def _redact_and_verify_payload(self, stored: StoredEvent, batch: int) -> Payload:
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        redacted = self._redactor.redact_payload(payload)
        if isinstance(redacted, Advised):
            return self._replay_advice(stored.position, redacted)
        if isinstance(payload, GroupAttempted):
            self._end_batch_comparison(stored.position)
            if not is_replayed_by_default(payload.scheduler):
                return redacted
            self._batch, self._may_differ = batch, has_earlier_rules(payload.scheduler)
            self._expected = deque(self._again.redecided_payloads(decode_logged_attempt(stored)))
        elif batch != self._batch:
            self._end_batch_comparison(stored.position)
            return redacted
        decided = self._expected.popleft() if self._expected else None
        if decided is not None and scheduler_generated_names(decided):
            self._redactor.adopt_generated_pseudonyms(payload, decided)
            redacted = self._redactor.redact_payload(payload)
        if decided is not None and redact_messages(decided) == redacted:
            return decided
        if not self._may_differ:
            raise self._divergence_error(stored.position)
        self._end_batch_comparison(stored.position)
        return redacted

    def _end_batch_comparison(self, position: int) -> None:
        """End the current batch. Raises CannotRedact if its replay gave more events than the log has."""
        if self._expected and not self._may_differ:
            raise self._divergence_error(position)
        self._expected.clear()
        self._batch = None

    def _replay_advice(self, position: int, redacted: Advised) -> Advised:
        again = self._advice.pop_recomputed(position)
        if not is_replayed_by_default(redacted.scheduler) or redacted.snapshot < self._begins:
            return redacted
        if again is not None and redact_messages(again) == redacted:
            return again
        if not has_earlier_rules(redacted.scheduler):
            raise self._divergence_error(position)
        return redacted

    def _divergence_error(self, position: int) -> CannotRedact:
        return CannotRedact(
            f"position {position}: with pseudonyms, this decision differs from the recorded one;"
            " run `ganger replay` to see if it also differs without them"
        )

    def _redact_actor(self, actor: str) -> str:
        return actor if actor in _ACTORS else self._redactor.name(actor)

    def _build_start_with_older_events(self) -> LogStartWithEvents:
        state = StateLine(
            at=self._state.at,
            format=format_of(self._state),
            position=self._after,
            state=encode_state(self._state),
        )
        return LogStartWithEvents(self.head, state.canonical_line, list(self._carried))
