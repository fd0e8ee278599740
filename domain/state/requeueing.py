"""The part of the reducer that maintains the queue: it wakes entities and updates them after a change."""

from collections.abc import Sequence

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.events.decision_events import findings_digest
from ganger.domain.objects import (
    TERMINAL_PHASES,
    EntityPendingPods,
    Pod,
    PodStage,
    SchedulingSpec,
)
from ganger.domain.queue.backoff import backoff_end_time, backoff_us
from ganger.domain.queue.queue import ChangeKind, Entity, LastOutcome, RefusedRequest
from ganger.domain.scheduler_version import backs_off_after_stopped_search
from ganger.domain.state import queueing_hints as hints
from ganger.domain.state.asks import refused_request_of
from ganger.domain.state.conditions import set_conditions_after_attempt
from ganger.domain.state.gating import gate_of_group, gate_of_pod
from ganger.domain.state.gpu.waits import backdate_wait_start, set_gate_and_order
from ganger.domain.state.state import State


def node_used_by(state: State, pod: Pod) -> str | None:
    """The node on which `pod` uses resources, or has them reserved because it is nominated there."""
    if is_active_on_node(pod):
        return pod.node
    return pod.nominated if pod.key in state.nominated else None


def is_active_on_node(pod: Pod) -> bool:
    return pod.node is not None and pod.phase not in TERMINAL_PHASES


def run_queueing_hints(
    state: State,
    pod: Pod,
    before: SchedulingSpec,
    old: str | None,
    new: str | None,
    position: int,
    *,
    bound: bool = False,
) -> None:
    """Wake the entities that a change of `pod` could help.

    `old` and `new` are the Pod's previous and current node, or None. `before` is its previous spec.
    `bound` says that it was bound just now, so that `old` was only a nomination. Scores and rules about other
    Pods do not count a nominated Pod. To them it is a new Pod, even if `old` and `new` are the same node.
    """
    after = pod.spec
    if old is not None and old == new:
        hints.wake_on_pod_changed(state, old, before, after, position)
        if bound:
            hints.wake_on_pod_placed(state, new, after, position)
        return
    if old is not None:
        hints.wake_on_pod_removed(state, old, before, position)
    if new is not None:
        hints.wake_on_pod_placed(state, new, after, position)


def retry_nominated_to(state: State, node: str | None, position: int, *, by: Pod | None = None) -> None:
    """Retry the entities that are nominated to `node`, since a Pod has taken free capacity there.

    If that Pod may itself be only nominated, pass it as `by`, so that its own entity is not retried.
    """
    if node not in state.nominated_to:
        return
    taker = None if by is None else state.entity_name(by)
    for pod in state.pods_nominated_to(node):
        entity = state.entity_of(pod)
        if entity is not None and entity.name != taker:
            entity.changed = position
            state.queue.put(entity)


def update_entity_of_pod(state: State, pod: Pod, position: int, at: int) -> None:
    """Bring the queue up to date with a change of `pod`: make, update or drop its entity."""
    if pod.group is None:
        name = pod.subject
        if pod.key in state.pods and state.stage_of(pod) is PodStage.PENDING:
            update_single_pod_entity(state, name, pod, position, at)
        else:
            state.queue.drop(name)
    else:
        name, waiting = state.entity_name_and_pending(pod.group)
        update_group_entity(state, name, waiting, position, at)


def update_single_pod_entity(state: State, name: str, pod: Pod, position: int, at: int) -> None:
    entity = state.queue.entities.get(name)
    if entity is None or entity.uid != pod.uid:
        entity = Entity(name=name, uid=pod.uid, priority=0, timestamp=at, arrival=0, is_pod=True)
    entity.priority = pod.spec.priority
    entity.arrival = pod.arrival
    entity.changed = position
    set_gate_and_order(state, entity, gate_of_pod(state, pod), state.gpus_of(pod), at)
    backdate_wait_start(state, entity, None, pod)
    state.queue.put(entity)


