"""Keeps what ganger has chosen for a volume or a claim until the API server shows it.

A decision changes the object in the State at once, so that no later decision gives the same volume or device
away. The watch can still bring versions from before the scheduler's write. They must not undo the choice. So
a StoredObject also has the manifest that was `observed` last, for as long as the two differ by a choice.

An observer tells only changes. So an update which repeats the observed manifest comes from the scheduler,
and withdraws the choice.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final, TypeAlias

import msgspec

from ganger.domain.devices.resource_claims import DELETE_PROTECTION
from ganger.domain.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, RESOURCE_CLAIM
from ganger.domain.log.envelope import canonical
from ganger.domain.state.objects import StoredObject
from ganger.domain.volumes.choice import with_selected_node
from ganger.domain.volumes.facts import SELECTED_NODE

_Manifest: TypeAlias = dict[str, Any]


def keep_choice(kind: str, kept: StoredObject, chosen: bytes) -> None:
    """`kept.body` was just observed. Put ganger's choice back into it from `chosen`, the previous body."""
    before, seen = kept.observed, kept.body
    kept.observed = b""
    if seen != before:
        decode = msgspec.json.decode
        merged = _MERGES[kind](decode(before), decode(chosen), decode(seen))
        if merged is not None:
            kept.body, kept.observed = canonical(merged), seen


def _claim_ref(_: _Manifest, chosen: _Manifest, seen: _Manifest) -> _Manifest | None:
    if seen["spec"].get("claimRef"):
        return None
    return {**seen, "spec": {**seen["spec"], "claimRef": chosen["spec"]["claimRef"]}}


def _selected_node(_: _Manifest, chosen: _Manifest, seen: _Manifest) -> _Manifest | None:
    if seen["spec"].get("volumeName") or SELECTED_NODE in (seen["metadata"].get("annotations") or {}):
        return None
    return with_selected_node(seen, chosen["metadata"]["annotations"][SELECTED_NODE])


def _devices(before: _Manifest, chosen: _Manifest, seen: _Manifest) -> _Manifest | None:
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
    PERSISTENT_VOLUME.name: _claim_ref,
    PERSISTENT_VOLUME_CLAIM.name: _selected_node,
    RESOURCE_CLAIM.name: _devices,
}
"""Each function takes three manifests: the one observed before, the one with ganger's choice, and the one
seen now. It returns the last with the choice added, or None if the server shows this or another choice."""
