"""The port of a recorder for Prometheus and the kubelet. It needs no token, and answers without the store."""

import socket
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from threading import Thread
from typing import Final

import uvicorn
from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from ganger.api.errors import ServiceUnavailable
from ganger.api.idle_connections import limited_http_protocol
from ganger.api.local_clients import STRANGER_KEY
from ganger.api.monitoring.job_metrics import JobMetrics
from ganger.api.monitoring.metrics import DamageMetrics, metrics_reply
from ganger.api.monitoring.recorder_metrics import RecorderMetrics
from ganger.api.monitoring.scheduler_metrics import create_scheduler_metrics
from ganger.api.monitoring.space_metrics import SpaceMetrics
from ganger.record.progress import RecorderProgress, RecorderStats
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.store.background_verifier import BackgroundVerifier
from ganger.store.space import SpaceWatch

HANGS_AFTER_S: Final = 600
READY_WITHIN_S: Final = 60


def metrics_app(
    cluster: str,
    progress: RecorderProgress,
    steady_s: Callable[[], float] = time.monotonic,
    scheduler: SchedulerMetrics | None = None,
    jobs: JobMetrics | None = None,
    *,
    names_namespaces: bool = False,
    verifier: BackgroundVerifier | None = None,
    space: SpaceWatch | None = None,
) -> Starlette:
    """Build the app for `/metrics`, `/livez` and `/readyz` of a recorder, with optional extra metrics."""
    registry = CollectorRegistry()
    registry.register(RecorderMetrics(cluster, progress, steady_s))
    if verifier is not None:
        registry.register(DamageMetrics(verifier))
    if space is not None:
        registry.register(SpaceMetrics(cluster, space))
    ProcessCollector(registry=registry)
    of_scheduler = None if scheduler is None else create_scheduler_metrics(scheduler)

    async def metrics(_: Request) -> Response:
        text = generate_latest(registry)
        if of_scheduler is not None:
            try:
                text += await of_scheduler.prometheus_text()
            except ServiceUnavailable as error:
                return PlainTextResponse(str(error), 503)
        if jobs is not None:
            text += await jobs.prometheus_text(lambda _cluster, _namespace: names_namespaces)
        return metrics_reply(text)

    def readiness_problems(figures: RecorderStats, now_s: float) -> list[str]:
        if verifier is not None and (damage := verifier.describe_stopped_logs().get(cluster)):
            return [damage]
        obstacle = None if scheduler is None else scheduler.obstacle()
        blocked = [] if obstacle is None else [f"cannot bind ({obstacle.reason}): {obstacle.message}"]
        return blocked + recorder_readiness_problems(figures, now_s)

    async def probe(
        check: Callable[[RecorderStats, float], list[str]], code: int, request: Request
    ) -> Response:
        problems = "\n".join(f"[-]{problem}" for problem in check(progress.figures(), steady_s()))
        if problems and STRANGER_KEY in request.scope:
            problems = "[-]failed"
        return PlainTextResponse(problems, code) if problems else PlainTextResponse("ok")

    return Starlette(
        routes=[
            Route("/metrics", metrics),
            Route("/livez", partial(probe, _liveness_problems, 500)),
            Route("/readyz", partial(probe, readiness_problems, 503)),
        ]
    )


@contextmanager
def serve_in_thread(app: Starlette, listener: socket.socket) -> Iterator[None]:
    """Serve `app` in a thread for as long as the context lasts."""
    config = uvicorn.Config(
        app,
        http=limited_http_protocol(),
        log_config=None,
        access_log=False,
        proxy_headers=False,
        lifespan="off",
        server_header=False,
        timeout_graceful_shutdown=1,
    )
    server = uvicorn.Server(config)
    thread = Thread(target=server.run, args=([listener],), name="metrics")
    thread.start()
    try:
        yield
    finally:
        server.should_exit = True
        thread.join()


# The probes of a recorder. Each returns its problems, and none if it passes.


def _liveness_problems(figures: RecorderStats, steady_s: float) -> list[str]:
    """Return a problem only if the recorder hangs: a restart cannot fix an API server or store outage."""
    age_s = steady_s - figures.counted_at
    return [f"the recorder has done nothing for {age_s:.0f}s"] if age_s > HANGS_AFTER_S else []


def recorder_readiness_problems(figures: RecorderStats, steady_s: float) -> list[str]:
    """Return a message for each resource kind that is not watched, or whose recording lags behind."""
    problems = [] if figures.kinds or figures.stands_by else ["no kind is listed yet"]
    for resource, kind in sorted(figures.kinds.items()):
        behind_s = figures.lag_seconds_at(kind, steady_s)
        if not kind.watched:
            problems.append(f"{resource} are not watched")
        elif behind_s > READY_WITHIN_S:
            problems.append(f"{resource} are {behind_s:.0f}s behind")
    return problems
