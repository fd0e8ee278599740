"""Validates logs from elsewhere before they are imported.

The hashes of a file only show that it was not changed after they were computed, and anyone can compute them.
So each event is read here as commands will read it: its manifest is decoded by admission, its effect is
folded, and findings of attempts are explained. A log with an event that cannot be read is not imported.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import assert_never

from msgspec import UNSET

from ganger.domain.errors import CorruptLog, Refused
from ganger.domain.events import (
    Added,
    BindingFailed,
    ClaimChange,
    Deleted,
    Event,
    GroupAttempted,
    NodesHeld,
    ObjectObserved,
    ObservedPayload,
    PodAdded,
    PodAssumed,
    PodBound,
    PodDeleted,
    PodEvicted,
    PodNominated,
    PodUpdated,
    SchedulerConfigured,
    Setback,
    Updated,
    kind_of,
    subjects_of_event,
)
from ganger.domain.events.envelope import Envelope, decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import KINDS
from ganger.domain.kube.times import LATEST
from ganger.domain.objects import PodStage
from ganger.domain.reducer import fold
from ganger.domain.state.group_terms import scheduled_manifest
from ganger.domain.state.snapshots.codec import decode_state, encodes_to
from ganger.domain.state.state import State
from ganger.explaining.explain import explain
from ganger.explaining.recorded_attempt import RecordedAttempt
from ganger.exporting.log_window import attempt_positions_of_queue, explaining_attempt_position
from ganger.history.history import require_attempt_payload
from ganger.interpreting.admission.check_stored import StoredManifestChecker
from ganger.interpreting.observing.read_object_check import check_read_object
from ganger.replay.decision_replayer import decode_logged_attempt
from ganger.replay.sources import ArchivedLog
from ganger.store.beginnings import LogStart
from ganger.store.chain import StoredEvent
from ganger.store.saved_states import state_at_start
from ganger.worker.object_views import Record, as_api_object, manifest_in, record_of, records_of

ProgressCallback = Callable[[int], None]
"""Called with the position that was reached, from time to time."""

_PROGRESS_EVERY = 1000


def validate_log(log: ArchivedLog, progress: ProgressCallback | None = None) -> None:
    """Read all of `log` as commands will. Raises CorruptLog with the position of an unreadable event."""
    for stored in _validated_events(log):
        if progress is not None and stored.position % _PROGRESS_EVERY == 0:
            progress(stored.position)


@contextmanager
def validating_while_reading(log: ArchivedLog) -> Iterator[ArchivedLog]:
    """Yield a log whose `events` can be read once, and are validated on the way. Raises as `validate_log`.

    The events that the block does not read are validated afterwards. That also happens if the block fails,
    since an invalid later event may be the reason.
    """
    events = _validated_events(log)
    try:
        yield _LogInValidation(log.path, events)
    except Exception:
        deque(events, maxlen=0)
        raise
    deque(events, maxlen=0)


class _LogInValidation(ArchivedLog):
    def __init__(self, path: Path, events: Iterator[StoredEvent]) -> None:
        super().__init__(path)
        self._events = events

    def events(self) -> Iterator[StoredEvent]:
        return self._events


def _validated_events(log: ArchivedLog) -> Iterator[StoredEvent]:
    """Validate the log's beginning at once, and each event before it is yielded."""
    start = log.beginning()
    if start is not None:
        _LogValidator(_decode_start_state(start), ()).check_carried_events(log.carried_events())
    validation = _LogValidator(state_at_start(start, log.older_events_at), log.attempts())

    def check_each() -> Iterator[StoredEvent]:
        for stored in log.events():
            validation.check_and_fold(stored)
            yield stored

    return check_each()


def _decode_start_state(start: LogStart) -> State:
    """The State at which a window begins. Raises CorruptLog if its parts contradict each other."""
    body = start.state.state
    try:
        state = decode_state(body)
        whole = encodes_to(state, body, start.state.format)
        waiting = {
            state.entity_name(pod) for pod in state.pods.values() if state.stage_of(pod) is PodStage.PENDING
        }
    except CorruptLog:
        raise
    except Exception as error:  # its parts are of the right types, and refer to each other
        raise CorruptLog(
            f"the state at which the log begins is not valid: {type(error).__name__}: {error}"
        ) from error
    if not whole or waiting != state.queue.entities.keys() or state.position != start.head.position:
        raise CorruptLog("the state at which the log begins contradicts itself")
    for kind, objects in state.read_objects.items():
        for each in objects.values():
            check_read_object(kind, each.key, each.body)
    return state


