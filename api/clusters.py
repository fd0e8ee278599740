"""The clusters that this server serves. Each is opened with the first request for it."""

import logging
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Annotated, Final, cast

from fastapi import Depends, Request

from ganger.api.errors import bad_value_error
from ganger.api.monitoring.metrics import DamageMetrics, Metrics
from ganger.api.period_stream import PeriodStreams
from ganger.api.served_cluster import ClusterOpener, ServedCluster, serve_cluster
from ganger.api.shared_results import SharedResults
from ganger.api.shared_searches import SharedSearches
from ganger.api.tenants.read_names import ReadNames
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.rejection_causes.wait_progress import WaitProgress
from ganger.domain.errors import CorruptLog, NotFound
from ganger.domain.events import Event
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.store.background_verifier import BackgroundVerifier
from ganger.store.engine import Store
from ganger.store.errors import StoreError, StoreUnavailable, StoreWentBack
from ganger.store.health import HealthChecker, check_readable, check_writable
from ganger.store.leases import is_settled
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader
from ganger.text.ages import format_duration
from ganger.whatif.remedy_simulation import RemedySimulator
from ganger.why.help_cache import HelpCache
from ganger.worker.clocks import Clock, steady_us, wall_us
from ganger.worker.cluster import CLUSTER_NAME, CLUSTER_NAME_RULE, Cluster
from ganger.worker.cluster_view import ClusterView
from ganger.worker.cycle_worker import SERVER_LIMITS, Worker
from ganger.worker.pool import Pool
from ganger.worker.requests import RequestBatcher

WRITERS: Final = 8
"""Threads that write requests to the store. Each works for one cluster at a time."""

OPENERS: Final = 4
"""Threads that open clusters. A log without snapshots takes minutes, which must not delay other answers."""

MAX_UNREAD: Final = 1_000
"""About so many events of this server's writers can be missing in the State of its readers."""

LONG_REST_US: Final = 86_400 * SECOND
"""A simulated log whose last event is older may be an incident that the user only wants to read."""

log = logging.getLogger("ganger.server")


