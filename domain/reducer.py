"""The reducer: how each event changes the State.

A State contains objects (Pods, groups, nodes) and what is derived from them: the members of each group, what
is in use on each node, the queue. To derive all of that again after each event would cost more, the larger
the cluster is. So each function here changes only what its event concerns, and leaves the State as if all of
it had been derived again.

This works because every change of a Pod takes the same steps, in this order:

1. `_store_incomplete_condition`: store the condition "incomplete tree" if the Pod has it. It follows from the
   State and the time, so it is stored only when a change is about to end it.
2. `State.remove_pod`, then the new fields, then `State.add_pod`. What the first takes out of the counts is
   exactly what `add_pod` once put in, since no field changes while the Pod is counted.
3. Queueing hints: wake the *other* entities of the queue that this change could help.
4. `update_entity_of_pod`: file the Pod's *own* entity in the queue again, or drop it if nothing of it is
   pending.

The most frequent events take shortcuts, which leave out the steps that cannot change anything: a report of a
node (`_apply_pod_status_report`) and a binding (`State.bind`, `update_entity_after_binding`). Tests compare
them with the long way.

Nothing is decided here. An event says what was decided, and the reducer records what follows from that by
rule. It reads no clock: `at` is the time of the event. An event that cannot have happened raises CorruptLog;
a State in which `fold` has raised must not be used any more.
"""

from collections.abc import Iterable, Iterator, Mapping
from sys import intern

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import DEVICE_KINDS, VOLUME_KINDS
from ganger.domain.kube.messages import GATED_MESSAGE, PREEMPTED
from ganger.domain.kube.times import EARLIEST, SECOND, rfc3339
from ganger.domain.kube.uids import pack_uid
from ganger.domain.nodes.plugins.claims.claim_cycle import ExtendedClaim
from ganger.domain.nodes.plugins.claims.extended_resources import existing_extended_claims
from ganger.domain.objects import (
    DISRUPTION_TARGET,
    POD_GROUP,
    POD_SCHEDULED,
    TERMINAL_PHASES,
    Group,
    NodeAbsence,
    NodeRecord,
    Pod,
    PodStage,
    StatusCondition,
    StoredObject,
    scheduled_condition,
)
from ganger.domain.queue.queue import ChangeKind, Entity, LastOutcome
from ganger.domain.state import queueing_hints as hints
from ganger.domain.state.asks import refused_request_of
from ganger.domain.state.claims.claim_changes import manifest_after_change, reapply_unconfirmed_choice
from ganger.domain.state.conditions import (
    incomplete_tree_condition,
    is_incomplete_condition_due,
    set_failed_binding_condition,
)
from ganger.domain.state.daemon_nominations import update_daemon_nominations
from ganger.domain.state.gpu import fold as gpu
from ganger.domain.state.member_priority import new_member_sets_priority, with_member_priority
from ganger.domain.state.read_objects import drop_object, put_object
from ganger.domain.state.requeueing import (
    entity_backoff_end,
    is_active_on_node,
    node_used_by,
    record_attempt,
    retry_nominated_to,
    run_queueing_hints,
    update_entity_after_binding,
    update_entity_of_pod,
    update_group_entity,
)
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import (
    Metadata,
    ObservedStatus,
    is_of_job_or_daemon_set_alone,
    operator_job_in,
    owner_pod_uid,
    parse_time_or,
    read_disruption_budget,
    read_group,
    read_metadata,
    read_namespace_labels,
    read_node,
    read_pod,
    read_priority_class,
    read_status,
    service_subject_in,
    simulated_run_us,
    topology_request_in,
)


def apply(state: State, event: ev.Event) -> State:
    """Return a new State with `event` applied; `state` itself is not changed."""
    return fold(copy_state(state), (event,))


def fold(state: State, events: Iterable[ev.Event]) -> State:
    """Apply events to the State in place, and return it. Raise CorruptLog for an impossible event."""
    for event in events:
        if event.position != state.position + 1:
            raise CorruptLog(f"follows position {state.position}", position=event.position)
        payload, at = event.payload, event.at
        if at == state.at:
            at = state.at  # one integer object for all records of a batch saves memory
        reduce = REDUCERS.get(type(payload))
        if reduce is None:
            raise CorruptLog(f"unknown event type {type(payload).__name__!r}", position=event.position)
        try:
            if state.gpu.policy is None:
                reduce(state, payload, event.position, at)
            else:
                gpu.reduce_with_gpu_policy(reduce, state, payload, event.position, at)
            if state.daemons.changed_nodes:
                update_daemon_nominations(state, event.position)
        except CorruptLog as error:
            if error.position is None:
                raise CorruptLog(str(error), position=event.position) from error
            raise
        state.position = event.position
        state.at = at
    return state


def fork_as_observed_only(state: State) -> State:
    """Return a fork of a real cluster's State in which ganger decides nothing, so all Pods are queued."""
    assert state.observed is not None
    other = state.fork(share_pods=False)
    for observed in state.observed.scheduler_change_events(()):
        _change_scheduling_scope(other, observed, state.position, state.at)
    update_daemon_nominations(other, state.position)
    return other


# Pods


