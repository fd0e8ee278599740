"""Keeps an error in the check of one job from failing a list of many jobs."""

import logging
from traceback import extract_tb
from types import TracebackType
from typing import Final, Self

from ganger.counterfactuals import search_budget
from ganger.domain.errors import CorruptLog, Expired
from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding
from ganger.store.errors import DamagedEvent, StoreError
from ganger.store.skipped_damage import note_skipped

log = logging.getLogger("ganger.why")

_ERRORS_OF_ALL_JOBS: Final = (StoreError, CorruptLog, Expired, MemoryError)


class CheckGuard:
    """A context that logs an error in the check of the job `ref`. The caller must show `failure`."""

    def __init__(self, ref: Ref) -> None:
        self._ref = ref
        self.failure: Finding | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> bool:
        if isinstance(error, DamagedEvent):
            note_skipped(error)
            self._fail(f"ganger's check needs the damaged event at position {error.position}")
            return True
        if not isinstance(error, search_budget.SURVIVED_ERRORS) or isinstance(error, _ERRORS_OF_ALL_JOBS):
            return False
        # One line, since thousands of equal jobs can fail each minute.
        frame = extract_tb(traceback)[-1]
        log.error(
            "the check of %s failed: %r at %s:%s", self._ref.subject, error, frame.filename, frame.lineno
        )
        # The error's message can name the objects of other tenants.
        self._fail(f"ganger's check failed with {type(error).__name__}")
        return True

    def _fail(self, summary: str) -> None:
        self.failure = Finding(
            code=Code.CONTROLLER_CHECK_FAILED, status=Effect.UNKNOWN, summary=(summary,), clauses=()
        )
