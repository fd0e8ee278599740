"""Rows of the tables as plain values, for code that has no SQL."""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain.events.hash_chain import GENESIS
from ganger.store.releases import Requirement


class StreamRow(msgspec.Struct, frozen=True):
    """A stream's row in the database: its newest position, hash and time, and its lease epoch.

    `objects` is the highest object id assigned so far. `forgotten` counts the ids that pruning deleted; such
    an object gets a new id if an event names it again. While there is `damage`, nothing is appended.
    """

    id: int
    position: int = 0
    hash: bytes = GENESIS
    at_us: int = 0
    objects: int = 0
    lease_epoch: int = 0
    forgotten: int = 0
    damage: str | None = None

    def with_head(self, *, position: int, chain_hash: bytes, at_us: int, objects: int) -> StreamRow:
        return replace(self, position=position, hash=chain_hash, at_us=at_us, objects=objects)


EventRow = tuple[int, int, str, int, bytes, bytes]
"""stream_id, position, type, at_us, line, hash."""

ObjectRow = tuple[int, str, int]
"""stream_id, subject, id."""

SubjectRow = tuple[int, int, int]
"""stream_id, object_id, position."""

KeyRow = tuple[int, str, int, int, bytes]
"""stream_id, idempotency key, first, last, digest."""


class RowsToWrite(msgspec.Struct, frozen=True):
    """The rows that one transaction adds to a stream, with the stream's head before and after."""

    stream: str
    before: StreamRow
    after: StreamRow
    events: Sequence[EventRow]
    objects: Sequence[ObjectRow]
    subjects: Sequence[SubjectRow]
    keys: Sequence[KeyRow]
    requirements: Sequence[Requirement]


class IdempotentAppend(NamedTuple):
    """The record of an append with an idempotency key: its positions, request digest and last hash."""

    first: int
    last: int
    digest: bytes
    head_hash: bytes


class Sample(NamedTuple):
    """Cached chart values (`body`) for the time between the event at `position` and the next one.

    `at` and `next_at` are the times of the two events, in microseconds.
    """

    position: int
    at: int
    next_at: int
    body: bytes
