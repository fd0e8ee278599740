"""The listing of the scheduling queue: what waits, in which state and place, since when, and for what."""

from collections.abc import Callable, Iterator
from typing import Any

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.answers import JsonFields
from ganger.domain.kube.resources import CPU
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.asks import refused_request_of
from ganger.domain.state.pre_bind import assumed_pods, find_binding_blocker
from ganger.domain.state.state import State
from ganger.interpreting.describing.contention import entity_wait_start_time
lazy from ganger.domain.scheduling.gpu.reservations import active_reservations
lazy from ganger.domain.scheduling.policies import policy_of

BINDING = "binding"
"""The queue state of Pods that have their nodes, and wait for their volumes or devices."""


class QueuedEntity(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A group or single Pod in the scheduling queue."""

    entity: str
    lane: str
    """The queue state: `active`, `backoff`, `unschedulable`, `gated`, `incomplete` or `binding`."""
    place: int
    """The place among the entries with the same queue state and ClusterQueue, counted from 1."""
    priority: int
    pods: int
    """How many of its Pods are pending."""
    attempts: int
    """How often it was tried. For another scheduler, the count that this scheduler reports, or 0."""
    since: str
    """When it began to wait, in RFC 3339. An attempt does not change this time."""
    due: str | None
    """When its backoff ends, in RFC 3339. None in other queue states."""
    waits_for: str
    """What must happen before its next attempt, in words."""
    job: str | UnsetType = UNSET
    """For a Workload of Kueue, the subject of its job, or else its own. Otherwise left out."""
    held_by: tuple[str, ...] | UnsetType = UNSET
    """In a wide listing, the gangs and single Pods that use what it lacks, the largest first."""
    overtaken_by: tuple[str, ...] | UnsetType = UNSET
    """In a wide listing, the gangs and single Pods that overtook it, the latest first."""


class QueueListing(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The scheduling queue at one point in time."""

    position: int
    time: str
    waiters: tuple[QueuedEntity, ...]
    """The waiting groups and single Pods, by queue state, in the order in which they are tried."""
    not_watched: tuple[str, ...] | UnsetType = UNSET
    """A sentence for each gap of the record at that time."""


def list_queue(state: State, now: int) -> QueueListing:
    """List the waiting Pods and gangs at `now` (microseconds), in the order in which they are tried."""
    places: dict[Lane, int] = {}
    waiters = []
    for lane, entity in state.queue.entities_by_lane(now, queue_sort_key(state, now)):
        places[lane] = places.get(lane, 0) + 1
        waiters.append(
            QueuedEntity(
                entity=entity.name,
                lane=lane,
                place=places[lane],
                priority=entity.priority,
                pods=sum(1 for _ in state.pending_pods_of(entity)),
                attempts=entity.attempts,
                since=rfc3339_micro(entity_wait_start_time(state, entity)),
                due=rfc3339_micro(entity.due_us) if lane is Lane.BACKOFF else None,
                waits_for=describe_next_try(state, entity, lane, now),
            )
        )
    return QueueListing(
        position=state.position, time=rfc3339_micro(now), waiters=(*_rows_for_assumed_pods(state), *waiters)
    )


def shown_lane_of(state: State, entity: Entity, now: int) -> Lane:
    """Return the queue state that users see.

    Another scheduler does not report a retry that fails again, so the fold leaves a woken entity active for
    ever. That scheduler's last refusal counts instead.
    """
    if state.is_observe_only and entity.rejected and entity.gate is None:
        return Lane.UNSCHEDULABLE
    return state.queue.lane_of(entity, now)


def queue_sort_key(state: State, now: int) -> Callable[[Entity], tuple[Any, ...]]:
    """Return the key function that sorts queued Pods and gangs into scheduling order."""
    if state.policy is None:
        return Entity.sort_key
    return policy_of(state).queue_order(now)


def _rows_for_assumed_pods(state: State) -> Iterator[QueuedEntity]:
    """Yield a queue row for each Pod or gang that has its nodes but awaits binding, oldest first."""
    by_entity: dict[str, list[Pod]] = {}
    for pod in assumed_pods(state):
        by_entity.setdefault(state.entity_name(pod), []).append(pod)
    for place, (name, pods) in enumerate(by_entity.items(), start=1):
        first = pods[0]
        found = find_binding_blocker(state, first)
        what = (found and found.waits_for) or "its binding"
        yield QueuedEntity(
            entity=name,
            lane=BINDING,
            place=place,
            priority=first.spec.priority,
            pods=len(pods),
            attempts=first.attempts,
            since=rfc3339_micro(first.created_us),
            due=None,
            waits_for=describe_assumed_pod(first, what),
        )


def describe_assumed_pod(pod: Pod, awaited: str) -> str:
    return f"none needed: {pod.name} is assigned to {pod.node} and is waiting for {awaited}"


def describe_next_try(state: State, entity: Entity, lane: Lane, now: int) -> str:
    """Describe when a queued Pod or gang is tried next; if it is gated, return the gate's message."""
    if entity.gate is not None:
        return entity.gate.text
    match lane:
        case Lane.ACTIVE:
            return "in the order of the queue"
        case Lane.BACKOFF if is_preemptor_without_backoff(state, entity):
            return describe_retry_trigger(state, entity, now)
        case Lane.BACKOFF if state.queue.is_woken(entity):
            return "when its backoff ends"
        case Lane.BACKOFF:
            return f"after its backoff, and only {describe_retry_trigger(state, entity, now)}"
        case _:
            return describe_retry_trigger(state, entity, now)


def is_preemptor_without_backoff(state: State, entity: Entity) -> bool:
    """Return whether an entity waits for its victims under the `gpu` policy, which then needs no backoff."""
    return state.policy is not None and entity.verdict is LastOutcome.WAITING


def describe_retry_trigger(state: State, entity: Entity, now: int) -> str:
    """Describe when a refused `entity` is retried, as precisely as the queueing hints allow."""
    if entity.has_stopped_search:
        return f"when a change could make room for it{reserved_nodes_clause(state, entity, now)}"
    if state.policy is not None:
        return f"as soon as it can start{reserved_nodes_clause(state, entity, now)}"
    when = "when its nominated node changes, " if entity.verdict is LastOutcome.WAITING else "when "
    match entity.wakes_on:
        case ChangeKind.OWN:
            return "when one of its own Pods or groups changes"
        case ChangeKind.FREED:
            return f"{when}a suitable node appears, or {_requested_resources_clause(state, entity)} freed"
        case ChangeKind.MOVE:
            return f"{when}a node is added or removed, or Pods on a suitable node change"
        case ChangeKind.CLAIM | ChangeKind.ANY:
            return f"{when}a volume, a device, a claim or a node changes, or a Pod leaves a node"
        case ChangeKind.RULE if refused_request_of(state, entity).keys:
            return f"{when}any node changes, or any Pod on a node"
        case ChangeKind.RULE if all(shape.peer is None for shape in refused_request_of(state, entity).shapes):
            return f"{when}a node is added or changed, or Pods on a suitable node change"
        case ChangeKind.RULE:
            return (
                f"{when}a node is added, changed or removed, "
                f"{_requested_resources_clause(state, entity)} freed, "
                "or a Pod or namespace changes that its affinity or spread rules select"
            )


def reserved_nodes_clause(state: State, entity: Entity, now: int) -> str:
    own = (
        each.nodes for each in active_reservations(state, now) if each.entity == entity.name and each.shares
    )
    return next((f"; it has reserved {count_noun(len(nodes), 'node')}" for nodes in own), "")


def _requested_resources_clause(state: State, entity: Entity) -> str:
    """Return the requested resources as a sentence part, such as "CPU, GPUs or a Pod slot are"."""
    shapes = refused_request_of(state, entity).shapes
    wanted = [
        _resource_display_name(name)
        for name in sorted({name for shape in shapes for name, _ in shape.requests})
    ]
    wanted += ["a host port"] if any(shape.host_ports for shape in shapes) else []
    text = " or ".join(filter(None, (", ".join(wanted), "a Pod slot")))
    return f"{text} {'are' if len(wanted) > 1 else 'is'}"


def _resource_display_name(resource: str) -> str:
    return "GPUs" if resource.endswith("/gpu") else {CPU: "CPU"}.get(resource, resource)
