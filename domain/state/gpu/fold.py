"""The reducers for the part of a State that belongs to the policy `gpu`.

Under that policy, every event goes through `reduce_with_gpu_policy`. It calls the event's usual reducer, and
updates the policy's records from what has changed. The modules beside this one have one kind of record each.
Holds are folded here, and `scheduling/gpu/holds` decides them.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.policy import FAIR
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity, LastOutcome, RefusedRequest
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
    gpu, entity = state.gpu, state.queue.entities.get(held.entity)
    if entity is None:
        raise CorruptLog(f"{held.entity} cannot hold nodes: it is not in the queue")
    # A hold that moves to other nodes is still the same hold, so it keeps its beginning and its turn.
    hold = gpu.holds.pop(held.entity, None)
    if hold is None:
        hold = HeldNodes((), since_us=at, turn_us=gpu.turns.get(entity.namespace, 0))
    if held.room and gpu.policy is not None:  # an event without room ends the hold
        gpu.holds[held.entity] = replace(hold, room=held.room)


type Reducer = Callable[[State, Any, int, int], None]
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
    """Apply an event with the given reducer, then update the state of the policy `gpu`.

    This runs for every event, and most records are empty most of the time. So each step is guarded here,
    where skipping it costs no call.
    """
    gpu = state.gpu
    setbacks = gpu.setbacks
    # 1. Note what the event is about to overwrite. A job has a record only if the log shows its owner.
    key = before = None
    if state.read_objects:
        field = "pod" if isinstance(payload, ev.PodBound) else POD_KEY_FIELDS.get(type(payload))
        if field is not None:
            key = getattr(payload, field)
            before = job_records.capture_pod_before_event(state, key, payload)
    if type(payload) is ev.PodAssumed and payload.group:
        failed_starts.note_gang_before_binding(state, payload.group)
    if gpu.backlog.stopped:
        _wake_stopped_searches_if_restricted(state, payload, position)
    # 2. Apply the event.
    if type(payload) in POD_KEY_FIELDS and (
        gpu.holds or setbacks.refusals or setbacks.device_errors or setbacks.preemptions
    ):
        _reduce_pod_event(reduce, state, payload, position, at)
    elif isinstance(payload, ev.NodeUpdated | ev.NodeDeleted) and setbacks.has_refusing_nodes:
        _reduce_node_event(reduce, state, payload, position, at)
    else:
        reduce_with_vacancies(reduce, state, payload, position, at)
    # 3. Update the record of the job, and the places in the queue that follow from it.
    if key is not None:
        job_records.update_job_record(state, key, before, payload, at)
    elif (gpu.jobs or gpu.failures) and isinstance(payload, ev.ObjectObserved | ev.ObjectGone):
        job_records.drop_records_of_ended_jobs(state, payload)
    if gpu.ahead:
        changed = None if key is None else f"Pod/{key}"
        _reorder_returning_pods(state, changed, position, at, is_new=before is None)
    # 4. Update the other records. They can end without an event of their own, so they are checked after each.
    if gpu.holds:
        _drop_ended_holds(state, payload, at)
    if type(payload) is ev.BindingFailed and payload.group:
        failed_starts.note_failed_binding(state, payload.group, at)
    if gpu.short_by_binding:
        failed_starts.drop_gangs_no_longer_short(state)
    if gpu.gated_preemptors:
        idle_nominations.drop_ended_gates(state)
    if setbacks.stuck:
        stuck_pods.unmark_stopped_pods(state)
    # 5. Update the pauses. This must follow step 3, in which a job that starts takes over its entity's pause.
    if type(payload) is ev.PodEvicted and gpu.policy is not None:
        pauses.record_victim(state, payload)
    if setbacks.preemptions or setbacks.holds:
        if type(payload) is ev.PodUpdated and payload.spared:
            pauses.forget_spared_victim(state, payload.key)
        if isinstance(payload, ev.PodBound):  # or BindingCompleted
            pauses.drop_pause_if_started(state, state.pods[payload.pod])
        pauses.drop_ended_pauses(state)
    # 6. Tell the refused entities of the changes that no queueing hint reports.
    if isinstance(payload, (ev.ClusterObserved, ev.KindListed)):
        gpu.backlog.note_change(state.queue, position)
    if gpu.backlog.stopped:
        _wake_stopped_searches_if_restricted(state, payload, position)


def _wake_stopped_searches_if_restricted(state: State, payload: ev.Payload, position: int) -> None:
    """Wake the entities whose search has stopped, if the policy has a record that may restrict a job.

    Almost any event can move or end a reservation, or allow a release, and only the cycle can tell. So this
    is called both before and after an event, and only the backoff limits the searches.
    """
    if isinstance(payload, ev.GroupAttempted) and payload.search_stopped:
        return  # else two such entities would wake each other for ever
    gpu = state.gpu
    # An entry that only counts the members that have succeeded reserves nothing.
    lacks_members = any(
        each.expected or each.before_binding or each.short_us is not None for each in gpu.vacancies.values()
    )
    keeps_capacity = state.nominated or state.absent or lacks_members or gpu.lost_replicas
    if keeps_capacity or gpu.setbacks.has_refusing_nodes:
        gpu.backlog.wake_stopped(state.queue, position)
        return

    def is_restricted(entity: Entity, _: RefusedRequest) -> bool:
        others_hold = any(name != entity.name for name in gpu.holds)
        return others_hold or pauses.preemption_pause(state, entity) is not None

    gpu.backlog.wake_stopped(state.queue, position, is_restricted)


def _reorder_returning_pods(
    state: State, changed: str | None, position: int, at: int, *, is_new: bool
) -> None:
    """Give a new Pod that replaces a lost Pod an earlier queue position.

    `changed` is the subject of the event's Pod, if it has one. An hour after the loss, such Pods lose that
    advantage, but their waiting time still counts.
    """
    ahead, entities = state.gpu.ahead, state.queue.entities
    moved = []
    # An evicted sweep has thousands of such Pods, and `min` is much quicker than a loop after each event.
    first_end, _ = min(ahead.values())
    if first_end <= at:
        moved = sorted(name for name, (end, _) in ahead.items() if end <= at)
        for name in moved:
            del ahead[name]
    if changed is not None and changed in ahead:
        # A Pod whose binding is open keeps its place, since it is pending again if the binding fails.
        if changed not in entities and not job_records.is_being_bound(state, changed):
            del ahead[changed]
        elif is_new:  # the reducer has queued it before it was known to be a replacement
            moved.append(changed)
    for name in moved:
        if name in entities:
            update_single_pod_entity(state, name, state.pods[entities[name].key], position, at)


def _reduce_pod_event(reduce: Reducer, state: State, payload: ev.Payload, position: int, at: int) -> None:
    """Apply a Pod's event, and update the holds and setbacks of the node that it comes to or leaves."""
    key = getattr(payload, POD_KEY_FIELDS[type(payload)])
    before = state.pods.get(key)
    # The reducer can change the Pod in place, so these values are read first.
    was_on = None if before is None or before.terminal else before.node
    had_started = before is not None and before.started_us is not None
    reduce_with_vacancies(reduce, state, payload, position, at)
    pod = state.pods.get(key, before)  # a deleted Pod still tells its job and its priority
    if pod is None:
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
    if was_on == is_on:
        return
    if was_on is not None:
        _count_hold_bypasses(state, pod, was_on, has_come=False)
    if is_on is not None:
        if was_on is None:
            _count_hold_bypasses(state, pod, is_on, has_come=True)
        pauses.record_refilled_node(state, pod, is_on)


