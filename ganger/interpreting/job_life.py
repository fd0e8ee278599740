"""The states of a job, the moves between them, its wait, and how many Pods it needs to count as started.

A job waits from its creation to its first start. It can fall back to an earlier state, as after a preemption,
but that begins no second wait. Each Job of a CronJob, and each start of a service from zero, is another life.
"""

import enum
from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from ganger.domain.state.group_forest import Tree


class JobState(enum.IntEnum):
    QUEUED = 0
    """It is suspended, or a queue has not admitted it."""
    SCHEDULING = 1
    """Some of the Pods that it needs are not made yet, or have no node."""
    STARTING = 2
    """The Pods that it needs have nodes."""
    RUNNING = 3
    """The Pods that it needs run, or have succeeded."""
    ENDED = 4
    """It has succeeded or failed, or is deleted."""


TRANSITIONS: Final[Mapping[JobState, frozenset[JobState]]] = {
    JobState.QUEUED: frozenset({JobState.SCHEDULING, JobState.ENDED}),
    JobState.SCHEDULING: frozenset({JobState.STARTING, JobState.QUEUED, JobState.ENDED}),
    JobState.STARTING: frozenset({JobState.RUNNING, JobState.SCHEDULING, JobState.QUEUED, JobState.ENDED}),
    JobState.RUNNING: frozenset({JobState.STARTING, JobState.SCHEDULING, JobState.QUEUED, JobState.ENDED}),
    JobState.ENDED: frozenset({JobState.QUEUED}),
}
"""The states that can follow each one. A job that is known only by its Pods goes on with a new Pod."""

_FIRST_TIME: Final = {
    JobState.SCHEDULING: "admitted",
    JobState.STARTING: "bound",
    JobState.RUNNING: "started",
}


class WaitDurations(NamedTuple):
    """The microseconds that a job has waited in a queue, for nodes, and for its containers to start."""

    queue: int
    scheduling: int
    startup: int


class JobLifecycle(msgspec.Struct, array_like=True, gc=False):
    """A job's current state, and the times when it was created, admitted, bound, started and ended.

    A time is None until the job first reaches that state. A job can end without having started.
    """

    created: int
    stage: JobState = JobState.QUEUED
    admitted: int | None = None
    bound: int | None = None
    started: int | None = None
    ended: int | None = None

    def move_to(self, stage: JobState, at: int) -> None:
        """Move the job to a new state, recording the same time for any states that it passes through."""
        while self.stage is not stage:
            is_next = stage in TRANSITIONS[self.stage]
            self.stage = stage if is_next else JobState((self.stage + 1) % len(JobState))
            self.ended = at if self.stage is JobState.ENDED else None
            if (field := _FIRST_TIME.get(self.stage)) and getattr(self, field) is None:
                setattr(self, field, at)

    def with_ascending_timestamps(self) -> JobLifecycle:
        """Return a copy with the timestamps clamped into chronological order.

        They can be out of order because Kubernetes records whole seconds, and the log can see a change late.
        """
        created, admitted, bound, started = self.created, self.admitted, self.bound, self.started
        if started is not None:
            started = max(started, created)
        if bound is not None:
            bound = max(created, bound if started is None else min(bound, started))
        if admitted is not None:
            admitted = max(created, admitted if bound is None else min(admitted, bound))
        ended = None if self.ended is None else max(self.ended, started or bound or admitted or created)
        return JobLifecycle(created, self.stage, admitted, bound, started, ended)

    def wait_durations(self, now: int) -> WaitDurations:
        """Split the job's wait into queue, scheduling and startup time, up to its start, end or `now`."""
        stop = self.started
        if stop is None:
            stop = max(self.created, now if self.ended is None else self.ended)
        bound = stop if self.bound is None or self.bound > stop else self.bound
        admitted = bound if self.admitted is None or self.admitted > bound else self.admitted
        return WaitDurations(admitted - self.created, bound - admitted, stop - bound)


def job_state_of(needs: int, on_nodes: int, running: int) -> JobState:
    """Derive an unfinished job's state from its needed, bound and running Pods, counting succeeded ones."""
    needs = max(needs, 1)
    return (
        JobState.RUNNING
        if running >= needs
        else JobState.STARTING
        if on_nodes >= needs
        else JobState.SCHEDULING
    )


def min_pods_of_tree(tree: Tree) -> int:
    """The fewest Pods with which a tree of PodGroups reaches its minimum."""
    return max(tree.count_missing_pods(lambda _: 0), 1)
