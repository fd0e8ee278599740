"""Checking the event log: it is folded from the beginning, and every decision is made again."""

from collections.abc import Iterator
from functools import partial
from typing import Annotated, Any

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import Field
from starlette.concurrency import run_in_threadpool

from ganger.api.bodies import MEDIA_TYPES, parse_object, read_body
from ganger.api.concurrency_limits import concurrency_limits_of, has_disconnected
from ganger.api.errors import bad_value_error
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses, request_body_schema
from ganger.api.served_cluster import ExistingCluster
from ganger.api.strict_body import StrictBody
from ganger.api.url_parameters import parse_optional_moment
from ganger.domain.errors import BadRequest
from ganger.history.times.moments import MOMENT_FORMS
from ganger.replay.replay import replay
from ganger.replay.snapshot_checker import snapshot_store_of
from ganger.replay.sources import StoredLog
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView
lazy from ganger.whatif.configured_replay import (
    moment_before_period,
    replay_with_configuration,
)

router = APIRouter(prefix="/ganger/v1", tags=["ganger"])

Until = Annotated[str | None, Query(description=f"end with the batch at {MOMENT_FORMS}")]
AgainstCurrent = Annotated[
    bool,
    Query(alias="againstCurrent", description="also repeat decisions of other scheduler versions"),
]

Since = Annotated[str | None, Query(description=f"apply the configuration from {MOMENT_FORMS}")]


class ReplayRequest(StrictBody):
    """With a configuration, the answer is the first decision that it changes."""

    configuration: dict[str, Any] | None = Field(None, description="a KubeSchedulerConfiguration")


_BODY = {media_type: {"schema": request_body_schema(ReplayRequest)} for media_type in MEDIA_TYPES}


@router.post(
    "/replay",
    summary="Check the event log",
    responses=openapi_responses(("ReplayResult", "ConfiguredReplay"), 400, 404, 410, 413, 415, 422, 429),
    openapi_extra={"requestBody": {"required": False, "content": _BODY}},
)
async def check(
    request: Request,
    served: ExistingCluster,
    against_current: AgainstCurrent = False,
    since: Since = None,
    until: Until = None,
) -> Response:
    """Repeats all decisions up to `until` or the newest event. The answer comes at the end."""
    body = await read_body(request)
    async with concurrency_limits_of(request).questions.acquire(request):
        configuration = ReplayRequest.parse(await parse_object(request, body)).configuration
        cluster = served.cluster
        if configuration is not None and against_current:
            raise bad_value_error("againstCurrent", "true", "does not go with a configuration")
        if configuration is not None:
            return await run_in_threadpool(_replay_under, request, cluster, configuration, since, until)
        if since is not None:
            raise bad_value_error("since", since, "needs a configuration in the body")
        return await run_in_threadpool(_replay_as_logged, request, cluster, against_current, until)


def _replay_as_logged(
    request: Request, cluster: ClusterView, against_current: bool, until: str | None
) -> Response:
    log = cluster.log
    end = parse_optional_moment(cluster, "until", until)
    source = _CancellableLog(log, request)
    return json_reply(
        replay(
            source,
            snapshots=snapshot_store_of(log),
            against_current=against_current,
            until=end and end.position,
        )
    )


def _replay_under(
    request: Request,
    cluster: ClusterView,
    configuration: dict[str, Any],
    since: str | None,
    until: str | None,
) -> Response:
    first = parse_optional_moment(cluster, "since", since, may_precede=True)
    last = parse_optional_moment(cluster, "until", until)
    return json_reply(
        replay_with_configuration(
            cluster,
            lambda fork: [fork.configure(configuration)],
            after=moment_before_period(cluster, since, first),
            until=last and last.now,
            is_late=partial(has_disconnected, request),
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
