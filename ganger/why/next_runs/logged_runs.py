"""Reads the objects of a past run from the histories of single objects, as they were when the run started."""

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec.json import decode, encode

from ganger.domain import events as ev
from ganger.domain.kube import kinds
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.state.read_objects import REPORT_KINDS
from ganger.domain.state.state import State
from ganger.history.followed_pods import decode_in_order, read_events_of
from ganger.history.job_subjects import subjects_of_job
from ganger.history.lives import descendant_group_events, find_root_composites, log_subject_of_job
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.controllers.kueue import queue_name_of
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.policies import SERVICE_ACCOUNT
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.report.rows import JobRow
from ganger.trial.repeated_runs import GROUP_KINDS, RunObject
from ganger.why.blame.past_runs import (
    PastPods,
    facts_if_valid,
    gang_minimums,
    has_started,
    read_job_versions,
    recent_events,
)
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.worker.object_views import record_of

KINDS_BY_NAMING_FIELD: Final = {
    "claimName": kinds.PERSISTENT_VOLUME_CLAIM.name,
    "parentCompositePodGroupName": COMPOSITE_POD_GROUP.name,
    "podGroupName": POD_GROUP.name,
    "resourceClaimName": kinds.RESOURCE_CLAIM.name,
    "resourceClaimTemplateName": kinds.RESOURCE_CLAIM_TEMPLATE.name,
    "serviceAccountName": SERVICE_ACCOUNT.name,
    "workloadName": kinds.WORKLOAD.name,
}
"""The fields by which a job names objects that its user may create and delete with it."""

_NAMING_FIELD: Final = re.compile(f'"({"|".join(KINDS_BY_NAMING_FIELD)})":"([^"]+)"')
_KINDS_OF_GANGS: Final = (*GROUP_KINDS, VOLCANO_POD_GROUP.name, KAI_POD_GROUP.name)
_EVENTS_OF_LAST_JOBS: Final = 200
_TOGETHER_US: Final = 60 * SECOND
"""Deletions that follow each other within this time are one clean-up."""


def first_position_of(row: JobRow) -> int:
    """Return the position at which the log first has an object of the run."""
    return int(row.id.partition("-")[0])


def position_before(row: JobRow, cut: int) -> int:
    """Return the position before a run's events. A log pruned at `cut` keeps some older events."""
    first = first_position_of(row)
    return first - 1 if first > cut else 0


def objects_in(events: Iterable[ev.Event]) -> Iterator[RunObject]:
    """Yield each manifest in `events`. Of a Pod, only the first manifest counts."""
    for event in events:
        match payload := event.payload:
            case ev.PodAdded():
                yield RunObject(POD.name, payload.key, decode(payload.object), payload.group, event.at)
            case ev.ObjectObserved():
                yield RunObject(payload.kind, payload.key, decode(payload.object), at=event.at)
            case ev.Added() | ev.Updated() if payload.object:
                yield RunObject(ev.kind_of(payload), payload.key, decode(payload.object), at=event.at)
            case _:
                pass


def job_as_submitted(case: Case, row: JobRow, objects: Iterable[RunObject]) -> RunObject | None:
    """Return the version with which a job started, before Kueue changed it; None if it is not logged."""
    ref = row.ref
    subject = log_subject_of_job(ref)
    versions: list[RunObject] = []
    for each in objects:
        if each.subject != subject or not is_job_kind(each.kind):
            continue
        if versions and (each.at > (row.started or LATEST) or each.uid != versions[0].uid):
            break
        versions.append(each)
    if not versions:
        return None
    if queue_name_of(versions[-1].manifest):
        reader = readers_in(case.state)[versions[-1].kind]
        for each in reversed(versions):
            facts = facts_if_valid(reader, each.manifest)
            if facts is not None and facts.suspended:
                return each
    return versions[-1]


def last_started_job_of(case: Case, cron_job: Ref) -> RunObject | None:
    """Return the newest Job of a CronJob that has started; None if its recent history has none."""
    reader = readers_in(case.state)[BatchJobReader.declared.name]
    for version in reversed(read_job_versions(case, cron_job, reader, limit=_EVENTS_OF_LAST_JOBS)):
        if has_started(case, reader, version):
            return RunObject(reader.declared.name, version.ref.key, dict(version.manifest))
    return None


