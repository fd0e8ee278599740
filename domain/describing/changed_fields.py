"""Describes the fields of an object that a change touches."""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from ganger.domain.devices.resource_claims import parse_resource_claim
from ganger.domain.volumes.facts import parse_persistent_volume, parse_volume_claim

_PARTS: Final = ("metadata", "spec")
_IGNORED_FIELDS: Final = frozenset({"generation", "managedFields", "resourceVersion"})
"""Fields that follow from the other changes."""


def describe_changed_fields(before: msgspec.Raw, after: msgspec.Raw) -> Iterator[str]:
    """Yield a text such as `spec.schedulingGates removed` for each changed metadata or spec field."""
    old, new = (msgspec.json.decode(manifest, type=dict[str, Any]) for manifest in (before, after))
    for part in _PARTS:
        had, has = old.get(part) or {}, new.get(part) or {}
        for name in sorted((had.keys() | has.keys()) - _IGNORED_FIELDS):
            if had.get(name) != has.get(name):
                verb = "added" if not had.get(name) else "changed" if has.get(name) else "removed"
                yield f"{part}.{name} {verb}"


def claim_binding_status_fields(kind: str, body: bytes | msgspec.Raw) -> dict[str, str | None]:
    """Return display fields (phase, volume, devices, ...) of a PV, PVC or ResourceClaim; else {}."""
    match kind:
        case "PersistentVolume":
            volume = parse_persistent_volume("", msgspec.json.decode(body))
            return {"phase": volume.phase, "claim": volume.claim}
        case "PersistentVolumeClaim":
            claim = parse_volume_claim("", msgspec.json.decode(body))
            return {"phase": claim.phase, "volume": claim.volume, "selected node": claim.selected_node}
        case "ResourceClaim":
            facts = parse_resource_claim("", msgspec.json.decode(body))
            devices = () if facts.allocation is None else facts.allocation.devices
            return {
                "devices": ", ".join(str(each.device_id) for each in devices) or "none",
                "reserved for": ", ".join(each.name for each in facts.reserved_for),
            }
        case _:
            return {}
