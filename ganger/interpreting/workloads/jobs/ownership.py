"""The owners of the objects in one namespace of a State: an index for each position."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.events.unchecked_names import sanitize_name, sanitize_owner_kind
from ganger.domain.kube.job_indexes import JOB_NAME, JOB_UID
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import (
    VOLCANO_JOB,
    OwnerMetadata,
    OwnerRef,
    guess_parents_by_name,
    normalize_kind,
)
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.undeclared_kinds import job_kinds_in

_MAX_DEPTH: Final = 16
"""No real job has so many levels."""

_NOT_CREATED: Final = b'"reason":"FailedCreate'


class JobNode:
    """A job, or a child object of a job, in the tree of owners.

    `read` is its stored object, or None if only references to it are known. `records` are the Pods and groups
    that it owns directly. `is_in_cycle` is true if its owner references form a cycle.
    """

    def __init__(self, ref: Ref, owner: OwnerRef, read: ReadObject | None) -> None:
        self.ref = ref
        self.owner = owner
        self.read = read
        self.parent: JobNode | None = None
        self.children: list[JobNode] = []
        self.records: list[Pod | Group] = []
        self.is_in_cycle = False

    @property
    def owner_chain(self) -> list[JobNode]:
        """This node and all its ancestors, upward."""
        return [self] if self.parent is None else [self, *self.parent.owner_chain]

    def subtree(self) -> Iterator[JobNode]:
        yield self
        for child in self.children:
            yield from child.subtree()


class OwnerChains:
    """Resolves the chain of owning jobs for single objects of a namespace, on demand.

    The callback `read` looks up a job by kind and name, and `maker_of` looks up the owners of a Pod.
    """

    def __init__(
        self,
        namespace: str,
        read: Callable[[tuple[str, str]], ReadObject | None],
        maker_of: Callable[[str], OwnerMetadata | None],
    ) -> None:
        self._namespace = namespace
        self._read = read
        self._maker_of = maker_of
        self._nodes: dict[tuple[str, str, bool], JobNode] = {}

    def owning_job(self, maker: OwnerMetadata, depth: int = 0) -> JobNode | None:
        """Return the job that owns an object, or None. If a Pod owns the object, use that Pod's job."""
        owner = maker.owners[0] if maker.owners else None
        if depth > _MAX_DEPTH:
            return None
        if owner is not None and owner.qualified != POD.name:
            return self._get_or_create_node(owner, maker, depth)
        pod = None if owner is None else self._maker_of(f"{POD.name}/{self._namespace}/{owner.name}")
        if pod is not None and (node := self.owning_job(pod, depth + 1)) is not None:
            return node
        labelled = OwnerMetadata((), maker.labels)
        for kind in READER_OF if maker.labels else ():
            for name in labelled.candidate_job_names(normalize_kind(kind)):
                if self._read((kind, name)) and not self._is_orphan(maker):
                    return self._get_or_create_node(OwnerRef(kind, name), maker, depth)
        return None

    def _is_orphan(self, maker: OwnerMetadata) -> bool:
        """Whether the object is left over from a deleted Job whose name a new Job has reused."""
        labels = dict(maker.labels)
        job = self._read(("Job.batch", labels.get(JOB_NAME, "")))
        return job is not None and job.uid not in (labels.get(JOB_UID, job.uid), job.key, "")

    def _get_or_create_node(self, owner: OwnerRef, below: OwnerMetadata, depth: int) -> JobNode:
        """Return an owner's JobNode, creating it and its ancestors. `below` is a child's metadata."""
        if "." not in owner.qualified:
            kinds = (kind for kind in READER_OF if kind.startswith(f"{owner.kind}."))
            owner = owner._replace(qualified=next(kinds, owner.kind))
        read = self._read((owner.qualified, owner.name))
        if read is not None and owner.uid and read.uid not in (owner.uid, read.key, ""):
            read = None
        key = owner.qualified, owner.name, read is None
        if key in self._nodes:
            return self._nodes[key]
        is_ambiguous = owner.qualified == VOLCANO_JOB and self._read(("Job.batch", owner.name))
        ref = Ref(owner.qualified if is_ambiguous else owner.kind, self._namespace, owner.name)
        node = self._nodes[key] = JobNode(ref, owner._replace(uid=read.uid) if read else owner, read)
        parent = self._find_parent(node, below, depth + 1)
        if parent is not None and node in parent.owner_chain:
            for each in parent.owner_chain:
                each.is_in_cycle = True
        elif parent is not None and len(parent.owner_chain) < _MAX_DEPTH:
            node.parent = parent
            parent.children.append(node)
        return node

    def _find_parent(self, node: JobNode, below: OwnerMetadata, depth: int) -> JobNode | None:
        if node.read is not None:
            maker = _owners_of_job(node.read.body)
            return self.owning_job(maker, depth) if maker.owners else None
        named = (
            each for each in guess_parents_by_name(node.owner) if self._read((each.qualified, each.name))
        )
        above = below.parent_by_labels(node.owner) or next(named, None)
        return None if above is None else self._get_or_create_node(above, below, depth)


