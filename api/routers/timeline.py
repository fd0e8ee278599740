"""A cluster over time."""

from typing import Annotated

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.access import user_access_of
from ganger.api.concurrency_limits import LimitedRoute
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.subjects import resolve_parameter
from ganger.api.url_parameters import From, To, parse_optional_moment, pick_aliased_parameter
from ganger.history.timeline import DEFAULT_POINTS, MAX_POINTS, MIN_POINTS, Timeline
from ganger.history.times.moments import MOMENT_FORMS
from ganger.questions.named_objects import Purpose
from ganger.questions.named_timeline import build_timeline_of
from ganger.report.gpu_time_series import add_gpu_counts_to_timeline
from ganger.store.skipped_damage import skipping_damage

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)

Since = Annotated[str | None, Query(description=f"{MOMENT_FORMS}; a day before the end if left out")]
Until = Annotated[str | None, Query(description=f"{MOMENT_FORMS}; now if left out")]
Points = Annotated[int, Query(ge=MIN_POINTS, le=MAX_POINTS, description="the maximum number of samples")]
About = Annotated[
    str | None,
    Query(alias="object", description="a job, a gang or a Pod, such as ml/train: also its attempts"),
]


@router.get(
    "/timeline", summary="The cluster over time", responses=openapi_responses(Timeline, 400, 404, 410, 429)
)
@skipping_damage()
def cluster_over_time(
    request: Request,
    served: ExistingCluster,
    *,
    since: Since = None,
    until: Until = None,
    from_: From = None,
    to: To = None,
    points: Points = DEFAULT_POINTS,
    about: About = None,
    gpus: Annotated[bool, Query(description="count GPU cards, even if that takes long")] = False,
) -> Response:
    """Samples of capacity, usage and waiting requests at round times, and what happened to an object."""
    cluster = served.cluster
    first = parse_optional_moment(
        cluster, *pick_aliased_parameter("since", since, "from", from_), may_precede=True
    )
    last = parse_optional_moment(cluster, *pick_aliased_parameter("until", until, "to", to))
    named = None
    if about is not None:
        at = None if last is None else str(last.position)
        named = resolve_parameter(request, cluster, about, Purpose.OBJECT, at=at)
    found = build_timeline_of(cluster, named, first, last, points=points)
    return json_reply(
        add_gpu_counts_to_timeline(cluster, found, is_asked=gpus)
        if user_access_of(request).sees_all
        else found
    )
