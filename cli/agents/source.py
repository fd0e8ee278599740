"""The one source of an MCP server, which stays open between questions."""

import gc
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from threading import Lock
from typing import Final, NamedTuple

from ganger.cli.agents.results import SourceAge
from ganger.cli.console import collected_notes
from ganger.cli.settings import Settings
from ganger.cli.source.choose import Questions, open_questions
from ganger.cli.source.local_questions import LocalQuestions
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.live.advising.unread_objects import is_list
from ganger.store.recorder_pages import recorded_until
from ganger.worker.clocks import wall_us

LIST_KEPT_S: Final = 10
"""An agent asks several questions in a row. Each would list the whole cluster."""


class OpenQuestion(NamedTuple):
    """What answers a question, how old its facts are, and the `notes` so far."""

    questions: Questions
    age: SourceAge | None
    notes: list[str]

    @property
    def is_one_moment(self) -> bool:
        """Whether the source is known to be a list, which has no past."""
        return isinstance(self.questions, LocalQuestions) and is_list(self.questions.cluster.state)


class ServedSource:
    """A store, a server, files or a running cluster. `notes` say what was read of it, and what was not.

    A running cluster is listed when it is asked about. The others are opened at once, which raises as
    `open_questions`.
    """

    def __init__(
        self, settings: Settings, server: str | None, steady_s: Callable[[], float] = time.monotonic
    ) -> None:
        self.notes: list[str] = []
        self._settings, self._server, self._steady_s = settings, server, steady_s
        observed = settings.observed if server is None else None
        self._is_running = observed is not None and not observed.files
        self._is_store = observed is None and server is None
        self._lock, self._opened = Lock(), ExitStack()
        self._questions: Questions | None = None
        self._began_s = self._read_s = 0.0
        if not self._is_running:
            self._open()

    @contextmanager
    def asked(self) -> Iterator[OpenQuestion]:
        """The context of one question. Questions take turns."""
        with self._lock:
            if self._is_running and self._steady_s() - self._read_s >= LIST_KEPT_S:
                self.close()
            questions = self._questions or self._open()
            if self._is_store and isinstance(questions, LocalQuestions):
                questions.cluster.refresh()
            with collected_notes() as notes:
                notes += self.notes
                yield OpenQuestion(questions, self._age(questions), notes)

    def close(self) -> None:
        self._questions = None
        self._opened.close()
        gc.unfreeze()  # a large cluster was frozen when it was read, and would never be freed

    def _open(self) -> Questions:
        began_s = self._steady_s()
        with collected_notes() as notes:
            self._questions = self._opened.enter_context(open_questions(self._settings, self._server))
        self.notes, self._began_s, self._read_s = notes, began_s, self._steady_s()
        return self._questions

    def _age(self, questions: Questions) -> SourceAge | None:
        """A record ends with the last heartbeat of its recorder. A server does not tell when that was."""
        if not isinstance(questions, LocalQuestions):
            return None
        log, at = questions.cluster.log, questions.cluster.clock.now()
        if self._is_store:
            at = recorded_until(log.store, log.stream) or at
        if self._is_running:  # its clock need not agree with ours
            return SourceAge(as_of=rfc3339(at), age_seconds=int(self._steady_s() - self._began_s))
        return SourceAge(as_of=rfc3339(at), age_seconds=max(wall_us() - at, 0) // SECOND)