@bounded_cache(4096, key_bytes=4096)
def _owners_of_job(body: bytes) -> OwnerMetadata:
    """Each copy of a State, and each past moment, builds its index from mostly the same jobs."""
    return OwnerMetadata.from_metadata(msgspec.json.decode(body)["metadata"])


class OwnershipIndex(OwnerChains):
    """The owner trees of all jobs in a namespace. `node_of` maps each Pod and group to its direct owner.

    `refused` lists the jobs that are known only from a FailedCreate Event.
    """

    def __init__(
        self,
        namespace: str,
        read: Mapping[tuple[str, str], ReadObject],
        owned: Mapping[str, _RecordWithOwners],
        refused: Sequence[OwnerRef],
    ) -> None:
        self.node_of: dict[str, JobNode] = {}
        self.members: dict[str, list[Pod]] = {}
        """The Pods that name each PodGroup, also those that have ended."""
        super().__init__(namespace, read.get, lambda pod: owned[pod].maker if pod in owned else None)
        for (kind, name), found in sorted(read.items()):
            self._get_or_create_node(OwnerRef(kind, name, found.uid), OwnerMetadata((), ()), 0)
        self._add(owned.values())
        known = {node.owner.uid for node in self._nodes.values()}
        for owner in refused:
            if owner.uid not in known:
                self._get_or_create_node(owner, OwnerMetadata((), ()), 0)
        self.has_pod_owners = any(_is_owned_by_pod(each.maker) for each in owned.values())
        self._maker_of = lambda _: None  # it would retain `made` in memory

    @cached_property
    def jobs(self) -> dict[Ref, JobNode]:
        """An object that was read hides what is left of an earlier one with its name."""
        jobs: dict[Ref, JobNode] = {}
        for node in sorted(self._nodes.values(), key=lambda each: each.read is None):
            jobs.setdefault(node.ref, node)
        return jobs

    def _add(self, owned: Iterable[_RecordWithOwners]) -> None:
        """File Pods and groups under their owners."""
        direct: dict[OwnerMetadata, JobNode | None] = {}
        for record, maker in owned:
            if isinstance(record, Pod) and record.group is not None:
                self.members.setdefault(record.group, []).append(record)
            if maker not in direct:
                direct[maker] = self.owning_job(maker)
            if (node := direct[maker]) is not None:
                node.records.append(record)
                self.node_of[record.subject] = node

    def follow(self, changes: Sequence[_Change], makers: OwnerLookup) -> bool:
        """File new and changed records. Return False if the index must be built again instead."""
        added, changed = [], {}
        owned = makers.pair_with_owners([each.record for each in changes])
        for change, (record, maker) in zip(changes, owned, strict=True):
            if change.is_new and (self.has_pod_owners or _is_owned_by_pod(maker)):
                return False
            if change.is_new:
                added.append(_RecordWithOwners(record, maker))
            elif change.has_new_manifest and self.owning_job(maker) is not self.node_of.get(record.subject):
                return False
            else:
                changed[record.subject] = record
        self._replace(changed)
        self._add(added)
        vars(self).pop("jobs", None)
        return True

    def _replace(self, changed: Mapping[str, Pod | Group]) -> None:
        """A State that shares its Pods with a copy replaces each Pod that it changes."""
        pods = {subject: each for subject, each in changed.items() if isinstance(each, Pod)}
        for group in {pod.group for pod in pods.values() if pod.group is not None}:
            self.members[group] = [pods.get(each.subject, each) for each in self.members[group]]
        for node in {self.node_of[subject] for subject in changed if subject in self.node_of}:
            node.records = [changed.get(each.subject, each) for each in node.records]


def _is_owned_by_pod(maker: OwnerMetadata) -> bool:
    return bool(maker.owners) and maker.owners[0].qualified == POD.name


class _RecordWithOwners(NamedTuple):
    record: Pod | Group
    maker: OwnerMetadata


class _Change(NamedTuple):
    record: Pod | Group
    is_new: bool
    has_new_manifest: bool


