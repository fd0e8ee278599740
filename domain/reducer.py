"""The reducer: how each event changes the State.

A State contains objects (Pods, groups, nodes) and what is derived from them: the members of each group, what
is in use on each node, the queue. To derive all of that again after each event would cost more, the larger
the cluster is. So each function here changes only what its event concerns, and leaves the State as if all of
it had been derived again.

This works because a change of a Pod takes these steps, in this order. `_apply_pod_change` has all four, and
other handlers leave out those that their event does not need:

1. `store_incomplete_condition`: store the condition "incomplete tree" if the Pod has it. It follows from the
   State and the time, so it is stored only when a change is about to end it.
2. `PodChange`: take the Pod out of all counts, set its new fields, and count it again.
3. Queueing hints: wake the *other* entities of the queue that this change could help.
4. `update_entity_of_pod`: file the Pod's *own* entity in the queue again, or drop it if nothing of it is
   pending.

The most frequent events take shortcuts, which leave out the steps that cannot change anything: a kubelet's
report (`_apply_pod_status_report`) and a binding (`State.bind`, `update_entity_after_binding`). Tests compare
them with the long way.

An *entity* is an entry of the queue: a single Pod, or a tree of groups with all its pending Pods. An object's
`revision` is the position of its last change, which clients see as its `resourceVersion`.

This module has `fold`, the handlers of Pods, nodes and groups, and at its end the table `REDUCERS`. The other
events have their handlers in `handlers/`, and those of the policy `gpu` in `state/gpu/fold.py`.

Nothing is decided here. An event says what was decided, and the reducer records what follows from that by
rule. It reads no clock: `at` is the time of the event. An event that cannot have happened raises CorruptLog;
a State in which `fold` has raised must not be used any more.
"""

from collections.abc import Iterable, Iterator, Mapping
from sys import intern
from typing import Final

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog, MissingStart
from ganger.domain.handlers import bindings, claims, observed, other_objects
from ganger.domain.handlers.manifest_fields import (
    begin_deletion,
    parse_deletion,
    read_new_pod,
    replace_pod_fields,
    set_pod_status,
)
from ganger.domain.handlers.pod_changes import (
    PodChange,
    bind_pod,
    drop_pod,
    insert_pod,
    require_pod,
    store_incomplete_condition,
    store_incomplete_conditions,
    update_absent_nodes,
)
from ganger.domain.kube.messages import GATED_MESSAGE, PREEMPTED
from ganger.domain.objects import (
    POD_GROUP,
    TERMINAL_PHASES,
    Group,
    NodeRecord,
    Pod,
    PodStage,
    StatusCondition,
    scheduled_condition,
)
from ganger.domain.queue.queue import ChangeKind
from ganger.domain.state import queueing_hints as hints
from ganger.domain.state.daemon_nominations import update_daemon_nominations
from ganger.domain.state.gpu import fold as gpu
from ganger.domain.state.gpu.fold import Reducer
from ganger.domain.state.group_terms import scheduled_manifest
from ganger.domain.state.member_priority import new_member_sets_priority, with_member_priority
from ganger.domain.state.requeueing import (
    is_active_on_node,
    node_used_by,
    record_attempt,
    retry_nominated_to,
    run_queueing_hints,
    update_entity_of_pod,
    update_group_entity,
)
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import (
    ObservedStatus,
    parse_time_or,
    read_group,
    read_metadata,
    read_node,
    read_status,
)


def apply(state: State, event: ev.Event) -> State:
    """Return a new State with `event` applied; `state` itself is not changed."""
    return fold(copy_state(state), (event,))


