"""The timeline of a fork: when its jobs wait and run, and which resources are in use."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable
from typing import Literal

from ganger.counterfactuals.goal import StartGoal
from ganger.domain.events import Event
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.state import State
from ganger.domain.state.totals import Totals, totals_of
from ganger.history.timeline import ResourceInTime, resource_amounts_in
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.whatif.forking.fork_lives import ForkLives
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart

Activity = Literal["waits", "runs"]


class JobPeriod(WhatIfPart, frozen=True, kw_only=True):
    """A job runs while it has a Pod on a node. `end` is None if the period lasts to the end of the fork."""

    state: Activity
    begin: str
    end: str | None


class JobCourse(WhatIfPart, frozen=True, kw_only=True):
    """A gang or single Pod in one fork. Times before the fork do not count."""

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


class TimelineRecorder:
    """Records when the jobs of `fork` wait and run, and which resources are in use.

    `start` is when the job in question (`goal`) started. `active` are the jobs that wait or run now, and
    `turns` has for each job the times at which that changed.
    """

    def __init__(self, fork: Fork, goal: StartGoal) -> None:
        self._fork = fork
        self._goal = goal
        self._begin = fork.clock.now()
        self._totals: list[tuple[int, Totals]] = []
        self._lives = ForkLives(fork.state)
        self._preempted: Counter[str] = Counter()
        self._counted_victims = {pod.uid for pod in fork.state.pods.values() if pod.disruption is not None}
        """The victims of the time before the fork do not count again."""
        self.start: StartInFork | None = None
        self.active: dict[str, Activity] = {}
        self.turns: dict[str, list[tuple[int, Activity | None]]] = {}
        fork.cluster.listen(self._follow_events)

    def record_state(self) -> None:
        """Record the current resource use and job states. Call this before each clock advance."""
        state, now = self._fork.state, self._fork.clock.now()
        self._totals.append((now, totals_of(state)))
        active = self._activity_by_job(state)
        for job in self.active | active:
            if active.get(job) != self.active.get(job):
                self.turns.setdefault(job, []).append((now, active.get(job)))
        self.active = active
        if self.start is None and self._goal.is_reached(state):
            pods, pending = _bound_and_pending_counts(state, self._goal)
            self.start = StartInFork(after_us=now - self._begin, pods=pods, pending_pods=pending)

    def job_timeline(self, job: str) -> JobCourse:
        turns, now = self.turns.get(job, []), self._fork.clock.now()
        ends = [*(time for time, _ in turns[1:]), None]
        spans = [(state, begin, end) for (begin, state), end in zip(turns, ends, strict=False) if state]
        return JobCourse(
            periods=tuple(
                JobPeriod(
                    state=state, begin=rfc3339_micro(begin), end=None if end is None else rfc3339_micro(end)
                )
                for state, begin, end in spans
            ),
            waited_us=sum((end or now) - begin for state, begin, end in spans if state == "waits"),
            still_waits=self.active.get(job) == "waits",
            preempted_pods=self._preempted[job],
        )

    def resources_at(self, time: int, wanted: str) -> dict[str, ResourceInTime]:
        """Return the recorded usage at `time` of all node resources, plus the resource `wanted`."""
        _, totals = self._totals[bisect_right(self._totals, time, key=lambda each: each[0]) - 1]
        return resource_amounts_in(totals, [wanted])

    def _follow_events(self, state: State, events: Iterable[Event]) -> None:
        for life in filter(None, map(self._lives.apply, events)):
            if life.is_victim and life.uid not in self._counted_victims:
                self._counted_victims.add(life.uid)
                self._preempted[_job_of(state, life)] += 1

    def _activity_by_job(self, state: State) -> dict[str, Activity]:
        activities: dict[str, Activity] = dict.fromkeys(state.queue.entities, "waits")
        for key, pod in state.pods.items():
            life = self._lives.life_of(key)
            # A Pod that has left its gang to a new run does not make that gang run.
            if life is not None and life.bound is not None and life.has_room and life.group == pod.group:
                activities[_job_of(state, life)] = "runs"
        return activities


def _job_of(state: State, life: PodLife) -> str:
    return f"Pod/{life.key}" if life.group is None else state.forest.root_entity_name(life.group)


def _bound_and_pending_counts(state: State, goal: StartGoal) -> tuple[int, int]:
    if goal.kind == "Pod":
        return 1, 0
    members = [state.members_of(leaf) for leaf in state.leaf_group_keys(goal.kind, goal.key)]
    return sum(len(each.bound) for each in members), sum(len(each.pending) for each in members)
