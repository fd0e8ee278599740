"""The counts that the nodes must meet for a group: of each kind of Pod, and of different Pods together."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import cached_property
from typing import Final, NamedTuple

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.node_columns import AmountArray, Rows
from ganger.domain.objects import Pod
from ganger.interpreting.findings.shortage import GangPart, Horizon
from ganger.why.checks.shortage.capacity import NodeCapacity, request_of, requests_of
from ganger.why.checks.shortage.demand import GroupDemand, PodSet, kind_of, smallest_shape

_MAX_COMBINED_SHAPES: Final = 16


class Need(NamedTuple):
    """The need of room for `number` Pods of `shape`, or with `summed`, for `number` units of that resource.

    The Pods of `beside` take another `taken` of the same room. With `only`, no other resource is counted.
    """

    pod_sets: tuple[PodSet, ...]
    shape: PodShape
    number: int
    summed: str | None = None
    beside: tuple[GangPart, ...] = ()
    taken: int = 0
    only: str | None = None

    @property
    def pod_count(self) -> int:
        return sum(pod_set.number for pod_set in self.pod_sets)

    @property
    def disk_user(self) -> Pod | None:
        """One of the Pods whose disks limit their nodes."""
        return next((each.disk_user for each in self.pod_sets if each.disk_user), None)

    def room_per_node(self, capacity: NodeCapacity, horizon: Horizon, nodes: Rows) -> AmountArray:
        if self.only is not None:
            return capacity.room_by(self.shape, [self.only], horizon)[nodes]
        if self.summed is None:
            return capacity.room(self.shape, horizon)[nodes]
        is_usable = capacity.room(self.shape, Horizon.IF_EMPTY)[nodes] > 0
        return capacity.free(self.summed, horizon)[nodes] * is_usable

    def room(self, capacity: NodeCapacity, horizon: Horizon, nodes: Rows) -> int:
        total: int = sum(self.room_per_node(capacity, horizon, nodes).tolist())
        return max(total - self.taken, 0)

    def count_copies(self, capacity: NodeCapacity, horizon: Horizon, nodes: Rows) -> int:
        """Count the groups with this need for which `nodes` have room."""
        return int(sum(self.room_per_node(capacity, horizon, nodes).tolist())) // (self.number + self.taken)

    def after(self, groups: tuple[GangPart, ...]) -> Need:
        """Return the need of one more group, beside `groups` that have the same need."""
        taken = self.taken + len(groups) * (self.number + self.taken)
        return self._replace(taken=taken, beside=(*groups, *self.beside))


class GroupNeeds:
    """The needs of a group and of all groups below it."""

    def __init__(self, capacity: NodeCapacity, demand: GroupDemand) -> None:
        self._capacity = capacity
        self._demand = demand
        self.by_kind = _needs_by(demand.all_pod_sets, kind_of)

    @cached_property
    def combined(self) -> list[Need]:
        """The needs that can be unmet although each kind of Pod has room, the simplest first."""
        by_shape = _needs_by(self._demand.all_pod_sets, lambda shape: shape)
        if not 1 < len(by_shape) <= _MAX_COMBINED_SHAPES:
            return []
        sums = []
        leftovers = []
        for need in by_shape:
            allowed = self._capacity.access(need.shape).allowed
            confined = [
                each for each in by_shape if not self._capacity.access(each.shape).allowed[~allowed].any()
            ]
            for resource in requests_of(need.shape):
                rivals = [each for each in confined if each is not need and request_of(each.shape, resource)]
                if rivals:
                    leftovers.append(_need_beside(need, rivals, resource))
                if rivals and resource != PODS:
                    sums.append(_summed_need([need, *rivals], resource))
        sums.sort(key=lambda need: gpus_first_key(str(need.summed)))
        return [*by_shape, *sums, *leftovers]

    @cached_property
    def constrained(self) -> list[tuple[GroupDemand, tuple[GangPart, ...]]]:
        """The next groups below that have a topology constraint, each with the groups at least as large."""
        groups = [group for group in _constrained_descendants(self._demand) if group.all_pod_sets]
        sizes = [_pods_by_shape(group) for group in groups]
        by_likeness: dict[Hashable, tuple[GroupDemand, tuple[GangPart, ...]]] = {}
        for group, size in zip(groups, sizes, strict=True):
            if group.likeness in by_likeness:
                continue
            replicas = tuple(
                other.part
                for other, other_size in zip(groups, sizes, strict=True)
                if group.pinned_to is None and other.topology_key == group.topology_key and other_size >= size
            )
            by_likeness[group.likeness] = group, replicas
        return sorted(by_likeness.values(), key=lambda pair: len(pair[1]))


def _needs_by(pod_sets: Sequence[PodSet], key: Callable[[PodShape], PodShape]) -> list[Need]:
    """Return a need for the Pods of each `key`, those with GPUs first."""
    alike: dict[PodShape, list[PodSet]] = {}
    for pod_set in pod_sets:
        alike.setdefault(key(pod_set.shape), []).append(pod_set)
    needs = [
        Need(tuple(sets), smallest_shape([each.shape for each in sets]), sum(each.number for each in sets))
        for sets in alike.values()
    ]
    return sorted(needs, key=lambda need: gpus_first_key(next(iter(requests_of(need.shape)))))


def _summed_need(needs: Sequence[Need], resource: str) -> Need:
    pod_sets = tuple(pod_set for need in needs for pod_set in need.pod_sets)
    total = sum(need.number * need.shape.requested(resource) for need in needs)
    return Need(pod_sets, smallest_shape([need.shape for need in needs]), total, summed=resource)


def _need_beside(need: Need, rivals: Sequence[Need], resource: str) -> Need:
    """Return the need for one resource, where a rival of twice the size takes the room of two Pods."""
    request = request_of(need.shape, resource)
    larger = [rival for rival in rivals if request_of(rival.shape, resource) >= request]
    taken = sum(rival.number * (request_of(rival.shape, resource) // request) for rival in larger)
    parts = dict.fromkeys(pod_set.part for rival in larger for pod_set in rival.pod_sets)
    return need._replace(only=resource, beside=tuple(parts), taken=taken)


def _constrained_descendants(demand: GroupDemand) -> Iterator[GroupDemand]:
    for child in demand.children:
        if child.topology_key is None:
            yield from _constrained_descendants(child)
        else:
            yield child


def _pods_by_shape(demand: GroupDemand) -> Counter[PodShape]:
    counts: Counter[PodShape] = Counter()
    for pod_set in demand.all_pod_sets:
        counts[pod_set.shape] += pod_set.number
    return counts
