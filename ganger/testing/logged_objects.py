"""The objects and the queue of a cluster, read from the manifests and events of its log alone.

This is the judge of `rules.py`, so it uses nothing of the State or of the scheduler. It has no index, and
counts anew for each question. It knows resources, host ports, taints, cordons and node selectors. Where more
than these could matter, it does not claim that a Pod fits. Source: kube-scheduler 1.37.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from fractions import Fraction
from math import isqrt
from typing import Final

from ganger.domain import events as ev
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.times import SECOND
from ganger.testing.lines import manifest_in
from ganger.testing.manifests import Manifest

GROUP_KINDS: Final = ("PodGroup", "CompositePodGroup")
_CLAIM_FIELDS: Final = frozenset({"volumes", "resourceClaims"})
_UNREAD_FIELDS: Final = _CLAIM_FIELDS | {
    *("affinity", "topologySpreadConstraints", "hostNetwork"),
    *("initContainers", "overhead", "resources"),
}
"""The fields of a Pod's spec that can rule out nodes, and that are not read here."""
_CORDON: Final = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
_PORT: Final = "host port "
"""A host port counts as a resource, of which each node has 1."""


@dataclass
class LoggedPod:
    """A Pod that has not ended. `group` is `PodGroup/ns/name`; `arrival` is its first log position."""

    key: str
    group: str | None
    node: str | None
    arrival: int
    created_us: int
    spec: Manifest = field(default_factory=dict)
    requests: Counter[str] = field(default_factory=Counter)
    is_simple: bool = True
    """Whether all that it asks of a node is read here."""
    is_deleting: bool = False
    nominated: str | None = None

    @property
    def scheduler(self) -> str:
        return str(self.spec.get("schedulerName", DEFAULT_SCHEDULER))

    def update_from_spec(self, spec: Manifest) -> None:
        self.spec, self.requests = spec, Counter(pods=1000)
        self.is_simple = not any(map(spec.get, _UNREAD_FIELDS)) and all(
            each.get("operator", "Equal") in ("Equal", "Exists") for each in spec.get("tolerations", ())
        )
        for container in spec["containers"]:
            self.requests.update(_to_milli_units(container.get("resources", {}).get("requests", {})))
            for port in container.get("ports", ()):
                if port.get("hostIP"):
                    self.is_simple = False
                elif port.get("hostPort"):
                    self.requests[f"{_PORT}{port['hostPort']}/{port.get('protocol', 'TCP')}"] = 1000

    def tolerates(self, taint: Manifest) -> bool:
        return any(
            each.get("key") in (None, "", taint["key"])
            and each.get("effect") in (None, "", taint["effect"])
            and (each.get("operator", "Equal") != "Equal" or each.get("value", "") == taint.get("value", ""))
            for each in self.spec.get("tolerations", ())
        )


@dataclass
class LoggedEntity:
    """An entry of the scheduling queue: a single Pod or a root group, with its pending Pods, oldest first.

    `queued_us` is its queue timestamp; None under the policy `gpu`, which has its own order. `backoff_us` has
    the earliest and latest end of its backoff; None unless its last attempt failed.
    """

    uid: str
    queued_us: int | None
    pods: list[LoggedPod] = field(default_factory=list)
    snapshot: int = 0
    refusals: int = 0
    errors: int = 0
    backoff_us: tuple[int, int] | None = None


