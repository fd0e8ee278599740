"""The queue, now or at a past moment."""

from typing import Annotated

from fastapi import APIRouter, Query
from fastapi.responses import Response

from ganger.api.clusters import ExistingCluster
from ganger.api.concurrency_limits import PastStateRoute
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.url_parameters import At, state_as_of
from ganger.domain.describing.queue_listing import QueueListing
from ganger.why.waiting.queue import queue_listing_of

Wide = Annotated[bool, Query(description="also which jobs use what each entity lacks, and which overtook it")]

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=PastStateRoute)


@router.get("/queue", summary="The queue", responses=openapi_responses(QueueListing, 400, 404, 410, 429))
def queue(served: ExistingCluster, at: At = None, wide: Wide = False) -> Response:
    """All single Pods and groups that wait, by lane, in the order in which they will be tried."""
    with state_as_of(served.cluster, at) as (state, now):
        line = queue_listing_of(served.cluster, state, now, wide=wide)
    return json_reply(line)
