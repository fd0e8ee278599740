"""The reducers for the part of a State that belongs to the policy `gpu`.

Holds are folded here. `scheduling/gpu/holds` decides them.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final, TypeAlias

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.policy import FAIR
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import LastOutcome
from ganger.domain.state.gpu import (
    failed_starts,
    idle_nominations,
    job_records,
    node_closures,
    pauses,
    refusals,
    stuck_pods,
)
from ganger.domain.state.gpu.policy_state import HeldNodes, Setbacks
from ganger.domain.state.gpu.vacancies import POD_KEY_FIELDS, reduce_with_vacancies, refresh_all_vacancies
from ganger.domain.state.requeueing import update_single_pod_entity
from ganger.domain.state.state import State


def _apply_nodes_held(state: State, held: ev.NodesHeld, _: int, at: int) -> None:
    part, entity = state.gpu, state.queue.entities.get(held.entity)
    if entity is None:
        raise CorruptLog(f"{held.entity} cannot hold nodes: it is not in the queue")
    before = part.holds.pop(held.entity, None) or HeldNodes((), at, part.turns.get(entity.namespace, 0))
    if held.room and part.policy is not None:
        part.holds[held.entity] = replace(before, room=held.room)


Reducer: TypeAlias = Callable[[State, Any, int, int], None]
"""Called with State, payload, position and time."""

REDUCERS: Final[Mapping[type[ev.Fact], Reducer]] = {
    ev.NodesHeld: _apply_nodes_held,
    ev.HoldPaused: pauses.apply_pause_event,
    ev.PreemptionPaused: pauses.apply_pause_event,
    ev.NodeRefused: refusals.apply_node_refused,
    ev.PodStuck: stuck_pods.apply_pod_stuck,
}
"""The reducers for the events that only the policy `gpu` has."""


def reduce_with_gpu_policy(
    reduce: Reducer, state: State, payload: ev.Payload, position: int, at: int
) -> None:
    """Apply an event with the given reducer, then update the state of the policy `gpu`."""
    part = state.gpu
    setbacks = part.setbacks
    field = "pod" if isinstance(payload, ev.PodBound) else POD_KEY_FIELDS.get(type(payload))
    key = getattr(payload, field) if field and state.read_objects else None
    before = None if key is None else job_records.capture_pod_before_event(state, key, payload)
    if type(payload) is ev.PodAssumed and payload.group:
        failed_starts.note_gang_before_binding(state, payload.group)
    follows_pods = part.holds or setbacks.refusals or setbacks.device_errors or setbacks.preemptions
    if follows_pods and type(payload) in POD_KEY_FIELDS:
        _reduce_pod_event(reduce, state, payload, position, at)
    elif isinstance(payload, ev.NodeUpdated | ev.NodeDeleted) and setbacks.has_refusing_nodes:
        _reduce_node_event(reduce, state, payload, position, at)
    else:
        reduce_with_vacancies(reduce, state, payload, position, at)
    if key is not None:
        job_records.update_job_record(state, key, before, payload, at)
    elif (part.jobs or part.failures) and isinstance(payload, ev.ObjectObserved | ev.ObjectGone):
        job_records.drop_records_of_ended_jobs(state, payload)
    if part.ahead:
        _reorder_returning_pods(state, f"Pod/{key}", position, at, is_new=before is None)
    if part.holds:
        _drop_ended_holds(state, payload, at)
    if type(payload) is ev.BindingFailed and payload.group:
        failed_starts.note_failed_binding(state, payload.group, at)
    if part.short_by_binding:
        failed_starts.drop_gangs_no_longer_short(state)
    if part.gated_preemptors:
        idle_nominations.drop_ended_gates(state)
    if setbacks.stuck:
        stuck_pods.unmark_stopped_pods(state)
    if type(payload) is ev.PodEvicted and part.policy is not None:
        pauses.record_victim(state, payload)
    if setbacks.preemptions or setbacks.holds:
        if type(payload) is ev.PodUpdated and payload.spared:
            pauses.forget_spared_victim(state, payload.key)
        if isinstance(payload, ev.PodBound):  # or BindingCompleted
            pauses.drop_pause_if_started(state, state.pods[payload.pod])
        pauses.drop_ended_pauses(state)


def _reorder_returning_pods(state: State, changed: str, position: int, at: int, *, is_new: bool) -> None:
    """Give a new Pod that replaces a lost Pod an earlier queue position.

    An hour after the loss, such Pods lose that advantage, but their waiting time still counts.
    """
    ahead, entities = state.gpu.ahead, state.queue.entities
    some_end = min(ahead.values())[0] <= at
    moved = sorted(name for name, (end, _) in ahead.items() if end <= at) if some_end else []
    for name in moved:
        del ahead[name]
    if changed in ahead and changed not in entities and not job_records.is_being_bound(state, changed):
        del ahead[changed]
    elif changed in ahead and is_new:
        moved.append(changed)
    for name in moved:
        if name in entities:
            update_single_pod_entity(state, name, state.pods[entities[name].key], position, at)


def _reduce_pod_event(reduce: Reducer, state: State, payload: ev.Payload, position: int, at: int) -> None:
    key = getattr(payload, POD_KEY_FIELDS[type(payload)])
    before = state.pods.get(key)
    was_on = None if before is None or before.terminal else before.node
    had_started = before is not None and before.started_us is not None
    reduce_with_vacancies(reduce, state, payload, position, at)
    if (pod := state.pods.get(key, before)) is None:
        return
    if state.gpu.setbacks.has_refusing_nodes:
        # A kubelet sets the start time when it admits a Pod, but also when it rejects and fails it.
        has_started = pod.started_us is not None and pod.phase != "Failed"
        is_admitted = was_on is not None and has_started and not had_started
        refusals.drop_outdated_refusals(state, pod, is_admitted=is_admitted)
        node_closures.track_probe_pod(
            state, pod, position, was_placed=was_on is not None, is_admitted=is_admitted
        )
    is_on = pod.node if key in state.pods and not pod.terminal else None
    if was_on != is_on:
        _count_hold_bypasses(state, pod, was_on or str(is_on), has_come=was_on is None)
        if is_on is not None:
            pauses.record_refilled_node(state, pod, is_on)


def _reduce_node_event(
    reduce: Reducer, state: State, changed: ev.NodeUpdated | ev.NodeDeleted, position: int, at: int
) -> None:
    """Apply a node event, and stop avoiding a faulty node if it seems repaired (say, uncordoned)."""
    node = changed.key
    is_relevant = node in state.nodes and getattr(changed, "object", None) is not UNSET
    before = state.nodes.facts(node) if is_relevant else None
    reduce(state, changed, position, at)
    if before is None:
        return
    now = state.nodes.facts(node) if node in state.nodes else None
    forgets = now is None or (before.unschedulable and not now.unschedulable)
    if now is None or forgets or (now.allocatable, now.taints) != (before.allocatable, before.taints):
        refusals.stop_skipping_node(state, node, position, at, forgets=forgets)
        node_closures.reopen_changed_node(state, node, at, forgets=forgets)


def rebuild_gpu_policy_state(state: State, at: int) -> None:
    """Rebuild `state.gpu` after the policy or the scheduler names have changed."""
    part = state.gpu
    part.in_use = {}
    for pod in state.pods.values():
        if pod.node is not None and not pod.terminal:
            part.update_gpu_usage(pod.node, pod, 1, state.gpus_of)
    if part.policy is None:
        part.holds, part.turns, part.setbacks = {}, {}, Setbacks()
        part.jobs, part.ahead, part.failures = {}, {}, {}
        part.gated_preemptors, part.short_by_binding = {}, {}
    refresh_all_vacancies(state, at)


def _drop_ended_holds(state: State, after: ev.Payload, at: int) -> None:
    """Drop the node reservations of gangs that have started, are preempting, are gated or are gone.

    No event marks that. If a scheduling attempt ended the reservation, record the time for the gang's
    namespace, so that the fair order can give other namespaces their turn.
    """
    part = state.gpu
    for name in list(part.holds):
        entity = state.queue.entities.get(name)
        if entity is None or entity.gate is not None or entity.verdict is not LastOutcome.REJECTED:
            del part.holds[name]
            if entity and isinstance(after, ev.GroupAttempted) and part.policy and part.policy.order == FAIR:
                waiting = state.gpu.backlog.ungated.lines
                part.turns = {each: ended for each, ended in part.turns.items() if each in waiting}
                part.turns[entity.namespace] = at


def _count_hold_bypasses(state: State, pod: Pod, node: str, *, has_come: bool) -> None:
    """Record the higher-priority jobs that start on a node reserved for a waiting gang.

    The record is cleared when a Pod without higher priority leaves the node: the gang has then made progress.
    """
    holds, root = state.gpu.holds, state.group_of(state.entity_name(pod))
    priority = pod.spec.priority if root is None else root.priority
    for name, held in holds.items():
        entity = state.queue.entities.get(name)
        if entity is None or all(each.node != node for each in held.room):
            continue
        if priority <= entity.priority:
            holds[name] = held if has_come else replace(held, passed_by=())
        elif has_come and (job := state.entity_name(pod)) not in held.passed_by:
            wanted = state.pods.get(held.room[0].pod)
            if state.gpus_of(pod) or not (wanted and state.gpus_of(wanted)):
                holds[name] = replace(held, passed_by=(*held.passed_by, job)[-HeldNodes.FUTILE_AFTER :])
