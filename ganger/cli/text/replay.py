"""The result of a replay as text."""

import shlex
from collections.abc import Iterator, Sequence

from ganger.cli.console import align_columns
from ganger.cli.source.flags import hint_command
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.scheduler_version import SCHEDULER
from ganger.replay.divergence import Divergence
from ganger.replay.result import ReplayResult

_MAX_FIELDS = 20
_MAX_VALUE_WIDTH = 60


def replay_result_lines(result: ReplayResult, *, against_current: bool = False) -> list[str]:
    """Return the result, then what was and was not checked, and last how to look into a difference."""
    divergence = result.divergence
    lines = [] if divergence is None else _divergence_lines(divergence)
    lines += [
        f"The snapshot at position {bad.position} is invalid: {bad.fault}" for bad in result.bad_snapshots
    ]
    if divergence is None:
        lines.append(_describe_agreement(result))
    lines += [*_coverage_lines(result), *_omission_lines(result, against_current=against_current)]
    return lines if divergence is None else lines + _inspection_hint_lines(divergence)


def _describe_agreement(result: ReplayResult) -> str:
    if not result.attempts:
        is_empty = not (result.elsewhere or result.unseen)
        return "There is no scheduling decision to repeat" if is_empty else "No decision could be compared"
    decisions = count_noun(result.attempts, "scheduling decision")
    each = by_count(result.attempts, "it", "each")
    return f"ganger repeated {decisions}, and {each} came out the same as in the log"


def _coverage_lines(result: ReplayResult) -> Iterator[str]:
    events = count_noun(result.events, "event")
    if result.begins_after:
        events += f" from position {result.begins_after + 1} on"
    snapshots = f" and compared {count_noun(result.snapshots, 'snapshot')}" if result.snapshots else ""
    if result.divergence is not None:
        yield f"The replay checked {events}{snapshots}, and stopped at this first difference"
    else:
        yield f"The replay checked {events}{snapshots}"
    if not result.differs:
        yield f"The head hash is {result.head_hash}"


def _omission_lines(result: ReplayResult, *, against_current: bool) -> Iterator[str]:
    if result.elsewhere and not against_current:
        yield (
            f"It skipped {count_noun(result.elsewhere, 'decision')} of another scheduler version "
            f"({', '.join(result.versions)}), which --against-current would repeat"
        )
    if result.unseen:
        depend = by_count(result.unseen, "depends", "depend")
        yield f"It skipped {count_noun(result.unseen, 'decision')} that {depend} on earlier events"


def _describe_divergence(divergence: Divergence) -> str:
    if divergence.entity is None:
        return f"The decision at position {divergence.position} belongs to no scheduling attempt in the log"
    decision = f"The decision about {divergence.entity.replace('/', ' ', 1)} at position {divergence.attempt}"
    if divergence.overtaken is not None:
        return (
            f"{decision} conflicts with the event at position {divergence.overtaken}, which it had not seen"
        )
    where = (
        ""
        if divergence.position == divergence.attempt
        else f", in the event at position {divergence.position}"
    )
    return f"{decision} came out differently in the replay{where}"


def _divergence_lines(divergence: Divergence) -> list[str]:
    """Format the first decision that differs from the log, with both values of each field."""
    if divergence.overtaken is not None:
        return [_describe_divergence(divergence), *_older_scheduler_version_lines(divergence)]
    differences = divergence.differences
    rows = [
        (each.path, _truncate_value(each.recorded), _truncate_value(each.decided))
        for each in differences[:_MAX_FIELDS]
    ]
    lines = [
        _describe_divergence(divergence),
        *_indent_lines(align_columns([("FIELD", "IN THE LOG", "IN THE REPLAY"), *rows])),
    ]
    if len(differences) > _MAX_FIELDS:
        lines.append(f"  and {len(differences) - _MAX_FIELDS} more fields")
    lines += _older_scheduler_version_lines(divergence)
    if divergence.claims_unknown and divergence.earlier_rules:
        lines += [
            "Pending Pods have volumes or devices here, but the log has no objects of those kinds",
            "Earlier builds of ganger ignored them, so the difference is expected if one wrote this log",
        ]
    return lines


def _older_scheduler_version_lines(divergence: Divergence) -> list[str]:
    if not divergence.earlier_rules:
        return []
    return [
        f"{divergence.scheduler} made the logged decision, under earlier rules than those of {SCHEDULER}",
        "The hashes of the log are correct up to here",
    ]


def _inspection_hint_lines(divergence: Divergence) -> list[str]:
    return (
        []
        if divergence.entity is None
        else [
            "To see the logged decision, and the cluster that it was based on:",
            *_indent_lines(_inspection_commands(divergence)),
        ]
    )


def _inspection_commands(divergence: Divergence) -> list[str]:
    """Return `ganger` commands that show a diverging scheduling decision and the cluster state before it."""
    assert divergence.entity is not None
    kind, _, key = divergence.entity.partition("/")
    namespace, _, name = key.partition("/")
    target = shlex.join((kind, name, "-n", namespace))
    return [
        hint_command(f"why {target} --at {divergence.attempt}"),
        hint_command(f"get nodes,pods -A --at {divergence.snapshot}"),
    ]


def _indent_lines(lines: Sequence[str]) -> list[str]:
    return [f"  {line}" for line in lines]


def _truncate_value(value: str | None) -> str:
    if value is None:
        return "(none)"
    return value if len(value) <= _MAX_VALUE_WIDTH else f"{value[: _MAX_VALUE_WIDTH - 1]}…"
