"""Builds the schemas of all responses from their structs, for the OpenAPI document.

Each field has the docstring below its definition as its description. Python drops these docstrings when it
compiles a module, so they cost nothing at import. They are read from the source when the document is built.

This module imports the answers of all tools, so no route imports it. Routes use `schemas.py`.

One schema covers all versions of an event. A version that renames or removes a field needs its own.
"""

import ast
import enum
import inspect
import re
import sys
from collections.abc import Container, Iterator, Mapping, Sequence
from functools import cache
from itertools import pairwise
from typing import Any, Final

import msgspec
from msgspec.inspect import EnumType, Field, StructType, Type, multi_type_info
from pydantic.alias_generators import to_camel

from ganger.api.schemas import (
    REFERENCE,
    AttemptPage,
    AttemptRecord,
    Configuration,
    Entry,
    Head,
    Object,
    ObjectList,
    RouteIndex,
    Schema,
    State,
    Status,
)
from ganger.audit.all_periods.items import PeriodPage
from ganger.audit.rejection_items import RejectionCounts, RejectionPage
from ganger.audit.story.items import StoryPage
from ganger.changes.items import Changes
from ganger.disagreements.listing import DisagreementList
from ganger.domain.events import PAYLOADS
from ganger.domain.events.envelope import Envelope
from ganger.explaining.map_parts import NodeMap
from ganger.history.history import EntryPage
from ganger.history.log_pages import LoggedEvent, LogPage
from ganger.history.timeline import Timeline
from ganger.interpreting.describing.difference import StateDifference
from ganger.questions.named_objects import ResolvedName
from ganger.quota.listing import QuotaListing
from ganger.replay.result import ReplayResult
from ganger.report.totals import Report
from ganger.whatif.answer import WhatIf
from ganger.whatif.configured_replay import ConfiguredReplay
from ganger.whatif.remedy_simulation import TriedHelp
from ganger.why.answer.explanation import Brief, Explanation
from ganger.why.waiting.overview_items import UnstartedJobs

EVENT: Final = Envelope.__name__
"""The name of the union of all events."""

_TAG: Final = {"type": "string", "description": "The name of this schema."}
_SHARED: Final = "EnvelopeFields"
_HIDDEN: Final = "HiddenPayload"
_HIDDEN_SCHEMA: Final = {
    "title": _HIDDEN,
    "description": "The empty payload of an event about a namespace that the user may not see.",
    "type": "object",
    "properties": {},
    "additionalProperties": False,
}


_ANSWERS: Final = (
    AttemptPage,
    AttemptRecord,
    Brief,
    Configuration,
    ConfiguredReplay,
    Entry,
    EntryPage,
    Envelope,
    Explanation,
    Head,
    LogPage,
    Object,
    ObjectList,
    ReplayResult,
    RouteIndex,
    State,
    StateDifference,
    Status,
    StoryPage,
    RejectionPage,
    PeriodPage,
    RejectionCounts,
    ResolvedName,
    Timeline,
    Changes,
    DisagreementList,
    QuotaListing,
    Report,
    NodeMap,
    TriedHelp,
    UnstartedJobs,
    WhatIf,
)


def response_schemas() -> dict[str, dict[str, Any]]:
    """Return the OpenAPI schemas of all API responses and their nested types, by name."""
    found = described_schemas(_ANSWERS)
    del found[LoggedEvent.__name__]  # Python gets this decoded event, but the routes send the stored line
    stored = {LoggedEvent.__name__: EVENT}
    sent = {name: mark_defaults_as_required(_rename_refs(schema, stored)) for name, schema in found.items()}
    return sent | _event_schemas(sent[EVENT], taken=sent)


def mark_defaults_as_required(schema: dict[str, Any]) -> dict[str, Any]:
    """Mark the fields with a default as required: responses always have them."""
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


def described_schemas(roots: Sequence[type]) -> dict[str, Schema]:
    """Return JSON schemas by name for the given and all nested structs, with docstrings as descriptions."""
    _, schemas = msgspec.json.schema_components(roots, ref_template=REFERENCE)
    for schema in schemas.values():
        schema["description"] = _docstring_to_json_terms(schema.get("description", ""))
    for part in _walk_structs_and_enums(multi_type_info(roots), set()):
        schema, texts = schemas[part.cls.__name__], _attribute_docstrings(part.cls)
        if isinstance(part, EnumType):
            schema["description"] += _describe_enum_values(part.cls, texts)
            continue
        if part.tag_field is not None:
            schema["properties"][part.tag_field] |= _TAG
        for field in part.fields:
            if field.name in texts:
                schema["properties"][field.encode_name]["description"] = texts[field.name]
    return schemas


def _walk_structs_and_enums(value: object, seen: set[type]) -> Iterator[StructType | EnumType]:
    """Yield each struct and enum type once, searching msgspec's type information recursively."""
    if isinstance(value, StructType | EnumType):
        if value.cls in seen:
            return
        seen.add(value.cls)
        yield value
    if isinstance(value, Type | Field):
        value = msgspec.structs.astuple(value)
    if isinstance(value, tuple):
        for inner in value:
            yield from _walk_structs_and_enums(inner, seen)


def _describe_enum_values(values: type[enum.Enum], texts: dict[str, str]) -> str:
    """Return a Markdown list of the enum's documented values; empty if none has a docstring."""
    lines = [f"\n- `{each.value}`: {texts[each.name]}" for each in values if each.name in texts]
    return "".join(["\n", *lines]) if lines else ""


