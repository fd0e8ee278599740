"""The event log as the file of `ganger log export`."""

from collections.abc import AsyncIterator
from copy import copy
from typing import Annotated

from fastapi import APIRouter, Depends, Query, Request
from fastapi.responses import Response, StreamingResponse

from ganger.api.concurrency_limits import LimitedRoute, concurrency_limits_of
from ganger.api.errors import bad_value_error
from ganger.api.line_streams import NDJSON, LineStream
from ganger.api.replies import add_warning_headers
from ganger.api.schemas import Head, openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.url_parameters import parse_optional_moment
from ganger.domain.errors import NotFound
from ganger.exporting.log_window import align_range_to_batches, build_start_with_older_events
from ganger.exporting.window_edges import window_edge_warnings
from ganger.history.times.moments import MOMENT_FORMS
from ganger.store.files.archive import head_and_export_lines
from ganger.store.verify import verify_log_start

Since = Annotated[str | None, Query(description=f"begin with the state at {MOMENT_FORMS}")]
Until = Annotated[str | None, Query(description=f"only events up to {MOMENT_FORMS}")]

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)


async def _acquire_export_slot(request: Request) -> AsyncIterator[None]:
    """Occupy one of the limited slots for concurrent exports until the file is sent.

    The slot shared with `why` requests is used only to compute the initial state, so slow downloads do not
    delay them.
    """
    async with concurrency_limits_of(request).exports.acquire(request):
        yield


@router.get(
    "/export",
    summary="The event log as a file",
    response_class=StreamingResponse,
    responses=openapi_responses(Head, 400, 404, 410, 429)
    | {200: {"content": {NDJSON: {"schema": {"type": "string"}}}}},
    dependencies=[Depends(_acquire_export_slot)],
)
def export(served: ExistingCluster, since: Since = None, until: Until = None) -> Response:
    """The format `ganger-log`. Its first line has the last position and hash, so truncation is detected."""
    cluster = served.cluster
    if cluster.log.head().position == 0:
        raise NotFound(f'cluster "{cluster.log.stream}" has no events')
    first, last = (
        parse_optional_moment(cluster, "since", since, may_precede=True),
        parse_optional_moment(cluster, "until", until),
    )
    begin, end = align_range_to_batches(cluster.log, first and first.position, last and last.position)
    if end is not None and end < begin:
        raise bad_value_error("until", until, f"must not be before since, {since}")
    with cluster.log.consistent_view() as frozen:
        verify_log_start(frozen)
    unindexed = copy(cluster.log)
    unindexed.on_read = None  # no tenant gets these events
    # The events are read in short transactions, so a slow client does not block the database.
    _, lines = head_and_export_lines(
        unindexed, beginning=build_start_with_older_events(cluster, begin), until=end
    )
    return add_warning_headers(LineStream(lines), window_edge_warnings(cluster, since, until, begin, end))
