"""How far a group, or a tree of groups, is from its minimum."""

from msgspec import UNSET, UnsetType

from ganger.interpreting.describing.figures.base import ExplanationPart
from ganger.interpreting.describing.figures.verdicts import VerdictKind


class Quorum(ExplanationPart, frozen=True, kw_only=True):
    """How many members a group needs and has. The members of a composite are the groups directly below it."""

    policy: str
    """The scheduling policy of the group: `gang` or `basic`."""
    min_count: int
    """How many members the group needs to start."""
    created: int
    """How many members exist and have not ended."""
    scheduled: int
    """How many members are on nodes. For a composite, how many of its groups have started."""
    placeable: int | None
    """How many waiting Pods fitted in the last attempt. None if the group was not refused."""
    missing: tuple[str, ...]
    """What a gated group lacks, in words: members, a group, or the removal of scheduling gates."""
    ready: int | UnsetType = UNSET
    """Only for a composite: how many of its groups have their own quorum."""
    assumed: int | UnsetType = UNSET
    """How many of the `scheduled` members still wait for volumes or devices. Left out if 0."""
    terminating: int | UnsetType = UNSET
    """How many of the `scheduled` members are terminating. Left out if 0."""

    @property
    def on_nodes(self) -> str:
        """`3 running`, or `1 running, 2 decided, 1 terminating`."""
        others = {"decided": self.assumed or 0, "terminating": self.terminating or 0}
        running = f"{self.scheduled - sum(others.values())} running"
        return ", ".join([running, *(f"{count} {word}" for word, count in others.items() if count)])


class TreeNode(ExplanationPart, frozen=True, kw_only=True):
    """A group in its tree. The members of a composite are the groups directly below it."""

    group: str
    """The subject of the group."""
    verdict: VerdictKind
    """The state of the group."""
    reason: str
    """ganger's short text about that state."""
    message: str
    """Kubernetes' text about the group in the last attempt, or empty."""
    policy: str
    """The scheduling policy of the group: `gang` or `basic`."""
    min_count: int
    """How many members the group needs to start."""
    created: int
    """How many members exist and have not ended."""
    scheduled: int
    """How many members are on nodes. For a composite, how many of its groups have started."""
    ready: int | UnsetType = UNSET
    """For a composite, how many of its groups have a quorum."""
    placeable: int | None = None
    """How many members fitted in the last attempt. None if the group was not refused."""
    topology_key: str | None = None
    """The node label of the group's topology constraint, or None."""
    domain: str | None = None
    """The value of that label that the attempt chose, or that its findings are about. Otherwise None."""
    refused_domains: int = 0
    """How many domains were tried, if the group fitted in no domain. Otherwise 0."""
    gated: int | UnsetType = UNSET
    """How many of its Pods have scheduling gates. Left out unless the group is gated, and has such Pods."""
    skipped: bool | UnsetType = UNSET
    """True if the last attempt refused a group above before it tried this group. Otherwise left out."""
    terminating: int | UnsetType = UNSET
    """How many of the `scheduled` members are terminating. Left out if 0."""
    children: tuple[TreeNode, ...] = ()
    """The groups directly below this group."""

    @property
    def lasting(self) -> int:
        """The `scheduled` members that are not terminating."""
        return self.scheduled - (self.terminating or 0)
