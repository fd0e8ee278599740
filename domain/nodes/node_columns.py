"""The facts of all nodes as columns: one numpy array for each, with one element a node.

Nodes are sorted by name, so that the first of equal scores is that of the smallest name. A NodeColumns never
changes; when a node does, the node table makes another one. So it can cache what was computed from it.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from functools import cached_property
from typing import Any, NamedTuple, cast

import msgspec
import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import CPU, MEMORY, PODS
from ganger.domain.kube.taints import Taint

Mask = NDArray[np.bool_]
AmountArray = NDArray[np.int64] | NDArray[np.object_]
"""Whole numbers: int64, or Python integers where an amount is larger than `MAX_INT64_AMOUNT`."""
Rows = NDArray[np.intp]
Points = NDArray[np.int64]

MAX_INT64_AMOUNT = 2**56
"""Columns with larger amounts hold Python integers, exact and slow. A hundred times this fits int64."""

NO_DOMAIN = -1
"""The number of the domain of nodes without the label."""

CPU_AND_MEMORY = slice(1, 3)
"""The indexes of cpu and memory among the resources, which begin with pods, cpu and memory."""

_LARGEST_IN_KUBERNETES = 2**63 - 1
_MAX_MEMOIZED = 512


def stack_amounts(rows: Sequence[AmountArray]) -> AmountArray:
    """Return a table of these rows. It has Python's integers if any row has them."""
    return cast(AmountArray, np.array(rows))


def amount_array(numbers: Sequence[int] | Sequence[Sequence[int]]) -> AmountArray:
    """Return non-negative `numbers` as int64, or as Python integers if one is too large."""
    try:
        narrow = np.array(numbers, dtype=np.int64)
    except OverflowError:
        return np.array(numbers, dtype=np.object_)
    return np.array(numbers, dtype=np.object_) if narrow.max(initial=0) > MAX_INT64_AMOUNT else narrow


def to_float_array(amounts: AmountArray) -> NDArray[np.float64]:
    """Convert amounts to floats, capped at the int64 maximum as in Kubernetes."""
    if amounts.dtype == np.object_:
        amounts = np.minimum(amounts, _LARGEST_IN_KUBERNETES)
    return amounts.astype(np.float64)


def compress_if_constant[Element: np.generic](column: NDArray[Element]) -> NDArray[Element]:
    """Return a read-only broadcast view, to save memory, if all elements are equal; else the array."""
    if len(column) and np.all(column == column[0]):
        return np.broadcast_to(column[0], column.shape)
    return column


class LabelColumn(NamedTuple):
    """One label of all nodes: `codes` are indices into `values`, -1 for nodes without the label."""

    values: list[str]
    codes: NDArray[np.intp]


class Domains(msgspec.Struct, frozen=True):
    """The nodes grouped into topology domains by the value of one label.

    `names` are the sorted label values. `rows` lists the labelled nodes' indexes by domain, and `starts` has
    each domain's offset in `rows`. `of` has each node's domain index, or NO_DOMAIN.
    """

    names: list[str]
    rows: Rows
    starts: Rows
    of: Rows

    def __len__(self) -> int:
        return len(self.names)

    def rows_of(self, domain: int) -> Rows:
        end = self.starts[domain + 1] if domain + 1 < len(self) else len(self.rows)
        return self.rows[self.starts[domain] : end]

    def sum_by_domain(self, column: AmountArray) -> AmountArray:
        """Sum an array of non-negative per-node amounts for each topology domain, without overflow."""
        if column.dtype != np.object_ and int(column.max()) * len(column) > MAX_INT64_AMOUNT:
            column = column.astype(np.object_)
        sums: AmountArray = np.add.reduceat(column.take(self.rows), self.starts)
        return sums


class ImageSpread:
    """Counts how many nodes of a cluster have each image."""

    def __init__(self, cluster: Sequence[NodeFacts]) -> None:
        self._cluster = cluster
        self._holders: dict[str, int] = {}

    def size_times_node_share(self, size: int, image: str) -> int:
        """Scale an image's size by the fraction of nodes that have it, truncating as Kubernetes does."""
        holders = self._holders.get(image)
        if holders is None:
            holders = self._holders[image] = sum(image in node.images for node in self._cluster)
        return int(float(size) * (holders / len(self._cluster)))


class ScoreDivisors(NamedTuple):
    """Each node's allocatable cpu and memory (at least 1) for scoring, and whether both are nonzero."""

    divisor: AmountArray
    both: NDArray[np.int64]


