"""The steps of a log as a table. Its columns have fixed widths, so a row is printed as soon as it is read."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from textwrap import wrap
from typing import Final

from ganger.replay.steps import Step
from ganger.tables.unsafe_characters import replace_unsafe_characters

_GAP: Final = "  "
_TIME_WIDTH: Final = len("10:12:00")
_UNWRAPPED_WIDTH: Final = 72
"""The column of what happened, if rows are not wrapped. A longer text pushes the effect aside."""
_NARROWEST_TEXTS: Final = 48
"""With fewer columns for the two texts, they stand below the position and the time."""


def format_steps(steps: Iterable[Step], last_position: int, width: int | None) -> Iterator[str]:
    """Yield the table's lines, with the date above each day. Without a `width`, no text is wrapped."""
    position_width = max(len("POSITION"), len(f"{last_position}-{last_position}"))

    def format_row(position: str, time: str, happened: Sequence[str], effects: Sequence[str]) -> list[str]:
        lead = f"{position:>{position_width}}{_GAP}{time:<{_TIME_WIDTH}}{_GAP}"
        lines = _lay_out(lead, _as_safe_lines(happened), _as_safe_lines(effects), width)
        return [line.rstrip() for line in lines]

    last_day = None
    for step in steps:
        day, _, time = step.time.partition("T")
        if last_day is None:
            yield from format_row("POSITION", "TIME", ["WHAT HAPPENED"], ["EFFECT"])
        if day != last_day:
            yield from format_row("", f"{day} UTC", [], [])
        last_day = day
        yield from format_row(_format_positions(step), time[:_TIME_WIDTH], step.happened, step.effect_lines)


def _format_positions(step: Step) -> str:
    if step.position == step.last_position:
        return str(step.position)
    return f"{step.position}-{step.last_position}"


def _as_safe_lines(texts: Sequence[str]) -> list[str]:
    return [replace_unsafe_characters(" ".join(text.split())) for text in texts]


def _lay_out(lead: str, happened: Sequence[str], effects: Sequence[str], width: int | None) -> list[str]:
    if width is None:
        return _side_by_side(lead, happened, _UNWRAPPED_WIDTH, effects)
    texts_width = width - len(lead) - len(_GAP)
    if texts_width < _NARROWEST_TEXTS:
        return [lead, *_wrap(happened, width, "  "), *_wrap(effects, width, "  => ")]
    left_width = texts_width * 3 // 5
    return _side_by_side(
        lead, _wrap(happened, left_width), left_width, _wrap(effects, texts_width - left_width)
    )


def _side_by_side(lead: str, happened: Sequence[str], width: int, effects: Sequence[str]) -> list[str]:
    rows = zip_longest([lead], happened, effects, fillvalue="")
    return [f"{first:<{len(lead)}}{left:<{width}}{_GAP}{right}" for first, left, right in rows]


def _wrap(texts: Sequence[str], width: int, lead: str = "") -> list[str]:
    """Wrap each text with a hanging indent. A name is never broken, so that it can be copied."""
    lines = []
    for text in texts:
        lines += wrap(
            text,
            width,
            initial_indent=lead,
            subsequent_indent=" " * (len(lead) + 2),
            break_on_hyphens=False,
            break_long_words=False,
        )
    return lines
