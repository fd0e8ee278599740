"""Joins changes into operations: what a person would call one change.

1. Join what happened to one object: the fields of one write, or the stages of a node's outage or of
   another object's deletion.
2. Join these steps if they are equal, and of like objects.
3. Join the results that give the same labels many different values, such as each node's rack.
"""

import enum
import re
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from ganger.domain.caches import cache_short_texts
from ganger.domain.kube.taints import AUTOSCALER_TAINTS, NOT_READY_TAINTS
from ganger.domain.kube.times import SECOND
from ganger.interpreting.describing.recoveries import PAUSE_US, READY, is_worsening
from ganger.interpreting.findings.changes import (
    DELETION_MARK,
    Action,
    Change,
    FieldChange,
    ListItem,
    Operation,
)
from ganger.interpreting.workloads.kind_traits import traits_of

LONGEST_US: Final = 24 * 3600 * SECOND
_MANY_VALUES: Final = 3
_POOL_KEYS: Final = (
    re.compile(r"(?:node|agent|instance)[-_]?(?:group|pool)(?:-name)?$"),
    re.compile(r"(?:^|[-./_])pool(?:-name)?$"),
    re.compile(r"^node\.kubernetes\.io/instance-type$"),
    re.compile(r"gpu\.product$"),
)
"""The labels that say which nodes are alike, the best first."""
_TIME: Final = re.compile(r"[12]\d{9}(?:\d{3})*|\d{4}-?\d\d-?\d\d[T_]\d\d.*")


class OutageStage(enum.Enum):
    """A way in which a node goes out of use."""

    CORDON = enum.auto()
    SCALE_DOWN = enum.auto()
    FAILURE = enum.auto()
    DELETION_MARK = enum.auto()
    DELETION = enum.auto()


class _Joined:
    """Changes that belong together. It begins with those of one object, and `lead` is the oldest change."""

    def __init__(self, changes: Sequence[Change], writer: str | None) -> None:
        self.changes = list(changes)
        self.writer = writer
        self.lead = changes[0]
        self.until = max(change.at for change in changes)
        self.objects = {change.ref for change in changes}
        self.parts: list[_Joined] = []

    def can_take(self, later: _Joined) -> bool:
        """Whether `later` continues these changes. An object that changes again begins a new operation."""
        has_other_writer = self.writer and later.writer and self.writer != later.writer
        if has_other_writer or later.until - self.lead.at > LONGEST_US:
            return False
        return self.objects.isdisjoint(later.objects) or is_note(later.lead)

    def take(self, later: _Joined) -> None:
        self.changes += later.changes
        self.writer = self.writer or later.writer
        self.until = max(self.until, later.until)
        self.objects |= later.objects
        self.parts.append(later)

    def to_operation(self) -> Operation:
        ends = [change.taken_back for change in self.changes if change.taken_back is not None]
        taken_back = max(ends) if len(ends) == len(self.changes) else None
        return Operation(tuple(sorted(self.changes, key=_position)), self.writer, taken_back)


def join_changes(changes: Iterable[Change]) -> list[Operation]:
    """Return the operations, the oldest first. Each change is in exactly one.

    For a label, only the new value must be equal; for a node's memory and disk, only the direction. A change
    by an unknown writer goes with the last equal change. Only the stages of an outage or deletion may be more
    than `PAUSE_US` apart. An operation is taken back when all its changes are.
    """
    by_object = grouped(sorted(changes, key=_position), lambda change: (change.kind, change.ref))
    steps = sorted((step for each in by_object for step in _steps_of(each)), key=_first_position)
    joined = [each for alike in grouped(steps, _topic) for each in _join_steps(alike)]
    return [each.to_operation() for each in sorted(joined, key=_first_position)]


def grouped[T](items: Iterable[T], key: Callable[[T], Hashable]) -> list[list[T]]:
    """Group the items with equal keys, in the order of their first."""
    groups = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return list(groups.values())


def _position(change: Change) -> int:
    return change.position


def _first_position(joined: _Joined) -> int:
    return joined.lead.position


def _steps_of(of_object: Sequence[Change]) -> Iterator[_Joined]:
    for outage in _outages(filter(outage_stage, of_object)):
        yield _Joined(outage, outage[0].writer)
    for deletion in _deletions(filter(is_deletion_stage, of_object)):
        yield _Joined(deletion, deletion[0].writer)
    others = (each for each in of_object if not (outage_stage(each) or is_deletion_stage(each)))
    for written in grouped(others, _write_of):
        writers = [each.writer for each in written if each.writer]
        if len(set(writers)) == 1:  # a field that was removed has no known writer
            yield _Joined(written, writers[0])
        else:
            yield from (_Joined(own, own[0].writer) for own in grouped(written, lambda each: each.writer))


def _write_of(change: Change) -> Hashable:
    """Return a key for the fields that were written together. After a gap, an event has unrelated fields."""
    part = change.fields[0].path[:2] if change.action is Action.UPDATED else None
    return change.position, change.action, part, is_note(change)


def is_deletion_stage(change: Change) -> bool:
    """Whether a change marks an object for deletion, or ends that deletion. A node has `outage_stage`."""
    return change.kind != "Node" and (is_deletion_mark(change) or change.action is Action.DELETED)


def is_deletion_mark(change: Change) -> bool:
    return any(field.path == DELETION_MARK and field.after for field in change.fields)


def is_namespace_deletion(change: Change) -> bool:
    return change.kind == "Namespace" and is_deletion_stage(change)


def _deletions(stages: Iterable[Change]) -> list[list[Change]]:
    """Join each end of one object to the mark before it."""
    deletions: list[list[Change]] = []
    for change in stages:
        follows_mark = deletions and deletions[-1][-1].action is Action.UPDATED
        if change.action is Action.DELETED and follows_mark and change.at - deletions[-1][0].at <= LONGEST_US:
            deletions[-1].append(change)
        else:
            deletions.append([change])
    return deletions


