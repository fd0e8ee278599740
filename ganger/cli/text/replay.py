"""The result of a replay as text."""

from collections.abc import Sequence

from ganger.cli.console import align
from ganger.domain.kube.wording import count_noun
from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.replay.replay import Divergence, ReplayResult

_SHOWN = 20
"""Most fields of a divergence that are printed."""
_WIDEST = 60
"""Most characters of a value that are printed."""


def result_lines(result: ReplayResult) -> list[str]:
    """The result of a replay, with both sides of the first difference if there is one."""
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
        return lines + _divergence(result.divergence)
    if result.same:
        lines.append(f"same: the head hash is {result.head_hash}")
    return lines


def _divergence(divergence: Divergence) -> list[str]:
    """The fields that differ, with both values."""
    entity = "" if divergence.entity is None else f" of {divergence.entity}"
    where = f"position {divergence.position}, in the attempt at position {divergence.attempt}{entity}"
    if divergence.overtaken is not None:
        return [
            f"diverged at {where}: it conflicts with the event at position {divergence.overtaken}",
            *_earlier_rules(divergence),
            *_look_at(divergence),
        ]
    differences = divergence.differences
    rows = [(each.path, _shortened(each.recorded), _shortened(each.decided)) for each in differences[:_SHOWN]]
    lines = [
        f"diverged at {where}:",
        *_indented(align([("FIELD", "RECORDED", "DECIDED AGAIN"), *rows])),
    ]
    if len(differences) > _SHOWN:
        lines.append(f"  and {len(differences) - _SHOWN} more fields")
    lines += _earlier_rules(divergence)
    if divergence.claims_unknown and divergence.earlier_rules:
        lines += [
            "Pending Pods have volumes or devices here, but the log has no objects of those kinds.",
            "Earlier builds of ganger ignored them. If one wrote this log, the difference is expected.",
        ]
    return lines + _look_at(divergence)


def _earlier_rules(divergence: Divergence) -> list[str]:
    if not divergence.earlier_rules:
        return []
    return [
        f"Earlier rules made this decision: those of {divergence.scheduler}. This is {SCHEDULER}.",
        "The hashes of the log are right up to here. Later decisions were not compared.",
    ]


def _look_at(divergence: Divergence) -> list[str]:
    return [] if divergence.entity is None else ["To see more:", *_indented(_looks(divergence))]


def _looks(divergence: Divergence) -> list[str]:
    """Commands that show the decision and the state on which it was based."""
    assert divergence.entity is not None
    kind, _, key = divergence.entity.partition("/")
    namespace, _, name = key.partition("/")
    target = f"{kind} {name} -n {namespace}"
    return [
        f"ganger why {target} --at {divergence.attempt}",
        f"ganger get nodes,pods -A --at {divergence.snapshot}",
    ]


def _indented(lines: Sequence[str]) -> list[str]:
    return [f"  {line}" for line in lines]


def _shortened(value: str | None) -> str:
    if value is None:
        return "(none)"
    return value if len(value) <= _WIDEST else f"{value[: _WIDEST - 1]}…"
