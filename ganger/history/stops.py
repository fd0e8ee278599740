"""Reads the stops of one job from a log or a dump.

1. Read the events of the job's objects and of the Pods that may be its own. Most jobs have no sign there.
2. Decide by uids which objects were the job's. Names decide only for a Pod of which just Events are left.
3. Follow these Pods, and merge their signs.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.history.followed_pods import (
    UNREAD_TYPES,
    awaits_node_events,
    decode_in_order,
    follow_pods_and_their_nodes,
)
from ganger.history.gaps import gaps_between, has_lost_pods
from ganger.history.job_subjects import NAME_PREFIX_LENGTH, owner_subjects, pods_named_after
from ganger.history.lives import descendant_group_events, log_subject_of_job, split_history_by_uid
from ganger.history.preemptors import find_preemptor
from ganger.history.read_object_changes import DeclaredKinds
from ganger.history.recent_versions import is_dump
from ganger.history.times.moments import log_start_time
from ganger.interpreting.findings.stops import FAILURES, JobStops, Stop, StopSign
from ganger.interpreting.workloads.jobs.job_view import JobView, view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.jobs.reader import JobPart
from ganger.interpreting.workloads.lives.logged_job import LoggedJob
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.lives.runs import JobLife
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.interpreting.workloads.stops.merging import merge_signs
from ganger.interpreting.workloads.stops.pod_names import PodNames
from ganger.interpreting.workloads.stops.signs import POD_COLLECTOR, SubjectSign, signs_in, signs_in_object
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import skipped_events
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import records_of

_GROUP_KINDS: Final = (POD_GROUP.name, COMPOSITE_POD_GROUP.name)
_TYPES_WITH_SIGNS: Final = ("PodEvicted", "VerdictObserved", "ObjectObserved")
_KUEUE_WORKLOAD: Final = b'"kind":"Workload.kueue'
_MARKS_OF_SIGNS: Final = (b'"Failed"', POD_COLLECTOR.encode())


class _LoggedObject(NamedTuple):
    """An object as an event shows it. `group` is the subject of a Pod's group."""

    subject: str
    metadata: Mapping[str, Any]
    created: int
    position: int
    group: str | None

    @property
    def is_pod(self) -> bool:
        return self.subject.startswith(f"{POD.name}/")


class SettledStops(NamedTuple):
    """The stops of a job at `position`, with all that they depend on.

    They stay the same until the job has other `subjects` than these, one of `read_subjects` has a further
    event, or a gap of the record changes whether the log `is_complete` since the job was `created`.
    """

    stops: tuple[Stop, ...]
    position: int
    subjects: frozenset[str]
    read_subjects: frozenset[str]
    created: int
    is_complete: bool


def read_settled_stops(
    cluster: ClusterView, state: State, job: Ref, known: SettledStops | None
) -> SettledStops | JobStops:
    """Return `known` if it holds for `state`, and else read the stops. JobStops may change in any way."""
    reader = _StopReader(cluster, state, view_of_run(cluster, state, job))
    if known is not None and reader.confirms(known):
        return known
    stops = reader.read()
    return reader.as_settled(stops) or stops


def stops_of_job(cluster: ClusterView, state: State, job: Ref) -> JobStops:
    """Return the stops of the newest job, group or Pod with this name, up to `state`. It may be deleted."""
    view = view_of_run(cluster, state, job)
    known = _stops_by_job(state)
    stops = known.get(view.ref)
    if stops is None:
        stops = _StopReader(cluster, state, view).read()
        if not skipped_events():  # other questions share the present State
            known[view.ref] = stops
    return stops


def life_of_job(cluster: ClusterView, state: State, job: Ref) -> tuple[JobLife, JobStops]:
    """Return the life of the job of `stops_of_job`, with these stops. It reads the events of all its Pods."""
    return _StopReader(cluster, state, view_of_run(cluster, state, job)).read_life()


@once_per_state
def _stops_by_job(_: State) -> dict[Ref, JobStops]:
    return {}


def view_of_run(cluster: ClusterView, state: State, job: Ref) -> JobView:
    """Return the view of a job. A job's only gang stands for the job, and a CronJob for its newest Job."""
    if job.kind in (POD.name, *_GROUP_KINDS) and job.key not in records_of(state, job.kind):
        return JobView(job)
    view = view_of(state, cluster.manifests_at, job, OwnerLookup.for_cluster(cluster))
    if job.kind == "CronJob" and len(view.parts) > 1:
        return view_of_run(cluster, state, max(view.parts[1:], key=_creation_time).ref)
    if job.kind in _GROUP_KINDS and view.parts:
        return view_of_run(cluster, state, view.parts[0].ref)
    return view


