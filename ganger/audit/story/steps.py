"""The steps of a story: the runs that matter, with each wait as one step, and repetitions together.

A wait begins with a rejection. It has all further rejections with the same cause, and ends when the cause
changes or the job passes the stage of the cause. So its length is known, however seldom a program repeats
itself. A job also waits while no program refuses it, such as a gang with too few Pods. Such a wait has no
event, so it belongs to the step before it.

Steps in a row that are alike are one step. Of other steps that are alike, the last stands alone and all
before it are one step. So the first and the last round are in their order, and the length of a story depends
on how many different things happened, not on how often. After the end of a job, nothing is a wait.
"""

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Final, NamedTuple, Protocol

from ganger.audit.periods.examination import key_of_cause
from ganger.audit.story.event_runs import PAUSE_US, EventRun, PodChange
from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND
from ganger.history.history import MAX_PAUSE_US
from ganger.history.read_object_changes import LifecycleChange
from ganger.interpreting.findings.codes import Code, Trait, codes_with
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.interpreting.workloads.lives.pod_life import LifeStage
from ganger.store.chain import StoredEvent

STARTED: Final = "it started"
CHOSEN: Final = "its nodes were chosen"
ADMITTED: Final = "it was admitted"
GREW: Final = "more of its Pods got nodes"
_CREATED: Final = "its Pods were created"
_RESUMED: Final = "it was resumed"
_RECOVERED: Final = "the problem cleared"
_DELETED: Final = "it was deleted"
OTHER_CAUSE: Final = "the cause changed"
"""What can end a wait, among others."""

GOT_ROOM: Final = (STARTED, CHOSEN, GREW, ADMITTED)
PASSED: Final = (*GOT_ROOM, _CREATED, _RESUMED, _RECOVERED)
"""The endings by which a job has passed its obstacle."""

_ENDINGS: Final = {LifecycleChange.EVICTED: "it was evicted", LifecycleChange.ENDED: "it finished"}
_RELEASES: Final = {LifecycleChange.ADMITTED: ADMITTED, LifecycleChange.RESUMED: _RESUMED}


class CauseFinder(Protocol):
    """Finds what blocks a job at a past moment. None means that nothing does, or that it is not known."""

    def cause_of(self, run: EventRun) -> Finding | None: ...

    def cause_at(self, position: int) -> Finding | None: ...

    def return_of_node(self, run: EventRun) -> StoredEvent | None: ...


class UnrefusedWait(NamedTuple):
    """A period in which a job waited although nothing rejected it. `is_last`: no progress follows."""

    since: StoredEvent
    end: StoredEvent | None
    is_last: bool


@dataclass(eq=False)
class StoryStep:
    """One item of a job's history: events that are shown as one, and their later repetitions.

    `stage`, `end` and `ending` are set only for a wait. `unrefused` has the waits without a rejection that
    follow any other step. `is_late` means that the job had ended before.
    """

    key: Hashable
    runs: list[EventRun]
    stage: Stage | None = None
    end: StoredEvent | None = None
    ending: str = ""
    unrefused: list[UnrefusedWait] = field(default_factory=list)
    repeats: list["StoryStep"] = field(default_factory=list)
    is_late: bool = False

    @property
    def first_event(self) -> StoredEvent:
        return self.runs[0].first

    @property
    def main_run(self) -> EventRun:
        """Return the run that represents the step: a scheduler's or queue's refusal, else the first."""
        return next((run for run in self.runs if run.is_scheduler_or_queue_refusal), self.runs[0])

    @property
    def begins_with_attempt(self) -> bool:
        return isinstance(self.runs[0].payloads[0], ev.GroupAttempted)

    @property
    def settling_runs(self) -> list[EventRun]:
        """Return the runs that may give the step its findings. Other programs take a moment to agree."""
        if self.begins_with_attempt:
            return self.runs[:1]
        return [run for run in self.early_runs if run.first.at - self.first_event.at <= MAX_PAUSE_US]

    @property
    def early_runs(self) -> list[EventRun]:
        """Return the runs in which the cause of a wait is looked for."""
        return self.runs[:3]

    @property
    def last_refusal(self) -> StoredEvent:
        """Return the last refusal by a scheduler or a queue, else the first event. Its Event can be late."""
        refusals = (run.last for run in self.runs if run.is_scheduler_or_queue_refusal)
        return max(refusals, default=self.first_event)

    @property
    def attempt_count(self) -> int:
        """Count the attempts of ganger's scheduler in this step, without those of its repeats."""
        return sum(isinstance(each, ev.GroupAttempted) for run in self.runs for each in run.payloads)


