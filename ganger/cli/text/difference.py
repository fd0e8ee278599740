"""The differences between two points in time as text: objects, then queue and configuration."""

from collections import Counter
from collections.abc import Iterable, Sequence

from rich.text import Text

from ganger.cli.console import PIPE, STATUS_COLOURS, Screen
from ganger.cli.text.lines import LABEL, Cell, TextLines, join_truncated
from ganger.cli.text.tables import add_table
from ganger.domain.kube.times import parse_rfc3339, truncate_to_seconds
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.describing.difference import (
    LABEL_FIELD,
    FieldChange,
    ObjectChange,
    QueueChange,
    StateDifference,
)
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.text.ages import format_duration

_CHANGE_SIGNS: dict[str, Cell] = {
    "created": ("+", "green"),
    "deleted": ("-", "red"),
    "replaced": ("!", "yellow"),
    "changed": ("~", "yellow"),
}
_MANIFEST = "manifest"
_STATE_FIELDS = frozenset(
    {"phase", "nominated", "heldNodes", "scheduled", "evicted", "terminating", "members"}
    | {"claim", "volume", "selected node", "devices", "reserved for"}
)
"""The values that can change without the spec. The descriptions of an object tell its other values."""
_DEFAULT_VALUES = {("phase", "Pending"), ("priority", "0")}
"""Values that are not printed for an object that was created or deleted."""


def render_difference(found: StateDifference, *, wide: bool = False, screen: Screen = PIPE) -> Text:
    """Format a difference as text; with `wide` each object has its own line."""
    page = TextLines(screen)
    page.add_line(_difference_title(found), hang=4)
    if found.objects:
        _add_heading(page, "Objects")
        rows = [_object_change_row(each) for each in _group_similar_changes(found.objects, wide=wide)]
        add_table(page, (), rows, align="<~~")
    if found.lanes:
        _add_heading(page, "Queue")
        add_table(page, (), [_queue_change_row(each) for each in found.lanes], align="<<<<<")
    if found.configuration:
        _add_heading(page, "Configuration")
        add_table(
            page, (), [[each.field, _before_after_text(each)] for each in found.configuration], align="<~"
        )
    return page.text()


def _add_heading(page: TextLines, title: str) -> None:
    page.add_blank_line()
    page.add_line((title, LABEL))


def _difference_title(difference: StateDifference) -> str:
    between = parse_rfc3339(difference.until.time) - parse_rfc3339(difference.since.time)
    way = "later" if between >= 0 else "earlier"
    apart = (
        ""
        if 0 in (difference.since.position, difference.until.position)
        else f", {format_duration(abs(between))} {way}"
    )
    return (
        f"{_change_counts_text(difference)} "
        f"between {_format_moment(difference.since)} and {_format_moment(difference.until)}{apart}"
    )


def _format_moment(moment: LogMoment) -> str:
    if moment.position == 0:
        return "the beginning"
    return f"position {moment.position} ({truncate_to_seconds(moment.time)})"


def _change_counts_text(difference: StateDifference) -> str:
    counts = Counter(each.change for each in difference.objects)
    parts: list[str] = []
    for change in (each for each in _CHANGE_SIGNS if counts[each]):
        objects = str(counts[change]) if parts else count_noun(counts[change], "object")
        parts.append(f"{objects} {by_count(counts[change], 'was', 'were')} {change}")
    if difference.lanes:
        entries = by_count(len(difference.lanes), "entry", "entries")
        parts.append(f"{len(difference.lanes)} {entries} of the queue changed")
    if difference.configuration:
        parts.append("the configuration changed" if parts else "The configuration changed")
    *first, last = parts or ["Nothing changed"]
    return f"{', '.join(first)} and {last}" if first else last


def _group_similar_changes(changes: Iterable[ObjectChange], *, wide: bool) -> list[list[ObjectChange]]:
    """Group Pods of the same PodGroup that had the same change, ignoring their nodes; none if `wide`."""
    grouped: dict[object, list[ObjectChange]] = {}
    for each in changes:
        alike = tuple(field for field in each.fields if field.field not in ("node", _MANIFEST))
        alone = wide or each.group is None
        grouped.setdefault(
            each.object if alone else (each.group, each.change, alike, each.descriptions), []
        ).append(each)
    return list(grouped.values())


def _object_change_row(changes: Sequence[ObjectChange]) -> list[Cell]:
    first = changes[0]
    name = first.object if len(changes) == 1 else f"{first.object} and {len(changes) - 1} more"
    return [_CHANGE_SIGNS[first.change], name, "; ".join(_describe_grouped_changes(changes))]


def _describe_grouped_changes(changes: Sequence[ObjectChange]) -> Iterable[str]:
    first = changes[0]
    moves = [field for each in changes for field in each.fields if field.field == "node"]
    if moves:
        yield _describe_node_moves(moves, first.change)
    others = [field for field in first.fields if field.field not in ("node", _MANIFEST)]
    if first.descriptions:
        others = [field for field in others if field.field in _STATE_FIELDS]
    yield from first.descriptions
    for field in others:
        description = _describe_field_change(field, first.change)
        if description is not None:
            yield description
    if first.change == "changed" and not (moves or others or first.descriptions):
        yield "its manifest changed"


def _describe_node_moves(moves: Sequence[FieldChange], change: str) -> str:
    sides = [
        join_truncated(dict.fromkeys(node for node in nodes if node is not None), what="nodes") or "no node"
        for nodes in ((each.before for each in moves), (each.after for each in moves))
    ]
    if change in ("created", "deleted"):
        return f"{'on' if change == 'created' else 'was on'} {sides[change == 'created']}"
    return f"{sides[0]} → {sides[1]}"


def _describe_field_change(field: FieldChange, change: str) -> str | None:
    """Describe one field's change. For a created or deleted object, None for labels and default values."""
    if change not in ("created", "deleted"):
        return f"{field.field} {_before_after_text(field)}"
    value = field.after if field.before is None else field.before
    return (
        None
        if (field.field, value) in _DEFAULT_VALUES or field.field.startswith(LABEL_FIELD)
        else f"{field.field} {value}"
    )


def _before_after_text(field: FieldChange) -> str:
    return f"{field.before or 'none'} → {field.after or 'none'}"


def _queue_change_row(change: QueueChange) -> list[Cell]:
    attempts = str(change.attempts_after)
    if change.after is None:
        attempts = str(change.attempts_before)
    elif change.before is not None and change.attempts_before != change.attempts_after:
        attempts = f"{change.attempts_before} → {change.attempts_after}"
    return [
        change.entity,
        _queue_name_cell(change.before),
        "→",
        _queue_name_cell(change.after),
        f"attempts {attempts}",
    ]


def _queue_name_cell(lane: str | None) -> Cell:
    return ("not queued", "dim") if lane is None else (lane, STATUS_COLOURS.get(lane, ""))
