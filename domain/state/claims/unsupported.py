"""The claims that ganger cannot write in a real cluster, so that it refuses their Pods."""

from collections.abc import Iterable
from itertools import chain
from typing import Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.devices.allocations import AllocatedDevice, parse_allocation
from ganger.domain.kube.kinds import POD, RESOURCE_CLAIM
from ganger.domain.nodes.plugins.claims.claim_cycle import PodRefused
from ganger.domain.nodes.plugins.claims.dynamic_resources import resource_claims_of_pod
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import unread_device_kinds, unread_volume_kinds

NO_EXTENDED_RESOURCES: Final = (
    "ganger does not allocate extended resources from a DeviceClass: use a ResourceClaimTemplate"
)


def unsupported_claim_message(state: State, pod: Pod) -> str | None:
    """Return why ganger cannot handle the Pod's volume or device claims; None if it can."""
    if unread := next(chain(unread_volume_kinds(state, pod), unread_device_kinds(state, pod)), None):
        return f"ganger cannot evaluate the claims of this Pod: it has not read all {unread.resource}"
    try:
        claims = resource_claims_of_pod(state.claimant_of(pod), state.devices.claims)
    except PodRefused as refusal:
        return str(refusal)
    if claims and (RESOURCE_CLAIM.name, "") not in state.listed:
        return (
            "ganger cannot tell which devices are free: it has not read the ResourceClaims of all namespaces"
        )
    for used in claims:
        if used.kind is not POD:
            return (
                f"ResourceClaim {used.facts.key} belongs to a PodGroup: ganger reserves claims only for Pods"
            )
        if reason := _unsupported_device_message(used.facts.key, used.facts.devices):
            return reason
    return None


def unsupported_allocation_message(chosen: Iterable[ev.ClaimPayload]) -> str | None:
    """Return why ganger cannot write these device allocations to a real cluster; None if it can."""
    for each in chosen:
        if isinstance(each, ev.ResourceClaimAdded):
            return NO_EXTENDED_RESOURCES
        if isinstance(each, ev.DevicesAllocated):
            devices = parse_allocation(msgspec.json.decode(each.allocation)).devices
            if reason := _unsupported_device_message(each.claim, devices):
                return reason
    return None


def _unsupported_device_message(claim: str, devices: Iterable[AllocatedDevice]) -> str | None:
    rule = "ganger does not allocate devices with binding conditions"
    found = (each.device_id for each in devices if each.binding_conditions)
    return next((f"ResourceClaim {claim}: {rule}, such as {device}" for device in found), None)
