"""No backoff for lack of capacity: a gang is tried again as soon as it could start, and not before.

The rule: go through the queue in its order. The next decision is the first attempt of an entity that is new
or has changed, or the first attempt of a refused entity that has an effect. A refusal that only repeats is
not logged.

To try every refused entity after every event would be slow. Two shortcuts do not change the result:

- Refused entities with the same `Demand` (Pod shapes, number of Pods, priority) form a line. If the nodes
  cannot take enough Pods of that demand (`CapacityBound`), the whole line is skipped, until capacity is freed
  or a reservation changes. If only a hold is in the way, the entities that are exempt from it are still
  tried. The nodes that an entity avoids do not count for it.
- If the capacity is there but a filter refuses the Pods, the attempt is not repeated until something changes.
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from heapq import merge

from ganger.domain.log.events import PreemptionPaused
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.avoided_nodes import (
    closed_nodes,
    is_closed_to,
    refusals_of,
    skipped_by,
)
from ganger.domain.scheduling.gpu.holds import is_exempt
from ganger.domain.scheduling.gpu.order import GpuOrder, namespaces_compete
from ganger.domain.scheduling.gpu.release import releasable
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation
from ganger.domain.scheduling.gpu.reservations import for_others, reservations
from ganger.domain.scheduling.policy import Attempt
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.domain.state.queue import ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.refused import Demand, Line
from ganger.domain.state.state import State


def next_decision(
    state: State, now: int, attempt: Attempt, ahead_of: Entity | None = None
) -> Decision | None:
    """The next attempt to log. With `ahead_of`, only the entities count that go before this overdue gang."""
    queue = state.queue
    due = queue.first_due(now)
    # 1. If nothing is refused or reserved, and no namespaces compete, the head of the queue is next.
    if not (queue.refused.lines or reservations(state, now) or namespaces_compete(state)):
        return None if due is None else attempt(due)
    refused_again: set[Hashable] = state.remembered(next_decision, _last_change(state, now), set)
    # 2. Go through the entities that may fit, in their order.
    order = GpuOrder(state, now)
    for entity in _candidates(state, now, order, due):
        if ahead_of is not None and not order.goes_before_overdue(entity, ahead_of):
            break
        # 3. The attempt of a new or changed entity is logged, whatever it finds.
        if entity is due or queue.lane(entity, now) is Lane.ACTIVE:
            return attempt(entity)
        if not entity.rejected or entity.gate is not None:
            continue
        # 4. A refused entity is tried, unless an equal attempt has failed since the last change.
        if (key := _attempt_key(state, entity, now)) in refused_again:
            continue
        decision = attempt(entity)
        # 5. Its attempt is logged only if it has an effect.
        if has_effect(state, entity, decision):
            return decision
        if len(decision.payloads) == 1 and decision.attempt.outcome != "waitingOnPreemption":
            refused_again.add(key)
    return None


def has_effect(state: State, entity: Entity, decision: Decision) -> bool:
    """Whether the new attempt of a refused `entity` changes enough to be logged."""
    if decision.bindings or decision.victims or isinstance(decision.payloads[-1], PreemptionPaused):
        return True
    # Other events only change a nomination or deallocate devices. They count if the cluster has changed since
    # the last attempt, but not for a preemptor that waits for victims: it is retried after its backoff.
    has_changed = max(state.queue.last_changes) > entity.snapshot
    return len(decision.payloads) > 1 and entity.verdict is LastOutcome.REJECTED and has_changed


def _candidates(state: State, now: int, order: GpuOrder, due: Entity | None) -> Iterator[Entity]:
    """The entities that are due, and the refused entities that may fit now, in their order."""
    queue, reserved = state.queue, reservations(state, now)
    capacity = _Capacity(state, now)
    # 1. An entity with a reservation or a nominated node may use capacity that the rest of its line may not.
    # It is always a candidate, unless it only holds nodes: then it is checked against its own bound.
    holders = {each.entity for each in reserved if each.purpose is Purpose.LONG_WAIT}
    reserved_or_nominated = {name for each in reserved for name in each.entities} - holders
    reserved_or_nominated.update(state.entity_name(state.pods[key]) for key in state.nominated)
    individual_names = reserved_or_nominated | {
        name for name in holders if capacity.may_fit(queue.refused.demand_of(name), name, backfills=True)
    }
    individuals = sorted(
        (queue.entities[name] for name in individual_names if name in queue.entities), key=order
    )
    # 2. All other entities are checked line by line. Those that do not simply wait for capacity, such as new
    # entities, have the demand None, which always passes.
    lines: list[Line] = []
    for demand, by_namespace in queue.candidates.lines.items():
        if not (capacity.may_fit(demand) or (holders and capacity.may_fit(demand, backfills=True))):
            continue
        for avoided, some in _by_avoided_nodes(state, demand, by_namespace, now).items():
            if capacity.may_fit(demand, avoided=avoided):
                lines += some
            elif holders and capacity.may_fit(demand, backfills=True, avoided=avoided):
                lines += filter(None, _exempt_from_a_hold(state, some, now))

    def is_candidate(entity: Entity) -> bool:
        if entity.name in reserved_or_nominated or entity.name in holders:
            return False
        if queue.refused.demand_of(entity.name) is not None or entity.verdict is LastOutcome.WAITING:
            return True
        return entity is due or queue.lane(entity, now) is Lane.ACTIVE

    # 3. Merge both kinds in the order of the policy.
    yield from merge(individuals, filter(is_candidate, order.merged(lines)), key=order)


def _by_avoided_nodes(
    state: State, demand: Demand | None, by_namespace: Mapping[str, Line], now: int
) -> Mapping[frozenset[str], Iterable[Line]]:
    """The lines of `demand`, split by the nodes that their entities cannot use, however free these are."""
    if demand is None or not state.gpu.setbacks.has_refusing_nodes:
        return {frozenset(): by_namespace.values()}
    found: dict[frozenset[str], list[Line]] = {}
    for namespace, line in by_namespace.items():
        closed = frozenset(closed_nodes(state, namespace, now) if is_closed_to(state, demand) else ())
        parts: dict[frozenset[str], Line] = {}
        for entry in line:
            skipped = skipped_by(state, state.queue.entities[entry[1]], now)
            parts.setdefault(closed.union(each.node for each in skipped), []).append(entry)
        for avoided, part in parts.items():
            found.setdefault(avoided, []).append(part)
    return found


def _exempt_from_a_hold(state: State, lines: Iterable[Line], now: int) -> Iterator[Line]:
    """The entities of each line that may start on held nodes. Entities that may not are cached."""
    entities = state.queue.entities
    holds = [each for each in reservations(state, now) if each.purpose is Purpose.LONG_WAIT]
    not_exempt: dict[str, int] = state.remembered(_exempt_from_a_hold, _exemptions(state, now), dict)
    for line in lines:
        exempt = []
        for entry in line:
            entity = entities[entry[1]]
            if not_exempt.get(entity.name) == entity.changed:
                continue
            if any(is_exempt(state, entity, hold, now) for hold in holds):
                exempt.append(entry)
            elif not any(pod.owner for pod in state.pending_of(entity)):  # an owner may get there later
                not_exempt[entity.name] = entity.changed
        yield exempt


class _Capacity:
    """`CapacityBound`, with a cache of the demands that cannot be met until capacity is freed."""

    def __init__(self, state: State, now: int) -> None:
        reserved, released = _timed_rules(state, now)
        room = [(each.entities, each.priority, each.purpose, each.shares) for each in reserved]
        stamp = state.queue.last_changes[ChangeKind.FREED], room, released
        self._unmet: set[Hashable] = state.remembered(_Capacity, stamp, set)
        self._state, self._now = state, now
        self._bounds: dict[tuple[str | None, bool], CapacityBound] = {}

    def may_fit(
        self,
        demand: Demand | None,
        holder: str | None = None,
        *,
        backfills: bool = False,
        avoided: frozenset[str] = frozenset(),
    ) -> bool:
        """Whether `demand` may be met. True for the demand None, since only an attempt can tell."""
        if demand is None or (demand, holder, backfills, avoided) in self._unmet:
            return demand is None
        if (holder, backfills) not in self._bounds:
            self._bounds[holder, backfills] = CapacityBound(
                self._state, self._now, holder, backfills=backfills
            )
        if self._bounds[holder, backfills].may_fit(demand, avoided):
            return True
        self._unmet.add((demand, holder, backfills, avoided))
        return False


def _last_change(state: State, now: int) -> object:
    """A value that differs after each change that an attempt can notice."""
    return tuple(state.queue.last_changes), len(state.listed), state.observed, _exemptions(state, now)


def _exemptions(state: State, now: int) -> object:
    """A value that differs whenever an unchanged entity may have become exempt from a reservation."""
    deadlines = state.position if state.gpu.holds and state.read_objects else None  # of Jobs and Workloads
    # A gang that Kueue has admitted holds early, so an older gang can become exempt by time alone.
    holders = (state.queue.entities[name] for name in state.gpu.holds if name in state.queue.entities)
    moment = now if any(each.admitted_us is not None for each in holders) else None
    # So can a gang whose pause has ended. Likewise, an avoided node can be tried again.
    setbacks = state.gpu.setbacks
    ends = setbacks.ends()
    avoided = ends and (dict(setbacks.device_errors), sorted(at for at in ends if at > now))
    return _timed_rules(state, now), state.policy, deadlines, moment, avoided


def _timed_rules(state: State, now: int) -> tuple[Sequence[Reservation], list[str]]:
    """The reservations and the releasable gangs: the inputs of an attempt that can change by time alone."""
    return reservations(state, now), [root.subject for root in releasable(state, now)]


def _attempt_key(state: State, entity: Entity, now: int) -> Hashable:
    """A value that is equal for entities whose attempts have the same result."""
    # Equal single Pods share a key, unless they have setbacks, a nomination, claims, or reserved capacity.
    if entity.is_pod and not (preemption_pause(state, entity) or refusals_of(state, entity)):
        pod = state.pods[entity.key]
        applicable = [each for each in reservations(state, now) if each.priority >= entity.priority]
        if not pod.nominated and not state.has_claims([pod]) and for_others(state, entity, now) == applicable:
            return pod.spec
    return entity.name, entity.changed
