"""The changes of a cluster in the last seven days. Those still in effect are the candidates for blame.

Taking a change back is a change too: a node that joined without a label, got it, and lost it, has lost it.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.events import SCHEDULER_SUBJECT, Event, NotWatched, SchedulerConfigured
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube import kinds
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.taints import CORDON_KEY, NOT_READY_TAINTS
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.objects import COMPOSITE, POD_GROUP
from ganger.domain.state.snapshots.codec import decode_state
from ganger.history.gaps import gaps_between
from ganger.history.recent_versions import RecentVersions, Version
from ganger.history.routine_changes import (
    edited_fields,
    is_made_for_job,
    is_routine_creation,
    is_routine_deletion,
    keys_worth_reading,
    lacks_former_volume,
    without_parts_of_nodes,
)
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.describing.field_changes import changed_fields
from ganger.interpreting.describing.operations import pool_of
from ganger.interpreting.describing.recoveries import (
    PAUSE_US,
    can_take_back,
    is_worsening,
    with_recoveries_applied,
)
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.findings.changes import (
    DELETION_MARK,
    SCHEDULER_CONFIGURATION,
    Action,
    Change,
    FieldChange,
    FieldPath,
    ListItem,
)
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.kind_traits import candidate_kinds, traits_of

_RESOURCES: Final = frozenset(each.resource for each in (kinds.POD, *candidate_kinds().values()))
_GANG: Final = ("spec", "schedulingPolicy", "gang")
_CORDON: Final = ("spec", "unschedulable")
_TAINTS: Final = ("spec", "taints")
_AMOUNTS: Final = (("status", "allocatable"), ("status", "capacity"))
_NOTHING: Final = (None, "0", 0)
_CONDITION_OF_TAINT: Final = {
    **dict.fromkeys(NOT_READY_TAINTS, "Ready"),
    "node.kubernetes.io/disk-pressure": "DiskPressure",
    "node.kubernetes.io/memory-pressure": "MemoryPressure",
    "node.kubernetes.io/network-unavailable": "NetworkUnavailable",
    "node.kubernetes.io/pid-pressure": "PIDPressure",
}


class LoggedChanges(NamedTuple):
    """The changes of some objects, in no order."""

    lasting: Sequence[Change]
    """The changes that are still in effect, and can stop a job."""
    made: Callable[[], Iterable[Change]]
    """Returns the changes of which operations consist, also the helpful ones and those taken back."""


def read_changes(week: RecentVersions, namespace: str | None, *, with_storage: bool = True) -> LoggedChanges:
    """Return the changes inside a namespace; for "" inside all, and for None of the cluster-wide objects.

    Volumes and the reports of their drivers are many. They can be left out for a job without claims.
    """
    prefix = f"{namespace}/" if namespace else ""
    if namespace is None:
        versions = _cluster_wide_versions(week, with_storage=with_storage)
    else:
        versions = chain(_object_versions(week, prefix), _gang_versions(week, prefix))
    objects: dict[tuple[str, str], _ObjectChanges] = defaultdict(lambda: _ObjectChanges(week))
    for version in versions:
        week.stop()
        objects[version.kind, version.key].add(version)
    lasting = [change for each in objects.values() for change in each.lasting() if _can_stop_a_job(change)]
    histories = [each.history for each in objects.values() if each.history]

    def made() -> Iterator[Change]:
        return without_parts_of_nodes([change for each in histories for change in _made_changes(each)])

    return LoggedChanges(lasting, made)


def read_single_changes(period: RecentVersions, namespace: str | None) -> Iterator[Change]:
    """Yield how each version differs from the last, in a namespace, or for None of the cluster-wide objects.

    Nothing is joined or taken back, so a change is the same in each period. Gangs are left out.
    """
    if namespace is None:
        versions = _cluster_wide_versions(period)
    else:
        versions = _object_versions(period, f"{namespace}/")
    yield from changes_between_versions(period, versions)


def changes_between_versions(
    period: RecentVersions, versions: Iterable[Version], *, with_routine: bool = False
) -> Iterator[Change]:
    compare = changed_fields if with_routine else edited_fields
    manifests: dict[tuple[str, str], Manifest | None] = {}
    for version in versions:
        before = manifests.get((version.kind, version.key))
        manifests[version.kind, version.key] = version.manifest
        if version.event.position <= period.after:
            continue
        if version.manifest is None:
            if with_routine or not is_routine_deletion(version.kind, before):
                yield _change(Action.DELETED, version, before)
        elif before is None:
            if with_routine or not is_routine_creation(version.kind, version.manifest):
                yield _change(Action.CREATED, version, version.manifest)
        else:
            for field in compare(version.kind, before, version.manifest):
                yield _change(Action.UPDATED, version, before, field)


def versions_for_namespace(period: RecentVersions, namespace: str) -> Iterator[Version]:
    """Yield the versions of the cluster-wide objects, and of a namespace's objects and gangs."""
    yield from _cluster_wide_versions(period)
    yield from _object_versions(period, f"{namespace}/")
    yield from _gang_versions(period, f"{namespace}/")


