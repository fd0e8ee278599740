"""The fields that scheduling reads of volumes, claims, storage classes, CSI objects and Pods' volumes.

Sizes are in bytes. Claims are named by `namespace/name`.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from ganger.domain.kube.node_selectors import (
    LabelSelector,
    Requirement,
    SelectorTerm,
    parse_selector,
    parse_selector_terms,
)
from ganger.domain.kube.quantities import to_whole_units
from ganger.domain.kube.storage_classes import CLASS_ANNOTATION

BIND_COMPLETED = "pv.kubernetes.io/bind-completed"
BOUND_BY_CONTROLLER = "pv.kubernetes.io/bound-by-controller"
SELECTED_NODE = "volume.kubernetes.io/selected-node"
NO_PROVISIONER = "kubernetes.io/no-provisioner"

_MAX_SIZE = 2**63 - 1

Json = Mapping[str, Any]


class VolumeRequest(msgspec.Struct, frozen=True, kw_only=True, gc=False, cache_hash=True):
    """The requirements of a claim for its volume. The claims of one gang mostly have equal requests."""

    storage_class: str
    size: int
    access_modes: tuple[str, ...]
    mode: str
    attributes_class: str
    selector: tuple[Requirement, ...]


class VolumeClaimFacts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A PersistentVolumeClaim. `volume` is `spec.volumeName`, `owner_uid` the uid of its controller."""

    key: str
    uid: str
    request: VolumeRequest
    volume: str | None
    bind_completed: bool
    selected_node: str | None
    phase: str
    deleting: bool
    owner_uid: str | None

    @property
    def name(self) -> str:
        return self.key.partition("/")[2]

    @property
    def is_bound(self) -> bool:
        return self.volume is not None and self.bind_completed

    @property
    def is_read_write_once_pod(self) -> bool:
        return "ReadWriteOncePod" in self.request.access_modes


class VolumeFacts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A PersistentVolume.

    One term of `affinity` must match a node; None allows all nodes. `claim` and `claim_uid` are those of
    `spec.claimRef`. `driver` and `handle` are empty unless it is a CSI volume.
    """

    name: str
    labels: dict[str, str]
    storage_class: str
    size: int
    access_modes: tuple[str, ...]
    mode: str
    attributes_class: str
    affinity: tuple[SelectorTerm, ...] | None
    claim: str | None
    claim_uid: str
    driver: str
    handle: str
    phase: str
    deleting: bool

    def refers_to_claim(self, claim: VolumeClaimFacts) -> bool:
        """Whether the volume's `claimRef` points to this claim, not to an earlier one of the same name."""
        return self.claim == claim.key and self.claim_uid in ("", claim.uid)


class StorageClassFacts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A StorageClass. One term of `allowed_topologies` must match a node; None allows all nodes."""

    name: str
    provisioner: str
    waits_for_consumer: bool
    allowed_topologies: tuple[SelectorTerm, ...] | None

    @property
    def has_provisioner(self) -> bool:
        return self.provisioner not in ("", NO_PROVISIONER)


class CsiNodeFacts(msgspec.Struct, frozen=True, gc=False):
    """A CSINode: the volume attach limit of each CSI driver on the node; None means no limit."""

    limits: dict[str, int | None]


class CsiDriverFacts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A CSIDriver: its `attachRequired`, `storageCapacity` and `preventPodSchedulingIfMissing`."""

    needs_attach: bool
    reports_capacity: bool
    required_on_node: bool


class CapacityFacts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A CSIStorageCapacity. `largest_volume` is `maximumVolumeSize`, or else `capacity`."""

    storage_class: str
    topology: LabelSelector
    capacity: int
    largest_volume: int


class AttachmentFacts(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A VolumeAttachment. `volume` is the name of a PersistentVolume, and empty for an inline disk."""

    driver: str
    node: str
    volume: str


