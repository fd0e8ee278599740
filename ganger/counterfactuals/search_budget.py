"""The limits of a search for helpful changes."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from ganger.domain.errors import CorruptLog, PluginError
from ganger.domain.state.state import State

DECISIONS: Final = 4_000
"""The most attempts on forks for a search with a deadline. Creating a fork counts as one."""

DECISIONS_FOR_STOPPED_SEARCH: Final = 50
"""An attempt whose search for a placement reaches its limit takes about as long as so many others."""

_MIN_DECISIONS: Final = 300
"""Enough to try each kind of change."""

_OBJECTS_IN_ALL_DECISIONS: Final = 10_000_000
_OVERHEAD: Final = 5_000
"""A decision in an empty cluster takes about as long as so many objects add to it."""

SURVIVED_ERRORS: tuple[type[Exception], ...] = (Exception,)
"""The errors that cost only one remedy, or one row of a list. The tests survive none."""


def decision_limit_for_size(objects: int) -> int:
    """Return how many scheduling attempts a search without a deadline gets; fewer in a large cluster."""
    return max(_OBJECTS_IN_ALL_DECISIONS // (objects + _OVERHEAD), _MIN_DECISIONS)


class BudgetExhausted(Exception):
    """The search has used its budget."""


class SearchBudget:
    """The limit of a search for remedies: a number of scheduling `decisions`, and a `stop` callback.

    If `decisions` is None, `scale_to_cluster` derives it from the size of the cluster. `failures` has
    the error of each search that has failed, by the name of the search.

    `stop` is called before each decision, and ends the search if it returns True. With `finds_contributors`,
    a search for blame goes on after its first result, since its caller calls all other changes harmless.
    """

    def __init__(
        self,
        decisions: int | None = DECISIONS,
        stop: Callable[[], bool] = lambda: False,
        *,
        finds_contributors: bool = False,
    ) -> None:
        self._left = decisions
        self._stop = stop
        self.finds_contributors = finds_contributors
        self.failures: dict[str, str] = {}

    @contextmanager
    def catching_errors(self, name: str) -> Iterator[None]:
        """Record an error of the search `name` in `failures`, so that the rest of the answer is not lost."""
        try:
            yield
        except BudgetExhausted, CorruptLog, PluginError:
            raise
        except SURVIVED_ERRORS as error:
            self.failures[name] = type(error).__name__

    def scale_to_cluster(self, state: State) -> None:
        """Set the limit of scheduling attempts from the cluster's size, unless one was given."""
        if self._left is None:
            self._left = decision_limit_for_size(len(state.node_records) + len(state.pods))

    def raise_if_stopped(self) -> None:
        if self._stop():
            raise BudgetExhausted

    def spend(self, decisions: int = 1) -> None:
        """Deduct scheduling attempts from the budget. Raises `BudgetExhausted` if none is left."""
        assert self._left is not None, "it does not know the size of the cluster"
        if self._left <= 0 or self._stop():
            raise BudgetExhausted
        self._left -= decisions
