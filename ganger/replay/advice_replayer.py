"""Recomputes the placement advice in a log, each on the State that it was based on."""

from collections.abc import Iterable
from itertools import dropwhile

from ganger.domain.describing.advice import recompute_advice
from ganger.domain.log.events import Advised
from ganger.domain.state.state import State


class AdviceReplayer:
    """Makes advice again on `state`, which the caller folds event by event.

    `advice` has that of the log with its positions. A recorder writes it in the order of the snapshots, so it
    is read as the State moves on, and only for an observed cluster.
    """

    def __init__(self, state: State, advice: Iterable[tuple[int, Advised]]) -> None:
        begins = state.position
        self._state = state
        self._advice = dropwhile(lambda each: each[1].snapshot < begins, advice)
        self._next: tuple[int, Advised] | None = None
        self._made: dict[int, Advised | None] = {}

    def recompute_for_current_state(self) -> None:
        """Make the advice that was based on the current State. Call this before each event is folded."""
        while self._state.observed is not None:
            self._next = self._next or next(self._advice, None)
            if self._next is None or self._next[1].snapshot > self._state.position:
                return
            (position, advice), self._next = self._next, None
            self._made[position] = recompute_advice(self._state, advice)

    def pop_recomputed(self, position: int) -> Advised | None:
        """Pop the recomputed advice for `position`; None if there should be none."""
        return self._made.pop(position, None)
