"""What the owners of Pods mean for a gang: the Pods that they want, now or later, and topologies."""

import re
from collections.abc import Iterator
from typing import Annotated, Final

import msgspec

from ganger.live.foreign.leaders import Leader, MadeLater, later_in_job, later_in_set
from ganger.live.jobs.readers.batch import BatchJobReader
from ganger.live.jobs.readers.leader_worker_set import LeaderWorkerSetReader
from ganger.live.journal import Journal
from ganger.live.kept_objects import (
    Kept,
    KeptCondition,
    KeptMetadata,
    KeptPod,
    KeptSchedulingGroup,
    Source,
)
from ganger.live.memberships import namings_of
from ganger.live.read_kinds.keeping import as_json
from ganger.live.read_kinds.observing import MOST_OWNERS
from ganger.live.required_topologies import Required, required_of_job

_Count = Annotated[int, msgspec.Meta(ge=0)]
_SET: Final = LeaderWorkerSetReader.declared.name
_ENDED: Final = frozenset({"Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"})
_INDEXES: Final = re.compile(r"([0-9]{1,9})(?:-([0-9]{1,9}))?")


class JobProgress(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A Job of `batch`. `gang` is the key of the one that its template names. The times are in RFC 3339.

    `parallelism` is 0 if it makes no Pods now. `completions` are without the indexes that have failed.
    """

    gang: str | None
    created: str
    ended: str | None
    parallelism: int
    completions: int | None
    succeeded: int

    def wants(self, succeeded: int) -> int:
        """How many Pods it wants at once, if at least so many have `succeeded`. Its own count is late."""
        succeeded = max(succeeded, self.succeeded)
        if self.completions is None:
            return 0 if succeeded else self.parallelism
        return max(0, min(self.parallelism, self.completions - succeeded))


class Owner(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A job of any kind. `parent` is the uid of its controller."""

    uid: str
    parent: str | None
    required: tuple[Required, ...]
    progress: JobProgress | None
    later: MadeLater | None = None


class GangOwners:
    """The jobs that are there now."""

    def __init__(self, journal: Journal) -> None:
        self._owners = journal.open("gangOwners", tuple[str, str], Owner)
        """By kind and key."""
        self._by_uid: dict[str, Owner] = {}
        self._naming: dict[str, set[str]] = {}
        """The uids of the Jobs whose templates name each gang."""
        for name in self._owners:
            self._index(self._owners[name])

    def put(self, kind: str, key: str, source: Source | None) -> list[Owner]:
        """Say what a job is now, None if it is gone. If that is news, return what it was and what it is."""
        before, owner = self._owners.get((kind, key)), None if source is None else _owner_in(kind, source)
        if before == owner:
            return []
        if before is not None:
            self._owners.pop((kind, key))
            self._by_uid.pop(before.uid, None)
            if before.progress is not None and (gang := before.progress.gang) in self._naming:
                self._naming[gang].discard(before.uid)
                if not self._naming[gang]:
                    del self._naming[gang]
        if owner is not None:
            self._owners[kind, key] = owner
            self._index(owner)
        return [each for each in (before, owner) if each is not None]

    def _index(self, owner: Owner) -> None:
        self._by_uid[owner.uid] = owner
        if owner.progress is not None and owner.progress.gang is not None:
            self._naming.setdefault(owner.progress.gang, set()).add(owner.uid)

    def progress_of(self, uid: str) -> JobProgress | None:
        """None if no Job of `batch` with this uid is known."""
        owner = self._by_uid.get(uid)
        return None if owner is None else owner.progress

    def later_than(self, leader: Leader, owner_uid: str) -> MadeLater | None:
        """None if no Pod waits to be made for `leader`, or its job is not known."""
        owner = self._owners.get((_SET, leader.of_set)) if leader.of_set else self._by_uid.get(owner_uid)
        return None if owner is None else owner.later

    def naming(self, gang: str) -> set[str]:
        """The uids of the Jobs whose templates name `gang`."""
        return self._naming.get(gang, set())

    def requires_topology(self, kind: str, key: str) -> bool:
        owner = self._owners.get((kind, key))
        return owner is not None and any(self.required_by(owner.uid))

    def required_by(self, uid: str) -> Iterator[Required]:
        """What an owner requires, and those above it."""
        for _ in range(MOST_OWNERS):
            if (owner := self._by_uid.get(uid)) is None:
                return
            yield from owner.required
            uid = owner.parent or ""


class _TemplateMetadata(Kept):
    annotations: dict[str, str] | None = None
    labels: dict[str, str] | None = None


class _TemplateSpec(Kept):
    scheduling_group: KeptSchedulingGroup | None = None


class _Template(Kept):
    metadata: _TemplateMetadata = msgspec.field(default_factory=_TemplateMetadata)
    spec: _TemplateSpec = msgspec.field(default_factory=_TemplateSpec)


class _JobSpec(Kept):
    completions: _Count | None = None
    parallelism: _Count = 1
    suspend: bool = False
    template: _Template = msgspec.field(default_factory=_Template)


class _JobStatus(Kept):
    conditions: tuple[KeptCondition, ...] = ()
    failed_indexes: str = ""
    succeeded: _Count = 0


class _AnyJob(Kept, kw_only=True):
    metadata: KeptMetadata


class _BatchJob(_AnyJob, kw_only=True):
    spec: _JobSpec = msgspec.field(default_factory=_JobSpec)
    status: _JobStatus = msgspec.field(default_factory=_JobStatus)


def _owner_in(kind: str, source: Source) -> Owner | None:
    """None if it means nothing for a gang, or is invalid. `why` tells of that, and it counts as unknown."""
    try:
        job = msgspec.json.decode(
            as_json(source), type=_BatchJob if kind == BatchJobReader.declared.name else _AnyJob
        )
    except msgspec.ValidationError:
        return None
    metadata = job.metadata
    parent = next((each.uid for each in metadata.owner_references or () if each.controller), None)
    required = tuple(required_of_job(metadata.annotations or {}))
    if isinstance(job, _BatchJob):
        later = later_in_job(job.spec.template.metadata.annotations or {})
        return Owner(metadata.uid, parent, required, _progress_of(job), later)
    later = later_in_set(as_json(source)) if kind == _SET else None
    return Owner(metadata.uid, parent, required, None, later) if parent or required or later else None


def _progress_of(job: _BatchJob) -> JobProgress:
    metadata, spec, status = job.metadata, job.spec, job.status
    ends = [each for each in status.conditions if each.type in _ENDED and each.status == "True"]
    failed = sum(
        int(last or first) - int(first) + 1 for first, last in _INDEXES.findall(status.failed_indexes)
    )
    return JobProgress(
        gang=_gang_in(spec.template, metadata.namespace),
        created=metadata.creation_timestamp or "",
        ended=min((each.last_transition_time or "" for each in ends), default=None),
        parallelism=0 if ends or spec.suspend or metadata.deletion_timestamp else spec.parallelism,
        completions=None if spec.completions is None else spec.completions - failed,
        succeeded=status.succeeded,
    )


def _gang_in(template: _Template, namespace: str | None) -> str | None:
    if (own := template.spec.scheduling_group) is not None:
        return f"{namespace}/{own.pod_group_name}"
    labels, annotations = template.metadata.labels, template.metadata.annotations
    pod = KeptPod(metadata=KeptMetadata(name="", namespace=namespace, labels=labels, annotations=annotations))
    return next((each.gang for each in namings_of(pod) if not each.owner), None)
