"""What answers look like, for the OpenAPI document.

Most answers are encoded from a struct, which also describes them. The structs here describe the others, which
are made of stored bytes and of plain objects.
"""

import re
from collections.abc import Iterable, Mapping
from types import UnionType
from typing import Annotated, Any, Final, get_args

import msgspec
from msgspec import UNSET, Meta, UnsetType
from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel

from ganger.api.replies import JSON
from ganger.domain.explaining.difference import StateDifference
from ganger.domain.explaining.node_map.parts import NodeMap
from ganger.domain.explaining.queue_listing import QueueListing
from ganger.queries.disagreements.listing import DisagreementList
from ganger.queries.overview_items import UnstartedJobs
from ganger.queries.past.log_pages import LoggedEvent, LogItem, LogPage
from ganger.queries.past.timeline import Timeline
from ganger.queries.quota.listing import QuotaListing
from ganger.queries.report.totals import Report
from ganger.queries.story.items import StoryPage
from ganger.queries.why.answer.explanation import Brief, Explanation
from ganger.replay.comparing.tried_help import TriedHelp
from ganger.replay.comparing.whatif import WhatIf
from ganger.replay.replay import ReplayResult

_REFERENCE = "#/components/schemas/{name}"


class RequestBody(BaseModel):
    """Base of what clients send: camelCase outside, snake_case inside."""

    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True)


class AnswerBody(msgspec.Struct, rename="camel"):
    """Base of what is described here. A field that may be missing is UNSET."""


class StatusCause(AnswerBody):
    """One fault of a manifest."""

    reason: str
    message: str
    field: str


class StatusDetails(AnswerBody):
    """The object of a refusal, and all causes."""

    name: str | UnsetType = UNSET
    group: str | UnsetType = UNSET
    kind: str | UnsetType = UNSET
    uid: str | UnsetType = UNSET
    causes: list[StatusCause] | UnsetType = UNSET


class Status(AnswerBody, kw_only=True):
    """A Kubernetes Status: every refusal is one."""

    kind: str
    api_version: str
    metadata: dict[str, Any]
    status: str
    message: str
    reason: str
    details: StatusDetails | UnsetType = UNSET
    code: int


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
    ganger: Annotated[
        dict[str, str], Meta(description="retry: onChange or byClock; siblings: greedy or lean")
    ]


_ANSWERS: Final = (
    AttemptPage,
    AttemptRecord,
    Brief,
    Configuration,
    Entry,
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
    _, found = msgspec.json.schema_components(_ANSWERS, ref_template=_REFERENCE)
    return {name: _as_sent(schema) for name, schema in found.items()}


def _as_sent(schema: dict[str, Any]) -> dict[str, Any]:
    """`schema` for readers of answers: fields with a default are always there, and are named as in JSON."""
    fields: Mapping[str, dict[str, Any]] = schema.get("properties", {})
    always = {*schema.get("required", ()), *(name for name, each in fields.items() if "default" in each)}
    sent = schema | {"description": _in_json(schema.get("description", ""))}
    if fields:
        sent["required"] = [name for name in fields if name in always]
        sent["properties"] = {
            name: {key: value for key, value in each.items() if key != "default"}
            for name, each in fields.items()
        }
    return sent


def _in_json(text: str) -> str:
    """A docstring with the names and values that JSON has."""
    named = re.sub(r"`[a-z]+(_[a-z]+)+`", lambda found: f"`{to_camel(found[0][1:-1])}`", text)
    return re.sub(r"\bNone\b", "null", named)


def reference(answer: type | UnionType) -> dict[str, Any]:
    """The schema that refers to that of `answer`, or of each type of a union."""
    if isinstance(answer, UnionType):
        return {"anyOf": [reference(each) for each in get_args(answer)]}
    return {"$ref": _REFERENCE.format(name=answer.__name__)}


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
