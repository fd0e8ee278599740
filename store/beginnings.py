"""The beginning of a log that is a window of a longer one.

The log begins after a position, with the State at that position. It also carries older events to which
objects of that State refer: their manifests, bindings and last attempts. State and carried events have a hash
chain of their own, since the events between them are missing.

The rows of imported carried events have the hashes of that chain. Pruning does not change the rows that it
carries, since writers would have to wait for that. It lists their positions with a checksum for each.
"""

import zlib
from collections.abc import Iterator, Sequence

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import canonical_json, decode_json
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.chain import LogHead, StoredEvent

WRONG_START_HASH = "the state at which the log begins does not match its hash"


class StateLine(msgspec.Struct, frozen=True, kw_only=True):
    """The encoded cluster State at which a partial log begins, stored as one JSON line.

    `format` is the version of the State's encoding. `position` and `at` are those of the last omitted event.
    The fields are declared in their JSON order.
    """

    at: int
    format: int
    position: int
    state: bytes

    @property
    def canonical_line(self) -> bytes:
        return canonical_json(self)


class _StateFormat(msgspec.Struct):
    format: int


class LogStart(msgspec.Struct, frozen=True):
    """The start of a pruned or partial log: the last omitted event, and the encoded State after it."""

    head: LogHead
    line: bytes

    @property
    def state(self) -> StateLine:
        return parse_state_line(self.line)

    @property
    def state_format(self) -> int:
        """The format of the State, which may be large and is not decoded for this."""
        return decode_json(self.line, _StateFormat).format


class LogStartWithEvents(LogStart, frozen=True):
    """The start of a partial log, with the older events to which its State refers, in log order."""

    carried: Sequence[bytes] = ()

    def lines_with_hashes(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield the State line, then each retained older event's line, each with its chained hash."""
        digest = GENESIS
        for line in (self.line, *self.carried):
            digest = chained_hash(digest, line)
            yield line, digest

    @property
    def start_hash(self) -> bytes:
        """The last hash of the chain over the State and the retained older events."""
        *_, (_, digest) = self.lines_with_hashes()
        return digest


def parse_state_line(line: bytes) -> StateLine:
    """Decode `line`. Raises CorruptLog if it is not a StateLine in canonical form."""
    try:
        state = decode_json(line, StateLine)
    except msgspec.DecodeError as error:
        raise CorruptLog(f"not a valid start line: {error}") from error
    if canonical_json(state) != line:
        raise CorruptLog("the start line is not in canonical form")
    return state


def event_checksum(event: StoredEvent) -> int:
    """Return the event's CRC32, used to detect damage to old events that pruning retained."""
    return zlib.crc32(event.line + event.hash)
