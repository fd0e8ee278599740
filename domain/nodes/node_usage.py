"""Node usage: what is in use and free on the nodes, for one scheduling cycle.

A cycle tries things out: it assumes Pods on nodes, takes them off again, and removes the victims of a
preemption. It does so on a `NodeUsage` of its own, so that the State stays as it is.

**Caches.** To filter and score all nodes for a shape is the expensive part, and the same shapes come up again
and again: in one cycle, in the next one, and in each topology domain. So the results are kept, one
`NodeCache` for each shape. Every change of a node appends its row to `NodeUsage.touched`, and a cache
remembers how much of that list it has seen. To bring it up to date, only the rows after that are looked at.
So a cache that has seen the whole list is equal to one that is made now.

**Copies.** There are three levels of NodeUsage. Each begins with the caches of the one before, if that has
not changed meanwhile:

    of the node table, one a profile ──for_cycle──▶ of one cycle ──within──▶ of one topology domain

The first is used as long as the nodes stay the same, so that its caches pass from cycle to cycle.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from operator import add
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, Self, TypeVar, cast

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.host_ports import HostPorts
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import DEFAULT_PROFILE, Profile
from ganger.domain.kube.resources import EPHEMERAL_STORAGE, GPU_DEVICES, PODS
from ganger.domain.nodes.node_columns import CPU_AND_MEMORY, Mask, NodeColumns, Rows, Whole, whole_numbers
from ganger.domain.nodes.pods_on_nodes import PodsOnNodes

if TYPE_CHECKING:
    from ganger.domain.nodes.claim_usage import ClaimUsage


class Ask(NamedTuple):
    """What one Pod of a shape takes of its node.

    `columns` are pairs of column and amount; `unknown` are requested resources that no node has. `amounts`
    and `taken`, both of R + 2, are what it adds to `NodeUsage.used`. `requested` and `scored` are its cpu and
    memory, as requested and as scores count them: shape (2, 1). `if_offered` are like `columns`, but count
    only on some nodes (`NodeUsage.limited`): devices serve the resource on the others. `gpus` are those of
    both that count GPUs.
    """

    columns: list[tuple[int, int]]
    unknown: list[str]
    amounts: list[int]
    taken: Whole
    requested: Whole
    scored: Whole
    if_offered: list[tuple[int, int]]
    gpus: list[tuple[int, int]]


def ask_of(columns: NodeColumns, shape: PodShape) -> Ask:
    requests = {name: int(amount) for name, amount in shape.requests}
    amounts = [1 if resource == PODS else requests.get(resource, 0) for resource in columns.resources]
    amounts += [int(shape.scored_cpu), int(shape.scored_memory)]
    taken = whole_numbers(amounts)
    served = {name: requests.pop(name) for name in shape.from_devices if name in requests}
    known = [(columns.column[name], amount) for name, amount in requests.items() if name in columns.column]
    if_offered = [(columns.column[name], amount) for name, amount in served.items() if name in columns.column]
    return Ask(
        columns=known,
        gpus=[
            each for each in known + if_offered if is_gpu(columns.resources[each[0]], columns.gpu_resources)
        ],
        unknown=[name for name in requests if name not in columns.column],
        amounts=amounts,
        taken=taken,
        requested=taken[CPU_AND_MEMORY, np.newaxis],
        scored=taken[SCORED, np.newaxis],
        if_offered=if_offered,
    )


class Load(NamedTuple):
    """What scores read of n nodes, for one more Pod on each.

    The first axis is cpu, then memory.

    - `allocatable`: shape (2, n). `divisor`: the same with 1 instead of 0.
    - `both`: shape (n,), 1 for nodes that have cpu and memory, else 0.
    - `used`: shape (2, 2, n), the requests without the Pod, then with it.
    - `scored`: shape (2, n), those with the Pod, with defaults for containers that request none.
    - `others`: the further resources that count, each with what is allocatable, and used with the Pod.
    """

    allocatable: Whole
    divisor: Whole
    both: NDArray[np.int64]
    used: Whole
    scored: Whole
    others: dict[str, tuple[Whole, Whole]]


class LoadAt(NamedTuple):
    """`Load` of one node: `used` is without the Pod, `requested` what the Pod requests, `scored` with it."""

    cpu: int
    memory: int
    used_cpu: int
    used_memory: int
    requested_cpu: int
    requested_memory: int
    scored_cpu: int
    scored_memory: int


class PlacementListener(Protocol):
    """Counts Pods on nodes, and is informed of each that a NodeUsage assumes or takes off again."""

    def note(self, peer: Peer, row: int, times: int) -> None:
        """`times` more Pods like `peer` are on the node in `row`."""


class NodeCache:
    """Something computed for every node, which `NodeUsage.cached` keeps up to date.

    `_seen` is how many of the `touched` rows it has taken into account. It has no reference to the NodeUsage:
    the two would keep each other in memory until the garbage collector runs.
    """

    def __init__(self, usage: "NodeUsage") -> None:
        self._seen = len(usage.touched)

    def for_copy(self) -> Self:
        """The same for a copy of the NodeUsage, in which nothing was touched yet."""
        other = object.__new__(type(self))
        other.__dict__.update(self.__dict__)
        other._seen = 0
        other._own_arrays()
        return other

    def catch_up(self, usage: "NodeUsage") -> None:
        """Take into account what was touched in `usage` since the last call."""
        touched = usage.touched[self._seen :]
        if touched:
            self._seen += len(touched)
            self._update(usage, touched)

    def _update(self, usage: "NodeUsage", touched: list[int]) -> None:
        """Compute the nodes in the rows `touched` again. Rows can repeat."""
        raise NotImplementedError

    def _own_arrays(self) -> None:
        """Copy the arrays that `_update` writes to: until now they are those of the original."""
        raise NotImplementedError


K = TypeVar("K", bound=NodeCache)
A = TypeVar("A", bound=Hashable)
W = TypeVar("W", bound=PlacementListener)

SCORED = slice(-2, None)
"""The columns of `NodeUsage.used` with cpu and memory as scores count them."""

_FEW = 8
"""Up to so many Pods are added faster one by one than together."""

_LARGEST_TOGETHER = 2**40
"""Without the filter NodeResourcesFit, a node can get any number of Pods. If one of them takes more than
this, their sum may not fit int64."""

_CACHED_NODES = 2_000_000
"""The size of all caches: shapes times nodes, at a few dozen bytes each."""

_MOST_CACHES = 2_000
"""A cache takes some kilobytes however few nodes there are, and each new job can bring a new shape."""


class NodeUsage:
    """What N nodes have, and what is in use on them. Nodes are sorted by name; a row is the index of a node.

    `allocatable` is of shape (R, N), in the order of `columns.resources`. `used` is of shape (R + 2, N): the
    same, then cpu and memory with the defaults that scores use. `pods_on_nodes` are the Pods that were there
    when the cycle began; a `listener` counts those that were assumed or taken off since. `profile` says which
    filters and scores apply. If these nodes are a part of others, as one rack is of a cluster, `outer` is the
    usage of all, with the rows that these nodes have there.
    """

    def __init__(
        self,
        columns: NodeColumns,
        used: Whole,
        ports: HostPorts,
        pods_on_nodes: PodsOnNodes,
        profile: Profile = DEFAULT_PROFILE,
        outer: "tuple[NodeUsage, Rows] | None" = None,
    ) -> None:
        self.columns = columns
        self.profile = profile
        self.outer = outer
        self.allocatable = columns.allocatable
        self.used = used
        self.ports = ports
        self.claims: ClaimUsage | None = None
        """The volumes and devices in use. Without it, the claims of Pods are not looked at."""
        self._reserved: Whole | None = None
        """What nominated Pods will use, as `used`: filters count it, scores do not."""
        self.pods_on_nodes = pods_on_nodes
        self._shares_ports = False
        """Whether another NodeUsage has the same `ports`, which then must be copied before a change."""
        self.expected: dict[int, list[Peer]] = {}
        """What affinity rules see of nominated Pods, by row. Filters count these on that node only."""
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
            self._widen()

    def __len__(self) -> int:
        return len(self.columns)

    @property
    def names(self) -> list[str]:
        """By row."""
        return self.columns.names

    def within(self, key: str, domain: int) -> "NodeUsage":
        """A usage of the nodes in one domain of the label `key`; `domain` is its number in `columns.domains`.

        What is assumed there is not assumed here. Rules about other Pods still count those on all nodes of
        this usage.
        """
        return self._part(self.columns.domains(key).rows_of(domain), self.columns.part(key, domain))

    def among(self, rows: Rows) -> "NodeUsage":
        """`within` for any `rows`, in ascending order."""
        return self._part(rows, self.columns.among(rows))

    def _part(self, rows: Rows, part: NodeColumns) -> "NodeUsage":
        inner = NodeUsage(
            part, self.used[:, rows], self.ports, self.pods_on_nodes, self.profile, (self, rows)
        )
        self._shares_ports = inner._shares_ports = True
        if self._reserved is not None:
            inner._reserved = self._reserved[:, rows]
        if self.expected:
            at = {outer: inside for inside, outer in enumerate(rows.tolist())}
            inner.expected = {at[row]: list(peers) for row, peers in self.expected.items() if row in at}
        if self.claims is not None:
            inner.claims = self.claims.within(part)
        return inner

    def inside(self, key: str, name: str) -> "NodeUsage":
        """`within` the domain of `key` with this name."""
        return self.within(key, self.columns.domains(key).names.index(name))

    def for_cycle(self) -> "NodeUsage":
        """An independent copy for one cycle, which begins with the caches of this one."""
        copy = NodeUsage(self.columns, self.used.copy(), self.ports.copy(), self.pods_on_nodes, self.profile)
        copy._copied_from = (self, len(self.touched))
        return copy

    def follow(self, used: Whole, rows: Iterable[int]) -> None:
        """Replace `used` by an array that differs in `rows` only."""
        self.used = used
        self.touched.extend(rows)
        if np.object_ in (self.allocatable.dtype, used.dtype):
            self._widen()

    def unchanged_outer(self) -> "tuple[NodeUsage, Rows] | None":
        """`outer`, if nothing was touched there since this NodeUsage was made."""
        return None if self.outer is None or len(self.outer[0].touched) > self._outer_touched else self.outer

    def copy(self) -> "NodeUsage":
        """An independent copy, for Pods that no affinity rule sees."""
        copy = NodeUsage(self.columns, self.used.copy(), self.ports, self.pods_on_nodes, self.profile)
        self._shares_ports = copy._shares_ports = True
        copy._reserved = self._reserved
        return copy

    def filled(self, counts: NDArray[np.int64], shape: PodShape) -> "NodeUsage":
        """A copy with `counts` more Pods of `shape`, by row."""
        filled = self.copy()
        taken = filled.ask(shape).taken[:, np.newaxis]
        filled.used += taken * counts.astype(filled.used.dtype)
        return filled

    def assume_each(self, rows: Rows, shape: PodShape) -> None:
        """`assume_all` for different `rows` and a shape without peer and host ports."""
        taken = self.ask(shape).taken[:, np.newaxis]
        self.used[:, rows] += taken
        self.touched.extend(rows.tolist())

    def ask(self, shape: PodShape) -> Ask:
        """What one Pod of `shape` takes of its node."""
        ask = self.columns.remembered(ask_of, shape)
        if ask.taken.dtype == np.object_ or (self._overfills and np.any(ask.taken > _LARGEST_TOGETHER)):
            self._widen()
        return ask

    def taken(self, shape: PodShape) -> Whole:
        """What one Pod of `shape` adds to `used`, shape (R + 2,), in a type that does not overflow."""
        taken = self.ask(shape).taken
        return taken.astype(np.object_, copy=False) if self.is_wide else taken

    def free(self, column: int, rows: Rows | slice = slice(None)) -> Whole:
        """What is free of a resource on `rows`; negative where more is in use than there is."""
        free: Whole = self.allocatable[column][rows] - self.used[column][rows]
        return free if self._reserved is None else free - self._reserved[column][rows]

    def limited(self, column: int, rows: Rows | slice = slice(None)) -> Mask:
        """Those of `rows` on which a resource that devices can serve refuses a Pod if too little is free."""
        offered: Mask = self.allocatable[column][rows] > 0
        if self.columns.resources[column] == GPU_DEVICES:
            offered &= self._reserved is not None and self._reserved[column][rows] > 0
        return offered

    def is_limited_at(self, shape: PodShape, column: int, row: int) -> bool:
        """Whether too little of a resource in `row` refuses a Pod of `shape`."""
        is_served = self.columns.resources[column] in shape.from_devices
        return not is_served or bool(self.limited(column, slice(row, row + 1))[0])

    def taken_ports(self, shape: PodShape) -> Mask:
        """The nodes on which a host port of `shape` is taken."""
        return self.columns.mask(self.ports.conflicts(shape.host_ports))

    def capacity(self, shape: PodShape, rows: Rows | slice, limit: int) -> NDArray[np.int64]:
        """How many more Pods of `shape` fit on each of `rows`, at most `limit`, by resources and host ports.

        Only filters that are on count.
        """
        ask = self.ask(shape)
        if self._overfills:
            fits: Whole = np.full(self.used[0][rows].shape, limit, dtype=np.int64)
        else:
            fits = np.minimum(self.free(self.columns.column[PODS], rows), 0 if ask.unknown else limit)
            for column, amount in ask.columns:
                fits = np.minimum(fits, self.free(column, rows) // amount)
            for column, amount in ask.if_offered:
                offered = self.limited(column, rows)
                fits = np.where(offered, np.minimum(fits, self.free(column, rows) // amount), fits)
        if shape.host_ports and self.profile.checks_ports:
            fits = np.minimum(fits, np.where(self.taken_ports(shape)[rows], 0, 1))
        return np.maximum(fits, 0).astype(np.int64)

    def capacity_at(self, shape: PodShape, row: int, limit: int) -> int:
        """`capacity` of one node, without numpy, which is slow for one element."""
        if shape.host_ports or shape.from_devices or self._overfills:
            return int(self.capacity(shape, np.array([row]), limit)[0])
        ask = self.ask(shape)
        if ask.unknown:
            return 0
        allocatable: list[int] = self.allocatable[:, row].tolist()
        used: list[int] = self.used[:, row].tolist()
        if self._reserved is not None:
            used = list(map(add, used, self._reserved[:, row].tolist()))
        pods = self.columns.column[PODS]
        places = min(limit, allocatable[pods] - used[pods])
        for column, amount in ask.columns:
            places = min(places, (allocatable[column] - used[column]) // amount)
        return max(places, 0)

    def load(self, shape: PodShape, rows: Rows | slice, placed: NDArray[np.int64] | int = 0) -> Load:
        """What scores read of `rows` for one more Pod of `shape`, once `placed` others are there."""
        ask, shares = self.ask(shape), self.columns.shares
        counts: Whole = np.arange(2)[:, np.newaxis] + placed  # without the Pod, and with it
        if self.is_wide:
            counts = counts.astype(np.object_)
        return Load(
            allocatable=self.allocatable[CPU_AND_MEMORY, rows],
            divisor=shares.divisor[:, rows],
            both=shares.both[rows],
            used=self.used[CPU_AND_MEMORY, rows][:, np.newaxis] + ask.requested[:, np.newaxis] * counts,
            scored=self.used[SCORED, rows] + ask.scored * counts[1],
            others={
                resource: (
                    self.allocatable[column][rows],
                    self.used[column][rows] + counts[1] * ask.taken[column],
                )
                for resource, column in self._other_columns(ask)
            },
        )

    def load_at(self, shape: PodShape, row: int) -> LoadAt:
        """`load` of one node, without numpy."""
        # pods, cpu, memory, others; of what is used, then cpu and memory as scores count them
        _, more_cpu, more_memory, *_, scored_cpu, scored_memory = self.ask(shape).amounts
        _, cpu, memory, *_ = self.allocatable[:, row].tolist()
        _, used_cpu, used_memory, *_, all_cpu, all_memory = self.used[:, row].tolist()
        return LoadAt(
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
        """Assume a Pod of `shape` on the node in `row`."""
        self.assume_all([row], shape)

    def assume_all(
        self, rows: Sequence[int], shape: PodShape, informed: PlacementListener | None = None
    ) -> None:
        """Assume a Pod of `shape` on each of `rows`, which can repeat; `informed` has counted them."""
        if self.claims is not None and shape.claimant is not None:
            for row in rows:
                self.claims.reserve(shape.claimant, row)
            shape = shape.without_claims
        self._add(rows, shape, 1, informed)
        if shape.host_ports:
            ports = self._own_ports()
            for row in rows:
                ports.take(self.columns.names[row], shape.host_ports)

    def reserve(self, row: int, shape: PodShape) -> None:
        """Reserve resources for a Pod of `shape` that is nominated to the node in `row`.

        Another Pod fits there only if it does both with this one and without it.
        """
        self.reserve_all({row: 1}, shape)
        if shape.peer is not None:
            self.expected.setdefault(row, []).append(shape.peer)

    def reserve_all(self, counts: Mapping[int, int], shape: PodShape) -> None:
        """`reserve` for so many Pods on each row, which no rule about other Pods sees."""
        taken = self.taken(shape)
        if self._reserved is None:
            self._reserved = np.zeros_like(self.used)
        self._reserved[:, list(counts)] += taken[:, np.newaxis] * np.array(
            list(counts.values()), dtype=np.int64
        )
        self.touched.extend(counts)
        for row in counts if shape.host_ports else ():
            self._own_ports().take(self.columns.names[row], shape.host_ports)

    def forget(self, row: int, shape: PodShape) -> None:
        """Undo `assume`. Of Pods with claims, the last one must be taken off first."""
        if self.claims is not None and shape.claimant is not None:
            self.claims.unreserve(shape.claimant, row)
            shape = shape.without_claims
        self._add([row], shape, -1)
        if shape.host_ports:
            self._own_ports().give_back(self.columns.names[row], shape.host_ports)

    def forget_all(self, counts: Mapping[int, int], shape: PodShape) -> None:
        """Take Pods of `shape` off their nodes, so many for each row.

        They need not have been assumed. If rules about other Pods apply, `shape` must have the peer under
        which these Pods are in `pods_on_nodes`.
        """
        taken = self.taken(shape)
        self.used[:, list(counts)] -= taken[:, np.newaxis] * np.array(list(counts.values()))
        self.touched.extend(counts)
        if shape.host_ports:
            ports = self._own_ports()
            for row, count in counts.items():
                for _ in range(count):
                    ports.give_back(self.columns.names[row], shape.host_ports)
        if shape.peer is not None:
            for row, count in counts.items():
                self._note(shape.peer, row, -count)

    def listener(self, make: Callable[["NodeUsage", PodShape], W], shape: PodShape) -> W:
        """`make(self, shape)`, made once. It is informed of all Pods that are assumed or taken off, also of
        those from before it was made."""
        found = self._listeners.get(shape)
        if found is None:
            found = self._listeners[shape] = make(self, shape)
            for (peer, row), times in self._assumed.items():
                found.note(peer, row, times)
        return cast("W", found)

    def _own_ports(self) -> HostPorts:
        if self._shares_ports:
            self.ports, self._shares_ports = self.ports.copy(), False
        return self.ports

    def cached(self, make: Callable[["NodeUsage", A], K], about: A) -> K:
        """The cache `make(self, about)`, up to date. The least recently used one is dropped first."""
        found: K | None = self._caches.pop((make, about), None)
        if found is None:
            found = self._from_original(make, about)
        if found is None:
            found = make(self, about)
            if len(self._caches) >= min(_MOST_CACHES, max(1, _CACHED_NODES // len(self))):
                del self._caches[next(iter(self._caches))]
        self._caches[make, about] = found
        found.catch_up(self)
        return found

    def _from_original(self, make: Callable[["NodeUsage", A], K], about: A) -> K | None:
        """A copy of the same cache of the original; None if that has changed since this copy was made."""
        if self._copied_from is None:
            return None
        original, touched = self._copied_from
        return original.cached(make, about).for_copy() if len(original.touched) == touched else None

    def _add(
        self, rows: Sequence[int], shape: PodShape, times: int, informed: PlacementListener | None = None
    ) -> None:
        taken = self.taken(shape)
        taken = taken if times == 1 else taken * times
        if len(rows) <= _FEW:
            for row in rows:
                self.used[:, row] += taken
            self.touched.extend(rows)
        else:
            counts = Counter(rows)
            self.used[:, list(counts)] += taken[:, np.newaxis] * np.array(list(counts.values()))
            self.touched.extend(counts)
        if shape.peer is not None:
            for row, count in Counter(rows).items():
                self._note(shape.peer, row, count * times, informed)

    def _note(self, peer: Peer, row: int, times: int, informed: PlacementListener | None = None) -> None:
        self._assumed[peer, row] = self._assumed.get((peer, row), 0) + times
        for listener in self._listeners.values():
            if listener is not informed:
                listener.note(peer, row, times)

    def _other_columns(self, ask: Ask) -> list[tuple[str, int]]:
        """The resources that are scored for a Pod besides cpu and memory, with their columns.

        An extended resource counts only if the Pod requests it. Source: kube-scheduler 1.37,
        NodeResourcesFit.
        """
        column = self.columns.column
        return [
            (name, column[name])
            for name in self.profile.other_resources
            if name in column and (name == EPHEMERAL_STORAGE or ask.taken[column[name]])
        ]

    @property
    def _overfills(self) -> bool:
        """Whether a node can get more Pods than fit on it."""
        return not self.profile.checks_resources

    @property
    def is_wide(self) -> bool:
        """Whether amounts are Python integers, since one is too large for int64."""
        return self.used.dtype == np.object_

    def _widen(self) -> None:
        """Go on with Python integers."""
        self.allocatable = self.allocatable.astype(np.object_, copy=False)
        self.used = self.used.astype(np.object_, copy=False)
        if self._reserved is not None:
            self._reserved = self._reserved.astype(np.object_, copy=False)
