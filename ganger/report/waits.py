"""How `report` and `plan` sum up waits, and group jobs by size."""

from collections.abc import Sequence
from typing import Final

from ganger.domain.gpus.cards import CARD, Gpus

NO_QUEUE: Final = "(none)"

_BY_MOST_GPUS: Final = {0: "0", 1: "1", 4: "2-4", 8: "5-8", 32: "9-32"}
SIZES: Final = (*_BY_MOST_GPUS.values(), "33+")
"""The smallest first."""


def size_of(gpus: Gpus) -> str:
    """The one of `SIZES` for a job with so many GPUs. A part of a card counts as 1."""
    for most, size in _BY_MOST_GPUS.items():
        if gpus <= most * CARD:
            return size
    return SIZES[-1]


def percentile(ordered: Sequence[int], percent: int) -> int:
    """The smallest value that at least `percent` of the values do not exceed (the nearest rank).

    `ordered` is sorted, and not empty.
    """
    return ordered[-(-len(ordered) * percent // 100) - 1]
