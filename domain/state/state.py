"""The State of one cluster at one position: what a fold of its log gives.

It is mutable and has one owner; `fork` gives an independent one. It has nothing that the log does
not say, so that it can be thrown away and folded again.

Some parts are read from events, others are derived from those: group members, what Pods use on nodes, the
indexes of the queue. The methods here maintain the derived parts. `encode_state` leaves them out, and
`decode_state` derives them again, for all Pods together.
"""

from collections import Counter, OrderedDict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from copy import copy
from typing import Any

import msgspec
import numpy as np

from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.events import ClusterObserved, SchedulerConfigured
from ganger.domain.kube.gpu_names import count_gpu_devices
from ganger.domain.kube.kinds import DEVICE_KINDS, VOLUME_KINDS
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.profile import DEFAULT_PROFILE, Profile
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.nodes.node_table import NodeTable
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, ContainerRequest
from ganger.domain.nodes.plugins.gpu_packing import with_gpu_packing
from ganger.domain.objects import (
    COMPOSITE,
    POD_GROUP,
    TERMINAL_PHASES,
    EntityPendingPods,
    Group,
    Keys,
    Members,
    NodeAbsence,
    NodeRecord,
    Pod,
    PodStage,
    PriorityClassFacts,
    RarePodFields,
    SchedulingSpec,
    StoredObject,
    copy_records,
    with_key,
    without_key,
)
from ganger.domain.queue.queue import Entity, Lane, Queue
from ganger.domain.state.budgets import DisruptionBudget
from ganger.domain.state.claims.claim_index import ClaimIndex
from ganger.domain.state.claims.gpu_claims import GpuClaims, gpu_device_classes
from ganger.domain.state.gpu.policy_state import GpuPolicyState, PodsByNode
from ganger.domain.state.group_forest import Forest, ParentChain, Tree
from ganger.domain.state.member_counts import MemberCounts
from ganger.domain.state.pending_daemons import PendingDaemons
from ganger.domain.state.read_objects import ReadObject, ReadObjects
from ganger.domain.state.snapshots.columns import PodColumns, count_combinations, group_rows_by
from ganger.domain.state.stored_manifests import SpecCache
from ganger.domain.state.time_limits import TimeLimits
from ganger.domain.volumes.objects import VolumeObjects

_VOLUME_KINDS = frozenset(kind.name for kind in VOLUME_KINDS)
_DEVICE_KINDS = frozenset(kind.name for kind in DEVICE_KINDS)