def parse_volume_claim(key: str, manifest: Json) -> VolumeClaimFacts:
    metadata, spec = _nested_field(manifest, "metadata"), _nested_field(manifest, "spec")
    annotations = _nested_field(metadata, "annotations")
    owners = metadata.get("ownerReferences") or ()
    return VolumeClaimFacts(
        key=key,
        uid=metadata.get("uid") or "",
        request=VolumeRequest(
            storage_class=_storage_class_name(manifest),
            size=_parse_size(_nested_field(spec, "resources", "requests").get("storage")),
            access_modes=tuple(spec.get("accessModes") or ()),
            mode=spec.get("volumeMode") or "Filesystem",
            attributes_class=spec.get("volumeAttributesClassName") or "",
            selector=parse_selector(spec.get("selector")) or (),
        ),
        volume=spec.get("volumeName") or None,
        bind_completed=BIND_COMPLETED in annotations,
        selected_node=annotations.get(SELECTED_NODE),
        phase=_nested_field(manifest, "status").get("phase") or "Pending",
        deleting=bool(metadata.get("deletionTimestamp")),
        owner_uid=next((owner.get("uid") for owner in owners if owner.get("controller")), None),
    )


def parse_persistent_volume(name: str, manifest: Json) -> VolumeFacts:
    metadata, spec = _nested_field(manifest, "metadata"), _nested_field(manifest, "spec")
    required, claim = _nested_field(spec, "nodeAffinity").get("required"), _nested_field(spec, "claimRef")
    return VolumeFacts(
        name=name,
        labels=dict(_nested_field(metadata, "labels")),
        storage_class=_storage_class_name(manifest),
        size=_parse_size(_nested_field(spec, "capacity").get("storage")),
        access_modes=tuple(spec.get("accessModes") or ()),
        mode=spec.get("volumeMode") or "Filesystem",
        attributes_class=spec.get("volumeAttributesClassName") or "",
        affinity=parse_selector_terms(required),
        claim=f"{claim.get('namespace') or ''}/{claim.get('name') or ''}" if claim else None,
        claim_uid=claim.get("uid") or "",
        driver=_nested_field(spec, "csi").get("driver") or "",
        handle=_nested_field(spec, "csi").get("volumeHandle") or "",
        phase=_nested_field(manifest, "status").get("phase") or "Pending",
        deleting=bool(metadata.get("deletionTimestamp")),
    )


def parse_storage_class(name: str, manifest: Json) -> StorageClassFacts:
    return StorageClassFacts(
        name=name,
        provisioner=manifest.get("provisioner") or "",
        waits_for_consumer=manifest.get("volumeBindingMode") == "WaitForFirstConsumer",
        allowed_topologies=tuple(map(_parse_topology_term, manifest.get("allowedTopologies") or ())) or None,
    )


def parse_csi_node(manifest: Json) -> CsiNodeFacts:
    drivers = _nested_field(manifest, "spec").get("drivers") or ()
    return CsiNodeFacts(
        {each.get("name") or "": _nested_field(each, "allocatable").get("count") for each in drivers}
    )


def parse_csi_driver(manifest: Json) -> CsiDriverFacts:
    spec = _nested_field(manifest, "spec")
    return CsiDriverFacts(
        needs_attach=spec.get("attachRequired") is not False,
        reports_capacity=bool(spec.get("storageCapacity")),
        required_on_node=bool(spec.get("preventPodSchedulingIfMissing")),
    )


def parse_storage_capacity(manifest: Json) -> CapacityFacts:
    capacity, largest = manifest.get("capacity"), manifest.get("maximumVolumeSize")
    return CapacityFacts(
        storage_class=manifest.get("storageClassName") or "",
        topology=parse_selector(manifest.get("nodeTopology")),
        capacity=_parse_size(capacity),
        largest_volume=_parse_size(capacity if largest is None else largest),
    )


def parse_volume_attachment(manifest: Json) -> AttachmentFacts:
    spec = _nested_field(manifest, "spec")
    return AttachmentFacts(
        driver=spec.get("attacher") or "",
        node=spec.get("nodeName") or "",
        volume=_nested_field(spec, "source").get("persistentVolumeName") or "",
    )


def _nested_field(manifest: Json, *path: str) -> Json:
    for field in path:
        manifest = manifest.get(field) or {}
    return manifest


def _parse_size(quantity: str | int | None) -> int:
    return min(to_whole_units(quantity or 0), _MAX_SIZE)


