"""Parses ResourceClaims, their templates, DeviceClasses, and the claims that Pods name, for scheduling."""

from collections.abc import Mapping
from typing import Any

import msgspec

from ganger.domain.devices.allocations import (
    AllocatedDevice,
    Allocation,
    parse_allocation,
    sorted_name_quantity_pairs,
)
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import selects_node
from ganger.domain.kube.taints import Toleration, parse_toleration

EXTENDED_RESOURCE_ANNOTATION = "resource.kubernetes.io/extended-resource-claim"
DELETE_PROTECTION = "resource.kubernetes.io/delete-protection"

ENTRY_ANNOTATION = "resource.kubernetes.io/pod-claim-name"
"""On a claim that was made from a template: the name of the entry for which it was made."""


class DeviceClassFacts(msgspec.Struct, frozen=True, kw_only=True, array_like=True):
    """A parsed DeviceClass, with its CEL selectors and its creation time in RFC 3339."""

    name: str
    selectors: tuple[str, ...] = ()
    extended_resource: str | None = None
    created: str = ""


class RequestFacts(msgspec.Struct, frozen=True, kw_only=True, array_like=True, cache_hash=True):
    """A parsed device request of a claim: `exactly`, or one alternative of `firstAvailable`.

    An alternative is named `request/alternative`. `count` is None for allocation mode All. `capacity` has the
    requested quantities, sorted by name.
    """

    name: str
    device_class: str
    count: int | None = 1
    selectors: tuple[str, ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    capacity: tuple[tuple[str, str], ...] = ()
    admin_access: bool = False

    @property
    def is_alternative(self) -> bool:
        return "/" in self.name


class ConstraintFacts(msgspec.Struct, frozen=True, kw_only=True, array_like=True):
    """A claim's matchAttribute or distinctAttribute constraint. Empty `requests` means all requests."""

    attribute: str
    distinct: bool = False
    requests: tuple[str, ...] = ()

    def covers_request(self, request: RequestFacts) -> bool:
        named = self.requests
        return not named or request.name in named or request.name.partition("/")[0] in named


class ClaimedDevices(msgspec.Struct, frozen=True, kw_only=True, array_like=True, cache_hash=True):
    """The parsed `spec.devices` of a claim. Each request is a tuple of its alternatives, in order."""

    requests: tuple[tuple[RequestFacts, ...], ...] = ()
    constraints: tuple[ConstraintFacts, ...] = ()


class ClaimConsumer(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """An entry of `status.reservedFor`: `resource` is `pods` or `podgroups`."""

    api_group: str = ""
    resource: str
    name: str
    uid: str


class ClaimOwner(msgspec.Struct, frozen=True, array_like=True):
    """The Pod or the PodGroup for which a claim was made."""

    kind: str
    name: str
    uid: str


class ResourceClaimFacts(msgspec.Struct, frozen=True, kw_only=True, array_like=True):
    """A parsed ResourceClaim. `key` is `namespace/name`, and `owner` is its controller.

    `true_conditions` lists the device conditions with status True, as (`driver/pool/name`, condition type).
    """

    key: str
    spec: ClaimedDevices
    allocation: Allocation | None = None
    reserved_for: tuple[ClaimConsumer, ...] = ()
    owner: ClaimOwner | None = None
    deleting: bool = False
    true_conditions: tuple[tuple[str, str], ...] = ()

    @property
    def devices(self) -> tuple[AllocatedDevice, ...]:
        return () if self.allocation is None else self.allocation.devices

    @property
    def pending_binding_condition(self) -> tuple[str, str] | None:
        """The first binding condition that the driver has not yet reported as True, with its device."""
        needed = ((str(one.device_id), name) for one in self.devices for name in one.binding_conditions)
        return next((condition for condition in needed if condition not in self.true_conditions), None)

    def is_available_on(self, node: NodeFacts) -> bool:
        """Whether `node` can use the allocated devices, and none of them has failed to bind."""
        failures = (
            (str(one.device_id), name) for one in self.devices for name in one.binding_failure_conditions
        )
        if any(condition in self.true_conditions for condition in failures):
            return False
        terms = None if self.allocation is None else self.allocation.node_selector
        return terms is None or selects_node(terms, node.name, node.labels)


def parse_device_class(name: str, manifest: Mapping[str, Any]) -> DeviceClassFacts:
    spec = manifest.get("spec") or {}
    return DeviceClassFacts(
        name=name,
        selectors=_selector_expressions(spec),
        extended_resource=spec.get("extendedResourceName"),
        created=manifest["metadata"].get("creationTimestamp") or "",
    )


def parse_resource_claim(key: str, manifest: Mapping[str, Any]) -> ResourceClaimFacts:
    metadata, status = manifest["metadata"], manifest.get("status") or {}
    allocation = status.get("allocation")
    owners = (
        ClaimOwner(owner.get("kind") or "", owner.get("name") or "", owner.get("uid") or "")
        for owner in metadata.get("ownerReferences") or ()
        if owner.get("controller")
    )
    return ResourceClaimFacts(
        key=key,
        spec=parse_claim_spec(manifest.get("spec") or {}),
        allocation=None if allocation is None else parse_allocation(allocation),
        reserved_for=tuple(map(_parse_consumer, status.get("reservedFor") or ())),
        owner=next(owners, None),
        deleting=metadata.get("deletionTimestamp") is not None,
        true_conditions=tuple(
            (f"{device.get('driver')}/{device.get('pool')}/{device.get('device')}", condition.get("type", ""))
            for device in status.get("devices") or ()
            for condition in device.get("conditions") or ()
            if condition.get("status") == "True"
        ),
    )


def parse_claim_spec(spec: Mapping[str, Any]) -> ClaimedDevices:
    devices = spec.get("devices") or {}
    return ClaimedDevices(
        requests=tuple(map(_parse_request_alternatives, devices.get("requests") or ())),
        constraints=tuple(map(_parse_constraint, devices.get("constraints") or ())),
    )


def _parse_request_alternatives(request: Mapping[str, Any]) -> tuple[RequestFacts, ...]:
    name = request.get("name") or ""
    if listed := request.get("firstAvailable"):
        return tuple(_parse_request(f"{name}/{one.get('name')}", one) for one in listed)
    return (_parse_request(name, request.get("exactly") or {}),)


def _parse_request(name: str, manifest: Mapping[str, Any]) -> RequestFacts:
    return RequestFacts(
        name=name,
        device_class=manifest.get("deviceClassName") or "",
        count=None if manifest.get("allocationMode") == "All" else manifest.get("count") or 1,
        selectors=_selector_expressions(manifest),
        tolerations=tuple(map(parse_toleration, manifest.get("tolerations") or ())),
        capacity=sorted_name_quantity_pairs((manifest.get("capacity") or {}).get("requests")),
        admin_access=bool(manifest.get("adminAccess")),
    )


def _selector_expressions(manifest: Mapping[str, Any]) -> tuple[str, ...]:
    return tuple((one.get("cel") or {}).get("expression") or "" for one in manifest.get("selectors") or ())


def _parse_constraint(manifest: Mapping[str, Any]) -> ConstraintFacts:
    distinct = manifest.get("distinctAttribute")
    return ConstraintFacts(
        attribute=distinct or manifest.get("matchAttribute") or "",
        distinct=bool(distinct),
        requests=tuple(manifest.get("requests") or ()),
    )


def _parse_consumer(manifest: Mapping[str, Any]) -> ClaimConsumer:
    return ClaimConsumer(
        api_group=manifest.get("apiGroup") or "",
        resource=manifest.get("resource") or "",
        name=manifest.get("name") or "",
        uid=manifest.get("uid") or "",
    )


# The ResourceClaims that a Pod or a PodGroup names.


class ClaimEntry(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """An entry of `spec.resourceClaims`, which names either a `claim` or a `template`.

    If a Pod and its PodGroup have an equal entry, the Pod uses the PodGroup's claim.
    """

    name: str
    claim: str | None = None
    template: str | None = None


def parse_claim_entries(spec: Mapping[str, Any]) -> tuple[ClaimEntry, ...]:
    """Parse `spec.resourceClaims` of a Pod or a PodGroup."""
    return tuple(
        ClaimEntry(one.get("name") or "", one.get("resourceClaimName"), one.get("resourceClaimTemplateName"))
        for one in spec.get("resourceClaims") or ()
    )


def generated_claim_names(status: Mapping[str, Any]) -> dict[str, str | None]:
    """Map each `resourceClaims` entry to the claim generated from its template; None if none is needed."""
    made = status.get("resourceClaimStatuses") or ()
    return {one.get("name") or "": one.get("resourceClaimName") for one in made}
