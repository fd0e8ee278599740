"""Opens the source of the settings, and keeps it open between questions, as for an agent or in Python."""

import gc
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from threading import Lock
from typing import Final

from ganger.questions.notes import collect_notes
from ganger.questions.settings import Settings
lazy from ganger.questions.open_cluster import open_stored_cluster
lazy from ganger.worker.cluster_view import ClusterView

LIST_CACHE_TTL_S: Final = 10
"""Seconds for which a running cluster's list is reused, since questions often come in a row."""


def open_source(
    settings: Settings, *, writable: bool = False, for_the_past: bool = False
) -> AbstractContextManager[ClusterView]:
    """Open the cluster given by `-f` or `--context`, else the stored one, read-only unless `writable`.

    Raises StoreMissing, and CannotDo if the stored cluster has no events.
    """
    if settings.observed is not None:
        from ganger.questions.observing import open_saved_or_running_cluster

        return open_saved_or_running_cluster(settings.observed, settings.declarations)
    return open_stored_cluster(settings, writable=writable, for_the_past=for_the_past)


class CachedSource[Backend]:
    """A data source (store, server, files or live cluster) that stays open between queries.

    `open` or the first query opens it, and raises like `open_backend`. `notes` has the messages on
    what could and could not be read.
    """

    def __init__(
        self,
        settings: Settings,
        open_backend: Callable[[Settings], AbstractContextManager[Backend]],
        *,
        is_remote: bool = False,
        steady_s: Callable[[], float] = time.monotonic,
    ) -> None:
        self.notes: list[str] = []
        self.settings = settings
        self._open_backend = open_backend
        self._steady_s = steady_s
        self.is_running = settings.reads_running_cluster and not is_remote
        self.is_store = settings.observed is None and not is_remote
        self._lock, self._opened = Lock(), ExitStack()
        self._backend: Backend | None = None
        self._began_s = self._read_s = 0.0

    @property
    def age_s(self) -> float:
        """Seconds since the last read of the source began."""
        return self._steady_s() - self._began_s

    @contextmanager
    def locked_backend(self, settings: Settings | None = None) -> Iterator[tuple[Backend, list[str]]]:
        """Lock the source and yield its query backend and messages. Reopen it if `settings` differ."""
        with self._lock:
            is_old = self.is_running and self._steady_s() - self._read_s >= LIST_CACHE_TTL_S
            if is_old or settings not in (None, self.settings):
                self.close()
                self.settings = settings or self.settings
            backend = self._backend or self.open()
            with collect_notes() as notes:
                notes += self.notes
                yield backend, notes

    def open(self) -> Backend:
        began_s = self._steady_s()
        with collect_notes() as notes:
            self._backend = self._opened.enter_context(self._open_backend(self.settings))
        self.notes, self._began_s, self._read_s = notes, began_s, self._steady_s()
        return self._backend

    def close(self) -> None:
        self._backend = None
        with collect_notes(self.notes):
            self._opened.close()
        gc.unfreeze()  # a large cluster was frozen when it was read, and would never be freed
