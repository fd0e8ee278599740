"""The bound of a search. It counts work, not time, so that a replay stops at the same point."""

from typing import Final

from ganger.domain.interruption import check_for_interrupt

_BASE_STEPS: Final = 20_000
_STEPS_PER_OBJECT: Final = 10
"""A search must be able to look at each node and each Pod, however many there are."""

_CELLS_PER_STEP: Final = 500


class OutOfSteps(Exception):
    """The bound has ended a search, so it is not known whether a placement exists."""


class Steps:
    """The work that searches may still do. A step is about ten calls of numpy on small arrays."""

    def __init__(self, nodes: int, pods: int) -> None:
        self._bound = _BASE_STEPS + _STEPS_PER_OBJECT * (nodes + pods)
        self.spent = 0

    def spend(self, steps: int, cells: int = 0) -> None:
        """Count work before it is done. `cells` are the array elements that it goes through."""
        check_for_interrupt()
        self.spent = min(self.spent + steps + cells // _CELLS_PER_STEP, self._bound)
        if self.spent == self._bound:
            raise OutOfSteps
