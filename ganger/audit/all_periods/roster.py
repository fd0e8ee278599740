"""Which jobs a log has from some position on, and when each was last heard of.

The jobs are those of a report, so its tracker assigns each Pod, group and object to a job.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import takewhile
from typing import NamedTuple

from ganger.audit.periods.finality import LOOK_AHEAD_US
from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import keep_ownership_indexes
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracker import JobTracker
from ganger.worker.cluster import Cluster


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
    """

    ref: Ref
    touched: int
    arrivals: list[int] = field(default_factory=list)
    mergers: list[Merger] = field(default_factory=list)
    runs: dict[str, TrackedJob] = field(default_factory=dict)


class JobRoster:
    """Has each job that existed at the position `start` or later."""

    def __init__(self, cluster: Cluster, start: int) -> None:
        self.start = start
        self.restless: set[JobName] = set()
        """The names whose jobs can begin a period without an event of their own."""
        self._cluster = cluster
        self._tracker = JobTracker(cluster, cluster.state_at(start), counts_stops=False)
        keep_ownership_indexes(self.state, OwnerLookup.for_cluster(cluster))
        self._index = self._tracker.index
        self._index.on_merged = self._note_merger
        self._names: dict[str, JobName] = {}
        """By subject. The one that was touched last comes last."""
        self._name_of_run: dict[str, JobName] = {}
        for run in self._index.jobs:
            self._touch(run)
        self._review(self._names.values())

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
        return {*self.restless, *self._touched_after(position)}

    def present_after(self, position: int) -> set[JobName]:
        """Return the names whose jobs may not have ended by a position."""
        return {*self._name_of_run.values(), *self._touched_after(position)}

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
            subjects = _subjects_of(event.payload)
            before = list(map(job_of.get, subjects))
            yield event
            runs = {each.id: each for each in (*before, *map(job_of.get, subjects)) if each is not None}
            for run in runs.values():
                self._touch(run)
            give_way()

    def _touch(self, run: TrackedJob) -> None:
        position = self.state.position
        name = self._name_of_run.get(run.id)
        if name is None:
            if not (self._index.is_open(run) and run.counts_in_report):
                return
            subject = _subject_of(run)
            name = self._names.setdefault(subject, JobName(Ref.parse(subject), position))
            name.arrivals.append(position)
            name.runs[run.id], self._name_of_run[run.id] = run, name
        name.touched = position
        self._names[name.ref.subject] = self._names.pop(name.ref.subject)

    def _note_merger(self, part: TrackedJob, whole: TrackedJob) -> None:
        name = self._name_of_run.get(part.id)
        self._touch(whole)
        if name is not None and name.ref.subject != whole.subject:
            self._touch(part)
            now = Moment(self.state.position, self.state.at)
            name.mergers.append(Merger(now, was_prompt=now.now - part.life.created <= LOOK_AHEAD_US))

    def _review(self, names: Iterable[JobName]) -> None:
        """Let go of the runs that are over, and note which names are restless."""
        for name in names:
            for run in [each for each in name.runs.values() if not self._index.is_open(each)]:
                del name.runs[run.id], self._name_of_run[run.id]
            if any(map(_is_restless, name.runs.values())):
                self.restless.add(name)
            else:
                self.restless.discard(name)


def _is_restless(run: TrackedJob) -> bool:
    """The cause of a wait depends on the whole cluster, and whether a silent Pod runs on its node."""
    return run.whole_life().state is LifeState.WAITING or any(
        pod.life.was_silent for pod in run.pods.values()
    )


def _subject_of(run: TrackedJob) -> str:
    """A Pod belongs to the group that it names, even before that group exists."""
    pod = run.pods.get(run.subject)
    return run.subject if pod is None or pod.group is None else f"{POD_GROUP.name}/{pod.group}"


def _subjects_of(payload: ev.Payload) -> tuple[str, ...]:
    subjects = ev.subjects_of_event(payload)
    if isinstance(payload, ev.ObjectObserved | ev.ObjectGone):  # the tracker's kinds have an API group
        return (*subjects, f"{payload.kind}/{payload.key}")
    return subjects
