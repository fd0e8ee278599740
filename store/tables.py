"""The tables. The migrations create them; a test checks that both agree.

Rows have small integers as keys, in order of creation: with random keys, almost every event would change
another page of the database. `events` has no foreign keys, since a check per row makes bulk inserts slow.
Streams are never deleted, and `store.verify` checks the rest.
"""

from typing import Final

from sqlalchemy import (
    JSON,
    BigInteger,
    Boolean,
    Column,
    DateTime,
    Double,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    Table,
    Text,
    UniqueConstraint,
)

VERSION_TABLE: Final = "ganger_schema"
"""Alembic's table for the revision. It also shows that a database is ganger's."""

metadata = MetaData()

_Name = Text().with_variant(Text(collation="C"), "postgresql")
"""Text in the order of code points in every database: the same order everywhere, and fast."""

_Time = Text().with_variant(DateTime(timezone=True), "postgresql")
"""SQLite has no type for times, but its functions read RFC 3339."""

streams = Table(
    "streams",
    metadata,
    Column("id", Integer, primary_key=True),
    Column("name", _Name, nullable=False),
    Column("position", BigInteger, nullable=False),  # of the newest event, 0 if none
    Column("hash", LargeBinary, nullable=False),  # of the newest event
    Column("at_us", BigInteger, nullable=False),  # of the newest event
    Column("objects", BigInteger, nullable=False),  # how many the stream has named; also the newest one's id
    Column("lease_epoch", BigInteger, nullable=False),  # 0: never leased
    Column("lease_holder", Text),  # the process whose worker is active on the stream
    Column("settled", BigInteger, nullable=False, server_default="0"),  # see store.leases.release
    Column("forgotten", BigInteger, nullable=False, server_default="0"),  # how many of `objects` were pruned
    Column("damage", Text),  # why the log refuses writes; see store.damage_marks, also for the next two
    Column("found_damage", Text),
    Column("removed_damage", Text),
    UniqueConstraint("name", name="uq_streams_name"),
)

# Earlier releases read this table to learn whether they may use the store, so its columns must stay.
requirements = Table(
    "requirements",
    metadata,
    Column("feature", Text, primary_key=True),  # such as "schema 0013", see store.releases
    Column("major", Integer, nullable=False),  # of the oldest release that can handle the feature
    Column("minor", Integer, nullable=False),
    Column("patch", Integer, nullable=False),
    sqlite_with_rowid=False,
)

workers = Table(
    "workers",
    metadata,
    Column("name", _Name, primary_key=True),  # of a process that holds leases
    Column("beat", BigInteger, nullable=False),  # another number every few seconds, while it lives
)

events = Table(
    "events",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("position", BigInteger, primary_key=True, autoincrement=False),
    Column("type", _Name, nullable=False),  # a copy of what is in the line, as `at_us` is
    Column("at_us", BigInteger, nullable=False),
    Column("line", LargeBinary, nullable=False),  # see store.retention.stored_lines
    Column("hash", LargeBinary, nullable=False),
)
# Their migrations limit them to `ATTEMPT`, `PLACEMENT` and `NODE_EVENTS` of log.py. `postgresql_where` here
# would import PostgreSQL's dialect, a tenth of the time that a command takes on SQLite.
Index("ix_events_attempts", events.c.stream_id, events.c.position)
Index("ix_events_placements", events.c.stream_id, events.c.position)
Index("ix_events_nodes", events.c.stream_id, events.c.type, events.c.position)

objects = Table(
    "objects",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("subject", _Name, primary_key=True),
    Column("id", BigInteger, nullable=False),  # 1, 2, 3 … in order of first appearance in the stream
    sqlite_with_rowid=False,
)

subjects = Table(
    "subjects",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("object_id", BigInteger, primary_key=True, autoincrement=False),
    Column("position", BigInteger, primary_key=True, autoincrement=False),
    sqlite_with_rowid=False,
)

idempotency = Table(
    "idempotency",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("key", _Name, primary_key=True),
    Column("first", BigInteger, nullable=False),
    Column("last", BigInteger, nullable=False),
    Column("digest", LargeBinary, nullable=False),  # of what was asked for
    sqlite_with_rowid=False,
)

snapshots = Table(
    "snapshots",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("position", BigInteger, primary_key=True, autoincrement=False),
    Column("format", Integer, nullable=False),  # of what is in the body, the caller's number
    Column("chain_hash", LargeBinary, nullable=False),  # of the event at `position`
    Column("digest", LargeBinary, nullable=False),  # sha256 of the body as stored
    Column("body", LargeBinary, nullable=False),  # zstd
)

