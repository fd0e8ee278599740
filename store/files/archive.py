"""The `ganger-log` file: a log as JSON lines. Anyone can check it, and any ganger can import it.

The first line is a header. Each event has a line `{"hash":"…","event":…}`, in which the event is its
canonical line byte for byte. A window of a log has start lines `{"hash":"…","start":…}` before its events.
`docs/log-format.md` describes the format.
"""

import contextlib
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import BinaryIO, Final

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.log.envelope import canonical_json, decode_line
from ganger.domain.log.hash_chain import GENESIS, chained_hash
from ganger.store.beginnings import Beginning, Start, read_state_line
from ganger.store.chain import EMPTY_HEAD, ChainChecker, Head, StoredEvent
from ganger.store.errors import BadArchive, StoreError
from ganger.store.log import EventLog
from ganger.store.verify import Progress

FORMAT: Final = "ganger-log"
VERSION: Final = 1
"""For a whole log, not redacted."""
WINDOW_VERSION: Final = 2
"""For a log that begins at a state, or that is redacted."""
CHUNK: Final = 2000
"""Events between two reports of progress."""

_GZIP: Final = b"\x1f\x8b"
_MARKS: Final = (FORMAT.encode(), b'{"chainHash"', b'"format":"ganger-')
_PREFIX: Final = b'{"hash":"'
_MIDDLE: Final = b'","event":'
_START: Final = b'","start":'
_EVENT_AT: Final = len(_PREFIX) + 64 + len(_MIDDLE)


