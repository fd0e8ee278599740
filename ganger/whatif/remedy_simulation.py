"""Simulates a remedy for an object: the cluster over time, without the change and with it."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from copy import deepcopy
from itertools import product
from typing import Any, Final, Literal

import msgspec

from ganger.counterfactuals.goal import StartGoal, start_goal_for
from ganger.counterfactuals.would_help import waiting_entity
from ganger.domain.errors import NotFound
from ganger.domain.events.envelope import USER
from ganger.domain.kube.phrase import Audience, always_visible
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import CPU
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.state import State
from ganger.domain.state.totals import Totals, totals_of
from ganger.exporting.log_window import batch_boundary_after
from ganger.history.group_origins import GroupOrigins
from ganger.history.timeline import ResourceInTime, resource_amounts_in
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.describing.figures.references import LogMoment, format_subject
from ganger.interpreting.findings.edits import Configure, DeleteObject, Edit, PutObject
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.trial.trial import Trial
from ganger.whatif.forking.fork_jobs import ForkJobs, fold_jobs
from ganger.whatif.forking.forks import attempt_schedule_of, create_forks, run_forks_in_lockstep
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.whatif import strip_version_fields
from ganger.why.answer.explanation import HelpfulChange
from ganger.why.answer.headline import remedies_of
from ganger.why.answer.shown_remedies import render_remedies
from ganger.why.help_cache import FoundHelp, HelpCache, HelpQuestion, SearchResultCache, url_names_of_changes
from ganger.worker.cluster_view import ClusterView

MOST_EVENTS: Final = 55_000
"""The most events that both forks together may append before the simulation stops."""

_OBJECTS_PER_EVENT: Final = 2_000
"""The number of Pods and nodes whose recording counts as one event against the limit."""

_SAMPLE_INTERVALS: Final = 240
_NO_LOSS: Final = (0, 0, 0)
_ACTIVITIES: Final[tuple[tuple[Literal["waits", "runs"], PeriodActivity], ...]] = (
    ("waits", PeriodActivity.WAITING),
    ("runs", PeriodActivity.RUNNING),
)


class JobPeriod(WhatIfPart, frozen=True, kw_only=True):
    """A wait or a run, as in a report. `end` is None if the period lasts to the end of the fork."""

    state: Literal["waits", "runs"]
    begin: str
    end: str | None


class JobCourse(WhatIfPart, frozen=True, kw_only=True):
    """A job in one fork. Times before the fork do not count."""

    periods: tuple[JobPeriod, ...]
    waited_us: int
    still_waits: bool
    preempted_pods: int


class StartInFork(WhatIfPart, frozen=True, kw_only=True):
    """The start of an object in one fork."""

    after_us: int
    """The time from the beginning of the simulation to the start, in microseconds."""
    pods: int
    """How many of its Pods are on nodes then."""
    pending_pods: int
    """How many of its Pods still wait then."""


class AffectedJob(WhatIfPart, frozen=True, kw_only=True):
    """A job, without and with the change."""

    job: str
    without: JobCourse
    changed: JobCourse = msgspec.field(name="with")
    deleted_pods: int
    """How many of its running Pods the change itself deletes."""

    @property
    def loss(self) -> tuple[int, int, int]:
        """Return what the change costs the job: (lost Pods, extra wait in µs, 1 if it no longer starts).

        Negative numbers are gains.
        """
        preempted = self.changed.preempted_pods - self.without.preempted_pods
        start = self.changed.still_waits - self.without.still_waits
        return self.deleted_pods + preempted, self.changed.waited_us - self.without.waited_us, start


class ComparedMoment(WhatIfPart, frozen=True, kw_only=True):
    """The resources of both forks at one time."""

    time: str
    without: dict[str, ResourceInTime]
    changed: dict[str, ResourceInTime] = msgspec.field(name="with")


class TriedHelp(WhatIfPart, frozen=True, kw_only=True):
    """The effects of a remedy. Its steps are `configuration`, `delete` and `apply`, in this order."""

    object: str
    """The subject of the object that the remedy is for."""
    change: HelpfulChange
    fork: LogMoment
    """The point in time at which the simulation begins."""
    until: str
    """The simulated time at which it ends, in RFC 3339."""
    complete: bool
    """False if the simulation reached its limit."""
    start_without: StartInFork | None
    """The object's start without the change. None if it does not start before `until`."""
    start_with: StartInFork | None
    """The object's start with the change. None if it does not start before `until`."""
    own: AffectedJob
    """The job of the object."""
    gains: tuple[AffectedJob, ...]
    """The other jobs that gain, the most affected first."""
    losses: tuple[AffectedJob, ...]
    """The other jobs that lose, the most affected first."""
    resource: str
    """The scarcest resource that the object's job requests."""
    moments: tuple[ComparedMoment, ...]
    configuration: dict[str, Any] | None
    """The KubeSchedulerConfiguration that the remedy sets, or None."""
    delete: tuple[str, ...]
    """The objects that the remedy deletes."""
    apply: tuple[dict[str, Any], ...]
    """The manifests that the remedy applies."""


