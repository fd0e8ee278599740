"""`why` without a name: all jobs that have not started."""

from collections.abc import Callable
from typing import Annotated

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from msgspec.structs import replace

from ganger.api.auth.access import access_of
from ganger.api.clusters import Existing
from ganger.api.concurrency_limits import SlotRoute
from ganger.api.queries import At, moment
from ganger.api.replies import json_reply
from ganger.api.schemas import answers
from ganger.api.tenants.answers import sight_of
from ganger.history.times.moments import Moment
from ganger.why.case.case import Case
from ganger.why.waiting.overview import overview_at
from ganger.why.waiting.overview_items import UnstartedJobs
from ganger.worker.cluster import Cluster

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=SlotRoute)

Only = Annotated[str | None, Query(min_length=1, description="only this namespace; all if left out")]


@router.get(
    "/why", summary="Jobs that have not started", responses=answers(UnstartedJobs, 400, 404, 410, 429)
)
def unstarted(request: Request, served: Existing, namespace: Only = None, at: At = None) -> Response:
    """Every job that has not started, with its findings, grouped by cause. It searches for no remedies."""
    then = None if at is None else moment(served.cluster, at)
    return json_reply(seen_overview(request, served.cluster, then, namespace))


def seen_overview(
    request: Request,
    cluster: Cluster,
    at: Moment | None,
    namespace: str | None,
    on_started: Callable[[Case], None] = lambda _: None,
    within_s: float | None = None,
) -> UnstartedJobs:
    """The jobs that have not started, as far as the user sees them and they are checked `within_s`."""
    jobs = overview_at(cluster, at, namespace, sight_of(request.scope), on_started, within_s=within_s)
    if namespace is None and not access_of(request).sees_all:
        jobs = replace(jobs, lacks=(*jobs.lacks, "only the namespaces in which you may list Pods were asked"))
    return jobs