def _reduce_node_event(
    reduce: Reducer, state: State, changed: ev.NodeUpdated | ev.NodeDeleted, position: int, at: int
) -> None:
    """Apply a node event, and stop avoiding a faulty node if it seems repaired (say, uncordoned)."""
    node = changed.key
    has_same_object = getattr(changed, "object", None) is UNSET
    if node not in state.nodes or has_same_object:
        reduce(state, changed, position, at)
        return
    before = state.nodes.facts(node)
    reduce(state, changed, position, at)
    if node in state.nodes:
        after = state.nodes.facts(node)
        # To cordon and uncordon a node is how an administrator tells ganger of a repair.
        forgets = before.unschedulable and not after.unschedulable
        # New devices or taints may be a repair, too. That earns the node another try, but as a last choice.
        if not forgets and (after.allocatable, after.taints) == (before.allocatable, before.taints):
            return
    else:
        forgets = True  # a later node of the same name has refused nothing
    refusals.stop_skipping_node(state, node, position, at, forgets=forgets)
    node_closures.reopen_changed_node(state, node, at, forgets=forgets)


def rebuild_gpu_policy_state(state: State, at: int) -> None:
    """Rebuild `state.gpu` after the policy or the scheduler names have changed."""
    gpu = state.gpu
    gpu.in_use = {}  # the settings say which resources count as GPUs
    for pod in state.pods.values():
        if pod.node is not None and not pod.terminal:
            gpu.update_gpu_usage(pod.node, pod, 1, state.gpus_of)
    if gpu.policy is None:  # no event updates these records under another policy
        gpu.holds, gpu.turns, gpu.setbacks = {}, {}, Setbacks()
        gpu.jobs, gpu.ahead, gpu.failures = {}, {}, {}
        gpu.gated_preemptors, gpu.short_by_binding = {}, {}
    refresh_all_vacancies(state, at)


