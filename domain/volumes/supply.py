"""The volumes that one node offers to claims that wait for their first consumer: existing or new ones.

Source: kube-scheduler 1.37, VolumeBinding, FindPodVolumes.
"""

import enum
from collections.abc import Container, Sequence
from typing import NamedTuple

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import SelectorTerm, selects_labels
from ganger.domain.volumes.facts import CapacityFacts, VolumeClaimFacts, VolumeFacts, VolumeRequest
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.topology import NodeAffinityIndex, label_keys_in, node_matches_terms


class DelayedClaim(NamedTuple):
    """An unbound WaitForFirstConsumer claim: its request, and any selected node or pre-bound volume."""

    request: VolumeRequest
    selected_node: str | None = None
    volume: str | None = None


class VolumeOffer(NamedTuple):
    """A volume that a node offers to a claim: an existing `volume`, or None for a new one.

    `capacity` is the size in bytes used for node scoring; None if unknown.
    """

    volume: str | None = None
    capacity: int | None = None


class NoVolumeReason(enum.Enum):
    OTHER_NODE = enum.auto()
    SET_ASIDE = enum.auto()
    PROVISIONER = enum.auto()
    TOPOLOGY = enum.auto()
    CAPACITY = enum.auto()


class UnservedClaim(NamedTuple):
    """The index of a claim that gets no volume on a node, and the reason."""

    number: int
    lack: NoVolumeReason


def find_volumes_on_node(
    objects: VolumeObjects, claims: Sequence[DelayedClaim], node: NodeFacts, taken: Container[str] = ()
) -> list[VolumeOffer] | UnservedClaim:
    """Return an existing or new volume on the node for each claim, or the first claim that gets none.

    The claims must be sorted by `claim_sort_key`. Volumes in `taken` are skipped.
    """
    for number, claim in enumerate(claims):
        if claim.selected_node not in (None, node.name):
            return UnservedClaim(number, NoVolumeReason.OTHER_NODE)
    sources: list[VolumeOffer] = []
    for number, claim in enumerate(claims):
        source = _find_existing_volume(objects, claim, node, taken, sources) or _offer_new_volume(
            objects, claim.request, node
        )
        if isinstance(source, NoVolumeReason):
            return UnservedClaim(number, source)
        sources.append(source)
    return sources


def relevant_node_labels(objects: VolumeObjects, claim: DelayedClaim) -> set[str]:
    """Return the node label keys that can affect whether this claim gets a volume on a node."""
    storage_class = objects.classes[claim.request.storage_class]
    return (
        label_keys_in(None if claim.volume is None else objects.volumes[claim.volume].affinity)
        | label_keys_in(storage_class.allowed_topologies)
        | objects.cached("PersistentVolume", _index_available_volumes, claim.request).keys
        | objects.cached("CSIStorageCapacity", _index_capacities, storage_class.name).keys
    )


def to_delayed_claim(objects: VolumeObjects, claim: VolumeClaimFacts) -> DelayedClaim:
    volume = prebound_volume(objects, claim)
    return DelayedClaim(claim.request, claim.selected_node, None if volume is None else volume.name)


def claim_sort_key(claim: DelayedClaim) -> int:
    """The sort key: claims with a selected node come first, then the others from small to large."""
    return claim.request.size if claim.selected_node is None else -1


def _find_existing_volume(
    objects: VolumeObjects,
    claim: DelayedClaim,
    node: NodeFacts,
    taken: Container[str],
    earlier: Sequence[VolumeOffer],
) -> VolumeOffer | NoVolumeReason | None:
    """Return the claim's pre-bound volume, or else the smallest free volume that the node can reach.

    None means that a new volume is needed. An unreachable pre-bound volume gives a NoVolumeReason.
    """
    if claim.selected_node is not None:  # the selection has already asked for a new volume on that node
        return None
    if claim.volume is not None:
        # No new volume instead: the PV controller binds the claim to this one in any case.
        own = objects.volumes[claim.volume]
        return (
            VolumeOffer(own.name, own.size)
            if node_matches_terms(own.affinity, node.labels)
            else NoVolumeReason.SET_ASIDE
        )
    used = [offer.volume for offer in earlier]
    available = objects.cached("PersistentVolume", _index_available_volumes, claim.request)
    # Volumes with equal node affinity are a group, sorted by size and name. So its first free one is best.
    best_of_groups = (
        next((volume for volume in group if volume.name not in taken and volume.name not in used), None)
        for group in available.item_groups_for_node(node.labels)
    )
    best = min(filter(None, best_of_groups), key=lambda volume: (volume.size, volume.name), default=None)
    return None if best is None else VolumeOffer(best.name, best.size)


