"""The parts of an explanation: why an object is placed, waits, or is deleted, as data.

msgspec encodes them as the JSON that users read, in camelCase. `summary` and the `message` of a shape are
Kubernetes' texts byte for byte. ganger's own statements are in other fields. Amounts are Kubernetes
quantities, times are RFC 3339 with microseconds.
"""

import enum
from typing import Optional

import msgspec
from msgspec import UNSET, UnsetType, field

from ganger.domain.findings.finding import Loss, Outlook
from ganger.domain.findings.shown import JobCounts, ShownAdmission, ShownFinding
from ganger.domain.kube.versions.rules import ClusterVersion, Evidence

LEVELS = (0, 1, 2, 3)
"""Levels of detail. 0: verdict and summary. 1: quorum, reasons by shape, the tree. 2: nodes grouped by
result, placements, details of preemption. 3: every node and every score."""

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
    on, `preemption` has the other candidates, and `because` says why this one was evicted.
    """

    by: str
    attempt_position: int
    position: int
    time: str
    message: str
    pod: str = ""
    because: str = ""
    preemption: Preemption | None = None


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


class SchedulerVerdict(ExplanationPart, frozen=True, kw_only=True):
    """What the scheduler `name` of an observed cluster says: `reason` and `message` of its condition."""

    name: str
    reason: str
    message: str
    since: str


class Gate(ExplanationPart, frozen=True, kw_only=True):
    """Why an entity is not in the queue: the plugin and its text."""

    plugin: str
    text: str


class Holder(ExplanationPart, frozen=True, kw_only=True):
    """Running Pods which hold what the object lacks: `amount` of `resource`, on `nodes` nodes.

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


class HelpfulChange(ExplanationPart, frozen=True, kw_only=True):
    """A change that would help; `proved`: it was tested on a fork.

    `kind` is the kind of change, `subjects` the changed objects. `before` and `after`, in JSON `from` and
    `to`, are the value that changes. With the change, the Pods with the keys `evicts` are preempted.
    `commands` would make it. `remains` is what would still keep the job from starting. `loses` and
    `gains` are about other jobs, and `others` says the same in few words.
    """

    change: str
    proved: bool
    kind: str
    subjects: tuple[str, ...]
    before: str | None = field(default=None, name="from")
    after: str | None = field(default=None, name="to")
    evicts: tuple[str, ...] = ()
    commands: tuple[str, ...] = ()
    remains: str = ""
    loses: tuple[Loss, ...] = ()
    gains: tuple[str, ...] = ()
    others: str = ""


class AppliedRules(ExplanationPart, frozen=True, kw_only=True):
    """ganger judged by the rules of the version `kubernetes`.

    `cluster` is the version of the cluster, None if it is not known. `evidence` says what shows it.
    """

    kubernetes: str
    cluster: str | None
    evidence: Evidence

    @classmethod
    def of(cls, version: ClusterVersion) -> "AppliedRules":
        cluster = f"1.{version.minor}" if version.minor else None
        return cls(kubernetes=f"1.{version.rules}", cluster=cluster, evidence=version.evidence)


class Brief(ExplanationPart, frozen=True, kw_only=True):
    """The short answer. `note` is one sentence by ganger about the current state.

    `not_watched` has a sentence for each gap of a record that the moment is in: the answer may be wrong.
    `job` is set if the question was about one. `started` is None where ganger cannot tell. The first of
    `findings` is the headline. `outlook` says whether waiting can be enough for what has not started.
    """

    object: ObjectRef
    at: LogMoment
    verdict: VerdictKind
    summary: str = ""
    note: str = ""
    not_watched: tuple[str, ...] | UnsetType = UNSET
    job: JobCounts | None = None
    started: bool | None = None
    outlook: Outlook | UnsetType = UNSET
    findings: tuple[ShownFinding, ...] = ()

    @property
    def placed(self) -> bool:
        """Whether it is on a node, or exists if it is not something to be placed."""
        if self.verdict is VerdictKind.PRESENT:
            return self.object.kind not in ("Pod", "PodGroup", "CompositePodGroup")
        return self.verdict is VerdictKind.SCHEDULED


