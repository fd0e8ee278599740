"""An index of the bindings that were observed, as there is one of attempts."""

from collections.abc import Sequence

from alembic import op

from ganger.migrations.indexes import ensure_index

revision: str = "0005"
down_revision: str | None = "0004"
branch_labels: Sequence[str] | None = None
depends_on: Sequence[str] | None = None


def upgrade() -> None:
    ensure_index("ix_events_placements", "events", ["stream_id", "position"], where="type = 'PodPlaced'")


def downgrade() -> None:
    op.drop_index("ix_events_placements", "events")
