"""Kueue's cohorts and ClusterQueues with their figures, from the model of its quota."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.state.state import State
from ganger.history.read_object_changes import job_of_workload
from ganger.interpreting.quota.answers import QueueStop
from ganger.interpreting.quota.objects import ClusterQueue, FlavorResource, KueueWorkload, QuotaNode
from ganger.interpreting.quota.tree import QuotaTree
from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.quota.listing import (
    QueuesOfSystem,
    QuotaFigures,
    QuotaJob,
    QuotaQueue,
    quota_amount,
    quota_figures,
)
from ganger.why.case.case import NO_JOB, Case
from ganger.why.case.kueue.dead_workloads import DeadWorkload, dead_workloads
from ganger.worker.cluster_view import ClusterView


def kueue_queues(cluster: ClusterView, state: State, now: int) -> QueuesOfSystem:
    """List Kueue's ClusterQueues and cohorts. A cohort's totals include quota that is not lent out."""
    reading = kueue_reading(state)
    dead = dead_workloads(Case(cluster, state, now, NO_JOB))
    listed = _KueueListing(state, QuotaTree(reading.objects), dead)
    unread = (
        f"{node.kind} {node.name} has status.effectiveQuotas, which were not read, so its spec is shown."
        for node in reading.with_effective_quotas
    )
    notes = dict.fromkeys((*map(_invalid_object_note, reading.faults), *unread, *listed.notes()))
    return QueuesOfSystem(tuple(map(listed.build_queue, listed.tree.nodes)), tuple(notes))


class _KueueListing:
    """Collects each ClusterQueue's jobs, and sums quota and usage up the cohort tree."""

    def __init__(self, state: State, tree: QuotaTree, dead: Mapping[str, DeadWorkload]) -> None:
        self._dead = dead
        self.tree, self._state, self._objects = tree, state, tree.objects
        self._nominal: dict[QuotaNode, Counter[FlavorResource]] = defaultdict(Counter)
        self._used: dict[QuotaNode, Counter[FlavorResource]] = defaultdict(Counter)
        self._waiting: dict[QuotaNode, Counter[FlavorResource]] = defaultdict(Counter)
        self._holders: dict[QuotaNode, list[QuotaJob]] = defaultdict(list)
        self._waiters: dict[QuotaNode, list[QuotaJob]] = defaultdict(list)
        self._namespaces: dict[QuotaNode, set[str]] = defaultdict(set)
        self._without_queue = 0
        for node in tree.nodes:
            self._add_to_node_and_ancestors(
                self._nominal,
                node,
                {pair: tree.nominal_quota(node, pair) for pair in tree.flavor_resources(node)},
            )
        for local in self._objects.local_queues.values():
            self._namespaces[QuotaNode("ClusterQueue", local.cluster_queue)].add(local.namespace)
        for workload in sorted(self._objects.workloads.values(), key=_workload_sort_key):
            if not workload.finished and (workload.reservation or workload.active):
                self._add_workload(workload)

    def build_queue(self, node: QuotaNode) -> QuotaQueue:
        parent, spec = self.tree.parent(node), self._objects.cluster_queues.get(node.name)
        pairs = sorted(
            {*self._nominal[node], *self._used[node], *self._waiting[node]}, key=_flavor_resource_sort_key
        )
        return QuotaQueue(
            system="Kueue",
            kind=node.kind,
            name=node.name,
            parent=None if parent is None else parent.name,
            parent_kind=None if parent is None else parent.kind,
            figures=()
            if self.tree.cohort_cycle(node)
            else tuple(self._flavor_resource_figures(node, pair) for pair in pairs),
            holders=tuple(self._holders[node]),
            waiters=tuple(self._waiters[node]),
            namespaces=tuple(sorted(self._namespaces[node])),
            notes=tuple(self._inactive_queue_notes(spec)) if spec is not None and spec.node == node else (),
        )

    def notes(self) -> Iterator[str]:
        unread, queues = self._objects.unread, self._objects.cluster_queues
        if not queues and "ClusterQueue" in unread:
            if self._objects.local_queues or self._objects.workloads:
                yield "This cluster uses Kueue, but its ClusterQueues were not read."
            return
        for cycle in sorted({tuple(sorted(self.tree.cohort_cycle(node))) for node in self.tree.roots} - {()}):
            names = " and ".join(cycle)
            yield f"The parentName of cohort {names} forms a cycle, so the queues below it have no figures."
        if queues and "Workload" in unread:
            yield (
                "Not all Workloads were read, so USED and WAITING may be too low."
                if self._objects.workloads
                else "No Workload was read, so ganger cannot tell what is used and what is waiting."
            )
        if count := self._without_queue:
            verb = by_count(count, "is", "are")
            workloads = count_noun(count, "Workload")
            yield f"{workloads} {verb} not counted, because the queue is missing or was not read."

    def _add_workload(self, workload: KueueWorkload) -> None:
        reserved = workload.reservation
        local = self._objects.local_queues.get(f"{workload.namespace}/{workload.queue}")
        name = reserved.cluster_queue if reserved else local.cluster_queue if local else ""
        if (queue := self._objects.cluster_queues.get(name)) is None:
            self._without_queue += 1
            return
        amounts = reserved.usage if reserved else _requests_by_flavor(workload, queue)
        self._add_to_node_and_ancestors(self._used if reserved else self._waiting, queue.node, amounts)
        self._namespaces[queue.node].add(workload.namespace)
        dead = self._dead.get(workload.key)
        job = QuotaJob(
            job=job_of_workload(self._state.read_objects[KUEUE_WORKLOAD.name][workload.key]).subject,
            amounts=tuple(
                quota_amount(pair.resource, amounts[pair], pair.flavor)
                for pair in sorted(amounts, key=_flavor_resource_sort_key)
            ),
            since=rfc3339(reserved.since_us if reserved else workload.queue_order_time_us),
            priority=workload.priority,
            stalled=None if dead is None else dead.reason,
        )
        (self._holders if reserved else self._waiters)[queue.node].append(job)

    def _add_to_node_and_ancestors(
        self,
        sums: Mapping[QuotaNode, Counter[FlavorResource]],
        node: QuotaNode,
        more: Mapping[FlavorResource, int],
    ) -> None:
        for each in self.tree.path_to_root(node):
            sums[each].update(more)

    def _flavor_resource_figures(self, node: QuotaNode, pair: FlavorResource) -> QuotaFigures:
        tree, nominal = self.tree, self._nominal[node][pair]
        kept_below = nominal - tree.subtree_quota(node, pair)
        figures = quota_figures(
            pair.resource,
            flavor=pair.flavor,
            quota=nominal if pair.flavor else None,
            limit=tree.potential_available(node, pair) + kept_below if pair.flavor else None,
            used=self._used[node][pair],
            borrowed=0 if tree.parent(node) is None else tree.borrowed(node, pair),
            lent=tree.unused_quota_lent_out(node, pair),
            waiting=self._waiting[node][pair],
        )
        if "Workload" in self._objects.unread and not self._objects.workloads:
            return replace(figures, used=None, borrowed=None, lent=None, waiting=None)
        return figures

    def _inactive_queue_notes(self, queue: ClusterQueue) -> Iterator[str]:
        if queue.stop_policy != "None":
            yield f"It admits no jobs, because its stopPolicy is {queue.stop_policy}."
        if "ResourceFlavor" not in self._objects.unread:
            for flavor in sorted({pair.flavor for pair in queue.quotas} - self._objects.flavors.keys()):
                yield f"It admits no jobs, because ResourceFlavor {flavor} does not exist."