def _creation_time(part: JobPart) -> int:
    return creation_time_or((part.manifest or {}).get("metadata", {}), 0)


class OwnPodNames:
    """The names that a job's Pods can have, and the Pods of no other job in the State."""

    def __init__(self, cluster: ClusterView, state: State, job: JobView) -> None:
        self._cluster = cluster
        self._state = state
        self._job = job

    def __contains__(self, name: str) -> bool:
        return name in self._pod_names and not any(name in other for other in self._pod_names_of_similar_jobs)

    @cached_property
    def _pod_names(self) -> PodNames:
        return PodNames(self._job)

    @cached_property
    def _pod_names_of_similar_jobs(self) -> list[PodNames]:
        makers = OwnerLookup.for_cluster(self._cluster)
        stem = self._job.ref.name[:NAME_PREFIX_LENGTH]
        own = {part.ref for part in self._job.parts}
        views = (
            view_of(self._state, self._cluster.manifests_at, ref, makers)
            for ref, node in ownership_index_for(self._state, makers, self._job.ref.namespace).jobs.items()
            if node.parent is None and (ref.name.startswith(stem) or stem.startswith(ref.name))
        )
        return [PodNames(view) for view in views if own.isdisjoint(part.ref for part in view.parts)]


class _StopReader:
    def __init__(self, cluster: ClusterView, state: State, job: JobView) -> None:
        self._cluster = cluster
        self._state = state
        self._job = job
        self._own_names = OwnPodNames(cluster, state, job)
        self._subject = log_subject_of_job(job.ref)
        self._is_dump = is_dump(cluster, state)
        self._stored: dict[int, StoredEvent] = {}
        self._calm_pods = {pod.subject: pod for pod in job.pods if self._is_calm(pod)}
        self._read_subjects: set[str] = set()
        self._settled_creation: int | None = None
        """The job's creation, if the stops that were read depend on no other job, and on no later node."""

    def as_settled(self, read: JobStops) -> SettledStops | None:
        if self._settled_creation is None:
            return None
        return SettledStops(
            read.stops,
            self._state.position,
            self._present_subjects(),
            frozenset(self._read_subjects),
            self._settled_creation,
            read.is_complete,
        )

    def confirms(self, known: SettledStops) -> bool:
        position = self._state.position
        if known.position > position or known.subjects != self._present_subjects():
            return False
        log = self._cluster.log
        if any(
            log.events_with_their_subject(sorted(known.read_subjects), after=known.position, until=position)
        ):
            return False
        return self._is_complete(known.created) == known.is_complete

    def _present_subjects(self) -> frozenset[str]:
        return frozenset(
            (*self._object_subjects(), *(pod.subject for pod in self._job.pods), *self._named_pods)
        )

    @cached_property
    def _named_pods(self) -> list[str]:
        return pods_named_after(self._cluster, self._job.ref) if self._job.parts else []

    def read(self) -> JobStops:
        self._read_events_with_possible_signs()
        if not (any(map(_has_sign, self._stored.values())) or self._has_deleted_pods()):
            return JobStops(is_complete=self._is_complete(self._known_creation_time()))
        _, stops = self._merge()
        return stops

    def read_life(self) -> tuple[JobLife, JobStops]:
        self._read_events_with_possible_signs()
        return self._merge()

    def _read_events_with_possible_signs(self) -> None:
        calm = self._calm_pods
        self._read_events(self._object_subjects())
        self._read_events(self._workload_subjects() - self._group_subjects)
        if self._is_dump:
            self._read_events(pod.subject for pod in self._job.pods if pod.subject not in calm)
            self._read_events(self._pods_with_signs_in_events())
        elif self._job.parts:
            pods = {*self._named_pods, *(pod.subject for pod in self._job.pods)}
            self._read_events(pods - calm.keys())
            # Only an earlier Pod with the name of a calm Pod can have signs.
            self._read_events(calm, until=max((pod.manifest for pod in calm.values()), default=0))

    def _has_deleted_pods(self) -> bool:
        if not self._is_dump and any(pod.deletion for pod in self._job.pods):
            return True
        return any(each.type == ev.PodDeleted.__name__ for each in self._stored.values())

    def _is_calm(self, pod: Pod) -> bool:
        has_trouble = pod.key in self._state.read_objects.get(POD_STATUS.name, {})
        return not (has_trouble or pod.disruption or pod.deletion or pod.phase == "Failed")

    @cached_property
    def _group_subjects(self) -> set[str]:
        leaves = (
            key for each in self._job.groups for key in self._state.leaf_group_keys(each.kind, each.key)
        )
        subjects = {*(f"PodGroup/{key}" for key in leaves), *(group.subject for group in self._job.groups)}
        subjects.update(f"Workload/{group.key}" for group in self._job.groups if group.foreign)
        if self._job.ref.kind == COMPOSITE_POD_GROUP.name and not self._job.groups:  # it is deleted
            below = descendant_group_events(self._cluster, self._subject, self._state.position)
            creations = decode_in_order(each for each in below if each.type.endswith("GroupAdded"))
            subjects.update(each.subject for each in _logged_objects(creations).values())
        return subjects | {self._subject} if self._job.ref.kind in _GROUP_KINDS else subjects

    def _object_subjects(self) -> set[str]:
        if self._is_dump and self._job.ref.kind == POD.name and self._job.pods:
            return set()
        return {
            self._subject,
            *self._group_subjects,
            *(log_subject_of_job(each.ref) for each in self._job.parts),
        }

    def _workload_subjects(self) -> set[str]:
        """Return the Workloads among the events. The job's history lacks Events that came before them."""
        versions = (each for each in self._stored.values() if _KUEUE_WORKLOAD in each.line)
        payloads = (EVENT_READER.decode_event(each.type, each.line).payload for each in versions)
        return {f"Workload/{each.key}" for each in payloads if isinstance(each, ev.ObjectObserved)}

    def _pods_with_signs_in_events(self) -> Iterator[str]:
        ref = self._job.ref
        names = {pod.name for pod in self._job.pods}
        for name in _pod_names_with_signs(self._state).get(ref.namespace, ()):
            if name in names or name.startswith(ref.name[:NAME_PREFIX_LENGTH]):
                yield f"Pod/{ref.namespace}/{name}"

    def _read_events(self, subjects: Iterable[str], until: int | None = None) -> None:
        until = self._state.position if until is None else until
        names = sorted(subjects)
        self._read_subjects.update(names)
        for _, stored in self._cluster.log.events_with_their_subject(names, until=until):
            if stored.type not in UNREAD_TYPES:
                self._stored[stored.position] = stored

    def _known_creation_time(self) -> int:
        """Return when the job was created, as far as the State shows it; else 0."""
        if self._job.parts and self._job.parts[0].manifest:
            return _creation_time(self._job.parts[0])
        records: tuple[Group | Pod, ...] = (*self._job.groups, *self._job.pods)
        return min((record.created_us for record in records), default=0)

    def _is_complete(self, created: int) -> bool:
        """Whether the log has followed the Pods without a loss since the time `created`."""
        if self._is_dump:
            return False
        log = self._cluster.log
        start = log.head_before_start()
        if start.position and created <= start.at:
            return False
        if self._state.observed is None:
            return True
        if not start.position and created + SECOND <= (log_start_time(self._cluster.log) or 0):
            return False
        gaps = (each.gap for each in gaps_between(log, created + SECOND, self._state.at))
        return not any(map(has_lost_pods, gaps))

    def _merge(self) -> tuple[JobLife, JobStops]:
        if not self._is_dump:
            self._read_events(self._calm_pods)
        events = self._events_of_newest()
        objects = _logged_objects(events)
        own = self._own_uids(objects)
        created = min(
            (objects[uid].created for uid in own if uid in objects), default=self._known_creation_time()
        )
        self._settled_creation = created
        lives, job_signs = self._collect_signs(events, objects, own, created)
        of_parts = self._events_of_parts(events, lives, own)
        job = LoggedJob(self._subject, of_parts, self._state.observed, DeclaredKinds(self._cluster).reader_at)
        account = job.account
        merged = merge_signs(
            lives,
            job_signs,
            demands=account.demands,
            is_complete=self._is_complete(created),
            has_one_pod=has_one_pod(self._job),
            over=account.reported.at if account.reported else None,
            find_preemptor=self._find_preemptor,
        )
        life = job.life([each for each in lives if each.phase], merged.stops)
        seen_since = account.demands[0].since if account.demands else 0
        stops = tuple(life.stops_with_run_times(seen_since, is_complete=merged.is_complete))
        return life, replace(merged, stops=stops, pods_deleted_since=_count_deleted_after(stops, lives))

    def _events_of_newest(self) -> list[ev.Event]:
        """Return the read events, except those of an earlier simulated job, whose uid is the same."""
        stored = sorted(self._stored.values())
        if stored and self._state.observed is None and self._job.ref.kind not in (POD.name, *_GROUP_KINDS):
            stored = split_history_by_uid(stored, self._subject, is_simulated_job=True)[-1].events
        return decode_in_order(stored)

    def _events_of_parts(
        self, events: Sequence[ev.Event], lives: Iterable[PodLife], own: set[str]
    ) -> Iterator[ev.Event]:
        """Yield the events, with those of the job's deleted groups, and without those of its namesakes."""
        if self._job.ref.kind == POD.name:
            return
        groups = {f"{POD_GROUP.name}/{each.group}" for each in lives if each.group}
        if groups - self._group_subjects:
            self._read_events(groups - self._group_subjects)
            events = self._events_of_newest()
        for event in events:
            if not isinstance(event.payload, ev.ObjectObserved | ev.ObjectGone) or event.payload.uid in own:
                yield event

    def _own_uids(self, objects: Mapping[str, _LoggedObject]) -> set[str]:
        """Return the uids of the job and of all objects that it has had."""
        job = self._job
        newest = {each.subject: uid for uid, each in objects.items()}
        own = {*(part.uid for part in job.parts), *(pod.uid for pod in job.pods)}
        own.update(newest[subject] for subject in (self._subject, *self._group_subjects) if subject in newest)
        if job.parts:
            own.update(_descendants(job, objects, newest.get(self._subject), own))
        elif job.ref.kind in _GROUP_KINDS:
            since = self._end_of_earlier_group(objects.get(newest.get(self._subject, "")))
            members = {uid: each for uid, each in objects.items() if each.group in self._group_subjects}
            own.update(uid for uid, each in members.items() if each.position > since)
        return own - {""}

    def _end_of_earlier_group(self, group: _LoggedObject | None) -> int:
        """Return the position at which an earlier group with the job's name was deleted; 0 if none was."""
        deletions = (each.position for each in self._stored.values() if each.type.endswith("GroupDeleted"))
        return max((each for each in deletions if group and each < group.position), default=0)

    def _collect_signs(
        self, events: Sequence[ev.Event], objects: Mapping[str, _LoggedObject], own: set[str], created: int
    ) -> tuple[list[PodLife], list[StopSign]]:
        """Return the lives of the job's Pods with their signs, and the signs about the whole job."""
        listed = [pod for pod in self._job.pods if self._is_dump and pod.uid not in objects]
        followed = follow_pods_and_their_nodes(self._cluster, events, self._state.position, listed)
        of_pods = []
        job_signs = []
        for subject, uid, sign in followed.other_signs:
            if subject.startswith(f"{POD.name}/"):
                of_pods.append((subject, uid, sign))
            elif uid in own or (not uid and sign.at >= created):
                job_signs.append(sign)
        lives = [life for life in followed.lives if life.uid in own]
        if of_pods and not self._is_complete(created):
            lives += lives_of_unseen_pods(of_pods, self._own_names, created)
            self._settled_creation = None
        if any(awaits_node_events(life, self._state.at) for life in followed.lives):
            self._settled_creation = None
        if self._job.ref.kind == POD.name and any(pod.disruption for pod in self._job.pods):
            lives = [_ended_by_signs(life) for life in lives]
        return lives, job_signs

    def _find_preemptor(self, sign: StopSign) -> str | None:
        self._settled_creation = None
        return find_preemptor(self._cluster, self._state, sign.preemptor, sign.position)


