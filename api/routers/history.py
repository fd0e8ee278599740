"""The routes for the history of an object or a job.

This module finds the object that a path names, and turns the answer into a response. The answer itself comes
from `questions/history_question.py`. The docstrings of the routes are their descriptions in OpenAPI.
"""

from collections.abc import Sequence
from functools import partial
from typing import Annotated, Any, Literal

from fastapi import APIRouter, Header, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field

from ganger.api.concurrency_limits import ConcurrencyLimit, LimitedRoute, concurrency_limits_of
from ganger.api.replies import encode_log_page, json_reply, raw_json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.subjects import find_job_for_path, find_job_in_path, parse_history_kind, with_location_of_job
from ganger.api.tenants.answers import make_visibility_predicate, visible_event
from ganger.api.url_parameters import (
    TYPES_HELP,
    check_event_types,
    check_not_future,
    parse_time,
    pick_aliased_parameter,
    state_as_of,
)
from ganger.audit.story.items import StoryPage
from ganger.domain.kube.kinds import find_kind
from ganger.domain.kube.phrase import Ref
from ganger.history.history import EntryPage
from ganger.history.job_subjects import find_owning_job
from ganger.history.log_pages import LogPage
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.times.moments import MOMENT_FORMS
from ganger.questions.history_question import (
    LARGEST_PAGE,
    EventPage,
    HistoryQuestion,
    read_entry_page,
    read_event_page,
    read_story_page,
)
from ganger.questions.named_objects import Purpose
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView


