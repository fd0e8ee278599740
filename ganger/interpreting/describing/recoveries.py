"""Tells which changes were taken back, and which changes are only the end of a dip or of a node's start."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from fractions import Fraction
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.times import SECOND
from ganger.interpreting.describing.node_conditions import is_bad_status
from ganger.interpreting.findings.changes import (
    DELETION_MARK,
    Action,
    Change,
    FieldChange,
    FieldPath,
    ListItem,
)

PAUSE_US: Final = 3600 * SECOND
"""Changes that are further apart do not belong together."""
READY: Final = ListItem((("type", "Ready"),))
NODE_START_US: Final = 900 * SECOND
_UNLIMITED: Final = 10**30


def with_recoveries_applied(of_object: Sequence[Change]) -> list[Change]:
    """Set `taken_back` in the updates of one object, and leave out the updates that need no mention.

    These are the improvements that take back a change of the last hour, and those of a node that has just
    joined. `of_object` and the result have the oldest change first.
    """
    changes: list[Change] = []
    in_effect: dict[FieldPath, list[int]] = defaultdict(list)
    starts_until = 0
    for change in of_object:
        if change.action is not Action.UPDATED:
            if (change.kind, change.action) == ("Node", Action.CREATED):
                starts_until = change.at + NODE_START_US
            changes.append(change)
            continue
        field = change.fields[0]
        earlier = in_effect[_path_of_whole(field.path)]
        lasting = _count_not_taken_back([changes[index].fields[0] for index in earlier], field)
        is_expected = change.at < starts_until and not earlier
        for index in earlier[lasting:]:
            ended = changes[index] = replace(
                changes[index], taken_back=changes[index].taken_back or change.at
            )
            is_expected |= change.at - ended.at <= PAUSE_US and ended.fields[0].before == field.after
        del earlier[lasting:]
        if field.path == DELETION_MARK and field.after is None:
            continue  # no object loses its mark: this is a new object of the same name
        if not (is_expected and is_improvement(field)):
            earlier.append(len(changes))
            changes.append(change)
    return changes


def _path_of_whole(path: FieldPath) -> FieldPath:
    """A condition can appear as a whole, and then recover by its status alone."""
    is_status = path[:2] == ("status", "conditions") and path[3:] == ("status",)
    return path[:3] if is_status else path


def _count_not_taken_back(in_effect: Sequence[FieldChange], field: FieldChange) -> int:
    """Count the changes of a field before the first that `field` takes back, or more than makes up for."""
    improves = is_improvement(field)
    for count, each in enumerate(in_effect):
        if each.before == field.after and can_take_back(field, in_effect[count:]):
            return count
        if improves and is_worsening(each) and not _is_better(field.path, each.before, field.after):
            return count
    return len(in_effect)


def can_take_back(field: FieldChange, since: Sequence[FieldChange]) -> bool:
    """Whether the return to an old value ends the changes `since` that value, and is not the start of a dip.

    The last of 0, 8, 7, 0 GPUs brings no GPU back, and the removal of a label brings no older value back.
    """
    if field.path[:2] == ("metadata", "labels") and field.after is None:
        return len(since) == 1
    return not any(is_worsening(each) and _is_better(field.path, each.before, field.after) for each in since)


def without_dips(blamed: Iterable[Change]) -> tuple[Change, ...]:
    """Leave out each blamed update that returns to the value of an earlier one, as in 8, 7, 0, 7.

    The value in between was of no use to the job, or else the earlier update would not be blamed.
    An update that gives back a part of an earlier loss, as in 8, 2, 3, is left out too: it has done no harm.
    """
    kept: list[Change] = []
    latest: dict[object, int] = {}
    for change in blamed:
        if change.action is Action.UPDATED:
            field, *consequences = change.fields
            key = change.kind, change.ref, field.path
            first = kept[latest[key]] if key in latest else None
            if first is not None and (first.fields[0].after == field.after or is_improvement(field)):
                paths = {each.path for each in first.fields}
                further = (each for each in consequences if each.path not in paths)
                kept[latest[key]] = replace(first, fields=(*first.fields, *further))
                continue
            latest[key] = len(kept)
        kept.append(change)
    return tuple(kept)


def is_worsening(field: FieldChange) -> bool:
    return _is_better(field.path, field.before, field.after)


def is_improvement(field: FieldChange) -> bool:
    return _is_better(field.path, field.after, field.before)


def _is_better(path: FieldPath, value: Any, other: Any) -> bool:
    try:
        return _worth(path, value) > _worth(path, other)
    except ValueError:  # a log can have a custom resource with an invalid quantity
        return False


def _worth(path: FieldPath, value: Any) -> Fraction | int:
    """Return a number that is higher the better a value is for jobs; always 0 if that depends on the job."""
    match path:
        case ("spec", "unschedulable") | (*_, "taints", ListItem()):
            return not value
        case ("spec", "stopPolicy"):
            return value in (None, "None")
        case ("status", "conditions", ListItem() as condition, *_):
            status = value.get("status") if isinstance(value, dict) else value
            return not is_bad_status(dict(condition.identity).get("type", ""), status)
        case ("status", "allocatable", _) | (*_, "nominalQuota"):
            return parse_quantity(value or 0)
        case ("spec", "hard" | "capability", _) | (*_, "borrowingLimit"):
            return _UNLIMITED if value is None else parse_quantity(value)
        case _:
            return 0
