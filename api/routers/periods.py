"""The periods of all jobs."""

import asyncio
from functools import partial
from typing import Annotated, Final, Literal

from fastapi import APIRouter, Header, Query, Request
from fastapi.responses import Response
from msgspec.structs import replace
from pydantic import BaseModel, Field
from starlette.concurrency import run_in_threadpool

from ganger.api.access import user_access_of
from ganger.api.concurrency_limits import concurrency_limits_of
from ganger.api.errors import bad_value_error
from ganger.api.log_stream import MEDIA_TYPE, PAGE, event_stream_reply
from ganger.api.period_stream import Follower, PeriodStreams
from ganger.api.replies import JSON, json_reply
from ganger.api.routers.log import LastEventId
from ganger.api.routers.rejections import make_why_predicate
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.thread_throttle import ThreadThrottle
from ganger.api.url_parameters import check_not_future
from ganger.audit.all_periods.items import PeriodPage
from ganger.audit.all_periods.pages import (
    PageAndPlace,
    PeriodFilter,
    cursor_of_place,
    list_periods,
    place_of_cursor,
)
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.periods.finality import LOOK_AHEAD_US
from ganger.domain.kube.times import LATEST, SECOND, rfc3339_micro
from ganger.history.cursors import require_unpruned
from ganger.history.selection import EventSelection, parse_period, parse_time_field
from ganger.history.times.moments import MOMENT_FORMS, Moment, is_relative_time
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster_view import ClusterView

_PAGE_SIZE: Final = 100

_SHARE_OF_TIME: Final = 0.5
"""The list's work grows with that of the scheduler, so with a small share it would never catch up."""

router = APIRouter(prefix="/ganger/v1", tags=["ganger"])


class PeriodQuery(BaseModel):
    """The parameters of the list. An empty value, as a form sends it, selects all."""

    since: str | None = Field(
        None, description=f"from this time on, with the periods that were under way: {MOMENT_FORMS}"
    )
    until: str | None = Field(None, description=f"up to and including this time: {MOMENT_FORMS}")
    namespace: str | None = Field(None, description="only this namespace")
    labelSelector: str | None = Field(None, description="only jobs with these labels: team=ml")  # noqa: N815
    activity: PeriodActivity | Literal[""] | None = Field(
        None, description="only periods with this activity, such as `waiting`, and no ends of jobs"
    )
    wide: bool = Field(default=False, description="add each period's length, and its job's GPUs and queue")
    after: int = Field(0, ge=0, description="only items after this position")
    cursor: str | None = Field(
        None, description="go on from the `cursor` of an earlier page, instead of `after`"
    )
    limit: int = Field(
        _PAGE_SIZE,
        ge=1,
        le=10_000,
        description="the number of items after which a page ends with its position",
    )

    def to_filter(self, request: Request) -> PeriodFilter:
        """Return the filter for the request's user."""
        access = user_access_of(request)
        return PeriodFilter(
            since=self.since,
            until=self.until,
            namespace=self.namespace,
            label_selector=self.labelSelector,
            activity=self.activity or None,
            wide=self.wide,
            can_see_namespace=None if access.sees_all else access.can_see_namespace,
            sees=make_visibility_predicate(request.scope),
            may_ask_why=make_why_predicate(request),
        )

    def start(self, cluster: ClusterView) -> Moment:
        """Return the place after which the answer begins. Raises BadRequest or Expired."""
        if not self.cursor:
            check_not_future(cluster, self.after, "after")
            return Moment(self.after, LATEST)
        if self.after:
            raise bad_value_error("after", self.after, "cannot be used together with cursor")
        return place_of_cursor(cluster.log, self.cursor)


