"""NodeVolumeLimits: a CSI driver can attach only so many volumes to a node."""

from collections.abc import Container, Iterable, Mapping
from typing import NamedTuple

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.plugins.claims.claim_cycle import (
    FITS,
    Claimant,
    ClaimCluster,
    ClaimCycle,
    NodeResult,
)
from ganger.domain.nodes.plugins.claims.claim_plugin import ClaimPlugin
from ganger.domain.nodes.plugins.claims.volume_users import VolumeUsersCycle
from ganger.domain.volumes.facts import VolumeClaimFacts, VolumeNeeds
from ganger.domain.volumes.objects import VolumeObjects

TOO_MANY_VOLUMES = "node(s) exceed max volume count"


class AttachedVolume(NamedTuple):
    """A CSI volume, identified by its handle, or by its claim's key if it is not provisioned yet."""

    driver: str
    handle: str = ""
    claim: str = ""


class Attachments(NamedTuple):
    """The CSI volumes that a Pod needs attached.

    `shared` volumes may be attached to a node already. For the other volumes, only their drivers are stored.
    """

    shared: tuple[AttachedVolume, ...]
    drivers_of_others: tuple[str, ...]


class NodeVolumeLimits(ClaimPlugin[Attachments]):
    """Filters out nodes that would exceed a CSI driver's attach limit, as in kube-scheduler 1.37."""

    name = "NodeVolumeLimits"
    cause = "volumes"

    def begin_cycle(self, cluster: ClaimCluster) -> ClaimCycle[Attachments]:
        return _LimitsCycle(cluster)


class _LimitsCycle(VolumeUsersCycle[Attachments]):
    def pre_filter(self, pod: Claimant) -> Attachments | None:
        objects = self.cluster.volumes
        if pod.volumes is None or not (objects.csi_nodes or objects.drivers):
            return None
        volumes = attached_volumes(objects, {pod.key: pod.volumes})
        shared = tuple(
            volume
            for volume, claim in volumes.items()
            if self.is_claim_used(claim) or objects.handles[volume.driver, volume.handle] > 1
        )
        others = tuple(volume.driver for volume in volumes if volume not in shared)
        return Attachments(shared, others) if volumes else None

    def filter(self, demand: Attachments, node: NodeFacts) -> NodeResult:
        objects = self.cluster.volumes
        limits = objects.attach_limits_on(node.name)
        drivers = sorted({*demand.drivers_of_others, *(volume.driver for volume in demand.shared)})
        for driver in drivers:
            if node_lacks_required_driver(objects, node.name, driver):
                return NodeResult((f"{driver} CSI driver is not installed on the node",), resolvable=True)
        if all(limits.get(driver) is None for driver in drivers):
            return FITS
        there = attached_volumes(objects, self.volumes_by_pod_on(node.name))
        new = [*demand.drivers_of_others, *(volume.driver for volume in demand.shared if volume not in there)]
        there |= unused_attached_volumes(objects, node.name, there)
        return (
            NodeResult((TOO_MANY_VOLUMES,), resolvable=True)
            if first_driver_over_limit(limits, there, new)
            else FITS
        )


def node_lacks_required_driver(objects: VolumeObjects, node: str, driver: str) -> bool:
    facts = objects.drivers.get(driver)
    return facts is not None and facts.required_on_node and driver not in objects.attach_limits_on(node)


def first_driver_over_limit(
    limits: Mapping[str, int | None], on_node: Iterable[AttachedVolume], new: list[str]
) -> str | None:
    """Return the first CSI driver whose attach limit the new volumes would exceed on a node, or None."""
    drivers = [*new, *(volume.driver for volume in on_node)]
    return next(
        (one for one in new if (most := limits.get(one)) is not None and drivers.count(one) > most), None
    )


def attached_volumes(objects: VolumeObjects, pods: Mapping[str, VolumeNeeds]) -> dict[AttachedVolume, str]:
    """The distinct CSI volumes of `pods`, each with the key of a claim for it."""
    claims = (objects.claims.get(key) for pod, needs in pods.items() for key in needs.claim_keys(pod))
    return {volume: claim.key for claim in claims if claim and (volume := _csi_volume_of(objects, claim))}


def unused_attached_volumes(
    objects: VolumeObjects, node: str, used: Container[AttachedVolume]
) -> dict[AttachedVolume, str]:
    """Map the CSI volumes attached to `node`, but used by no Pod there, to their VolumeAttachments."""
    volumes = {
        AttachedVolume(attachment.driver, volume.handle): name
        for name, attachment in objects.attachments_on(node).items()
        if (volume := objects.volumes.get(attachment.volume)) and volume.driver
    }
    return {volume: name for volume, name in volumes.items() if volume not in used}


def _csi_volume_of(objects: VolumeObjects, claim: VolumeClaimFacts) -> AttachedVolume | None:
    if (volume := objects.volume_of(claim)) is not None:
        return AttachedVolume(volume.driver, volume.handle) if volume.driver else None
    storage_class = objects.class_of(claim)
    return None if storage_class is None else AttachedVolume(storage_class.provisioner, claim=claim.key)