def _drop_ended_holds(state: State, payload: ev.Payload, at: int) -> None:
    """Drop the holds of gangs that have started, are preempting, have had an error, are gated or are gone.

    No event marks that. If `payload` is an attempt and has ended a hold, record the time for the gang's
    namespace, so that the fair order can give other namespaces their turn.
    """
    gpu = state.gpu
    for name in list(gpu.holds):
        entity = state.queue.entities.get(name)
        if entity is not None and entity.gate is None and entity.verdict is LastOutcome.REJECTED:
            continue
        del gpu.holds[name]
        is_fair = gpu.policy is not None and gpu.policy.order == FAIR
        if is_fair and entity is not None and isinstance(payload, ev.GroupAttempted):
            # A turn only orders the namespaces that wait, so the others are forgotten.
            waiting = gpu.backlog.ungated.lines
            gpu.turns = {
                namespace: turn_us for namespace, turn_us in gpu.turns.items() if namespace in waiting
            }
            gpu.turns[entity.namespace] = at


def _count_hold_bypasses(state: State, pod: Pod, node: str, *, has_come: bool) -> None:
    """Record the higher-priority jobs that start on a node reserved for a waiting gang.

    The record is cleared when a Pod without higher priority leaves the node: the gang has then made progress.
    """
    holds, root = state.gpu.holds, state.group_of(state.entity_name(pod))
    # A member counts with its gang's priority.
    priority = pod.spec.priority if root is None else root.priority
    for name, held in holds.items():
        holder = state.queue.entities.get(name)
        if holder is None or all(room.node != node for room in held.room):
            continue
        if priority <= holder.priority:
            if not has_come:
                holds[name] = replace(held, passed_by=())
        elif has_come:
            job = state.entity_name(pod)
            if job not in held.passed_by and _competes_with_hold(state, pod, held):
                passed_by = (*held.passed_by, job)
                holds[name] = replace(held, passed_by=passed_by[-HeldNodes.FUTILE_AFTER :])


def _competes_with_hold(state: State, pod: Pod, held: HeldNodes) -> bool:
    """Whether `pod` takes what the holder waits for. A Pod without GPUs takes no GPUs from it."""
    if state.gpus_of(pod):
        return True
    wanted = state.pods.get(held.room[0].pod)
    return wanted is None or not state.gpus_of(wanted)
