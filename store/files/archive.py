"""The `ganger-log` file: a log as JSON lines. Anyone can check it, and any ganger can import it.

The first line is a header. Each event has a line `{"hash":"…","event":…}`, in which the event is its
canonical line byte for byte. A window of a log has start lines `{"hash":"…","start":…}` before its events.
`docs/reference/log-format.md` describes the format.
"""

import contextlib
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import BinaryIO, Final

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import TOO_DEEP, Envelope, canonical_json, decode_json, decode_line
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.beginnings import LogStart, LogStartWithEvents, parse_state_line
from ganger.store.chain import EMPTY_HEAD, ChainChecker, LogHead, StoredEvent
from ganger.store.errors import BadArchive, StoreError
from ganger.store.log_reader import LogReader
from ganger.store.verify import Progress
from ganger.text.json_structure import MAX_LINE_DEPTH, is_nested_deeper

FORMAT: Final = "ganger-log"
VERSION: Final = 1
"""The format version of a whole log that is not redacted."""
WINDOW_VERSION: Final = 2
"""The format version of a log that begins at a state, or that is redacted."""
PROGRESS_INTERVAL: Final = 2000
"""Events between two reports of progress."""


_GZIP: Final = b"\x1f\x8b"
_FORMAT_MARKERS: Final = (FORMAT.encode(), b'{"chainHash"', b'"format":"ganger-')
_JSON_SPACE: Final = b" \t\r\n"
_JSON_ESCAPE: Final = b"\\u"
_PREFIX: Final = b'{"hash":"'
_EVENT_KEY: Final = b'","event":'
_START_KEY: Final = b'","start":'
_EVENT_OFFSET: Final = len(_PREFIX) + 64 + len(_EVENT_KEY)