def _index_available_volumes(
    objects: VolumeObjects, request: VolumeRequest
) -> NodeAffinityIndex[VolumeFacts]:
    return NodeAffinityIndex((volume.affinity, volume) for volume in available_volumes(objects, request))


def _offer_new_volume(
    objects: VolumeObjects, request: VolumeRequest, node: NodeFacts
) -> VolumeOffer | NoVolumeReason:
    storage_class = objects.classes[request.storage_class]
    if not storage_class.has_provisioner:
        return NoVolumeReason.PROVISIONER
    if not node_matches_terms(storage_class.allowed_topologies, node.labels):
        return NoVolumeReason.TOPOLOGY
    driver = objects.drivers.get(storage_class.provisioner)
    if driver is None or not driver.reports_capacity:
        return VolumeOffer()
    reports = storage_capacities_on(objects, storage_class.name, node)
    enough = next((each for each in reports if each.largest_volume >= request.size), None)
    return NoVolumeReason.CAPACITY if enough is None else VolumeOffer(capacity=enough.capacity)


def storage_capacities_on(objects: VolumeObjects, storage_class: str, node: NodeFacts) -> list[CapacityFacts]:
    """The CSIStorageCapacities of a class for `node`, by name."""
    groups = objects.cached("CSIStorageCapacity", _index_capacities, storage_class).item_groups_for_node(
        node.labels
    )
    return [objects.capacities[key] for key in sorted(key for group in groups for key in group)]


def _index_capacities(objects: VolumeObjects, storage_class: str) -> NodeAffinityIndex[str]:
    return NodeAffinityIndex(
        ((SelectorTerm(each.topology, ()),) if each.topology else None, key)
        for key, each in objects.capacities.items()
        if each.storage_class == storage_class and each.topology is not None
    )


def capacity_score(claims: Sequence[DelayedClaim], sources: Sequence[VolumeOffer]) -> int:
    """Score a node by the percentage of storage left free, averaged over StorageClasses; 0 if unknown.

    If any claim gets an existing volume, only those claims count. New volumes of a class share one capacity.
    """
    existing = any(source.volume is not None for source in sources)
    by_class: dict[str, tuple[int, int]] = {}
    for (request, _, _), source in zip(claims, sources, strict=True):
        if source.capacity is not None and (source.volume is not None) == existing:
            requested, capacity = by_class.get(request.storage_class, (0, 0))
            capacity = capacity + source.capacity if existing else source.capacity
            by_class[request.storage_class] = requested + request.size, capacity
    free = [100 - asked * 100 // has if asked < has else 0 for asked, has in by_class.values()]
    return (2 * sum(free) + len(free)) // (2 * len(free)) if free else 0


# Which existing volume can serve a claim. Source: k8s.io/component-helpers, FindMatchingVolume.


class VolumeMismatch(enum.StrEnum):
    """The reason why a volume does not serve a request, as words that follow the volume's name."""

    DELETING = "is being deleted"
    SIZE = "is too small"
    MODE = "has another volumeMode"
    ATTRIBUTES = "has another volumeAttributesClassName"
    ACCESS = "lacks an access mode of the claim"
    CLASS = "has another StorageClass"
    LABELS = "does not match the selector of the claim"


def find_volume_mismatch(volume: VolumeFacts, request: VolumeRequest) -> VolumeMismatch | None:
    """Return the first reason why `volume` cannot serve `request`; None if it can."""
    mismatches = (
        volume.deleting,
        volume.size < request.size,
        volume.mode != request.mode,
        volume.attributes_class != request.attributes_class,
        any(mode not in volume.access_modes for mode in request.access_modes),
        volume.storage_class != request.storage_class,
        not selects_labels(request.selector, volume.labels),
    )
    return list(VolumeMismatch)[mismatches.index(True)] if any(mismatches) else None


def available_volumes(objects: VolumeObjects, request: VolumeRequest) -> list[VolumeFacts]:
    """The volumes without a claim which serve `request`, by size and name."""
    unclaimed = objects.volumes_with_claim_ref(None)
    return [
        each
        for each in unclaimed
        if each.phase == "Available" and find_volume_mismatch(each, request) is None
    ]


def prebound_volume(objects: VolumeObjects, claim: VolumeClaimFacts) -> VolumeFacts | None:
    """Return a suitable volume whose `claimRef` names the claim, ignoring StorageClass and labels."""
    harmless = (None, VolumeMismatch.CLASS, VolumeMismatch.LABELS)
    naming = objects.volumes_with_claim_ref(claim.key)
    return next(
        (
            each
            for each in naming
            if each.refers_to_claim(claim) and find_volume_mismatch(each, claim.request) in harmless
        ),
        None,
    )
