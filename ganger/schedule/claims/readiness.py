"""The volumes and devices that an assumed Pod needs, and whether they allow its binding."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.resource_claims import ResourceClaimFacts
from ganger.domain.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, RESOURCE_CLAIM
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, PodRefused
from ganger.domain.nodes.plugins.claims.dynamic_resources import (
    BINDING_CONDITIONS_UNSUPPORTED,
    EXTENDED_UNSUPPORTED,
    UsedClaim,
    resource_claims_of_pod,
)
from ganger.domain.nodes.plugins.claims.extended_resources import (
    existing_extended_claims,
    extended_claim_manifest,
)
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import claims_that_can_be_evaluated


@dataclass(frozen=True)
class ClaimsReady:
    """The Pod's volumes and devices are ready, so it can be bound."""


@dataclass(frozen=True)
class ClaimsAwaited:
    """The Pod's volumes or devices are not ready yet. After a timeout, the result is `ClaimsFailed`."""


@dataclass(frozen=True)
class ClaimsFailed:
    """The binding has failed. `reason` is for the condition of the Pod."""

    reason: str


type Readiness = ClaimsReady | ClaimsAwaited | ClaimsFailed


# The volumes and devices of an assumed Pod, according to the State.


Target = tuple[str, str]
"""The kind and the key of an object."""


def claims_and_volumes_of_pod(state: State, pod: Pod) -> Iterator[Target]:
    """Yield the kind and key of each claim or volume that a decision for `pod` can have changed."""
    claimant = state.claimant_of(pod)
    for key in () if claimant.volumes is None else claimant.volumes.claim_keys(pod.key):
        yield PERSISTENT_VOLUME_CLAIM.name, key
        yield from ((PERSISTENT_VOLUME.name, each.name) for each in state.volumes.volumes_with_claim_ref(key))
    names = filter(None, claimant.claim_names_by_entry().values())
    yield from ((RESOURCE_CLAIM.name, f"{pod.namespace}/{name}") for name in names)
    if claimant.extended:
        yield from (
            (RESOURCE_CLAIM.name, each.key)
            for each in existing_extended_claims(claimant, state.devices.claims)
        )


def doubly_allocated_devices(state: State) -> set[DeviceId]:
    """The devices that two claims have exclusively, because another scheduler has allocated them too."""
    holders = Counter(
        each.device_id
        for claim in state.devices.claims.values()
        for each in claim.devices
        if not each.admin_access and each.share_id is None
    )
    return {device for device, count in holders.items() if count > 1}


def consumer_uids_of(state: State, pod: Pod) -> set[str]:
    """The uids under which a claim can be reserved for `pod`: its own, and that of a PodGroup with claims."""
    claimant = state.claimant_of(pod)
    return {each.uid for each in (claimant, claimant.group) if each is not None}


def unwritable_claims_reason(state: State, pod: Pod, contested: set[DeviceId]) -> str | None:
    """Return why the claims of an assumed Pod cannot be written; None if they can.

    The cycle rejects what ganger does not support. But an earlier release may have assumed this Pod.
    """
    claimant = claims_that_can_be_evaluated(state, pod)
    if claimant.refusal is not None:
        return claimant.refusal.text
    if any(each.reserved_for for each in existing_extended_claims(claimant, state.devices.claims)):
        return EXTENDED_UNSUPPORTED
    try:
        claims = resource_claims_of_pod(claimant, state.devices.claims)
    except PodRefused as refusal:
        return str(refusal)
    return next(filter(None, (_unusable_claim_reason(each, contested) for each in claims)), None)


def _unusable_claim_reason(used: UsedClaim, contested: set[DeviceId]) -> str | None:
    named = f"ResourceClaim {used.facts.key}"
    if not used.is_reserved_for_user:
        return f"{named} is not reserved for this {used.kind.name}"
    for each in used.facts.devices:
        if each.binding_conditions:
            return BINDING_CONDITIONS_UNSUPPORTED
        if each.device_id in contested and not each.admin_access:
            return f"{named}: another claim has got the device {each.device_id} meanwhile"
    return None


def is_synthetic_claim(claim: ResourceClaimFacts, uid: str) -> bool:
    """Whether the scheduler made up this claim for extended resources, so the API server lacks it."""
    if claim.owner is None or any(len(alternatives) > 1 for alternatives in claim.spec.requests):
        return False
    owner = Claimant(f"{claim.key.partition('/')[0]}/{claim.owner.name}", claim.owner.uid)
    return bool(extended_claim_manifest(owner, claim)["metadata"]["uid"] == uid)
