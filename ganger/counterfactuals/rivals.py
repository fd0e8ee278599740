"""The rivals of a waiting job: other waiting Pods, which can take new capacity before the job gets it.

A trial schedules the job alone. But kube-scheduler orders Pods of one priority by their backoffs, which no
object shows, and chooses among equal nodes at random. Jobs also end one by one, and a small rival fits before
the job does. So a change is sure to help only if the job fits in any order, and `Rivalry` counts that.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import cached_property, reduce
from typing import Final, NamedTuple

import numpy as np

from ganger.counterfactuals.anti_affinity import AntiAffinityIndex
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import fits_if_empty, node_eligibility
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.pods_that_fit import count_pods_that_fit
from ganger.domain.objects import POD_GROUP, Pod, PodStage
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.nominated_nodes import blocking_daemon_pods, reserve_requests
from ganger.domain.state.asks import demand_of
from ganger.domain.state.state import State

Amounts = tuple[int, ...]
"""One amount for each resource that the job's Pods request, always in the same order."""
_DENOMINATOR: Final = 2**64
"""Fractions are rounded up, which can only lower the bound."""
_MAX_K: Final = 8
"""The second bound is computed for each `k` up to this."""


def waiting_rivals(state: State, own: Entity) -> Iterator[tuple[Entity | Pod, MinimumDemand]]:
    """Yield each other waiting Pod or group with its demand, including Pods of other schedulers.

    The Pod of a DaemonSet is no rival if every attempt of `own` leaves room for it.
    """
    for entity in state.queue.entities.values():
        if entity is not own and (demand := _rival_demand(state, entity)) is not None:
            yield entity, demand
    with_room = {pod.key for pod in blocking_daemon_pods(state, own.priority)}
    for pod in state.pods.values() if state.schedules else ():
        is_waiting = pod.node is None and pod.deletion is None and not pod.spec.gates
        if is_waiting and state.stage_of(pod) is PodStage.FOREIGN and pod.key not in with_room:
            yield pod, single_pods_demand(pod.spec.shape, 1, pod.spec.priority, pod.spec.scheduler)


def single_pods_demand(shape: PodShape, count: int, priority: int, scheduler: str) -> MinimumDemand:
    """The demand of Pods that are bound one by one."""
    return MinimumDemand(((shape, count),), 1, priority, scheduler)


def _rival_demand(state: State, entity: Entity) -> MinimumDemand | None:
    """Return what a competing Pod or gang requests. A gang may count as single Pods:

    the policy `gpu` reserves nodes before a gang fits, and kube-scheduler binds a Workload's Pods one by one.
    """
    if (demand := demand_of(state, entity)) is None or entity.is_pod:
        return demand
    is_of_queue = state.tree_of(entity).group.foreign and demand.scheduler == DEFAULT_SCHEDULER
    return demand._replace(needed=1, topology_key=None) if is_of_queue or state.policy else demand


def needs_only_resources(state: State, pod: Pod) -> bool:
    """Return True if `pod` has no rule, port or device by which other Pods can exclude it from a node."""
    spec, terms = pod.spec, pod.spec.peer.terms
    has_rules = terms is not None and bool(terms.affinity or terms.anti_affinity)
    has_devices = spec.entries or state.requests_served_by_devices(spec)
    return not (has_rules or has_devices or spec.shape.host_ports or any(c.hard for c in spec.shape.spread))


