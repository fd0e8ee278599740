"""What a name means. With `--server`, the command asks here first."""

from typing import Annotated, Literal

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.concurrency_limits import LimitedRoute
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.subjects import resolve_parameter
from ganger.api.url_parameters import AT_HELP, parse_moment
from ganger.history.gaps import add_gaps_to_not_found
from ganger.history.times.present import present_time
from ganger.questions.named_objects import Purpose, ResolvedName
from ganger.questions.targets import NAME_FORMS

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)


class FindQuery(BaseModel):
    """A name, and where to search for it."""

    object: str = Field(max_length=1000, description=f"{NAME_FORMS}; without a kind, a unique part is enough")
    namespace: str | None = Field(None, description="search only this namespace, unless the name has its own")
    prefer: str = Field(
        "default", min_length=1, description="without `namespace`, search this namespace first"
    )
    purpose: Literal["history", "why", "object"] = Field(
        "history",
        description="`history` or `why`: the subject for that route; `object`: for a job, its gang or Pod",
    )
    at: str | None = Field(None, description=AT_HELP)


@router.get(
    "/find", summary="What a name means", responses=openapi_responses(ResolvedName, 400, 404, 410, 429)
)
def find_name(request: Request, served: ExistingCluster, query: Annotated[FindQuery, Query()]) -> Response:
    """The job or object that a name resolves to on the command line, even if it was deleted."""
    cluster = served.cluster
    now = present_time(cluster) if query.at is None else parse_moment(cluster, query.at).now
    with add_gaps_to_not_found(cluster, now):
        resolved = resolve_parameter(
            request,
            cluster,
            query.object,
            Purpose(query.purpose),
            namespace=query.namespace,
            preferred=query.prefer,
            at=query.at,
        )
    return json_reply(resolved)