def _apply_pod_added(state: State, added: ev.PodAdded, position: int, at: int) -> None:
    if added.key in state.pods:
        raise CorruptLog(f"Pod {added.key} exists already")
    manifest = read_pod(added.object)
    metadata, status = manifest.metadata, manifest.status
    pod = Pod(
        key=added.key,
        kept_uid=pack_uid(metadata.uid),
        spec=state.specs.read(manifest),
        group=state.intern_group_key(added.group),
        node=state.intern_node_name(added.node),
        phase=intern(status.phase),
        arrival=position,
        manifest=position,
        revision=position,
        created_us=parse_time_or(metadata.creation_timestamp, at),
        queued_us=at,
        generation=metadata.generation,
    )
    if metadata.deletion_timestamp is not None:
        pod.deletion, pod.deletion_observed = _parse_deletion(metadata, at), True
    if metadata.finalizers:
        pod.has_finalizers = True
    if added.wait is not None:
        pod.wait = added.wait
    if metadata.annotations is not None:
        pod.run_us, pod.rack = simulated_run_us(metadata), topology_request_in(metadata)
    owners = bytes(metadata.owner_references)
    if len(owners) > len(b"[]") and not is_of_job_or_daemon_set_alone(owners):
        _set_owners(pod, metadata)
    if status.resource_claim_statuses:
        pod.generated = status.generated_claims
    if status.nominated_node_name is not None:
        pod.nominated = status.nominated_node_name
    if status.start_time is not None:
        pod.started_us = parse_time_or(status.start_time, at)
    if pod.node is not None:
        pod.condition = scheduled_condition(at)
    elif pod.spec.gates:
        pod.condition = StatusCondition("False", "SchedulingGated", GATED_MESSAGE, at)
        if pod.group is not None:  # it gates the other members, which then stop reporting a missing group
            _, others = state.entity_name_and_pending(pod.group)
            _store_incomplete_conditions(state, others.pending, position, at)
    state.pods[pod.key] = pod
    state.add_pod(pod)
    if pod.group is not None and new_member_sets_priority(state, pod.group):
        _put_group(state, state.groups[pod.group], position, at)
    _update_absent_nodes(state, pod.node, position, at)
    if (node := node_used_by(state, pod)) is not None:
        hints.wake_on_pod_placed(state, node, pod.spec, position)
        retry_nominated_to(state, node, position, by=pod)
    if is_active_on_node(pod):
        hints.wake_preemptors_of_unit(state, pod, position)
    if pod.node is None or pod.group is not None:
        update_entity_of_pod(state, pod, position, at)


def _set_owners(pod: Pod, metadata: Metadata) -> None:
    pod.service, pod.owner = service_subject_in(metadata), owner_pod_uid(metadata)
    pod.operator_job = operator_job_in(metadata.owner_references, pod.key)


def _apply_pod_updated(state: State, updated: ev.PodUpdated, position: int, at: int) -> None:
    pod = _require_pod(state, updated.key, None)
    pod.revision = position
    if updated.spared:
        _undo_eviction(state, pod, position)
    elif updated.wait is None:
        _apply_pod_change(state, pod, updated, position, at)
    elif state.stage_of(pod) is PodStage.FOREIGN:
        pod.wait = updated.wait
        state.daemons.add(pod)
    elif pod.node is None:  # else it was assumed meanwhile, which has ended its wait
        pod.wait = updated.wait
        update_entity_of_pod(state, pod, position, at)


def _apply_pod_change(state: State, pod: Pod, updated: ev.PodUpdated, position: int, at: int) -> None:
    if updated.group != pod.group and (state.observed is not None or ev.only_changes_group(updated)):
        _move_pod_to_group(state, pod, updated.group, position, at)
    if _is_status_only_update(updated, pod) and updated.status is not UNSET:
        _apply_pod_status_report(state, pod, read_status(updated.status), position, at)
        return
    _store_incomplete_condition(state, pod, at)
    before, was_on, spec, old_node = state.stage_of(pod), node_used_by(state, pod), pod.spec, pod.node
    was_deleting = pod.deletion is not None
    state.remove_pod(pod)
    if updated.object is not UNSET:
        status: ObservedStatus | None = _replace_pod_fields(state, pod, updated, position, at)
    elif updated.status is not UNSET:
        status = read_status(updated.status)
    else:
        status = None
    if updated.deletion is not None:
        _begin_deletion(pod, updated.deletion)
    if status is not None:
        _set_pod_status(pod, status, at)
    if pod.node is not None:
        pod.nominated, pod.wait = None, None
        if pod.assumed is None and (pod.condition is None or pod.condition.status != "True"):
            pod.condition = scheduled_condition(at)
    state.add_pod(pod)
    _update_absent_nodes(state, old_node, position, at)
    _update_absent_nodes(state, pod.node, position, at)
    after, is_on = state.stage_of(pod), node_used_by(state, pod)
    if before is PodStage.BOUND and after is PodStage.BOUND:
        if pod.deletion is not None and not was_deleting:
            hints.wake_on_pod_deletion(state, spec, position)
        if updated.object is UNSET:
            return  # a Pod that is being deleted uses its node as before, and was not in the queue
    was_bound_now = before is not PodStage.BOUND and after is PodStage.BOUND
    run_queueing_hints(state, pod, spec, was_on, is_on, position, bound=was_bound_now)
    if after is PodStage.BOUND:
        retry_nominated_to(state, is_on, position)
        hints.wake_preemptors_of_unit(state, pod, position)
    update_entity_of_pod(state, pod, position, at)


def _set_pod_status(pod: Pod, status: ObservedStatus, at: int) -> None:
    pod.phase = intern(status.phase)
    if status.resource_claim_statuses:
        pod.generated = status.generated_claims
    if status.start_time is not None:
        pod.started_us = parse_time_or(status.start_time, at)