class RemedySimulator:
    """Simulates the effects of remedies. Results for past moments are cached until the log grows."""

    def __init__(self, kept_help: HelpCache) -> None:
        self._help = kept_help
        self._kept: SearchResultCache[TriedHelp] = SearchResultCache()

    def simulate_remedy(
        self,
        question: HelpQuestion,
        name: str,
        unwanted: Callable[[], bool],
        sees: Callable[[str], bool] = always_visible,
    ) -> TriedHelp:
        """Simulate the cluster with and without the remedy `name`. Raises NotFound if it would not help.

        `sees` selects the objects that the text may name. The remedy "wait" is simulated without edits.
        """
        cluster = self._help.cluster
        helps = self._help.explain_with_remedies(question, unwanted)
        explanation, proved = helps.explanation, proved_remedies_by_name(helps)
        subject = f"{explanation.object.kind}/{question.key}"
        if name not in proved:
            others = f"these do: {', '.join(proved)}" if proved else "no change was found"
            raise NotFound(f'change "{name}" does not help {format_subject(subject)} at this time; {others}')
        remedy, head = proved[name], cluster.log.head().position
        origins = GroupOrigins(cluster, sees)
        audience = Audience(explanation.object.namespace or "", sees, origins.real_subject)
        (change,) = render_remedies([remedy], audience)
        moment = question.at or Moment(explanation.at.position, present_time(cluster))

        def run_forks(stop: Callable[[], bool]) -> TriedHelp:
            trial = _RemedyForkComparison(cluster, subject, moment, head)
            return trial.run(change, () if remedy.kind == Fix.WAIT_FOR_JOBS else remedy.edits, stop)

        found = self._kept.get(question.at and (subject, moment, name, head), run_forks, unwanted)
        return msgspec.structs.replace(found, change=change)  # the cached result may be for another reader


def proved_remedies_by_name(
    found_help: FoundHelp, sees: Callable[[str], bool] = always_visible
) -> dict[str, Remedy]:
    """Return the tested remedies that have edits, by the name that identifies each in a URL.

    `sees` must be the visibility filter with which the explanation was rendered.
    """
    tested = {
        (each.kind.json_name, tuple(filter(sees, each.subjects)), each.after): each
        for each in found_help.remedies
        if each.proved and each.edits
    }
    listed = remedies_of(found_help.explanation)
    keys = ((each.kind, each.subjects, each.after) for each in listed)
    return {
        name: tested[key]
        for name, key in zip(url_names_of_changes(listed), keys, strict=True)
        if key in tested
    }


