"""The events of the scheduler: its configuration, its attempts, their effects, and its setbacks."""

import enum
import hashlib

import msgspec

from ganger.domain.events.envelope import Fact
from ganger.domain.events.object_events import ResourceClaimAdded
from ganger.domain.kube.policy import GPU, KUBE_SCHEDULER, GpuPolicy
from ganger.domain.kube.profile import DEFAULT_PROFILE, DEFAULT_SCHEDULER, GANGER_SCHEDULER, Profile
from ganger.domain.kube.resources import Amount

FILTER_FAILED = "filter"

BINDING_REFUSED = "BindingRefused"


class SchedulerConfigured(Fact, frozen=True, kw_only=True):
    """The scheduler's settings from here on."""

    gpu: GpuPolicy | None = None
    """The settings of the policy `gpu`. Without them, the policy is `kube-scheduler`."""
    initial_backoff_us: int = 1_000_000
    """The backoff after the first failed attempt, in microseconds."""
    max_backoff_us: int = 10_000_000
    """The longest backoff, in microseconds."""
    profiles: tuple[Profile, ...] = ()
    """The profiles of `scheduler_names`, in the same order. Further names have the default profile."""
    retry: str = "onChange"
    """When a refused entity is tried again: `onChange` (after a change that could help it) or `byClock`
    (after each backoff, as kube-scheduler 1.37 does)."""
    scheduler_names: tuple[str, ...] = (DEFAULT_SCHEDULER,)
    """The values of `spec.schedulerName` whose Pods ganger schedules."""
    siblings: str = "greedy"
    """How the groups of a composite are placed: `greedy` (each group gets all that fits, as in
    kube-scheduler) or `lean` (each group gets its minimum first)."""

    @property
    def policy(self) -> str:
        return KUBE_SCHEDULER if self.gpu is None else GPU

    def profile_of(self, scheduler: str) -> Profile:
        """The profile of `scheduler`, the default one for a name that is not configured."""
        configured = dict(zip(self.scheduler_names, self.profiles, strict=False))
        return configured.get(scheduler, DEFAULT_PROFILE)

    def with_implied_names(self) -> SchedulerConfigured:
        """Return the settings of a simulated cluster: a lone default-scheduler also serves `ganger`."""
        if self.scheduler_names != (DEFAULT_SCHEDULER,):
            return self
        names = (DEFAULT_SCHEDULER, GANGER_SCHEDULER)
        return msgspec.structs.replace(self, scheduler_names=names, profiles=self.profiles[:1] * 2)

    def for_scheduler(self, name: str) -> SchedulerConfigured:
        """Return a configuration that covers a scheduler name: this one, or a copy of its first profile."""
        if name in self.scheduler_names:
            return self
        return msgspec.structs.replace(self, scheduler_names=(name,), profiles=self.profiles[:1])

    @property
    def all_disabled_filters(self) -> frozenset[str]:
        """The filters that are off in one of the profiles."""
        return frozenset(name for profile in self.profiles for name in profile.disabled_filters)

    @property
    def added_plugins(self) -> frozenset[str]:
        """The names of the third-party filter and score plugins that any profile enables."""
        return frozenset(
            name
            for profile in self.profiles
            for name in (*profile.added_filters, *(score.name for score in profile.added_scores))
        )


class BindingFailed(Fact, frozen=True, kw_only=True):
    """A Pod is pending again: a live cluster refused to bind it, or its volumes or devices did not come."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    message: str
    """Why the binding failed."""
    node: str
    """The name of the node that was chosen for the Pod."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class NodeReason(Fact, frozen=True, kw_only=True):
    """One reason for which a filter ruled out nodes."""

    count: int
    """How many nodes were ruled out for this reason."""
    examples: tuple[str, ...]
    """The names of the first three of these nodes, by name."""
    filter: str
    """The name of the filter plugin, such as `NodeResourcesFit`."""
    preemption_may_help: bool
    """Whether evicting Pods may help on at least one of these nodes."""
    reason: str
    """The filter's text, such as `Insufficient cpu`."""


