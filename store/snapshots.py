"""Snapshots: saved results of folding a log, so that the next reader need not begin at its first event.

They are a cache. Whatever is wrong with one, the log still has everything, and the reader takes an older
snapshot or none. So nothing is repaired here, and a snapshot counts only if three things agree:

- its `format` is the one that this program reads and writes,
- its `digest` is that of its body: the bytes are those that were saved,
- its `chain_hash` is the hash of the log's event at its position. This hash depends on every event up to
  there, so the body was folded from this log, not from one that has been replaced by a backup.

The newest few are retained for the next start, and of the older ones the last of every `spacing` positions.
So any past state costs a fold of little more than `spacing` events, and a long log needs few snapshots.
"""

import hashlib
from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec
import zstandard
from sqlalchemy import Connection, and_, bindparam, delete, func, insert, select

from ganger.store.damage_marks import read_mark
from ganger.store.databases.queries import fetch_row, fetch_rows, fetch_value
from ganger.store.engine import Store
from ganger.store.errors import StoreError
from ganger.store.stream_reader import STREAM_ID
from ganger.store.tables import beginnings, events, snapshots

ZSTD_LEVEL: Final = 1
"""The fastest level of zstd; snapshots compress well at any."""

_BEGINS: Final = select(beginnings.c.position).where(beginnings.c.stream_id == bindparam("stream_id"))
_POSITIONS: Final = (
    select(snapshots.c.position)
    .where(snapshots.c.stream_id == bindparam("stream_id"))
    # A pruned log begins with a State of its own. No fold can go on from a snapshot before that.
    .where(snapshots.c.position > func.coalesce(_BEGINS.scalar_subquery(), 0))
    .order_by(snapshots.c.position.desc())
)
_POSITIONS_UNTIL: Final = _POSITIONS.where(snapshots.c.position <= bindparam("until"))
_SNAPSHOT: Final = (
    select(snapshots.c.format, snapshots.c.digest, snapshots.c.chain_hash, snapshots.c.body, events.c.hash)
    .outerjoin_from(
        snapshots,
        events,
        and_(events.c.stream_id == snapshots.c.stream_id, events.c.position == snapshots.c.position),
    )
    .where(snapshots.c.stream_id == bindparam("stream_id"), snapshots.c.position == bindparam("position"))
)


class _StoredSnapshot(NamedTuple):
    """The row of a snapshot, and the log's `hash` at its position; None if that event is gone."""

    format: int
    digest: bytes
    chain_hash: bytes
    body: bytes
    hash: bytes | None


class Snapshot(msgspec.Struct, frozen=True):
    """The encoded cluster state (`body`) after `position`, where the log's hash was `chain_hash`."""

    position: int
    chain_hash: bytes
    body: bytes


class LoadedSnapshot(msgspec.Struct, frozen=True):
    """The snapshot that was found, if any; `notes` list the ignored ones, with reasons."""

    snapshot: Snapshot | None
    notes: list[str] = msgspec.field(default_factory=list)


