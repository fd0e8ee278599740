"""Finds the fields in which two versions of an object differ, and undoes the change of a field.

A field is the smallest part that can be undone by itself and leaves a valid object: a label, a taint, one
quota. So a selector is one field, and so is a struct or an item of a list that came or went.
"""

from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, Final

from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.interpreting.describing.term_changes import TERMS
from ganger.interpreting.findings.changes import FieldChange, FieldPath, ListItem
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.kind_traits import traits_of

INDEX: Final = "#"
"""The name in the identity of an item that only its place in the list identifies."""

_ITEM_KEYS: Final = (("name",), ("groupName",), ("schedulerName",), ("key", "effect"), ("type",))
"""The fields by which Kubernetes tells the items of a list apart."""
_INDEXED_LISTS: Final = frozenset({"wrapped", "resourceGroups"})
_UNORDERED_LISTS: Final = frozenset({"conditions", "nodeTaints", "schedulingGates", "taints", "tolerations"})

_AMOUNT_MAPS: Final = frozenset(
    {"allocatable", "capacity", "requests", "limits", "overhead", "podFixed", "hard", "minResources"}
    | {"min", "max", "default", "defaultRequest", "maxLimitRequestRatio", "capability", "deserved"}
)
QUOTA_FIELDS: Final = frozenset({"nominalQuota", "borrowingLimit", "lendingLimit"})
_TEXT_MAPS: Final = frozenset({"labels", "annotations", "nodeLabels", "nodeSelector", "matchLabels"})
_COLLECTIONS: Final = _AMOUNT_MAPS | _TEXT_MAPS | {"metadata", "spec", "status", "resources", TERMS}
"""The maps that mean the same when empty and when absent, unlike `namespaceSelector: {}` or `basic: {}`."""

_UNCOMPARED_PARTS: Final = ("apiVersion", "kind", SUMMARY)
_COMPARED_METADATA: Final = ("labels", "annotations", "finalizers", "ownerReferences", "deletionTimestamp")
_NOISE: Final[Mapping[object, tuple[str, ...]]] = {
    "annotations": ("kubectl.kubernetes.io/last-applied-configuration",),
    "conditions": ("lastHeartbeatTime", "lastTransitionTime", "message", "reason"),
    "pool": ("generation",),
    "taints": ("timeAdded",),
    "webhooks": ("rules",),  # the digest shows their edits, and older recorders kept no rules
}
"""The fields that are not compared, by the name of their map or list."""


def changed_fields(kind: str, before: Mapping[str, Any], after: Mapping[str, Any]) -> list[FieldChange]:
    """Return the fields that differ, without bookkeeping and the counters of a status."""
    old = _compared_fields(kind, before)
    new = _compared_fields(kind, after)
    fields = []
    if old != new:  # most versions of a quota differ only in its usage
        fields = list(_differences((), _without_noise("", old), _without_noise("", new)))
    if (sign := traits_of(kind).edit_sign) and all(map(_is_label_or_annotation, fields)):
        edit = FieldChange(sign, value_at(before, sign), value_at(after, sign))
        if edit.before != edit.after and None not in (edit.before, edit.after):  # older recorders wrote none
            fields.append(edit)
    return fields


def _is_label_or_annotation(field: FieldChange) -> bool:
    return field.path[:2] in (("metadata", "labels"), ("metadata", "annotations"))


def _compared_fields(kind: str, manifest: Mapping[str, Any]) -> Manifest:
    compared = {name: value for name, value in manifest.items() if name not in _UNCOMPARED_PARTS}
    traits = traits_of(kind)
    if traits.edit_sign:
        compared.pop(traits.edit_sign[0], None)
    for part, names in (("metadata", _COMPARED_METADATA), ("status", traits.compared_status)):
        compared[part] = {name: _part_at(manifest.get(part), name) for name in names}
    return compared


def _without_noise(name: str, value: Any) -> Any:
    """Return a copy of the field `name` without noise; None if it then means the same as an absent field."""
    if isinstance(value, list):
        value = [_map_without_noise(name, item) if isinstance(item, dict) else item for item in value]
    elif isinstance(value, dict):
        value = _map_without_noise(name, value)
    return None if _means_absent(name, value) else value


def _map_without_noise(name: str, value: Manifest) -> Manifest:
    noise = _NOISE.get(name, ())
    parts = ((key, _without_noise(key, part)) for key, part in value.items() if key not in noise)
    return {key: part for key, part in parts if part is not None}


def _means_absent(step: str | ListItem, value: Any) -> bool:
    if value is False:
        return step == "unschedulable"
    return value is None or value == [] or (value == {} and step in _COLLECTIONS)


def _differences(path: FieldPath, before: Any, after: Any) -> Iterator[FieldChange]:
    if before == after or _is_same_quantity(path, before, after):
        return
    name = path[-1] if path else ""
    parts = _split_maps(name, before, after) or _split_lists(name, before, after)
    if parts is None:
        yield FieldChange(path, before, after)
        return
    old, new = parts
    for index, step in enumerate({**old, **new}):
        if isinstance(step, ListItem) and step not in new and name not in _UNORDERED_LISTS:
            yield FieldChange((*path, step), old[step], None, successors=tuple(old)[index + 1 :])
        else:
            yield from _differences((*path, step), old.get(step), new.get(step))