@router.get(
    "/periods",
    summary="The waits, runs and ends of all jobs",
    responses=openapi_responses(PeriodPage, 400, 404, 410, 429, texts=(MEDIA_TYPE,)),
)
async def periods(
    request: Request,
    served: ExistingCluster,
    *,
    query: Annotated[PeriodQuery, Query()],
    accept: Annotated[
        str, Header(description=f"`{JSON}` for a page, `{MEDIA_TYPE}` to follow the list")
    ] = JSON,
    last_event_id: LastEventId = None,
) -> Response:
    """One item for each period of each job, and one for its end. An item is listed once it is final.

    That takes a few seconds. Without `cursor`, the last page waits for what happened before the request.
    As server-sent events, the last item of each position has a cursor as its id.
    """
    if MEDIA_TYPE in accept:
        first = await run_in_threadpool(_query_of_stream, served.cluster, query, last_event_id)
        read = partial(_read_page_of_stream, request, served, first)
        follower = Follower(first.model_dump_json(exclude={"cursor"}), user_access_of(request), read)
        streams = served.tool_cache(PeriodStreams)
        return event_stream_reply(await streams.open(follower, served.tail, first.cursor or None))
    delay = 0 if query.cursor else await run_in_threadpool(_seconds_until_final, served.cluster, query)
    final_at = asyncio.get_running_loop().time() + delay
    page = await _read_page_in_slot(request, served, query)
    if delay and page.next is None:
        await asyncio.sleep(final_at - asyncio.get_running_loop().time())
        page = await _read_page_in_slot(request, served, query)
    return json_reply(page)


def read_periods(
    served: ServedCluster, wanted: PeriodFilter, after: Moment, limit: int, *, may_be_behind: bool
) -> PageAndPlace:
    """Return a page of the list that all readers share. It blocks, and gives way to the other threads."""
    shared = served.tool_cache(SharedPeriodList)
    give_way = ThreadThrottle(_SHARE_OF_TIME).sleep_while_others_busy
    return list_periods(shared, wanted, after, limit, may_be_behind=may_be_behind, give_way=give_way)


def _query_of_stream(cluster: ClusterView, query: PeriodQuery, last_event_id: str | None) -> PeriodQuery:
    """Return the query for a stream's first page. Raises BadRequest or Expired for a wrong start.

    An age in `since` counts from the first connection. If it moved with the clock, it would skip items.
    """
    if query.until:
        raise bad_value_error("until", query.until, "cannot be used with a stream, which has no end")
    changes: dict[str, object] = {"limit": PAGE}
    if last_event_id:
        place_of_cursor(cluster.log, last_event_id, "Last-Event-ID")
        changes |= {"cursor": last_event_id, "after": 0}
    else:
        query.start(cluster)
    if query.since and is_relative_time(query.since):
        since = rfc3339_micro(parse_time_field(cluster, "since", query.since))
        changes["since"] = None if last_event_id else since
    return query.model_copy(update=changes)


def _read_page_of_stream(
    request: Request, served: ServedCluster, first: PeriodQuery, cursor: str | None
) -> PeriodPage:
    query = first if cursor is None else first.model_copy(update={"cursor": cursor, "after": 0})
    return _read_page(request, served, query)


def _seconds_until_final(cluster: ClusterView, query: PeriodQuery) -> float:
    """Return how long it takes until the logged events of the period are final, if time passes by itself."""
    if not isinstance(cluster.clock, SystemClock):
        return 0
    period = parse_period(cluster, EventSelection(since=query.since, until=query.until))
    age = max(cluster.clock.now() - min(cluster.log.head().at, period.until_us), 0)
    return max(LOOK_AHEAD_US + SECOND // 100 - age, 0) / SECOND


async def _read_page_in_slot(request: Request, served: ServedCluster, query: PeriodQuery) -> PeriodPage:
    async with concurrency_limits_of(request).periods.acquire(request):
        return await run_in_threadpool(_read_page, request, served, query)


def _read_page(request: Request, served: ServedCluster, query: PeriodQuery) -> PeriodPage:
    served.catch_up()
    cluster, wanted = served.cluster, query.to_filter(request)
    begins, after = cluster.log.position_before_start(), query.start(cluster)
    if not query.cursor:
        period = parse_period(cluster, EventSelection(since=query.since, until=query.until))
        require_unpruned(cluster.log, query.after, period_after=period.after)
    page, place = read_periods(served, wanted, after, query.limit, may_be_behind=bool(query.cursor))
    if cluster.log.position_before_start() != begins:  # a prune has overtaken the read
        return _read_page(request, served, query)
    return replace(page, cursor=cursor_of_place(cluster.log, place, begins=begins))