class State:
    """The state of one cluster after a log event: its Pods, groups, nodes and scheduling queue.

    Pods and groups are keyed by `namespace/name`, nodes by name. `position` and `at` are the log position and
    the time of the last event. `other_objects` has the remaining stored objects, by kind.

    Two States are equal if their `contents` are. A State is mutable, so its hash is by identity: equal States
    are different keys of a dict.
    """

    def __init__(self) -> None:
        self.position = 0
        self.at = 0
        self.config = SchedulerConfigured()
        self.gpu = GpuPolicyState()
        self.observed: ClusterObserved | None = None
        """The real cluster that the log follows; None for a simulated cluster."""
        self.listed: set[tuple[str, str]] = set()
        """The kind and the namespace of each KindListed."""
        self.pods: dict[str, Pod] = {}
        self.groups: dict[str, Group] = {}
        self.composites: dict[str, Group] = {}
        self.members: dict[str, Members] = {}
        self.forest = Forest(self.groups, self.composites, self.members)
        self._pending_by_entity: dict[str, EntityPendingPods] = {}
        """The pending Pods of each entity that is no single PodGroup, by its name."""
        self.nodes = NodeTable()
        self.node_records: dict[str, NodeRecord] = {}
        self.absent: dict[str, NodeAbsence] = {}
        """Nodes that do not exist although Pods on them have not ended."""
        self.priority_classes: dict[str, PriorityClassFacts] = {}
        self.other_objects: dict[str, dict[str, StoredObject]] = {}
        self.read_objects: ReadObjects = {}
        self.queue = Queue()
        self.deleting_groups: dict[str, None] = {}
        """PodGroups that are being deleted."""
        self.bound_priorities: dict[int, int] = {}
        """How many Pods on nodes have each priority."""
        self.nominated: dict[str, None] = {}
        """Pending Pods that are nominated to a node."""
        self.nominated_to: dict[str, tuple[str, ...]] = {}
        """The keys of these Pods by node, in the same order."""
        self.daemons = PendingDaemons()
        self.evicted: dict[str, None] = {}
        """Pods on nodes that the scheduler has evicted and that have not ended."""
        self.group_priorities: dict[int, int] = {}
        """How many groups of either kind have each priority."""
        self.budgets: dict[str, DisruptionBudget] = {}
        self.specs = SpecCache()
        self.claims = ClaimIndex(VolumeObjects(), DeviceObjects())
        self.gpu_claims = GpuClaims()
        self.gpu_resources: tuple[str, ...] = ()
        """The further resources and DeviceClasses that answers count as GPUs: a policy's and a recorder's."""
        self.assumed: dict[str, None] = {}
        """Pods that have their node, and wait for their volumes or devices before they are bound."""
        self.own_pods: set[str] | None = None
        """The keys of the Pods whose records no fork shares; None if no record is shared."""
        self._time_limits: TimeLimits | None = None
        self._remembered: dict[Hashable, tuple[object, Any]] = {}

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, State):
            return NotImplemented
        return self is other or (self.position == other.position and self.contents() == other.contents())

    __hash__ = object.__hash__

    def __deepcopy__(self, memo: object) -> State:
        return self.fork(share_pods=False)

    def __repr__(self) -> str:
        return f"<State at position {self.position}>"

    def contents(self) -> dict[str, object]:
        """Return the parts that are read from events, by name, without the derived indexes and caches.

        A part is an OrderedDict if its order can affect scheduling. The records are not copied.
        """
        return {
            "position": self.position,
            "at": self.at,
            "config": self.config,
            "pods": OrderedDict(self.pods),
            "groups": OrderedDict(self.groups),
            "composites": OrderedDict(self.composites),
            "nodes": OrderedDict(
                (name, {"record": record, "facts": self.nodes.facts(name)})
                for name, record in self.node_records.items()
            ),
            "priority_classes": OrderedDict(self.priority_classes),
            "other_objects": {kind: OrderedDict(self.other_objects[kind]) for kind in self.stored_kinds()},
            "budgets": self.budgets,
            "namespaces": self.nodes.pods_on_nodes.namespaces,
            "entities": self.queue.entities,
            "last_changes": self.queue.last_changes,
            "absent": self.absent,
            "observed": self.observed,
            "listed": self.listed,
            "read_objects": self.read_objects,
            "vacancies": self.gpu.vacancies,
            "lost_replicas": self.gpu.lost_replicas,
            "holds": self.gpu.holds,
            "turns": self.gpu.turns,
            "setbacks": self.gpu.setbacks,
            "jobs": self.gpu.jobs,
            "ahead": self.gpu.ahead,
            "failures": self.gpu.failures,
            "gated_preemptors": self.gpu.gated_preemptors,
            "short_by_binding": self.gpu.short_by_binding,
        }

    def needed_positions(self) -> set[int]:
        """Return the positions of the events that this State only points to, and that a writer can read.

        These have the manifests of its objects, and the deletions of the nodes that still have Pods.
        """
        kinds: list[Mapping[str, Pod | Group | NodeRecord | StoredObject]]
        kinds = [self.pods, self.groups, self.composites, self.node_records, *self.other_objects.values()]
        manifests = {record.manifest for records in kinds for record in records.values()}
        return (manifests | {since.position for since in self.absent.values()}) - {0}

    def stored_kinds(self) -> list[str]:
        """Return the sorted kinds of `other_objects` that have objects, or whose lack of objects is a fact.

        The latter are the kinds of volumes and devices: see `unread_claims.never_read_kinds`.
        """
        return sorted(
            kind
            for kind, objects in self.other_objects.items()
            if objects or self.volume_or_device_store(kind) is not None
        )

    def cached[T](self, what: Hashable, stamp: object, make: Callable[[], T]) -> T:
        """Return the cached result of `make()` for a key; compute it again when the `stamp` differs."""
        found = self._remembered.get(what)
        if found is None or found[0] != stamp:
            found = self._remembered[what] = stamp, make()
        value: T = found[1]
        return value

    @property
    def policy(self) -> GpuPolicy | None:
        """The settings of the scheduling policy `gpu`; None if it is off or ganger only observes."""
        return self.gpu.policy

    @property
    def pods_by_node(self) -> PodsByNode:
        return self.gpu.pods_by_node(self.pods.values())

    @property
    def time_limits(self) -> TimeLimits:
        if self._time_limits is None:
            self._time_limits = TimeLimits(self.read_objects)
        return self._time_limits

    def update_time_limits(self, kind: str, key: str, before: ReadObject | None) -> None:
        """Update the time limits after an object in `read_objects` has come, changed or gone."""
        if self._time_limits is not None:
            self._time_limits.update_for_object(kind, key, before, self.read_objects[kind].get(key))

    @property
    def kubernetes_version(self) -> ClusterVersion:
        """The version whose rules apply. A simulated cluster has the default."""
        return ClusterVersion() if self.observed is None else self.observed.version

    def set_observed_cluster(self, observed: ClusterObserved) -> None:
        """Make this the State of an observed cluster, with the rules of its Kubernetes version."""
        self.observed = observed
        self.nodes.set_empty_label_is_domain(as_domain=observed.version.empty_label_is_domain)
        self.configure(self.config)

    def configure(self, config: SchedulerConfigured) -> None:
        """Apply `config`. If the policy changes, the caller must put each entity into the queue again."""
        self.config = config
        self.gpu.set_policy(None if self.is_observe_only else config.gpu)
        self.queue.by_clock = config.retry == "byClock"
        self.queue.policy_index = self.gpu.queue_index
        self.gpu_claims.named = () if self.policy is None else self.policy.gpu_resources
        recorded = self.observed.gpu_resources if self.observed else ()
        self.gpu_resources = tuple(dict.fromkeys((*self.gpu_claims.named, *recorded)))
        self.nodes.set_gpu_resources(self.gpu_claims.named)
        self._count_gpu_devices()

    @property
    def schedules(self) -> tuple[str, ...]:
        """The `schedulerName` values that ganger serves in a real cluster; empty in a simulated one."""
        return () if self.observed is None else self.observed.schedules

    @property
    def is_observe_only(self) -> bool:
        return self.observed is not None and not self.observed.schedules

    def may_evict(self, pod: Pod) -> bool:
        if self.observed is None or not self.schedules:
            return True
        return self.observed.evicts_others or pod.spec.scheduler in self.schedules

    @property
    def volumes(self) -> VolumeObjects:
        return self.claims.cluster.volumes

    @property
    def devices(self) -> DeviceObjects:
        return self.claims.cluster.devices

    def volume_or_device_store(self, kind: str) -> VolumeObjects | DeviceObjects | None:
        """The collection that has the objects of `kind`; None if the kind is not about volumes or devices."""
        if kind in _VOLUME_KINDS:
            return self.volumes
        return self.devices if kind in _DEVICE_KINDS else None

    def has_claims(self, pods: Iterable[Pod]) -> bool:
        """Whether one of the pending `pods` needs volumes or devices."""
        classes = self.devices.classes
        if not (classes or self.claims.any_pending_pod_has_claims):
            return False
        for pod in pods:
            spec = pod.spec
            if (
                spec.volumes is not None
                or spec.entries
                or (classes and self.requests_served_by_devices(spec))
            ):
                return True
        return False

    def requests_served_by_devices(self, spec: SchedulingSpec) -> tuple[ContainerRequest, ...]:
        """The requests in `spec` for extended resources that a DeviceClass serves."""
        if not self.devices.classes:
            return ()
        return tuple(
            each
            for each in spec.extended
            if self.devices.class_for_extended_resource(each.resource) is not None
        )

    def claimant_of(self, pod: Pod) -> Claimant:
        """Return the current view of `pod` for the volume and device plugins."""
        spec, group = pod.spec, self.groups.get(pod.group or "")
        shared = None
        if group is not None and group.entries:
            shared = Claimant(group.key, group.uid, entries=group.entries, generated=group.generated)
        extended = self.requests_served_by_devices(spec)
        return Claimant(pod.key, pod.uid, spec.volumes, spec.entries, pod.generated, extended, shared)

    def recheck_claims(self, pod: Pod) -> None:
        """Re-index a pending Pod's volume and device claims after a claim or its group has changed."""
        self._remove_claims(pod, PodStage.PENDING)
        self._add_claims(pod, PodStage.PENDING)

    def gpus_of(self, pod: Pod) -> int:
        """The GPU devices that `pod` requests. Under the policy `gpu`, `gpuResources` and claims count too.

        It does not change between `add_pod` and `remove_pod`.
        """
        requested = (
            count_gpu_devices(pod.spec.shape.requests, self.gpu_claims.named) if pod.spec.extended else 0
        )
        counted = self.gpu_claims.pods.get(pod.key)
        return requested if counted is None else requested + counted.gpus

    def shape_of(self, pod: Pod) -> PodShape:
        """Return what `pod` uses on a node. Under the policy `gpu`, that includes its claimed GPUs."""
        counted = self.gpu_claims.pods.get(pod.key)
        return pod.spec.shape if counted is None else counted.shape

    def recount_gpus(self, claim: str | None = None, nodes: Iterable[str | None] | None = None) -> list[Pod]:
        """Count the claimed GPUs again, and return the Pods whose count has changed.

        Pass the changed ResourceClaim, or the nodes whose ResourceSlices changed, to limit the recount.
        """
        index = self.gpu_claims
        if claim is not None:
            pods = [self.pods[key] for key in sorted(index.users.get(claim, ()))]
        else:
            pods = list(self.pods.values()) if self._count_gpu_devices(nodes) else []
        claiming = (pod for pod in pods if (pod.spec.entries or pod.spec.extended) and not pod.terminal)
        changed = [
            pod for pod in claiming if index.count_pod_gpus(self.devices, pod) != index.pods.get(pod.key)
        ]
        for pod in changed:
            self.remove_pod(pod)
            self.add_pod(pod)
        return changed

    def _count_gpu_devices(self, nodes: Iterable[str | None] | None = None) -> bool:
        """Count the GPUs in the ResourceSlices of `nodes`, or of all nodes.

        Returns whether the GPUs that Pods claim must be counted again too.
        """
        index, devices = self.gpu_claims, self.devices
        had_classes, most = bool(index.classes), index.most_on_a_node
        index.classes = gpu_device_classes(
            () if self.policy is None else devices.classes.values(), index.named
        )
        if not (had_classes or index.classes or index.pods):
            return False
        for node in filter(None, devices.pools.node_names() if nodes is None else nodes):
            self.nodes.set_gpu_device_count(node, index.count_node_gpus(devices, node))
        index.most_on_a_node = max(self.nodes.gpu_devices.values(), default=0)
        return nodes is None or most != index.most_on_a_node

    def _add_claims(self, pod: Pod, stage: PodStage) -> None:
        if stage is PodStage.PENDING:
            self.claims.add_pending(self.claimant_of(pod), self.profile_for([pod]))
        elif pod.node is not None and pod.spec.volumes is not None:
            self.claims.add_on_node(pod.key, pod.node, pod.spec.volumes)

    def _remove_claims(self, pod: Pod, stage: PodStage) -> None:
        if stage is PodStage.PENDING:
            self.claims.remove_pending(pod.key)
        elif pod.node is not None and pod.spec.volumes is not None:
            self.claims.remove_from_node(pod.key, pod.node)

    def stage_of(self, pod: Pod) -> PodStage:
        if pod.phase in TERMINAL_PHASES:
            return PodStage.ENDED
        if pod.node is not None:
            return PodStage.BOUND
        names = self.config.scheduler_names if self.observed is None else self.observed.schedules
        if pod.spec.scheduler in names or self.is_observe_only:
            return PodStage.PENDING
        return PodStage.FOREIGN

    def profile_for(self, pods: Iterable[Pod]) -> Profile:
        """The profile for `pods`, which all have the same scheduler."""
        first = next(iter(pods), None)
        return DEFAULT_PROFILE if first is None else self.profile_of(first.spec.scheduler)

    def profile_of(self, scheduler: str) -> Profile:
        """Return the profile of a scheduler name, with GPU bin-packing added under the policy `gpu`."""
        profile = self.config.profile_of(scheduler)
        return profile if self.policy is None else with_gpu_packing(profile)

    def affinity_peer_of(self, pod: Pod) -> Peer:
        peer = pod.spec.peer
        return peer if pod.deletion is None else msgspec.structs.replace(peer, leaving=True)

    @property
    def has_affinity_terms(self) -> bool:
        """Whether some Pod on a node, or nominated to a node, has affinity rules about other Pods.

        Under the policy `gpu`, the spread constraints of a nominated Pod restrict other Pods too.
        """
        if self.nodes.pods_on_nodes.has_affinity_terms:
            return True
        for key in self.nominated:
            spec = self.pods[key].spec
            if spec.peer.terms is not None:
                return True
            if spec.shape.spread and self.policy and any(each.hard for each in spec.shape.spread):
                return True
        return False

    def intern_group_key(self, key: str | None) -> str | None:
        """Return the existing string object for this group key, so that Pods share it and save memory."""
        if key is None:
            return None
        if (group := self.groups.get(key)) is not None:
            return group.key
        members = self.members.get(key)
        return key if members is None else self.pods[members.any_pod_key].group

    def intern_node_name(self, key: str | None) -> str | None:
        record = None if key is None else self.node_records.get(key)
        return key if record is None else record.key

    def add_pod(self, pod: Pod) -> None:
        """Add a Pod to the derived indexes: its group's members, its node's usage and its claims."""
        stage = self.stage_of(pod)
        if stage is PodStage.ENDED:
            return
        if pod.spec.volumes is not None or pod.spec.entries:
            self._add_claims(pod, stage)
        if self.gpu_claims.classes:
            self.gpu_claims.add(self.devices, pod)
        if stage is PodStage.BOUND:
            assert pod.node is not None
            self._add_usage_on_node(pod.node, pod, 1)
            if pod.exceptions.assumed is not None:
                self.assumed[pod.key] = None
            if pod.disruption is not None:
                self.evicted[pod.key] = None
        elif stage is PodStage.FOREIGN:
            self.daemons.add(pod)
        elif pod.nominated is not None:
            self.nominate(pod, pod.nominated)
        if pod.group is not None:
            members = self.members.get(pod.group)
            if members is None:
                members = self.members[pod.group] = Members()
            if stage is PodStage.PENDING:
                self._add_pending(members, pod)
            else:
                members.add(stage, pod.key)
            if not self.forest.has_no_parent(pod.group):
                if stage is PodStage.PENDING:
                    self._add_pending_to_entity(pod)
                self.forest.refresh_readiness(pod.group)

    def bind(self, pod: Pod, node: str) -> None:
        """Assign a pending Pod to a node and update the indexes.

        A fast equivalent of `remove_pod`, setting the node, and `add_pod`. It skips the quorum update of
        group trees, since pending and bound Pods both count toward minCount.
        """
        if self.stage_of(pod) is not PodStage.PENDING or pod.spec.volumes is not None or pod.spec.entries:
            self.remove_pod(pod)
            pod.node, pod.nominated = node, None
            self.add_pod(pod)
            return
        if pod.nominated is not None:
            self.nominate(pod, None)
        pod.node = node
        self._add_usage_on_node(node, pod, 1)
        if pod.disruption is not None:
            self.evicted[pod.key] = None
        if pod.group is not None:
            members = self.members[pod.group]
            self._remove_pending(members, pod)
            members.add(PodStage.BOUND, pod.key)
            if not self.forest.has_no_parent(pod.group):
                self._remove_pending_from_entity(pod)

    def nominate(self, pod: Pod, node: str | None) -> None:
        """Set or clear a Pod's nominated node, and update the index of nominated Pods."""
        self._forget_nomination(pod)
        pod.nominated = node
        if node is not None and self.stage_of(pod) is PodStage.PENDING:
            self.nominated[pod.key] = None
            self.nominated_to[node] = (*self.nominated_to.get(node, ()), pod.key)

    def pods_nominated_to(self, node: str | None) -> list[Pod]:
        return [] if node is None else [self.pods[key] for key in self.nominated_to.get(node, ())]

    def _forget_nomination(self, pod: Pod) -> None:
        if pod.key not in self.nominated:
            return
        del self.nominated[pod.key]
        node = str(pod.nominated)
        if others := tuple(each for each in self.nominated_to.pop(node) if each != pod.key):
            self.nominated_to[node] = others

    def load_pods(self, pods: Sequence[Pod], table: PodColumns) -> None:
        """Add all Pods of a snapshot, which were read from `table`, to a State that has its groups and nodes.

        The result is that of `add_pod` for each. But most Pods are on nodes, and those are counted together:
        once for each combination of node, spec and "is being deleted", and once for each group.
        """
        self.pods.update(zip(table.keys, pods, strict=True))
        ended = table.phases.mask_where(TERMINAL_PHASES.__contains__)
        on_nodes = ~ended & table.nodes.mask_where(_is_not_none)
        self._load_bound_pods(pods, table, np.flatnonzero(on_nodes))
        self._load_bound_members(
            pods, table, np.flatnonzero(on_nodes & table.groups.mask_where(_is_not_none))
        )
        for row in np.flatnonzero(~ended & ~on_nodes).tolist():
            self.add_pod(pods[row])
        for group in self.groups.values():
            if group.parent is not None:
                self.forest.refresh_readiness(group.key)
        self.recount_gpus()

    def _load_bound_pods(self, pods: Sequence[Pod], table: PodColumns, rows: Rows) -> None:
        leaving = table.exceptions.mask_where(_is_terminating)
        for row, count in count_combinations(
            rows, table.nodes.value_indexes, table.specs.value_indexes, leaving
        ):
            pod = pods[row]
            assert pod.node is not None
            self._add_usage_on_node(pod.node, pod, count)
        self.gpu.terminating = {pods[row].key: None for row in rows[leaving[rows]].tolist()}
        evicted = rows[table.exceptions.mask_where(_is_evicted)[rows]]
        self.evicted = {pods[row].key: None for row in evicted.tolist()}
        assumed = rows[table.exceptions.mask_where(lambda exceptions: exceptions.assumed is not None)[rows]]
        self.assumed = {pods[row].key: None for row in assumed.tolist()}
        for row in rows[table.specs.mask_where(lambda spec: spec.volumes is not None)[rows]].tolist():
            self._add_claims(pods[row], PodStage.BOUND)

    def _load_bound_members(self, pods: Sequence[Pod], table: PodColumns, rows: Rows) -> None:
        for row, keys in group_rows_by(rows, table.groups.value_indexes, table.keys):
            group = pods[row].group
            assert group is not None
            self.members[group] = Members(bound=dict.fromkeys(keys))

    def _add_usage_on_node(self, node: str, pod: Pod, count: int) -> None:
        spec = pod.spec
        self.nodes.add_pods(node, self.shape_of(pod), self.affinity_peer_of(pod), count)
        self.gpu.update_gpu_usage(node, pod, count, self.gpus_of)
        self.daemons.mark_node_changed(node)
        self.bound_priorities[spec.priority] = self.bound_priorities.get(spec.priority, 0) + count

    def _add_pending(self, waiting: EntityPendingPods, pod: Pod) -> None:
        waiting.pending = self._insert_by_arrival(waiting.pending, pod)
        waiting.gpus += self.gpus_of(pod)
        if pod.spec.gates:
            waiting.gated = self._insert_by_arrival(waiting.gated, pod)
        if pod.deletion is not None:
            waiting.terminating += 1

    def _add_pending_to_entity(self, pod: Pod) -> None:
        """Add a pending Pod of a nested group to the pending Pods of its whole group tree."""
        name = self.entity_name(pod)
        if not name.startswith(POD_GROUP):
            self._add_pending(self._pending_by_entity.setdefault(name, EntityPendingPods()), pod)

    def _insert_by_arrival(self, keys: Keys, pod: Pod) -> Keys:
        """Return `keys` with `pod`, in the order in which the Pods were created."""
        newest = next(reversed(keys), None)
        keys = with_key(keys, pod.key)
        if newest is not None and self.pods[newest].arrival > pod.arrival:
            return dict.fromkeys(sorted(keys, key=lambda key: self.pods[key].arrival))
        return keys

    def remove_pod(self, pod: Pod) -> None:
        """Take `pod` out of the counts of its group and node. Call this before changing its fields."""
        stage = self.stage_of(pod)
        if stage is PodStage.ENDED:
            return
        if pod.spec.volumes is not None or pod.spec.entries:
            self._remove_claims(pod, stage)
        if stage is PodStage.BOUND:
            assert pod.node is not None
            self.assumed.pop(pod.key, None)
            spec = pod.spec
            self.nodes.remove_pod(pod.node, self.shape_of(pod), self.affinity_peer_of(pod))
            self.gpu.update_gpu_usage(pod.node, pod, -1, self.gpus_of)
            left = self.bound_priorities[spec.priority] - 1
            if left:
                self.bound_priorities[spec.priority] = left
            else:
                del self.bound_priorities[spec.priority]
            self.evicted.pop(pod.key, None)
            self.daemons.mark_node_changed(pod.node)
        elif stage is PodStage.FOREIGN:
            self.daemons.remove(pod)
        self._forget_nomination(pod)
        if pod.group is not None:
            members = self.members[pod.group]
            if stage is PodStage.PENDING:
                self._remove_pending(members, pod)
            else:
                members.remove(stage, pod.key)
            if not (members.bound or members.pending or members.foreign):
                del self.members[pod.group]
            if not self.forest.has_no_parent(pod.group):
                if stage is PodStage.PENDING:
                    self._remove_pending_from_entity(pod)
                self.forest.refresh_readiness(pod.group)
        if pod.key in self.gpu_claims.pods:
            self.gpu_claims.remove(pod.key)

    def _remove_pending(self, waiting: EntityPendingPods, pod: Pod) -> None:
        waiting.pending = without_key(waiting.pending, pod.key)
        if waiting.gated:
            waiting.gated = without_key(waiting.gated, pod.key)
        waiting.gpus -= self.gpus_of(pod)
        if pod.deletion is not None:
            waiting.terminating -= 1

    def _remove_pending_from_entity(self, pod: Pod) -> None:
        name = self.entity_name(pod)
        if (waiting := self._pending_by_entity.get(name)) is not None:
            self._remove_pending(waiting, pod)
            if not waiting.pending:
                del self._pending_by_entity[name]

    def groups_of_kind(self, kind: str) -> dict[str, Group]:
        return self.groups if kind == POD_GROUP else self.composites

    def group_of(self, subject: str) -> Group | None:
        kind, _, key = subject.partition("/")
        return self.groups_of_kind(kind).get(key)

    def leaf_group_keys(self, kind: str, key: str) -> list[str]:
        """Return the keys of the PodGroups at or below a group. The group itself need not exist."""
        return [key] if kind == POD_GROUP else [leaf.key for leaf in self.forest.leaves(key)]

    def bound_pods(self) -> Iterator[Pod]:
        """Yield the Pods that are on nodes and have not ended. It scans all Pods."""
        return (pod for pod in self.pods.values() if pod.node is not None and not pod.terminal)

    def bound_pods_by_node(self) -> dict[str, list[Pod]]:
        """Return `bound_pods` by node name. Unlike `pods_by_node`, it has their order and builds no index."""
        found: dict[str, list[Pod]] = {}
        for pod in self.bound_pods():
            found.setdefault(str(pod.node), []).append(pod)
        return found

    def bound_pods_below(self, kind: str, key: str) -> list[Pod]:
        """The Pods of a PodGroup, or of all PodGroups below a composite, that are on nodes, oldest first."""
        leaves = self.leaf_group_keys(kind, key)
        bound = [self.pods[pod] for leaf in leaves for pod in self.members_of(leaf).bound]
        return sorted(bound, key=lambda pod: pod.arrival)

    def other_schedulers_pods(self, root: Group) -> list[Pod]:
        """The Pods below `root` that wait for another scheduler, oldest first."""
        leaves = self.leaf_group_keys(root.kind, root.key)
        others = [self.pods[pod] for leaf in leaves for pod in self.members_of(leaf).foreign]
        return sorted(others, key=lambda pod: pod.arrival)

    def member_counts(self) -> MemberCounts:
        return MemberCounts(self.pods, self.members, self.gpu, self.absent)

    def count_missing_pods(self, group: Group) -> int:
        """Return how many more Pods must be placed, at least, for `group` to reach its minimum."""
        return self.forest.tree(group).count_missing_pods(self.member_counts().placed)

    def is_below_minimum(self, root: Group) -> bool:
        """Whether a gang is partly placed: some of its Pods are on nodes, but fewer than its minimum."""
        return self.has_bound_pods(root) and not self.has_minimum(root)

    def has_bound_pods(self, root: Group) -> bool:
        return any(self.members_of(leaf).bound for leaf in self.leaf_group_keys(root.kind, root.key))

    def has_minimum(self, root: Group, more: Mapping[str, int] = frozendict()) -> bool:
        """Whether enough of a gang's Pods are on nodes to reach its minimum.

        `more` maps PodGroup keys to a positive or negative adjustment of their Pod count.
        """
        placed = self.member_counts().placed
        return self.forest.tree(root).has_minimum(lambda leaf: placed(leaf) + more.get(leaf, 0))

    def has_lasting_minimum(self, root: Group) -> bool:
        """Whether a gang has its minimum without the members that are terminating, or on a deleted node."""
        return self.forest.tree(root).has_minimum(self.member_counts().lasting)

    def put_group(self, group: Group) -> tuple[str, ...]:
        """Add or replace a group; return the names of the entities that this changes."""
        return self._replace_group(group.kind, group.key, group)

    def drop_group(self, kind: str, key: str) -> tuple[str, ...]:
        """Remove a group; return the names of the entities that this changes."""
        return self._replace_group(kind, key, None)

    def _replace_group(self, kind: str, key: str, group: Group | None) -> tuple[str, ...]:
        """Add, replace or remove (None) a group; return the names of the entities that this changes.

        The Pods below it may belong to another entity afterwards, since that is named for the root. So they
        are taken out of their entity before the change, and counted again after it.
        """
        if self._stays_without_parent(kind, key, group):
            self._set_group(kind, key, group)
            return (f"{POD_GROUP}/{key}",)
        leaves = self.leaf_group_keys(kind, key)
        moved = [self.pods[pod] for leaf in leaves for pod in self.members_of(leaf).pending]
        of_these = [*((leaf, POD_GROUP) for leaf in leaves), (key, kind)]
        concerned = dict.fromkeys(self.forest.root_entity_name(*each) for each in of_these)
        for pod in moved:
            self._remove_pending_from_entity(pod)
        self._set_group(kind, key, group)
        for pod in moved:
            self._add_pending_to_entity(pod)
        concerned.update(dict.fromkeys(self.forest.root_entity_name(*each) for each in of_these))
        return tuple(concerned)

    def _stays_without_parent(self, kind: str, key: str, group: Group | None) -> bool:
        """Whether the group is a PodGroup that has no parent, both before and after the change."""
        return (
            kind == POD_GROUP and self.forest.has_no_parent(key) and (group is None or group.parent is None)
        )

    def _set_group(self, kind: str, key: str, group: Group | None) -> None:
        """Add, replace or remove (None) a group, without moving its Pods between queue entities."""
        groups = self.groups_of_kind(kind)
        before = groups.get(key)
        if group is not None:
            groups[key] = group
            self._count_group_priority(group, 1)
        else:
            del groups[key]
        if before is not None:
            self._count_group_priority(before, -1)
            self.forest.drop(before)
        if group is not None:
            self.forest.put(group)
        if kind == POD_GROUP and key in self.members:
            for pod in map(self.pods.__getitem__, self.members[key].pending):
                if pod.spec.entries:
                    self.recheck_claims(pod)

    def load_groups(self, groups: Sequence[Group]) -> None:
        """Add all groups of a snapshot to a State that has no Pods yet: the same as `put_group` for each."""
        for group in groups:
            self.groups_of_kind(group.kind)[group.key] = group
            if group.kind == COMPOSITE or group.parent is not None:  # no other can matter to the forest yet
                self.forest.put(group)
        self.group_priorities = dict(Counter(group.priority for group in groups))

    def _count_group_priority(self, group: Group, step: int) -> None:
        count = self.group_priorities.pop(group.priority, 0) + step
        if count:
            self.group_priorities[group.priority] = count

    def members_of(self, group: str) -> Members:
        return self.members.get(group) or Members()

    def pending_record_of(self, name: str) -> EntityPendingPods:
        """Return the record of pending Pods for the queue entity of a group or a group tree."""
        kind, _, key = name.partition("/")
        if kind != POD_GROUP:
            return self._pending_by_entity.get(name) or EntityPendingPods()
        whole = self.forest.has_no_parent(key) or self.forest.root_entity_name(key) == name
        return self.members_of(key) if whole else EntityPendingPods()

    def entity_name_and_pending(self, group: str) -> tuple[str, EntityPendingPods]:
        """The name of the entity to which pending Pods of `group` belong, and all of its pending Pods."""
        if self.forest.has_no_parent(group):
            return f"{POD_GROUP}/{group}", self.members.get(group) or EntityPendingPods()
        name = self.forest.root_entity_name(group)
        return name, self.pending_record_of(name)

    def pending_pods_of(self, entity: Entity) -> Iterator[Pod]:
        """The pending Pods of `entity`, oldest first, including Pods that are being deleted."""
        if entity.is_pod:
            yield self.pods[entity.key]
        else:
            for key in self.pending_record_of(entity.name).pending:
                yield self.pods[key]

    def chain_to_root(self, group: str) -> ParentChain:
        """The chain from the PodGroup `group`, which need not exist, up to the root of its tree."""
        return self.forest.ancestor_chain(POD_GROUP, group)

    def tree_of(self, entity: Entity) -> Tree:
        """The tree of groups that `entity` stands for; its root must exist."""
        root = self.group_of(entity.name)
        assert root is not None, f"{entity.name} has no root"
        return self.forest.tree(root)

    def entity_name(self, pod: Pod) -> str:
        """The name of the entity to which `pod` belongs while it is pending."""
        return pod.subject if pod.group is None else self.forest.root_entity_name(pod.group)

    def entity_of(self, pod: Pod) -> Entity | None:
        """The entity to which `pod` belongs; None if it is not pending."""
        if self.stage_of(pod) is not PodStage.PENDING:
            return None
        return self.queue.entities.get(self.entity_name(pod))

    def entity_of_group(self, kind: str, key: str) -> Entity | None:
        """The entity of the pending Pods below a group; None if there are none."""
        waiting = (leaf for leaf in self.leaf_group_keys(kind, key) if self.members_of(leaf).pending)
        leaf = next(waiting, None)
        return None if leaf is None else self.queue.entities[self.forest.root_entity_name(leaf)]

    def lane_of(self, pod: Pod, now: int) -> Lane | None:
        """Return the Pod's queue state (active, backoff, …) at `now`; None if it is not pending."""
        entity = self.entity_of(pod)
        return None if entity is None else self.queue.lane_of(entity, now)

    def writable_pod(self, key: str) -> Pod:
        """Return a Pod that is safe to modify, copying it first if a forked State shares it."""
        if self.own_pods is not None and key not in self.own_pods:
            self.own_pods.add(key)
            self.pods[key] = copy(self.pods[key])
        return self.pods[key]

    def fork(self, *, share_pods: bool = True) -> State:
        """Return an independent copy of the State: later changes to one do not affect the other.

        With `share_pods`, Pods are copied on write (`writable_pod`). Without it, all Pods are copied at once,
        and the original State is not modified.
        """
        other = copy(self)
        if share_pods:
            other.pods, other.own_pods, self.own_pods = self.pods.copy(), set(), set()
        else:
            other.pods, other.own_pods = copy_records(self.pods), None
        other.groups, other.composites = copy_records(self.groups), copy_records(self.composites)
        other.members, other._pending_by_entity = (
            copy_records(self.members),
            copy_records(self._pending_by_entity),
        )
        for waiting in (*other.members.values(), *other._pending_by_entity.values()):
            waiting.unshare_keys()
        other.forest = self.forest.copy_for(other.groups, other.composites, other.members)
        other.nodes, other.node_records = self.nodes.copy(), self.node_records.copy()
        other.other_objects = {kind: copy_records(objects) for kind, objects in self.other_objects.items()}
        other.read_objects = {kind: objects.copy() for kind, objects in self.read_objects.items()}
        other.claims, other.specs = self.claims.copy(), SpecCache()
        other.listed, other.absent, other.budgets = (
            self.listed.copy(),
            self.absent.copy(),
            self.budgets.copy(),
        )
        other.gpu_claims, other.gpu = self.gpu_claims.copy(), self.gpu.copy()
        other.queue = self.queue.copy(other.gpu.queue_index)
        other.priority_classes = self.priority_classes.copy()
        other.bound_priorities = self.bound_priorities.copy()
        other.group_priorities = self.group_priorities.copy()
        other.deleting_groups, other.assumed = self.deleting_groups.copy(), self.assumed.copy()
        other.nominated, other.evicted = self.nominated.copy(), self.evicted.copy()
        other.nominated_to = self.nominated_to.copy()
        other.daemons = self.daemons.copy()
        other._remembered, other._time_limits = {}, None
        return other


def _is_not_none(key: str | None) -> bool:
    return key is not None


def _is_terminating(exceptions: RarePodFields) -> bool:
    return exceptions.deletion is not None


def _is_evicted(exceptions: RarePodFields) -> bool:
    return exceptions.disruption is not None