def update_group_entity(state: State, name: str, waiting: EntityPendingPods, position: int, at: int) -> None:
    """Create or update a group's queue entry from its pending Pods; drop the entry if there are none."""
    if not waiting.pending:
        state.queue.drop(name)
        return
    # 1. Find the entity. It begins anew if its root is another object now.
    before = entity = state.queue.entities.get(name)
    oldest = state.pods[next(iter(waiting.pending))]
    root = state.group_of(name)
    uid = "" if root is None else root.uid
    if entity is None or entity.uid != uid:  # its root was created, deleted or recreated
        entity = Entity(name=name, uid=uid, priority=0, timestamp=at, arrival=0, is_pod=False)
    # 2. Derive its gate and its place in the order from the root and the pending Pods.
    if root is not None:
        entity.priority = root.priority
    entity.arrival = oldest.arrival
    entity.changed = position
    set_gate_and_order(state, entity, gate_of_group(state, root, waiting, oldest), waiting.gpus, at)
    backdate_wait_start(state, entity, root, state.pods[next(reversed(waiting.pending))])
    favours_short_gangs = bool(state.schedules) or state.gpu.policy is not None
    entity.is_short = favours_short_gangs and root is not None and state.is_below_minimum(root)
    # 3. Track since when its tree has had no root.
    if root is not None and root.parent is None:
        entity.incomplete_us = None
    elif before is None or before.incomplete_us is None:
        entity.incomplete_us = at
    else:  # still without a root, though perhaps for another reason
        entity.incomplete_us = before.incomplete_us
    state.queue.put(entity)


def update_entity_after_binding(state: State, pod: Pod, group: str, position: int, at: int) -> None:
    """Bring the entity of `group` up to date after its `pod` was bound.

    A gang binds thousands of Pods in one batch. Unlike other changes of a Pod, a binding does not wake the
    entity. So most calls have nothing to do, and only the rarer cases update the whole entity.
    """
    name, waiting = state.entity_name_and_pending(group)
    if not waiting.pending:
        state.queue.drop(name)
        return
    entity = state.queue.entities[name]
    oldest = state.pods[next(iter(waiting.pending))]
    if entity.incomplete_us is not None:
        update_group_entity(state, name, waiting, position, at)
    elif oldest.arrival > entity.snapshot:  # all pending Pods are newer than the last attempt: a new entity
        state.queue.drop(name)
        update_group_entity(state, name, waiting, position, oldest.queued_us)
    elif waiting.terminating or (entity.rejected and state.gpu.policy is not None):
        update_group_entity(state, name, waiting, position, at)
    elif entity.arrival == pod.arrival:  # the oldest pending Pod is another Pod now
        entity.arrival = oldest.arrival
        state.queue.put(entity)


def entity_backoff_end(state: State, since: int, failures: int, pods: int) -> int:
    """Return when an entity's backoff ends, given its start, the failures in a row and the Pod count."""
    config = state.config
    backoff = backoff_us(failures, pods, initial=config.initial_backoff_us, longest=config.max_backoff_us)
    return backoff_end_time(since, backoff)


def record_attempt(state: State, attempt: ev.GroupAttempted, position: int, _: int) -> None:
    """Record `attempt` in its entity and its Pods, and put the entity back into the queue."""
    entity = state.queue.entities.get(attempt.entity)
    if entity is None:
        raise CorruptLog(f"{attempt.entity} was attempted, but is not in the queue")
    if attempt.number != entity.attempts + 1:
        raise CorruptLog(
            f"{attempt.entity} was attempted {entity.attempts} times before, not {attempt.number - 1}"
        )
    # 1. Count the attempt, also for each Pod that took part in it, and record its outcome.
    entity.attempts += 1
    entity.snapshot, entity.last_attempt = attempt.snapshot, position
    pending = [state.writable_pod(pod.key) for pod in state.pending_pods_of(entity)]
    asks = refused_request_of(state, entity, is_refused=attempt.outcome != "scheduled")
    for pod in pending:
        if pod.arrival <= attempt.snapshot and pod.deletion is None:
            pod.attempts += 1
    _record_outcome(state, entity, attempt.outcome, pending, asks)
    # 2. Write the conditions, unless the attempt only repeats the findings of an earlier attempt.
    if attempt.same_as is None:
        entity.findings = b"" if attempt.outcome == "scheduled" else findings_digest(attempt)
        entity.findings_at = position
        set_conditions_after_attempt(state, attempt, position)
    elif attempt.same_as != entity.findings_at:
        raise CorruptLog(
            f"same as the attempt at {attempt.same_as}, but the last findings are at {entity.findings_at}"
        )
    # 3. Requeue. Under the policy `gpu`, the cycle checks for free capacity, so only a search that has
    # reached its limit has a backoff.
    if state.gpu.policy is not None and entity.verdict is LastOutcome.REJECTED:
        entity.due_us, entity.woken = attempt.at, 0
        if attempt.search_stopped and backs_off_after_stopped_search(attempt.scheduler):
            entity.wakes_on = ChangeKind.ANY
            entity.due_us += _search_backoff_us(state, entity, asks)
            entity.woken = state.queue.last_change_position(entity.wakes_on)
        state.queue.put(entity, asks)
        return
    # The backoff depends on the number of Pods that return to the queue. A cycle drops the members that are
    # being deleted, but an error ends the cycle before that.
    queued = len(pending) if entity.verdict is LastOutcome.ERROR else asks.pods
    _requeue(state, entity, attempt.at, asks, queued)


