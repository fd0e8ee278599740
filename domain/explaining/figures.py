"""The figures of the placement analysis. An answer has them as they are.

msgspec encodes them as the JSON that users read, in camelCase. `summary` and the `message` of a shape are
Kubernetes' texts byte for byte. ganger's own statements are in other fields. Amounts are Kubernetes
quantities, times are RFC 3339 with microseconds.
"""

import enum
from typing import Protocol

import msgspec
from msgspec import UNSET, UnsetType

FITS_NOW = "it fits now"
"""How a finding begins if there was no room when the scheduler refused the object, and there is now."""


def title(subject: str) -> str:
    """`Kind/namespace/name` for people: `PodGroup default/trainer`."""
    return subject.replace("/", " ", 1)


class VerdictKind(enum.StrEnum):
    """The state of an object."""

    SCHEDULED = "Scheduled"
    """On a node, or finished; for a group: no member waits."""
    PARTLY_SCHEDULED = "PartlyScheduled"
    """Some members are on nodes and others wait."""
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


class ExplanationPart(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base of all parts of an explanation."""


class ObjectRef(ExplanationPart, frozen=True, kw_only=True):
    """The explained object; `namespace` is None for a cluster-wide kind."""

    kind: str
    namespace: str | None
    name: str
    uid: str

    @property
    def subject(self) -> str:
        """`Kind/namespace/name`, or `Kind/name` for a cluster-wide kind."""
        return "/".join(filter(None, (self.kind, self.namespace, self.name)))

    @property
    def title(self) -> str:
        """The name for people: `PodGroup default/trainer`."""
        return title(self.subject)


class LogMoment(ExplanationPart, frozen=True, kw_only=True):
    """A position of the log and a time."""

    position: int
    time: str


class Quorum(ExplanationPart, frozen=True, kw_only=True):
    """How many members a group needs and has.

    `created` counts the members that exist and have not ended, `scheduled` those on nodes. `placeable` counts
    the others that fit in the last attempt, None if it was not refused. `missing` names what a gated group
    lacks. The members of a composite are the groups directly below it; `ready` of them have their own quorum.
    Of the `scheduled` members, `assumed` still wait for volumes or devices.
    """

    policy: str
    min_count: int
    created: int
    scheduled: int
    placeable: int | None
    missing: tuple[str, ...]
    ready: int | UnsetType = UNSET
    assumed: int | UnsetType = UNSET

    @property
    def on_nodes(self) -> str:
        """`3 running`, or `1 running, 2 decided`."""
        running = f"{self.scheduled - (self.assumed or 0)} running"
        return f"{running}, {self.assumed} decided" if self.assumed else running


class Attempt(ExplanationPart, frozen=True, kw_only=True):
    """The attempt that the verdict comes from, or that bound the object.

    It was based on the State at `snapshot_position`. Its findings are in the event at `findings_position`,
    which is an earlier one if nothing new was found.
    """

    position: int
    snapshot_position: int
    findings_position: int
    number: int
    outcome: str
    scheduler: str
    time: str


class Reason(ExplanationPart, frozen=True, kw_only=True):
    """Why `count` nodes were ruled out; `examples` are the first ones by name."""

    reason: str
    filter: str
    count: int
    preemption_may_help: bool
    examples: tuple[str, ...]


class Figures(ExplanationPart, frozen=True, kw_only=True):
    """A resource at the first failure: the request of one Pod, and the free amounts.

    These count only nodes that the Pod may use. `free_elsewhere` is what is free on the others, which are
    cordoned, tainted or have other labels; UNSET if that is nothing.
    """

    name: str
    asked: str
    free_on_best_node: str
    free_in_cluster: str
    free_elsewhere: str | UnsetType = UNSET


class Shape(ExplanationPart, frozen=True, kw_only=True):
    """Equal Pods that did not fit on any of `total_nodes` nodes.

    `obstacles` say which taints, labels, ports and other Pods the reasons in `nodes` are about. `where` is
    the topology domain of all these nodes, as in `rack r1`; empty if they are the whole cluster.
    """

    pods: tuple[str, ...]
    requests: dict[str, str]
    message: str
    total_nodes: int
    nodes: tuple[Reason, ...]
    resources: tuple[Figures, ...]
    obstacles: tuple[str, ...] = ()
    where: str = ""


class Placement(ExplanationPart, frozen=True, kw_only=True):
    """Why `group` did not fit in `domain`, a value of the label `key` on `nodes` nodes.

    `scheduled` counts its members (of a composite: groups) that fit. `resource` is what is missing, if
    anything: the group needs `asked` of it, and `free` is free in the whole domain.
    """

    group: str
    key: str
    domain: str
    nodes: int
    scheduled: int
    reason: str
    resource: str | None = None
    asked: str | None = None
    free: str | None = None


class TreeNode(ExplanationPart, frozen=True, kw_only=True):
    """A group in its tree. `group` is its subject, `message` Kubernetes' text, `reason` ganger's short one.

    `min_count`, `created` and `scheduled` are as in Quorum. `placeable` counts the waiting members that fit
    in the last attempt, None if no attempt was refused. `domain` is the value of the label `topology_key`
    that the attempt chose, or that its findings are about. `refused_domains` counts the domains that were
    tried if it fitted in none.
    """

    group: str
    verdict: VerdictKind
    reason: str
    message: str
    policy: str
    min_count: int
    created: int
    scheduled: int
    placeable: int | None = None
    topology_key: str | None = None
    domain: str | None = None
    refused_domains: int = 0
    children: "tuple[TreeNode, ...]" = ()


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
    """What caused a tree to be gated or refused: the last group in `path`, or a missing group above it.

    `path` has subjects, the root first. `pods` are the members that do not fit, `resource` is what they lack,
    and `domain` where they were tried, a value of the label `topology_key`. `text` describes the cause.
    If it has several facts, `clauses` has them one by one. `objects` are the subjects of the nodes that are
    nearly suitable, and of the Pods that are in the way there.
    """

    kind: CauseKind
    path: tuple[str, ...]
    text: str
    clauses: tuple[str, ...] = ()
    objects: tuple[str, ...] = ()
    pods: tuple[str, ...] = ()
    resource: str | None = None
    domain: str | None = None
    topology_key: str | None = None


class EvictedUnit(ExplanationPart, frozen=True, kw_only=True):
    """Pods that can only be evicted together; `unit` is the subject of a Pod or a group.

    `order` is the rank by importance, 1 for the most important. `fate` is `victim`, `reprieved` (evicting it
    was considered, but not needed) or `spared` (evicting it would not have helped).
    """

    unit: str
    order: int
    priority: int
    pods: tuple[str, ...]
    nodes: tuple[str, ...]
    fate: str
    breaks_budget: bool = False


class PreemptionCandidate(ExplanationPart, frozen=True, kw_only=True):
    """A candidate node for a single Pod, and the Pods to evict there. The first candidate is chosen.

    `worse_by` is the first comparison that it loses to the one before it, None for the first.
    """

    node: str
    victims: tuple[str, ...]
    broken_budgets: int
    highest_priority: int
    pods: int
    worse_by: str | None = None


class Preemption(ExplanationPart, frozen=True, kw_only=True):
    """The result of preemption for a refused attempt. `tried`: whether it looked for victims.

    From level 2 on, `units` are the candidates for eviction by importance, and `candidates` the candidate
    nodes for a single Pod, the best first.
    """

    tried: bool
    outcome: str
    victims: tuple[str, ...]
    units: tuple[EvictedUnit, ...] = ()
    candidates: tuple[PreemptionCandidate, ...] = ()


class Eviction(ExplanationPart, frozen=True, kw_only=True):
    """The entity `by`, which preempted a Pod or a group, in the attempt at a position.

    `pod` is the key of the member that was evicted last, for a group that runs on without it. From level 2
    on, `preemption` has the other candidates, and `because` says why this one was evicted. It was
    `released` if the reason is that its gang has stayed below its minimum.
    """

    by: str
    attempt_position: int
    position: int
    time: str
    message: str
    pod: str = ""
    because: str = ""
    preemption: Preemption | None = None
    released: bool | UnsetType = UNSET


class Ruling(ExplanationPart, frozen=True, kw_only=True):
    """Why a filter rules a node out."""

    filter: str
    reason: str
    preemption_may_help: bool


class FreeRange(ExplanationPart, frozen=True, kw_only=True):
    """The free amount of a resource on nodes: the smallest and the largest."""

    name: str
    least: str
    most: str


class AlikeNodes(ExplanationPart, frozen=True, kw_only=True):
    """Nodes with the same filter results; none where the Pod fits. `nodes` are their names, with ranges of
    numbers: `n[0-9]`."""

    nodes: tuple[str, ...]
    count: int
    verdict: tuple[Ruling, ...]
    free: tuple[FreeRange, ...]


class ScoredNode(ExplanationPart, frozen=True, kw_only=True):
    """A node on which a Pod fits, with its scores by plugin, without weights, and the weighted total."""

    node: str
    scores: dict[str, int]
    total: int


class NodeVerdict(ExplanationPart, frozen=True, kw_only=True):
    """The filter results and scores of one node. A node that is ruled out has no `scores` and `total`."""

    node: str
    verdict: tuple[Ruling, ...]
    free: dict[str, str]
    scores: dict[str, int] | None = None
    total: int | None = None


class NodeOverview(ExplanationPart, frozen=True, kw_only=True):
    """The nodes as they were when `pod` was tried, computed again.

    `where` is the domain in which it was tried. `chosen` is the node it got or would have got, `nomination`
    says that it was nominated there. `weights` are those of the score plugins. `nodes` has every node, at
    level 3 only.
    """

    pod: str
    requests: dict[str, str]
    where: str | None
    total_nodes: int
    chosen: ScoredNode | None
    by: str | None
    second_best: ScoredNode | None
    alike: tuple[AlikeNodes, ...]
    weights: dict[str, int]
    nodes: tuple[NodeVerdict, ...] = ()


class Gate(ExplanationPart, frozen=True, kw_only=True):
    """Why an entity is not in the queue: the plugin and its text."""

    plugin: str
    text: str


class Holder(ExplanationPart, frozen=True, kw_only=True):
    """Running Pods which use what the object lacks: `amount` of `resource`, on `nodes` nodes.

    They are those of a gang, or of single Pods with the same owner. `object` is the subject of the gang or of
    the first Pod, `workload` that of the owner, such as `Job/default/llama`, None if they have none. `since`
    is when the first of them started.
    """

    object: str
    workload: str | None
    priority: int
    pods: int
    nodes: int
    resource: str
    amount: str
    since: str


class Overtaker(ExplanationPart, frozen=True, kw_only=True):
    """Pods that were `created` after the object began to wait, and `started` before it.

    `object`, `workload` and `pods` are as for a Holder. Pods that have ended count, too.
    """

    object: str
    workload: str | None
    priority: int
    pods: int
    created: str
    started: str


class EntityAhead(ExplanationPart, frozen=True, kw_only=True):
    """An entity that is tried before this one, and the comparison that decides this."""

    entity: str
    because: str


class QueuePlace(ExplanationPart, frozen=True, kw_only=True):
    """The place in the active queue, 1 for the next one, of `length`; `ahead` has the first few."""

    place: int
    length: int
    ahead: tuple[EntityAhead, ...]


class OnNode(ExplanationPart, frozen=True, kw_only=True):
    """Pods on a node, by name; in the explanation of a node, with their namespace. `gone`: the node was
    deleted, but its Pods count until they are deleted."""

    node: str
    pods: tuple[str, ...]
    gone: bool = False


class Capacity(ExplanationPart, frozen=True, kw_only=True):
    """A resource of a node: allocatable, used and free."""

    name: str
    allocatable: str
    used: str
    free: str


class PodPlacement(ExplanationPart, frozen=True, kw_only=True):
    """A Pod, by name, and a node on which it fits."""

    pod: str
    node: str


class Explained(Protocol):
    """What an answer says of an object, as far as a map of nodes needs it."""

    @property
    def object(self) -> ObjectRef: ...
    @property
    def at(self) -> LogMoment: ...
    @property
    def cause(self) -> Cause | None: ...
