"""Checks the hash chain, event by event, over the bytes of the lines."""

from typing import NamedTuple

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import Envelope, decode_line
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.errors import DamagedEvent

WRONG_HASH = "the hash does not match the line and the hash before it"


class StoredEvent(NamedTuple):
    """An event as stored. `at` is in microseconds since 1970; `line` also contains type and time."""

    position: int
    type: str
    at: int
    line: bytes
    hash: bytes


CheckedEvent = StoredEvent | DamagedEvent
"""What a read finds at a position."""


class LogHead(NamedTuple):
    """The newest event of a stream; position 0, `GENESIS` and time 0 if there is none."""

    position: int
    hash: bytes
    at: int


EMPTY_HEAD = LogHead(0, GENESIS, 0)


class ChainChecker:
    """Verifies the hash chain and order of a log's events, one by one, from any starting position.

    A log that is checked from the middle on may begin in the middle of a batch.
    """

    def __init__(self, start: LogHead = EMPTY_HEAD) -> None:
        self._position, self._hash, self._at = start
        self._batch: int | None = None

    @property
    def head(self) -> LogHead:
        """The position, hash and time of the last verified event; initially the starting point."""
        return LogHead(self._position, self._hash, self._at)

    def check(self, event: StoredEvent) -> Envelope:
        """Verify the log's next event and return its decoded envelope. Raises CorruptLog."""
        position, expected = event.position, self._position + 1
        if position != expected:
            raise CorruptLog(f"the event is missing, the next one has position {position}", position=expected)
        envelope = self.check_line(event.line, event.hash)
        require_columns_of_line(event, envelope)
        return envelope

    def check_line(self, line: bytes, digest: bytes) -> Envelope:
        """Check the hash and order of the next event, given as a bare line; return its envelope."""
        if chained_hash(self._hash, line) != digest:
            raise CorruptLog(WRONG_HASH, position=self._position + 1)
        return self.check_order_of_line(line, digest)

    def check_order_of_line(self, line: bytes, digest: bytes) -> Envelope:
        """Check the next event as `check_line` does, if a read of a store has checked its hash."""
        position = self._position + 1
        try:
            envelope = decode_line(line)
        except msgspec.DecodeError as error:
            raise CorruptLog(f"the line is not an event: {error}", position=position) from error
        self._check_order(envelope, position)
        self._position, self._hash, self._at, self._batch = position, digest, envelope.at, envelope.batch
        return envelope

    def _check_order(self, envelope: Envelope, position: int) -> None:
        batch = envelope.batch
        if envelope.position != position:
            raise CorruptLog(f"the line has position {envelope.position}", position=position)
        if envelope.at < self._at:
            raise CorruptLog(
                f"the time {envelope.at} is before the time of the last event, {self._at}", position=position
            )
        follows = batch in (self._batch, position) or (self._batch is None and 1 <= batch <= position)
        if not follows or envelope.index != position - batch:
            raise CorruptLog(
                f"the event cannot have index {envelope.index} in the batch that begins at position {batch}",
                position=position,
            )


def require_columns_of_line(event: StoredEvent, envelope: Envelope) -> None:
    """Raise CorruptLog if the position, type or time of the event's row differs from its line."""
    for column, in_line, in_row in (
        ("position", envelope.position, event.position),
        ("type", envelope.kind, event.type),
        ("time", envelope.at, event.at),
    ):
        if in_line != in_row:
            fault = f"the line has {column} {in_line}, the row has {column} {in_row}"
            raise CorruptLog(fault, position=event.position)
