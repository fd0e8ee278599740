"""Whether the volume of a claim can be attached to only one node at a time. No scheduler checks this.

Source: Kubernetes, `IsMultiAttachAllowed`, and `skipAttach` of the CSI plugin.
"""

from typing import Final

from ganger.domain.volumes.facts import VolumeClaimFacts, VolumeFacts
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.supply import available_volumes

_IN_TREE_DISKS: Final = ("kubernetes.io/aws-ebs", "kubernetes.io/azure-disk", "kubernetes.io/gce-pd")


def attaches_to_one_node(objects: VolumeObjects, claim: VolumeClaimFacts) -> bool | None:
    """Return whether the claim has or will get a ReadWriteOnce disk; None if no object shows its driver."""
    volume = objects.volume_of(claim) or next(iter(available_volumes(objects, claim.request)), None)
    if set((volume or claim.request).access_modes) != {"ReadWriteOnce"}:
        return False
    if volume and _is_local(volume):
        return True
    storage_class = objects.class_of(claim)
    provisioner = storage_class.provisioner if storage_class else ""
    driver = volume.driver if volume else provisioner
    if driver in objects.drivers:
        return objects.drivers[driver].needs_attach
    if provisioner in _IN_TREE_DISKS or any(each.driver == driver for each in objects.attachments.values()):
        return True
    is_csi_driver = bool(driver) and "/" not in driver
    return None if is_csi_driver else False


def _is_local(volume: VolumeFacts) -> bool:
    if not volume.affinity or len(volume.affinity) > 1:
        return False
    rules = volume.affinity[0].labels
    return any(
        (each.key, each.operator, len(each.values)) == ("kubernetes.io/hostname", "In", 1) for each in rules
    )
