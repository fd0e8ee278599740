"""The cache of `ganger report`: blocks of jobs that are over, and a checkpoint at which folding goes on.

A block is numbered by its hash, and counts only while the checkpoint lists it. So two processes can save the
same block, and a prune can prepare the blocks of the shorter log while readers use the present blocks.
Until the cut, the prune's checkpoint is a *draft*: a row among the blocks, whose number is minus the cut.

As with a snapshot, nothing is repaired. The checkpoint's `digest` covers all that must agree:

- the log's hash at its position, so it was folded from this log and not from one that was replaced,
- the position at which the log begins, so a pruned log gives the same rows with and without a cache,
- its body, with the list of its blocks.
"""

import hashlib
from collections.abc import Mapping, Sequence
from typing import Final
from zlib import crc32

import msgspec
import zstandard
from sqlalchemy import Connection, delete, insert, select

from ganger.store.brief_lock import lock_stream_briefly
from ganger.store.log import EventLog
from ganger.store.snapshots import ZSTD_LEVEL
from ganger.store.tables import beginnings, events, streams
from ganger.store.tables import report_checkpoints as checkpoints
from ganger.store.tables import report_jobs as jobs

_DELETED_AT_ONCE: Final = 200
_DIGEST_BYTES: Final = 32


class BlockLost(Exception):
    """Raised if a block that a checkpoint lists is missing or damaged."""


