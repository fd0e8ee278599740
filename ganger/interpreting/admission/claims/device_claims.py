"""ResourceClaims and their templates: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/resource/validation and pkg/registry/resource.
"""

from collections.abc import Collection, Sequence

from ganger.domain.kube.kinds import NAMESPACE
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.affinity import node_selector_faults
from ganger.interpreting.admission.api_types.resource import (
    DeviceClaim,
    DeviceConstraint,
    DeviceRequest,
    DeviceSubRequest,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimStatus,
    ResourceClaimTemplate,
)
from ganger.interpreting.admission.api_types.structs import plain_value_for_error
from ganger.interpreting.admission.claims.checks import (
    Faults,
    duplicate_faults,
    enum_faults,
    items_with_paths,
    max_items_faults,
    missing_field_faults,
    optional_name_faults,
    qualified_attribute_name_faults,
    required_name_faults,
)
from ganger.interpreting.admission.claims.device_classes import (
    MAX_ITEMS,
    device_selector_faults,
    opaque_config_faults,
)
from ganger.interpreting.admission.claims.other_writers import OtherObjects
from ganger.interpreting.admission.claims.slices import device_toleration_faults

_Claim = ResourceClaim | ResourceClaimTemplate

_ADMIN_ACCESS = "resource.kubernetes.io/admin-access"
_MOST_ALTERNATIVES = 8
_MOST_TOLERATIONS = 16
_NO_SUCH_REQUEST = (
    "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
)


def set_defaults(claim: _Claim) -> None:
    for request in _device_claim_of(claim).requests or ():
        if request.exactly is not None:
            _set_request_defaults(request.exactly)
        for alternative in request.first_available or ():
            _set_request_defaults(alternative)


def admin_access_faults(others: OtherObjects, claim: _Claim) -> Faults:
    """Return an error if a device request has adminAccess but the namespace lacks the label for it."""
    for at, request in items_with_paths("spec.devices.requests", _device_claim_of(claim).requests):
        if request.exactly is not None and request.exactly.admin_access:
            namespace = others.get(NAMESPACE.name, claim.meta.namespace or "")
            if namespace is None or namespace["metadata"].get("labels", {}).get(_ADMIN_ACCESS) != "true":
                text = f"requires the `{_ADMIN_ACCESS}: true` label on the containing namespace"
                return [faults.forbidden(f"{at}.adminAccess", f"admin access to devices {text}")]
    return ()


def claim_faults(claim: ResourceClaim) -> Faults:
    yield from _device_claim_faults("spec.devices", _device_claim_of(claim))
    if claim.status is not None:
        yield from _status_faults(claim.status)


def template_faults(template: ResourceClaimTemplate) -> Faults:
    if template.spec is not None and (metadata := template.spec.metadata) is not None:
        yield from names.annotations_faults("spec.metadata.annotations", metadata.annotations)
        yield from names.labels_faults("spec.metadata.labels", metadata.labels)
    yield from _device_claim_faults("spec.spec.devices", _device_claim_of(template))


def update_faults(claim: _Claim, old: _Claim) -> Faults:
    return (
        ()
        if plain_value_for_error(claim.spec) == plain_value_for_error(old.spec)
        else [faults.immutable("spec")]
    )


def _device_claim_of(claim: _Claim) -> DeviceClaim:
    spec = claim.spec if isinstance(claim, ResourceClaim) else claim.spec.spec if claim.spec else None
    return DeviceClaim() if spec is None or spec.devices is None else spec.devices


def _set_request_defaults(request: ExactDeviceRequest | DeviceSubRequest) -> None:
    request.allocation_mode = request.allocation_mode or "ExactCount"
    if request.allocation_mode == "ExactCount":
        request.count = request.count or 1
    for toleration in request.tolerations or ():
        toleration.operator = toleration.operator or "Equal"


