"""The simulated PV controller for volumes: their phases, their protection, and their end.

Source: Kubernetes 1.37, persistentvolume (syncVolume) and pvprotection.
"""

from collections.abc import Iterable

from ganger.domain import events as ev
from ganger.domain.kube.kinds import PERSISTENT_VOLUME
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import (
    VolumeFacts,
)
from ganger.domain.volumes.objects import VolumeObjects
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller, existing_manifest
from ganger.worker.controllers.provisioner import is_simulated_volume
from ganger.worker.controllers.volume_claims import with_finalizer_if_needed, with_phase

PV_PROTECTION = "kubernetes.io/pv-protection"


class PersistentVolumeController(Controller):
    """Sets the phase and the finalizer of PersistentVolumes, and reclaims them. Its keys are their names."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.volumes.volumes)

    def initial_keys(self, state: State) -> Iterable[str]:
        return sorted(state.volumes.volumes)

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterable[str]:
        match payload:
            case ev.PersistentVolumeAdded() | ev.PersistentVolumeUpdated():
                return (payload.key,)
            case ev.PersistentVolumeClaimUpdated() | ev.PersistentVolumeClaimDeleted():
                return [volume.name for volume in state.volumes.volumes_with_claim_ref(payload.key)]
            case _:
                return ()

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        volume = state.volumes.volumes.get(key)
        if volume is None:
            return
        stored, phase = (
            existing_manifest(batch, PERSISTENT_VOLUME, key),
            _desired_phase(state.volumes, volume),
        )
        needed = phase == "Bound" or not volume.deleting
        batch.replace_without_admission(
            PERSISTENT_VOLUME,
            key,
            with_finalizer_if_needed(with_phase(stored, phase), PV_PROTECTION, needed=needed),
        )
        reclaimed = phase == "Released" and stored["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
        # A volume from a dump stays: its claim may only be missing in the dump, or be applied later.
        if reclaimed and not volume.deleting and is_simulated_volume(stored):
            batch.delete(PERSISTENT_VOLUME, key)


def _desired_phase(objects: VolumeObjects, volume: VolumeFacts) -> str:
    """Return the phase that a PersistentVolume should have. Only the claim controller makes it Bound."""
    if volume.claim is None or not volume.claim_uid:
        return "Available"
    claim = objects.claims.get(volume.claim)
    if claim is not None and volume.refers_to_claim(claim) and claim.volume in (None, volume.name):
        return volume.phase
    return "Failed" if volume.phase == "Failed" else "Released"