class ArchiveHeader(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """The first line of an exported log. Hashes are hexadecimal; `chain_hash` precedes the first event.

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
    def line_count(self) -> int:
        """The number of lines after the header."""
        return self.start_lines + self.last_position - self.first_position + 1


EventWithEnvelope = tuple[StoredEvent, Envelope]


@dataclass(frozen=True)
class Archive:
    """An exported log that is read lazily. Each line is checked when read, which may raise BadArchive.

    `start` is None for a complete log. `carried` yields the older events that a partial log retains, and
    `contents` the events after the start. Reading `contents` discards any unread `carried` events.
    """

    header: ArchiveHeader
    start: LogStart | None
    carried: Iterator[EventWithEnvelope]
    contents: Iterator[EventWithEnvelope]

    @property
    def events(self) -> Iterator[StoredEvent]:
        return (event for event, _ in self.contents)


def export_log(
    log: LogReader,
    out: BinaryIO,
    *,
    beginning: LogStartWithEvents | None = None,
    until: int | None = None,
    progress: Progress | None = None,
) -> LogHead:
    """Write the log as a `ganger-log` file; return the last exported event's position, hash and time.

    By default the whole log is exported. Raises StoreError if `until` is outside the log, and CorruptLog if
    the hash chain is broken.
    """
    last, lines = head_and_export_lines(log, beginning=beginning, until=until, progress=progress)
    out.writelines(lines)
    return last


def head_and_export_lines(
    log: LogReader,
    *,
    beginning: LogStartWithEvents | None = None,
    until: int | None = None,
    progress: Progress | None = None,
) -> tuple[LogHead, Iterator[bytes]]:
    """Return the last event's head, and a lazy iterator of the lines that `export_log` writes."""
    start = log.read_start_with_events() if beginning is None else beginning
    first = EMPTY_HEAD if start is None else start.head
    last = log.head() if until is None else _log_head_at_position(log, until, first)
    if last.position < first.position:
        raise StoreError(
            f"cannot export positions {first.position + 1} to {last.position}: the first is after the last"
        )

    def generate_lines() -> Iterator[bytes]:
        yield format_header_line(log.stream, start, last)
        yield from format_start_lines(start)
        checker = ChainChecker(first)
        for event in log.read(first.position, last.position):
            checker.check_order_of_line(event.line, event.hash)
            yield format_event_line(event.hash, event.line)
            if progress is not None and event.position % PROGRESS_INTERVAL == 0:
                progress(event.position)

    return last, generate_lines()


def format_header_line(
    stream: str, start: LogStartWithEvents | None, last: LogHead, *, redacted: bool = False
) -> bytes:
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


def format_start_lines(start: LogStartWithEvents | None) -> Iterator[bytes]:
    if start is not None:
        for line, digest in start.lines_with_hashes():
            yield _format_hashed_line(digest, _START_KEY, line)


def format_event_line(digest: bytes, line: bytes) -> bytes:
    return _format_hashed_line(digest, _EVENT_KEY, line)


def may_be_archive(first_line: bytes) -> bool:
    """Whether a file with this first line is a `ganger-log` or a backup, perhaps a damaged one."""
    return not first_line or any(mark in first_line for mark in _FORMAT_MARKERS)


def read_archive(source: Iterable[bytes]) -> Archive:
    """Parse an exported log's header and start State; its events are read lazily. Raises BadArchive."""
    lines = _number_lines(source)
    _, first = next(lines, (1, b""))
    header = parse_header(first)
    if not header.start_lines:
        begin = LogHead(0, bytes.fromhex(header.chain_hash), 0)
        return Archive(header, None, iter(()), _parse_events(header, begin, iter(()), lines))
    start = _parse_start_state(header, lines)
    carried = _parse_carried_events(header, start, lines)
    return Archive(header, start, carried, _parse_events(header, start.head, carried, lines))


def find_events_of_type(source: Iterable[bytes], event_type: str) -> Iterator[StoredEvent]:
    """Yield the events of one type in an exported log, oldest first. Raises BadArchive if one is damaged.

    Only the lines that can name the type are decoded and checked, each against the hash in the line before
    it. So damage elsewhere is not noticed; `read_archive` finds it.
    """
    lines = _number_lines(source)
    _, first = next(lines, (1, b""))
    header = parse_header(first)
    quoted_type = canonical_json(event_type)
    previous_line: tuple[int, bytes] | None = None
    for number, raw in islice(lines, header.start_lines, None):
        can_name_type = quoted_type in raw or _JSON_ESCAPE in raw
        if can_name_type:
            event = _check_single_event(raw, number, _hash_of_line(previous_line, header))
            if event.type == event_type:
                yield event
        previous_line = number, raw


def _hash_of_line(numbered_line: tuple[int, bytes] | None, header: ArchiveHeader) -> bytes:
    """Return the hash that an event's line states; for None, the hash before the first event."""
    if numbered_line is None:
        return bytes.fromhex(header.chain_hash)
    number, raw = numbered_line
    _, digest = _split_line_and_hash(raw, _EVENT_KEY, number, None)
    return digest


def _check_single_event(raw: bytes, number: int, hash_before: bytes) -> StoredEvent:
    line, digest = _split_line_and_hash(raw, _EVENT_KEY, number, None)
    if digest != chained_hash(hash_before, line):
        raise BadArchive("the hash does not match the line and the hash before it", line=number)
    try:
        envelope = decode_line(line)
    except msgspec.DecodeError as error:
        raise BadArchive(f"the line is not an event: {error}", line=number) from error
    return StoredEvent(envelope.position, envelope.kind, envelope.at, line, digest)


def _number_lines(source: Iterable[bytes]) -> Iterator[tuple[int, bytes]]:
    """Yield the lines that are not blank with their numbers. Each whole line ends with one `\\n`.

    Editors, shells and Windows change the space between lines, which no hash covers. A file that is cut off
    is still noticed, since its header names the last position and hash.
    """
    for number, line in enumerate(source, 1):
        if line.endswith(b"}\n"):
            yield number, line
        elif content := line.rstrip(_JSON_SPACE):
            is_whole = line.endswith(b"\n") or _is_json(content)
            yield number, content + b"\n" if is_whole else content


def decode_file_line[Form](line: bytes, form: type[Form]) -> Form:
    """Parse a line of a file. Raises msgspec.DecodeError, also beyond `MAX_LINE_DEPTH` levels."""
    if is_nested_deeper(line, MAX_LINE_DEPTH):  # the decoder's own limit depends on the version of Python
        raise msgspec.DecodeError(TOO_DEEP)
    return decode_json(line, form)


def _is_json(text: bytes) -> bool:
    try:
        decode_json(text, msgspec.Raw)
    except msgspec.DecodeError:
        return False
    return True


def _format_hashed_line(digest: bytes, middle: bytes, line: bytes) -> bytes:
    return b"%b%b%b%b}\n" % (_PREFIX, digest.hex().encode(), middle, line)


def _log_head_at_position(log: LogReader, position: int, first: LogHead) -> LogHead:
    if position == first.position:
        return first
    event = log.get(position)
    if event is None:
        raise StoreError(
            f"cluster {log.stream!r} has no position {position}: its log ends at {log.head().position}"
        )
    return LogHead(position, event.hash, event.at)


def _parse_start_state(header: ArchiveHeader, lines: Iterator[tuple[int, bytes]]) -> LogStart:
    """Parse the file's second line: the State at which a partial log starts. Raises BadArchive."""
    number, raw = next(lines, (2, b""))
    line = _verify_start_line(header, raw, number, GENESIS)
    try:
        state = parse_state_line(line)
    except CorruptLog as error:
        raise BadArchive(str(error), line=number) from error
    if state.position != header.first_position - 1:
        raise BadArchive(
            f"the state has position {state.position}, the first event has position {header.first_position}",
            line=number,
        )
    return LogStart(LogHead(state.position, bytes.fromhex(header.chain_hash), state.at), line)


def _parse_carried_events(
    header: ArchiveHeader, start: LogStart, lines: Iterator[tuple[int, bytes]]
) -> Iterator[EventWithEnvelope]:
    """Yield the older events to which the start State refers, verifying their separate hash chain."""
    digest, position = chained_hash(GENESIS, start.line), 0
    number = 2
    for _ in range(header.start_lines - 1):
        number, raw = next(lines, (number + 1, b""))
        line = _verify_start_line(header, raw, number, digest)
        digest = chained_hash(digest, line)
        try:
            envelope = decode_line(line)
        except msgspec.DecodeError as error:
            raise BadArchive(f"the line is not an event: {error}", line=number) from error
        if not position < envelope.position <= start.head.position:
            raise BadArchive(f"the event of position {envelope.position} is in the wrong place", line=number)
        position = envelope.position
        yield StoredEvent(position, envelope.kind, envelope.at, line, digest), envelope
    if digest.hex() != header.start_hash:
        raise BadArchive("the hash in the header differs from the hash of the last start line", line=1)


def _verify_start_line(header: ArchiveHeader, raw: bytes, number: int, before: bytes) -> bytes:
    """Verify a start line's hash against the previous hash, and return the line's payload."""
    if not raw:
        raise BadArchive(f"the file is cut off: it should have {header.start_lines} start lines", line=number)
    line, digest = _split_line_and_hash(raw, _START_KEY, number, None)
    if digest != chained_hash(before, line):
        raise BadArchive("the hash does not match the line and the hash before it", line=number)
    return line


def parse_header(line: bytes) -> ArchiveHeader:
    """Parse and validate the first line of an archive. Raises BadArchive."""
    if not line:
        raise BadArchive(f"this is not a {FORMAT} file: it is empty or cut off", line=1)
    if line.startswith(_GZIP):
        raise BadArchive("this is compressed with gzip, not zstd: decompress it first", line=1)
    try:
        claim = decode_file_line(line, FormatHeader)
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
        header = decode_json(line, ArchiveHeader)
        if canonical_json(header) != line.rstrip(_JSON_SPACE):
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


def _parse_events(
    header: ArchiveHeader,
    begin: LogHead,
    carried: Iterator[EventWithEnvelope],
    lines: Iterator[tuple[int, bytes]],
) -> Iterator[EventWithEnvelope]:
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
        line, digest = _split_line_and_hash(raw, _EVENT_KEY, number, position)
        try:
            envelope = checker.check_line(line, digest)
        except CorruptLog as error:
            raise BadArchive(str(error), line=number, position=position) from error
        yield StoredEvent(position, envelope.kind, envelope.at, line, digest), envelope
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


def _split_line_and_hash(raw: bytes, middle: bytes, number: int, position: int | None) -> tuple[bytes, bytes]:
    if is_nested_deeper(raw, MAX_LINE_DEPTH):
        raise BadArchive(
            f"{TOO_DEEP}: the limit is {MAX_LINE_DEPTH:,} levels", line=number, position=position
        )
    digest = raw[len(_PREFIX) : _EVENT_OFFSET - len(middle)]
    if raw[:_EVENT_OFFSET] == _PREFIX + digest + middle and raw.endswith(b"}\n"):
        with contextlib.suppress(ValueError):
            return raw[_EVENT_OFFSET:-2], _parse_hash(digest.decode())
    what = "the line" if position is None else f"position {position}"
    raise BadArchive(
        f'{what} is cut off or not of the form {{"hash":…{middle[2:].decode()}…}}',
        line=number,
        position=position,
    )


def _parse_hash(text: str) -> bytes:
    """Decode a hash of 64 lower-case hexadecimal digits to bytes. Raises ValueError."""
    digest = bytes.fromhex(text)
    if len(digest) != len(GENESIS) or digest.hex() != text:
        raise ValueError(f"not a hash: {text!r}")
    return digest


class FormatHeader(msgspec.Struct):
    """The fields that the headers of all formats and versions have."""

    format: str
    version: int
