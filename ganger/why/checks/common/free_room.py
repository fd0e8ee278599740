"""Room on the nodes, now and if all other jobs ended.

Only requests, taints and node selectors count. Other rules can only make the room less.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence

import numpy as np

from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.node_columns import AmountArray
from ganger.domain.nodes.pods_that_fit import count_pods_that_fit_per_node
from ganger.domain.scheduling.gpu.rack import affinity_topology_key
from ganger.domain.state.gpu.minimum import irreplaceable_members
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP, Group, Pod
from ganger.domain.state.refused_entities import Demand
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_view import JobView
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import needed_pod_count
from ganger.why.explaining.misfits.closed_nodes import describe_closed_nodes, domains_needing_closed_nodes
from ganger.why.explaining.misfits.nearly_suitable import suitability_for_pod
from ganger.why.explaining.misfits.why_none_fits import describe_oversized_request
from ganger.why.explaining.topology_domains import domain_noun


class FreeRoom:
    """The free capacity of each node, as a scratch copy that can change without touching the State."""

    def __init__(self, state: State, *, is_empty: bool = False) -> None:
        self._nodes = state.nodes
        self._usage = state.nodes.usage_for_cycle()
        self._is_empty = is_empty
        self._free: dict[str, AmountArray] = {}
        self._rows = {name: row for row, name in enumerate(self._usage.names)}

    def eligible_nodes(self, pod: Pod) -> list[str]:
        """Return the nodes that the tolerations and selectors of `pod` allow."""
        names = self._usage.names
        return [names[row] for row in np.flatnonzero(node_eligibility(self._usage, pod.spec.shape).allowed)]

    def add_free_amount(self, node: str, resource: str, amount: int) -> None:
        if node in self._rows:
            self._free_per_node(resource)[self._rows[node]] += amount

    def subtract_pods(self, pods: Iterable[Pod], times: int = 1) -> None:
        """Subtract the requests of bound `pods` from their nodes; with `times=-1`, add them back."""
        for pod in pods:
            for resource, amount in ((PODS, 1), *pod.spec.shape.requests):
                self.add_free_amount(str(pod.node), resource, -times * int(amount))

    def exclude_nodes(self, nodes: Iterable[str]) -> None:
        self._free_per_node(PODS)[[self._rows[node] for node in nodes]] = 0

    def count_fitting_pods(self, pods: Iterable[Pod], only: str | None = None) -> int:
        """Return an upper bound on the Pods that fit. `only` limits the test to one resource.

        Each Pod shape is counted as if the other shapes used no capacity.
        """
        return self.count_fitting_shapes(_count_by_shape(pods), only)

    def count_fitting_shapes(self, counts: Mapping[PodShape, int], only: str | None = None) -> int:
        return sum(min(int(fits.sum()), count) for fits, count in self._fit_counts_per_node(counts, only))

    def count_fitting_in_best_domain(self, pods: Iterable[Pod], label: str) -> int:
        """Return at most how many of `pods` fit on the nodes that share one value of `label`."""
        return self._count_shapes_in_best_domain(_count_by_shape(pods), label)

    def may_fit_demand(self, demand: Demand) -> bool:
        """Return False if the needed number of Pods certainly does not fit on the nodes."""
        counts = dict(demand.counts)
        if demand.topology_key is not None:
            return self._count_shapes_in_best_domain(counts, demand.topology_key) >= demand.needed
        return self.count_fitting_shapes(counts) >= demand.needed

    def _count_shapes_in_best_domain(self, counts: Mapping[PodShape, int], label: str) -> int:
        total: Counter[str] = Counter()
        for fits, count in self._fit_counts_per_node(counts, None):
            of_shape: Counter[str] = Counter()
            for row in np.flatnonzero(fits):
                if (domain := self._nodes.facts(self._usage.names[row]).labels.get(label)) is not None:
                    of_shape[domain] = min(of_shape[domain] + int(fits[row]), count)
            total += of_shape
        return max(total.values(), default=0)

    def _fit_counts_per_node(
        self, counts: Mapping[PodShape, int], only: str | None
    ) -> Iterator[tuple[AmountArray, int]]:
        """Yield for each Pod shape how many such Pods fit on each node, and its number of Pods."""
        for shape, count in counts.items():
            asked = ((PODS, 1), *shape.requests)
            resources = (
                (self._free_per_node(name), int(amount)) for name, amount in asked if only in (None, name)
            )
            allowed = node_eligibility(self._usage, shape).allowed
            yield count_pods_that_fit_per_node(resources, np.where(allowed, count, 0)), count

    def _free_per_node(self, resource: str) -> AmountArray:
        """Return the free `resource` of each node as Python ints, since a request can exceed 64 bits."""
        if resource not in self._free:
            usage, column = self._usage, self._usage.columns.column.get(resource)
            if column is None:
                self._free[resource] = np.zeros(len(usage), dtype=object)
            else:
                self._free[resource] = (
                    usage.allocatable[column] if self._is_empty else usage.free(column)
                ).astype(object)
        return self._free[resource]


def _count_by_shape(pods: Iterable[Pod]) -> Counter[PodShape]:
    return Counter(pod.spec.shape for pod in pods)


def exceeds_empty_nodes(job: JobView, state: State, pods: Sequence[Pod], group: Group | None) -> bool:
    """Return True if the job's minimum does not fit even on empty nodes. `pods` of `group` are tried.

    Each shape of Pod is counted alone, and by requests, taints and selectors only. So too few places prove
    that the job cannot fit, while an attempt that fails proves nothing.
    """
    if not (job.groups or job.missing) and job.needed and job.needs_room_for_all and group is None:
        bound = [pod for pod in job.bound if pod.deletion is None]
        if _too_few_fit_on_empty_nodes(state, job.pending, job.needed - len(bound), bound):
            return True
    if (
        group is None
        or group.kind != POD_GROUP
        or group.parent is not None
        or job.pods_need_each_other is None
    ):
        return _too_few_fit_on_empty_nodes(state, pods, 1, ()) or bool(
            _describe_oversized_group(state, pods, group)
        )
    bound = [state.pods[key] for key in state.members_of(group.key).bound]
    key = group.topology_key
    if state.policy is not None:
        key = key or affinity_topology_key(state, group)
        needed = irreplaceable_members(state, group)
        own = [pod for pod in pods if pod.key in needed]
        if _too_few_fit_on_empty_nodes(state, own, len(own), bound):
            return True
    return _too_few_fit_on_empty_nodes(state, pods, max(state.count_missing_pods(group), 1), bound, key)


def _describe_oversized_group(state: State, pods: Sequence[Pod], group: Group | None) -> Phrase:
    """Describe a group in the gang's tree that is too large for any topology domain; empty if none is."""
    root = None if group is None else state.forest.ancestor_chain(group.kind, group.key).root
    if root is None or state.has_claims(pods):
        return ()
    room = FreeRoom(state, is_empty=True)

    def describe_obstacle(tree: Tree) -> Phrase:
        part, needed = tree.group, state.count_missing_pods(tree.group)
        obstacles = list(filter(None, map(describe_obstacle, tree.children)))
        if len(tree.children) - len(obstacles) < part.min_count and obstacles:
            return obstacles[0]
        if part.topology_key is None or state.has_bound_pods(part):
            return ()
        leaves = set(state.leaf_group_keys(part.kind, part.key))
        own = [pod for pod in pods if pod.group in leaves]
        if (
            not 0
            < (most := room.count_fitting_in_best_domain(own, part.topology_key))
            < min(needed, len(own))
        ):
            return ()
        who, domain = "it" if part is root else f"{part.kind} {part.name}", domain_noun(part.topology_key)
        return (f"{who} needs room for {needed} Pods in one {domain}; the largest {domain} holds {most}",)

    return describe_obstacle(state.forest.tree(root))