def _attribute_docstrings(cls: type) -> dict[str, str]:
    """The docstrings of the attributes of `cls` by name, including the inherited attributes."""
    texts: dict[str, str] = {}
    for base in reversed(cls.__mro__):
        if base.__module__.startswith("ganger."):
            texts |= _module_attribute_docstrings(base.__module__).get(base.__name__, {})
    return texts


@cache
def _module_attribute_docstrings(module: str) -> dict[str, dict[str, str]]:
    """The docstrings of attributes in `module`, by class and attribute."""
    statements = ast.parse(inspect.getsource(sys.modules[module])).body
    return {
        each.name: dict(_parse_attribute_docstrings(each))
        for each in statements
        if isinstance(each, ast.ClassDef)
    }


def _parse_attribute_docstrings(definition: ast.ClassDef) -> Iterator[tuple[str, str]]:
    for pair in pairwise(definition.body):
        match pair:
            case (
                ast.AnnAssign(target=ast.Name(id=name)) | ast.Assign(targets=[ast.Name(id=name)]),
                ast.Expr(value=ast.Constant(value=str(text))),
            ):
                yield name, _docstring_to_json_terms(" ".join(text.split()))
            case _:
                continue


def _docstring_to_json_terms(text: str) -> str:
    """Rewrite a docstring with JSON's names and values: camelCase, and null for None."""
    named = re.sub(r"`[a-z]+(_[a-z]+)+`", lambda found: f"`{to_camel(found[0][1:-1])}`", text)
    return re.sub(r"\bNone\b", "null", named)


# The schemas of the log's events for the OpenAPI document, derived from their definitions in `domain/events`.
#
# msgspec has no schema for a union whose tag is outside of its members. So the union is put together here:
# one schema for each type of event, with the shared fields of the envelope and the payload of that type.


def _event_schemas(envelope: Schema, taken: Container[str]) -> dict[str, Schema]:
    """Return the JSON schemas of all log event types and their payloads, by name.

    `envelope` is the schema of `Envelope`. A payload's schema is named after its class, with the suffix
    `Payload` if a response schema already has that name.
    """
    parts = described_schemas(list(PAYLOADS.values()))
    names = {name: f"{name}Payload" if name in taken else name for name in parts}
    schemas = {
        names[name]: _stored_payload_schema(_rename_refs(schema, names)) | {"title": names[name]}
        for name, schema in parts.items()
    }
    events = {kind: _event_schema(kind, schemas[names[kind]], envelope["properties"]) for kind in PAYLOADS}
    references = {kind: REFERENCE.format(name=event["title"]) for kind, event in events.items()}
    union = {
        "title": EVENT,
        "description": envelope["description"],
        "oneOf": [{"$ref": each} for each in references.values()],
        "discriminator": {"propertyName": "type", "mapping": references},
    }
    wholes = (union, _envelope_fields_schema(envelope), _HIDDEN_SCHEMA, *events.values())
    return schemas | {each["title"]: each for each in wholes}


def _rename_refs(schema: Any, names: Mapping[str, str]) -> Any:
    if isinstance(schema, list):
        return [_rename_refs(each, names) for each in schema]
    if not isinstance(schema, dict):
        return schema
    copy = {key: _rename_refs(value, names) for key, value in schema.items()}
    if "$ref" in copy:
        name = copy["$ref"].rpartition("/")[2]
        copy["$ref"] = REFERENCE.format(name=names.get(name, name))
    return copy


def _stored_payload_schema(part: Schema) -> Schema:
    """Adapt an event payload's schema for code generators. Defaults stay: stored events omit them."""
    return part | {
        "properties": {name: _adapt_for_code_generators(each) for name, each in part["properties"].items()}
    }


def _adapt_for_code_generators(field: Schema) -> Schema:
    if field.keys() <= {"description"}:  # a `msgspec.Raw`, which is a manifest or a part of a manifest
        return field | {"type": "object", "additionalProperties": True}
    if "prefixItems" in field.get("items", ()):
        # A list of pairs. Some generators cannot read `items: false`, and `maxItems` means the same.
        return field | {"items": {key: value for key, value in field["items"].items() if key != "items"}}
    return field


def _envelope_fields_schema(envelope: Schema) -> Schema:
    fields = {name: each for name, each in envelope["properties"].items() if name not in ("type", "payload")}
    return {
        "title": _SHARED,
        "description": "The fields that all events have, besides `type` and `payload`.",
        "type": "object",
        "properties": fields,
        "required": [name for name in envelope["required"] if name in fields],
    }


def _event_schema(kind: str, payload: Schema, fields: Mapping[str, Schema]) -> Schema:
    """Return the JSON schema of one event type: the common envelope fields plus its payload."""
    content: Schema = {"$ref": REFERENCE.format(name=payload["title"])}
    if payload["required"]:  # otherwise an empty payload is valid already
        content = {"anyOf": [content, {"$ref": REFERENCE.format(name=_HIDDEN)}]}
    own = {
        "type": "object",
        "properties": {"type": fields["type"] | {"const": kind}, "payload": fields["payload"] | content},
        "required": ["type", "payload"],
    }
    return {
        "title": f"{kind}Event",
        "description": payload["description"].partition("\n\n")[0],
        "allOf": [{"$ref": REFERENCE.format(name=_SHARED)}, own],
    }