class StoryRoute(LimitedRoute):
    """A route whose views in words are slow questions, since they can need past States."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        limits = concurrency_limits_of(request)
        return limits.questions if "view" in request.query_params else limits.pages


router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=StoryRoute)


class HistoryQuery(BaseModel):
    """The parameters of a history."""

    after: int = Field(0, ge=0, description="only events after this position")
    before: int | None = Field(None, ge=1, description="only events before this position")
    limit: int = Field(100, ge=1, le=LARGEST_PAGE, description="the maximum number of items")
    since: str | None = Field(None, description=f"from this time on: {MOMENT_FORMS}")
    until: str | None = Field(None, description=f"up to and including this time: {MOMENT_FORMS}")
    at: str | None = Field(None, description="the same as `until`")
    type: list[str] = Field([], description=TYPES_HELP)
    uid: str | None = Field(None, description="if the name was used again, only the object with this uid")
    order: Literal["oldest", "newest"] = Field("oldest", description="which items come first")
    view: Literal["story", "entries"] | None = Field(
        None,
        description="`story`: a summary, with the findings of each rejection; `entries`: a sentence for "
        "each event; if left out: the stored events",
    )

    def to_question(self, cluster: ClusterView) -> HistoryQuestion:
        """Return the question that the parameters ask. Raises BadRequest or Expired."""
        check_not_future(cluster, self.after, "after")
        check_event_types(self.type)
        field, until = pick_aliased_parameter("until", self.until, "at", self.at)
        parse_time(cluster, field, until)  # so that an error has the name that the client has used
        return HistoryQuestion(
            since=self.since,
            until=until,
            uid=self.uid,
            types=tuple(self.type),
            after=self.after,
            before=self.before,
            limit=self.limit,
            newest_first=self.order == "newest",
            ends_when_full=True,  # events can be large, so `limit` alone would not bound a server's memory
        )


History = Annotated[HistoryQuery, Query()]
IfNoneMatch = Annotated[
    str | None,
    Header(alias="if-none-match", description="an ETag; if nothing has changed, the answer is 304"),
]

_HISTORY: dict[str, Any] = {
    "summary": "History of an object",
    "responses": openapi_responses(LogPage | StoryPage | EntryPage, 400, 404, 410, 429)
    | {304: {"description": "Not changed since the ETag of the client"}},
}


@router.get("/namespaces/{namespace}/{kind}/{name}/history", **_HISTORY)
@skipping_damage()
def history(
    request: Request,
    served: ExistingCluster,
    namespace: str,
    kind: str,
    name: str,
    query: History,
    known: IfNoneMatch = None,
) -> Response:
    """All events and attempts of an object, or of a whole job. Deleted objects keep their history."""
    ref = find_subject(served.cluster, kind, namespace, name)
    # If the path names a gang without Pods, a job may stand for it. The answer is then that job's history.
    job = find_job_for_path(request, served.cluster, ref, Purpose.HISTORY, at=None, subresources=["history"])
    if job is None:
        return _history_response(request, served.cluster, ref, query, known)
    response = _history_response(request, served.cluster, job.ref, query, known)
    return with_location_of_job(request, response, job.ref)


@router.get("/{kind}/{name}/history", **_HISTORY)
@skipping_damage()
def history_cluster_wide(
    request: Request, served: ExistingCluster, kind: str, name: str, query: History, known: IfNoneMatch = None
) -> Response:
    """All events and attempts of a node or another cluster-scoped object."""
    ref = Ref(parse_history_kind(kind, namespaced=False).name, "", name)
    return _history_response(request, served.cluster, ref, query, known)


def find_subject(cluster: ClusterView, kind: str, namespace: str, name: str) -> Ref:
    """Return the object or the job that a path with a namespace names. Raises NotFound."""
    if find_kind(kind) is None and find_recorded_kind(kind) is None:
        return find_job(cluster, kind, namespace, name)  # a job can be of any kind, also of an unknown one
    # The object is not looked up in the State, since it keeps its history when it is deleted.
    return Ref(parse_history_kind(kind, namespaced=True).name, namespace, name)


def find_job(cluster: ClusterView, kind: str, namespace: str, name: str) -> Ref:
    """Return the job of that kind and name, also if only its Pods are left. Raises NotFound."""
    cluster.refresh_if_empty()
    with state_as_of(cluster, None) as (state, _):
        found = find_job_in_path(cluster, state, Ref(kind, namespace, name))
    if isinstance(found, Ref):
        return found
    # Only Pods and groups of the job were found. The log shows their owners, and so the job's exact kind.
    first_child = Ref.parse(found[0].subject)
    return find_owning_job(cluster, first_child, kind, name)


def _history_response(
    request: Request, cluster: ClusterView, ref: Ref, query: HistoryQuery, if_none_match: str | None
) -> Response:
    question = query.to_question(cluster)
    # A middleware hides other tenants' objects in stored events. Sentences must be built without their names.
    sees = make_visibility_predicate(request.scope)
    match query.view:
        case "story":
            return json_reply(read_story_page(cluster, ref, question, sees=sees))
        case "entries":
            is_shown = partial(_is_event_shown, request)
            return json_reply(read_entry_page(cluster, ref, question, is_shown=is_shown, sees=sees))
        case None:
            return _stored_events_response(read_event_page(cluster, ref, question), if_none_match)


def _is_event_shown(request: Request, stored: StoredEvent) -> bool:
    return visible_event(request, stored) is not None


def _stored_events_response(page: EventPage, if_none_match: str | None) -> Response:
    if page.notes:  # no ETag, so that no client keeps the page after a repair
        return raw_json_reply(encode_log_page(page.items, next=page.next, notes=page.notes))
    tag = _page_etag(page.items, more=page.next is not None)
    if _etag_matches(if_none_match, tag):
        return Response(status_code=304, headers={"ETag": tag})
    reply = raw_json_reply(encode_log_page(page.items, next=page.next))
    reply.headers["ETag"] = tag
    return reply


def _etag_matches(if_none_match: str | None, tag: str) -> bool:
    """Whether `tag` is in If-None-Match (RFC 9110 §13.1.2)."""
    if if_none_match is None:
        return False
    if if_none_match.strip() == "*":
        return True
    return tag in if_none_match  # a tag has its quotes, so it cannot match a part of another tag in the list


def _page_etag(page: Sequence[StoredEvent], *, more: bool) -> str:
    """Return the ETag of a history page, without hashing its bytes.

    The hash of its newest event covers all earlier events, also in a log that was restored from a backup. The
    first position changes with a prune. `more` is in it because a full page gets a `next` when the log grows.
    """
    if not page:
        return '"0"'
    first, last = page[0], page[-1]
    newest = first if first.position > last.position else last  # a page can have either order
    return f'"{first.position}-{newest.hash.hex()}-{more:d}"'
