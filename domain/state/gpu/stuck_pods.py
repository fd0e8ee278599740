"""Stuck Pods: a terminating Pod that does not stop still uses its resources, but nothing waits for it.

A Pod becomes stuck by time alone. Even so, that is logged as the event PodStuck, and `timeouts` says why.
"""

from collections.abc import Iterator

from ganger.domain.errors import CorruptLog
from ganger.domain.events import PodStuck
from ganger.domain.kube.taints import UNREACHABLE_KEY
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import ChangeKind
from ganger.domain.state.state import State


def new_stuck_events(state: State, now: int) -> list[PodStuck]:
    """Return a PodStuck event for each Pod that has been terminating too long and has none yet."""
    if not state.gpu.terminating:
        return []
    due = [pod for pod, at in _pods_with_stuck_deadline(state) if at <= now]
    due.sort(key=lambda pod: pod.arrival)  # `terminating` has no fixed order, but the events need one
    return [
        PodStuck(
            group=pod.group,
            node=str(pod.node),
            pod=pod.key,
            uid=pod.uid,
            unreachable=is_node_unreachable(state, str(pod.node)),
        )
        for pod in due
    ]


def next_stuck_time(state: State) -> int | None:
    """Return when the next terminating Pod will be stuck unless it stops. The time can be in the past."""
    if not state.gpu.terminating:
        return None
    # A huge grace period can end after the last time that a log can have.
    return min((at for _, at in _pods_with_stuck_deadline(state) if at <= LATEST), default=None)


def _pods_with_stuck_deadline(state: State) -> Iterator[tuple[Pod, int]]:
    gpu = state.gpu
    if gpu.policy is None or (stuck_after_us := gpu.policy.stuck_after_us) is None:
        return
    for key in gpu.terminating:
        pod = state.pods[key]
        if key in gpu.setbacks.stuck or pod.deletion is None or not is_being_deleted(state, pod):
            continue
        if is_node_unreachable(state, str(pod.node)):
            yield pod, pod.deletion.at  # no kubelet can confirm its end, so waiting is of no use
        else:
            yield pod, pod.deletion.at + pod.deletion.grace * SECOND + stuck_after_us


def is_being_deleted(state: State, pod: Pod) -> bool:
    """Whether `pod` is being deleted. In a real cluster, an eviction counts only once the watch shows it."""
    return pod.deletion is not None and (pod.deletion_observed or not state.schedules)


def is_node_unreachable(state: State, node: str) -> bool:
    if node not in state.nodes:
        return False
    return any(taint.key == UNREACHABLE_KEY for taint in state.nodes.facts(node).taints)


def apply_pod_stuck(state: State, stuck: PodStuck, position: int, at: int) -> None:
    """Mark a terminating Pod as stuck, and let the preemptors that wait for it choose other victims."""
    pod, setbacks = state.pods.get(stuck.pod), state.gpu.setbacks
    if pod is None or pod.uid != stuck.uid or pod.key not in state.gpu.terminating:
        raise CorruptLog(f"Pod {stuck.pod} cannot be stuck: it is not terminating on a node")
    if state.policy is None:
        return  # only the policy `gpu` keeps track of stuck Pods
    setbacks.stuck[pod.key] = at
    state.gpu.mark_node_changed(str(pod.node))
    state.queue.record_and_wake(ChangeKind.FREED, position)
    for waiting in sorted(state.pods_nominated_to(pod.node), key=lambda nominated: nominated.key):
        if (entity := state.entity_of(waiting)) is not None:
            entity.changed, entity.due_us = position, at  # this wakes it, and ends its backoff
            state.queue.put(entity)
            setbacks.preemptions.pop(entity.name, None)  # or its victims so far would make it pause


def unmark_stopped_pods(state: State) -> None:
    stuck = state.gpu.setbacks.stuck
    for key in stuck.keys() - state.gpu.terminating:
        del stuck[key]
