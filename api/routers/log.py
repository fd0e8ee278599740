"""The event log: its events as they are stored, its head, and following it."""

import re
from functools import partial
from itertools import chain
from typing import Annotated, Any, Final

import msgspec
from fastapi import APIRouter, Header, Query, Request
from fastapi.responses import Response
from pydantic import Field

from ganger.api.concurrency_limits import ConcurrencyLimit, LimitedRoute, concurrency_limits_of
from ganger.api.errors import bad_value_error
from ganger.api.line_streams import NDJSON, LineStream
from ganger.api.log_stream import (
    MEDIA_TYPE,
    event_stream_reply,
    iterate_filtered_lines,
    read_filtered_page,
    resolve_start_position,
    stream_sse_events,
)
from ganger.api.replies import JSON, encode_log_lines, encode_log_page, json_reply, raw_json_reply
from ganger.api.schemas import Entry, Head, openapi_responses
from ganger.api.selection_query import SelectionQuery
from ganger.api.served_cluster import ExistingCluster
from ganger.api.subjects import parse_subject
from ganger.api.url_parameters import TYPES_HELP, Position, check_event_types, check_not_future, start_of_page
from ganger.domain.errors import Expired
from ganger.domain.kube.times import rfc3339_micro
from ganger.history.cursors import position_of_cursor
from ganger.history.log_pages import LogPage
from ganger.history.selection import object_event_positions, parse_period
from ganger.history.times.moments import is_relative_time
from ganger.worker.cluster_view import ClusterView

PAGE_SIZE: Final = 100

_POSITION: Final = re.compile(r"[0-9]{1,19}")
"""A cursor is longer, so it does not match even if it has only digits."""

Accept = Annotated[
    str,
    Header(
        description=f"`{JSON}` for a page, `{NDJSON}` for one item a line, `{MEDIA_TYPE}` to follow the log"
    ),
]
LastEventId = Annotated[
    str | None, Header(alias="last-event-id", description="the id of the last event a follower has seen")
]


class LogQuery(SelectionQuery):
    """The parameters of the log."""

    subject: list[str] = Field(
        [], max_length=16, description="only events about one of these objects, such as `pg/default/trainer`"
    )
    type: list[str] = Field([], description=TYPES_HELP)
    after: int = Field(0, ge=0, description="only events after this position")
    cursor: str | None = Field(None, description="go on from the `id` of a stream, instead of `after`")
    limit: int | None = Field(
        None, ge=1, le=10_000, description=f"the maximum number of items; default: {PAGE_SIZE}, in NDJSON all"
    )


class _LogRoute(LimitedRoute):
    """A route that is limited like a long list if it must search for a name."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        limits = concurrency_limits_of(request)
        if request.query_params.get("object"):
            return limits.lists
        return None if request.scope["path"].endswith("/head") else limits.pages


router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=_LogRoute)


@router.get(
    "/log",
    summary="Events as stored",
    responses=openapi_responses(LogPage, 400, 404, 410, 429, texts=(NDJSON, MEDIA_TYPE)),
)
def log(
    request: Request,
    served: ExistingCluster,
    *,
    query: Annotated[LogQuery, Query()],
    accept: Accept = JSON,
    last_event_id: LastEventId = None,
) -> Response:
    """The events exactly as stored, oldest first. As server-sent events, the id of each is a cursor.

    They have no names, so `onmessage` of an `EventSource` gets them all.
    """
    check_event_types(query.type)
    cluster = served.cluster
    is_stream = MEDIA_TYPE in accept
    if is_stream and query.until:
        raise bad_value_error("until", query.until, "cannot be used with a stream, which has no end")
    subjects = [parse_subject(request, each, "subject") for each in query.subject]
    wanted = query.to_selection(request, cluster)
    of_object = None if wanted.object is None else partial(object_event_positions, cluster, wanted.object)
    period = parse_period(cluster, wanted)
    after = _start_position(cluster, query, period.after, last_event_id if is_stream else None)
    if is_stream:
        frames = stream_sse_events(cluster.log, served.tail, after, subjects, query.type, of_object)
        return event_stream_reply(frames)
    if NDJSON in accept and query.limit is None:
        pages = iterate_filtered_lines(
            cluster.log, after, subjects, query.type, until=period.last, of_object=of_object
        )
        first = next(pages, b"")  # at once, so that its errors can decide the status
        return LineStream(chain(iter([first]), pages))
    limit = query.limit or PAGE_SIZE
    page, following = read_filtered_page(
        cluster.log, after, limit, subjects, query.type, until=period.last, of_object=of_object
    )
    if NDJSON not in accept:
        return raw_json_reply(encode_log_page(page, next=following))
    reply = Response(encode_log_lines(page), media_type=NDJSON)
    if following is not None:
        next_page = request.url.remove_query_params("cursor").include_query_params(after=following)
        reply.headers["Link"] = f'<?{next_page.query}>; rel="next"'
    return reply


def _start_position(
    cluster: ClusterView, query: LogQuery, period_after: int, last_event_id: str | None
) -> int:
    """Return the position after which the answer begins. Raises BadRequest, or Expired if the log lacks it.

    An age in `since` counts from the first connection. If it moved with the clock, it would skip events.
    """
    if last_event_id:
        after = _position_of_id(cluster, last_event_id)
    else:
        after = start_of_page(cluster, query.after, query.cursor)
    start = resolve_start_position(cluster.log, after)
    has_age = bool(query.since and is_relative_time(query.since))
    return start if last_event_id and has_age else max(start, period_after)


def _position_of_id(cluster: ClusterView, last_event_id: str) -> int:
    """Return the position in a `Last-Event-ID`, which is a cursor or a bare position."""
    if not _POSITION.fullmatch(last_event_id):
        return position_of_cursor(cluster.log, last_event_id, "Last-Event-ID")
    position = int(last_event_id)
    check_not_future(cluster, position, "Last-Event-ID")
    return position


@router.get("/log/head", summary="The newest event", responses=openapi_responses(Head, 404))
def head(served: ExistingCluster) -> Response:
    """Position, hash and time. Keep the hash to detect any later change to older events."""
    newest = served.cluster.log.head()
    return json_reply(_position_hash_and_time(newest.position, newest.hash, newest.at))


@router.get("/log/{position}", summary="One event", responses=openapi_responses(Entry, 400, 404, 410))
def entry(served: ExistingCluster, position: Position) -> Response:
    """The event at a position."""
    event = served.cluster.log.get(position)
    if event is None:
        raise Expired(f"there is no event at position {position}")
    return json_reply(
        _position_hash_and_time(event.position, event.hash, event.at) | {"event": msgspec.Raw(event.line)}
    )


def _position_hash_and_time(position: int, digest: bytes, at: int) -> dict[str, Any]:
    time = rfc3339_micro(at) if position else None
    return {"position": position, "hash": digest.hex(), "time": time}