class ResourceFinding(Fact, frozen=True, kw_only=True):
    """How much of a resource was requested, and how much was free then.

    Amounts are in base units: millicores, bytes or counts. An amount above 64 bits is a text.
    """

    asked: Amount
    """What one Pod requests, in base units."""
    free_in_cluster: Amount
    """What was free on all nodes that were tried together, in base units."""
    free_on_best_node: Amount
    """The most that was free on one node, in base units."""
    name: str
    """The name of the resource, such as `nvidia.com/gpu`."""


class ShapeFinding(Fact, frozen=True, kw_only=True):
    """Why Pods of one shape fit on no node.

    The numbers are those of the moment when the first of them was tried, with the Pods that the cycle had
    placed by then.
    """

    message: str
    """Kubernetes' text for these Pods."""
    nodes: tuple[NodeReason, ...]
    """The reasons for which nodes were ruled out, in the order of the filters."""
    pods: tuple[str, ...]
    """The keys of the Pods that did not fit."""
    requests: tuple[tuple[str, Amount], ...]
    """What one Pod requests: pairs of a resource and an amount in base units."""
    resources: tuple[ResourceFinding, ...]
    """For each requested resource, how much was free."""
    total: int
    """How many nodes were tried."""


class PlacementFinding(Fact, frozen=True, kw_only=True):
    """Why a group with a topology constraint does not fit in one domain."""

    asked: Amount = 0
    """What as many members as the group needs request of `resource`, in base units."""
    domain: str
    """The value of the group's topology label on the nodes of the domain."""
    free: Amount = 0
    """What is free of `resource` on all nodes of the domain, in base units."""
    nodes: int
    """How many nodes the domain has."""
    reason: str
    """What most nodes say about the first member that does not fit (in a composite: of the PodGroup that
    decided), or the text of the group."""
    resource: str = ""
    """The name of the missing resource, if `reason` is about a resource."""
    scheduled: int = 0
    """How many members (of a composite: child groups) fit there, with those that run already."""


class GroupFinding(Fact, frozen=True, kw_only=True):
    """What an attempt found for one group of the tree.

    The members of a PodGroup are Pods (KEP-4671). Those of a composite are its child groups (KEP-6012).
    """

    created: int
    """How many members the group has. The policy `gpu` leaves out those that are leaving their nodes."""
    domain: str | None = None
    """The value of the label `topology_key` on the chosen nodes. If the group fits in no domain, the domain
    that `message` is about."""
    fitted: tuple[str, ...] = ()
    """The keys of the Pods that fitted although the group itself was refused."""
    group: str
    """The subject of the group, such as `PodGroup/default/train`."""
    message: str = ""
    """The text of the group's condition."""
    minimum: int
    """How many members the group needs to start."""
    parent: str | None = None
    """The subject of the group above. The root has no parent."""
    placed: int = 0
    """How many Pods fitted."""
    placements: tuple[PlacementFinding, ...] = ()
    """If the group fits in no topology domain, all domains that were tried (KEP-5732)."""
    policy: str
    """The scheduling policy of the group: `gang` or `basic`."""
    refused_with: str | None = None
    """The subject of the ancestor whose refusal or error this group shares, if any."""
    remaining: int = 0
    """How many members were not yet tried when the minimum was last checked."""
    scheduled: int = 0
    """How many members ran or fitted when the minimum was last checked."""
    status: str
    """`Success`, `Unschedulable` or `Error`."""
    text: str = ""
    """`message` without the result of preemption. Untried members have it in their condition."""
    topology_key: str | None = None
    """The node label of the group's topology constraint, if it has a constraint."""
    untried: tuple[str, ...] = ()
    """The keys of the Pods that were not tried, or lost their nodes when an ancestor was refused."""


class PreemptionFinding(Fact, frozen=True, kw_only=True):
    """What preemption found for a refused entity."""

    answer: str
    """`victims` (it evicts Pods), `ongoing` (it waits for Pods that were evicted before), `none` (no eviction
    would help), `never` (the preemption policy is Never) or `paused` (see `PreemptionPaused`)."""
    message: str
    """Kubernetes' text for the result."""


