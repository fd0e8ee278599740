"""The data types of the placement analysis, which answers contain unchanged.

msgspec encodes them as the JSON that users read, in camelCase. `summary` and the `message` of a shape are
Kubernetes' texts byte for byte. ganger's own statements are in other fields. Amounts are Kubernetes
quantities, times are RFC 3339 with microseconds.
"""

import enum
from typing import Protocol

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.answers import JsonFields

FITS_NOW = "it fits now"
"""The first words of a finding for a Pod or gang that was unschedulable, but would fit now."""


def format_subject(subject: str) -> str:
    """Format `Kind/namespace/name` for display: `PodGroup default/trainer`."""
    return subject.replace("/", " ", 1)


class VerdictKind(enum.StrEnum):
    """The state of an object."""

    SCHEDULED = "Scheduled"
    """On a node, or finished; for a group: no member waits."""
    PARTLY_SCHEDULED = "PartlyScheduled"
    """Some members are on nodes, and others wait or are missing for the minimum."""
    PENDING = "Pending"
    """In the queue and not yet tried."""
    GATED = "Gated"
    """Not in the queue until something is created, or a scheduling gate is removed."""
    UNSCHEDULABLE = "Unschedulable"
    """Refused: it did not fit. For a node: it accepts no Pods."""
    WAITING_ON_PREEMPTION = "WaitingOnPreemption"
    """It waits for evicted Pods to end."""
    WAITING_ON_BINDING = "WaitingOnBinding"
    """Its nodes are decided, but a Pod is not bound until its volumes and devices are ready."""
    SCHEDULER_ERROR = "SchedulerError"
    """The attempt failed with an error, which free resources would not fix."""
    DELETED = "Deleted"
    PRESENT = "Present"
    """It exists, and ganger does not place it: a node, a PriorityClass, a Pod of another scheduler."""


