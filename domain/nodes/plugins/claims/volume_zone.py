"""VolumeZone: a node must be in the zone and the region that the labels of a bound volume name."""

from collections.abc import Iterable
from typing import Self

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import Requirement
from ganger.domain.nodes.plugins.claims.claim_cycle import (
    FITS,
    Claimant,
    ClaimCluster,
    ClaimCycle,
    NodeResult,
    PodRefused,
)
from ganger.domain.nodes.plugins.claims.claim_plugin import ClaimPlugin
from ganger.domain.nodes.plugins.claims.volume_users import non_ephemeral_claim_keys, require_volume_claim
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.topology import is_node_in_zones, zone_requirements

OTHER_ZONE = "node(s) had no available volume zone"

Zones = tuple[Requirement, ...]


class VolumeZone(ClaimPlugin[Zones]):
    """Filters out nodes outside the zone or region of a Pod's volumes, as in kube-scheduler 1.37."""

    name = "VolumeZone"
    cause = "volumes"

    def begin_cycle(self, cluster: ClaimCluster) -> ClaimCycle[Zones]:
        return _ZoneCycle(cluster.volumes)


class _ZoneCycle(ClaimCycle[Zones]):
    def __init__(self, objects: VolumeObjects) -> None:
        self._objects = objects

    def pre_filter(self, pod: Claimant) -> Zones | None:
        return (
            tuple(zone for key in non_ephemeral_claim_keys(pod) for zone in self._zones_of_claim(key)) or None
        )

    def _zones_of_claim(self, key: str) -> Iterable[Requirement]:
        claim = require_volume_claim(self._objects, key)
        if self._objects.has_delayed_binding(claim):
            return ()
        if claim.volume is None:
            raise PodRefused("PersistentVolume had no name")
        if (volume := self._objects.volume_of(claim)) is None:
            raise PodRefused(f'persistentvolume "{claim.volume}" not found')
        return zone_requirements(volume)

    def filter(self, demand: Zones, node: NodeFacts) -> NodeResult:
        return FITS if is_node_in_zones(demand, node.labels) else NodeResult((OTHER_ZONE,))

    def copy(self) -> Self:
        return self  # nothing in it changes