def build_steps(
    runs: Sequence[EventRun], causes: CauseFinder, deletion: StoredEvent | None, *, is_cut: bool
) -> list[StoryStep]:
    """Return the history steps of one job, group or Pod, from its creation on.

    `deletion` is the event that deleted it. `is_cut` means that the events may stop in the middle of a batch.
    """
    maker, has_ended = _StepMaker(causes), False
    end = final_event(runs, deletion)
    for run, following in zip_longest(runs, runs[1:]):
        if run.first == deletion:
            maker.end_wait(run.first, _DELETED)
        if not run.is_of_others:
            maker.add_run(run, is_late=end is not None and run.first.position > end.position)
        maker.end_wait_for_returned_node(following)
        has_ended |= run.first == end
        if not has_ended and (following is not None or not is_cut):
            maker.record_unrefused_wait(run, following)
    return _fold_repetitions(maker.steps)


def final_event(runs: Sequence[EventRun], deletion: StoredEvent | None) -> StoredEvent | None:
    """Return the event by which the job or object ended for good; None if it has not, or was resumed."""
    end = None
    for run in runs:
        if run.first == deletion or (run.is_of_subject and run.lifecycle_change is LifecycleChange.ENDED):
            end = end or run.first
        elif run.is_of_subject and run.lifecycle_change is LifecycleChange.RESUMED:
            end = None
    return end


