"""The events of a binding that takes time: it is assumed, and then completes or fails.

A Pod is assumed if it must wait for volumes or devices, or if a real API server must confirm its binding.
"""

from collections.abc import Mapping
from typing import Final

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.handlers.pod_changes import PodChange, bind_pod, require_pod, update_absent_nodes
from ganger.domain.objects import (
    Pod,
    scheduled_condition,
)
from ganger.domain.queue.queue import LastOutcome
from ganger.domain.state import queueing_hints as hints
from ganger.domain.state.asks import refused_request_of
from ganger.domain.state.conditions import (
    set_failed_binding_condition,
)
from ganger.domain.state.gpu.fold import Reducer
from ganger.domain.state.requeueing import (
    entity_backoff_end,
    update_entity_of_pod,
)
from ganger.domain.state.state import State


def _apply_pod_assumed(state: State, assumed: ev.PodAssumed, position: int, at: int) -> None:
    bind_pod(state, assumed, position, at)
    pod = state.pods[assumed.pod]
    pod.assumed, pod.condition = at, None
    state.assumed[pod.key] = None


def _apply_binding_completed(state: State, bound: ev.BindingCompleted, position: int, at: int) -> None:
    pod = require_pod(state, bound.pod, bound.uid)
    if state.schedules and pod.bound_to == bound.node:
        return  # a manifest has shown the node already
    if pod.key not in state.assumed or pod.node != bound.node:
        raise CorruptLog(f"Pod {pod.key} does not wait to be bound to {bound.node}")
    complete_binding(state, pod, position, at)


def complete_binding(state: State, pod: Pod, position: int, at: int) -> None:
    if pod.assumed is not None:
        state.assumed.pop(pod.key, None)
        pod.assumed, pod.condition, pod.revision = None, scheduled_condition(at), position


def _apply_binding_failed(state: State, failed: ev.BindingFailed, position: int, at: int) -> None:
    pod = require_pod(state, failed.pod, failed.uid)
    if pod.node != failed.node:
        raise CorruptLog(f"binding of Pod {pod.key} to {failed.node} failed: it is on {pod.node}")
    assumed = pod.assumed
    with PodChange(state, pod):
        pod.node, pod.assumed, pod.queued_us = None, None, at
        set_failed_binding_condition(state, pod, failed.message, position, at)
    update_absent_nodes(state, failed.node, position, at)
    hints.wake_on_pod_removed(state, failed.node, pod.spec, position)
    update_entity_of_pod(state, pod, position, at)
    if (entity := state.entity_of(pod)) is not None:
        # An entity ends when its Pods are assumed, so only they can remember how often they came back.
        entity.errors = max(entity.errors, pod.refusals) if state.schedules else entity.errors + 1
        entity.verdict = LastOutcome.ERROR
        entity.timestamp, entity.admitted_us = at, None  # it must not reserve nodes for ever
        entity.due_us = entity_backoff_end(state, at, entity.errors, refused_request_of(state, entity).pods)
        if entity.is_short and entity.errors == 1:
            entity.due_us = at  # before another gang takes its capacity
        state.queue.put(entity)
    if state.schedules and assumed is not None:
        _end_backoffs_since(state, assumed, at)


def _end_backoffs_since(state: State, since: int, at: int) -> None:
    """End the backoff of the entities refused since a Pod was assumed whose binding has now failed.

    Otherwise a gang that can never be bound could always retake the node just before their backoff ends.
    """
    for entity in list(state.queue.entities.values()):
        if entity.rejected and entity.timestamp >= since and entity.due_us > at:
            entity.due_us = at
            state.queue.put(entity)


REDUCERS: Final[Mapping[type[ev.Fact], Reducer]] = {
    ev.PodAssumed: _apply_pod_assumed,
    ev.BindingCompleted: _apply_binding_completed,
    ev.BindingFailed: _apply_binding_failed,
}
"""The reducers for the events of a binding that takes time."""
