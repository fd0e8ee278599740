"""GET of a list with `watch=true`."""

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from fastapi.responses import Response
from starlette.requests import Request

from ganger.api.answer_parts import LIST_THREADS, AnswerInParts, releasing_parts
from ganger.api.kubernetes.answer_format import AnswerFormat
from ganger.api.kubernetes.list_cache import Candidates
from ganger.api.kubernetes.listing import Lister, ListPage
from ganger.api.kubernetes.long_lists import count_as_held
from ganger.api.kubernetes.media_types import Shape
from ganger.api.kubernetes.reading import (
    ListQuery,
    StateAndTime,
    parse_resource_version,
    parse_selection,
    validate_watch_options,
)
from ganger.api.kubernetes.resource import Resource
from ganger.api.kubernetes.watch_stream import (
    INITIAL_EVENTS_END,
    Watch,
    encode_bookmark,
    encode_watch_error,
    encode_watch_events,
    version_too_old_error,
    watch_event_lines,
)
from ganger.api.replies import JSON
from ganger.api.served_cluster import ServedCluster
from ganger.api.url_parameters import check_not_future
from ganger.domain.errors import Expired, GangerError
from ganger.worker.cluster_view import ClusterView

DEFAULT_TIMEOUT_S: Final = 3600.0
"""Seconds after which a watch ends without `timeoutSeconds`."""

_HEADERS: Final = {"Cache-Control": "no-cache, private", "X-Accel-Buffering": "no"}


def watch_reply(
    request: Request,
    served: ServedCluster,
    resource: Resource,
    namespace: str | None,
    query: ListQuery,
    answer: AnswerFormat,
) -> Response:
    """Return a streaming response of watch events, starting after a resourceVersion or with all objects.

    Raises BadRequest and Invalid. If the position is too old, the stream has an ERROR, as in Kubernetes.
    """
    validate_watch_options(query)
    wanted = Watch(
        resource=resource,
        selection=parse_selection(resource, namespace, query),
        bookmarks=query.allow_watch_bookmarks,
        timeout_s=query.timeout_seconds or DEFAULT_TIMEOUT_S,
        form=None if answer.shape is Shape.PLAIN else partial(_in_asked_shape, served, answer),
        has_only_metadata=answer.shape is Shape.METADATA,
    )
    position = parse_resource_version(query.resource_version or "0")
    try:
        check_not_future(served.cluster, position, "resourceVersion")
        if _sends_initial_events(query, position):
            first, position = _initial_events_and_position(request, served, wanted, query)
        else:
            first, position = iter(()), _start_position(served.cluster, position)
    except Expired as error:
        return Response(encode_watch_error(error), media_type=JSON)
    return AnswerInParts(
        _stream_watch_lines(served, wanted, first, position), media_type=JSON, headers=_HEADERS
    )


def _in_asked_shape(
    served: ServedCluster, answer: AnswerFormat, objects: Sequence[Mapping[str, Any]]
) -> Sequence[Mapping[str, Any]]:
    if answer.shape is Shape.TABLE:  # some columns come from the State, which must have the change
        served.catch_up()
    return answer.objects(objects, StateAndTime())


async def _stream_watch_lines(
    served: ServedCluster, wanted: Watch, first: Iterator[bytes], position: int
) -> AsyncIterator[bytes]:
    try:
        async for lines in releasing_parts(LIST_THREADS.iterate(filter(None, first))):
            yield lines
    except GangerError as error:
        yield encode_watch_error(error)
        return
    yield b""  # the headers leave with the first part, and the client of a quiet watch waits for them
    async for lines in releasing_parts(watch_event_lines(served.broadcast, wanted, position)):
        yield lines


def _sends_initial_events(query: ListQuery, position: int) -> bool:
    if query.send_initial_events is None:
        return position == 0
    return query.send_initial_events


def _start_position(cluster: ClusterView, position: int) -> int:
    """Return the log position after which a watch begins (0: the newest). Raises Expired if pruned."""
    oldest = cluster.log.position_before_start()
    if 0 < position < oldest:
        raise version_too_old_error(position, oldest)
    return position or cluster.log.head().position


def _initial_events_and_position(
    request: Request, served: ServedCluster, wanted: Watch, query: ListQuery
) -> tuple[Iterator[bytes], int]:
    """Return the pages of ADDED events for all objects, and the list's position."""
    lister = Lister(served.cluster, wanted.selection, served.lists)

    def encode(page: ListPage) -> bytes:
        return encode_watch_events([("ADDED", manifest) for manifest in page.items], wanted)

    def pages_of(candidates: Candidates) -> Iterator[bytes]:
        with count_as_held(request, candidates.object_count):
            yield from lister.pages(candidates, encode)
        if query.send_initial_events and wanted.bookmarks:
            yield encode_bookmark(wanted, candidates.position, {INITIAL_EVENTS_END: "true"})

    found = lister.copy_candidates(None, None)
    return pages_of(found), found.position
