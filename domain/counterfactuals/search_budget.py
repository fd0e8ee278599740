"""The limits of a search for helpful changes."""

from collections.abc import Callable
from typing import Final

DECISIONS: Final = 4_000
"""The most attempts on forks for one search. Creating a fork counts as one."""

DEADLINE_S: Final = 2.0
"""The default limit in seconds. The caller, which has a clock, enforces it."""

_OBJECTS_IN_ALL_DECISIONS: Final = 10_000_000
_OVERHEAD: Final = 5_000
"""A decision in an empty cluster takes about as long as so many objects add to it."""


def decisions_for(objects: int) -> int:
    """The decisions for a search without a deadline. Each takes longer with more Pods and nodes."""
    return _OBJECTS_IN_ALL_DECISIONS // (objects + _OVERHEAD)


class CutOff(Exception):
    """The search has used its budget."""


class SearchBudget:
    """A number of `decisions`. Before each one `stop` is called, and ends the search if it returns True."""

    def __init__(self, decisions: int = DECISIONS, stop: Callable[[], bool] = lambda: False) -> None:
        self._left = decisions
        self._stop = stop

    def spend(self) -> None:
        """Use one decision. Raises CutOff if none is left."""
        if self._left <= 0 or self._stop():
            raise CutOff
        self._left -= 1
