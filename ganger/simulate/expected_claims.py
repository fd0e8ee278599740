"""Checks a scenario's expectations of ResourceClaims and PersistentVolumeClaims.

Each check reads the objects as a user does, and returns a line for each difference.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from ganger.domain.devices.resource_claims import ENTRY_ANNOTATION, EXTENDED_RESOURCE_ANNOTATION
from ganger.domain.events import ResourceClaimAdded
from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM, RESOURCE_CLAIM
from ganger.domain.volumes.facts import BIND_COMPLETED, SELECTED_NODE
from ganger.worker.cluster_view import ClusterView


class ExpectedAllocation(msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """A scenario's expected allocation of a ResourceClaim. Fields that are None are not checked."""

    devices: list[str] | None = None
    reserved_for: list[str] | None = None


def check_resource_claims(cluster: ClusterView, expected: Mapping[str, Any]) -> Iterator[str]:
    """Yield how the claims differ from `expected`. None expects an unallocated or deleted claim."""
    claims = {name: claim for claim in cluster.list_objects(RESOURCE_CLAIM) for name in _claim_aliases(claim)}
    for name, wanted in msgspec.convert(expected, dict[str, ExpectedAllocation | None]).items():
        if name in claims:
            differences = _allocation_differences(claims[name].get("status") or {}, wanted)
            yield from (f"expected ResourceClaim {name} {difference}" for difference in differences)
        elif wanted is not None or name not in _claim_names_in_log(cluster):
            yield f"expected ResourceClaim {name}, it does not exist"


def _claim_names_in_log(cluster: ClusterView) -> Iterator[str]:
    for added in list(cluster.log.events_of_type(ResourceClaimAdded.__name__)):
        yield from _claim_aliases(cluster.manifest_at(added.position))


def _claim_aliases(claim: Mapping[str, Any]) -> list[str]:
    """Return the names by which a scenario may refer to a claim: its own, or `<owner>/<claim entry>`."""
    metadata = claim["metadata"]
    annotations = metadata.get("annotations") or {}
    is_extended = EXTENDED_RESOURCE_ANNOTATION in annotations
    entry = "extended-resources" if is_extended else annotations.get(ENTRY_ANNOTATION)
    owners = metadata.get("ownerReferences", ()) if entry else ()
    names = [metadata["name"], *(f"{owner['name']}/{entry}" for owner in owners)]
    in_full = [f"{metadata['namespace']}/{name}" for name in names]
    return [*names, *in_full] if metadata["namespace"] == "default" else in_full


def _allocation_differences(status: Mapping[str, Any], wanted: ExpectedAllocation | None) -> Iterator[str]:
    allocation = status.get("allocation")
    devices = [_format_device(result) for result in (allocation or {}).get("devices", {}).get("results", ())]
    consumers = sorted(f"{each['resource']}/{each['name']}" for each in status.get("reservedFor", ()))
    if wanted is None:
        if allocation is not None or consumers:
            yield f"not allocated, it has {devices} and is reserved for {consumers}"
    elif allocation is None:
        yield "allocated, it is not"
    else:
        if wanted.devices is not None and [re.sub("['\"]", "", each) for each in wanted.devices] != devices:
            yield f"with {wanted.devices}, got {devices}"
        if wanted.reserved_for is not None and sorted(wanted.reserved_for) != consumers:
            yield f"reserved for {wanted.reserved_for}, got {consumers}"


def _format_device(result: Mapping[str, Any]) -> str:
    """Format a result such as `gpu=gpu.example.com/n1/gpu-0 {memory: 16Gi} admin`."""
    text = f"{result['request']}={result['driver']}/{result['pool']}/{result['device']}"
    if share := result.get("consumedCapacity"):
        text += " {" + ", ".join(f"{name}: {amount}" for name, amount in sorted(share.items())) + "}"
    return f"{text} admin" if result.get("adminAccess") else text


def check_bound_volume(cluster: ClusterView, key: str, wanted: str | bool | None) -> Iterator[str]:
    """Yield a failure message unless the PVC is bound to the expected volume (True: any; None: none)."""
    claim = cluster.get_object(PERSISTENT_VOLUME_CLAIM, key)
    if (
        claim is None
        and not wanted
        and any(cluster.log.history(f"{PERSISTENT_VOLUME_CLAIM.name}/{key}", limit=1))
    ):
        return  # it was deleted
    if claim is None or (
        _bound_volume_name(claim) is None if wanted is True else _bound_volume_name(claim) != (wanted or None)
    ):
        how = "bound" if wanted is True else f"bound to {wanted}" if wanted else "not bound"
        yield f"expected PersistentVolumeClaim {key} {how}, it {_describe_pvc_binding_state(claim)}"


def check_selected_node(cluster: ClusterView, key: str, node: str) -> Iterator[str]:
    """Yield a failure message unless the PVC is unbound and has the expected selected-node annotation."""
    claim = cluster.get_object(PERSISTENT_VOLUME_CLAIM, key)
    if (
        claim is None
        or _bound_volume_name(claim) is not None
        or _annotation_value(claim, SELECTED_NODE) != node
    ):
        yield (
            f"expected PersistentVolumeClaim {key} with the selected node {node}, "
            f"it {_describe_pvc_binding_state(claim)}"
        )


def _describe_pvc_binding_state(claim: Mapping[str, Any] | None) -> str:
    if claim is None:
        return "does not exist"
    if volume := _bound_volume_name(claim):
        return f"is bound to {volume}"
    node = _annotation_value(claim, SELECTED_NODE)
    return "is not bound" if node is None else f"is not bound, and has the selected node {node}"


def _bound_volume_name(claim: Mapping[str, Any]) -> str | None:
    is_bound = _annotation_value(claim, BIND_COMPLETED) and claim.get("status", {}).get("phase") == "Bound"
    return claim["spec"].get("volumeName") if is_bound else None


def _annotation_value(claim: Mapping[str, Any], name: str) -> str | None:
    annotations: Mapping[str, str] = claim["metadata"].get("annotations") or {}
    return annotations.get(name)
