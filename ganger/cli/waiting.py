"""`ganger why --wait`: polls until the job has started, or cannot start by waiting."""

import gc
import time
from collections.abc import Callable, Hashable
from concurrent.futures import Future
from dataclasses import dataclass
from threading import Thread
from typing import Final, NamedTuple

from ganger.cli.source.backends import open_question_backend
from ganger.domain.errors import GangerError
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Outlook
from ganger.questions.errors import CannotDo
from ganger.questions.notes import collect_notes, print_note
from ganger.questions.settings import Settings
from ganger.questions.targets import NameQuery
from ganger.why.answer.explanation import Explanation

POLL_INTERVAL_S: Final = 1.0
MIN_STUCK_S: Final = 10.0
"""Seconds that a job must be stuck to end the wait, since a new job lacks its Pods for a moment."""
ANSWER_TIMEOUT_S: Final = 15.0
_POLL_DELAY_FACTOR: Final = 4
"""Each question to an API server lists the cluster. So the pause grows with the time that this takes."""


class _Answer(NamedTuple):
    told: Explanation
    notes: list[str]


@dataclass(frozen=True)
class WhyPoller:
    """Runs `ganger why` about `target` again and again, with the options of the command."""

    settings: Settings
    server: str | None
    target: NameQuery
    level: int
    deadline: float | None

    def ask(self, known: Hashable) -> _Answer:
        """Run `why` once. Search for remedies only if the cause has changed since the last poll."""
        with collect_notes() as notes, open_question_backend(self.settings, self.server) as questions:
            explanation, _ = questions.why(self.target, at=None, level=min(self.level, 1), deadline=0.0)
            if self.level and _cause_comparison_key(explanation) != known:
                explanation, _ = questions.why(self.target, at=None, level=self.level, deadline=self.deadline)
        gc.unfreeze()  # reading a large cluster freezes it, and it is garbage now
        return _Answer(explanation, notes)


def wait_for_start(question: WhyPoller, timeout_s: float, show: Callable[[Explanation], None]) -> int:
    """Poll until the job starts, is stuck or times out, reporting each new cause. Return the exit code.

    Errors of the first poll are raised as they are. Later polls are retried, and then raise CannotDo.
    """
    began = time.monotonic()
    end, since, took = began + timeout_s, began, 0.0
    last_cause: Hashable = None
    answer = question.ask(last_cause)
    while True:
        answered, now = answer.told, time.monotonic()
        if _cause_comparison_key(answered) != last_cause:
            for each in answer.notes:
                print_note(each)
            show(answered)
            last_cause, since = _cause_comparison_key(answered), now
        if answered.started:
            return 0
        if answered.verdict is VerdictKind.PRESENT or answered.object.kind == "Node":
            raise CannotDo(
                f"--wait: {answered.object.title} is not something that starts: name a job, a group or a Pod"
            )
        if answered.verdict is VerdictKind.DELETED or (
            _is_waiting_useless(answered) and now - since >= MIN_STUCK_S
        ):
            print_note("stopped waiting, because waiting will not help")
            return 1
        if now >= end:
            print_note(f"--wait timed out after {timeout_s:g}s")
            return 1
        before, took = took, now - began  # one slow answer, such as the first, makes no long pause
        time.sleep(min(max(POLL_INTERVAL_S, _POLL_DELAY_FACTOR * min(before, took)), end - now))
        began, answer = _poll_why_with_retries(
            question, last_cause, end, spare_s=ANSWER_TIMEOUT_S / 3 + _POLL_DELAY_FACTOR * took
        )


def _cause_comparison_key(answer: Explanation) -> Hashable:
    """Return a key that changes only with the cause. It omits texts, which have ages and attempt counts."""
    headline = [(each.code, each.status, each.summary) for each in answer.findings[:1]]
    return answer.started, answer.outlook, bool(answer.not_watched), *headline


def _is_waiting_useless(answer: Explanation) -> bool:
    is_due_later = any(each.code == Code.CONTROLLER_NO_JOB_YET for each in answer.findings)
    return answer.outlook in (Outlook.STUCK, Outlook.IDLE) and not (is_due_later or answer.not_watched)


def _poll_why_with_retries(
    question: WhyPoller, last_cause: Hashable, end: float, *, spare_s: float
) -> tuple[float, _Answer]:
    """Poll `why`, retrying on errors; return the start time of the successful try, and its answer.

    The answer may arrive up to `spare_s` seconds after the time limit.
    """
    last, has_warned = min(time.monotonic() + ANSWER_TIMEOUT_S, end), False
    while True:
        began = time.monotonic()
        try:
            return began, _poll_why_in_thread(question, last_cause).result(max(last - began, 0) + spare_s)
        except (GangerError, OSError) as error:
            problem = str(error) or "the cluster does not answer"
            if time.monotonic() + POLL_INTERVAL_S >= last:
                raise CannotDo(f"can no longer tell whether it will start: {problem}") from error
            if not has_warned:
                print_note(f"no answer, trying again: {problem}")
            has_warned = True
        time.sleep(POLL_INTERVAL_S)


def _poll_why_in_thread(question: WhyPoller, last_cause: Hashable) -> Future[_Answer]:
    """Run one `why` query in a daemon thread, so that a hung connection cannot delay the exit."""
    answer: Future[_Answer] = Future()

    def ask() -> None:
        try:
            answer.set_result(question.ask(last_cause))
        except Exception as error:  # noqa: BLE001 - `result` raises it
            answer.set_exception(error)

    Thread(target=ask, name="why", daemon=True).start()
    return answer
