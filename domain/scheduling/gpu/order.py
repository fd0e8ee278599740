"""Order: priority, then a gang that has room reserved, then the order of the queue.

That has short gangs first, then those with the fewest GPUs, then the oldest (`Entity.order`). A refusal does
not change the place of a gang.
"""

from collections.abc import Callable
from typing import TypeAlias

from ganger.domain.scheduling.gpu.reservation import Purpose
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.state.queue import Entity
from ganger.domain.state.refused import SortKey
from ganger.domain.state.state import State

Turn: TypeAlias = tuple[int, int, SortKey]

_EXPECTED, _HOLDS, WITHOUT_ROOM = range(3)


def turn_at(state: State, now: int) -> Callable[[Entity], Turn]:
    """The sort key by which entities are tried, under either policy."""
    ranks = {
        name: _HOLDS if each.purpose is Purpose.LONG_WAIT else _EXPECTED
        for each in reservations(state, now)
        for name in each.entities
    }
    return lambda entity: (-entity.priority, ranks.get(entity.name, WITHOUT_ROOM), entity.order())
