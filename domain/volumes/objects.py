"""The volumes, claims, storage classes and CSI objects of one cluster."""

from collections import Counter
from collections.abc import Callable, Hashable, Mapping
from typing import Any

from ganger.domain.volumes.facts import (
    AttachmentFacts,
    CapacityFacts,
    CsiDriverFacts,
    CsiNodeFacts,
    Json,
    StorageClassFacts,
    VolumeClaimFacts,
    VolumeFacts,
    parse_csi_driver,
    parse_csi_node,
    parse_persistent_volume,
    parse_storage_capacity,
    parse_storage_class,
    parse_volume_attachment,
    parse_volume_claim,
)

type StorageFacts = (
    VolumeFacts
    | VolumeClaimFacts
    | StorageClassFacts
    | CsiNodeFacts
    | CsiDriverFacts
    | CapacityFacts
    | AttachmentFacts
)

_READERS: dict[str, Callable[[str, Json], StorageFacts]] = {
    "PersistentVolume": parse_persistent_volume,
    "PersistentVolumeClaim": parse_volume_claim,
    "StorageClass": parse_storage_class,
    "CSINode": lambda _, manifest: parse_csi_node(manifest),
    "CSIDriver": lambda _, manifest: parse_csi_driver(manifest),
    "CSIStorageCapacity": lambda _, manifest: parse_storage_capacity(manifest),
    "VolumeAttachment": lambda _, manifest: parse_volume_attachment(manifest),
}

VOLUME_KIND_NAMES = tuple(_READERS)

_MAX_CACHE_ENTRIES = 256


class VolumeObjects:
    """The parsed storage objects of a cluster, by kind and key. It is mutable, and owned by one State.

    Query results do not depend on insertion order.
    """

    def __init__(self) -> None:
        self._tables: dict[str, dict[str, Any]] = {kind: {} for kind in _READERS}
        self.volumes: dict[str, VolumeFacts] = self._tables["PersistentVolume"]
        self.claims: dict[str, VolumeClaimFacts] = self._tables["PersistentVolumeClaim"]
        self.classes: dict[str, StorageClassFacts] = self._tables["StorageClass"]
        self.csi_nodes: dict[str, CsiNodeFacts] = self._tables["CSINode"]
        self.drivers: dict[str, CsiDriverFacts] = self._tables["CSIDriver"]
        self.capacities: dict[str, CapacityFacts] = self._tables["CSIStorageCapacity"]
        self.attachments: dict[str, AttachmentFacts] = self._tables["VolumeAttachment"]
        self.handles: Counter[tuple[str, str]] = Counter()
        """How many volumes have each driver and handle."""
        self._by_claim: dict[str | None, dict[str, VolumeFacts]] = {}
        """Volumes by the claim of their `claimRef`; under None are those without one."""
        self._remembered: dict[str, dict[Hashable, Any]] = {}

    def get(self, kind: str, key: str) -> StorageFacts | None:
        return self._tables[kind].get(key)

    def put(self, kind: str, key: str, manifest: Json) -> None:
        """Add or replace an object. `kind` is one of VOLUME_KIND_NAMES."""
        facts = _READERS[kind](key, manifest)
        self.remove(kind, key)
        self._tables[kind][key] = facts
        if isinstance(facts, VolumeFacts):
            self._by_claim.setdefault(facts.claim, {})[key] = facts
            self.handles[facts.driver, facts.handle] += 1

    def remove(self, kind: str, key: str) -> None:
        facts = self._tables[kind].pop(key, None)
        self._remembered.pop(kind, None)
        if isinstance(facts, VolumeFacts):
            if left := self.handles.pop((facts.driver, facts.handle)) - 1:
                self.handles[facts.driver, facts.handle] = left
            del self._by_claim[facts.claim][key]
            if not self._by_claim[facts.claim]:
                del self._by_claim[facts.claim]

    def volumes_with_claim_ref(self, claim: str | None) -> list[VolumeFacts]:
        """Return the volumes whose `claimRef` names this claim (None: unclaimed), by size and name."""
        return sorted(self._by_claim.get(claim, {}).values(), key=lambda volume: (volume.size, volume.name))

    def attach_limits_on(self, node: str) -> Mapping[str, int | None]:
        """Return the volume attach limit of each CSI driver on a node; None means no limit."""
        return self.csi_nodes[node].limits if node in self.csi_nodes else {}

    def attachments_on(self, node: str) -> Mapping[str, AttachmentFacts]:
        """The VolumeAttachments of a node, sorted by name."""
        return self.cached("VolumeAttachment", _attachments_by_node).get(node, {})

    def class_of(self, claim: VolumeClaimFacts) -> StorageClassFacts | None:
        return self.classes.get(claim.request.storage_class)

    def volume_of(self, claim: VolumeClaimFacts) -> VolumeFacts | None:
        return None if claim.volume is None else self.volumes.get(claim.volume)

    def has_delayed_binding(self, claim: VolumeClaimFacts) -> bool:
        """Whether `claim` gets its volume only after the scheduler has chosen a node."""
        storage_class = self.class_of(claim)
        return claim.volume is None and storage_class is not None and storage_class.waits_for_consumer

    def cached[T](self, kind: str, what: Callable[..., T], *more: Hashable) -> T:
        """Call a function on this store, and cache its result until an object of `kind` changes.

        The function must not read objects of other kinds.
        """
        cache = self._remembered.setdefault(kind, {})
        found: T | None = cache.get((what, more))
        if found is None:
            if len(cache) >= _MAX_CACHE_ENTRIES:
                cache.clear()
            found = cache[what, more] = what(self, *more)
        return found

    def copy(self) -> VolumeObjects:
        copy = VolumeObjects()
        for kind, table in self._tables.items():
            copy._tables[kind].update(table)
        copy._by_claim = {claim: volumes.copy() for claim, volumes in self._by_claim.items()}
        copy.handles = self.handles.copy()
        return copy


def _attachments_by_node(objects: VolumeObjects) -> dict[str, dict[str, AttachmentFacts]]:
    by_node: dict[str, dict[str, AttachmentFacts]] = {}
    for name, attachment in sorted(objects.attachments.items()):
        by_node.setdefault(attachment.node, {})[name] = attachment
    return by_node
