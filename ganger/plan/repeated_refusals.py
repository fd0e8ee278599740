"""Runs without a log: their cluster, and a worker that does not repeat a certain refusal.

Under the policy `kube-scheduler`, each Pod that ends wakes most of the queue, and nearly all of those
attempts are refused. They cannot simply be left out: a refusal sends its entity to the end of the queue and
doubles its backoff, which decides who gets the next free node. But a run reads none of their reasons.

So an entity is only moved in the queue (`simulate_repeated_refusal`) if both of these are true:

- It lacks room even if it preempts all that it may (`CapacityBound`). Other filters can only take room away.
- A refusal would be the only effect of the attempt (`_refusal_has_no_side_effects`).

Equal entities are moved together (`EqualEntityBuckets`). Every other attempt is made.
A test compares the bindings with those of the plain Worker.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain import events as ev
from ganger.domain.cycle import decide, decide_for
from ganger.domain.events import Event, Payload
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.queue.backoff import backoff_us
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import Entity, Lane, LastOutcome, RefusedRequest
from ganger.domain.reducer import fold
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.victims import priority_as_victim
from ganger.domain.state.asks import demand_of
from ganger.domain.state.pre_bind import next_bind_deadline
from ganger.domain.state.queueing_hints import has_topology_constraint
from ganger.domain.state.requeueing import simulate_repeated_refusal
from ganger.domain.state.state import State
from ganger.store.fair_lock import FairLock
from ganger.worker.batch import Batch
from ganger.worker.clocks import Clock
from ganger.worker.cluster_view import random_uid
from ganger.worker.current_state import Listener
from ganger.worker.cycle_worker import VIRTUAL_TIME_LIMITS, Limits, Worker, earliest_time


class UnloggedCluster:
    """An in-memory cluster without an event log. The caller fills `manifests`, by event position.

    The hook `before_fold` is called with each batch of events before they are applied to the State.
    """

    is_observed = False

    def __init__(self, clock: Clock, new_uid: Callable[[], str] = random_uid) -> None:
        self.state, self.clock, self.lock, self.jumps = State(), clock, FairLock(), 0
        self.manifests: dict[int, msgspec.Raw] = {}
        self.before_fold: Callable[[Sequence[Payload]], None] | None = None
        self._listeners: list[Listener] = []
        self._new_uid = new_uid

    def listen(self, listener: Listener) -> None:
        self._listeners.append(listener)

    def unlisten(self, listener: Listener) -> None:
        self._listeners.remove(listener)

    def new_batch(self) -> Batch:
        """Return a batch that ignores gang labels, since a run adds and deletes all groups itself."""
        return Batch(
            self.state, self.manifest_at, now=self.clock.now(), new_uid=self._new_uid, forms_gangs=False
        )

    def refresh(self) -> list[Event]:
        return []

    def append_changes(self, act: Callable[[Batch], int | None], **_: object) -> list[Event]:
        act(batch := self.new_batch())
        return self.append(batch.payloads) if batch.payloads else []

    def manifest_at(self, position: int) -> dict[str, Any]:
        manifest: dict[str, Any] = msgspec.json.decode(self.manifests[position])
        return manifest

    def append(self, payloads: Sequence[Payload], **_: object) -> list[Event]:
        at, state = self.clock.now(), self.state
        if self.before_fold is not None:
            self.before_fold(payloads)
        events = [Event(position, at, each) for position, each in enumerate(payloads, state.position + 1)]
        fold(state, events)
        for listener in self._listeners:
            listener(state, events)
        return events

    def commit(self, decision: Decision, then: Iterable[Decision] = (), **_: object) -> list[Event]:
        return self.append(decision.payloads) + self.commit_run(then)

    def commit_run(self, decisions: Iterable[Decision], **_: object) -> list[Event]:
        return [event for decision in decisions for event in self.append(decision.payloads)]


# Equal refused entities that move through the queue as one, in a run under the policy `kube-scheduler`.
#
# Each Pod that ends wakes all jobs of a sweep. One starts, and the others are refused one after the other.
# They then have the same timestamp, the same backoff and the same wake condition, so they are woken together
# again.
#
# Such entities form a bucket. Only its first entity stays in the queue, and its fields stand for all. If it
# is refused and nothing can come between it and the last, the whole bucket is refused in one step. Otherwise
# the second entity returns to the queue and becomes the first. Before an event that could concern an entity
# of a
# bucket, all of that bucket return. So the reducer and the cycle never see that an entity was away.


_POD_GROUP_EVENTS: Final = (ev.PodGroupAdded, ev.PodGroupUpdated, ev.PodGroupDeleted)


class CertainRefusal(NamedTuple):
    """A scheduling attempt that is known to fail: `entity` gets no nodes for its pending `pods`."""

    entity: Entity
    asks: RefusedRequest
    pods: Sequence[Pod]


@dataclass(eq=False, slots=True)
class _Bucket:
    """Identical unschedulable Pods or groups, in queue order.

    `times` counts the bucket's failed attempts; `counted` is how many were already added to each entity.
    """

    asks: RefusedRequest
    entities: deque[Entity] = field(default_factory=deque)
    times: int = 0
    counted: dict[str, int] = field(default_factory=dict)


class EqualEntityBuckets:
    """Buckets of equal refused Pods or groups, of which only the first stays in the scheduling queue.

    Call `requeue_affected` with all events before they are applied to the State.
    """

    def __init__(self, state: State) -> None:
        self._state = state
        self._line_of: dict[str, _Bucket] = {}
        self._last: CertainRefusal | None = None
        """The first of the entities that were refused last."""

    def is_head_of_bucket(self, entity: Entity) -> bool:
        return entity.name in self._line_of

    def refuse_without_attempt(self, refused: CertainRefusal, now: int, is_calm: Callable[[], bool]) -> int:
        """Mark a Pod or group unschedulable again, with its whole bucket if possible. Return the count.

        `is_calm` returns whether scheduling decisions are the only work due at `now`.
        """
        entity, asks, pods = refused
        bucket = self._line_of.get(entity.name)
        if bucket is not None and not (is_calm() and self._dequeue_and_check_bucket_next(bucket, now)):
            self.detach_from_bucket(entity)
            bucket = None
        simulate_repeated_refusal(self._state, entity, pods, asks, now)
        count = 1
        if bucket is not None:
            bucket.times = bucket.counted[entity.name] = bucket.times + 1
            count = len(bucket.entities)
        if self._last is not None and self._may_share_bucket(self._last, refused):
            self._merge_buckets(self._last.entity, entity, asks)
        else:
            self._last = refused
        return count

    def detach_from_bucket(self, entity: Entity) -> None:
        """Take a bucket's first entity out of it, and put the second into the queue in its place."""
        if (bucket := self._line_of.get(entity.name)) is None:
            return
        self._state.queue.put(self._copy_queue_state_from_head(bucket, bucket.entities[1]), bucket.asks)
        del self._line_of[entity.name], bucket.counted[bucket.entities.popleft().name]
        if len(bucket.entities) == 1:
            del self._line_of[bucket.entities[0].name]

    def requeue_affected(self, payloads: Sequence[ev.Payload]) -> None:
        self._last = None
        for payload in payloads if self._line_of else ():
            if (name := _sole_entity_affected_by(payload)) is None:
                self.requeue_all()
            elif name in self._line_of:
                self._requeue_bucket(self._line_of[name])

    def requeue_all(self) -> None:
        self._last = None
        for bucket in dict.fromkeys(self._line_of.values()):
            self._requeue_bucket(bucket)

    def _requeue_bucket(self, bucket: _Bucket) -> None:
        while len(bucket.entities) > 1:
            self.detach_from_bucket(bucket.entities[0])

    def _copy_queue_state_from_head(self, bucket: _Bucket, entity: Entity) -> Entity:
        """Update the attempts and backoff of `entity` as if it had stayed in the queue, and return it."""
        state, first = self._state, bucket.entities[0]
        missed, bucket.counted[entity.name] = bucket.times - bucket.counted[entity.name], bucket.times
        entity.attempts += missed
        entity.unschedulable += missed
        for pod in state.pending_pods_of(entity):
            pod.attempts += missed
        entity.timestamp, entity.due_us, entity.snapshot = first.timestamp, first.due_us, first.snapshot
        entity.wakes_on, entity.woken = first.wakes_on, first.woken
        return entity

    def _dequeue_and_check_bucket_next(self, bucket: _Bucket, now: int) -> bool:
        """Dequeue the bucket's head; return whether the whole bucket precedes all else that is due."""
        queue, last = self._state.queue, self._copy_queue_state_from_head(bucket, bucket.entities[-1])
        queue.drop(bucket.entities[0].name)

        def queue_order_key(entity: Entity) -> tuple[Any, ...]:
            is_early = queue.lane_of(entity, now) is not Lane.ACTIVE
            return is_early, entity.due_us if is_early else 0, entity.sort_key()

        return (other := queue.next_entity_to_try(now)) is None or queue_order_key(last) < queue_order_key(
            other
        )

    def _may_share_bucket(self, earlier: CertainRefusal, later: CertainRefusal) -> bool:
        """Return whether two consecutive refusals are of identical entities, in arrival order."""
        (first, asks, pods), (entity, own_asks, own_pods) = earlier, later
        if asks != own_asks or first.timestamp != entity.timestamp or self._state.queue.by_clock:
            return False
        bucket = self._line_of.get(first.name)
        return (
            (first if bucket is None else bucket.entities[-1]).arrival < entity.arrival
            and first.is_pod == entity.is_pod
            and all(self._may_join_a_bucket(each, asks) for each in (first, entity))
            and _share_one_peer_key(pods) == _share_one_peer_key(own_pods)
        )

    def _may_join_a_bucket(self, entity: Entity, asks: RefusedRequest) -> bool:
        """Whether `entity` is a Pod or a PodGroup whose backoff has stopped growing."""
        config = self._state.config
        now, later = (
            backoff_us(count, asks.pods, initial=config.initial_backoff_us, longest=config.max_backoff_us)
            for count in (entity.unschedulable, entity.unschedulable + 1)
        )
        return now == later and not entity.is_short and (entity.is_pod or entity.kind == POD_GROUP)

    def _merge_buckets(self, first: Entity, entity: Entity, asks: RefusedRequest) -> None:
        """Append the bucket of `entity` to the bucket of `first`, moving the smaller one's entries."""
        front, back = (
            self._line_of.get(each.name) or self._new_bucket(each, asks) for each in (first, entity)
        )
        self._state.queue.drop(entity.name)
        shorter, longer = (back, front) if len(back.entities) <= len(front.entities) else (front, back)
        for each in shorter.entities:
            self._line_of[self._copy_queue_state_from_head(shorter, each).name] = longer
            longer.counted[each.name] = longer.times
        if longer is front:
            front.entities.extend(back.entities)
        else:
            back.entities.extendleft(reversed(front.entities))

    def _new_bucket(self, entity: Entity, asks: RefusedRequest) -> _Bucket:
        bucket = self._line_of[entity.name] = _Bucket(asks, deque([entity]), counted={entity.name: 0})
        return bucket