class GroupAttempted(Fact, frozen=True, kw_only=True):
    """One run of the scheduling cycle for one entity, and what it found; the first event of its batch.

    `snapshot` and `at` are enough to make the decision again.
    """

    at: int
    """The time of the decision, in microseconds since 1970."""
    entity: str
    """The subject of what was tried: a single Pod, or the root of a group tree."""
    fault: str | None = None
    """If the outcome is `error`, the rule that the tree breaks: `levels`, `groupPriority`,
    `groupPreemptionPolicy`, `schedulerName`, `priority`, `preemptionPolicy`, `noDomain` or `severalDomains`.
    On Kubernetes 1.38, it can also be `workload`, `basicChild` or `singleChild`.
    It is `filter` if a filter failed, for example on a selector of devices."""
    groups: tuple[GroupFinding, ...] = ()
    """A finding for each group of the tree, parents first."""
    lean: bool = False
    """Whether each PodGroup of the tree got its minimum before any PodGroup got more."""
    number: int
    """Which attempt of the waiting entity this is, counted from 1."""
    outcome: str
    """`scheduled`, `unschedulable`, `error` or `waitingOnPreemption`. The last value means that the entity
    was refused, but fits once `victims` have ended."""
    preemption: PreemptionFinding | None = None
    """The result of preemption. It is left out if that was not tried, for example without nodes."""
    same_as: int | None = None
    """The position of an earlier attempt with exactly the same findings. Only that attempt has them."""
    scheduler: str
    """The program that decided, as in `ganger VERSION, rules N`."""
    search_stopped: bool = False
    """Whether a search for a placement reached its limit, so that a refused group may fit nonetheless."""
    shapes: tuple[ShapeFinding, ...] = ()
    """A finding for each kind of Pod that fits on no node."""
    skipped: tuple[str, ...] = ()
    """The keys of the members that were skipped because they are being deleted."""
    snapshot: int
    """The position of the log whose state the decision is based on."""
    victims: tuple[str, ...] = ()
    """The keys of the Pods that must end before the entity fits, the most important first."""


class PodBound(Fact, frozen=True, kw_only=True):
    """A Pod was bound to `node`. Comes after the GroupAttempted of its batch."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class PodAssumed(Fact, frozen=True, kw_only=True):
    """A Pod has its resources on `node`, and waits for its volumes or devices before it is bound.

    Comes after the GroupAttempted of its batch. BindingCompleted or BindingFailed follows in a later batch.
    `ganger schedule` writes this event for every Pod that it places.
    """

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the node that was chosen for the Pod."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class BindingCompleted(PodBound, frozen=True):
    """An assumed Pod was bound: its volumes and devices are ready."""


class VolumeChosen(Fact, frozen=True, kw_only=True):
    """A PersistentVolumeClaim gets an existing volume, or a new volume is made for it."""

    claim: str
    """The key of the PersistentVolumeClaim, `namespace/name`."""
    node: str
    """The name of the node that was chosen for the claim's Pod."""
    volume: str | None = None
    """The name of the existing PersistentVolume. Without it, a volume is made for `node`."""


class DevicesAllocated(Fact, frozen=True, kw_only=True):
    """A ResourceClaim got devices. For extended resources, a ResourceClaimAdded comes before it."""

    allocation: msgspec.Raw
    """The `status.allocation` of the claim."""
    claim: str
    """The key of the ResourceClaim, `namespace/name`."""


class ClaimReserved(Fact, frozen=True, kw_only=True):
    """A Pod or a PodGroup uses a ResourceClaim."""

    claim: str
    """The key of the ResourceClaim, `namespace/name`."""
    consumer: str
    """The subject of the Pod or the PodGroup."""
    uid: str
    """The uid of the consumer."""


class DevicesDeallocated(Fact, frozen=True, kw_only=True):
    """An unused ResourceClaim lost its devices: they kept a Pod off a node, or its Pods' bindings failed."""

    claim: str
    """The key of the ResourceClaim, `namespace/name`."""


ClaimChange = VolumeChosen | DevicesAllocated | ClaimReserved | DevicesDeallocated
ClaimPayload = ClaimChange | ResourceClaimAdded
"""The events of a decision about claims. It creates those for extended resources."""


