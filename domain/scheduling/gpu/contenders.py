"""Finds the refused gangs that contend for a hold, from when and in which order. `holds` decides.

Of the entities with equal demands, only two contend: the first in the queue, and the one whose turn is next.
But an entity stands for those behind it only if no setback makes it differ from them.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Hashable, Iterator
from functools import partial
from heapq import merge, nsmallest
from itertools import chain, islice
from typing import Final

from ganger.domain.kube.policy import FAIR
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.avoided_nodes import node_refusals_of_job
from ganger.domain.state.gpu.demand_classes import DemandClass, Head
from ganger.domain.state.gpu.entity_lines import TIMESTAMP, EntityQueue
from ganger.domain.state.state import State

type IsExcluded = Callable[[Entity, DemandClass], bool]
"""Whether an entity need not be looked at, and neither the later entities of its class and
`QueuePartition`.
"""

_NEEDS_NO_HOLD: Final = "needs no hold"


def earliest_hold_time(state: State, entity: Entity) -> int | None:
    """Return from when `entity` may hold nodes; None if never.

    A gang that Kueue has admitted need not wait: it has its quota, and `waitForPodsReady` would evict it.
    """
    if (policy := state.gpu.policy) is None or policy.hold_after_us is None:
        return None
    overdue = entity.timestamp + policy.hold_after_us
    begin = overdue if entity.admitted_us is None else min(overdue, entity.admitted_us)
    pause = state.gpu.setbacks.holds.get(entity.name)
    return begin if pause is None else max(begin, pause.until_us)


def may_hold_nodes_now(state: State, entity: Entity, now: int) -> bool:
    return (begin := earliest_hold_time(state, entity)) is not None and begin <= now


def hold_order_key(state: State, entity: Entity) -> tuple[int, bool, int, int, int]:
    """Return the sort key that decides which waiting gang may hold nodes first.

    A gang that has only just waited long enough never displaces a holder. Apart from holders, the gangs of
    one `QueuePartition` sort in queue order.
    """
    part, since = state.gpu, entity.timestamp
    if part.turns and part.policy is not None and part.policy.order == FAIR:
        held = part.holds.get(entity.name)
        if last_turn := part.turns.get(entity.namespace) if held is None else held.turn_us:
            since = max(since, last_turn - (0 if entity.admitted_us else part.policy.hold_after_us or 0))
    return -entity.priority, not entity.is_short, since, entity.timestamp, entity.arrival


class HoldContenders:
    """The waiting gangs that compete to have nodes held for them.

    Most are collected up front. A demand class with many different demands is read lazily instead, oldest
    gang first. Holders and paused gangs are always collected, since their age determines neither their order
    nor when they may hold.
    """

    def __init__(self, state: State, now: int, with_kept_room: Collection[str]) -> None:
        assert state.policy is not None
        self._state, self._now, self._hold_after_us = state, now, state.policy.hold_after_us
        self._with_kept_room = with_kept_room
        self._unlisted: list[DemandClass] = []
        self._firsts: dict[MinimumDemand, list[str]] = {}
        backlog, names = state.gpu.backlog, list(state.gpu.holds)
        names += (name for _, name in backlog.refused.lines.get(None, ()))
        for each in backlog.classes.by_rounded.values():
            if len(each.lines) > len(each.heads) and not state.gpu_claims.pods:
                self._unlisted.append(each)
            else:
                for demand in each.lines:
                    names += self._contenders_with_demand(each, demand)
        for name in chain(sorted(with_kept_room), state.gpu.ahead):  # as heads, they would hide their buckets
            its_class, its_demand = backlog.classes.class_of(name), backlog.refused.demand_of(name)
            if its_class and its_demand and its_demand not in self._firsts:
                self._firsts[its_demand] = self._contenders_with_demand(its_class, its_demand)
                names += self._firsts[its_demand]
        for name in state.gpu.setbacks.holds:
            of_class, demand_of_paused = backlog.classes.class_of(name), backlog.refused.demand_of(name)
            if of_class and demand_of_paused and self._is_contender(of_class, name, demand_of_paused):
                names.append(name)
        self._listed = {name: state.queue.entities[name] for name in names}

    def gangs_eligible_to_hold(self, is_excluded: IsExcluded) -> Iterator[Entity]:
        """Yield the gangs that may hold nodes now, in hold order. `is_excluded` cannot drop a holder."""
        state, turn = self._state, partial(hold_order_key, self._state)
        listed = sorted(
            (each for each in self._listed.values() if may_hold_nodes_now(state, each, self._now)), key=turn
        )
        unlisted = [
            self._bucket_heads_eligible_to_hold(each, heads, is_excluded)
            for each in self._unlisted
            for heads in each.heads.values()
        ]
        classes = state.gpu.backlog.classes
        for entity in merge(listed, *unlisted, key=turn) if unlisted else listed:
            of_class = None if entity.name in state.gpu.holds else classes.class_of(entity.name)
            if of_class is None or not is_excluded(entity, of_class):
                yield entity

    def next_hold_eligibility_time(self) -> int | None:
        """Return the next time at which a further gang may hold nodes; None if there is none."""
        entities = list(self._listed.values())
        for each in self._unlisted:
            for heads in each.heads.values():
                young = self._unlisted_contenders(
                    each, heads, range(self._count_overdue_bucket_heads(heads), len(heads))
                )
                entities += young if each.rounded.is_admitted else islice(young, 1)
        begins = (earliest_hold_time(self._state, each) for each in entities)
        return min((at for at in begins if at is not None and at > self._now), default=None)

    def _bucket_heads_eligible_to_hold(
        self, of_class: DemandClass, heads: list[Head], is_excluded: IsExcluded
    ) -> Iterator[Entity]:
        count = len(heads) if of_class.rounded.is_admitted else self._count_overdue_bucket_heads(heads)
        for entity in self._unlisted_contenders(of_class, heads, range(count)):
            if is_excluded(entity, of_class):
                return
            if may_hold_nodes_now(self._state, entity, self._now):
                yield entity

    def _count_overdue_bucket_heads(self, heads: list[Head]) -> int:
        if self._hold_after_us is None:
            return 0
        first_young = *heads[0][0][:TIMESTAMP], self._now - self._hold_after_us + 1
        return bisect_left(heads, (first_young,))

    def _unlisted_contenders(
        self, of_class: DemandClass, heads: list[Head], indexes: range
    ) -> Iterator[Entity]:
        for _, name, demand in map(heads.__getitem__, indexes):
            if name not in self._listed and self._is_contender(of_class, name, demand):
                yield self._state.queue.entities[name]

    def _is_contender(self, of_class: DemandClass, name: str, demand: MinimumDemand) -> bool:
        if demand not in self._firsts:
            self._firsts[demand] = self._contenders_with_demand(of_class, demand)
        return name in self._firsts[demand]

    def _contenders_with_demand(self, of_class: DemandClass, demand: MinimumDemand) -> list[str]:
        state, entities = self._state, self._state.queue.entities
        bucket = state.gpu.backlog.refused.lines[demand]
        if state.gpu_claims.pods:
            firsts: dict[Hashable, str] = {}
            for _, name in bucket:
                firsts.setdefault((entities[name].namespace, _claim_specs_of(state, entities[name])), name)
            return list(firsts.values())
        names = self._first_entity_per_setback(bucket)
        if not state.gpu.turns or len(parts := of_class.lines[demand]) == 1:
            return names
        heads: dict[str, Entity] = {}
        for part in sorted(parts, reverse=True):
            leading = self._first_entity_per_setback(parts[part])
            if self._setback_grouping_key(leading[-1]) is None:
                heads[part.namespace] = entities[leading.pop()]
            names += leading
        return [*names, *(each.name for each in nsmallest(1, heads.values(), partial(hold_order_key, state)))]

    def _first_entity_per_setback(self, bucket: EntityQueue) -> list[str]:
        """Return the first job for each `_setback_grouping_key`, up to the first without a setback."""
        firsts: dict[Hashable, str] = {}
        for _, name in bucket:
            firsts.setdefault(self._setback_grouping_key(name), name)
            if None in firsts:
                break
        return list(firsts.values())

    def _setback_grouping_key(self, name: str) -> Hashable:
        """Return a key for what sets a job apart from others with equal requests; None if nothing does.

        Examples are nodes that have refused it, or that it needs no hold.
        """
        state = self._state
        root = state.group_of(name)
        if name in self._with_kept_room or (root is not None and state.has_lasting_minimum(root)):
            return _NEEDS_NO_HOLD
        refusing = frozenset(each.node for each in node_refusals_of_job(state, state.queue.entities[name]))
        return (refusing, name in state.gpu.ahead) if refusing or name in state.gpu.ahead else None


def _claim_specs_of(state: State, entity: Entity) -> Hashable:
    """Return the ResourceClaim specs of each pending Pod of a job, which its `MinimumDemand` lacks."""
    claims, counted = state.devices.claims, state.gpu_claims.pods
    keys = (sorted(counted[pod.key].claims) for pod in state.pending_pods_of(entity) if pod.key in counted)
    return tuple(tuple(claims[key].spec if key in claims else None for key in of_pod) for of_pod in keys)
