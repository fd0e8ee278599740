"""Says what there is for a need, such as `only 1 is available`."""

from ganger.domain.kube.readable_amounts import format_amount_pair
from ganger.domain.kube.wording import by_count
from ganger.interpreting.findings.shortage import (
    Horizon,
    ShortageRow,
    Unit,
)
from ganger.interpreting.findings.shortage_words.names import part_names
from ganger.interpreting.findings.shortage_words.unusable_nodes import count_nodes_as_needed


def room_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return what there is for the need, such as `only 1 is available`."""
    room = room_of(row, horizon)
    if horizon is Horizon.IF_EMPTY and not row.usable:
        return _none_usable_text(row)
    if horizon is Horizon.IF_EMPTY and row.unit is Unit.NODES and not row.beside:
        total = count_nodes_as_needed(row)
        if total > room:
            return f"can use only {room} of the {total}"
        return f"there {by_count(room, 'is', 'are')} only {room}"
    if _counts_free_nodes(row, horizon):
        return _free_nodes_text(row, horizon)
    conditions = _conditions_text(row, horizon)
    if row.unit is Unit.AMOUNT:
        return f"the eligible nodes have {_amount_left_text(row, horizon)}{conditions}"
    if horizon is Horizon.NOW:
        return f"{only_or_none(room)} {by_count(room or 1, 'fits', 'fit')}{conditions}"
    return f"{only_or_none(room)} will fit{conditions}"


def domain_room_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return what follows the name of a domain: `has only 2`, `fits only 5` or `has only 16 free`."""
    room = room_of(row, horizon)
    if row.unit is Unit.AMOUNT:
        text = f"has {_amount_left_text(row, horizon)}"
    elif row.unit is Unit.PODS or row.beside:
        text = f"fits {only_or_none(room)}"
    else:
        text = f"has {only_or_none(room)}{' that it can use' if row.unusable_count or row.reserved else ''}"
    return text + _conditions_text(row, horizon)


def room_of(row: ShortageRow, horizon: Horizon) -> int:
    """Return the room as a reader counts it. That of empty nodes includes the job's own running Pods."""
    return row.room[horizon] + (row.placed if horizon is Horizon.IF_EMPTY else 0)


def only_or_none(count: int) -> str:
    return f"only {count}" if count else "none"


def _counts_free_nodes(row: ShortageRow, horizon: Horizon) -> bool:
    needs_whole_nodes = row.unit is Unit.NODES or (row.unit is Unit.PODS and row.needed == 1)
    return needs_whole_nodes and horizon is not Horizon.IF_EMPTY and not row.beside


def _free_nodes_text(row: ShortageRow, horizon: Horizon) -> str:
    room, is_now = row.room[horizon], horizon is Horizon.NOW
    later = "" if is_now else at_best_suffix(room, has_endless_jobs=row.has_endless_jobs)
    if names_most_free(row, horizon):
        most, _ = format_amount_pair(row.resource, row.nearest_free, row.requests[row.resource])
        return f"no eligible node {'has' if is_now else 'will have'} more than {most}{later}"
    verb = by_count(room or 1, "is", "are") if is_now else "will be"
    return f"{only_or_none(room)} {verb} available{later}"


def names_most_free(row: ShortageRow, horizon: Horizon) -> bool:
    """Return True if `nearest_free` alone explains the row. It leaves out nodes that lack other GPUs."""
    has_one_need = len(row.requests | row.further_requests) == 1 and set(row.gpus) <= {row.resource}
    is_only_obstacle = has_one_need and not (row.room[horizon] or row.reserved)
    return is_only_obstacle and bool(row.nearest) and _counts_free_nodes(row, horizon)


def _none_usable_text(row: ShortageRow) -> str:
    count = count_nodes_as_needed(row)
    if not count:
        return "there is no such node"
    if row.unit is Unit.NODES:
        return by_count(count, "cannot use the only one", f"can use none of the {count}")
    return by_count(count, "cannot use the only suitable node", f"can use none of the {count} suitable nodes")


def _amount_left_text(row: ShortageRow, horizon: Horizon) -> str:
    room = room_of(row, horizon)
    _, amount = format_amount_pair(row.resource, row.needed, room)
    text = f"only {amount}" if room else "none"
    return text if horizon is Horizon.IF_EMPTY else f"{text} free"


def _conditions_text(row: ShortageRow, horizon: Horizon) -> str:
    """Return beside which Pods, and when, the room is counted."""
    text = ""
    if row.beside:
        text += f" next to {part_names(row.beside) or 'its other Pods'}"
    elif row.has_other_own_pods and horizon is not Horizon.NOW:
        is_in_tree = any(part.group for part in row.parts)
        text += " next to the running Pods of its tree" if is_in_tree else " next to its running Pods"
    if horizon is Horizon.AT_BEST:
        text += at_best_suffix(row.room[horizon], has_endless_jobs=row.has_endless_jobs)
    if horizon is Horizon.IF_EMPTY and row.unit is Unit.PODS:
        text += ", even on empty nodes"
    return text


def at_best_suffix(room: int, *, has_endless_jobs: bool) -> str:
    """Return the words which say that `room` was counted after the running jobs have finished."""
    if not has_endless_jobs:
        return ", even when the running jobs finish"
    return " at best" if room else ""