class Rivalry:
    """Computes whether a job still fits if other waiting Pods, its rivals, take capacity first.

    Each `rivals` argument maps a demand to the number of rivals that have it.
    """

    def __init__(self, state: State, own: Entity) -> None:
        self._state, self._own = state, own
        self._pods = [pod for pod in state.pending_pods_of(own) if pod.deletion is None]
        self._shapes = Counter(pod.spec.shape for pod in self._pods)
        root = None if own.is_pod else state.group_of(own.name)
        self._groups = [] if root is None else list(state.forest.tree(root).groups())
        self._topology_key = None if root is None else root.topology_key
        self._needed = len(self._pods)
        if root is not None and root.kind == POD_GROUP:
            self._needed = max(state.count_missing_pods(root), 1)
        self._usage = state.nodes.usage_for_cycle(state.profile_for(self._pods))
        reserve_requests(self._usage, blocking_daemon_pods(state, own.priority))
        self._capacity = CapacityBound(state)

    @cached_property
    def _only_resources_matter(self) -> bool:
        """True if counting resources determines whether the job fits."""
        if self._state.config.added_plugins:
            return False  # a filter of another package can read more of a Pod than a MinimumDemand has
        if any(each.followers or (each.parent and each.topology_key) for each in self._groups):
            return False
        is_barred_alike = len(self._barred_nodes_by_pod) == 1
        return is_barred_alike and all(needs_only_resources(self._state, pod) for pod in self._pods)

    @cached_property
    def _barred_nodes_by_pod(self) -> list[Mask]:
        """The nodes that the anti-affinity of bound Pods bars; one mask for Pods that it treats alike."""
        index = AntiAffinityIndex(self._state)
        return list(map(index.barred_nodes, dict.fromkeys(map(index.terms_barring_pod, self._pods))))

    def rivals_taking_room(self, rivals: Mapping[MinimumDemand, int]) -> list[MinimumDemand]:
        """Return the rivals that can take the job's room; none if the job fits in any order.

        If resource counts cannot prove that, every rival that fits on one of the job's nodes is returned.
        """
        rivals = self._rivals_that_may_fit(rivals)
        if not rivals or (
            self._only_resources_matter
            and any(self._job_fits_despite_rivals(domain, rivals) for domain in self._node_rows_with_room)
        ):
            return []
        rows = [
            row
            for by_shape in self._node_rows_with_room.values()
            for some in by_shape.values()
            for row in some
        ]
        nodes = rows if rows and self._only_resources_matter else slice(None)
        return [
            rival
            for rival in rivals
            if any(
                (self._capacity.max_pods_by_node(shape, rival) * self._allowed_nodes)[nodes].any()
                for shape, _ in rival.counts
            )
        ]

    def new_nodes_needed(self, rivals: Mapping[MinimumDemand, int], new: NodeFacts, most: int) -> int | None:
        """Return how many new nodes let the job fit even if rivals go first; None if over `most`.

        More nodes can let a rival gang fit, which then needs further nodes. So the number is raised until it
        lets no further rival in.
        """
        if (domain := self._domain_of(new)) is None or not self._only_resources_matter:
            return None
        fitting: Mapping[MinimumDemand, int] = {}

        def is_enough(number: int) -> bool:
            return self._job_fits_despite_rivals(domain, fitting, new, number)

        while (number := bisect_left(range(most + 1), True, lo=1, key=is_enough)) <= most:
            if len(more := self._rivals_that_may_fit(rivals, new, number)) <= len(fitting):
                return number
            fitting = more
        return None

    @cached_property
    def _allowed_nodes(self) -> Mask:
        """A mask of the nodes that one of the job's Pods may use."""
        return reduce(np.logical_or, (node_eligibility(self._usage, shape).allowed for shape in self._shapes))

    def _domain_of(self, node: NodeFacts) -> str | None:
        """Return the node's topology domain: "" without a constraint, None if the job cannot use it."""
        if self._topology_key is None:
            return ""
        domain = node.labels.get(self._topology_key)
        return domain if self._domains_of_members <= {domain} else None

    @cached_property
    def _domains_of_members(self) -> set[str | None]:
        nodes, bound = self._state.nodes, self._state.bound_pods_below(self._own.kind, self._own.key)
        facts = (nodes.facts(pod.node) for pod in bound if pod.node is not None and pod.node in nodes)
        return {each.labels.get(str(self._topology_key)) for each in facts}

    @cached_property
    def _node_rows_with_room(self) -> dict[str, dict[PodShape, list[int]]]:
        """The indexes of the nodes with room for one of the job's Pods, by topology domain and shape."""
        usage, rows = self._usage, dict[str, dict[PodShape, list[int]]]()
        for shape in self._shapes if len(usage) else ():
            barred = reduce(np.logical_and, self._barred_nodes_by_pod)
            allowed = node_eligibility(usage, shape).allowed & ~barred
            has_room = usage.count_fitting_pods(shape, slice(None), 1) * allowed
            for row in np.flatnonzero(has_room).tolist():
                if (domain := self._domain_of(usage.columns.facts[row])) is not None:
                    rows.setdefault(domain, {}).setdefault(shape, []).append(row)
        return rows

    def _rivals_that_may_fit(
        self, rivals: Mapping[MinimumDemand, int], new: NodeFacts | None = None, number: int = 0
    ) -> dict[MinimumDemand, int]:
        """Return the rivals that could start before the job, after adding `number` copies of `new`.

        A Pod of a lower priority can overtake a job that is in backoff, and stays if the job never preempts.
        """
        spec = self._pods[0].spec

        def may_come_first(rival: MinimumDemand) -> bool:
            is_behind = rival.priority < self._own.priority and rival.scheduler == spec.scheduler
            return not is_behind or spec.preemption_policy == "Never"

        def may_fit(rival: MinimumDemand) -> bool:
            if new is None:
                return self._capacity.may_fit(rival)
            return rival.needed <= sum(
                min(
                    count,
                    self._capacity.max_pods(shape, rival) + number * _count_fitting_on_empty_node(new, shape),
                )
                for shape, count in rival.counts
            )

        return {each: count for each, count in rivals.items() if may_come_first(each) and may_fit(each)}

    def _job_fits_despite_rivals(
        self, domain: str, rivals: Mapping[MinimumDemand, int], new: NodeFacts | None = None, number: int = 0
    ) -> bool:
        """Return True if the job fits in `domain` even after all rivals, given `number` new nodes."""
        places = (
            min(self._count_surely_fitting_pods(each, domain, rivals, new, number), n)
            for each, n in self._shapes.items()
        )
        return sum(places) >= self._needed

    def _count_surely_fitting_pods(
        self,
        shape: PodShape,
        domain: str,
        rivals: Mapping[MinimumDemand, int],
        new: NodeFacts | None,
        number: int,
    ) -> int:
        usage, rows = self._usage, self._node_rows_with_room.get(domain, {}).get(shape, [])
        names = [name for name, _ in shape.requests if name in usage.columns.column]
        new = new if new is not None and _count_fitting_on_empty_node(new, shape) else None
        pods: Counter[Amounts] = Counter()
        on_rows, on_new = [set[Amounts]() for _ in rows], set[Amounts]()

        def amounts(of: PodShape) -> Amounts:
            return (1, *map(of.requested, names))

        def add_rival(rival: MinimumDemand, times: int) -> None:
            for other, count in rival.counts:
                fitting = np.flatnonzero(self._capacity.max_pods_by_node(other, rival)[rows]).tolist()
                targets = [on_rows[index] for index in fitting]
                targets += [on_new] if new is not None and _count_fitting_on_empty_node(new, other) else []
                if targets:
                    pods[request := amounts(other)] += count * times
                    for target in targets:
                        target.add(request)

        for rival, times in rivals.items():
            add_rival(rival, times)
        if pods:  # without rivals, a trial shows exactly how the job's unlike Pods fit beside each other
            unlike = tuple(each for each in self._shapes.items() if each[0] != shape)
            add_rival(MinimumDemand(unlike, 1, self._own.priority, self._pods[0].spec.scheduler), 1)
        free = zip(*(usage.free(usage.columns.column[n])[rows].tolist() for n in (PODS, *names)), strict=True)
        nodes = Counter(map(FreeNode, free, map(frozenset, on_rows), strict=False))
        if new is not None:
            whole = tuple(int(new.allocatable[name]) for name in (PODS, *names))
            nodes[FreeNode(whole, frozenset(on_new))] += number
        return min_pods_fitting_after_rivals(amounts(shape), nodes, pods)