def _is_same_quantity(path: FieldPath, before: Any, after: Any) -> bool:
    if len(path) < 2 or not (path[-2] in _AMOUNT_MAPS or path[-1] in QUOTA_FIELDS):
        return False
    try:
        return parse_quantity(before) == parse_quantity(after)
    except ValueError:  # one side is absent, or is no quantity
        return False


_Parts = dict[Any, Any]
"""The parts of a value, by the step that leads to each."""


def _split_maps(name: str | ListItem, before: Any, after: Any) -> tuple[_Parts, _Parts] | None:
    """Return the parts of two maps; None for other values, and for maps that only change as a whole."""
    if name in _COLLECTIONS:
        before = {} if before is None else before
        after = {} if after is None else after
    elif isinstance(name, str) and name.lower().endswith("selector"):
        return None
    if not isinstance(before, dict) or not isinstance(after, dict):
        return None
    # Each flavor of a resource group has to list the resources that the group covers.
    return (before, after) if before.get("coveredResources") == after.get("coveredResources") else None


def _split_lists(name: str | ListItem, before: Any, after: Any) -> tuple[_Parts, _Parts] | None:
    """Return the items of two lists; None for other values, and for lists that only change as a whole."""
    if not isinstance(before, list | None) or not isinstance(after, list | None):
        return None
    before = before or []
    after = after or []
    if name in _INDEXED_LISTS:
        return (_items_by_index(before), _items_by_index(after)) if len(before) == len(after) else None
    for keys in _ITEM_KEYS:
        old = _items_by_keys(before, keys)
        new = _items_by_keys(after, keys)
        if len(old) == len(before) and len(new) == len(after):
            keeps_order = [step for step in old if step in new] == [step for step in new if step in old]
            return (old, new) if keeps_order or name in _UNORDERED_LISTS else None
    return None


def _items_by_index(items: list[Any]) -> _Parts:
    return {ListItem(((INDEX, str(index)),)): item for index, item in enumerate(items)}


def _items_by_keys(items: list[Any], keys: tuple[str, ...]) -> _Parts:
    named = (item for item in items if all(isinstance(_part_at(item, key), str) for key in keys))
    return {ListItem(tuple((key, item[key]) for key in keys)): item for item in named}


def value_at(manifest: Mapping[str, Any], path: FieldPath) -> Any:
    """Return the value of a field without noise, as `changed_fields` gives it; None if it is absent."""
    value: Any = manifest
    name = ""
    for step in path:
        value = _part_at(value, step)
        if isinstance(step, str):
            name = step
    return _without_noise(name, value)


def _part_at(parent: Any, step: str | ListItem) -> Any:
    if isinstance(step, str):
        return parent.get(step) if isinstance(parent, Mapping) else None
    index = index_of_item(parent, step) if isinstance(parent, list) else None
    return None if index is None else parent[index]


def index_of_item(items: list[Any], step: ListItem) -> int | None:
    """Return the index of the item that `step` selects; None if the list has no such item."""
    for index, item in enumerate(items):
        has_identity = all(_part_at(item, key) == value for key, value in step.identity)
        if has_identity or step.identity == ((INDEX, str(index)),):
            return index
    return None


def undo_field(manifest: Manifest, change: FieldChange) -> None:
    """Give a field of `manifest` the value that it had before `change`.

    Nothing happens if the struct or item with that field has gone since: the field alone would be invalid.
    """
    undone = _with_old_value(manifest, change.path, change)
    manifest.clear()
    manifest.update(undone)


def _with_old_value(parent: Any, path: FieldPath, change: FieldChange) -> Any:
    """Return a copy of `parent` in which the field at `path` has its old value."""
    if not path:
        return deepcopy(change.before)
    step, rest = path[0], path[1:]
    part = _part_at(parent, step)
    if part is not None or not rest or step in _COLLECTIONS or isinstance(rest[0], ListItem):
        part = _with_old_value(part, rest, change)
    if isinstance(step, ListItem):
        return _with_item(parent if isinstance(parent, list) else [], step, part, change.successors)
    parts = dict(parent) if isinstance(parent, dict) else {}
    parts[step] = part
    is_top_part = len(path) == len(change.path) and part == {}  # readers expect `metadata` and `spec`
    if _means_absent(step, part) and not is_top_part:
        del parts[step]
    return parts


def _with_item(items: list[Any], step: ListItem, item: Any, successors: tuple[ListItem, ...]) -> list[Any]:
    """Return a copy of `items` with `item` in the place of `step`. None removes the item."""
    added = [] if item is None else [item]
    index = index_of_item(items, step)
    if index is not None:
        return [*items[:index], *added, *items[index + 1 :]]
    places = (index_of_item(items, successor) for successor in successors)
    index = next((place for place in places if place is not None), len(items))
    return [*items[:index], *added, *items[index:]]
