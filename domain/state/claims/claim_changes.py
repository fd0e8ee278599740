"""What the events of a decision write into volumes and claims. Source: kube-scheduler 1.37, PreBind."""

from typing import Any, NamedTuple, assert_never

import msgspec

from ganger.domain.devices.resource_claims import DELETE_PROTECTION
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.kinds import (
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_GROUP,
    RESOURCE_CLAIM,
)
from ganger.domain.log import events as ev
from ganger.domain.state.state import State
from ganger.domain.volumes.choice import with_claim_ref, with_selected_node

_CONSUMERS = {
    POD.name: {"resource": POD.plural},
    POD_GROUP.name: {"apiGroup": POD_GROUP.group, "resource": POD_GROUP.plural},
}


class ChangedManifest(NamedTuple):
    kind: str
    key: str
    manifest: dict[str, Any]


def changed_by(state: State, change: ev.ClaimChange) -> ChangedManifest:
    """The object that `change` writes, as it is afterwards. Raises CorruptLog if it cannot have happened."""
    if isinstance(change, ev.VolumeChosen):
        return _volume_chosen(state, change)
    claim = _manifest(state, RESOURCE_CLAIM.name, change.claim)
    status = claim["status"] = claim.get("status") or {}
    is_allocated = status.get("allocation") is not None
    if is_allocated == isinstance(change, ev.DevicesAllocated):
        raise CorruptLog(f"ResourceClaim {change.claim} is {'already' if is_allocated else 'not'} allocated")
    match change:
        case ev.DevicesAllocated():
            status["allocation"] = msgspec.json.decode(change.allocation)
            _include(claim["metadata"], "finalizers", DELETE_PROTECTION)
        case ev.ClaimReserved():
            kind, name = change.consumer.partition("/")[0], change.consumer.rpartition("/")[2]
            if kind not in _CONSUMERS:
                raise CorruptLog(f"{change.consumer} cannot use a ResourceClaim")
            _include(status, "reservedFor", {**_CONSUMERS[kind], "name": name, "uid": change.uid})
        case ev.DevicesDeallocated():
            status.clear()
        case unknown:
            assert_never(unknown)
    return ChangedManifest(RESOURCE_CLAIM.name, change.claim, claim)


def _volume_chosen(state: State, chosen: ev.VolumeChosen) -> ChangedManifest:
    claim = _manifest(state, PERSISTENT_VOLUME_CLAIM.name, chosen.claim)
    if chosen.volume is None:
        return ChangedManifest(
            PERSISTENT_VOLUME_CLAIM.name, chosen.claim, with_selected_node(claim, chosen.node)
        )
    volume = _manifest(state, PERSISTENT_VOLUME.name, chosen.volume)
    if (other := state.volumes.volumes[chosen.volume].claim) not in (None, chosen.claim):
        raise CorruptLog(f"PersistentVolume {chosen.volume} belongs to the claim {other}")
    facts = state.volumes.claims[chosen.claim]
    return ChangedManifest(PERSISTENT_VOLUME.name, chosen.volume, with_claim_ref(volume, facts))


def _manifest(state: State, kind: str, key: str) -> dict[str, Any]:
    kept = state.other_objects.get(kind, {}).get(key)
    if kept is None:
        raise CorruptLog(f"there is no {kind} {key}")
    return kept.current()


def _include(holder: dict[str, Any], field: str, item: object) -> None:
    items = holder.get(field) or ()
    if item not in items:
        holder[field] = [*items, item]
