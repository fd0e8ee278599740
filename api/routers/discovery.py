"""Discovery: the API groups, versions and resources of this server, and its OpenAPI documents."""

from collections.abc import Iterable
from typing import Annotated, Any

from fastapi import APIRouter, Depends, Header
from fastapi.responses import Response

from ganger.api.errors import NotAcceptable, unknown_route_error
from ganger.api.kubernetes import openapi
from ganger.api.kubernetes.media_types import require_plain_json
from ganger.api.kubernetes.resource import Resource, stored_and_event_resources
from ganger.api.replies import JSON, json_reply
from ganger.domain.scheduler_version import VERSION

KUBERNETES_VERSION = ("1", "37")
"""The version of Kubernetes whose API this server has."""

_STATUS_VERBS = ("get", "patch", "update")

_BUILD_FIELDS = ("buildDate", "compiler", "gitCommit", "gitTreeState", "goVersion", "platform")
"""Fields that clients expect in `/version`; they are empty here."""

_ONLY_JSON = [Depends(require_plain_json)]

router = APIRouter(tags=["discovery"])


@router.get("/version", summary="The version of the API", dependencies=_ONLY_JSON)
async def version() -> Response:
    """The version of Kubernetes whose API this server serves. `gitVersion` includes ganger's version."""
    major, minor = KUBERNETES_VERSION
    shown = {"major": major, "minor": minor, "gitVersion": f"v{major}.{minor}.0+ganger-{VERSION}"}
    return json_reply(dict.fromkeys(_BUILD_FIELDS, "") | shown)


@router.get("/api", summary="Versions of the core API", dependencies=_ONLY_JSON)
async def core_versions() -> Response:
    """`v1`."""
    return json_reply({"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []})


@router.get("/apis", summary="API groups", dependencies=_ONLY_JSON)
async def groups() -> Response:
    """Every group with its versions, the preferred one first."""
    return json_reply({"kind": "APIGroupList", "apiVersion": "v1", "groups": _api_groups()})


@router.get("/apis/{group}", summary="One API group", dependencies=_ONLY_JSON)
async def group(group: str) -> Response:
    """A group with its versions."""
    for found in _api_groups():
        if found["name"] == group:
            return json_reply({"kind": "APIGroup", "apiVersion": "v1"} | found)
    raise unknown_route_error()


@router.get("/api/v1", summary="Resources of the core API", dependencies=_ONLY_JSON)
async def core_resources() -> Response:
    """Each resource with its verbs."""
    return json_reply(_api_resource_list("v1"))


@router.get("/apis/{group}/{version}", summary="Resources of a group in a version", dependencies=_ONLY_JSON)
async def group_resources(group: str, version: str) -> Response:
    """Each resource with its verbs."""
    found = _api_resource_list(f"{group}/{version}")
    if not found["resources"]:
        raise unknown_route_error(f"/apis/{group}/{version}")
    return json_reply(found)


@router.get("/openapi/v2", summary="OpenAPI in version 2")
async def openapi_2(accept: Annotated[str, Header()] = "*/*") -> Response:
    """One document for all API groups, as JSON. In protobuf, the document is empty."""
    if "proto-openapi.spec.v2" in accept and JSON not in accept:
        return Response(openapi.EMPTY_V2_PROTOBUF, media_type=openapi.V2_PROTOBUF_TYPE)
    if not any(each in accept for each in ("*/*", "application/*", JSON)):
        raise NotAcceptable(f"only the following media types are accepted: {JSON}")
    return json_reply(openapi.v2_document())


@router.get("/openapi/v3", summary="Paths of the OpenAPI documents", dependencies=_ONLY_JSON)
async def openapi_index() -> Response:
    """One document for each API group and version."""
    return json_reply(openapi.v3_index())


@router.get("/openapi/v3/api/{version}", summary="OpenAPI of the core API", dependencies=_ONLY_JSON)
async def core_openapi(version: str) -> Response:
    """Only what Kubernetes' clients need; `/openapi.json` has all routes."""
    return _openapi_response(f"api/{version}")


@router.get(
    "/openapi/v3/apis/{group}/{version}", summary="OpenAPI of a group in a version", dependencies=_ONLY_JSON
)
async def group_openapi(group: str, version: str) -> Response:
    """The OpenAPI document of one version of an API group."""
    return _openapi_response(f"apis/{group}/{version}")


def _openapi_response(path: str) -> Response:
    found = openapi.v3_document(path)
    if found is None:
        raise unknown_route_error()
    return json_reply(found)


def _api_groups() -> list[dict[str, Any]]:
    versions: dict[str, list[str]] = {}
    for resource in stored_and_event_resources():
        if resource.kind.group and resource.version not in versions.setdefault(resource.kind.group, []):
            versions[resource.kind.group].append(resource.version)
    return [_api_group(name, _sort_versions_by_stability(found)) for name, found in versions.items()]


def _sort_versions_by_stability(versions: Iterable[str]) -> list[str]:
    stability = ("v1", "v1beta1", "v1alpha3", "v1alpha2", "v1alpha1")
    return sorted(versions, key=stability.index)


def _api_group(name: str, versions: list[str]) -> dict[str, Any]:
    served = [{"groupVersion": f"{name}/{version}", "version": version} for version in versions]
    return {"name": name, "versions": served, "preferredVersion": served[0]}


def _api_resource_list(api_version: str) -> dict[str, Any]:
    resources = [
        shown
        for resource in stored_and_event_resources()
        if resource.api_version == api_version
        for shown in _api_resource_entries(resource)
    ]
    return {
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": api_version,
        "resources": resources,
    }


def _api_resource_entries(resource: Resource) -> list[dict[str, Any]]:
    kind = resource.kind
    common = {"singularName": kind.singular, "namespaced": kind.namespaced, "kind": kind.name}
    shown: list[dict[str, Any]] = [
        {"name": kind.plural, "verbs": list(resource.verbs), "shortNames": list(kind.short)} | common
    ]
    if resource.has_status:
        status = {"name": f"{kind.plural}/status", "verbs": list(_STATUS_VERBS)}
        shown.append(status | common | {"singularName": ""})
    return shown
