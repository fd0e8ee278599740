"""The routes of objects at Kubernetes' paths: create, get, list, watch, replace, patch and delete."""

from functools import cache, partial
from typing import Annotated, Any

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from pydantic import BaseModel, Field
from starlette.concurrency import run_in_threadpool

from ganger.api.answer_parts import LIST_THREADS
from ganger.api.bodies import json_size, parse_body_object, read_manifest
from ganger.api.body_turns import SMALL_BODY_BYTES, body_turn_of
from ganger.api.concurrency_limits import (
    LARGE_LIST_SIZE,
    PastStateRoute,
    concurrency_limits_of,
    needs_past_state,
)
from ganger.api.kubernetes import writing
from ganger.api.kubernetes.answer_format import AnswerFormat
from ganger.api.kubernetes.delete_options import (
    DeleteOneQuery,
    DeleteQuery,
    parse_delete_options,
    refuse_if_dependents,
)
from ganger.api.kubernetes.listing import Lister, ListPage
from ganger.api.kubernetes.long_lists import whole_list_reply
from ganger.api.kubernetes.media_types import Shape, require_plain_json
from ganger.api.kubernetes.object_schemas import (
    PATCH_BODY,
    UNTYPED_BODY,
    list_schema_name,
    object_request_body,
    object_schema_name,
)
from ganger.api.kubernetes.patches import Change, read_patch
from ganger.api.kubernetes.reading import (
    GetQuery,
    ListQuery,
    OpenList,
    Selectors,
    StateAndTime,
    get_object,
    page_to_list_body,
    parse_selection,
    read_list_page,
    resolve_state_and_time,
    validate_list_options,
)
from ganger.api.kubernetes.refused_options import refuse_options
from ganger.api.kubernetes.resource import Resource, stored_resources
from ganger.api.kubernetes.unknown_fields import MODES, FieldValidation, parse_field_validation
from ganger.api.kubernetes.watch_start import watch_reply
from ganger.api.kubernetes.writing import make_put_transform
from ganger.api.replies import json_reply
from ganger.api.schemas import Object, openapi_responses
from ganger.api.served_cluster import AnyCluster, ExistingCluster, LaggingCluster, ServedCluster
from ganger.api.url_parameters import DRY_RUN_HELP
from ganger.tables.table_facts import table_needs_cluster_state

_READ_ERRORS = (400, 404, 406, 410, 422, 429)
_WRITE_ERRORS = (400, 403, 404, 406, 409, 413, 415, 422, 429)

Get = Annotated[GetQuery, Query()]
List = Annotated[ListQuery, Query()]
DryRun = Annotated[list[str] | None, Query(alias="dryRun", description=DRY_RUN_HELP)]


class WriteQuery(BaseModel):
    """The parameters of a request that creates, replaces or patches an object."""

    dry_run: list[str] | None = Field(None, alias="dryRun", description=DRY_RUN_HELP)
    field_validation: str | None = Field(
        None,
        alias="fieldValidation",
        description=f"for unknown fields: {', '.join(MODES)}; default: `Warn`",
    )


class ClearQuery(DeleteQuery, Selectors):
    """The parameters of a request that deletes the objects of a list."""


Clearing = Annotated[ClearQuery, Query()]
Deleting = Annotated[DeleteOneQuery, Query()]
Options = Annotated[WriteQuery, Query()]


@cache
def object_routers() -> list[APIRouter]:
    return [_build_router(resource) for resource in stored_resources()]


def _build_router(resource: Resource) -> APIRouter:
    router = APIRouter(tags=[resource.api_version], route_class=PastStateRoute)
    _add_list_routes(router, resource)
    _add_get_route(router, resource, resource.item, f"a {resource.kind.name}")
    _add_write_routes(router, resource)
    if resource.has_status:
        called = f"the status of a {resource.kind.name}"
        _add_get_route(router, resource, f"{resource.item}/status", called)
        _add_put_and_patch_routes(router, resource, f"{resource.item}/status", called, status=True)
    return router


def _add_list_routes(router: APIRouter, resource: Resource) -> None:
    documented: dict[str, Any] = {"responses": openapi_responses(list_schema_name(resource), *_READ_ERRORS)}
    plural = resource.kind.plural

    @router.get(
        resource.collection, summary=f"List {plural}", openapi_extra=_openapi_extra(resource), **documented
    )
    async def list_them(request: Request, served: ExistingCluster, query: List) -> Response:
        return await _list_with_concurrency_limit(request, served, resource, _path_namespace(request), query)

    if resource.kind.namespaced:

        @router.get(resource.everywhere, summary=f"List {plural} of all namespaces", **documented)
        async def list_all(request: Request, served: ExistingCluster, query: List) -> Response:
            return await _list_with_concurrency_limit(request, served, resource, None, query)


