"""The page "Decisions": a row for each wait, with ganger's successful attempts and advice between them."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from heapq import merge
from itertools import islice
from operator import attrgetter
from typing import Annotated, Final, Literal, NamedTuple

import msgspec
from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import Field

from ganger.api.pages.controls import CONTROLS
from ganger.api.pages.frame import At, PageFrame, QuestionPageRoute
from ganger.api.pages.links import ROOT
from ganger.api.pages.templating import LATER_MARKER, stream_page_parts
from ganger.api.routers.rejections import FilterQuery, make_examiner
from ganger.api.served_cluster import ExistingCluster
from ganger.api.url_parameters import state_as_of
from ganger.audit.refusals.standing import REFUSED
from ganger.audit.rejection_causes.waits import LATE_NOTE, FoldedWait
from ganger.audit.rejection_items import NOT_EXAMINED, Rejection
from ganger.audit.rejections import (
    STAGES,
    Paging,
    RejectionFilter,
    count_rejections,
    is_wanted_namespace,
    rejection_notes,
)
from ganger.domain.events import Advised, GroupAttempted
from ganger.domain.events.observed_events import AGREES
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import count_noun
from ganger.history.history import decode_attempt_or_advice, require_attempt_payload
from ganger.history.selection import parse_period, select_decisions
from ganger.interpreting.describing.event_summaries import OUTCOME_LABELS, count_placed_pods, summarize_event
from ganger.interpreting.describing.rejection_reasons import findings_reasons
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.worker.cluster_view import ClusterView

ROWS_PER_PAGE: Final = 25

_COUNTED_EVENTS: Final = 50_000
"""Without `since`, the bars read only so many events. A page that is open counts again at each change."""

_MAX_EVENT_BYTES: Final = 8_000
"""A row only links to a larger event, such as one that names the thousand Pods of a gang."""


class _Query(FilterQuery):
    at: At = None
    before: int | None = Field(None, ge=1)
    only: Literal["", "rejections"] = ""


class _Row(NamedTuple):
    """A decision. `text` is always shown, and the fields after it when the row is open."""

    position: int
    time: str
    gang: str
    outcome: str
    text: str
    scheduler: str = ""
    message: str = ""
    wait: FoldedWait | None = None


router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=QuestionPageRoute)


@router.get("/decisions")
def decisions(request: Request, served: ExistingCluster, query: Annotated[_Query, Query()]) -> Response:
    """Show the newest decisions. The bars are sent later, since they read many events."""
    cluster = served.cluster
    with state_as_of(cluster, query.at) as (state, now):
        page = PageFrame(request, cluster, query.at, state, now)
        page.enable_live_updates()
    page.carry_parameters_into_links("reason", "stage", "object", "only")
    wanted = query.to_filter(request, cluster)
    end = page.position + 1
    before = min(query.before or end, end)
    examiner = make_examiner(request, served, page.time_budget_s(served.pages))
    waits = examiner.newest_waits(wanted, before=before, until=page.position)
    rows = list(map(_wait_row, islice(waits, ROWS_PER_PAGE + 1)))
    has_rejections = bool(rows)
    if not (query.only or query.reason or query.cause or query.stage):
        after = rows[-1].position if len(rows) > ROWS_PER_PAGE else 0
        others = _other_rows(cluster, wanted, after=after, before=before)
        rows = list(islice(merge(rows, others, key=attrgetter("position"), reverse=True), ROWS_PER_PAGE + 1))
    shown = rows[:ROWS_PER_PAGE]
    answer = page.render(
        "decisions.html",
        title="Decisions",
        later=LATER_MARKER,
        stages=STAGES,
        rows=shown,
        events=_small_events(cluster, shown) if page.may_read_events() else {},
        notes=list(rejection_notes(cluster, wanted, examiner, is_empty=not has_rejections, hints=CONTROLS)),
        has_newer=query.before is not None,
        has_older=len(rows) > len(shown),
    )

    def count_causes() -> dict[str, object]:
        any_cause = replace(wanted, cause=None)  # the bars are also the way to choose another cause
        first = _first_counted_event(cluster, wanted, page.position)
        counted = Paging(after=0 if first is None else first.position - 1, before=end)
        counter = make_examiner(request, served, page.time_budget_s(served.pages))
        return {
            "counts": count_rejections(cluster, any_cause, "cause", counted, counter),
            "is_late": LATE_NOTE in counter.notes,
            "counted_since": first and rfc3339_micro(first.at),
        }

    return stream_page_parts(answer, partial(page.render_slow_part, "causes.html", count_causes))


def _first_counted_event(cluster: ClusterView, wanted: RejectionFilter, position: int) -> StoredEvent | None:
    """Return the event from which the bars count in a long log; None if they count the whole period."""
    if wanted.since or wanted.object:
        return None
    after = min(position, parse_period(cluster, wanted).last) - _COUNTED_EVENTS
    if after <= cluster.log.position_before_start():
        return None
    return next(cluster.log.search_positions([after + 1, after + 2]), None)


def outcome_label(rejection: Rejection) -> str:
    return "Rejected" if rejection.outcome == REFUSED else OUTCOME_LABELS[rejection.outcome]


def _wait_row(wait: FoldedWait) -> _Row:
    rejection = wait.last
    unexamined = f"{NOT_EXAMINED}: {', '.join(rejection.reasons)}"
    return _Row(
        position=rejection.position,
        time=rejection.time,
        gang=rejection.gang,
        outcome=outcome_label(rejection),
        text=rejection.cause_text if rejection.cause else unexamined,
        scheduler=rejection.scheduler,
        message=rejection.message,
        wait=wait,
    )


def _other_rows(cluster: ClusterView, wanted: RejectionFilter, *, after: int, before: int) -> Iterator[_Row]:
    """Yield the successful attempts and the advice between two positions, newest first."""
    for stored in select_decisions(cluster, wanted, after=after, before=before):
        decision = decode_attempt_or_advice(stored)
        if not is_wanted_namespace(Ref.parse(decision.entity).namespace, wanted):
            continue
        if isinstance(decision, Advised):
            confirms_rejection = decision.outcome == "unschedulable" and decision.agreement == AGREES
            if wanted.object is not None or not confirms_rejection:
                yield _advice_row(stored, decision)
        elif decision.outcome == "scheduled":
            with left_out_if_unreadable():
                yield _success_row(cluster, stored, decision)


def _advice_row(stored: StoredEvent, advice: Advised) -> _Row:
    summary = summarize_event(advice, advice.entity)
    row = _Row(stored.position, rfc3339_micro(stored.at), advice.entity, "Advice", summary)
    if advice.outcome == "unschedulable" and advice.shapes:
        return row._replace(text=f"ganger finds: {', '.join(findings_reasons(advice))}", message=summary)
    return row


def _success_row(cluster: ClusterView, stored: StoredEvent, attempt: GroupAttempted) -> _Row:
    findings = attempt if attempt.same_as is None else require_attempt_payload(cluster.event(attempt.same_as))
    return _Row(
        position=stored.position,
        time=rfc3339_micro(stored.at),
        gang=attempt.entity,
        outcome=OUTCOME_LABELS[attempt.outcome],
        text=f"{count_noun(count_placed_pods(findings), 'Pod')} placed in attempt {attempt.number}",
        scheduler=attempt.scheduler,
    )


def _small_events(cluster: ClusterView, rows: list[_Row]) -> dict[int, object]:
    """Return the rows' events by position. They are decoded, so that the filter for tenants sees fields."""
    events = cluster.log.events_at_positions([row.position for row in rows])
    return {
        each.position: msgspec.json.decode(each.line) for each in events if len(each.line) <= _MAX_EVENT_BYTES
    }
