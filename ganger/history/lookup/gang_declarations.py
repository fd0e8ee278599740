"""Finds the jobs that declare a gang in their Pod templates, and when they did so.

The log has no index by label. So only likely jobs are read: the existing jobs that declare the gang, the jobs
with its name, and the owners of its Pods. A search among the other deleted jobs is the last resort.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final, NamedTuple

from msgspec.json import decode

from ganger.domain.events import ObjectGone, ObjectObserved, subject_of_read_object
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.declared_gangs import declared_gang_names
from ganger.interpreting.workloads.jobs.owners import VOLCANO_JOB, OwnerMetadata
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS, readers_in
from ganger.interpreting.workloads.lives.demand import PARSE_ERRORS
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind, job_kinds_in
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader

MAX_SEARCHED_JOBS: Final = 2_000
"""The number of the newest jobs of each kind that a search reads."""


@dataclass
class GangDeclaration:
    """A period in which a job has declared a gang, from the version `first`, which has the `metadata`.

    `end` is the position at which the job ended, was deleted or dropped the name; None if it still wants the
    gang. `is_from_creation`: the log has no earlier version. `is_sole`: the job declares no other gang.
    """

    job: Ref
    first: StoredEvent
    metadata: dict[str, Any]
    is_from_creation: bool
    is_sole: bool
    end: int | None = None

    @property
    def repeats(self) -> bool:
        return self.job.kind in REPEATING_KINDS


class _DeclaringVersion(NamedTuple):
    metadata: dict[str, Any]
    is_sole: bool
    is_over: bool


class DeclarationReader:
    """Reads the declarations of the gangs called `name`, as of `state`. A namespace of None is any."""

    def __init__(self, log: LogReader, state: State, name: str) -> None:
        self._log = log
        self._state = state
        self._name = name
        self._readers = readers_in(state)
        self._kinds = [kind for kind in job_kinds_in(state) if kind in state.read_objects]

    def existing_jobs(self, namespace: str | None) -> set[str]:
        """Return the subjects of the jobs in the State that declare the gang."""
        prefix = "" if namespace is None else f"{namespace}/"
        return {
            f"{kind.partition('.')[0]}/{job.key}"
            for kind in self._kinds
            for job in list(self._state.read_objects[kind].values())
            if job.key.startswith(prefix) and self._parse_version(kind, job.key, job.body)
        }

    def namesakes(self, namespace: str) -> set[str]:
        """Return the subjects that a job with the gang's name can have."""
        return {f"{kind.partition('.')[0]}/{namespace}/{self._name}" for kind in self._kinds}

    def search_jobs(self, namespace: str | None) -> set[str]:
        """Return the subjects of the jobs that may have declared the gang. It reads many events."""
        subjects: set[str] = set()
        for kind in {each.partition(".")[0] for each in self._kinds}:
            for part in (self._name, ""):
                keys = self._log.search_object_keys(
                    kind, part, page=MAX_SEARCHED_JOBS, namespace=namespace, newest_first=True
                )
                subjects.update(f"{kind}/{key}" for key in islice(keys, MAX_SEARCHED_JOBS))
        events = self._log.events_with_their_subject(sorted(subjects), until=self._state.position)
        return {subject for subject, stored in events if self._may_declare(subject, stored.line)}

    def declarations_by(self, jobs: Iterable[str]) -> list[GangDeclaration]:
        """Return the declarations by these subjects and by their owners, the oldest first.

        An owner stands for its parts, as a JobSet for its Jobs. Each Job of a CronJob stands for itself.
        """
        declarations: list[GangDeclaration] = []
        wholes = set()
        subjects = sorted(jobs)
        for subject in subjects:
            for each in self._read_declarations(subject):
                declarations.append(each)
                subjects += sorted(owners_in(each.metadata).difference(subjects))
                if not each.repeats:
                    wholes.add(subject)
        tops = (each for each in declarations if wholes.isdisjoint(owners_in(each.metadata)))
        return sorted(tops, key=lambda each: each.first.position)

    def _read_declarations(self, subject: str) -> list[GangDeclaration]:
        declarations = []
        by_uid: dict[str, GangDeclaration | None] = {}
        for stored, change in self._changes_of(subject):
            version = None
            if isinstance(change, ObjectObserved):
                version = self._parse_version(change.kind, change.key, bytes(change.object))
            current = by_uid.get(change.uid)
            is_new = change.uid not in by_uid
            if version and current is None and (is_new or not version.is_over):
                job = self._job_ref(change)
                current = GangDeclaration(job, stored, version.metadata, is_new, version.is_sole)
                declarations.append(current)
            if current and version:
                current.is_sole &= version.is_sole
            if current and (version is None or version.is_over):
                current.end = stored.position
                current = None
            by_uid[change.uid] = current
        return declarations

    def _changes_of(self, subject: str) -> Iterator[tuple[StoredEvent, ObjectObserved | ObjectGone]]:
        if Ref.parse(subject).kind in REPEATING_KINDS:  # its history has all its Jobs
            newest = self._log.history(subject, until=self._state.position, limit=10, newest_first=True)
            events = sorted(newest)
        else:
            events = list(self._log.history(subject, until=self._state.position))
        for stored in events:
            change = EVENT_READER.decode_event(stored.type, stored.line).payload
            if not isinstance(change, ObjectObserved | ObjectGone):
                continue
            if subject_of_read_object(change) == subject and is_job_kind(change.kind):
                yield stored, change

    def _job_ref(self, change: ObjectObserved | ObjectGone) -> Ref:
        batch_jobs = self._state.read_objects.get(BatchJobReader.declared.name, {})
        if change.kind == VOLCANO_JOB and change.key in batch_jobs:
            return Ref.parse(f"{change.kind}/{change.key}")
        return Ref.parse(subject_of_read_object(change))

    def _may_declare(self, job: str, text: bytes) -> bool:
        """Return whether the gang's name is a value in `text`, or is the job's name with an index."""
        is_unit = self._name.rpartition("-")[0] == job.rpartition("/")[2]
        return is_unit or f'"{self._name}"'.encode() in text

    def _parse_version(self, kind: str, key: str, body: bytes) -> _DeclaringVersion | None:
        """Parse a version of a job; None if it does not declare the gang."""
        reader = self._readers[kind]
        if not (reader.named_kinds or self._may_declare(key, body)):
            return None
        manifest = decode(body)
        try:
            facts = reader.parse_job(reader.with_referenced_objects(manifest, self._state))
            names = declared_gang_names(facts)
        except PARSE_ERRORS:  # an invalid job declares nothing, and `why` says what is wrong with it
            return None
        if self._name not in names:
            return None
        metadata = manifest["metadata"]
        is_over = facts.has_ended or "deletionTimestamp" in metadata
        return _DeclaringVersion(metadata, len(names) == 1, is_over)


def owners_in(metadata: dict[str, Any]) -> set[str]:
    """Return the subjects of an object's owners, and of the jobs above them that its labels name."""
    maker = OwnerMetadata.from_metadata(metadata)
    owners = [*maker.owners, *filter(None, map(maker.parent_by_labels, maker.owners))]
    return {f"{each.kind}/{metadata.get('namespace')}/{each.name}" for each in owners}
