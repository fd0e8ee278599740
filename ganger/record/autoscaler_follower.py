"""Follows the status of Cluster Autoscaler, which a record can do without: it has no gaps and no warnings.

Each watch begins with a list. So a status that is no longer written is observed again, and found to be stale.
"""

import logging
from collections import deque
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http import HTTPStatus
from threading import Event, Thread
from typing import Final

from ganger.domain.state.state import State
from ganger.interpreting.observing.observer import Observation, deletion_observation
from ganger.interpreting.workloads.read_kinds.autoscaler_status import AUTOSCALER_STATUS, STATUS_NAME
from ganger.interpreting.workloads.trimming.observed_manifests import best_effort_object_key
from ganger.record.reflectors import JOIN_TIMEOUT_S
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import ClusterError, RequestRefused
from ganger.sources.api_server.lists import Collection, fetch_page, list_all_objects
from ganger.sources.api_server.watches import WATCH_TIMEOUTS_S, watch
from ganger.sources.autoscaler_namespace import autoscaler_namespace

_BETWEEN_WATCHES_S: Final = 1.0

log = logging.getLogger("ganger.recorder")


class AutoscalerFollower:
    """Holds the newest observation of the status. Without the right to read it, it counts as deleted."""

    def __init__(self, client: ApiClient, state: State) -> None:
        namespace = autoscaler_namespace()
        self._statuses = Collection(AUTOSCALER_STATUS.kind, namespace)
        self._key = f"{namespace}/{STATUS_NAME}"
        logged = state.read_objects.get(AUTOSCALER_STATUS.name, ())
        self._outdated_keys = [key for key in logged if key != self._key]
        self._client = client.clone()
        self._newest: deque[Observation] = deque(maxlen=1)
        self._stopped = Event()

    @contextmanager
    def running(self, retry_s: float) -> Iterator[None]:
        """Read the status before a scheduler's first decision, and then follow it in a thread."""
        thread = Thread(target=self._follow, args=(self._list(), retry_s), name="autoscaler", daemon=True)
        thread.start()
        try:
            yield
        finally:
            self._stopped.set()
            self._client.abort()
            thread.join(JOIN_TIMEOUT_S)

    def take(self) -> list[Observation]:
        """Return what is new since the last call. The status of an earlier setting counts as deleted."""
        observations = list(map(_deletion_of, self._outdated_keys))
        self._outdated_keys.clear()
        if self._newest:
            observations.append(self._newest.pop())
        return observations

    def _follow(self, version: str, retry_s: float) -> None:
        with closing(self._client):
            while True:
                has_watched = bool(version) and self._watch(version)
                if self._stopped.wait(_BETWEEN_WATCHES_S if has_watched else retry_s):
                    return
                version = self._list()

    def _list(self) -> str:
        """Observe the status, and return the version to watch from; empty if it cannot be read."""
        try:
            page = fetch_page(self._client, self._statuses)
            found = {each.name: each.seen for each in list_all_objects(self._client, self._statuses, page)}
        except ClusterError as error:
            log.debug("cannot list the status of Cluster Autoscaler: %s", error)
            self._client.close()
            if isinstance(error, RequestRefused) and error.code == HTTPStatus.FORBIDDEN:
                self._newest.append(_deletion_of(self._key))
            return ""
        self._newest.append(found.get(self._key, _deletion_of(self._key)))
        return page.version

    def _watch(self, version: str) -> bool:
        """Observe the changes until the watch ends, and return whether it has ended without an error."""
        try:
            for event in watch(self._client, self._statuses, version, min(WATCH_TIMEOUTS_S)):
                if event.seen is not None and best_effort_object_key(event.seen.object) == self._key:
                    self._newest.append(event.seen)
        except ClusterError as error:
            log.debug("cannot watch the status of Cluster Autoscaler: %s", error)
            self._client.close()
            return False
        return True


def _deletion_of(key: str) -> Observation:
    return deletion_observation(("", AUTOSCALER_STATUS.kind.name, key))
