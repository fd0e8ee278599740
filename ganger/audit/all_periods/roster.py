"""Which jobs a log has from some position on, and when each was last heard of.

The jobs are those of a report, so its tracker assigns each Pod, group and object to a job.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Final, NamedTuple

from ganger.audit.periods.finality import LOOK_AHEAD_US
from ganger.domain import events as ev
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import keep_ownership_indexes
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracker import JobTracker
from ganger.worker.cluster_view import ClusterView

_MAX_KNOWN_PODS: Final = 1_000
_NO_PARTS: Final = (NODE.name, KUBE_EVENT.kind.name, POD_STATUS.kind.name)


class Merger(NamedTuple):
    """The moment at which a job became a part of another, as a group does when its parent is created.

    If that `was_prompt`, no reader has heard of it as a job.
    """

    moment: Moment
    was_prompt: bool


@dataclass(eq=False)
class JobName:
    """The jobs that have had one name.

    `arrivals` are the positions at which the roster first saw each of them. `touched` is the position of the
    last event that concerned one. `runs` are the tracker's jobs with that name, while they can still change.
    `only_pods` has the subjects of all their Pods, if they have had no group and no other part.
    """

    ref: Ref
    touched: int
    arrivals: list[int] = field(default_factory=list)
    mergers: list[Merger] = field(default_factory=list)
    runs: dict[str, TrackedJob] = field(default_factory=dict)
    only_pods: set[str] | None = field(default_factory=set)

    @property
    def has_silent_pod(self) -> bool:
        return any(pod.life.was_silent for run in self.runs.values() for pod in run.pods.values())

    def note_objects(self, subjects: Iterable[str]) -> None:
        """Note the subjects of an event that concerns one of these jobs."""
        for subject in subjects:
            if self.only_pods is None or len(self.only_pods) > _MAX_KNOWN_PODS:
                self.only_pods = None
            elif subject.startswith(f"{POD.name}/"):
                self.only_pods.add(subject)
            elif subject != self.ref.subject and subject.partition("/")[0] not in _NO_PARTS:
                self.only_pods = None


class JobRoster:
    """Has each job that existed at the position `start` or later.

    A State does not show that a service without replicas once had some. Name such jobs as `known`.
    """

    def __init__(self, cluster: ClusterView, start: int, known: Iterable[Ref] = ()) -> None:
        self.start = start
        self.changing_without_events: set[JobName] = set()
        """The names whose jobs can begin a period without an event of their own."""
        self._cluster = cluster
        self._tracker = JobTracker(cluster, cluster.state_at(start), counts_stops=False)
        keep_ownership_indexes(self.state, OwnerLookup.for_cluster(cluster))
        self._index = self._tracker.index
        self._index.on_merged = self._note_merger
        self._names: dict[str, JobName] = {}
        """By subject. The one that was touched last comes last."""
        self._name_of_run: dict[str, JobName] = {}
        self._first_runs = {run.id for run in self._index.jobs}
        """The roster does not know which Pods these had before its start."""
        for run in self._index.jobs:
            self._touch(run)
        self._review(self._names.values())
        untracked = (each for each in known if each.subject not in self._names)
        self._untracked = [JobName(each, start, arrivals=[start], only_pods=None) for each in untracked]
        self._names |= {each.ref.subject: each for each in self._untracked}

    def __len__(self) -> int:
        return len(self._names)

    @property
    def state(self) -> State:
        """The State up to which the roster has read. No other thread has it."""
        return self._tracker.state

    def read_until(self, position: int, give_way: Callable[[], None]) -> None:
        after = self.state.position
        if after < position:
            self._tracker.fold_events(self._noting(self._cluster.read_events(after, position), give_way))
            self._tracker.pop_closed_rows()
            self._review(self._touched_after(after))

    def active_after(self, position: int) -> set[JobName]:
        """Return the names whose jobs can begin a period, or end, after the events up to a position."""
        return {*self.changing_without_events, *self._untracked, *self._touched_after(position)}

    def present_after(self, position: int) -> set[JobName]:
        """Return the names whose jobs may not have ended by a position."""
        return {*self._name_of_run.values(), *self._untracked, *self._touched_after(position)}

    def forget_oldest(self, count: int, until: int) -> list[JobName]:
        """Forget up to `count` names whose jobs were over by the position `until`, and return them."""
        old = takewhile(lambda each: each.touched <= until, self._names.values())
        forgotten = [each for each in old if not any(map(self._index.is_open, each.runs.values()))][:count]
        for name in forgotten:
            self._review([name])
            del self._names[name.ref.subject]
            self.start = max(self.start, name.touched)
        return forgotten

    def _touched_after(self, position: int) -> list[JobName]:
        return list(takewhile(lambda each: each.touched > position, reversed(self._names.values())))

    def _noting(self, events: Iterable[ev.Event], give_way: Callable[[], None]) -> Iterator[ev.Event]:
        """Yield each event to the tracker, and touch the jobs that its objects had before and have after."""
        job_of = self._index.job_of
        for event in events:
            subjects = ev.subjects_of_event(event.payload)
            members = (*subjects, *_qualified_subject_of(event.payload))
            before = list(map(job_of.get, members))
            yield event
            runs = {each.id: each for each in (*before, *map(job_of.get, members)) if each is not None}
            for run in runs.values():
                self._touch(run)
                if (name := self._name_of_run.get(run.id)) is not None:
                    name.note_objects(subjects)
            give_way()

    def _touch(self, run: TrackedJob) -> None:
        position = self.state.position
        name = self._name_of_run.get(run.id)
        if name is None:
            if not (self._index.is_open(run) and run.counts_in_report):
                return
            name = self._names.setdefault(run.subject, JobName(Ref.parse(run.subject), position))
            name.arrivals.append(position)
            if run.id in self._first_runs or len(run.pods) + len(run.parts) > 1:
                name.only_pods = None
            name.runs[run.id], self._name_of_run[run.id] = run, name
        name.touched = position
        self._names[name.ref.subject] = self._names.pop(name.ref.subject)

    def _note_merger(self, part: TrackedJob, whole: TrackedJob) -> None:
        name = self._name_of_run.get(part.id)
        self._touch(whole)
        if whole.id in self._name_of_run:
            self._name_of_run[whole.id].only_pods = None
        if name is not None and name.ref.subject != whole.subject:
            self._touch(part)
            now = Moment(self.state.position, self.state.at)
            name.mergers.append(Merger(now, was_prompt=now.now - part.created <= LOOK_AHEAD_US))

    def _review(self, names: Iterable[JobName]) -> None:
        """Let go of the runs that are over, and note which names can change without an event."""
        for name in names:
            for run in [each for each in name.runs.values() if not self._index.is_open(each)]:
                del name.runs[run.id], self._name_of_run[run.id]
            if any(_may_change_without_event(run, self.state.at) for run in name.runs.values()):
                self.changing_without_events.add(name)
            else:
                self.changing_without_events.discard(name)


def _may_change_without_event(run: TrackedJob, now: int) -> bool:
    """The cause of a wait depends on the whole cluster, and whether a silent Pod runs depends on its node."""
    if any(pod.life.was_silent for pod in run.pods.values()):
        return True
    settled = run.mutable_copy()  # the tracker takes in the latest events only when time goes on
    settled.recompute_stage_and_demand(now)
    return settled.whole_life().state is LifeState.WAITING


def _qualified_subject_of(payload: ev.Payload) -> tuple[str, ...]:
    """The tracker knows the object of a job by a kind with its API group."""
    if isinstance(payload, ev.ObjectObserved | ev.ObjectGone):
        return (f"{payload.kind}/{payload.key}",)
    return ()
