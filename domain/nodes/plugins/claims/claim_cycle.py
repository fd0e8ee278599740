"""The interface of a volume or device plugin within one scheduling cycle, and its inputs.

Other filters see only the shape of a Pod. These see the Pod itself, since each can have claims of its own.
Most members of a gang still ask for the same. So PreFilter turns a Pod into a *demand*, and Filter sees only
that. The cycle caches the answer for each demand and node, until a Pod is placed there or taken off.

The methods are named for the extension points of kube-scheduler.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import NamedTuple, Self

from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.devices.resource_claims import ClaimEntry
from ganger.domain.events import ClaimPayload, DevicesDeallocated
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.volumes.facts import VolumeNeeds
from ganger.domain.volumes.objects import VolumeObjects

ClaimStatuses = tuple[tuple[str, str | None], ...]
"""`status.resourceClaimStatuses`: names of entries, each with the claim that was made for it, if any."""


class ContainerRequest(NamedTuple):
    """One container's request for an extended resource.

    `place` is the container's index, init containers first. `rank` is the resource's index in the container's
    sorted requests. `ends_early` marks an init container that is not a sidecar.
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


class PluginText(NamedTuple):
    """A plugin's rejection or error message that applies to a Pod on all nodes."""

    plugin: str
    text: str


class Claimant(NamedTuple):
    """A Pod or a PodGroup, with its volume and device claims.

    `group` is the Pod's PodGroup, set only if the group has claims. `extended` has the requests for extended
    resources that a DeviceClass serves.

    With `needs_api_writes`, ganger has to write the Pod's claims to a real cluster, where it supports less.
    `refusal` says why it cannot do that on any node.
    """

    key: str
    uid: str
    volumes: VolumeNeeds | None = None
    entries: tuple[ClaimEntry, ...] = ()
    generated: ClaimStatuses = ()
    extended: tuple[ContainerRequest, ...] = ()
    group: Claimant | None = None
    needs_api_writes: bool = False
    refusal: PluginText | None = None

    def claim_names_by_entry(self) -> dict[str, str | None]:
        """Map each `spec.resourceClaims` entry to its ResourceClaim's name, or None if it needs none.

        Entries whose claim is not created yet are left out.
        """
        names: dict[str, str | None] = {}
        own = dict(self.generated)
        with_shared = own if self.group is None else dict(self.group.generated) | own
        for entry in self.entries:
            made = with_shared if self.group is not None and entry in self.group.entries else own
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
    """Raised when PreFilter rejects a Pod for all nodes, or PreBind fails, with Kubernetes' message."""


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
    """The result of the Reserve extension point, with the events to log if the placement is committed.

    `local` means that the Filter results cached for other nodes stay valid. `waits` means that the Pod must
    wait in PreBind, and cannot be bound in the same batch.
    """

    events: tuple[ClaimPayload, ...] = ()
    local: bool = True
    waits: bool = False
    changed: Callable[[NodeColumns], Mask] | None = None
    """The exceptions to `local`: further nodes for which Filter may answer differently."""


class ClaimCycle[D: Hashable](ABC):
    """The state of a volume or device plugin during one scheduling cycle. D is its PreFilter result."""

    @abstractmethod
    def pre_filter(self, pod: Claimant) -> D | None:
        """Return the Pod's needs for `filter` to check; None if it has none. May raise PodRefused."""

    @abstractmethod
    def filter(self, demand: D, node: NodeFacts) -> NodeResult:
        """Check whether `node` meets a Pod's needs. Called only for nodes that passed earlier filters."""

    @abstractmethod
    def copy(self) -> Self:
        """An independent copy. One is made for each topology domain that is tried."""

    def filter_in_bulk(self, demand: D, columns: NodeColumns) -> Iterable[tuple[Mask, NodeResult]]:
        """Return Filter results for whole sets of nodes. Nodes in no set are filtered one by one."""
        return ()

    def describe_filter_error(self, pod: Claimant, node: NodeFacts, error: str) -> str:
        """Return the message for a Filter error, completed with the names of the objects involved."""
        return error

    def reserve(self, pod: Claimant, node: NodeFacts) -> ReserveResult:
        """Reserve the Pod's volumes or devices on `node`. The Pod must have passed Filter there."""
        return ReserveResult()

    def unreserve(self, pod: Claimant, node: NodeFacts) -> None:
        """Undo the most recent outstanding `reserve` call, which must have been for this Pod."""

    def add_pod(self, pod: Claimant, node: NodeFacts) -> None:
        """Count the volumes of a Pod on `node`: a placed or nominated Pod, or a reprieved victim.

        This may change PreFilter results, and the Filter results for this node.
        """

    def remove_pod(self, pod: Claimant, node: NodeFacts) -> None:
        """Undo `add_pod`, or take off a Pod that was on `node` when the cycle began."""

    def post_filter(self, pod: Claimant, refused: Iterable[NodeFacts]) -> DevicesDeallocated | None:
        """Return an event that frees devices for an unschedulable Pod; None if that would not help."""
        return None
