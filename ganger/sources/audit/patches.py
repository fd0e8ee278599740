"""What an object looks like after a patch of which only the request is known.

An audit log does not say of which kind a patch is. So it is taken as the strategic merge patch that kubelets,
schedulers and kubectl send: fields are merged, null removes one, and the items of most lists are told apart
by a field of theirs. Of a JSON patch, nothing is taken.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

_NAMED_BY: Final = ("type", "name", "uid")
"""Fields that tell items apart: those of conditions, of containers and gates, and of owner references."""
_REPLACED: Final = ("containerStatuses", "initContainerStatuses")
"""Lists without a merge key. Merged, a container would be waiting and running at once."""


def patched(body: Mapping[str, Any], patch: Mapping[str, Any]) -> dict[str, Any]:
    """`body` with the fields of `patch`."""
    merged = {} if patch.get("$patch") == "replace" else dict(body)
    for field, value in patch.items():
        if field.startswith("$"):
            continue
        if value is None:
            merged.pop(field, None)
        elif field in _REPLACED:
            merged[field] = value
        else:
            merged[field] = _merged(merged.get(field), value)
    return merged


def _merged(old: Any, new: Any) -> Any:
    if isinstance(new, dict):
        return patched(old if isinstance(old, dict) else {}, new)
    if isinstance(new, list) and isinstance(old, list) and new:
        for field in _NAMED_BY:
            if all(isinstance(each, dict) and field in each for each in [*old, *new]):
                return _merged_items(old, new, field)
    return new


def _merged_items(old: Sequence[Any], new: Sequence[Any], field: str) -> list[Any]:
    items = {each[field]: each for each in old}
    for each in new:
        if each.get("$patch") == "delete":
            items.pop(each[field], None)
        else:
            items[each[field]] = patched(items.get(each[field], {}), each)
    return list(items.values())
