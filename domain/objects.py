"""The records of a State: what scheduling needs of each object, and where the rest stands in the log.

In all of them, `arrival` is the position of the event that created the object, `manifest` that of the last
one with the whole object, and `revision` that of the last one that changed anything a user can see (its
resourceVersion). Most records are mutable and belong to one State; forks share those of unchanged Pods.
The values in them (shapes, specs, conditions) are frozen, and shared by many records: with hundreds of
thousands of Pods, each field of a Pod counts.
"""

import enum
from collections.abc import Iterable
from functools import lru_cache
from operator import attrgetter, methodcaller
from typing import TYPE_CHECKING, Any, Final, Literal

import msgspec
from msgspec.structs import replace

from ganger.domain.caches import bounded_cache
from ganger.domain.devices.resource_claims import ClaimEntry
from ganger.domain.events import Deletion, Wait
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.uids import PackedUid, unpack_uid
from ganger.domain.nodes.plugins.claims.claim_cycle import ClaimStatuses, ContainerRequest, ExtendedClaim
from ganger.domain.volumes.facts import VolumeNeeds

PREEMPT_LOWER = "PreemptLowerPriority"
"""The preemption policy of Pods and groups that name none."""

TERMINAL_PHASES = frozenset({"Succeeded", "Failed"})

POD_SCHEDULED = "PodScheduled"
DISRUPTION_TARGET = "DisruptionTarget"
"""Types of the conditions of a Pod that scheduling writes."""

POD_GROUP = "PodGroup"
COMPOSITE = "CompositePodGroup"


class StatusCondition(msgspec.Struct, frozen=True, gc=False, array_like=True, cache_hash=True):
    """A condition as Kubernetes shows it; `since` is lastTransitionTime in microseconds.

    `generation` is its observedGeneration, 0 if it has none.
    """

    status: Literal["True", "False"]
    reason: str
    message: str
    since: int
    generation: int = 0


@lru_cache(maxsize=1024)
def scheduled_condition(at: int) -> StatusCondition:
    """The condition PodScheduled of a Pod that was bound at `at`; Pods that were bound together share it."""
    return StatusCondition("True", "", "", at)


class SchedulingSpec(msgspec.Struct, frozen=True, gc=False, array_like=True, cache_hash=True):
    """The parts of a Pod's spec and labels that the scheduler reads. Pods of one template share it.

    `peer` is the Pod as other Pods' affinity rules see it; `shape` includes it only if the Pod has such
    rules. `gates` are the names of its scheduling gates, `grace` its terminationGracePeriodSeconds. `entries`
    are its `resourceClaims`, `extended` the requests of its containers for extended resources.
    `ends` is true if the Pod finishes by itself: it is neither always restarted nor a static Pod.
    """

    shape: PodShape
    peer: Peer
    priority: int
    preemption_policy: str
    scheduler: str
    gates: tuple[str, ...]
    grace: int
    volumes: VolumeNeeds | None = None
    entries: tuple[ClaimEntry, ...] = ()
    extended: tuple[ContainerRequest, ...] = ()
    ends: bool = False
    deadline_s: int | None = None
    """Its activeDeadlineSeconds. With them, it always `ends`."""


class PodStage(enum.IntEnum):
    """A Pod's scheduling state, which decides whether it counts for its gang (kube-scheduler 1.37)."""

    PENDING = 0
    """Without a node, and ours to schedule."""
    FOREIGN = 1
    """Without a node, and another scheduler's to schedule."""
    BOUND = 2
    """On a node, also if it is terminating or only assumed there."""
    ENDED = 3
    """Succeeded or Failed: it uses nothing and counts for nothing."""


