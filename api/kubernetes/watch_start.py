"""GET of a list with `watch=true`."""

from collections.abc import AsyncIterator
from typing import Final

from fastapi.responses import Response, StreamingResponse

from ganger.api.clusters import Served
from ganger.api.kubernetes.listing import list_objects
from ganger.api.kubernetes.reading import ListQuery, View, check_watch, position_of, selection_of
from ganger.api.kubernetes.resource import Resource
from ganger.api.kubernetes.tables import Tables
from ganger.api.kubernetes.watch_stream import (
    INITIAL_EVENTS_END,
    Form,
    Watch,
    bookmark,
    error_line,
    object_lines,
    too_old,
    watch,
)
from ganger.api.queries import check_reached
from ganger.api.replies import JSON
from ganger.domain.errors import Expired
from ganger.worker.cluster import Cluster

LONGEST_S: Final = 3600.0
"""Seconds after which a watch ends without `timeoutSeconds`."""

_HEADERS: Final = {"Cache-Control": "no-cache, private", "X-Accel-Buffering": "no"}


def watch_reply(
    served: Served, resource: Resource, namespace: str | None, query: ListQuery, tables: Tables
) -> Response:
    """A stream of changes, one line each, that begins after a position or with all objects.

    Raises BadRequest and Invalid. If the position is too old, the stream has an ERROR, as in Kubernetes.
    """
    check_watch(query)
    wanted = Watch(
        resource=resource,
        selection=selection_of(resource, namespace, query),
        bookmarks=query.allow_watch_bookmarks,
        timeout_s=query.timeout_seconds or LONGEST_S,
        form=_in_tables(served, resource, tables) if tables.wanted else None,
    )
    position = position_of(query.resource_version or "0")
    try:
        check_reached(served.cluster, position, "resourceVersion")
        if _begins_with_all_objects(query, position):
            first, position = _all_objects(served, wanted, query)
        else:
            first, position = b"", _beginning(served.cluster, position)
    except Expired as error:
        return Response(error_line(error), media_type=JSON)
    return StreamingResponse(_stream(served, wanted, first, position), media_type=JSON, headers=_HEADERS)


async def _stream(served: Served, wanted: Watch, first: bytes, position: int) -> AsyncIterator[bytes]:
    if first:
        yield first
    async for lines in watch(served.broadcast, wanted, position):
        yield lines


def _in_tables(served: Served, resource: Resource, tables: Tables) -> Form:
    return lambda objects: tables.of_each(served.cluster, resource, objects, View())


def _begins_with_all_objects(query: ListQuery, position: int) -> bool:
    if query.send_initial_events is None:
        return position == 0
    return query.send_initial_events


def _beginning(cluster: Cluster, position: int) -> int:
    """The position after which the watch begins; 0 means now. Raises Expired if the log begins later."""
    oldest = cluster.log.begins_after()
    if 0 < position < oldest:
        raise too_old(position, oldest)
    return position or cluster.log.head().position


def _all_objects(served: Served, wanted: Watch, query: ListQuery) -> tuple[bytes, int]:
    """All objects as ADDED, and the position that they are as of."""
    page = list_objects(served.cluster, wanted.selection)
    lines = object_lines([("ADDED", manifest) for manifest in page.items], wanted)
    if query.send_initial_events and wanted.bookmarks:
        lines += bookmark(wanted.resource, page.position, {INITIAL_EVENTS_END: "true"})
    return lines, page.position
