"""Caches the values that the timeline chart shows for past moments.

A chart of the past needs the same few numbers for many moments. To fold the log for each of them would take
too long, and so would a snapshot for each. So the numbers are stored, a few hundred bytes for each moment.

As snapshots are, samples are a cache: what is missing is computed again from the log. A sample counts only if
its `digest` is that of its content and of the log's hash at its position.
"""

import hashlib
from collections.abc import Iterable

from sqlalchemy import and_, bindparam, delete, insert, select

from ganger.store.engine import Store
from ganger.store.rows import Sample
from ganger.store.tables import events, samples, streams

_ID = select(streams.c.id).where(streams.c.name == bindparam("stream"))


class TimelineSampleCache:
    """Stores the timeline chart's values for past moments of `stream`, in the caller's `format`."""

    def __init__(self, store: Store, stream: str, *, format: int) -> None:  # noqa: A002 — the word for it
        self._store = store
        self._stream = stream
        self._format = format
        self.is_read_only = store.read_only

    def save(self, new: Iterable[Sample]) -> None:
        """Save the `new` samples, replacing those at the same positions. Skips positions without an event.

        Does nothing in a store that was opened for reading. Raises StoreError.
        """
        by_position = {each.position: each for each in new}
        if not by_position or self._store.read_only:
            return
        positions = list(by_position)
        with self._store.write_transaction() as connection:
            stream_id = connection.execute(_ID, {"stream": self._stream}).scalar() or 0
            hashes = connection.execute(
                select(events.c.position, events.c.hash).where(
                    events.c.stream_id == stream_id, events.c.position.in_(positions)
                )
            ).all()
            rows = [
                self._build_row(stream_id, by_position[position], chain_hash)
                for position, chain_hash in hashes
            ]
            connection.execute(
                delete(samples).where(samples.c.stream_id == stream_id, samples.c.position.in_(positions))
            )
            if rows:
                connection.execute(insert(samples), rows)

    def load(self, first: int, last: int, *, every: int) -> list[Sample]:
        """Return the valid cached samples in a range of log positions, in order.

        Only samples whose time span includes a multiple of `every` microseconds are returned.
        """
        columns = (samples.c.position, samples.c.at_us, samples.c.next_us, samples.c.body)
        same = and_(events.c.stream_id == samples.c.stream_id, events.c.position == samples.c.position)
        query = (
            select(*columns, samples.c.digest, events.c.hash)
            .join_from(samples, streams, streams.c.id == samples.c.stream_id)
            .join(events, same)
            .where(
                streams.c.name == self._stream,
                samples.c.position.between(first, last),
                samples.c.format == self._format,
                samples.c.at_us <= (samples.c.next_us - 1) // every * every,
            )
            .order_by(samples.c.position)
        )
        with self._store.read_transaction() as connection:
            found = [(Sample(*row[:4]), row.digest, row.hash) for row in connection.execute(query)]
        return [
            sample for sample, digest, chain_hash in found if _sample_checksum(sample, chain_hash) == digest
        ]

    def _build_row(self, stream_id: int, sample: Sample, chain_hash: bytes) -> dict[str, int | bytes]:
        return {
            "stream_id": stream_id,
            "position": sample.position,
            "at_us": sample.at,
            "next_us": sample.next_at,
            "format": self._format,
            "digest": _sample_checksum(sample, chain_hash),
            "body": sample.body,
        }


def _sample_checksum(sample: Sample, chain_hash: bytes) -> bytes:
    times = b"%d %d " % (sample.at, sample.next_at)
    return hashlib.sha256(chain_hash + times + sample.body).digest()
