"""Reads objects as an API server has them, and makes the manifests that the log keeps of them."""

import hashlib
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.resource_slices import NOT_UNDERSTOOD
from ganger.domain.kube.alpha_groups import WRITTEN_IN, as_current
from ganger.domain.kube.kinds import (
    CLAIM_KINDS,
    COMPOSITE_POD_GROUP,
    POD_GROUP,
    RESOURCE_SLICE,
    VOLUME_KINDS,
    Kind,
)
from ganger.domain.log.envelope import canonical_json
from ganger.domain.state.stored_manifests import (
    SYSTEM_ANNOTATION,
    read_budget,
    read_group,
    read_namespace_labels,
    read_node,
    read_priority_class,
)
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.workloads.kept.kept_fields import kept_fields, upgrade_to_v1
from ganger.domain.workloads.kept.kept_objects import KeptCondition, KeptMetadata, KeptObject, Source, whole

GROUP_KINDS: Final = (POD_GROUP, COMPOSITE_POD_GROUP)

WHOLE_FIELDS: Final = ("globalDefault", "preemptionPolicy", "spec", "status", "value")
"""Kept of the kinds that have no list of their own."""
_LONGEST_NAME: Final = 600
"""An entry of an index of PostgreSQL has at most 2,704 bytes, and a character up to four."""


class _Name(msgspec.Struct, gc=False):
    name: Any = None
    namespace: Any = None


class _Named(msgspec.Struct, gc=False):
    metadata: _Name


def _no_check(key: str, body: msgspec.Raw) -> None:
    """What scheduling does not read cannot be wrong."""


_CHECKS: Final[Mapping[str, Callable[[str, msgspec.Raw], object]]] = {
    "Node": lambda _, body: read_node(body),
    "PodGroup": lambda _, body: read_group(body, arrival=0, created_us=0),
    "CompositePodGroup": lambda _, body: read_group(body, "CompositePodGroup", arrival=0, created_us=0),
    "Workload": _no_check,
    "PriorityClass": lambda _, body: read_priority_class(body),
    "PodDisruptionBudget": read_budget,
    "Namespace": lambda _, body: read_namespace_labels(body),
}
"""How the fold reads an object of each other kind than CLAIM_KINDS."""


def check_readable(kind: Kind, key: str, body: msgspec.Raw) -> None:
    """Read an object as the fold will. Raises what that raises if it cannot."""
    if kind in CLAIM_KINDS:
        objects = VolumeObjects() if kind in VOLUME_KINDS else DeviceObjects()
        objects.put(kind.name, key, msgspec.json.decode(body))
    else:
        _CHECKS[kind.name](key, body)


def read_as(source: Source, form: type[Any]) -> Any:
    """`source` as `form`. Raises msgspec.ValidationError, which names the field that is wrong."""
    if isinstance(source, dict):
        return msgspec.convert(whole(source), form)
    return msgspec.json.decode(source, type=form)


def manifest_of(kind: Kind, metadata: KeptMetadata, body: dict[str, Any]) -> msgspec.Raw:
    """An object of a kind without fields of its own here: none of these kinds has a Pod template."""
    own = {"apiVersion": kind.api_version, "kind": kind.name, "metadata": msgspec.to_builtins(metadata)}
    if kind in CLAIM_KINDS:
        upgrade_to_v1(kind, body)
        return msgspec.Raw(canonical_json(kept_fields(kind, body) | own))
    kept = {field: body[field] for field in WHOLE_FIELDS if field in body} | own
    if kind in GROUP_KINDS and (claims := kept.pop("status", {}).get("resourceClaimStatuses")):
        kept["status"] = {"resourceClaimStatuses": claims}
    return msgspec.Raw(canonical_json(kept))


def converted(kind: Kind, version: str, body: msgspec.Raw) -> msgspec.Raw:
    """The manifest `body` of an object that was observed in the API `version`, as the log keeps it."""
    version = version.rpartition("/")[2]
    return (
        msgspec.Raw(canonical_json(as_current(kind, version, whole(body))))
        if version in kind.converted
        else body
    )


def without_devices(source: Source) -> tuple[str, str, msgspec.Raw]:
    """Key, uid and manifest of a ResourceSlice that is not understood. Its pool stays complete with it."""
    metadata, manifest = read_as(source, KeptObject).metadata, whole(source)
    metadata.annotations = {NOT_UNDERSTOOD: "true"}
    for field in ("devices", "sharedCounters"):
        manifest["spec"].pop(field, None)
    return metadata.key, metadata.uid, manifest_of(RESOURCE_SLICE, metadata, manifest)


def as_written(source: Source) -> dict[str, Any]:
    """All that the authors of an object wrote: not its type, its status, nor what changes with each write."""
    manifest = whole(source)
    metadata = manifest["metadata"]
    for field in ("apiVersion", "kind", "status"):
        manifest.pop(field, None)
    for field in ("managedFields", "resourceVersion"):
        metadata.pop(field, None)
    for annotation in (NOT_UNDERSTOOD, SYSTEM_ANNOTATION, WRITTEN_IN):  # only ganger writes these
        metadata.get("annotations", {}).pop(annotation, None)
    return manifest


def with_all(body: msgspec.Raw, written: dict[str, Any]) -> msgspec.Raw:
    """The manifest `body` with all that was `written`."""
    kept = whole(body)
    return msgspec.Raw(canonical_json(kept | written | {"metadata": kept["metadata"] | written["metadata"]}))


def check_name(name: str) -> str:
    """`name`. Raises ValueError if no index takes it."""
    if "\0" in name or len(name) > _LONGEST_NAME:
        raise ValueError(f"a name must have at most {_LONGEST_NAME} characters, and no NUL")
    return name


def conditions_in(manifest: dict[str, Any]) -> list[KeptCondition]:
    found = (manifest.get("status") or {}).get("conditions") or ()
    return [msgspec.convert(each, KeptCondition) for each in found]


def key_in(source: Source) -> str:
    """The key of an object that may not be readable, as far as it has one and an index takes it."""
    try:
        metadata = read_as(source, _Named).metadata
    except (msgspec.DecodeError, RecursionError, UnicodeError):
        return ""
    return indexable("/".join(str(part) for part in (metadata.namespace, metadata.name) if part))


def indexable(key: str) -> str:
    """`key`, as far as an index takes it."""
    return key.replace("\0", "?")[:_LONGEST_NAME]


def digest_of(body: bytes | msgspec.Raw) -> bytes:
    return hashlib.blake2b(bytes(body), digest_size=8).digest()
