"""The state machine: what can happen to a cluster, what follows from it, and what the scheduler does next.

    state = fold(State(), events)   # `reducer.py` applies the `events/` of a log
    decision = decide(state, now)   # `cycle.py` tries the first entry of the `queue/` against its `quorum.py`

A module belongs here if a change to it can alter the fold or a decision of an existing log. All of it is
pure: no IO, no clock, no randomness. Start with `events/`, `reducer.py` and `cycle.py`.
"""

lazy from ganger.domain.cycle import decide
lazy from ganger.domain.reducer import apply, fold
lazy from ganger.domain.state.state import State

# In a clone, Python also finds this folder by its short name, and would load a second copy of each class.
if __name__ != "ganger.domain":
    raise ImportError(f"import ganger.domain, not {__name__}")

__all__ = ["State", "apply", "decide", "fold"]
