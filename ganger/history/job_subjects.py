"""The objects that a job has ever had: its own, the jobs below it, its Workloads, groups and Pods.

The log has no index by owner. But controllers name what they make after the job. So the objects with its name
in theirs are read, except those named after another such job, and their owner references decide.
A Pod with another name counts only while it exists, or by its group.

A search for a part of a name reads all names of the namespace. Most jobs need no search, since the names of
their objects begin with the job's name, or with a known word before it.
"""

import re
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from itertools import product
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.events import Added, ObjectObserved, PodAdded
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, WORKLOAD
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.history.lives import log_subject_of_job
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata, guess_parents_by_name, normalize_kind
from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView

NAME_PREFIX_LENGTH: Final = 40
"""Controllers cut a long name to fit their suffix. So many characters stay."""
_COUNT: Final = re.compile(r'"(?:completions|replicas)":(\d+)')
_ALL: Final = 2**31 - 1
_JOB_KINDS: Final = frozenset(each.declared.kind.name for each in READERS)
_GROUP_KINDS: Final = frozenset((POD_GROUP.name, COMPOSITE_POD_GROUP.name, WORKLOAD.name))
_OWNED_KINDS: Final = _JOB_KINDS | _GROUP_KINDS | {POD.name}
_KINDS_WITH_USUAL_NAMES: Final = _JOB_KINDS - {"AppWrapper", "SparkApplication"}
"""The user chooses the names of an AppWrapper's components, and of Spark's Pods."""
_GROUP_NAME_PREFIXES: Final = ("", "pg-", "ray-")
"""KAI and KubeRay put a word before the job's name. Kueue and others put the owner's kind there."""
_PLACEHOLDER_PREFIX: Final = "tg-"
"""YuniKorn names a placeholder Pod after the application's id, which is often the job's name."""


class _OwnedObject(NamedTuple):
    """An object with its owners and, for a Pod, its PodGroup, each as `Kind/namespace/name`."""

    subject: str
    owners: frozenset[str]
    group: str | None


def subjects_of_job(cluster: ClusterView, job: Ref, state: State | None = None) -> list[str]:
    """Return `Kind/namespace/name` of each object that the job has ever had, the job itself first.

    A caller that has a `state` of its own for the log's end needs no lock of the cluster.
    """
    current = _current_subjects(cluster, job) if state is None else _subjects_in(cluster, state, job)
    subjects = dict.fromkeys([log_subject_of_job(job), *current])
    others = set(_objects_named_after(cluster, job, subjects))
    while owned := {each for each in others if not each.owners.isdisjoint(subjects)}:
        others -= owned
        subjects |= dict.fromkeys(
            sorted(name for each in owned for name in (each.subject, each.group) if name)
        )
    has_own_events = next(cluster.log.history(log_subject_of_job(job), limit=1), None) is not None
    return list(subjects)[0 if has_own_events else 1 :]


def find_owning_job(cluster: ClusterView, child: Ref, kind: str | None, name: str) -> Ref:
    """Return the job `kind/name` if the log shows that it owns this Pod or group; else return `child`.

    This finds a job whose own object was never recorded, and whose Pods are gone. None is any kind.
    """
    for stored in cluster.log.history(child.subject):
        if stored.type == f"{child.kind}Added":
            maker = OwnerMetadata.from_metadata(cluster.manifest_at(stored.position)["metadata"])
            for owner in maker.owners:
                for each in (owner, maker.parent_by_labels(owner), *guess_parents_by_name(owner)):
                    if each is None or each.name != name:
                        continue
                    if kind is None or normalize_kind(kind) == normalize_kind(each.qualified):
                        return Ref(each.kind, child.namespace, name)
    return child


def pods_named_after(cluster: ClusterView, job: Ref) -> list[str]:
    """Return the subjects of all Pods whose names begin with the job's, except those of other such jobs."""
    stem = f"{job.namespace}/" + f"{job.name}-"[:NAME_PREFIX_LENGTH]
    pods = cluster.log.subjects_with_prefix(f"{POD.name}/{stem}")
    similar = cluster.log.subjects_with_prefix(f"{job.kind.partition('.')[0]}/{stem}") if pods else []
    if not similar:
        return pods
    others = _other_jobs_with_own_names(cluster, job, [Ref.parse(each).name for each in similar])
    return [pod for pod in pods if not _is_named_after(others, Ref.parse(pod).name, is_pod=True)]


def _current_subjects(cluster: ClusterView, job: Ref) -> list[str]:
    with cluster.lock:
        cluster.refresh()
        return _subjects_in(cluster, cluster.state, job)


def _subjects_in(cluster: ClusterView, state: State, job: Ref) -> list[str]:
    view = view_of(state, cluster.manifests_at, job, OwnerLookup.for_cluster(cluster))
    parts = [log_subject_of_job(part.ref) for part in view.parts]
    return [*(group.subject for group in view.groups), *(pod.subject for pod in view.pods), *parts]