def _count_fitting_on_empty_node(node: NodeFacts, shape: PodShape) -> int:
    if not fits_if_empty(node, shape):
        return 0
    requests = ((PODS, 1), *shape.requests)
    return count_pods_that_fit((int(node.allocatable.get(name, 0)), int(amount)) for name, amount in requests)


# How many Pods still fit on some nodes after rival Pods were placed there, in any order and on any nodes.
#
# A *place* is the capacity for one of the job's Pods. The exact worst case is a packing problem, so this is
# the better of two lower bounds:
#
# 1. By places. A rival Pod takes no more places than its requests, rounded up to whole places. This is tight
#    for rivals that are as large as the job's Pods, or larger.
# 2. By nodes. A node retains `k` places until rivals use more than its spare amount of a resource. Each rival
#    Pod does a fraction of that, so the sum of these fractions limits how many nodes fall below `k` places.
#    This is tight for small rivals.


class FreeNode(NamedTuple):
    """A node's `free` amounts, and the requests of the other waiting Pods that could be placed on it."""

    free: Amounts
    rivals: frozenset[Amounts]


def min_pods_fitting_after_rivals(
    request: Amounts, nodes: Mapping[FreeNode, int], rivals: Mapping[Amounts, int]
) -> int:
    """Return a lower bound on how many of the job's Pods fit, wherever the rival Pods are placed."""
    places = {node: count_pods_that_fit(zip(node.free, request, strict=True)) for node in nodes}
    contested = {node: count for node, count in nodes.items() if node.rivals}

    def bound_by_places() -> int:
        left = sum(places[node] * count for node, count in contested.items())
        for rival, pods in rivals.items():
            rounded_up = max(-(-amount // own) for amount, own in zip(rival, request, strict=True))
            most = max((places[node] for node in contested if rival in node.rivals), default=0)
            left -= pods * min(rounded_up, most)
        return left

    def bound_by_nodes(kept: int) -> int:
        large = [node for node in contested if places[node] >= kept]
        lost = sum(
            pods
            * max(
                (spare_fraction_used(rival, node, kept) for node in large if rival in node.rivals), default=0
            )
            for rival, pods in rivals.items()
        )
        return kept * (sum(contested[node] for node in large) - lost // _DENOMINATOR)

    def spare_fraction_used(rival: Amounts, node: FreeNode, kept: int) -> int:
        amounts = zip(rival, node.free, request, strict=True)
        return min(
            max(-(-used * _DENOMINATOR // (free - kept * own + 1)) for used, free, own in amounts),
            _DENOMINATOR,
        )

    uncontested = sum(places[node] * count for node, count in nodes.items() if not node.rivals)
    return uncontested + max(0, bound_by_places(), *map(bound_by_nodes, range(1, _MAX_K + 1)))
