"""The routes of Kubernetes Events, in both of their APIs. They can only be read."""

from functools import cache
from typing import Annotated

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response

from ganger.api.clusters import Existing, Served
from ganger.api.concurrency_limits import ScanRoute
from ganger.api.kubernetes.kube_events import check_events_list, get_event, list_events, moment_of
from ganger.api.kubernetes.reading import GetQuery, ListQuery, View
from ganger.api.kubernetes.resource import CORE_EVENTS, GROUP_EVENTS, Resource
from ganger.api.kubernetes.tables import Tables
from ganger.api.schemas import Object, ObjectList, answers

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
        check_events_list(query)
        then = moment_of(served.cluster, query)
        found = list_events(served.cluster, resource, namespace, query, then)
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
        found = get_event(served.cluster, resource, namespace, name, then)
        return Tables(request).reply(served.cluster, resource, found, View(now=then.now))

    return router
