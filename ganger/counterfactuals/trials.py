"""Tests changes, and finds the smallest one of a kind.

A trial schedules the job alone, so more of a change is never worse, and a search can bisect. Whether other
waiting jobs can take the room is a later question, which `rivals.py` answers.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Hashable, Sequence
from contextlib import suppress
from functools import cache
from typing import Final, NamedTuple, Protocol

from msgspec.structs import replace

from ganger.counterfactuals.search_budget import BudgetExhausted
from ganger.interpreting.findings.edits import Edit
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.findings.remedy_kinds import FEWER_RULES_KINDS

type SurelyNeeded[T: Hashable] = Callable[[Sequence[T]], Collection[T]]
"""Returns the items without which the other items are not enough, as far as a count can tell."""

_FEW_ITEMS: Final = 4
"""So few items are left out one by one, and not in halves."""

_MAX_TRIALS_OF_PARTS: Final = 24
"""So many trials may go into one remedy that is already known to help."""


class TrialResult(NamedTuple):
    """The result of a trial on a copy of the cluster: whether the object started, and the evicted Pods."""

    started: bool
    evicted: tuple[str, ...] = ()
    wastes_gpus: bool = False
    placed: int = 0
    """How many of the Pods that were asked about got a node."""

    def is_as_good_as(self, other: TrialResult) -> bool:
        harms_more = self.wastes_gpus > other.wastes_gpus or not set(self.evicted) <= set(other.evicted)
        return self.started and self.placed >= other.placed and not harms_more


class TrialFork(Protocol):
    """A callable that applies edits to a copy of the cluster, schedules it, and returns the result.

    Edits that admission rejects count as no start. Raises `BudgetExhausted` when the search must end.
    """

    def __call__(self, edits: Sequence[Edit]) -> TrialResult: ...


def smallest_sufficient_number(most: int, is_enough: Callable[[int], bool], guess: int = 0) -> int | None:
    """Bisect for the smallest number in 1..`most` that passes `is_enough`, trying `guess` first."""
    low, high = 1, most + 1  # below `low` no number is enough; from `high` on, all are
    for number in (guess, guess - 1, most):
        if low <= number < high:
            low, high = (low, number) if is_enough(number) else (number + 1, high)
    least = bisect_left(range(most + 1), True, low, high, key=is_enough)
    return least if least <= most else None


def minimal_subset[T: Hashable](
    items: Sequence[T],
    is_enough: Callable[[tuple[T, ...]], bool],
    guess: int = 0,
    surely_needed: SurelyNeeded[T] = lambda items: (),
) -> tuple[T, ...]:
    """Return a minimal subset of `items` that passes `is_enough`; empty if even all of them fail.

    Earlier items are preferred. The first `guess` items are likely to be enough. The empty subset is taken
    to fail, and is not tried.
    """
    count = smallest_sufficient_number(len(items), lambda count: is_enough(tuple(items[:count])), guess)
    subset = tuple(items[: count or 0])
    parts, needed = [subset[:-1]], surely_needed(subset)  # the items before the last were not enough
    while parts:
        spare = dict.fromkeys(each for each in parts.pop() if each not in needed)
        if not spare:
            continue
        if is_enough(rest := tuple(each for each in subset if each not in spare)):
            subset, needed = rest, surely_needed(rest)
        elif len(part := tuple(spare)) > 1:
            size = 1 if len(part) <= _FEW_ITEMS else -(-len(part) // 2)
            parts += (part[start : start + size] for start in range(0, len(part), size))
    return subset


def needed_parts[T: Hashable](
    parts: Sequence[T], has_same_result: Callable[[tuple[T, ...]], bool]
) -> tuple[T, ...]:
    """Return the `parts` of a tested remedy, less each part without which a trial `has_same_result`.

    A part stays if no trial or no budget is left for it. So the returned parts were always tested together.
    """
    results = {tuple(parts): True}

    def is_enough(some: tuple[T, ...]) -> bool:
        if some not in results and len(results) <= _MAX_TRIALS_OF_PARTS:
            with suppress(BudgetExhausted):
                results[some] = has_same_result(some)
        return results.get(some, False)

    return minimal_subset(parts, is_enough)


class Prover:
    """Tests on a copy of the cluster whether candidate remedies start the waiting job.

    Each trial also applies the fixed edits `before` and `after`. `not_helpful` collects the failed
    candidates; a search over a number or a set adds only its largest one.
    """

    def __init__(self, fork: TrialFork, before: Sequence[Edit] = (), after: Sequence[Edit] = ()) -> None:
        self._fork = fork
        self._before = before
        self._after = after
        self.not_helpful: list[Remedy] = []

    @property
    def has_fixed_edits(self) -> bool:
        return bool(self._before or self._after)

    def prove(self, candidate: Remedy) -> Remedy | None:
        """Return `candidate` if the object starts with it on a fork, else None."""
        proved = self._test_candidate(candidate)
        if proved is None:
            self.not_helpful.append(candidate)
        return proved

    def job_starts_after(self, edits: Sequence[Edit]) -> bool:
        """Return True if the waiting job starts on a copy of the cluster with `edits` applied."""
        return self._run_trial(edits).started

    def find_smallest_number(
        self, most: int, make: Callable[[int], Remedy], *, guess: int = 0
    ) -> tuple[int, Remedy] | None:
        """Return the smallest n up to `most` whose remedy `make(n)` starts the job, with that remedy."""
        proved = cache(lambda number: self._test_candidate(make(number)))
        number = smallest_sufficient_number(most, lambda number: proved(number) is not None, guess)
        if number is not None and (best := proved(number)) is not None:
            return number, best
        if most:
            self.not_helpful.append(make(most))
        return None

    def find_fewest_items[T: Hashable](
        self,
        items: Sequence[T],
        make: Callable[[Sequence[T]], Remedy],
        *,
        guess: int = 0,
        surely_needed: SurelyNeeded[T] = lambda items: (),
    ) -> Remedy | None:
        """Return the remedy for a minimal subset of `items` that helps, or None."""
        proved = cache(lambda chosen: self._test_candidate(make(chosen)))
        if kept := minimal_subset(items, lambda chosen: proved(chosen) is not None, guess, surely_needed):
            return proved(kept)
        if items:
            self.not_helpful.append(make(items))
        return None

    def without_needless_parts[T: Hashable](
        self, proved: Remedy, parts: Sequence[T], make: Callable[[Sequence[T]], Remedy]
    ) -> Remedy:
        """Return `proved`, which is `make(parts)`, with only the parts that its result needs."""
        every = tuple(parts)
        result_of = cache(lambda some: self._run_trial(make(some).edits))

        def has_same_result(some: tuple[T, ...]) -> bool:
            return result_of(some).started and result_of(some).is_as_good_as(result_of(every))

        if (needed := needed_parts(every, has_same_result)) == every:
            return proved
        return self._with_result(make(needed), result_of(needed)) or proved

    def _test_candidate(self, candidate: Remedy) -> Remedy | None:
        return self._with_result(candidate, self._run_trial(candidate.edits))

    @staticmethod
    def _with_result(candidate: Remedy, result: TrialResult) -> Remedy | None:
        is_moved = candidate.kind in (Fix.TOLERATE, *FEWER_RULES_KINDS, Fix.LABEL_NODES)
        misplaces = candidate.misplaces or (is_moved and result.wastes_gpus)
        return replace(candidate, evicts=result.evicted, misplaces=misplaces) if result.started else None

    def _run_trial(self, edits: Sequence[Edit]) -> TrialResult:
        return self._fork((*self._before, *edits, *self._after))
