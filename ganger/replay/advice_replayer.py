"""Recomputes the placement advice in a log, each on the State that it was based on."""

from collections.abc import Iterable
from itertools import dropwhile

from ganger.domain.events import Advised
from ganger.domain.state.state import State
from ganger.interpreting.describing.advice import recompute_advice


class AdviceReplayer:
    """Recomputes a log's placement advice while the caller applies the log's events to the State.

    `advice` yields the logged advice with its log positions. A recorder writes advice in the order of the
    States that it is based on, so it is read lazily, and only for an observed cluster.
    """

    def __init__(self, state: State, advice: Iterable[tuple[int, Advised]]) -> None:
        begins = state.position
        self._state = state
        self._advice = dropwhile(lambda each: each[1].snapshot < begins, advice)
        self._next: tuple[int, Advised] | None = None
        self._made: dict[int, Advised | None] = {}

    def recompute_for_current_state(self) -> None:
        """Recompute the logged advice that was based on the current State. Call before each event."""
        while self._state.observed is not None:
            self._next = self._next or next(self._advice, None)
            if self._next is None or self._next[1].snapshot > self._state.position:
                return
            (position, advice), self._next = self._next, None
            self._made[position] = recompute_advice(self._state, advice)

    def pop_recomputed(self, position: int) -> Advised | None:
        """Pop the recomputed advice for a log position; None if recomputing gave no advice."""
        return self._made.pop(position, None)