class _RemedyForkComparison:
    """Compares two forks, with and without a remedy for a waiting job. Both replay later requests."""

    def __init__(self, cluster: ClusterView, subject: str, moment: Moment, head: int) -> None:
        self._subject = subject
        self._moment = moment._replace(position=batch_boundary_after(cluster.log, moment.position))
        self._forks = create_forks(cluster, self._moment, 2, head=head)
        self._pace = attempt_schedule_of(cluster, self._moment.position, head)
        self._objects_recorded = 0
        state = self._forks[0].state
        kind, key = subject.split("/", 1)
        entity = waiting_entity(state, kind, key)
        if entity is None:
            raise NotFound(f"{format_subject(subject)} is not waiting at position {state.position}")
        self._pods = [pod.key for pod in state.pending_pods_of(entity)]
        requested = {name for pod in state.pending_pods_of(entity) for name, _ in pod.spec.shape.requests}
        totals = totals_of(state)
        self._resource = min(
            requested & {*totals.resources, *totals.not_offered}, key=gpus_first_key, default=CPU
        )
        self._goal = start_goal_for(state, kind, key)
        self._jobs = [ForkJobs(fork) for fork in self._forks]
        self._starts: list[StartInFork | None] = [None, None]
        self._totals: list[tuple[int, list[Totals]]] = []

    def run(self, change: HelpfulChange, edits: Sequence[Edit], stop: Callable[[], bool]) -> TriedHelp:
        """Apply `edits` to the second fork, run both forks, and return how their jobs fared."""
        changed = self._forks[1].cluster
        delete = dict.fromkeys(f"{edit.kind}/{edit.key}" for edit in edits if isinstance(edit, DeleteObject))
        deleted_pods = [pod.subject for pod in changed.state.bound_pods() if pod.subject in delete]
        trial = Trial(changed, changed.state, changed.clock.now())
        trial.edit(deepcopy(edits))
        changed.append(trial.payloads, actor=USER)
        in_time = run_forks_in_lockstep(
            self._forks, pace=self._pace, is_past_deadline=stop, should_stop=self._record_and_check_done
        )
        if not in_time:
            self._record_and_check_done()
        fold_jobs(self._jobs)
        without, with_remedy = self._jobs
        now = changed.clock.now()
        deleted = Counter(map(with_remedy.names.get, deleted_pods))
        own = without.names.get(self._subject, self._subject)
        jobs = {
            job: AffectedJob(
                job=job,
                without=_course_of(job, without, now),
                changed=_course_of(job, with_remedy, now),
                deleted_pods=deleted[job],
            )
            for job in sorted({own, *without.rows, *with_remedy.rows})
        }
        target_job = jobs.pop(own)
        others = sorted(jobs.values(), key=lambda job: job.loss)
        return TriedHelp(
            object=self._subject,
            change=change,
            fork=LogMoment(position=self._moment.position, time=rfc3339_micro(self._moment.now)),
            until=rfc3339_micro(now),
            complete=in_time and not self._is_event_limit_reached(),
            start_without=self._starts[0],
            start_with=self._starts[1],
            own=target_job,
            gains=tuple(job for job in others if job.loss < _NO_LOSS),
            losses=tuple(job for job in reversed(others) if job.loss > _NO_LOSS),
            resource=self._resource,
            moments=tuple(self._resource_samples(now)),
            configuration=next((edit.document for edit in edits if isinstance(edit, Configure)), None),
            delete=tuple(delete),
            apply=tuple(strip_version_fields(edit.manifest for edit in edits if isinstance(edit, PutObject))),
        )

    def _record_and_check_done(self) -> bool:
        """Record both forks; return True at the event limit, or if the job ended and they converged."""
        now = self._forks[0].clock.now()
        self._totals.append((now, [totals_of(fork.state) for fork in self._forks]))
        for index, fork in enumerate(self._forks):
            if self._starts[index] is None and self._goal.is_reached(fork.state):
                self._starts[index] = _start_in(fork.state, self._goal, now - self._moment.now)
        self._objects_recorded += sum(
            len(fork.state.pods) + len(fork.state.node_records) for fork in self._forks
        )
        return self._is_event_limit_reached() or self._have_converged()

    def _have_converged(self) -> bool:
        """Return whether the waiting Pods have ended, and the same Pods wait and have nodes in both forks."""
        pods = self._forks[0].state.pods
        if any(key in pods and not pods[key].terminal for key in self._pods):
            return False
        without, changed = (
            {key: pod.node is None for key, pod in fork.state.pods.items() if not pod.terminal}
            for fork in self._forks
        )
        return without == changed

    def _is_event_limit_reached(self) -> bool:
        events = sum(fork.state.position - self._moment.position for fork in self._forks)
        return events + self._objects_recorded // _OBJECTS_PER_EVENT >= MOST_EVENTS

    def _resource_samples(self, end: int) -> Iterator[ComparedMoment]:
        begin = self._moment.now
        for time in sorted(
            {begin + (end - begin) * step // _SAMPLE_INTERVALS for step in range(_SAMPLE_INTERVALS + 1)}
        ):
            _, totals = self._totals[bisect_right(self._totals, time, key=lambda each: each[0]) - 1]
            without, changed = (resource_amounts_in(each, [self._resource]) for each in totals)
            yield ComparedMoment(time=rfc3339_micro(time), without=without, changed=changed)


def _course_of(job: str, fork: ForkJobs, now: int) -> JobCourse:
    periods: list[JobPeriod] = []
    waited = 0
    for row, (state, activity) in product(fork.rows[job], _ACTIVITIES):
        for since, until in row.spans(activity):
            if until is None or until > fork.begin:
                begin, end = max(since, fork.begin), None if until is None else rfc3339_micro(until)
                periods.append(JobPeriod(state=state, begin=rfc3339_micro(begin), end=end))
                waited += (until or now) - begin if state == "waits" else 0
    return JobCourse(
        periods=tuple(sorted(periods, key=lambda each: each.begin)),
        waited_us=waited,
        still_waits=any(each.state == "waits" and each.end is None for each in periods),
        preempted_pods=fork.victims[job],
    )


def _start_in(state: State, goal: StartGoal, after_us: int) -> StartInFork:
    if goal.kind == "Pod":
        return StartInFork(after_us=after_us, pods=1, pending_pods=0)
    members = [state.members_of(leaf) for leaf in state.leaf_group_keys(goal.kind, goal.key)]
    bound, pending = sum(len(each.bound) for each in members), sum(len(each.pending) for each in members)
    return StartInFork(after_us=after_us, pods=bound, pending_pods=pending)