def has_one_pod(job: JobView) -> bool:
    """Whether a job is a Job with a single completion. Other jobs may have been larger."""
    manifest = job.parts[0].manifest if job.parts else None
    return manifest is not None and manifest.get("spec", {}).get("completions") == 1


def lives_of_unseen_pods(signs: Iterable[SubjectSign], names: OwnPodNames, created: int) -> list[PodLife]:
    """Return those Pods of a job of which the source has only Events. `created` is the job's creation."""
    unseen: dict[str, PodLife] = {}
    for subject, uid, sign in signs:
        key = subject.partition("/")[2]
        unseen.setdefault(uid or key, PodLife(key=key, uid=uid)).add_sign(sign)
    own = (life for life in unseen.values() if life.signs[0].at > created and life.name in names)
    return list(map(_ended_by_signs, own))


def _count_deleted_after(stops: Sequence[Stop], lives: Iterable[PodLife]) -> int:
    bindings = (life.bound for life in lives if life.was_deleted and life.bound is not None)
    return sum(not stops or bound > stops[-1].at for bound in bindings)


def _has_sign(stored: StoredEvent) -> bool:
    if stored.type not in _TYPES_WITH_SIGNS and not any(each in stored.line for each in _MARKS_OF_SIGNS):
        return False
    return any(signs_in(EVENT_READER.decode_event(stored.type, stored.line)))


