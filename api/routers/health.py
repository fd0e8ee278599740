"""The routes of probes, and the metrics."""

from collections.abc import Sequence
from typing import Final

from fastapi import APIRouter, Request
from fastapi.responses import PlainTextResponse, Response

from ganger.api.access import access_policy_of, user_access_of
from ganger.api.clusters import AllClusters, Clusters
from ganger.api.errors import log
from ganger.api.local_clients import STRANGER_KEY
from ganger.api.monitoring.metrics import metrics_reply
from ganger.store.errors import StoreUpgraded
from ganger.worker.pool import describe_worker

router = APIRouter(tags=["health"])

_FAILED: Final = {"description": "The errors", "content": {"text/plain": {"schema": {"type": "string"}}}}


@router.get("/livez", summary="Liveness", response_class=PlainTextResponse, responses={500: _FAILED})
async def livez(request: Request, clusters: AllClusters) -> Response:
    """`ok`, or 500 and what needs a restart: a worker has ended, or the store was upgraded."""
    failed = _ended_worker_errors(clusters)
    if isinstance(clusters.health.current_error, StoreUpgraded):
        failed.append(f"[-]{clusters.health.current_error}")
    return _probe_response(request, failed, 500)


@router.get("/readyz", summary="Readiness", response_class=PlainTextResponse, responses={503: _FAILED})
@router.get(
    "/healthz",
    summary="Readiness, the same as /readyz",
    response_class=PlainTextResponse,
    responses={503: _FAILED},
)
async def readyz(request: Request, clusters: AllClusters) -> Response:
    """`ok`, or 503 and the errors: of the store, of logs that refuse writes, and of stopped workers."""
    failed = _ended_worker_errors(clusters)
    if not clusters.store.read_only:  # a read-only server is where people ask why nothing is bound
        stopped = clusters.verifier.describe_stopped_logs()
        failed += [f"[-]{message}" for name, message in stopped.items() if clusters.get_if_open(name)]
    if clusters.workers is not None:
        paused = clusters.workers.paused.copy()
        failed += [f"[-]{describe_worker(name)} pauses: {error}" for name, error in paused.items()]
    if clusters.health.current_error is not None:
        failed.append(f"[-]the store cannot be used: {clusters.health.current_error}")
    if clusters.store.change_feed.failure is not None:
        failed.append(
            f"[-]what other processes append cannot be followed: {clusters.store.change_feed.failure}"
        )
    return _probe_response(request, failed, 503)


@router.get("/metrics", summary="Metrics for Prometheus", response_class=PlainTextResponse)
async def metrics(request: Request, clusters: AllClusters) -> Response:
    """Attempts, pending Pods, GPUs and waits. For real clusters also the jobs that have not started."""
    access = user_access_of(request)
    text = await clusters.metrics.prometheus_text()
    text += await clusters.metrics.jobs.prometheus_text(
        lambda name, place: access.can_access_cluster(name) and access.can_see_namespace(place)
    )
    return metrics_reply(text)


def _ended_worker_errors(clusters: Clusters) -> list[str]:
    ended = {} if clusters.workers is None else clusters.workers.ended.copy()
    return [f"[-]{describe_worker(name)} has ended: {error}" for name, error in ended.items()]


def _probe_response(request: Request, failed: Sequence[str], code: int) -> Response:
    """Respond to a probe with `ok` or the errors.

    A probe carries no token, so a server that requires tokens only logs the details. So does a server
    without tokens if another account asks.
    """
    if failed and (access_policy_of(request).authority is not None or STRANGER_KEY in request.scope):
        log.warning("%s: %s", request.scope["path"], "; ".join(failed))
        return PlainTextResponse("[-]failed: see the server's log", status_code=code)
    if failed:
        return PlainTextResponse("\n".join(failed), status_code=code)
    return PlainTextResponse("ok")