class LoggedObjects:
    """A simple model of a cluster and its queue, rebuilt from log events to cross-check the scheduler.

    Groups and entities are stored by `Kind/namespace/name`, Pods and nodes by key.
    """

    def __init__(self, events: Iterable[ev.Event] = ()) -> None:
        self.config = ev.SchedulerConfigured()
        self.nodes: dict[str, Manifest] = {}
        self.groups: dict[str, Manifest] = {}
        self.pods: dict[str, LoggedPod] = {}
        self.entities: dict[str, LoggedEntity] = {}
        self._device_classes: set[str] = set()
        self._all_pods: list[LoggedPod] = []
        """Also those that have ended."""
        self._refusing_nodes: set[str] = set()
        for event in events:
            self.read(event)

    # Events

    def read(self, event: ev.Event) -> None:
        payload, manifest = event.payload, manifest_in(event)
        match payload:
            case ev.SchedulerConfigured():
                self.config = payload
            case ev.DeviceClassAdded():
                self._device_classes.add(payload.key)
            case ev.DeviceClassDeleted():
                self._device_classes.remove(payload.key)
            case ev.NodeAdded() | ev.NodeUpdated() if manifest:
                self.nodes[payload.key] = manifest
            case ev.NodeDeleted():
                del self.nodes[payload.key]
            case ev.Added() | ev.Updated() if manifest and ev.kind_of(payload) in GROUP_KINDS:
                self.groups[f"{ev.kind_of(payload)}/{payload.key}"] = manifest
            case ev.Deleted():
                self.groups.pop(f"{ev.kind_of(payload)}/{payload.key}", None)
            case ev.PodAdded():
                group = payload.group and f"PodGroup/{payload.group}"
                self.pods[payload.key] = LoggedPod(payload.key, group, payload.node, event.position, event.at)
                self._all_pods.append(self.pods[payload.key])
                self._update_pod(self.pods[payload.key], manifest)
            case ev.PodUpdated() if pod := self.pods.get(payload.key):
                if ev.only_changes_group(payload):
                    pod.group = payload.group and f"PodGroup/{payload.group}"
                pod.node = payload.node or pod.node
                pod.is_deleting |= payload.deletion is not None
                self._update_pod(pod, manifest or {"status": manifest_in(event, "status")})
            case ev.PodDeleted():
                self.pods.pop(payload.key, None)
            case ev.PodBound() | ev.PodAssumed() if pod := self.pods.get(payload.pod):
                pod.node, pod.nominated = payload.node, None
            case ev.BindingFailed() if pod := self.pods.get(payload.pod):
                pod.node = None
                self._refusing_nodes.add(payload.node)
            case ev.PodNominated() if pod := self.pods.get(payload.pod):
                pod.nominated = payload.node
            case ev.PodEvicted() if pod := self.pods.get(payload.pod):
                pod.is_deleting = True
            case _:
                pass
        self._update_queue(event)

    def _update_pod(self, pod: LoggedPod, manifest: Manifest) -> None:
        if "spec" in manifest:
            pod.update_from_spec(manifest["spec"])
            pod.is_deleting |= "deletionTimestamp" in manifest["metadata"]
        status = manifest.get("status", {})
        pod.nominated = status.get("nominatedNodeName", pod.nominated)
        if status.get("phase") in ("Succeeded", "Failed"):
            del self.pods[pod.key]

    def _update_queue(self, event: ev.Event) -> None:
        # 1. An entity lives as long as it has pending Pods, and its root is the same object.
        before, self.entities = self.entities, {}
        for pod in filter(self.is_pending, self.pods.values()):
            if (name := self.root_entity_of(pod)) is None:
                continue
            if name not in self.entities:
                uid = self.groups[name]["metadata"]["uid"] if pod.group else str(pod.arrival)
                entity = before[name] if name in before and before[name].uid == uid else None
                self.entities[name] = entity = entity or LoggedEntity(uid, event.at)
                entity.pods = []
            self.entities[name].pods.append(pod)
        # 2. Attempts and bindings change its place in the queue.
        match payload := event.payload:
            case ev.GroupAttempted() if entity := self.entities.get(payload.entity):
                entity.snapshot = payload.snapshot
                self._update_backoff_for_outcome(entity, payload.outcome, payload.at)
            case ev.BindingFailed() if entity := self._entity_of_pod(payload.pod):
                self._update_backoff_for_outcome(entity, "error", event.at)
            case ev.PodBound() | ev.PodAssumed() if entity := self._entity_of_pod(payload.pod):
                if entity.pods[0].arrival > entity.snapshot and type(payload) is not ev.BindingCompleted:
                    entity.queued_us = entity.pods[0].created_us
            case _:
                pass
        for entity in self.entities.values() if self.config.gpu else ():
            entity.queued_us = None

    def _entity_of_pod(self, key: str) -> LoggedEntity | None:
        return self.entities.get(self.root_entity_of(self.pods[key]) or "") if key in self.pods else None

    def _update_backoff_for_outcome(self, entity: LoggedEntity, outcome: str, at: int) -> None:
        if outcome == "scheduled":
            entity.refusals, entity.errors, entity.backoff_us = 0, 0, None
            return
        entity.refusals += outcome != "error"
        entity.errors = entity.errors + 1 if outcome == "error" else 0
        doubled = self.config.initial_backoff_us << (entity.errors or entity.refusals) - 1
        first, last = (
            (at + min(doubled, isqrt(self.config.max_backoff_us**2 * pods))) // SECOND * SECOND + SECOND
            for pods in (1, len(entity.pods))
        )
        entity.queued_us, entity.backoff_us = at, (at if self.config.gpu else first, last)

    def is_pending(self, pod: LoggedPod) -> bool:
        return pod.node is None and pod.scheduler in self.config.scheduler_names

    # Groups

    def group_and_ancestors(self, group: str | None) -> list[str]:
        """Return `group` and the groups above it, the root last; empty if the tree has no root."""
        chain: list[str] = []
        while group is not None:
            if group not in self.groups or group in chain:
                return []
            chain.append(group)
            group = self._parent_of(group)
        return chain

    def _parent_of(self, group: str) -> str | None:
        name = self.groups[group]["spec"].get("parentCompositePodGroupName")
        return f"CompositePodGroup/{group.split('/')[1]}/{name}" if name else None

    def root_entity_of(self, pod: LoggedPod) -> str | None:
        """Return `Kind/namespace/name` of the Pod's root group, or of a lone Pod; None without a root."""
        return (
            f"Pod/{pod.key}"
            if pod.group is None
            else next(reversed(self.group_and_ancestors(pod.group)), None)
        )

    def spec_of(self, entity: str) -> Manifest:
        return self.groups[entity]["spec"] if entity in self.groups else self.entities[entity].pods[0].spec

    def min_member_count(self, group: str) -> int:
        gang = self.groups[group]["spec"]["schedulingPolicy"].get("gang", {})
        return int(gang.get("minCount", gang.get("minGroupCount", 1)))

    def count_members(self, group: str, *, on_nodes: bool) -> int:
        """Count a group's members as kube-scheduler does, with those that are terminating."""
        return self._count(group, lambda pod: pod.node is not None or (not on_nodes and self.is_pending(pod)))

    def count_towards_minimum(self, group: str, counts: Callable[[LoggedPod], object]) -> int:
        """Count a group's members by the Pods that `counts` accepts. Under `gpu`, lost ones are left out."""
        return self._count(group, lambda pod: counts(pod) and not (self.config.gpu and self._is_lost(pod)))

    def _is_lost(self, pod: LoggedPod) -> bool:
        return pod.is_deleting or (pod.node is not None and pod.node not in self.nodes)

    def _count(self, group: str, counts: Callable[[LoggedPod], object]) -> int:
        """Count a PodGroup's Pods, or a CompositePodGroup's children that reach their own minimum."""
        if group.startswith("PodGroup/"):
            return sum(1 for pod in self.pods.values() if pod.group == group and counts(pod))
        children = (each for each in self.groups if self._parent_of(each) == group)
        return sum(self._count(each, counts) >= self.min_member_count(each) for each in children)

    def lacks_members(self, group: str) -> bool:
        """Whether a group would stay below its minimum even if all its pending Pods got nodes."""
        count = self.count_towards_minimum(group, lambda pod: pod.node or self.is_pending(pod))
        return count < self.min_member_count(group)

    def gate_reason(self, name: str) -> str | None:
        """Return why a queued Pod or group may not be scheduled yet; None if nothing blocks it."""
        if (entity := self.entities.get(name)) is None:
            return "it has no pending Pod, or its tree has no root"
        for pod in entity.pods:
            if pod.spec.get("schedulingGates"):
                return f"Pod {pod.key} has scheduling gates"
        if all(pod.is_deleting for pod in entity.pods):
            return "all of its pending Pods are being deleted"
        if name in self.groups and (
            count := self.count_members(name, on_nodes=False)
        ) < self.min_member_count(name):
            return f"it has {count} of the {self.min_member_count(name)} members that it needs"
        return None

    def is_due_for_attempt(self, name: str, now: int) -> bool:
        """Whether a queued Pod or group is certainly due for scheduling: new, or overdue for a retry."""
        entity = self.entities[name]
        if self.gate_reason(name) or any(pod.spec.get(each) for pod in entity.pods for each in _CLAIM_FIELDS):
            return False
        if name in self.groups and self.lacks_members(name):
            return False
        if entity.backoff_us is None:
            return True
        has_new_pod = entity.pods[-1].arrival > entity.snapshot
        return now >= entity.backoff_us[1] and (has_new_pod or self.certainly_fits(name))

    # Nodes

    def node_rejection_reason(self, pod: LoggedPod, node: str) -> str | None:
        """Return why `pod` may not run on `node`, however empty the node is; None if it may."""
        if node not in self.nodes:
            return "the node does not exist"
        spec, labels = self.nodes[node].get("spec", {}), self.nodes[node]["metadata"].get("labels", {})
        off = self.config.profile_of(pod.scheduler).disabled_filters
        if "NodeUnschedulable" not in off and spec.get("unschedulable") and not pod.tolerates(_CORDON):
            return "the node is cordoned"
        for taint in () if "TaintToleration" in off else spec.get("taints", ()):
            if taint["effect"] != "PreferNoSchedule" and not pod.tolerates(taint):
                return f"the Pod does not tolerate the taint {taint['key']}"
        if "NodeAffinity" not in off and not pod.spec.get("nodeSelector", {}).items() <= labels.items():
            return "the node does not match the Pod's nodeSelector"
        return None

    def request_and_free_by_resource(
        self, pod: LoggedPod, node: str, others: Iterable[LoggedPod]
    ) -> Iterator[tuple[str, Fraction, Fraction]]:
        """Yield (resource, the Pod's request, the amount free on the node) for each checked resource."""
        off = self.config.profile_of(pod.scheduler).disabled_filters
        allocatable = _to_milli_units(self.nodes[node].get("status", {}).get("allocatable", {}))
        used = sum((each.requests for each in others), Counter[str]())
        for name, request in (+pod.requests).items():
            is_port = name.startswith(_PORT)
            may_be_device = self._device_classes and not is_port and not allocatable.get(name)
            if ("NodePorts" if is_port else "NodeResourcesFit") not in off and not may_be_device:
                free = (1000 if is_port else allocatable.get(name, 0)) - used[name]
                yield name, Fraction(request, 1000), Fraction(free, 1000)

    def certainly_fits(self, name: str, *, by_preemption: bool = False) -> bool:
        """Whether an ungated Pod or group is sure to get Pods bound by an attempt, whatever the scores.

        False if its Pods differ, or if a plugin, reservation or unmodelled field could reject a node. With
        `by_preemption`, lower-priority Pods without a group count as evicted. Under the policy `gpu`, it is
        only sure for a PodGroup that replaces a terminating member on nodes of its own.
        """
        pods = [pod for pod in self.entities[name].pods if not pod.is_deleting]
        first, groups = (
            pods[0],
            [each for each in self.groups if self.group_and_ancestors(each)[-1:] == [name]],
        )
        members = [pod for pod in self.pods.values() if self.root_entity_of(pod) == name]
        others = [pod for pod in self.pods.values() if pod.node or (pod.nominated and pod not in pods)]
        specs = [*(self.groups[each]["spec"] for each in groups), *(pod.spec for pod in members)]
        replaces_a_member = (
            name.startswith("PodGroup/")
            and any(pod.is_deleting for pod in members)
            and all(pod.node in self.nodes for pod in members if pod.node)
        )
        if (
            (self.config.gpu and (by_preemption or not replaces_a_member))
            or self._device_classes
            or self.config.profile_of(first.scheduler).added_filters
            or not all(pod.is_simple for pod in (*pods, *others))
            or any(_scheduling_demands(pod) != _scheduling_demands(first) for pod in pods)
            or any(pod.scheduler != first.scheduler for pod in members)
            or any(pod.node is None and pod.is_deleting for pod in members)
            or len({(priority_in(each), may_preempt(each)) for each in specs}) > 1
            or any(each.get("schedulingConstraints") or each.get("resourceClaims") for each in specs)
            or any(len(self.group_and_ancestors(each)) > 4 for each in groups)
            or any(map(self.lacks_members, groups))
        ):
            return False
        if by_preemption and may_preempt(first.spec) and not any(pod.nominated for pod in pods):
            lower = (pod for pod in others if priority_in(pod.spec) < priority_in(first.spec))
            victims = {pod.key for pod in lower if pod.node and not (pod.group or pod.is_deleting)}
            others = [pod for pod in others if pod.key not in victims]
        needed = len(pods)
        if name.startswith("PodGroup/"):
            running = self.count_towards_minimum(name, lambda pod: pod.node)
            needed = max(self.min_member_count(name) - running, 1)
        nodes = [each for each in self.nodes if not self.config.gpu or self._is_own_node(name, each)]
        for node in (each for each in nodes if not self.node_rejection_reason(first, each)):
            limits = self.request_and_free_by_resource(
                first, node, (pod for pod in others if (pod.node or pod.nominated) == node)
            )
            needed -= min((max(free // request, 0) for _, request, free in limits), default=len(pods))
        return needed <= 0

    def _is_own_node(self, group: str, node: str) -> bool:
        """Whether the policy `gpu` can neither reserve `node` for another job than `group`, nor avoid it."""
        others = (pod for pod in self._all_pods if pod.group != group)
        return node not in self._refusing_nodes and all(
            self.node_rejection_reason(pod, node)
            for pod in others
            if pod.scheduler in self.config.scheduler_names
        )


def priority_in(spec: Manifest) -> int:
    return int(spec.get("priority", 0))


def may_preempt(spec: Manifest) -> bool:
    return spec.get("preemptionPolicy") != "Never"


def _scheduling_demands(pod: LoggedPod) -> object:
    return pod.requests, pod.spec.get("nodeSelector"), pod.spec.get("tolerations")


def _to_milli_units(quantities: Manifest) -> dict[str, int]:
    return {name: int(parse_quantity(each) * 1000) for name, each in quantities.items()}