class PodNominated(Fact, frozen=True, kw_only=True):
    """A Pod was nominated to `node`, or to none any more.

    Comes after the GroupAttempted of its batch, unless it was observed in a real cluster, or the policy `gpu`
    ends the nomination of a job that cannot start.
    """

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str | None = None
    """The name of the nominated node. Without it, the nomination was cleared."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class PodEvicted(Fact, frozen=True, kw_only=True):
    """A Pod was evicted. It ends at most `grace` seconds after `at`."""

    at: int
    """The time of the eviction, in microseconds since 1970."""
    grace: int
    """The Pod's grace period, in seconds."""
    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    message: str
    """The message of the Pod's condition DisruptionTarget."""
    node: str
    """The name of the Pod's node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    preemptor: str
    """The subject of the entity whose attempt evicted the Pod."""
    released: bool = False
    """Whether the reason is that the Pod's gang has stayed below its minimum, not its priority."""
    uid: str
    """The uid of the Pod."""


class HeldRoom(Fact, frozen=True, kw_only=True):
    """Capacity on one node that is reserved for Pods of one kind."""

    followers: bool = False
    """Whether the capacity is for the followers that `pod` leads, and not for Pods like `pod`."""
    node: str
    """The name of the node."""
    pod: str
    """The key of a pending Pod that stands for the kind."""
    pods: int
    """For how many Pods capacity is reserved on the node."""


class NodesHeld(Fact, frozen=True, kw_only=True):
    """Under the policy `gpu`, a refused entity reserves capacity, in place of what it reserved before.

    Comes after the GroupAttempted of its batch. A hold also ends, without this event, when the entity starts,
    preempts, is gated or is deleted.
    """

    entity: str
    """The subject of the entity."""
    expected_end: int | None = None
    """When the capacity was then expected to be free, in microseconds since 1970."""
    room: tuple[HeldRoom, ...] = ()
    """The reserved capacity. Without any, the hold has ended."""


_encode_findings = msgspec.msgpack.Encoder().encode


def findings_digest(attempt: GroupAttempted) -> bytes:
    """Hash a scheduling attempt's results; empty if it only refers to an identical earlier attempt."""
    if attempt.same_as is not None:
        return b""
    groups = tuple(_clear_refused_with(found) for found in attempt.groups)
    found = (attempt.outcome, groups, attempt.shapes, attempt.skipped, attempt.victims)
    return hashlib.sha256(_encode_findings(found)).digest()


def _clear_refused_with(found: GroupFinding) -> GroupFinding:
    """Clear `refused_with`, which schema version 1 lacks, so that hashes in old snapshots still match."""
    return found if found.refused_with is None else msgspec.structs.replace(found, refused_with=None)


class PreemptionAnswer(enum.Enum):
    """The possible results of a preemption attempt, as stored in `PreemptionFinding.answer`."""

    VICTIMS = "victims"
    ONGOING = "ongoing"
    NONE = "none"
    NEVER = "never"
    PAUSED = "paused"


# The events that the policy `gpu` logs when things go wrong.


class PreemptionPaused(Fact, frozen=True, kw_only=True):
    """An entity has lost the capacity that its victims freed, and evicts no more Pods for a time.

    Comes after the GroupAttempted of its batch.
    """

    entity: str
    """The subject of the entity."""
    until: int
    """The end of the pause, in microseconds since 1970."""


class HoldPaused(Fact, frozen=True, kw_only=True):
    """Higher priorities keep taking the nodes that an entity has reserved, so it reserves none for a time.

    Comes after the NodesHeld that ends its hold.
    """

    entity: str
    """The subject of the entity."""
    until: int
    """The end of the pause, in microseconds since 1970."""


class PodStuck(Fact, frozen=True, kw_only=True):
    """A terminating Pod has not stopped in time. The policy `gpu` no longer waits for its resources."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the Pod's node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""
    unreachable: bool = False
    """Whether the node is unreachable. If not, the grace period and `stuckAfter` have passed."""


class NodeRefused(Fact, frozen=True, kw_only=True):
    """A Pod was refused on a node of a real cluster. Under the policy `gpu`, its job then avoids the node."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    message: str = ""
    """The answer of the API server, if it refused the binding. A kubelet's message is in the Pod's status."""
    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    reason: str
    """The reason with which the kubelet rejected the Pod, or `BindingRefused` if the API server refused the
    binding or its dry run."""
    uid: str
    """The uid of the Pod."""


Paused = PreemptionPaused | HoldPaused
Setback = Paused | PodStuck | NodeRefused
"""The events that the policy `gpu` logs when things go wrong. They change no object."""
