"""The differences between two points in time."""

from typing import Annotated

from fastapi import APIRouter, Query
from fastapi.responses import Response

from ganger.api.concurrency_limits import LimitedRoute
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.url_parameters import From, To, parse_optional_moment, pick_aliased_parameter
from ganger.domain.errors import BadRequest
from ganger.history.diff import diff_cluster_between
from ganger.history.times.moments import MOMENT_FORMS
from ganger.interpreting.describing.difference import StateDifference

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)

Since = Annotated[str | None, Query(description=f"{MOMENT_FORMS}; required, unless `from` is given")]
Until = Annotated[str | None, Query(description=f"{MOMENT_FORMS}; now if left out")]


@router.get(
    "/diff",
    summary="Differences between two points in time",
    responses=openapi_responses(StateDifference, 400, 404, 410, 429),
)
def diff(
    served: ExistingCluster, since: Since = None, until: Until = None, from_: From = None, to: To = None
) -> Response:
    """Objects that were created, changed or deleted, and changes of the queue."""
    cluster = served.cluster
    first = parse_optional_moment(cluster, *pick_aliased_parameter("since", since, "from", from_))
    if first is None:
        raise BadRequest("since: Required value (its other name is from)")
    return json_reply(
        diff_cluster_between(
            cluster, first, parse_optional_moment(cluster, *pick_aliased_parameter("until", until, "to", to))
        )
    )