class Snapshots:
    """Saves and loads snapshots of the state of `stream`, in the caller's `format` version."""

    def __init__(
        self,
        store: Store,
        stream: str,
        *,
        format: int,  # noqa: A002 — the word for it
        newest: int = 3,
        spacing: int = 1_000,
    ) -> None:
        self._store = store
        self._stream = stream
        self._format = format
        self._newest = newest
        self._spacing = spacing

    def save(self, position: int, chain_hash: bytes, body: bytes) -> None:
        """Save `body` as the snapshot at `position`, and delete those that are not needed any more.

        Raises StoreError, also if the stream has no event at `position`.
        """
        compressed = zstandard.ZstdCompressor(level=ZSTD_LEVEL).compress(body)
        with self._store.write_transaction() as connection:
            stream_id = self._stream_id(connection)
            if stream_id is None:
                raise StoreError(f"cluster {self._stream!r} has no events, so there is nothing to save")
            self._delete(connection, stream_id, [position])  # another process may have saved one here, too
            connection.execute(
                insert(snapshots).values(
                    stream_id=stream_id,
                    position=position,
                    format=self._format,
                    chain_hash=chain_hash,
                    digest=hashlib.sha256(compressed).digest(),
                    body=compressed,
                )
            )
            self._delete(connection, stream_id, self._unneeded_positions(connection, stream_id))

    def load(self, at_or_before: int | None = None) -> LoadedSnapshot:
        """Load the newest valid snapshot, optionally at or before a given position.

        Invalid snapshots that were skipped are listed in the result's notes, and deleted if the store is
        writable. A damaged log keeps them for a salvage. Those of another format version share one note.
        """
        notes: list[str] = []
        bad: list[int] = []
        with self._store.read_transaction() as connection:
            stream_id = self._stream_id(connection)
            if stream_id is None:
                return LoadedSnapshot(None)
            snapshot = None
            for position in self._positions(connection, stream_id, at_or_before):
                row = _read_snapshot(connection, stream_id, position)
                assert row is not None
                fault = self._find_why_invalid(row)
                if fault is None:
                    body = zstandard.ZstdDecompressor().decompress(row.body)
                    snapshot = Snapshot(position, row.chain_hash, body)
                    break
                if row.format == self._format:
                    notes.append(f"snapshot at position {position} ignored: {fault}")
                elif (outdated := self._outdated_format_note()) not in notes:
                    notes.append(outdated)  # once, since an upgrade makes all snapshots outdated
                bad.append(position)
            may_delete = False
            if bad and not self._store.read_only:
                may_delete = not read_mark(connection, self._stream).is_damaged
        if may_delete:
            notes += self._try_delete_invalid(stream_id, bad)
        return LoadedSnapshot(snapshot, notes)

    def read_body_or_fault(self, position: int) -> tuple[bytes | None, str | None]:
        """Return (body, None) for a valid snapshot, (None, reason) for a bad one. Deletes nothing.

        Returns (None, None) for a snapshot of another format version.
        """
        with self._store.read_transaction() as connection:
            stream_id = self._stream_id(connection)
            row = None
            if stream_id is not None:
                row = _read_snapshot(connection, stream_id, position)
        if row is None:
            return None, "it was deleted"
        if row.format != self._format:
            return None, None
        fault = self._find_why_invalid(row)
        if fault is not None:
            return None, fault
        return zstandard.ZstdDecompressor().decompress(row.body), None

    def delete_invalid(self, stop: Callable[[], bool]) -> int:
        """Delete outdated and damaged snapshots until `stop` returns True; return how many there were."""
        deleted = 0
        for position in self.positions():
            if stop():
                break
            # Reading and hashing a body takes long, so it is not done in the transaction that writes.
            with self._store.read_transaction() as connection:
                stream_id = self._stream_id(connection)
                if stream_id is None:  # the cluster was deleted meanwhile
                    continue
                row = _read_snapshot(connection, stream_id, position)
            if row is not None and self._find_why_invalid(row) is not None:
                with self._store.write_transaction() as connection:
                    self._delete(connection, stream_id, [position])
                deleted += 1
        return deleted

    def positions(self) -> list[int]:
        """The positions of all snapshots, valid or not, newest first."""
        with self._store.read_transaction() as connection:
            stream_id = self._stream_id(connection)
            return [] if stream_id is None else self._positions(connection, stream_id, None)

    def _outdated_format_note(self) -> str:
        note = "snapshots of another version of ganger were ignored"
        if not self._store.read_only:
            return note  # this process replaces them itself
        note += ": `ganger db upgrade` replaces them, which makes reading faster"
        if self._store.older_revision is not None:
            note += ". Run it only when no older ganger needs this store any more"
        return note

    def _stream_id(self, connection: Connection) -> int | None:
        found: int | None = fetch_value(connection, STREAM_ID, stream=self._stream)
        return found

    def _positions(self, connection: Connection, stream_id: int, at_or_before: int | None) -> list[int]:
        if at_or_before is None:
            rows = fetch_rows(connection, _POSITIONS, stream_id=stream_id)
        else:
            rows = fetch_rows(connection, _POSITIONS_UNTIL, stream_id=stream_id, until=at_or_before)
        return [position for (position,) in rows]

    def _find_why_invalid(self, row: _StoredSnapshot) -> str | None:
        """Return the reason why a stored snapshot is unusable; None if it is valid."""
        if row.format != self._format:
            return f"it has format {row.format}, not {self._format}"
        if hashlib.sha256(row.body).digest() != row.digest:
            return "it is damaged"
        if row.hash != row.chain_hash:
            return "it belongs to another log"
        return None

    def _unneeded_positions(self, connection: Connection, stream_id: int) -> list[int]:
        positions = self._positions(connection, stream_id, None)
        retained = set(positions[: self._newest])
        spans: set[int] = set()
        for position in positions:  # the newest come first, so each span keeps its last snapshot
            span = position // self._spacing
            if span not in spans:
                spans.add(span)
                retained.add(position)
        return [position for position in positions if position not in retained]

    def _delete(self, connection: Connection, stream_id: int, positions: list[int]) -> None:
        if positions:
            connection.execute(
                delete(snapshots).where(
                    snapshots.c.stream_id == stream_id, snapshots.c.position.in_(positions)
                )
            )

    def _try_delete_invalid(self, stream_id: int, positions: list[int]) -> list[str]:
        """Return a note if the deletion fails. The read that has found them must not fail for a cache."""
        try:
            with self._store.write_transaction() as connection:
                self._delete(connection, stream_id, positions)
        except StoreError as error:
            return [f"ignored snapshots were not deleted: {error}"]
        return []


def _read_snapshot(connection: Connection, stream_id: int, position: int) -> _StoredSnapshot | None:
    row = fetch_row(connection, _SNAPSHOT, stream_id=stream_id, position=position)
    return None if row is None else _StoredSnapshot._make(row)
