"""The routes of objects at Kubernetes' paths: create, get, list, watch, replace, patch and delete."""

from collections.abc import Mapping
from functools import cache, partial
from typing import Annotated, Any, Final

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field
from starlette.concurrency import run_in_threadpool

from ganger.api.bodies import MEDIA_TYPES, read_manifest, read_object
from ganger.api.clusters import Existing, PerhapsNew, Served
from ganger.api.concurrency_limits import MANY, PastRoute, asks_for_past, slots_of
from ganger.api.kubernetes import writing
from ganger.api.kubernetes.listing import list_objects
from ganger.api.kubernetes.patches import JSON_PATCH, PATCH_TYPES, Change, read_patch
from ganger.api.kubernetes.reading import (
    GetQuery,
    ListQuery,
    Selectors,
    check_list,
    get_object,
    list_body,
    selection_of,
    view_of,
)
from ganger.api.kubernetes.resource import Resource, resources
from ganger.api.kubernetes.tables import Tables
from ganger.api.kubernetes.unknown_fields import MODES, UnknownFields, mode_of
from ganger.api.kubernetes.watch_start import watch_reply
from ganger.api.kubernetes.writing import by_manifest, read_options
from ganger.api.schemas import Object, ObjectList, answers
from ganger.domain.kube.kinds import NODE, POD, POD_GROUP, Kind

_SCHEMAS = {JSON_PATCH: {"type": "array", "items": {"type": "object"}}}
"""Schemas of bodies that are not objects."""

DRY_RUN = "`All`: validate, and change nothing"
GRACE = "0: at once; default: that of the object"

_READ = (400, 404, 410, 422, 429)
_WRITE = (400, 403, 404, 409, 413, 415, 422)

Get = Annotated[GetQuery, Query()]
List = Annotated[ListQuery, Query()]
DryRun = Annotated[list[str] | None, Query(alias="dryRun", description=DRY_RUN)]
Grace = Annotated[int | None, Query(alias="gracePeriodSeconds", description=GRACE)]