class ExplanationPart(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base of all parts of an explanation."""


class ObjectRef(ExplanationPart, frozen=True, kw_only=True):
    """The explained object."""

    kind: str
    """The kind of the object, such as `PodGroup`."""
    namespace: str | None
    """The namespace of the object, or None for a cluster-wide kind."""
    name: str
    """The name of the object."""
    uid: str
    """The uid of the object."""

    @property
    def subject(self) -> str:
        """`Kind/namespace/name`, or `Kind/name` for a cluster-wide kind."""
        return "/".join(filter(None, (self.kind, self.namespace, self.name)))

    @property
    def title(self) -> str:
        """The name for people: `PodGroup default/trainer`."""
        return format_subject(self.subject)


class LogMoment(ExplanationPart, frozen=True, kw_only=True):
    """A position of the log and a time."""

    position: int
    """The position of the last event that counts."""
    time: str
    """The time, in RFC 3339."""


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


class Attempt(ExplanationPart, frozen=True, kw_only=True):
    """The attempt that the verdict comes from, or that bound the object."""

    position: int
    """The log position of the attempt's event."""
    snapshot_position: int
    """The position of the log whose state the attempt was based on."""
    findings_position: int
    """The position of the event with the findings: an earlier attempt if nothing new was found."""
    number: int
    """Which attempt of the waiting entity this is, counted from 1."""
    outcome: str
    """`scheduled`, `unschedulable`, `error` or `waitingOnPreemption`."""
    scheduler: str
    """The program that decided, as in `ganger VERSION, rules N`."""
    time: str
    """The time of the decision, in RFC 3339."""


class Reason(ExplanationPart, frozen=True, kw_only=True):
    """One reason for which a filter ruled out nodes."""

    reason: str
    """The filter's text, such as `Insufficient cpu`."""
    filter: str
    """The name of the filter plugin, such as `NodeResourcesFit`."""
    count: int
    """How many nodes were ruled out for this reason."""
    preemption_may_help: bool
    """Whether evicting Pods may help on at least one of these nodes."""
    examples: tuple[str, ...]
    """The names of the first three of these nodes, by name."""


class Figures(ExplanationPart, frozen=True, kw_only=True):
    """A resource at the first failure: the request of one Pod, and the free amounts."""

    name: str
    """The name of the resource, such as `nvidia.com/gpu`."""
    asked: str
    """What one Pod requests, as a Kubernetes quantity."""
    free_on_best_node: str
    """The most that is free on one node that the Pod may use, as a Kubernetes quantity."""
    free_in_cluster: str
    """What is free on all nodes that the Pod may use, as a Kubernetes quantity."""
    free_elsewhere: str | UnsetType = UNSET
    """What is free on the other nodes, which are cordoned, tainted or have other labels. Left out if that is
    nothing."""


class Shape(ExplanationPart, frozen=True, kw_only=True):
    """Equal Pods that did not fit on any node."""

    pods: tuple[str, ...]
    """The names of the Pods."""
    requests: dict[str, str]
    """By resource, what one Pod requests, as a Kubernetes quantity."""
    message: str
    """Kubernetes' text for these Pods."""
    total_nodes: int
    """How many nodes were tried."""
    nodes: tuple[Reason, ...]
    """The reasons for which nodes were ruled out."""
    resources: tuple[Figures, ...]
    """For each requested resource, how much was free. GPUs and other devices are first."""
    obstacles: tuple[str, ...] = ()
    """Which taints, labels, ports and other Pods the reasons in `nodes` are about, in words."""
    where: str = ""
    """The topology domain of these nodes, as in `rack r1`. Empty if they are the whole cluster."""

    @property
    def has_free_elsewhere(self) -> bool:
        return any(each.free_elsewhere is not UNSET for each in self.resources)

    @property
    def free_heading(self) -> str:
        """The heading for `free_in_cluster`, which counts only the nodes that the Pods may use."""
        return "free on eligible nodes" if self.has_free_elsewhere else f"free in {self.where or 'cluster'}"


class Placement(ExplanationPart, frozen=True, kw_only=True):
    """Why a group did not fit in one topology domain."""

    group: str
    """The subject of the group."""
    key: str
    """The node label of the group's topology constraint."""
    domain: str
    """The value of that label on the nodes of the domain."""
    nodes: int
    """How many nodes the domain has."""
    scheduled: int
    """How many members (of a composite: groups) fit there, with those that run already."""
    reason: str
    """What most nodes say about the first member that does not fit, or the text of the group."""
    resource: str | None = None
    """The name of the missing resource. None if the reason is not a resource."""
    asked: str | None = None
    """What the group needs of `resource`, as a Kubernetes quantity, or None."""
    free: str | None = None
    """What is free of `resource` in the whole domain, as a Kubernetes quantity, or None."""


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
    children: "tuple[TreeNode, ...]" = ()
    """The groups directly below this group."""

    @property
    def lasting(self) -> int:
        """The `scheduled` members that are not terminating."""
        return self.scheduled - (self.terminating or 0)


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


class Ruling(ExplanationPart, frozen=True, kw_only=True):
    """Why a filter rules a node out."""

    filter: str
    """The name of the filter plugin, such as `NodeResourcesFit`."""
    reason: str
    """The filter's text, such as `Insufficient cpu`."""
    preemption_may_help: bool
    """Whether evicting Pods from the node may help."""


class FreeRange(ExplanationPart, frozen=True, kw_only=True):
    """The free amount of a resource on nodes: the smallest and the largest."""

    name: str
    """The name of the resource."""
    least: str
    """The smallest free amount on one of the nodes, as a Kubernetes quantity."""
    most: str
    """The largest free amount on one of the nodes, as a Kubernetes quantity."""


class AlikeNodes(ExplanationPart, frozen=True, kw_only=True):
    """Nodes with the same filter results."""

    nodes: tuple[str, ...]
    """The names of the nodes, with ranges of numbers, as in `n[0-9]`."""
    count: int
    """How many nodes these are."""
    verdict: tuple[Ruling, ...]
    """Why filters rule these nodes out. Empty if the Pod fits on them."""
    free: tuple[FreeRange, ...]
    """What is free on these nodes of each resource that the Pod requests."""


class ScoredNode(ExplanationPart, frozen=True, kw_only=True):
    """A node on which a Pod fits, with its scores."""

    node: str
    """The name of the node."""
    scores: dict[str, int]
    """The scores by plugin, without weights."""
    total: int
    """The weighted sum of the scores."""


class NodeVerdict(ExplanationPart, frozen=True, kw_only=True):
    """The filter results and scores of one node."""

    node: str
    """The name of the node."""
    verdict: tuple[Ruling, ...]
    """Why filters rule the node out. Empty if the Pod fits on it."""
    free: dict[str, str]
    """What is free of each resource that the Pod requests, as Kubernetes quantities."""
    scores: dict[str, int] | None = None
    """The scores by plugin, without weights. None if the node is ruled out."""
    total: int | None = None
    """The weighted sum of the scores. None if the node is ruled out."""


class NodeOverview(ExplanationPart, frozen=True, kw_only=True):
    """The nodes as they were when a Pod was tried, computed again."""

    pod: str
    """The name of the Pod."""
    requests: dict[str, str]
    """By resource, what the Pod requests, as a Kubernetes quantity."""
    where: str | None
    """The topology domain in which the Pod was tried, or None."""
    total_nodes: int
    """How many nodes were tried."""
    chosen: ScoredNode | None
    """The node that the Pod got or would have got. None if it got no node."""
    by: str | None
    """How the node was chosen: by its `score`, by the Pod's `nomination`, or by the `search` for a placement
    of the whole job. None without `chosen`."""
    second_best: ScoredNode | None
    """The node with the highest total among the other nodes on which the Pod fits, or None."""
    alike: tuple[AlikeNodes, ...]
    """The nodes grouped by filter results: first those on which the Pod fits, then the larger groups."""
    weights: dict[str, int]
    """The weight of each score plugin."""
    nodes: tuple[NodeVerdict, ...] = ()
    """At level 3, every node by itself."""


class Gate(ExplanationPart, frozen=True, kw_only=True):
    """Why an entity is not in the queue."""

    plugin: str
    """The name of the plugin that keeps the entity out, such as `SchedulingGates`."""
    text: str
    """The plugin's message."""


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


class Explained(Protocol):
    """The fields of an explanation that the node map needs: the object, the time, and why it waits."""

    @property
    def object(self) -> ObjectRef: ...
    @property
    def at(self) -> LogMoment: ...
    @property
    def cause(self) -> Cause | None: ...
