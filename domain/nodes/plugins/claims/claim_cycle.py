"""What a plugin about volumes or devices does in one scheduling cycle.

Other filters see only the shape of a Pod. These see the Pod itself, since each can have claims of its own.
Most members of a gang still ask for the same. So PreFilter turns a Pod into a *demand*, and Filter sees only
that. The cycle keeps the answer for each demand and node, until a Pod is placed there or taken off.

The methods are named for the extension points of kube-scheduler.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterable
from typing import Generic, NamedTuple, Self, TypeVar

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.log.events import ClaimPayload, DevicesDeallocated
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.plugins.claims.claimant import Claimant

D = TypeVar("D", bound=Hashable)


class PodRefused(Exception):
    """PreFilter refuses a Pod for all nodes, or PreBind has failed. The message is Kubernetes' text."""


class NodeAnswer(NamedTuple):
    """What Filter and Score say of one node. It fits if there are no `reasons` and no `error`.

    `resolvable` is whether preemption may help. An `error` ends the whole attempt.
    """

    reasons: tuple[str, ...] = ()
    resolvable: bool = False
    score: int = 0
    error: str | None = None


FITS = NodeAnswer()


class Reservation(NamedTuple):
    """What Reserve took, as the `events` that record it if the decision is made.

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
        """All that `filter` must know of `pod` now; None if there is nothing to check. Raises PodRefused."""

    @abstractmethod
    def filter(self, demand: D, node: NodeFacts) -> NodeAnswer:
        """Asked only about nodes that all earlier filters allow."""

    @abstractmethod
    def copy(self) -> Self:
        """An independent copy. One is made for each topology domain that is tried."""

    def in_bulk(self, demand: D, columns: NodeColumns) -> Iterable[tuple[Mask, NodeAnswer]]:
        """A fast way: sets of nodes, each with what `filter` would answer. It is asked about the others."""
        return ()

    def error_text(self, pod: Claimant, node: NodeFacts, error: str) -> str:
        """The text for an `error` of `filter`, with the names that the demand of `pod` leaves out."""
        return error

    def reserve(self, pod: Claimant, node: NodeFacts) -> Reservation:
        """Take what `pod` needs on `node`. It has a demand, and `filter` allows the node."""
        return Reservation()

    def unreserve(self, pod: Claimant, node: NodeFacts) -> None:
        """Undo the last `reserve` that is not undone yet, which was that of `pod`."""

    def add_pod(self, pod: Claimant, node: NodeFacts) -> None:
        """A Pod with volumes is on `node` now: it was placed, is nominated, or is a victim that can stay.

        That may change demands, and the answers for this node.
        """

    def remove_pod(self, pod: Claimant, node: NodeFacts) -> None:
        """Undo `add_pod`, or take off a Pod that was on `node` when the cycle began."""

    def post_filter(self, pod: Claimant, refused: Iterable[NodeFacts]) -> DevicesDeallocated | None:
        """What to give back for `pod`, which fits on no node. This plugin has `refused` some of them."""
        return None