def _move_pod_to_group(state: State, pod: Pod, group: str | None, position: int, at: int) -> None:
    """Move a Pod to another group, since another gang system's group may be seen after its Pods."""
    state.remove_pod(pod)
    before, pod.group = pod.group, state.intern_group_key(group)
    state.add_pod(pod)
    if state.queue.by_demand and is_active_on_node(pod):
        state.queue.record_change(ChangeKind.FREED, position)  # as a victim it has the priority of its group
    if before is None:
        state.queue.drop(pod.subject)
    else:
        name, waiting = state.entity_name_and_pending(before)
        update_group_entity(state, name, waiting, position, at)
    update_entity_of_pod(state, pod, position, at)


def _replace_pod_fields(
    state: State, pod: Pod, updated: ev.PodUpdated, position: int, at: int
) -> ObservedStatus:
    """Update a Pod from its new manifest, except for the status, which is returned to the caller."""
    assert updated.object is not UNSET
    manifest = read_pod(updated.object)
    if manifest.metadata.uid != pod.uid:
        raise CorruptLog(f"Pod {pod.key} has uid {pod.uid}, not {manifest.metadata.uid}")
    pod.spec = state.specs.read(manifest)
    if state.schedules:  # a node is never taken from a Pod: a manifest without one is older than the binding
        if updated.node is not None:
            pod.node, pod.assumed = state.intern_node_name(updated.node), None
    elif pod.assumed is None or updated.node not in (None, pod.node):
        pod.node, pod.assumed = state.intern_node_name(updated.node), None
    pod.manifest = position
    pod.generation = manifest.metadata.generation
    pod.has_finalizers = bool(manifest.metadata.finalizers)
    pod.run_us, pod.rack = simulated_run_us(manifest.metadata), topology_request_in(manifest.metadata)
    _set_owners(pod, manifest.metadata)
    deletion = _parse_deletion(manifest.metadata, at)
    is_news = state.observed is not None or not _is_known_deletion(manifest.metadata, pod.deletion)
    if deletion is not None and is_news:
        pod.deletion, pod.deletion_observed = deletion, True
    return manifest.status


def _is_known_deletion(metadata: Metadata, deletion: ev.Deletion | None) -> bool:
    """Whether the manifest's deletionTimestamp and grace period match the deletion already recorded."""
    if deletion is None or metadata.deletion_grace_period_seconds != deletion.grace:
        return False
    return metadata.deletion_timestamp == rfc3339(deletion.at + deletion.grace * SECOND)


def _is_status_only_update(updated: ev.PodUpdated, pod: Pod) -> bool:
    """Whether the event changes only the status of a Pod that is on a node and has not ended."""
    return updated.object is UNSET and updated.deletion is None and is_active_on_node(pod)


def _apply_pod_status_report(state: State, pod: Pod, status: ObservedStatus, position: int, at: int) -> None:
    """Fast path for a status update of a placed Pod: set phase and start; free its node if it ended."""
    if status.start_time is not None:
        pod.started_us = parse_time_or(status.start_time, at)
        state.gpu.mark_node_changed(str(pod.node))
    phase = intern(status.phase)
    if phase not in TERMINAL_PHASES:
        pod.phase = phase
        return
    assert pod.node is not None
    state.remove_pod(pod)
    pod.phase, pod.nominated = phase, None
    _update_absent_nodes(state, pod.node, position, at)
    hints.wake_on_pod_removed(state, pod.node, pod.spec, position)
    update_entity_of_pod(state, pod, position, at)


def _apply_pod_deleted(state: State, deleted: ev.PodDeleted, position: int, at: int) -> None:
    pod = _require_pod(state, deleted.key, deleted.uid)
    was_on = node_used_by(state, pod)
    state.remove_pod(pod)
    del state.pods[pod.key]
    if state.own_pods is not None:
        state.own_pods.remove(pod.key)
    _update_absent_nodes(state, pod.node, position, at)
    if was_on is not None:
        hints.wake_on_pod_removed(state, was_on, pod.spec, position)
    update_entity_of_pod(state, pod, position, at)


def _apply_pod_bound(state: State, bound: ev.PodBound | ev.PodAssumed, position: int, at: int) -> None:
    pod = _require_pod(state, bound.pod, bound.uid)
    if pod.node is not None:
        raise CorruptLog(f"cannot bind Pod {pod.key} to {bound.node}: it is on {pod.node}")
    if bound.node not in state.node_records:
        raise CorruptLog(f"cannot bind Pod {pod.key} to {bound.node}: there is no such node")
    _put_on_node(state, pod, bound.node, position, at)


def _apply_pod_assumed(state: State, assumed: ev.PodAssumed, position: int, at: int) -> None:
    _apply_pod_bound(state, assumed, position, at)
    pod = state.pods[assumed.pod]
    pod.assumed, pod.condition = at, None
    state.assumed[pod.key] = None


def _apply_binding_completed(state: State, bound: ev.BindingCompleted, position: int, at: int) -> None:
    pod = _require_pod(state, bound.pod, bound.uid)
    if state.schedules and pod.bound_to == bound.node:
        return  # a manifest has shown the node already
    if pod.key not in state.assumed or pod.node != bound.node:
        raise CorruptLog(f"Pod {pod.key} does not wait to be bound to {bound.node}")
    _complete_binding(state, pod, position, at)


def _complete_binding(state: State, pod: Pod, position: int, at: int) -> None:
    if pod.assumed is not None:
        state.assumed.pop(pod.key, None)
        pod.assumed, pod.condition, pod.revision = None, scheduled_condition(at), position


