"""Which existing volume can serve a claim. Source: k8s.io/component-helpers, FindMatchingVolume."""

import enum

from ganger.domain.kube.node_selectors import selects
from ganger.domain.volumes.facts import VolumeClaimFacts, VolumeFacts, VolumeRequest
from ganger.domain.volumes.objects import VolumeObjects


class VolumeFlaw(enum.StrEnum):
    """Why a volume does not serve a request, to follow its name."""

    DELETING = "is being deleted"
    SIZE = "is too small"
    MODE = "has another volumeMode"
    ATTRIBUTES = "has another volumeAttributesClassName"
    ACCESS = "lacks an access mode of the claim"
    CLASS = "has another StorageClass"
    LABELS = "does not match the selector of the claim"


def flaw_of(volume: VolumeFacts, request: VolumeRequest) -> VolumeFlaw | None:
    """The first flaw, in the order of VolumeFlaw; None if `volume` serves `request`."""
    found = (
        volume.deleting,
        volume.size < request.size,
        volume.mode != request.mode,
        volume.attributes_class != request.attributes_class,
        any(mode not in volume.access_modes for mode in request.access_modes),
        volume.storage_class != request.storage_class,
        not selects(request.selector, volume.labels),
    )
    return list(VolumeFlaw)[found.index(True)] if any(found) else None


def available_volumes(objects: VolumeObjects, request: VolumeRequest) -> list[VolumeFacts]:
    """The volumes without a claim which serve `request`, by size and name."""
    unclaimed = objects.volumes_naming(None)
    return [each for each in unclaimed if each.phase == "Available" and flaw_of(each, request) is None]


def volume_set_aside(objects: VolumeObjects, claim: VolumeClaimFacts) -> VolumeFacts | None:
    """The volume whose `claimRef` names `claim`. Its class and its labels do not matter."""
    harmless = (None, VolumeFlaw.CLASS, VolumeFlaw.LABELS)
    naming = objects.volumes_naming(claim.key)
    return next(
        (each for each in naming if each.names(claim) and flaw_of(each, claim.request) in harmless), None
    )
