"""The event log: its events as they are stored, its head, and following it."""

from typing import Annotated, Any

import msgspec
from fastapi import APIRouter, Header, Query, Request
from fastapi.responses import Response, StreamingResponse
from starlette.concurrency import run_in_threadpool

from ganger.api.clusters import ExistingCluster
from ganger.api.kubernetes.reading import parse_resource_version
from ganger.api.log_stream import (
    MEDIA_TYPE,
    prepend_sse_comment,
    read_filtered_events,
    resolve_start_position,
    stream_sse_events,
)
from ganger.api.replies import JSON, encode_log_item, encode_log_page, json_reply, raw_json_reply
from ganger.api.schemas import Entry, Head, openapi_responses
from ganger.api.subjects import parse_subject
from ganger.api.url_parameters import TYPES_HELP, After, Limit, Position, check_event_types, check_not_future
from ganger.domain.errors import Expired
from ganger.domain.kube.times import rfc3339_micro
from ganger.history.log_pages import LogPage

router = APIRouter(prefix="/ganger/v1", tags=["ganger"])

NDJSON = "application/x-ndjson"

Accept = Annotated[
    str,
    Header(
        description=f"`{JSON}` for a page, `{NDJSON}` for one item a line, `{MEDIA_TYPE}` to follow the log"
    ),
]
Subjects = Annotated[
    tuple[str, ...],
    Query(max_length=16, description="only events about one of these objects, such as `pg/default/trainer`"),
]
Types = Annotated[tuple[str, ...], Query(alias="type", description=TYPES_HELP)]
LastEventId = Annotated[
    str | None, Header(alias="last-event-id", description="the id of the last event a follower has seen")
]


@router.get(
    "/log",
    summary="Events as stored",
    responses=openapi_responses(LogPage, 400, 404, 410, texts=(NDJSON, MEDIA_TYPE)),
)
async def log(
    request: Request,
    served: ExistingCluster,
    *,
    subject: Subjects = (),
    types: Types = (),
    after: After = 0,
    limit: Limit = 100,
    accept: Accept = JSON,
    last_event_id: LastEventId = None,
) -> Response:
    """Oldest first, byte for byte. As server-sent events, the id of each is its position.

    They have no names, so `onmessage` of an `EventSource` gets them all.
    """
    check_event_types(types)
    events = served.cluster.log
    subjects = [await run_in_threadpool(parse_subject, request, each, "subject") for each in subject]
    if MEDIA_TYPE in accept:
        field = "Last-Event-ID" if last_event_id else "after"
        start = parse_resource_version(last_event_id, field) if last_event_id else after
        await run_in_threadpool(check_not_future, served.cluster, start, field)
        await run_in_threadpool(resolve_start_position, events, start)
        headers = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
        frames = prepend_sse_comment(stream_sse_events(events, served.tail, start, subjects, types))
        return StreamingResponse(frames, media_type=MEDIA_TYPE, headers=headers)
    await run_in_threadpool(check_not_future, served.cluster, after, "after")
    found = await run_in_threadpool(read_filtered_events, events, after, limit + 1, subjects, types)
    page = found[:limit]
    if NDJSON in accept:
        return Response(b"".join(encode_log_item(event) + b"\n" for event in page), media_type=NDJSON)
    return raw_json_reply(encode_log_page(page, next=page[-1].position if len(found) > limit else None))


@router.get("/log/head", summary="The newest event", responses=openapi_responses(Head, 404))
def head(served: ExistingCluster) -> Response:
    """Position, hash and time. If you note the hash, you can find any later change of older events."""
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