def _apply_pod_placed(state: State, placed: ev.PodPlaced, position: int, at: int) -> None:
    pod = _require_pod(state, placed.pod, placed.uid)
    if state.schedules and pod.node == placed.node:
        _complete_binding(state, pod, position, at)
        return
    if pod.node is not None:
        raise CorruptLog(f"Pod {pod.key} cannot have got {placed.node}: it is on {pod.node}")
    _put_on_node(state, pod, placed.node, position, at)
    _update_absent_nodes(state, pod.node, position, at)


def _put_on_node(state: State, pod: Pod, node: str, position: int, at: int) -> None:
    """Put `pod`, which has no node, on `node`, and bring the queue up to date."""
    nominated = pod.nominated if pod.key in state.nominated else None
    state.bind(pod, str(state.intern_node_name(node)))
    pod.revision, pod.wait = position, None
    pod.condition = scheduled_condition(at)
    run_queueing_hints(state, pod, pod.spec, nominated, node, position, bound=True)
    retry_nominated_to(state, node, position)
    hints.wake_preemptors_of_unit(state, pod, position)
    if pod.group is None:
        state.queue.drop(pod.subject)
    else:
        update_entity_after_binding(state, pod, pod.group, position, at)


def _apply_verdict_observed(state: State, verdict: ev.VerdictObserved, position: int, at: int) -> None:
    """Record a condition that was observed on a Pod or a group.

    Where ganger does not decide, a refusal counts as an attempt: the entity then waits for a change.
    """
    kind, _, key = verdict.subject.partition("/")
    condition = StatusCondition(
        "True" if verdict.status == "True" else "False", verdict.reason, verdict.message, verdict.since
    )
    if kind == "Pod":
        pod = _require_pod(state, key, verdict.uid)
        _set_observed_condition(state, pod, verdict.condition, condition)
        pod.revision = position
        entity = state.entity_of(pod)
    else:
        group = state.group_of(verdict.subject)
        if group is None or group.uid != verdict.uid:
            raise CorruptLog(f"there is no {kind} {key} with uid {verdict.uid}")
        if verdict.condition == f"{kind}InitiallyScheduled":
            group.condition = condition
        elif verdict.condition == DISRUPTION_TARGET:
            group.disruption = condition
        group.revision = position
        entity = state.entity_of_group(kind, key)
    if entity is None or verdict.status != "False" or state.schedules:
        return  # where ganger decides, only its own attempts count
    entity.attempts = max(entity.attempts, verdict.attempts)
    if entity.gate is None:
        _record_external_refusal(state, entity, verdict, position)


def _set_observed_condition(state: State, pod: Pod, kind: str, condition: StatusCondition) -> None:
    if kind == POD_SCHEDULED and pod.node is None:
        pod.condition = condition
        if state.stage_of(pod) is PodStage.FOREIGN:
            state.daemons.add(pod)  # again, since a refusal can end its nomination
    elif kind == DISRUPTION_TARGET:
        state.remove_pod(pod)
        pod.disruption = condition
        state.add_pod(pod)


def _record_external_refusal(
    state: State, entity: Entity, verdict: ev.VerdictObserved, position: int
) -> None:
    """Record another scheduler's "unschedulable" verdict as a failed attempt of the queued entity."""
    asks = refused_request_of(state, entity)
    entity.snapshot = position
    entity.verdict = LastOutcome.REJECTED
    entity.wakes_on = hints.change_kind_to_wake_on(state, entity, list(state.pending_pods_of(entity)), asks)
    entity.woken = state.queue.last_change_position(entity.wakes_on)
    state.queue.put(entity, asks)


def _apply_pod_nominated(state: State, nominated: ev.PodNominated, position: int, _: int) -> None:
    pod = _require_pod(state, nominated.pod, nominated.uid)
    was_on = node_used_by(state, pod)
    state.nominate(pod, nominated.node)
    pod.revision = position
    run_queueing_hints(state, pod, pod.spec, was_on, nominated.node, position)
    retry_nominated_to(state, pod.nominated, position, by=pod)


def _apply_pod_evicted(state: State, evicted: ev.PodEvicted, position: int, _: int) -> None:
    pod = _require_pod(state, evicted.pod, evicted.uid)
    state.remove_pod(pod)
    pod.disruption = StatusCondition("True", PREEMPTED, evicted.message, evicted.at, pod.generation)
    _begin_deletion(pod, ev.Deletion(at=evicted.at, grace=evicted.grace))
    pod.revision = position
    state.add_pod(pod)
    groups = () if pod.group is None else state.chain_to_root(pod.group).groups
    while groups and not groups[-1].disrupted_whole:
        groups = groups[:-1]
    for group in groups:  # up to the highest group in disruption mode `all`
        group.disruption = StatusCondition("True", PREEMPTED, evicted.message, evicted.at)
        group.revision = position
    entity = state.queue.entities.get(evicted.preemptor)
    if entity is not None and not entity.is_pod:  # its next attempt reports an ongoing preemption
        entity.changed = position
        state.queue.put(entity)
    hints.wake_on_pod_deletion(state, pod.spec, position)


