"""The DeviceClasses, ResourceSlices, ResourceClaims, templates and DeviceTaintRules of a cluster."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.devices.resource_claims import (
    ClaimedDevices,
    DeviceClassFacts,
    ResourceClaimFacts,
    claimed_devices,
    device_class_facts,
    resource_claim_facts,
)
from ganger.domain.devices.resource_slices import (
    DeviceTaintRuleFacts,
    ResourceSliceFacts,
    resource_slice_facts,
    taint_rule_facts,
)


class DeviceObjects:
    """The facts of the five kinds, by key. They follow from the manifests, in whichever order those come."""

    def __init__(self) -> None:
        self.classes: dict[str, DeviceClassFacts] = {}
        self.claims: dict[str, ResourceClaimFacts] = {}
        self.templates: dict[str, ClaimedDevices] = {}
        self.slices: dict[str, ResourceSliceFacts] = {}
        self.taint_rules: dict[str, DeviceTaintRuleFacts] = {}

    def put(self, kind: str, key: str, manifest: Mapping[str, Any]) -> None:
        """Add or replace an object."""
        match kind:
            case "DeviceClass":
                self.classes[key] = device_class_facts(key, manifest)
            case "ResourceClaim":
                self.claims[key] = resource_claim_facts(key, manifest)
            case "ResourceClaimTemplate":
                self.templates[key] = claimed_devices((manifest.get("spec") or {}).get("spec") or {})
            case "ResourceSlice":
                self.slices[key] = resource_slice_facts(key, manifest)
            case "DeviceTaintRule":
                self.taint_rules[key] = taint_rule_facts(manifest)

    def remove(self, kind: str, key: str) -> None:
        """Remove an object which exists."""
        match kind:
            case "DeviceClass":
                del self.classes[key]
            case "ResourceClaim":
                del self.claims[key]
            case "ResourceClaimTemplate":
                del self.templates[key]
            case "ResourceSlice":
                del self.slices[key]
            case "DeviceTaintRule":
                del self.taint_rules[key]
