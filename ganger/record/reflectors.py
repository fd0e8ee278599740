"""A thread with a reflector for each kind that the cluster serves, also for kinds that come later."""

import logging
from collections.abc import Callable, Container, Mapping, Sequence
from contextlib import closing
from threading import Event, Thread
from typing import Final, NamedTuple

from ganger.domain.kube.kinds import Kind
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.needed_kinds import needed_api_groups, needed_kinds
from ganger.record.advising import affects_scheduling
from ganger.record.arrivals import Arrival, ListBegan, ListEnded, Scope, WatchBroke
from ganger.record.reflector import Reflector
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.discovery import served_kinds
from ganger.sources.api_server.errors import ClusterError
from ganger.sources.api_server.identity import fetch_minor_version
from ganger.sources.api_server.lists import Collection
from ganger.sources.http_client.bursts import PAUSE_S

DISCOVER_EVERY_S: Final = 30.0
LIST_ORDER_TIMEOUT_S: Final = 30.0
"""The timeout of a first list for the one before it: Nodes and groups come before their Pods."""
JOIN_TIMEOUT_S: Final = 0.2
"""The timeout for joining a thread. One that is connecting cannot be interrupted, and ends later."""

log = logging.getLogger("ganger.recorder")


def discover_collections(
    client: ApiClient,
    namespaces: Sequence[str],
    left_out: Container[str] = (),
    declarations: Sequence[JobKind] = (),
) -> list[Collection]:
    """Return the collections to watch in `namespaces`, or everywhere if it is empty. Raises ClusterError."""
    return [
        Collection(kind, namespace)
        for kind in needed_kinds(served_kinds(client, needed_api_groups(declarations)), declarations)
        if kind.resource not in left_out
        for namespace in (namespaces if kind.namespaced and namespaces else [None])
    ]


class _ReflectorThread(NamedTuple):
    reflector: Reflector
    thread: Thread
    stopped: Event


class Reflectors:
    """Runs a list-and-watch thread for each kind, passing changes after `versions` to `put`.

    Scopes in `awaited` are listed first; if they resume a watch instead, they signal when they are up to
    date.

    `failure` is an error that has ended a thread.
    """

    def __init__(
        self,
        client: ApiClient,
        discover: Callable[[], Sequence[Collection]],
        put: Callable[[Arrival], None],
        *,
        identity: str,
        now: Callable[[], int],
        versions: Mapping[Scope, str],
        awaited: frozenset[Scope] = frozenset(),
        burst_s: float = PAUSE_S,
    ) -> None:
        self.failure: Exception | None = None
        self.minor = 0
        """The minor version that the API server has named last."""
        self._client = client
        self._discover_collections = discover
        self._put = put
        self._identity = identity
        self._now = now
        self._versions = dict(versions)
        self._awaited = awaited
        self._burst_s = burst_s
        self._kinds: dict[tuple[str, str], Kind] = {}
        self._running: dict[Scope, _ReflectorThread] = {}
        self._missing: set[Scope] = set()
        self._discovered_at: int | None = None
        self._stopped = Event()

    def start(self, collections: Sequence[Collection], discover_every_s: float) -> None:
        """Start watching `collections`, and the kinds that later discoveries find."""
        self._sync_reflectors(sorted(collections, key=lambda each: Scope.of(each) not in self._awaited))
        self._discovery = self.start_thread("discovery", lambda: self._run_discovery_loop(discover_every_s))

    def watched_kind(self, api_group: str, name: str) -> Kind | None:
        """Return the kind as the API server serves it; None if it has no watch. Thread-safe."""
        return self._kinds.get((api_group, name))

    def stop(self) -> None:
        """Stop all threads. The caller must first ensure that `put` no longer blocks."""
        self._stopped.set()
        self._client.abort()
        self._discovery.join(JOIN_TIMEOUT_S)
        running = list(self._running.values())
        for each in running:
            _interrupt_reflector(each)
        for each in running:
            each.thread.join(JOIN_TIMEOUT_S)

    def _run_discovery_loop(self, every_s: float) -> None:
        while not self._stopped.wait(every_s):
            try:
                self._sync_reflectors(self._discover_collections())
                self.minor = fetch_minor_version(self._client)
            except ClusterError as error:
                if not self._stopped.is_set():
                    log.warning("cannot look for new kinds: %s", error)

    def _sync_reflectors(self, collections: Sequence[Collection]) -> None:
        wanted = {Scope.of(collection): collection for collection in collections}
        self._kinds = {(each.kind.group, each.kind.name): each.kind for each in collections}
        listed = Event()
        listed.set()
        for scope, collection in wanted.items():
            if scope in self._running:
                self._running[scope].reflector.collection = collection  # its API version may be new
            elif not self._stopped.is_set():
                listed = self._start_reflector(scope, collection, after=listed)
        # A server that has just started does not name all kinds yet. So a kind must be missing twice.
        missing = (self._running.keys() | self._versions.keys()) - wanted.keys()
        for scope in missing & self._missing:
            self._remove_reflector(scope)
        self._missing, self._discovered_at = missing, self._now()

    def _start_reflector(self, scope: Scope, collection: Collection, *, after: Event) -> Event:
        """Start a watch thread that lists once `after` is set. Return the Event for the next to wait on."""
        version, client = self._versions.pop(scope, ""), self._client.clone()
        reflector = Reflector(
            client,
            collection,
            self._put,
            identity=self._identity,
            now=self._now,
            version=version,
            catches_up=scope in self._awaited,
            burst_s=self._burst_s if affects_scheduling(scope) else PAUSE_S,
        )
        listed, stopped = Event(), Event()

        def run() -> None:
            with closing(client):
                if not version:
                    after.wait(LIST_ORDER_TIMEOUT_S)
                while not stopped.is_set():
                    pause_s = reflector.run_one_list_or_watch()
                    listed.set()
                    stopped.wait(pause_s)
                listed.set()

        if self._discovered_at is None:
            self._put(WatchBroke(scope, self._now(), "listing"))
        else:
            self._put(WatchBroke(scope, self._discovered_at, "undiscovered"))
        self._running[scope] = _ReflectorThread(reflector, self.start_thread(scope.name, run), stopped)
        return after if version else listed

    def _remove_reflector(self, scope: Scope) -> None:
        """Stop watching a kind that is no longer served, and report an empty list for it."""
        self._versions.pop(scope, None)
        running = self._running.pop(scope, None)
        if running is not None:
            _interrupt_reflector(running)
            running.thread.join()
        self._put(ListBegan(scope))
        self._put(ListEnded(scope, ""))

    def start_thread(self, name: str, work: Callable[[], None]) -> Thread:
        """Run `work` in a thread. Its error becomes `failure`."""

        def run() -> None:
            try:
                work()
            except Exception as error:  # noqa: BLE001 — raised in the recorder's thread
                self.failure = error

        thread = Thread(target=run, name=name, daemon=True)
        thread.start()
        return thread


def _interrupt_reflector(running: _ReflectorThread) -> None:
    running.stopped.set()
    running.reflector.client.abort()
