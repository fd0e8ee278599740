"""An allocation: the devices that a ResourceClaim has, and the nodes on which they can be used."""

from collections.abc import Mapping
from typing import Any, NamedTuple

import msgspec

from ganger.domain.kube.node_selectors import Requirement, SelectorTerm, parse_selector_terms


class DeviceId(NamedTuple):
    driver: str
    pool: str
    name: str

    @property
    def pool_id(self) -> tuple[str, str]:
        return self.driver, self.pool

    def __str__(self) -> str:
        return "/".join(self)


class AllocatedDevice(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """One device allocated to a request of a ResourceClaim.

    For a `firstAvailable` subrequest, `request` is `request/subrequest`. A shared device also has a
    `share_id`, and its `consumed_capacity` as (name, quantity) pairs sorted by name.
    """

    request: str
    driver: str
    pool: str
    device: str
    admin_access: bool = False
    share_id: str | None = msgspec.field(default=None, name="shareID")
    consumed_capacity: tuple[tuple[str, str], ...] = ()
    binding_conditions: tuple[str, ...] = ()
    binding_failure_conditions: tuple[str, ...] = ()

    @property
    def device_id(self) -> DeviceId:
        return DeviceId(self.driver, self.pool, self.device)


class Allocation(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """The devices allocated to a claim, and the nodes that can use them (all, without a selector)."""

    devices: tuple[AllocatedDevice, ...] = ()
    node_selector: tuple[SelectorTerm, ...] | None = None


def parse_allocation(manifest: Mapping[str, Any]) -> Allocation:
    return Allocation(
        devices=tuple(map(_parse_allocated_device, (manifest.get("devices") or {}).get("results") or ())),
        node_selector=parse_node_selector(manifest),
    )


def parse_node_selector(manifest: Mapping[str, Any]) -> tuple[SelectorTerm, ...] | None:
    """The terms of the field `nodeSelector` of an allocation, a slice or a device."""
    return parse_selector_terms(manifest.get("nodeSelector"))


def sorted_name_quantity_pairs(manifest: Mapping[str, Any] | None) -> tuple[tuple[str, str], ...]:
    return tuple(sorted((name, str(amount)) for name, amount in (manifest or {}).items()))


def _parse_allocated_device(result: Mapping[str, Any]) -> AllocatedDevice:
    return AllocatedDevice(
        request=result.get("request") or "",
        driver=result.get("driver") or "",
        pool=result.get("pool") or "",
        device=result.get("device") or "",
        admin_access=bool(result.get("adminAccess")),
        share_id=result.get("shareID"),
        consumed_capacity=sorted_name_quantity_pairs(result.get("consumedCapacity")),
        binding_conditions=tuple(result.get("bindingConditions") or ()),
        binding_failure_conditions=tuple(result.get("bindingFailureConditions") or ()),
    )


def dump_allocation(allocation: Allocation) -> dict[str, Any]:
    manifest: dict[str, Any] = {"devices": {"results": list(map(_dump_allocated_device, allocation.devices))}}
    if allocation.node_selector is not None:
        manifest["nodeSelector"] = {
            "nodeSelectorTerms": list(map(_dump_selector_term, allocation.node_selector))
        }
    return manifest


def _dump_allocated_device(device: AllocatedDevice) -> dict[str, Any]:
    result: dict[str, Any] = msgspec.json.decode(msgspec.json.encode(device))
    if device.consumed_capacity:
        result["consumedCapacity"] = dict(device.consumed_capacity)
    return result


def _dump_selector_term(term: SelectorTerm) -> dict[str, Any]:
    parts = {"matchExpressions": term.labels, "matchFields": term.fields}
    return {field: list(map(_dump_requirement, part)) for field, part in parts.items() if part}


def _dump_requirement(one: Requirement) -> dict[str, Any]:
    return {"key": one.key, "operator": one.operator} | ({"values": list(one.values)} if one.values else {})
