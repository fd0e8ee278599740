"""The list of rejections, and their counts."""

import dataclasses
from collections.abc import Callable
from functools import partial
from typing import Annotated, Final, Literal

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from msgspec.structs import replace
from pydantic import BaseModel, Field

from ganger.api.access import CLUSTER_KEY, PathRight, ResourceRight, user_access_of
from ganger.api.concurrency_limits import (
    ConcurrencyLimit,
    LimitedRoute,
    concurrency_limits_of,
    has_disconnected,
)
from ganger.api.errors import WrongPath
from ganger.api.replies import json_reply
from ganger.api.routers.history import find_subject
from ganger.api.schemas import openapi_responses
from ganger.api.selection_query import SelectionQuery, SinceUntilQuery
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.subjects import find_job_for_path, with_location_of_job
from ganger.api.tenants.answers import make_redactor, make_visibility_predicate
from ganger.api.url_parameters import start_of_page
from ganger.audit.rejection_causes.wait_progress import WaitProgress
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejection_items import Rejection, RejectionCounts, RejectionPage
from ganger.audit.rejections import (
    DEFAULT_DEADLINE_S,
    GROUPINGS,
    LONGEST_SERVER_DEADLINE_S,
    STAGES,
    Paging,
    RejectionFilter,
    find_rejections,
    needs_examiner,
    require_no_pruned_rejections,
)
from ganger.domain.kube.kinds import POD, find_kind
from ganger.domain.kube.phrase import Ref
from ganger.history.cursors import make_cursor, position_of_cursor
from ganger.history.selection import can_be_scheduled, parse_period
from ganger.questions.named_objects import Purpose
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView

_PAGE_SIZE: Final = 100


class _RejectionsRoute(LimitedRoute):
    """A route that is limited like `why` if it needs past States, and else like a long list."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        query = request.query_params
        limits = concurrency_limits_of(request)
        wanted = RejectionFilter(cause=query.get("cause"))
        is_question = needs_examiner(wanted, query.get("by"), explain="explain" in query)
        return limits.questions if is_question else limits.lists


router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=_RejectionsRoute)


class ObjectFilterQuery(SinceUntilQuery):
    """The parameters that select among the rejections of one object."""

    reason: str | None = Field(None, description="only rejections with this reason: Insufficient cpu")
    cause: str | None = Field(None, description="only rejections with this cause: scheduling.taints")
    stage: str | None = Field(None, description=f"only rejections at this stage: {', '.join(STAGES)}")

    def to_filter_of(self, request: Request, ref: Ref | None) -> RejectionFilter:
        """Return the filter for an object that the request's user may read."""
        return RejectionFilter(
            since=self.since,
            until=self.until,
            reason=self.reason,
            cause=self.cause,
            stage=self.stage,
            object=ref,
            redact=make_redactor(request),
        )


class FilterQuery(ObjectFilterQuery, SelectionQuery):
    """The parameters that select rejections. An empty value, as a form sends it, selects all."""

    namespace: str | None = Field(None, description="only this namespace")

    def to_filter(self, request: Request, cluster: ClusterView) -> RejectionFilter:
        """Return the filter for the request's user. Raises BadRequest, Forbidden or NotFound."""
        access = user_access_of(request)
        return dataclasses.replace(
            self.to_filter_of(request, self.find_object(request, cluster, self.namespace)),
            namespace=self.namespace,
            can_see_namespace=None if access.sees_all else access.can_see_namespace,
        )


class AnswerQuery(BaseModel):
    """The parameters that choose between the list and the counts, and select a page."""

    by: str | None = Field(None, description=f"count the rejections by one of {', '.join(GROUPINGS)}")
    explain: bool = Field(False, description="add the cause that `why` finds at the start of each wait")
    deadline: float = Field(
        DEFAULT_DEADLINE_S,
        ge=0,
        le=LONGEST_SERVER_DEADLINE_S,
        description="seconds to look up causes and jobs",
    )
    after: int = Field(0, ge=0, description="only rejections after this position")
    cursor: str | None = Field(
        None, description="go on from the `cursor` of an earlier page, instead of `after`"
    )
    before: int | None = Field(None, ge=1, description="only rejections before this position")
    limit: int | None = Field(
        None,
        ge=1,
        le=10_000,
        description=f"the maximum number of items; by default {_PAGE_SIZE}, or all counts",
    )
    order: Literal["oldest", "newest"] = Field("oldest", description="which rejections come first")


class RejectionQuery(AnswerQuery, FilterQuery):
    """The parameters of the list and the counts."""


