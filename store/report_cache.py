"""The cache of `ganger report`: a row for each job that is over, and a checkpoint at which folding goes on.

Rows are only added, in one transaction with the checkpoint that counts them. Rows beyond that count are left
from an earlier cache, and mean nothing. So a cache is dropped by deleting or replacing one row.

As with a snapshot, nothing is repaired. The checkpoint's `digest` covers all that must agree:

- the log's hash at its position, so it was folded from this log and not from one that was replaced,
- the position at which the log begins, so a pruned log gives the same rows with and without a cache,
- its body, and the number and sum of its rows. Each row that is read has a checksum of its own.
"""

import hashlib
from collections.abc import Sequence
from typing import Final, NamedTuple
from zlib import crc32

import zstandard
from sqlalchemy import ColumnElement, Connection, delete, func, insert, select

from ganger.store.brief_lock import lock_stream_briefly
from ganger.store.log import PAGE, EventLog
from ganger.store.snapshots import ZSTD_LEVEL
from ganger.store.tables import beginnings, events, streams
from ganger.store.tables import report_checkpoints as checkpoints
from ganger.store.tables import report_jobs as jobs

_MODULUS: Final = 2**32
"""Times are summed modulo this, so that the sum fits in 64 bits."""


class CachedReport(NamedTuple):
    """A report's saved intermediate state at a log position, with its encoded finished jobs."""

    position: int
    body: bytes
    jobs: list[bytes]


class ReportCache:
    """Stores a report's checkpoint and finished jobs, so that the next report need not replay the log.

    `begins` is the position before the log's first event. `format` is the version of the caller's encoding.
    """

    def __init__(self, log: EventLog, *, begins: int, format: int) -> None:  # noqa: A002 — the word for it
        self._log = log
        self._begins = begins
        self._format = format
        self._seen: bytes | None = None  # the digest in the store, valid or not
        self._count = self._sum = 0

    def load(self, since: int = 0) -> CachedReport | None:
        """Return the checkpoint and the jobs active at or after `since`; None if there is no valid one.

        After None, `save` begins a new cache. Raises StoreError.
        """
        with self._log.store.read_transaction() as connection:
            stream_id = _stream_id(connection, self._log)
            saved = connection.execute(
                select(checkpoints).where(checkpoints.c.stream_id == stream_id)
            ).first()
            self._seen = None if saved is None else saved.digest
            if saved is None or saved.format != self._format:
                return None
            counted = jobs.c.stream_id == stream_id, jobs.c.number <= saved.jobs
            sums = select(
                func.count(), func.coalesce(func.sum(jobs.c.checksum + jobs.c.last_us % _MODULUS), 0)
            )
            count, total = map(int, connection.execute(sums.where(*counted)).one())
            chain_hash = _chain_hash_at(connection, stream_id, saved.position)
            if (saved.jobs, saved.digest) != (
                count,
                self._checkpoint_digest(chain_hash, count, total, saved.body),
            ):
                return None
            wanted = select(jobs.c.checksum, jobs.c.body).where(*counted, jobs.c.last_us >= since)
            rows = connection.execute(wanted).all()
        if any(crc32(body) != checksum for checksum, body in rows):
            return None
        self._count, self._sum = count, total
        return CachedReport(saved.position, zstandard.decompress(saved.body), [body for _, body in rows])

    def estimate_job_count(self, since: int) -> int:
        """Estimate how many cached jobs were active at or after a given time. Raises StoreError."""
        with self._log.store.read_transaction() as connection:
            own = jobs.c.stream_id == _stream_id(connection, self._log)
            return connection.scalar(select(func.count()).where(own, jobs.c.last_us >= since)) or 0

    def replace_on_next_save(self) -> None:
        self._count = self._sum = 0

    def save(self, position: int, chain_hash: bytes, body: bytes, new: Sequence[tuple[int, bytes]]) -> bool:
        """Save a new checkpoint, and add the newly finished jobs, given as (last activity time, body).

        False, and nothing is written, if another process has saved or pruned since `load`. Raises StoreError.
        """
        rows = [
            {"number": number, "last_us": max(last, 0), "checksum": crc32(job), "body": job}
            for number, (last, job) in enumerate(new, self._count + 1)
        ]
        count = self._count + len(new)
        total = self._sum + sum(crc32(job) + max(last, 0) % _MODULUS for last, job in new)
        body = zstandard.compress(body, ZSTD_LEVEL)
        digest = self._checkpoint_digest(chain_hash, count, total, body)
        with lock_stream_briefly(self._log) as connection:
            stream_id = _stream_id(connection, self._log)
            own = checkpoints.c.stream_id == stream_id
            begins = connection.scalar(
                select(beginnings.c.position).where(beginnings.c.stream_id == stream_id)
            )
            stored = connection.scalar(select(checkpoints.c.digest).where(own))
            if (begins or 0, stored) != (self._begins, self._seen):
                return False
            if rows:
                _delete_job_rows(connection, stream_id, jobs.c.number.between(self._count + 1, count))
                connection.execute(insert(jobs).values(stream_id=stream_id), rows)
            connection.execute(delete(checkpoints).where(own))
            row = {
                "position": position,
                "format": self._format,
                "jobs": count,
                "digest": digest,
                "body": body,
            }
            connection.execute(insert(checkpoints).values(stream_id=stream_id, **row))
        self._seen, self._count, self._sum = digest, count, total
        return True

    def _checkpoint_digest(self, chain_hash: bytes, count: int, total: int, body: bytes) -> bytes:
        numbers = b"%d %d %d %d " % (self._format, self._begins, count, total)
        return hashlib.sha256(chain_hash + numbers + body).digest()


def delete_unused_job_rows(log: EventLog) -> None:
    """Delete the cached job rows that the current report checkpoint does not cover. Raises StoreError."""
    while True:
        with log.store.read_transaction() as connection:
            stream_id = _stream_id(connection, log)
            count = select(checkpoints.c.jobs).where(checkpoints.c.stream_id == stream_id).scalar_subquery()
            unused = jobs.c.number > func.coalesce(count, 0)
            last = connection.scalar(
                select(func.max(jobs.c.number)).where(jobs.c.stream_id == stream_id, unused)
            )
        if last is None:
            return
        with lock_stream_briefly(log) as connection:
            _delete_job_rows(connection, stream_id, unused & (jobs.c.number > last - PAGE))


def _stream_id(connection: Connection, log: EventLog) -> int:
    return connection.scalar(select(streams.c.id).where(streams.c.name == log.stream)) or 0


def _chain_hash_at(connection: Connection, stream_id: int, position: int) -> bytes:
    query = select(events.c.hash).where(events.c.stream_id == stream_id, events.c.position == position)
    return connection.scalar(query) or b""


def _delete_job_rows(connection: Connection, stream_id: int, which: ColumnElement[bool]) -> None:
    connection.execute(delete(jobs).where(jobs.c.stream_id == stream_id, which))
