"""A source that stays open between questions, as for an agent or a Python program."""

import gc
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from threading import Lock
from typing import Final

from ganger.cli.console import collect_notes
from ganger.cli.settings import Settings
from ganger.cli.source.backends import Questions, open_question_backend
from ganger.cli.source.local_questions import LocalQuestions

LIST_CACHE_TTL_S: Final = 10
"""Seconds for which a running cluster's list is reused, since questions often come in a row."""


class CachedSource:
    """A data source (store, server, files or live cluster) that stays open between queries.

    `open` or the first query opens it, and raises like `open_question_backend`. `notes` has the messages on
    what could and could not be read.
    """

    def __init__(
        self, settings: Settings, server: str | None = None, steady_s: Callable[[], float] = time.monotonic
    ) -> None:
        self.notes: list[str] = []
        self.settings, self._server, self._steady_s = settings, server, steady_s
        observed = settings.observed if server is None else None
        self.is_running = observed is not None and not observed.files
        self.is_store = observed is None and server is None
        self._lock, self._opened = Lock(), ExitStack()
        self._questions: Questions | None = None
        self._began_s = self._read_s = 0.0

    @property
    def age_s(self) -> float:
        """Seconds since the last read of the source began."""
        return self._steady_s() - self._began_s

    @contextmanager
    def locked_backend(self, settings: Settings | None = None) -> Iterator[tuple[Questions, list[str]]]:
        """Lock the source and yield its query backend and messages. Reopen it if `settings` differ."""
        with self._lock:
            is_old = self.is_running and self._steady_s() - self._read_s >= LIST_CACHE_TTL_S
            if is_old or settings not in (None, self.settings):
                self.close()
                self.settings = settings or self.settings
            questions = self._questions or self.open()
            if self.is_store and isinstance(questions, LocalQuestions):
                questions.cluster.refresh()
            with collect_notes() as notes:
                notes += self.notes
                yield questions, notes

    def open(self) -> Questions:
        began_s = self._steady_s()
        with collect_notes() as notes:
            self._questions = self._opened.enter_context(open_question_backend(self.settings, self._server))
        self.notes, self._began_s, self._read_s = notes, began_s, self._steady_s()
        return self._questions

    def close(self) -> None:
        self._questions = None
        with collect_notes(self.notes):
            self._opened.close()
        gc.unfreeze()  # a large cluster was frozen when it was read, and would never be freed
