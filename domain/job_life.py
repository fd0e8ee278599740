"""The stages of a job, the moves between them, its wait, and how many Pods it needs to count as started.

A job waits from its creation to its first start. It can fall back to an earlier stage, as after a preemption,
but that begins no second wait. Each Job of a CronJob, and each start of a service from zero, is another life.
"""

import enum
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

import msgspec

from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP


class Stage(enum.IntEnum):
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


TRANSITIONS: Final[Mapping[Stage, frozenset[Stage]]] = {
    Stage.QUEUED: frozenset({Stage.SCHEDULING, Stage.ENDED}),
    Stage.SCHEDULING: frozenset({Stage.STARTING, Stage.QUEUED, Stage.ENDED}),
    Stage.STARTING: frozenset({Stage.RUNNING, Stage.SCHEDULING, Stage.QUEUED, Stage.ENDED}),
    Stage.RUNNING: frozenset({Stage.STARTING, Stage.SCHEDULING, Stage.QUEUED, Stage.ENDED}),
    Stage.ENDED: frozenset({Stage.QUEUED}),
}
"""The stages that can follow each one. A job that is known only by its Pods goes on with a new Pod."""

_FIRST_TIME: Final = {Stage.SCHEDULING: "admitted", Stage.STARTING: "bound", Stage.RUNNING: "started"}


class Wait(NamedTuple):
    """The microseconds of a wait, by its parts."""

    queue: int
    scheduling: int
    startup: int


class Life(msgspec.Struct, array_like=True, gc=False):
    """`admitted`, `bound` and `started` are when the job first reached SCHEDULING, STARTING and RUNNING.

    Each is None until then, and so are all later ones. A job can have `ended` without a start.
    """

    created: int
    stage: Stage = Stage.QUEUED
    admitted: int | None = None
    bound: int | None = None
    started: int | None = None
    ended: int | None = None

    def move_to(self, stage: Stage, at: int) -> None:
        """Go through the stages that lie between, all `at` one time."""
        while self.stage is not stage:
            is_next = stage in TRANSITIONS[self.stage]
            self.stage = stage if is_next else Stage((self.stage + 1) % len(Stage))
            self.ended = at if self.stage is Stage.ENDED else None
            if (field := _FIRST_TIME.get(self.stage)) and getattr(self, field) is None:
                setattr(self, field, at)

    def take_back(self, stage: Stage) -> None:
        """It turns out that the job has never reached `stage`."""
        self.stage = self.stage if self.stage is Stage.ENDED else min(self.stage, Stage(stage - 1))
        for each, field in _FIRST_TIME.items():
            if each >= stage:
                setattr(self, field, None)

    def in_order(self) -> "Life":
        """A copy whose times ascend. Objects have only whole seconds, and a log can learn of a step late."""
        created, admitted, bound, started = self.created, self.admitted, self.bound, self.started
        if started is not None:
            started = max(started, created)
        if bound is not None:
            bound = max(created, bound if started is None else min(bound, started))
        if admitted is not None:
            admitted = max(created, admitted if bound is None else min(admitted, bound))
        ended = None if self.ended is None else max(self.ended, started or bound or admitted or created)
        return Life(created, self.stage, admitted, bound, started, ended)

    def wait(self, now: int) -> Wait:
        """Up to its start, or else up to its end, or else up to `now`."""
        stop = self.started
        if stop is None:
            stop = max(self.created, now if self.ended is None else self.ended)
        bound = stop if self.bound is None or self.bound > stop else self.bound
        admitted = bound if self.admitted is None or self.admitted > bound else self.admitted
        return Wait(admitted - self.created, bound - admitted, stop - bound)


def stage_of(needs: int, on_nodes: int, running: int, *, is_held: bool = False) -> Stage:
    """Of a job that has not ended and `needs` so many Pods. Pods that have succeeded are in both counts."""
    needs = max(needs, 1)
    if is_held and on_nodes < needs:
        return Stage.QUEUED
    return Stage.RUNNING if running >= needs else Stage.STARTING if on_nodes >= needs else Stage.SCHEDULING


def fewest_pods(tree: Tree) -> int:
    """The fewest Pods with which `tree` has its minimum."""
    return pods_lacking(tree, lambda _: 0)


def pods_lacking(tree: Tree, members: Callable[[str], int]) -> int:
    """How many more Pods `tree` needs at least, if `members` gives their number for the key of each PodGroup.

    A composite takes the groups that lack the fewest. A group that does not exist yet lacks one Pod.
    """
    needs = max(tree.group.min_count, 1)
    if tree.group.kind == POD_GROUP:
        return max(needs - members(tree.group.key), 0)
    below = sorted(pods_lacking(child, members) for child in tree.children)[:needs]
    return sum(below) + needs - len(below)
