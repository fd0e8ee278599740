"""`ganger why --wait`: asks again and again, until the job has started or waiting is of no use."""

import gc
import time
from collections.abc import Callable, Hashable
from concurrent.futures import Future
from dataclasses import dataclass
from threading import Thread
from typing import Final, NamedTuple

from ganger.cli.console import collected_notes, note
from ganger.cli.errors import CannotDo
from ganger.cli.settings import Settings
from ganger.cli.source.choose import open_questions
from ganger.cli.targets import AskedName
from ganger.domain.describing.figures import VerdictKind
from ganger.domain.errors import GangerError
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Outlook
from ganger.why.answer.explanation import Explanation

PAUSE_S: Final = 1.0
SETTLED_S: Final = 10.0
"""A cause must last so long to end the wait: a new job lacks its Pods for a moment."""
PATIENCE_S: Final = 15.0
"""For how long a question may stay without an answer."""
_PAUSE_FACTOR: Final = 4
"""Each question to an API server lists the cluster. So the pause grows with the time that this takes."""


class _Answer(NamedTuple):
    told: Explanation
    notes: list[str]


@dataclass(frozen=True)
class RepeatedQuestion:
    """`why` about `target`, with the options of the command."""

    settings: Settings
    server: str | None
    target: AskedName
    level: int
    deadline: float | None

    def ask(self, known: Hashable) -> _Answer:
        """Remedies are searched for only if the cause is not the `known` one."""
        with collected_notes() as notes, open_questions(self.settings, self.server) as questions:
            told, _ = questions.why(self.target, at=None, level=min(self.level, 1), deadline=0.0)
            if self.level and _cause_of(told) != known:
                told, _ = questions.why(self.target, at=None, level=self.level, deadline=self.deadline)
        gc.unfreeze()  # reading a large cluster freezes it, and it is garbage now
        return _Answer(told, notes)


def wait_for_start(question: RepeatedQuestion, timeout_s: float, show: Callable[[Explanation], None]) -> int:
    """`show` the answer whenever its cause changes; return the exit code.

    Raises as `why` for the first question, and CannotDo if later ones stay without an answer.
    """
    began = time.monotonic()
    end, since, took = began + timeout_s, began, 0.0
    known: Hashable = None
    answer = question.ask(known)
    while True:
        told, now = answer.told, time.monotonic()
        if _cause_of(told) != known:
            for each in answer.notes:
                note(each)
            show(told)
            known, since = _cause_of(told), now
        if told.started:
            return 0
        if told.verdict is VerdictKind.PRESENT or told.object.kind == "Node":
            raise CannotDo(f"--wait: {told.object.title} does not start: name a job, a group or a Pod")
        if told.verdict is VerdictKind.DELETED or (_is_hopeless(told) and now - since >= SETTLED_S):
            note("waiting will not start it")
            return 1
        if now >= end:
            note(f"the time of --wait is over: {timeout_s:g}s")
            return 1
        before, took = took, now - began  # one slow answer, such as the first, makes no long pause
        time.sleep(min(max(PAUSE_S, _PAUSE_FACTOR * min(before, took)), end - now))
        began, answer = _next_answer(question, known, end, spare_s=PATIENCE_S / 3 + _PAUSE_FACTOR * took)


def _cause_of(told: Explanation) -> Hashable:
    """Texts have ages and counts of attempts, which are no news."""
    headline = [(each.code, each.status, each.summary) for each in told.findings[:1]]
    return told.started, told.outlook, bool(told.not_watched), *headline


def _is_hopeless(told: Explanation) -> bool:
    is_due_later = any(each.code == Code.CONTROLLER_NO_JOB_YET for each in told.findings)
    return told.outlook in (Outlook.STUCK, Outlook.IDLE) and not (is_due_later or told.not_watched)


def _next_answer(
    question: RepeatedQuestion, known: Hashable, end: float, *, spare_s: float
) -> tuple[float, _Answer]:
    """When it was asked, and its answer. That may come `spare_s` after the patience or the `end`."""
    last, is_told = min(time.monotonic() + PATIENCE_S, end), False
    while True:
        began = time.monotonic()
        try:
            return began, _in_background(question, known).result(max(last - began, 0) + spare_s)
        except (GangerError, OSError) as error:
            problem = str(error) or "the cluster does not answer"
            if time.monotonic() + PAUSE_S >= last:
                raise CannotDo(f"cannot tell any longer whether it starts: {problem}") from error
            if not is_told:
                note(f"no answer, trying again: {problem}")
            is_told = True
        time.sleep(PAUSE_S)


def _in_background(question: RepeatedQuestion, known: Hashable) -> Future[_Answer]:
    """A connection that hangs must not outlast the timeout, so no exit waits for this thread."""
    answer: Future[_Answer] = Future()

    def ask() -> None:
        try:
            answer.set_result(question.ask(known))
        except Exception as error:  # noqa: BLE001 - `result` raises it
            answer.set_exception(error)

    Thread(target=ask, name="why", daemon=True).start()
    return answer
