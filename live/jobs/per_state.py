"""What all jobs of a State ask for is computed once, and is kept until the State changes or is gone."""

from collections.abc import Callable
from functools import wraps
from typing import Concatenate, ParamSpec, TypeVar
from weakref import WeakKeyDictionary

from ganger.domain.state.state import State

_P = ParamSpec("_P")
_T = TypeVar("_T")


def once_per_state(compute: Callable[Concatenate[State, _P], _T]) -> Callable[Concatenate[State, _P], _T]:
    """Further arguments must make no difference to the result. It is shared, so it must not be changed."""
    known: WeakKeyDictionary[State, tuple[int, _T]] = WeakKeyDictionary()

    @wraps(compute)
    def kept(state: State, /, *args: _P.args, **kwargs: _P.kwargs) -> _T:
        found = known.get(state)
        if found is None or found[0] != state.position:
            found = known[state] = state.position, compute(state, *args, **kwargs)
        return found[1]

    return kept
