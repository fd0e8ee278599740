"""Building text from lines: facts with labels, aligned columns, shortened lists."""

import re
from collections.abc import Iterable, Sequence
from textwrap import wrap

from rich.text import Text

from ganger.cli.console import FURTHER_LINE

LABEL = "bold"
FAINT = "dim"
SHORT = "red"

LABEL_WIDTH = 13
_FACT_WIDTH = 104
"""The width at which the text after a label is wrapped."""
_GAP = "   "
_STARTED_CLAUSE = re.compile(r"[,;](?: \S{1,3}){1,2}$")
"""The first short words of a clause that is cut off, such as `, of a`."""

Cell = str | tuple[str, str]
"""A text, or a text and its style."""


class TextLines:
    """Collects lines, each with `indent` spaces before it."""

    def __init__(self, indent: int = 0) -> None:
        self.lines: list[Text] = []
        self._indent = " " * indent

    def line(self, *parts: Cell) -> None:
        """Add a line made of `parts`. If one of them has several lines, the further ones are marked."""
        text = Text(self._indent)
        for part in parts:
            text.append(*((part,) if isinstance(part, str) else part))
        text.rstrip()
        if "\n" not in text.plain:
            self.lines.append(text)
            return
        first, *further = text.split("\n")
        mark = " " * (len(first) - len(first.plain.lstrip(" "))) + FURTHER_LINE
        for line in (first, *(Text(mark) + each for each in further)):
            line.rstrip()
            self.lines.append(line)

    def gap(self) -> None:
        """Add an empty line, except at the beginning or after another one."""
        if self.lines and self.lines[-1].plain:
            self.lines.append(Text())

    def fact(self, label: str, *parts: Cell) -> None:
        """Add a label and `parts`; nothing if they are empty. A single text without a style is wrapped."""
        if len(parts) == 1 and isinstance(parts[0], str):
            self.passage(label, wrap(parts[0], _FACT_WIDTH, break_long_words=False, break_on_hyphens=False))
        elif any(part if isinstance(part, str) else part[0] for part in parts):
            self.labelled(label, *parts)

    def passage(self, label: str, lines: Iterable[str]) -> None:
        """Add `lines`, the first with a label."""
        for number, line in enumerate(lines):
            self.labelled("" if number else label, line)

    def labelled(self, label: str, *parts: Cell) -> None:
        """Add a label and `parts` as one line."""
        self.line("  ", (label.ljust(LABEL_WIDTH), LABEL), *parts)

    def columns(self, rows: Sequence[Sequence[Cell]], *, align: str, indent: int = 2) -> None:
        """Add `rows` with aligned columns; `align` has `<` or `>` for each."""
        widths = [max(len(plain(cell)) for cell in column) for column in zip(*rows, strict=True)]
        for row in rows:
            parts: list[Cell] = [" " * indent]
            for cell, width, side in zip(row, widths, align, strict=True):
                padding = " " * (width - len(plain(cell)))
                parts += [padding, cell, _GAP] if side == ">" else [cell, padding, _GAP]
            self.line(*parts)

    def add(self, other: "TextLines") -> None:
        """Add the lines of another page."""
        self.lines += other.lines

    def text(self) -> Text:
        """All lines as one text."""
        return Text("\n").join(self.lines)


def listed(names: Iterable[str], *, most: int = 4, what: str = "") -> str:
    """`names`, separated by commas. Of many, the first `most` and how many more there are (of `what`)."""
    every = tuple(names)
    if len(every) <= most + 1:
        return ", ".join(every)
    return f"{', '.join(every[:most])} and {len(every) - most} more{f' {what}' if what else ''}"


def wrapped(text: str, width: int, most: int | None = None) -> list[str]:
    """`text` in lines of `width` columns. If it needs more than `most`, the last one ends with dots."""
    lines = wrap(text, width, break_on_hyphens=False)
    if most is not None and len(lines) > most:
        lines[most - 1 :] = [shortened(" ".join(lines[most - 1 :]), width)]
    return lines


def shortened(text: str, width: int) -> str:
    """`text` in one line of `width` columns, cut between two clauses or words if that is possible."""
    text = " ".join(text.splitlines())
    if len(text) <= width:
        return text
    words = text[: width - 1].rpartition(" ")[0]
    words = _STARTED_CLAUSE.sub("", words)
    return f"{(words if len(words) * 2 > width else text[: width - 2]).rstrip(' ,:;')} …"


def plain(cell: Cell) -> str:
    """The text of a cell without its style."""
    return cell if isinstance(cell, str) else cell[0]
