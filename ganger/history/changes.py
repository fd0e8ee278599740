"""The changes by each event: every changed object as a user reads it, before and after."""

import copy
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.objects import COMPOSITE, POD_GROUP
from ganger.domain.reducer import fold
from ganger.domain.state.budgets import BudgetCounts
from ganger.domain.state.conditions import is_incomplete_condition_due, pod_condition_messages
from ganger.domain.state.state import State
from ganger.store.page_size import size_of_event, take_page
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import (
    BuiltInObject,
    Visible,
    as_api_object,
    object_in,
    pdb_statuses_of,
    stored_manifest_of,
    visible_record_of,
    with_time_based_condition,
)

POD = "Pod"

_CHANGES_AT_A_TIME = 2_000


@dataclass(frozen=True)
class ObjectVersions:
    """An object before and after the event at `position`; None: it does not exist."""

    kind: str
    key: str
    position: int
    before: Mapping[str, Any] | None
    after: Mapping[str, Any] | None


@dataclass(frozen=True)
class CapturedObject:
    """A snapshot of one object's internal record, with its computed counts if it is a PodDisruptionBudget."""

    record: Visible
    count: BudgetCounts | None
    is_real: bool


@dataclass(frozen=True)
class RecordChange:
    kind: str
    key: str
    position: int
    before: CapturedObject | None
    after: CapturedObject | None

    def existing_versions(self) -> Iterator[CapturedObject]:
        yield from (side for side in (self.before, self.after) if side is not None)


class ChangeReader:
    """Replays a cluster's log from a position, and returns each changed object before and after.

    Not thread-safe. Raises Expired if the log does not contain the events after that position.
    """

    def __init__(self, cluster: ClusterView, position: int) -> None:
        self._cluster = cluster
        self._state = cluster.state_at(position)
        self._unreturned: deque[RecordChange] = deque()
        self._sizes: Counter[int] = Counter()

    @property
    def position(self) -> int:
        """The position up to which all changes were returned. Some of the next event may have been, too."""
        return self._unreturned[0].position - 1 if self._unreturned else self._state.position

    def read(self, most: int) -> list[ObjectVersions]:
        """Advance by up to `most` log events, and return the object changes they caused, in order.

        Their manifests fit into a page. If those of one event do not, the next calls return the rest.
        """
        if not self._unreturned:
            self._apply_events(most)
        steps = take_page(self._unreturned, self._size_of)
        if len(steps) < len(self._unreturned):
            cut = self._unreturned[len(steps)].position
            steps = [each for each in steps if each.position < cut] or steps
        manifests = self._cluster.manifests_at(_manifest_positions(steps), object_in)
        return [_to_object_versions(self._unreturned.popleft(), manifests) for _ in steps]

    def _apply_events(self, most: int) -> None:
        events = self._cluster.log.read(self.position, self.position + most)
        for each in take_page(events, size_of_event):
            event = EVENT_READER.decode_event(each.type, each.line)
            self._unreturned += apply_event_and_list_changes(self._state, event)
            if len(self._unreturned) >= _CHANGES_AT_A_TIME:
                break
        self._sizes = self._cluster.log.line_sizes(_manifest_positions(self._unreturned))

    def _size_of(self, step: RecordChange) -> int:
        return sum(self._sizes[each] for each in _manifest_positions([step]))


def _manifest_positions(steps: Iterable[RecordChange]) -> set[int]:
    return {
        side.record.manifest
        for step in steps
        for side in step.existing_versions()
        if not isinstance(side.record, BuiltInObject)
    }


def apply_event_and_list_changes(state: State, event: ev.Event) -> list[RecordChange]:
    """Apply `event` to `state`, and return the changed objects as they were before and after.

    Changes without an event about the object do not count: the computed status of a PodDisruptionBudget, and
    conditions that change with time.
    """
    concerned = [
        (kind, key, _copy_object_record(state, kind, key, event.at))
        for kind, key in objects_affected_by(state, event)
    ]
    fold(state, (event,))
    steps = []
    for kind, key, before in concerned:
        after = _copy_object_record(state, kind, key, event.at)
        if _has_visible_change(before, after, event.position):
            steps.append(RecordChange(kind, key, event.position, before, after))
    return steps


