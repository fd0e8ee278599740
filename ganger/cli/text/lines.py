"""Building text that fits a screen: facts with labels, tables, shortened lists.

Only a command may be longer than the screen is wide. A pipe is read by programs, so there a quote and a row
of a listing stay on one line, too.
"""

import re
from collections.abc import Iterable
from typing import Final

from rich.cells import cell_len, set_cell_size
from rich.text import Text

from ganger.cli.console import CONTINUATION_PREFIX, PIPE, Screen
from ganger.cli.wrapping import wrap_text

LABEL = "bold"
FAINT = "dim"
SHORTAGE_STYLE = "red"

_LABEL_WIDTH: Final = 13
_MARGIN: Final = 2 + _LABEL_WIDTH
_CUT_CLAUSE_START = re.compile(r"[,;](?: \S{1,3}){1,2}$")
"""The first short words of a clause that is cut off, such as `, of a`."""

Cell = str | tuple[str, str]
"""A text, or a text and its style."""


class UnbrokenLine(str):
    """A line that the user copies, and which is therefore never broken."""

    __slots__ = ()


class TextLines:
    """A builder of output lines, wrapped to the screen's width and indented by `indent` spaces."""

    def __init__(self, screen: Screen = PIPE, indent: int = 0) -> None:
        self.lines: list[Text] = []
        self.screen = screen
        self.width = screen.width - indent
        self.fact_width = self.width - _MARGIN
        """The width of the text after a label."""
        self._indent = indent

    def scale_line_count(self, lines: int) -> int:
        """Scale a line limit meant for 100 columns up for a narrower screen."""
        return max(lines, -(-lines * (PIPE.width - _MARGIN) // self.fact_width))

    def add_line(self, *parts: Cell, hang: int = 0) -> None:
        """Add a wrapped line. Continuation lines keep its indentation, plus `hang` spaces."""
        text = Text.assemble(*parts)
        indent = len(text) - len(text.plain.lstrip(" "))
        self.add_with_prefix(Text(" " * indent), text[indent:], hang=hang)

    def add_with_prefix(self, lead: Text, text: Text, *, hang: int = 0, wraps: bool = True) -> None:
        """Add `text` to the right of the prefix `lead`. Lines after a newline in it start with `| `."""
        start, margin = lead, " " * lead.cell_len
        for number, part in enumerate(text.split() if "\n" in text.plain else [text]):
            if number:
                start, hang = Text(margin + CONTINUATION_PREFIX), 0
            for line in wrap_text(part, self.width - start.cell_len, hang) if wraps else [part]:
                self.add_raw_line(Text.assemble(start, line))
                start = start if number else Text(margin + " " * hang)

    def add_raw_line(self, line: Text) -> None:
        line.pad_left(self._indent)
        line.rstrip()
        self.lines.append(line)

    def add_blank_line(self) -> None:
        """Add an empty line, except at the beginning or after another one."""
        if self.lines and self.lines[-1].plain:
            self.lines.append(Text())

    def add_field_if_set(self, label: str, *parts: Cell) -> None:
        if any(map(cell_text, parts)):
            self.add_labelled(label, *parts)

    def add_labelled_lines(self, label: str, lines: Iterable[Cell]) -> None:
        for number, line in enumerate(lines):
            self.add_labelled("" if number else label, line)

    def add_labelled(self, label: str, *parts: Cell) -> None:
        """Add a label and `parts`, which are wrapped unless they are a `UnbrokenLine`."""
        wraps = not any(isinstance(part, UnbrokenLine) for part in parts)
        self.add_with_prefix(_format_label(label), Text.assemble(*parts), wraps=wraps)

    def add_quote(self, label: str, lead: str, message: str, most: int | None = None) -> None:
        """Add another program's message, cut to at most `most` lines; unwrapped and uncut for a pipe."""
        text = Text.assemble(lead, (message, FAINT))
        if most is not None and not self.screen.is_pipe:
            text.plain = "\n".join(wrap_lines(text.plain, self.fact_width, most))
            for number, line in enumerate(text.split()):
                self.add_with_prefix(_format_label("" if number else label), line, wraps=False)
        else:
            self.add_with_prefix(_format_label(label), text, wraps=not self.screen.is_pipe)

    def extend(self, other: TextLines) -> None:
        self.lines += other.lines

    def text(self) -> Text:
        return Text("\n").join(self.lines)


def _format_label(label: str) -> Text:
    return Text.assemble("  ", (label.ljust(_LABEL_WIDTH), LABEL))


def join_truncated(names: Iterable[str], *, most: int = 4, what: str = "") -> str:
    """Join names with commas, shortening a long list to `a, b, c, d and 7 more nodes`."""
    every = tuple(names)
    if len(every) <= most + 1:
        return ", ".join(every)
    return f"{', '.join(every[:most])} and {len(every) - most} more{f' {what}' if what else ''}"


def wrap_lines(text: str, width: int, most: int | None = None, *, hang: int = 0) -> list[str]:
    """Wrap `text` to `width` columns. If there are more than `most` lines, cut it with an ellipsis."""
    first, *further = (line.plain for line in wrap_text(Text(text.replace("\n", " ")), width, hang))
    lines = [first, *(" " * hang + line for line in further)] if first else []
    if most is not None and len(lines) > most:
        lines[most - 1 :] = [truncate_line(" ".join((lines[most - 1], *further[most - 1 :])), width)]
    return [UnbrokenLine(line) if cell_len(line) > width else line for line in lines]


def truncate_line(text: str, width: int) -> str:
    """Return `text` in one line of `width` columns, cut between two clauses or words if that is possible."""
    text = " ".join(text.splitlines())
    if cell_len(text) <= width:
        return text
    words = _CUT_CLAUSE_START.sub("", set_cell_size(text, width - 1).rpartition(" ")[0])
    kept = words if cell_len(words) * 2 > width else set_cell_size(text, width - 2)
    if kept.count("`") % 2 and text.count("`") % 2 == 0:  # half a command is of no use
        kept = kept.rpartition("`")[0]
    return f"{kept.rstrip(' ,:;')} …"


def cell_text(cell: Cell) -> str:
    return cell if isinstance(cell, str) else cell[0]