@once_per_state
def _pod_names_with_signs(state: State) -> dict[str, set[str]]:
    """Return the names of the Pods whose stored Events have a sign, by namespace."""
    names = defaultdict(set)
    for stored in state.read_objects.get(KUBE_EVENT.name, {}).values():
        manifest = stored.manifest
        if manifest["about"]["kind"] == POD.name and any(signs_in_object(KUBE_EVENT.name, manifest)):
            names[stored.key.partition("/")[0]].add(manifest["about"]["name"])
    return names


def _logged_objects(events: Iterable[ev.Event]) -> dict[str, _LoggedObject]:
    """Return the objects that the events show, by uid, the oldest first."""
    objects: dict[str, _LoggedObject] = {}
    newest: dict[str, str] = {}
    for event in events:
        group = None
        match payload := event.payload:
            case ev.PodAdded():
                subject = f"Pod/{payload.key}"
                group = payload.group and f"PodGroup/{payload.group}"
            case ev.Added():
                subject = f"{ev.kind_of(payload)}/{payload.key}"
            case ev.ObjectObserved() if payload.kind not in (KUBE_EVENT.name, POD_STATUS.name):
                subject = ev.subject_of_read_object(payload)
            case ev.PodUpdated(key=key) if uid := newest.get(f"Pod/{key}"):
                objects[uid] = _with_new_group_and_owner(objects[uid], payload)
                continue
            case _:
                continue
        metadata = msgspec.json.decode(payload.object)["metadata"]
        created = creation_time_or(metadata, event.at)
        uid = newest[subject] = metadata.get("uid", "")
        found = _LoggedObject(subject, metadata, created, event.position, group)
        known = objects.setdefault(uid, found)
        if known.is_pod != found.is_pod:  # a gang by labels has the uid of its first Pod
            objects[uid], objects[f"{uid}/gang"] = (found, known) if found.is_pod else (known, found)
    return objects


