"""The data of the policy `gpu` in a State. The package's docstring explains its words.

Under another policy, the records and the backlog are empty. Only indexes of Pods, such as `terminating`, are
filled.
"""

from collections.abc import Callable, Hashable, Iterable
from copy import copy
from typing import Any, ClassVar, Final

import msgspec

from ganger.domain.events import HeldRoom
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod, Vacancies, Vacancy
from ganger.domain.state.gpu.backlog import Backlog

_CACHES = 12
"""How many caches `PodsByNode` keeps. Each costs a step whenever a Pod comes to a node or leaves it."""

LONGEST_BACKOFF_US: Final = 300 * SECOND
"""After this time at the latest, a job tries a refusing node again if it cannot do without it."""


class PodsByNode:
    """The keys of the Pods that are on nodes and have not ended. A node need not exist."""

    def __init__(self, pods: Iterable[Pod]) -> None:
        self._keys: dict[str, dict[str, None]] = {}
        self._caches: dict[Hashable, tuple[dict[str, Any], set[str]]] = {}
        """The caches, each with the nodes for which it is outdated."""
        for pod in pods:
            if pod.node is not None and not pod.terminal:
                self.add(pod.node, pod.key)

    def pods_on(self, node: str) -> Iterable[str]:
        """The keys of the Pods on `node`, in no fixed order."""
        return self._keys.get(node, ())

    def cache_and_changed_nodes(self, about: Hashable) -> tuple[dict[str, Any], set[str]]:
        """Return the cache dict for a key, and a set that collects the nodes whose Pods change.

        Only the most recently used caches are retained.
        """
        # Inserting it anew keeps the dict in the order of use, so the first cache is the one to drop.
        cache_and_changed = self._caches.pop(about, ({}, set()))
        self._caches[about] = cache_and_changed
        if len(self._caches) > _CACHES:
            del self._caches[next(iter(self._caches))]
        return cache_and_changed

    def add(self, node: str, key: str) -> None:
        self._keys.setdefault(node, {})[key] = None
        self.mark_node_changed(node)

    def remove(self, node: str, key: str) -> None:
        del self._keys[node][key]
        self.mark_node_changed(node)

    def mark_node_changed(self, node: str) -> None:
        for _, changed in self._caches.values():
            changed.add(node)