def fold(state: State, events: Iterable[ev.Event]) -> State:
    """Apply events to the State in place, and return it. Raise CorruptLog for an impossible event."""
    # Each start of a program runs this loop for thousands of events, so it makes no call that it can avoid.
    for event in events:
        if event.position != state.position + 1:  # a missing or repeated event would give a wrong State
            raise _out_of_order(state, event)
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
            if state.daemons.changed_nodes:  # many handlers can change whether a DaemonSet's Pod fits
                update_daemon_nominations(state, event.position)
        except CorruptLog as error:
            if error.position is None:  # it is added here once, so that no handler has to pass it
                raise CorruptLog(str(error), position=event.position) from error
            raise
        state.position = event.position
        state.at = at
    return state


def _out_of_order(state: State, event: ev.Event) -> CorruptLog:
    fault = f"follows position {state.position}"
    if state.position or event.position < 1:
        return CorruptLog(fault, position=event.position)
    advice = "If the log was pruned, begin with the State at its start, and not with an empty one"
    return MissingStart(f"{fault}. {advice}", position=event.position)


# Pods


def _apply_pod_added(state: State, added: ev.PodAdded, position: int, at: int) -> None:
    if added.key in state.pods:
        raise CorruptLog(f"Pod {added.key} exists already")
    pod = read_new_pod(state, added, position, at)
    # No attempt is made for a Pod that is created on a node, or with gates, so it gets its condition here.
    if pod.node is not None:
        pod.condition = scheduled_condition(at)
    elif pod.spec.gates:
        pod.condition = StatusCondition("False", "SchedulingGated", GATED_MESSAGE, at)
        if pod.group is not None:  # it gates the other members, which then stop reporting a missing group
            _, others = state.entity_name_and_pending(pod.group)
            store_incomplete_conditions(state, others.pending, position, at)
    insert_pod(state, pod)
    if pod.group is not None and new_member_sets_priority(state, pod.group):
        _put_group(state, state.groups[pod.group], position, at)  # which takes the priority from this Pod
    update_absent_nodes(state, pod.node, position, at)
    if (node := node_used_by(state, pod)) is not None:
        # Less room can help, too: another Pod may need this one for its affinity, or choose another node.
        hints.wake_on_pod_placed(state, node, pod.spec, position)
        retry_nominated_to(state, node, position, by=pod)
    if is_active_on_node(pod):
        hints.wake_preemptors_of_unit(state, pod, position)
    # A single Pod on a node has no entity. A member on a node counts for the quorum of the pending members.
    if pod.node is None or pod.group is not None:
        update_entity_of_pod(state, pod, position, at)


def _apply_pod_updated(state: State, updated: ev.PodUpdated, position: int, at: int) -> None:
    pod = require_pod(state, updated.key, None)
    pod.revision = position
    if updated.spared:  # its eviction was called off
        observed.undo_eviction(state, pod, position)
    elif updated.wait is not None:
        observed.record_wait(state, pod, updated.wait, position, at)
    else:
        _apply_pod_change(state, pod, updated, position, at)