class TopologyDomainRequest(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A Pod's request to place its whole gang in one topology domain of the node label `key`.

    A preference can name a KAI Topology object in `topology`; `key` may then be an alias defined there. A
    required domain can add a preferred smaller one in `narrower`.
    """

    key: str
    is_required: bool
    topology: str = ""
    narrower: TopologyDomainRequest | None = None

    @property
    def preference(self) -> TopologyDomainRequest | None:
        return self.narrower if self.is_required else self


class RarePodFields(msgspec.Struct, frozen=True, kw_only=True, gc=False, array_like=True, cache_hash=True):
    """Rarely set Pod fields, stored apart to save memory. They are documented on the class `Pod`."""

    nominated: str | None = None
    deletion: Deletion | None = None
    held_back: bool = False
    run_us: int | None = None
    disruption: StatusCondition | None = None
    deletion_observed: bool = False
    generated: ClaimStatuses = ()
    assumed: int | None = None
    extended_claim: ExtendedClaim | None = None
    refusals: int = 0
    rack: TopologyDomainRequest | None = None
    wait: Wait | None = None
    service: str | None = None
    owner: str | None = None
    operator_job: str | None = None


_NO_RARE_FIELDS = RarePodFields()
_ONLY_FINALIZERS = RarePodFields(held_back=True)
"""Shared too: each Pod of a Job has a finalizer."""


@bounded_cache(1024, key_bytes=2048)
def _rare_fields_with_wait(exceptions: RarePodFields, wait: Wait | None) -> RarePodFields:
    """Return the rare Pod fields with `wait` replaced, cached so that equal Pods share one record."""
    made = replace(exceptions, wait=wait)
    return next((each for each in (_NO_RARE_FIELDS, _ONLY_FINALIZERS) if each == made), made)


class _RareFieldProperty[T](property):
    """A property that exposes a field of RarePodFields on the Pod. Reading it runs no Python code."""

    def __init__(self, name: str) -> None:
        read = attrgetter(f"exceptions.{name}")

        def write(pod: Pod, value: T) -> None:
            if value != read(pod):
                pod.exceptions = replace(pod.exceptions, **{name: value})

        super().__init__(read, write)

    if TYPE_CHECKING:

        def __get__(self, pod: Any, owner: type | None = None, /) -> T: ...  # type: ignore[override]
        def __set__(self, pod: Any, value: T, /) -> None: ...


class _Namespaced:
    """An object with a namespace; `key` is `namespace/name`."""

    __slots__ = ()
    key: str
    kept_uid: PackedUid

    @property
    def uid(self) -> str:
        return unpack_uid(self.kept_uid)

    @property
    def namespace(self) -> str:
        return self.key.partition("/")[0]

    @property
    def name(self) -> str:
        return self.key.partition("/")[2]


class Pod(_Namespaced, msgspec.Struct, gc=False):
    """A Pod. `queued_us` is when it was last queued; `attempts` counts its failed scheduling attempts."""

    key: str
    kept_uid: PackedUid
    spec: SchedulingSpec
    group: str | None
    node: str | None
    phase: str
    arrival: int
    manifest: int
    revision: int
    created_us: int
    queued_us: int
    started_us: int | None = None
    attempts: int = 0
    generation: int = 1
    condition: StatusCondition | None = None
    """PodScheduled."""
    exceptions: RarePodFields = _NO_RARE_FIELDS

    @property
    def subject(self) -> str:
        return f"Pod/{self.key}"

    @property
    def labels(self) -> tuple[tuple[str, str], ...]:
        """The labels, sorted by key."""
        return self.spec.peer.labels

    @property
    def bound_to(self) -> str | None:
        """The Pod's `spec.nodeName`; None while the Pod is pending or only assumed on a node."""
        return self.node if self.assumed is None else None

    @property
    def terminal(self) -> bool:
        return self.phase in TERMINAL_PHASES

    nominated = _RareFieldProperty[str | None]("nominated")
    """Its nominated node, or the last one if it has ended."""
    deletion = _RareFieldProperty[Deletion | None]("deletion")
    deletion_observed = _RareFieldProperty[bool]("deletion_observed")
    """Whether the deletion was read from a manifest, not requested here."""
    run_us = _RareFieldProperty[int | None]("run_us")
    """How long the simulated kubelet lets it run; None: until it is deleted."""
    disruption = _RareFieldProperty[StatusCondition | None]("disruption")
    """The condition DisruptionTarget: the scheduler has evicted it."""
    generated = _RareFieldProperty[ClaimStatuses]("generated")
    """The claims that were made for it from templates."""
    assumed = _RareFieldProperty[int | None]("assumed")
    """Since when it has waited for its volumes or devices. It counts on `node`, but is not bound yet."""
    refusals = _RareFieldProperty[int]("refusals")
    """How often its binding has failed in a real cluster."""
    rack = _RareFieldProperty[TopologyDomainRequest | None]("rack")
    service = _RareFieldProperty[str | None]("service")
    """The subject of the Deployment, else of the ReplicaSet or StatefulSet, that controls it."""
    owner = _RareFieldProperty[str | None]("owner")
    """The uid of the Pod that owns it, as a driver owns its executors."""
    operator_job = _RareFieldProperty[str | None]("operator_job")
    """The custom resource that controls it, as `Kind.group/namespace/name`."""

    @property
    def wait(self) -> Wait | None:
        """Since when a real cluster shows the Pod as waiting. Cleared for good once it gets a node."""
        return self.exceptions.wait

    @wait.setter
    def wait(self, wait: Wait | None) -> None:
        if wait is not self.exceptions.wait:
            self.exceptions = _rare_fields_with_wait(self.exceptions, wait)

    @property
    def has_finalizers(self) -> bool:
        return self.exceptions.held_back

    @has_finalizers.setter
    def has_finalizers(self, held_back: bool) -> None:
        if held_back and self.exceptions is _NO_RARE_FIELDS:
            self.exceptions = _ONLY_FINALIZERS
        elif held_back is not self.exceptions.held_back:
            self.exceptions = replace(self.exceptions, held_back=held_back)


def starting_or_ending_pod_keys(pods: Iterable[Pod]) -> list[str]:
    """Return the keys of the Pods that are starting on a node, terminating, or have a simulated run time."""
    return [
        pod.key
        for pod in pods
        if (pod.phase == "Pending" and pod.node is not None)
        or (pod.exceptions is not _NO_RARE_FIELDS and (pod.deletion is not None or pod.run_us is not None))
    ]


class GroupClaims(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The `resourceClaims` of a PodGroup, and the claims that were made for it from templates."""

    entries: tuple[ClaimEntry, ...] = ()
    generated: ClaimStatuses = ()


class AlphaOrigin(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The alpha API version in which a PodGroup was written, and whether it sets its own priority."""

    version: str
    has_priority: bool


class Followers(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The gang members that an operator creates only after their leader Pod has a node.

    They must be in the leader's domain of `topology_key`. Without a `spec`, they have the leader's spec.
    """

    leader: str
    count: int
    topology_key: str | None = None
    spec: SchedulingSpec | None = None


class Vacancy(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A Pod that a gang or service expects but lacks: a lost Pod's replacement, or a leader's follower.

    `pod` is the lost Pod and `node` its node; for a follower, `pod` is the leader and `node` is None.
    `since_us` is None while the lost Pod is still terminating. `controller` names the Job or service that
    creates the replacement. A service needs no `group`.
    """

    group: str
    pod: str
    node: str | None
    shape: PodShape
    since_us: int | None
    controller: str | None = None
    priority: int = 0
    is_preempted: bool = False
    """Whether `pod` turned out to be a victim. Then its capacity is meant for the preemptor."""
    owner: str | None = None
    """`wanted_pods.operator_job_of` of `pod`: the job that may make the whole gang again."""


class Vacancies(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The members that a gang lacks, once it has had Pods on nodes.

    `succeeded` counts, for each PodGroup, the members that have succeeded and that no Pod has replaced yet.
    `short_us` is since when succeeded and placed members together have been fewer than the gang's minimum.
    `before_binding` saves `expected` while members are only assumed, to restore it if all bindings fail.
    """

    expected: tuple[Vacancy, ...] = ()
    succeeded: tuple[tuple[str, int], ...] = ()
    short_us: int | None = None
    before_binding: tuple[Vacancy, ...] = ()


class Group(_Namespaced, msgspec.Struct, gc=False):
    """A PodGroup or a CompositePodGroup; `kind` says which.

    `min_count` is a PodGroup's minCount or a composite's minGroupCount; it is 1 for the basic policy
    (KEP-4671, KEP-6012). `parent` is the name of the parent composite.
    """

    key: str
    kept_uid: PackedUid
    policy: str
    min_count: int
    priority: int
    preemption_policy: str
    parent: str | None
    topology_key: str | None
    arrival: int
    manifest: int
    revision: int
    created_us: int
    deletion: Deletion | None = None
    condition: StatusCondition | None = None
    """PodGroupInitiallyScheduled, or CompositePodGroupInitiallyScheduled."""
    disrupted_whole: bool = False
    """Disruption mode `all`: its Pods are evicted together or not at all (KEP-5710)."""
    disruption: StatusCondition | None = None
    """DisruptionTarget: True once the scheduler has evicted it as a whole, and False once it runs again."""
    kind: str = POD_GROUP
    foreign: bool = False
    """A gang of another system: its Pods need not agree with it, nor with each other."""
    claims: GroupClaims = GroupClaims()
    alpha: AlphaOrigin | None = None
    refusal: str = ""
    """Why it is not tried: it requires a topology that ganger cannot honour."""
    followers: tuple[Followers, ...] = ()
    preference: TopologyDomainRequest | None = None
    """The topology that its job or its PodGroup of KAI prefers."""
    task_minimums: tuple[tuple[str, int], ...] = ()
    """Volcano's `minTaskMember`: how many Pods of each task belong to the minimum."""
    workload: str | None = None
    """The name of its Workload. Only the groups in the trees of a real cluster have it (decision 74)."""
    lacks_preemption_policy: bool = False
    """Whether a real cluster has left the field out, as it does without the gate PodGroupPreemptionPolicy.
    Then `preemption_policy` is only the default, and the Pods decide."""

    def preemption_policy_with(self, first: Pod) -> str:
        """Return the policy that all Pods below this root must have, if `first` is tried first."""
        return first.spec.preemption_policy if self.lacks_preemption_policy else self.preemption_policy

    def followers_of(self, pod: Pod) -> Followers | None:
        return next((each for each in self.followers if each.leader == pod.name), None)

    @property
    def entries(self) -> tuple[ClaimEntry, ...]:
        return self.claims.entries

    @property
    def generated(self) -> ClaimStatuses:
        return self.claims.generated

    @property
    def subject(self) -> str:
        return f"{self.kind}/{self.key}"

    @property
    def is_disrupted(self) -> bool:
        return self.disruption is not None and self.disruption.status == "True"

    @property
    def parent_key(self) -> str | None:
        return None if self.parent is None else f"{self.namespace}/{self.parent}"


Keys = dict[str, None] | frozendict[str, None]
"""Keys of Pods, in order."""

NO_PODS: Final[Keys] = frozendict()
"""Shared by all groups without Pods in some `PodStage`."""


class EntityPendingPods(msgspec.Struct, gc=False):
    """The keys of one queue entity's pending Pods, oldest first.

    `gated` lists the Pods with scheduling gates, `terminating` counts the Pods being deleted, and `gpus` is
    the total GPU request.
    """

    pending: Keys = NO_PODS
    gated: Keys = NO_PODS
    terminating: int = 0
    gpus: int = 0

    def unshare_keys(self) -> None:
        """Copy the key sets, which this record shares with the record that it was copied from."""
        self.pending, self.gated = self.pending and self.pending.copy(), self.gated and self.gated.copy()


class Members(EntityPendingPods, gc=False):
    """The Pods that name one group, whether the group exists or not.

    `bound` are on nodes and have not ended, `foreign` are pending for another scheduler.
    """

    bound: Keys = NO_PODS
    foreign: Keys = NO_PODS

    def unshare_keys(self) -> None:
        super().unshare_keys()
        self.bound, self.foreign = self.bound and self.bound.copy(), self.foreign and self.foreign.copy()

    @property
    def created_count(self) -> int:
        """The number of members that count toward minCount: the pending and the bound ones."""
        return len(self.pending) + len(self.bound)

    @property
    def any_pod_key(self) -> str:
        return next(iter(self.pending or self.bound or self.foreign))

    def add(self, stage: PodStage, key: str) -> None:
        """Add the key of a Pod that is BOUND or FOREIGN."""
        if stage is PodStage.BOUND:
            self.bound = with_key(self.bound, key)
        else:
            self.foreign = with_key(self.foreign, key)

    def remove(self, stage: PodStage, key: str) -> None:
        if stage is PodStage.BOUND:
            self.bound = without_key(self.bound, key)
        else:
            self.foreign = without_key(self.foreign, key)


def copy_records[T](records: dict[str, T]) -> dict[str, T]:
    """Return a dict with a shallow copy of each Struct in `records`."""
    return dict(zip(records, map(methodcaller("__copy__"), records.values()), strict=True))


def with_key(keys: Keys, key: str) -> Keys:
    """Append `key` to `keys`, in place except for NO_PODS, and return the result."""
    if isinstance(keys, dict):
        keys[key] = None
        return keys
    return {key: None}


def without_key(keys: Keys, key: str) -> Keys:
    """Remove `key` from `keys`, and return the result, which the caller must use from then on."""
    if isinstance(keys, dict):
        keys.pop(key, None)
    if keys and len(keys) % 1024 == 0:
        # To find its first key, a dict steps over each removed key. That is quadratic while a gang is bound.
        return dict.fromkeys(keys)
    return keys or NO_PODS


class NodeRecord(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A Node. The fields that scheduling reads are in the node table."""

    key: str
    uid: str
    arrival: int
    manifest: int
    revision: int
    created_us: int


class NodeAbsence(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The position and time since which Pods have been on a node that does not exist."""

    position: int
    at: int


class StoredObject(msgspec.Struct, gc=False, array_like=True):
    """A stored Kubernetes object other than a Pod, a group or a Node."""

    key: str
    uid: str
    arrival: int
    manifest: int
    revision: int
    created_us: int
    deletion: Deletion | None = None
    body: bytes = b""
    """For the kinds about volumes and devices: the manifest in JSON, with what decisions wrote into it."""
    observed: bytes = b""
    """The manifest as a real API server has shown it last, while that lacks a choice which `body` has."""

    def current_manifest(self) -> dict[str, Any]:
        """Return the decoded `body`, with the deletionTimestamp if the object is being deleted."""
        manifest: dict[str, Any] = msgspec.json.decode(self.body)
        if self.deletion is not None:
            manifest["metadata"].setdefault("deletionTimestamp", rfc3339(self.deletion.at))
        return manifest


class PriorityClassFacts(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The fields of a PriorityClass that admission reads."""

    value: int
    global_default: bool
    preemption_policy: str
