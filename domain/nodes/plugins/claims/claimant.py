"""What the plugins about volumes and devices read of a Pod and of the cluster."""

from collections.abc import Mapping
from typing import NamedTuple, TypeAlias

from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.resource_claims import ClaimEntry
from ganger.domain.volumes.facts import VolumeNeeds
from ganger.domain.volumes.objects import VolumeObjects

Generated: TypeAlias = tuple[tuple[str, str | None], ...]
"""`status.resourceClaimStatuses`: names of entries, each with the claim that was made for it, if any."""


class ContainerRequest(NamedTuple):
    """A container requests `amount` of an extended `resource`.

    `place` is the number of the container, init containers first. `rank` is that of the resource among all
    its requests, sorted. The container `ends_early` if it is an init container and no sidecar.
    """

    container: str
    place: int
    rank: int
    resource: str
    amount: int
    ends_early: bool = False


class ExtendedClaim(NamedTuple):
    """The claim that was made for the extended resources of a Pod, and the names of its requests."""

    name: str
    requests: tuple[str, ...]


class Claimant(NamedTuple):
    """A Pod with what it claims, or the PodGroup of one. `group` is set only if that has claims.

    `extended` are its requests for those extended resources that a DeviceClass serves.
    """

    key: str
    uid: str
    volumes: VolumeNeeds | None = None
    entries: tuple[ClaimEntry, ...] = ()
    generated: Generated = ()
    extended: tuple[ContainerRequest, ...] = ()
    group: "Claimant | None" = None

    def claim_names(self) -> dict[str, str | None]:
        """The ResourceClaim of each entry; None if it needs none. One which is not made yet is left out."""
        names: dict[str, str | None] = {}
        for entry in self.entries:
            owner = self.group if self.group is not None and entry in self.group.entries else self
            made = dict((*owner.generated, *self.generated))
            if entry.claim or entry.name in made:
                names[entry.name] = entry.claim or made.get(entry.name)
        return names


class ClaimCluster(NamedTuple):
    """The objects of a State. No plugin changes them.

    `pods_on` has the Pods with volumes, by node and key. `users` has the keys of the Pods on nodes that use a
    PersistentVolumeClaim, by its key. The order in both means nothing.
    """

    volumes: VolumeObjects
    devices: DeviceObjects
    pods_on: Mapping[str, Mapping[str, VolumeNeeds]] = {}
    users: Mapping[str, Mapping[str, None]] = {}
