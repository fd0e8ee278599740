"""Attempts to schedule, with their findings and decisions."""

from collections.abc import Iterator
from itertools import islice
from typing import Annotated

import msgspec
from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import Field

from ganger.advising.logged_advice import ADVISED
from ganger.api.concurrency_limits import LogScanRoute
from ganger.api.errors import bad_value_error
from ganger.api.replies import encode_event_list, encode_log_item, raw_json_reply
from ganger.api.schemas import AttemptPage, AttemptRecord, openapi_responses
from ganger.api.selection_query import SelectionQuery
from ganger.api.served_cluster import ExistingCluster
from ganger.api.subjects import parse_subject
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import Position, check_not_future
from ganger.domain.errors import NotFound
from ganger.domain.events import INCOMPLETE, WOULD_NOT_BIND, WOULD_START
from ganger.domain.events.envelope import decode_line
from ganger.history.cursors import require_unpruned
from ganger.history.selection import EventSelection, parse_period, select_decisions
from ganger.interpreting.describing.event_summaries import OUTCOME_LABELS
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import ATTEMPT, LogReader
from ganger.store.page_size import size_of_event, take_page
from ganger.worker.cluster_view import ClusterView

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LogScanRoute)


class _Payload(msgspec.Struct, rename="camel"):
    """The fields for filtering a scheduling attempt. `same_as` is an earlier one with the same findings."""

    entity: str
    outcome: str
    same_as: int | None = None


class _AttemptLine(msgspec.Struct):
    payload: _Payload


_decode = msgspec.json.Decoder(_AttemptLine).decode

_OUTCOMES = (*OUTCOME_LABELS, WOULD_START, INCOMPLETE, WOULD_NOT_BIND)


class AttemptQuery(SelectionQuery):
    """The parameters of the list."""

    entity: str | None = Field(
        None, description="only attempts of exactly this entity: PodGroup/default/trainer"
    )
    outcome: str | None = Field(None, description=f"only attempts with this outcome: {', '.join(_OUTCOMES)}")
    after: int = Field(0, ge=0, description="only attempts after this position")
    before: int | None = Field(None, ge=1, description="only attempts before this position")
    limit: int = Field(100, ge=1, le=10_000, description="the maximum number of items")


@router.get(
    "/attempts",
    summary="Attempts, newest first",
    responses=openapi_responses(AttemptPage, 400, 404, 410, 429),
)
def attempts(request: Request, served: ExistingCluster, query: Annotated[AttemptQuery, Query()]) -> Response:
    """Scheduling attempts with their findings. `/attempts/{position}` also returns the decision.

    For a recorded cluster, these are the decisions that ganger would have made.
    """
    if query.outcome not in (None, *_OUTCOMES):
        raise bad_value_error("outcome", query.outcome, f"must be one of {', '.join(_OUTCOMES)}")
    check_not_future(served.cluster, query.after, "after")
    served.cluster.refresh_if_empty()
    found = _matching_attempts(request, served.cluster, query)
    page = take_page(islice(found, query.limit), size_of_event)
    more = next(found, None) is not None
    period = parse_period(served.cluster, EventSelection(since=query.since, until=query.until))
    require_unpruned(served.cluster.log, query.after, period_after=period.after)
    return raw_json_reply(encode_event_list(page, next=page[-1].position if more else None))


@router.get(
    "/attempts/{position}",
    summary="One attempt",
    responses=openapi_responses(AttemptRecord, 400, 404),
)
def attempt(served: ExistingCluster, position: Position) -> Response:
    """The attempt at a position with its decision, and the earlier attempt whose findings it repeats."""
    log = served.cluster.log
    event = log.get(position)
    if event is None or event.type not in (ATTEMPT, ADVISED):
        raise NotFound(f'attempts "{position}" not found', name=str(position), kind="attempts")
    same_as = _decode(event.line).payload.same_as
    findings = None if same_as is None else log.get(same_as)
    body = b'{"attempt":%b,"decided":[%b],"findings":%b}' % (
        encode_log_item(event),
        b",".join(
            map(encode_log_item, _later_events_of_same_batch(log, position) if event.type == ATTEMPT else ())
        ),
        b"null" if findings is None else encode_log_item(findings),
    )
    return raw_json_reply(body)


def _matching_attempts(request: Request, cluster: ClusterView, query: AttemptQuery) -> Iterator[StoredEvent]:
    """Yield the attempts that match the query and that the user may see, newest first."""
    entity = None if query.entity is None else parse_subject(request, query.entity)
    wanted = query.to_selection(request, cluster)
    sees = make_visibility_predicate(request)
    for event in select_decisions(cluster, wanted, after=query.after, before=query.before, subject=entity):
        payload = _decode(event.line).payload
        is_wanted = query.outcome in (None, payload.outcome) and entity in (None, payload.entity)
        if is_wanted and sees(payload.entity):
            yield event


def _later_events_of_same_batch(log: LogReader, first: int) -> Iterator[StoredEvent]:
    for event in log.read(first):
        if decode_line(event.line).batch != first:
            return
        yield event
