"""Where ganger and the scheduler of a recorded cluster decide differently."""

from typing import Annotated

from fastapi import APIRouter, Query
from fastapi.responses import Response

from ganger.api.concurrency_limits import LogScanRoute
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.url_parameters import parse_optional_moment
from ganger.disagreements.listing import DisagreementList, find_disagreements
from ganger.history.times.moments import MOMENT_FORMS
from ganger.store.skipped_damage import skipping_damage

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LogScanRoute)

Bound = Annotated[str | None, Query(description=MOMENT_FORMS)]


@router.get(
    "/disagreements",
    summary="Disagreements with the cluster's scheduler, newest first",
    responses=openapi_responses(DisagreementList, 400, 404, 410, 429),
)
@skipping_damage()
def list_disagreements(
    served: ExistingCluster,
    since: Bound = None,
    until: Bound = None,
    limit: Annotated[int, Query(ge=1, le=100, description="the maximum number of items")] = 20,
) -> Response:
    """Each case with the smallest manifests that reproduce it. For clusters with another scheduler."""
    cluster = served.cluster
    first, last = (
        parse_optional_moment(cluster, "since", since, may_precede=True),
        parse_optional_moment(cluster, "until", until),
    )
    return json_reply(find_disagreements(cluster, since=first, until=last, limit=limit))
