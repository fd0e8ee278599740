"""The DeviceClasses, ResourceSlices, ResourceClaims, templates and DeviceTaintRules of a cluster."""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.devices.device import Device
from ganger.domain.devices.device_usage import DeviceUsage
from ganger.domain.devices.pools import Pools
from ganger.domain.devices.resource_claims import (
    ClaimedDevices,
    DeviceClassFacts,
    ResourceClaimFacts,
    claimed_devices,
    device_class_facts,
    resource_claim_facts,
)
from ganger.domain.devices.resource_slices import (
    NOT_UNDERSTOOD,
    DeviceTaintRuleFacts,
    resource_slice_facts,
    taint_rule_facts,
)
from ganger.domain.kube.taints import Taint, taint_of

CLASS_RESOURCE_PREFIX = "deviceclass.resource.kubernetes.io/"


class DeviceObjects:
    """The facts of the five kinds, by key. They follow from the manifests, in whichever order those come."""

    def __init__(self) -> None:
        self.classes: dict[str, DeviceClassFacts] = {}
        self.claims: dict[str, ResourceClaimFacts] = {}
        self.templates: dict[str, ClaimedDevices] = {}
        self.pools = Pools()
        self.usage = DeviceUsage()
        self.taint_rules: dict[str, DeviceTaintRuleFacts] = {}
        self.not_understood: frozenset[str] = frozenset()
        """The ResourceSlices whose devices are not known."""

    def put(self, kind: str, key: str, manifest: Mapping[str, Any]) -> None:
        """Add or replace an object."""
        match kind:
            case "DeviceClass":
                self.classes[key] = device_class_facts(key, manifest)
            case "ResourceClaim":
                self._put_claim(resource_claim_facts(key, manifest))
            case "ResourceClaimTemplate":
                self.templates[key] = claimed_devices((manifest.get("spec") or {}).get("spec") or {})
            case "ResourceSlice":
                self.pools.put(resource_slice_facts(key, manifest))
                self.not_understood -= {key}
                if NOT_UNDERSTOOD in ((manifest.get("metadata") or {}).get("annotations") or ()):
                    self.not_understood |= {key}
            case "DeviceTaintRule":
                self.taint_rules[key] = taint_rule_facts(manifest)
            case _:
                raise ValueError(f"{kind} is no kind for devices")

    def remove(self, kind: str, key: str) -> None:
        """Remove an object which exists."""
        match kind:
            case "DeviceClass":
                del self.classes[key]
            case "ResourceClaim":
                self._remove_claim(key)
            case "ResourceClaimTemplate":
                del self.templates[key]
            case "ResourceSlice":
                self.pools.remove(key)
                self.not_understood -= {key}
            case "DeviceTaintRule":
                del self.taint_rules[key]
            case _:
                raise ValueError(f"{kind} is no kind for devices")

    def _put_claim(self, claim: ResourceClaimFacts) -> None:
        if claim.key in self.claims:
            self._remove_claim(claim.key)
        self.claims[claim.key] = claim
        if claim.allocation is not None:
            self.usage.add(claim.key, claim.allocation)

    def _remove_claim(self, key: str) -> None:
        allocation = self.claims.pop(key).allocation
        if allocation is not None:
            self.usage.remove(key, allocation)

    def reserved_only_for(self, uid: str) -> list[str]:
        """The keys of the allocated claims whose only consumer has this `uid`, sorted."""
        return sorted(
            key
            for key, claim in self.claims.items()
            if claim.allocation is not None and [one.uid for one in claim.reserved_for] == [uid]
        )

    def taints_of(self, device: Device) -> Iterator[tuple[Taint, str | None]]:
        """The taints of `device`: those of its driver, then those of DeviceTaintRules, with their names."""
        for taint in device.manifest.get("taints") or ():
            yield taint_of(taint), None
        for name, rule in sorted(self.taint_rules.items()):
            if rule.applies_to(device.id):
                yield rule.taint, name

    def class_for(self, resource: str) -> DeviceClassFacts | None:
        """The DeviceClass which serves an extended resource: the newest, then the first by name."""
        if resource.startswith(CLASS_RESOURCE_PREFIX):
            return self.classes.get(resource.removeprefix(CLASS_RESOURCE_PREFIX))
        serving = [one for one in self.classes.values() if one.extended_resource == resource]
        return max(sorted(serving, key=lambda one: one.name), key=lambda one: one.created, default=None)

    def copy(self) -> "DeviceObjects":
        copied = DeviceObjects()
        copied.classes = dict(self.classes)
        copied.claims = dict(self.claims)
        copied.templates = dict(self.templates)
        copied.pools = self.pools.copy()
        copied.usage = self.usage.copy()
        copied.taint_rules = dict(self.taint_rules)
        copied.not_understood = self.not_understood
        return copied