def objects_named_by(manifest: Manifest, namespace: str) -> Iterator[tuple[str, str]]:
    """Yield the kind and key of each group, claim, template and account that a manifest names."""
    written = encode([manifest.get("spec"), manifest.get("wrapped")]).decode()
    for field, name in _NAMING_FIELD.findall(written):
        yield KINDS_BY_NAMING_FIELD[field], f"{namespace}/{name}"


def object_exists(state: State, kind: str, key: str) -> bool:
    return record_of(state, kind, key) is not None or key in state.read_objects.get(kind, {})


def is_deleted_with(deletion: ev.Event, events_of_run: Iterable[ev.Event]) -> bool:
    """Return whether an object was deleted in one clean-up with an object of a run."""
    return any(abs(each.at - deletion.at) <= _TOGETHER_US for each in events_of_run if is_deletion(each))


def is_deletion(event: ev.Event) -> bool:
    if isinstance(event.payload, ev.ObjectGone):
        return event.payload.kind not in REPORT_KINDS
    return isinstance(event.payload, ev.Deleted | ev.PodDeleted)


class LoggedRun:
    """The run of `row`, in the log up to the moment of `case`."""

    def __init__(self, case: Case, row: JobRow) -> None:
        self._case = case
        self._row = row
        self._ref = row.ref
        self._log = case.cluster.log
        self._until = case.state.position
        self._after = position_before(row, self._log.position_before_start())

    @cached_property
    def job(self) -> RunObject | None:
        """The job's own object; None for bare Pods, and for a kind that was not recorded."""
        return job_as_submitted(self._case, self._row, objects_in(self._own_events))

    @cached_property
    def pods(self) -> list[RunObject]:
        """The Pods with which the job last started, and the other Pods of their gangs."""
        events = self._events_of_gangs
        groups = {}
        for event in events:
            if isinstance(event.payload, ev.PodAdded | ev.PodUpdated) and event.payload.group:
                groups[event.payload.key] = event.payload.group
        by_group: dict[str | None, list[ev.Event]] = {}
        for event in events:
            for key in _pod_keys_in(event):
                by_group.setdefault(groups.get(key), []).append(event)
        minimums = {key: minimum for _, key, minimum in gang_minimums(events)}
        return [
            pod._replace(group=group)
            for group, own in by_group.items()
            for pod in self._pods_of_last_start(own, minimums.get(group or "", self._row.needs))
        ]

    @property
    def has_earlier_pods(self) -> bool:
        """Whether a user's group has stayed, and other Pods have run in it before the last run."""
        if self._ref.kind not in GROUP_KINDS or not self.pods:
            return False
        begin = min(pod.at for pod in self.pods)
        earlier = [each for each in self._events_of_gangs if each.at < begin]
        return bool(PastPods(self._case, earlier).of_last_run(self._row.needs))

    @cached_property
    def groups(self) -> list[RunObject]:
        """The groups of `pods` with their trees, and the objects of Volcano and KAI for which they stand."""
        if not self._case.cached_for_all_jobs(self._has_had_gangs, (_KINDS_OF_GANGS, self._ref.namespace)):
            return []
        versions = [each for each in objects_in(self._events_of_gangs) if each.kind in _KINDS_OF_GANGS]
        sources = {f"{POD_GROUP.name}/{each.key.partition('@')[0]}" for each in versions}
        if unread := sources - {each.subject for each in versions}:
            further = objects_in(read_events_of(self._log, unread, self._until))
            versions += (each for each in further if each.kind not in GROUP_KINDS)
        return list(
            {(each.kind, each.key): each for each in versions if each.kind in _KINDS_OF_GANGS}.values()
        )

    def _has_had_gangs(self, _: Case) -> bool:
        """Whether the namespace has ever had a group. Without one, the run's Pods need not be looked up."""
        prefixes = (f"{kind}/{self._ref.namespace}/" for kind in GROUP_KINDS)
        return any(map(self._log.subjects_with_prefix, prefixes))

    def deleted_companions(self, objects: Sequence[RunObject]) -> list[RunObject]:
        """Return what `objects` name, and what was deleted with the run."""
        known = {(each.kind, each.key) for each in objects}
        pending = list(objects)
        for naming in pending:
            for named in objects_named_by(naming.manifest, self._ref.namespace):
                if named not in known and (companion := self._deleted_companion(*named)):
                    pending.append(companion)
                known.add(named)
        return pending[len(objects) :]

    def _deleted_companion(self, kind: str, key: str) -> RunObject | None:
        if object_exists(self._case.state, kind, key):
            return None
        events = recent_events(self._case, f"{kind}/{key}")
        versions = [each for each in objects_in(events) if (each.kind, each.key) == (kind, key)]
        deletions = list(filter(is_deletion, events))
        if not versions or not deletions:
            return None
        first = next(each for each in versions if each.uid == versions[-1].uid)
        owners = versions[-1].manifest["metadata"].get("ownerReferences") or ()
        is_owned = any(each.get("name") == self._ref.name for each in owners)
        is_own = kind in GROUP_KINDS or is_owned or is_deleted_with(deletions[-1], self._events_of_gangs)
        return first if is_own else None

    def _pods_of_last_start(self, events: Sequence[ev.Event], needed: int) -> Iterable[RunObject]:
        """A group that has not started, as in a tree that needs only some groups, has its newest Pods."""
        started = {each.position for each in PastPods(self._case, events).of_last_run(needed)}
        added = [each for each in events if isinstance(each.payload, ev.PodAdded)]
        chosen = [each for each in added if each.position in started] or added[-max(needed, 1) :]
        return {each.key: each for each in objects_in(chosen)}.values()

    @cached_property
    def _own_events(self) -> list[ev.Event]:
        return self._events_of_run([log_subject_of_job(self._ref)])

    @cached_property
    def _events_of_gangs(self) -> list[ev.Event]:
        """The events of the run's objects, of their whole trees, and of all Pods in these trees."""
        cluster = self._case.cluster
        events = list(self._own_events)
        if self._ref.kind not in SCHEDULED_KINDS:
            events = self._events_of_run(subjects_of_job(cluster, self._ref))
        subjects = {subject for each in events for subject in ev.subjects_of_event(each.payload)}
        groups = sorted(each for each in subjects if Ref.parse(each).kind in GROUP_KINDS)
        events += self._events_of_run(groups)
        for root in {root for each in groups for root in find_root_composites(cluster, each)}:
            tree = decode_in_order(descendant_group_events(cluster, root, self._until))
            events += (each for each in tree if each.position > self._after)
            subjects.add(root)
        subjects.update(subject for each in events for subject in ev.subjects_of_event(each.payload))
        events += self._earlier_events(
            {each for each in subjects if Ref.parse(each).kind in SCHEDULED_KINDS}, events
        )
        return [event for _, event in sorted({each.position: each for each in events}.items())]

    def _earlier_events(self, subjects: set[str], events: Sequence[ev.Event]) -> Iterator[ev.Event]:
        """Yield the manifests that `events` lack: a Pod or a group can be older than its job."""
        for subject in sorted(
            subjects - {each.subject for each in objects_in(events) if each.kind in SCHEDULED_KINDS}
        ):
            kind = Ref.parse(subject).kind
            for stored in self._log.history(subject, until=self._until, newest_first=True):
                if kind == POD.name or stored.type.startswith(kind) or stored.type == "ObjectObserved":
                    yield from decode_in_order([stored])
                if stored.type == f"{kind}Added":
                    break

    def _events_of_run(self, subjects: Sequence[str]) -> list[ev.Event]:
        about = self._log.events_with_their_subject(sorted(subjects), after=self._after, until=self._until)
        return decode_in_order(stored for _, stored in about)


def _pod_keys_in(event: ev.Event) -> list[str]:
    refs = map(Ref.parse, ev.subjects_of_event(event.payload))
    return [ref.key for ref in refs if ref.kind == POD.name]
