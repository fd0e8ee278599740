"""The parts of a map of nodes, as the API sends them."""

import enum

from msgspec import UNSET, UnsetType

from ganger.interpreting.describing.figures.base import ExplanationPart
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef


class NodeFit(enum.StrEnum):
    """Whether a gang's Pods fit on a node, the best result first."""

    RUNS = "runs"
    """The gang's own Pods run there."""
    NOMINATED = "nominated"
    """The gang's own Pods are nominated to the node."""
    FITS = "fits"
    HELD = "held"
    """The node is reserved for other gangs, and nothing else keeps the Pods off it."""
    FULL = "full"
    TOO_SMALL = "tooSmall"
    """A Pod would not fit even if the node were empty."""
    RULED_OUT = "ruledOut"
    UNUSED = "unused"
    """No Pod of the gang waits."""


class MappedNode(ExplanationPart, frozen=True, kw_only=True):
    """One node of a map."""

    name: str
    finding: NodeFit
    takes: int
    """How many waiting Pods fit on the node."""
    running: int
    """How many of the gang's own Pods run there."""
    nominated: int
    """How many of the gang's own Pods are nominated to the node."""
    free: str
    """What is free of the map's resource, as a Kubernetes quantity."""
    allocatable: str
    """What the node offers of the map's resource, as a Kubernetes quantity."""
    reason: str
    """Why the node takes no Pod."""
    holders: tuple[str, ...]
    """The other jobs that use what is missing there, the largest first."""
    held_for: tuple[str, ...] | UnsetType = UNSET
    """The gangs for which the policy `gpu` reserves capacity there."""


class MappedDomain(ExplanationPart, frozen=True, kw_only=True):
    """The nodes with one value of a label."""

    name: str | None
    """The value of the label. None for the nodes without the label."""
    fit: int
    """How many of the needed Pods fit there."""
    running: int
    """How many Pods of the gang run there."""
    nodes: tuple[MappedNode, ...]
    """The nodes, the best first."""


class NodeMap(ExplanationPart, frozen=True, kw_only=True):
    """Whether the Pods of an object fit on each node, without preemption."""

    object: ObjectRef
    """The object that was asked about."""
    at: LogMoment
    """The point in time that the answer is about."""
    group: str | None = None
    """The subject of the group that decided, or of its nearest ancestor with a topology constraint."""
    pod: str | None = None
    """The Pod that the reasons of the nodes are about."""
    resource: str | None = None
    """The resource that most nodes lack."""
    asked: str | None = None
    """What `pod` requests of `resource`, as a Kubernetes quantity."""
    needed: int = 0
    """How many more Pods of `group` need a node."""
    fit: int = 0
    """How many of the needed Pods fit."""
    other_pods: int = 0
    """How many Pods wait in other groups of the tree. They are not counted in `needed`."""
    label: str | None = None
    """The node label by which the nodes are grouped into domains."""
    one_domain: bool = False
    """Whether the Pods must all be in one domain."""
    domains: tuple[MappedDomain, ...] = ()
    """The domains, the best first. Empty if no Pod waits or runs."""
