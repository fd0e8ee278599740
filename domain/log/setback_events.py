"""The events that the policy `gpu` logs when things go wrong."""

from typing import TypeAlias

from ganger.domain.log.fact import Fact


class PreemptionPaused(Fact, frozen=True, kw_only=True):
    """An entity has lost the capacity that its victims freed, and evicts no more Pods for a time.

    Comes after the GroupAttempted of its batch.
    """

    entity: str
    """The subject of the entity."""
    until: int
    """The end of the pause, in microseconds since 1970."""


class HoldPaused(Fact, frozen=True, kw_only=True):
    """Higher priorities keep taking the nodes that an entity has reserved, so it reserves none for a time.

    Comes after the NodesHeld that ends its hold.
    """

    entity: str
    """The subject of the entity."""
    until: int
    """The end of the pause, in microseconds since 1970."""


class PodStuck(Fact, frozen=True, kw_only=True):
    """A terminating Pod has not stopped in time. The policy `gpu` no longer waits for its resources."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the Pod's node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""
    unreachable: bool = False
    """Whether the node is unreachable. If not, the grace period and `stuckAfter` have passed."""


BINDING_REFUSED = "BindingRefused"


class NodeRefused(Fact, frozen=True, kw_only=True):
    """A Pod was refused on a node of a real cluster. Under the policy `gpu`, its job then avoids the node."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    message: str = ""
    """The answer of the API server, if it refused the binding. A kubelet's message is in the Pod's status."""
    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    reason: str
    """The reason with which the kubelet rejected the Pod, or `BindingRefused` if the API server refused the
    binding or its dry run."""
    uid: str
    """The uid of the Pod."""


Paused: TypeAlias = PreemptionPaused | HoldPaused
Setback: TypeAlias = Paused | PodStuck | NodeRefused
"""What the policy `gpu` logs when things go wrong. These events change no object."""
