"""The stages of a start as a row, with what was found at each."""

from typing import Final, Literal, NamedTuple

from ganger.interpreting.findings.finding import Effect, Outlook, Stage
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.headline import findings_to_show

Tone = Literal["good", "bad", "held", "plain"]

_TONES: Final[dict[Effect | None, Tone]] = {Effect.BLOCKS: "bad", Effect.CLEARED: "good", None: "plain"}
_STATES: Final = {
    Effect.BLOCKS: "stopped here",
    Effect.WAITS: "waiting here",
    Effect.WOULD_BLOCK: "would stop here",
    Effect.UNKNOWN: "cannot tell",
    Effect.CLEARED: "clear",
}


class StageInRow(NamedTuple):
    stage: Stage
    state: str
    tone: Tone
    is_headline: bool = False


def css_tone_of(status: Effect | None, answer: Explanation) -> Tone:
    """Return the colour of a status in `answer`. A cause that passes by waiting is not red."""
    return _TONES.get(status and _as_experienced(status, answer), "held")


def _as_experienced(status: Effect, answer: Explanation) -> Effect:
    """Return `WAITS` for a cause that passes by waiting, and otherwise `status`."""
    return Effect.WAITS if status is Effect.BLOCKS and answer.outlook is Outlook.WAITING else status


def build_stage_row(answer: Explanation) -> list[StageInRow]:
    """Return each stage of a job's start with its worst status; empty if there are no findings to show."""
    findings = findings_to_show(answer)
    if not findings:
        return []
    gravest = {finding.stage: finding.status for finding in reversed(findings)}
    row, is_reached = [], True
    for stage in Stage:
        is_headline, status = stage is findings[0].stage, gravest.get(stage)
        if status is not None:
            tone = css_tone_of(status, answer)
            row.append(StageInRow(stage, _STATES[_as_experienced(status, answer)], tone, is_headline))
        elif is_reached:
            row.append(StageInRow(stage, _STATES[Effect.CLEARED], "good"))
        else:
            row.append(StageInRow(stage, "not reached", "plain"))
        is_reached &= not is_headline
    return row