def _apply_pod_change(state: State, pod: Pod, updated: ev.PodUpdated, position: int, at: int) -> None:
    # In a real cluster, each event has the Pod's present group. A simulated Pod moves only by an event that
    # says nothing else.
    if updated.group != pod.group and (state.observed is not None or ev.only_changes_group(updated)):
        _move_pod_to_group(state, pod, updated.group, position, at)
    if _is_status_only_update(updated, pod) and updated.status is not UNSET:
        _apply_pod_status_report(state, pod, read_status(updated.status), position, at)
        return
    # 1. Keep what the change may end: the condition, and the old values with which the hints compare.
    store_incomplete_condition(state, pod, at)
    was_bound = state.stage_of(pod) is PodStage.BOUND
    was_deleting = pod.deletion is not None
    was_on = node_used_by(state, pod)  # unlike `pod.node`, it counts a nomination, and no Pod that has ended
    old_spec, old_node = pod.spec, pod.node
    # 2. Change the Pod.
    with PodChange(state, pod):
        if updated.object is not UNSET:
            status: ObservedStatus | None = replace_pod_fields(state, pod, updated, position, at)
        elif updated.status is not UNSET:
            status = read_status(updated.status)
        else:
            status = None
        if updated.deletion is not None:
            begin_deletion(pod, updated.deletion)
        if status is not None:
            set_pod_status(pod, status, at)
        if pod.node is not None:
            pod.nominated, pod.wait = None, None  # both are about getting a node
            # The API server sets PodScheduled with the binding, which an assumed Pod does not have yet.
            if pod.assumed is None and (pod.condition is None or pod.condition.status != "True"):
                pod.condition = scheduled_condition(at)
    update_absent_nodes(state, old_node, position, at)
    update_absent_nodes(state, pod.node, position, at)
    # 3. Wake the other entities.
    is_bound = state.stage_of(pod) is PodStage.BOUND
    is_on = node_used_by(state, pod)
    if was_bound and is_bound:
        if pod.deletion is not None and not was_deleting:  # spread constraints skip a terminating Pod
            hints.wake_on_pod_deletion(state, old_spec, position)
        if updated.object is UNSET:
            return  # a Pod that is being deleted uses its node as before, and was not in the queue
    is_newly_bound = is_bound and not was_bound
    run_queueing_hints(state, pod, old_spec, was_on, is_on, position, bound=is_newly_bound)
    if is_bound:
        retry_nominated_to(state, is_on, position)  # it may have taken the room that a preemptor waits for
        hints.wake_preemptors_of_unit(state, pod, position)
    # 4. Update its own entity.
    update_entity_of_pod(state, pod, position, at)


def _move_pod_to_group(state: State, pod: Pod, group: str | None, position: int, at: int) -> None:
    """Move a Pod to another group, since another gang system's group may be seen after its Pods."""
    with PodChange(state, pod):
        old_group, pod.group = pod.group, state.intern_group_key(group)
    if state.gpu.policy is not None and is_active_on_node(pod):
        state.queue.record_change(ChangeKind.FREED, position)  # as a victim it has the priority of its group
    # Two entities change: the one that the Pod has left, and the one that it joins.
    if old_group is None:
        state.queue.drop(pod.subject)
    else:
        name, waiting = state.entity_name_and_pending(old_group)
        update_group_entity(state, name, waiting, position, at)
    update_entity_of_pod(state, pod, position, at)


def _is_status_only_update(updated: ev.PodUpdated, pod: Pod) -> bool:
    """Whether the event changes only the status of a Pod that is on a node and has not ended."""
    return updated.object is UNSET and updated.deletion is None and is_active_on_node(pod)


def _apply_pod_status_report(state: State, pod: Pod, status: ObservedStatus, position: int, at: int) -> None:
    """Fast path for a status update of a placed Pod: set phase and start; free its node if it ended.

    A kubelet reports the start and the end of each Pod, so these events are among the most frequent.
    """
    if status.start_time is not None:
        pod.started_us = parse_time_or(status.start_time, at)
        state.gpu.mark_node_changed(str(pod.node))  # the policy `gpu` expects a Pod's end from its start
    phase = intern(status.phase)  # all Pods share one string
    if phase not in TERMINAL_PHASES:  # no count depends on whether a Pod on a node is Pending or Running
        pod.phase = phase
        return
    # To a scheduler, a Pod that has ended is the same as a deleted one: it is no member, and uses no room.
    assert pod.node is not None
    with PodChange(state, pod):
        pod.phase, pod.nominated = phase, None
    update_absent_nodes(state, pod.node, position, at)
    hints.wake_on_pod_removed(state, pod.node, pod.spec, position)
    update_entity_of_pod(state, pod, position, at)


def _apply_pod_deleted(state: State, deleted: ev.PodDeleted, position: int, at: int) -> None:
    pod = require_pod(state, deleted.key, deleted.uid)
    was_on = node_used_by(state, pod)
    drop_pod(state, pod)
    update_absent_nodes(state, pod.node, position, at)
    if was_on is not None:  # else it was only pending, or has ended before, so nothing becomes free
        hints.wake_on_pod_removed(state, was_on, pod.spec, position)
    update_entity_of_pod(state, pod, position, at)


