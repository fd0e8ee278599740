"""Which Pods a preemption chose to evict."""

from msgspec import UNSET, UnsetType

from ganger.interpreting.describing.figures.base import ExplanationPart


class EvictedUnit(ExplanationPart, frozen=True, kw_only=True):
    """Pods that can only be evicted together."""

    unit: str
    """The subject of the Pod or the group."""
    order: int
    """The rank by importance, 1 for the most important unit."""
    priority: int
    """The priority of the unit."""
    pods: tuple[str, ...]
    """The names of its Pods."""
    nodes: tuple[str, ...]
    """The names of its nodes, with ranges of numbers, as in `n[0-9]`."""
    fate: str
    """`victim`, `reprieved` (evicting it was considered, but not needed) or `spared` (evicting it would not
    have helped)."""
    breaks_budget: bool = False
    """Whether its eviction, where that was considered, violates a PodDisruptionBudget."""


class PreemptionCandidate(ExplanationPart, frozen=True, kw_only=True):
    """A candidate node for a single Pod, and the Pods to evict there. The first candidate is chosen."""

    node: str
    """The name of the node."""
    victims: tuple[str, ...]
    """The keys of the Pods that would be evicted."""
    broken_budgets: int
    """How many of these evictions violate a PodDisruptionBudget."""
    highest_priority: int
    """The highest priority among the victims."""
    pods: int
    """How many Pods would be evicted."""
    worse_by: str | None = None
    """The first comparison that this node loses to the previous candidate. None for the first node."""


class Preemption(ExplanationPart, frozen=True, kw_only=True):
    """The result of preemption for a refused attempt."""

    tried: bool
    """Whether preemption looked for victims. It is false if the preemption policy is Never."""
    outcome: str
    """Kubernetes' text for the result."""
    victims: tuple[str, ...]
    """The keys of the Pods that must end before the entity fits, the most important first."""
    units: tuple[EvictedUnit, ...] = ()
    """From level 2 on, the candidates for eviction, the most important first."""
    candidates: tuple[PreemptionCandidate, ...] = ()
    """From level 2 on, the candidate nodes for a single Pod, the best first."""


class Eviction(ExplanationPart, frozen=True, kw_only=True):
    """The eviction of a Pod or a group."""

    by: str
    """The subject of the entity whose attempt caused the eviction."""
    attempt_position: int
    """The log position of that attempt."""
    position: int
    """The log position of the eviction."""
    time: str
    """The time of the eviction, in RFC 3339."""
    message: str
    """The message of the evicted Pod's condition DisruptionTarget."""
    pod: str = ""
    """For a group that runs on without some members, the key of the Pod evicted last. Otherwise empty."""
    because: str = ""
    """From level 2 on, why these Pods were evicted and no others."""
    preemption: Preemption | None = None
    """From level 2 on, the result of that preemption, with the other candidates."""
    released: bool | UnsetType = UNSET
    """True if the reason is that the gang has stayed below its minimum. Otherwise left out."""