async def _list_with_concurrency_limit(
    request: Request, served: ServedCluster, resource: Resource, namespace: str | None, query: ListQuery
) -> Response:
    listed = partial(_list_or_watch, request, served, resource, namespace, query)
    if needs_past_state(request):
        return await run_in_threadpool(listed)
    limits = concurrency_limits_of(request)
    is_expensive = _is_expensive_list_request(served.cluster.count(resource.kind), query)
    async with (limits.lists if is_expensive else limits.pages).acquire(request):
        return await run_in_threadpool(listed)


def _is_expensive_list_request(count: int, query: ListQuery) -> bool:
    """Return whether a list request may have to read more than `LARGE_LIST_SIZE` objects."""
    selects = query.label_selector or query.field_selector
    return count > LARGE_LIST_SIZE and (bool(selects) or not 0 < query.limit <= LARGE_LIST_SIZE)


def _list_or_watch(
    request: Request, served: ServedCluster, resource: Resource, namespace: str | None, query: ListQuery
) -> Response:
    refuse_options(request, "list")
    answer = AnswerFormat(request, served.cluster, resource, is_list=not query.watch)
    if query.watch:
        return watch_reply(request, served, resource, namespace, query, answer)
    validate_list_options(query)
    needs_state = answer.shape is Shape.TABLE and table_needs_cluster_state(resource.kind)
    opened = read_list_page(served, resource, namespace, query, needs_state=needs_state)
    if query.limit:
        return json_reply(answer.list_body(page_to_list_body(opened.page, resource), opened.view))
    if needs_state and opened.page.resume is not None and opened.view.state is None:
        with served.cluster.lock:  # the columns depend on the State, and all pages must have the same
            opened = opened._replace(view=StateAndTime(served.cluster.state.fork(share_pods=False)))
    form = partial(answer.list_body, view=opened.view)
    return whole_list_reply(request, resource, opened, form)


def _add_get_route(router: APIRouter, resource: Resource, path: str, called: str) -> None:
    """Add the GET route for an object, or for its `/status`, which also returns the whole object."""

    @router.get(
        path,
        summary=f"Read {called}",
        responses=openapi_responses(object_schema_name(resource), *_READ_ERRORS),
        openapi_extra=_openapi_extra(resource),
    )
    def read(request: Request, served: LaggingCluster, name: str, query: Get) -> Response:
        refuse_options(request, "get")
        answer = AnswerFormat(request, served.cluster, resource, is_list=False)
        if query.at is not None:  # `get_object` refreshes only for the present
            served.catch_up()
        view = resolve_state_and_time(served.cluster, query)
        shown = get_object(served.cluster, resource, _path_namespace(request), name, view)
        return json_reply(answer.objects([shown], view)[0])


def _add_write_routes(router: APIRouter, resource: Resource) -> None:
    kind = resource.kind

    @router.post(
        resource.collection,
        status_code=201,
        summary=f"Create a {kind.name}",
        responses=openapi_responses(object_schema_name(resource), *_WRITE_ERRORS, code=201),
        openapi_extra=_openapi_extra(resource, body=object_request_body(resource)),
    )
    async def create(request: Request, served: AnyCluster, options: Options) -> Response:
        await require_plain_json(request)
        manifest = await read_manifest(request, kind, resource.api_version)
        unknown = FieldValidation(resource, parse_field_validation(options.field_validation))
        dry = writing.is_dry_run(options.dry_run)
        place, turn = _path_namespace(request), body_turn_of(request)
        return await writing.create(served, unknown, place, manifest, turn, dry_run=dry)

    _add_put_and_patch_routes(router, resource, resource.item, f"a {kind.name}", status=False)
    if "deletecollection" in resource.verbs:
        _add_delete_collection_route(router, resource)

    @router.delete(
        resource.item,
        summary=f"Delete a {kind.name}",
        responses=openapi_responses(Object, *_WRITE_ERRORS),  # the object, or a Status if it is gone
        openapi_extra=_openapi_extra(resource, body=UNTYPED_BODY),
    )
    async def delete(request: Request, served: LaggingCluster, name: str, query: Deleting) -> Response:
        await require_plain_json(request)
        options = parse_delete_options(await parse_body_object(request), query)
        dry, place = writing.is_dry_run(options.dry_run), _path_namespace(request)
        if options.concerns_dependents:
            owner = await run_in_threadpool(get_object, served.cluster, resource, place, name, StateAndTime())
            await _refuse_if_dependents(request, served, {owner["metadata"]["uid"]}, options.policy)
        return await writing.delete(served, resource, place, name, options, dry_run=dry)