samples = Table(
    "samples",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("position", BigInteger, primary_key=True, autoincrement=False),
    Column("at_us", BigInteger, nullable=False),  # of the event at `position`
    Column("next_us", BigInteger, nullable=False),  # of the next event
    Column("format", Integer, nullable=False),  # of what is in the body, the caller's number
    Column("digest", LargeBinary, nullable=False),  # of the event's hash, and all the rest
    Column("body", LargeBinary, nullable=False),
    sqlite_with_rowid=False,
)

report_jobs = Table(
    "report_jobs",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("number", BigInteger, primary_key=True, autoincrement=False),  # from the hash of the body
    Column("last_us", BigInteger, nullable=False),  # the latest time in the body
    Column("checksum", BigInteger, nullable=False),  # CRC-32 of the body
    Column("body", LargeBinary, nullable=False),
    sqlite_with_rowid=False,
)

report_checkpoints = Table(
    "report_checkpoints",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("position", BigInteger, nullable=False),  # of the last event that was folded
    Column("format", Integer, nullable=False),  # of what is in the bodies, the caller's number
    Column("jobs", BigInteger, nullable=False),  # the number of its blocks in `report_jobs`
    Column("digest", LargeBinary, nullable=False),  # of the chain hash and more, see store.report_cache
    Column("body", LargeBinary, nullable=False),  # zstd
)

examinations = Table(
    "examinations",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("key", LargeBinary(32), primary_key=True),  # a digest of all that the body depends on
    Column("position", BigInteger, nullable=False),  # at which a job was examined
    Column("body", LargeBinary, nullable=False),
)

# Users' programs read this table, so its columns are a promise. `PeriodRow` describes them.
job_periods = Table(
    "job_periods",
    metadata,
    Column("cluster", _Name, primary_key=True),
    Column("id", BigInteger, primary_key=True, autoincrement=False),  # a hash of the job and the beginning
    Column("namespace", _Name, nullable=False),
    Column("kind", _Name, nullable=False),
    Column("name", _Name, nullable=False),
    Column("uid", Text),
    Column("queue", Text),
    Column("gpus", Double),
    Column("activity", Text, nullable=False),
    Column("since", _Time, nullable=False),
    Column("until", _Time),
    Column("seconds", Double, nullable=False),
    Column("cause", Text),
    Column("outlook", Text),
    Column("summary", Text),
    Column("detail", Text),
    Column("rejections", BigInteger, nullable=False),
    Column("blockers", JSON, nullable=False),
    Column("victims", JSON, nullable=False),
    Column("teardown", Boolean, nullable=False),
    Column("exact", Boolean, nullable=False),
    Column("position", BigInteger, nullable=False),
    Column("labels", JSON, nullable=False),
)

job_periods_progress = Table(
    "job_periods_progress",
    metadata,
    Column("cluster", _Name, primary_key=True),
    Column("position", BigInteger, nullable=False),  # up to which `job_periods` has all periods
    Column("time", _Time, nullable=False),  # the same as a time
    Column("body", LargeBinary, nullable=False),  # what the rows were computed from, and their checksum
)

beginnings = Table(
    "beginnings",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("position", BigInteger, nullable=False),  # of the last event that is not in the stream
    Column("at_us", BigInteger, nullable=False),  # of that event
    Column("chain_hash", LargeBinary, nullable=False),  # of that event
    Column("start_hash", LargeBinary, nullable=False),  # of the state and all carried events
    Column("line", LargeBinary, nullable=False),  # the state, see store.beginnings
    # Of a pruned stream, see store.beginning_rows.read_carried_event_checksums.
    Column("carried", LargeBinary),
    Column("line_hash", LargeBinary),  # of the state alone; null if 0.5.0 or an older release wrote the row
)

origins = Table(
    "origins",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("parent", _Name, nullable=False),  # the stream that this one is a fork of
    Column("position", BigInteger, nullable=False),  # of the last event in common
    Column("hash", LargeBinary, nullable=False),  # of that event
)

recorder_pages = Table(
    "recorder_pages",
    metadata,
    Column("stream_id", Integer, primary_key=True, autoincrement=False),
    Column("number", BigInteger, primary_key=True, autoincrement=False),
    Column("epoch", BigInteger, nullable=False),  # of the recorder that wrote it, see store.recorder_pages
    Column("at_us", BigInteger, nullable=False),
    Column("body", LargeBinary, nullable=False),  # zstd; empty where a recorder began
)