class _LogValidator:
    """Validates each event of a log, and then applies it to the State."""

    def __init__(self, state: State, attempts: Iterable[StoredEvent]) -> None:
        self._state = state
        self._manifests = StoredManifestChecker()
        self._early: dict[int, list[tuple[int, str]]] = {}
        """Positions and entities of attempts that other events came before, by the position of their
        snapshot."""
        for attempt in map(decode_logged_attempt, attempts):
            if state.position <= attempt.payload.snapshot < attempt.position - 1:
                early = self._early.setdefault(attempt.payload.snapshot, [])
                early.append((attempt.position, attempt.payload.entity))

    def check_carried_events(self, carried: Iterable[StoredEvent]) -> None:
        """Validate a partial log's retained old events, and that its initial State needs no others."""
        records = {
            record.manifest: (kind.name, record)
            for kind in KINDS
            for record in records_of(self._state, kind.name).values()
        }
        attempts = attempt_positions_of_queue(self._state)
        missing = set(records)  # an attempt is missing if it was damaged
        seen: set[int] = set()
        for stored in carried:
            with _reraise_as_corrupt_log(stored):
                event, envelope = (
                    EVENT_READER.decode_event(stored.type, stored.line),
                    decode_line(stored.line),
                )
                _check_event_envelope(event, envelope)
                self._check_payload(event)
                leads_to = explaining_attempt_position(event, envelope)
                if leads_to is not None and leads_to not in seen:
                    raise CorruptLog(f"its attempt at position {leads_to} is missing")
                if stored.position in records:
                    _check_event_has_manifest(event, *records[stored.position])
                if stored.position in attempts:
                    require_attempt_payload(event)
            seen.add(stored.position)
            missing.discard(stored.position)
        if missing:
            raise CorruptLog(
                "the event is missing, but the state at which the log begins refers to it",
                position=min(missing),
            )

    def check_and_fold(self, stored: StoredEvent) -> None:
        for position, entity in self._early.pop(self._state.position, ()):
            self._check_entity_queued(entity, position)
        with _reraise_as_corrupt_log(stored):
            event = EVENT_READER.decode_event(stored.type, stored.line)
            _check_event_envelope(event, decode_line(stored.line))
            self._check_payload(event)
            if isinstance(event.payload, GroupAttempted) and event.payload.snapshot == self._state.position:
                self._check_entity_queued(event.payload.entity, event.position)
            fold(self._state, (event,))
            if isinstance(event.payload, GroupAttempted) and event.payload.same_as is None:
                self._check_attempt_can_be_explained(event.position, event.payload)

    def _check_payload(self, event: Event) -> None:
        match event.payload:
            case Added() | Updated() | PodAdded() | PodUpdated() as change:
                if change.object is not UNSET:
                    self._manifests.check(kind_of(change), change.key, scheduled_manifest(change))
            case ObjectObserved() as seen:
                check_read_object(seen.kind, seen.key, bytes(seen.object))
            case GroupAttempted() as attempt:
                if not 0 <= attempt.snapshot < event.position:
                    raise CorruptLog(
                        f"snapshot: Invalid value: {attempt.snapshot}: must be an earlier position"
                    )
                if not all(shape.pods for shape in attempt.shapes):
                    raise CorruptLog("shapes: each must have Pods")
            case NodesHeld(room=room):
                if (least := min((each.pods for each in room), default=1)) < 1:
                    raise CorruptLog(f"room.pods: Invalid value: {least}: must be at least 1")
            case Deleted() | PodDeleted() | SchedulerConfigured():
                pass
            case PodBound() | PodAssumed() | PodNominated() | PodEvicted() | BindingFailed():
                pass
            case other if isinstance(other, ClaimChange | ObservedPayload | Setback):
                pass
            case unknown:
                assert_never(unknown)

    def _check_attempt_can_be_explained(self, position: int, attempt: GroupAttempted) -> None:
        recorded = RecordedAttempt(position, attempt, position, attempt)
        for subject in _objects_with_findings(attempt):
            kind, _, key = subject.partition("/")
            if record_of(self._state, kind, key) is not None:
                explain(self._state, kind, key, now=self._state.at, attempt=recorded)

    def _check_entity_queued(self, name: str, position: int) -> None:
        """Raise CorruptLog if an attempted Pod or group is not in the scheduling queue."""
        entity = self._state.queue.entities.get(name)
        if entity is None or not (entity.is_pod or self._state.group_of(name)):
            raise CorruptLog(
                f"{name} was attempted, but it does not wait at position {self._state.position}, the"
                " snapshot of the attempt",
                position=position,
            )


@contextmanager
def _reraise_as_corrupt_log(stored: StoredEvent) -> Iterator[None]:
    try:
        yield
    except CorruptLog as error:
        if error.position is None:
            raise CorruptLog(str(error), position=stored.position) from error
        raise
    except Refused as error:
        raise CorruptLog(f"{stored.type} cannot be read: {error}", position=stored.position) from error
    except Exception as error:  # the event may never have been admitted, so any error is possible
        reason = f"{type(error).__name__}: {error}"
        raise CorruptLog(f"{stored.type} cannot be read: {reason}", position=stored.position) from error


def _check_event_has_manifest(event: Event, kind: str, record: Record) -> None:
    if kind_of(event.payload) != kind or getattr(event.payload, "key", None) != record.key:
        raise CorruptLog(f"expected the manifest of {kind} {record.key}")
    as_api_object(record, manifest_in(event))


def _check_event_envelope(event: Event, envelope: Envelope) -> None:
    if not 0 <= event.at <= LATEST:
        raise CorruptLog(f"at: Invalid value: {event.at}: must be a time in microseconds since 1970")
    if envelope.cause is not None and not 0 < envelope.cause < event.position:
        raise CorruptLog(f"cause: Invalid value: {envelope.cause}: must be an earlier position")
    concerned = subjects_of_event(event.payload)
    if envelope.subjects != concerned:
        raise CorruptLog(f"subjects: expected {', '.join(concerned)}, got {', '.join(envelope.subjects)}")


def _objects_with_findings(attempt: GroupAttempted) -> dict[str, None]:
    """Return the objects that an attempt reports on: its groups, and one Pod per shape that did not fit."""
    groups = (found.group for found in attempt.groups)
    pods = (f"Pod/{key}" for shape in attempt.shapes for key in shape.pods[:1])
    return dict.fromkeys((attempt.entity, *groups, *pods))
