"""Picks the declared fields of an object.

Nothing is checked but the metadata and the size: a field that another version lacks is left out, and whoever
reads a value reports what is wrong with it. Most changes are of the status alone, so each field at the top is
picked once for its text.
"""

from decimal import Decimal
from functools import lru_cache
from itertools import islice
from sys import intern
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.wording import LONGEST_TEXT, shorten_message
from ganger.domain.state.read_objects import MAX_OBJECT_BYTES
from ganger.domain.state.stored_manifests import INFER_GANG
from ganger.interpreting.workloads.failed_conditions import CONTAINERS_NOT_READY, failed_conditions_in
from ganger.interpreting.workloads.message_masking import mask_message
from ganger.interpreting.workloads.read_kinds.pod_templates import template_fields
from ganger.interpreting.workloads.trimming.declaration import (
    ADMISSION_GATES,
    CONDITIONS,
    FieldContent,
    Fields,
    ReadKind,
)
from ganger.interpreting.workloads.trimming.observed_manifests import validate_indexable_name
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Source,
    Trimmed,
    TrimmedOwner,
    to_plain_json,
)

_MAX_DEPTH: Final = 32
_MAX_DIGITS: Final = 30
_MAX_CONDITIONS: Final = 16
_MAX_CACHED_BYTES: Final = 16 << 10
_MESSAGE_FIELDS: Final = ("message", "note")


class _ReadMetadata(Trimmed, kw_only=True):
    annotations: dict[str, str] | None = None
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    generate_name: str | None = None
    generation: int | None = None
    labels: dict[str, str] | None = None
    name: str
    namespace: str | None = None
    owner_references: list[TrimmedOwner] | None = None
    uid: str = ""


class _WithMetadata(Trimmed, kw_only=True):
    api_version: str = ""
    metadata: _ReadMetadata


class PickedObject(NamedTuple):
    """An object trimmed to its declared fields, for the log. `owner` is its controller: `Job/train`."""

    key: str
    uid: str
    owner: str | None
    body: bytes


decode_exactly: Final = msgspec.json.Decoder(float_hook=Decimal).decode
_decode_top: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_decode_heading: Final = msgspec.json.Decoder(_WithMetadata).decode


def pick_declared_fields(declared: ReadKind, source: Source, version: str = "") -> PickedObject:
    """Trim an object to its kind's declared fields. `version` is the fallback for its `apiVersion`.

    Raises ValueError if its metadata is wrong, or if it is too large.
    """
    text = as_json(source)
    kind, heading = declared.kind, _decode_heading(text)
    metadata = heading.metadata
    if not kind.namespaced:
        metadata.namespace = None
    elif not metadata.namespace:
        raise ValueError("metadata.namespace: Required value")
    key = validate_indexable_name(kind.key_of(metadata.namespace, metadata.name))
    metadata.uid = validate_indexable_name(metadata.uid or key)
    written = metadata.annotations or {}
    named = (*declared.annotations, ADMISSION_GATES, INFER_GANG)
    metadata.annotations = {name: written[name] for name in named if name in written} or None
    listed_in = f"{kind.group}/{version or kind.version}".lstrip("/")
    manifest = {"apiVersion": heading.api_version or listed_in, "kind": kind.name, "metadata": metadata}
    parts = _decode_top(text)
    is_managed = declared.if_managed and b'"managedBy"' in bytes(parts.get("spec", b""))
    for name, part in parts.items():
        if name not in manifest and (name in declared.kept or "*" in declared.kept):
            pick = (
                _pick_top_level_field if len(part) <= _MAX_CACHED_BYTES else _pick_top_level_field.__wrapped__
            )
            left_out = declared.if_managed if name == "status" and not is_managed else ""
            if (kept := pick(declared, name, bytes(part), left_out)) is not None:
                manifest[name] = kept
    if b'"conditions"' in (status := bytes(parts.get("status", b""))):
        manifest |= _status_with_failed_conditions(declared, status, manifest.get("status"))
    if declared.derive is not None:
        manifest = declared.derive(metadata.name, text) | manifest  # a dump has derived them already
    return PickedObject(
        key, metadata.uid, controlling_owner(metadata.owner_references), encode_within_size_limit(manifest)
    )