class _ObjectsByNamespace:
    """A State's Pods, groups and job objects by namespace, with the ownership indexes built so far."""

    def __init__(self, state: State) -> None:
        self.indexes: dict[str, OwnershipIndex] = {}
        self._take_objects(state)

    def _take_objects(self, state: State) -> None:
        self._position = state.position
        self._filed: list[list[Pod | Group]] = [
            list(kind.values()) for kind in (state.composites, state.groups, state.pods)
        ]
        self._groups_of_pods = list(map(attrgetter("group"), self._filed[-1]))
        self.read: dict[str, dict[tuple[str, str], ReadObject]] = defaultdict(dict)
        for kind in job_kinds_in(state):
            for found in list(state.read_objects.get(kind, {}).values()):
                namespace, _, name = found.key.partition("/")
                self.read[namespace][kind, name] = found
        self.refused: dict[str, list[OwnerRef]] = defaultdict(list)
        read_kinds = {POD.name, *(kind.partition(".")[0] for kind in state.read_objects)}
        for found in list(state.read_objects.get(KUBE_EVENT.name, {}).values()):
            if _NOT_CREATED in found.body and (about := found.manifest["about"])["kind"] not in read_kinds:
                owner = OwnerRef(
                    sanitize_owner_kind(about["kind"]), sanitize_name(about["name"]), about["uid"]
                )
                self.refused[found.key.partition("/")[0]].append(owner)

    @cached_property
    def records(self) -> dict[str, list[Pod | Group]]:
        records: dict[str, list[Pod | Group]] = defaultdict(list)
        for record in chain(*self._filed):
            records[record.namespace].append(record)
        return records

    def follow(self, state: State, makers: OwnerLookup) -> None:
        """Move on to a later position of the same State, and keep the indexes that are easy to update."""
        position, filed, read, refused = self._position, self._filed, self.read, self.refused
        groups = self._groups_of_pods
        self._take_objects(state)
        vars(self).pop("records", None)
        changes = _changes_by_namespace(filed, self._filed, position)
        if changes is None or self._groups_of_pods[: len(groups)] != groups:
            self.indexes.clear()
            return
        jobs = (read, self.read), (refused, self.refused)
        for name, index in list(self.indexes.items()):
            has_same_jobs = all(old.get(name) == new.get(name) for old, new in jobs)
            if not has_same_jobs or (name in changes and not index.follow(changes[name], makers)):
                del self.indexes[name]


def _changes_by_namespace(
    earlier: Sequence[Sequence[Pod | Group]], later: Sequence[Sequence[Pod | Group]], position: int
) -> dict[str, list[_Change]] | None:
    """Compare the records of each kind with those at `position`. Return None if one was deleted."""
    changes = defaultdict(list)
    for before, after in zip(earlier, later, strict=True):
        if len(after) < len(before):
            return None
        pairs = zip(before, after, strict=False)
        for old, new in [(old, new) for old, new in pairs if old is not new or new.manifest > position]:
            if (old.key, old.kept_uid) != (new.key, new.kept_uid):
                return None
            changes[new.namespace].append(_Change(new, False, new.manifest > position))
        for new in after[len(before) :]:
            changes[new.namespace].append(_Change(new, True, True))
    return changes


@dataclass
class _Upkeep:
    """What a State needs to update its indexes. Without `makers`, they are built again at each position."""

    makers: OwnerLookup | None = None
    last: _ObjectsByNamespace | None = None


@once_per_state
def _namespaces(state: State) -> _ObjectsByNamespace:
    upkeep = state.cached(_Upkeep, None, _Upkeep)
    last, upkeep.last = upkeep.last, None  # an update that fails leaves nothing to build on
    if last is None or upkeep.makers is None:
        last = _ObjectsByNamespace(state)
    else:
        last.follow(state, upkeep.makers)
    upkeep.last = last
    return last


def keep_ownership_indexes(state: State, makers: OwnerLookup) -> None:
    """Update the indexes of a State as it moves on, instead of building them again at each position.

    That changes them in place, so no other thread may ever use `state`.
    """
    state.cached(_Upkeep, None, _Upkeep).makers = makers


def ownership_index_for(state: State, makers: OwnerLookup, namespace: str) -> OwnershipIndex:
    """Return the cached OwnershipIndex of a namespace, built from that namespace's manifests alone."""
    namespaces = _namespaces(state)
    if namespace not in namespaces.indexes:
        made = makers.pair_with_owners(namespaces.records.get(namespace, ()))
        by_subject = {record.subject: _RecordWithOwners(record, maker) for record, maker in made}
        namespaces.indexes[namespace] = OwnershipIndex(
            namespace,
            namespaces.read.get(namespace, {}),
            by_subject,
            sorted(namespaces.refused.get(namespace, ())),
        )
    return namespaces.indexes[namespace]


def pods_and_groups_in(state: State, namespace: str) -> Sequence[Pod | Group]:
    return _namespaces(state).records.get(namespace, ())


def namespaces_in(state: State) -> list[str]:
    """The namespaces that have a Pod, a group or the object of a job, sorted."""
    known = _namespaces(state)
    return sorted({*known.records, *known.read, *known.refused})
