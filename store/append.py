"""Checks the conditions of each batch of an append, and turns its events into rows. It writes nothing.

Begin with `PendingAppends.append`. Besides the events, the rows have an index by subject, the idempotency
keys, and *requirements*: the oldest release that can read an event of a new type or kind.
"""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from ganger.domain.errors import PositionConflict
from ganger.domain.events.envelope import Draft, Envelope, encode_line, is_utf8_encodable
from ganger.domain.events.hash_chain import chained_hash
from ganger.store.chain import LogHead, StoredEvent
from ganger.store.errors import IdempotencyMismatch, StaleEpoch
from ganger.store.releases import EVENT_RELEASES, KIND_RELEASES, Requirement, event_feature, kind_feature
from ganger.store.rows import (
    EventRow,
    IdempotentAppend,
    KeyRow,
    ObjectRow,
    RowsToWrite,
    StreamRow,
    SubjectRow,
)


class EventBatch(msgspec.Struct, frozen=True, kw_only=True):
    """Events to append atomically, with the preconditions of the append.

    `at` is the caller's time in microseconds. The log must still end at position `expected`, and the caller's
    lease `epoch` must be current. A batch that repeats an idempotency key gets the result of the first one.
    """

    drafts: Sequence[Draft]
    at: int
    expected: int | None = None
    idempotency_key: str | None = None
    epoch: int | None = None

    def __post_init__(self) -> None:
        require_storable_subjects(self.drafts)


def require_storable_subjects(drafts: Sequence[Draft]) -> None:
    """Raise ValueError for subjects that the index cannot take."""
    for subjects in {draft.subjects: None for draft in drafts}:
        before = None
        for subject in subjects:
            if before is not None and before >= subject:
                raise ValueError(f"subjects must be sorted, without duplicates: {subjects}")
            if "\0" in subject or not is_utf8_encodable(subject):
                raise ValueError(
                    f"a subject must be text without NUL, since PostgreSQL cannot store NUL: {subject!r}"
                )
            before = subject


class Appended(NamedTuple):
    """The result of an append: the batch's positions (`last = first - 1` if empty) and last hash.

    `replayed`: nothing was appended now; this is the result of an earlier append with the same key.
    """

    first: int
    last: int
    head_hash: bytes
    replayed: bool = False


FindKey = Callable[[str], IdempotentAppend | None]
"""Returns the stored append that used an idempotency key; None if the key is unused."""


class PendingRows:
    """The rows of one transaction, collected before they are written.

    `known` maps subjects to the ids that they already have in the stream. It must contain every subject of
    the new events that has an id.
    """

    def __init__(self, stream: str, head: StreamRow, known: Mapping[str, int]) -> None:
        self.stream = stream
        self.head = head
        self.new_ids: dict[str, int] = {}
        self._before = head
        self._known = known
        self._events: list[EventRow] = []
        self._objects: list[ObjectRow] = []
        self._subjects: list[SubjectRow] = []
        self._keys: list[KeyRow] = []
        self._requirements: list[Requirement] = []

    def __len__(self) -> int:
        return len(self._events)

    def to_rows(self) -> RowsToWrite:
        return RowsToWrite(
            self.stream,
            self._before,
            self.head,
            self._events,
            self._objects,
            self._subjects,
            self._keys,
            self._requirements,
        )

    def add_stored_event(self, event: StoredEvent, envelope: Envelope) -> None:
        """Add an imported event unchanged. The caller has checked that it is the next one."""
        if (envelope.kind, envelope.version) in EVENT_RELEASES:
            self._add_event_requirement(envelope.kind, envelope.version)
        objects = self._index_subjects(event.position, envelope.subjects, self.head.objects)
        self._events.append((self.head.id, *event))
        self.head = self.head.with_head(
            position=event.position, chain_hash=event.hash, at_us=event.at, objects=objects
        )

    def move_head_to(self, head: LogHead) -> None:
        self.head = self.head.with_head(
            position=head.position, chain_hash=head.hash, at_us=head.at, objects=self.head.objects
        )

    def _add_event_requirement(self, kind: str, version: int) -> None:
        self._add_requirement(Requirement(EVENT_RELEASES[kind, version], event_feature(kind, version)))

    def _add_requirement(self, requirement: Requirement) -> None:
        if requirement not in self._requirements:
            self._requirements.append(requirement)

    def _index_subjects(self, position: int, subjects: Sequence[str], last_id: int) -> int:
        """Add an event's subject index rows, giving new subjects an id; return the highest id."""
        stream_id, known, new_ids = self.head.id, self._known, self.new_ids
        for subject in subjects:
            object_id = known.get(subject) or new_ids.get(subject)
            if object_id is None:
                last_id += 1
                object_id = last_id
                new_ids[subject] = object_id
                self._objects.append((stream_id, subject, object_id))
                if (kind := subject.partition("/")[0]) in KIND_RELEASES:
                    self._add_requirement(Requirement(KIND_RELEASES[kind], kind_feature(kind)))
            self._subjects.append((stream_id, object_id, position))
        return last_id


