"""The event log as the file of `ganger log export`."""

import asyncio
import logging
from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Annotated, Final

from fastapi import APIRouter, Depends, Query, Request
from fastapi.responses import Response, StreamingResponse
from starlette.types import Message, Send

from ganger.api.clusters import Existing
from ganger.api.concurrency_limits import SlotRoute, slots_of
from ganger.api.errors import bad_value
from ganger.api.queries import edge
from ganger.api.routers.log import LINES
from ganger.api.schemas import Head, answers
from ganger.domain.errors import NotFound
from ganger.history.times.moments import FORMS
from ganger.replay.exporting.log_window import beginning_at, whole_batches
from ganger.store.files.archive import exported_lines
from ganger.store.verify import check_beginning

PIECE_BYTES: Final = 256 << 10
"""About so much of the file is read and sent at a time."""
STALLED_S: Final = 300
"""Seconds after which a client that does not read loses its connection, and so its slot."""

Since = Annotated[str | None, Query(description=f"begin with the state at {FORMS}")]
Until = Annotated[str | None, Query(description=f"only events up to {FORMS}")]

log = logging.getLogger("ganger.api")
router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=SlotRoute)


async def _slot_until_sent(request: Request) -> AsyncIterator[None]:
    """The slot of a question covers only the first state of a window, so that slow clients delay no `why`."""
    async with slots_of(request).exports.taken(request):
        yield


@router.get(
    "/export",
    summary="The event log as a file",
    response_class=StreamingResponse,
    responses=answers(Head, 400, 404, 410, 429) | {200: {"content": {LINES: {"schema": {"type": "string"}}}}},
    dependencies=[Depends(_slot_until_sent)],
)
def export(served: Existing, since: Since = None, until: Until = None) -> Response:
    """The format `ganger-log`. The first line names the last position and hash, so a cut file is noticed."""
    cluster = served.cluster
    if cluster.log.head().position == 0:
        raise NotFound(f'cluster "{cluster.log.stream}" has no events')
    first, last = edge(cluster, "since", since, may_precede=True), edge(cluster, "until", until)
    begin, end = whole_batches(cluster.log, first and first.position, last and last.position)
    if end is not None and end < begin:
        raise bad_value("until", until, f"must not be before since, {since}")
    with cluster.log.frozen_view() as frozen:
        check_beginning(frozen)
    # The events are read in short transactions, so a slow client does not hold back the database.
    _, lines = exported_lines(cluster.log, beginning=beginning_at(cluster, begin), until=end)
    return _Download(_pieces(lines), media_type=LINES, headers={"X-Accel-Buffering": "no"})


def _pieces(lines: Iterable[bytes]) -> Iterator[bytes]:
    piece = bytearray()
    for line in lines:
        piece += line
        if len(piece) >= PIECE_BYTES:
            yield bytes(piece)
            piece.clear()
    yield bytes(piece)


class _Download(StreamingResponse):
    """A stream that is cut off if its client stops reading."""

    async def stream_response(self, send: Send) -> None:
        async def send_in_time(message: Message) -> None:
            async with asyncio.timeout(STALLED_S):
                await send(message)

        try:
            await super().stream_response(send_in_time)
        except TimeoutError:
            log.warning("an export was cut off: its client has read nothing for %d seconds", STALLED_S)
