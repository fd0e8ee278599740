"""No backoff for lack of capacity: a gang is tried again as soon as it could start, and not before.

The rule: go through the queue in its order. The next decision is the first attempt of an entity that is new
or has changed, or the first attempt of a refused entity that has an effect. A refusal that only repeats is
not logged.

To try every refused entity after every event would be slow. Three shortcuts do not change the result:

- A refused entity is skipped if the nodes cannot take enough of its Pods (`entities_worth_attempting`).
- If the capacity is there but a filter refuses the Pods, the attempt is not repeated until something changes.
- If that refusal proves that a group has no placement, it is not repeated until a change could make room.

A search that has reached its limit is the exception to the rule: it is logged, and it has a backoff. See
`standing_refusals` for that, and for the last shortcut.
"""

from collections.abc import Hashable

from ganger.domain.events import PreemptionPaused
from ganger.domain.queue.queue import Entity, Lane, LastOutcome
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.avoided_nodes import (
    node_refusals_of_job,
)
from ganger.domain.scheduling.gpu.candidates import entities_worth_attempting
from ganger.domain.scheduling.gpu.order import GpuOrder, namespaces_compete
from ganger.domain.scheduling.gpu.reservations import active_reservations, reservations_for_others
from ganger.domain.scheduling.gpu.standing_refusals import (
    Restrictions,
    does_refusal_stand,
    remember_refusal,
    restrictions_of,
)
from ganger.domain.scheduling.policy import Attempt
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.domain.state.state import State


def next_decision(
    state: State, now: int, attempt: Attempt, ahead_of: Entity | None = None
) -> Decision | None:
    """Try the queued jobs in order, and return the first decision worth logging, or None.

    If a long-waiting gang is passed as `ahead_of`, only the jobs that sort ahead of it are tried.
    """
    queue = state.queue
    due = queue.next_entity_to_try(now)
    # 1. If all refusals stand, nothing is reserved, and no namespaces compete, the head of the queue is next.
    refused = (name for line in state.gpu.backlog.refused.lines.values() for _, name in line)
    needs_order = ahead_of is not None or not all(does_refusal_stand(state, name, now) for name in refused)
    if not (needs_order or active_reservations(state, now) or namespaces_compete(state)):
        return None if due is None else attempt(due)
    last_change = tuple(queue.last_changes), len(state.listed), state.observed
    refused_again = state.cached(next_decision, last_change, dict[Hashable, Restrictions])
    # 2. Go through the entities that may fit, in their order.
    order = GpuOrder(state, now)
    for entity in entities_worth_attempting(state, now, order, due):
        if ahead_of is not None and not order.goes_before_overdue_gang(entity, ahead_of):
            break
        # 3. The attempt of a new or changed entity is logged, whatever it finds.
        if entity is due or queue.lane_of(entity, now) is Lane.ACTIVE:
            return attempt(entity)
        if not entity.rejected or entity.gate is not None:
            continue
        # 4. A stopped search is repeated after its backoff, or at once if time has changed what it may do.
        if entity.has_stopped_search:
            if queue.is_woken(entity):
                continue
            return attempt(entity)
        # 5. Any other refused entity is tried, unless an equal attempt has failed since the last change.
        key, restrictions = _equal_attempts_key(state, entity, now), restrictions_of(state, entity, now)
        if refused_again.get(key) == restrictions:
            continue
        decision = attempt(entity)
        # 6. Its attempt is logged only if it has an effect.
        if attempt_has_effect(state, entity, decision):
            return decision
        if len(decision.payloads) == 1 and decision.attempt.outcome != "waitingOnPreemption":
            refused_again[key] = restrictions
            if decision.attempt.outcome == "unschedulable":
                remember_refusal(state, entity, restrictions)
    return None


def attempt_has_effect(state: State, entity: Entity, decision: Decision) -> bool:
    """Whether retrying a refused job did something worth logging, such as binding or evicting Pods."""
    if decision.bindings or decision.victims or isinstance(decision.payloads[-1], PreemptionPaused):
        return True
    if decision.attempt.search_stopped and decision.attempt.outcome == "unschedulable":
        return True  # its backoff begins
    # Other events only change a nomination or deallocate devices. They count if the cluster has changed since
    # the last attempt, but not for a preemptor that waits for victims: it is retried after its backoff.
    has_changed = max(state.queue.last_changes) > entity.snapshot
    return len(decision.payloads) > 1 and entity.verdict is LastOutcome.REJECTED and has_changed


def _equal_attempts_key(state: State, entity: Entity, now: int) -> Hashable:
    # Equal single Pods share a key, unless they have setbacks, a nomination, claims, or reserved capacity.
    if entity.is_pod and not (preemption_pause(state, entity) or node_refusals_of_job(state, entity)):
        pod = state.pods[entity.key]
        applicable = [each for each in active_reservations(state, now) if each.priority >= entity.priority]
        if (
            not pod.nominated
            and not state.has_claims([pod])
            and reservations_for_others(state, entity, now) == applicable
        ):
            return pod.spec
    return entity.name, entity.changed