def namespace_concerned_by(change: Change) -> str:
    """Return the namespace whose jobs the change of an object can affect; "" for all."""
    return "" if traits_of(change.kind).is_reported else change.ref.namespace


def _is_for_one_namespace(kind: kinds.Kind) -> bool:
    return kind.namespaced and not kind.traits.is_reported


def _cluster_wide_versions(week: RecentVersions, *, with_storage: bool = True) -> Iterator[Version]:
    yield from week.of_nodes()
    for name, kind in candidate_kinds().items():
        is_storage = kind in kinds.VOLUME_KINDS and (kind.traits.has_data or kind.traits.is_reported)
        is_wanted = with_storage or not is_storage
        if is_wanted and kind is not kinds.NODE and not _is_for_one_namespace(kind):
            yield from _versions_of_kind(week, name, "")
    yield from _configurations(week)


def _object_versions(week: RecentVersions, prefix: str) -> Iterator[Version]:
    for name, kind in candidate_kinds().items():
        if _is_for_one_namespace(kind):
            yield from _versions_of_kind(week, name, prefix)


def _versions_of_kind(week: RecentVersions, name: str, prefix: str) -> Iterator[Version]:
    """Yield the versions of the objects whose keys have a prefix, unless they were made for a job."""
    kind = candidate_kinds()[name]
    subjects = week.log.subjects_with_prefix(f"{kind.name}/{prefix}")
    if not subjects:
        return
    keys = keys_worth_reading(week.state, kind, (subject.partition("/")[2] for subject in subjects))
    is_of_job: dict[str, bool] = {}
    for version in week.of_objects(name, keys):
        if version.manifest is not None:
            is_of_job[version.key] = is_made_for_job(week.state, name, version.manifest)
        if not is_of_job.get(version.key):
            yield version


def _gang_versions(week: RecentVersions, prefix: str) -> Iterator[Version]:
    """Yield the versions of the live groups that were updated, without earlier groups of their names."""
    for kind, groups in ((POD_GROUP, week.state.groups), (COMPOSITE, week.state.composites)):
        updated = (key for key, group in groups.items() if group.manifest > max(group.arrival, week.after))
        for version in week.of_objects(kind, (key for key in updated if key.startswith(prefix))):
            if version.event.position >= groups[version.key].arrival:
                yield version


def _configurations(week: RecentVersions) -> Iterator[Version]:
    """Yield the scheduler's configurations. Only a simulated cluster has one before the first is logged."""
    logged = week.log.history(SCHEDULER_SUBJECT, until=week.until)
    events = [EVENT_READER.decode_event(each.type, each.line) for each in logged]
    if events and events[0].position > 1 and week.state.observed is None:
        events.insert(0, Event(0, 0, SchedulerConfigured()))
    if events and (beginning := week.log.read_start()) is not None:
        start = decode_state(beginning.state.state)  # `first_state` would also read the objects' manifests
        events = [Event(0, 0, start.config), *(each for each in events if each.position > start.position)]
    for event in events:
        assert isinstance(event.payload, SchedulerConfigured)
        yield Version(SCHEDULER_CONFIGURATION, "", event, dump_configuration(event.payload))