class NodeColumns:
    """The labels, taints and allocatable resources of N nodes, as numpy arrays.

    `resources` are `pods`, `cpu`, `memory`, then all others that some node has, sorted; `allocatable` is of
    shape (R, N). If the nodes are a part of a cluster, `resources` and `images` are those of the whole
    cluster.
    """

    def __init__(
        self,
        nodes: Iterable[NodeFacts],
        resources: list[str] | None = None,
        images: ImageSpread | None = None,
        *,
        empty_is_domain: bool = True,
        gpu_resources: tuple[str, ...] = (),
    ) -> None:
        self.gpu_resources = gpu_resources
        self._empty_is_domain = empty_is_domain
        self.facts = sorted(nodes, key=lambda facts: facts.name)
        self.names = [facts.name for facts in self.facts]
        self.row = {name: row for row, name in enumerate(self.names)}
        self.resources = _resource_names(self.facts) if resources is None else resources
        self.column = {resource: column for column, resource in enumerate(self.resources)}
        self.allocatable = stack_amounts(
            [
                amount_array([int(facts.allocatable.get(resource, 0)) for facts in self.facts])
                for resource in self.resources
            ]
        )
        cpu, memory = self.allocatable[CPU_AND_MEMORY]
        self.shares = ScoreDivisors(
            np.maximum(self.allocatable[CPU_AND_MEMORY], 1), ((cpu > 0) & (memory > 0)).astype(np.int64)
        )
        self.images = ImageSpread(self.facts) if images is None else images
        self.cordoned = np.array([facts.unschedulable for facts in self.facts], dtype=np.bool_)
        """Whether each node is unschedulable."""
        self.stocked = [row for row, facts in enumerate(self.facts) if facts.images]
        """The rows of the nodes that report any images."""
        numbers: dict[tuple[Taint, ...], int] = {}
        self._tainted = np.array(
            [numbers.setdefault(facts.taints, len(numbers)) for facts in self.facts], dtype=np.intp
        )
        self._taints = list(numbers)
        """The distinct taints of nodes, to which `_tainted` has an index for each node."""
        self._labels: dict[str, LabelColumn] = {}
        self._domains: dict[str, Domains] = {}
        self._offered: dict[str, AmountArray] = {}
        self._parts: dict[tuple[str, int], NodeColumns] = {}
        self._remembered: dict[Hashable, Any] = {}

    def __len__(self) -> int:
        return len(self.names)

    @cached_property
    def has_gpus(self) -> Mask:
        gpus = self.allocatable[[is_gpu(each, self.gpu_resources) for each in self.resources]]
        return np.asarray((gpus > 0).any(axis=0), dtype=np.bool_)

    def labels(self, key: str) -> LabelColumn:
        """The label `key` of every node."""
        labels = self._labels.get(key)
        if labels is None:
            labels = self._labels[key] = _encode_label_column([facts.labels.get(key) for facts in self.facts])
        return labels

    def domains(self, key: str) -> Domains:
        """Group the nodes that have the label `key` into topology domains, by its value."""
        domains = self._domains.get(key)
        if domains is None:
            labels = self.labels(key)
            if not self._empty_is_domain and "" in labels.values:
                labels = _encode_label_column([facts.labels.get(key) or None for facts in self.facts])
            domains = self._domains[key] = _group_into_domains(labels)
        return domains

    def allocatable_by_domain(self, key: str) -> AmountArray:
        """Sum the allocatable resources for each domain of a topology label: resources by domains."""
        offered = self._offered.get(key)
        if offered is None:
            domains = self.domains(key)
            offered = self._offered[key] = stack_amounts(
                [domains.sum_by_domain(column) for column in self.allocatable]
            )
        return offered

    def for_domain(self, key: str, domain: int) -> NodeColumns:
        """Return the columns of the nodes in one topology domain, in the same node and resource order."""
        part = self._parts.get((key, domain))
        if part is None:
            part = self._parts[key, domain] = self.for_rows(self.domains(key).rows_of(domain))
        return part

    def for_rows(self, rows: Rows) -> NodeColumns:
        """Return the columns of the nodes in `rows`, which must be ascending. The result is not cached."""
        facts = [self.facts[row] for row in rows.tolist()]
        return NodeColumns(
            facts,
            self.resources,
            self.images,
            empty_is_domain=self._empty_is_domain,
            gpu_resources=self.gpu_resources,
        )

    def memoized[T](self, compute: Callable[..., T], shape: PodShape, *more: Hashable) -> T:
        """Call `compute(self, shape, *more)` with caching. The result must depend only on the arguments."""
        key = (compute, shape, *more)
        found: T | None = self._remembered.get(key)
        if found is None:
            if len(self._remembered) >= _MAX_MEMOIZED:
                del self._remembered[next(iter(self._remembered))]
            found = self._remembered[key] = compute(self, shape, *more)
        return found

    def mask_of_names(self, names: Iterable[str]) -> Mask:
        """Return a mask of the nodes with one of `names`. Unknown names are ignored."""
        mask = np.zeros(len(self), dtype=np.bool_)
        mask[[self.row[name] for name in names if name in self.row]] = True
        return mask

    def map_taints[Element: np.generic](
        self, judge: Callable[[tuple[Taint, ...]], int], dtype: type[Element]
    ) -> NDArray[Element]:
        """Apply a function to each node's taints, calling it only once per distinct set of taints."""
        return np.array([judge(taints) for taints in self._taints], dtype=dtype)[self._tainted]


def _resource_names(nodes: Iterable[NodeFacts]) -> list[str]:
    first = [PODS, CPU, MEMORY]  # as CPU_AND_MEMORY has it
    offered = {resource for facts in nodes for resource in facts.allocatable}
    return [*first, *sorted(offered.difference(first))]


def _encode_label_column(values: list[str | None]) -> LabelColumn:
    codes: dict[str, int] = {}
    column = np.array(
        [-1 if value is None else codes.setdefault(value, len(codes)) for value in values], dtype=np.intp
    )
    return LabelColumn(list(codes), column)


def _group_into_domains(labels: LabelColumn) -> Domains:
    by_name = sorted(range(len(labels.values)), key=labels.values.__getitem__)
    rank = np.empty(len(by_name) + 1, dtype=np.intp)
    rank[by_name] = np.arange(len(by_name))
    rank[-1] = NO_DOMAIN  # where the code of nodes without the label points to
    ranks = rank[labels.codes]
    rows = np.argsort(ranks, kind="stable")[np.count_nonzero(ranks == NO_DOMAIN) :]
    starts = np.searchsorted(ranks[rows], np.arange(len(by_name)))
    return Domains([labels.values[code] for code in by_name], rows, starts, ranks)