class Explanation(Brief, frozen=True, kw_only=True):
    """The whole answer.

    Queue: `entity` is what waits for the object, such as its group, with the queue state `lane`. It was tried
    `attempts` times. `next_try` is the earliest time of the next attempt, None if it needs an event;
    `woken_by` are the events that can cause it.

    Wait: `waiting_since` is when the object was created, None if it does not wait; attempts do not change it.
    `holders` have what it lacks, on the nodes that it could use, the largest amount first. `overtaken_by`
    came later and started first there, the last one first. Both have 100 entries at most; `more_holders` and
    `more_overtakers` count the others. `overtakers_cut_off`: there may be even more, since only the latest
    part of a long log was read.

    Members: `bound` says on which nodes Pods are, `since` when. In a refused attempt, `fitted` members fit,
    and `untried` ones were not tried. `group` is the subject of a Pod's group, `tree` its tree of groups.

    Refusal: `cause` is what decided it, `placements` are the topology domains in which the groups did not
    fit. `lean`: the tree would have started with `siblings: lean`. `proof` is `infeasible` if no placement
    exists, for the reason `proof_by`, else `notFound`; None if nothing was refused. `missed` is a placement
    that exists but that the scheduler did not find. `would_help` are changes that would start the object,
    cheapest first; `would_help_cut_off`: there may be more. With `plugin_error` there are none: a plugin of
    another package cannot be used.

    `not_repeated` says why details are missing that need the attempt to be repeated: other rules made it.
    `looks` is there from level 2 on. `evicted` says which entity preempted the object. `capacity` is that of
    a node. `before` is the last explanation of a deleted object: for a group, the one after its last attempt.

    Observed clusters: `scheduler` is what the scheduler of the cluster says, and `finding` what ganger finds.
    `agrees` says whether both refuse the object. It is None if one of them says nothing, or if something may
    decide that ganger does not judge: `not_judged` names it. `rules` are those that it judged by.
    `admission` is None for a job that is not Kueue's, and where ganger cannot tell.
    """

    entity: str | None = None
    lane: str | None = None
    attempts: int = 0
    next_try: str | None = None
    woken_by: tuple[str, ...] = ()
    waiting_since: str | None = None
    holders: tuple[Holder, ...] = ()
    more_holders: int = 0
    overtaken_by: tuple[Overtaker, ...] = ()
    more_overtakers: int = 0
    overtakers_cut_off: bool = False
    hold: Gate | None = None
    line: QueuePlace | None = None
    quorum: Quorum | None = None
    attempt: Attempt | None = None
    shapes: tuple[Shape, ...] = ()
    fitted: tuple[str, ...] = ()
    untried: tuple[str, ...] = ()
    group: str | None = None
    tree: TreeNode | None = None
    cause: Cause | None = None
    placements: tuple[Placement, ...] = ()
    lean: bool = False
    preemption: Preemption | None = None
    evicted: Eviction | None = None
    looks: tuple[NodeOverview, ...] = ()
    proof: str | None = None
    proof_by: str | None = None
    missed: tuple[PodPlacement, ...] = ()
    would_help: tuple[HelpfulChange, ...] = ()
    would_help_cut_off: bool = False
    plugin_error: str | UnsetType = UNSET
    not_repeated: str | UnsetType = UNSET
    bound: tuple[OnNode, ...] = ()
    since: str | None = None
    phase: str | None = None
    capacity: tuple[Capacity, ...] = ()
    before: Optional["Explanation"] = None
    scheduler: SchedulerVerdict | None = None
    agrees: bool | None = None
    not_judged: tuple[str, ...] = ()
    finding: str = ""
    admission: ShownAdmission | None = None
    rules: AppliedRules | UnsetType = UNSET

    @property
    def waits_for_victims(self) -> bool:
        """Whether it waits on a preemption which has victims. That for a ReadWriteOncePod claim has none."""
        has_none = self.preemption is not None and not self.preemption.victims
        return self.verdict is VerdictKind.WAITING_ON_PREEMPTION and not has_none

    @property
    def all_ended(self) -> bool:
        """Whether it is a group, or a Pod of one, of which all members have ended."""
        return self.placed and self.quorum is not None and not self.quorum.created


def at_level(explanation: Explanation, level: int) -> Brief:
    """The part of `explanation` for `level`. Raises ValueError for a level that does not exist."""
    if level not in LEVELS:
        raise ValueError(f"level: Invalid value: {level}: must be one of {', '.join(map(str, LEVELS))}")
    if level:
        return explanation
    return Brief(
        object=explanation.object,
        at=explanation.at,
        verdict=explanation.verdict,
        summary=explanation.summary,
        note=explanation.note,
        not_watched=explanation.not_watched,
        job=explanation.job,
        started=explanation.started,
        outlook=explanation.outlook,
        findings=explanation.findings,
    )
