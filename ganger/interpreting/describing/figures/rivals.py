"""Who comes before a waiting object, on the nodes or in the queue."""

from ganger.interpreting.describing.figures.base import ExplanationPart


class Holder(ExplanationPart, frozen=True, kw_only=True):
    """Running Pods which use what the object lacks: those of a gang, or of one owner."""

    object: str
    """The subject of the gang, or of the first Pod."""
    workload: str | None
    """The subject of their owner, such as `Job/default/llama`. None if they have no known owner."""
    priority: int
    """The highest priority among these Pods."""
    pods: int
    """How many Pods these are."""
    nodes: int
    """On how many nodes they run, of the nodes that the object could use."""
    resource: str
    """The name of the resource that the object lacks."""
    amount: str
    """What these Pods request of that resource together, as a Kubernetes quantity."""
    since: str
    """When the first of these Pods got its node, in RFC 3339."""


class Overtaker(ExplanationPart, frozen=True, kw_only=True):
    """Pods that were created after the object began to wait, and started before it."""

    object: str
    """The subject of the gang, or of the first Pod."""
    workload: str | None
    """The subject of their owner, such as `Job/default/llama`. None if they have no known owner."""
    priority: int
    """The highest priority among these Pods."""
    pods: int
    """How many Pods these are, including Pods that have ended."""
    created: str
    """When the first of these Pods was created, in RFC 3339."""
    started: str
    """When the first of these Pods got its node, in RFC 3339."""


class EntityAhead(ExplanationPart, frozen=True, kw_only=True):
    """An entity that is tried before the explained entity."""

    entity: str
    """The subject of the entity that is tried first."""
    because: str
    """The comparison that decides the order, in words."""


class QueuePlace(ExplanationPart, frozen=True, kw_only=True):
    """A place in the active queue."""

    place: int
    """The place in the queue, 1 for the entity that is tried next."""
    length: int
    """How many entities the active queue has."""
    ahead: tuple[EntityAhead, ...]
    """The first few entities that are tried earlier."""
