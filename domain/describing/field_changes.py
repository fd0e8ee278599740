"""Finds the fields in which two versions of an object differ, and undoes the change of a field."""

from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, Final

from ganger.domain.findings.changes import FieldChange, FieldPath, ListItem
from ganger.domain.findings.edits import Manifest

_ITEM_KEYS: Final = (("name",), ("key", "effect"), ("type",))
"""The fields by which Kubernetes tells the items of a list apart."""


def changed_fields(kind: str, before: Mapping[str, Any], after: Mapping[str, Any]) -> list[FieldChange]:
    """Return the fields that differ, without bookkeeping and the counters of a status."""
    return list(_differences((), _without_noise(kind, before), _without_noise(kind, after)))


def _without_noise(kind: str, manifest: Mapping[str, Any]) -> Manifest:
    kept = {name: value for name, value in manifest.items() if name != "status" or kind == "Node"}
    metadata = manifest.get("metadata") or {}
    kept["metadata"] = {name: metadata.get(name) for name in ("labels", "annotations")}
    return kept


def _differences(path: FieldPath, before: Any, after: Any) -> Iterator[FieldChange]:
    if before == after:
        return
    old, new = _parts(before), _parts(after)
    is_whole_item = bool(path) and isinstance(path[-1], ListItem) and None in (before, after)
    if old is None or new is None or is_whole_item:
        yield FieldChange(path, before, after)
        return
    for step in {**old, **new}:
        yield from _differences((*path, step), old.get(step), new.get(step))


def _parts(value: Any) -> dict[Any, Any] | None:
    """Return the parts of a value by the step that leads to each; None if it only changes as a whole."""
    if value is None or isinstance(value, dict):
        return value or {}
    if not isinstance(value, list) or not all(isinstance(item, dict) for item in value):
        return None
    for names in _ITEM_KEYS:
        if all(isinstance(item.get(name), str) for item in value for name in names):
            items = {ListItem(tuple((name, item[name]) for name in names)): item for item in value}
            return items if len(items) == len(value) else None
    return None


def value_at(manifest: Mapping[str, Any], path: FieldPath) -> Any:
    """Return the value of a field; None if it is absent."""
    value: Any = manifest
    for step in path:
        value = (_parts(value) or {}).get(step)
    return value


def undo_field(manifest: Manifest, change: FieldChange) -> None:
    """Give a field of `manifest` the value that it had before `change`."""
    undone = _with_value(manifest, change.path, deepcopy(change.before))
    manifest.clear()
    manifest.update(undone)


def _with_value(parent: Any, path: FieldPath, value: Any) -> Any:
    if not path:
        return value
    step, parts = path[0], dict(_parts(parent) or {})
    if step not in parts and value is None:
        return deepcopy(parent)
    absent = dict(step.identity) if isinstance(step, ListItem) else None
    parts[step] = _with_value(parts.get(step, absent), path[1:], value)
    if parts[step] is None:
        del parts[step]
    return list(parts.values()) if isinstance(step, ListItem) else parts
