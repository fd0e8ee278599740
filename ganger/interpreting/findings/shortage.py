"""A shortage: the figures of a job that lacks room. `shortage_words/` puts them into words."""

import enum
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref


class Horizon(enum.StrEnum):
    """When room is counted. A job's own running Pods always use their nodes."""

    NOW = "now"
    AT_BEST = "atBest"
    """After all jobs have ended that are known to end. Services and stalled jobs stay."""
    IF_EMPTY = "ifEmpty"
    """Without any other job or service."""


class Unit(enum.StrEnum):
    """What the figures of a shortage count."""

    NODES = "nodes"
    """Pods, of which no node has room for more than one."""
    PODS = "pods"
    AMOUNT = "amount"
    """The base units of a resource: millicores, bytes or devices."""


class Obstacle(enum.StrEnum):
    """What keeps Pods from having room even on empty nodes."""

    AFFINITY = "affinity"
    CORDONS = "cordons"
    FEATURES = "features"
    PORTS = "ports"
    RESOURCE_CLAIMS = "resourceClaims"
    RESOURCES = "resources"
    TAINTS = "taints"
    TOPOLOGY = "topology"
    VOLUMES = "volumes"

    @property
    def code(self) -> str:
        return f"scheduling.{self}"


OBSTACLE_CODES: Final = frozenset(each.code for each in Obstacle)


class GangPart(NamedTuple):
    """A group of a tree, or a role of a job. A job without such parts has one part with an empty name."""

    name: str = ""
    group: Ref | None = None
    role_size: int = 0
    """How many Pods the role has; 0 for a group."""


class NodesWithTrait(NamedTuple):
    """Nodes of which the same is true, such as `is` and `cordoned`.

    A `trait` that has a figure also comes `without_figures`, for comparing clusters of different sizes.
    """

    names: tuple[str, ...]
    verb: str
    trait: str
    without_figures: str = ""


class Holder(NamedTuple):
    """A job whose end, alone or with others, gives room. It uses `amount` of `resource` on the row's nodes.

    `job` is None for other Pods of the waiting job. A holder that `stays` is still there at best, and a
    service does not end by itself. `age` is a text such as `, for 3h`, or is empty.
    """

    job: Ref | None
    resource: str
    amount: int
    age: str
    stays: bool
    is_service: bool
    is_terminating: bool = False


class ShortageRow(msgspec.Struct, frozen=True, kw_only=True):
    """Pods that compete for the same nodes, and their room there. Amounts are in base units."""

    parts: dict[GangPart, int]
    """How many of the Pods belong to each part of the job."""
    is_whole_job: bool
    has_other_shapes: bool = False
    """Whether Pods of other shapes must start together with these."""
    requests: dict[str, int]
    """What one Pod requests of the resources that limit the room, the scarcest first."""
    further_requests: dict[str, int] = {}
    """What it also requests, and nodes lack that would have room by `requests` alone."""
    unit: Unit
    needed: int
    placed: int
    """How many such Pods of the same groups are on these nodes already. No other figure includes them."""
    room: dict[Horizon, int]
    """The room at best is missing if the end of other jobs was not tried."""
    beside: tuple[GangPart, ...]
    """The parts of the job whose Pods need the same nodes. `room` is what these Pods leave."""
    has_other_own_pods: bool
    """Whether running Pods of the same groups, other than those `placed`, reduce the room."""

    selector: str
    """The labels that the Pods select; empty if they select none."""
    gpus: tuple[str, ...]
    """The accelerators and devices that the Pods request. Without a selector, these select the nodes."""
    usable: tuple[str, ...]
    """The selected nodes on which a Pod could run if they were empty."""
    closed: tuple[NodesWithTrait, ...]
    """The selected nodes with a taint or a cordon. Small nodes count only if all are closed and small."""
    too_small: tuple[NodesWithTrait, ...]
    in_use: int
    """On how many usable nodes other Pods reduce the room."""
    reserved: tuple[str, ...]
    """The usable nodes with free capacity that is reserved for other waiting jobs."""
    nearest: tuple[str, ...]
    """The nodes that come nearest to having room for one more Pod, and lack only the scarcest resource."""
    nearest_free: int
    largest: int
    """The most that any selected node has of the scarcest resource."""
    largest_after_daemons: int
    unmet_labels: tuple[str, ...] = ()
    unmet_labels_without_counts: tuple[str, ...] = ()
    """If no node is selected, a sentence for each label that is missing, with the values that exist."""
    domains: tuple[str, ...] = ()
    """If no topology domain suits all rows, the domains that have a usable node for this row."""
    lacks_pod_slots: bool = False
    """Whether a selected node would have room for more of the Pods if its kubelet allowed more Pods."""
    obstacle: Obstacle | None = None
    """Set only in a row about empty nodes."""
    holders: tuple[Holder, ...] = ()
    has_endless_jobs: bool = False
    """Whether Pods stay at best that a reader takes for running jobs: see `EndlessJobs`."""

    @property
    def resource(self) -> str:
        return next(iter(self.requests))

    @property
    def is_oversized(self) -> bool:
        """Whether one Pod is too large for each selected node, whatever else keeps it away."""
        return self.requests[self.resource] > self.largest_after_daemons and self.unit is not Unit.AMOUNT

    @property
    def unusable_count(self) -> int:
        return sum(len(nodes.names) for nodes in (*self.closed, *self.too_small))