class JobBlock(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The number of a block of jobs, and what tells a reader whether it needs the block."""

    number: int
    last_us: int
    longest_wait_us: int


class CachedReport(msgspec.Struct, frozen=True):
    """A report's intermediate state at a log position, and the blocks of its finished jobs."""

    position: int
    chain_hash: bytes
    body: bytes
    blocks: Sequence[JobBlock]


class ReportCache:
    """Stores a report's checkpoint and finished jobs. All methods raise StoreError.

    `begins` is the position before the log's first event. `format` is the version of the caller's encoding.
    """

    def __init__(self, log: EventLog, *, begins: int, format: int) -> None:  # noqa: A002 — the word for it
        self.log = log
        self.begins = begins
        self._format = format

    def position(self) -> int:
        """Return the position of the checkpoint without checking it, or else that of the log's start."""
        with self.log.store.read_transaction() as connection:
            query = select(checkpoints.c.position).where(
                checkpoints.c.stream_id == _stream_id(connection, self.log),
                checkpoints.c.format == self._format,
            )
            return connection.scalar(query) or self.begins

    def load(self) -> CachedReport | None:
        """Return the checkpoint; None if there is no valid one."""
        with self.log.store.read_transaction() as connection:
            body = self._read_valid_body(connection, after=0)
        if body is None:
            return None
        return _unpack_report(body)

    def drafted_cuts(self) -> list[int]:
        """Return the positions after `begins` at which unfinished prunes were going to cut."""
        with self.log.store.read_transaction() as connection:
            query = select(jobs.c.number).where(
                jobs.c.stream_id == _stream_id(connection, self.log), jobs.c.number < -self.begins
            )
            return [-number for number in connection.scalars(query)]

    def begin_draft(self) -> None:
        """Save an empty draft, which only says that a prune is going to cut at `begins`."""
        with lock_stream_briefly(self.log) as connection:
            _replace_block(connection, _stream_id(connection, self.log), -self.begins, b"")

    def load_draft(self) -> CachedReport | None:
        """Return the checkpoint of an unfinished prune up to `begins`; None if there is no valid one."""
        draft = self._read_row(-self.begins) or b""
        body = draft[_DIGEST_BYTES:]
        if draft[:_DIGEST_BYTES] != self._digest(b"", body):
            return None
        report = _unpack_report(body)
        last = self.log.get(report.position)
        return report if last is not None and last.hash == report.chain_hash else None

    def read_block(self, block: JobBlock) -> bytes:
        """Return the body of a block, still packed. Raises BlockLost."""
        body = self._read_row(block.number)
        if body is None or _block_number(body) != block.number:
            raise BlockLost
        return body

    def save(self, report: CachedReport, new: Mapping[JobBlock, bytes]) -> None:
        """Save `new` blocks, and the checkpoint unless the log begins later or has a later checkpoint.

        If the log still begins earlier, the checkpoint is saved as a draft.
        """
        row = self.checkpoint_row(report)
        with lock_stream_briefly(self.log) as connection:
            stream_id = _stream_id(connection, self.log)
            for block, body in new.items():
                _replace_block(connection, stream_id, block.number, body, block.last_us)
            begins = connection.scalar(
                select(beginnings.c.position).where(beginnings.c.stream_id == stream_id)
            )
            is_overtaken = self._read_valid_body(connection, after=report.position) is not None
            if (begins or 0) < self.begins:
                body = bytes(row["body"])
                _replace_block(connection, stream_id, -self.begins, self._digest(b"", body) + body)
            elif (begins or 0) == self.begins and not is_overtaken:
                replace_checkpoint(connection, stream_id, row)

    def checkpoint_row(self, report: CachedReport) -> dict[str, int | bytes]:
        body = zstandard.compress(msgspec.msgpack.encode(report), ZSTD_LEVEL)
        return {
            "position": report.position,
            "format": self._format,
            "jobs": len(report.blocks),
            "digest": self._digest(report.chain_hash, body),
            "body": body,
        }

    def delete_unused_blocks(self) -> None:
        """Delete all drafts, and the blocks that the checkpoint does not list, in short transactions."""
        with self.log.store.read_transaction() as connection:
            stream_id = _stream_id(connection, self.log)
            stored = set(connection.scalars(select(jobs.c.number).where(jobs.c.stream_id == stream_id)))
        report = self.load()
        if self.log.position_before_start() != self.begins:
            return
        unused = sorted(stored - {block.number for block in (report.blocks if report else ())})
        for first in range(0, len(unused), _DELETED_AT_ONCE):
            with lock_stream_briefly(self.log) as connection:
                _delete_blocks(connection, stream_id, unused[first : first + _DELETED_AT_ONCE])

    def _read_row(self, number: int) -> bytes | None:
        query = (
            select(jobs.c.body)
            .join_from(jobs, streams, streams.c.id == jobs.c.stream_id)
            .where(streams.c.name == self.log.stream, jobs.c.number == number)
        )
        with self.log.store.read_transaction() as connection:
            body: bytes | None = connection.scalar(query)
        return body

    def _read_valid_body(self, connection: Connection, *, after: int) -> bytes | None:
        stream_id = _stream_id(connection, self.log)
        query = (
            select(checkpoints.c.digest, checkpoints.c.body, events.c.hash)
            .join_from(checkpoints, events, events.c.position == checkpoints.c.position)
            .where(checkpoints.c.stream_id == stream_id, events.c.stream_id == stream_id)
            .where(checkpoints.c.format == self._format, checkpoints.c.position > after)
        )
        saved = connection.execute(query).first()
        if saved is None or saved.digest != self._digest(saved.hash, saved.body):
            return None
        return bytes(saved.body)

    def _digest(self, chain_hash: bytes, body: bytes) -> bytes:
        return hashlib.sha256(chain_hash + b"%d %d " % (self._format, self.begins) + body).digest()


def pack_block(content: bytes, *, last_us: int, longest_wait_us: int) -> tuple[JobBlock, bytes]:
    body = zstandard.compress(content, ZSTD_LEVEL)
    return JobBlock(_block_number(body), last_us, longest_wait_us), body


def unpack_block(body: bytes) -> bytes:
    return zstandard.decompress(body)


def replace_checkpoint(connection: Connection, stream_id: int, row: Mapping[str, int | bytes] | None) -> None:
    """Replace the checkpoint by a `ReportCache.checkpoint_row`; None only deletes it."""
    connection.execute(delete(checkpoints).where(checkpoints.c.stream_id == stream_id))
    if row is not None:
        connection.execute(insert(checkpoints).values(stream_id=stream_id, **row))


def _unpack_report(body: bytes) -> CachedReport:
    return msgspec.msgpack.decode(zstandard.decompress(body), type=CachedReport)


def _block_number(body: bytes) -> int:
    return int.from_bytes(hashlib.sha256(body).digest()[:8]) >> 1


def _stream_id(connection: Connection, log: EventLog) -> int:
    return connection.scalar(select(streams.c.id).where(streams.c.name == log.stream)) or 0


def _replace_block(
    connection: Connection, stream_id: int, number: int, body: bytes, last_us: int = 0
) -> None:
    _delete_blocks(connection, stream_id, [number])
    values = {"number": number, "last_us": last_us, "checksum": crc32(body)}
    connection.execute(insert(jobs).values(stream_id=stream_id, body=body, **values))


def _delete_blocks(connection: Connection, stream_id: int, numbers: Sequence[int]) -> None:
    connection.execute(delete(jobs).where(jobs.c.stream_id == stream_id, jobs.c.number.in_(numbers)))
