"""The fold from events to the rows of a report.

Each Pod, group and object of a job is a *member* of one TrackedJob. It is filed when it is first seen, by the
rules of `job_of`. Objects arrive in any order, so a member is filed again when its group or an owner arrives
later. A job that loses its last member in that way never was one, and leaves its past to the other job.

A row is closed when its job has no member left, or when the log has seen it run and end for good.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache, partial
from operator import attrgetter
from typing import Any, Final

import msgspec
from msgspec import UNSET

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.log import events as ev
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import COMPOSITE, DISRUPTION_TARGET, POD_GROUP, Group, Pod
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.reducer import fold
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import moment, read_metadata
from ganger.live.jobs.makers import Makers
from ganger.live.jobs.owners import Maker, Owner
from ganger.live.jobs.ownership import OwnerLines
from ganger.live.jobs.registry import READER_OF
from ganger.live.jobs.viewing import root_of
from ganger.live.observing.verdicts import ADMITTED
from ganger.live.read_kinds.kueue import LOCAL_QUEUE
from ganger.live.reading.other_kinds import other_kind_named
from ganger.queries.observed_preemptions import PREEMPTION_REASONS
from ganger.queries.report.gpu_counts import GpuCounts
from ganger.queries.report.parts import ON_NODE, QUEUED_KINDS, UNREADABLE, Part, PodLife, Seen
from ganger.queries.report.rows import Capacity, JobRow, Period
from ganger.queries.report.tracked_job import TrackedJob
from ganger.worker.cluster import Cluster

FORMAT: Final = 2
"""Of the rows and of what `save` gives. Raise it when the same log gives others."""

_NAMES_JOB: Final = re.compile(rb'"ownerReferences"|"labels"')
_OLD_US: Final = 3600 * SECOND
_SERVICES: Final = ("Deployment/", "LeaderWorkerSet/", "ReplicaSet/", "StatefulSet/")


class _Saved(msgspec.Struct):
    """`unsettled` are the ids of the jobs that events with the last time have changed."""

    jobs: dict[str, TrackedJob] = {}
    unsettled: dict[str, None] = {}
    closed: list[JobRow] = []
    gpus: GpuCounts = msgspec.field(default_factory=GpuCounts)
    node_of_slice: dict[str, str] = {}
    last_id: int = 0


class _Owners(msgspec.Struct, gc=False, rename={"owners": "ownerReferences"}):
    owners: msgspec.Raw = msgspec.Raw(b"[]")


class _Owned(msgspec.Struct, gc=False):
    metadata: _Owners


_decode_owned: Final = msgspec.json.Decoder(_Owned).decode


class JobTracker:
    """Begins at `state`, which it then changes. `saved` is what `save` gave at the position of `state`."""

    FORMAT: Final = FORMAT

    def __init__(self, cluster: Cluster, state: State, saved: bytes | None = None) -> None:
        self.state = state
        self._kept = kept = _Saved() if saved is None else msgspec.json.decode(saved, type=_Saved)
        self._job_of = {each: job for job in kept.jobs.values() for each in (*job.pods, *job.parts)}
        self._named: dict[str, list[TrackedJob]] = {}
        self._awaiting: dict[str, list[TrackedJob]] = {}
        for job in kept.jobs.values():
            self._named.setdefault(job.subject, []).append(job)
            for pod in job.awaited:
                self._awaiting.setdefault(pod, []).append(job)
        self._seen = self._seen_at(state.at)
        if saved is None and state.position:
            self._begin(cluster)

    def follow(self, events: Iterable[ev.Event]) -> None:
        """Fold `events` into the State, and note what they do. Raises CorruptLog as `fold` does."""
        fold(self.state, self._noting(events))

    def take_closed(self) -> tuple[list[JobRow], list[Capacity]]:
        """The rows that can never change again, and the new steps of the capacity. Both are forgotten."""
        kept = self._kept
        taken, kept.closed, kept.gpus.steps = (kept.closed, kept.gpus.steps), [], []
        return taken

    def open_rows(self) -> list[JobRow]:
        """The rows of all jobs that are not closed."""
        return [self._open_row(job) for job in self._kept.jobs.values()]

    def id_of(self, record: Pod | Group) -> str | None:
        """The id of the row of its job; None once that is closed."""
        job = self._job_of.get(record.subject)
        return None if job is None else job.id

    def save(self) -> bytes:
        return msgspec.json.encode(self._kept)

    def _open_row(self, job: TrackedJob) -> JobRow:
        other = job.unsettled_copy()
        if job.id in self._kept.unsettled:
            other.settle()
        return self._row(other)

    def _row(self, job: TrackedJob) -> JobRow:
        queue = job.queue
        if not queue and job.local_queue:
            key = f"{job.subject.split('/')[1]}/{job.local_queue}"
            if (found := self.state.read_objects.get(LOCAL_QUEUE.name, {}).get(key)) is not None:
                queue = found.manifest.get("spec", {}).get("clusterQueue", "")
        return job.row(queue)

    # The fold

    def _seen_at(self, at: int) -> Seen:
        is_list = self.state.observed is not None and self.state.observed.source == "objects"
        return Seen(at, 0) if is_list else Seen(at)

    def _begin(self, cluster: Cluster) -> None:
        """Take what the State has as a list."""
        state = self.state
        for node in sorted(state.node_records):
            self._kept.gpus.count_node(state, node, state.at, is_late=True)
        for kind, objects in sorted(state.read_objects.items()):
            for key in sorted(objects) if _is_job_kind(kind) else ():
                self._add_object(kind, objects[key])
        groups = sorted([*state.composites.values(), *state.groups.values()], key=lambda each: each.arrival)
        manifests = cluster.manifests_at([group.manifest for group in groups]) if groups else {}
        for group in groups:
            self._add_group(group, manifests[group.manifest])
        pods = sorted(state.pods.values(), key=lambda each: each.arrival)
        for pod, maker in Makers(cluster.manifests_at, {}).each(pods):
            assert isinstance(pod, Pod)
            life = self._add_pod(pod, maker)
            if (said := pod.disruption) and said.status == "True" and said.reason in PREEMPTION_REASONS:
                life.preempted = said.since

    def _noting(self, events: Iterable[ev.Event]) -> Iterator[ev.Event]:
        """`events`. When the next one is asked for, `fold` has taken the last one, which is then noted."""
        for event in events:
            if event.at != self._seen.at:
                self._settle()
                self._seen = self._seen_at(event.at)
            yield event
            if (note := _NOTES.get(type(event.payload))) is not None:
                note(self, event.payload)

    def _settle(self) -> None:
        kept = self._kept
        for job in [kept.jobs[each] for each in kept.unsettled]:
            job.settle()
            if job.ended is not None and (not (job.pods or job.parts) or self._is_final(job)):
                kept.closed.append(self._row(job))
                self._forget(job)
        kept.unsettled.clear()

    def _is_final(self, job: TrackedJob) -> bool:
        """The rest of a list can still bring Pods of a job that ended earlier."""
        if job.started is None or job.ended != self._seen.at:
            return False
        if job.subject.startswith(f"{POD.name}/"):
            return True
        return any(part.is_top and part.ended and not part.is_group for part in job.parts.values())

    def _touch(self, job: TrackedJob, at: int) -> None:
        self._kept.unsettled[job.id] = None
        if at > job.changed:
            job.changed = at

    # Which job a member belongs to

    def _job_for(self, subject: str, maker: Maker) -> TrackedJob:
        """The job of a member. That of the object of a job has itself as its `maker`."""
        if not (maker.owners or maker.labels):
            return self._job_without_owner(subject)
        namespace, unseen = subject.split("/")[1], list[str]()
        if maker.owners and subject not in self._job_of:  # most often the owner is a member already
            kind, name, uid = maker.owners[0]
            owner = f"{kind}/{namespace}/{name}"
            job = self._job_of.get(owner) if "." in kind else None
            if job is not None and job.parts[owner].maker.owners[0].uid == uid:
                return job

        def maker_of(pod: str) -> Maker | None:
            if pod not in self._job_of:
                unseen.append(pod)
                return None
            return self._job_of[pod].pods[pod].maker

        node = OwnerLines(namespace, partial(self._object, namespace), maker_of).owning(maker)
        if node is None:
            job = self._job_without_owner(subject)
        else:
            top = node.line[-1]
            job = self._job_named(f"{top.ref.kind}/{namespace}/{top.ref.name}", top.owner.uid)
        for pod in unseen:
            if pod not in job.awaited:
                job.awaited += (pod,)
                self._awaiting.setdefault(pod, []).append(job)
        return job

    def _job_without_owner(self, subject: str) -> TrackedJob:
        kind, _, key = subject.partition("/")
        record = self.state.pods[key] if kind == POD.name else self.state.groups_of(kind)[key]
        if isinstance(record, Pod) and (job := self._job_of.get(f"{POD_GROUP}/{record.group}")) is not None:
            return job
        root = root_of(self.state, record) or record
        return self._job_of.get(root.subject) or self._job_named(root.subject, root.uid)

    def _object(self, namespace: str, named: tuple[str, str]) -> ReadObject | None:
        kind, name = named
        found = self.state.read_objects.get(kind, {}).get(f"{namespace}/{name}")
        return found if found is not None and _is_job_kind(kind) else None

    def _job_named(self, subject: str, uid: str) -> TrackedJob:
        """With another uid, a name is that of another job."""
        named = self._named.setdefault(subject, [])
        for job in reversed(named):
            if job.uid == uid or not uid or not (job.uid or job.is_deleted):
                job.uid = job.uid or uid
                return job
        self._kept.last_id += 1
        job = TrackedJob(f"{self.state.position}-{self._kept.last_id}", subject, uid)
        self._kept.jobs[job.id] = job
        named.append(job)
        return job

    def _file(self, subject: str, member: PodLife | Part, job: TrackedJob) -> None:
        self._job_of[subject] = job
        if isinstance(member, PodLife):
            job.pods[subject] = member
            job.count(member, 1)
            job.begin_by(member.created)
            self._touch(job, member.bound or member.created)
            return
        job.parts[subject] = member
        job.born = min(job.born or member.created, member.created)
        if not member.is_standing:
            job.begin_by(member.created)
        self._touch(job, member.created)

    def _file_again(self, subject: str, new: TrackedJob | None = None) -> None:
        if (old := self._job_of.get(subject)) is None:
            return
        member = old.pods.get(subject) or old.parts[subject]
        new = new or self._job_for(subject, member.maker)
        if new is old:
            return
        self._take_out(subject, old, 0)
        if isinstance(member, Part):
            member.is_top = False
        self._file(subject, member, new)
        self._touch(new, old.changed)
        if not (old.pods or old.parts):
            new.preempted += old.preempted
            new.allocated += old.allocated
            new.lost += old.lost
            new.undated += old.undated
            new.is_old_service |= old.is_old_service
            self._kept.unsettled.pop(old.id)
            self._forget(old)

    def _take_out(self, subject: str, job: TrackedJob, at: int) -> None:
        del self._job_of[subject]
        if job.parts.pop(subject, None) is None:
            job.count(job.pods.pop(subject), -1)
        self._touch(job, at)

    def _forget(self, job: TrackedJob) -> None:
        del self._kept.jobs[job.id]
        for subject in (*job.pods, *job.parts):
            del self._job_of[subject]
        for index, key in ((self._named, job.subject), *((self._awaiting, pod) for pod in job.awaited)):
            if others := [each for each in index.pop(key) if each is not job]:
                index[key] = others

    def _gone(self, subject: str) -> None:
        if (job := self._job_of.get(subject)) is None:
            return
        if job.started is None and job.id in self._kept.unsettled:
            job.settle()  # it may have started at this very time
        pod, at = job.pods.get(subject), self._seen.at
        if pod is not None and pod.stage == ON_NODE:
            job.release(pod, pod.bound or at, at)
        if pod is None and (part := job.parts[subject]).is_top:
            job.is_deleted = True
            if job.started is None and part.ran is not None:
                row = job.unsettled_copy().row("")
                job.bound, job.started, job.waiting = row.bound, row.started, list(row.waiting)
        self._take_out(subject, job, at)

    # Pods

    def _pod_added(self, added: ev.PodAdded) -> None:
        pod = self.state.pods[added.key]
        self._add_pod(pod, _maker_in(added.object, pod.labels))

    def _add_pod(self, pod: Pod, maker: Maker) -> PodLife:
        seen, subject = self._seen, pod.subject
        life = PodLife(
            maker, seen.when(pod.created_us), pod.group, gpus=self._kept.gpus.of_pod(self.state, pod)
        )
        life.read(pod, seen)
        job = self._job_for(subject, maker)
        self._file(subject, life, job)
        if life.stage > ON_NODE and life.bound is not None and life.gpus:
            end = job.ended_by(life, LATEST)
            job.undated += (Period(life.bound, None if end == LATEST else end, life.gpus),)
        if maker.owners:
            job.is_old_service |= maker.owners[0].kind == "DaemonSet" or (
                self._is_old_service(job.subject, life.created)
            )
            self._adopt_group(pod, job)
        for early in sorted(self._awaiting.pop(subject, ()), key=attrgetter("id")) if self._awaiting else ():
            early.awaited = tuple(each for each in early.awaited if each != subject)
            for member in (*early.parts, *early.pods):
                self._file_again(member)
        return life

    def _is_old_service(self, subject: str, created: int) -> bool:
        """Whether the log first sees a service so late that its first Pods may have been replaced."""
        return created < self._seen.at - _OLD_US and subject.startswith(_SERVICES)

    def _adopt_group(self, pod: Pod, job: TrackedJob) -> None:
        """A group without an owner belongs to the job that makes its Pods."""
        if pod.group is None or self._job_of.get(f"{POD_GROUP}/{pod.group}") is job:
            return
        root = root_of(self.state, pod)
        own = None if root is None else self._job_of.get(root.subject)
        if root is not None and own is not None and own.subject == root.subject and not own.pods:
            for subject in list(own.parts):
                self._file_again(subject, job)

    def _pod_updated(self, updated: ev.PodUpdated) -> None:
        life = self._pod_changed(updated.key)
        if life is None:
            return
        if updated.spared:
            life.preempted = None
        had_owner = bool(life.maker.owners)
        if updated.object is not UNSET and not had_owner:
            life.maker = _maker_in(updated.object, self.state.pods[updated.key].labels)
        if updated.group not in (None, life.group) or (life.maker.owners and not had_owner):
            life.group = updated.group or life.group
            self._join_group(self.state.pods[updated.key])

    def _join_group(self, pod: Pod) -> None:
        self._file_again(pod.subject)
        if (job := self._job_of.get(pod.subject)) is not None:
            self._adopt_group(pod, job)

    def _pod_changed(self, key: str) -> PodLife | None:
        subject = f"Pod/{key}"
        if (job := self._job_of.get(subject)) is None:
            return None
        life, pod, seen = job.pods[subject], self.state.pods[key], self._seen
        stage, bound, started = life.stage, life.bound, life.started
        job.count(life, -1)
        if bound is None and self.state.devices.classes:  # its claims may have come meanwhile
            life.gpus = self._kept.gpus.of_pod(self.state, pod)
        life.read(pod, seen)
        job.count(life, 1)
        if stage != life.stage or started != life.started:
            self._touch(job, life.bound or 0 if life.stage == ON_NODE else seen.at)
            if stage <= ON_NODE and life.stage != ON_NODE and (since := life.bound or bound):
                job.release(life, since, seen.at)
        return life

    def _pod_evicted(self, evicted: ev.PodEvicted) -> None:
        if (life := self._pod_changed(evicted.pod)) is not None and not evicted.released:
            life.preempted = self._seen.when(evicted.at)

    def _verdict(self, verdict: ev.VerdictObserved) -> None:
        if (job := self._job_of.get(verdict.subject)) is None:
            return
        at, is_true = self._seen.when(verdict.since), verdict.status == "True"
        if (life := job.pods.get(verdict.subject)) is not None:
            if is_true and verdict.reason in PREEMPTION_REASONS:
                if life.preempted is None and life.stage > ON_NODE and life.bound is not None:
                    job.note_loss(life, life.bound, at)  # its end was seen first
                life.preempted = life.preempted or at
            elif verdict.condition == DISRUPTION_TARGET and not is_true:
                life.preempted = None
        elif verdict.condition == ADMITTED:
            part = job.parts[verdict.subject]
            if verdict.reason in PREEMPTION_REASONS and part.admitted and not part.holds:
                part.preemptions += 1
                job.preempt(at, verdict.subject.partition("/")[2])
            if part.holds == is_true:
                part.hold(not is_true, self._seen)
                self._touch(job, at)

    # Groups and the objects of jobs

    def _group_seen(self, seen: ev.Added | ev.Updated) -> None:
        group = self.state.groups_of(ev.kind_of(seen))[seen.key]
        if isinstance(seen, ev.Added):
            is_plain = not group.foreign and _NAMES_JOB.search(seen.object) is None
            self._add_group(group, {"metadata": {}} if is_plain else msgspec.json.decode(seen.object))
        elif (job := self._job_of.get(group.subject)) is not None and seen.object is not UNSET:
            self._read_group(job, group, msgspec.json.decode(seen.object))

    def _add_group(self, group: Group, manifest: Mapping[str, Any]) -> None:
        state, subject = self.state, group.subject
        part = Part(Maker.of(manifest["metadata"]), self._seen.when(group.created_us), is_group=True)
        job = self._job_for(subject, part.maker)
        part.is_top = job.subject == subject
        self._file(subject, part, job)
        self._read_group(job, group, manifest)
        for kind in QUEUED_KINDS if group.foreign else ():
            self._queued_seen(kind, group.key)
        for below in _groups_in(state.forest.tree(group)) if group.kind == COMPOSITE else (group,):
            if below is not group and below.subject in self._job_of:
                self._job_of[below.subject].parts[below.subject].needs = 0
                self._file_again(below.subject)
            if below.kind == POD_GROUP and (members := state.members.get(below.key)) is not None:
                for key in sorted((*members.pending, *members.bound, *members.foreign)):
                    self._join_group(state.pods[key])

    def _read_group(self, job: TrackedJob, group: Group, manifest: Mapping[str, Any]) -> None:
        if group.foreign:
            job.parts[group.subject].read_group(self.state, manifest["spec"])
        root = group if group.parent is None else root_of(self.state, group) or group
        if (above := self._job_of.get(root.subject)) is not None:
            needs = root.min_count if root.kind == POD_GROUP else _needs(self.state.forest.tree(root))
            above.parts[root.subject].needs = needs
        self._touch(job, 0)

    def _queued_seen(self, kind: str, key: str) -> None:
        found = self.state.read_objects.get(kind, {}).get(key)
        group = self.state.composites.get(key) or self.state.groups.get(key)
        if found is None or group is None or (job := self._job_of.get(group.subject)) is None:
            return
        part = job.parts[group.subject]
        with suppress(*UNREADABLE):  # `why` says what is wrong; the verdicts still count
            for at in part.read_queued(kind, found, self._seen):
                job.preempt(at, key)
        self._touch(job, 0 if part.created < self._seen.at and job.wants_since is None else self._seen.at)

    def _object_seen(self, seen: ev.ObjectObserved) -> None:
        if seen.kind in QUEUED_KINDS:
            self._queued_seen(seen.kind, seen.key)
        elif _is_job_kind(seen.kind):
            subject, found = f"{seen.kind}/{seen.key}", self.state.read_objects[seen.kind][seen.key]
            if found.arrival == found.revision:
                self._gone(subject)
                self._add_object(seen.kind, found)
            elif (job := self._job_of.get(subject)) and (part := job.parts[subject]).is_news(
                seen.kind, found
            ):
                was_standing = part.is_standing and not part.pods
                self._read_object(part, seen.kind, found.manifest)
                if was_standing and part.pods and job.created is None:
                    job.begin_by(self._seen.at)
                if part.ended is not None and part.ended < self._seen.at:
                    job.correct_ends()
                self._touch(job, part.ended or self._seen.at)

    def _add_object(self, kind: str, found: ReadObject) -> None:
        manifest, seen = found.manifest, self._seen
        name, own = found.key.partition("/")[2], f"{kind.partition('.')[0]}/{found.key}"
        part = Part(Maker((Owner(kind, name, found.uid),), ()), seen.at, is_group=False)
        with suppress(ValueError):  # a file can have any text there, which then tells nothing
            part.created = seen.when(moment(manifest["metadata"].get("creationTimestamp"), seen.at))
        part.is_standing = self._is_old_service(own, part.created)
        part.is_news(kind, found)
        self._read_object(part, kind, manifest)
        job = self._job_for(f"{kind}/{found.key}", part.maker)
        part.is_top = job.subject in (own, f"{kind}/{found.key}") and job.uid == found.uid
        part.is_standing |= not part.is_top and part.ended is not None  # an earlier run of a CronJob
        if part.is_top and job.placed:
            job.bound = job.started = None  # only now is it known how many Pods it needs
        self._file(f"{kind}/{found.key}", part, job)
        for early in [each for each in self._named.get(own, ()) if each.uid in ("", found.uid)]:
            for subject in (*early.parts, *early.pods):
                self._file_again(subject, job)
        if part.ended is not None:
            job.correct_ends()

    def _read_object(self, part: Part, kind: str, manifest: Mapping[str, Any]) -> None:
        with suppress(*UNREADABLE):  # `why` says what is wrong with it; its Pods still count
            part.read_job(self.state, READER_OF[kind], manifest, self._seen)

    # Nodes

    def _count_nodes(self, nodes: Iterable[str], manifest: object) -> None:
        seen, is_late = self._seen, False
        if isinstance(manifest, msgspec.Raw) and not self._kept.gpus.changed:
            created = moment(read_metadata(manifest).creation_timestamp, seen.at)
            is_late = not seen.slack or seen.when(created) < seen.at
        for node in nodes:
            self._kept.gpus.count_node(self.state, node, seen.at, is_late=is_late)

    def _node_seen(self, seen: ev.Added | ev.Updated | ev.Deleted) -> None:
        self._count_nodes((seen.key,), seen.object if isinstance(seen, ev.Added) else None)

    def _slice_seen(self, seen: ev.Added | ev.Updated | ev.Deleted) -> None:
        known, manifest = self._kept.node_of_slice, getattr(seen, "object", None)
        if isinstance(manifest, msgspec.Raw) and (
            node := msgspec.json.decode(manifest)["spec"].get("nodeName")
        ):
            known[seen.key] = node
        node = known.pop(seen.key, None) if isinstance(seen, ev.Deleted) else known.get(seen.key)
        self._count_nodes([node] if node else sorted(self.state.node_records), manifest)

    def _rules_seen(self, seen: ev.Fact) -> None:
        self._count_nodes(sorted(self.state.node_records), getattr(seen, "object", None))

    def _source_seen(self, _: ev.ClusterObserved) -> None:
        self._seen = self._seen_at(self._seen.at)


def _maker_in(manifest: msgspec.Raw, labels: tuple[tuple[str, str], ...]) -> Maker:
    """Of a Pod. The Pods of one template share it."""
    return _maker(bytes(_decode_owned(manifest).metadata.owners), labels)


@lru_cache(maxsize=1024)
def _maker(owners: bytes, labels: tuple[tuple[str, str], ...]) -> Maker:
    return Maker.of({"ownerReferences": msgspec.json.decode(owners), "labels": dict(labels)})


@lru_cache(maxsize=1024)
def _is_job_kind(kind: str) -> bool:
    return kind in READER_OF or other_kind_named(kind) is not None


def _groups_in(tree: Tree) -> Iterator[Group]:
    yield tree.group
    for child in tree.children:
        yield from _groups_in(child)


def _needs(tree: Tree) -> int:
    """The fewest Pods with which it has its minimum."""
    if tree.group.kind == POD_GROUP:
        return tree.group.min_count
    return sum(sorted(map(_needs, tree.children))[: tree.group.min_count])


_NOTES: Final[Mapping[type, Callable[[JobTracker, Any], object]]] = {
    ev.PodAdded: JobTracker._pod_added,
    ev.PodUpdated: JobTracker._pod_updated,
    ev.PodEvicted: JobTracker._pod_evicted,
    ev.VerdictObserved: JobTracker._verdict,
    ev.ObjectObserved: JobTracker._object_seen,
    ev.ClusterObserved: JobTracker._source_seen,
    ev.ObjectGone: lambda tracker, gone: tracker._gone(f"{gone.kind}/{gone.key}"),
    **dict.fromkeys(
        (ev.PodBound, ev.PodPlaced, ev.PodAssumed, ev.BindingCompleted, ev.BindingFailed),
        lambda tracker, changed: tracker._pod_changed(changed.pod),
    ),
    ev.PodDeleted: lambda tracker, deleted: tracker._gone(f"Pod/{deleted.key}"),
    **dict.fromkeys(
        (ev.PodGroupDeleted, ev.CompositePodGroupDeleted),
        lambda tracker, deleted: tracker._gone(f"{ev.kind_of(deleted)}/{deleted.key}"),
    ),
    **dict.fromkeys(
        (ev.PodGroupAdded, ev.PodGroupUpdated, ev.CompositePodGroupAdded, ev.CompositePodGroupUpdated),
        JobTracker._group_seen,
    ),
    **dict.fromkeys((ev.NodeAdded, ev.NodeUpdated, ev.NodeDeleted), JobTracker._node_seen),
    **dict.fromkeys(
        (ev.ResourceSliceAdded, ev.ResourceSliceUpdated, ev.ResourceSliceDeleted), JobTracker._slice_seen
    ),
    **dict.fromkeys(
        (ev.SchedulerConfigured, ev.DeviceClassAdded, ev.DeviceClassUpdated, ev.DeviceClassDeleted),
        JobTracker._rules_seen,
    ),
}