def outage_stage(change: Change) -> OutageStage | None:
    """Return how a change takes a node out of use; None for other changes."""
    if change.kind != "Node":
        return None
    if change.action is Action.DELETED:
        return OutageStage.DELETION
    if is_deletion_mark(change):
        return OutageStage.DELETION_MARK
    match change.fields[:1]:
        case [FieldChange(path=("spec", "unschedulable"), after=True)]:
            return OutageStage.CORDON
        case [FieldChange(path=("spec", "taints", ListItem()), after={"key": key})] if (
            key in AUTOSCALER_TAINTS
        ):
            return OutageStage.SCALE_DOWN
        case [FieldChange(path=("spec", "taints", ListItem()), after={"key": key})] if (
            key in NOT_READY_TAINTS
        ):
            return OutageStage.FAILURE
        case [FieldChange(path=("status", "conditions", condition, *_)) as field] if condition == READY:
            return OutageStage.FAILURE if is_worsening(field) or field.after in ("False", "Unknown") else None
        case _:
            return None


def _outages(stages: Iterable[Change]) -> list[list[Change]]:
    """Join each stage of one node to the earlier stages that are still in effect.

    The cordon of a failed node is a person's own decision, so only a deletion joins the two.
    """
    ended: list[list[Change]] = []
    ongoing: list[list[Change]] = []
    for change in stages:
        ended += (each for each in ongoing if not _lasts_until(each, change))
        ongoing = [each for each in ongoing if _lasts_until(each, change)]
        stage = outage_stage(change)
        follows_scale_down = ongoing and outage_stage(ongoing[-1][0]) is OutageStage.SCALE_DOWN
        if stage is OutageStage.DELETION:
            ended.append([*(earlier for each in ongoing for earlier in each), change])
            ongoing = []
        elif ongoing and (stage is OutageStage.FAILURE or follows_scale_down):
            ongoing[-1].append(change)
        else:
            ongoing.append([change])
    return ended + ongoing


def _lasts_until(outage: Sequence[Change], later: Change) -> bool:
    is_in_effect = any(each.taken_back is None or each.taken_back > later.at for each in outage)
    return is_in_effect and later.at - outage[0].at <= LONGEST_US


def _topic(step: _Joined) -> Hashable:
    """Return a key that is equal for steps of like objects that differ only in their values."""
    lead = step.lead
    if lead.action not in (Action.CREATED, Action.UPDATED, Action.DELETED):
        return lead.ref, lead.position, lead.action  # no service or job is like another
    what = outage_stage(lead) or (lead.action, frozenset(field.path for field in _fields_of(step)))
    return lead.kind, lead.ref.namespace, lead.pool, what


def _join_steps(of_topic: Sequence[_Joined]) -> Iterator[_Joined]:
    equal = [each for steps in grouped(of_topic, _values_of) for each in _chains(steps)]
    if not any(map(_is_label, _fields_of(of_topic[0]))):
        yield from equal
        return
    for chain in _chains(sorted(equal, key=_first_position)):
        yield from [chain] if len(chain.parts) >= _MANY_VALUES else chain.parts


def _values_of(step: _Joined) -> Hashable:
    if outage_stage(step.lead) or is_note(step.lead):
        return None
    return frozenset((field.path, _compared_values(field)) for field in _fields_of(step))


def _compared_values(field: FieldChange) -> Hashable:
    if field.path in (("status", "allocatable", "memory"), ("status", "allocatable", "ephemeral-storage")):
        return is_worsening(field)  # like nodes differ by a few kilobytes
    if field.path == DELETION_MARK:
        return None
    return field.after if _is_label(field) else repr((field.before, field.after))


def _chains(oldest_first: Iterable[_Joined]) -> list[_Joined]:
    """Add each part to the chain that grew last among those that can take it, its own writer's first."""
    chains = []
    recent: list[_Joined] = []
    for part in oldest_first:
        while recent and part.lead.at - recent[-1].until > PAUSE_US:
            recent.pop()
        fitting = [each for each in recent if part.lead.at - each.until <= PAUSE_US and each.can_take(part)]
        if fitting:
            chain = next((each for each in fitting if part.writer and each.writer), fitting[0])
            chain.take(part)
            recent.remove(chain)
        else:
            chain = _Joined(part.changes, part.writer)
            chain.parts.append(part)
            chains.append(chain)
        recent.insert(0, chain)
    return chains


def _fields_of(step: _Joined) -> Iterator[FieldChange]:
    return (change.fields[0] for change in step.changes if change.fields)


def _is_label(field: FieldChange) -> bool:
    return field.path[:2] == ("metadata", "labels")


def is_note(change: Change) -> bool:
    """Whether a change is of an annotation, a gauge or a label with a time. Programs rewrite them all day."""
    if change.action is not Action.UPDATED:
        return False
    field = change.fields[0]
    if field.path[0] in traits_of(change.kind).gauges:
        return True
    if _is_label(field):
        return _TIME.fullmatch(str(field.after or field.before)) is not None
    return change.kind == "Node" and field.path[:2] == ("metadata", "annotations")


def pool_of(labels: Mapping[str, str]) -> str:
    """Return the label that names a node's pool, or else its hardware, as `key=value`; "" if it has none."""
    ranked = [(rank, key) for key in labels if (rank := _rank_as_pool(key)) is not None]
    if not ranked:
        return ""
    _, key = min(ranked)
    return f"{key}={labels[key]}"


@cache_short_texts
def _rank_as_pool(key: str) -> int | None:
    return next((rank for rank, pattern in enumerate(_POOL_KEYS) if pattern.search(key)), None)
