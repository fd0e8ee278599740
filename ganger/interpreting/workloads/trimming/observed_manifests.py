"""Reads objects as an API server has them, and makes the manifests that the log stores of them."""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import msgspec

from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.resource_slices import NOT_UNDERSTOOD
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.alpha_groups import VERSION_ANNOTATION, to_stored_version
from ganger.domain.kube.kinds import (
    CLAIM_KINDS,
    COMPOSITE_POD_GROUP,
    POD_GROUP,
    RESOURCE_SLICE,
    VOLUME_KINDS,
    Kind,
)
from ganger.domain.state.stored_manifests import (
    SYSTEM_ANNOTATION,
    read_disruption_budget,
    read_group,
    read_namespace_labels,
    read_node,
    read_priority_class,
)
from ganger.domain.volumes.objects import VolumeObjects
from ganger.interpreting.workloads.trimming.claim_fields import trim_claim_object, upgrade_to_v1
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Source,
    TrimmedCondition,
    TrimmedMetadata,
    TrimmedObject,
    decode_without_nulls,
)

GROUP_KINDS: Final = (POD_GROUP, COMPOSITE_POD_GROUP)

WHOLE_FIELDS: Final = ("globalDefault", "preemptionPolicy", "spec", "status", "value")
"""The retained fields of the kinds that have no list of their own."""
_LONGEST_NAME: Final = 600
"""An entry of an index of PostgreSQL has at most 2,704 bytes, and a character up to four."""


class _Name(msgspec.Struct, gc=False):
    name: Any = None
    namespace: Any = None


class _Named(msgspec.Struct, gc=False):
    metadata: _Name


def _no_check(key: str, body: msgspec.Raw) -> None:
    """Accept any object, for a kind of which scheduling reads no field."""


_CHECKS: Final[Mapping[str, Callable[[str, msgspec.Raw], object]]] = {
    "Node": lambda _, body: read_node(body),
    "PodGroup": lambda _, body: read_group(body, arrival=0, created_us=0),
    "CompositePodGroup": lambda _, body: read_group(body, "CompositePodGroup", arrival=0, created_us=0),
    "Workload": _no_check,
    "PriorityClass": lambda _, body: read_priority_class(body),
    "PodDisruptionBudget": read_disruption_budget,
    "Namespace": lambda _, body: read_namespace_labels(body),
}
"""The fold's parser for each kind that is not among CLAIM_KINDS."""


def validate_parsable(kind: Kind, key: str, body: msgspec.Raw) -> None:
    """Check that an object can be parsed when the log is replayed. Raise the parser's error if not."""
    if kind in CLAIM_KINDS:
        objects = VolumeObjects() if kind in VOLUME_KINDS else DeviceObjects()
        objects.put(kind.name, key, msgspec.json.decode(body))
    else:
        _CHECKS[kind.name](key, body)


def decode_as(source: Source, form: type[Any]) -> Any:
    """Decode JSON or a dict into the given type. Raise msgspec.ValidationError that names the bad field."""
    if isinstance(source, dict):
        return msgspec.convert(decode_without_nulls(source), form)
    return msgspec.json.decode(source, type=form)


def trimmed_manifest(
    kind: Kind, metadata: TrimmedMetadata, body: dict[str, Any], conditions: Sequence[object] = ()
) -> msgspec.Raw:
    """Return the trimmed JSON of an object whose kind has no Trimmed struct and no Pod template."""
    own = {"apiVersion": kind.api_version, "kind": kind.name, "metadata": msgspec.to_builtins(metadata)}
    if kind in CLAIM_KINDS:
        upgrade_to_v1(kind, body)
        trimmed = trim_claim_object(kind, body) | own
    else:
        trimmed = {field: body[field] for field in WHOLE_FIELDS if field in body} | own
    if kind in GROUP_KINDS and (claims := trimmed.pop("status", {}).get("resourceClaimStatuses")):
        trimmed["status"] = {"resourceClaimStatuses": claims}
    if conditions:
        trimmed["status"] = {**trimmed.get("status", {}), "conditions": conditions}
    return msgspec.Raw(canonical_json(trimmed))


def convert_api_version(kind: Kind, version: str, body: msgspec.Raw) -> msgspec.Raw:
    """Convert the manifest `body`, observed in the API `version`, to the version that the log stores."""
    version = version.rpartition("/")[2]
    return (
        msgspec.Raw(canonical_json(to_stored_version(kind, version, decode_without_nulls(body))))
        if version in kind.converted
        else body
    )


def slice_without_devices(source: Source) -> tuple[str, str, msgspec.Raw]:
    """Return the key, the uid and the manifest of an unparsable ResourceSlice, with its devices removed.

    Storing the empty slice lets its pool still count as complete.
    """
    metadata, manifest = decode_as(source, TrimmedObject).metadata, decode_without_nulls(source)
    metadata.annotations = {NOT_UNDERSTOOD: "true"}
    for field in ("devices", "sharedCounters"):
        manifest["spec"].pop(field, None)
    return metadata.key, metadata.uid, trimmed_manifest(RESOURCE_SLICE, metadata, manifest)


def user_written_fields(source: Source) -> dict[str, Any]:
    """Return a manifest without its type, status, server bookkeeping and ganger's own annotations."""
    manifest = decode_without_nulls(source)
    metadata = manifest["metadata"]
    for field in ("apiVersion", "kind", "status"):
        manifest.pop(field, None)
    for field in ("managedFields", "resourceVersion"):
        metadata.pop(field, None)
    for annotation in (NOT_UNDERSTOOD, SYSTEM_ANNOTATION, VERSION_ANNOTATION):  # only ganger writes these
        metadata.get("annotations", {}).pop(annotation, None)
    return manifest


def merge_written_fields(body: msgspec.Raw, written: dict[str, Any]) -> msgspec.Raw:
    kept = decode_without_nulls(body)
    return msgspec.Raw(canonical_json(kept | written | {"metadata": kept["metadata"] | written["metadata"]}))


def validate_indexable_name(name: str) -> str:
    """Return `name`. Raise ValueError if a database index cannot store it."""
    if "\0" in name or len(name) > _LONGEST_NAME:
        raise ValueError(f"a name must have at most {_LONGEST_NAME} characters, and no NUL")
    return name


def conditions_in(manifest: dict[str, Any]) -> list[TrimmedCondition]:
    found = (manifest.get("status") or {}).get("conditions") or ()
    return [msgspec.convert(each, TrimmedCondition) for each in found]


def best_effort_object_key(source: Source) -> str:
    """Return `namespace/name` of a possibly malformed object, safe for a database index; else empty."""
    try:
        metadata = decode_as(source, _Named).metadata
    except msgspec.DecodeError, RecursionError, UnicodeError:
        return ""
    return to_indexable_key("/".join(str(part) for part in (metadata.namespace, metadata.name) if part))


def to_indexable_key(key: str) -> str:
    """Shorten `key` and replace its NULs, so that a database index can store it."""
    return key.replace("\0", "?")[:_LONGEST_NAME]


def digest_of(body: bytes | msgspec.Raw) -> bytes:
    return hashlib.blake2b(bytes(body), digest_size=8).digest()
