"""The jobs of a fork, as the report's tracker finds them in the fork's events.

The events are folded when the simulation is over. A job never spans namespaces, so the tracker needs all
Pods only of those namespaces in which a Pod or group has changed. Elsewhere it only has to name what waits.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

from ganger.domain import events as ev
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.objects import POD_GROUP
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.interpreting.workloads.lives.pod_life import LifeStage, PodLife
from ganger.report.rows import JobRow
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracker import JobTracker
from ganger.whatif.forking.forks import Fork


class RunKey(NamedTuple):
    """Identifies a job, group or Pod in both forks. `superseded` is when a later job took the job's name."""

    subject: str
    superseded: str = ""


@dataclass(slots=True)
class Member:
    """A Pod that waits or changes in a fork. `is_orphan` means that it has lost its node by a deletion."""

    life: PodLife
    job: TrackedJob
    has_waited: bool = False
    is_orphan: bool = False
    evictions: tuple[ev.PodEvicted, ...] = ()

    @property
    def entity(self) -> str:
        return f"Pod/{self.life.key}" if self.life.group is None else f"{POD_GROUP}/{self.life.group}"


class ForkJobs:
    """Collects the events of `fork` from now on. `fold_jobs` then fills its tables.

    Until then, `start` is the State at the time `begin`. For each group or single Pod that waits or changes,
    `members` has its Pods, and `jobs` their jobs. `names` has the job of each tracked Pod and group. By job,
    `rows` has its rows of a report, and `victims` the number of its evicted Pods.
    """

    def __init__(self, fork: Fork) -> None:
        self._fork = fork
        self.begin = fork.clock.now()
        self.start = fork.state.fork()
        self._events: list[ev.Event] = []
        self._pods: dict[tuple[str, int], Member] = {}
        self._groups: list[tuple[str, TrackedJob]] = []
        self._merged: dict[str, TrackedJob] = {}
        self.members = defaultdict[RunKey, list[Member]](list)
        self.jobs = defaultdict[RunKey, set[RunKey]](set)
        self.rows = defaultdict[str, list[JobRow]](list)
        self._keys: dict[str, RunKey] = {}
        self.victims = Counter[str]()
        self.names: dict[str, str] = {}
        fork.cluster.listen(lambda _, events: self._events.extend(events))

    @cached_property
    def _removed_nodes(self) -> set[str]:
        return {each.payload.key for each in self._events if isinstance(each.payload, ev.NodeDeleted)}

    def changed_subjects(self) -> Iterator[str]:
        """Yield the Pods and groups that have an event, and the Pods that lose their node."""
        for event in self._events:
            yield from _members_in(event.payload)
        yield from (pod.subject for pod in self.start.pods.values() if pod.node in self._removed_nodes)

    def fold(self, is_wanted: Callable[[str], bool]) -> None:
        state = self.start
        state.at = min(state.at, self.begin - 1)  # a tracker counts only the stops after its first State
        tracker = JobTracker(self._fork.cluster, state, is_wanted=is_wanted)
        tracker.index.on_merged = lambda old, new: self._merged.update({old.id: new})
        queued = (pod for entity in state.queue.entities.values() for pod in state.pending_pods_of(entity))
        for pod in (*queued, *(each for each in state.pods.values() if each.assumed is not None)):
            self._note_member(tracker, pod.subject)
        tracker.fold_events(self._noting_members(tracker))
        self.names = {subject: job.subject for subject, job in tracker.index.job_of.items()}
        self._keys = keys = self._keys_by_job_id()
        for member in self._pods.values():
            job = keys[self._after_mergers(member.job).id]
            entity = RunKey(member.entity, job.superseded)
            self.members[entity].append(member)
            self.jobs[entity].add(job)
            self.names[f"Pod/{member.life.key}"] = job.subject
            self.names.setdefault(member.entity, job.subject)
            self.victims[job.subject] += bool(member.evictions)
        for group, tracked in self._groups:
            job = keys[self._after_mergers(tracked).id]
            self.jobs.setdefault(RunKey(group, job.superseded), {job})
            self.names.setdefault(group, job.subject)
        closed, _ = tracker.pop_closed_rows()
        for row in (*closed, *tracker.rows_of_open_jobs()):
            self.rows[row.ref.subject].append(row)

    def start_of(self, job: RunKey) -> int | None:
        """Return when the job's first run in the fork begins. A run without a length is no period."""
        rows = self._rows_of(job)
        starts = [since for row in rows for since, _ in row.spans(PeriodActivity.RUNNING)]
        starts += (row.started for row in rows if row.started is not None)
        return min((each for each in starts if each >= self.begin), default=None)

    def count_stops(self, job: RunKey) -> int:
        return sum(stop.at >= self.begin for row in self._rows_of(job) for stop in row.dated_stops)

    def is_left_waiting(self, job: RunKey) -> bool:
        """Return whether the job has run, and then waited until it or the simulation ended."""
        rows = self._rows_of(job)
        runs = [since for row in rows for since, _ in row.spans(PeriodActivity.RUNNING)]
        return bool(runs) and any(since > max(runs) for row in rows for since, _ in row.waits())

    def _rows_of(self, job: RunKey) -> list[JobRow]:
        return [row for row in self.rows[job.subject] if self._keys.get(row.id) == job]

    def _noting_members(self, tracker: JobTracker) -> Iterator[ev.Event]:
        """Yield each event to the tracker, and note its Pod or group before and after it."""
        for event in self._events:
            payload = event.payload
            subjects = _members_in(payload)
            for subject in subjects:
                self._note_member(tracker, subject)
            yield event
            for subject in subjects:
                member = self._note_member(tracker, subject)
                if member is not None and isinstance(payload, ev.PodEvicted):
                    member.evictions += (payload,)
            if isinstance(payload, ev.NodeAdded | ev.NodeDeleted) and payload.key in self._removed_nodes:
                self._note_orphans(tracker, payload.key, is_removed=isinstance(payload, ev.NodeDeleted))

    def _note_orphans(self, tracker: JobTracker, node: str, *, is_removed: bool) -> None:
        for life in tracker.follower.present.values():
            is_on_node = life.node == node and life.stage is LifeStage.ON_NODE
            if is_on_node and (member := self._note_member(tracker, f"Pod/{life.key}")):
                member.is_orphan = is_removed

    def _note_member(self, tracker: JobTracker, subject: str) -> Member | None:
        """Note the job of a Pod or group. Return None for a group, and for what the tracker does not have."""
        job = tracker.index.job_of.get(subject)
        if job is None:
            return None
        if subject not in job.pods:
            self._groups.append((subject, job))
            return None
        life = job.pods[subject].life
        member = self._pods.setdefault((subject, life.position), Member(life, job))
        member.job = job
        member.has_waited |= life.stage < LifeStage.ON_NODE
        if life.stage is LifeStage.LEAVING:  # a request or a scheduler ends it, not its node
            member.is_orphan = False
        return member

    def _after_mergers(self, job: TrackedJob) -> TrackedJob:
        while job.id in self._merged:
            job = self._merged[job.id]
        return job

    def _keys_by_job_id(self) -> dict[str, RunKey]:
        """Give namesakes different keys, unless the change itself has created the later one."""
        noted = (*(member.job for member in self._pods.values()), *(job for _, job in self._groups))
        jobs = {job.id: job for job in map(self._after_mergers, noted)}
        keys: dict[str, RunKey] = {}
        following: dict[str, TrackedJob] = {}
        oldest_first = sorted(jobs.values(), key=lambda each: each.created)
        for job in reversed(oldest_first):
            later = following.get(job.subject)
            if later is None:
                keys[job.id] = RunKey(job.subject)
            elif later.uid != job.uid and later.created > self.begin:
                keys[job.id] = RunKey(job.subject, rfc3339_micro(later.created))
            else:
                keys[job.id] = keys[later.id]
            following[job.subject] = job
        return keys


def _members_in(payload: ev.Payload) -> list[str]:
    if isinstance(payload, ev.PodGroupAdded | ev.PodGroupUpdated | ev.PodGroupDeleted):
        return [f"{POD_GROUP}/{payload.key}"]
    if isinstance(payload, ev.GroupAttempted):  # it changes no Pod
        return []
    return [each for each in ev.subjects_of_event(payload) if each.startswith("Pod/")]


def fold_jobs(forks: Sequence[ForkJobs], ignored: Container[str] = ()) -> None:
    """Fold the events of all `forks`, once. The `ignored` subjects are no reason to track a namespace."""
    changed = {subject for fork in forks for subject in fork.changed_subjects() if subject not in ignored}
    namespaces = {subject.split("/")[1] for subject in changed}
    waiting = (pod for pod in forks[0].start.pods.values() if pod.bound_to is None and not pod.terminal)
    one_of_each_group = set({pod.group or pod.subject: pod.subject for pod in waiting}.values())
    for fork in forks:
        fork.fold(lambda subject: subject.split("/")[1] in namespaces or subject in one_of_each_group)
