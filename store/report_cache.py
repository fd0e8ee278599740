"""The cache of `ganger report`: blocks of jobs that are over, and a checkpoint at which folding goes on.

A block is numbered by its hash, and counts only while the checkpoint lists it. So two processes can save the
same block.

As with a snapshot, nothing is repaired. The checkpoint's `digest` covers all that must agree:

- the log's hash at its position, so it was folded from this log and not from one that was replaced,
- the position at which the log begins, so it has no jobs that a prune has removed,
- its body, with the list of its blocks.
"""

import hashlib
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple
from zlib import crc32

import msgspec
import zstandard
from sqlalchemy import Connection, delete, insert, select

from ganger.store.brief_lock import lock_stream_briefly
from ganger.store.databases.queries import fetch_value
from ganger.store.log_reader import LogReader
from ganger.store.snapshots import ZSTD_LEVEL
from ganger.store.stream_reader import STREAM_ID
from ganger.store.tables import beginnings, events, streams
from ganger.store.tables import report_checkpoints as checkpoints
from ganger.store.tables import report_jobs as jobs

_DELETED_AT_ONCE: Final = 200


class BlockLost(Exception):
    """Raised if a block that a checkpoint lists is missing or damaged."""


class JobBlock(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The number of a block of jobs, and what tells a reader whether it needs the block."""

    number: int
    first_us: int
    last_us: int
    longest_wait_us: int


class CachedReport(msgspec.Struct, frozen=True):
    """A report's intermediate state at a log position, and the blocks of its finished jobs."""

    position: int
    chain_hash: bytes
    body: bytes
    blocks: Sequence[JobBlock]


class CacheUpdate(NamedTuple):
    """The row of a checkpoint, and those of its blocks that are not stored yet."""

    checkpoint: Mapping[str, int | bytes]
    blocks: Mapping[JobBlock, bytes]


class ReportCache:
    """Stores a report's checkpoint and finished jobs. All methods raise StoreError.

    `begins` is the position before the log's first event. `format` is the version of the caller's encoding.
    """

    def __init__(self, log: LogReader, *, begins: int, format: int) -> None:  # noqa: A002 — the word for it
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

    def read_block(self, block: JobBlock) -> bytes:
        """Return the body of a block, still packed. Raises BlockLost."""
        body = self._read_row(block.number)
        if body is None or _block_number(body) != block.number:
            raise BlockLost
        return body

    def save(self, report: CachedReport, new: Mapping[JobBlock, bytes]) -> None:
        """Save `new` blocks, and the checkpoint unless there is a later one; nothing after a prune."""
        update = self.prepare_update(report, new)
        with lock_stream_briefly(self.log) as connection:
            stream_id = _stream_id(connection, self.log)
            if self._was_pruned(connection, stream_id):
                return
            if self._read_valid_body(connection, after=report.position) is None:
                replace_checkpoint(connection, stream_id, update)
            else:
                _write_blocks(connection, stream_id, new)

    def prepare_update(self, report: CachedReport, new: Mapping[JobBlock, bytes]) -> CacheUpdate:
        body = zstandard.compress(msgspec.msgpack.encode(report), ZSTD_LEVEL)
        row: dict[str, int | bytes] = {
            "position": report.position,
            "format": self._format,
            "jobs": len(report.blocks),
            "digest": self._digest(report.chain_hash, body),
            "body": body,
        }
        return CacheUpdate(row, new)

    def delete_unused_blocks(self) -> None:
        """Delete all rows among the blocks that the checkpoint does not list, in short transactions."""
        with self.log.store.read_transaction() as connection:
            stream_id = _stream_id(connection, self.log)
            stored = set(connection.scalars(select(jobs.c.number).where(jobs.c.stream_id == stream_id)))
            unused = sorted(stored - self._listed_numbers(connection))
        for first in range(0, len(unused), _DELETED_AT_ONCE):
            with lock_stream_briefly(self.log) as connection:
                if self._was_pruned(connection, stream_id):
                    return
                listed = self._listed_numbers(connection)  # a fold may have saved such a block again
                page = unused[first : first + _DELETED_AT_ONCE]
                _delete_blocks(connection, stream_id, [each for each in page if each not in listed])

    def _listed_numbers(self, connection: Connection) -> set[int]:
        body = self._read_valid_body(connection, after=0)
        return set() if body is None else {block.number for block in _unpack_report(body).blocks}

    def _was_pruned(self, connection: Connection, stream_id: int) -> bool:
        begins = connection.scalar(select(beginnings.c.position).where(beginnings.c.stream_id == stream_id))
        return (begins or 0) != self.begins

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


def pack_block(
    content: bytes, *, first_us: int, last_us: int, longest_wait_us: int
) -> tuple[JobBlock, bytes]:
    body = zstandard.compress(content, ZSTD_LEVEL)
    return JobBlock(_block_number(body), first_us, last_us, longest_wait_us), body


def unpack_block(body: bytes) -> bytes:
    return zstandard.decompress(body)


def replace_checkpoint(connection: Connection, stream_id: int, update: CacheUpdate | None) -> None:
    """Replace the checkpoint. None drops the whole cache, since no block counts without a checkpoint."""
    connection.execute(delete(checkpoints).where(checkpoints.c.stream_id == stream_id))
    if update is not None:
        _write_blocks(connection, stream_id, update.blocks)
        connection.execute(insert(checkpoints).values(stream_id=stream_id, **update.checkpoint))


def _unpack_report(body: bytes) -> CachedReport:
    return msgspec.msgpack.decode(zstandard.decompress(body), type=CachedReport)


def _block_number(body: bytes) -> int:
    return int.from_bytes(hashlib.sha256(body).digest()[:8]) >> 1


def _stream_id(connection: Connection, log: LogReader) -> int:
    return fetch_value(connection, STREAM_ID, stream=log.stream) or 0


def _write_blocks(connection: Connection, stream_id: int, blocks: Mapping[JobBlock, bytes]) -> None:
    for block, body in blocks.items():
        _delete_blocks(connection, stream_id, [block.number])
        values = {"number": block.number, "last_us": block.last_us, "checksum": crc32(body)}
        connection.execute(insert(jobs).values(stream_id=stream_id, body=body, **values))


def _delete_blocks(connection: Connection, stream_id: int, numbers: Sequence[int]) -> None:
    connection.execute(delete(jobs).where(jobs.c.stream_id == stream_id, jobs.c.number.in_(numbers)))