class _ObjectChanges:
    """Collects the changes of one name from its versions. A new object of that name counts as an update."""

    def __init__(self, week: RecentVersions) -> None:
        self._week = week
        self._manifest: Manifest | None = None
        self._creation: Change | None = None
        self._deletion: Change | None = None
        self._updates: list[Change] = []
        self.history: list[Change] = []
        """All changes, the oldest first."""

    def add(self, version: Version) -> None:
        if version.event.position <= self._week.after:
            self._manifest = version.manifest
            return
        if version.manifest is None:
            if self._deletion is None:
                self._add_deletion(version)
            return
        if self._deletion is not None:
            if lacks_former_volume(self._deletion, version.manifest):
                return  # the deletion is in effect until the new claim is bound
            self._add_return(version, self._deletion)
        if self._manifest is not None:
            for field in edited_fields(version.kind, self._manifest, version.manifest):
                self._add_update(_change(Action.UPDATED, version, self._manifest, field))
        elif self._is_creation(version, version.manifest):
            self._creation = self._add_whole(Action.CREATED, version, version.manifest)
        self._manifest = version.manifest
        self._deletion = None

    def _is_creation(self, first: Version, manifest: Manifest) -> bool:
        if first.kind == SCHEDULER_CONFIGURATION or is_routine_creation(first.kind, manifest):
            return False
        return self._week.is_creation(first.event, manifest)

    def _add_deletion(self, version: Version) -> None:
        """Add the end of an object. It stands for its mark too, so that a trial undoes both at once."""
        if is_routine_deletion(version.kind, self._manifest):
            self._manifest = self._creation = None
            self._updates = []
            return
        self._updates = [each for each in self._updates if not _is_within(each, DELETION_MARK)]
        self._deletion = self._add_whole(Action.DELETED, version, self._manifest)

    def _add_whole(self, action: Action, version: Version, manifest: Manifest | None) -> Change:
        self.history.append(replace(_change(action, version, manifest), manifest=manifest))
        return self.history[-1]

    def _add_return(self, version: Version, deletion: Change) -> None:
        """Take back a deletion.

        A restriction that was gone for a while is a new one. So is an object whose rules the log lacks.
        """
        self.history[-1] = replace(deletion, taken_back=version.event.at)
        traits = traits_of(version.kind)
        was_long_gone = version.event.at - deletion.at > PAUSE_US
        if not traits.is_evaluated or (was_long_gone and traits.only_restricts):
            self._manifest = None
            self._updates = []
        elif was_long_gone and self._manifest is not None and not traits.is_claim:
            self._add_whole(Action.CREATED, version, version.manifest)

    def _add_update(self, update: Change) -> None:
        """Add an update. A node that goes from 8 GPUs to 0, and soon to 7, has gone from 8 to 7."""
        field = update.fields[0]
        index = self._index_of_drop_to_zero(update)
        if index is not None:
            drop = self.history[index]
            self.history[index] = replace(drop, taken_back=update.at)
            self._updates = [each for each in self._updates if each is not drop]
            update = replace(update, fields=(replace(field, before=drop.fields[0].before),))
        takes_back = self._drop_taken_back(update.fields[0])
        lifts_taint = field.path[:-1] == _TAINTS and field.after is None
        if not (takes_back and lifts_taint):
            self._updates.append(update)
        self.history.append(update)

    def _index_of_drop_to_zero(self, update: Change) -> int | None:
        """Find the recent loss of a node's whole resource, if `update` brings back another amount of it."""
        field = update.fields[0]
        if field.path[:2] not in _AMOUNTS or field.before not in _NOTHING or field.after in _NOTHING:
            return None
        for index in reversed(range(len(self.history))):
            earlier = self.history[index]
            if update.at - earlier.at > PAUSE_US:
                break
            if _is_within(earlier, field.path):
                return None if earlier.fields[0].before in (field.after, *_NOTHING) else index
        return None

    def lasting(self) -> list[Change]:
        """Return the changes. A deleted node keeps its creation, which shows whether it replaced another."""
        creation, deletion = self._creation, self._deletion
        if self._manifest is None or (deletion and traits_of(deletion.kind).only_restricts):
            return []
        if deletion and deletion.kind != kinds.NODE.name:
            creation = None
        unmarked = _without_deletion_mark(self._manifest) if deletion else self._manifest
        wholes = [replace(each, manifest=unmarked) for each in (creation, deletion) if each]
        return wholes + _join_consequences(self._updates)

    def _drop_taken_back(self, field: FieldChange) -> bool:
        """Drop the changes of a field and of its parts since it last had its new value; True if it had."""
        for index, update in enumerate(self._updates):
            earlier = update.fields[0]
            if earlier.path != field.path or earlier.before != field.after:
                continue
            since = [each.fields[0] for each in self._updates[index:] if each.fields[0].path == field.path]
            if can_take_back(field, since):
                self._updates[index:] = [
                    each for each in self._updates[index:] if not _is_within(each, field.path)
                ]
                return True
        return False


def _without_deletion_mark(manifest: Manifest) -> Manifest:
    metadata = {name: value for name, value in manifest["metadata"].items() if name != "deletionTimestamp"}
    return {**manifest, "metadata": metadata}


def _made_changes(history: Sequence[Change]) -> list[Change]:
    """Return the changes of one object that a person would mention, with the times of their end."""
    changes = with_recoveries_applied(list(without_consequences(history)))
    gone_at = None
    for index, change in reversed(list(enumerate(changes))):
        if change.action is Action.DELETED:
            if change.taken_back is None or change.taken_back - change.at > PAUSE_US:
                gone_at = change.at
        elif change.action is Action.CREATED or traits_of(change.kind).only_restricts:
            changes[index] = replace(change, taken_back=change.taken_back or gone_at)
    return changes


