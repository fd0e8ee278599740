"""The owners of a gang's Pods: how many Pods they want, now or later, and in which topologies."""

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec.structs import replace

from ganger.domain.objects import TopologyDomainRequest
from ganger.domain.state.stored_manifests import preferred_topology_in
from ganger.interpreting.observing.gangs.leaders import (
    FollowerSpec,
    Leader,
    follower_spec_of_job,
    follower_spec_of_lws,
)
from ganger.interpreting.observing.gangs.memberships import gang_refs_of
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.read_objects import MAX_OWNER_DEPTH
from ganger.interpreting.workloads.jobs.manifests import name_spec_and_status
from ganger.interpreting.workloads.jobs.readers.batch import (
    BatchJobReader,
    read_job_counts,
    wanted_pods_after_successes,
)
from ganger.interpreting.workloads.jobs.readers.leader_worker_set import LeaderWorkerSetReader
from ganger.interpreting.workloads.jobs.summaries import ParsedJob
from ganger.interpreting.workloads.read_kinds.field_selection import as_json
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as
from ganger.interpreting.workloads.trimming.required_topologies import (
    TopologyRequirement,
    job_topology_requirements,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Source,
    Trimmed,
    TrimmedMetadata,
    TrimmedObject,
    TrimmedPod,
)

_QUEUE_LABEL: Final = "kueue.x-k8s.io/queue-name"