def _undo_eviction(state: State, pod: Pod, position: int) -> None:
    """Undo the eviction of `pod`. A preemptor that has counted on its capacity must be tried again."""
    if pod.disruption is None or pod.deletion_observed:
        raise CorruptLog(f"Pod {pod.key} cannot be spared: it does not wait to be deleted")
    state.remove_pod(pod)
    pod.disruption, pod.deletion = None, None
    pod.generation -= 1
    state.add_pod(pod)
    for group in () if pod.group is None else state.chain_to_root(pod.group).groups:
        if group.disruption and not any(
            each.disruption for each in state.bound_pods_below(group.kind, group.key)
        ):
            group.disruption, group.revision = None, position
    for key in sorted(state.nominated):
        if (entity := state.entity_of(state.pods[key])) is not None:
            entity.changed = position
            state.queue.put(entity)


def _begin_deletion(pod: Pod, deletion: ev.Deletion) -> None:
    """Mark `pod` for deletion, which is a new generation of it, as in Kubernetes."""
    if pod.deletion is None:
        pod.generation += 1
    pod.deletion, pod.deletion_observed = deletion, False


def _apply_binding_failed(state: State, failed: ev.BindingFailed, position: int, at: int) -> None:
    pod = _require_pod(state, failed.pod, failed.uid)
    if pod.node != failed.node:
        raise CorruptLog(f"binding of Pod {pod.key} to {failed.node} failed: it is on {pod.node}")
    state.remove_pod(pod)
    assumed = pod.assumed
    pod.node, pod.assumed, pod.queued_us = None, None, at
    set_failed_binding_condition(state, pod, failed.message, position, at)
    state.add_pod(pod)
    _update_absent_nodes(state, failed.node, position, at)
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


def _require_pod(state: State, key: str, uid: str | None) -> Pod:
    pod = state.pods.get(key)
    if pod is None:
        raise CorruptLog(f"there is no Pod {key}")
    if uid is not None and pod.uid != uid:
        raise CorruptLog(f"Pod {key} has uid {pod.uid}, not {uid}")
    return pod if state.own_pods is None else state.writable_pod(key)


def _parse_deletion(metadata: Metadata, at: int) -> ev.Deletion | None:
    if metadata.deletion_timestamp is None:
        return None
    grace = metadata.deletion_grace_period_seconds or 0
    began = parse_time_or(metadata.deletion_timestamp, at) - grace * SECOND
    return ev.Deletion(at=max(began, EARLIEST), grace=grace)


# Nodes


def _apply_node_added(state: State, added: ev.NodeAdded, position: int, at: int) -> None:
    if added.key in state.node_records:
        raise CorruptLog(f"Node {added.key} exists already")
    metadata = read_metadata(added.object)
    state.node_records[added.key] = NodeRecord(
        added.key, metadata.uid, position, position, position, parse_time_or(metadata.creation_timestamp, at)
    )
    state.nodes.put(read_node(added.object))
    state.daemons.mark_node_changed(added.key)
    state.absent.pop(added.key, None)
    hints.wake_on_node_added(state, added.key, position)


def _apply_node_updated(state: State, updated: ev.NodeUpdated, position: int, _: int) -> None:
    record = state.node_records.get(updated.key)
    if record is None:
        raise CorruptLog(f"there is no Node {updated.key}")
    if updated.object is not UNSET:
        state.node_records[record.key] = msgspec.structs.replace(record, manifest=position, revision=position)
        before = state.nodes.facts(updated.key)
        state.nodes.put(read_node(updated.object))
        state.daemons.mark_node_changed(updated.key)
        hints.wake_on_node_changed(state, before, position)


def _apply_node_deleted(state: State, deleted: ev.NodeDeleted, position: int, at: int) -> None:
    record = state.node_records.pop(deleted.key, None)
    if record is None:
        raise CorruptLog(f"there is no Node {deleted.key}")
    state.nodes.remove(deleted.key)
    state.daemons.mark_node_changed(deleted.key)
    _update_absent_nodes(state, deleted.key, position, at)
    hints.wake_on_node_deleted(state, deleted.key, position)


def _update_absent_nodes(state: State, node: str | None, position: int, at: int) -> None:
    """Track whether Pods are still assigned to a node that does not exist, in `State.absent`."""
    if node is None or node in state.node_records:
        return
    if not state.nodes.pods(node):
        state.absent.pop(node, None)
    elif node not in state.absent:
        state.absent[node] = NodeAbsence(position, at)


# Groups


def _apply_group_added(state: State, added: ev.Added, position: int, at: int) -> None:
    kind = ev.kind_of(added)
    if added.key in state.groups_of_kind(kind):
        raise CorruptLog(f"{kind} {added.key} exists already")
    metadata = read_metadata(added.object)
    created = parse_time_or(metadata.creation_timestamp, at)
    group = read_group(
        added.object, kind, arrival=position, created_us=created, is_observed=state.observed is not None
    )
    group.deletion = _parse_deletion(metadata, at)
    _put_group(state, group, position, at)
    _wake_on_group_priority_change(state, group, position)


def _apply_group_updated(state: State, updated: ev.Updated, position: int, at: int) -> None:
    kind = ev.kind_of(updated)
    group = state.groups_of_kind(kind).get(updated.key)
    if group is None:
        raise CorruptLog(f"there is no {kind} {updated.key}")
    if updated.object is not UNSET:
        new = read_group(
            updated.object,
            kind,
            arrival=group.arrival,
            created_us=group.created_us,
            is_observed=state.observed is not None,
        )
        if new.uid != group.uid:
            raise CorruptLog(f"{kind} {updated.key} has uid {group.uid}, not {new.uid}")
        if (new.priority, new.disrupted_whole) != (group.priority, group.disrupted_whole):
            _wake_on_group_priority_change(state, group, position)
        new.manifest, new.condition, new.disruption = position, group.condition, group.disruption
        new.deletion = _parse_deletion(read_metadata(updated.object), at) or group.deletion
        group = new
    if updated.deletion is not None:
        group.deletion = updated.deletion
    group.revision = position
    _put_group(state, group, position, at)


