"""Turns the lives of jobs into the entries of the list: one for each period, and one for the end."""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import chain, islice, takewhile
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.audit.all_periods.identities import Identities, Identity
from ganger.audit.all_periods.kept_waits import KeptWaits
from ganger.audit.all_periods.orphans import Orphans
from ganger.audit.all_periods.roster import JobName, JobRoster
from ganger.audit.periods.periods import JobOutline, JobPeriods, Period, periods_of_jobs
from ganger.audit.story.past_job import PastJob
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.history.change_ranges import ChangeRanges
from ganger.history.excerpt import Excerpt, ExcerptBound
from ganger.history.job_subjects import subjects_of_job
from ganger.history.lives import ObjectLife
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.store.read_memory import remembering_reads
from ganger.why.case.case import Case
from ganger.worker.cluster_view import ClusterView

_NAMES_AT_A_READ: Final = 100


class Entry(NamedTuple):
    """The beginning of a `period`, or without one the end of a job. The list is sorted by `place`."""

    place: Moment
    job: Ref
    identity: Identity
    state: LifeState
    period: Period | None
    teardown_since: int | None = None
    is_merged: bool = False
    """Whether the job has become a part of another since then."""


@dataclass(frozen=True)
class _ExcerptUpToState(Excerpt):
    """An excerpt that looks for a job's objects in `state`, so that it needs no lock of the cluster.

    If the job has had nothing but some `pods`, it needs no search either.
    """

    state: State | None = None
    pods: Collection[str] | None = None

    @cached_property
    def subjects(self) -> list[str]:
        if self.kind is not None:
            return [self.ref.subject]
        if self.pods is not None:
            return [self.ref.subject, *self.pods]
        return subjects_of_job(self.cluster, self.ref, self.state)


class _Job(JobOutline):
    """One of the jobs with a name. It gives way to other threads before each examination."""

    def __init__(
        self,
        name: JobName,
        past: PastJob,
        history: ObjectLife,
        changes: ChangeRanges,
        give_way: Callable[[], None],
    ) -> None:
        self.name = name
        self.history = history
        self._give_way = give_way
        super().__init__(past.excerpt, history, past.life_as_seen(history), changes)

    def case_in(self, state: State, now: int) -> Case | None:
        self._give_way()
        return super().case_in(state, now)


def entries_of(
    cluster: ClusterView,
    roster: JobRoster,
    names: Mapping[JobName, KeptWaits],
    now: int,
    give_way: Callable[[], None],
) -> dict[JobName, list[Entry]]:
    """Return the entries of all jobs with some names, by the events that the roster has read until `now`."""
    entries: dict[JobName, list[Entry]] = {name: [] for name in names}
    with remembering_reads(cluster.log) as memory:
        changes, jobs, unread = ChangeRanges(cluster, roster.state.position), [], iter(names)
        while some := list(islice(unread, _NAMES_AT_A_READ)):
            memory.read_ahead(chain.from_iterable(map(_known_subjects, some)), roster.state.position)
            for name in some:
                past = _past_of(cluster, name, roster.state, now)
                # An object that was gone before its name became that of a job was a part of another job.
                begins = max(roster.start + 1, name.arrivals[0])
                jobs += [
                    _Job(name, past, history, changes, give_way)
                    for history in past.excerpt.object_lifetimes
                    if history.deletion is None or history.events[-1].position >= begins
                ]
                give_way()
        for job in jobs:
            job.waits = {index: names[job.name].with_bookmarks(wait) for index, wait in job.waits.items()}
        orphans = Orphans(cluster, roster.start)
        for job, periods in zip(jobs, periods_of_jobs(jobs) if jobs else (), strict=True):
            entries[job.name] += _entries_of_job(job, periods, roster.start, orphans)
    return entries


def _known_subjects(name: JobName) -> list[str]:
    return [name.ref.subject, *(name.only_pods or ())]


def _past_of(cluster: ClusterView, name: JobName, state: State, now: int) -> PastJob:
    end = ExcerptBound(now, state.position)
    excerpt = _ExcerptUpToState(cluster, name.ref, until=end, state=state, pods=name.only_pods)
    return PastJob(excerpt, last_state=state)


def _entries_of_job(job: _Job, periods: JobPeriods, start: int, orphans: Orphans) -> Iterator[Entry]:
    """Yield the entries of one job. None comes before the position at which it became a job.

    Its life can begin earlier, as that of a tree does with a group that was created before the root.
    """
    first, last = job.history.events[0].position, job.history.events[-1].position
    merger = next((each for each in job.name.mergers if first <= each.moment.position <= last + 1), None)
    if not periods.periods or (merger is not None and merger.was_prompt):
        return
    arrival = next((each for each in job.name.arrivals if first <= each <= last or each == start), 0)
    position = 0 if arrival <= start else arrival
    identities = Identities(job.name.ref, job.history)
    if orphans.has(job.name.ref, identities):
        return

    def entry(place: Moment, state: LifeState, period: Period | None) -> Entry:
        earlier = (
            (each for each in reversed(periods.periods) if each.since < place.now) if period is None else ()
        )
        teardown = min((each.since for each in takewhile(attrgetter("is_teardown"), earlier)), default=None)
        return Entry(
            place, job.name.ref, identities.at(place.position), state, period, teardown, merger is not None
        )

    for period in periods.periods:
        if merger is None or period.position < merger.moment.position:
            position = max(position, period.position)
            told = None if period.ending else _without_findings(period)  # it was listed as the end
            yield entry(Moment(position, period.since), period.state, told)
    if merger is not None:
        yield entry(merger.moment, LifeState.UNKNOWN, None)
    elif (end := periods.end) is not None:
        yield entry(Moment(max(position, end.position), end.now), periods.state, None)


def _without_findings(period: Period) -> Period:
    """Findings are large. Only those of a wait that lasts are still needed, to know if its cause may pass."""
    if period.until is None:
        return period
    found, opening = (each and each._replace(findings=()) for each in (period.examination, period.opening))
    return replace(period, examination=found, opening=opening)
