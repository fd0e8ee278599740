"""The differences between two States: created, deleted and changed objects, and changes in the queue.

The States can be of one log at two positions, or of two forks.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
from typing import Any

import msgspec

from ganger.domain.kube.resources import to_quantity
from ganger.domain.kube.taints import format_taint
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import compress_names
from ganger.domain.objects import (
    COMPOSITE,
    POD_GROUP,
    Group,
    NodeRecord,
    Pod,
    StatusCondition,
    StoredObject,
)
from ganger.domain.state.read_objects import REPORT_KINDS, ReadObject
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import read_group
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.describing.change_words import (
    describe_field,
    field_name,
    format_whole_value,
    without_implied_fields,
)
from ganger.interpreting.describing.claim_bindings import claim_binding_status_fields
from ganger.interpreting.describing.field_changes import changed_fields
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.interpreting.describing.term_changes import TERMS

Facets = dict[str, str]
"""The compared values of an object, by name. A missing value is not in it."""

ManifestReader = Callable[[Collection[int]], Mapping[int, Mapping[str, Any]]]
"""Returns the manifests at some positions of the log."""

LABEL_FIELD = "label "
"""The start of the name under which a label of a node is compared."""

_PATHS_OF_FACETS = (("spec", "nodeName"), ("metadata", "deletionTimestamp"))
"""The fields that the facets `node` and `terminating` tell."""


class DifferencePart(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base of all parts of a difference."""


class FieldChange(DifferencePart, frozen=True, kw_only=True):
    """One value of an object, before and after; None where it has no such value."""

    field: str
    before: str | None
    after: str | None


class ObjectChange(DifferencePart, frozen=True, kw_only=True):
    """A change of one object."""

    object: str
    """The subject of the object."""
    change: str
    """`created`, `deleted`, `replaced` (by a new object with the same name) or `changed`."""
    group: str | None = None
    """The key of a Pod's PodGroup."""
    fields: tuple[FieldChange, ...]
    """The values that differ."""
    descriptions: tuple[str, ...] = ()
    """Each changed field of the manifest, in the words of `history`: `lost the label pool=train`."""


class QueueChange(DifferencePart, frozen=True, kw_only=True):
    """A group or single Pod that changed its queue state, or was tried."""

    entity: str
    before: str | None
    """The earlier queue state. None if it did not wait."""
    after: str | None
    """The later queue state. None if it did not wait."""
    attempts_before: int
    attempts_after: int


class StateDifference(DifferencePart, frozen=True, kw_only=True):
    """The differences between two states of a cluster."""

    since: LogMoment = msgspec.field(name="from")
    """The state before the changes."""
    until: LogMoment = msgspec.field(name="to")
    """The state after the changes."""
    objects: tuple[ObjectChange, ...]
    """The objects that differ, sorted by kind and key."""
    lanes: tuple[QueueChange, ...]
    """The changes in the scheduling queue, sorted by entity."""
    configuration: tuple[FieldChange, ...]
    """The scheduler's settings that differ."""
    notes: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """What the answer lacks because the log is damaged. Left out if it lacks nothing."""

    @property
    def same(self) -> bool:
        """Whether there is no difference."""
        return not (self.objects or self.lanes or self.configuration)


def diff_states(
    before: State, after: State, *, then: int, now: int, manifests_at: ManifestReader | None = None
) -> StateDifference:
    """Compare two States and return their differences. `then` and `now` are their times in microseconds.

    Without `manifests_at`, the objects whose manifests are only in the log get no descriptions.
    """
    return StateDifference(
        since=LogMoment(position=before.position, time=rfc3339_micro(then)),
        until=LogMoment(position=after.position, time=rfc3339_micro(now)),
        objects=(*_diff_all_objects(before, after, manifests_at), *_diff_read_objects(before, after)),
        lanes=tuple(_queue_state_changes(before, after, then, now)),
        configuration=() if before.config == after.config else _configuration_changes(before, after),
    )


def _configuration_changes(before: State, after: State) -> tuple[FieldChange, ...]:
    old, new = (
        dict(_flatten_to_path_values(dump_configuration(state.config), "")) for state in (before, after)
    )
    return _field_changes(old, new)


