"""The operations of a period, and the jobs that they have hurt."""

from functools import partial
from typing import Annotated, Final

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from msgspec.structs import replace
from pydantic import BaseModel, Field

from ganger.api.access import user_access_of
from ganger.api.clusters import ExistingCluster
from ganger.api.concurrency_limits import LimitedRoute, has_disconnected
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import MAX_INT64, parse_optional_moment
from ganger.history.rejections import LONGEST_SERVER_DEADLINE_S
from ganger.history.times.moments import MOMENT_FORMS, as_start_of_period
from ganger.why.operations.items import Changes
from ganger.why.operations.listing import list_changes
from ganger.worker.cluster import Cluster

_OWN_JOBS_NOTE: Final = "The answer has only the jobs of the namespaces in which you may list Pods."

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)


class ChangesQuery(BaseModel):
    """The parameters that select operations."""

    since: str | None = Field(None, description=f"{MOMENT_FORMS}; 24 hours before `until` if left out")
    until: str | None = Field(None, description=f"{MOMENT_FORMS}; now if left out")
    position: int | None = Field(
        None, ge=1, le=MAX_INT64, description="only this operation, with its changes and remedies"
    )
    all: bool = Field(False, description="also the operations without a victim")

    def answer(self, request: Request, cluster: Cluster, deadline: float | None) -> Changes:
        """Return what the request's user may see. Raises BadRequest, Expired or NotFound."""
        since = parse_optional_moment(cluster, "since", self.since, may_precede=True)
        answer = list_changes(
            cluster,
            as_start_of_period(cluster, self.since, since),
            parse_optional_moment(cluster, "until", self.until),
            position=self.position,
            with_harmless=self.all,
            deadline=deadline,
            sees=make_visibility_predicate(request),
            unwanted=partial(has_disconnected, request),
        )
        if user_access_of(request).sees_all:
            return answer
        return replace(answer, notes=(*answer.notes, _OWN_JOBS_NOTE))


class _QueryWithDeadline(ChangesQuery):
    deadline: float = Field(
        LONGEST_SERVER_DEADLINE_S,
        ge=0,
        le=LONGEST_SERVER_DEADLINE_S,
        description="seconds after which the rest stays `unexamined`",
    )


@router.get(
    "/changes",
    summary="Changes, and the jobs that they hurt",
    responses=openapi_responses(Changes, 400, 404, 410, 429),
)
def changes(
    request: Request, served: ExistingCluster, query: Annotated[_QueryWithDeadline, Query()]
) -> Response:
    """The operations of a period that stopped a job, or that keep a job or its next run from starting."""
    return json_reply(query.answer(request, served.cluster, query.deadline))
