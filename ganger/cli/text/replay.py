"""The result of a replay as text."""

from collections.abc import Sequence

from ganger.cli.console import align_columns
from ganger.cli.source.flags import hint_command
from ganger.domain.kube.wording import count_noun
from ganger.domain.scheduler_version import SCHEDULER
from ganger.replay.replay import Divergence, ReplayResult

_MAX_FIELDS = 20
_MAX_VALUE_WIDTH = 60


def replay_result_lines(result: ReplayResult) -> list[str]:
    begin = f", from position {result.begins_after + 1} on" if result.begins_after else ""
    events, attempts = count_noun(result.events, "event"), count_noun(result.attempts, "attempt")
    lines = [f"{events} replayed{begin}, {attempts} decided again"]
    if result.snapshots:
        lines.append(f"{result.snapshots} snapshots compared")
    if result.elsewhere:
        lines.append(
            f"{result.elsewhere} attempts are of another scheduler version ({', '.join(result.versions)}):"
            " not decided again; use --against-current to do so"
        )
    if result.unseen:
        lines.append(
            f"{result.unseen} attempts depend on events before the beginning of the log: not decided again"
        )
    lines += [
        f"the snapshot at position {bad.position} is invalid: {bad.fault}" for bad in result.bad_snapshots
    ]
    if result.divergence is not None:
        return lines + _divergence_lines(result.divergence)
    if result.same:
        verdict = "same" if result.attempts else "no decision was compared"
        lines.append(f"{verdict}: the head hash is {result.head_hash}")
    return lines


def _divergence_lines(divergence: Divergence) -> list[str]:
    """Format the first decision that differs from the log, with both values of each field."""
    entity = "" if divergence.entity is None else f" of {divergence.entity}"
    where = f"position {divergence.position}, in the attempt at position {divergence.attempt}{entity}"
    if divergence.overtaken is not None:
        return [
            f"diverged at {where}: it conflicts with the event at position {divergence.overtaken}",
            *_older_scheduler_version_lines(divergence),
            *_inspection_hint_lines(divergence),
        ]
    differences = divergence.differences
    rows = [
        (each.path, _truncate_value(each.recorded), _truncate_value(each.decided))
        for each in differences[:_MAX_FIELDS]
    ]
    lines = [
        f"diverged at {where}:",
        *_indent_lines(align_columns([("FIELD", "RECORDED", "DECIDED AGAIN"), *rows])),
    ]
    if len(differences) > _MAX_FIELDS:
        lines.append(f"  and {len(differences) - _MAX_FIELDS} more fields")
    lines += _older_scheduler_version_lines(divergence)
    if divergence.claims_unknown and divergence.earlier_rules:
        lines += [
            "Pending Pods have volumes or devices here, but the log has no objects of those kinds.",
            "Earlier builds of ganger ignored them. If one wrote this log, the difference is expected.",
        ]
    return lines + _inspection_hint_lines(divergence)


def _older_scheduler_version_lines(divergence: Divergence) -> list[str]:
    if not divergence.earlier_rules:
        return []
    return [
        f"Earlier rules made this decision: those of {divergence.scheduler}. This is {SCHEDULER}.",
        "The hashes of the log are right up to here. Later decisions were not compared.",
    ]


def _inspection_hint_lines(divergence: Divergence) -> list[str]:
    return (
        []
        if divergence.entity is None
        else ["To see more:", *_indent_lines(_inspection_commands(divergence))]
    )


def _inspection_commands(divergence: Divergence) -> list[str]:
    """Return `ganger` commands that show a diverging scheduling decision and the cluster state before it."""
    assert divergence.entity is not None
    kind, _, key = divergence.entity.partition("/")
    namespace, _, name = key.partition("/")
    target = f"{kind} {name} -n {namespace}"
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
