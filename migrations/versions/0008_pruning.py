"""Pruning: which older events a stream carries, and how many of its objects are gone."""

from collections.abc import Sequence

import msgspec
import sqlalchemy as sa
from alembic import op

from ganger.domain.events.hash_chain import GENESIS, chained_hash

revision: str = "0008"
down_revision: str | None = "0007"
branch_labels: Sequence[str] | None = None
depends_on: Sequence[str] | None = None

_EVENT = "WHERE stream_id = :stream AND position = :position"


def upgrade() -> None:
    op.add_column("streams", sa.Column("forgotten", sa.BigInteger(), nullable=False, server_default="0"))
    op.add_column("beginnings", sa.Column("carried", sa.LargeBinary()))


def downgrade() -> None:
    pruned = sa.text("SELECT stream_id, position, line, carried FROM beginnings WHERE carried IS NOT NULL")
    for row in op.get_bind().execute(pruned).all():
        _as_if_imported(*row)
    op.execute(
        "UPDATE streams SET objects = (SELECT coalesce(max(id), 0) FROM objects WHERE stream_id = streams.id)"
        " WHERE forgotten > 0"
    )
    op.drop_column("beginnings", "carried")
    op.drop_column("streams", "forgotten")


def _as_if_imported(stream: int, begins: int, start: bytes, checksums: bytes) -> None:
    """Leave only the carried events before the beginning, with the hashes of the beginning's own chain."""
    run = op.get_bind().execute
    carried, digest = msgspec.msgpack.decode(checksums), chained_hash(GENESIS, start)
    old, bounds = "WHERE stream_id = :stream AND position <= :begins", {"stream": stream, "begins": begins}
    for (position,) in run(sa.text(f"SELECT position FROM events {old} ORDER BY position"), bounds).all():
        key = {"stream": stream, "position": position}
        if position in carried:
            digest = chained_hash(digest, run(sa.text(f"SELECT line FROM events {_EVENT}"), key).scalar_one())
            run(sa.text(f"UPDATE events SET hash = :hash {_EVENT}"), {**key, "hash": digest})
        else:
            run(sa.text(f"DELETE FROM events {_EVENT}"), key)
    run(
        sa.text(f"DELETE FROM subjects {old} AND position NOT IN (SELECT position FROM events {old})"), bounds
    )
