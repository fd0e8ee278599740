"""The differences between two points in time."""

from typing import Annotated

from fastapi import APIRouter, Query
from fastapi.responses import Response

from ganger.api.clusters import Existing
from ganger.api.concurrency_limits import SlotRoute
from ganger.api.queries import moment
from ganger.api.replies import json_reply
from ganger.api.schemas import answers
from ganger.domain.explaining.difference import StateDifference
from ganger.queries.past.diff import compare
from ganger.queries.times.moments import FORMS

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=SlotRoute)

From = Annotated[str, Query(alias="from", description=FORMS)]
To = Annotated[str | None, Query(alias="to", description=f"{FORMS}; now if left out")]


@router.get(
    "/diff",
    summary="Differences between two points in time",
    responses=answers(StateDifference, 400, 404, 410, 429),
)
def diff(served: Existing, since: From, until: To = None) -> Response:
    """Objects that were created, changed or deleted, and changes of the queue."""
    cluster = served.cluster
    first = moment(cluster, since, "from")
    return json_reply(compare(cluster, first, None if until is None else moment(cluster, until, "to")))