# The request bodies in the OpenAPI document. Together they are a gang that starts.
EXAMPLES: Final[Mapping[Kind, dict[str, Any]]] = {
    NODE: {
        "metadata": {"name": "gpu-1"},
        "status": {"allocatable": {"cpu": "32", "memory": "256Gi", "nvidia.com/gpu": "8", "pods": "110"}},
    },
    POD_GROUP: {"metadata": {"name": "train"}, "spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}},
    POD: {
        "metadata": {"generateName": "train-"},
        "spec": {
            "schedulingGroup": {"podGroupName": "train"},
            "containers": [
                {"name": "main", "image": "train:1", "resources": {"limits": {"nvidia.com/gpu": "4"}}}
            ],
        },
    },
}
"""Without `apiVersion` and `kind`, which each route adds. The Pod is sent twice, and gets two names."""


class WriteQuery(BaseModel):
    """The parameters of a request that creates, replaces or patches an object."""

    dry_run: list[str] | None = Field(None, alias="dryRun", description=DRY_RUN)
    field_validation: str | None = Field(
        None,
        alias="fieldValidation",
        description=f"for unknown fields: {', '.join(MODES)}; default: `Warn`",
    )


class ClearQuery(Selectors):
    """The parameters of a request that deletes the objects of a list."""

    dry_run: list[str] | None = Field(None, alias="dryRun", description=DRY_RUN)
    grace_period_seconds: int | None = Field(None, alias="gracePeriodSeconds", description=GRACE)


Clearing = Annotated[ClearQuery, Query()]
Options = Annotated[WriteQuery, Query()]


@cache
def routers() -> list[APIRouter]:
    """The routes of all kinds, in all their versions."""
    return [_router(resource) for resource in resources()]


def _router(resource: Resource) -> APIRouter:
    router = APIRouter(tags=[resource.api_version], route_class=PastRoute)
    _add_lists(router, resource)
    _add_read(router, resource, resource.item, f"a {resource.kind.name}")
    _add_writing(router, resource)
    if resource.has_status:
        called = f"the status of a {resource.kind.name}"
        _add_read(router, resource, f"{resource.item}/status", called)
        _add_replacing(router, resource, f"{resource.item}/status", called, status=True)
    return router


def _add_lists(router: APIRouter, resource: Resource) -> None:
    documented: dict[str, Any] = {"responses": answers(ObjectList, *_READ)}
    plural = resource.kind.plural

    @router.get(resource.collection, summary=f"List {plural}", openapi_extra=_extra(resource), **documented)
    async def list_them(request: Request, served: Existing, query: List) -> Response:
        return await _list(request, served, resource, _namespace(request), query)

    if resource.kind.namespaced:

        @router.get(resource.everywhere, summary=f"List {plural} of all namespaces", **documented)
        async def list_all(request: Request, served: Existing, query: List) -> Response:
            return await _list(request, served, resource, None, query)


async def _list(
    request: Request, served: Served, resource: Resource, namespace: str | None, query: ListQuery
) -> Response:
    """The answer for a list or a watch; a long list needs a slot."""
    listed = partial(_listed, request, served, resource, namespace, query)
    if asks_for_past(request) or not _is_long(served.cluster.count(resource.kind), query):
        return await run_in_threadpool(listed)
    async with slots_of(request).lists.taken(request):
        return await run_in_threadpool(listed)


def _is_long(count: int, query: ListQuery) -> bool:
    """Whether a list of `count` objects may have to read more than `MANY` of them."""
    selects = query.label_selector or query.field_selector
    return count > MANY and (bool(selects) or not 0 < query.limit <= MANY)


def _listed(
    request: Request, served: Served, resource: Resource, namespace: str | None, query: ListQuery
) -> Response:
    tables = Tables(request)
    if query.watch:
        return watch_reply(served, resource, namespace, query, tables)
    check_list(query)
    view = view_of(served.cluster, query)
    listed = list_body(served.cluster, resource, namespace, query, view)
    return tables.list_reply(served.cluster, resource, listed, view)


def _add_read(router: APIRouter, resource: Resource, path: str, called: str) -> None:
    """GET of an object. For its status the answer is the same."""

    @router.get(
        path,
        summary=f"Read {called}",
        responses=answers(Object, *_READ),
        openapi_extra=_extra(resource),
    )
    def read(request: Request, served: Existing, name: str, query: Get) -> Response:
        view = view_of(served.cluster, query)
        shown = get_object(served.cluster, resource, _namespace(request), name, view)
        return Tables(request).reply(served.cluster, resource, shown, view)


def _add_writing(router: APIRouter, resource: Resource) -> None:
    kind = resource.kind

    @router.post(
        resource.collection,
        status_code=201,
        summary=f"Create a {kind.name}",
        responses=answers(Object, *_WRITE, code=201),
        openapi_extra=_extra(resource, body=MEDIA_TYPES, example=EXAMPLES.get(kind)),
    )
    async def create(request: Request, served: PerhapsNew, options: Options) -> Response:
        manifest = await read_manifest(request, kind, resource.api_version)
        unknown = UnknownFields(resource, mode_of(options.field_validation))
        dry = writing.is_dry_run(options.dry_run)
        return await writing.create(served, unknown, _namespace(request), manifest, dry_run=dry)

    _add_replacing(router, resource, resource.item, f"a {kind.name}", status=False)
    if "deletecollection" in resource.verbs:
        _add_clearing(router, resource)

    @router.delete(
        resource.item,
        summary=f"Delete a {kind.name}",
        responses=answers(Object, *_WRITE),
        openapi_extra=_extra(resource, body=MEDIA_TYPES),
    )
    async def delete(
        request: Request, served: Existing, name: str, dry_run: DryRun = None, grace: Grace = None
    ) -> Response:
        options = read_options(await read_object(request), grace=grace)
        dry = writing.is_dry_run([*options.dry_run, *(dry_run or ())])
        return await writing.delete(served, resource, _namespace(request), name, options, dry_run=dry)


def _add_clearing(router: APIRouter, resource: Resource) -> None:
    @router.delete(
        resource.collection,
        summary=f"Delete {resource.kind.plural}",
        responses=answers(ObjectList, *_WRITE),
        openapi_extra=_extra(resource, body=MEDIA_TYPES),
    )
    async def clear(request: Request, served: Existing, query: Clearing) -> Response:
        options = read_options(await read_object(request), grace=query.grace_period_seconds)
        dry = writing.is_dry_run([*options.dry_run, *(query.dry_run or ())])
        selection = selection_of(resource, _namespace(request), query)
        found = await run_in_threadpool(list_objects, served.cluster, selection)
        return await writing.delete_all(served, resource, found, options, dry_run=dry)


def _add_replacing(router: APIRouter, resource: Resource, path: str, called: str, *, status: bool) -> None:
    """PUT and PATCH of objects, or with `status` only of their status."""
    kind = resource.kind

    async def answer(
        request: Request, served: Served, name: str, options: WriteQuery, change: Change, patch: str | None
    ) -> Response:
        unknown = UnknownFields(resource, mode_of(options.field_validation), patch)
        dry = writing.is_dry_run(options.dry_run)
        place = _namespace(request)
        return await writing.replace(served, unknown, place, name, change, status=status, dry_run=dry)

    @router.put(
        path,
        summary=f"Replace {called}",
        responses=answers(Object, *_WRITE),
        openapi_extra=_extra(resource, body=MEDIA_TYPES),
    )
    async def replace(request: Request, served: Existing, name: str, options: Options) -> Response:
        manifest = await read_manifest(request, kind, resource.api_version)
        return await answer(request, served, name, options, by_manifest(manifest, name), None)

    @router.patch(
        path,
        summary=f"Patch {called}",
        responses=answers(Object, *_WRITE),
        openapi_extra=_extra(resource, body=PATCH_TYPES),
    )
    async def patch(request: Request, served: Existing, name: str, options: Options) -> Response:
        patch = await read_patch(request, kind)
        return await answer(request, served, name, options, patch.change, patch.text)


def _namespace(request: Request) -> str | None:
    """The namespace in the path; None for a cluster-wide kind. It is not a parameter of the routes'
    functions, since only some of the paths have it."""
    namespace: str | None = request.path_params.get("namespace")
    return namespace


def _extra(
    resource: Resource, *, body: tuple[str, ...] = (), example: dict[str, Any] | None = None
) -> dict[str, Any]:
    """Additions to the OpenAPI document: the namespace in the path, and the body."""
    extra: dict[str, Any] = {}
    if resource.kind.namespaced:
        namespace = {"name": "namespace", "in": "path", "required": True, "schema": {"type": "string"}}
        extra["parameters"] = [namespace]
    if body:
        shown = {} if example is None else {"example": resource.shown(example)}
        content = {
            media_type: {"schema": _SCHEMAS.get(media_type, {"type": "object"}), **shown}
            for media_type in body
        }
        extra["requestBody"] = {"content": content}
    return extra
