"""Snapshots that a new release saves before its rollout, while the earlier release still runs.

Releases delete each other's snapshots, and refuse a newer schema. So prepared snapshots wait in the usual
table under the negated id of their stream, where no release looks. `schema_revision.py` adopts them.
"""

import hashlib

import zstandard
from sqlalchemy import ScalarSelect, delete, func, insert, or_, select

from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT
from ganger.store.engine import Store
from ganger.store.snapshots import ZSTD_LEVEL, Snapshot
from ganger.store.tables import events, snapshots, streams


def save_prepared_snapshot(store: Store, stream: str, snapshot: Snapshot) -> None:
    """Save `snapshot` as the newest prepared snapshot. The tables may be those of an earlier release."""
    body = zstandard.ZstdCompressor(level=ZSTD_LEVEL).compress(snapshot.body)
    prepared_id = -_stream_id(stream)
    is_stale = or_(snapshots.c.position >= snapshot.position, snapshots.c.format != SNAPSHOT_FORMAT)
    with store.write_transaction() as connection:
        connection.execute(delete(snapshots).where(snapshots.c.stream_id == prepared_id, is_stale))
        connection.execute(
            insert(snapshots).values(
                stream_id=prepared_id,
                position=snapshot.position,
                format=SNAPSHOT_FORMAT,
                chain_hash=snapshot.chain_hash,
                digest=hashlib.sha256(body).digest(),
                body=body,
            )
        )


def load_snapshot_to_continue(store: Store, stream: str) -> Snapshot | None:
    """Return the newest snapshot of this release, prepared or in use; None if it is missing or damaged."""
    stream_id = _stream_id(stream)
    query = (
        select(snapshots)
        .join_from(
            snapshots, events, (events.c.stream_id == stream_id) & (events.c.position == snapshots.c.position)
        )
        .where(func.abs(snapshots.c.stream_id) == stream_id, snapshots.c.format == SNAPSHOT_FORMAT)
        .where(snapshots.c.chain_hash == events.c.hash)
        .order_by(snapshots.c.position.desc())
    )
    with store.read_transaction() as connection:
        row = connection.execute(query.limit(1)).one_or_none()
    if row is None or hashlib.sha256(row.body).digest() != row.digest:
        return None
    return Snapshot(row.position, row.chain_hash, zstandard.ZstdDecompressor().decompress(row.body))


def _stream_id(stream: str) -> ScalarSelect[int]:
    return select(streams.c.id).where(streams.c.name == stream).scalar_subquery()
