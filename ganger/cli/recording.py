"""The threads of `ganger record` and `ganger schedule`: the recorder, its reports, and a server beside it."""

import os
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from ipaddress import ip_address
from threading import Event
from typing import Final, Protocol, runtime_checkable

import click

from ganger.api.auth.server_options import ServerOptions
from ganger.cli.stop_signals import Shutdown
from ganger.domain.kube.times import rfc3339
from ganger.questions.notes import print_note
from ganger.questions.settings import Settings
from ganger.record.progress import RecorderProgress
from ganger.record.recorder import RETRY_S
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.store.errors import StoreFull
from ganger.store.space import SpaceWatch
from ganger.worker.clocks import wall_us
from ganger.worker.cluster_view import ClusterView
lazy from ganger.api.listening import listener_url, open_listener
lazy from ganger.api.local_clients import LocalClientGuard
lazy from ganger.api.monitoring.job_metrics import JobMetrics
lazy from ganger.api.monitoring.metrics_port import metrics_app, serve_in_thread
lazy from ganger.api.server import bind_port_and_load_auth, serve
lazy from ganger.store.background_verifier import BackgroundVerifier
lazy from ganger.store.health import HealthChecker

REPORT_EVERY_S: Final = 60
PROGRESS_EVERY_S: Final = 2


class RecorderOrScheduler(Protocol):
    progress: RecorderProgress

    def run(self) -> None: ...

    def stop(self) -> None: ...


@runtime_checkable
class _HasSchedulerMetrics(Protocol):
    figures: SchedulerMetrics


def begin_when_store_has_room(
    begin: Callable[[], RecorderOrScheduler], pruning: Callable[[], AbstractContextManager[None]]
) -> RecorderOrScheduler:
    """Call `begin` until the store is not full. In a Pod that keeps failing, nobody could prune it."""
    try:
        return begin()
    except StoreFull as error:
        print_note(f"{error}; waiting for space, or for `ganger log prune`")
    with pruning():
        while True:
            time.sleep(RETRY_S)
            with suppress(StoreFull):
                return begin()


@contextmanager
def run_recorder_thread(
    recorder: RecorderOrScheduler, ending: Shutdown, *, reports: bool = True
) -> Iterator[None]:
    """Run the recorder in a thread during the context. If it fails, request shutdown and raise on exit."""
    ending.working = True
    done = Event()
    with ThreadPoolExecutor(2) as threads:
        tasks = [threads.submit(recorder.run)]
        if reports:
            tasks.append(threads.submit(_print_progress_loop, recorder.progress, done))
        for task in tasks:
            task.add_done_callback(lambda _: ending.request())
        try:
            yield
        finally:
            done.set()
            recorder.stop()
            for task in tasks:
                task.result()
            print_note(f"stopped after {recorder.progress.figures().events:,} events")


@contextmanager
def serve_metrics(
    cluster: ClusterView,
    follower: RecorderOrScheduler,
    space: SpaceWatch,
    host: str,
    port: int | None,
    *,
    names_namespaces: bool,
    admits_all_accounts: bool,
) -> Iterator[None]:
    """Serve metrics and probes during the context, if there is a `port`. Raises CannotListen.

    On a loopback address, the metrics are for this account and root, unless `admits_all_accounts`.
    """
    if port is None:
        yield
        return
    verifier = BackgroundVerifier(cluster.log.store)
    verifier.add_log(cluster.log, until=0)  # it only marks the damage that this process reads
    app = metrics_app(
        cluster.log.stream,
        follower.progress,
        scheduler=_scheduler_metrics_or_none(follower),
        jobs=JobMetrics([cluster]),
        names_namespaces=names_namespaces,
        verifier=verifier,
        space=space,
    )
    verifier.start()
    with closing(verifier), open_listener(host, port) as listener:
        if ip_address(listener.getsockname()[0]).is_loopback and not admits_all_accounts:
            app.add_middleware(LocalClientGuard, remedy="to let others in, give --auth none")
        with closing(HealthChecker(verifier.refresh_marks)), serve_in_thread(app, listener):
            print_note(f"metrics at {listener_url(listener)}/metrics")
            yield


@contextmanager
def prepare_http_server(
    settings: Settings, options: ServerOptions
) -> Iterator[Callable[[RecorderOrScheduler, SpaceWatch], int]]:
    """Yield a function that runs the server. Invalid `options` fail before anything is recorded."""
    with bind_port_and_load_auth(options, settings.cluster) as endpoint:
        yield lambda follower, space: serve(
            settings.store,
            settings.cluster,
            endpoint,
            worker=False,
            recorder=follower.progress,
            space=space,
            scheduler=_scheduler_metrics_or_none(follower),
        )


def serve_until_shutdown(ending: Shutdown, serve: Callable[[], object]) -> None:
    """Call `serve`, and stop it with SIGTERM when a shutdown is requested."""
    served = Event()

    def stop_server() -> None:
        with suppress(click.exceptions.Exit):  # a signal that came before the server had its handlers
            ending.wait()
        while not served.wait(0.2):  # a server that is still starting has no handlers yet
            os.kill(os.getpid(), signal.SIGTERM)

    with ThreadPoolExecutor(1) as threads:
        threads.submit(stop_server)
        try:
            serve()
        finally:
            served.set()
            ending.request()


def _scheduler_metrics_or_none(follower: RecorderOrScheduler) -> SchedulerMetrics | None:
    return follower.figures if isinstance(follower, _HasSchedulerMetrics) else None


def _print_progress_loop(progress: RecorderProgress, done: Event) -> None:
    """Print the recorder's progress every few seconds during the initial listing, then once a minute."""
    before, since, every_s = progress.figures(), time.monotonic(), PROGRESS_EVERY_S
    while not done.wait(every_s):
        figures, now = progress.figures(), time.monotonic()
        print_note(f"{rfc3339(wall_us())} {figures.format_status_line(before, now - since, now)}")
        if not any(kind.listing for kind in figures.kinds.values()):
            every_s = REPORT_EVERY_S
        before, since = figures, now
