"""Checks manifests of an imported log, so that every command can read them."""

import hashlib
import re
from collections.abc import Mapping
from typing import Annotated, Any

import msgspec

from ganger.domain.errors import BadRequest
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, KINDS, POD, POD_GROUP, VOLUME_KINDS, Kind, kind_of
from ganger.domain.state.stored_manifests import FOLLOWERS, MAX_FOLLOWERS
from ganger.interpreting.admission.api_types.meta import Object
from ganger.interpreting.admission.api_types.structs import decode
from ganger.interpreting.admission.faults import REQUIRED
from ganger.interpreting.admission.nesting import is_too_deep
from ganger.interpreting.admission.rules_by_kind import RULES

_KINDS = {kind.name: kind for kind in KINDS}
_UNNEEDED_FIELDS = re.compile(
    r".*(\.image|\.limits|\.workloadRef|[cC]ontainers\[\d+\]\.name|\.(attributes|volumes|claims|resourceClaims)\[.*)"
)
"""Fields that admission requires, but reading does not. Dumps that were tidied up can lack them."""
_MAX_CACHED_DIGESTS = 16_384
_DUMMY_METADATA = {"name": "a", "namespace": "a", "uid": "a"}
"""Valid metadata that replaces a manifest's own while the rest is checked."""
_decode_parts = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class StoredManifestChecker:
    """Validates the manifests of an imported log, skipping content that it has already checked.

    It checks only types and required fields, which ganger needs to read a manifest. Other validation rules
    may have changed since the manifest was admitted.
    """

    def __init__(self) -> None:
        self._checked: set[bytes] = set()

    def check(self, name: str, key: str, raw: msgspec.Raw) -> None:
        """Raise BadRequest unless `raw` is a well-formed manifest with the given kind name and key."""
        kind = _KINDS[name]
        parts = _decode_parts(raw)
        _check_metadata(kind, key, parts.pop("metadata", None))
        body = canonical_json(parts)
        digest = hashlib.sha256(body).digest()
        if digest not in self._checked:
            _check_without_metadata(kind, msgspec.json.decode(body))
            if len(self._checked) >= _MAX_CACHED_DIGESTS:
                self._checked.clear()
            self._checked.add(digest)


def _check_metadata(kind: Kind, key: str, raw: msgspec.Raw | None) -> None:
    metadata = {} if raw is None else msgspec.json.decode(raw)
    meta = decode(Object, kind, kind.version, {"metadata": metadata}).meta
    for field, value in (("name", meta.name), ("uid", meta.uid)):
        if not value:
            raise BadRequest(f"metadata.{field}: Required value")
    if kind.key_of(meta.namespace, meta.name or "") != key:
        raise BadRequest(f"metadata.name: Invalid value: {meta.name!r}: must be the name in the key {key}")
    _check_depth_and_nulls({"metadata": metadata})


def _check_without_metadata(kind: Kind, body: dict[str, Any]) -> None:
    manifest = {**body, "metadata": _DUMMY_METADATA}
    if kind_of(manifest) is not kind:
        raise BadRequest(f"kind: Invalid value: {manifest['kind']!r}: must be {kind.name!r}")
    if kind in (POD_GROUP, COMPOSITE_POD_GROUP) and "spec" not in body:
        raise BadRequest("spec: Required value")
    rules = RULES[kind.name]
    made = decode(rules.model, kind, kind.version, manifest)
    # Of volumes, a log can have only some fields, and reading needs none of them.
    for fault in () if kind in VOLUME_KINDS else rules.faults(made):
        if fault.reason == REQUIRED and not _UNNEEDED_FIELDS.fullmatch(fault.field):
            raise BadRequest(str(fault))
    _check_depth_and_nulls(manifest)
    validate_follower_pods_field(kind, manifest)


class _FollowerPodsTerm(msgspec.Struct, rename="camel"):
    leader: str
    count: Annotated[int, msgspec.Meta(ge=0, le=MAX_FOLLOWERS)]
    topology_key: str = ""
    spec: dict[str, Any] | None = None


def validate_follower_pods_field(kind: Kind, manifest: Mapping[str, Any]) -> None:
    """Raise BadRequest if ganger's own field for a group's follower Pods is malformed."""
    if kind not in (POD_GROUP, COMPOSITE_POD_GROUP) or FOLLOWERS not in (spec := manifest.get("spec") or {}):
        return
    try:
        terms = msgspec.convert(spec[FOLLOWERS], list[_FollowerPodsTerm])
    except msgspec.ValidationError as error:
        raise BadRequest(f"spec.{FOLLOWERS}: Invalid value: {error}") from error
    for number, term in enumerate(terms):
        try:
            if term.spec is not None:
                _check_without_metadata(
                    POD, {"apiVersion": POD.api_version, "kind": POD.name, "spec": term.spec}
                )
        except BadRequest as error:
            raise BadRequest(f"spec.{FOLLOWERS}[{number}]: {error}") from error


def _check_depth_and_nulls(manifest: dict[str, Any]) -> None:
    """Raise BadRequest if `manifest` is nested more deeply than is allowed, or has a null."""
    if is_too_deep(manifest):
        raise BadRequest("it is nested too deep")
    _reject_nulls(manifest)


def _reject_nulls(value: Any, path: str = "") -> None:
    """Raise BadRequest if any nested value is null: an admitted manifest never contains one."""
    if value is None:
        raise BadRequest(f"{path}: Invalid value: null: must not be null")
    if isinstance(value, dict):
        for name, part in value.items():
            _reject_nulls(part, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for number, part in enumerate(value):
            _reject_nulls(part, f"{path}[{number}]")
