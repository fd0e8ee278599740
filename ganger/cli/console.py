"""Printing: results to standard output, notes to standard error, colours only on a terminal."""

import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final, Literal, NamedTuple, TextIO

lazy import msgspec
lazy from msgspec import UnsetType
lazy from rich.console import Console
lazy from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn
lazy from rich.text import Text

from ganger.cli.source.flags import add_source_to_hints
from ganger.questions.notes import Display, ProgressBar
from ganger.tables.unsafe_characters import (
    escape_to_one_line,
    escape_unsafe_characters,
    replace_unsafe_characters,
)
lazy from ganger.cli.wrapping import wrap_text
lazy from ganger.tables.object_output import format_json_or_yaml

STATUS_COLOURS: Mapping[str, str] = {
    "Bound": "green",
    "Ready": "green",
    "Running": "green",
    "Scheduled": "green",
    "Error": "red",
    "Failed": "red",
    "NotReady": "red",
    "SchedulerError": "red",
    "Unschedulable": "red",
    "unschedulable": "red",
    "Gated": "yellow",
    "PartlyScheduled": "yellow",
    "Pending": "yellow",
    "SchedulingDisabled": "yellow",
    "SchedulingGated": "yellow",
    "Terminating": "yellow",
    "WaitingOnBinding": "yellow",
    "WaitingOnPreemption": "yellow",
    "backoff": "yellow",
    "gated": "yellow",
    "incomplete": "yellow",
}

COLUMN_GAP = "   "

CONTINUATION_PREFIX = "| "
"""The prefix of each further line of a message, which could otherwise look like a line of ganger."""

_MIN_WIDTH: Final = 40
"""The narrowest layout. In fewer columns, a label leaves no space for its text."""


class Screen(NamedTuple):
    """The output's width in columns. `is_pipe` is set if there is no terminal and `COLUMNS` is unset."""

    width: int
    is_pipe: bool = False


PIPE: Final = Screen(100, is_pipe=True)


def current_screen(stream: TextIO | None = None) -> Screen:
    """Return the width of `stream` or stdout: from `COLUMNS`, else the terminal, else a default."""
    stream = stream or sys.stdout
    try:
        width = int(os.environ.get("COLUMNS", ""))
    except ValueError:
        width = 0
    if width <= 0 and stream.isatty():
        width = os.get_terminal_size(stream.fileno()).columns
    return Screen(max(width, _MIN_WIDTH)) if width > 0 else PIPE


def wrap_for_stream(line: str, stream: TextIO, *, lead: str = "", hang: int = 0) -> str:
    """Wrap a line to the terminal's width, each part prefixed with `lead`. Do not wrap for a pipe."""
    screen, words = current_screen(stream), line.lstrip(" ")
    if screen.is_pipe or len(lead + line) <= screen.width:
        return lead + line
    margin = lead + " " * min(len(line) - len(words), screen.width // 2)
    lines = wrap_text(Text(words), screen.width - len(margin), hang)
    return margin + f"\n{margin}{' ' * hang}".join(each.plain for each in lines)


def staleness_notes(gaps: Sequence[str] | UnsetType) -> list[str]:
    """Return a "may be out of date" note for each period in which the cluster was not watched."""
    return [f"This may be out of date: {gap}" for gap in gaps or ()]


def is_terminal(stream: TextIO) -> bool:
    """Whether `stream` is a terminal that can show progress and colours."""
    return stream.isatty() and os.environ.get("TERM") != "dumb"


def wants_colour(stream: TextIO) -> bool:
    """Whether to print colours to `stream` (https://no-color.org)."""
    return is_terminal(stream) and not os.environ.get("NO_COLOR")


def _rich_console(stream: TextIO) -> Console:
    """A rich console that writes to `stream` and does not break long lines."""
    colours: Literal["auto"] | None = "auto" if wants_colour(stream) else None
    width = current_screen(stream).width
    return Console(
        file=stream, width=width, highlight=False, soft_wrap=True, markup=False, color_system=colours
    )


def print_text(text: Text) -> None:
    """Print a rich Text to standard output, in colour only on a terminal."""
    text.plain = replace_unsafe_characters(text.plain)
    if wants_colour(sys.stdout):
        _rich_console(sys.stdout).print(text)
    else:
        print(text.plain)


def print_json(value: Any) -> None:
    print(escape_unsafe_characters(msgspec.json.format(msgspec.json.encode(value), indent=2).decode()))


def print_json_or_yaml(value: Any, output: str) -> None:
    if output == "json":
        print_json(value)
        return
    print(format_json_or_yaml(msgspec.json.decode(msgspec.json.encode(value)), output), end="")


def align_columns(rows: Sequence[Sequence[str]], *, gap: str = COLUMN_GAP) -> list[str]:
    """Format table rows as lines with aligned columns; an empty cell shows `<none>`."""
    filled = [[escape_to_one_line(cell) or "<none>" for cell in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(*filled, strict=True)]
    return [
        gap.join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in filled
    ]


class StderrDisplay(Display):
    """Shows the notes of one command on standard error, and its progress if that is a terminal."""

    def show_note(self, text: str) -> None:
        first, *further = replace_unsafe_characters(add_source_to_hints(text)).rstrip("\n").split("\n")
        marked = (wrap_for_stream(line, sys.stderr, lead=f"  {CONTINUATION_PREFIX}") for line in further)
        print(wrap_for_stream(first, sys.stderr, hang=2), *marked, sep="\n", file=sys.stderr)

    @contextmanager
    def show_progress(self, title: str) -> Iterator[ProgressBar]:
        if not is_terminal(sys.stderr):
            yield ProgressBar()
            return
        columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeRemainingColumn())
        with Progress(*columns, console=_rich_console(sys.stderr), transient=True) as progress:
            yield _TerminalBar(title, progress)


class _TerminalBar(ProgressBar):
    def __init__(self, title: str, progress: Progress) -> None:
        self._progress = progress
        self._task = progress.add_task(title, total=None)

    def __call__(self, done: int, total: int | None = None, *, title: str | None = None) -> None:
        self._progress.update(self._task, completed=done, total=total, description=title)
