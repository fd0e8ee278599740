"""The routes of Kubernetes Events, in both of their APIs. They can only be read."""

from collections.abc import Callable
from functools import cache
from typing import Annotated, Any

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.clusters import ExistingCluster, ServedCluster
from ganger.api.concurrency_limits import LogScanRoute
from ganger.api.errors import MethodNotAllowed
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
    requested_moment,
    validate_list_options,
)
from ganger.api.kubernetes.resource import CORE_EVENTS, GROUP_EVENTS, Resource
from ganger.api.kubernetes.tables import TableFormat
from ganger.api.schemas import Object, ObjectList, openapi_responses
from ganger.api.url_parameters import check_not_future
from ganger.domain.admission.label_selectors import matches_labels
from ganger.domain.describing.kube_events import KubeEvent
from ganger.domain.kube.kinds import not_found_error
from ganger.history.kube_events import as_core_v1_event, as_events_k8s_io_v1, events_about_pod, recent_events
from ganger.history.times.moments import Moment
from ganger.worker.cluster import Cluster

_ERROR_CODES = (400, 404, 405, 410, 422, 429)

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
        _validate_list_query(query)
        then = moment_from_query(served.cluster, query)
        found = _list_events(served.cluster, resource, namespace, query, then)
        return TableFormat(request).list_reply(served.cluster, resource, found, StateAndTime(now=then.now))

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
        then = moment_from_query(served.cluster, query)
        found = _get_event(served.cluster, resource, namespace, name, then)
        return TableFormat(request).object_reply(served.cluster, resource, found, StateAndTime(now=then.now))

    return router


def _validate_list_query(query: ListQuery) -> None:
    """Raise MethodNotAllowed for a watch request, and Invalid for invalid list options."""
    if query.watch:
        raise MethodNotAllowed(
            "Events cannot be watched, since they are computed from the log: list them again"
        )
    validate_list_options(query)


def moment_from_query(cluster: Cluster, query: GetQuery) -> Moment:
    """Return the point in the log up to which to read Events. Raises Expired (future) or BadRequest."""
    if isinstance(query, ListQuery) and query.resume:
        resume = decode_continue_token(query.resume)
        check_not_future(cluster, resume.position, "continue")
        return Moment(resume.position, resume.now)
    exact = isinstance(query, ListQuery) and query.resource_version_match == "Exact"
    selected = requested_moment(cluster, query.at, query.resource_version, exact=exact)
    return selected or Moment(cluster.log.head().position, cluster.clock.now())


def _get_event(
    cluster: Cluster, resource: Resource, namespace: str, name: str, then: Moment
) -> dict[str, Any]:
    """Return a Kubernetes Event by name as of the given moment, with no age limit. Raises NotFound."""
    for event in events_about_pod(cluster, f"{namespace}/{name.rpartition('.')[0]}", until=then.position):
        if event.name == name:
            return _event_formatter(resource)(event)
    raise not_found_error(resource.kind, name)


def _list_events(
    cluster: Cluster, resource: Resource, namespace: str | None, query: ListQuery, then: Moment
) -> dict[str, Any]:
    """Return an `EventList` as of the given moment, sorted by namespace and name. Raises BadRequest.

    It has the Events of the last hour, or all Events of a Pod if the field selector names one.
    """
    labels = parse_label_selector(query.label_selector)
    fields = parse_field_selector(query.field_selector, resource.kind.qualified_name)
    resume = decode_continue_token(query.resume) if query.resume else None
    form = _event_formatter(resource)
    shown = [
        manifest
        for event in sorted(_candidate_events(cluster, resource, namespace, fields, then), key=_event_key)
        if (resume is None or _event_key(event) > resume.key)
        and namespace in (None, event.namespace)
        and matches_labels(labels, {})
        and matches_field_selector(fields, manifest := form(event))
    ]
    return page_to_list_body(_paginate(shown, then, query.limit, counted=not (labels or fields)), resource)


def _candidate_events(
    cluster: Cluster, resource: Resource, namespace: str | None, fields: FieldSelector, then: Moment
) -> list[KubeEvent]:
    """Return all Events of the Pod that the field selector names, else the recent ones."""
    about = "regarding" if resource is GROUP_EVENTS else "involvedObject"
    name = required_field_value(fields, f"{about}.name")
    place = namespace or required_field_value(fields, f"{about}.namespace")
    if name and place:
        return events_about_pod(cluster, f"{place}/{name}", until=then.position)
    return recent_events(cluster, now=then.now, until=then.position)


def _paginate(shown: list[dict[str, Any]], then: Moment, limit: int, *, counted: bool) -> ListPage:
    if not limit or len(shown) <= limit:
        return ListPage(shown, then.position)
    last = shown[limit - 1]["metadata"]
    resume = ContinueToken(then.position, f"{last['namespace']}/{last['name']}", then.now)
    return ListPage(shown[:limit], then.position, resume, len(shown) - limit if counted else None)


def _event_formatter(resource: Resource) -> Callable[[KubeEvent], dict[str, Any]]:
    return as_events_k8s_io_v1 if resource is GROUP_EVENTS else as_core_v1_event


def _event_key(event: KubeEvent) -> str:
    return f"{event.namespace}/{event.name}"
