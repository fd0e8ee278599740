"""Node usage: what is in use and free on the nodes, for one scheduling cycle.

A cycle tries things out: it assumes Pods on nodes, takes them off again, and removes the victims of a
preemption. It does so on a `NodeUsage` of its own, so that the State stays as it is.

**Caches.** To filter and score all nodes for a shape is the expensive part, and the same shapes come up again
and again: in one cycle, in the next one, and in each topology domain. So the results are cached, one
`NodeCache` for each shape. Every change of a node appends its row to `NodeUsage.touched`, and a cache
remembers how much of that list it has seen. To bring it up to date, only the rows after that are looked at.
So a cache that has seen the whole list is equal to one that is made now.

**Copies.** There are three levels of NodeUsage. Each begins with the caches of the one before, if that has
not changed meanwhile:

    of the node table, one a profile ──copy_for_cycle──▶ of one cycle ──within──▶ of one topology domain

The first is used as long as the nodes stay the same, so that its caches pass from cycle to cycle.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from operator import add
from typing import Any, NamedTuple, Protocol, Self, cast

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.host_ports import HostPorts
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import DEFAULT_PROFILE, Profile
from ganger.domain.kube.resources import EPHEMERAL_STORAGE, GPU_DEVICES, PODS
from ganger.domain.nodes.node_columns import (
    CPU_AND_MEMORY,
    AmountArray,
    Mask,
    NodeColumns,
    Rows,
    amount_array,
)
from ganger.domain.nodes.pods_on_nodes import PodsOnNodes
lazy from ganger.domain.nodes.claim_usage import ClaimUsage


class RequestVector(NamedTuple):
    """The resource requests of one Pod, indexed like the resource arrays of the nodes.

    `columns` are pairs of resource index and amount. `unknown` names requested resources that no node has.
    `amounts` (a list) and `taken` (an array) are the Pod's addition to `NodeUsage.used`. `requested` has its
    cpu and memory, shape (2, 1); `scored` has them with the defaults that scoring uses. `if_offered` are
    pairs for resources that DRA devices can serve, checked only on `NodeUsage.nodes_enforcing_resource`.
    `gpus` are the pairs of `columns` and `if_offered` that request GPUs.
    """

    columns: list[tuple[int, int]]
    unknown: list[str]
    amounts: list[int]
    taken: AmountArray
    requested: AmountArray
    scored: AmountArray
    if_offered: list[tuple[int, int]]
    gpus: list[tuple[int, int]]


def request_vector_of(columns: NodeColumns, shape: PodShape) -> RequestVector:
    requests = {name: int(amount) for name, amount in shape.requests}
    amounts = [1 if resource == PODS else requests.get(resource, 0) for resource in columns.resources]
    amounts += [int(shape.scored_cpu), int(shape.scored_memory)]
    taken = amount_array(amounts)
    served = {name: requests.pop(name) for name in shape.from_devices if name in requests}
    regular = [(columns.column[name], amount) for name, amount in requests.items() if name in columns.column]
    if_offered = [(columns.column[name], amount) for name, amount in served.items() if name in columns.column]
    return RequestVector(
        columns=regular,
        gpus=[
            each for each in regular + if_offered if is_gpu(columns.resources[each[0]], columns.gpu_resources)
        ],
        unknown=[name for name in requests if name not in columns.column],
        amounts=amounts,
        taken=taken,
        requested=taken[CPU_AND_MEMORY, np.newaxis],
        scored=taken[SCORED_COLUMNS, np.newaxis],
        if_offered=if_offered,
    )


class ScoreInput(NamedTuple):
    """The allocatable and used amounts needed to score n nodes for one more Pod.

    The first axis is cpu, then memory.

    - `allocatable`: shape (2, n). `divisor`: the same with 1 instead of 0.
    - `both`: shape (n,), 1 for nodes that have cpu and memory, else 0.
    - `used`: shape (2, 2, n), the requests without the Pod, then with it.
    - `scored`: shape (2, n), those with the Pod, with defaults for containers that request none.
    - `others`: the further resources that count, each with what is allocatable, and used with the Pod.
    """

    allocatable: AmountArray
    divisor: AmountArray
    both: NDArray[np.int64]
    used: AmountArray
    scored: AmountArray
    others: dict[str, tuple[AmountArray, AmountArray]]


class ScoreInputAt(NamedTuple):
    """The cpu and memory needed to score one node. `used_*` exclude the new Pod, `scored_*` include it."""

    cpu: int
    memory: int
    used_cpu: int
    used_memory: int
    requested_cpu: int
    requested_memory: int
    scored_cpu: int
    scored_memory: int


class PlacementListener(Protocol):
    """A counter that is notified whenever a scheduling cycle assumes a Pod on a node or removes one."""

    def count_placed_pod(self, peer: Peer, row: int, times: int) -> None:
        """Add `times` equal Pods to the count of the node at index `row`; a negative number removes."""


class NodeCache:
    """Base class of cached per-node results, which are recomputed only for nodes that changed.

    `_seen` is the number of entries of `NodeUsage.touched` that are already applied. A cache does not refer
    to its NodeUsage, to avoid a reference cycle.
    """

    def __init__(self, usage: NodeUsage) -> None:
        self._seen = len(usage.touched)

    def clone(self) -> Self:
        """Return an independent copy of this cache, for a fresh copy of the NodeUsage."""
        other = object.__new__(type(self))
        other.__dict__.update(self.__dict__)
        other._seen = 0
        other._unshare_arrays()
        return other

    def catch_up(self, usage: NodeUsage) -> None:
        """Recompute the nodes that have changed in `usage` since the last call."""
        touched = usage.touched[self._seen :]
        if touched:
            self._seen += len(touched)
            self._recompute_rows(usage, touched)

    def _recompute_rows(self, usage: NodeUsage, touched: list[int]) -> None:
        """Recompute the cached results of the changed nodes. A node index may occur several times."""
        raise NotImplementedError

    def _unshare_arrays(self) -> None:
        """Copy the mutable arrays, so that a clone no longer shares them with the original cache."""
        raise NotImplementedError


SCORED_COLUMNS = slice(-2, None)
"""The columns of `NodeUsage.used` with cpu and memory as scores count them."""

_MAX_ADDED_SINGLY = 8
"""Up to so many Pods are added faster one by one than together."""

_MAX_SUMMABLE_REQUEST = 2**40
"""Without the filter NodeResourcesFit, a node can get any number of Pods. If one of them takes more than
this, their sum may not fit int64."""

_CACHED_NODES = 2_000_000
"""The size of all caches: shapes times nodes, at a few dozen bytes each."""

_MOST_CACHES = 2_000
"""A cache takes some kilobytes however few nodes there are, and each new job can bring a new shape."""


class NodeUsage:
    """The allocatable and used resources of N nodes, sorted by name. A row is the index of a node.

    `allocatable` is of shape (R, N), in the order of `columns.resources`. `used` is of shape (R + 2, N): the
    same, then cpu and memory with the defaults that scores use. `pods_on_nodes` are the Pods that were there
    when the cycle began; a listener counts those that were assumed or taken off since. `profile`
    says which filters and scores apply. If these nodes are a part of others, as one rack is of a cluster,
    `outer` is the usage of all, with the rows that these nodes have there.
    """

    def __init__(
        self,
        columns: NodeColumns,
        used: AmountArray,
        ports: HostPorts,
        pods_on_nodes: PodsOnNodes,
        profile: Profile = DEFAULT_PROFILE,
        outer: tuple[NodeUsage, Rows] | None = None,
    ) -> None:
        self.columns = columns
        self.profile = profile
        self.outer = outer
        self.allocatable = columns.allocatable
        self.used = used
        self.ports = ports
        self.claims: ClaimUsage | None = None
        """The volumes and devices in use. Without it, the claims of Pods are not looked at."""
        self._reserved: AmountArray | None = None
        """What nominated Pods will use, as `used`: filters count it, scores do not."""
        self.pods_on_nodes = pods_on_nodes
        self._shares_ports = False
        """Whether another NodeUsage has the same `ports`, which then must be copied before a change."""
        self.expected: dict[int, list[Peer]] = {}
        """What affinity and spread rules see of nominated Pods, by row."""
        self.counts_expected_in_domains = False
        """Whether `expected` counts in whole topology domains, and not only on each Pod's own node."""
        self._assumed: dict[tuple[Peer, int], int] = {}
        """How many Pods like each peer were assumed on each row, less those taken off, for new listeners."""
        self._listeners: dict[PodShape, PlacementListener] = {}
        self._caches: dict[tuple[Callable[..., Any], Hashable], Any] = {}
        self._copied_from: tuple[NodeUsage, int] | None = None
        """The NodeUsage that this one is a copy of, and how many rows had been touched there by then."""
        self._outer_touched = 0 if outer is None else len(outer[0].touched)
        self.touched: list[int] = []
        """The rows of nodes that have changed, in order. It only grows."""
        if np.object_ in (self.allocatable.dtype, self.used.dtype):
            self._switch_to_big_ints()

    def __len__(self) -> int:
        return len(self.columns)

    @property
    def names(self) -> list[str]:
        """The node names, by row."""
        return self.columns.names

    @property
    def expected_on_own_node(self) -> Mapping[int, Sequence[Peer]]:
        """The nominated Pods that the topology counts lack, so that a filter must add them on their node."""
        return {} if self.counts_expected_in_domains else self.expected

    def assumed_and_nominated_peers(self) -> Iterator[Peer]:
        """Yield the Pods that rules count beside `pods_on_nodes`, also those outside these nodes."""
        yield from (peer for (peer, _), times in self._assumed.items() if times > 0)
        yield from (peer for peers in self.expected.values() for peer in peers)
        if self.outer is not None:
            yield from self.outer[0].assumed_and_nominated_peers()

    def for_domain(self, key: str, domain: int) -> NodeUsage:
        """Return a separate NodeUsage for one topology domain, given by its label key and its index.

        Pods assumed in the result do not change this NodeUsage. Affinity and spread rules still count the
        Pods outside the domain.
        """
        return self._usage_of_node_subset(
            self.columns.domains(key).rows_of(domain), self.columns.for_domain(key, domain)
        )

    def for_rows(self, rows: Rows) -> NodeUsage:
        """Return a separate usage of only the nodes in `rows`, which must be in ascending order."""
        return self._usage_of_node_subset(rows, self.columns.for_rows(rows))

    def _usage_of_node_subset(self, rows: Rows, part: NodeColumns) -> NodeUsage:
        inner = NodeUsage(
            part, self.used[:, rows], self.ports, self.pods_on_nodes, self.profile, (self, rows)
        )
        self._shares_ports = inner._shares_ports = True
        if self._reserved is not None:
            inner._reserved = self._reserved[:, rows]
        inner.counts_expected_in_domains = self.counts_expected_in_domains
        if self.expected:
            at = {outer: inside for inside, outer in enumerate(rows.tolist())}
            inner.expected = {at[row]: list(peers) for row, peers in self.expected.items() if row in at}
        if self.claims is not None:
            inner.claims = self.claims.copy_for_nodes(part)
        return inner

    def for_named_domain(self, key: str, name: str) -> NodeUsage:
        return self.for_domain(key, self.columns.domains(key).names.index(name))

    def copy_for_cycle(self) -> NodeUsage:
        """An independent copy for one cycle, which begins with the caches of this one."""
        copy = NodeUsage(self.columns, self.used.copy(), self.ports.copy(), self.pods_on_nodes, self.profile)
        copy._copied_from = (self, len(self.touched))
        return copy

    def replace_used_amounts(self, used: AmountArray, rows: Iterable[int]) -> None:
        """Replace the array of used resources, and mark the nodes at the indexes `rows` as changed."""
        self.used = used
        self.touched.extend(rows)
        if np.object_ in (self.allocatable.dtype, used.dtype):
            self._switch_to_big_ints()

    def outer_usage_if_unchanged(self) -> tuple[NodeUsage, Rows] | None:
        """Return the parent NodeUsage and these nodes' indexes in it; None if it is absent or changed."""
        return None if self.outer is None or len(self.outer[0].touched) > self._outer_touched else self.outer

    def copy(self) -> NodeUsage:
        """Return an independent copy. Use it only for Pods that no affinity rule matches."""
        copy = NodeUsage(self.columns, self.used.copy(), self.ports, self.pods_on_nodes, self.profile)
        self._shares_ports = copy._shares_ports = True
        copy._reserved = self._reserved
        return copy

    def copy_with_pods(self, counts: NDArray[np.int64], shape: PodShape) -> NodeUsage:
        filled = self.copy()
        taken = filled.request_vector(shape).taken[:, np.newaxis]
        filled.used += taken * counts.astype(filled.used.dtype)
        return filled

    def assume_one_pod_per_row(self, rows: Rows, shape: PodShape) -> None:
        """Assume one Pod on each given node. Only for distinct nodes, and no host ports or Pod rules."""
        taken = self.request_vector(shape).taken[:, np.newaxis]
        self.used[:, rows] += taken
        self.touched.extend(rows.tolist())

    def request_vector(self, shape: PodShape) -> RequestVector:
        """Return the requests of a Pod of `shape`. Switches to Python integers if they could overflow."""
        ask = self.columns.memoized(request_vector_of, shape)
        if ask.taken.dtype == np.object_ or (
            self._allows_overcommit and np.any(ask.taken > _MAX_SUMMABLE_REQUEST)
        ):
            self._switch_to_big_ints()
        return ask

    def usage_per_pod(self, shape: PodShape) -> AmountArray:
        """Return the amounts that one Pod adds to a node's usage, as an array that cannot overflow."""
        taken = self.request_vector(shape).taken
        return taken.astype(np.object_, copy=False) if self.uses_big_ints else taken

    def free(self, column: int, rows: Rows | slice = slice(None)) -> AmountArray:
        """Return each given node's free amount of one resource; negative if it is overcommitted."""
        free: AmountArray = self.allocatable[column][rows] - self.used[column][rows]
        return free if self._reserved is None else free - self._reserved[column][rows]

    def nodes_enforcing_resource(self, column: int, rows: Rows | slice = slice(None)) -> Mask:
        """Return a mask of the nodes that check a resource by its amount, instead of by DRA devices."""
        offered: Mask = self.allocatable[column][rows] > 0
        if self.columns.resources[column] == GPU_DEVICES:
            offered &= self._reserved is not None and self._reserved[column][rows] > 0
        return offered

    def is_resource_enforced_at(self, shape: PodShape, column: int, row: int) -> bool:
        is_served = self.columns.resources[column] in shape.from_devices
        return not is_served or bool(self.nodes_enforcing_resource(column, slice(row, row + 1))[0])

    def nodes_with_port_conflict(self, shape: PodShape) -> Mask:
        return self.columns.mask_of_names(self.ports.conflicting_nodes(shape.host_ports))

    def count_fitting_pods(self, shape: PodShape, rows: Rows | slice, limit: int) -> NDArray[np.int64]:
        """Count how many more equal Pods fit on each given node, up to `limit`.

        Only resources and host ports are checked, each only if its filter plugin is enabled.
        """
        ask = self.request_vector(shape)
        if self._allows_overcommit:
            fits: AmountArray = np.full(self.used[0][rows].shape, limit, dtype=np.int64)
        else:
            fits = np.minimum(self.free(self.columns.column[PODS], rows), 0 if ask.unknown else limit)
            for column, amount in ask.columns:
                fits = np.minimum(fits, self.free(column, rows) // amount)
            for column, amount in ask.if_offered:
                offered = self.nodes_enforcing_resource(column, rows)
                fits = np.where(offered, np.minimum(fits, self.free(column, rows) // amount), fits)
        if shape.host_ports and self.profile.checks_ports:
            # As one expression, this takes mypy minutes, in which it combines the overloads of numpy.
            has_free_ports: Mask = ~self.nodes_with_port_conflict(shape)[rows]
            fits = np.minimum(fits, has_free_ports.astype(np.int64))
        return np.maximum(fits, 0).astype(np.int64)

    def count_fitting_pods_at(self, shape: PodShape, row: int, limit: int) -> int:
        """Count the further Pods that fit on one node, without numpy, which is slow for one element."""
        if shape.host_ports or shape.from_devices or self._allows_overcommit:
            return int(self.count_fitting_pods(shape, np.array([row]), limit)[0])
        ask = self.request_vector(shape)
        if ask.unknown:
            return 0
        allocatable: list[int] = self.allocatable[:, row].tolist()
        used: list[int] = self.used[:, row].tolist()
        if self._reserved is not None:
            used = list(map(add, used, self._reserved[:, row].tolist(), strict=False))
        pods = self.columns.column[PODS]
        places = min(limit, allocatable[pods] - used[pods])
        for column, amount in ask.columns:
            places = min(places, (allocatable[column] - used[column]) // amount)
        return max(places, 0)

    def score_input(
        self, shape: PodShape, rows: Rows | slice, placed: NDArray[np.int64] | int = 0
    ) -> ScoreInput:
        """Return the amounts needed to score nodes for a Pod, with `placed` equal Pods added first."""
        ask, shares = self.request_vector(shape), self.columns.shares
        counts: AmountArray = np.arange(2)[:, np.newaxis] + placed  # without the Pod, and with it
        if self.uses_big_ints:
            counts = counts.astype(np.object_)
        return ScoreInput(
            allocatable=self.allocatable[CPU_AND_MEMORY, rows],
            divisor=shares.divisor[:, rows],
            both=shares.both[rows],
            used=self.used[CPU_AND_MEMORY, rows][:, np.newaxis] + ask.requested[:, np.newaxis] * counts,
            scored=self.used[SCORED_COLUMNS, rows] + ask.scored * counts[1],
            others={
                resource: (
                    self.allocatable[column][rows],
                    self.used[column][rows] + counts[1] * ask.taken[column],
                )
                for resource, column in self._extra_scored_columns(ask)
            },
        )

    def score_input_at(self, shape: PodShape, row: int) -> ScoreInputAt:
        """Return the cpu and memory amounts needed to score a single node for one more Pod."""
        # pods, cpu, memory, others; of what is used, then cpu and memory as scores count them
        _, more_cpu, more_memory, *_, scored_cpu, scored_memory = self.request_vector(shape).amounts
        _, cpu, memory, *_ = self.allocatable[:, row].tolist()
        _, used_cpu, used_memory, *_, all_cpu, all_memory = self.used[:, row].tolist()
        return ScoreInputAt(
            cpu,
            memory,
            used_cpu,
            used_memory,
            more_cpu,
            more_memory,
            all_cpu + scored_cpu,
            all_memory + scored_memory,
        )

    def assume(self, row: int, shape: PodShape) -> None:
        self.assume_all([row], shape)

    def assume_all(
        self, rows: Sequence[int], shape: PodShape, informed: PlacementListener | None = None
    ) -> None:
        """Assume one Pod on each node in `rows`; a node that is listed twice gets two.

        All listeners are notified except `informed`, which has already counted these Pods.
        """
        if self.claims is not None and shape.claimant is not None:
            for row in rows:
                self.claims.reserve(shape.claimant, row)
            shape = shape.without_claims
        self._add_usage(rows, shape, 1, informed)
        if shape.host_ports:
            ports = self._copy_ports_if_shared()
            for row in rows:
                ports.reserve(self.columns.names[row], shape.host_ports)

    def reserve(self, row: int, shape: PodShape) -> None:
        """Reserve resources for a nominated Pod on the node at index `row`.

        Other Pods must then pass the filters on that node both with and without the nominated Pod.
        """
        self.reserve_all({row: 1}, shape)
        if shape.peer is not None:
            self.expected.setdefault(row, []).append(shape.peer)

    def reserve_all(self, counts: Mapping[int, int], shape: PodShape) -> None:
        """Reserve resources for `counts` Pods on each row. Affinity and spread rules do not see them."""
        taken = self.usage_per_pod(shape)
        if self._reserved is None:
            self._reserved = np.zeros_like(self.used)
        self._reserved[:, list(counts)] += taken[:, np.newaxis] * np.array(
            list(counts.values()), dtype=np.int64
        )
        self.touched.extend(counts)
        for row in counts if shape.host_ports else ():
            self._copy_ports_if_shared().reserve(self.columns.names[row], shape.host_ports)

    def forget(self, row: int, shape: PodShape) -> None:
        """Remove an assumed Pod from its node. Remove Pods with claims in reverse order of placement."""
        self.unassume_all([row], shape)

    def unassume_all(self, rows: Sequence[int], shape: PodShape) -> None:
        """Undo `assume_all`."""
        if self.claims is not None and shape.claimant is not None:
            for row in rows:
                self.claims.unreserve(shape.claimant, row)
            shape = shape.without_claims
        self._add_usage(rows, shape, -1)
        if shape.host_ports:
            for row in rows:
                self._copy_ports_if_shared().release(self.columns.names[row], shape.host_ports)

    def forget_all(self, counts: Mapping[int, int], shape: PodShape) -> None:
        """Remove equal Pods, assumed or running, from nodes. `counts` has their number by node index.

        If affinity or spread rules apply, `shape.peer` must be the Peer that `pods_on_nodes` has for these
        Pods.
        """
        taken = self.usage_per_pod(shape)
        self.used[:, list(counts)] -= taken[:, np.newaxis] * np.array(list(counts.values()))
        self.touched.extend(counts)
        if shape.host_ports:
            ports = self._copy_ports_if_shared()
            for row, count in counts.items():
                for _ in range(count):
                    ports.release(self.columns.names[row], shape.host_ports)
        if shape.peer is not None:
            for row, count in counts.items():
                self._notify_listeners(shape.peer, row, -count)

    def get_or_add_listener[W: PlacementListener](
        self, make: Callable[[NodeUsage, PodShape], W], shape: PodShape
    ) -> W:
        """Return the placement listener of a Pod shape. A new one is notified of earlier placements."""
        listener = self._listeners.get(shape)
        if listener is None:
            listener = self._listeners[shape] = make(self, shape)
            for (peer, row), times in self._assumed.items():
                listener.count_placed_pod(peer, row, times)
        return cast("W", listener)

    def _copy_ports_if_shared(self) -> HostPorts:
        if self._shares_ports:
            self.ports, self._shares_ports = self.ports.copy(), False
        return self.ports

    def cached[A: Hashable, K: NodeCache](self, make: Callable[[NodeUsage, A], K], about: A) -> K:
        """Return an up-to-date per-node cache, built by `make(self, about)` on first use.

        If there are too many caches, the least recently used one is dropped.
        """
        cache: K | None = self._caches.pop((make, about), None)
        if cache is None:
            cache = self._inherit_cache(make, about)
        if cache is None:
            cache = make(self, about)
            if len(self._caches) >= min(_MOST_CACHES, max(1, _CACHED_NODES // len(self))):
                del self._caches[next(iter(self._caches))]
        self._caches[make, about] = cache
        cache.catch_up(self)
        return cache

    def _inherit_cache[A: Hashable, K: NodeCache](
        self, make: Callable[[NodeUsage, A], K], about: A
    ) -> K | None:
        """Clone a cache from the NodeUsage that this was copied from; None if it is absent or changed."""
        if self._copied_from is None:
            return None
        original, touched = self._copied_from
        return original.cached(make, about).clone() if len(original.touched) == touched else None

    def _add_usage(
        self, rows: Sequence[int], shape: PodShape, times: int, informed: PlacementListener | None = None
    ) -> None:
        taken = self.usage_per_pod(shape)
        taken = taken if times == 1 else taken * times
        if len(rows) <= _MAX_ADDED_SINGLY:
            for row in rows:
                self.used[:, row] += taken
            self.touched.extend(rows)
        else:
            counts = Counter(rows)
            self.used[:, list(counts)] += taken[:, np.newaxis] * np.array(list(counts.values()))
            self.touched.extend(counts)
        if shape.peer is not None:
            for row, count in Counter(rows).items():
                self._notify_listeners(shape.peer, row, count * times, informed)

    def _notify_listeners(
        self, peer: Peer, row: int, times: int, informed: PlacementListener | None = None
    ) -> None:
        self._assumed[peer, row] = self._assumed.get((peer, row), 0) + times
        for listener in self._listeners.values():
            if listener is not informed:
                listener.count_placed_pod(peer, row, times)

    def _extra_scored_columns(self, ask: RequestVector) -> list[tuple[str, int]]:
        """The resources that are scored for a Pod besides cpu and memory, with their columns.

        An extended resource counts only if the Pod requests it. Source: kube-scheduler 1.37,
        NodeResourcesFit.
        """
        column = self.columns.column
        return [
            (name, column[name])
            for name in self.profile.extra_scored_resources
            if name in column and (name == EPHEMERAL_STORAGE or ask.taken[column[name]])
        ]

    @property
    def _allows_overcommit(self) -> bool:
        return not self.profile.checks_resources

    @property
    def uses_big_ints(self) -> bool:
        """Whether amounts are Python integers, since one is too large for int64."""
        return self.used.dtype == np.object_

    def _switch_to_big_ints(self) -> None:
        self.allocatable = self.allocatable.astype(np.object_, copy=False)
        self.used = self.used.astype(np.object_, copy=False)
        if self._reserved is not None:
            self._reserved = self._reserved.astype(np.object_, copy=False)
