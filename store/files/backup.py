"""Backups: all clusters of a store in one file, which SQLite and PostgreSQL can restore.

A backup is JSON lines, compressed with zstd:

- a header: `format` (`ganger-backup`), `version`, the `oldestRelease` that may restore it, and the numbers of
  `clusters` and of `events`;
- for each cluster, a line with its `name`, the `epoch` of its lease, `origin` if it is a fork, the number of
  its `keys`, in `recorder` what a recorder needs to resume, the `removed_damage` of prunes and salvages,
  and whether it is `settled`;
- then its log, as a `ganger-log` file (docs/reference/log-format.md);
- then a line for each idempotency key: `key`, the positions `first` and `last` of its batch, and the `digest`
  of what was asked;
- at the end, the `sha256` of all lines before it.

Other processes may write and prune during a backup. It reads in one transaction, which gives the store as it
was at one moment. Snapshots are left out, since they can be computed from the log.

`pg_dump` and SQLite's own backup would give two formats, and no way from one database to the other. tar and
zip cannot be both written to and read from a pipe.
"""

import hashlib
import io
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import chain, islice
from typing import BinaryIO, Final, NamedTuple, Self, cast

import msgspec
from sqlalchemy import ColumnElement, Connection, func, insert, select, update

from ganger.domain.errors import CorruptLog
from ganger.domain.events import VERSIONS
from ganger.domain.events.envelope import TOO_DEEP, canonical_json, decode_json
from ganger.domain.state.snapshots.codec import FORMAT as STATE_FORMAT
from ganger.store.beginning_rows import ForkOrigin, read_fork_origin
from ganger.store.beginnings import LogStartWithEvents
from ganger.store.catalog import stream_names
from ganger.store.chain import LogHead
from ganger.store.damage import remember_damage
from ganger.store.damage_marks import Damage, join_adjacent, read_mark, write_removed_damage
from ganger.store.engine import Store
from ganger.store.errors import BadArchive, BadBackup, LineTooLong, StoreNotEmpty
from ganger.store.files.archive import FORMAT as LOG_FORMAT
from ganger.store.files.archive import (
    Archive,
    EventWithEnvelope,
    FormatHeader,
    decode_file_line,
    export_log,
    parse_header,
    read_archive,
)
from ganger.store.files.compression import (
    MAX_EXPANSION,
    MAX_LINE_BYTES,
    MIN_COUNTED_BYTES,
    open_decompressed,
    read_lines,
)
from ganger.store.files.importing import CHUNK, import_in_transaction, split_into_chunks
from ganger.store.leases import is_settled, mark_as_settled
from ganger.store.log_reader import LogReader
from ganger.store.releases import (
    BASELINE,
    BEGINNING_RELEASES,
    THIS_RELEASE,
    Release,
    beginning_feature,
    event_feature,
    is_schema,
)
from ganger.store.requirement_rows import read_requirements
from ganger.store.tables import idempotency, recorder_pages, streams
from ganger.store.verify import verify_log_start

FORMAT: Final = "ganger-backup"
VERSION: Final = 2
"""Version 1 has the same lines, and is read, too."""

_FIRST_READER: Final = Release(0, 6, 0)
"""The first release that reads `VERSION`."""

MAX_STORED_LINE_BYTES: Final = 1 << 30
"""No database stores a longer line."""

MAX_LINE_EXPANSION: Final = 20
"""A line beyond MAX_LINE_BYTES, such as a huge cluster's state, may have so many times the file's size."""

RESTORE_EPOCH_OFFSET: Final = 1_000
"""Added to the epoch of each lease on restore. So a worker from before the restore cannot write, unless it
has taken over more often since the backup."""

Progress = Callable[[int, int], None]
"""Called with the number of events done, and of all events."""

PositionCallback = Callable[[int], None]
"""Reports the progress in one cluster: called with its position."""


class BackedUpCluster(NamedTuple):
    """A cluster in a backup, and its newest event there."""

    name: str
    head: LogHead


class IntactPart(NamedTuple):
    """The part of a damaged log from `start`, or else from its own start, up to `until`; nothing for 0."""

    damage: tuple[Damage, ...]
    start: LogStartWithEvents | None
    until: int
    is_start_unchecked: bool = False


Salvage = Callable[[LogReader], IntactPart | None]
"""Returns the part of a log that is to be saved, or None for the whole log."""


