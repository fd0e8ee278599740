"""The report on GPU-hours and waits."""

from typing import Annotated, Final

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from msgspec.structs import replace

from ganger.api.access import user_access_of
from ganger.api.concurrency_limits import LimitedRoute
from ganger.api.replies import json_reply
from ganger.api.routers.why import NamespaceFilter
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.tenants.answers import show_own_names
from ganger.api.url_parameters import At, parse_optional_moment, parse_time
from ganger.history.times.moments import MOMENT_FORMS
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.report.totals import ALL_GROUPINGS, GroupBy, Report, check_grouping
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView

PARTIAL_REPORT_NOTE: Final = "The report has only the namespaces in which you may list Pods."

Edge = Annotated[str | None, Query(description=f"{MOMENT_FORMS}; as far as the log goes if left out")]

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)


@router.get("/report", summary="GPU-hours and waits", responses=openapi_responses(Report, 400, 404, 410, 429))
@skipping_damage()
def report(
    request: Request,
    served: ExistingCluster,
    since: Edge = None,
    until: Edge = None,
    by: Annotated[
        GroupBy, Query(description=f"the property to group the jobs by: {ALL_GROUPINGS}")
    ] = "namespace",
    namespace: NamespaceFilter = None,
    at: At = None,
) -> Response:
    """Which jobs used the GPUs in a period, how long jobs waited, and how many GPUs were idle."""
    return json_reply(visible_report(request, served.cluster, since, until, by, namespace, at))


def visible_report(
    request: Request,
    cluster: ClusterView,
    since: str | None,
    until: str | None,
    by: GroupBy,
    namespace: str | None,
    at: str | None,
) -> Report:
    """Return the report on the namespaces that the user may see. Raises BadRequest or Expired."""
    check_grouping(by)
    access = user_access_of(request)
    first, last = parse_time(cluster, "since", since), parse_time(cluster, "until", until)
    # The route's rule has checked that one.
    is_shown = access.can_see_namespace if namespace is None else namespace.__eq__
    then = parse_optional_moment(cluster, "at", at)
    projection = build_projection(cluster, first, last, at=None if then is None else then.now)
    found = build_report(projection, since=first, until=last, by=by, is_shown=is_shown)
    show_own_names(request, (job for job in projection.jobs if is_shown(job.namespace)))
    if namespace is None and not access.sees_all:
        found = replace(found, notes=(*found.notes, PARTIAL_REPORT_NOTE))
    return found