class _StepMaker:
    """Builds a job's history steps from event runs in log order. `_wait` is the wait still open."""

    def __init__(self, causes: CauseFinder) -> None:
        self.steps: list[StoryStep] = []
        self._causes = causes
        self._wait: StoryStep | None = None
        self._pods: dict[str, PodChange] = {}
        self._pending: set[str] = set()
        self._has_no_pods = self._is_job = self._was_evicted = False
        self._assumed: EventRun | None = None
        self._node_returns: dict[StoryStep | None, StoredEvent | None] = {}

    def add_run(self, run: EventRun, *, is_late: bool) -> None:
        steps, first = self.steps, run.payloads[0]
        if isinstance(first, ev.PodAssumed) or run.pod_changes:
            self._assumed = run if isinstance(first, ev.PodAssumed) else None
        self._track_pod_changes(run)
        if self._wait is not None and _is_crash_that_ends_job(self._wait, run):
            self._wait.key, self._wait.stage, self._wait = self._wait.runs[0].similarity_key, None, None
        if self._wait is not None and (
            ending := _wait_ending_text(self._wait.stage, run, bool(self._pending))
        ):
            has_grown = isinstance(first, ev.GroupAttempted) and any(
                each.is_on_node for each in self._pods.values()
            )
            self.end_wait(run.first, GREW if has_grown else ending)
        if isinstance(first, ev.PodUpdated) and run.pod_changes and self._is_wait_of_ended_pods():
            self.end_wait(run.first, "its Pods ended")
        if run.is_bookkeeping or (self._wait is not None and isinstance(first, ev.PodGroupAdded)):
            return
        before = next((step for step in reversed(steps) if step.stage is None), None)
        if before is not None and _is_effect_of_previous_step(before, run):
            return
        if is_late and _repeats_failure(run, steps):
            return
        if steps and _is_announced_by_previous_step(steps[-1], run):
            announcement = steps.pop()
            if steps and steps[-1].end is announcement.first_event and run.lifecycle_change is not None:
                steps[-1].ending = _ENDINGS[run.lifecycle_change]
        is_blocked = run.is_blocking_event and not is_late and run.lifecycle_change not in _ENDINGS
        cause = self._causes.cause_of(run) if is_blocked and not run.reports_failed_pod else None
        if cause is not None or (run.is_scheduler_or_queue_refusal and not is_late):
            self._add_rejection(run, cause)
        elif (continued := _step_continued_by(steps, run)) is not None:
            continued.runs.append(run)
        else:
            steps.append(StoryStep(run.similarity_key, [run], is_late=is_late))

    def _is_wait_of_ended_pods(self) -> bool:
        """Return True if the open wait is for the containers of Pods that have all ended."""
        if self._wait is None or self._wait.stage is not Stage.STARTUP:
            return False
        keys = (subject.removeprefix("Pod/") for run in self._wait.runs for subject, _ in run.objects)
        return not any(self._pods[key].is_on_node for key in keys if key in self._pods)

    def end_wait(self, end: StoredEvent, ending: str) -> None:
        if self._wait is not None:
            self._wait.end, self._wait.ending, self._wait = end, ending, None

    def end_wait_for_returned_node(self, following: EventRun | None) -> None:
        """End the wait for a lost node that is back before `following`. No event of the job shows that."""
        back = self._node_returns.get(self._wait)
        if back is not None and (following is None or back.position < following.first.position):
            self.end_wait(back, "its node was ready again")

    def record_unrefused_wait(self, run: EventRun, following: EventRun | None) -> None:
        """Record a wait between two event runs if the job lacks nodes or Pods, yet nothing rejects it."""
        is_last = following is None or (following.deletes_or_ends_objects and not run.deletes_or_ends_objects)
        if self._has_no_pods and following is not None and following.is_success:
            return  # its Pods have run, but the log does not have them
        since = run.first if run.is_bookkeeping else run.last  # such a run can span the whole wait
        is_long = following is not None and following.first.at - since.at >= PAUSE_US
        waits = (self._pending or self._has_no_pods) and (is_last or is_long)
        has_lost_all_pods = (
            self._was_evicted
            and (is_long or following is None)
            and all(each.stage is LifeStage.OVER for each in self._pods.values())
        )
        if not ((waits or has_lost_all_pods) and self.steps):
            return
        if self._wait is not None and self._wait.attempt_count and isinstance(run.payloads[0], _CAN_GATE):
            cause = self._causes.cause_at(run.last.position)
            if cause is not None and cause.code in codes_with(Trait.GATE):
                self.end_wait(run.first, OTHER_CAUSE)
                if self.steps[-1].stage is not None:
                    self.steps.append(StoryStep(run.similarity_key, [run]))
        if self._assumed is not None:  # decided is not bound
            if self.steps[-1].ending == STARTED:
                self.steps[-1].ending = CHOSEN
            self.steps.append(StoryStep(self._assumed.similarity_key, [self._assumed]))
            self._assumed = None
        if self._wait is None and self.steps[-1].stage is None:
            self.steps[-1].unrefused.append(
                UnrefusedWait(since, following.first if following else None, is_last)
            )

    def _track_pod_changes(self, run: EventRun) -> None:
        if isinstance(run.payloads[0], _CAN_WANT_PODS) and run.is_of_subject:
            self._has_no_pods, self._is_job = (
                not self._pods,
                run.change is not None and not run.objects[0][0].startswith("Pod/"),
            )
        if run.lifecycle_change is LifecycleChange.EVICTED or isinstance(run.payloads[0], ev.PodAdded):
            self._was_evicted = self._is_job and run.lifecycle_change is not None
        for change in run.pod_changes:
            self._pods[change.pod], self._has_no_pods = change, False
            (self._pending.add if change.is_pending else self._pending.discard)(change.pod)

    def _add_rejection(self, run: EventRun, cause: Finding | None) -> None:
        steps, wait = self.steps, self._wait
        key = run.similarity_key if cause is None else key_of_cause(cause)
        if (
            wait is not None
            and cause is not None
            and wait.key != key
            and _wait_began_just_before_run(wait, run)
        ):
            steps.remove(wait)  # programs take a moment to agree on the cause
            wait = self._wait = steps[-1] if steps and steps[-1].end is wait.first_event else None
        if wait is not None and cause is not None and wait.key == wait.runs[0].similarity_key:
            wait.key, wait.stage = key, cause.stage  # its cause was not known, as in a pruned log
        if wait is not None and (wait.key == key or cause is None):
            wait.runs.append(run)
            wait.end, wait.ending = None, ""
            return
        self.end_wait(run.first, OTHER_CAUSE)
        self._wait = StoryStep(key, [run], Stage.SCHEDULING if cause is None else cause.stage)
        steps.append(self._wait)
        if cause is not None and cause.code == Code.STARTUP_NODE_NOT_READY:
            self._node_returns[self._wait] = self._causes.return_of_node(run)


_CAN_WANT_PODS: Final = (ev.PodGroupAdded, ev.CompositePodGroupAdded, ev.ObjectObserved)
_CAN_GATE: Final = (ev.PodAdded, ev.PodDeleted, ev.Updated, ev.Deleted)
"""The events after which a refused gang may not be tried any more."""


def _step_continued_by(steps: Sequence[StoryStep], run: EventRun) -> StoryStep | None:
    """Return the last step if `run` is like it. Groups and Pods that are created in turn are no rounds."""
    for step in reversed(steps):
        if (
            step.stage is None
            and step.key == run.similarity_key
            and (step is steps[-1] or not step.unrefused)
        ):
            return step
        if (
            step.unrefused
            or not all(
                isinstance(each.payloads[0], ev.Added | ev.PodAdded) and not each.is_of_subject
                for each in (step.runs[0], run)
            )
            or run.first.at - step.runs[-1].last.at >= PAUSE_US
        ):
            break
    return None


