"""The simulated provisioners: each makes a volume at once for a claim of its StorageClass.

Every provisioner answers, so that the classes of a real cluster work as they are. To simulate one that does
not answer, give it a name that begins with `broken.`. `kubernetes.io/no-provisioner` makes no volumes.

A volume is in the zone of the chosen node, or with an `Immediate` class in the first allowed zone.
"""

from collections.abc import Iterable

from ganger.domain import events as ev
from ganger.domain.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import (
    Json,
    StorageClassFacts,
    VolumeClaimFacts,
    with_claim_ref,
)
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.topology import ZONE
from ganger.worker.batch import Batch
from ganger.worker.controllers.controller import Controller, derived_uid, existing_manifest

_BROKEN_PREFIX = "broken."
_UID_PURPOSE = "volume"
_MAX_NAME_LENGTH = 253


class Provisioner(Controller):
    """A controller that creates a PersistentVolume for each claim that got no existing one."""

    def __init__(self) -> None:
        self._without_node: dict[str, dict[str, None]] = {}
        """Claims by their selected node, which does not exist."""
        self._unanswered: set[str] = set()
        """The uids of claims that wait for the real provisioner of an observed cluster."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.volumes.classes) or state.observed is not None

    def initial_keys(self, state: State) -> Iterable[str]:
        for claim in state.volumes.claims.values() if state.observed is not None else ():
            if state.volumes.class_of(claim) and (
                claim.selected_node or not state.volumes.has_delayed_binding(claim)
            ):
                self._unanswered.add(claim.uid)
        return _claims_without_volume(state)

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterable[str]:
        match payload:
            case ev.PersistentVolumeClaimAdded() | ev.PersistentVolumeClaimUpdated():
                return (payload.key,)
            case ev.VolumeChosen():
                return (payload.claim,)
            case ev.StorageClassAdded():
                return _claims_without_volume(state)
            case ev.NodeAdded():
                return self._without_node.pop(payload.key, ())
            case _:
                return ()

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        claim = state.volumes.claims.get(key)
        if claim is None or claim.uid in self._unanswered or not _needs_volume(state.volumes, claim):
            return
        storage_class = state.volumes.class_of(claim)
        if (
            storage_class is None
            or not storage_class.has_provisioner
            or storage_class.provisioner.startswith(_BROKEN_PREFIX)
        ):
            return
        node = claim.selected_node
        if node is None:
            if not storage_class.waits_for_consumer:
                _provision_volume(batch, claim, storage_class, _first_allowed_zone_label(storage_class))
        elif node in state.nodes:
            zone = state.nodes.facts(node).labels.get(ZONE)
            _provision_volume(batch, claim, storage_class, None if zone is None else (ZONE, zone))
        else:
            self._without_node.setdefault(node, {})[key] = None


def is_simulated_volume(volume: Json) -> bool:
    """Return True if a simulated provisioner created the volume. The volume must have a claimRef."""
    return bool(volume["metadata"].get("uid") == derived_uid(volume["spec"]["claimRef"]["uid"], _UID_PURPOSE))


def _claims_without_volume(state: State) -> list[str]:
    return sorted(key for key, claim in state.volumes.claims.items() if claim.volume is None)


def _needs_volume(objects: VolumeObjects, claim: VolumeClaimFacts) -> bool:
    has_one = any(volume.claim_uid == claim.uid for volume in objects.volumes_with_claim_ref(claim.key))
    return not (has_one or claim.volume or claim.bind_completed or claim.deleting)


def _first_allowed_zone_label(storage_class: StorageClassFacts) -> tuple[str, str] | None:
    """Return the label (key, value) of a StorageClass's first allowed zone, for any key `…/zone`."""
    allowed = (each for term in storage_class.allowed_topologies or () for each in term.labels)
    return next(
        ((each.key, zone) for each in allowed if each.key.endswith("/zone") for zone in each.values), None
    )


def _provision_volume(
    batch: Batch, claim: VolumeClaimFacts, storage_class: StorageClassFacts, zone: tuple[str, str] | None
) -> None:
    name = f"pvc-{claim.name}"
    if len(name) > _MAX_NAME_LENGTH or batch.get(PERSISTENT_VOLUME.name, name) is not None:
        name = f"pvc-{claim.uid}"
    claim_spec = existing_manifest(batch, PERSISTENT_VOLUME_CLAIM, claim.key)["spec"]
    policy = existing_manifest(batch, STORAGE_CLASS, storage_class.name).get("reclaimPolicy")
    spec = {
        "accessModes": list(claim.request.access_modes),
        "capacity": {"storage": claim_spec.get("resources", {}).get("requests", {}).get("storage")},
        # The name of a CSI driver has no slash, but that of a provisioner can: `rancher.io/local-path`.
        "csi": {"driver": storage_class.provisioner.replace("/", "."), "volumeHandle": name},
        "persistentVolumeReclaimPolicy": policy or "Delete",
        "storageClassName": storage_class.name,
        "volumeMode": claim.request.mode,
    }
    if claim.request.attributes_class:
        spec["volumeAttributesClassName"] = claim.request.attributes_class
    if zone is not None:
        term = {"matchExpressions": [{"key": zone[0], "operator": "In", "values": [zone[1]]}]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    made_by = {"pv.kubernetes.io/provisioned-by": storage_class.provisioner}
    metadata = {"name": name, "uid": derived_uid(claim.uid, _UID_PURPOSE), "annotations": made_by}
    volume = {"apiVersion": "v1", "kind": PERSISTENT_VOLUME.name, "metadata": metadata, "spec": spec}
    batch.create(with_claim_ref(volume, claim), namespace=None)
