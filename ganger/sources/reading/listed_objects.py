"""Saved objects as an observer takes them: with a kind, a name and a namespace."""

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
from ganger.domain.workloads.kept.kept_objects import plain
from ganger.domain.workloads.registry import READ_KINDS
from ganger.sources.saved.limits import MOST_OF_OBJECT
from ganger.sources.saved.objects import SavedObject

_EXPORTED: Final = {kind.resource: kind for kind in KINDS} | {
    "priorityClasses": PRIORITY_CLASS,
    "pvcs": PERSISTENT_VOLUME_CLAIM,
    "pvs": PERSISTENT_VOLUME,
    "storageClasses": STORAGE_CLASS,
}
"""Kinds by the names of their lists in an export of kube-scheduler-simulator."""

_OF_POD: Final = {"apiVersion": "v1", "kind": "Pod"}
_OF_CLUSTER: Final = frozenset(
    kind.name for kind in (*KINDS, *(each.kind for each in READ_KINDS)) if not kind.namespaced
)


class _Times(msgspec.Struct, rename="camel"):
    last_heartbeat_time: Any = None
    last_transition_time: Any = None


class _Status(msgspec.Struct):
    conditions: list[_Times] | None = None


class _Metadata(msgspec.Struct, rename="camel"):
    name: str
    creation_timestamp: Any = None
    namespace: str | None = None
    resource_version: Any = None


class _Heading(msgspec.Struct, rename="camel", kw_only=True, omit_defaults=True):
    """The fields that tell an object from others, and those with times."""

    api_version: str | None = None
    event_time: Any = None
    kind: str | None = None
    last_timestamp: Any = None
    metadata: _Metadata
    status: _Status | None = None


_heading: Final = msgspec.json.Decoder(_Heading).decode
_fields: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class ListedObject(msgspec.Struct, frozen=True, gc=False):
    """An object as JSON, and as plain data at least the fields that name it or have times."""

    heading: dict[str, Any]
    text: msgspec.Raw
    place: str


def listed_objects(saved: SavedObject) -> Iterator[ListedObject]:
    """`saved`, or the objects in it if it is a list or an export of kube-scheduler-simulator."""
    as_json = saved if saved.encoded is None else replace(saved, content=memoryview(saved.encoded))
    if (found := without_decoding(as_json)) is not None:
        yield found
        return
    for value in saved.manifests():
        is_export = "kind" not in value and value.keys() & _EXPORTED.keys()
        for body, place in _exported(value, saved.source) if is_export else [(value, saved.place)]:
            yield ListedObject(body, msgspec.Raw(msgspec.json.encode(plain(body))), place)


def without_decoding(saved: SavedObject) -> ListedObject | None:
    """`saved` if it is JSON with a kind and a name; else None."""
    if isinstance(saved.content, dict) or len(saved.content) > MOST_OF_OBJECT:
        return None
    try:
        heading = msgspec.to_builtins(_heading(saved.content))
    except (msgspec.DecodeError, UnicodeError, RecursionError):  # decoding all of it tells what is wrong
        return None
    text = msgspec.Raw(saved.content)
    if implied := saved.implied and {
        field: each for field, each in saved.implied.items() if field not in heading
    }:
        heading |= implied
    if implied and implied != _OF_POD:  # a Pod is read without them, so its text needs no copy
        text = msgspec.Raw(msgspec.json.encode(implied)[:-1] + b"," + bytes(text).lstrip()[1:])
    return ListedObject(heading, text, saved.place) if "kind" in heading else None


def in_namespace(listed: ListedObject, namespace: str) -> ListedObject:
    """`listed`, which has a name, in `namespace` if it names none and its kind needs one."""
    if listed.heading["metadata"].get("namespace") or listed.heading["kind"] in _OF_CLUSTER:
        return listed
    heading, fields = listed.heading, _fields(listed.text)
    body = {field: heading[field] for field in _OF_POD if field in heading} | fields
    body["metadata"] = {**_fields(fields["metadata"]), "namespace": namespace}
    heading = heading | {"metadata": heading["metadata"] | {"namespace": namespace}}
    return ListedObject(heading, msgspec.Raw(msgspec.json.encode(body)), listed.place)


def _exported(export: dict[str, Any], source: str) -> Iterator[tuple[dict[str, Any], str]]:
    for name, items in export.items():
        kind = _EXPORTED.get(name)
        for number, item in enumerate(items if isinstance(items, list) else ()):
            place = f"{source}, {name}[{number}]"
            if not isinstance(item, dict):
                raise BadRequest(f"{place}: an object is a mapping of fields")
            of = {"kind": name} if kind is None else {"apiVersion": kind.api_version, "kind": kind.name}
            yield {**of, **item}, place
