"""The list of ganger's own routes."""

from fastapi import APIRouter, Request
from fastapi.responses import Response
from fastapi.routing import APIRoute, iter_route_contexts
from starlette.concurrency import run_in_threadpool

from ganger.api.nearest_route import API_ROOT
from ganger.api.replies import json_reply
from ganger.api.schemas import Route, RouteIndex, openapi_responses
from ganger.api.served_cluster import get_existing_cluster
from ganger.api.url_parameters import query_parameter_names
from ganger.domain.errors import NotFound
from ganger.domain.kube.times import rfc3339_micro
from ganger.history.times.present import clock_time

router = APIRouter(prefix=API_ROOT, tags=["ganger"])


@router.get("", summary="The routes of this API", responses=openapi_responses(RouteIndex, 400))
async def index(request: Request) -> Response:
    """Each route with its parameters, and the cluster's time. `/docs` describes the routes in full."""
    served = (each.original_route for each in iter_route_contexts(request.app.routes))
    own = [each for each in served if isinstance(each, APIRoute) and each.path.startswith(API_ROOT)]
    routes = [
        Route(
            method=method,
            path=each.path,
            summary=each.summary or "",
            parameters=list(query_parameter_names(each)),
        )
        for each in sorted(own, key=lambda route: route.path)
        for method in sorted(each.methods or ())
    ]
    return json_reply(RouteIndex(routes=routes, time=await _read_clock(request)))


async def _read_clock(request: Request) -> str | None:
    try:
        served = await get_existing_cluster(request)
    except NotFound:  # a new server lists its routes, too
        return None
    return rfc3339_micro(await run_in_threadpool(clock_time, served.cluster))
