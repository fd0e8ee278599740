"""A stream remembers that its log was found damaged."""

from collections.abc import Sequence

import sqlalchemy as sa
from alembic import op

revision: str = "0012"
down_revision: str | None = "0011"
branch_labels: Sequence[str] | None = None
depends_on: Sequence[str] | None = None


def upgrade() -> None:
    op.add_column("streams", sa.Column("damage", sa.Text))


def downgrade() -> None:
    op.drop_column("streams", "damage")
