"""A stream lists its damaged events, also after a prune. A beginning has a hash of its State alone."""

from collections.abc import Sequence

import sqlalchemy as sa
from alembic import op

revision: str = "0014"
down_revision: str | None = "0013"
branch_labels: Sequence[str] | None = None
depends_on: Sequence[str] | None = None


def upgrade() -> None:
    op.add_column("streams", sa.Column("found_damage", sa.Text))
    op.add_column("streams", sa.Column("removed_damage", sa.Text))
    op.add_column("beginnings", sa.Column("line_hash", sa.LargeBinary))


def downgrade() -> None:
    op.drop_column("beginnings", "line_hash")
    op.drop_column("streams", "removed_damage")
    op.drop_column("streams", "found_damage")