def _apply_pod_nominated(state: State, nominated: ev.PodNominated, position: int, _: int) -> None:
    pod = require_pod(state, nominated.pod, nominated.uid)
    was_on = node_used_by(state, pod)
    state.nominate(pod, nominated.node)
    pod.revision = position
    # A nomination reserves room. So to other Pods, this one has left its old node and come to the new one.
    run_queueing_hints(state, pod, pod.spec, was_on, nominated.node, position)
    retry_nominated_to(state, pod.nominated, position, by=pod)


def _apply_pod_evicted(state: State, evicted: ev.PodEvicted, position: int, _: int) -> None:
    """Begin the deletion of a victim. It keeps its room until it has ended, so nothing is freed here."""
    pod = require_pod(state, evicted.pod, evicted.uid)
    with PodChange(state, pod):
        pod.disruption = StatusCondition("True", PREEMPTED, evicted.message, evicted.at, pod.generation)
        begin_deletion(pod, ev.Deletion(at=evicted.at, grace=evicted.grace))
        pod.revision = position
    # The highest group in disruption mode `all` is evicted as a whole, so it and the groups below it get the
    # condition. A group above it only loses some members, and goes on.
    groups = () if pod.group is None else state.chain_to_root(pod.group).groups  # the Pod's own comes first
    while groups and not groups[-1].disrupted_whole:
        groups = groups[:-1]
    for group in groups:
        group.disruption = StatusCondition("True", PREEMPTED, evicted.message, evicted.at)
        group.revision = position
    entity = state.queue.entities.get(evicted.preemptor)
    if entity is not None and not entity.is_pod:  # its next attempt reports an ongoing preemption
        entity.changed = position
        state.queue.put(entity)
    hints.wake_on_pod_deletion(state, pod.spec, position)  # spread constraints skip a terminating Pod


# Nodes


def _apply_node_added(state: State, added: ev.NodeAdded, position: int, at: int) -> None:
    if added.key in state.node_records:
        raise CorruptLog(f"Node {added.key} exists already")
    metadata = read_metadata(added.object)
    state.node_records[added.key] = NodeRecord(
        key=added.key,
        uid=metadata.uid,
        arrival=position,
        manifest=position,
        revision=position,
        created_us=parse_time_or(metadata.creation_timestamp, at),
    )
    state.nodes.put(read_node(added.object, is_observed=state.observed is not None))
    state.daemons.mark_node_changed(added.key)
    state.absent.pop(added.key, None)  # Pods can be on a node before it is added, or while it is gone
    hints.wake_on_node_added(state, added.key, position)


def _apply_node_updated(state: State, updated: ev.NodeUpdated, position: int, _: int) -> None:
    record = state.node_records.get(updated.key)
    if record is None:
        raise CorruptLog(f"there is no Node {updated.key}")
    if updated.object is not UNSET:  # else only its deletion has begun, at which no filter looks
        state.node_records[record.key] = msgspec.structs.replace(record, manifest=position, revision=position)
        before = state.nodes.facts(updated.key)
        state.nodes.put(read_node(updated.object, is_observed=state.observed is not None))
        state.daemons.mark_node_changed(updated.key)
        hints.wake_on_node_changed(state, before, position)


def _apply_node_deleted(state: State, deleted: ev.NodeDeleted, position: int, at: int) -> None:
    record = state.node_records.pop(deleted.key, None)
    if record is None:
        raise CorruptLog(f"there is no Node {deleted.key}")
    state.nodes.remove(deleted.key)
    state.daemons.mark_node_changed(deleted.key)
    update_absent_nodes(state, deleted.key, position, at)  # as in Kubernetes, its Pods are deleted later
    hints.wake_on_node_deleted(state, deleted.key, position)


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
    group.deletion = parse_deletion(metadata, at)
    _put_group(state, group, position, at)
    _wake_on_group_priority_change(state, group, position)  # its Pods can be on nodes before it exists


