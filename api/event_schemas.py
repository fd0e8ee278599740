"""The schemas of the log's events for the OpenAPI document, derived from their definitions in `domain/log`.

msgspec has no schema for a union whose tag is outside of its members. So the union is put together here: one
schema for each type of event, with the shared fields of the envelope and the payload of that type.
"""

from collections.abc import Container, Mapping
from typing import Any, Final

from ganger.api.field_descriptions import REFERENCE, Schema, described_schemas
from ganger.domain.log.envelope import Envelope
from ganger.domain.log.events import PAYLOADS

EVENT: Final = Envelope.__name__
"""The name of the union of all events."""

_SHARED: Final = "EnvelopeFields"
_HIDDEN: Final = "HiddenPayload"
_HIDDEN_SCHEMA: Final = {
    "title": _HIDDEN,
    "description": "The empty payload of an event about a namespace that the user may not see.",
    "type": "object",
    "properties": {},
    "additionalProperties": False,
}


def schemas_of_events(envelope: Schema, taken: Container[str]) -> dict[str, Schema]:
    """The schemas of all events and of their parts, by name. `envelope` is the schema of `Envelope`.

    A payload has the name of its class. If an answer has `taken` that name, `Payload` is appended.
    """
    parts = described_schemas(list(PAYLOADS.values()))
    names = {name: f"{name}Payload" if name in taken else name for name in parts}
    schemas = {
        names[name]: _as_stored(with_renamed(schema, names)) | {"title": names[name]}
        for name, schema in parts.items()
    }
    events = {kind: _event(kind, schemas[names[kind]], envelope["properties"]) for kind in PAYLOADS}
    references = {kind: REFERENCE.format(name=event["title"]) for kind, event in events.items()}
    union = {
        "title": EVENT,
        "description": envelope["description"],
        "oneOf": [{"$ref": each} for each in references.values()],
        "discriminator": {"propertyName": "type", "mapping": references},
    }
    wholes = (union, _shared(envelope), _HIDDEN_SCHEMA, *events.values())
    return schemas | {each["title"]: each for each in wholes}


def with_renamed(schema: Any, names: Mapping[str, str]) -> Any:
    """A copy of `schema` that refers to other schemas by their new `names`."""
    if isinstance(schema, list):
        return [with_renamed(each, names) for each in schema]
    if not isinstance(schema, dict):
        return schema
    copy = {key: with_renamed(value, names) for key, value in schema.items()}
    if "$ref" in copy:
        name = copy["$ref"].rpartition("/")[2]
        copy["$ref"] = REFERENCE.format(name=names.get(name, name))
    return copy


def _as_stored(part: Schema) -> Schema:
    """The defaults stay in the schema, since a stored payload leaves out each field that has its default."""
    return part | {"properties": {name: _for_generators(each) for name, each in part["properties"].items()}}


def _for_generators(field: Schema) -> Schema:
    if field.keys() <= {"description"}:  # a `msgspec.Raw`, which is a manifest or a part of a manifest
        return field | {"type": "object", "additionalProperties": True}
    if "prefixItems" in field.get("items", ()):
        # A list of pairs. Some generators cannot read `items: false`, and `maxItems` says the same.
        return field | {"items": {key: value for key, value in field["items"].items() if key != "items"}}
    return field


def _shared(envelope: Schema) -> Schema:
    fields = {name: each for name, each in envelope["properties"].items() if name not in ("type", "payload")}
    return {
        "title": _SHARED,
        "description": "The fields that all events have, besides `type` and `payload`.",
        "type": "object",
        "properties": fields,
        "required": [name for name in envelope["required"] if name in fields],
    }


def _event(kind: str, payload: Schema, fields: Mapping[str, Schema]) -> Schema:
    """The event of the type `kind`. `fields` are those of the envelope."""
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