def _device_claim_faults(path: str, devices: DeviceClaim) -> Faults:
    for field in ("requests", "constraints", "config"):
        yield from max_items_faults(f"{path}.{field}", getattr(devices, field), MAX_ITEMS)
    yield from _request_name_faults(f"{path}.requests", devices.requests or ())
    request_names: set[str | None] = set()
    for at, request in items_with_paths(f"{path}.requests", devices.requests):
        yield from _request_faults(at, request)
        request_names |= {
            request.name,
            *(f"{request.name}/{each.name}" for each in request.first_available or ()),
        }
    for at, constraint in items_with_paths(f"{path}.constraints", devices.constraints):
        yield from _request_reference_faults(f"{at}.requests", constraint.requests, request_names)
        yield from _constraint_faults(at, constraint)
    for at, config in items_with_paths(f"{path}.config", devices.config):
        yield from _request_reference_faults(f"{at}.requests", config.requests, request_names)
        yield from opaque_config_faults(f"{at}.opaque", config.opaque)


def _request_name_faults(path: str, requests: Sequence[DeviceRequest | DeviceSubRequest]) -> Faults:
    seen: set[str | None] = set()
    for at, request in items_with_paths(path, requests):
        yield from optional_name_faults(f"{at}.name", request.name or "", names.dns_label_errors)
        if request.name in seen:
            yield faults.duplicate(at, plain_value_for_error(request))
        seen.add(request.name)


def _request_faults(path: str, request: DeviceRequest) -> Faults:
    rule = "exactly one of `exactly` or `firstAvailable` is required"
    if request.exactly is not None and request.first_available:
        yield faults.invalid(path, None, f"{rule}, but multiple fields are set")
    elif request.exactly is not None:
        yield from _exact_request_faults(f"{path}.exactly", request.exactly)
    elif request.first_available:
        yield from max_items_faults(f"{path}.firstAvailable", request.first_available, _MOST_ALTERNATIVES)
        yield from _request_name_faults(f"{path}.firstAvailable", request.first_available)
        for at, alternative in items_with_paths(f"{path}.firstAvailable", request.first_available):
            yield from _exact_request_faults(at, alternative)
    else:
        yield faults.required(path, rule)


def _exact_request_faults(path: str, request: ExactDeviceRequest | DeviceSubRequest) -> Faults:
    yield from required_name_faults(
        f"{path}.deviceClassName", request.device_class_name, names.subdomain_errors
    )
    yield from device_selector_faults(f"{path}.selectors", request.selectors)
    yield from enum_faults(f"{path}.allocationMode", request.allocation_mode, ("All", "ExactCount"))
    if request.allocation_mode == "All" and request.count:
        yield faults.invalid(
            f"{path}.count", request.count, "must not be specified when allocationMode is 'All'"
        )
    elif (request.count or 0) < 0:
        yield faults.invalid(f"{path}.count", request.count, "must be greater than zero")
    yield from max_items_faults(f"{path}.tolerations", request.tolerations, _MOST_TOLERATIONS)
    for at, toleration in items_with_paths(f"{path}.tolerations", request.tolerations):
        yield from device_toleration_faults(at, toleration)


def _request_reference_faults(
    path: str, named: Sequence[str] | None, request_names: Collection[str | None]
) -> Faults:
    yield from (
        faults.invalid(at, name, _NO_SUCH_REQUEST)
        for at, name in items_with_paths(path, named)
        if name not in request_names
    )
    yield from duplicate_faults(path, named)


def _constraint_faults(path: str, constraint: DeviceConstraint) -> Faults:
    if constraint.match_attribute is not None:
        return qualified_attribute_name_faults(f"{path}.matchAttribute", constraint.match_attribute)
    if constraint.distinct_attribute is not None:
        return qualified_attribute_name_faults(f"{path}.distinctAttribute", constraint.distinct_attribute)
    return [faults.required(path, 'exactly one of "matchAttribute" or "distinctAttribute" is required')]


def _status_faults(status: ResourceClaimStatus) -> Faults:
    """Validate only the required fields and the node selector of a ResourceClaim's observed status."""
    for at, consumer in items_with_paths("status.reservedFor", status.reserved_for):
        yield from missing_field_faults(at, consumer, "resource", "name")
    if (allocation := status.allocation) is None:
        return
    results = allocation.devices.results if allocation.devices else None
    for at, result in items_with_paths("status.allocation.devices.results", results):
        yield from missing_field_faults(at, result, "request", "driver", "pool", "device")
    if allocation.node_selector is not None:
        yield from node_selector_faults("status.allocation.nodeSelector", allocation.node_selector)