class PodWave(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A batch of Pods that a job creates at the same time. Persisted: do not change or reorder fields.

    `jobs` is empty for the first batch. For a later one it is the name prefix of its Jobs, such as
    `Job/train-workers` for `Job/train-workers-0`.
    """

    size: int
    jobs: str = ""


def pod_creation_waves_of(job: ParsedJob, metadata: TrimmedMetadata) -> tuple[PodWave, ...]:
    """Return the batches in which a job creates Pods; empty if all at once, not queueable, or invalid."""
    facts, is_queued = job.facts, metadata.owner_references or _QUEUE_LABEL in (metadata.labels or ())
    if not is_queued or facts is None or facts.order is None or facts.order.needs_only_node:
        return ()
    return tuple(
        PodWave(role.number, f"Job/{metadata.name}-{role.name}" if role.name in facts.order.later else "")
        for role in job.reader.roles_for_quota(job.manifest, facts)
    )


_Count = Annotated[int, msgspec.Meta(ge=0)]
_LEADER_WORKER_SET: Final = LeaderWorkerSetReader.declared.name


class BatchJobProgress(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The Pod counts and times (RFC 3339) of a batch Job.

    `gang` is the key of the gang that its Pod template names. `parallelism` is 0 while it creates no Pods.
    `completions` excludes failed indexes.
    """

    gang: str | None
    created: str
    ended: str | None
    parallelism: int
    completions: int | None
    succeeded: int
    failed_indexes: int = 0
    is_followed: bool = False
    """Whether it is known from before its spec was changed or an index failed. Not so after a lost store."""
    was_scaled_down: bool = False
    placed: int = 0
    """The most Pods of its gang that had got a node together with its own, in this run."""

    def merged_with_earlier(self, before: BatchJobProgress) -> BatchJobProgress:
        """Return this progress with the history from an earlier observation of the same Job.

        Suspending the Job resets its count of placed Pods, unless indexes have failed.
        """
        return replace(
            self,
            is_followed=self.is_followed or before.is_followed,
            was_scaled_down=before.was_scaled_down or 0 < self.parallelism < before.parallelism,
            placed=before.placed if self.parallelism or self.failed_indexes else 0,
        )

    def has_started_with_minimum(self, minimum: int) -> bool:
        """Return whether the Job's current run once had at least `minimum` Pods placed.

        If its start was not observed, one placed Pod or `minimum` failed indexes count as proof, since ganger
        places only whole gangs.
        """
        has_traces = self.placed > 0 or self.failed_indexes >= minimum
        return self.placed >= minimum or (has_traces and not self.is_followed)

    @property
    def may_have_shrunk(self) -> bool:
        """Whether the Job may now want fewer Pods: it was scaled down, lost indexes, or was seen late."""
        return self.was_scaled_down or self.failed_indexes > 0 or not self.is_followed

    def count_wanted_pods(self, succeeded: int) -> int:
        """Count the Pods that the Job wants running, using `succeeded` if its own success count lags."""
        return wanted_pods_after_successes(self.parallelism, self.completions, max(succeeded, self.succeeded))


class GangOwner(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A job of any kind, or a Workload that Kueue has admitted in part. `parent` is its controller's uid."""

    uid: str
    parent: str | None
    required: tuple[TopologyRequirement, ...]
    progress: BatchJobProgress | None
    later: FollowerSpec | None = None
    not_admitted: int = 0
    """The number of a Workload's Pods that a partial admission leaves out."""
    stages: tuple[PodWave, ...] = ()
    declines_gang: bool = False
    preference: TopologyDomainRequest | None = None


class GangOwners:
    """The existing jobs that own the Pods of gangs."""

    def __init__(self, journal: Journal) -> None:
        self._owners = journal.open_dict("gangOwners", tuple[str, str], GangOwner)
        """By kind and key."""
        self._by_uid: dict[str, GangOwner] = {}
        self._naming: dict[str, set[str]] = {}
        """The uids of the Jobs whose templates name each gang."""
        self._names: dict[str, tuple[str, str]] = {}
        """Kind and key of each owner, by its uid."""
        self._not_admitted: dict[str | None, dict[str, int]] = {}
        """By the uid of a job, and that of its Workload."""
        for name in self._owners:
            self._add_to_indexes(name, self._owners[name])

    def put(self, kind: str, key: str, source: Source | None, job: ParsedJob | None) -> list[GangOwner]:
        """Record a job (None if deleted). Return its old and new records if they differ, else nothing."""
        before, owner = (
            self._owners.get((kind, key)),
            None if source is None else _parse_owner(kind, source, job),
        )
        if before and owner and before.uid == owner.uid and before.progress and owner.progress:
            owner = replace(owner, progress=owner.progress.merged_with_earlier(before.progress))
        if before == owner:
            return []
        if before is not None:
            self._owners.pop((kind, key))
            self._by_uid.pop(before.uid, None)
            self._names.pop(before.uid, None)
            if before.not_admitted:
                self._not_admitted[before.parent].pop(before.uid, None)
                if not self._not_admitted[before.parent]:
                    del self._not_admitted[before.parent]
            if before.progress is not None and (gang := before.progress.gang) in self._naming:
                self._naming[gang].discard(before.uid)
                if not self._naming[gang]:
                    del self._naming[gang]
        if owner is not None:
            self._owners[kind, key] = owner
            self._add_to_indexes((kind, key), owner)
        return [each for each in (before, owner) if each is not None]

    def record_placed_count(self, uid: str, number: int) -> None:
        owner = self._by_uid[uid]
        job = owner.progress
        if job is not None and job.parallelism and number > job.placed:
            owner = replace(owner, progress=replace(job, placed=number))
            self._owners[self._names[uid]] = self._by_uid[uid] = owner

    def count_pods_not_admitted(self, uid: str) -> int:
        """Count the Pods of a job that Kueue has left out by a partial admission."""
        return max(self._not_admitted.get(uid, {}).values(), default=0)

    def _add_to_indexes(self, name: tuple[str, str], owner: GangOwner) -> None:
        self._by_uid[owner.uid], self._names[owner.uid] = owner, name
        if owner.not_admitted:
            self._not_admitted.setdefault(owner.parent, {})[owner.uid] = owner.not_admitted
        if owner.progress is not None and owner.progress.gang is not None:
            self._naming.setdefault(owner.progress.gang, set()).add(owner.uid)

    def progress_of(self, uid: str) -> BatchJobProgress | None:
        """Return the progress of the batch Job with this uid; None if none is known."""
        owner = self._by_uid.get(uid)
        return None if owner is None else owner.progress

    def follower_spec_of(self, leader: Leader, owner_uid: str) -> FollowerSpec | None:
        """Return the spec of the Pods created after a leader Pod; None if none, or the job is unknown."""
        owner = (
            self._owners.get((_LEADER_WORKER_SET, leader.of_set))
            if leader.of_set
            else self._by_uid.get(owner_uid)
        )
        return None if owner is None else owner.later

    def job_uids_naming_gang(self, gang: str) -> set[str]:
        return self._naming.get(gang, set())

    def requires_topology(self, kind: str, key: str) -> bool:
        owner = self._owners.get((kind, key))
        return owner is not None and any(self.required_topologies(owner.uid))

    def required_topologies(self, uid: str) -> Iterator[TopologyRequirement]:
        """Yield the topologies that an owner and its own owners require."""
        return (each for owner in self.owner_chain(uid) for each in owner.required)

    def preferred_topologies(self, uid: str) -> Iterator[TopologyDomainRequest]:
        """Yield the topologies that an owner and its own owners prefer."""
        return (owner.preference for owner in self.owner_chain(uid) if owner.preference)

    def shrinks_inferred_gang(self, owner: GangOwner) -> bool:
        """Return whether a job or one of its owners creates Pods in waves, or opts out of gangs."""
        return any(
            each.stages or each.declines_gang for each in (owner, *self.owner_chain(owner.parent or ""))
        )

    def owner_chain(self, uid: str) -> Iterator[GangOwner]:
        for _ in range(MAX_OWNER_DEPTH):
            if (owner := self._by_uid.get(uid)) is None:
                return
            yield owner
            uid = owner.parent or ""


class _PodSet(Trimmed):
    count: _Count | None = None
    name: str = ""


class _WorkloadSpec(Trimmed):
    pod_sets: tuple[_PodSet, ...] = ()


class _Admission(Trimmed):
    pod_set_assignments: tuple[_PodSet, ...] = ()


class _WorkloadStatus(Trimmed):
    admission: _Admission | None = None


class _Workload(TrimmedObject, kw_only=True):
    spec: _WorkloadSpec = msgspec.field(default_factory=_WorkloadSpec)
    status: _WorkloadStatus = msgspec.field(default_factory=_WorkloadStatus)


def _parse_owner(kind: str, source: Source, job: ParsedJob | None) -> GangOwner | None:
    """Parse a job or Kueue Workload into a GangOwner; None if it is invalid or affects no gang."""
    if job is None and kind != KUEUE_WORKLOAD.name:
        return None
    try:
        parsed = msgspec.json.decode(as_json(source), type=_Workload if job is None else TrimmedObject)
    except msgspec.ValidationError:
        return None
    metadata = parsed.metadata
    parent = next((each.uid for each in metadata.owner_references or () if each.controller), None)
    if job is None:
        left_out = _count_pods_not_admitted(parsed) if isinstance(parsed, _Workload) else 0
        return GangOwner(metadata.uid, parent, (), None, not_admitted=left_out) if left_out else None
    annotations = metadata.annotations or {}
    owner = GangOwner(
        metadata.uid,
        parent,
        tuple(job_topology_requirements(annotations)),
        None,
        declines_gang=metadata.opts_out_of_gang,
        preference=preferred_topology_in(annotations),
    )
    if isinstance(job.reader, BatchJobReader):
        return _with_job_progress(owner, job, metadata)
    later = follower_spec_of_lws(job.facts) if kind == _LEADER_WORKER_SET and job.facts else None
    owner = replace(owner, later=later, stages=() if later else pod_creation_waves_of(job, metadata))
    return None if owner == GangOwner(metadata.uid, None, (), None) else owner


def _count_pods_not_admitted(workload: _Workload) -> int:
    asked = {each.name: each.count or 0 for each in workload.spec.pod_sets}
    admitted = (workload.status.admission or _Admission()).pod_set_assignments
    return sum(max(0, asked.get(each.name, 0) - each.count) for each in admitted if each.count is not None)


def _with_job_progress(owner: GangOwner, job: ParsedJob, metadata: TrimmedMetadata) -> GangOwner | None:
    """Return `owner` with the Pod counts of its batch Job; None if they cannot be parsed.

    Invalid containers are ignored, since the gang must still start as a whole.
    """
    try:
        spec, counts = name_spec_and_status(job.manifest)[1], read_job_counts(job.manifest)
        template, is_suspended = spec.at("template"), spec.fields.get("suspend") is True
        named = {**template.at("metadata").fields, "name": "", "namespace": metadata.namespace}
        group = {"schedulingGroup": template.at("spec").fields.get("schedulingGroup")}
        pod = decode_as({"metadata": named, "spec": group}, TrimmedPod)
    except ValueError:
        return None
    own = pod.spec.scheduling_group
    foreign = (each.gang for each in gang_refs_of(pod) if not each.owner)
    progress = BatchJobProgress(
        gang=f"{metadata.namespace}/{own.pod_group_name}" if own else next(foreign, None),
        created=metadata.creation_timestamp or "",
        ended=counts.ended,
        parallelism=0 if counts.ended is not None or is_suspended else counts.parallelism,
        completions=counts.completions,
        succeeded=counts.succeeded,
        failed_indexes=counts.failed_indexes,
        is_followed=(metadata.generation or 1) == 1 and not counts.failed_indexes,
    )
    return replace(owner, progress=progress, later=follower_spec_of_job(named.get("annotations") or {}))
