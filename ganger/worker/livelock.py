"""A bound for the loops that run a simulated cluster until nothing more happens."""

from collections.abc import Iterator
from typing import Final

from ganger.domain.errors import GangerError
from ganger.domain.state.state import State

_SPARE_STEPS: Final = 10_000


class Livelock(GangerError):
    """A simulated cluster makes steps without end, although it gets no requests."""


def bounded_steps(state: State) -> Iterator[int]:
    """Count the steps of such a loop, and raise Livelock after far more steps than the Pods can need.

    The bound is quadratic, since the end of each Pod can make all other Pods try again.
    """
    limit = _SPARE_STEPS + 4 * len(state.pods) ** 2
    yield from range(limit)
    raise Livelock(f"the cluster has not settled after {limit} steps: this is a livelock")
