"""The caches of the audit: the examinations of jobs, a row for each period, and how far those go."""

from collections.abc import Sequence

import sqlalchemy as sa
from alembic import op

revision: str = "0015"
down_revision: str | None = "0014"
branch_labels: Sequence[str] | None = None
depends_on: Sequence[str] | None = None

_Name = sa.Text().with_variant(sa.Text(collation="C"), "postgresql")
_Time = sa.Text().with_variant(sa.DateTime(timezone=True), "postgresql")


def upgrade() -> None:
    op.create_table(
        "examinations",
        sa.Column("stream_id", sa.Integer(), primary_key=True, autoincrement=False),
        sa.Column("key", sa.LargeBinary(32), primary_key=True),
        sa.Column("position", sa.BigInteger(), nullable=False),
        sa.Column("body", sa.LargeBinary(), nullable=False),
    )
    op.create_table(
        "job_periods",
        sa.Column("cluster", _Name, primary_key=True),
        sa.Column("id", sa.BigInteger(), primary_key=True, autoincrement=False),
        sa.Column("namespace", _Name, nullable=False),
        sa.Column("kind", _Name, nullable=False),
        sa.Column("name", _Name, nullable=False),
        sa.Column("uid", sa.Text()),
        sa.Column("queue", sa.Text()),
        sa.Column("gpus", sa.Double()),
        sa.Column("activity", sa.Text(), nullable=False),
        sa.Column("since", _Time, nullable=False),
        sa.Column("until", _Time),
        sa.Column("seconds", sa.Double(), nullable=False),
        sa.Column("cause", sa.Text()),
        sa.Column("outlook", sa.Text()),
        sa.Column("summary", sa.Text()),
        sa.Column("detail", sa.Text()),
        sa.Column("rejections", sa.BigInteger(), nullable=False),
        sa.Column("blockers", sa.JSON(), nullable=False),
        sa.Column("victims", sa.JSON(), nullable=False),
        sa.Column("teardown", sa.Boolean(), nullable=False),
        sa.Column("exact", sa.Boolean(), nullable=False),
        sa.Column("position", sa.BigInteger(), nullable=False),
        sa.Column("labels", sa.JSON(), nullable=False),
    )
    op.create_table(
        "job_periods_progress",
        sa.Column("cluster", _Name, primary_key=True),
        sa.Column("position", sa.BigInteger(), nullable=False),
        sa.Column("time", _Time, nullable=False),
        sa.Column("body", sa.LargeBinary(), nullable=False),
    )


def downgrade() -> None:
    op.drop_table("job_periods_progress")
    op.drop_table("job_periods")
    op.drop_table("examinations")
