"""A cluster over time."""

from typing import Annotated

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.access import user_access_of
from ganger.api.clusters import ExistingCluster
from ganger.api.concurrency_limits import LimitedRoute
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.subjects import parse_subject
from ganger.api.url_parameters import From, To, parse_optional_moment, pick_aliased_parameter
from ganger.domain.kube.kinds import kind_named
from ganger.history.timeline import DEFAULT_POINTS, MAX_POINTS, MIN_POINTS, Timeline, build_timeline
from ganger.history.times.moments import MOMENT_FORMS
from ganger.report.gpu_time_series import add_gpu_counts_to_timeline

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)

Since = Annotated[str | None, Query(description=f"{MOMENT_FORMS}; a day before the end if left out")]
Until = Annotated[str | None, Query(description=f"{MOMENT_FORMS}; now if left out")]
Points = Annotated[int, Query(ge=MIN_POINTS, le=MAX_POINTS, description="at most so many samples")]
About = Annotated[
    str | None,
    Query(alias="object", description="a gang or a Pod, such as PodGroup/default/trainer: also its attempts"),
]


@router.get(
    "/timeline", summary="The cluster over time", responses=openapi_responses(Timeline, 400, 404, 410, 429)
)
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
    """What nodes have, what is in use and what waits, at round times; and what happened to an object."""
    cluster = served.cluster
    first = parse_optional_moment(
        cluster, *pick_aliased_parameter("since", since, "from", from_), may_precede=True
    )
    last = parse_optional_moment(cluster, *pick_aliased_parameter("until", until, "to", to))
    subject = None
    if about is not None:
        kind, _, key = parse_subject(request, about, "object").partition("/")
        subject = kind_named(kind), key
    found = build_timeline(cluster, first, last, points=points, about=subject)
    return json_reply(
        add_gpu_counts_to_timeline(cluster, found, is_asked=gpus)
        if user_access_of(request).sees_all
        else found
    )
