"""Lines may be compressed. No table changes: the revision keeps an older ganger from reading them."""

from collections.abc import Sequence

import sqlalchemy as sa
from alembic import op

from ganger.store.retention.stored_lines import decompress_line

revision: str = "0009"
down_revision: str | None = "0008"
branch_labels: Sequence[str] | None = None
depends_on: Sequence[str] | None = None

_PAGE = sa.text(
    "SELECT stream_id, position, line FROM events WHERE (stream_id, position) > (:stream, :position)"
    " ORDER BY stream_id, position LIMIT 1000"
)
_UPDATE = sa.text("UPDATE events SET line = :line WHERE stream_id = :stream AND position = :position")


def upgrade() -> None:
    """Plain lines stay as they are."""


def downgrade() -> None:
    run = op.get_bind().execute
    stream = position = 0
    while page := run(_PAGE, {"stream": stream, "position": position}).all():
        for stream, position, stored in page:
            if (line := decompress_line(stored, position)) != stored:
                run(_UPDATE, {"stream": stream, "position": position, "line": line})
