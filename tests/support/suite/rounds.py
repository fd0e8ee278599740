"""Few rounds at one's desk, and all of them where the variable CI is set."""

import os
from collections.abc import Iterable
from typing import TypeVar

T = TypeVar("T")

IN_CI = bool(os.environ.get("CI"))


def rounds(few: T, *, ci: T) -> T:
    return ci if IN_CI else few


def sample(cases: Iterable[T], *, every: int) -> list[T]:
    """All `cases` in CI, else the first and then one in `every`."""
    return list(cases)[:: rounds(every, ci=1)]