def objects_affected_by(state: State, event: ev.Event) -> list[tuple[str, str]]:
    """Kind and key of all objects that `event` may change in `state`, without duplicates."""
    match event.payload:
        case ev.GroupAttempted() as attempt:
            affected = [_split_kind_and_key(group.group) for group in attempt.groups]
            affected += [(POD, pod) for pods, _, _ in pod_condition_messages(attempt) for pod in pods]
        case ev.PodEvicted(pod=pod, group=group):
            above = () if group is None else state.chain_to_root(group).groups
            affected = [(POD, pod), *((each.kind, each.key) for each in above)]
        case (
            ev.PodBound(pod=pod)
            | ev.PodAssumed(pod=pod)
            | ev.PodNominated(pod=pod)
            | ev.BindingFailed(pod=pod)
            | ev.PodPlaced(pod=pod)
        ):
            affected = [(POD, pod)]
        case ev.ClaimReserved(consumer=consumer):
            affected = list(map(_split_kind_and_key, (*ev.subjects_of_event(event.payload), consumer)))
        case ev.VolumeChosen() | ev.DevicesAllocated() | ev.DevicesDeallocated():
            affected = list(map(_split_kind_and_key, ev.subjects_of_event(event.payload)))
        case ev.VerdictObserved(subject=subject):
            affected = [_split_kind_and_key(subject)]
        case other if isinstance(
            other, ev.SchedulerConfigured | ev.NodesHeld | ev.Setback | ev.ObservedPayload
        ):
            affected = []
        case fact:
            kind = ev.kind_of(fact)
            affected = [(kind, fact.key)]
            if kind in (POD_GROUP, COMPOSITE):
                affected += [
                    (POD, pod) for pod in _pods_of_incomplete_group_tree(state, kind, fact.key, event.at)
                ]
    return list(dict.fromkeys(affected))


def _pods_of_incomplete_group_tree(state: State, kind: str, key: str, at: int) -> Iterator[str]:
    """Yield the pending Pods under a group whose condition says that their hierarchy is incomplete."""
    for leaf in state.leaf_group_keys(kind, key):
        entity = state.queue.entities.get(state.forest.root_entity_name(leaf))
        if entity is not None and is_incomplete_condition_due(entity, at):
            yield from state.members_of(leaf).pending


def _copy_object_record(state: State, kind: str, key: str, now: int) -> CapturedObject | None:
    record = visible_record_of(state, kind, key)
    if record is None:
        return None
    count = pdb_statuses_of(state, kind, (key,)).get(key)
    return CapturedObject(
        copy.copy(with_time_based_condition(state, record, now)), count, is_real=state.observed is not None
    )


def _has_visible_change(before: CapturedObject | None, after: CapturedObject | None, position: int) -> bool:
    """Whether the event at `position` changed something that a user can see of the object."""
    return before is not None if after is None else after.record.revision == position


def _split_kind_and_key(subject: str) -> tuple[str, str]:
    kind, _, key = subject.partition("/")
    return kind, key


def _to_object_versions(step: RecordChange, manifests: Mapping[int, Mapping[str, Any]]) -> ObjectVersions:
    before, after = (
        None if side is None else _to_api_object(side, manifests) for side in (step.before, step.after)
    )
    return ObjectVersions(step.kind, step.key, step.position, before, after)


def _to_api_object(side: CapturedObject, manifests: Mapping[int, Mapping[str, Any]]) -> dict[str, Any]:
    manifest = stored_manifest_of(side.record, manifests.__getitem__)
    return as_api_object(side.record, manifest, side.count, is_real=side.is_real)
