"""What answers look like, for the OpenAPI document.

Most answers are encoded from a struct, which also describes them. The structs here describe the others, which
are made of stored bytes and of plain objects.
"""

from collections.abc import Iterable, Mapping
from types import UnionType
from typing import Any, Final, get_args

import msgspec
from msgspec import UNSET, UnsetType
from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel

from ganger.api.event_schemas import EVENT, schemas_of_events, with_renamed
from ganger.api.field_descriptions import REFERENCE, described_schemas
from ganger.api.replies import JSON
from ganger.domain.describing.difference import StateDifference
from ganger.domain.describing.queue_listing import QueueListing
from ganger.domain.log.envelope import Envelope
from ganger.history.log_pages import LoggedEvent, LogItem, LogPage
from ganger.history.timeline import Timeline
from ganger.replay.replay import ReplayResult
from ganger.report.totals import Report
from ganger.whatif.tried_help import TriedHelp
from ganger.whatif.whatif import WhatIf
from ganger.why.answer.explanation import Brief, Explanation
from ganger.why.disagreements.listing import DisagreementList
from ganger.why.explaining.map_parts import NodeMap
from ganger.why.quota.listing import QuotaListing
from ganger.why.story.items import StoryPage
from ganger.why.waiting.overview_items import UnstartedJobs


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
    """Attempts, newest first; `next` is the `before` of the next page, None on the last one."""

    items: list[LogItem]
    next: int | None


class AttemptRecord(AnswerBody):
    """An attempt and the events of its decision, in one batch.

    `findings` is the earlier attempt that `payload.sameAs` refers to; None if there is none.
    """

    attempt: LogItem
    decided: list[LogItem]
    findings: LogItem | None


class Head(AnswerBody):
    """The newest event; position 0 if there is none."""

    position: int
    hash: str
    time: str | None


class Entry(Head):
    """An event with its position, its hash and its time."""

    event: LoggedEvent


class State(AnswerBody):
    """A whole cluster: all objects as Kubernetes shows them, by resource, and the queue."""

    position: int
    time: str
    hash: str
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


_ANSWERS: Final = (
    AttemptPage,
    AttemptRecord,
    Brief,
    Configuration,
    Entry,
    Envelope,
    Explanation,
    Head,
    LogPage,
    Object,
    ObjectList,
    ReplayResult,
    State,
    StateDifference,
    Status,
    StoryPage,
    Timeline,
    DisagreementList,
    QuotaListing,
    Report,
    NodeMap,
    TriedHelp,
    UnstartedJobs,
    WhatIf,
)


def schemas_of_answers() -> dict[str, dict[str, Any]]:
    """The schemas of all answers and of their parts, by name."""
    found = described_schemas(_ANSWERS)
    del found[LoggedEvent.__name__]  # Python gets this decoded event, but the routes send the stored line
    stored = {LoggedEvent.__name__: EVENT}
    sent = {name: _as_sent(with_renamed(schema, stored)) for name, schema in found.items()}
    return sent | schemas_of_events(sent[EVENT], taken=sent)


def _as_sent(schema: dict[str, Any]) -> dict[str, Any]:
    """`schema` for readers of answers: fields with a default are always there."""
    fields: Mapping[str, dict[str, Any]] = schema.get("properties", {})
    always = {*schema.get("required", ()), *(name for name, each in fields.items() if "default" in each)}
    sent = dict(schema)
    if fields:
        sent["required"] = [name for name in fields if name in always]
        sent["properties"] = {
            name: {key: value for key, value in each.items() if key != "default"}
            for name, each in fields.items()
        }
    return sent


def reference(answer: type | UnionType) -> dict[str, Any]:
    """The schema that refers to that of `answer`, or of each type of a union."""
    if isinstance(answer, UnionType):
        return {"anyOf": [reference(each) for each in get_args(answer)]}
    return {"$ref": REFERENCE.format(name=answer.__name__)}


def body_of(model: type[BaseModel]) -> dict[str, Any]:
    """The schema of a request's body. Its parts are in `$defs`, from where the document takes them."""
    return model.model_json_schema(ref_template="#/components/schemas/{model}")


def answers(
    answer: type | UnionType, *refusals: int, code: int = 200, texts: Iterable[str] = ()
) -> dict[int | str, dict[str, Any]]:
    """What a route answers: `answer`, also as text of the media types `texts`, or a Status for `refusals`."""
    content = {
        JSON: {"schema": reference(answer)},
        **{each: {"schema": {"type": "string"}} for each in texts},
    }
    refused = {"content": {JSON: {"schema": reference(Status)}}}
    return {code: {"content": content}, **dict.fromkeys(refusals, refused)}
