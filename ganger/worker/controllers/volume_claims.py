"""The simulated PV controller for claims: binds them to volumes, and protects those that Pods use.

Source: Kubernetes 1.37, persistentvolume (syncClaim) and pvcprotection.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from ganger.domain import events as ev
from ganger.domain.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import (
    BIND_COMPLETED,
    BOUND_BY_CONTROLLER,
    Json,
    VolumeClaimFacts,
    VolumeFacts,
    parse_persistent_volume,
    with_annotation,
    with_claim_ref,
)
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.supply import (
    VolumeMismatch,
    available_volumes,
    find_volume_mismatch,
    prebound_volume,
)
from ganger.interpreting.admission.claims.volume_claims import default_storage_class_name
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller, existing_manifest

PVC_PROTECTION = "kubernetes.io/pvc-protection"


class VolumeClaimController(Controller):
    """Binds PersistentVolumeClaims to volumes, and protects claims in use with a finalizer."""

    def __init__(self) -> None:
        self._searching: dict[str, None] = {}
        """Claims that wait for a free volume, or for the one that they name."""
        self._deleting: dict[str, None] = {}
        self._claim_of: dict[str, str] = {}
        """By volume, since the event of its deletion does not name the claim."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.volumes.claims)

    def initial_keys(self, state: State) -> Iterable[str]:
        return _claims_oldest_first(state, state.volumes.claims)

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterable[str]:
        match payload:
            case (
                ev.PersistentVolumeClaimAdded()
                | ev.PersistentVolumeClaimUpdated()
                | ev.PersistentVolumeClaimDeleted()
            ):
                return (payload.key,)
            case ev.VolumeChosen():
                return (payload.claim,)
            case ev.PersistentVolumeAdded() | ev.PersistentVolumeUpdated() | ev.PersistentVolumeDeleted():
                return self._claims_awaiting_volume(state, payload.key)
            case ev.StorageClassAdded() | ev.StorageClassUpdated() | ev.StorageClassDeleted():
                return self.initial_keys(state)
            case ev.PodUpdated() | ev.PodDeleted():
                return [key for key in self._deleting if not _is_claim_in_use(state, key)]
            case _:
                return ()

    def _claims_awaiting_volume(self, state: State, name: str) -> Iterator[str]:
        if name in self._claim_of:
            yield self._claim_of.pop(name)
        if (volume := state.volumes.volumes.get(name)) is None:
            return
        if volume.claim is not None:
            yield volume.claim
        else:
            yield from _claims_oldest_first(state, self._searching)
            self._searching.clear()

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        self._searching.pop(key, None)
        self._deleting.pop(key, None)
        claim = state.volumes.claims.get(key)
        if claim is None:
            return
        if claim.deleting:
            self._deleting[key] = None
        needed = not claim.deleting or _is_claim_in_use(state, key)
        manifest = with_finalizer_if_needed(
            existing_manifest(batch, PERSISTENT_VOLUME_CLAIM, key), PVC_PROTECTION, needed=needed
        )
        # In an observed cluster, a claim is not Lost because its volume was not read.
        is_unread = state.observed is not None and claim.is_bound and state.volumes.volume_of(claim) is None
        if needed and not is_unread:
            manifest = self._sync_claim(state.volumes, batch, claim, manifest)
        batch.replace_without_admission(PERSISTENT_VOLUME_CLAIM, key, manifest)

    def _sync_claim(
        self, objects: VolumeObjects, batch: Batch, claim: VolumeClaimFacts, manifest: Json
    ) -> dict[str, Any]:
        """Bind a matching volume to the claim if there is one, and return the claim's updated manifest."""
        for candidate in _candidate_volumes(objects, claim):
            volume = existing_manifest(batch, PERSISTENT_VOLUME, candidate.name)
            # An earlier claim of this batch may have taken it, which the State does not show.
            if not volume["spec"].get("claimRef") or parse_persistent_volume(
                candidate.name, volume
            ).refers_to_claim(claim):
                if not (candidate.claim_uid and candidate.phase == "Bound"):
                    bound = with_phase(with_claim_ref(volume, claim), "Bound")
                    batch.replace_without_admission(PERSISTENT_VOLUME, candidate.name, bound)
                self._claim_of[candidate.name] = claim.key
                return _bound_claim_manifest(volume, claim, manifest)
        if not objects.has_delayed_binding(claim):
            self._searching[claim.key] = None
        spec = manifest.get("spec") or {}
        has_no_class = spec.get("storageClassName") is None and not claim.request.storage_class
        if has_no_class and claim.volume is None and (name := default_storage_class_name(batch)):
            manifest = {**manifest, "spec": {**spec, "storageClassName": name}}
        return with_phase(manifest, "Lost" if claim.bind_completed else "Pending")


def _is_claim_in_use(state: State, key: str) -> bool:
    """Return True if a bound Pod uses the claim. An assumed Pod has no `nodeName` yet."""
    return any(pod not in state.assumed for pod in state.claims.cluster.users.get(key, ()))


def _claims_oldest_first(state: State, keys: Iterable[str]) -> list[str]:
    records = state.other_objects.get(PERSISTENT_VOLUME_CLAIM.name, {})
    return sorted(filter(records.__contains__, keys), key=lambda key: records[key].arrival)


def _candidate_volumes(objects: VolumeObjects, claim: VolumeClaimFacts) -> list[VolumeFacts]:
    """The volumes that `claim` may be bound to, the best first."""
    if claim.volume is not None or claim.bind_completed:
        named = objects.volume_of(claim)
        if named is None:
            return []
        agreed = claim.bind_completed or named.refers_to_claim(claim)
        return (
            [named]
            if agreed or find_volume_mismatch(named, claim.request) in (None, VolumeMismatch.LABELS)
            else []
        )
    if (own := prebound_volume(objects, claim)) is not None:
        return [own]
    if objects.has_delayed_binding(claim):
        return []
    available = objects.cached(PERSISTENT_VOLUME.name, available_volumes, claim.request)
    return sorted(available, key=lambda volume: len(volume.access_modes))


def _bound_claim_manifest(volume: Json, claim: VolumeClaimFacts, manifest: Json) -> dict[str, Any]:
    if claim.is_bound and claim.phase == "Bound":
        return dict(manifest)
    if claim.volume is None:
        manifest = with_annotation(manifest, BOUND_BY_CONTROLLER, "yes")
    bound = with_phase(with_annotation(manifest, BIND_COMPLETED, "yes"), "Bound")
    bound["spec"] = {**bound["spec"], "volumeName": volume["metadata"]["name"]}
    bound["status"] |= {
        field: value for field, value in volume["spec"].items() if field in ("accessModes", "capacity")
    }
    return bound


def with_phase(manifest: Json, phase: str) -> dict[str, Any]:
    return {**manifest, "status": {**(manifest.get("status") or {}), "phase": phase}}


def with_finalizer_if_needed(manifest: Json, finalizer: str, *, needed: bool) -> dict[str, Any]:
    """Return a copy of the manifest with the finalizer added if `needed`, else removed."""
    finalizers = manifest["metadata"].get("finalizers") or []
    if needed == (finalizer in finalizers):
        return dict(manifest)
    changed = [*finalizers, finalizer] if needed else [each for each in finalizers if each != finalizer]
    return {**manifest, "metadata": {**manifest["metadata"], "finalizers": changed}}