class _Header(msgspec.Struct, frozen=True, kw_only=True):
    """The first line of a backup; `events` is the sum of the clusters' newest positions."""

    clusters: int
    events: int
    format: str
    oldest_release: str = msgspec.field(default=str(BASELINE), name="oldestRelease")
    version: int


class _Claim(FormatHeader, rename="camel"):
    """The fields of the header that stay in all later versions."""

    oldest_release: str = str(BASELINE)


class _RecorderPage(msgspec.Struct, frozen=True, kw_only=True):
    """A part of the saved state from which a recorder resumes."""

    at: int
    body: bytes
    number: int


class _ClusterHeader(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The line that precedes each cluster's log in a backup.

    `keys` counts the idempotency keys after the log, and `epoch` is the lease epoch. `origin` is set for a
    fork. `recorder` is the saved state from which a recorder resumes. `settled` is set if a server has
    nothing to add to the log, as after an import.
    """

    epoch: int
    keys: int
    name: str
    origin: ForkOrigin | None
    recorder: list[_RecorderPage] = []
    removed_damage: tuple[Damage, ...] = ()
    settled: bool = False


class _IdempotencyKeyLine(msgspec.Struct, frozen=True, kw_only=True):
    """An idempotency key, and the batch that was appended with it."""

    digest: bytes
    first: int
    key: str
    last: int


class _ChecksumLine(msgspec.Struct, frozen=True, kw_only=True):
    """The last line: the SHA-256 of everything before it."""

    sha256: str


_NO_BACKUP: Final = "this is not a ganger backup, or its beginning is missing"
_IF_TRUSTED: Final = "if you trust the backup, decompress it first with `zstd -d`"
_ClusterHandler = Callable[
    [_ClusterHeader, Archive, Iterator[_IdempotencyKeyLine], PositionCallback | None], None
]


class _StreamHead(NamedTuple):
    """A stream's newest position, hash and lease epoch at the moment of the backup."""

    id: int
    name: str
    position: int
    hash: bytes
    epoch: int
    start: LogStartWithEvents | None = None  # of a salvaged log
    lacks_end: bool = False
    damage: tuple[Damage, ...] = ()  # that a salvage leaves out


def write_backup(
    store: Store, out: BinaryIO, *, progress: Progress | None = None, salvage: Salvage | None = None
) -> list[BackedUpCluster]:
    """Write all clusters of `store` to `out` as they are now.

    Raises DamageFound if a log is damaged, unless `salvage` chooses a part of it.
    """
    with store.consistent_view() as now:
        with now.read_transaction() as connection:
            heads = _read_stream_heads(connection)
        if salvage is not None:
            heads = [_limit_to_part(each, salvage(LogReader(now, each.name))) for each in heads]
        return _write_clusters(now, [each for each in heads if each.position], out, progress)


def _limit_to_part(stream: _StreamHead, part: IntactPart | None) -> _StreamHead:
    if part is None:
        return stream
    return stream._replace(
        start=part.start, position=part.until, lacks_end=part.start is None, damage=part.damage
    )


def _write_clusters(
    store: Store, heads: list[_StreamHead], out: BinaryIO, progress: Progress | None
) -> list[BackedUpCluster]:
    ends = {stream.name: stream.position for stream in heads}
    with store.read_transaction() as connection:
        clusters = [(stream, _read_cluster_header(connection, stream, ends)) for stream in heads]
        oldest = _oldest_release(connection, heads)
    total = sum(stream.position for stream, _ in clusters)
    header = _Header(
        clusters=len(heads), events=total, format=FORMAT, oldest_release=str(oldest), version=VERSION
    )
    hashed = _HashingWriter(out)
    hashed.write(_encode_line(header))
    saved: list[BackedUpCluster] = []
    done = 0
    for stream, cluster in clusters:
        hashed.write(_encode_line(cluster))
        saved.append(
            BackedUpCluster(
                stream.name,
                _export_verified_log(
                    store, hashed, stream, _cluster_progress_callback(done, total, progress)
                ),
            )
        )
        hashed.writelines(map(_encode_line, _read_idempotency_keys(store, stream)))
        done += stream.position
    out.write(_encode_line(_ChecksumLine(sha256=hashed.hexdigest())))
    return saved


def check_backup(file: BinaryIO, *, progress: Progress | None = None) -> None:
    """Read a whole backup. Raises BadBackup if it is not a backup, is cut off, changed or too new."""

    def verify_cluster(
        cluster: _ClusterHeader,
        archive: Archive,
        keys: Iterator[_IdempotencyKeyLine],
        on_position: PositionCallback | None,
    ) -> None:
        for event in archive.events:
            if on_position is not None and event.position % CHUNK == 0:
                on_position(event.position)
        deque(keys, maxlen=0)

    _for_each_cluster(file, verify_cluster, progress)


def skim_backup[Found](file: BinaryIO, look: Callable[[str, Archive], Found]) -> dict[str, Found]:
    """Return what `look` finds in each cluster. Events that it leaves unread are not decoded, to save time.

    Raises BadBackup.
    """
    found = {}
    try:
        lines = _BackupReader(file)
        for _ in range(_parse_header(next(lines)).clusters):
            cluster = lines.decode_next_line(_ClusterHeader)
            first = next(lines)
            rest = islice(lines, parse_header(first).line_count)
            found[cluster.name] = look(cluster.name, read_archive(chain([first], rest)))
            deque(chain(rest, islice(lines, cluster.keys)), maxlen=0)
        lines.verify_final_hash()
    except BadArchive as error:
        raise BadBackup(f"this backup is damaged: {error}") from error
    return found


def restore_backup(
    store: Store, file: BinaryIO, *, progress: Progress | None = None
) -> list[BackedUpCluster]:
    """Restore all clusters of a backup into an empty store, in one transaction.

    Raises StoreNotEmpty, and BadBackup as `check_backup` does; then nothing is restored.
    """
    saved: list[BackedUpCluster] = []
    with store.write_transaction() as connection:

        def restore_cluster(
            cluster: _ClusterHeader,
            archive: Archive,
            keys: Iterator[_IdempotencyKeyLine],
            on_position: PositionCallback | None,
        ) -> None:
            row = import_in_transaction(
                store, connection, cluster.name, archive, origin=cluster.origin, progress=on_position
            )
            _write_idempotency_keys(connection, row.id, keys)
            _write_recorder_pages(connection, row.id, cluster.recorder)
            write_removed_damage(connection, cluster.name, cluster.removed_damage)
            if cluster.settled:
                mark_as_settled(connection, cluster.name)
            lease = update(streams).where(streams.c.id == row.id)
            connection.execute(lease.values(lease_epoch=cluster.epoch + RESTORE_EPOCH_OFFSET))
            saved.append(BackedUpCluster(cluster.name, LogHead(row.position, row.hash, row.at_us)))

        require_empty_store(store)
        _for_each_cluster(file, restore_cluster, progress)
    for name, head in saved:
        store.change_feed.announce_append(name, head.position)
    return saved


def require_empty_store(store: Store) -> None:
    names = stream_names(store)
    if names:
        raise StoreNotEmpty(
            f"the store {store.where} is not empty, it has cluster {names[0]!r}: restore into a new store"
        )


def _cluster_progress_callback(done: int, total: int, progress: Progress | None) -> PositionCallback | None:
    """Return a callback that reports a position in one cluster's log as progress of the whole backup."""
    return None if progress is None else lambda position: progress(done + position, total)


def _encode_line(value: msgspec.Struct) -> bytes:
    return canonical_json(value) + b"\n"


# Writing


class _HashingWriter:
    def __init__(self, out: BinaryIO) -> None:
        self._out = out
        self._hash = hashlib.sha256()

    def write(self, content: bytes) -> int:
        self._hash.update(content)
        return self._out.write(content)

    def writelines(self, lines: Iterator[bytes]) -> None:
        for line in lines:
            self.write(line)

    def hexdigest(self) -> str:
        return self._hash.hexdigest()


def _oldest_release(connection: Connection, heads: list[_StreamHead]) -> Release:
    """Return the oldest release that can read the logs. A backup does not depend on the store's schema."""
    releases = [each.release for each in read_requirements(connection) if not is_schema(each)]
    salvaged = [stream.start for stream in heads if stream.start is not None]
    releases += [BEGINNING_RELEASES.get(start.state_format, BASELINE) for start in salvaged]
    return max([_FIRST_READER, *releases])


def _read_stream_heads(connection: Connection) -> list[_StreamHead]:
    query = select(
        streams.c.id, streams.c.name, streams.c.position, streams.c.hash, streams.c.lease_epoch
    ).where(streams.c.position > 0)
    return [_StreamHead(*row) for row in connection.execute(query.order_by(streams.c.name))]


def _read_cluster_header(connection: Connection, stream: _StreamHead, ends: dict[str, int]) -> _ClusterHeader:
    origin = read_fork_origin(connection, stream.name)
    if origin is not None and origin.position > min(stream.position, ends.get(origin.parent, 0)):
        origin = None  # a salvage has lost the event that the fork shares with its parent
    keys = select(func.count()).where(_is_saved_key(stream))
    pages = select(recorder_pages).where(recorder_pages.c.stream_id == stream.id).order_by("number")
    if stream.lacks_end:  # a recorder must not resume after events that the log does not have
        pages = pages.limit(0)
    return _ClusterHeader(
        epoch=stream.epoch,
        keys=connection.execute(keys).scalar_one(),
        name=stream.name,
        origin=origin,
        recorder=[
            _RecorderPage(at=row.at_us, body=row.body, number=row.number) for row in connection.execute(pages)
        ],
        removed_damage=join_adjacent([*read_mark(connection, stream.name).removed, *stream.damage]),
        settled=is_settled(connection, stream.name) and not stream.lacks_end,
    )


def _is_saved_key(stream: _StreamHead) -> ColumnElement[bool]:
    after = 0 if stream.start is None else stream.start.head.position
    return (idempotency.c.stream_id == stream.id) & idempotency.c.last.between(after + 1, stream.position)


def _export_verified_log(
    store: Store, out: _HashingWriter, stream: _StreamHead, progress: Callable[[int], None] | None
) -> LogHead:
    log = LogReader(store, stream.name)
    with remember_damage(log):
        if stream.start is None:
            verify_log_start(log)
        head = export_log(
            log, cast(BinaryIO, out), beginning=stream.start, until=stream.position, progress=progress
        )
        if head.hash != stream.hash and not stream.lacks_end:
            raise CorruptLog(
                "the hash of the head differs from the hash of the last event", position=stream.position
            )
    return head


def _read_idempotency_keys(store: Store, stream: _StreamHead) -> Iterator[_IdempotencyKeyLine]:
    """The idempotency keys that existed at the moment of the backup, page by page."""
    page = (
        select(idempotency.c.key, idempotency.c.first, idempotency.c.last, idempotency.c.digest)
        .where(_is_saved_key(stream))
        .order_by(idempotency.c.key)
        .limit(CHUNK)
    )
    rest = page
    while True:
        with store.read_transaction() as connection:
            rows = connection.execute(rest).all()
        if not rows:
            return
        for row in rows:
            yield _IdempotencyKeyLine(digest=row.digest, first=row.first, key=row.key, last=row.last)
        rest = page.where(idempotency.c.key > rows[-1].key)


# Reading


class _BackupReader:
    """Iterates over the lines of a backup, with their line ends, and hashes them as it goes.

    Events may expand without limit, since a store with many equal Pods must be restored, too. A forged event
    needs a hash of its own, which does not compress. `file` must be seekable.
    """

    def __init__(self, file: BinaryIO) -> None:
        size = file.seek(0, io.SEEK_END)
        file.seek(0)
        longest = min(max(MAX_LINE_BYTES, MAX_LINE_EXPANSION * size), MAX_STORED_LINE_BYTES)
        self._lines = read_lines(open_decompressed(file, growth=None), most=longest)
        self._bytes_left = MAX_EXPANSION * max(size, MIN_COUNTED_BYTES)
        self._hash = hashlib.sha256()
        self._read = 0

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> bytes:
        """Return the next line. Raises BadBackup at the end of the file, never StopIteration."""
        try:
            line = next(self._lines, b"")
        except LineTooLong as error:
            raise BadBackup(f"{error}; {_IF_TRUSTED}") from error
        if not line.endswith(b"\n"):
            raise BadBackup(f"this backup is cut off after line {self._read}" if self._read else _NO_BACKUP)
        self._read += 1
        self._hash.update(line)
        return line

    def decode_next_line[Line: msgspec.Struct](self, form: type[Line]) -> Line:
        """Decode the next line as the given struct type. Raises BadBackup if that fails."""
        line = next(self)
        self._bytes_left -= len(line)
        if self._bytes_left < 0:
            raise BadBackup(
                f"line {self._read}: apart from events, the content is more than {MAX_EXPANSION:,} times"
                f" larger than the file, the limit; {_IF_TRUSTED}"
            )
        try:
            return decode_file_line(line, form)
        except msgspec.DecodeError as error:
            raise BadBackup(f"this backup is damaged: line {self._read}: {error}") from error

    def verify_final_hash(self) -> None:
        """Read the last line. Raises BadBackup if its hash is not that of the lines before it."""
        digest = self._hash.hexdigest()
        if self.decode_next_line(_ChecksumLine).sha256 != digest:
            raise BadBackup("this backup was changed: its hash differs from the one in its last line")


def _for_each_cluster(file: BinaryIO, handle: _ClusterHandler, progress: Progress | None) -> None:
    """Call a handler for each cluster in a backup. It must consume the log, then the idempotency keys."""
    try:
        lines = _BackupReader(file)
        header = _parse_header(next(lines))
        done = 0
        for _ in range(header.clusters):
            cluster = lines.decode_next_line(_ClusterHeader)
            first = next(lines)
            log = parse_header(first)
            archive = read_archive(chain([first], islice(lines, log.line_count)))
            archive = _refuse_unknown_contents(cluster.name, archive)
            keys = (lines.decode_next_line(_IdempotencyKeyLine) for _ in range(cluster.keys))
            handle(cluster, archive, keys, _cluster_progress_callback(done, header.events, progress))
            done += log.last_position
        lines.verify_final_hash()
    except BadArchive as error:
        raise BadBackup(f"this backup is damaged: {error}") from error


def _refuse_unknown_contents(cluster: str, archive: Archive) -> Archive:
    """Return the archive with a check of each event's type and version, whatever the header has claimed."""

    def refusal(feature: str) -> BadBackup:
        return BadBackup(f"cluster {cluster!r} has {feature}, which this ganger cannot read: upgrade ganger")

    def check(item: EventWithEnvelope) -> EventWithEnvelope:
        _, event = item
        if not 1 <= event.version <= VERSIONS.get(event.kind, 0):
            raise refusal(f"{event_feature(event.kind, event.version)} at position {event.position}")
        return item

    def check_contents() -> Iterator[EventWithEnvelope]:
        deque(carried, maxlen=0)  # the archive would skip them unchecked
        yield from map(check, archive.contents)

    if archive.start is not None and archive.start.state_format > STATE_FORMAT:
        raise refusal(beginning_feature(archive.start.state_format))
    carried = map(check, archive.carried)
    return replace(archive, carried=carried, contents=check_contents())


def _parse_header(line: bytes) -> _Header:
    try:
        claim = decode_file_line(line, _Claim)
        oldest = Release.parse(claim.oldest_release)
        if oldest > THIS_RELEASE:
            raise BadBackup(f"this backup needs ganger {oldest} or newer: upgrade ganger")
        if claim.format == FORMAT and claim.version in (1, VERSION):
            return decode_json(line, _Header)
    except (msgspec.DecodeError, ValueError) as error:
        raise BadBackup(f"{_NO_BACKUP}: {error}" if str(error) == TOO_DEEP else _NO_BACKUP) from error
    if claim.format == LOG_FORMAT:
        raise BadBackup("this is the log of one cluster, not a backup: use `ganger log import`")
    if claim.format != FORMAT:
        raise BadBackup(_NO_BACKUP)
    raise BadBackup(
        f"this backup has format version {claim.version}, this ganger reads version {VERSION}:"
        " use a newer ganger"
    )


def _write_recorder_pages(connection: Connection, stream_id: int, pages: list[_RecorderPage]) -> None:
    """Restore a recorder's saved state with epoch 0, so that no recorder from before can write to it."""
    rows = [
        {"number": page.number + RESTORE_EPOCH_OFFSET, "at_us": page.at, "body": page.body} for page in pages
    ]
    if rows:
        connection.execute(insert(recorder_pages).values(stream_id=stream_id, epoch=0), rows)


def _write_idempotency_keys(
    connection: Connection, stream_id: int, keys: Iterator[_IdempotencyKeyLine]
) -> None:
    for page in split_into_chunks(keys, lambda each: len(each.key) + len(each.digest)):
        rows = [{"stream_id": stream_id, **msgspec.structs.asdict(key)} for key in page]
        connection.execute(insert(idempotency), rows)