class PendingAppends(PendingRows):
    """The batches of one append transaction, checked and turned into rows that are not yet written.

    Only `to_rows` reads `known`, so that one query can first fetch the ids of all `subjects`.
    """

    def __init__(self, stream: str, head: StreamRow, known: Mapping[str, int], find_key: FindKey) -> None:
        super().__init__(stream, head, known)
        self._find_stored_key = find_key
        self._drafts: list[Draft] = []

    def subjects(self) -> set[str]:
        return {subject for draft in self._drafts for subject in draft.subjects}

    def to_rows(self) -> RowsToWrite:
        """Index the events, and return all rows. Call it once, after the last batch."""
        head, objects = self.head, self.head.objects
        for position, draft in enumerate(self._drafts, self._before.position + 1):
            objects = self._index_subjects(position, draft.subjects, objects)
        self.head = head.with_head(
            position=head.position, chain_hash=head.hash, at_us=head.at_us, objects=objects
        )
        return super().to_rows()

    def append(self, batch: EventBatch) -> Appended:
        """Add `batch` at the head.

        Raises IdempotencyMismatch, StaleEpoch or PositionConflict, and adds nothing.
        """
        key = batch.idempotency_key
        digest = b"" if key is None else hash_drafts(batch.drafts)
        if key is not None:
            used = self._find_idempotency_key(key)
            if used is not None:
                if used.digest != digest:
                    raise IdempotencyMismatch(self.stream, key)
                return Appended(used.first, used.last, used.head_hash, replayed=True)
        self._check_preconditions(batch)
        first = self.head.position + 1
        if batch.drafts:
            at = max(batch.at, self.head.at_us)  # clocks can differ, but a search by time needs an order
            self._add_drafts(batch.drafts, at)
            if key is not None:
                self._keys.append((self.head.id, key, first, self.head.position, digest))
        return Appended(first, self.head.position, self.head.hash)

    def _check_preconditions(self, batch: EventBatch) -> None:
        head = self.head
        if batch.epoch is not None and batch.epoch != head.lease_epoch:
            raise StaleEpoch(self.stream, epoch=batch.epoch, current=head.lease_epoch)
        if batch.expected is not None and batch.expected != head.position:
            raise PositionConflict(self.stream, expected=batch.expected, head=head.position)

    def _find_idempotency_key(self, key: str) -> IdempotentAppend | None:
        for _, used, first, last, digest in self._keys:
            if used == key:
                return IdempotentAppend(first, last, digest, self._event_at(last).hash)
        return self._find_stored_key(key)

    def _event_at(self, position: int) -> StoredEvent:
        row = self._events[position - self._before.position - 1]
        return StoredEvent(*row[1:])  # a row begins with the id of its stream

    def _add_drafts(self, drafts: Sequence[Draft], at: int) -> None:
        head = self.head
        stream_id, position, chain_hash = head.id, head.position, head.hash
        batch = position + 1
        for draft in drafts:
            if (draft.type, draft.version) in EVENT_RELEASES:
                self._add_event_requirement(draft.type, draft.version)
            position += 1
            line = encode_line(draft, position=position, batch=batch, at=at)
            chain_hash = chained_hash(chain_hash, line)
            self._events.append((stream_id, position, draft.type, at, line, chain_hash))
        self._drafts += drafts
        self.head = head.with_head(position=position, chain_hash=chain_hash, at_us=at, objects=head.objects)


def hash_drafts(drafts: Sequence[Draft]) -> bytes:
    """Hash all fields of the drafts, to detect an idempotency key that is reused for another request."""
    return hashlib.sha256(msgspec.json.encode(drafts)).digest()
