"""In a fork of an observed cluster, a VolumeAttachment ends when its last Pod has left the node.

One that was unused before the fork stays, since the real driver has not detached it either.
"""

from collections.abc import Iterable

from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD, VOLUME_ATTACHMENT
from ganger.domain.state.state import State
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller, Dependents, existing_manifest


class Detacher(Controller):
    """A controller that deletes a VolumeAttachment when its last Pod has left the node."""

    def __init__(self) -> None:
        self._users = Dependents()

    @staticmethod
    def is_needed(state: State) -> bool:
        return state.observed is not None and bool(state.volumes.attachments)

    def initial_keys(self, state: State) -> Iterable[str]:
        for key in sorted(state.volumes.attachments):
            self._track_attachment_users(state, key)
        return ()

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterable[str]:
        return self._users.keys_affected_by(payload)

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        if key in state.volumes.attachments and not self._track_attachment_users(state, key):
            manifest = existing_manifest(batch, VOLUME_ATTACHMENT, key)
            metadata = {**manifest["metadata"], "finalizers": []}
            batch.replace_without_admission(VOLUME_ATTACHMENT, key, {**manifest, "metadata": metadata})
            if batch.get(VOLUME_ATTACHMENT.name, key) is not None:
                batch.delete(VOLUME_ATTACHMENT, key)

    def _track_attachment_users(self, state: State, key: str) -> bool:
        """Track the Pods that use the attachment, and return True if there are any."""
        attachment = state.volumes.attachments[key]
        volume = state.volumes.volumes.get(attachment.volume)
        anywhere = state.claims.cluster.users.get(volume.claim, ()) if volume and volume.claim else ()
        users = [pod for pod in anywhere if state.pods[pod].node == attachment.node]
        for pod in users:
            self._users.add(key, POD.name, pod)
        return bool(users)
