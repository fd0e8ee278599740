"""The page "Log": the steps of `ganger replay --steps`, a page at a time. No decision is made again."""

from collections.abc import Sequence
from functools import partial
from itertools import islice
from typing import Annotated, Final, NamedTuple

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.errors import bad_value_error
from ganger.api.pages.frame import At, PageFrame, QuestionPageRoute
from ganger.api.pages.links import ROOT
from ganger.api.served_cluster import ExistingCluster
from ganger.api.tenants.answers import make_visibility_predicate, visible_event
from ganger.api.url_parameters import check_not_future, state_as_of
from ganger.replay.steps import MODEL_NOTE, LogView, Step, batch_start, fold_steps
from ganger.store.log_reader import LogReader

STEPS_PER_PAGE: Final = 50

_EVENTS_PER_PAGE: Final = 5_000
"""A page takes no further step once it has so many events, as in the first list of a large cluster."""

_LINKED_EFFECTS: Final = 20

_Position = Annotated[int | None, Query(ge=0)]

router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=QuestionPageRoute)


class _Row(NamedTuple):
    first: int
    last: int
    time: str
    happened: Sequence[str]
    effects: Sequence[str]
    subjects: Sequence[str]


@router.get("/log")
def log(
    request: Request,
    served: ExistingCluster,
    at: At = None,
    after: _Position = None,
    before: _Position = None,
) -> Response:
    """Show the steps after or before a position, or else the newest. They are made of what `/log` sends."""
    cluster = served.cluster
    if after is not None and before is not None:
        raise bad_value_error("before", before, "cannot be used together with after")
    with state_as_of(cluster, at) as (state, now):
        page = PageFrame(request, cluster, at, state, now)
        if after is None and before is None:
            page.enable_live_updates()
    begin = cluster.log.position_before_start()
    end = page.position if before is None else min(before - 1, page.position)
    if after is None:
        start = _start_of_page(cluster.log, begin, end)
    else:
        check_not_future(cluster, after, "after")
        start = max(batch_start(cluster.log, after + 1) - 1, begin)
    rows = []
    if start < end:
        visible, sees = partial(visible_event, request), make_visibility_predicate(request)
        view = LogView(cluster.log.get, visible, sees, page.names.titles.real_subject)
        for step in fold_steps(cluster.state_at(start), cluster.log.read(start), view):
            rows.append(_row_of(step))
            is_full = after is not None and _is_full(len(rows), step.last_position - start)
            if is_full or step.last_position >= end:
                break
    return page.render(
        "log.html",
        title="Log",
        rows=rows,
        begin=begin,
        first=start + 1,
        last=rows[-1].last if rows else start,
        note=MODEL_NOTE if state.is_observe_only else None,
    )


def _start_of_page(log: LogReader, begin: int, end: int) -> int:
    """Return the position before the first step of the page that ends at `end`."""
    start = end
    steps = 0
    while start > begin and not _is_full(steps, end - start):
        start = batch_start(log, start) - 1
        steps += 1
    return max(start, begin)


def _is_full(steps: int, events: int) -> bool:
    return steps >= STEPS_PER_PAGE or events >= _EVENTS_PER_PAGE


def _row_of(step: Step) -> _Row:
    # Pods can wait for a group that never existed, which has no page.
    with_pages = (each.subject for each in step.effects if each.quorum or each.subject.startswith("Pod/"))
    subjects = list(islice(with_pages, _LINKED_EFFECTS))
    return _Row(step.position, step.last_position, step.time, step.happened, step.effect_lines, subjects)
