"""The routes of Kubernetes Events, in both of their APIs. They can only be read."""

from bisect import bisect_right
from collections.abc import Callable
from functools import cache
from typing import Annotated, Any

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.concurrency_limits import LogScanRoute
from ganger.api.errors import MethodNotAllowed
from ganger.api.kubernetes.answer_format import AnswerFormat
from ganger.api.kubernetes.listing import (
    ContinueToken,
    FieldSelector,
    ListPage,
    decode_continue_token,
    matches_field_selector,
    parse_field_selector,
    parse_label_selector,
    required_field_value,
)
from ganger.api.kubernetes.reading import (
    GetQuery,
    ListQuery,
    StateAndTime,
    page_to_list_body,
    paged_list_key,
    requested_moment,
    validate_list_options,
)
from ganger.api.kubernetes.refused_options import refuse_options
from ganger.api.kubernetes.resource import CORE_EVENTS, GROUP_EVENTS, Resource
from ganger.api.replies import json_reply
from ganger.api.schemas import Object, ObjectList, openapi_responses
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.url_parameters import check_not_future
from ganger.domain.kube.kinds import not_found_error
from ganger.history.kube_events import as_core_v1_event, as_events_k8s_io_v1, events_about_pod, recent_events
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.admission.label_selectors import matches_labels
from ganger.interpreting.describing.kube_events import KubeEvent
from ganger.worker.cluster_view import ClusterView

_ERROR_CODES = (400, 404, 405, 406, 410, 422, 429)

Get = Annotated[GetQuery, Query()]
List = Annotated[ListQuery, Query()]


@cache
def event_routers() -> list[APIRouter]:
    return [_build_router(CORE_EVENTS), _build_router(GROUP_EVENTS)]


def _build_router(resource: Resource) -> APIRouter:
    router = APIRouter(tags=[resource.api_version], route_class=LogScanRoute)

    def list_response(
        request: Request, served: ServedCluster, namespace: str | None, query: ListQuery
    ) -> Response:
        refuse_options(request, "list")
        _validate_list_query(query)
        answer = AnswerFormat(request, served.cluster, resource, is_list=True)
        then = moment_from_query(served.cluster, query)
        found = _list_events(served, resource, namespace, query, then)
        return json_reply(answer.list_body(found, StateAndTime(now=then.now)))

    @router.get(
        resource.collection, summary="List events", responses=openapi_responses(ObjectList, *_ERROR_CODES)
    )
    def list_them(request: Request, served: ExistingCluster, namespace: str, query: List) -> Response:
        return list_response(request, served, namespace, query)

    @router.get(
        resource.everywhere,
        summary="List events of all namespaces",
        responses=openapi_responses(ObjectList, *_ERROR_CODES),
    )
    def list_all(request: Request, served: ExistingCluster, query: List) -> Response:
        return list_response(request, served, None, query)

    @router.get(resource.item, summary="Read an Event", responses=openapi_responses(Object, *_ERROR_CODES))
    def read(request: Request, served: ExistingCluster, namespace: str, name: str, query: Get) -> Response:
        refuse_options(request, "get")
        answer = AnswerFormat(request, served.cluster, resource, is_list=False)
        then = moment_from_query(served.cluster, query)
        found = _get_event(served.cluster, resource, namespace, name, then)
        return json_reply(answer.objects([found], StateAndTime(now=then.now))[0])

    return router


def _validate_list_query(query: ListQuery) -> None:
    """Raise MethodNotAllowed for a watch request, and Invalid for invalid list options."""
    if query.watch:
        raise MethodNotAllowed(
            "Events cannot be watched, since they are computed from the log: list them again"
        )
    validate_list_options(query)


def moment_from_query(cluster: ClusterView, query: GetQuery) -> Moment:
    """Return the point in the log up to which to read Events. Raises Expired (future) or BadRequest."""
    if isinstance(query, ListQuery) and query.resume:
        resume = decode_continue_token(query.resume)
        check_not_future(cluster, resume.position, "continue")
        return Moment(resume.position, resume.now)
    exact = isinstance(query, ListQuery) and query.resource_version_match == "Exact"
    selected = requested_moment(cluster, query.at, query.resource_version, exact=exact)
    return selected or Moment(cluster.log.head().position, present_time(cluster))


def _get_event(
    cluster: ClusterView, resource: Resource, namespace: str, name: str, then: Moment
) -> dict[str, Any]:
    """Return a Kubernetes Event by name as of the given moment, with no age limit. Raises NotFound."""
    for event in events_about_pod(cluster, f"{namespace}/{name.rpartition('.')[0]}", until=then.position):
        if event.name == name:
            return _event_formatter(resource)(event)
    raise not_found_error(resource.kind, name)


def _list_events(
    served: ServedCluster, resource: Resource, namespace: str | None, query: ListQuery, then: Moment
) -> dict[str, Any]:
    """Return an `EventList` as of the given moment, sorted by namespace and name. Raises BadRequest.

    It has the Events of the last hour, or all Events of a Pod if the field selector names one. Those of a
    paged list are kept until its last page.
    """
    cluster, kept = served.cluster, served.lists.paged_events
    key = paged_list_key(cluster, resource, namespace, query, *then)
    events = kept.get(key) or _selected_events(cluster, resource, namespace, query, then)
    after = decode_continue_token(query.resume).key if query.resume else ""
    start = bisect_right(events, after, key=_event_key)
    end = start + query.limit if query.limit else len(events)
    items = list(map(_event_formatter(resource), events[start:end]))
    if end >= len(events):
        kept.discard(key)
        return page_to_list_body(ListPage(items, then.position), resource)
    kept.put(key, events)
    resume = ContinueToken(then.position, _event_key(events[end - 1]), then.now)
    is_filtered = bool(query.label_selector or query.field_selector)
    remaining = None if is_filtered else len(events) - end
    return page_to_list_body(ListPage(items, then.position, resume, remaining), resource)


def _selected_events(
    cluster: ClusterView, resource: Resource, namespace: str | None, query: ListQuery, then: Moment
) -> list[KubeEvent]:
    labels = parse_label_selector(query.label_selector)
    fields = parse_field_selector(query.field_selector, resource.kind.qualified_name)
    if not matches_labels(labels, {}):
        return []
    candidates = _candidate_events(cluster, resource, namespace, fields, then)
    events = [each for each in candidates if namespace in (None, each.namespace)]
    if fields:
        form = _event_formatter(resource)
        events = [each for each in events if matches_field_selector(fields, form(each))]
    return sorted(events, key=_event_key)


def _candidate_events(
    cluster: ClusterView, resource: Resource, namespace: str | None, fields: FieldSelector, then: Moment
) -> list[KubeEvent]:
    """Return all Events of the Pod that the field selector names, else the recent ones."""
    about = "regarding" if resource is GROUP_EVENTS else "involvedObject"
    name = required_field_value(fields, f"{about}.name")
    place = namespace or required_field_value(fields, f"{about}.namespace")
    if name and place:
        return events_about_pod(cluster, f"{place}/{name}", until=then.position)
    return recent_events(cluster, now=then.now, until=then.position)


def _event_formatter(resource: Resource) -> Callable[[KubeEvent], dict[str, Any]]:
    return as_events_k8s_io_v1 if resource is GROUP_EVENTS else as_core_v1_event


def _event_key(event: KubeEvent) -> str:
    return f"{event.namespace}/{event.name}"
