"""Reads the queues of Volcano or KAI, and the gangs in them, from a State."""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, ClassVar

from ganger.domain.objects import Group, Pod
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State
from ganger.interpreting.quota.gang_queues import (
    ByResource,
    GangQueue,
    GangQueues,
    QueuedGang,
    sum_by_resource,
)
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind
from ganger.interpreting.workloads.read_scope import lacks_other_namespaces
from ganger.interpreting.workloads.trimming.declaration import ReadKind


class GangQueueReader(ABC):
    """Reads the Queues and PodGroups of one system, Volcano or KAI, from a State."""

    system: ClassVar[str]
    queue_kind: ClassVar[ReadKind]
    group_kind: ClassVar[ReadKind]
    own_gates: ClassVar[tuple[str, ...]] = ()
    """The scheduling gates that its scheduler lifts itself."""

    def __init__(self) -> None:
        self.read = once_per_state(self._read_queues_and_gangs)
        """All queues and gangs. They are read once for a State, however many jobs are asked about."""

    @abstractmethod
    def parse_queue(self, manifest: Mapping[str, Any]) -> GangQueue:
        """Parse the manifest of a Queue. Raise ValueError if a field is wrong."""

    @abstractmethod
    def with_pod_group_fields(
        self, state: State, gang: QueuedGang, manifest: Mapping[str, Any]
    ) -> QueuedGang:
        """Return a copy of the gang, completed with the scheduler-specific fields of its PodGroup."""

    def counted_requests(
        self, state: State, pods: Sequence[Pod], manifests_at: ManifestsAt
    ) -> tuple[dict[str, ByResource], bool]:
        """Return each Pod's requests as its queue counts them, and whether some amounts are unknown."""
        return {pod.key: {name: int(n) for name, n in pod.spec.shape.requests} for pod in pods}, False

    def _read_queues_and_gangs(self, state: State, manifests_at: ManifestsAt) -> GangQueues:
        queues, problems, is_partial = {}, {}, lacks_other_namespaces(state)
        for manifest in manifests_of_kind(state, self.queue_kind):
            try:
                queue = self.parse_queue(manifest)
                queues[queue.name] = queue if is_partial else queue._replace(reported={})
            except ValueError as error:
                problems[manifest["metadata"]["name"]] = str(error)
        groups = (*state.groups.values(), *state.composites.values())
        roots = {each.uid: each for each in groups if each.foreign and each.parent is None}
        gangs = {
            root.uid: self.with_pod_group_fields(
                state, self._build_queued_gang(state, root, manifest, manifests_at), manifest
            )
            for manifest in manifests_of_kind(state, self.group_kind)
            if (root := roots.get(manifest["metadata"]["uid"])) is not None
        }
        seen = {pod.namespace for pod in state.pods.values()} if is_partial else set()
        for uid, gang in gangs.items():
            if is_partial and roots[uid].key.partition("/")[0] not in seen:
                gangs[uid] = gang._replace(is_abandoned=False)  # its Pods were not read
        nodes = [state.nodes.facts(name).allocatable for name in state.nodes.names()]
        cluster = sum_by_resource({name: int(amount) for name, amount in each.items()} for each in nodes)
        return GangQueues(queues, gangs, cluster if nodes and not state.absent else None, problems)

    def _build_queued_gang(
        self, state: State, root: Group, manifest: Mapping[str, Any], manifests_at: ManifestsAt
    ) -> QueuedGang:
        leaves = state.leaf_group_keys(root.kind, root.key)
        bound = state.bound_pods_below(root.kind, root.key)
        pending = [pod for key in leaves for pod in pending_pods_of(state, key)]
        requests, is_uncounted = self.counted_requests(state, [*bound, *pending], manifests_at)
        step = list(_pods_needed_for_minimum(state, state.forest.tree(root))) or pending[:1]
        metadata = manifest["metadata"]
        owner = next(iter(metadata.get("ownerReferences") or ()), {"kind": "PodGroup", **metadata})
        return QueuedGang(
            root.uid,
            f"{owner['kind']}/{metadata['namespace']}/{owner['name']}",
            str(manifest.get("spec", {}).get("queue") or ""),
            min((pod.started_us or pod.created_us for pod in bound), default=root.created_us),
            root.priority,
            allocated=sum_by_resource(requests[pod.key] for pod in bound),
            pending=sum_by_resource(requests[pod.key] for pod in pending),
            step=sum_by_resource(requests[pod.key] for pod in step),
            gated=sum_by_resource(
                requests[pod.key] for pod in pending if pod.spec.gates not in ((), self.own_gates)
            ),
            is_abandoned=not (bound or pending or metadata.get("ownerReferences")),
            needed=tuple(pod.key for pod in step),
            bound=tuple((key, requests[key]) for key in sorted((pod.key for pod in bound), reverse=True)),
            surplus=max(len(bound) - root.min_count, 0) if leaves == [root.key] else 0,
            is_uncounted=is_uncounted,
        )


def pending_pods_of(state: State, group: str) -> list[Pod]:
    members = state.members_of(group)
    return [state.pods[key] for key in sorted((*members.pending, *members.foreign))]


def _pods_needed_for_minimum(state: State, tree: Tree) -> Iterator[Pod]:
    """Yield the pending Pods a group needs to reach its minimum. Prefer subgroups that need the fewest."""
    group = tree.group
    if tree.children:
        for pods in sorted((list(_pods_needed_for_minimum(state, each)) for each in tree.children), key=len)[
            : group.min_count
        ]:
            yield from pods
    else:
        yield from pending_pods_of(state, group.key)[: state.count_missing_pods(group)]