class Clusters(ClusterOpener):
    """The server's open clusters. Each is opened on first use, and then verified in the background.

    The `default` cluster is opened at once. `clock` creates each cluster's clock. With `work`, a pool of
    workers schedules the Pods of all clusters. `saved` is a default cluster that was just loaded from a file:
    it is served as it is, and never changes.
    """

    def __init__(
        self,
        store: Store,
        default: str,
        *,
        clock: Callable[[], Clock],
        work: bool,
        saved: ClusterView | None = None,
    ) -> None:
        self.store = store
        self.default = default
        self.is_saved = saved is not None
        self.metrics = Metrics()
        self.verifier = BackgroundVerifier(store)
        self.metrics.current.register(DamageMetrics(self.verifier))
        self.searches = SharedSearches()
        self.results = SharedResults()
        self.indexes_names = False
        self.names: dict[str, ReadNames] = {}
        """By cluster, the index with which answers to tenants are filtered; see `index_names`."""
        self._clock = clock
        self._schedules = work
        self.openers = ThreadPoolExecutor(OPENERS, "clusters")
        self._writers = ThreadPoolExecutor(WRITERS, "requests")
        self._opening: dict[str, threading.Lock] = {}
        self._saved = saved
        self._open = {} if saved is None else {default: self._start_serving(saved, EventLog(store, default))}
        self._closed = False
        self.open(default)
        self.verifier.refresh_marks()
        self.verifier.start()
        self.health = HealthChecker(self._check_store_health)
        self.workers = Pool(store, self._create_worker) if work else None
        if self.workers is not None:
            self.workers.start()

    def get_if_open(self, name: str) -> ServedCluster | None:
        """Return the named cluster; None if it is not open, or its store has since lost commits."""
        served = self._open.get(name)
        return served if served is not None and served.log.seen.loss is None else None

    def all_open(self) -> list[ServedCluster]:
        return list(self._open.values())

    def open(self, name: str, *, must_exist: bool = False) -> ServedCluster:
        """The cluster `name`, opened if necessary.

        Raises NotFound if it `must_exist` and has no events, DamageFound if its State cannot be folded.
        """
        if must_exist and name != self.default and LogReader(self.store, name).head().position == 0:
            raise NotFound(f'clusters "{name}" not found', name=name, kind="clusters")
        if not CLUSTER_NAME.fullmatch(name) and LogReader(self.store, name).head().position == 0:
            raise bad_value_error("cluster", name, CLUSTER_NAME_RULE)
        with self._opening.setdefault(name, threading.Lock()):  # others need not wait for a long log
            served = self._open.get(name)
            if served is None:
                events = EventLog(self.store, name, is_followed=True)
                served = self._open[name] = self._start_serving(self._open_view(events), events)
            elif served.log.seen.loss is not None:
                served.tail.close()
                self.searches.end_searches_of(served.log)
                served.cluster.reload_after_store_rollback()
                self.store.change_feed.reset_rewound_streams()
                served = self._open[name] = self._build_served_cluster(served.cluster, served.requests)
            return served

    def index_names(self) -> None:
        """From now on, index the names in all that is read. Call it before a user with a token is served."""
        self.indexes_names = True
        for name, opening in self._opening.copy().items():
            with opening:
                if name in self._open and name not in self.names:
                    served = self._open[name]
                    self.names[name] = ReadNames(served.cluster, served.requests.cluster)

    def end_watches(self) -> None:
        """End all open watches and event streams."""
        for served in self.all_open():
            served.tail.close()

    def close(self) -> None:
        """Answer the requests that were accepted, stop the workers and release their leases."""
        self._closed = True
        self.openers.shutdown()
        self.searches.close()
        for served in self.all_open():
            served.close()
        self._writers.shutdown()
        if self.workers is not None:
            self.workers.stop()
        self.verifier.close()
        self.health.close()

    def _check_store_health(self) -> None:
        """Raise StoreError if the store is unwritable (unreadable, if read-only), or the clock is skewed."""
        self._reopen_rewound_clusters()
        self.verifier.refresh_marks()
        if self.store.read_only:
            check_readable(self.store)
            return
        check_writable(self.store)
        self.store.clock_skew.raise_if_skewed(wall_us, steady_us)

    def _reopen_rewound_clusters(self) -> None:
        """Reopen the clusters whose store has lost commits, ending their watches, even without a request."""
        try:
            behind = self.store.change_feed.reset_rewound_streams()
            check_readable(self.store)
        except StoreWentBack:
            behind = list(self._open)
        for served in self.all_open():
            if served.log.stream in behind:
                with suppress(StoreWentBack):  # the log remembers it
                    served.log.head()
            if served.log.seen.loss is not None:
                self.open(served.log.stream)

    def _open_view(self, events: LogReader) -> ClusterView:
        cluster = ClusterView.of_log(events, clock=self._clock())
        cluster.load(for_the_past=self.store.read_only, progress=self._raise_if_closed)
        self.verifier.add_log(cluster.log, cluster.log.head().position)
        if self._schedules:
            _warn_if_log_has_rested(cluster)
        return cluster

    def _start_serving(self, view: ClusterView, events: EventLog) -> ServedCluster:
        """Serve `view` to readers. The writers' State is only folded when someone writes."""
        writing = Cluster.of_log(events, clock=view.clock)
        writing.listen(partial(self._keep_up, view))
        view.is_served = writing.is_served = True
        if self.indexes_names:
            self.names[events.stream] = ReadNames(view, writing)
        self.metrics.add_cluster(view)
        return self._build_served_cluster(view, RequestBatcher(writing, self._writers))

    def _keep_up(self, view: ClusterView, _state: State, events: Sequence[Event]) -> None:
        """Let `view` follow now and then without a reader, so that the next one has little to fold."""

        def follow() -> None:
            with suppress(StoreError, CorruptLog):  # the next reader meets the same error, and reports it
                view.refresh()

        if (events[0].position - 1) // MAX_UNREAD != events[-1].position // MAX_UNREAD:
            with suppress(RuntimeError):  # the server is shutting down, which must not fail the write
                self.openers.submit(follow)

    def _build_served_cluster(self, cluster: ClusterView, requests: RequestBatcher) -> ServedCluster:
        """Build a ServedCluster with empty caches."""
        help_cache = HelpCache(cluster)
        periods = SharedPeriodList(cluster, is_complete=cluster is self._saved)
        tool_caches = (help_cache, RemedySimulator(help_cache), WaitProgress())
        return serve_cluster(cluster, requests, (*tool_caches, periods, PeriodStreams(cluster.log)))

    def _raise_if_closed(self, _position: int) -> None:
        """Raise StoreUnavailable if the server is shutting down, to abort the fold of a long log."""
        if self._closed:
            raise StoreUnavailable("the server is shutting down: try again")

    def _create_worker(self, name: str) -> Worker:
        cluster = self.open(name).requests.cluster
        cluster.refresh()  # so far, only the readers may have noticed that the store went back
        return Worker(cluster, limits=SERVER_LIMITS, timed=self.metrics.make_attempt_time_observer(cluster))


def _warn_if_log_has_rested(cluster: ClusterView) -> None:
    """Warn that an old simulated log will continue at today's time, which lengthens all its waits."""
    state = cluster.state
    if state.position == 0 or state.observed is not None:
        return
    with cluster.log.store.read_transaction() as connection:
        if is_settled(connection, cluster.log.stream):
            if state.queue.entities:
                log.info(
                    "cluster %s was imported, so it is not scheduled until you change it or run `ganger run`",
                    cluster.log.stream,
                )
            return
    rest_us = cluster.clock.now() - state.at
    if rest_us > LONG_REST_US:
        log.warning(
            "the last event of cluster %s, at position %d, is %s old. This server continues the simulation at"
            " today's time, which can add events to the log. To only read, give --read-only or -f FILE",
            cluster.log.stream,
            state.position,
            format_duration(rest_us),
        )


async def _get_clusters(request: Request) -> Clusters:
    return cast(Clusters, request.app.state.clusters)


AllClusters = Annotated[Clusters, Depends(_get_clusters)]
"""All clusters of the server."""
