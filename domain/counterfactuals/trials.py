"""Tests changes, and finds the smallest one of a kind.

More is not always better: another gang that waits can take the room which a larger change makes. So a trial
that fails tells one of two things. If no other Pod started by the change, it was too small, and so are all
smaller ones. If others started, it was *contested*, and both smaller and larger changes can still help.
But a larger one must first satisfy the line: the jobs ahead, each of which could have taken the same room.
"""

from collections.abc import Callable, Sequence
from itertools import combinations
from typing import NamedTuple, Protocol, TypeVar

from msgspec.structs import replace

from ganger.domain.findings.edits import Edit
from ganger.domain.findings.finding import Remedy

T = TypeVar("T")

_MOST_CONTESTED = 16
"""After so many contested trials of one number, further ones count as too small."""

_FEW_ITEMS = 5
"""Of no more items, all subsets are tried if their room is contested."""


class TrialResult(NamedTuple):
    """Whether the object has `started`, the Pods `evicted` for that, and whether the edits have started Pods
    of others. `line` is how many times the jobs ahead of it could fill the room."""

    started: bool
    evicted: tuple[str, ...] = ()
    contested: bool = False
    line: int = 0


class TrialFork(Protocol):
    """Makes edits on a fork and lets it run. Refused edits start nothing.

    Raises CutOff when the search must end.
    """

    def __call__(self, edits: Sequence[Edit]) -> TrialResult: ...


class Prover:
    """Tests changes on forks, each between the edits `before` and `after`.

    `not_helpful` are those that did not help, in order. Of a number or a set, only the largest form is there.
    `outnumbered` says that the last number was given up, since no change was large enough for the line.
    """

    def __init__(self, fork: TrialFork, before: Sequence[Edit] = (), after: Sequence[Edit] = ()) -> None:
        self._fork = fork
        self._before = before
        self._after = after
        self._contested = 0
        self.outnumbered = False
        self.not_helpful: list[Remedy] = []

    @property
    def has_other_edits(self) -> bool:
        return bool(self._before or self._after)

    @property
    def was_contested(self) -> bool:
        """Whether other jobs took the room in one of its trials."""
        return self._contested > 0

    def prove(self, candidate: Remedy) -> Remedy | None:
        """`candidate`, if the object starts with it."""
        proved = self._proved(candidate)
        if proved is None:
            self.not_helpful.append(candidate)
        return proved

    def starts_with(self, edits: Sequence[Edit]) -> bool:
        """Whether `edits` alone are enough, so that further changes are not needed."""
        return self._run(edits).started

    def least(
        self, most: int, make: Callable[[int], Remedy], *, guess: int = 0, beyond: int = 0
    ) -> tuple[int, Remedy] | None:
        """The smallest number from 1 to `most` for which the change `make(number)` helps, or None.

        It takes two trials if that is `guess`. If `most` is contested, the search goes on up to `beyond`.
        """
        best: tuple[int, Remedy] | None = None
        self.outnumbered = False
        first = (guess, guess - 1, most)
        spans, patience = [(1, most)], _MOST_CONTESTED  # the lowest span is last
        while spans:
            low, high = spans.pop()
            if low > high:
                continue
            number = next((each for each in first if low <= each <= high), (low + high) // 2)
            result = self._run((candidate := make(number)).edits)
            if result.started:
                best, spans = (number, replace(candidate, evicts=result.evicted)), [(low, number - 1)]
                continue
            if result.contested and number * result.line > max(most, beyond):
                self.outnumbered = True
            else:
                spans.append((number + 1, beyond if result.contested and number == most else high))
            if result.contested and patience:
                patience -= 1
                spans.append((low, number - 1))
        if best is None and most:
            self.not_helpful.append(make(most))
        return best

    def fewest(
        self,
        items: Sequence[T],
        make: Callable[[Sequence[T]], Remedy],
        *,
        guess: int = 0,
        size: Callable[[Sequence[T]], int] = len,
    ) -> Remedy | None:
        """A change that helps with few of `items`, of which the first `guess` are likely to be enough.

        It uses the shortest prefix that helps, without the items that are not needed. Of few items whose room
        is contested, it uses the subset with the least `size`.
        """
        contested = self._contested
        count, best = self.least(len(items), lambda count: make(items[:count]), guess=guess) or (0, None)
        kept = list(items[:count])
        for item in kept[:-1]:
            fewer = [each for each in kept if each is not item]
            if (proved := self._proved(make(fewer))) is not None:
                kept, best = fewer, proved
        if self._contested > contested and len(items) <= _FEW_ITEMS:
            subsets = (each for length in range(len(items)) for each in combinations(items, length + 1))
            for subset in sorted((each for each in subsets if not kept or size(each) < size(kept)), key=size):
                if (proved := self._proved(make(subset))) is not None:
                    return proved
        return best

    def _proved(self, candidate: Remedy) -> Remedy | None:
        result = self._run(candidate.edits)
        return replace(candidate, evicts=result.evicted) if result.started else None

    def _run(self, edits: Sequence[Edit]) -> TrialResult:
        result = self._fork((*self._before, *edits, *self._after))
        self._contested += result.contested
        return result
