"""The page "Changes", and the page of one operation."""

from collections.abc import Iterator
from functools import partial
from typing import Annotated

from fastapi import APIRouter, Path, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.clusters import ExistingCluster, ServedCluster
from ganger.api.pages.frame import At, MarkedChange, PageFrame, QuestionPageRoute, resolve_time_field
from ganger.api.pages.links import ROOT
from ganger.api.pages.slider import render_timeline_part
from ganger.api.pages.templating import LATER_MARKER, stream_page_parts
from ganger.api.routers.changes import ChangesQuery
from ganger.api.url_parameters import MAX_INT64, parse_time, state_as_of
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.timeline import TimeWindow
from ganger.why.operations.items import Changes
from ganger.worker.cluster import Cluster

router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=QuestionPageRoute)


class _Query(BaseModel):
    at: At = None
    all: bool = False
    after: int = Field(0, ge=0)


@router.get("/changes")
def changes(request: Request, served: ExistingCluster, query: Annotated[_Query, Query()]) -> Response:
    return _render_page(request, served, query, None)


@router.get("/changes/{position}")
def one_operation(
    request: Request,
    served: ExistingCluster,
    position: Annotated[int, Path(ge=1, le=MAX_INT64)],
    query: Annotated[_Query, Query()],
) -> Response:
    return _render_page(request, served, query, position)


def _render_page(request: Request, served: ServedCluster, query: _Query, position: int | None) -> Response:
    """The period ends at `until`, but not after the page's moment."""
    cluster = served.cluster
    with state_as_of(cluster, query.at) as (state, now):
        page = PageFrame(request, cluster, query.at, state, now)
    page.carry_parameters_into_links("all")
    since = _resolve_edge(page, cluster, "since", "from")
    until = _resolve_edge(page, cluster, "until", "to")
    end = parse_time(cluster, "until", until)
    if end is None or end > now:
        until = query.at
    asked = ChangesQuery(since=since, until=until, position=position, all=query.all)
    answer = asked.answer(request, cluster, page.time_budget_s(served.pages))
    page.add_unredacted_values(
        period_end=until or "", json_link=page.now.api("/changes", **asked.model_dump(exclude_defaults=True))
    )
    if position is not None:
        return page.render("operation.html", title=f"Change {position}", answer=answer, after=query.after)
    page.marked_changes = list(_marks_of(page, answer, until))
    page.period = TimeWindow(parse_rfc3339(answer.since.time), parse_rfc3339(answer.until.time))
    return stream_page_parts(
        page.render("operations.html", title="Changes", later=LATER_MARKER, answer=answer, after=query.after),
        partial(render_timeline_part, request, served, page),
    )


def _resolve_edge(page: PageFrame, cluster: Cluster, *names: str) -> str | None:
    """Return one end of the period, from the form or the chart's zoom. Links get it as an exact time."""
    for name in names:
        if exact := resolve_time_field(cluster, name, page.chosen.get(name)):
            page.chosen[name] = exact
            return exact
    return None


def _marks_of(page: PageFrame, answer: Changes, until: str | None) -> Iterator[MarkedChange]:
    for each in answer.operations:
        link = page.now.to(f"/changes/{each.position}", at=until) if each.position else "#operations"
        yield MarkedChange(max(each.since, answer.since.time), each.summary, link, is_harmful=bool(each.hurt))
