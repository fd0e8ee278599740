"""Stuck Pods: a terminating Pod that does not stop keeps its resources, but nothing waits for it any more.

That a Pod is stuck follows from the time, but it is an event: whoever decides appends `newly_stuck` first.
So the history tells it, and the rules need no timer for it.
"""

from collections.abc import Iterator

from ganger.domain.errors import CorruptLog
from ganger.domain.kube.taints import UNREACHABLE_KEY
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.log.events import PodStuck
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import ChangeKind
from ganger.domain.state.state import State


def newly_stuck(state: State, now: int) -> list[PodStuck]:
    """The events for the Pods that are stuck at `now`, and have no such event yet."""
    if not state.gpu.terminating:
        return []
    due = sorted((pod for pod, at in _not_yet_stuck(state) if at <= now), key=lambda pod: pod.arrival)
    return [
        PodStuck(
            group=pod.group,
            node=str(pod.node),
            pod=pod.key,
            uid=pod.uid,
            unreachable=is_unreachable(state, str(pod.node)),
        )
        for pod in due
    ]


def next_stuck(state: State) -> int | None:
    """When the next terminating Pod will be stuck unless it stops. The time can be in the past."""
    if not state.gpu.terminating:
        return None
    return min((at for _, at in _not_yet_stuck(state) if at <= LATEST), default=None)


def _not_yet_stuck(state: State) -> Iterator[tuple[Pod, int]]:
    part = state.gpu
    if part.policy is None or (after := part.policy.stuck_after_us) is None:
        return
    for key in part.terminating:
        pod = state.pods[key]
        if key not in part.setbacks.stuck and pod.deletion and is_told_to_stop(state, pod):
            patience = 0 if is_unreachable(state, str(pod.node)) else pod.deletion.grace * SECOND + after
            yield pod, pod.deletion.at + patience


def is_told_to_stop(state: State, pod: Pod) -> bool:
    """Whether `pod` is being deleted. In a real cluster, an eviction counts only once the watch shows it."""
    return pod.deletion is not None and (pod.deletion_observed or not state.schedules)


def is_unreachable(state: State, node: str) -> bool:
    return node in state.nodes and any(each.key == UNREACHABLE_KEY for each in state.nodes.facts(node).taints)


def pod_stuck(state: State, stuck: PodStuck, position: int, at: int) -> None:
    """Record the Pod, and wake the preemptors that wait for it. They may choose other victims at once."""
    pod, setbacks = state.pods.get(stuck.pod), state.gpu.setbacks
    if pod is None or pod.uid != stuck.uid or pod.key not in state.gpu.terminating:
        raise CorruptLog(f"Pod {stuck.pod} cannot be stuck: it is not terminating on a node")
    if state.policy is None:
        return
    setbacks.stuck[pod.key] = at
    state.gpu.note_change(str(pod.node))
    state.queue.change_kind(ChangeKind.FREED, position)
    for waiting in map(state.pods.__getitem__, sorted(state.nominated)):
        if waiting.nominated == pod.node and (entity := state.entity_of(waiting)) is not None:
            entity.changed, entity.due_us = position, at
            state.queue.put(entity)
            setbacks.preemptions.pop(entity.name, None)


def drop_stopped(state: State) -> None:
    """Forget the stuck Pods that have stopped after all."""
    stuck = state.gpu.setbacks.stuck
    for key in stuck.keys() - state.gpu.terminating:
        del stuck[key]
