"""Checking the event log: it is folded from the beginning, and every decision is made again."""

from collections.abc import Iterator
from typing import Annotated

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.concurrency_limits import LimitedRoute, has_disconnected
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.url_parameters import parse_optional_moment
from ganger.domain.errors import BadRequest
from ganger.history.times.moments import MOMENT_FORMS
from ganger.replay.replay import replay
from ganger.replay.result import ReplayResult
from ganger.replay.snapshot_checker import snapshot_store_of
from ganger.replay.sources import StoredLog
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)

Until = Annotated[str | None, Query(description=f"end with the batch at {MOMENT_FORMS}")]
AgainstCurrent = Annotated[
    bool,
    Query(alias="againstCurrent", description="also repeat decisions of other scheduler versions"),
]


@router.post(
    "/replay", summary="Check the event log", responses=openapi_responses(ReplayResult, 400, 404, 410, 429)
)
def check(
    request: Request, served: ExistingCluster, against_current: AgainstCurrent = False, until: Until = None
) -> Response:
    """Repeats all decisions up to `until` or the newest event. The answer comes at the end."""
    log = served.cluster.log
    end = parse_optional_moment(served.cluster, "until", until)
    source = _CancellableLog(log, request)
    return json_reply(
        replay(
            source,
            snapshots=snapshot_store_of(log),
            against_current=against_current,
            until=end and end.position,
        )
    )


class _CancellableLog(StoredLog):
    """An event log whose iteration aborts with BadRequest when the HTTP client disconnects."""

    def __init__(self, log: LogReader, request: Request) -> None:
        super().__init__(log)
        self._request = request

    def events(self) -> Iterator[StoredEvent]:
        for event in super().events():
            if has_disconnected(self._request):
                raise BadRequest("the client has left")
            yield event
