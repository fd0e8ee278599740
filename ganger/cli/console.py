"""Printing: results to standard output, notes to standard error, colours only on a terminal."""

import logging
import os
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple, TextIO

from ganger.cli.source.flags import add_source_to_hints
from ganger.tables.unsafe_characters import escape_unsafe_characters, replace_unsafe_characters

if TYPE_CHECKING:
    from msgspec import UnsetType
    from rich.console import Console
    from rich.progress import Progress
    from rich.text import Text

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

_COLLECTED_NOTES: ContextVar[list[str] | None] = ContextVar("notes", default=None)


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


def escape_to_one_line(text: str) -> str:
    return replace_unsafe_characters(text).replace("\n", "\u240a")


def print_note(text: str) -> None:
    """Print a message to standard error; inside `collect_notes`, add it to the list instead."""
    if (collected := _COLLECTED_NOTES.get()) is not None:
        collected.append(text)
        return
    first, *further = replace_unsafe_characters(add_source_to_hints(text)).rstrip("\n").split("\n")
    marked = (wrap_for_stream(line, sys.stderr, lead=f"  {CONTINUATION_PREFIX}") for line in further)
    print(wrap_for_stream(first, sys.stderr, hang=2), *marked, sep="\n", file=sys.stderr)


def wrap_for_stream(line: str, stream: TextIO, *, lead: str = "", hang: int = 0) -> str:
    """Wrap a line to the terminal's width, each part prefixed with `lead`. Do not wrap for a pipe."""
    screen, words = current_screen(stream), line.lstrip(" ")
    if screen.is_pipe or len(lead + line) <= screen.width:
        return lead + line
    from rich.text import Text

    from ganger.cli.wrapping import wrap_text

    margin = lead + " " * min(len(line) - len(words), screen.width // 2)
    lines = wrap_text(Text(words), screen.width - len(margin), hang)
    return margin + f"\n{margin}{' ' * hang}".join(each.plain for each in lines)


@contextmanager
def collect_notes(notes: list[str] | None = None) -> Iterator[list[str]]:
    """Collect this thread's notes in `notes`, or in a new list, instead of printing them."""
    notes = [] if notes is None else notes
    token = _COLLECTED_NOTES.set(notes)
    try:
        yield notes
    finally:
        _COLLECTED_NOTES.reset(token)


def staleness_notes(gaps: "Sequence[str] | UnsetType") -> list[str]:
    """Return a "may be out of date" note for each period in which the cluster was not watched."""
    return [f"This may be out of date: {gap}" for gap in gaps or ()]


def warn(text: str) -> None:
    """Print `Warning: <text>` to standard error, as kubectl does."""
    print_note(f"Warning: {text}")


class _NoteHandler(logging.Handler):
    """Prints log records to standard error. Skips those with an exception, which is printed elsewhere."""

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info is None:
            print_note(record.getMessage())


@contextmanager
def print_logs_as_notes(logger: str) -> Iterator[None]:
    handler = _NoteHandler()
    logging.getLogger(logger).addHandler(handler)
    logging.getLogger(logger).propagate = False  # a server in this process would print them again
    try:
        yield
    finally:
        logging.getLogger(logger).removeHandler(handler)
        logging.getLogger(logger).propagate = True


def is_terminal(stream: TextIO) -> bool:
    """Whether `stream` is a terminal that can show progress and colours."""
    return stream.isatty() and os.environ.get("TERM") != "dumb"


def wants_colour(stream: TextIO) -> bool:
    """Whether to print colours to `stream` (https://no-color.org)."""
    return is_terminal(stream) and not os.environ.get("NO_COLOR")


def _rich_console(stream: TextIO) -> "Console":
    """A rich console that writes to `stream` and does not break long lines."""
    from rich.console import Console

    colours: Literal["auto"] | None = "auto" if wants_colour(stream) else None
    width = current_screen(stream).width
    return Console(
        file=stream, width=width, highlight=False, soft_wrap=True, markup=False, color_system=colours
    )


def print_text(text: "Text") -> None:
    """Print a rich Text to standard output, in colour only on a terminal."""
    text.plain = replace_unsafe_characters(text.plain)
    if wants_colour(sys.stdout):
        _rich_console(sys.stdout).print(text)
    else:
        print(text.plain)


def print_json(value: Any) -> None:
    import msgspec

    print(escape_unsafe_characters(msgspec.json.format(msgspec.json.encode(value), indent=2).decode()))


def print_json_or_yaml(value: Any, output: str) -> None:
    if output == "json":
        print_json(value)
        return
    import msgspec

    from ganger.tables.object_output import format_json_or_yaml

    print(format_json_or_yaml(msgspec.json.decode(msgspec.json.encode(value)), output), end="")


def align_columns(rows: Sequence[Sequence[str]], *, gap: str = COLUMN_GAP) -> list[str]:
    """Format table rows as lines with aligned columns; an empty cell shows `<none>`."""
    filled = [[escape_to_one_line(cell) or "<none>" for cell in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(*filled, strict=True)]
    return [
        gap.join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in filled
    ]


class ProgressBar:
    """A progress bar; without a `display` it shows nothing."""

    def __init__(self, title: str, display: "Progress | None") -> None:
        self._display = display
        self._task = None if display is None else display.add_task(title, total=None)

    def __call__(self, done: int, total: int | None = None, *, title: str | None = None) -> None:
        if self._display is not None and self._task is not None:
            self._display.update(self._task, completed=done, total=total, description=title)


@contextmanager
def progress_bar(title: str) -> Iterator[ProgressBar]:
    """Yield a progress bar on standard error. It is hidden without a terminal, or in `collect_notes`."""
    if _COLLECTED_NOTES.get() is not None or not is_terminal(sys.stderr):
        yield ProgressBar(title, None)
        return
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn

    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeRemainingColumn())
    with Progress(*columns, console=_rich_console(sys.stderr), transient=True) as shown:
        yield ProgressBar(title, shown)


def format_kind_counts(kinds: Counter[str]) -> str:
    """Format counts by kind, the largest first: `98 Pods, 12 Nodes`."""
    from ganger.domain.kube.wording import count_noun

    ranked = sorted(kinds.items(), key=lambda item: (-item[1], item[0]))
    return ", ".join(count_noun(count, kind) for kind, count in ranked)
