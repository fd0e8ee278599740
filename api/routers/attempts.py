"""Attempts to schedule, with their findings and decisions."""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Annotated

import msgspec
from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.advising.logged_advice import ADVISED, newest_decisions
from ganger.api.clusters import ExistingCluster
from ganger.api.concurrency_limits import LogScanRoute
from ganger.api.errors import bad_value_error
from ganger.api.replies import encode_log_item, encode_log_page, raw_json_reply
from ganger.api.schemas import AttemptPage, AttemptRecord, openapi_responses
from ganger.api.subjects import parse_subject
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import After, Limit, Position, check_not_future
from ganger.domain.describing.event_summaries import OUTCOME_LABELS
from ganger.domain.errors import NotFound
from ganger.domain.log.envelope import decode_line
from ganger.domain.log.events import INCOMPLETE, WOULD_NOT_BIND, WOULD_START
from ganger.store.chain import StoredEvent
from ganger.store.log import ATTEMPT, EventLog
from ganger.worker.cluster import Cluster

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

Before = Annotated[int | None, Query(ge=1, description="only attempts before this position")]
Entity = Annotated[str | None, Query(description="only attempts of this entity: PodGroup/default/trainer")]
Outcome = Annotated[str | None, Query(description=f"only attempts with this outcome: {', '.join(_OUTCOMES)}")]


@router.get(
    "/attempts",
    summary="Attempts, newest first",
    responses=openapi_responses(AttemptPage, 400, 404, 410, 429),
)
def attempts(
    request: Request,
    served: ExistingCluster,
    entity: Entity = None,
    outcome: Outcome = None,
    after: After = 0,
    before: Before = None,
    limit: Limit = 100,
) -> Response:
    """Each with its findings. `/attempts/{position}` also has the decision. A recorded cluster has advice."""
    if outcome is not None and outcome not in _OUTCOMES:
        raise bad_value_error("outcome", outcome, f"must be one of {', '.join(_OUTCOMES)}")
    check_not_future(served.cluster, after, "after")
    served.cluster.refresh_if_empty()
    until = None if before is None else before - 1
    subject = None if entity is None else parse_subject(request, entity)
    found = _matching_attempts(
        served.cluster, subject, outcome, after, until, make_visibility_predicate(request)
    )
    page = list(islice(found, limit))
    more = len(page) == limit and next(found, None) is not None
    return raw_json_reply(encode_log_page(page, next=page[-1].position if more else None))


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


def _matching_attempts(
    cluster: Cluster,
    subject: str | None,
    outcome: str | None,
    after: int,
    until: int | None,
    sees: Callable[[str], bool],
) -> Iterator[StoredEvent]:
    """Yield the scheduling attempts that match the filters, between two log positions, newest first."""
    if subject is None:
        found = newest_decisions(cluster, after=after, until=until)
    else:
        found = cluster.log.history(subject, after=after, until=until, newest_first=True)
    for event in found:
        if event.type in (ATTEMPT, ADVISED):
            payload = _decode(event.line).payload
            if (
                outcome in (None, payload.outcome)
                and subject in (None, payload.entity)
                and sees(payload.entity)
            ):
                yield event


def _later_events_of_same_batch(log: EventLog, first: int) -> Iterator[StoredEvent]:
    for event in log.read(first):
        if decode_line(event.line).batch != first:
            return
        yield event
