"""The queues of Kueue, Volcano and KAI, now or at a past moment."""

from typing import Annotated

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.access import access_of
from ganger.api.clusters import Existing
from ganger.api.concurrency_limits import PastRoute
from ganger.api.queries import At, state_apart
from ganger.api.replies import json_reply
from ganger.api.schemas import answers
from ganger.api.tenants.answers import sight_of
from ganger.why.quota.listing import QuotaListing
from ganger.why.quota.tree import part_of, quota_of

OneQueue = Annotated[str | None, Query(description="only this queue or cohort, and those above and below it")]

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=PastRoute)


@router.get("/quota", summary="Queues and their quota", responses=answers(QuotaListing, 400, 404, 410, 429))
def quota(request: Request, served: Existing, at: At = None, queue: OneQueue = None) -> Response:
    """The tree of cohorts and queues: quota, use, what is borrowed and lent, and which jobs run or wait."""
    found = quota_of(served.cluster, *state_apart(served.cluster, at))
    sees = None if access_of(request).sees_all else sight_of(request)
    return json_reply(part_of(found, sees=sees, queue=queue))