def _share_one_peer_key(pods: Sequence[Pod]) -> bool:
    """Return whether all Pods have the same `spec.peer`, which `RefusedRequest` does not compare."""
    return len({pod.spec.peer for pod in pods}) <= 1


def _sole_entity_affected_by(payload: ev.Payload) -> str | None:
    """The only Pod or PodGroup in the queue that `payload` can change; None if it may change any."""
    match payload:
        case ev.PodAdded() | ev.PodUpdated() | ev.PodDeleted():
            return f"Pod/{payload.key}" if payload.group is None else f"{POD_GROUP}/{payload.group}"
        case ev.PodBound() | ev.PodNominated() | ev.PodEvicted():
            return f"Pod/{payload.pod}" if payload.group is None else f"{POD_GROUP}/{payload.group}"
        case ev.GroupAttempted():
            return payload.entity
        case _:
            return f"{POD_GROUP}/{payload.key}" if isinstance(payload, _POD_GROUP_EVENTS) else None


class SkippingWorker(Worker):
    """A scheduler Worker that skips attempts that are certain to fail. It ignores `Limits.seconds`.

    `has_writes` returns whether the caller has events to append after the current step.
    """

    skipped = skipped_at = 0
    """How many attempts were not made, and so have no GroupAttempted; and the time of the last one."""
    _idle = -1, -1
    """The last position and time at which there was no decision."""

    def __init__(
        self,
        cluster: UnloggedCluster,
        *,
        limits: Limits = VIRTUAL_TIME_LIMITS,
        has_writes: Callable[[], bool] = lambda: False,
    ) -> None:
        super().__init__(cluster, limits=limits, pod_gc=False)
        self.equal = EqualEntityBuckets(cluster.state)
        self._has_writes = has_writes
        cluster.before_fold = self.equal.requeue_affected

    def next_pod_start_or_end_time(self) -> int | None:
        return self._kubelet.next_due(self.cluster.state)

    def start_pod_without_event(self, pod: Pod, highest_priority: int) -> None:
        """Mark a newly bound Pod as Running without an event, if that cannot change any decision.

        Normally the kubelet starts it after the current batch of decisions. The shortcut is not taken if the
        Pod has a deadline, could be preempted, or is bound between whole seconds.
        """
        state, now = self.cluster.state, self.cluster.clock.now()
        if (
            not now % SECOND
            and pod.spec.deadline_s is None
            and priority_as_victim(state, pod) >= highest_priority
        ):
            pod.phase, pod.started_us = "Running", now
            self._kubelet.plan_transition(state, pod.key)

    def _decide_under_policy(self, state: State, now: int) -> bool:
        """Make the due decisions under a scheduling policy such as `gpu`; return whether there were any."""
        if self._idle == (state.position, now) or not (state.queue.entities or state.gpu.holds):
            return False
        decision = decide(state, now)
        if decision is None:
            return False
        decisions, events = self.limits.decisions if state.queue.has_several_due else 1, self.limits.events
        while decision is not None:
            events -= len(self.cluster.commit(decision))
            decisions -= 1
            if decisions <= 0 or events <= 0 or decision.victims or not state.queue.entities:
                return True
            decision = decide(state, now)
        self._idle = state.position, now
        return True

    def schedule_due_entities(self) -> bool:
        """Make one batch of scheduling decisions, ending where `Worker` would. False if none was due.

        The end must be the same because simulated kubelets act between two batches.
        """
        state, now = self.cluster.state, self.cluster.clock.now()
        if state.policy is not None:
            return self._decide_under_policy(state, now)
        entity = state.queue.next_entity_to_try(now)
        if entity is None:
            return False
        several_due = state.queue.has_several_due or self.equal.is_head_of_bucket(entity)
        decisions, events = self.limits.decisions if several_due else 1, self.limits.events
        may_fit = _cached_may_fit_function(state)
        while entity is not None:
            if (refused := _find_certain_refusal(state, entity, may_fit)) is not None:
                count = self.equal.refuse_without_attempt(refused, now, self._is_only_scheduling_due)
                self.skipped, self.skipped_at = self.skipped + count, now
                decisions, events = self._remaining_batch_budget(count, decisions, events)
            else:
                self.equal.detach_from_bucket(entity)
                decision = decide_for(state, entity, now)
                decisions, events = decisions - 1, events - len(self.cluster.commit(decision))
                if decision.victims:
                    break
                may_fit = _cached_may_fit_function(state)
            entity = state.queue.next_entity_to_try(now) if decisions > 0 and events > 0 else None
        return True

    def _is_only_scheduling_due(self) -> bool:
        """Return whether no kubelet, controller or write is due before the next batch of decisions."""
        due = earliest_time(self.next_pod_start_or_end_time(), next_bind_deadline(self.cluster.state))
        is_due = due is not None and due <= self.cluster.clock.now()
        return not (is_due or self._controllers.has_work or self._has_writes())

    def _remaining_batch_budget(self, refusals: int, decisions: int, events: int) -> tuple[int, int]:
        """Return how many decisions and events the current batch may still have after skipped attempts."""
        if (beyond := refusals - min(decisions, events)) <= 0:
            return decisions - refusals, events - refusals
        in_last_run = (beyond - 1) % min(self.limits.decisions, self.limits.events) + 1
        return self.limits.decisions - in_last_run, self.limits.events - in_last_run