def with_lasting_cause_first(
    state: State, pods: Sequence[Pod], group: Group | None, clauses: tuple[Phrase, ...], now: int
) -> tuple[Phrase, ...]:
    """Lead with why the Pods do not fit on empty nodes. The `clauses` of an attempt say what is short now."""
    if too_large := _describe_oversized_group(state, pods, group):
        return too_large, *clauses
    if not pods or (nodes := suitability_for_pod(state, pods[0], now)) is None:
        return clauses
    shape = pods[0].spec.shape
    if (
        group
        and group.kind == POD_GROUP
        and not state.has_bound_pods(group)
        and len(_count_by_shape(pods)) == 1
    ):
        most, needed = (
            FreeRoom(state, is_empty=True).count_fitting_pods(pods),
            min(group.min_count, len(pods)),
        )
        asked = min(shape.requests, key=lambda each: gpus_first_key(each[0]), default=None)
        if asked and FreeRoom(state).count_fitting_pods(pods) < most < needed:
            each = f"{format_amount(*asked)} {asked[0]}"
            too_few = (
                f"it needs {needed} Pods with {each} each; even empty, its nodes have room for only {most}"
            )
            closed = domains_needing_closed_nodes(nodes.room_around_closed_nodes(None), needed)
            return (too_few,), *(describe_closed_nodes(closed[0], None, shape.tolerations) if closed else ())
    oversized = list(
        filter(None, (describe_oversized_request(nodes, name, int(n)) for name, n in shape.requests))
    )
    is_said = any(text in each for text in oversized for each in clauses)
    is_said |= any(
        each.is_closed for each in nodes.room_around_closed_nodes(None)
    )  # that node is large enough
    return tuple((text,) for text in oversized) if oversized and not is_said else clauses


def fits_without_other_jobs(case: Case, without: Iterable[str] = ()) -> bool:
    """Return True if the job would fit once other jobs end. Pods stuck in Terminating still count.

    `without` names nodes to leave out.
    """
    state, job, room = case.state, case.job, FreeRoom(case.state, is_empty=True)
    stuck = state.gpu.setbacks.stuck
    working = [pod for pod in job.bound if pod.key not in stuck]
    room.subtract_pods([*working, *map(state.pods.__getitem__, stuck)])
    room.exclude_nodes(without)
    lacking = (needed_pod_count(job) or 0) - len(working)
    return room.count_fitting_pods(job.pending) >= min(max(lacking, 1), len(job.pending))


def _too_few_fit_on_empty_nodes(
    state: State, pods: Sequence[Pod], needed: int, own: Sequence[Pod], topology_key: str | None = None
) -> bool:
    if not pods or state.has_claims(pods):  # devices are not among the resources of a node
        return False
    room = FreeRoom(state, is_empty=True)
    room.subtract_pods(own)
    needed = min(needed, len(pods))
    if room.count_fitting_pods(pods) < needed:
        return True
    return topology_key is not None and room.count_fitting_in_best_domain(pods, topology_key) < needed
