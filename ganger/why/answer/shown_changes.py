"""Words the changes that stop a job for a reader, with one line for each operation."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import by_count, first_few, format_positions
from ganger.interpreting.findings.changes import Action, Blame, BlamedHarm, Change, Operation
from ganger.why.answer.explanation import BlamedChange, WholeOperation
lazy from ganger.interpreting.describing.change_words import field_name
lazy from ganger.interpreting.describing.operation_words import (
    describe_change,
    describe_operation,
    unnamed_changes,
)
lazy from ganger.interpreting.describing.operations import join_changes

NOT_TESTED_MARK: Final = " (not tested)"

_SERVICE_ACCOUNT: Final = "system:serviceaccount:"
_CORDON: Final = "spec.unschedulable"


class ShownOperation(NamedTuple):
    """An operation as a reader may see it. `changes` has an entry for each of its changes."""

    position: int | None
    writer: str | None
    summary: str
    changes: tuple[BlamedChange, ...]


def render_operation(operation: Operation, audience: Audience) -> ShownOperation:
    """Return the part of an operation that the reader may see; if there is none, only its kind and action."""
    visible = _visible_part(operation, audience)
    if visible is None:
        hidden = _render_hidden_change(operation.changes[0], audience)
        return ShownOperation(None, None, hidden.summary, (hidden,))
    summary = audience.render(describe_operation(visible))
    changes = tuple(_render_visible_changes(visible.changes, visible, summary, audience))
    return ShownOperation(visible.changes[0].position, visible.writer, summary, changes)


def render_changes(blame: Blame, audience: Audience) -> tuple[BlamedChange, ...]:
    """Return an entry for each blamed change, the oldest first."""
    entries = [
        _render_hidden_change(each, audience) for each in blame.changes if not audience.sees(each.ref.subject)
    ]
    for operation in filter(None, (_visible_part(each, audience) for each in blame.operations)):
        if blamed := _among(blame.changes, operation.changes):
            summary = _summary_for_job(operation, blamed, audience)
            if blame.harm is BlamedHarm.PREEMPTED:
                summary += ", which led to the preemption"
            entries += _render_visible_changes(blamed, operation, summary, audience)
    entries = [replace(each, tested=blame.is_tested) for each in entries]
    return tuple(sorted(entries, key=lambda each: (each.time, each.position or 0)))


def _among(changes: Iterable[Change], others: Iterable[Change]) -> list[Change]:
    known = {(each.identity, each.action) for each in others}
    return [each for each in changes if (each.identity, each.action) in known]


def _visible_part(operation: Operation, audience: Audience) -> Operation | None:
    changes = tuple(each for each in operation.changes if audience.sees(each.ref.subject))
    if not changes:
        return None
    writer = operation.writer if any(each.writer == operation.writer for each in changes) else None
    return replace(operation, changes=changes, writer=_visible_writer(writer, audience))


def _summary_for_job(operation: Operation, blamed: Sequence[Change], audience: Audience) -> str:
    """Return the words of an operation, and a blamed change if they leave out its field or values."""
    words = describe_operation(operation, names_job=False)
    if unnamed := _among(blamed, unnamed_changes(operation)):
        words = (*words, ", and in particular ", *describe_change(unnamed[0]))
    return audience.render(words) + _replacements_clause(operation, blamed)


def _replacements_clause(operation: Operation, blamed: Sequence[Change]) -> str:
    """Say why the job cannot use the nodes that joined in place of deleted nodes; "" if none did."""
    taints = sorted({taint for change in blamed for taint in change.successor_taints})
    if not taints:
        return ""
    nodes = len({change.ref for change in operation.changes})
    subject = by_count(nodes, "its replacement has", "their replacements have")
    return f", and {subject} the {by_count(len(taints), 'taint', 'taints')} {first_few(taints)}"


def _render_visible_changes(
    changes: Sequence[Change], operation: Operation, summary: str, audience: Audience
) -> Iterator[BlamedChange]:
    whole = WholeOperation(
        position=operation.changes[0].position,
        since=rfc3339_micro(operation.changes[0].at),
        until=rfc3339_micro(operation.changes[-1].at),
        writer=operation.writer,
        events=len({each.position for each in operation.changes}),
    )
    circumstances = tuple(_describe_circumstances(changes, audience))
    for change in changes:
        field = change.fields[0] if change.fields else None
        yield BlamedChange(
            position=change.position,
            time=rfc3339_micro(change.at),
            writer=_visible_writer(change.writer, audience),
            object=change.ref.subject,
            action=change.action.value,
            field=None if field is None else field_name(field.path),
            before=None if field is None else field.before,
            after=None if field is None else field.after,
            is_new_job=change.is_new_job or UNSET,
            text=audience.render(describe_change(change)),
            summary=summary,
            operation=whole,
            circumstances=circumstances,
        )


def _describe_circumstances(changes: Sequence[Change], audience: Audience) -> Iterator[str]:
    for condition in dict.fromkeys(each for change in changes for each in change.bad_conditions):
        nodes = sorted({change.ref.name for change in changes if condition in change.bad_conditions})
        yield f"{first_few(nodes)} {by_count(len(nodes), 'has', 'have')} the condition {condition}"
    others = {each.identity: each for change in changes for each in change.meanwhile}
    for operation in join_changes(others.values()):
        writer = _visible_writer(operation.writer, audience)
        lead = f"at that time, by {writer}" if writer else "at that time"
        yield f"{lead}: {audience.render(describe_operation(operation))}"


def _visible_writer(writer: str | None, audience: Audience) -> str | None:
    """Return the writer, unless it is a ServiceAccount of a namespace that the reader may not see."""
    if writer is None or not writer.startswith(_SERVICE_ACCOUNT):
        return writer
    namespace, _, name = writer.removeprefix(_SERVICE_ACCOUNT).partition(":")
    return writer if audience.sees(f"ServiceAccount/{namespace}/{name}") else None


def _render_hidden_change(change: Change, audience: Audience) -> BlamedChange:
    """Return only the kind, the action and the time, as a tenant sees them of any other object."""
    verb = f"was {change.action.value}"
    if change.enlarges_pods:
        verb = "got larger" if change.ref.kind == "Pod" else "got larger Pods"
    elif change.action is Action.ROLLED_OUT:
        verb = "rolled out new Pods"
    elif change.action is Action.GREW:
        verb = "was created" if change.ref.kind == "Pod" else "got more Pods"
    text = audience.render((change.ref, f" {verb}"))
    return BlamedChange(
        time=rfc3339_micro(change.at),
        action=change.action.value,
        is_new_job=change.is_new_job or UNSET,
        text=text,
        summary=text,
    )


class ChangeLine(NamedTuple):
    """An operation, with the `positions` of its blamed changes."""

    summary: str
    since: str
    until: str
    writer: str | None
    positions: list[int]
    first_position: int | None = None
    """Where the operation begins; None if `positions` are all that it has."""
    circumstances: Sequence[str] = ()
    is_tested: bool = True
    cordoned_nodes: Sequence[str] = ()
    """The nodes of the blamed changes, if all of these are cordons."""
    is_only_cause: bool = True
    """Whether no other operation is blamed."""

    def describe(self, format_time: Callable[[str], str], *, all_positions: bool = False) -> str:
        """Return `9h ago, by kubectl-label: node n2 … (position 345)`."""
        first = format_time(self.since)
        last = format_time(self.until)
        when = first if first == last else f"first {first}, last {last}"
        lead = f"{when}, by {self.writer}" if self.writer else when
        mark = "" if self.is_tested else NOT_TESTED_MARK
        if not self.positions:
            return f"{lead}: {self.summary}{mark}"
        if self.first_position is None:
            where = format_positions(self.positions, every=all_positions)
        else:
            part = self.describe_part_to_undo(all_positions=all_positions)
            where = f"from {format_positions([self.first_position])}; {part}"
        return f"{lead}: {self.summary} ({where}){mark}"

    def describe_part_to_undo(self, *, all_positions: bool = False) -> str:
        """Say which part of a larger operation the job needs undone, with its positions."""
        positions = format_positions(self.positions, every=all_positions)
        verdict = "is enough" if self.is_only_cause else "is part of the remedy"
        if self.cordoned_nodes:
            return f"uncordoning {first_few(self.cordoned_nodes)} {verdict}, see {positions}"
        return f"undoing the part at {positions} {verdict}"


def change_lines(changes: Sequence[BlamedChange]) -> list[ChangeLine]:
    """Return a line for each operation, the oldest first. Hidden changes name none.

    The creation of a job gets no line, since the cause already names the jobs that are in the way.
    """
    groups: dict[Hashable, list[BlamedChange]] = {}
    for change in changes:
        groups.setdefault((change.summary, change.operation or change.writer), []).append(change)
    listed = (each for each in groups.values() if not all(change.is_new_job for change in each))
    lines = (_line_of(each, is_only_cause=len(groups) == 1) for each in listed)
    return sorted(lines, key=lambda line: line.since)


def _line_of(changes: Sequence[BlamedChange], *, is_only_cause: bool) -> ChangeLine:
    first = changes[0]
    positions = sorted({each.position for each in changes if each.position is not None})
    whole = first.operation
    if whole is None:
        return ChangeLine(
            first.summary, first.time, changes[-1].time, first.writer, positions, is_tested=first.tested
        )
    first_position = whole.position if first.tested and whole.events > len(positions) else None
    return ChangeLine(
        first.summary,
        whole.since,
        whole.until,
        whole.writer,
        positions,
        first_position,
        first.circumstances,
        first.tested,
        _cordoned_nodes(changes),
        is_only_cause,
    )


def _cordoned_nodes(changes: Sequence[BlamedChange]) -> list[str]:
    nodes = [each.object for each in changes if each.object and each.field == _CORDON and each.after]
    return sorted({Ref.parse(each).name for each in nodes}) if len(nodes) == len(changes) else []


def describe_search_limits(limits: Sequence[str]) -> str:
    """Say why the search for changes may have missed some; empty if it was complete."""
    if not limits:
        return ""
    return f"ganger may have missed a change because {', and '.join(limits)}"