def _objects_named_after(cluster: ClusterView, job: Ref, current: Iterable[str]) -> Iterator[_OwnedObject]:
    log = cluster.log
    own_kind = job.kind.partition(".")[0]
    refs = [Ref.parse(each) for each in sorted(_subjects_with_name_of(log, job, current))]
    others = _other_jobs_with_own_names(cluster, job, [ref.name for ref in refs if ref.kind == own_kind])
    subjects = [
        ref.subject
        for ref in refs
        if ref.kind in _OWNED_KINDS and not _is_named_after(others, ref.name, is_pod=ref.kind == POD.name)
    ]
    for subject, stored in log.events_with_their_subject(subjects, until=log.head().position):
        if stored.type in (f"{subject.partition('/')[0]}Added", ObjectObserved.__name__):
            added = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(added, PodAdded | Added | ObjectObserved)
            if added.key == subject.partition("/")[2]:
                metadata = msgspec.json.decode(added.object).get("metadata", {})
                group = added.group if isinstance(added, PodAdded) else None
                yield _OwnedObject(
                    subject, owner_subjects(metadata, job), group and f"{POD_GROUP.name}/{group}"
                )


def _subjects_with_name_of(log: LogReader, job: Ref, current: Iterable[str]) -> set[str]:
    """Return the objects with the job's name in theirs.

    The usual names are enough, unless the job's `current` objects or its own events show another name.
    """
    own_kind = job.kind.partition(".")[0]
    part = job.name[:NAME_PREFIX_LENGTH]
    if own_kind in _KINDS_WITH_USUAL_NAMES:
        usual = _subjects_with_usual_names(log, own_kind, job.namespace, part)
        related = set(current)
        for stored in log.history(log_subject_of_job(job)):
            related.update(decode_line(stored.line).subjects)
        unusual = map(Ref.parse, related - usual - {log_subject_of_job(job)})
        if not any(ref.kind in _OWNED_KINDS and part in ref.name for ref in unusual):
            return usual
    return {
        f"{kind}/{key}"
        for kind in _OWNED_KINDS | {own_kind}
        for key in log.search_object_keys(kind, part, page=_ALL, namespace=job.namespace)
    }


def _subjects_with_usual_names(log: LogReader, job_kind: str, namespace: str, name: str) -> set[str]:
    subjects = set(log.subjects_with_prefix(f"{POD.name}/{namespace}/{_PLACEHOLDER_PREFIX}{name}"))
    for kind in _OWNED_KINDS - _GROUP_KINDS:
        subjects.update(log.subjects_with_prefix(f"{kind}/{namespace}/{name}"))
    owner_kinds = {job_kind, *(subject.partition("/")[0] for subject in subjects)}
    prefixes = [*_GROUP_NAME_PREFIXES, *(f"{kind.lower()}-" for kind in owner_kinds)]
    for kind, prefix in product(_GROUP_KINDS, prefixes):
        subjects.update(log.subjects_with_prefix(f"{kind}/{namespace}/{prefix}{name}"))
    return subjects


def _other_jobs_with_own_names(cluster: ClusterView, job: Ref, names: Sequence[str]) -> set[str]:
    """Return those of `names`, jobs of the same kind, after which no object of `job` can be named.

    The Pod `train-1-x` may have the index 1 of `train`, and `train-worker-0` its role `worker`.
    """
    if not (
        versions := b" ".join(each.line for each in cluster.log.history(log_subject_of_job(job)))
        .decode()
        .lower()
    ):
        return set()
    indexes = max(map(int, _COUNT.findall(versions)), default=0)

    def may_be_own(name: str) -> bool:
        word = name.removeprefix(f"{job.name}-").partition("-")[0]
        is_known = int(word) < indexes if word.isdecimal() else word in versions
        return f"{job.name}-".startswith(f"{name}-") or (name.startswith(f"{job.name}-") and is_known)

    return {name for name in names if not may_be_own(name)}


def _is_named_after(jobs: Container[str], name: str, *, is_pod: bool) -> bool:
    """Whether `name` is that of one of `jobs` with a suffix. Kueue also puts the job's kind before it."""
    stem = name.rpartition("-")[0] if is_pod else name
    while stem and stem not in jobs and (is_pod or stem.partition("-")[2] not in jobs):
        stem = stem.rpartition("-")[0]
    return bool(stem)


def owner_subjects(metadata: Mapping[str, Any], job: Ref) -> frozenset[str]:
    """Return an object's owners, plus `job` if its labels or names point to that job as indirect owner.

    Labels and names count because the owners between the object and the job may not have been read.
    """
    maker = OwnerMetadata.from_metadata(metadata)
    named = (
        [log_subject_of_job(job)] if job.name in maker.candidate_job_names(normalize_kind(job.kind)) else []
    )
    return frozenset((*named, *(f"{each.kind}/{job.namespace}/{each.name}" for each in maker.owners)))
