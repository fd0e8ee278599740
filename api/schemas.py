"""How a route names the schemas of its request and its responses, for the OpenAPI document.

Most answers are encoded from a struct, which also describes them. The structs here describe the others, which
are made of stored bytes and of plain objects. `response_schemas.py` builds the schemas from the structs.
"""

from collections.abc import Iterable, Mapping
from types import UnionType
from typing import Any, Final, get_args

import msgspec
from msgspec import UNSET, UnsetType
from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel

from ganger.api.replies import JSON
from ganger.history.log_pages import LoggedEvent, LogItem
from ganger.interpreting.describing.queue_listing import QueueListing

REFERENCE: Final = "#/components/schemas/{name}"

Schema = dict[str, Any]


class RequestBody(BaseModel):
    """Base of what clients send: camelCase outside, snake_case inside."""

    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True)


class AnswerBody(msgspec.Struct, rename="camel"):
    """Base of what is described here. A field that may be missing is UNSET."""


class StatusCause(AnswerBody):
    """One fault of a manifest."""

    reason: str
    """The kind of fault, such as `FieldValueInvalid`."""
    message: str
    """What is wrong with the value."""
    field: str
    """The path of the field in the manifest."""


class StatusDetails(AnswerBody):
    """The object of a refusal, and all causes."""

    name: str | UnsetType = UNSET
    """The name of the object."""
    group: str | UnsetType = UNSET
    """The API group of the object."""
    kind: str | UnsetType = UNSET
    """The kind or the resource of the object."""
    uid: str | UnsetType = UNSET
    """The uid of the object."""
    causes: list[StatusCause] | UnsetType = UNSET
    """The faults of the manifest."""


class Status(AnswerBody, kw_only=True):
    """A Kubernetes Status: every refusal is one."""

    kind: str
    """Always `Status`."""
    api_version: str
    """Always `v1`."""
    metadata: dict[str, Any]
    """Empty. Kubernetes' clients expect the field."""
    status: str
    """`Failure` for a refusal."""
    message: str
    """What is wrong, for people."""
    reason: str
    """The kind of refusal, for programs, such as `NotFound`."""
    details: StatusDetails | UnsetType = UNSET
    """The object and the faults, if the refusal has any."""
    code: int
    """The HTTP status code."""


class Object(AnswerBody):
    """A Kubernetes object; what else it has depends on its kind."""

    kind: str
    api_version: str
    metadata: dict[str, Any]


class ObjectList(AnswerBody):
    """A Kubernetes list; `metadata.resourceVersion` is the position of the log that it shows."""

    kind: str
    api_version: str
    metadata: dict[str, Any]
    items: list[Object]


class AttemptPage(AnswerBody):
    """A page of scheduling attempts."""

    items: list[LogItem]
    """The events `GroupAttempted` and `Advised`, the newest first."""
    next: int | None
    """The `before` of the next page. None on the last page."""


class AttemptRecord(AnswerBody):
    """A scheduling attempt and its decision."""

    attempt: LogItem
    """The event `GroupAttempted` or `Advised`."""
    decided: list[LogItem]
    """The other events of the attempt's batch, such as bindings and evictions."""
    findings: LogItem | None
    """The earlier attempt that `payload.sameAs` refers to, which has the findings. None without it."""


class Head(AnswerBody):
    """The newest event; position 0 if there is none."""

    position: int
    hash: str
    time: str | None


class Route(AnswerBody):
    """A route of ganger's own API."""

    method: str
    """The HTTP method."""
    path: str
    """The path, with its variables in braces."""
    summary: str
    """What the route answers."""
    parameters: list[str]
    """The names of its query parameters."""


class RouteIndex(AnswerBody):
    """The routes of ganger's own API."""

    routes: list[Route]
    """The routes, sorted by path."""
    time: str | None
    """The cluster's present time, from which ages count. None if the cluster does not exist yet."""


class Entry(Head):
    """An event with its position, its hash and its time."""

    event: LoggedEvent


class State(AnswerBody):
    """A whole cluster: all objects as Kubernetes shows them, by resource, and the queue."""

    position: int
    time: str
    hash: str
    """The hash of the event at `position`."""
    objects: dict[str, list[Object]]
    queue: QueueListing


class Configuration(AnswerBody):
    """A KubeSchedulerConfiguration; `ganger` has the settings that kube-scheduler does not have."""

    api_version: str
    kind: str
    pod_initial_backoff_seconds: float
    pod_max_backoff_seconds: float
    percentage_of_nodes_to_score: int
    profiles: list[dict[str, Any]]
    ganger: dict[str, str | float | list[str]]
    """`policy`, `retry`, `siblings`, and the settings of the policy `gpu`, as for `ganger config set`."""


def schema_ref(answer: type | UnionType | str | tuple[str, ...]) -> dict[str, Any]:
    """Return a `$ref` to the schema of a class or with a name; for a union, a `oneOf` of them.

    The structs of a union must have the tag `kind`, by which a client tells them apart. A tuple has the names
    of such structs, which are also their tags.
    """
    if isinstance(answer, UnionType):
        return _one_of({each.__struct_config__.tag: schema_ref(each) for each in get_args(answer)})
    if isinstance(answer, tuple):
        return _one_of({each: schema_ref(each) for each in answer})
    return {"$ref": REFERENCE.format(name=answer if isinstance(answer, str) else answer.__name__)}


def _one_of(references: Mapping[str, dict[str, Any]]) -> dict[str, Any]:
    mapping = {tag: each["$ref"] for tag, each in references.items()}
    return {"oneOf": list(references.values()), "discriminator": {"propertyName": "kind", "mapping": mapping}}


def request_body_schema(model: type[BaseModel]) -> dict[str, Any]:
    """Return a request body's JSON schema. Nested models are in `$defs`, for the OpenAPI document."""
    return model.model_json_schema(ref_template="#/components/schemas/{model}")


def openapi_responses(
    answer: type | UnionType | str | tuple[str, ...],
    *refusals: int,
    code: int = 200,
    texts: Iterable[str] = (),
) -> dict[int | str, dict[str, Any]]:
    """Build a route's OpenAPI `responses`: the schema of `answer`, and a Status for each error code.

    `texts` are further media types of the successful response.
    """
    content = {
        JSON: {"schema": schema_ref(answer)},
        **{each: {"schema": {"type": "string"}} for each in texts},
    }
    refused = {"content": {JSON: {"schema": schema_ref(Status)}}}
    return {code: {"content": content}, **dict.fromkeys(refusals, refused)}
