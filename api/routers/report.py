"""Where the GPUs and the waiting went."""

from typing import Annotated, Final

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from msgspec.structs import replace

from ganger.api.access import access_of
from ganger.api.clusters import Existing
from ganger.api.concurrency_limits import SlotRoute
from ganger.api.queries import time
from ganger.api.replies import json_reply
from ganger.api.routers.why import Only
from ganger.api.schemas import answers
from ganger.history.times.moments import FORMS
from ganger.report.projection import projection_of
from ganger.report.report import report_of
from ganger.report.totals import ALL_GROUPINGS, GroupBy, Report, check_grouping

ONLY_SEEN: Final = "The report has only the namespaces in which you may list Pods."

Edge = Annotated[str | None, Query(description=f"{FORMS}; as far as the log goes if left out")]

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=SlotRoute)


@router.get("/report", summary="GPU-hours and waits", responses=answers(Report, 400, 404, 410, 429))
def report(
    request: Request,
    served: Existing,
    since: Edge = None,
    until: Edge = None,
    by: Annotated[GroupBy, Query(description=f"what a group is: {ALL_GROUPINGS}")] = "namespace",
    namespace: Only = None,
) -> Response:
    """Which jobs had the GPUs in a window of time, how long jobs waited, and how many GPUs were idle."""
    check_grouping(by)
    access, cluster = access_of(request), served.cluster
    first, last = time(cluster, "since", since), time(cluster, "until", until)
    is_shown = access.sees if namespace is None else namespace.__eq__  # the route's rule has checked that one
    found = report_of(projection_of(cluster, first, last), since=first, until=last, by=by, is_shown=is_shown)
    if namespace is None and not access.sees_all:
        found = replace(found, notes=(*found.notes, ONLY_SEEN))
    return json_reply(found)
