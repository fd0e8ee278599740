"""Tests changes, and finds the smallest one of a kind."""

from collections.abc import Callable, Sequence
from typing import Protocol, TypeVar

from ganger.domain.counterfactuals.changes import CandidateChange, TriedChange
from ganger.domain.findings.edits import Edit

T = TypeVar("T")


class TrialFork(Protocol):
    """Makes edits on a fork and lets it run. Returns the evicted Pods if the object starts, else None.

    None also if the edits are refused. Raises CutOff when the search must end.
    """

    def __call__(self, edits: Sequence[Edit]) -> tuple[str, ...] | None: ...


class Prover:
    """Tests changes on forks, each between the edits `before` and `after`.

    `not_helpful` are those that did not help, in order. If no change of a kind helps, its largest form is
    among them.
    """

    def __init__(self, fork: TrialFork, before: Sequence[Edit] = (), after: Sequence[Edit] = ()) -> None:
        self._fork = fork
        self._before = before
        self._after = after
        self.not_helpful: list[CandidateChange] = []

    def prove(self, candidate: CandidateChange) -> TriedChange | None:
        """`candidate`, if the object starts with it."""
        evicted = self._fork((*self._before, *candidate.edits, *self._after))
        if evicted is None:
            self.not_helpful.append(candidate)
            return None
        return TriedChange(candidate, evicted)

    def starts_with(self, edits: Sequence[Edit]) -> bool:
        """Whether `edits` alone are enough, so that further changes are not needed."""
        return self._fork((*self._before, *edits, *self._after)) is not None

    def least(self, most: int, make: Callable[[int], CandidateChange]) -> tuple[int, TriedChange] | None:
        """The smallest number from 1 to `most` for which the change `make(number)` helps, by binary search.

        None if not even `most` helps, or `most` is 0.
        """
        best = self.prove(make(most)) if most else None
        if best is None:
            return None
        low, high = 1, most
        while low < high:
            middle = (low + high) // 2
            proved = self.prove(make(middle))
            if proved is None:
                low = middle + 1
            else:
                high, best = middle, proved
        return high, best

    def fewest(
        self, items: Sequence[T], make: Callable[[Sequence[T]], CandidateChange]
    ) -> TriedChange | None:
        """A change that helps with few of `items`; None if not even all of them help.

        It uses the shortest prefix that helps, without the items that are not needed.
        """
        found = self.least(len(items), lambda count: make(items[:count]))
        if found is None:
            return None
        count, best = found
        kept = list(items[:count])
        for item in items[: count - 1]:
            fewer = [each for each in kept if each is not item]
            proved = self.prove(make(fewer))
            if proved is not None:
                kept, best = fewer, proved
        return best
