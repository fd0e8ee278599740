"""The list of rejections, and their counts."""

from typing import Annotated, Final, Literal

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.access import list_pods_right, user_access_of
from ganger.api.clusters import ExistingCluster
from ganger.api.concurrency_limits import LogScanRoute
from ganger.api.errors import bad_value_error
from ganger.api.replies import json_reply
from ganger.api.routers.history import find_job
from ganger.api.schemas import openapi_responses
from ganger.api.tenants.answers import make_redactor
from ganger.api.url_parameters import check_not_future
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import find_kind
from ganger.history.rejections import (
    GROUPINGS,
    Paging,
    RejectionCounts,
    RejectionFilter,
    RejectionPage,
    find_rejections,
)
from ganger.history.times.moments import MOMENT_FORMS
from ganger.worker.cluster import Cluster

_PAGE_SIZE: Final = 100

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LogScanRoute)


class FilterQuery(BaseModel):
    """The parameters that select rejections. An empty value, as a form sends it, selects all."""

    since: str | None = Field(None, description=f"from this time on: {MOMENT_FORMS}")
    until: str | None = Field(None, description=f"up to and including this time: {MOMENT_FORMS}")
    namespace: str | None = Field(None, description="only this namespace")
    reason: str | None = Field(None, description="only rejections with this reason: Insufficient cpu")
    object: str | None = Field(None, description="only this Pod, group or job: podgroup/default/trainer")

    def to_filter(self, request: Request, cluster: Cluster) -> RejectionFilter:
        """Return the filter for the request's user. Raises BadRequest, Forbidden or NotFound."""
        access = user_access_of(request)
        namespace = self.namespace or "default"
        return RejectionFilter(
            since=self.since,
            until=self.until,
            namespace=self.namespace,
            reason=self.reason,
            object=_parse_object(request, cluster, self.object, namespace) if self.object else None,
            can_see_namespace=None if access.sees_all else access.can_see_namespace,
            redact=make_redactor(request),
        )


class RejectionQuery(FilterQuery):
    """The parameters of the list and the counts."""

    by: str | None = Field(None, description=f"count the rejections by one of {', '.join(GROUPINGS)}")
    after: int = Field(0, ge=0, description="only rejections after this position")
    before: int | None = Field(None, ge=1, description="only rejections before this position")
    limit: int | None = Field(
        None, ge=1, le=10_000, description=f"at most so many; by default {_PAGE_SIZE}, or all counts"
    )
    order: Literal["oldest", "newest"] = Field("oldest", description="which rejections come first")


@router.get(
    "/rejections",
    summary="Rejections and their reasons",
    responses=openapi_responses(RejectionPage | RejectionCounts, 400, 404, 410, 429),
)
def rejections(
    request: Request, served: ExistingCluster, query: Annotated[RejectionQuery, Query()]
) -> Response:
    """The failed attempts of ganger, and in a record the rejections by the cluster's own scheduler."""
    cluster = served.cluster
    check_not_future(cluster, query.after, "after")
    default_limit = _PAGE_SIZE if query.by is None else None
    paging = Paging(
        after=query.after,
        before=query.before,
        limit=query.limit or default_limit,
        newest_first=query.order == "newest",
    )
    return json_reply(find_rejections(cluster, query.to_filter(request, cluster), by=query.by, paging=paging))


def _parse_object(request: Request, cluster: Cluster, text: str, default_namespace: str) -> Ref:
    parts = text.split("/")
    if len(parts) == 2:
        parts.insert(1, default_namespace)
    if len(parts) != 3 or not all(parts):
        raise bad_value_error("object", text, "must be of the form KIND/NAMESPACE/NAME or KIND/NAME")
    kind_name, namespace, name = parts
    access = user_access_of(request)
    if not access.sees_all:
        access.require_rights(list_pods_right(namespace))
    kind = find_kind(kind_name)
    if kind is None:
        return find_job(cluster, kind_name, namespace, name)
    return Ref(kind.name, namespace if kind.namespaced else "", name)