def _flatten_to_path_values(value: Any, path: str) -> Iterator[tuple[str, str]]:
    """Yield (path, value as text) for each scalar in nested dicts and lists."""
    if isinstance(value, Mapping):
        for name, part in value.items():
            yield from _flatten_to_path_values(part, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for index, part in enumerate(value):
            yield from _flatten_to_path_values(part, f"{path}[{index}]")
    else:
        yield path, str(value)


def _diff_all_objects(
    before: State, after: State, manifests_at: ManifestReader | None
) -> Iterator[ObjectChange]:
    for kind, records, read_facets in (
        *_KINDS,
        *map(_diff_readers_for_kind, sorted(before.other_objects.keys() | after.other_objects.keys())),
    ):
        old, new = records(before), records(after)
        updates = {} if manifests_at is None else _describe_updates(kind, old, new, manifests_at)
        if kind == POD_GROUP and manifests_at is not None:
            old, new = _without_terms(old, new, manifests_at), _without_terms(new, old, manifests_at)
        for key in sorted(old.keys() | new.keys()):
            change = _diff_one_object(
                f"{kind}/{key}", (before, old.get(key)), (after, new.get(key)), read_facets
            )
            if change is None:
                continue
            is_noise = kind == "Node" and change.change == "changed" and updates.get(key) == ()
            if not is_noise:
                yield msgspec.structs.replace(change, descriptions=updates.get(key, ()))


Records = Mapping[str, Any]
Side = tuple[State, Any]
"""A State and its record of one object, which is None if the object does not exist there."""
FacetReader = Callable[[State, Any], Facets]


def _without_terms(groups: Records, others: Records, manifests_at: ManifestReader) -> Records:
    """Return `groups` as the cluster has them. Those with the same manifest in `others` need no change."""
    changed = [
        each for key, each in groups.items() if key not in others or others[key].manifest != each.manifest
    ]
    manifests, result = manifests_at([each.manifest for each in changed]), dict(groups)
    for group in changed:
        if TERMS in (manifest := manifests[group.manifest]):
            own = read_group(msgspec.Raw(msgspec.json.encode(manifest)), arrival=0, created_us=0)
            result[group.key] = msgspec.structs.replace(
                group, policy=own.policy, min_count=own.min_count, topology_key=own.topology_key
            )
    return result


def _describe_updates(
    kind: str, old: Records, new: Records, manifests_at: ManifestReader
) -> dict[str, tuple[str, ...]]:
    """Return the words for the changed fields of each object that has another manifest, by its key."""
    keys = [key for key in old if key in new and old[key].manifest != new[key].manifest]
    manifests = manifests_at([side[key].manifest for key in keys for side in (old, new)])
    updates = {}
    for key in keys:
        fields = changed_fields(kind, manifests[old[key].manifest], manifests[new[key].manifest])
        shown = (field for field in without_implied_fields(fields) if field.path not in _PATHS_OF_FACETS)
        updates[key] = tuple(str(describe_field(kind, field)) for field in shown)
    return updates


def _diff_read_objects(before: State, after: State) -> Iterator[ObjectChange]:
    for kind in sorted((before.read_objects.keys() | after.read_objects.keys()) - REPORT_KINDS):
        old = before.read_objects.get(kind, {})
        new = after.read_objects.get(kind, {})
        for key in sorted(old.keys() | new.keys()):
            change = _diff_read_object(kind, key, old.get(key), new.get(key))
            # The gang of another scheduler comes and goes with its PodGroup, and has a row already.
            is_gang = kind.startswith(f"{POD_GROUP}.") and (key in before.groups or key in after.groups)
            if change is not None and (change.descriptions or not is_gang):
                yield change


def _diff_read_object(
    kind: str, key: str, old: ReadObject | None, new: ReadObject | None
) -> ObjectChange | None:
    subject = f"{kind.partition('.')[0]}/{key}"
    if old is None or new is None:
        return ObjectChange(object=subject, change="created" if old is None else "deleted", fields=())
    fields = [] if old.body == new.body else changed_fields(kind, old.manifest, new.manifest)
    if old.uid == new.uid and not fields:
        return None
    had = {
        field_name(each.path): format_whole_value(each.before) for each in fields if each.before is not None
    }
    has = {field_name(each.path): format_whole_value(each.after) for each in fields if each.after is not None}
    return ObjectChange(
        object=subject,
        change="changed" if old.uid == new.uid else "replaced",
        fields=_field_changes(had, has),
        descriptions=tuple(str(describe_field(kind, field)) for field in fields),
    )


def _diff_one_object(subject: str, before: Side, after: Side, facets_of: FacetReader) -> ObjectChange | None:
    """Return how an object was created, deleted, replaced or changed; None if it is the same."""
    (then, old), (now, new) = before, after
    if isinstance(old, Pod) and old == new and then.gpu.holds.get(subject) == now.gpu.holds.get(subject):
        return None
    fields = _field_changes(
        {} if old is None else facets_of(then, old), {} if new is None else facets_of(now, new)
    )
    if old is None or new is None:
        change = "created" if old is None else "deleted"
    elif old.uid != new.uid:
        change = "replaced"
    elif fields:
        change = "changed"
    else:
        return None
    record = new if old is None else old
    group = record.group if isinstance(record, Pod) else None
    return ObjectChange(object=subject, change=change, group=group, fields=fields)


def _field_changes(old: Facets, new: Facets) -> tuple[FieldChange, ...]:
    """Return a FieldChange for each key whose value differs between two dicts, in their key order."""
    return tuple(
        FieldChange(field=name, before=old.get(name), after=new.get(name))
        for name in {**old, **new}
        if old.get(name) != new.get(name)
    )


def _pod_fields_to_compare(state: State, pod: Pod) -> Facets:
    spec = pod.spec
    return _drop_empty_values(
        {
            "node": pod.node,
            "phase": pod.phase,
            "nominated": pod.nominated,
            "heldNodes": _format_held_nodes(state, pod.subject),
            "scheduled": _condition_reason_or_status(pod.condition),
            "evicted": _condition_reason_or_status(pod.disruption),
            "terminating": None if pod.deletion is None else rfc3339_micro(pod.deletion.at),
            "gates": ", ".join(spec.gates),
            "priority": str(spec.priority),
            "manifest": _format_manifest_position(pod.manifest),
        }
    )


def _group_fields_to_compare(state: State, group: Group) -> Facets:
    is_leaf = group.kind == POD_GROUP
    least = f"min{'' if is_leaf else 'Group'}Count"
    return _drop_empty_values(
        {
            "policy": group.policy,
            least: str(group.min_count),
            "members": _format_member_counts(state, group),
            "heldNodes": _format_held_nodes(state, group.subject),
            "scheduled": _condition_reason_or_status(group.condition),
            "evicted": _condition_reason_or_status(group.disruption) if group.is_disrupted else None,
            "terminating": None if group.deletion is None else rfc3339_micro(group.deletion.at),
            "priority": str(group.priority),
            "parent": group.parent,
            "topologyKey": group.topology_key,
            "manifest": _format_manifest_position(group.manifest),
        }
    )


def _format_held_nodes(state: State, subject: str) -> str | None:
    held = state.gpu.holds.get(subject)
    return None if held is None else ", ".join(compress_names(sorted({each.node for each in held.room})))


def _format_member_counts(state: State, group: Group) -> str:
    if group.kind != POD_GROUP:
        return f"{state.forest.count_ready_children(group.key)} ready"
    counts = state.member_counts()
    return f"{counts.placed(group.key)}/{counts.created(group.key)} bound"


def _node_fields_to_compare(state: State, record: NodeRecord) -> Facets:
    facts = state.nodes.facts(record.key)
    return _drop_empty_values(
        {
            "cordoned": "yes" if facts.unschedulable else None,
            **{
                f"allocatable {name}": to_quantity(name, amount) for name, amount in facts.allocatable.items()
            },
            "taints": ", ".join(map(format_taint, facts.taints)),
            **{LABEL_FIELD + name: value for name, value in facts.labels.items()},
            "manifest": _format_manifest_position(record.manifest),
        }
    )


def _other_fields_to_compare(kind: str, _: State, stored: StoredObject) -> Facets:
    return _drop_empty_values(
        {
            **claim_binding_status_fields(kind, stored.body),
            "terminating": None if stored.deletion is None else rfc3339_micro(stored.deletion.at),
            "manifest": _format_manifest_position(stored.manifest),
        }
    )


_KINDS: tuple[tuple[str, Callable[[State], Records], FacetReader], ...] = (
    ("Node", lambda state: state.node_records, _node_fields_to_compare),
    (COMPOSITE, lambda state: state.composites, _group_fields_to_compare),
    (POD_GROUP, lambda state: state.groups, _group_fields_to_compare),
    ("Pod", lambda state: state.pods, _pod_fields_to_compare),
)


def _diff_readers_for_kind(kind: str) -> tuple[str, Callable[[State], Records], FacetReader]:
    return kind, lambda state: state.other_objects.get(kind, {}), partial(_other_fields_to_compare, kind)


def _drop_empty_values(facets: Mapping[str, str | None]) -> Facets:
    return {name: value for name, value in facets.items() if value}


def _condition_reason_or_status(condition: StatusCondition | None) -> str | None:
    return None if condition is None else condition.reason or condition.status


def _format_manifest_position(position: int) -> str:
    return f"written at {position}"


def _queue_state_changes(before: State, after: State, then: int, now: int) -> Iterator[QueueChange]:
    old, new = before.queue, after.queue
    for name in sorted(old.entities.keys() | new.entities.keys()):
        was, is_ = old.entities.get(name), new.entities.get(name)
        change = QueueChange(
            entity=name,
            before=None if was is None else str(old.lane_of(was, then)),
            after=None if is_ is None else str(new.lane_of(is_, now)),
            attempts_before=0 if was is None else was.attempts,
            attempts_after=0 if is_ is None else is_.attempts,
        )
        if (change.before, change.attempts_before) != (change.after, change.attempts_after):
            yield change