def without_consequences(history: Sequence[Change]) -> Iterator[Change]:
    """Leave out the fields that follow from others, and all of a group but its minimum.

    A taint stays if its cause has never changed.
    """
    history = [each for each in history if each.kind not in (POD_GROUP, COMPOSITE) or _is_within(each, _GANG)]
    changed = {each.fields[0].path[:3] for each in history if each.fields}
    for change in history:
        cause = _cause_of(change.fields[0].path) if change.fields else None
        if cause is None or (cause not in changed and _is_within(change, _TAINTS)):
            yield change


def _change(
    action: Action, version: Version, manifest: Manifest | None, field: FieldChange | None = None
) -> Change:
    """`manifest` is the object before an update or a deletion, or after its creation."""
    labels = manifest["metadata"].get("labels") if manifest and version.kind == kinds.NODE.name else None
    return Change(
        action=action,
        kind=version.kind,
        ref=Ref.parse(f"{version.kind.partition('.')[0]}/{version.key}"),
        position=version.event.position,
        at=version.event.at,
        writer=writer_of(version.event, field),
        fields=() if field is None else (field,),
        pool=pool_of(labels or {}),
    )


def _is_within(change: Change, path: FieldPath) -> bool:
    return bool(change.fields) and change.fields[0].path[: len(path)] == path


def _join_consequences(updates: list[Change]) -> list[Change]:
    """Move each field that follows from another into the last change of that one before it.

    A new taint can also be older than its cause, if a node was cordoned again before the taint was removed.
    A taint without a cause stays a change of its own. A capacity alone has no effect.
    """
    joined = [each for each in updates if _cause_of(each.fields[0].path) is None]
    lone_taints = []
    for update in updates:
        cause = _cause_of(update.fields[0].path)
        if cause is None:
            continue
        causes = [index for index, each in enumerate(joined) if _is_within(each, cause)]
        earlier = [index for index in causes if joined[index].position <= update.position]
        if is_worsening(update.fields[0]):  # a node that is down can swap its taints
            earlier = [index for index in earlier if is_worsening(joined[index].fields[0])] or earlier
        if earlier or (causes and update.fields[0].after is not None):
            index = earlier[-1] if earlier else causes[0]
            joined[index] = _with_field(joined[index], update.fields[0])
        elif _is_within(update, _TAINTS):
            lone_taints.append(update)
    return joined + lone_taints


def _cause_of(path: FieldPath) -> FieldPath | None:
    """Return the field of a node from which Kubernetes derives the field at `path`, if there is one."""
    match path:
        case ("status", "capacity", resource):
            return "status", "allocatable", resource
        case ("spec", "taints", ListItem() as taint, *_):
            key = dict(taint.identity).get("key")
            if key in _CONDITION_OF_TAINT:
                return "status", "conditions", ListItem((("type", _CONDITION_OF_TAINT[key]),))
            return _CORDON if key == CORDON_KEY else None
        case _:
            return None


def _with_field(change: Change, field: FieldChange) -> Change:
    """Add a field to a change. Fields do not overlap, so that they can be undone in any order."""
    fields = {each.path: each for each in change.fields}
    if field.path[:-1] not in fields:
        fields[field.path] = replace(fields.get(field.path, field), after=field.after)
    return replace(change, fields=tuple(fields.values()))


def _can_stop_a_job(change: Change) -> bool:
    """Return False for a lifted cordon, taint or deletion mark, and for all of a group but its minimum."""
    if _is_within(change, DELETION_MARK) and change.fields[0].after is None:
        return False
    if change.kind in (POD_GROUP, COMPOSITE):
        return _is_within(change, _GANG)
    if change.kind == kinds.NODE.name and change.fields:
        field = change.fields[0]
        if field.path == _CORDON or field.path[:-1] == _TAINTS:
            return bool(field.after)
    return True


def may_hide_changes(gap: NotWatched, now: int) -> bool:
    """Whether changes of a gap were lost, or are still unknown at `now`."""
    is_missing = gap.lost or gap.until is None or gap.until > now
    return is_missing and gap.cause not in ("listing", "notServed") and not _RESOURCES.isdisjoint(gap.kinds)


def limits_of(week: RecentVersions, now: int) -> Iterator[str]:
    """Yield a clause for a prune, and one for the gaps in which changes were lost or are still unknown."""
    if week.begins > week.since and week.log.position_before_start():
        yield f"the log has no events before {rfc3339(week.begins)}"
    # Every recording ends in a gap, so the last second is left out.
    gaps = [gap for _, gap in gaps_between(week.log, week.begins, now - SECOND) if may_hide_changes(gap, now)]
    if gaps:
        last = gaps[-1]
        count = "a gap" if len(gaps) == 1 else f"{len(gaps)} gaps, the last"
        since = rfc3339(last.since)
        period = f"since {since}" if last.until is None else f"from {since} to {rfc3339(last.until)}"
        yield f"the record has {count} {period}"