def _is_effect_of_previous_step(before: StoryStep, run: EventRun) -> bool:
    """Return True if the events merely carry out the previous step's admission or eviction."""
    main = before.main_run
    if main.lifecycle_change is not LifecycleChange.EVICTED:
        return (
            main.lifecycle_change is LifecycleChange.ADMITTED
            and run.lifecycle_change is LifecycleChange.RESUMED
        )
    if not isinstance(run.payloads[0], ev.PodDeleted):
        return run.lifecycle_change is LifecycleChange.EVICTED and not run.preemptors
    victims = {pod for each in before.runs for pod in each.objects}
    return main.change is not None or victims.issuperset(run.objects)


def _repeats_failure(run: EventRun, steps: Sequence[StoryStep]) -> bool:
    """Return True for an Event with the reason and the message that the job's failure already has."""
    if not (run.is_blocking_event and run.change and run.change.said):
        return False
    changes = filter(None, (step.main_run.change for step in steps))
    words = run.change.said[-1]
    return any(each.turn is LifecycleChange.ENDED and each.text.endswith(words) for each in changes)


def _is_announced_by_previous_step(before: StoryStep, run: EventRun) -> bool:
    """Return True if the previous step is just an early sign of the eviction or success in `run`."""
    if run.lifecycle_change is LifecycleChange.EVICTED:
        return before.stage is not None and _wait_began_just_before_run(before, run)
    has_succeeded = before.key == ("PodUpdated", False, "Succeeded")
    return run.lifecycle_change is LifecycleChange.ENDED and not run.is_blocking_event and has_succeeded


def _is_crash_that_ends_job(wait: StoryStep, run: EventRun) -> bool:
    has_failed = run.lifecycle_change is LifecycleChange.ENDED and run.is_blocking_event
    return has_failed and wait.stage is Stage.STARTUP and run.first.at - wait.first_event.at < PAUSE_US


def _wait_began_just_before_run(wait: StoryStep, run: EventRun) -> bool:
    """Return True if the wait began under a second before `run`, and has no attempt by ganger."""
    return run.first.at - wait.first_event.at < SECOND and not wait.attempt_count


def _wait_ending_text(stage: Stage | None, run: EventRun, has_pending: bool) -> str | None:
    """Return text on how these events end a wait, such as `it started`; None if the wait goes on."""
    is_early = stage in (Stage.CONTROLLER, Stage.QUEUE)
    match run.payloads[0]:
        case ev.GroupAttempted(outcome=outcome):
            return STARTED if outcome == "scheduled" else None
        case ev.PodBound() | ev.PodPlaced():
            goes_on = stage is Stage.STARTUP or (has_pending and stage is Stage.SCHEDULING)
            return None if goes_on else STARTED
        case ev.PodAdded():
            return _CREATED if stage in (Stage.CONTROLLER, Stage.CREATION) else None
        case ev.PodDeleted():
            goes_on = is_early or has_pending or stage is Stage.CREATION
            return None if goes_on else _DELETED if run.is_of_subject else "its Pods were deleted"
        case ev.PodUpdated() if not run.is_bookkeeping and stage is Stage.SCHEDULING and not has_pending:
            return "its Pods ended"
        case ev.PodGroupDeleted():
            return _DELETED if run.is_of_subject else "one of its groups was deleted"
        case ev.VerdictObserved(status="True", condition=condition):
            return ADMITTED if is_early and condition != "DisruptionTarget" else None
        case _ if run.reports_restarted_pod:
            return "its containers ran again" if stage is Stage.STARTUP else None
        case _ if run.lifecycle_change is LifecycleChange.RECOVERED:
            return _RECOVERED if stage is Stage.STARTUP else None
        case _:
            return (
                None
                if run.lifecycle_change is None
                else (_ENDINGS | _RELEASES if is_early else _ENDINGS).get(run.lifecycle_change)
            )


def _fold_repetitions(steps: Sequence[StoryStep]) -> list[StoryStep]:
    last = {step.key: step for step in steps}
    earliest: dict[Hashable, StoryStep] = {}
    distinct = []
    for step in steps:
        first = earliest.setdefault(step.key, step)
        if step is first or step is last[step.key]:
            distinct.append(step)
        else:
            first.repeats.append(step)
    return distinct
