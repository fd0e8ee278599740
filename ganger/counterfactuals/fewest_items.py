"""Looks for a smaller set of items than one that is known to be enough.

A set in which no item is needless can still be larger than another: four small jobs free two nodes, and so
does one wide job. More items are never worse. So if no set with one item less is enough, no smaller set is.
The number of such sets grows exponentially, so only a limited number of them is tested, the likeliest first.
"""

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from itertools import accumulate, islice

from ganger.counterfactuals.trials import SurelyNeeded, minimal_subset


def fewest_subset[T: Hashable](
    known: tuple[T, ...],
    items: Sequence[T],
    is_enough: Callable[[tuple[T, ...]], bool],
    *,
    most_tests: int,
    amounts: Mapping[T, int] | None = None,
    needed: int = 0,
    surely_needed: SurelyNeeded[T] = lambda items: (),
) -> tuple[T, ...]:
    """Return the smallest subset of `items` that is found to be enough; `known` if none is smaller.

    `items` are sorted, the largest first. A set is not tested if its `amounts` sum to less than `needed`.
    The search ends after `most_tests` sets, not counting the tests that reduce a set which is enough.
    """
    sizes = [amounts[each] if amounts else 0 for each in items]
    while len(known) > 1:
        smaller = _sets_that_reach(sizes, needed, min(len(known) - 1, len(items)))
        for indexes in islice(smaller, most_tests):
            most_tests -= 1
            if is_enough(chosen := tuple(items[index] for index in indexes)):
                known = minimal_subset(chosen, is_enough, len(chosen), surely_needed) or chosen
                break
        else:
            break
    return known


def _sets_that_reach(sizes: Sequence[int], needed: int, count: int) -> Iterator[tuple[int, ...]]:
    """Yield each set of `count` indexes whose `sizes`, which descend, sum to `needed` or more."""
    sums = [0, *accumulate(sizes)]
    chosen: list[int] = []
    index = 0
    while count:
        end = index + count - len(chosen)  # the next items are the largest that can fill the set
        if end <= len(sizes) and sums[end] - sums[index] >= needed:
            chosen += range(index, end)
            needed -= sums[end] - sums[index]
            yield tuple(chosen)
        if not chosen:
            return
        last = chosen.pop()
        needed += sizes[last]
        index = last + 1
