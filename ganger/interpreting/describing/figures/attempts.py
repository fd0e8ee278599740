"""What a scheduling attempt found."""

from msgspec import UNSET, UnsetType

from ganger.interpreting.describing.figures.base import ExplanationPart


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
