"""The simulated PV controller for volumes: their phases, their protection, and their end.

Source: Kubernetes 1.37, persistentvolume (syncVolume) and pvprotection.
"""

from collections.abc import Iterable

from ganger.domain.kube.kinds import PERSISTENT_VOLUME
from ganger.domain.log import events as ev
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import (
    VolumeFacts,
)
from ganger.domain.volumes.objects import VolumeObjects
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller, existing
from ganger.worker.controllers.provisioner import is_simulated
from ganger.worker.controllers.volume_claims import protected, with_phase

PROTECTION = "kubernetes.io/pv-protection"


class PersistentVolumeController(Controller):
    """Its keys are the names of volumes."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.volumes.volumes)

    def start(self, state: State) -> Iterable[str]:
        return sorted(state.volumes.volumes)

    def concerned(self, state: State, payload: ev.Payload) -> Iterable[str]:
        match payload:
            case ev.PersistentVolumeAdded() | ev.PersistentVolumeUpdated():
                return (payload.key,)
            case ev.PersistentVolumeClaimUpdated() | ev.PersistentVolumeClaimDeleted():
                return [volume.name for volume in state.volumes.volumes_naming(payload.key)]
            case _:
                return ()

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        volume = state.volumes.volumes.get(key)
        if volume is None:
            return
        stored, phase = existing(batch, PERSISTENT_VOLUME, key), _phase(state.volumes, volume)
        needed = phase == "Bound" or not volume.deleting
        batch.overwrite(
            PERSISTENT_VOLUME, key, protected(with_phase(stored, phase), PROTECTION, needed=needed)
        )
        reclaimed = phase == "Released" and stored["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
        # A volume from a dump stays: its claim may only be missing in the dump, or be applied later.
        if reclaimed and not volume.deleting and is_simulated(stored):
            batch.delete(PERSISTENT_VOLUME, key)


def _phase(objects: VolumeObjects, volume: VolumeFacts) -> str:
    """A volume becomes Bound together with its claim, and not here."""
    if volume.claim is None or not volume.claim_uid:
        return "Available"
    claim = objects.claims.get(volume.claim)
    if claim is not None and volume.names(claim) and claim.volume in (None, volume.name):
        return volume.phase
    return "Failed" if volume.phase == "Failed" else "Released"
