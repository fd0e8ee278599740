"""What the bytes of a job's object say. Each version of the object is parsed once.

Copies of a State, and the States of nearby moments, share nearly all their objects. The cache has the bytes
as its key, and neither a State nor a position. So no fold, fork or other cluster can make an entry stale.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.interpreting.workloads.jobs.group_requests import with_unchecked_fields
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobReader


class StoredJob(NamedTuple):
    """The `manifest` of a job, and the `facts` that need no other object. All threads share both."""

    manifest: Mapping[str, Any]
    facts: JobFacts | None
    """None if the job is invalid. Its reader then raises the reason."""


@bounded_cache(512, key_bytes=8192)
def parse_stored_job(reader: JobReader, body: bytes) -> StoredJob:
    """Parse the `body` of a ReadObject. The result must not be changed."""
    manifest = msgspec.json.decode(body)
    try:
        return StoredJob(manifest, with_unchecked_fields(reader.parse_job(manifest), manifest))
    except ValueError:
        return StoredJob(manifest, None)
