"""The routes of Kubernetes Events, in both of their APIs. They can only be read."""

from collections.abc import Callable
from functools import cache
from typing import Annotated, Any

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.clusters import Existing, Served
from ganger.api.concurrency_limits import ScanRoute
from ganger.api.errors import MethodNotAllowed
from ganger.api.kubernetes.listing import (
    Continue,
    FieldSelector,
    ListPage,
    decode_continue,
    only_value,
    parse_fields,
    parse_labels,
    selects_fields,
)
from ganger.api.kubernetes.reading import GetQuery, ListQuery, View, body_of, check_list, selected_moment
from ganger.api.kubernetes.resource import CORE_EVENTS, GROUP_EVENTS, Resource
from ganger.api.kubernetes.tables import Tables
from ganger.api.queries import check_reached
from ganger.api.schemas import Object, ObjectList, answers
from ganger.domain.admission.label_selectors import selects
from ganger.domain.describing.kube_events import KubeEvent
from ganger.domain.kube.kinds import not_found
from ganger.history.kube_events import as_core, as_events_k8s_io, events_about, recent_events
from ganger.history.times.moments import Moment
from ganger.worker.cluster import Cluster

_ANSWERS = (400, 404, 405, 410, 422, 429)

Get = Annotated[GetQuery, Query()]
List = Annotated[ListQuery, Query()]


@cache
def routers() -> list[APIRouter]:
    """The routes of Events in each of their APIs."""
    return [_router(CORE_EVENTS), _router(GROUP_EVENTS)]


def _router(resource: Resource) -> APIRouter:
    router = APIRouter(tags=[resource.api_version], route_class=ScanRoute)

    def listed(request: Request, served: Served, namespace: str | None, query: ListQuery) -> Response:
        _check_events_list(query)
        then = moment_of(served.cluster, query)
        found = _list_events(served.cluster, resource, namespace, query, then)
        return Tables(request).list_reply(served.cluster, resource, found, View(now=then.now))

    @router.get(resource.collection, summary="List events", responses=answers(ObjectList, *_ANSWERS))
    def list_them(request: Request, served: Existing, namespace: str, query: List) -> Response:
        return listed(request, served, namespace, query)

    @router.get(
        resource.everywhere,
        summary="List events of all namespaces",
        responses=answers(ObjectList, *_ANSWERS),
    )
    def list_all(request: Request, served: Existing, query: List) -> Response:
        return listed(request, served, None, query)

    @router.get(resource.item, summary="Read an Event", responses=answers(Object, *_ANSWERS))
    def read(request: Request, served: Existing, namespace: str, name: str, query: Get) -> Response:
        then = moment_of(served.cluster, query)
        found = _get_event(served.cluster, resource, namespace, name, then)
        return Tables(request).reply(served.cluster, resource, found, View(now=then.now))

    return router


def _check_events_list(query: ListQuery) -> None:
    """Raise MethodNotAllowed for a watch, Invalid as for other lists."""
    if query.watch:
        raise MethodNotAllowed(
            "Events cannot be watched, since they are computed from the log: list them again"
        )
    check_list(query)


def moment_of(cluster: Cluster, query: GetQuery) -> Moment:
    """The moment up to which `query` selects Events. Raises Expired for the future, BadRequest."""
    if isinstance(query, ListQuery) and query.resume:
        resume = decode_continue(query.resume)
        check_reached(cluster, resume.position, "continue")
        return Moment(resume.position, resume.now)
    exact = isinstance(query, ListQuery) and query.resource_version_match == "Exact"
    selected = selected_moment(cluster, query.at, query.resource_version, exact=exact)
    return selected or Moment(cluster.log.head().position, cluster.clock.now())


def _get_event(
    cluster: Cluster, resource: Resource, namespace: str, name: str, then: Moment
) -> dict[str, Any]:
    """The Event as it was at `then`, however old it is. Raises NotFound."""
    for event in events_about(cluster, f"{namespace}/{name.rpartition('.')[0]}", until=then.position):
        if event.name == name:
            return _form(resource)(event)
    raise not_found(resource.kind, name)


def _list_events(
    cluster: Cluster, resource: Resource, namespace: str | None, query: ListQuery, then: Moment
) -> dict[str, Any]:
    """An `EventList` as of `then`, by namespace and name: of the last hour, or all of a Pod that the fields
    name. Raises BadRequest."""
    labels = parse_labels(query.label_selector)
    fields = parse_fields(query.field_selector, resource.kind.qualified)
    resume = decode_continue(query.resume) if query.resume else None
    form = _form(resource)
    shown = [
        manifest
        for event in sorted(_candidates(cluster, resource, namespace, fields, then), key=_key)
        if (resume is None or _key(event) > resume.key)
        and namespace in (None, event.namespace)
        and selects(labels, {})
        and selects_fields(fields, manifest := form(event))
    ]
    return body_of(_page(shown, then, query.limit, counted=not (labels or fields)), resource)


def _candidates(
    cluster: Cluster, resource: Resource, namespace: str | None, fields: FieldSelector, then: Moment
) -> list[KubeEvent]:
    """The Events that the fields may select."""
    about = "regarding" if resource is GROUP_EVENTS else "involvedObject"
    name = only_value(fields, f"{about}.name")
    place = namespace or only_value(fields, f"{about}.namespace")
    if name and place:
        return events_about(cluster, f"{place}/{name}", until=then.position)
    return recent_events(cluster, now=then.now, until=then.position)


def _page(shown: list[dict[str, Any]], then: Moment, limit: int, *, counted: bool) -> ListPage:
    if not limit or len(shown) <= limit:
        return ListPage(shown, then.position)
    last = shown[limit - 1]["metadata"]
    resume = Continue(then.position, f"{last['namespace']}/{last['name']}", then.now)
    return ListPage(shown[:limit], then.position, resume, len(shown) - limit if counted else None)


def _form(resource: Resource) -> Callable[[KubeEvent], dict[str, Any]]:
    return as_events_k8s_io if resource is GROUP_EVENTS else as_core


def _key(event: KubeEvent) -> str:
    return f"{event.namespace}/{event.name}"
