"""The changes that a decision writes into volumes and claims, preserved until the API server shows them.

Source: kube-scheduler 1.37, PreBind.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple, assert_never

import msgspec

from ganger.domain import events as ev
from ganger.domain.devices.resource_claims import DELETE_PROTECTION
from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import (
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_GROUP,
    RESOURCE_CLAIM,
)
from ganger.domain.objects import StoredObject
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import SELECTED_NODE, with_claim_ref, with_selected_node

_CONSUMERS = {
    POD.name: {"resource": POD.plural},
    POD_GROUP.name: {"apiGroup": POD_GROUP.group, "resource": POD_GROUP.plural},
}


class ChangedManifest(NamedTuple):
    kind: str
    key: str
    manifest: dict[str, Any]


def manifest_after_change(state: State, change: ev.ClaimChange) -> ChangedManifest:
    """Return the claim or volume manifest with a scheduler's change applied. Raises CorruptLog if invalid."""
    if isinstance(change, ev.VolumeChosen):
        return _manifest_after_volume_choice(state, change)
    claim = _current_manifest(state, RESOURCE_CLAIM.name, change.claim)
    status = claim["status"] = claim.get("status") or {}
    is_allocated = status.get("allocation") is not None
    if is_allocated == isinstance(change, ev.DevicesAllocated):
        raise CorruptLog(f"ResourceClaim {change.claim} is {'already' if is_allocated else 'not'} allocated")
    match change:
        case ev.DevicesAllocated():
            status["allocation"] = msgspec.json.decode(change.allocation)
            _append_if_missing(claim["metadata"], "finalizers", DELETE_PROTECTION)
        case ev.ClaimReserved():
            kind, name = change.consumer.partition("/")[0], change.consumer.rpartition("/")[2]
            if kind not in _CONSUMERS:
                raise CorruptLog(f"{change.consumer} cannot use a ResourceClaim")
            _append_if_missing(status, "reservedFor", {**_CONSUMERS[kind], "name": name, "uid": change.uid})
        case ev.DevicesDeallocated():
            status.clear()
        case unknown:
            assert_never(unknown)
    return ChangedManifest(RESOURCE_CLAIM.name, change.claim, claim)


def _manifest_after_volume_choice(state: State, chosen: ev.VolumeChosen) -> ChangedManifest:
    claim = _current_manifest(state, PERSISTENT_VOLUME_CLAIM.name, chosen.claim)
    if chosen.volume is None:
        return ChangedManifest(
            PERSISTENT_VOLUME_CLAIM.name, chosen.claim, with_selected_node(claim, chosen.node)
        )
    volume = _current_manifest(state, PERSISTENT_VOLUME.name, chosen.volume)
    if (other := state.volumes.volumes[chosen.volume].claim) not in (None, chosen.claim):
        raise CorruptLog(f"PersistentVolume {chosen.volume} belongs to the claim {other}")
    facts = state.volumes.claims[chosen.claim]
    return ChangedManifest(PERSISTENT_VOLUME.name, chosen.volume, with_claim_ref(volume, facts))


def _current_manifest(state: State, kind: str, key: str) -> dict[str, Any]:
    kept = state.other_objects.get(kind, {}).get(key)
    if kept is None:
        raise CorruptLog(f"there is no {kind} {key}")
    return kept.current_manifest()


def _append_if_missing(parent: dict[str, Any], field: str, item: object) -> None:
    items = parent.get(field) or ()
    if item not in items:
        parent[field] = [*items, item]


# Preserves what ganger has chosen for a volume or a claim until the API server shows it.
#
# A decision changes the object in the State at once, so that no later decision gives the same volume or
# device away. The watch can still bring versions from before the scheduler's write. They must not undo the
# choice. So a StoredObject also has the manifest that was `observed` last, for as long as the two differ by a
# choice.
#
# An observer reports only changes. So an update which repeats the observed manifest comes from the scheduler,
# and withdraws the choice.


_Manifest = dict[str, Any]


def reapply_unconfirmed_choice(kind: str, stored: StoredObject, chosen: bytes) -> None:
    """Reapply ganger's volume or device choice to a newly observed object that does not show it yet.

    `chosen` is the previous manifest, which has the choice. `stored` is updated in place.
    """
    before, seen = stored.observed, stored.body
    stored.observed = b""
    if seen != before:
        decode = msgspec.json.decode
        merged = _MERGES[kind](decode(before), decode(chosen), decode(seen))
        if merged is not None:
            stored.body, stored.observed = canonical_json(merged), seen


def _merge_claim_ref(_: _Manifest, chosen: _Manifest, seen: _Manifest) -> _Manifest | None:
    if seen["spec"].get("claimRef"):
        return None
    return {**seen, "spec": {**seen["spec"], "claimRef": chosen["spec"]["claimRef"]}}


def _merge_selected_node(_: _Manifest, chosen: _Manifest, seen: _Manifest) -> _Manifest | None:
    if seen["spec"].get("volumeName") or SELECTED_NODE in (seen["metadata"].get("annotations") or {}):
        return None
    return with_selected_node(seen, chosen["metadata"]["annotations"][SELECTED_NODE])


def _merge_allocation(before: _Manifest, chosen: _Manifest, seen: _Manifest) -> _Manifest | None:
    old, wanted, status = (each.get("status") or {} for each in (before, chosen, seen))
    if not status.get("allocation"):
        if old.get("allocation"):
            return None  # the devices were taken away, and a reservation needs them
        finalizers = dict.fromkeys((*(seen["metadata"].get("finalizers") or ()), DELETE_PROTECTION))
        return {**seen, "metadata": {**seen["metadata"], "finalizers": list(finalizers)}, "status": wanted}
    consumers = status.get("reservedFor") or []
    known = {each["uid"] for each in (*consumers, *(old.get("reservedFor") or ()))}
    missing = [each for each in wanted.get("reservedFor") or () if each["uid"] not in known]
    return {**seen, "status": {**status, "reservedFor": consumers + missing}} if missing else None


_MERGES: Final[Mapping[str, Callable[[_Manifest, _Manifest, _Manifest], _Manifest | None]]] = {
    PERSISTENT_VOLUME.name: _merge_claim_ref,
    PERSISTENT_VOLUME_CLAIM.name: _merge_selected_node,
    RESOURCE_CLAIM.name: _merge_allocation,
}
"""Each function takes three manifests: the one observed before, the one with ganger's choice, and the one
seen now. It returns the last with the choice added, or None if the server shows this or another choice."""
