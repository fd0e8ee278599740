"""A fast path for the most frequent requests: creating one object, and reading one object as it is now.

It gives the same answers as FastAPI's routes, which are also in the OpenAPI document. The routes handle all
other requests: with query parameters, for a cluster that is not open yet, or for another media type.

Matching routes and resolving dependencies cost much of a request's CPU time, during which no other thread can
schedule. A new rule belongs in the functions that both ways call, never in a route.
"""

import re
from collections.abc import Awaitable, Callable
from typing import Final

from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

from ganger.api.access import CLUSTER_KEY, user_access_of
from ganger.api.bodies import read_manifest
from ganger.api.body_turns import body_turn_of
from ganger.api.clusters import Clusters
from ganger.api.errors import handle_ganger_error
from ganger.api.kubernetes import writing
from ganger.api.kubernetes.media_types import OBJECT_SHAPES, Shape, preferred_shape
from ganger.api.kubernetes.reading import StateAndTime, get_object
from ganger.api.kubernetes.resource import Resource, stored_resources
from ganger.api.kubernetes.unknown_fields import FieldValidation, parse_field_validation
from ganger.api.replies import json_reply
from ganger.api.served_cluster import ServedCluster
from ganger.domain.errors import GangerError

_PATH: Final = re.compile(r"(/api/v1|/apis/[^/]+/[^/]+)(?:/namespaces/([^/]+))?/([^/]+)(?:/([^/]+))?")

_Handler = Callable[[Request], Awaitable[Response]]


class FastPath:
    """Middleware that answers simple creates and gets, and passes all other requests to `app`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        self._resources = {
            (each.root, each.kind.plural, each.kind.namespaced): each for each in stored_resources()
        }

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        answer = self._find_handler(scope)
        if answer is None:
            await self._app(scope, receive, send)
            return
        request = Request(scope, receive)
        try:
            response = await answer(request)
        except GangerError as error:
            response = await handle_ganger_error(request, error)
        await response(scope, receive, send)

    def _find_handler(self, scope: Scope) -> _Handler | None:
        """Return the fast handler for a simple create or get; None for any other request."""
        if scope["type"] != "http" or scope["query_string"]:
            return None
        match = _PATH.fullmatch(scope["path"])
        if match is None:
            return None
        root, namespace, plural, name = match.groups()
        resource = self._resources.get((root, plural, namespace is not None))
        clusters: Clusters = scope["app"].state.clusters
        served = clusters.get_if_open(scope.get(CLUSTER_KEY, clusters.default))
        if resource is None or served is None:
            return None
        if preferred_shape(Request(scope), OBJECT_SHAPES) is not Shape.PLAIN:
            return None
        if scope["method"] == "POST" and name is None:
            return _make_create_handler(served, resource, namespace)
        if scope["method"] == "GET" and name is not None and served.has_events:
            return _make_get_handler(served, resource, namespace, name)
        return None


def _make_create_handler(served: ServedCluster, resource: Resource, namespace: str | None) -> _Handler:
    unknown = FieldValidation(resource, parse_field_validation(None))

    async def create(request: Request) -> Response:
        manifest = await read_manifest(request, resource.kind, resource.api_version)
        as_user = served.as_user(user_access_of(request).user)
        return await writing.create(
            as_user, unknown, namespace, manifest, body_turn_of(request), dry_run=False
        )

    return create


def _make_get_handler(
    served: ServedCluster, resource: Resource, namespace: str | None, name: str
) -> _Handler:
    def read() -> Response:
        return json_reply(get_object(served.cluster, resource, namespace, name, StateAndTime()))

    async def read_in_thread(_: Request) -> Response:
        return await run_in_threadpool(read)

    return read_in_thread
