"""The Pods and groups of a snapshot: one column for each field, not one record for each object.

Every start of a program reads a snapshot, which may have hundreds of thousands of Pods. Encoded one by one,
each field of each Pod would have to be parsed and allocated. But most fields have few different values:
Pods of one job share their spec, their group, their times and their conditions. So there are three types of
column, by what a field is like:

- `DictionaryColumn`: each different value once, then a 32-bit index into these for each record. Values are
  decoded once, and numpy does the rest. Equal values are one object after reading, which saves memory, too.
- `IntegerColumn`: 64 bits for each record, for positions, which all differ.
- `UidColumn`: 16 bytes for each record.

Row `i` of every column belongs to record `i`. Equal lists of records give equal bytes, since a
`DictionaryColumn` numbers its values in the order in which they first appear.

The indexes also say which Pods are alike. `group_rows_by` and `count_combinations` use them to count Pods by
group and by node without a look at any Pod (`State.load_pods`).
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, count, islice, pairwise
from typing import Any, Final

import msgspec
import numpy as np
from msgspec.structs import replace
from numpy.typing import NDArray

from ganger.domain.events import Deletion
from ganger.domain.kube.uids import PackedUid
from ganger.domain.nodes.node_columns import Rows
from ganger.domain.objects import (
    AlphaOrigin,
    Followers,
    Group,
    GroupClaims,
    Pod,
    RarePodFields,
    SchedulingSpec,
    StatusCondition,
    TopologyDomainRequest,
)

_NUMBER: Final = np.dtype("<i8")
_INDEX: Final = np.dtype("<i4")
_NO_UID: Final = bytes(16)
_UID: Final = np.dtype((np.void, len(_NO_UID)))


class DictionaryColumn[T](msgspec.Struct, array_like=True, gc=False):
    """A dictionary-encoded column: the distinct values, and for each row the index of its value."""

    values: list[T]
    packed: bytes

    @classmethod
    def of(cls, column: Iterable[T]) -> DictionaryColumn[T]:
        if isinstance(column, list) and (
            not column or (column[0] is column[-1] and column.count(column[0]) == len(column))
        ):
            return cls(column[:1], bytes(_INDEX.itemsize * len(column)))  # most columns have one value
        numbers: defaultdict[T, int] = defaultdict(count().__next__)
        which = np.fromiter(map(numbers.__getitem__, column), dtype=_INDEX)
        return cls(list(numbers), which.tobytes())

    @property
    def value_indexes(self) -> NDArray[np.int32]:
        return np.frombuffer(self.packed, dtype=_INDEX)

    def mask_where(self, predicate: Callable[[T], bool]) -> NDArray[np.bool_]:
        """Return for each record whether its value satisfies `predicate`, which runs once per value."""
        return np.fromiter(map(predicate, self.values), dtype=np.bool_)[self.value_indexes]

    def read(self, shared: Mapping[T, Any] | None = None) -> list[T]:
        """Decode the column. Equal values become one object, taken from `shared` if it has the value.

        Raises ValueError if an index is out of range.
        """
        interned = self.values if shared is None else [shared.get(value, value) for value in self.values]
        rows = len(self.packed) // _INDEX.itemsize
        if len(interned) <= 1 and self.packed == bytes(_INDEX.itemsize * rows):  # one value, or no record
            return interned * rows
        which = self.value_indexes
        if not 0 <= which.min() <= which.max() < len(interned):
            raise ValueError("a column refers to values that it does not have")
        values = np.fromiter(interned, dtype=object, count=len(interned))
        found: list[T] = values[which].tolist()
        return found


class IntegerColumn(msgspec.Struct, array_like=True, gc=False):
    """A column of mostly distinct integers, packed as 64 bits each."""

    packed: bytes

    @classmethod
    def of(cls, column: Sequence[int]) -> IntegerColumn:
        return cls(np.fromiter(column, dtype=_NUMBER, count=len(column)).tobytes())

    def read(self) -> list[int]:
        numbers: list[int] = np.frombuffer(self.packed, dtype=_NUMBER).tolist()
        return numbers

    def read_sharing_with(self, other: IntegerColumn, read: list[int]) -> list[int]:
        """Decode the column, reusing another decoded column's int objects where they are equal.

        That saves memory: for an unchanged Pod, `arrival`, `manifest` and `revision` are the same log
        position.
        """
        if self.packed == other.packed:
            return read
        pairs = zip(read, self.read(), strict=True)
        return [number if number == own else own for number, own in pairs]


class UidColumn(msgspec.Struct, array_like=True, gc=False):
    """A column of uids, packed as 16 bytes each. Uids that are not UUIDs are stored apart, as text."""

    packed: bytes
    texts: dict[int, str]

    @classmethod
    def of(cls, column: Sequence[PackedUid]) -> UidColumn:
        texts = {record: uid for record, uid in enumerate(column) if isinstance(uid, str)}
        return cls(b"".join(_NO_UID if isinstance(uid, str) else uid for uid in column), texts)

    def read(self) -> list[PackedUid]:
        """The uid of each record. Raises ValueError if `texts` names a row that is not there."""
        uids: list[PackedUid] = np.frombuffer(self.packed, dtype=_UID).tolist()
        for record, text in self.texts.items():
            if not 0 <= record < len(uids):
                raise ValueError("a column has a uid for a record that it does not have")
            uids[record] = text
        return uids


class SpecColumns(msgspec.Struct, array_like=True, gc=False):
    """The distinct Pod specs of a snapshot, with the labels stored separately.

    Pods of an Indexed Job differ in only one label. `labels` concatenates the labels of all specs, and
    `label_counts` says how many belong to each.
    """

    unlabeled: DictionaryColumn[SchedulingSpec]
    labels: DictionaryColumn[tuple[str, str]]
    label_counts: DictionaryColumn[int]

    @classmethod
    def of(cls, specs: Sequence[SchedulingSpec]) -> SpecColumns:
        labels = [spec.peer.labels for spec in specs]
        return cls(
            DictionaryColumn.of(_spec_with_labels(spec, ()) for spec in specs),
            DictionaryColumn.of(chain.from_iterable(labels)),
            DictionaryColumn.of(map(len, labels)),
        )

    def read(self, shared: Callable[[SchedulingSpec], SchedulingSpec]) -> list[SchedulingSpec]:
        """Decode the Pod specs, interned by `shared`. Raise ValueError if the columns are inconsistent."""
        labels, counts = self.labels.read(), self.label_counts.read()
        if sum(counts) != len(labels):
            raise ValueError("the specs have more or fewer labels than their column")
        unlabeled = self.unlabeled.read({spec: shared(spec) for spec in self.unlabeled.values})
        rest = iter(labels)
        return _build_records(_spec_with_labels, unlabeled, [tuple(islice(rest, each)) for each in counts])


def _spec_with_labels(spec: SchedulingSpec, labels: tuple[tuple[str, str], ...]) -> SchedulingSpec:
    return spec if spec.peer.labels == labels else replace(spec, peer=replace(spec.peer, labels=labels))


class PodColumns(msgspec.Struct, kw_only=True, array_like=True, gc=False):
    keys: list[str]
    uids: UidColumn
    specs: DictionaryColumn[SchedulingSpec]
    groups: DictionaryColumn[str | None]
    nodes: DictionaryColumn[str | None]
    phases: DictionaryColumn[str]
    arrivals: IntegerColumn
    manifests: IntegerColumn
    revisions: IntegerColumn
    created: DictionaryColumn[int]
    queued: DictionaryColumn[int]
    started: DictionaryColumn[int | None]
    attempts: DictionaryColumn[int]
    generations: DictionaryColumn[int]
    conditions: DictionaryColumn[StatusCondition | None]
    exceptions: DictionaryColumn[RarePodFields]

    @classmethod
    def of(cls, pods: Sequence[Pod]) -> PodColumns:
        return cls(
            keys=[pod.key for pod in pods],
            uids=UidColumn.of([pod.kept_uid for pod in pods]),
            specs=DictionaryColumn.of([pod.spec for pod in pods]),
            groups=DictionaryColumn.of([pod.group for pod in pods]),
            nodes=DictionaryColumn.of([pod.node for pod in pods]),
            phases=DictionaryColumn.of([pod.phase for pod in pods]),
            arrivals=IntegerColumn.of([pod.arrival for pod in pods]),
            manifests=IntegerColumn.of([pod.manifest for pod in pods]),
            revisions=IntegerColumn.of([pod.revision for pod in pods]),
            created=DictionaryColumn.of([pod.created_us for pod in pods]),
            queued=DictionaryColumn.of([pod.queued_us for pod in pods]),
            started=DictionaryColumn.of([pod.started_us for pod in pods]),
            attempts=DictionaryColumn.of([pod.attempts for pod in pods]),
            generations=DictionaryColumn.of([pod.generation for pod in pods]),
            conditions=DictionaryColumn.of([pod.condition for pod in pods]),
            exceptions=DictionaryColumn.of([pod.exceptions for pod in pods]),
        )

    def read(self, keys: Mapping[str | None, str]) -> list[Pod]:
        """Decode the Pods, reusing the strings in `keys` for group and node names to save memory."""
        arrivals = self.arrivals.read()
        return _build_records(
            Pod,
            self.keys,
            self.uids.read(),
            self.specs.read(),
            self.groups.read(keys),
            self.nodes.read(keys),
            self.phases.read(),
            arrivals,
            self.manifests.read_sharing_with(self.arrivals, arrivals),
            self.revisions.read_sharing_with(self.arrivals, arrivals),
            self.created.read(),
            self.queued.read(),
            self.started.read(),
            self.attempts.read(),
            self.generations.read(),
            self.conditions.read(),
            self.exceptions.read(),
        )


class GroupColumns(msgspec.Struct, kw_only=True, array_like=True, gc=False):
    keys: list[str]
    uids: UidColumn
    policies: DictionaryColumn[str]
    min_counts: DictionaryColumn[int]
    priorities: DictionaryColumn[int]
    preemption_policies: DictionaryColumn[str]
    parents: DictionaryColumn[str | None]
    topology_keys: DictionaryColumn[str | None]
    arrivals: IntegerColumn
    manifests: IntegerColumn
    revisions: IntegerColumn
    created: DictionaryColumn[int]
    deletions: DictionaryColumn[Deletion | None]
    conditions: DictionaryColumn[StatusCondition | None]
    disrupted_whole: DictionaryColumn[bool]
    disruptions: DictionaryColumn[StatusCondition | None]
    kinds: DictionaryColumn[str]
    origins: DictionaryColumn[bool | AlphaOrigin] | None = None
    """`alpha` where a group has that, else `foreign`. None in snapshots that know neither."""
    claims: DictionaryColumn[GroupClaims] | None = None
    refusals: DictionaryColumn[str] | None = None
    followers: DictionaryColumn[tuple[Followers, ...]] | None = None
    preferences: DictionaryColumn[TopologyDomainRequest | None] | None = None
    task_minimums: DictionaryColumn[tuple[tuple[str, int], ...]] | None = None

    @classmethod
    def of(cls, groups: Sequence[Group]) -> GroupColumns:
        return cls(
            keys=[group.key for group in groups],
            uids=UidColumn.of([group.kept_uid for group in groups]),
            policies=DictionaryColumn.of([group.policy for group in groups]),
            min_counts=DictionaryColumn.of([group.min_count for group in groups]),
            priorities=DictionaryColumn.of([group.priority for group in groups]),
            preemption_policies=DictionaryColumn.of([group.preemption_policy for group in groups]),
            parents=DictionaryColumn.of([group.parent for group in groups]),
            topology_keys=DictionaryColumn.of([group.topology_key for group in groups]),
            arrivals=IntegerColumn.of([group.arrival for group in groups]),
            manifests=IntegerColumn.of([group.manifest for group in groups]),
            revisions=IntegerColumn.of([group.revision for group in groups]),
            created=DictionaryColumn.of([group.created_us for group in groups]),
            deletions=DictionaryColumn.of([group.deletion for group in groups]),
            conditions=DictionaryColumn.of([group.condition for group in groups]),
            disrupted_whole=DictionaryColumn.of([group.disrupted_whole for group in groups]),
            disruptions=DictionaryColumn.of([group.disruption for group in groups]),
            kinds=DictionaryColumn.of([group.kind for group in groups]),
            origins=DictionaryColumn.of([group.alpha or group.foreign for group in groups]),
            claims=DictionaryColumn.of([group.claims for group in groups]),
            refusals=DictionaryColumn.of([group.refusal for group in groups]),
            followers=DictionaryColumn.of([group.followers for group in groups]),
            preferences=DictionaryColumn.of([group.preference for group in groups]),
            task_minimums=DictionaryColumn.of([group.task_minimums for group in groups]),
        )

    def read(self) -> list[Group]:
        arrivals = self.arrivals.read()
        origins = [False] * len(arrivals) if self.origins is None else self.origins.read()
        return _build_records(
            Group,
            self.keys,
            self.uids.read(),
            self.policies.read(),
            self.min_counts.read(),
            self.priorities.read(),
            self.preemption_policies.read(),
            self.parents.read(),
            self.topology_keys.read(),
            arrivals,
            self.manifests.read_sharing_with(self.arrivals, arrivals),
            self.revisions.read_sharing_with(self.arrivals, arrivals),
            self.created.read(),
            self.deletions.read(),
            self.conditions.read(),
            self.disrupted_whole.read(),
            self.disruptions.read(),
            self.kinds.read(),
            [origin is True for origin in origins],
            [GroupClaims()] * len(arrivals) if self.claims is None else self.claims.read(),
            [origin if isinstance(origin, AlphaOrigin) else None for origin in origins],
            [""] * len(arrivals) if self.refusals is None else self.refusals.read(),
            [()] * len(arrivals) if self.followers is None else self.followers.read(),
            [None] * len(arrivals) if self.preferences is None else self.preferences.read(),
            [()] * len(arrivals) if self.task_minimums is None else self.task_minimums.read(),
        )


def group_rows_by[T](rows: Rows, column: NDArray[Any], of: Sequence[T]) -> Iterator[tuple[int, list[T]]]:
    """Group rows by their value in a column, and yield each group's first row and its items.

    The items are the elements of the sequence `of` at the group's rows, in row order.
    """
    by_value = rows[np.argsort(column[rows], kind="stable")]
    begins = np.flatnonzero(np.diff(column[by_value], prepend=-1))
    in_order = [of[row] for row in by_value.tolist()]
    ends = [*begins.tolist(), len(in_order)]
    for row, (begin, end) in zip(by_value[begins].tolist(), pairwise(ends), strict=True):
        yield row, in_order[begin:end]


def count_combinations(rows: Rows, *columns: NDArray[Any]) -> Iterator[tuple[int, int]]:
    """Return (first row, row count) for each distinct combination of column values in these rows."""
    combined = np.zeros(len(rows), dtype=np.int64)
    for column in columns:  # digits of one number: each column has as many values as its largest index says
        combined = combined * (int(column.max(initial=0)) + 1) + column[rows]
    _, firsts, counts = np.unique(combined, return_index=True, return_counts=True)
    return zip(rows[firsts].tolist(), counts.tolist(), strict=True)


def _build_records[T](record: Callable[..., T], *columns: list[Any]) -> list[T]:
    """One record for each row of `columns`. Raises ValueError if these differ in length."""
    if len(set(map(len, columns))) > 1:
        raise ValueError("columns of one table differ in length")
    return list(map(record, *columns, strict=False))