def _apply_group_updated(state: State, updated: ev.Updated, position: int, at: int) -> None:
    kind = ev.kind_of(updated)
    group = state.groups_of_kind(kind).get(updated.key)
    if group is None:
        raise CorruptLog(f"there is no {kind} {updated.key}")
    if updated.object is not UNSET:
        new = read_group(
            scheduled_manifest(updated),
            kind,
            arrival=group.arrival,
            created_us=group.created_us,
            is_observed=state.observed is not None,
        )
        if new.uid != group.uid:  # an object that is created again has a deletion and an addition in the log
            raise CorruptLog(f"{kind} {updated.key} has uid {group.uid}, not {new.uid}")
        if (new.priority, new.disrupted_whole) != (group.priority, group.disrupted_whole):
            _wake_on_group_priority_change(state, group, position)
        new.manifest = position
        # The conditions come from attempts and evictions, so a new manifest does not replace them.
        new.condition, new.disruption = group.condition, group.disruption
        new.deletion = parse_deletion(read_metadata(updated.object), at)
        if new.deletion is None:  # a deletion that has begun cannot be taken back
            new.deletion = group.deletion
        group = new
    if updated.deletion is not None:
        group.deletion = updated.deletion
    group.revision = position
    _put_group(state, group, position, at)


def _apply_group_deleted(state: State, deleted: ev.Deleted, position: int, at: int) -> None:
    kind = ev.kind_of(deleted)
    group = state.groups_of_kind(kind).get(deleted.key)
    if group is None or group.uid != deleted.uid:
        raise CorruptLog(f"there is no {kind} {deleted.key} with uid {deleted.uid}")
    store_incomplete_conditions(state, _pending_keys_below(state, kind, deleted.key), position, at)
    concerned = state.drop_group(kind, deleted.key)
    _wake_on_group_priority_change(state, group, position)
    if kind == POD_GROUP:
        state.deleting_groups.pop(deleted.key, None)
    for name in concerned:
        update_group_entity(state, name, state.pending_record_of(name), position, at)


def _put_group(state: State, group: Group, position: int, at: int) -> None:
    """Add or replace a group, and update the entities of the Pods below it.

    An entity is named after the root of its tree. So a group that comes or goes can move Pods from one entity
    to another, and can end the condition "incomplete tree", which is therefore stored first.
    """
    store_incomplete_conditions(state, _pending_keys_below(state, group.kind, group.key), position, at)
    concerned = state.put_group(with_member_priority(state, group))
    if group.kind == POD_GROUP and group.deletion is not None:  # it stays until its last Pod has ended
        state.deleting_groups[group.key] = None
    for name in concerned:
        update_group_entity(state, name, state.pending_record_of(name), position, at)


def _pending_keys_below(state: State, kind: str, key: str) -> Iterator[str]:
    for leaf in state.leaf_group_keys(kind, key):
        yield from state.members_of(leaf).pending


def _wake_on_group_priority_change(state: State, group: Group, position: int) -> None:
    """Retry refused entities if a changed group has Pods on nodes, since preemption may now succeed.

    As a victim, a Pod has the priority of its root group, and is evicted as its groups' disruption modes say.
    """
    if bound := state.bound_pods_below(group.kind, group.key):
        state.queue.record_and_wake(ChangeKind.FREED, position)
    for pod in bound:
        state.gpu.mark_node_changed(str(pod.node))


REDUCERS: Final[Mapping[type[ev.Fact], Reducer]] = {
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
    ev.GroupAttempted: record_attempt,
    ev.PodBound: bind_pod,
    ev.PodNominated: _apply_pod_nominated,
    ev.PodEvicted: _apply_pod_evicted,
    **bindings.REDUCERS,
    **claims.REDUCERS,
    **other_objects.REDUCERS,
    **observed.REDUCERS,
    **gpu.REDUCERS,
}
"""The reducer of each type of event, called with State, payload, position and time. A test checks that none
is missing."""