def stopped_search_time(state: State, entity: Entity) -> int:
    """Return the time of the last attempt of an entity in `Backlog.stopped`."""
    return entity.due_us - _search_backoff_us(state, entity, state.queue.last_refused_request(entity))


def _search_backoff_us(state: State, entity: Entity, asks: RefusedRequest) -> int:
    initial, longest = state.config.initial_backoff_us, state.config.max_backoff_us
    return backoff_us(entity.unschedulable, asks.pods, initial=initial, longest=longest)


def simulate_repeated_refusal(
    state: State, entity: Entity, pending: Sequence[Pod], asks: RefusedRequest, at: int
) -> None:
    """Requeue an entity as if an attempt had failed again, without writing an event or conditions.

    Only for a State that has no log. None of the entity's pending Pods may be terminating.
    """
    entity.attempts += 1
    entity.snapshot = state.position
    for pod in pending:
        pod.attempts += 1
    _record_outcome(state, entity, "unschedulable", pending, asks)
    _requeue(state, entity, at, asks, asks.pods)


def _requeue(state: State, entity: Entity, at: int, asks: RefusedRequest, queued: int) -> None:
    """Put an entity back into the queue after an attempt at the time `at`, with a backoff if that failed.

    The backoff depends on `queued`, the number of Pods that return to the queue.
    """
    has_failed = entity.verdict is not LastOutcome.UNTRIED  # a success resets the verdict
    if has_failed:
        keeps_its_wait = state.gpu.policy is not None and entity.rejected
        if not keeps_its_wait:
            entity.timestamp = at
        failures = entity.errors if entity.errors else entity.unschedulable  # a rejection resets `errors`
        entity.due_us = entity_backoff_end(state, at, failures, queued)
        if entity.is_short and entity.rejected and not state.queue.by_clock:
            entity.due_us = at  # no backoff, so that a gang below its minimum gets freed capacity first
    # Hints were not asked for this entity during the attempt: any change since the snapshot counts.
    entity.woken = state.queue.last_change_position(entity.wakes_on)
    state.queue.put(entity, asks)


def _record_outcome(
    state: State, entity: Entity, outcome: str, pending: Sequence[Pod], asks: RefusedRequest
) -> None:
    """Record how an attempt of `entity` ended, and the kind of change that could help it."""
    match outcome:
        case "scheduled":
            entity.unschedulable = entity.errors = 0
            entity.verdict, entity.is_short = LastOutcome.UNTRIED, False
        case "unschedulable" | "waitingOnPreemption":
            entity.unschedulable += 1
            entity.errors = 0
            entity.verdict = LastOutcome.REJECTED if outcome == "unschedulable" else LastOutcome.WAITING
            entity.wakes_on = hints.change_kind_to_wake_on(state, entity, pending, asks)
        case "error":
            entity.errors += 1
            entity.verdict = LastOutcome.ERROR
            # Its running Pods can be in the wrong topology domain, which new labels of nodes can mend. Most
            # other errors end only with a change of its own Pods and groups.
            entity.wakes_on = (
                ChangeKind.RULE if hints.has_topology_constraint(state, entity) else ChangeKind.OWN
            )
            if state.has_claims(pending):  # a filter may have failed
                entity.wakes_on = ChangeKind.ANY
        case _:
            raise CorruptLog(f"unknown outcome {outcome!r}")
