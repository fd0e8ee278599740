"""The server: the HTTP API and the workers, for one store."""

import asyncio
import gc
import logging
import resource
import signal
import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, nullcontext, suppress
from functools import partial
from typing import Final, NamedTuple

import uvicorn
import uvloop

from ganger.api.access import AccessPolicy
from ganger.api.app import Application, create_app
from ganger.api.auth.address_token import AddressTokenGuard
from ganger.api.auth.policy_setup import access_policy_from_options, check_tls, require_auth_if_exposed
from ganger.api.auth.server_options import ServerOptions
from ganger.api.clusters import Clusters
from ganger.api.idle_connections import limited_http_protocol
from ganger.api.listening import listener_url, open_listener
from ganger.api.local_clients import LocalClientGuard
from ganger.api.monitoring.recorder_metrics import RecorderMetrics
from ganger.api.monitoring.scheduler_metrics import register_scheduler_metrics
from ganger.api.monitoring.space_metrics import SpaceMetrics
from ganger.audit.all_periods.keeper import keep_periods_in_background
from ganger.record.progress import RecorderProgress
from ganger.report.caches import fill_caches_in_background
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.store.engine import open_store
from ganger.store.space import SpaceWatch, watch_space
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster_view import ClusterView
from ganger.worker.heap import use_one_malloc_arena
from ganger.worker.listed_cluster import ListedCluster
lazy from ganger.questions.observing import open_temporary_store

_GC_THRESHOLD: Final = 50_000
"""How many new objects the garbage collector waits for. It looks through them in some milliseconds, while all
requests wait."""

GRACE_S: Final = 10
"""Seconds that open requests have to end when the server stops."""

log = logging.getLogger("ganger.server")


class Endpoint(NamedTuple):
    """Where a server listens, and who may use it. Its pages show `title` in place of the cluster's name.

    With an `address_token`, that token decides who gets answers, and not the owner of a connection.
    """

    options: ServerOptions
    listener: socket.socket
    policy: AccessPolicy
    title: str = ""
    address_token: str | None = None


@contextmanager
def bind_port_and_load_auth(options: ServerOptions, cluster_name: str) -> Iterator[Endpoint]:
    """Open the server's listening socket and load its access policy. The store is not opened yet.

    Raises CannotListen, or the errors of `access_policy_from_options`.
    """
    use_one_malloc_arena()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    logging.getLogger("alembic").setLevel(logging.WARNING)
    check_tls(options.tls_cert, options.tls_key)
    with (
        open_listener(options.host, options.port, partial(require_auth_if_exposed, options)) as listener,
        access_policy_from_options(options, cluster_name) as policy,
    ):
        yield Endpoint(options, listener, policy)


def serve(
    store_url: str,
    cluster_name: str,
    endpoint: Endpoint,
    *,
    worker: bool,
    recorder: RecorderProgress | None = None,
    scheduler: SchedulerMetrics | None = None,
    space: SpaceWatch | None = None,
) -> int:
    """Run the HTTP server until SIGTERM or SIGINT, and return the exit code 0.

    It first folds the log's newest events, and logs its own URL. `/metrics` includes the given recorder
    and scheduler. Raises StoreError, or CorruptLog with the position of the first damaged event.
    """
    read_only = endpoint.options.read_only
    with closing(open_store(store_url, create=not read_only, read_only=read_only)) as store:
        clusters = Clusters(store, cluster_name, clock=SystemClock, work=worker and not read_only)
        fills_caches = not read_only and recorder is None  # a recorder in this process fills them
        with (
            fill_caches_in_background(store) if fills_caches else nullcontext(),
            keep_periods_in_background(store) if fills_caches else nullcontext(),
            watch_space(store) if fills_caches else nullcontext(space) as watch,
        ):
            if watch is not None:
                clusters.metrics.registry.register(SpaceMetrics(cluster_name, watch))
            _run_server(clusters, endpoint, recorder, scheduler)
    log.info("stopped")
    return 0


def serve_saved_cluster(cluster: ClusterView, endpoint: Endpoint) -> None:
    """Serve a cluster that was read from a file, with a stopped clock, until SIGTERM or SIGINT."""
    with ExitStack() as opened:
        if isinstance(cluster, ListedCluster):
            cluster.write_to(open_temporary_store(opened))
        store, name = cluster.log.store, cluster.log.stream
        _run_server(Clusters(store, name, clock=lambda: cluster.clock, work=False, saved=cluster), endpoint)


def _run_server(
    clusters: Clusters,
    endpoint: Endpoint,
    recorder: RecorderProgress | None = None,
    scheduler: SchedulerMetrics | None = None,
) -> None:
    _raise_open_file_limit()
    options, listener = endpoint.options, endpoint.listener
    with _capture_stop_signals() as signals, closing(clusters):
        if recorder is not None:
            clusters.metrics.registry.register(RecorderMetrics(clusters.default, recorder))
        if scheduler is not None:
            register_scheduler_metrics(clusters.metrics, scheduler)
        url = listener_url(listener, tls=options.tls_cert is not None)
        if clusters.is_saved:
            log.info("serving the saved cluster, read-only, at %s", url)
        else:
            log.info("serving cluster %s of %s at %s", clusters.default, clusters.store.where, url)
        server = _Server(clusters, endpoint, signals)
        _freeze_gc()
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(server.serve(sockets=[listener]))


class _Server(uvicorn.Server):
    """A uvicorn server that ends watches, event streams and searches at shutdown, as they can last long."""

    def __init__(self, clusters: Clusters, endpoint: Endpoint, signals: list[int]) -> None:
        options = endpoint.options
        self._clusters = clusters
        self._signals = signals
        super().__init__(
            uvicorn.Config(
                _create_guarded_app(clusters, endpoint),
                ssl_certfile=options.tls_cert,
                ssl_keyfile=options.tls_key,
                http=limited_http_protocol(),
                log_config=None,
                access_log=False,
                proxy_headers=False,
                lifespan="off",
                server_header=False,
                timeout_graceful_shutdown=GRACE_S,
            )
        )

    async def on_tick(self, counter: int) -> bool:
        """Return whether to stop, also for a signal received before uvicorn installed its handlers."""
        return bool(self._signals) or await super().on_tick(counter)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        self._clusters.end_watches()
        self._clusters.searches.stop()
        await super().shutdown(sockets)


def _create_guarded_app(clusters: Clusters, endpoint: Endpoint) -> Application:
    app = create_app(clusters, endpoint.options.allowed_hosts, endpoint.policy, endpoint.title)
    if endpoint.address_token is not None:
        app.add_middleware(AddressTokenGuard, token=endpoint.address_token)
    elif endpoint.options.auth is None:
        app.add_middleware(LocalClientGuard, remedy="to let others in, run `ganger serve` with --auth")
    return app


def _raise_open_file_limit() -> None:
    """Raise the open file limit to its maximum, since each watch needs its own connection."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(OSError, ValueError):  # some systems refuse the limit that they report
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def _freeze_gc() -> None:
    """Exclude all present objects from garbage collection. Most of them stay until the end, and a collection
    that visits them stops all threads for tenths of a second."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(_GC_THRESHOLD)


@contextmanager
def _capture_stop_signals() -> Iterator[list[int]]:
    """Collect SIGTERM and SIGINT in a list, so that cleanup still runs when uvicorn re-raises them."""
    received: list[int] = []
    stops = (signal.SIGTERM, signal.SIGINT)
    before = {each: signal.signal(each, lambda number, _: received.append(number)) for each in stops}
    try:
        yield received
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)