def _storage_class_name(manifest: Json) -> str:
    """Return the StorageClass name. As in Kubernetes, the legacy annotation overrides the field."""
    field = _nested_field(manifest, "spec").get("storageClassName") or ""
    return str(_nested_field(manifest, "metadata", "annotations").get(CLASS_ANNOTATION, field))


def _parse_topology_term(term: Json) -> SelectorTerm:
    wanted = term.get("matchLabelExpressions") or ()
    return SelectorTerm(
        tuple(Requirement(one.get("key") or "", "In", tuple(one.get("values") or ())) for one in wanted), ()
    )


# How manifests show which volume, or which node, was chosen for a claim.


def with_claim_ref(volume: Json, claim: VolumeClaimFacts) -> dict[str, Any]:
    """Return a PersistentVolume manifest with its `claimRef` set to the claim."""
    namespace, _, name = claim.key.partition("/")
    if not volume["spec"].get("claimRef"):
        volume = with_annotation(volume, BOUND_BY_CONTROLLER, "yes")
    kind = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
    reference = {**kind, "name": name, "namespace": namespace, "uid": claim.uid}
    return {**volume, "spec": {**volume["spec"], "claimRef": reference}}


def with_selected_node(claim: Json, node: str) -> dict[str, Any]:
    return with_annotation(claim, SELECTED_NODE, node)


def with_annotation(manifest: Json, key: str, value: str) -> dict[str, Any]:
    metadata = manifest["metadata"]
    annotations = {**(metadata.get("annotations") or {}), key: value}
    return {**manifest, "metadata": {**metadata, "annotations": annotations}}


# The volumes of a Pod that matter to scheduling.


class InlineDisk(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A disk that a Pod names without a claim. Pods on one node can share it only if all are `read_only`."""

    name: str
    read_only: bool


class ClaimUse(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A Pod volume backed by a PVC. `name` is the claim's name, or for an ephemeral one the volume's."""

    name: str
    ephemeral: bool = False

    def claim_key_for_pod(self, pod: str) -> str:
        return f"{pod}-{self.name}" if self.ephemeral else f"{pod.partition('/')[0]}/{self.name}"


class VolumeNeeds(msgspec.Struct, frozen=True, gc=False, array_like=True, cache_hash=True):
    """The claims and the inline disks of a Pod spec, in its order. Pods with one spec share it."""

    claims: tuple[ClaimUse, ...] = ()
    disks: tuple[InlineDisk, ...] = ()

    def claim_keys(self, pod: str) -> list[str]:
        return [use.claim_key_for_pod(pod) for use in self.claims]


def parse_pod_volumes(spec: Json) -> VolumeNeeds | None:
    """Return the claims and inline disks of a Pod spec; None if it has neither, as most have."""
    volumes = spec.get("volumes") or ()
    claims = dict.fromkeys(use for volume in volumes if (use := _parse_claim_use(volume)))
    disks = dict.fromkeys(disk for volume in volumes for disk in _inline_disks(volume))
    return VolumeNeeds(tuple(claims), tuple(disks)) if claims or disks else None


def _parse_claim_use(volume: Json) -> ClaimUse | None:
    if claim := volume.get("persistentVolumeClaim"):
        return ClaimUse(claim.get("claimName") or "")
    return ClaimUse(volume.get("name") or "", ephemeral=True) if "ephemeral" in volume else None


def _inline_disks(volume: Json) -> Iterator[InlineDisk]:
    """Yield the disks that a Pod volume names directly (GCE, iSCSI, EBS, RBD), for conflict checks.

    An RBD image yields one disk per Ceph monitor, since two uses conflict if they share any monitor.
    """
    for source, field in (("gcePersistentDisk", "pdName"), ("iscsi", "iqn")):
        if disk := volume.get(source):
            yield InlineDisk(f"{source} {disk.get(field)}", bool(disk.get("readOnly")))
    if disk := volume.get("awsElasticBlockStore"):
        yield InlineDisk(f"awsElasticBlockStore {disk.get('volumeID')}", read_only=False)
    if disk := volume.get("rbd"):
        image = f"{disk.get('pool') or 'rbd'}/{disk.get('image')}"
        for monitor in disk.get("monitors") or ():
            yield InlineDisk(f"rbd {image} at {monitor}", bool(disk.get("readOnly")))