class ArchiveHeader(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """The first line. Hashes are hexadecimal; `chain_hash` is the one before the first event.

    A file without events has `last_position = first_position - 1` and `head_hash = chain_hash`. With
    `start_lines`, the log begins at a State; the last of these lines has `start_hash`. `redacted` events
    differ from the original ones and have their own chain.
    """

    chain_hash: str
    first_position: int
    format: str
    head_hash: str
    last_position: int
    redacted: bool = False
    start_hash: str = ""
    start_lines: int = 0
    stream: str
    version: int

    @property
    def lines(self) -> int:
        """How many lines follow this one."""
        return self.start_lines + self.last_position - self.first_position + 1


Content = tuple[StoredEvent, tuple[str, ...]]
"""An event and its subjects."""


@dataclass(frozen=True)
class Archive:
    """A file that is being read. Each line is checked as it is read, which may raise BadArchive.

    `start` is None for a log that begins with position 1. A window has `carried` events from before its
    start; `contents` are the events after it, and skip those of `carried` that were not read.
    """

    header: ArchiveHeader
    start: Start | None
    carried: Iterator[Content]
    contents: Iterator[Content]

    @property
    def events(self) -> Iterator[StoredEvent]:
        """The events after the start."""
        return (event for event, _ in self.contents)


def export_log(
    log: EventLog,
    out: BinaryIO,
    *,
    beginning: Beginning | None = None,
    until: int | None = None,
    progress: Progress | None = None,
) -> Head:
    """Write the log from `beginning` (None: its own) up to `until` or the head; return the last event's head.

    Raises StoreError if `until` is after the head or before the beginning, and CorruptLog where the chain is
    broken.
    """
    last, lines = exported_lines(log, beginning=beginning, until=until, progress=progress)
    out.writelines(lines)
    return last


def exported_lines(
    log: EventLog,
    *,
    beginning: Beginning | None = None,
    until: int | None = None,
    progress: Progress | None = None,
) -> tuple[Head, Iterator[bytes]]:
    """What `export_log` returns, and the lines that it writes. The events are read as the lines are taken."""
    start = log.beginning() if beginning is None else beginning
    first = EMPTY_HEAD if start is None else start.head
    last = log.head() if until is None else _head_at(log, until, first)
    if last.position < first.position:
        raise StoreError(
            f"cannot export positions {first.position + 1} to {last.position}: the first is after the last"
        )

    def lines() -> Iterator[bytes]:
        yield header_line(log.stream, start, last)
        yield from start_rows(start)
        checker = ChainChecker(first)
        for event in log.read(first.position, last.position):
            checker.check(event)
            yield event_row(event.hash, event.line)
            if progress is not None and event.position % CHUNK == 0:
                progress(event.position)

    return last, lines()


def header_line(stream: str, start: Beginning | None, last: Head, *, redacted: bool = False) -> bytes:
    """The first line of a file that begins at `start` and ends with `last`."""
    first = EMPTY_HEAD if start is None else start.head
    header = ArchiveHeader(
        chain_hash=first.hash.hex(),
        first_position=first.position + 1,
        format=FORMAT,
        head_hash=last.hash.hex(),
        last_position=last.position,
        redacted=redacted,
        start_hash="" if start is None else start.start_hash.hex(),
        start_lines=0 if start is None else 1 + len(start.carried),
        stream=stream,
        version=VERSION if start is None and not redacted else WINDOW_VERSION,
    )
    return canonical_json(header) + b"\n"


def start_rows(start: Beginning | None) -> Iterator[bytes]:
    """The lines of the file that describe `start`."""
    if start is not None:
        for line, digest in start.chained():
            yield _row(digest, _START, line)


def event_row(digest: bytes, line: bytes) -> bytes:
    """The line of the file for an event."""
    return _row(digest, _MIDDLE, line)


def may_be_archive(first_line: bytes) -> bool:
    """Whether a file with this first line is a `ganger-log` or a backup, perhaps a damaged one."""
    return not first_line or any(mark in first_line for mark in _MARKS)


def read_archive(source: Iterable[bytes]) -> Archive:
    """The archive with the lines `source`, read up to the start. Raises BadArchive."""
    # Windows changes the ends of lines, which no hash covers.
    lines = enumerate((line[:-2] + b"\n" if line.endswith(b"\r\n") else line for line in source), 1)
    _, first = next(lines, (1, b""))
    header = parse_header(first)
    if not header.start_lines:
        begin = Head(0, bytes.fromhex(header.chain_hash), 0)
        return Archive(header, None, iter(()), _contents(header, begin, iter(()), lines))
    start = _parse_start(header, lines)
    carried = _carried(header, start, lines)
    return Archive(header, start, carried, _contents(header, start.head, carried, lines))


def _row(digest: bytes, middle: bytes, line: bytes) -> bytes:
    return b"%b%b%b%b}\n" % (_PREFIX, digest.hex().encode(), middle, line)


def _head_at(log: EventLog, position: int, first: Head) -> Head:
    if position == first.position:
        return first
    event = log.get(position)
    if event is None:
        raise StoreError(
            f"cluster {log.stream!r} has no position {position}: its log ends at {log.head().position}"
        )
    return Head(position, event.hash, event.at)


def _parse_start(header: ArchiveHeader, lines: Iterator[tuple[int, bytes]]) -> Start:
    """The state at which a window begins, from the second line. Raises BadArchive."""
    number, raw = next(lines, (2, b""))
    line = _start_line(header, raw, number, GENESIS)
    try:
        state = read_state_line(line)
    except CorruptLog as error:
        raise BadArchive(str(error), line=number) from error
    if state.position != header.first_position - 1:
        raise BadArchive(
            f"the state has position {state.position}, the first event has position {header.first_position}",
            line=number,
        )
    return Start(Head(state.position, bytes.fromhex(header.chain_hash), state.at), line)


def _carried(header: ArchiveHeader, start: Start, lines: Iterator[tuple[int, bytes]]) -> Iterator[Content]:
    """The carried events. Their hashes are those of the beginning's own chain."""
    digest, position = chained_hash(GENESIS, start.line), 0
    for number in range(3, header.start_lines + 2):
        _, raw = next(lines, (number, b""))
        line = _start_line(header, raw, number, digest)
        digest = chained_hash(digest, line)
        try:
            envelope = decode_line(line)
        except msgspec.DecodeError as error:
            raise BadArchive(f"the line is not an event: {error}", line=number) from error
        if not position < envelope.position <= start.head.position:
            raise BadArchive(f"the event of position {envelope.position} is in the wrong place", line=number)
        position = envelope.position
        yield StoredEvent(position, envelope.kind, envelope.at, line, digest), envelope.subjects
    if digest.hex() != header.start_hash:
        raise BadArchive("the hash in the header differs from the hash of the last start line", line=1)


def _start_line(header: ArchiveHeader, raw: bytes, number: int, before: bytes) -> bytes:
    """The canonical line in `raw`, a start line that follows the hash `before`."""
    if not raw:
        raise BadArchive(f"the file is cut off: it should have {header.start_lines} start lines", line=number)
    line, digest = _split(raw, _START, number, None)
    if digest != chained_hash(before, line):
        raise BadArchive("the hash does not match the line and the hash before it", line=number)
    return line


def parse_header(line: bytes) -> ArchiveHeader:
    """The header that `line` is. Raises BadArchive."""
    if not line:
        raise BadArchive(f"this is not a {FORMAT} file: it is empty or cut off", line=1)
    if line.startswith(_GZIP):
        raise BadArchive("this is compressed with gzip, not zstd: decompress it first", line=1)
    try:
        claim = msgspec.json.decode(line, type=Claim)
    except msgspec.DecodeError as error:
        raise BadArchive(f"this is not a {FORMAT} file: {error}", line=1) from error
    if claim.format != FORMAT:
        raise BadArchive(f"this is not a {FORMAT} file but {claim.format!r}", line=1)
    if claim.version not in (VERSION, WINDOW_VERSION):
        raise BadArchive(
            f"version {claim.version} of the {FORMAT} format is not supported: this ganger reads versions"
            f" {VERSION} and {WINDOW_VERSION}",
            line=1,
        )
    try:
        header = msgspec.json.decode(line, type=ArchiveHeader)
        if canonical_json(header) + b"\n" != line:
            raise ValueError("it is not in canonical form")
        _parse_hash(header.chain_hash)
        _check_header(header)
    except ValueError as error:  # msgspec's errors are ValueErrors too
        raise BadArchive(f"the header is invalid: {error}", line=1) from error
    return header


def _check_header(header: ArchiveHeader) -> None:
    """Raise ValueError if the fields contradict each other."""
    begins = header.start_lines > 0
    follows = header.first_position > 1 if begins else header.first_position == 1
    if not follows or begins != bool(header.start_hash):
        raise ValueError(
            f"firstPosition {header.first_position} does not fit startLines {header.start_lines}"
        )
    if header.version != (WINDOW_VERSION if begins or header.redacted else VERSION):
        raise ValueError(f"version {header.version} does not fit the other fields")


def _contents(
    header: ArchiveHeader, begin: Head, carried: Iterator[Content], lines: Iterator[tuple[int, bytes]]
) -> Iterator[Content]:
    deque(carried, maxlen=0)  # skip the carried events that were not read
    checker = ChainChecker(begin)
    number = 1 + header.start_lines
    for number, raw in lines:
        position = checker.head.position + 1
        if position > header.last_position:
            raise BadArchive(
                f"the file should end with position {header.last_position}, but more lines follow",
                line=number,
            )
        line, digest = _split(raw, _MIDDLE, number, position)
        try:
            envelope = checker.check_line(line, digest)
        except CorruptLog as error:
            raise BadArchive(str(error), line=number, position=position) from error
        yield StoredEvent(position, envelope.kind, envelope.at, line, digest), envelope.subjects
    head = checker.head
    if head.position != header.last_position:
        raise BadArchive(
            f"the file is cut off after position {head.position} of {header.last_position}",
            line=number + 1,
            position=head.position + 1,
        )
    if head.hash.hex() != header.head_hash:
        raise BadArchive(
            "the hash in the header differs from the hash of the last event", line=1, position=head.position
        )


def _split(raw: bytes, middle: bytes, number: int, position: int | None) -> tuple[bytes, bytes]:
    """The canonical line and the hash of a line of the file."""
    digest = raw[len(_PREFIX) : _EVENT_AT - len(middle)]
    if raw[:_EVENT_AT] == _PREFIX + digest + middle and raw.endswith(b"}\n"):
        with contextlib.suppress(ValueError):
            return raw[_EVENT_AT:-2], _parse_hash(digest.decode())
    what = "the line" if position is None else f"position {position}"
    raise BadArchive(
        f'{what} is cut off or not of the form {{"hash":…{middle[2:].decode()}…}}',
        line=number,
        position=position,
    )


def _parse_hash(text: str) -> bytes:
    """The 32 bytes of 64 lower-case hexadecimal digits. Raises ValueError."""
    digest = bytes.fromhex(text)
    if len(digest) != len(GENESIS) or digest.hex() != text:
        raise ValueError(f"not a hash: {text!r}")
    return digest


class Claim(msgspec.Struct):
    """Format and version in a header."""

    format: str
    version: int