def _put_group(state: State, group: Group, position: int, at: int) -> None:
    _store_incomplete_conditions(state, _pending_keys_below(state, group.kind, group.key), position, at)
    concerned = state.put_group(with_member_priority(state, group))
    if group.kind == POD_GROUP and group.deletion is not None:
        state.deleting_groups[group.key] = None
    for name in concerned:
        update_group_entity(state, name, state.pending_record_of(name), position, at)


def _apply_group_deleted(state: State, deleted: ev.Deleted, position: int, at: int) -> None:
    kind = ev.kind_of(deleted)
    group = state.groups_of_kind(kind).get(deleted.key)
    if group is None or group.uid != deleted.uid:
        raise CorruptLog(f"there is no {kind} {deleted.key} with uid {deleted.uid}")
    _store_incomplete_conditions(state, _pending_keys_below(state, kind, deleted.key), position, at)
    concerned = state.drop_group(kind, deleted.key)
    _wake_on_group_priority_change(state, group, position)
    if kind == POD_GROUP:
        state.deleting_groups.pop(deleted.key, None)
    for name in concerned:
        update_group_entity(state, name, state.pending_record_of(name), position, at)


def _pending_keys_below(state: State, kind: str, key: str) -> Iterator[str]:
    for leaf in state.leaf_group_keys(kind, key):
        yield from state.members_of(leaf).pending


def _store_incomplete_conditions(state: State, pods: Iterable[str], position: int, at: int) -> None:
    for key in pods:
        if _store_incomplete_condition(state, state.pods[key], at):
            state.pods[key].revision = position


def _store_incomplete_condition(state: State, pod: Pod, at: int) -> bool:
    """Write the "incomplete group tree" condition to the Pod if it is due; return whether it was.

    The condition is normally computed on demand, so it must be saved before a change removes its cause.
    """
    entity = None if pod.group is None else state.entity_of(pod)
    if entity is None or not is_incomplete_condition_due(entity, at):
        return False
    state.writable_pod(pod.key).condition = incomplete_tree_condition(state, entity, pod)
    return True


def _wake_on_group_priority_change(state: State, group: Group, position: int) -> None:
    """Retry refused entities if a changed group has placed Pods: their priority as victims may differ."""
    if bound := state.bound_pods_below(group.kind, group.key):
        state.queue.record_and_wake(ChangeKind.FREED, position)
    for pod in bound:
        state.gpu.mark_node_changed(str(pod.node))


# The rest


def _apply_cluster_observed(state: State, observed: ev.ClusterObserved, position: int, at: int) -> None:
    before = state.observed
    if before is None and position == 1:
        state.set_observed_cluster(observed)
    elif before is None or not observed.changes_same_recording(before):
        raise CorruptLog("only the first event can say that the log follows a real cluster")
    elif (before.schedules, before.evicts_others) == (observed.schedules, observed.evicts_others):
        state.set_observed_cluster(observed)
    else:
        _change_scheduling_scope(state, observed, position, at)


def _change_scheduling_scope(state: State, observed: ev.ClusterObserved, position: int, at: int) -> None:
    """Apply a change of which Pods ganger schedules or may evict.

    The queue begins anew. Decisions that ganger will no longer carry out are taken back.
    """
    # 1. Take the unbound and the evicted Pods out of all counts, while the old rules still apply.
    keys = [key for key, pod in state.pods.items() if pod.bound_to is None or key in state.evicted]
    pods = [state.writable_pod(key) for key in keys]
    for pod in pods:
        state.remove_pod(pod)
    for name in list(state.queue.entities):
        state.queue.drop(name)
    state.set_observed_cluster(observed)
    # 2. If ganger schedules nothing now, forget its unconfirmed choices of volumes and devices.
    for kind, objects in () if state.schedules else sorted(state.other_objects.items()):
        for kept in (each for each in objects.values() if each.observed):
            kept.body, kept.observed, kept.revision = kept.observed, b"", position
            _sync_volume_or_device(state, kind, kept.key, position, at)
    # 3. Undo the assumed bindings and the evictions that will not be carried out, and count the Pods again.
    for pod in pods:
        node = pod.node
        if pod.assumed is not None and pod.spec.scheduler not in state.schedules:
            pod.node, pod.assumed, pod.revision = None, None, position
        is_victim = pod.deletion is not None and not pod.deletion_observed
        if is_victim and not (state.schedules and state.may_evict(pod)):
            pod.deletion, pod.disruption, pod.revision = None, None, position
        state.add_pod(pod)
        _update_absent_nodes(state, node, position, at)
    state.recount_gpus()
    # 4. Fill the queue again.
    for pod in pods:
        update_entity_of_pod(state, pod, position, at)
    gpu.rebuild_gpu_policy_state(state, at)


def _ignore_not_understood(state: State, unread: ev.NotUnderstood, position: int, _: int) -> None:
    """Change nothing: the event only records that an unreadable object was there."""


def _validate_advice_event(state: State, advice: ev.Advised, position: int, _: int) -> None:
    """Only validate the event: advice binds nothing and evicts nothing."""
    if not 0 <= advice.snapshot < position:
        raise CorruptLog(f"advice cannot be based on position {advice.snapshot}")


