"""An index of the events that change nodes. The subject of a node also has all events of its Pods."""

from collections.abc import Sequence

from alembic import op

from ganger.migrations.indexes import ensure_index

revision: str = "0011"
down_revision: str | None = "0010"
branch_labels: Sequence[str] | None = None
depends_on: Sequence[str] | None = None


def upgrade() -> None:
    # With IN instead of OR, SQLite would not use the index for a query about one type.
    condition = "type = 'NodeAdded' OR type = 'NodeUpdated' OR type = 'NodeDeleted'"
    ensure_index("ix_events_nodes", "events", ["stream_id", "type", "position"], where=condition)


def downgrade() -> None:
    op.drop_index("ix_events_nodes", "events")