def _add_delete_collection_route(router: APIRouter, resource: Resource) -> None:
    @router.delete(
        resource.collection,
        summary=f"Delete {resource.kind.plural}",
        responses=openapi_responses(list_schema_name(resource), *_WRITE_ERRORS),
        openapi_extra=_openapi_extra(resource, body=UNTYPED_BODY),
    )
    async def clear(request: Request, served: ExistingCluster, query: Clearing) -> Response:
        await require_plain_json(request)
        refuse_options(request, "deletecollection")
        options = parse_delete_options(await parse_body_object(request), query)
        dry = writing.is_dry_run(options.dry_run)
        selection = parse_selection(resource, _path_namespace(request), query)
        lister = Lister(served.cluster, selection, served.lists)
        found = await run_in_threadpool(lister.copy_candidates, None, None)
        if options.concerns_dependents:
            uids = {uid async for page in LIST_THREADS.iterate(lister.pages(found, _uids)) for uid in page}
            await _refuse_if_dependents(request, served, uids, options.policy)
        async for names in LIST_THREADS.iterate(lister.pages(found, _namespaces_and_names)):
            await writing.delete_each(served, resource, names, options, dry_run=dry)
        return await LIST_THREADS.run(
            lambda: whole_list_reply(
                request, resource, OpenList(lister, found, lister.page(found), StateAndTime())
            )
        )


async def _refuse_if_dependents(request: Request, served: ServedCluster, uids: set[str], policy: str) -> None:
    async with concurrency_limits_of(request).lists.acquire(request):
        await run_in_threadpool(refuse_if_dependents, served, _path_namespace(request), uids, policy)


def _uids(page: ListPage) -> list[str]:
    return [each["metadata"]["uid"] for each in page.items]


def _namespaces_and_names(page: ListPage) -> list[tuple[str | None, str]]:
    return [(each["metadata"].get("namespace"), each["metadata"]["name"]) for each in page.items]


def _add_put_and_patch_routes(
    router: APIRouter, resource: Resource, path: str, called: str, *, status: bool
) -> None:
    """Add PUT and PATCH at `path`. With `status`, they change only the status."""
    kind = resource.kind

    async def apply_change(
        request: Request,
        served: ServedCluster,
        name: str,
        options: WriteQuery,
        change: Change,
        patch: str | None,
        *,
        is_small: bool,
    ) -> Response:
        unknown = FieldValidation(resource, parse_field_validation(options.field_validation), patch)
        dry = writing.is_dry_run(options.dry_run)
        place, turn = _path_namespace(request), body_turn_of(request)
        return await writing.replace(
            served, unknown, place, name, change, turn, is_small=is_small, status=status, dry_run=dry
        )

    @router.put(
        path,
        summary=f"Replace {called}",
        responses=openapi_responses(object_schema_name(resource), *_WRITE_ERRORS),
        openapi_extra=_openapi_extra(resource, body=object_request_body(resource)),
    )
    async def replace(request: Request, served: LaggingCluster, name: str, options: Options) -> Response:
        await require_plain_json(request)
        manifest = await read_manifest(request, kind, resource.api_version)
        change = make_put_transform(manifest, name)
        is_small = json_size(manifest) < SMALL_BODY_BYTES
        return await apply_change(request, served, name, options, change, None, is_small=is_small)

    @router.patch(
        path,
        summary=f"Patch {called}",
        responses=openapi_responses(object_schema_name(resource), *_WRITE_ERRORS),
        openapi_extra=_openapi_extra(resource, body=PATCH_BODY),
    )
    async def patch(request: Request, served: LaggingCluster, name: str, options: Options) -> Response:
        await require_plain_json(request)
        patch = await read_patch(request, kind)
        refuse_options(request, "patch")
        return await apply_change(
            request, served, name, options, patch.change, patch.text, is_small=patch.is_small
        )


def _path_namespace(request: Request) -> str | None:
    """Return the namespace in the URL path; None for a cluster-scoped kind.

    The route functions cannot take it as a parameter, since only some paths have it.
    """
    namespace: str | None = request.path_params.get("namespace")
    return namespace


def _openapi_extra(resource: Resource, *, body: dict[str, Any] | None = None) -> dict[str, Any]:
    """Return a route's extra OpenAPI entries: the namespace path parameter and the request body."""
    extra: dict[str, Any] = {}
    if resource.kind.namespaced:
        namespace = {"name": "namespace", "in": "path", "required": True, "schema": {"type": "string"}}
        extra["parameters"] = [namespace]
    if body is not None:
        extra["requestBody"] = body
    return extra
