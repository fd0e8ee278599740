"""Makes the row of a shortage for one need: its figures, and an account of each node that it selects."""

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import accumulate, compress, product
from typing import Final

import numpy as np

from ganger.domain.kube.gpu_names import is_accelerator, is_gpu
from ganger.domain.kube.node_selectors import term_text
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import format_amount_pair
from ganger.domain.kube.resources import POD_LIMIT_FIELD, PODS
from ganger.domain.kube.wording import count_noun
from ganger.domain.nodes.node_columns import AmountArray, Mask, NodeColumns, Rows
from ganger.domain.nodes.plugins.node_affinity import describe_missing_labels
from ganger.domain.objects import Pod
from ganger.interpreting.findings.shortage import (
    GangPart,
    Horizon,
    NodesWithTrait,
    Obstacle,
    ShortageRow,
    Unit,
)
from ganger.interpreting.findings.shortage_resources import amount_with_name, is_devices, is_host_port
from ganger.interpreting.workloads.controllers.disk_affinity import disk_requirements
from ganger.why.checks.shortage.capacity import CORDONED, NodeCapacity, requests_of
from ganger.why.checks.shortage.needs import Need

_LONGEST_SELECTOR: Final = 60
_ALLOCATABLE: Final = "allocatable"


class RowMaker:
    """Describes `need` on `nodes` at `horizon`. Its masks have an element for each node of the cluster."""

    def __init__(self, capacity: NodeCapacity, need: Need, nodes: Rows, horizon: Horizon) -> None:
        self._capacity = capacity
        self._need = need
        self._nodes = nodes
        self._horizon = horizon
        self._requests = requests_of(need.shape)
        self._access = capacity.access(need.shape)
        self._selected = self._selected_nodes()
        sizes = [capacity.after_daemons(name) >= amount for name, amount in self._requests.items()]
        self._is_large_enough: Mask = np.logical_and.reduce(sizes)
        self._usable = self._selected & self._access.allowed & self._is_large_enough

    def make_row(self, *, is_whole_job: bool) -> ShortageRow:
        capacity = self._capacity
        need = self._need
        resources = self._limiting_resources()
        placed = self._placed_pods_per_node()
        nearest, nearest_free = self._nearest_nodes(resources[0])
        return ShortageRow(
            parts=self._count_pods_by_part(int(placed.sum())),
            is_whole_job=is_whole_job,
            requests={name: self._requests[name] for name in resources},
            further_requests=dict(self._further_requests(resources)),
            unit=self._unit(placed),
            needed=need.number,
            placed=int(placed.sum()),
            room={horizon: need.room(capacity, horizon, self._nodes) for horizon in capacity.known_horizons},
            beside=need.beside,
            has_other_own_pods=self._has_other_own_pods(resources),
            selector=self._selector_text(),
            gpus=tuple(name for name in self._requests if is_accelerator(name) or is_devices(name)),
            usable=self._names(self._usable),
            closed=tuple(self._closed_nodes()),
            too_small=tuple(self._small_nodes()),
            in_use=self._count_nodes_in_use(),
            reserved=self._names(self._reserved_nodes),
            nearest=nearest,
            nearest_free=nearest_free,
            largest=int(capacity.allocatable(resources[0])[self._selected].max(initial=0)),
            largest_after_daemons=int(capacity.after_daemons(resources[0])[self._selected].max(initial=0)),
            unmet_labels=self._unmet_labels(counts_values=True),
            unmet_labels_without_counts=self._unmet_labels(counts_values=False),
            lacks_pod_slots=self._lacks_pod_slots(),
            obstacle=self._obstacle(resources[0]) if self._horizon is Horizon.IF_EMPTY else None,
        )

    def _obstacle(self, resource: str) -> Obstacle:
        """Return the obstacle whose removal alone gives the Pods room on empty nodes, a passing one first.

        If there is none, it is what leaves them no node of their size, or else the scarcest `resource`.
        """
        cordoned = self._closed & self._access.closed_by.get(CORDONED, False)
        featureless = self._closed & self._access.lacks_features
        tainted = self._closed & ~cordoned & ~featureless
        closed = {Obstacle.CORDONS: cordoned, Obstacle.TAINTS: tainted, Obstacle.FEATURES: featureless}
        lacking = self._need.number - self._need.room(self._capacity, self._horizon, self._nodes)
        for obstacle, nodes in closed.items():
            if nodes.any() and self._room_if_allowed(nodes) >= lacking:
                return obstacle
        if not self._usable.any() and (self._closed & self._is_large_enough).any():
            return next(obstacle for obstacle, nodes in closed.items() if nodes.any())
        if self._need.disk_user is not None:
            return Obstacle.VOLUMES
        selected, large = self._access.selected, self._is_large_enough
        if not selected.any() or (large.any() and not (large & selected).any()):
            return Obstacle.AFFINITY
        if is_host_port(resource):
            return Obstacle.PORTS
        return Obstacle.RESOURCE_CLAIMS if is_devices(resource) else Obstacle.RESOURCES

    def _room_if_allowed(self, nodes: Mask) -> int:
        """Return the room that `nodes` would add, in the unit of the need."""
        if summed := self._need.summed:
            return sum(self._capacity.free(summed, self._horizon)[nodes].tolist())
        return int(self._capacity.room_if_allowed(self._need.shape, self._horizon, nodes).sum())

    def unusable_nodes(self) -> tuple[NodesWithTrait, ...]:
        return (*self._closed_nodes(), *self._small_nodes())

    def _count_pods_by_part(self, placed: int) -> dict[GangPart, int]:
        """Count the waiting Pods. No role is named if the row also counts `placed` Pods of another role."""
        parts: Counter[GangPart] = Counter()
        for pod_set in self._need.pod_sets:
            parts[pod_set.part] += pod_set.number
        size_of_roles = sum(part.role_size for part in parts)
        counts_other_role = self._horizon is Horizon.IF_EMPTY and 0 < size_of_roles < parts.total() + placed
        if counts_other_role or not all(part.name for part in parts):
            return {GangPart(): parts.total()}
        return dict(parts)

    def _selected_nodes(self) -> Mask:
        """Return the nodes that the Pods mean. A request for GPUs selects nodes as a label would."""
        selected = np.zeros_like(self._access.selected)
        selected[self._nodes] = self._access.selected[self._nodes]
        if self._need.shape.node_selector or self._need.shape.required:
            return selected
        for name in filter(is_devices, self._requests):
            faulty = [node for nodes in self._capacity.faulty_nodes(name) for node in nodes.names]
            selected &= (self._capacity.allocatable(name) > 0) | self._capacity.columns.mask_of_names(faulty)
        listed = (name for name in self._requests if is_accelerator(name) and not is_devices(name))
        gpus = PodShape(requests=tuple((name, 1) for name in listed))
        return selected & self._capacity.columns.memoized(_nodes_listing_resources, gpus)

    def _limiting_resources(self) -> list[str]:
        """Return the fewest resources that give the same room as all. GPUs lead if they alone are too few."""
        if resource := self._need.summed or self._need.only:
            return [resource]
        for name, amount in self._requests.items():
            if not (self._capacity.after_daemons(name)[self._selected] >= amount).any():
                return [name]

        def room_by(*resources: str) -> AmountArray:
            return self._capacity.room_by(self._need.shape, resources, self._horizon).compress(self._usable)

        needed = self._need.number + self._need.taken
        rooms = {name: room_by(name) for name in self._requests}
        names = sorted(rooms, key=lambda name: rooms[name].sum() >= needed)
        by_earlier = list(accumulate((rooms[name] for name in names), np.minimum, initial=room_by()))
        room, by_later, limiting = by_earlier.pop().sum(), room_by(), []
        for name in reversed(names):  # leave out each one without which the room is the same
            is_first_and_short = name == names[0] and rooms[name].sum() < needed
            if np.minimum(by_earlier.pop(), by_later).sum() != room or is_first_and_short:
                limiting.append(name)
                by_later = np.minimum(by_later, rooms[name])
        return limiting[::-1]

    def _further_requests(self, limiting: Sequence[str]) -> Iterator[tuple[str, int]]:
        """Yield the requests for which nodes are too small that have room by the `limiting` resources."""
        if self._need.only:
            return
        left = np.zeros_like(self._usable)
        left[self._nodes] = self._access.selected[self._nodes]
        left &= ~self._closed if self._horizon is Horizon.IF_EMPTY else self._access.allowed
        for name in limiting:
            left &= self._capacity.free(name, self._horizon) >= self._requests[name]
        for name, amount in self._requests.items():
            is_too_small = left & (self._capacity.after_daemons(name) < amount)
            left &= ~is_too_small
            if is_too_small.any() and name not in limiting:
                yield name, amount

    def _lacks_pod_slots(self) -> bool:
        if self._need.summed or self._need.only:
            return self._need.only == PODS
        shape = self._need.shape
        nodes = self._selected & ~self._reserved_nodes
        others = (name for name in self._requests if name != PODS)
        with_more_slots = self._capacity.room_by(shape, others, self._horizon)
        return bool((self._capacity.room(shape, self._horizon) < with_more_slots)[nodes].any())

    def _placed_pods_per_node(self) -> AmountArray:
        placed = np.zeros(len(self._usable), dtype=np.int64)
        rows = self._capacity.columns.row
        nodes = (pod.node for pod in self._placed_pods.values())
        np.add.at(placed, [rows[node] for node in nodes if node in rows], 1)
        return np.where(self._usable, placed, 0)

    @cached_property
    def _placed_pods(self) -> dict[str, Pod]:
        pod_sets = () if self._need.summed else self._need.pod_sets
        return {pod.key: pod for pod_set in pod_sets for pod in pod_set.placed}

    def _has_other_own_pods(self, resources: Sequence[str]) -> bool:
        others = [pod for pod in self._capacity.own if pod.key not in self._placed_pods]
        nodes = {
            str(pod.node) for pod in others if any(self._capacity.use_of(pod, each) for each in resources)
        }
        return bool(nodes) and not nodes.isdisjoint(self._names(self._usable))

    def _unit(self, placed: AmountArray) -> Unit:
        """Count in nodes if each Pod needs its own node. To count empty nodes, each must take a Pod."""
        if self._need.summed:
            return Unit.AMOUNT
        if self._need.only:
            return Unit.PODS
        if self._need.number + placed.sum() == 1 and not self._usable.any():
            return Unit.NODES
        sizes = [self._capacity.after_daemons(name) // 2 >= amount for name, amount in self._requests.items()]
        can_share_node = np.logical_and.reduce(sizes)[self._usable if self._usable.any() else self._selected]
        if can_share_node.any():
            return Unit.PODS
        if self._horizon is not Horizon.IF_EMPTY:
            return Unit.NODES
        pods = self._capacity.room(self._need.shape, Horizon.IF_EMPTY) + placed
        return Unit.NODES if (pods[self._usable] == 1).all() else Unit.PODS

    @cached_property
    def _closed(self) -> Mask:
        """The nodes to name for their taint or cordon. If all are also too small, both causes matter."""
        closed = self._selected & ~self._access.allowed
        has_two_causes = not (self._selected & (self._access.allowed | self._is_large_enough)).any()
        return closed if has_two_causes else closed & self._is_large_enough

    def _closed_nodes(self) -> Iterator[NodesWithTrait]:
        for trait, nodes in self._access.closed_by.items():
            if names := self._names(nodes & self._closed):
                yield NodesWithTrait(names, *trait)

    def _small_nodes(self) -> Iterator[NodesWithTrait]:
        left = self._selected & ~self._is_large_enough & ~self._closed
        for resource in self._requests:
            for nodes in self._nodes_with_faults(resource, left):
                left = left & ~self._capacity.columns.mask_of_names(nodes.names)
                yield nodes
        sources = {
            _ALLOCATABLE: self._capacity.allocatable,
            "left after DaemonSets": self._capacity.after_daemons,
        }
        for (remark, amounts_of), (resource, request) in product(sources.items(), self._requests.items()):
            if not left.any():
                return
            amounts = amounts_of(resource)
            small = left & (amounts < request)
            left = left & ~small
            if small.any():
                trait = _describe_small_amounts(resource, amounts[small], request, remark)
                lack = f"{'too little' if amounts[small].any() else 'no'} {resource} {remark}"
                yield NodesWithTrait(self._names(small), "has", trait, lack)

    def _nodes_with_faults(self, resource: str, nodes: Mask) -> Iterator[NodesWithTrait]:
        for faulty in self._capacity.faulty_nodes(resource):
            is_faulty = nodes & self._capacity.columns.mask_of_names(faulty.names)
            if is_faulty.any():
                yield faulty._replace(names=self._names(is_faulty))
            nodes = nodes & ~is_faulty
        yield from self._nodes_with_unhealthy_devices(resource, nodes)

    def _nodes_with_unhealthy_devices(self, resource: str, nodes: Mask) -> Iterator[NodesWithTrait]:
        """Yield those of `nodes` that would have enough of `resource` if all their devices were healthy."""
        request = self._requests[resource]
        healthy = self._capacity.allocatable(resource)
        small = self._names(nodes & (healthy < request))
        by_number: dict[int, list[str]] = {}
        for node, number in self._capacity.count_unhealthy(resource, small).items():
            if int(healthy[self._capacity.columns.row[node]]) + number >= request:
                by_number.setdefault(number, []).append(node)
        noun = "unhealthy GPU" if is_gpu(resource) else f"unhealthy {resource} device"
        for number, names in sorted(by_number.items()):
            each = " each" if len(names) > 1 else ""
            yield NodesWithTrait(tuple(names), "has", f"{count_noun(number, noun)}{each}", noun)

    def _count_nodes_in_use(self) -> int:
        nodes = np.flatnonzero(self._usable & ~self._reserved_nodes)
        room = self._need.room_per_node(self._capacity, self._horizon, nodes)
        if_empty = self._need.room_per_node(self._capacity.without_own_pods, Horizon.IF_EMPTY, nodes)
        return int(np.count_nonzero(room < if_empty))

    @cached_property
    def _reserved_nodes(self) -> Mask:
        if self._horizon is not Horizon.NOW:
            return np.zeros_like(self._usable)
        shape = self._need.shape
        has_less_room = self._capacity.room(shape, Horizon.NOW) < self._capacity.room_if_unreserved(shape)
        reserved: Mask = self._usable & has_less_room
        return reserved

    def _nearest_nodes(self, resource: str) -> tuple[tuple[str, ...], int]:
        if self._horizon is Horizon.IF_EMPTY or self._need.summed:
            return (), 0
        free = self._capacity.free(resource, self._horizon)
        other_gpus = [name for name in self._requests if name != resource and is_accelerator(name)]
        has_gpus = self._capacity.room_by(self._need.shape, other_gpus, self._horizon) > 0
        is_short = self._usable & has_gpus & ~self._reserved_nodes & (free < self._requests[resource])
        most = int(free[is_short].max(initial=0))
        return (self._names(is_short & (free == most)), most) if most else ((), 0)

    def _selector_text(self) -> str:
        shape = self._need.shape
        terms = [f"{key}={value}" for key, value in shape.node_selector]
        if shape.required:
            terms.append(" or ".join(map(term_text, shape.required)))
        text = ", ".join(terms)
        if len(text) <= _LONGEST_SELECTOR:
            return text
        return (
            "the labels that it and its disk need"
            if disk_requirements(shape)
            else "the labels that it selects"
        )

    def _unmet_labels(self, *, counts_values: bool) -> tuple[str, ...]:
        if self._access.selected.any():
            return ()
        nodes = self._capacity.columns.facts
        missing = describe_missing_labels(self._need.shape, nodes, counts_values=counts_values)
        return missing or (f"no node matches {self._selector_text()}",)

    def _names(self, nodes: Mask) -> tuple[str, ...]:
        return tuple(compress(self._capacity.columns.names, nodes.tolist()))


def _describe_small_amounts(resource: str, amounts: AmountArray, request: int, remark: str) -> str:
    """Return what nodes have that are too small, such as `only 4 cpu allocatable`."""
    if is_host_port(resource):
        return f"a DaemonSet's Pod that uses {resource}"
    if remark == _ALLOCATABLE and resource == PODS:
        return f"no Pod slots: {POD_LIMIT_FIELD} is missing or 0"
    if remark == _ALLOCATABLE and is_devices(resource):
        remark = "that it can use"
    if not (most := int(amounts.max())):
        return f"no {resource} {remark}"
    limit = "only" if amounts.min() == most else "at most"
    amount, _ = format_amount_pair(resource, most, request)
    return f"{limit} {amount_with_name(amount, resource)} {remark}"


def _nodes_listing_resources(columns: NodeColumns, shape: PodShape) -> Mask:
    """Return the nodes that list the requested resources, even with none left, as after a fault."""
    names = {name for name, _ in shape.requests}
    return np.array([names <= node.allocatable.keys() for node in columns.facts], dtype=np.bool_)
