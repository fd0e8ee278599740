"""Makes the deadline of a search hold inside a decision, too. Other threads go on."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from ganger.domain.interruption import CHECKS
from ganger.why.counterfactuals.search_budget import SearchBudget

_BUDGET: Final[ContextVar[SearchBudget | None]] = ContextVar("budget", default=None)


@contextmanager
def interrupted_by(budget: SearchBudget) -> Iterator[None]:
    """In this context, CutOff is raised before the next run of a CEL selector once `budget` says stop."""
    token = _BUDGET.set(budget)
    try:
        yield
    finally:
        _BUDGET.reset(token)


def _check() -> None:
    if (budget := _BUDGET.get()) is not None:
        budget.check_stop()


CHECKS.append(_check)
