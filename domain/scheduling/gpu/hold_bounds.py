"""What is true of the hold of any gang in a class of demands, so that a review need not look at each gang."""

from collections.abc import Sequence
from functools import cached_property

import numpy as np
from msgspec.structs import replace

from ganger.domain.nodes.node_columns import Mask
from ganger.domain.scheduling.gpu.contested_nodes import could_take
from ganger.domain.scheduling.gpu.draining import Wanted, shares_for_shape
from ganger.domain.scheduling.gpu.expected_ends import HAS_ROOM, Forecast
from ganger.domain.scheduling.gpu.reservation import NodeReservation, reserve
from ganger.domain.state.refused import Demand
from ganger.domain.state.state import State


def has_hold_bounds(state: State) -> bool:
    """Whether demands tell enough. They leave out devices, and what the filters of other packages allow."""
    return not (state.devices.classes or state.gpu_claims.pods or state.config.added_plugins)


class HoldBounds:
    """For the gangs that ask for `least` or more, and may not use the capacity that is `kept`."""

    def __init__(self, state: State, now: int, least: Demand, kept: Sequence[NodeReservation]) -> None:
        self._state, self._now, self._least = state, now, least
        self._usage = state.nodes.for_cycle(state.profile_of(least.scheduler))
        reserve(self._usage, kept)

    @cached_property
    def eligible(self) -> Mask:
        """No other node could take a Pod of such a gang, even if it were empty."""
        masks = [could_take(self._usage, shape) for shape, _ in self._least.counts]
        return np.asarray(np.any(masks, axis=0), dtype=np.bool_)

    @cached_property
    def earliest_end(self) -> int:
        """No such gang can expect its capacity earlier. Each shape is counted as if it were the only one."""
        least, usage, end = self._least, self._usage, HAS_ROOM
        if not usage.profile.checks_resources:
            return end
        forecast = Forecast(self._state, self._now, priority=least.priority)
        domains = None if least.topology_key is None else usage.columns.domains(least.topology_key)
        spare = sum(count for _, count in least.counts) - least.needed
        for shape, count in least.counts:
            if count > spare:
                wanted = Wanted("", replace(shape, host_ports=()), count - spare, self._now)
                rows = None if domains is None else map(domains.rows_of, range(len(domains)))
                end = max(end, shares_for_shape(forecast, usage, wanted, rows)[1])
        return end
