"""The fields that a reproduction may lose. A field goes from all objects of a kind at once."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final

FieldPath = tuple[str, ...]
"""A kind, and then keys. An entry of a list is named by its `type` or `name`, or else by an empty string."""

_ALWAYS_KEPT: Final = frozenset(
    {
        ("apiVersion",),
        ("kind",),
        ("metadata", "name"),
        ("metadata", "namespace"),
        ("metadata", "ownerReferences"),
        ("metadata", "deletionTimestamp"),
        ("metadata", "deletionGracePeriodSeconds"),  # the deletion began so long before its timestamp
        ("spec", "nodeName"),
        ("spec", "schedulingGroup"),
        ("spec", "suspend"),
        ("spec", "unschedulable"),
        ("status", "phase"),
    }
)
"""What an object is, whose it is, and whether it runs. Without these it would tell of another cluster."""

_ONLY_THINNED: Final = frozenset({"metadata", "spec", "containers", "allocatable", "requests"})
"""These go only with their parent or their last field: a reader looks here, not at their defaults."""

_KEYS_OF_ENTRY: Final = frozenset({"name", "type", "status"})

_INDIVISIBLE: Final = frozenset(
    {
        "involvedObject",
        "matchExpressions",
        "namespaceSelector",
        "nodeAffinity",
        "podAffinity",
        "podAntiAffinity",
        "regarding",
        "schedulingPolicy",
        "selector",
        "taints",
        "tolerations",
        "topologySpreadConstraints",
    }
)
"""A part of one of these would mean something else than the whole."""


def optional_fields(objects: Collection[Mapping[str, Any]]) -> list[FieldPath]:
    """Return the paths of the fields that may be dropped, at all depths, sorted."""
    paths = {path for each in objects for path in _paths_in(each, (each["kind"],))}
    needed = {path for path in paths if path[1:] in _ALWAYS_KEPT}
    owners = (owner for each in objects for owner in each["metadata"].get("ownerReferences") or ())
    needed |= {(owner.get("kind"), "metadata", "uid") for owner in owners}
    requested = {path[-1] for path in paths if path[-2] in ("requests", "limits")}
    needed |= {("Node", "status", "allocatable", resource) for resource in ("pods", *requested)}
    if ("Node", "spec", "taints") in paths:  # a cordon or a selector can hide a taint from the answer
        needed |= {path for path in paths if path[-1] == "tolerations"}
    needed |= {path[:2] for path in needed}
    return sorted(path for path in paths - needed if path[-1] not in _ONLY_THINNED)


def without_fields(objects: Iterable[dict[str, Any]], paths: Collection[FieldPath]) -> list[dict[str, Any]]:
    """Return copies of the objects without the fields at `paths`, and without what that leaves empty."""
    return [_pruned(each, (each["kind"],), paths) for each in objects]


def _paths_in(value: Any, path: FieldPath, kept_keys: Collection[str] = ()) -> Iterator[FieldPath]:
    if path[-1] in _INDIVISIBLE or path[1:] in _ALWAYS_KEPT:
        return
    if isinstance(value, dict):
        for key in value.keys() - kept_keys:
            yield (*path, key)
            yield from _paths_in(value[key], (*path, key))
    elif isinstance(value, list):
        for entry in value:
            name = _name_of_entry(entry)
            if name and path[-1] not in _ONLY_THINNED:
                yield (*path, name)
            yield from _paths_in(entry, (*path, name), _KEYS_OF_ENTRY)


def _pruned(value: Any, path: FieldPath, dropped: Collection[FieldPath]) -> Any:
    def remaining(children: Iterable[tuple[str, Any]]) -> Iterator[tuple[str, Any]]:
        for name, child in children:
            if (*path, name) not in dropped:
                rest = _pruned(child, (*path, name), dropped)
                is_meaningful_if_empty = not child and name not in _ONLY_THINNED  # as in `selector: {}`
                if rest or is_meaningful_if_empty:
                    yield name, rest

    if isinstance(value, dict):
        return dict(remaining(value.items()))
    if isinstance(value, list):
        return [entry for _, entry in remaining((_name_of_entry(each), each) for each in value)]
    return value


def _name_of_entry(entry: Any) -> str:
    return str(entry.get("type") or entry.get("name") or "") if isinstance(entry, dict) else ""