def _with_new_group_and_owner(pod: _LoggedObject, updated: ev.PodUpdated) -> _LoggedObject:
    """Return a Pod after a change. It stays with a group or an owner that it has lost."""
    if updated.group is not None:
        pod = pod._replace(group=f"PodGroup/{updated.group}")
    if updated.object is not msgspec.UNSET:
        metadata = msgspec.json.decode(updated.object)["metadata"]
        if metadata.get("ownerReferences"):
            pod = pod._replace(metadata=metadata)
    return pod


def _descendants(
    job: JobView, objects: Mapping[str, _LoggedObject], uid: str | None, known: set[str]
) -> set[str]:
    """Return the uids of the objects below a job. `uid` is that of its own object, if the log has that."""
    subject = log_subject_of_job(job.ref)
    has_uid = uid not in (None, job.ref.key)
    created = objects[uid].created if uid else 0
    children = defaultdict(list)
    unread_lives = []
    found = set(known)
    for child, each in objects.items():
        owners = OwnerMetadata.from_metadata(each.metadata).owners
        for owner in owners:
            children[owner.uid].append(child)
        direct = [
            one.uid for one in owners if one.uid and f"{one.kind}/{job.ref.namespace}/{one.name}" == subject
        ]
        if direct and not has_uid:
            unread_lives += direct
        # Labels and names decide only if the owner's uid cannot.
        is_decided = bool(direct) or any(owner.uid in objects for owner in owners)
        if not is_decided and each.created >= created and subject in owner_subjects(each.metadata, job.ref):
            found.add(child)
    found.update(unread_lives[-1:])
    parents = sorted(found - {""})
    for parent in parents:
        parents += children.pop(parent, ())
    return set(parents)


def _ended_by_signs(life: PodLife) -> PodLife:
    """End a life at its last disruption, since the source does not show its deletion."""
    if times := [sign.at for sign in life.signs if sign.cause not in FAILURES and not sign.is_no_stop]:
        life.end(max(times), was_deleted=True)
    life.node = life.node or next((sign.node for sign in life.signs if sign.node), "")
    return life
