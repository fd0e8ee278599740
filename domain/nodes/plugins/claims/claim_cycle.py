"""The interface of a volume or device plugin within one scheduling cycle, and its inputs.

Other filters see only the shape of a Pod. These see the Pod itself, since each can have claims of its own.
Most members of a gang still ask for the same. So PreFilter turns a Pod into a *demand*, and Filter sees only
that. The cycle caches the answer for each demand and node, until a Pod is placed there or taken off.

The methods are named for the extension points of kube-scheduler.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import Generic, NamedTuple, Self, TypeAlias, TypeVar

from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.resource_claims import ClaimEntry
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.log.events import ClaimPayload, DevicesDeallocated
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.volumes.facts import VolumeNeeds
from ganger.domain.volumes.objects import VolumeObjects

ClaimStatuses: TypeAlias = tuple[tuple[str, str | None], ...]
"""`status.resourceClaimStatuses`: names of entries, each with the claim that was made for it, if any."""

D = TypeVar("D", bound=Hashable)


class ContainerRequest(NamedTuple):
    """One container's request for an `amount` of an extended `resource`.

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
    generated: ClaimStatuses = ()
    extended: tuple[ContainerRequest, ...] = ()
    group: "Claimant | None" = None

    def claim_names_by_entry(self) -> dict[str, str | None]:
        """The ResourceClaim of each entry; None if it needs none. One which is not made yet is left out."""
        names: dict[str, str | None] = {}
        for entry in self.entries:
            owner = self.group if self.group is not None and entry in self.group.entries else self
            made = dict((*owner.generated, *self.generated))
            if entry.claim or entry.name in made:
                names[entry.name] = entry.claim or made.get(entry.name)
        return names


class ClaimCluster(NamedTuple):
    """The volume and device objects of a State. No plugin changes them.

    `pods_on` has the Pods with volumes, by node and key. `users` has the keys of the Pods on nodes that use a
    PersistentVolumeClaim, by its key. The order in both means nothing.
    """

    volumes: VolumeObjects
    devices: DeviceObjects
    pods_on: Mapping[str, Mapping[str, VolumeNeeds]] = {}
    users: Mapping[str, Mapping[str, None]] = {}


class PodRefused(Exception):
    """PreFilter refuses a Pod for all nodes, or PreBind has failed. The message is Kubernetes' text."""


class NodeResult(NamedTuple):
    """The result of Filter and Score for one node. It fits if there are no `reasons` and no `error`.

    `resolvable` is whether preemption may help. An `error` ends the whole attempt.
    """

    reasons: tuple[str, ...] = ()
    resolvable: bool = False
    score: int = 0
    error: str | None = None


FITS = NodeResult()


class ReserveResult(NamedTuple):
    """The result of Reserve, with the `events` that record it if the decision is made.

    It is `local` if Filter answers as before for all other nodes and equal demands. The Pod `waits` if it
    cannot be bound in the same batch.
    """

    events: tuple[ClaimPayload, ...] = ()
    local: bool = True
    waits: bool = False
    changed: Callable[[NodeColumns], Mask] | None = None
    """The exceptions to `local`: further nodes for which Filter may answer differently."""


class ClaimCycle(ABC, Generic[D]):
    """One plugin in one scheduling cycle, with what was reserved so far. D is the type of its demands."""

    @abstractmethod
    def pre_filter(self, pod: Claimant) -> D | None:
        """Return the demand of `pod`, for `filter`; None if there is nothing to check. Raises PodRefused."""

    @abstractmethod
    def filter(self, demand: D, node: NodeFacts) -> NodeResult:
        """Check `demand` against `node`. Called only for nodes that all earlier filters allow."""

    @abstractmethod
    def copy(self) -> Self:
        """An independent copy. One is made for each topology domain that is tried."""

    def filter_in_bulk(self, demand: D, columns: NodeColumns) -> Iterable[tuple[Mask, NodeResult]]:
        """Return sets of nodes, each with its `filter` result. `filter` is called for the other nodes."""
        return ()

    def describe_filter_error(self, pod: Claimant, node: NodeFacts, error: str) -> str:
        """The text for an `error` of `filter`, with the names that the demand of `pod` leaves out."""
        return error

    def reserve(self, pod: Claimant, node: NodeFacts) -> ReserveResult:
        """Take what `pod` needs on `node`. It has a demand, and `filter` allows the node."""
        return ReserveResult()

    def unreserve(self, pod: Claimant, node: NodeFacts) -> None:
        """Undo the last `reserve` that is not undone yet, which was that of `pod`."""

    def add_pod(self, pod: Claimant, node: NodeFacts) -> None:
        """Count a Pod with volumes on `node`: it was placed, is nominated, or is a reprieved victim.

        That may change demands, and the answers for this node.
        """

    def remove_pod(self, pod: Claimant, node: NodeFacts) -> None:
        """Undo `add_pod`, or take off a Pod that was on `node` when the cycle began."""

    def post_filter(self, pod: Claimant, refused: Iterable[NodeFacts]) -> DevicesDeallocated | None:
        """Return the devices to deallocate for `pod`, which fits nowhere; this plugin `refused` nodes."""
        return None