class ObjectRejectionQuery(AnswerQuery, ObjectFilterQuery):
    """The parameters of the list and the counts of one object."""


_RESPONSES: Final = openapi_responses(RejectionPage | RejectionCounts, 400, 404, 410, 429)


@router.get("/rejections", summary="Rejections and their causes", responses=_RESPONSES)
@skipping_damage()
def rejections(
    request: Request, served: ExistingCluster, query: Annotated[RejectionQuery, Query()]
) -> Response:
    """The rejections by schedulers, by queues such as Kueue, and by the API server when Pods are created."""
    return _rejections_response(request, served, query.to_filter(request, served.cluster), query)


@router.get(
    "/namespaces/{namespace}/{kind}/{name}/rejections",
    summary="Rejections of an object",
    responses=_RESPONSES,
)
@skipping_damage()
def rejections_of_object(
    request: Request,
    served: ExistingCluster,
    namespace: str,
    kind: str,
    name: str,
    query: Annotated[ObjectRejectionQuery, Query()],
) -> Response:
    """The rejections of a Pod, a group or a whole job. Deleted objects keep their rejections."""
    ref = find_subject(served.cluster, kind, namespace, name)
    if not can_be_scheduled(ref):
        raise WrongPath("only Pods, groups and jobs have rejections")
    job = find_job_for_path(request, served.cluster, ref, Purpose.HISTORY, None, ["history"])
    wanted = query.to_filter_of(request, ref if job is None else job.ref)
    response = _rejections_response(request, served, wanted, query)
    return response if job is None else with_location_of_job(request, response, job.ref)


def _rejections_response(
    request: Request, served: ServedCluster, wanted: RejectionFilter, query: AnswerQuery
) -> Response:
    cluster = served.cluster
    begins = cluster.log.position_before_start()
    after = start_of_page(cluster, query.after, query.cursor)
    last = min(parse_period(cluster, wanted).last, cluster.log.head().position)
    if query.before is not None:
        last = min(last, query.before - 1)
    default_limit = _PAGE_SIZE if query.by is None else None
    paging = Paging(
        after=after,
        before=last + 1,  # so that the cursor covers just what was read
        limit=query.limit or default_limit,
        newest_first=query.order == "newest",
    )
    examiner = None
    if needs_examiner(wanted, query.by, explain=query.explain):
        examiner = make_examiner(request, served, query.deadline)
    answer = find_rejections(cluster, wanted, by=query.by, paging=paging, examiner=examiner)
    if isinstance(answer, RejectionPage):
        read_until = max(after, last) if answer.next is None or paging.newest_first else answer.next
        answer = replace(answer, cursor=make_cursor(cluster.log, read_until, begins=begins))
    if query.cursor:
        position_of_cursor(cluster.log, query.cursor)  # a prune can overtake the read
    else:
        require_no_pruned_rejections(cluster, wanted, paging)
    if CLUSTER_KEY in request.scope:
        answer = _with_links_below(f"/clusters/{request.scope[CLUSTER_KEY]}", answer)
    return json_reply(answer)


def make_why_predicate(request: Request) -> Callable[[str], bool]:
    """Return a function that says whether the request's user may ask `why` about a subject."""
    access = user_access_of(request)

    def may_ask_why(subject: str) -> bool:
        gang = Ref.parse(subject)
        kind = find_kind(gang.kind) or POD  # as on the route of a job
        about_gang = ResourceRight("get", kind.plural, gang.namespace, kind.group, "why")
        return access.has_right(PathRight("get", "/ganger/v1/why")) or access.has_right(about_gang)

    return may_ask_why


def make_examiner(request: Request, served: ServedCluster, deadline: float | None) -> WaitExaminer:
    """Return an examiner that tells the request's user only what `why` would tell that user."""
    return WaitExaminer(
        served.cluster,
        deadline,
        progress=served.tool_cache(WaitProgress),
        sees=make_visibility_predicate(request.scope),
        may_ask_why=make_why_predicate(request),
        unwanted=partial(has_disconnected, request),
    )


def _with_links_below(
    prefix: str, answer: RejectionPage | RejectionCounts
) -> RejectionPage | RejectionCounts:
    def with_prefix(item: Rejection) -> Rejection:
        return replace(item, history=prefix + item.history)

    if isinstance(answer, RejectionPage):
        return replace(answer, items=tuple(map(with_prefix, answer.items)))
    counts = (
        replace(each, example=with_prefix(each.example)) if each.example else each for each in answer.items
    )
    return replace(answer, items=tuple(counts))
