"""An object of a saved list, of which only the name and the times are decoded."""

from collections.abc import Iterator
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import (
    KINDS,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    PRIORITY_CLASS,
    STORAGE_CLASS,
)
from ganger.interpreting.workloads.registry import READ_KINDS
from ganger.interpreting.workloads.trimming.trimmed_objects import to_plain_json
from ganger.sources.saved.limits import MOST_OF_OBJECT
from ganger.sources.saved.objects import SavedObject

_EXPORTED: Final = {kind.resource: kind for kind in KINDS} | {
    "priorityClasses": PRIORITY_CLASS,
    "pvcs": PERSISTENT_VOLUME_CLAIM,
    "pvs": PERSISTENT_VOLUME,
    "storageClasses": STORAGE_CLASS,
}
"""Kinds by the names of their lists in an export of kube-scheduler-simulator."""

_POD_TYPE_META: Final = {"apiVersion": "v1", "kind": "Pod"}
_CLUSTER_SCOPED_KINDS: Final = frozenset(
    kind.name for kind in (*KINDS, *(each.kind for each in READ_KINDS)) if not kind.namespaced
)


class _Times(msgspec.Struct, rename="camel"):
    last_heartbeat_time: Any = None
    last_transition_time: Any = None


class _Status(msgspec.Struct, omit_defaults=True):
    active: Any = None
    conditions: list[_Times] | None = None


class _Metadata(msgspec.Struct, rename="camel"):
    name: str
    creation_timestamp: Any = None
    generation: int | None = None
    """Some tools write each number like `1.0`. Such an object fails here, and is then decoded in full."""
    namespace: str | None = None
    resource_version: Any = None


class _Heading(msgspec.Struct, rename="camel", kw_only=True, omit_defaults=True):
    """The kind, name and timestamp fields of a Kubernetes object."""

    api_version: str | None = None
    event_time: Any = None
    kind: str | None = None
    last_timestamp: Any = None
    metadata: _Metadata
    status: _Status | None = None


_heading: Final = msgspec.json.Decoder(_Heading).decode
_fields: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class ListedObject(msgspec.Struct, frozen=True, gc=False):
    """A saved object as JSON `text`. `heading` has at least its name and time fields, decoded."""

    heading: dict[str, Any]
    text: msgspec.Raw
    place: str
    file: str


def expand_into_objects(saved: SavedObject) -> Iterator[ListedObject]:
    """Yield `saved`, or its items if it is a list or an export of kube-scheduler-simulator."""
    as_json = saved if saved.encoded is None else replace(saved, content=memoryview(saved.encoded))
    if (found := parse_name_and_times_only(as_json)) is not None:
        yield found
        return
    for value in saved.manifests():
        is_export = "kind" not in value and value.keys() & _EXPORTED.keys()
        for body, place in (
            _simulator_export_items(value, saved.source) if is_export else [(value, saved.file_location)]
        ):
            yield ListedObject(
                body, msgspec.Raw(msgspec.json.encode(to_plain_json(body))), place, saved.source
            )


def parse_name_and_times_only(saved: SavedObject) -> ListedObject | None:
    """Decode only the name and times of `saved`; None unless it is JSON with a kind and a name."""
    if isinstance(saved.content, dict) or len(saved.content) > MOST_OF_OBJECT:
        return None
    try:
        heading = msgspec.to_builtins(_heading(saved.content))
    except msgspec.DecodeError, UnicodeError, RecursionError:  # decoding all of it shows what is wrong
        return None
    text = msgspec.Raw(saved.content)
    if implied := saved.implied and {
        field: each for field, each in saved.implied.items() if field not in heading
    }:
        heading |= implied
    if implied and implied != _POD_TYPE_META:  # a Pod is read without them, so its text needs no copy
        text = msgspec.Raw(msgspec.json.encode(implied)[:-1] + b"," + bytes(text).lstrip()[1:])
    return ListedObject(heading, text, saved.file_location, saved.source) if "kind" in heading else None


def with_default_namespace(listed: ListedObject, namespace: str) -> ListedObject:
    if listed.heading["metadata"].get("namespace") or listed.heading["kind"] in _CLUSTER_SCOPED_KINDS:
        return listed
    heading, fields = listed.heading, _fields(listed.text)
    body = {field: heading[field] for field in _POD_TYPE_META if field in heading} | fields
    body["metadata"] = {**_fields(fields["metadata"]), "namespace": namespace}
    heading = heading | {"metadata": heading["metadata"] | {"namespace": namespace}}
    return replace(listed, heading=heading, text=msgspec.Raw(msgspec.json.encode(body)))


def _simulator_export_items(export: dict[str, Any], source: str) -> Iterator[tuple[dict[str, Any], str]]:
    for name, items in export.items():
        kind = _EXPORTED.get(name)
        for number, item in enumerate(items if isinstance(items, list) else ()):
            place = f"{source}, {name}[{number}]"
            if not isinstance(item, dict):
                raise BadRequest(f"{place}: an object must be a mapping of fields")
            of = {"kind": name} if kind is None else {"apiVersion": kind.api_version, "kind": kind.name}
            yield {**of, **item}, place