def _status_with_failed_conditions(declared: ReadKind, text: bytes, picked: Any) -> dict[str, Any]:
    """Return the field `status` with its failed conditions; nothing if it has none, or `picked` has all."""
    kept = declared.kept.get("status", declared.kept.get("*", {}))
    if isinstance(kept, FieldContent) or "conditions" in kept:
        return {}
    failed = trim_failed_conditions(decode_exactly(text))
    return {"status": {**(decode_exactly(picked) if picked else {}), "conditions": failed}} if failed else {}


def trim_failed_conditions(status: Any) -> list[dict[str, Any]]:
    """Return the failed conditions for the log, without those that would flap with the probe of a Pod."""
    failed = (each for each in failed_conditions_in(status) if each.get("reason") != CONTAINERS_NOT_READY)
    return [select_fields(each, CONDITIONS) for each in islice(failed, _MAX_CONDITIONS)]


def as_json(source: Source) -> bytes | msgspec.Raw:
    return msgspec.json.encode(to_plain_json(source)) if isinstance(source, dict) else source


def encode_within_size_limit(manifest: object) -> bytes:
    """Encode a manifest as canonical JSON for the log. Raise ValueError if it exceeds the size limit."""
    body = canonical_json(manifest)
    if len(body) > MAX_OBJECT_BYTES:
        raise ValueError(
            f"Too long: the fields that ganger reads must have at most {MAX_OBJECT_BYTES >> 10} KiB"
        )
    return body


def controlling_owner(owners: list[TrimmedOwner] | None) -> str | None:
    """Return the controller among `owners`, else the first owner, as `Job/train`; None if empty."""
    if not owners:
        return None
    owner = owners[0] if len(owners) == 1 else next((one for one in owners if one.controller), owners[0])
    return intern(f"{owner.kind}/{owner.name}")


def trim_message(message: str) -> str:
    """Hide the commands and secrets that a message may quote, and truncate the message."""
    return shorten_message(mask_message(message), LONGEST_TEXT)


def select_fields(
    value: Any, kept: Fields | FieldContent, annotations: tuple[str, ...] = (), depth: int = 0
) -> Any:
    """Trim a JSON value to the declared fields, without nulls. Blank a string where an object belongs."""
    if depth > _MAX_DEPTH:
        raise ValueError(f"Invalid value: must be nested at most {_MAX_DEPTH} deep")
    if kept is FieldContent.POD_TEMPLATE or kept is FieldContent.POD_PATCH:
        kept = template_fields(annotations)
    if isinstance(value, list):
        return [select_fields(each, kept, annotations, depth + 1) for each in value]
    if isinstance(value, dict):
        found = {}
        for name, each in value.items():
            inner = kept if isinstance(kept, FieldContent) else kept.get(name, kept.get("*"))
            is_no_word = inner is FieldContent.WORD and isinstance(each, dict | list)
            if each is not None and inner is not None and not is_no_word:
                is_whole_message = name in _MESSAGE_FIELDS and inner is FieldContent.PLAIN
                masked = mask_message(each) if is_whole_message and isinstance(each, str) else each
                found[name] = select_fields(masked, inner, annotations, depth + 1)
        return found
    if isinstance(value, str):
        return (
            trim_message(value)
            if kept is FieldContent.TEXT
            else value
            if isinstance(kept, FieldContent)
            else ""
        )
    if isinstance(value, Decimal):
        return to_plain_json(value) if abs(value.adjusted()) < _MAX_DIGITS else str(value)
    return value


@lru_cache(maxsize=512)
def _pick_top_level_field(declared: ReadKind, name: str, text: bytes, left_out: str) -> msgspec.Raw | None:
    value = decode_exactly(text)
    if name == "status" and declared.narrow_status is not None and isinstance(value, dict):
        value = declared.narrow_status(value)
    kept = declared.kept[name if name in declared.kept else "*"]
    kept = _without_field(kept, left_out) if left_out else kept
    return (
        None
        if value is None
        else msgspec.Raw(canonical_json(select_fields(value, kept, declared.annotations)))
    )


def _without_field(kept: Fields | FieldContent, field: str) -> Fields | FieldContent:
    if isinstance(kept, FieldContent):
        return kept
    return {name: _without_field(inner, field) for name, inner in kept.items() if name != field}
