"""The state machine: what can happen to a cluster, what follows from it, and what the scheduler does next.

    state = fold(State(), events)   # `reducer.py` applies the `events/` of a log
    decision = decide(state, now)   # `cycle.py` tries the first entry of the `queue/` against its `quorum.py`

A module belongs here if a change to it can alter the fold or a decision of an existing log. All of it is
pure: no IO, no clock, no randomness. Start with `events/`, `reducer.py` and `cycle.py`.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ganger.domain.cycle import decide as decide
    from ganger.domain.reducer import apply as apply
    from ganger.domain.reducer import fold as fold
    from ganger.domain.state.state import State as State

# In a clone, Python also finds this folder by its short name, and would load a second copy of each class.
if __name__ != "ganger.domain":
    raise ImportError(f"import ganger.domain, not {__name__}")

_MODULES = {"State": "state.state", "apply": "reducer", "decide": "cycle", "fold": "reducer"}
"""These names are imported when they are first used, since most commands need only a part of this package."""

if not TYPE_CHECKING:  # else a type checker would accept any name
    __all__ = list(_MODULES)

    def __getattr__(name: str) -> object:
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *_MODULES})
