"""The summary of a job in the log, for the fold, which knows no kind of job (`state/wanted_pods.py`).

So a change of a reader never changes the State that an older log folds to.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.events.envelope import canonical_json
from ganger.domain.state.wanted_pods import ANY_LABEL, SUMMARY
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobReader
from ganger.interpreting.workloads.jobs.readers.declared import JobKindReader


class ParsedJob(NamedTuple):
    """A job's trimmed manifest, its parsed facts (None if invalid), and the JSON to store in the log."""

    reader: JobReader
    manifest: Mapping[str, Any]
    facts: JobFacts | None
    body: bytes


@bounded_cache(256, key_bytes=8192)
def parse_and_summarize_job(reader: JobReader, trimmed: bytes) -> ParsedJob:
    """Parse a job. Cached, since most changes of a job leave its `trimmed` manifest as it was."""
    manifest, facts = msgspec.json.decode(trimmed), None
    with suppress(ValueError):  # the log has an invalid job too, and `why` names the field
        facts = reader.parse_job(manifest)
    return ParsedJob(reader, manifest, facts, canonical_json(with_pod_count_summary(reader, manifest, facts)))


def with_pod_count_summary(
    reader: JobReader, manifest: Mapping[str, Any], facts: JobFacts | None
) -> dict[str, Any]:
    """Return `manifest` with the field SUMMARY, which has what is known of the job's end and Pod count."""
    plain = {name: value for name, value in manifest.items() if name != SUMMARY}
    summary: dict[str, Any] = {} if reader.ends is None else {"ends": reader.ends}
    if (
        facts is None
        or reader.repeats
        or any(role.template is None and not role.number for role in facts.roles)
    ):
        return {**plain, SUMMARY: summary} if summary else plain
    is_stopped = facts.has_ended or facts.suspended or manifest["metadata"].get("deletionTimestamp")
    summary["wantedPods"] = 0 if is_stopped else sum(role.number for role in facts.roles)
    if label := reader.name_label or (ANY_LABEL if isinstance(reader, JobKindReader) else ""):
        summary["nameLabel"] = label
    if facts.failed_pods:
        summary["failedPods"] = facts.failed_pods
    if summary["wantedPods"] and facts.safe_evictions:
        summary["safeEvictions"] = facts.safe_evictions
    return {**plain, SUMMARY: summary}