class HeldNodes(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The nodes that are reserved for a waiting gang, and when that reservation began."""

    room: tuple[HeldRoom, ...]
    since_us: int
    turn_us: int = 0
    """The entry of its namespace in `GpuPolicyState.turns` when the hold began."""
    passed_by: tuple[str, ...] = ()
    """The last entities of higher priority that have started on its nodes since another Pod ended there."""
    FUTILE_AFTER: ClassVar[int] = 3
    """After so many of them, the hold may pause: it keeps GPUs idle, and brings the gang no nearer."""


class GpuPolicyState:
    """The state of the scheduling policy `gpu`. Its values are immutable, so copies share them."""

    def __init__(self) -> None:
        self.policy: GpuPolicy | None = None
        """The settings; None if the policy does not decide here."""
        self.holds: dict[str, HeldNodes] = {}
        """The nodes that are reserved for refused entities, by their names."""
        self.turns: dict[str, int] = {}
        """By namespace: when an attempt last ended a hold, as when the holder started. Under the order
        `fair`, namespaces take turns to hold nodes by these times."""
        self.setbacks = Setbacks()
        self.jobs: dict[str, JobRecord] = {}
        """By the subject of a job (`job_records.job_subject_of`)."""
        self.failures: dict[str, int] = {}
        """By the subject of a suspended Job: how many of its Pods have failed, if its status counts fewer.
        When it is resumed, its controller still backs off for all of them."""
        self.ahead: dict[str, tuple[int, int]] = {}
        """The single Pods that replace lost ones, and so go ahead in the queue. By subject: until when the
        Pod has that advantage, and the waiting time that it inherits from its job."""
        self.vacancies: dict[str, Vacancies] = {}
        """What gangs lack, by the subject of their root."""
        self.lost_replicas: dict[str, tuple[Vacancy, ...]] = {}
        """The vacancies of services, by the subject of the service."""
        self.gated_preemptors: dict[str, int] = {}
        """By the name of each gated entity that has nominated nodes: since when it has been gated."""
        self.short_by_binding: dict[str, int | None] = {}
        """By the subject of a gang: when a failed binding left it short; None if it was short before."""
        # Derived from the queue:
        self.backlog = Backlog()
        """Empty under another policy."""
        # Derived from the Pods:
        self.in_use: dict[str, int] = {}
        """The GPUs of the Pods on nodes, by namespace."""
        self.terminating: dict[str, None] = {}
        """The keys of the Pods on nodes that are being deleted, in no fixed order."""
        self.replicas: dict[str, tuple[set[str], set[str]]] | None = None
        """The index behind `services.bound_and_pending_replicas`, which makes it when it is first needed."""
        self._residents: PodsByNode | None = None

    def set_policy(self, policy: GpuPolicy | None) -> None:
        self.policy = policy
        if policy is None:
            self.backlog = Backlog()  # the queue stops updating it

    @property
    def queue_index(self) -> Backlog | None:
        """The index that the queue must keep up to date; None if the policy does not decide here."""
        return None if self.policy is None else self.backlog

    def copy(self) -> GpuPolicyState:
        other = copy(self)
        for name, value in vars(self).items():
            if isinstance(value, dict):
                setattr(other, name, value.copy())
        other.setbacks, other.backlog = self.setbacks.copy(), self.backlog.copy()
        other.replicas = other._residents = None  # they hold mutable sets, and are built again when needed
        return other

    def pods_by_node(self, pods: Iterable[Pod]) -> PodsByNode:
        """Return the index of Pods by node, built on first use. Pass all Pods of the State."""
        if self._residents is None:
            self._residents = PodsByNode(pods)
        return self._residents

    def update_gpu_usage(self, node: str, pod: Pod, count: int, gpus_of: Callable[[Pod], int]) -> None:
        """Update GPU usage and indexes after `pod` came to a node (`count` is 1) or left it (-1).

        While a snapshot is loaded, `pod` stands for `count` like Pods. Only the GPU usage counts them all.
        """
        if self._residents is not None:
            if count > 0:
                self._residents.add(node, pod.key)
            else:
                self._residents.remove(node, pod.key)
        if count < 0:
            self.terminating.pop(pod.key, None)
        elif pod.deletion is not None:
            self.terminating[pod.key] = None
        if self.policy is not None and (gpus := gpus_of(pod)):
            total = self.in_use.pop(pod.namespace, 0) + count * gpus
            if total:
                self.in_use[pod.namespace] = total

    def mark_node_changed(self, node: str) -> None:
        """Record that the expected end of a Pod on `node` has changed."""
        if self._residents is not None:
            self._residents.mark_node_changed(node)


# The records of what has gone wrong under the policy `gpu`. The modules beside this one fold them.


def namespace_of_job(job: str) -> str:
    _, namespace, _ = job.split("/", 2)
    return namespace


class NodeRefusal(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A node's failures to bind or admit one job's Pods: how many in a row, and the latest one."""

    node: str
    pod: str
    reason: str
    times: int
    at_us: int
    until_us: int
    """Until then the job skips the node. Afterwards it tries the node last."""
    since_us: int = 0
    """Since when the node has refused the job, or other jobs of its namespace."""
    was_late: bool = False
    """Whether other members of the gang were on nodes by then."""
    message: str = ""
    """The API server's answer to a refused binding."""

    @property
    def backoff_end_us(self) -> int:
        """After a kubelet's rejection: until when the job skips the node, even if it needs that node."""
        return min(self.until_us, self.at_us + LONGEST_BACKOFF_US)


class DeviceErrors(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A node's device allocation failures since its last success: the jobs hit, and any closure."""

    jobs: tuple[str, ...] = ()
    times: int = 0
    """How often the node has been closed."""
    until_us: int = 0
    """Until then the node is closed. Afterwards one job may try it."""
    probe: str | None = None
    """The key of the Pod that tries the node. The node is closed until its kubelet answers."""

    @property
    def namespace(self) -> str | None:
        """The only namespace that had errors, and so is barred from the node; None if several had."""
        first, *others = set(map(namespace_of_job, self.jobs))
        return None if others else first


class Pause(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """How many pauses of its preemptions, or of its holds, an entity has had, and when the last one ends.

    A preemptor has this record from its first victim on, so `times` can be 0.
    """

    times: int = 0
    until_us: int = 0
    victims: tuple[str, ...] = ()
    """The keys of the Pods that the entity has evicted since, without starting. Spared Pods do not count."""
    refilled: tuple[str, ...] = ()
    """The nominated nodes to which another scheduler has added Pods, the latest last."""
    job: str | None = None
    """The controller of a single Pod. Its other Pods share the pause."""


class JobRecord(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The history of a job that has started: its wait, its lost Pods and its pauses.

    `owner` is the controller that recreates its Pods. `revision` is the Pod template hash of a service.
    `job_records` explains a proper run, and the hour in which a job returns.
    """

    owner: str
    revision: str = ""
    waited_us: int = 0
    """How long it had waited when it last started, which was at `started_us`."""
    started_us: int = 0
    starting_wait_us: int | None = None
    """How long it had waited for a start whose bindings are not confirmed yet."""
    whole_us: int | None = None
    """Since when a gang has had its minimum; None while it lacks it."""
    lost_us: int | None = None
    """When it lost its first Pod since its last proper run."""
    lacking: int = 0
    """How many Pods it has lost since it last started; of single Pods, how many are not replaced yet."""
    failures: int = 0
    """How many Pods have failed since one has succeeded, which gives the Job controller's backoff."""
    is_disrupted: bool = False
    """Whether a Pod was evicted since it last started. Then it keeps its wait beyond its hour."""
    held_by_others: tuple[str, ...] = ()
    """The nodes that other gangs of at least its priority held when it lost Pods, since it last started."""
    is_released: bool = False
    """Whether it was evicted for staying below its minimum, since it last started. It does not return."""
    unpaid: Pause | None = None
    """The victims and pauses that its last start took. A proper run justifies ("pays for") them."""
    pause: Pause | None = None
    """The record with which its next Pods begin. `unpaid` moves here if it loses a Pod too soon."""


class Setbacks(msgspec.Struct, array_like=True):
    """The failures that the policy `gpu` tracks: stuck Pods, nodes that rejected Pods, and backoffs.

    The values in its dicts are immutable.
    """

    stuck: dict[str, int] = {}
    """Since when each stuck Pod has been stuck, by its key."""
    refusals: dict[str, tuple[NodeRefusal, ...]] = {}
    """By the subject of a job (`job_records.job_subject_of`), the oldest first."""
    device_errors: dict[str, DeviceErrors] = {}
    """By node."""
    preemptions: dict[str, Pause] = {}
    """The pauses and victims of preemptors, by the name of the entity."""
    holds: dict[str, Pause] = {}
    """The pauses of holds, by the name of the entity. The holds themselves are in `GpuPolicyState`."""

    @property
    def has_refusing_nodes(self) -> bool:
        return bool(self.refusals or self.device_errors)

    def expiry_times(self) -> list[int]:
        """Return the times at which node backoffs and pauses expire. No event marks these times."""
        if not (self.refusals or self.device_errors or self.preemptions or self.holds):
            return []  # the usual case, which should cost a decision nothing
        refusals = [refusal for of_job in self.refusals.values() for refusal in of_job]
        return [
            *(refusal.until_us for refusal in refusals),
            *(errors.until_us for errors in self.device_errors.values()),
            *(pause.until_us for pause in self.preemptions.values()),
            *(pause.until_us for pause in self.holds.values()),
            *(refusal.backoff_end_us for refusal in refusals),
        ]

    def copy(self) -> Setbacks:
        return Setbacks(*map(dict, msgspec.structs.astuple(self)))

    def sorted_copy(self) -> Setbacks:
        """Return a copy for a snapshot, whose bytes must not depend on the order in which things failed."""
        return Setbacks(*(dict(sorted(records.items())) for records in msgspec.structs.astuple(self)))
