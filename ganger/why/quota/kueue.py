"""Kueue's cohorts and ClusterQueues with their figures, from the model of its quota."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from ganger.domain.kube.readable_amounts import scarce_first
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.quota.answers import QueueStop
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair, QuotaNode
from ganger.domain.quota.tree import QuotaTree
from ganger.domain.state.state import State
from ganger.domain.workloads.queues.kueue.reading import kueue_reading
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.history.read_changes import job_of_workload
from ganger.why.quota.listing import (
    QueuesOfSystem,
    QuotaFigures,
    QuotaJob,
    QuotaQueue,
    quota_amount,
    quota_figures,
)


def kueue_queues(state: State) -> QueuesOfSystem:
    """A cohort has the sums of all that is below it, also of what its members do not lend."""
    reading = kueue_reading(state)
    listed = _KueueListing(state, QuotaTree(reading.objects))
    notes = dict.fromkeys((*map(_not_understood, reading.faults), *listed.notes()))
    return QueuesOfSystem(tuple(map(listed.queue, listed.tree.nodes)), tuple(notes))


class _KueueListing:
    """The jobs of each ClusterQueue, and the sums of each node with all below it."""

    def __init__(self, state: State, tree: QuotaTree) -> None:
        self.tree, self._state, self._objects = tree, state, tree.objects
        self._nominal: dict[QuotaNode, Counter[Pair]] = defaultdict(Counter)
        self._used: dict[QuotaNode, Counter[Pair]] = defaultdict(Counter)
        self._waiting: dict[QuotaNode, Counter[Pair]] = defaultdict(Counter)
        self._holders: dict[QuotaNode, list[QuotaJob]] = defaultdict(list)
        self._waiters: dict[QuotaNode, list[QuotaJob]] = defaultdict(list)
        self._namespaces: dict[QuotaNode, set[str]] = defaultdict(set)
        self._without_queue = 0
        for node in tree.nodes:
            self._count(self._nominal, node, {pair: tree.nominal(node, pair) for pair in tree.pairs(node)})
        for local in self._objects.local_queues.values():
            self._namespaces[QuotaNode("ClusterQueue", local.cluster_queue)].add(local.namespace)
        for workload in sorted(self._objects.workloads.values(), key=_turn):
            if not workload.finished and (workload.reservation or workload.active):
                self._add(workload)

    def queue(self, node: QuotaNode) -> QuotaQueue:
        parent, spec = self.tree.parent(node), self._objects.cluster_queues.get(node.name)
        pairs = sorted({*self._nominal[node], *self._used[node], *self._waiting[node]}, key=_scarce_first)
        return QuotaQueue(
            system="Kueue",
            kind=node.kind,
            name=node.name,
            parent=None if parent is None else parent.name,
            parent_kind=None if parent is None else parent.kind,
            figures=() if self.tree.cycle(node) else tuple(self._figures(node, pair) for pair in pairs),
            holders=tuple(self._holders[node]),
            waiters=tuple(self._waiters[node]),
            namespaces=tuple(sorted(self._namespaces[node])),
            notes=tuple(self._notes_of(spec)) if spec is not None and spec.node == node else (),
        )

    def notes(self) -> Iterator[str]:
        unread, queues = self._objects.unread, self._objects.cluster_queues
        if not queues and "ClusterQueue" in unread:
            if self._objects.local_queues or self._objects.workloads:
                yield "This cluster uses Kueue, but its ClusterQueues were not read."
            return
        for cycle in sorted({tuple(sorted(self.tree.cycle(node))) for node in self.tree.roots} - {()}):
            names = " and ".join(cycle)
            yield f"A cycle of parentName has cohort {names}. There are no figures below it."
        if queues and "Workload" in unread:
            yield (
                "Not all Workloads were read, so more can be used or wait."
                if self._objects.workloads
                else "No Workload was read, so ganger cannot tell what is used and what waits."
            )
        if count := self._without_queue:
            verb = number_of(count, "is", "are")
            yield f"{so_many(count, 'Workload')} {verb} not counted: the queue is missing or was not read."

    def _add(self, workload: KueueWorkload) -> None:
        held = workload.reservation
        local = self._objects.local_queues.get(f"{workload.namespace}/{workload.queue}")
        name = held.cluster_queue if held else local.cluster_queue if local else ""
        if (queue := self._objects.cluster_queues.get(name)) is None:
            self._without_queue += 1
            return
        amounts = held.usage if held else _requests(workload, queue)
        self._count(self._used if held else self._waiting, queue.node, amounts)
        self._namespaces[queue.node].add(workload.namespace)
        job = QuotaJob(
            job=job_of_workload(self._state.read_objects[KUEUE_WORKLOAD.name][workload.key]).subject,
            amounts=tuple(
                quota_amount(pair.resource, amounts[pair], pair.flavor)
                for pair in sorted(amounts, key=_scarce_first)
            ),
            since=rfc3339(held.since_us if held else workload.queued_us),
            priority=workload.priority,
        )
        (self._holders if held else self._waiters)[queue.node].append(job)

    def _count(
        self, sums: Mapping[QuotaNode, Counter[Pair]], node: QuotaNode, more: Mapping[Pair, int]
    ) -> None:
        for each in self.tree.path(node):
            sums[each].update(more)

    def _figures(self, node: QuotaNode, pair: Pair) -> QuotaFigures:
        tree, nominal = self.tree, self._nominal[node][pair]
        kept_below = nominal - tree.total(node, pair)
        figures = quota_figures(
            pair.resource,
            flavor=pair.flavor,
            quota=nominal if pair.flavor else None,
            limit=tree.most(node, pair) + kept_below if pair.flavor else None,
            used=self._used[node][pair],
            borrowed=0 if tree.parent(node) is None else tree.borrowed(node, pair),
            lent=tree.lent(node, pair),
            waiting=self._waiting[node][pair],
        )
        if "Workload" in self._objects.unread and not self._objects.workloads:
            return replace(figures, used=None, borrowed=None, lent=None, waiting=None)
        return figures

    def _notes_of(self, queue: ClusterQueue) -> Iterator[str]:
        if queue.stop_policy != "None":
            yield f"It admits nothing: its stopPolicy is {queue.stop_policy}."
        if "ResourceFlavor" not in self._objects.unread:
            for flavor in sorted({pair.flavor for pair in queue.quotas} - self._objects.flavors.keys()):
                yield f"It admits nothing: ResourceFlavor {flavor} does not exist."


def _not_understood(fault: QueueStop) -> str:
    """All readers get this sentence, so it tells nothing of an object in a namespace."""
    if "/" in fault.name:
        return f"A {fault.kind} is not understood, so figures can be wrong."
    why = ": ".join(filter(None, (fault.field, fault.value)))
    return f"{fault.kind} {fault.name} is not understood ({why}), so figures can be wrong."


def _requests(workload: KueueWorkload, queue: ClusterQueue) -> Counter[Pair]:
    """The flavor of a pair is empty unless the queue has just one for the resource."""
    flavors = {resource: group.flavors for group in queue.groups for resource in group.resources}
    total = Counter[Pair]()
    for pod_set in workload.pod_sets:
        for resource, amount in {**pod_set.requests, **({PODS: 1} if PODS in flavors else {})}.items():
            offered = flavors.get(resource, ())
            total[Pair(offered[0] if len(offered) == 1 else "", resource)] += amount * pod_set.count
    return +total


def _turn(workload: KueueWorkload) -> tuple[int, int, str]:
    """The higher priority first, then the older."""
    held = workload.reservation
    return -workload.priority, held.since_us if held else workload.queued_us, workload.key


def _scarce_first(pair: Pair) -> tuple[bool, str, tuple[int, str]]:
    return not pair.flavor, pair.flavor, scarce_first(pair.resource)