def _invalid_object_note(fault: QueueStop) -> str:
    """Return a warning about an invalid object. All users see it, so namespaced names are omitted."""
    if "/" in fault.name:
        return f"ganger does not understand a {fault.kind}, so figures may be wrong."
    why = ": ".join(filter(None, (fault.field, fault.value)))
    return f"ganger does not understand {fault.kind} {fault.name} ({why}), so figures may be wrong."


def _requests_by_flavor(workload: KueueWorkload, queue: ClusterQueue) -> Counter[FlavorResource]:
    """Sum the Workload's requests. The flavor is empty unless the queue has just one for the resource."""
    flavors = {resource: group.flavors for group in queue.groups for resource in group.resources}
    total = Counter[FlavorResource]()
    for pod_set in workload.pod_sets:
        for resource, amount in {**pod_set.requests, **({PODS: 1} if PODS in flavors else {})}.items():
            offered = flavors.get(resource, ())
            total[FlavorResource(offered[0] if len(offered) == 1 else "", resource)] += amount * pod_set.count
    return +total


def _workload_sort_key(workload: KueueWorkload) -> tuple[int, int, str]:
    """Return a key that sorts Workloads by highest priority, then oldest first."""
    reserved = workload.reservation
    return -workload.priority, reserved.since_us if reserved else workload.queue_order_time_us, workload.key


def _flavor_resource_sort_key(pair: FlavorResource) -> tuple[bool, str, tuple[int, str]]:
    return not pair.flavor, pair.flavor, gpus_first_key(pair.resource)
