"""The events that choose volumes and devices for claims, and what follows from a change of such an object."""

from collections.abc import Mapping
from typing import Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.domain.nodes.plugins.claims.claim_cycle import ExtendedClaim
from ganger.domain.nodes.plugins.claims.extended_resources import existing_extended_claims
from ganger.domain.objects import (
    PodStage,
)
from ganger.domain.state import queueing_hints as hints
from ganger.domain.state.claims.claim_changes import manifest_after_change
from ganger.domain.state.gpu.fold import Reducer
from ganger.domain.state.requeueing import (
    update_entity_of_pod,
)
from ganger.domain.state.state import State


def _apply_claim_change(state: State, change: ev.ClaimChange, position: int, at: int) -> None:
    kind, key, manifest = manifest_after_change(state, change)
    stored = state.other_objects[kind][key]
    if state.schedules:
        if isinstance(change, ev.DevicesDeallocated):
            return  # the devices are free only when the watch shows it
        stored.observed = stored.observed or stored.body
    stored.body, stored.revision = canonical_json(manifest), position
    sync_volume_or_device(state, kind, key, position, at)


def _apply_claim_reserved(state: State, reserved: ev.ClaimReserved, position: int, at: int) -> None:
    """Reserve a ResourceClaim. If it serves a Pod's extended resources, record it in the Pod's status."""
    _apply_claim_change(state, reserved, position, at)
    pod, claims = state.pods.get(reserved.consumer.removeprefix("Pod/")), state.devices.claims
    if state.schedules:
        return  # such a claim is refused there
    if (
        pod
        and pod.spec.extended
        and claims[reserved.claim] in existing_extended_claims(state.claimant_of(pod), claims)
    ):
        requests = tuple(first.name for first, *_ in claims[reserved.claim].spec.requests)
        made = ExtendedClaim(reserved.claim.partition("/")[2], requests)
        pod = state.writable_pod(pod.key)
        pod.exceptions, pod.revision = msgspec.structs.replace(pod.exceptions, extended_claim=made), position


def sync_volume_or_device(state: State, kind: str, key: str, position: int, at: int) -> None:
    """Update the volume and device indexes and the queue after such an object changed; ignore others."""
    facts = state.volume_or_device_store(kind)
    if facts is None:
        return
    # 1. Update the facts, and wake the entities that the change could help.
    used = hints.claim_allocation(state, kind, key)
    nodes = (
        state.devices.pools.nodes_of_slice_pool(key)
        if kind == "ResourceSlice" and state.gpu_claims.classes
        else None
    )
    if (kept := state.other_objects[kind].get(key)) is None:
        facts.remove(kind, key)
    else:
        facts.put(kind, key, kept.current_manifest())
    was_in_use = used is not None and used != hints.claim_allocation(state, kind, key)
    hints.wake_on_claim_change(state, kind, position, was_in_use=was_in_use)
    # 2. Check the gates of the pending Pods that name the object, and count claimed GPUs again.
    users = [state.pods[pod] for pod in state.claims.pending_pods_of(f"{kind}/{key}")]
    for pod in users:
        state.recheck_claims(pod)
    if nodes is not None:
        users += state.recount_gpus(nodes=nodes | state.devices.pools.nodes_of_slice_pool(key))
    elif kind in ("ResourceClaim", "DeviceClass"):
        users += state.recount_gpus(key if kind == "ResourceClaim" else None)
    # 3. Update each entity of these Pods once.
    for pod in {
        state.entity_name(pod): pod for pod in users if state.stage_of(pod) is PodStage.PENDING
    }.values():
        update_entity_of_pod(state, pod, position, at)


REDUCERS: Final[Mapping[type[ev.Fact], Reducer]] = {
    ev.VolumeChosen: _apply_claim_change,
    ev.DevicesAllocated: _apply_claim_change,
    ev.ClaimReserved: _apply_claim_reserved,
    ev.DevicesDeallocated: _apply_claim_change,
}
"""The reducers for the events of claims."""
