"""A cache for values that all jobs of a State need. It lasts until the State changes or is gone."""

from collections.abc import Callable
from functools import wraps
from typing import Concatenate

from ganger.domain.state.state import State


def once_per_state[**P, T](compute: Callable[Concatenate[State, P], T]) -> Callable[Concatenate[State, P], T]:
    """Cache the result of `compute` for each State and position.

    Further arguments must make no difference to the result. It is shared, so it must not be changed.
    """

    @wraps(compute)
    def cached_compute(state: State, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return state.cached(compute, state.position, lambda: compute(state, *args, **kwargs))

    return cached_compute
