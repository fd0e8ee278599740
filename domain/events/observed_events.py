"""The events that only the log of a real cluster has."""

from typing import Literal

import msgspec

from ganger.domain.events.decision_events import GroupFinding, PreemptionFinding, ShapeFinding
from ganger.domain.events.envelope import Fact
from ganger.domain.kube.version_rules import ClusterVersion, Evidence

Keep = Literal["scheduling", "all"]
"""The fields of observed objects that a log stores: those that scheduling reads, or all authored ones."""


class UnreadableKind(msgspec.Struct, frozen=True, order=True):
    """A kind of which the source has objects that could not be read."""

    kind: str
    """The kind, without its API group."""
    namespace: str = ""
    """The namespace of the objects. It is empty if they have none, or if it is not known."""


class ReadScope(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """The limits of what a source has read of its cluster. Resources are named like `jobs.batch`."""

    forbidden: tuple[str, ...] = ()
    """The resources that the user may not list in all namespaces."""
    incomplete: tuple[str, ...] = ()
    """The resources of which ganger has asked an API server for all objects, and has not got them all."""
    namespaces: tuple[str, ...] = ()
    """The namespaces to which the user's right to list Pods is limited."""
    pods_omitted_in: tuple[str, ...] = ()
    """The namespaces in which the status of a Job counts more active Pods than the files have."""
    some_namespaces: bool = False
    """Whether the user has chosen to record only some namespaces."""
    unknown: bool = False
    """Whether there may be more limits, which ganger 0.4.0 or older has removed by `--redact`."""
    unreadable: tuple[UnreadableKind, ...] = ()
    """The kinds with objects that exist, but could not be read."""

    def with_limits_of(self, *others: ReadScope) -> ReadScope:
        """Return the scope that has the limits of this scope, and those of all `others`."""
        scopes = (self, *others)
        return ReadScope(
            forbidden=tuple(dict.fromkeys(name for each in scopes for name in each.forbidden)),
            incomplete=tuple(dict.fromkeys(name for each in scopes for name in each.incomplete)),
            namespaces=tuple(dict.fromkeys(name for each in scopes for name in each.namespaces)),
            pods_omitted_in=tuple(sorted({name for each in scopes for name in each.pods_omitted_in})),
            some_namespaces=any(each.some_namespaces for each in scopes),
            unknown=any(each.unknown for each in scopes),
            unreadable=tuple(sorted({kind for each in scopes for kind in each.unreadable})),
        )


FULL_SCOPE = ReadScope()


class ClusterObserved(Fact, frozen=True, kw_only=True):
    """The log follows a real cluster: the first event of such a log.

    The objects after it were observed there, and taken as they were. The event is repeated when `minor`,
    `minor_from`, `schedules`, `scope`, `evicts_others`, `gpu_resources` or `single_zone_node_groups` changes.
    """

    cluster: str = ""
    """The uid of the cluster's namespace kube-system, if it is known."""
    evicts_others: bool = False
    """Whether ganger may also preempt the Pods of other schedulers."""
    gpu_resources: tuple[str, ...] = ()
    """Further resources and DeviceClasses that count as GPUs, from `ganger record --gpu-resource`."""
    keep: Keep = "scheduling"
    """What the log keeps of objects: the fields that `scheduling` reads, or `all` that authors wrote."""
    lacks: tuple[str, ...] = ()
    """Sentences about what the source leaves out."""
    minor: int = 0
    """The minor version of Kubernetes, such as 36. It is 0 if the version is not known."""
    minor_from: Evidence = "notRecorded"
    """What shows the version: the API `server`, the `apiVersions` of groups, the `kubelets`, or `none`. With
    `notRecorded`, the log names no version."""
    schedules: tuple[str, ...] = ()
    """The values of `spec.schedulerName` for whose Pods ganger decides."""
    scope: ReadScope | None = None
    """The limits of what was read. Before schema version 6, only the sentences in `lacks` have them."""
    single_zone_node_groups: bool = False
    """Whether `ganger schedule` was told that an autoscaler adds the nodes of a gang in one zone."""
    source: str
    """What was read: `objects`, `watch`, `audit` or `api`. Several sources are joined by ` and `."""

    @property
    def version(self) -> ClusterVersion:
        return ClusterVersion(self.minor, self.minor_from)

    def version_change_events(self, version: ClusterVersion) -> list[ClusterObserved]:
        """Return a ClusterObserved event if `version` is known and has changed; else none."""
        changed = msgspec.structs.replace(self, minor=version.minor, minor_from=version.evidence)
        return [changed] if version.minor and changed != self else []

    def scope_change_events(self, scope: ReadScope) -> list[ClusterObserved]:
        """Return a ClusterObserved event if `scope` has changed; else none."""
        return [] if scope == self.scope else [msgspec.structs.replace(self, scope=scope)]

    def scheduler_change_events(
        self, schedules: tuple[str, ...], *, evicts_others: bool = False
    ) -> list[ClusterObserved]:
        """Return a ClusterObserved event if the scheduler names or `evicts_others` changed; else none."""
        changed = msgspec.structs.replace(self, schedules=schedules, evicts_others=evicts_others)
        return [changed] if changed != self else []

    def changes_same_recording(self, before: ClusterObserved) -> bool:
        """Return True if this event differs from an earlier one only in version or settings."""
        same = (self.cluster, self.keep, self.lacks, self.source)
        return self != before and same == (before.cluster, before.keep, before.lacks, before.source)


class PodPlaced(Fact, frozen=True, kw_only=True):
    """Another scheduler has bound a Pod to `node`, which need not be known."""

    group: str | None = None
    """The key of the Pod's PodGroup, if it has a group."""
    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""
    uid: str
    """The uid of the Pod."""


class VerdictObserved(Fact, frozen=True, kw_only=True):
    """What another scheduler says of a Pod or a group."""

    attempts: int = 0
    """How often the scheduler has said so; 0 if that is not known."""
    condition: str
    """The type of the condition that it wrote, or `Event` if it wrote only a Kubernetes Event."""
    group: str | None = None
    """If the subject is a Pod, the key of its PodGroup."""
    last: int | None = None
    """When it last said so, in microseconds since 1970, if a Kubernetes Event tells."""
    message: str = ""
    """The message of the condition."""
    reason: str = ""
    """The reason of the condition."""
    scheduler: str
    """The name of the scheduler."""
    since: int
    """Since when it says so, in microseconds since 1970."""
    status: str = "False"
    """The status of the condition."""
    subject: str
    """The subject of the Pod or the group."""
    uid: str
    """The uid of the Pod or the group."""


class NotUnderstood(Fact, frozen=True, kw_only=True):
    """An observed object cannot be read; what was known of it before still counts."""

    error: str
    """Why the object cannot be read."""
    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    kind: str
    """The kind of the object."""


class PodAndNode(Fact, frozen=True, kw_only=True):
    """A Pod and a node for it."""

    node: str
    """The name of the node."""
    pod: str
    """The key of the Pod, `namespace/name`."""


class Advised(Fact, frozen=True, kw_only=True):
    """What ganger finds for an entity of a cluster that another scheduler runs. It changes nothing."""

    agreement: str
    """How the result compares with the other scheduler's: `agrees`, `differs` or `notJudged`."""
    at: int
    """The time for which ganger decided, in microseconds since 1970."""
    binding: PodAndNode | None = None
    """The other scheduler's binding that follows `snapshot`, if a filter of ganger refuses it."""
    entity: str
    """The subject of a single Pod, or of the root of a group tree."""
    fault: str | None = None
    """The rule that the tree breaks if the outcome is `error`, as in GroupAttempted."""
    groups: tuple[GroupFinding, ...] = ()
    """A finding for each group of the tree, parents first."""
    listed: bool = False
    """Whether the refusal was found in a list, so that the state at its time is not known."""
    message: str = ""
    """The reason for the outcomes `incomplete` and `wouldNotBind`."""
    not_judged: tuple[str, ...] = ()
    """What may decide, but ganger has not read or does not model."""
    outcome: str
    """`wouldStart` (on `places`), `incomplete` (members or groups are missing), `wouldNotBind` (a filter
    refuses `binding`), or the outcome of a refused attempt. It is never `scheduled`."""
    places: tuple[PodAndNode, ...] = ()
    """With `wouldStart`, the nodes that the Pods would get."""
    preemption: PreemptionFinding | None = None
    """The result of preemption, if that was tried."""
    scheduler: str
    """The program that advised, as in `ganger VERSION, rules N`."""
    shapes: tuple[ShapeFinding, ...] = ()
    """A finding for each kind of Pod that fits on no node."""
    skipped: tuple[str, ...] = ()
    """The keys of the members that were skipped because they are being deleted."""
    snapshot: int
    """The position of the log whose state the advice is based on."""
    uid: str
    """The uid of the entity."""
    victims: tuple[str, ...] = ()
    """The keys of the Pods that would have to end before the entity fits."""


AGREES, DIFFERS, NOT_JUDGED = "agrees", "differs", "notJudged"
WOULD_START, INCOMPLETE, WOULD_NOT_BIND = "wouldStart", "incomplete", "wouldNotBind"

ALL_ADVICE, DIFFERING_ADVICE = "Advice", "Disagreement"
"""Subjects that are no objects. Advice is found by them without reading the whole log."""

GapCause = Literal[
    "expired",
    "forbidden",
    "listing",
    "notServed",
    "paused",
    "restored",
    "silent",
    "stopped",
    "store",
    "unauthorized",
    "undiscovered",
    "unreachable",
]


class NotWatched(Fact, frozen=True, kw_only=True):
    """The log did not follow some kinds for a time. The changes of that time are logged with a later time."""

    cause: GapCause
    """Why the kinds were not followed."""
    kinds: tuple[str, ...]
    """The resources that were not followed, such as `pods`."""
    lost: bool = False
    """Whether the changes of that time were lost, so that the log has only their result."""
    since: int
    """When the gap began, in microseconds since 1970."""
    until: int | None = None
    """When the gap ended. Without it the gap lasts, until a later event with the same `since` ends it."""


class KindListed(Fact, frozen=True, kw_only=True):
    """An API server has listed all objects of a kind. So an object that the log lacks does not exist.

    Written for each kind but Pods, Namespaces and PodDisruptionBudgets; for Nodes only in a record.
    """

    kind: str
    """The kind that was listed."""
    namespace: str = ""
    """The namespace that was listed. It is empty if the list covers the whole cluster."""


class ObjectObserved(Fact, frozen=True, kw_only=True):
    """An object of a kind that ganger only reads is new, or its kept fields have changed."""

    about: tuple[str, ...] = ()
    """The other subjects whose history has this event, such as the object's owners."""
    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    kind: str
    """The kind with its API group, as in `Job.batch`."""
    object: msgspec.Raw
    """The fields of the object that the log keeps."""
    uid: str
    """The uid of the object."""


class ObjectGone(Fact, frozen=True, kw_only=True):
    """An object of a kind that ganger only reads was deleted, or is not kept any more."""

    key: str
    """The key of the object: `namespace/name`, or `name` for a cluster-wide kind."""
    kind: str
    """The kind with its API group, as in `Job.batch`."""
    uid: str
    """The uid of the object."""


CLUSTER = "Cluster"
"""The subject of events about an observed cluster as a whole."""

ObservedPayload = (
    ClusterObserved
    | PodPlaced
    | VerdictObserved
    | NotUnderstood
    | NotWatched
    | KindListed
    | Advised
    | ObjectObserved
    | ObjectGone
)
