"""The simulated kubelet: starts and ends the Pods on nodes.

A bound Pod runs at once and ends after its run time, or fails at its activeDeadlineSeconds. A deleted Pod
ends after its grace period, even if its node no longer exists. If it has finalizers, it is then reported as
Failed and stays. A phase that a manifest has set is not changed. docs/reference/testing.md has all the rules.

A victim takes its whole grace period, so the next gang is tried while it still terminates, as under
kube-scheduler. A user's deletion with the default period ends at once, or the user's next Pod would not find
the capacity free.
"""

import heapq
from collections.abc import Callable, Iterable, Mapping
from operator import attrgetter
from typing import Any

from ganger.domain.events import (
    BindingCompleted,
    BindingFailed,
    Deletion,
    Event,
    Fact,
    NodeAdded,
    PodAdded,
    PodBound,
    PodDeleted,
    PodEvicted,
    PodUpdated,
)
from ganger.domain.kube.times import LATEST, SECOND, rfc3339
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.admission.pods import DEFAULT_GRACE_SECONDS
from ganger.worker.batch import Batch

ACTOR = "kubelet"

_POD_OF: Mapping[type[Fact], Callable[[Any], str]] = {
    **dict.fromkeys((PodAdded, PodUpdated, PodDeleted), attrgetter("key")),
    **dict.fromkeys((PodBound, BindingCompleted, PodEvicted, BindingFailed), attrgetter("pod")),
}
"""The key of the Pod for which an event may mean work, by type of event."""


class Kubelet:
    """A simulated kubelet that starts and ends Pods when they are due. It must see all events of a State.

    `pods` are the keys of all Pods that may start or end by themselves, if the caller knows them.
    """

    def __init__(self, state: State, pods: Iterable[str] | None = None) -> None:
        self._work_queue: list[tuple[int, str]] = []
        self._waiting_for_node: dict[str, list[str]] = {}
        """Pods by their missing node."""
        for key in state.pods if pods is None else pods:
            self.plan_transition(state, key)

    def plan_for_events(self, state: State, events: Iterable[Event]) -> None:
        """Plan the next start or end of each Pod that these already applied events affect."""
        for event in events:
            payload = event.payload
            pod_of = _POD_OF.get(type(payload))
            if pod_of is not None:
                self.plan_transition(state, pod_of(payload))
            elif isinstance(payload, NodeAdded):
                for key in self._waiting_for_node.pop(payload.key, ()):
                    self.plan_transition(state, key)

    def next_due(self, state: State) -> int | None:
        """The time of the next start or end, in microseconds; None if there is none."""
        while self._work_queue:
            at, key = self._work_queue[0]
            due = _next_transition_time(state, key)
            if due == at:
                return at
            heapq.heappop(self._work_queue)
            if due is None:
                self._track_pod_on_missing_node(state, key)
        return None

    def run_due_transitions(self, state: State, batch: Batch, now: int) -> None:
        """Write into `batch` all Pod starts and ends that are due at `now`."""
        acted: set[str] = set()
        while (at := self.next_due(state)) is not None and at <= now:
            _, key = heapq.heappop(self._work_queue)
            if key not in acted:
                acted.add(key)
                _apply_transition(state.pods[key], batch, at)

    def plan_transition(self, state: State, key: str) -> None:
        """Queue the Pod's next start or end at the time when it is due."""
        at = _next_transition_time(state, key)
        if at is not None:
            heapq.heappush(self._work_queue, (at, key))
        else:
            self._track_pod_on_missing_node(state, key)

    def _track_pod_on_missing_node(self, state: State, key: str) -> None:
        """Remember a Pod whose node is missing, for the case that the node is created again."""
        pod = state.pods.get(key)
        if pod is not None and pod.node is not None and pod.node not in state.node_records:
            self._waiting_for_node.setdefault(pod.node, []).append(key)


def _next_transition_time(state: State, key: str) -> int | None:
    """Return when the Pod next starts or ends; None if it never does."""
    pod = state.pods.get(key)
    if pod is None or pod.node is None:
        return None
    if pod.deletion is not None:
        return _none_if_beyond_max_time(_termination_end_time(state, pod, pod.deletion))
    if pod.terminal or pod.assumed is not None or pod.node not in state.node_records:
        return None
    return 0 if pod.phase == "Pending" else _none_if_beyond_max_time(_natural_end_time(pod))


def _termination_end_time(state: State, pod: Pod, deletion: Deletion) -> int | None:
    """Return when a Pod that is being deleted ends on its node; None if it never does."""
    full = deletion.at + deletion.grace * SECOND
    if pod.deletion_observed:
        return None if pod.has_finalizers or pod.node not in state.node_records else full
    if pod.has_finalizers and (pod.terminal or not deletion.grace):
        return None
    if pod.terminal or (deletion.grace == DEFAULT_GRACE_SECONDS and pod.disruption is None):
        return deletion.at
    done = _natural_end_time(pod)
    return full if done is None else min(full, done)


def _natural_end_time(pod: Pod) -> int | None:
    """Return when the run time or the deadline of a Pod is over; None: never.

    No annotation gives the run time LATEST. A Trial sets it for a Pod that must not end at all.
    """
    done = _end_of_run_time(pod)
    if pod.spec.deadline_s is None or pod.started_us is None or pod.run_us == LATEST:
        return done
    deadline = pod.started_us + pod.spec.deadline_s * SECOND
    return deadline if done is None else min(done, deadline)


def _end_of_run_time(pod: Pod) -> int | None:
    return None if pod.run_us is None or pod.started_us is None else pod.started_us + pod.run_us


def _none_if_beyond_max_time(at: int | None) -> int | None:
    return None if at is None or at > LATEST else at


def _apply_transition(pod: Pod, batch: Batch, at: int) -> None:
    if pod.deletion is not None and not pod.has_finalizers:
        batch.end_pod(pod.key)
    elif pod.deletion is None and pod.phase == "Pending":
        batch.set_pod_status(pod.key, pod_status_of(pod, "Running", batch.now))
    else:
        phase = "Succeeded" if at == _end_of_run_time(pod) else "Failed"
        batch.set_pod_status(pod.key, pod_status_of(pod, phase, at))


def pod_status_of(pod: Pod, phase: str, now: int) -> dict[str, str]:
    """The status that a node reports for `pod`, which has `phase` since `now`."""
    started = now if pod.started_us is None else pod.started_us
    return {"phase": phase, "startTime": rfc3339(started)}