def _ignore_not_watched(state: State, gap: ev.NotWatched, position: int, _: int) -> None:
    """Do nothing: a gap in the recording is read from the log directly, not from the State."""


def _apply_object_observed(state: State, seen: ev.ObjectObserved, position: int, _: int) -> None:
    state.update_time_limits(seen.kind, seen.key, put_object(state.read_objects, seen, position))


def _apply_object_gone(state: State, gone: ev.ObjectGone, _position: int, _: int) -> None:
    state.update_time_limits(gone.kind, gone.key, drop_object(state.read_objects, gone))


def _apply_kind_listed(state: State, listed: ev.KindListed, position: int, _: int) -> None:
    state.listed.add((listed.kind, listed.namespace))


def _apply_scheduler_configured(state: State, config: ev.SchedulerConfigured, position: int, at: int) -> None:
    before = [(pod, state.stage_of(pod)) for pod in map(state.writable_pod, list(state.pods))]
    for pod, _ in before:
        _store_incomplete_condition(state, pod, at)
        state.remove_pod(pod)
    is_new_policy = config.gpu != state.config.gpu
    state.configure(config)
    for pod, _ in before:
        state.add_pod(pod)
    state.queue.record_and_wake(ChangeKind.FREED, position)
    for pod, stage in before:
        if stage is not state.stage_of(pod) or (
            stage is PodStage.PENDING and (is_new_policy or pod.spec.entries)
        ):
            update_entity_of_pod(state, pod, position, at)
    for entity in list(state.queue.entities.values()):
        if entity.wakes_on is not ChangeKind.OWN:
            entity.woken = position  # with `byClock`, these were in no index that waits for changes
        state.queue.put(entity)
    gpu.rebuild_gpu_policy_state(state, at)


def _apply_stored_object_added(state: State, added: ev.Added, position: int, at: int) -> None:
    kind = ev.kind_of(added)
    objects = state.other_objects.setdefault(kind, {})
    if added.key in objects:
        raise CorruptLog(f"{kind} {added.key} exists already")
    metadata = read_metadata(added.object)
    created = parse_time_or(metadata.creation_timestamp, at)
    stored = objects[added.key] = StoredObject(added.key, metadata.uid, position, position, position, created)
    stored.deletion = _parse_deletion(metadata, at)
    _index_stored_object(state, kind, added.key, added.object, position)
    _sync_volume_or_device(state, kind, added.key, position, at)


def _index_stored_object(state: State, kind: str, key: str, manifest: msgspec.Raw, position: int) -> None:
    if state.volume_or_device_store(kind) is not None:
        state.other_objects[kind][key].body = bytes(manifest)
    if kind == "PriorityClass":
        state.priority_classes[key] = read_priority_class(manifest)
    if kind == "PodDisruptionBudget":
        state.budgets[key] = read_disruption_budget(key, manifest)
    if kind == "Namespace":
        _set_namespace_labels(state, key, read_namespace_labels(manifest), position)


def _set_namespace_labels(state: State, name: str, labels: dict[str, str], position: int) -> None:
    """Set the labels of a namespace. Affinity rules that select namespaces may match other Pods now."""
    if state.nodes.pods_on_nodes.namespaces.get(name, {}) != labels:
        if labels:
            state.nodes.pods_on_nodes.namespaces[name] = labels
        else:
            del state.nodes.pods_on_nodes.namespaces[name]
        state.queue.record_and_wake(
            ChangeKind.FREED if state.has_affinity_terms else ChangeKind.RULE, position
        )


def _apply_stored_object_updated(state: State, updated: ev.Updated, position: int, at: int) -> None:
    kind = ev.kind_of(updated)
    stored = state.other_objects.get(kind, {}).get(updated.key)
    if stored is None:
        raise CorruptLog(f"there is no {kind} {updated.key}")
    stored.revision = position
    if updated.object is not UNSET:
        stored.manifest, chosen = position, stored.body
        _index_stored_object(state, kind, updated.key, updated.object, position)
        if stored.observed:
            reapply_unconfirmed_choice(kind, stored, chosen)
    if updated.deletion is not None:
        stored.deletion = updated.deletion
    _sync_volume_or_device(state, kind, updated.key, position, at)


def _apply_stored_object_deleted(state: State, deleted: ev.Deleted, position: int, at: int) -> None:
    kind = ev.kind_of(deleted)
    if state.other_objects.get(kind, {}).pop(deleted.key, None) is None:
        raise CorruptLog(f"there is no {kind} {deleted.key}")
    if kind == "PriorityClass":
        del state.priority_classes[deleted.key]
    if kind == "PodDisruptionBudget":
        del state.budgets[deleted.key]
    if kind == "Namespace":
        _set_namespace_labels(state, deleted.key, {}, position)
    _sync_volume_or_device(state, kind, deleted.key, position, at)


# Volumes and devices


def _apply_claim_change(state: State, change: ev.ClaimChange, position: int, at: int) -> None:
    kind, key, manifest = manifest_after_change(state, change)
    stored = state.other_objects[kind][key]
    if state.schedules:
        if isinstance(change, ev.DevicesDeallocated):
            return  # the devices are free only when the watch shows it
        stored.observed = stored.observed or stored.body
    stored.body, stored.revision = canonical_json(manifest), position
    _sync_volume_or_device(state, kind, key, position, at)


