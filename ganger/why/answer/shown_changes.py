"""Words the changes that stop a job for a reader, and joins equal changes into one line."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.findings.changes import Action, Change, Operation
from ganger.domain.findings.phrase import Audience
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import by_count, first_few
from ganger.why.answer.explanation import BlamedChange

_SERVICE_ACCOUNT: Final = "system:serviceaccount:"


class ShownOperation(NamedTuple):
    """An operation as a reader may see it. `changes` has an entry for each of its changes."""

    position: int | None
    writer: str | None
    summary: str
    changes: tuple[BlamedChange, ...]


def render_operation(operation: Operation, audience: Audience) -> ShownOperation:
    changes = render_changes(operation.changes, audience)
    return ShownOperation(changes[0].position, changes[0].writer, changes[0].summary, changes)


def render_changes(changes: Sequence[Change], audience: Audience) -> tuple[BlamedChange, ...]:
    """Return an entry for each change, the oldest first."""
    if not changes:
        return ()
    visible = [each for each in changes if audience.sees(each.ref.subject)]
    hidden = [
        _render_hidden_change(each, audience) for each in changes if not audience.sees(each.ref.subject)
    ]
    entries = [*_render_visible_changes(visible, audience), *hidden]
    return tuple(sorted(entries, key=lambda each: (each.time, each.position or 0)))


def _render_visible_changes(changes: Sequence[Change], audience: Audience) -> Iterator[BlamedChange]:
    from ganger.domain.describing.change_words import describe_changes, field_name, group_equal_changes

    for equal in group_equal_changes(changes):
        summary = audience.render(describe_changes(equal))
        for change in equal:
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
                text=audience.render(describe_changes([replace(change, other_nodes=0)])),
                summary=summary,
            )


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
    elif change.action is Action.GREW:
        verb = "was created" if change.ref.kind == "Pod" else "got more Pods"
    text = audience.render((change.ref, f" {verb}"))
    return BlamedChange(time=rfc3339_micro(change.at), action=change.action.value, text=text, summary=text)


class ChangeLine(NamedTuple):
    """Equal changes of one writer, the oldest first."""

    changes: Sequence[BlamedChange]

    @property
    def summary(self) -> str:
        return self.changes[0].summary

    @property
    def positions(self) -> list[int]:
        return sorted({each.position for each in self.changes if each.position is not None})

    @property
    def writer(self) -> str | None:
        return self.changes[0].writer

    def describe(self, format_time: Callable[[str], str], *, all_positions: bool = False) -> str:
        """Return `9h ago, by kubectl-label: node n2 … (position 345)`."""
        first = format_time(self.changes[0].time)
        last = format_time(self.changes[-1].time)
        when = first if first == last else f"first {first}, last {last}"
        lead = f"{when}, by {self.writer}" if self.writer else when
        positions = [str(each) for each in self.positions]
        if not positions:
            return f"{lead}: {self.summary}"
        listed = ", ".join(positions) if all_positions else first_few(positions)
        return f"{lead}: {self.summary} ({by_count(len(positions), 'position', 'positions')} {listed})"


def change_lines(changes: Sequence[BlamedChange]) -> list[ChangeLine]:
    groups: dict[tuple[str, str | None], list[BlamedChange]] = {}
    for change in changes:
        groups.setdefault((change.summary, change.writer), []).append(change)
    return [ChangeLine(equal) for equal in groups.values()]


def describe_search_limits(limits: Sequence[str]) -> str:
    """Say why the search for changes may have missed some; empty if it was complete."""
    if not limits:
        return ""
    return f"ganger may have missed a change: {'; '.join(limits)}"
