"""Simulates a remedy for an object: the cluster over time, without the change and with it."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from copy import deepcopy
from typing import Any, Final

import msgspec

from ganger.counterfactuals.goal import start_goal_for
from ganger.counterfactuals.would_help import waiting_entity
from ganger.domain.errors import NotFound
from ganger.domain.events.envelope import USER
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Audience, always_visible
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import CPU
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.state import State
from ganger.domain.state.totals import totals_of
from ganger.exporting.log_window import batch_boundary_after
from ganger.history.timeline import ResourceInTime
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.describing.figures.references import LogMoment, format_subject
from ganger.interpreting.findings.edits import Configure, DeleteObject, Edit, PutObject
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.trial.trial import Trial
from ganger.whatif.forking.forks import attempt_schedule_of, create_forks, run_forks_in_lockstep
from ganger.whatif.forking.job_timelines import JobCourse, StartInFork, TimelineRecorder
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


class AffectedJob(WhatIfPart, frozen=True, kw_only=True):
    """A gang or single Pod, without and with the change."""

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
        (change,) = render_remedies([remedy], Audience(explanation.object.namespace or "", sees))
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
        self._job = entity.name
        requested = {name for pod in state.pending_pods_of(entity) for name, _ in pod.spec.shape.requests}
        totals = totals_of(state)
        self._resource = min(
            requested & {*totals.resources, *totals.not_offered}, key=gpus_first_key, default=CPU
        )
        goal = start_goal_for(state, kind, key)
        self._without, self._changed = (TimelineRecorder(fork, goal) for fork in self._forks)

    def run(self, change: HelpfulChange, edits: Sequence[Edit], stop: Callable[[], bool]) -> TriedHelp:
        """Apply `edits` to the second fork, run both forks, and return how their jobs fared."""
        changed = self._forks[1].cluster
        deleted = Counter(_jobs_of_deleted_pods(changed.state, edits))
        trial = Trial(changed, changed.state, changed.clock.now())
        trial.edit(deepcopy(edits))
        changed.append(trial.payloads, actor=USER)
        in_time = run_forks_in_lockstep(
            self._forks, pace=self._pace, is_past_deadline=stop, should_stop=self._record_and_check_done
        )
        if not in_time:
            self._record_and_check_done()
        jobs = {
            job: AffectedJob(
                job=job,
                without=self._without.job_timeline(job),
                changed=self._changed.job_timeline(job),
                deleted_pods=deleted[job],
            )
            for job in sorted({self._job, *self._without.turns, *self._changed.turns})
        }
        target_job = jobs.pop(self._job)
        others = sorted(jobs.values(), key=lambda job: job.loss)
        return TriedHelp(
            object=self._subject,
            change=change,
            fork=LogMoment(position=self._moment.position, time=rfc3339_micro(self._moment.now)),
            until=rfc3339_micro(changed.clock.now()),
            complete=in_time and not self._is_event_limit_reached(),
            start_without=self._without.start,
            start_with=self._changed.start,
            own=target_job,
            gains=tuple(job for job in others if job.loss < _NO_LOSS),
            losses=tuple(job for job in reversed(others) if job.loss > _NO_LOSS),
            resource=self._resource,
            moments=tuple(self._resource_samples(changed.clock.now())),
            configuration=next((edit.document for edit in edits if isinstance(edit, Configure)), None),
            delete=tuple(
                dict.fromkeys(f"{edit.kind}/{edit.key}" for edit in edits if isinstance(edit, DeleteObject))
            ),
            apply=tuple(strip_version_fields(edit.manifest for edit in edits if isinstance(edit, PutObject))),
        )

    def _record_and_check_done(self) -> bool:
        """Record both forks; return True at the event limit, or if the job ended and they converged."""
        self._without.record_state()
        self._changed.record_state()
        self._objects_recorded += sum(
            len(fork.state.pods) + len(fork.state.node_records) for fork in self._forks
        )
        active = self._without.active
        return self._is_event_limit_reached() or (self._job not in active and active == self._changed.active)

    def _is_event_limit_reached(self) -> bool:
        events = sum(fork.state.position - self._moment.position for fork in self._forks)
        return events + self._objects_recorded // _OBJECTS_PER_EVENT >= MOST_EVENTS

    def _resource_samples(self, end: int) -> Iterator[ComparedMoment]:
        begin = self._moment.now
        for time in sorted(
            {begin + (end - begin) * step // _SAMPLE_INTERVALS for step in range(_SAMPLE_INTERVALS + 1)}
        ):
            yield ComparedMoment(
                time=rfc3339_micro(time),
                without=self._without.resources_at(time, self._resource),
                changed=self._changed.resources_at(time, self._resource),
            )


def _jobs_of_deleted_pods(state: State, edits: Sequence[Edit]) -> Iterator[str]:
    """Yield the job of each running Pod that `edits` delete."""
    for edit in edits:
        pod = state.pods.get(edit.key) if isinstance(edit, DeleteObject) and edit.kind == POD.name else None
        if pod is not None and pod.node is not None:
            yield state.entity_name(pod)
