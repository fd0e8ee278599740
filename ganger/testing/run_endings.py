"""Decides where a run of the state machine ends, so that it has no steps after its failure.

Hypothesis demands that runs which have drawn the same values go on alike. Otherwise it reports that they draw
differently, and drops the error. But a fault of determinism shows only now and then. So the first run that
reaches a step decides for all others whether they end there.
"""

from traceback import clear_frames
from weakref import WeakKeyDictionary

from hypothesis.control import current_build_context


class _Endings:
    """What the runs of one test did after each sequence of draws: the error that ended them, or None."""

    def __init__(self) -> None:
        self._by_draws: dict[int, Exception | None] = {}
        self._latest: Exception | None = None

    def decide(self, draws: int, error: Exception | None) -> Exception | None:
        ending = self._by_draws.setdefault(draws, error)
        if ending is None or error is None:
            return ending
        if self._latest is not None:
            clear_frames(self._latest.__traceback__)  # or each failed run would keep its cluster
        self._latest = error
        return error


_OF_TESTS: WeakKeyDictionary[object, _Endings] = WeakKeyDictionary()


def error_that_ends_run(error: Exception | None) -> Exception | None:
    """Return what the present run must raise after its latest step; None if it must go on.

    `error` is the run's own first error, if it has one.
    """
    context = current_build_context()
    endings = _OF_TESTS.setdefault(context.wrapped_test, _Endings())
    return endings.decide(hash(context.data.choices), error)