def _apply_claim_reserved(state: State, reserved: ev.ClaimReserved, position: int, at: int) -> None:
    """Reserve a ResourceClaim. If it serves a Pod's extended resources, record it in the Pod's status."""
    _apply_claim_change(state, reserved, position, at)
    pod, claims = state.pods.get(reserved.consumer.removeprefix("Pod/")), state.devices.claims
    if state.schedules:
        return  # such a claim is refused there
    if (
        pod
        and pod.spec.extended
        and claims[reserved.claim] in existing_extended_claims(state.claimant_of(pod), claims)
    ):
        requests = tuple(first.name for first, *_ in claims[reserved.claim].spec.requests)
        made = ExtendedClaim(reserved.claim.partition("/")[2], requests)
        pod = state.writable_pod(pod.key)
        pod.exceptions, pod.revision = msgspec.structs.replace(pod.exceptions, extended_claim=made), position


def _sync_volume_or_device(state: State, kind: str, key: str, position: int, at: int) -> None:
    """Update the volume and device indexes and the queue after such an object changed; ignore others."""
    facts = state.volume_or_device_store(kind)
    if facts is None:
        return
    # 1. Update the facts, and wake the entities that the change could help.
    used = hints.claim_allocation(state, kind, key)
    nodes = (
        state.devices.pools.nodes_of_slice_pool(key)
        if kind == "ResourceSlice" and state.gpu_claims.classes
        else None
    )
    if (kept := state.other_objects[kind].get(key)) is None:
        facts.remove(kind, key)
    else:
        facts.put(kind, key, kept.current_manifest())
    was_in_use = used is not None and used != hints.claim_allocation(state, kind, key)
    hints.wake_on_claim_change(state, kind, position, was_in_use=was_in_use)
    # 2. Check the gates of the pending Pods that name the object, and count claimed GPUs again.
    users = [state.pods[pod] for pod in state.claims.pending_pods_of(f"{kind}/{key}")]
    for pod in users:
        state.recheck_claims(pod)
    if nodes is not None:
        users += state.recount_gpus(nodes=nodes | state.devices.pools.nodes_of_slice_pool(key))
    elif kind in ("ResourceClaim", "DeviceClass"):
        users += state.recount_gpus(key if kind == "ResourceClaim" else None)
    # 3. Update each entity of these Pods once.
    for pod in {
        state.entity_name(pod): pod for pod in users if state.stage_of(pod) is PodStage.PENDING
    }.values():
        update_entity_of_pod(state, pod, position, at)


REDUCERS: Mapping[type[ev.Fact], gpu.Reducer] = {
    ev.NodeAdded: _apply_node_added,
    ev.NodeUpdated: _apply_node_updated,
    ev.NodeDeleted: _apply_node_deleted,
    ev.PodAdded: _apply_pod_added,
    ev.PodUpdated: _apply_pod_updated,
    ev.PodDeleted: _apply_pod_deleted,
    ev.PodGroupAdded: _apply_group_added,
    ev.PodGroupUpdated: _apply_group_updated,
    ev.PodGroupDeleted: _apply_group_deleted,
    ev.CompositePodGroupAdded: _apply_group_added,
    ev.CompositePodGroupUpdated: _apply_group_updated,
    ev.CompositePodGroupDeleted: _apply_group_deleted,
    ev.WorkloadAdded: _apply_stored_object_added,
    ev.WorkloadUpdated: _apply_stored_object_updated,
    ev.WorkloadDeleted: _apply_stored_object_deleted,
    ev.PriorityClassAdded: _apply_stored_object_added,
    ev.PriorityClassUpdated: _apply_stored_object_updated,
    ev.PriorityClassDeleted: _apply_stored_object_deleted,
    ev.PodDisruptionBudgetAdded: _apply_stored_object_added,
    ev.PodDisruptionBudgetUpdated: _apply_stored_object_updated,
    ev.PodDisruptionBudgetDeleted: _apply_stored_object_deleted,
    ev.NamespaceAdded: _apply_stored_object_added,
    ev.NamespaceUpdated: _apply_stored_object_updated,
    ev.NamespaceDeleted: _apply_stored_object_deleted,
    **{
        ev.PAYLOADS[kind.name + change]: reducer
        for kind in (*VOLUME_KINDS, *DEVICE_KINDS)
        for change, reducer in (
            ("Added", _apply_stored_object_added),
            ("Updated", _apply_stored_object_updated),
            ("Deleted", _apply_stored_object_deleted),
        )
    },
    ev.SchedulerConfigured: _apply_scheduler_configured,
    ev.BindingFailed: _apply_binding_failed,
    ev.GroupAttempted: record_attempt,
    ev.PodBound: _apply_pod_bound,
    ev.BindingCompleted: _apply_binding_completed,
    ev.PodAssumed: _apply_pod_assumed,
    ev.VolumeChosen: _apply_claim_change,
    ev.DevicesAllocated: _apply_claim_change,
    ev.ClaimReserved: _apply_claim_reserved,
    ev.DevicesDeallocated: _apply_claim_change,
    ev.PodNominated: _apply_pod_nominated,
    ev.PodEvicted: _apply_pod_evicted,
    **gpu.REDUCERS,
    ev.ClusterObserved: _apply_cluster_observed,
    ev.PodPlaced: _apply_pod_placed,
    ev.Advised: _validate_advice_event,
    ev.VerdictObserved: _apply_verdict_observed,
    ev.NotUnderstood: _ignore_not_understood,
    ev.NotWatched: _ignore_not_watched,
    ev.KindListed: _apply_kind_listed,
    ev.ObjectObserved: _apply_object_observed,
    ev.ObjectGone: _apply_object_gone,
}
"""The reducer of each type of event, called with State, payload, position and time. A test checks that none
is missing."""
