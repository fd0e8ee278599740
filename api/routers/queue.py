"""The scheduler's queue and the queues of Kueue, Volcano and KAI, now or at a past moment."""

from typing import Annotated

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.access import user_access_of
from ganger.api.concurrency_limits import PastStateRoute
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import At, copy_of_state_as_of, state_as_of
from ganger.interpreting.describing.queue_listing import QueueListing
from ganger.queue.listing import queue_listing_of
from ganger.quota.listing import QuotaListing
from ganger.quota.tree import build_quota_listing, filter_listing

Wide = Annotated[
    bool,
    Query(
        description="also the jobs that use the capacity that each entry needs, and those that overtook it"
    ),
]

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=PastStateRoute)


@router.get("/queue", summary="The queue", responses=openapi_responses(QueueListing, 400, 404, 410, 429))
def queue(served: ExistingCluster, at: At = None, wide: Wide = False) -> Response:
    """All waiting groups and single Pods, by queue state, in the order in which they will be tried."""
    with state_as_of(served.cluster, at) as (state, now):
        line = queue_listing_of(served.cluster, state, now, wide=wide)
    return json_reply(line)


OneQueue = Annotated[str | None, Query(description="only this queue or cohort, and those above and below it")]


@router.get(
    "/quota", summary="Queues and their quota", responses=openapi_responses(QuotaListing, 400, 404, 410, 429)
)
def quota(request: Request, served: ExistingCluster, at: At = None, queue: OneQueue = None) -> Response:
    """The tree of cohorts and queues: quota, use, what is borrowed and lent, and which jobs run or wait."""
    found = build_quota_listing(served.cluster, *copy_of_state_as_of(served.cluster, at))
    sees = None if user_access_of(request).sees_all else make_visibility_predicate(request)
    return json_reply(filter_listing(found, sees=sees, queue=queue))
