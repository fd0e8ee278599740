"""The page "Changes", and the page of one operation."""

import math
from collections.abc import Iterator
from functools import partial
from operator import attrgetter
from typing import Annotated

from fastapi import APIRouter, Path, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.clusters import AllClusters
from ganger.api.concurrency_limits import ConcurrencyLimit, run_in_question_slot
from ganger.api.pages.controls import CONTROLS
from ganger.api.pages.frame import At, MarkedChange, PageFrame, PageRoute
from ganger.api.pages.links import ROOT
from ganger.api.pages.slider import render_timeline_part
from ganger.api.pages.templating import LATER_MARKER, stream_page_parts
from ganger.api.routers.changes import ChangesQuery, wait_for_changes
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.shared_searches import SharedSearches
from ganger.api.url_parameters import MAX_INT64, parse_time, state_as_of
from ganger.changes.items import Changes
from ganger.changes.listing import NoChangeAt
from ganger.changes.wording import in_listed_order
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.timeline import TimeWindow


class _SearchPageRoute(PageRoute):
    """A page that takes a slot only for its steps, since it mostly waits for a search."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        return None


router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=_SearchPageRoute)


class _Query(BaseModel):
    at: At = None
    all: bool = False
    after: int = Field(0, ge=0)
    asked: int | None = Field(None, ge=0, le=MAX_INT64)


@router.get("/changes")
async def changes(
    request: Request, clusters: AllClusters, served: ExistingCluster, query: Annotated[_Query, Query()]
) -> Response:
    return await _ChangesPage(request, served, query, None).answer(clusters.searches)


@router.get("/changes/{position}")
async def one_operation(
    request: Request,
    clusters: AllClusters,
    served: ExistingCluster,
    position: Annotated[int, Path(ge=1, le=MAX_INT64)],
    query: Annotated[_Query, Query()],
) -> Response:
    return await _ChangesPage(request, served, query, position).answer(clusters.searches)


class _ChangesPage:
    """One request for the operations of a period, or for the operation at `position`."""

    def __init__(self, request: Request, served: ServedCluster, query: _Query, position: int | None) -> None:
        self._request = request
        self._served = served
        self._query = query
        self._position = position

    async def answer(self, searches: SharedSearches) -> Response:
        request = self._request
        page, exact = await run_in_question_slot(request, self._read_period)
        patience_s = math.inf if page.chosen.get("check") == "all" else searches.page_patience_s
        asked = exact.model_copy(update={"asked": self._query.asked})
        try:
            answer = await wait_for_changes(request, searches, self._served, asked, patience_s, CONTROLS)
        except NoChangeAt as error:
            raise NoChangeAt(error.position, CONTROLS) from None
        return await run_in_question_slot(request, partial(self._render, page, exact, answer))

    def _read_period(self) -> tuple[PageFrame, ChangesQuery]:
        """Return the frame, and the question.

        The period ends at `until`, but not after the page's moment.
        """
        cluster = self._served.cluster
        query = self._query
        with state_as_of(cluster, query.at) as (state, now):
            page = PageFrame(self._request, cluster, query.at, state, now)
        page.carry_parameters_into_links("all")
        since = page.chosen.get("since") or page.chosen.get("from")
        until = page.chosen.get("until") or page.chosen.get("to")
        end = parse_time(cluster, "until", until)
        if end is None or end > now:
            until = query.at
        return page, ChangesQuery(
            position=self._position, all=query.all, since=since, until=until, asked=None
        )

    def _render(self, page: PageFrame, exact: ChangesQuery, answer: Changes) -> Response:
        page.add_unredacted_values(
            period_end=exact.until or "",
            json_link=page.links.api("/changes", **exact.model_dump(exclude_defaults=True)),
            refresh_link=self._refresh_link(page, answer),
        )
        is_behind = exact.until is None and answer.until.position < page.position
        render = partial(page.render, answer=answer, after=self._query.after, is_behind=is_behind)
        if self._position is not None:
            return render("operation.html", title=f"Change {self._position}")
        if answer.progress is not None:  # the chart would be drawn anew for each refresh
            return render("operations.html", title="Changes", later="")
        page.marked_changes = list(_marks_of(page, answer, exact.until))
        page.period = TimeWindow(parse_rfc3339(answer.since.time), parse_rfc3339(answer.until.time))
        return stream_page_parts(
            render("operations.html", title="Changes", later=LATER_MARKER),
            partial(render_timeline_part, self._request, self._served, page),
        )

    def _refresh_link(self, page: PageFrame, answer: Changes) -> str:
        """Return the link that asks the same question again; empty if the search has finished."""
        if answer.progress is None:
            return ""
        after = self._query.after or None
        return page.link_with_parameters({"after": after, "asked": answer.progress.asked})


def _marks_of(page: PageFrame, answer: Changes, until: str | None) -> Iterator[MarkedChange]:
    for each in sorted(in_listed_order(answer.operations), key=attrgetter("since")):
        link = page.links.to(f"/changes/{each.position}", at=until) if each.position else "#operations"
        yield MarkedChange(max(each.since, answer.since.time), each.summary, link, is_harmful=bool(each.hurt))