class Replicas(NamedTuple):
    """Groups that each need one topology domain. `fitting` names a domain for each group that has room.

    With `need_own_domains`, the groups have one kind of Pod, and no domain can hold two groups.
    """

    groups: tuple[GangPart, ...]
    fitting: tuple[str, ...]
    need_own_domains: bool


class Topology(NamedTuple):
    """The constraint that keeps a group in one domain, such as a rack, and the best domain for it.

    `domain` is None if no domain has a usable node for each row. `passed_over` are domains that have more
    room now, but can never have enough. `unlabelled` are nodes that suit the first row, but lack `key`.
    """

    key: str
    noun: str
    group: GangPart
    domain: str | None
    is_pinned: bool = False
    passed_over: tuple[str, ...] = ()
    replicas: Replicas | None = None
    unlabelled: tuple[str, ...] = ()
    is_pinned_by_terminating_pods: bool = False


class Choice(NamedTuple):
    """A composite needs only `needed` more of `groups`. The rows are about those nearest to a start."""

    needed: int
    groups: tuple[GangPart, ...]


class NodeShortage(msgspec.Struct, frozen=True, kw_only=True):
    """The arithmetic by which the groups that must start together lack room at `horizon`.

    `topology` has the constraints around the rows, the outermost first. The rows count only the nodes of the
    innermost domain. With `runs_in_turn`, the job has several Pods, which need not run at once.
    `nominated` are the waiting Pods for which a preemption has reserved the nodes of a row.
    `daemon_pods` are the pending Pods of DaemonSets for which room is left there.
    """

    horizon: Horizon
    rows: tuple[ShortageRow, ...]
    topology: tuple[Topology, ...] = ()
    choice: Choice | None = None
    runs_in_turn: bool = False
    nominated: tuple[Ref, ...] = ()
    daemon_pods: tuple[Ref, ...] = ()
    enclosing_group: Ref | None = None
    """The group that has the need, if only one of its Pods or groups was asked about."""
    groups: dict[GangPart, int] = {}
    """The groups of a tree that must start together, with the Pods that each needs; empty with a `choice`."""
    unusable_elsewhere: tuple[NodesWithTrait, ...] = ()
    """The unusable nodes with which another topology domain might be enough."""
    domains_elsewhere: tuple[str, ...] = ()
    """The domains of these nodes."""
    ruled_out: tuple[NodeShortage, ...] = ()
    """The shortages of other domains that have room for the first row. Their first topology names them."""
    hopeless: tuple[tuple[GangPart, NodeShortage], ...] = ()
    """Other groups that could start by themselves but never have room, each with its own shortage."""
    disks: tuple[str, ...] = ()
    """Sentences on where the disks are that limit the nodes of the rows, as a selector would."""

    @property
    def never(self) -> bool:
        """Whether no end of other jobs can help. Running members pin a group only until they end."""
        return self.horizon is Horizon.IF_EMPTY and not any(each.is_pinned for each in self.topology)

    @property
    def obstacle(self) -> Obstacle | None:
        """What keeps the job from starting whatever the other jobs do; None if empty nodes have room."""
        row = self.rows[0]
        is_about_domains = self.topology and row.obstacle is not None and not row.unmet_labels
        return Obstacle.TOPOLOGY if is_about_domains else row.obstacle

    def with_endless_jobs(self) -> NodeShortage:
        """Return a copy whose words do not claim that all running jobs have ended."""
        return replace(
            self,
            rows=tuple(replace(row, has_endless_jobs=True) for row in self.rows),
            ruled_out=tuple(each.with_endless_jobs() for each in self.ruled_out),
            hopeless=tuple((group, own.with_endless_jobs()) for group, own in self.hopeless),
        )
