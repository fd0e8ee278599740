"""The queues of Kueue at one moment, and the jobs in them. The Cases of that moment share this."""

from collections.abc import Iterator
from functools import cached_property

from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.observing.gangs.memberships import also_called
from ganger.domain.quota.admission import Admissions
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair, QuotaNode
from ganger.domain.quota.stops import queue_of
from ganger.domain.quota.tree import QuotaTree
from ganger.domain.state.objects import Group, Pod
from ganger.domain.workloads.jobs.viewing import view_of
from ganger.domain.workloads.queues.kueue.reading import quota_objects
from ganger.domain.workloads.queues.kueue.topology import TopologyRoom
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.domain.workloads.read_kinds.objects import object_of
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.kueue.stored import condition_of


class QueuesNow:
    """Of the State and the time of `case`; its job does not count. Results must not be changed."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self.objects = quota_objects(case.state, case.now)
        self._nodes: dict[str, list[NodeFacts]] = {}
        self._jobs: dict[str, Ref] = {}
        self._pods: dict[str, tuple[Pod, ...]] = {}

    @cached_property
    def room(self) -> TopologyRoom:
        return TopologyRoom(self._case.state)

    @cached_property
    def tree(self) -> QuotaTree:
        return QuotaTree(self.objects)

    @cached_property
    def admissions(self) -> Admissions:
        return Admissions(self.tree, self.room.fits)

    def root_of(self, queue: ClusterQueue) -> QuotaNode:
        return self.tree.path(queue.node)[-1]

    def nodes_of(self, flavor: str) -> list[NodeFacts]:
        """The nodes with the nodeLabels of `flavor`."""
        if flavor not in self._nodes:
            nodes, known = self._case.state.nodes, self.objects.flavors.get(flavor)
            labels = {} if known is None else known.node_labels
            every = map(nodes.facts, nodes.names())
            self._nodes[flavor] = [each for each in every if labels.items() <= each.labels.items()]
        return self._nodes[flavor]

    def holders(self, queue: ClusterQueue, pair: Pair, limit: QuotaNode) -> list[KueueWorkload]:
        """Those in `queue`, and in queues that borrow under the same `limit`. The largest come first."""
        tree = self.tree
        queues = tree.queues(limit)
        near = [each for each in queues if each == queue.node or tree.borrowed(each, pair)]
        found = [one for each in near for one in tree.holders(each, pair)]
        found = found or [one for each in queues for one in tree.holders(each, pair)]
        return sorted(found, key=lambda each: -each.reservation.usage[pair] if each.reservation else 0)

    @cached_property
    def last_returns(self) -> dict[QuotaNode, int]:
        """By the root of each tree, when a Workload there last gave quota back, in microseconds."""
        return {root: at for at, root in sorted(self._returns())}

    def _returns(self) -> Iterator[tuple[int, QuotaNode]]:
        for key, each in self.objects.workloads.items():
            if (each.finished or each.evicted) and (queue := queue_of(self.objects, each)):
                manifest = object_of(self._case.state, KUEUE_WORKLOAD, key) or {}
                ended = condition_of(manifest, "Finished" if each.finished else "QuotaReserved")
                if "lastTransitionTime" in ended:
                    yield parse_rfc3339(ended["lastTransitionTime"]), self.root_of(queue)

    def job_of(self, key: str) -> Ref:
        """The job of a Workload, or else the Workload."""
        if key not in self._jobs:
            case, group = self._case, self._group_of(key)
            ref = None if group is None else case.job_of(group)
            own = Ref.of(f"{KUEUE_WORKLOAD.kind.name}/{key}")
            self._jobs[key] = own if ref is None or ref.kind in SCHEDULED_KINDS else ref
        return self._jobs[key]

    def pods_of(self, key: str) -> tuple[Pod, ...]:
        if (group := self._group_of(key)) is None:
            return ()
        if key not in self._pods:
            case = self._case
            makers = case.makers
            ref = case.job_of(group)
            self._pods[key] = view_of(case.state, case.manifests_at, ref, makers).pods
        return self._pods[key]

    def _group_of(self, key: str) -> Group | None:
        groups = self._case.state.groups
        group = groups.get(also_called(key, "Kueue")) or groups.get(key)
        return group if group is not None and group.foreign else None
