"""The history of an object."""

from collections.abc import Sequence
from typing import Annotated, Any

from fastapi import APIRouter, Header, Query
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.clusters import Existing
from ganger.api.errors import bad_value
from ganger.api.queries import check_reached, time
from ganger.api.replies import bytes_reply, items_body
from ganger.api.schemas import LogPage, answers
from ganger.api.subjects import kind_in_path
from ganger.domain.kube.kinds import Kind, not_found
from ganger.queries.past.history import events_of
from ganger.queries.times.moments import FORMS
from ganger.store.chain import StoredEvent
from ganger.worker.cluster import Cluster

router = APIRouter(prefix="/ganger/v1", tags=["ganger"])


class HistoryQuery(BaseModel):
    """The parameters of a history."""

    after: int = Field(0, ge=0, description="only events after this position")
    limit: int = Field(100, ge=1, le=10_000, description="at most so many")
    since: str | None = Field(None, description=f"from this moment on: {FORMS}")
    until: str | None = Field(None, description=f"up to and with this moment: {FORMS}")
    at: str | None = Field(None, description="the same as `until`")


History = Annotated[HistoryQuery, Query()]
Known = Annotated[
    str | None,
    Header(alias="if-none-match", description="an ETag; if nothing has changed, the answer is 304"),
]

_HISTORY: dict[str, Any] = {
    "summary": "History of an object",
    "responses": answers(LogPage, 400, 404, 410)
    | {304: {"description": "Not changed since the ETag of the client"}},
}


@router.get("/namespaces/{namespace}/{kind}/{name}/history", **_HISTORY)
def history(
    served: Existing, namespace: str, kind: str, name: str, query: History, known: Known = None
) -> Response:
    """All events and attempts of an object, oldest first. Deleted objects keep their history."""
    found = kind_in_path(kind, namespaced=True)
    return _history(served.cluster, found, found.key_of(namespace, name), query, known)


@router.get("/{kind}/{name}/history", **_HISTORY)
def history_cluster_wide(
    served: Existing, kind: str, name: str, query: History, known: Known = None
) -> Response:
    """The same for nodes and other kinds that are in no namespace."""
    return _history(served.cluster, kind_in_path(kind, namespaced=False), name, query, known)


def _history(cluster: Cluster, kind: Kind, key: str, query: HistoryQuery, known: str | None) -> Response:
    after = query.after
    check_reached(cluster, after, "after")
    since, until = time(cluster, "since", query.since), _until(cluster, query)
    if since is not None:
        after = max(after, cluster.log.position_at(since - 1))
    last = None if until is None else cluster.log.position_at(until)
    events = list(events_of(cluster.log, kind, key, after=after, until=last, limit=query.limit + 1))
    if not events and next(cluster.log.history(f"{kind.name}/{key}", limit=1), None) is None:
        raise not_found(kind, key.rpartition("/")[2])
    page, more = events[: query.limit], len(events) > query.limit
    tag = _tag(page, more=more)
    if _is_known(known, tag):
        return Response(status_code=304, headers={"ETag": tag})
    reply = bytes_reply(items_body(page, next=page[-1].position if more else None))
    reply.headers["ETag"] = tag
    return reply


def _until(cluster: Cluster, query: HistoryQuery) -> int | None:
    """The end of the history: `until` or `at`. Raises as `moment`."""
    if query.at is None:
        return time(cluster, "until", query.until)
    if query.until is not None:
        raise bad_value("at", query.at, "cannot be used together with until")
    return time(cluster, "at", query.at)


def _is_known(known: str | None, tag: str) -> bool:
    """Whether `tag` is in If-None-Match (RFC 9110 §13.1.2)."""
    return known is not None and (known.strip() == "*" or tag in known)


def _tag(page: Sequence[StoredEvent], *, more: bool) -> str:
    """An ETag: where the page begins, and the hash of its last event, which depends on all earlier events."""
    if not page:
        return '"0"'
    return f'"{page[0].position}-{page[-1].hash.hex()}-{more:d}"'
