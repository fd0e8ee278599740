"""An upper bound on how many Pods of a shape fit, even if they preempt every Pod that they may.

The bound counts free resources on the eligible nodes. Other filters can only lower the number. So if the
bound is less than an entity needs, the entity would be refused, and needs no attempt.
"""

from collections.abc import Collection
from typing import Final

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.scheduling.gpu.reservation import ReservationPurpose, apply_reservations
from ganger.domain.scheduling.gpu.reservations import reservations_blocking
from ganger.domain.scheduling.gpu.whole_gangs import evictable_units
from ganger.domain.scheduling.nominated_nodes import blocking_nominated_pods, reserve_requests
from ganger.domain.scheduling.reprieve import remove_victims_from_usage
from ganger.domain.scheduling.victims import units_below_priority
from ganger.domain.state.state import State

_MAX_PODS_PER_NODE: Final = 2**31
_NO_ENTITY: Final = ""
"""No entity has this name, so all reservations apply to it."""


class CapacityBound:
    """An upper bound on how many Pods fit after preemption. Results are cached: rebuild it when Pods end.

    If `now` is given, nominated and reserved capacity counts as used. So the bound is too low for an entity
    with its own nomination or reservation, unless that is only a hold and the entity is passed as `holder`.
    If `backfills` is set, held nodes count as free.
    """

    def __init__(
        self, state: State, now: int | None = None, holder: str | None = None, *, backfills: bool = False
    ) -> None:
        self._state, self._now, self._backfills = state, now, backfills
        self._holder = holder or _NO_ENTITY
        self._usages: dict[tuple[str, int], NodeUsage] = {}
        self._counts: dict[tuple[PodShape, str, int], Numbers] = {}

    def may_fit(self, demand: MinimumDemand, avoided: Collection[str] = ()) -> bool:
        """Return False if the Pods certainly do not fit outside the `avoided` nodes, True if they might."""
        if not len(self._state.nodes):
            return False
        columns = self._usage_after_preemption(demand).columns
        places = [(self.max_pods_by_node(shape, demand), count) for shape, count in demand.counts]
        if avoided:
            places = [(by_node * ~columns.mask_of_names(avoided), count) for by_node, count in places]
        if demand.topology_key is None:
            return sum(min(count, int(by_node.sum())) for by_node, count in places) >= demand.needed
        domains = columns.domains(demand.topology_key)
        if not len(domains):
            return False
        by_domain = (np.minimum(domains.sum_by_domain(by_node), count) for by_node, count in places)
        return bool(np.max(sum(by_domain)) >= demand.needed)

    def max_pods(self, shape: PodShape, demand: MinimumDemand) -> int:
        return int(self.max_pods_by_node(shape, demand).sum())

    def max_pods_by_node(self, shape: PodShape, demand: MinimumDemand) -> Numbers:
        key = shape, demand.scheduler, demand.priority
        counts = self._counts.get(key)
        if counts is None:
            usage, devices = self._usage_after_preemption(demand), self._state.devices
            if devices.classes:
                shape = replace(
                    shape,
                    from_devices=tuple(
                        n for n, _ in shape.requests if devices.class_for_extended_resource(n)
                    ),
                )
            capacity = usage.count_fitting_pods(shape, slice(None), _MAX_PODS_PER_NODE)
            counts = self._counts[key] = capacity * node_eligibility(usage, shape).allowed
        return counts

    def _usage_after_preemption(self, demand: MinimumDemand) -> NodeUsage:
        state, priority = self._state, demand.priority
        usage = self._usages.get((demand.scheduler, priority))
        if usage is None:
            usage = state.nodes.usage_for_cycle(state.profile_of(demand.scheduler))
            self._usages[demand.scheduler, priority] = usage
            if self._now is None:
                remove_victims_from_usage(state, usage, units_below_priority(state, priority), rules=False)
            else:
                remove_victims_from_usage(
                    state, usage, evictable_units(state, self._holder, priority, self._now), rules=False
                )
                reserve_requests(usage, blocking_nominated_pods(state, priority, ()))
                for each in reservations_blocking(state, self._holder, priority, self._now):
                    if not (self._backfills and each.purpose is ReservationPurpose.LONG_WAIT):
                        apply_reservations(usage, each.shares)
        return usage