def _cached_may_fit_function(state: State) -> Callable[[MinimumDemand], bool]:
    """Return `CapacityBound.may_fit`, cached until a node or a Pod on a node changes."""
    return state.cached(
        _cached_may_fit_function, tuple(state.queue.last_changes), lambda: cache(CapacityBound(state).may_fit)
    )


def _find_certain_refusal(
    state: State, entity: Entity, may_fit: Callable[[MinimumDemand], bool]
) -> CertainRefusal | None:
    """Return a CertainRefusal if retrying `entity` is sure to fail again; None if it must be tried."""
    if entity.verdict is not LastOutcome.REJECTED or entity.changed > entity.snapshot:
        return None
    pods, asks = list(state.pending_pods_of(entity)), state.queue.last_refused_request(entity)
    if asks.demand is None and _refusal_has_no_side_effects(state, entity, pods):
        asks = asks._replace(demand=demand_of(state, entity))
    if asks.demand is None or state.has_claims(pods) or may_fit(asks.demand):
        return None
    return CertainRefusal(entity, asks, pods)


def _refusal_has_no_side_effects(state: State, entity: Entity, pods: Sequence[Pod]) -> bool:
    """Return whether another failed attempt to schedule `entity` would have no side effects."""
    if any(pod.nominated is not None or pod.deletion is not None for pod in pods):
        return False  # it could lose a nominated node, or wait for victims there
    if entity.is_pod:
        return True
    root = state.tree_of(entity).group
    # A group can free its own claims. Running members in no domain, or in several, are an error.
    return not root.entries and not (state.has_bound_pods(root) and has_topology_constraint(state, entity))
