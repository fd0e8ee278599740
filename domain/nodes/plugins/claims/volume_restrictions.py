"""VolumeRestrictions: a ReadWriteOncePod claim serves one Pod, and an inline disk one writer on a node."""

from collections.abc import Iterable, Mapping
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
from ganger.domain.nodes.plugins.claims.volume_users import (
    VolumeUsersCycle,
    non_ephemeral_claim_keys,
    require_volume_claim,
)
from ganger.domain.volumes.facts import InlineDisk, VolumeNeeds

DISK_IN_USE = "node(s) had no available disk"
CLAIM_IN_USE = (
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode "
    "already in-use by another pod"
)


class ExclusiveUse(NamedTuple):
    disks: tuple[InlineDisk, ...]
    claim_in_use: bool


class VolumeRestrictions(ClaimPlugin[ExclusiveUse]):
    """Checks for inline disks and ReadWriteOncePod claims already in use, as in kube-scheduler 1.37."""

    name = "VolumeRestrictions"
    cause = "volumes"

    def begin_cycle(self, cluster: ClaimCluster) -> ClaimCycle[ExclusiveUse]:
        return _RestrictionsCycle(cluster)


class _RestrictionsCycle(VolumeUsersCycle[ExclusiveUse]):
    def pre_filter(self, pod: Claimant) -> ExclusiveUse | None:
        if pod.volumes is None:
            return None
        claims = [require_volume_claim(self.cluster.volumes, key) for key in non_ephemeral_claim_keys(pod)]
        in_use = any(claim.is_read_write_once_pod and self.is_claim_used(claim.key) for claim in claims)
        return ExclusiveUse(pod.volumes.disks, in_use) if in_use or pod.volumes.disks else None

    def filter(self, demand: ExclusiveUse, node: NodeFacts) -> NodeResult:
        if disk_conflicts(demand.disks, self.volumes_by_pod_on(node.name)):
            return NodeResult((DISK_IN_USE,), resolvable=True)
        return NodeResult((CLAIM_IN_USE,), resolvable=True) if demand.claim_in_use else FITS


def disk_conflicts(disks: Iterable[InlineDisk], pods: Mapping[str, VolumeNeeds]) -> list[tuple[str, str]]:
    """Return (disk name, Pod key) for each given disk that another Pod uses, unless both only read."""
    users: dict[str, list[tuple[str, InlineDisk]]] = {}
    for key, needs in pods.items():
        for other in needs.disks:
            users.setdefault(other.name, []).append((key, other))
    return [
        (disk.name, key)
        for disk in disks
        for key, other in users.get(disk.name, ())
        if not (disk.read_only and other.read_only)
    ]
