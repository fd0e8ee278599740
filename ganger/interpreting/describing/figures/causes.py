"""Why an object is gated or refused."""

import enum

from ganger.interpreting.describing.figures.base import ExplanationPart


class CauseKind(enum.StrEnum):
    """What a cause is about."""

    GATES = "gates"
    MINIMUM = "minimum"
    """Too few members exist or can be tried."""
    MISSING_GROUP = "missingGroup"
    RESOURCES = "resources"
    CORDONS = "cordons"
    TAINTS = "taints"
    AFFINITY = "affinity"
    """Labels of nodes, or rules about other Pods."""
    FEATURES = "features"
    """The features that nodes declare."""
    PORTS = "ports"
    TOPOLOGY = "topology"
    """A topology constraint of a group, or topology spread constraints."""
    MEMBERS = "members"
    """Members of a tree that must be alike differ."""
    VOLUMES = "volumes"
    RESOURCE_CLAIMS = "resourceClaims"
    QUOTA = "quota"
    """The quota of a queue, which another system keeps."""
    PLUGIN = "plugin"
    """Something else that a plugin of a scheduler decides."""


class Cause(ExplanationPart, frozen=True, kw_only=True):
    """What caused a Pod or a tree of groups to be gated or refused."""

    kind: CauseKind
    """What the cause is about."""
    path: tuple[str, ...]
    """The subjects of the groups down to the cause, the root first. The cause is the last group, or a missing
    group above it. Without a group, it has the subject of the Pod."""
    text: str
    """The cause in words."""
    clauses: tuple[str, ...] = ()
    """The facts of `text`, one by one."""
    objects: tuple[str, ...] = ()
    """The subjects of the nodes that are nearly suitable, and of the Pods that are in the way there."""
    pods: tuple[str, ...] = ()
    """The names of the Pods that do not fit."""
    resource: str | None = None
    """The name of the resource that these Pods lack, or None."""
    domain: str | None = None
    """The topology domain in which they were tried, a value of the label `topology_key`, or None."""
    topology_key: str | None = None
    """The node label of the topology constraint, or None."""


class Gate(ExplanationPart, frozen=True, kw_only=True):
    """Why an entity is not in the queue."""

    plugin: str
    """The name of the plugin that keeps the entity out, such as `SchedulingGates`."""
    text: str
    """The plugin's message."""
