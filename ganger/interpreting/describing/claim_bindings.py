"""Describes what a volume or a claim is bound to."""

import msgspec

from ganger.domain.devices.resource_claims import parse_resource_claim
from ganger.domain.volumes.facts import parse_persistent_volume, parse_volume_claim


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
