"""What is on a node, or would fit there."""

from ganger.interpreting.describing.figures.base import ExplanationPart


class OnNode(ExplanationPart, frozen=True, kw_only=True):
    """Pods on a node."""

    node: str
    """The name of the node."""
    pods: tuple[str, ...]
    """The names of the Pods. In the explanation of a node, their keys, `namespace/name`."""
    gone: bool = False
    """Whether the node was deleted. Its Pods count until they are deleted."""


class Capacity(ExplanationPart, frozen=True, kw_only=True):
    """A resource of a node."""

    name: str
    """The name of the resource."""
    allocatable: str
    """What the node offers, as a Kubernetes quantity."""
    used: str
    """What the Pods on the node request, as a Kubernetes quantity."""
    free: str
    """`allocatable` minus `used`, and at least 0."""


class PodPlacement(ExplanationPart, frozen=True, kw_only=True):
    """A Pod, and a node on which it fits."""

    pod: str
    """The name of the Pod."""
    node: str
    """The name of the node."""
