"""Finds the events that date the steps of Pods, so that a log can begin later without moving a step.

A State has only the whole seconds of its objects, and no time for a Pod's end.
"""

from collections import defaultdict, deque
from collections.abc import Iterator
from itertools import batched
from typing import Final

from ganger.domain import events as ev
from ganger.domain.state.state import State
from ganger.history.followed_pods import decode_in_order, pod_subjects_in, read_events_of
from ganger.interpreting.workloads.lives.follower import PodFollower
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import PAGE, LogReader

_MAX_DELETED_PODS: Final = 1_000
"""Of each group. A pruned log must not grow with the age of a job."""
_MAX_OUTAGE_TIMES: Final = 20


def step_positions_of_pods(log: LogReader, state: State) -> Iterator[int]:
    """Yield the positions of the events at which the Pods of `state` were bound, started, went down or ended.

    A Pod that has succeeded counts for its group's minimum, so its steps are also needed after its deletion.
    """
    subjects = {pod.subject for pod in state.pods.values()} | _deleted_members(log, state)
    for some in batched(sorted(subjects), PAGE, strict=False):
        follower = PodFollower(state.observed)
        steps: dict[str, tuple[object, ...]] = {}
        positions: dict[str, list[int]] = defaultdict(list)
        for event in read_events_of(log, some, state.position):
            life = follower.apply(event)
            if life is not None and steps.get(life.uid) != _steps_of(life):
                steps[life.uid] = _steps_of(life)
                positions[life.uid].append(event.position)
        for life in follower.by_uid.values():
            if life.removed is None or _has_succeeded_in_present_group(life, positions[life.uid][-1], state):
                yield from positions[life.uid]


def _steps_of(life: PodLife) -> tuple[object, ...]:
    times = life.ungated, life.bound, life.started, life.outages[:_MAX_OUTAGE_TIMES], life.ended, life.removed
    return life.stage, life.phase, life.cannot_start, life.group, times


def _deleted_members(log: LogReader, state: State) -> set[str]:
    deletions: dict[str, deque[StoredEvent]] = defaultdict(lambda: deque(maxlen=_MAX_DELETED_PODS))
    groups = [group.subject for group in state.groups.values()]
    for group, stored in log.events_with_their_subject(groups, until=state.position):
        if stored.type == ev.PodDeleted.__name__:
            deletions[group].append(stored)
    return pod_subjects_in(decode_in_order(each for of_group in deletions.values() for each in of_group))


def _has_succeeded_in_present_group(life: PodLife, deleted_at: int, state: State) -> bool:
    group = state.groups.get(life.group or "")
    return life.has_succeeded and group is not None and group.arrival < deleted_at
