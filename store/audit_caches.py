"""Drops the caches of the audit: the examinations of jobs, and the table of their periods."""

from sqlalchemy import Connection, delete

from ganger.store.tables import examinations, job_periods, job_periods_progress


def drop_audit_caches(connection: Connection, stream_id: int, cluster: str) -> None:
    """Delete all rows of a cluster, since each of them may rest on any earlier event, and may quote it."""
    connection.execute(delete(examinations).where(examinations.c.stream_id == stream_id))
    # The progress comes first: a writer of periods holds the lock on that row until it has committed.
    for table in (job_periods_progress, job_periods):
        connection.execute(delete(table).where(table.c.cluster == cluster))
