"""Imports a `ganger-log` file into a stream without events."""

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from sqlalchemy import Connection

from ganger.store.append import PendingRows
from ganger.store.beginning_rows import ForkOrigin, write_fork_origin, write_log_start
from ganger.store.chain import LogHead
from ganger.store.engine import Store
from ganger.store.errors import StreamNotEmpty
from ganger.store.files.archive import Archive, EventWithEnvelope, read_archive
from ganger.store.leases import mark_as_settled
from ganger.store.rows import StreamRow
from ganger.store.verify import Progress

CHUNK: Final = 2000
"""Events that are written at once, and between two reports of progress."""

CHUNK_BYTES: Final = 16 << 20
"""A chunk ends early when it has this size."""

MAX_CACHED_IDS: Final = 1 << 18
"""The most object ids that an import caches. Beyond that, all are dropped and looked up again."""


def import_log(
    store: Store,
    stream: str,
    source: Iterable[bytes],
    *,
    origin: ForkOrigin | None = None,
    progress: Progress | None = None,
    settled: bool = False,
) -> LogHead:
    """Import an archive into `stream`, which must be empty, in one transaction; return its head.

    The events retain their positions, bytes and hashes, so the head hash is that of the exported log.
    `origin` names the stream of which it is a fork. `source` is read while the stream is locked, so reading
    it must not take long. Raises StreamNotEmpty; or BadArchive, with line and position, and then nothing is
    imported. A server adds nothing to a `settled` stream until someone else does.
    """
    archive = read_archive(source)
    with store.write_transaction() as connection:
        row = import_in_transaction(store, connection, stream, archive, origin=origin, progress=progress)
        if settled:
            mark_as_settled(connection, stream)
    store.change_feed.announce_append(stream, row.position)
    return LogHead(row.position, row.hash, row.at_us)


def import_in_transaction(
    store: Store,
    connection: Connection,
    stream: str,
    archive: Archive,
    *,
    origin: ForkOrigin | None = None,
    progress: Progress | None = None,
) -> StreamRow:
    """Import an open archive as `import_log` does, in the caller's transaction; return the stream's row."""
    row = store.backend.lock_stream(connection, stream)
    if row.position:
        raise StreamNotEmpty(stream, row.position)
    if origin is not None:
        write_fork_origin(connection, row.id, origin)
    writing = _EventImporter(store, connection, stream, row)
    if archive.start is not None:
        write_log_start(connection, row.id, archive.start, bytes.fromhex(archive.header.start_hash))
        for chunk in split_into_chunks(archive.carried, _size_of_event):
            writing.write(chunk)
        writing.write((), begin=archive.start.head)
    for chunk in split_into_chunks(archive.contents, _size_of_event):
        writing.write(chunk)
        if progress is not None:
            progress(writing.row.position)
    return writing.row


def split_into_chunks[Item](items: Iterable[Item], size_of: Callable[[Item], int]) -> Iterator[list[Item]]:
    chunk: list[Item] = []
    size = 0
    for item in items:
        chunk.append(item)
        size += size_of(item)
        if len(chunk) == CHUNK or size >= CHUNK_BYTES:
            yield chunk
            chunk, size = [], 0
    if chunk:
        yield chunk


def _size_of_event(item: EventWithEnvelope) -> int:
    event, _ = item
    return len(event.line)


class _EventImporter:
    """Writes imported events to a stream chunk by chunk, and tracks the stream's head."""

    def __init__(self, store: Store, connection: Connection, stream: str, row: StreamRow) -> None:
        self.row = row
        self._backend = store.backend
        self._connection = connection
        self._stream = stream
        self._known: dict[str, int] = {}

    def write(self, contents: Iterable[EventWithEnvelope], *, begin: LogHead | None = None) -> None:
        """Insert a chunk of events. If `begin` is given, then move the stream's head there."""
        self._load_object_ids(contents)
        pending = PendingRows(self._stream, self.row, self._known)
        for event, envelope in contents:
            pending.add_stored_event(event, envelope)
        if begin is not None:
            pending.move_head_to(begin)
        self._backend.write_rows(self._connection, pending.to_rows())
        self.row = pending.head
        self._known.update(pending.new_ids)

    def _load_object_ids(self, contents: Iterable[EventWithEnvelope]) -> None:
        """Cache the stored ids of the objects that these events name. An oversized cache is cleared first."""
        if len(self._known) > MAX_CACHED_IDS:
            self._known = {}
        if len(self._known) < self.row.objects:
            named = {subject for _, envelope in contents for subject in envelope.subjects}
            unknown = sorted(named - self._known.keys())
            self._known |= self._backend.object_ids_by_subject(self._connection, self.row.id, unknown)
