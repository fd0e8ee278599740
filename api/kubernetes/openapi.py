"""The OpenAPI documents that kubectl reads.

In version 3 each API group and version has a document, in which kubectl looks for `fieldValidation`; in
version 2 there is one document for all.

The schemas have only the fields that every object has. No document lists strategic merge patches: kubectl
would then make them from these schemas. Without that it uses its own, which are complete.
"""

import hashlib
from collections.abc import Iterator
from functools import cache
from typing import Any

import msgspec

from ganger.api.bodies import MEDIA_TYPES
from ganger.api.kubernetes.patches import JSON_PATCH, MERGE_PATCH
from ganger.api.kubernetes.resource import Resource, stored_and_event_resources
from ganger.domain.scheduler_version import VERSION

ROOT = "/openapi/v3"

V2_PROTOBUF_TYPE = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
EMPTY_V2_PROTOBUF = b""
"""A document without schemas: protobuf leaves out empty fields. kubectl needs a document in this form for a
kind that version 3 lacks, such as List or Job. Without a schema, it leaves the validation to the server."""

_METHODS = {
    "create": "post",
    "delete": "delete",
    "deletecollection": "delete",
    "get": "get",
    "list": "get",
    "patch": "patch",
    "update": "put",
}
_COLLECTION_VERBS = ("create", "deletecollection", "list")
_PARAMETERS = {
    "create": ("dryRun", "fieldManager", "fieldValidation"),
    "delete": ("dryRun", "gracePeriodSeconds", "propagationPolicy"),
    "deletecollection": (
        "dryRun",
        "fieldSelector",
        "gracePeriodSeconds",
        "labelSelector",
        "propagationPolicy",
    ),
    "get": ("resourceVersion",),
    "list": (
        "allowWatchBookmarks",
        "continue",
        "fieldSelector",
        "labelSelector",
        "limit",
        "resourceVersion",
        "resourceVersionMatch",
        "sendInitialEvents",
        "timeoutSeconds",
        "watch",
    ),
    "patch": ("dryRun", "fieldManager", "fieldValidation"),
    "update": ("dryRun", "fieldManager", "fieldValidation"),
}
_BODIES = {
    "create": MEDIA_TYPES,
    "delete": MEDIA_TYPES,
    "deletecollection": MEDIA_TYPES,
    "patch": (JSON_PATCH, MERGE_PATCH),
    "update": MEDIA_TYPES,
}


@cache
def v3_index() -> dict[str, Any]:
    """Return the OpenAPI v3 index: the URL of the document for each API group and version."""
    return {
        "paths": {
            path: {"serverRelativeURL": _document_url(path, found)}
            for path, found in _v3_documents_by_path().items()
        }
    }


def v3_document(path: str) -> dict[str, Any] | None:
    """The document of the group and version at `path` (`api/v1`, `apis/policy/v1`); None if there is none."""
    return _v3_documents_by_path().get(path)


@cache
def _v3_documents_by_path() -> dict[str, dict[str, Any]]:
    served: dict[str, list[Resource]] = {}
    for resource in stored_and_event_resources():
        served.setdefault(resource.root.removeprefix("/"), []).append(resource)
    return {path: _build_v3_document(resources) for path, resources in served.items()}


def _build_v3_document(served: list[Resource]) -> dict[str, Any]:
    paths: dict[str, dict[str, Any]] = {}
    for resource in served:
        for verb in filter(_METHODS.get, resource.verbs):
            place = resource.collection if verb in _COLLECTION_VERBS else resource.item
            paths.setdefault(place, {})[_METHODS[verb]] = _build_operation(resource, verb)
    return {
        "openapi": "3.0.0",
        "info": {"title": "ganger", "version": VERSION},
        "paths": paths,
        "components": {"schemas": {_openapi_schema_name(each): _resource_schema(each) for each in served}},
    }


@cache
def v2_document() -> dict[str, Any]:
    documents = list(_v3_documents_by_path().values())
    paths = {path: operations for each in documents for path, operations in each["paths"].items()}
    return {
        "swagger": "2.0",
        "info": documents[0]["info"],
        "paths": {
            path: {method: _operation_to_v2(operation) for method, operation in operations.items()}
            for path, operations in paths.items()
        },
        "definitions": {
            name: schema for each in documents for name, schema in each["components"]["schemas"].items()
        },
    }


def _operation_to_v2(operation: dict[str, Any]) -> dict[str, Any]:
    body = operation.get("requestBody")
    older = {name: value for name, value in operation.items() if name != "requestBody"}
    older["parameters"] = [
        {**{key: value for key, value in each.items() if key != "schema"}, **each["schema"]}
        for each in operation["parameters"]
    ]
    older["produces"] = ["application/json"]
    if body is not None:
        older["consumes"] = list(body["content"])
        older["parameters"].append({"name": "body", "in": "body", "schema": {"type": "object"}})
    return older


def _document_url(path: str, content: dict[str, Any]) -> str:
    """The URL of a document, with its hash, so that clients can cache it."""
    digest = hashlib.sha256(msgspec.json.encode(content)).hexdigest()
    return f"{ROOT}/{path}?hash={digest}"


def _build_operation(resource: Resource, verb: str) -> dict[str, Any]:
    scope = "Namespaced" if resource.kind.namespaced else ""
    operation: dict[str, Any] = {
        "operationId": f"{verb}{resource.version.capitalize()}{scope}{resource.kind.name}",
        "parameters": list(_operation_parameters(resource, verb)),
        "responses": {"200": {"description": "OK"}},
        "x-kubernetes-action": verb,
        "x-kubernetes-group-version-kind": _group_version_kind(resource),
    }
    if verb in _BODIES:
        content = {media_type: {"schema": {"type": "object"}} for media_type in _BODIES[verb]}
        operation["requestBody"] = {"content": content}
    return operation


def _operation_parameters(resource: Resource, verb: str) -> Iterator[dict[str, Any]]:
    in_path = ["namespace"] if resource.kind.namespaced else []
    if verb not in _COLLECTION_VERBS:
        in_path.append("name")
    for name in in_path:
        yield {"name": name, "in": "path", "required": True, "schema": {"type": "string"}}
    for name in _PARAMETERS[verb]:
        yield {"name": name, "in": "query", "schema": {"type": "string"}}


def _openapi_schema_name(resource: Resource) -> str:
    group = resource.kind.group.partition(".")[0] or "core"
    return f"io.k8s.api.{group}.{resource.version}.{resource.kind.name}"


def _resource_schema(resource: Resource) -> dict[str, Any]:
    text = {"type": "string"}
    return {
        "type": "object",
        "properties": {"apiVersion": text, "kind": text, "metadata": {"type": "object"}},
        "x-kubernetes-group-version-kind": [_group_version_kind(resource)],
        "x-kubernetes-preserve-unknown-fields": True,
    }


def _group_version_kind(resource: Resource) -> dict[str, str]:
    return {"group": resource.kind.group, "version": resource.version, "kind": resource.kind.name}
