"""Tables that look like kubectl's, and fit a screen.

A table that is too wide gives up, in this order: the third space between its columns; the single line of
its texts; its spare columns; the place of its last text, which moves below its row; and at last its
columns, so that each row is a paragraph. A name is never cut, unless it is longer than a line.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import Final, NamedTuple

from rich.cells import cell_len
from rich.text import Span, Text

from ganger.cli.console import (
    COLUMN_GAP,
    CONTINUATION_PREFIX,
    STATUS_COLOURS,
    current_screen,
    print_text,
)
from ganger.cli.text.lines import FAINT, LABEL, Cell, TextLines, cell_text, wrap_lines
from ganger.tables.unsafe_characters import escape_to_one_line

_WRAP_SIGN: Final = "~"
_NARROW_GAP: Final = 2
_MIN_TEXT_WIDTH: Final = 16
_MIN_LAST_TEXT_WIDTH: Final = 24
BELOW_INDENT: Final = "    "

Rows = Sequence[Sequence[Cell]]


class _Layout(NamedTuple):
    """A table's column widths by index, the gap between them, and a column printed under each row, if any."""

    widths: dict[int, int]
    gap: int
    below: int | None = None


def add_table(page: TextLines, headers: Sequence[str], rows: Rows, *, align: str, indent: int = 2) -> None:
    """Add a table that is fitted to the screen without dropping columns. `headers` may be empty.

    `align` has a sign for each column: `<` or `>`, or `~` for a text that may be wrapped.
    """
    _add_fitted_table(
        page, [(each, LABEL if each.isupper() else FAINT) for each in headers], rows, align, indent
    )


def add_listing_table(
    page: TextLines,
    headers: Sequence[str],
    rows: Rows,
    *,
    align: str = "",
    spare: Sequence[str] = (),
    captions: Rows = (),
) -> None:
    """Add a table that scripts can parse: piped output has all columns and one line per row.

    On a narrow terminal, the columns named in `spare` are dropped in that order, and a note lists them.
    `captions` has, for each row, the lines that a terminal shows below it at full width.
    """
    heads: list[Cell] = [(each, LABEL) for each in headers]
    align = align.ljust(len(headers), "<")
    if page.screen.is_pipe:
        _add_rows(
            page,
            [heads, *rows],
            align,
            0,
            _Layout(dict(enumerate(_column_widths([heads, *rows]))), len(COLUMN_GAP)),
        )
        return
    columns = [headers.index(each) for each in spare if each in headers]
    if hidden := _add_fitted_table(page, heads, rows, align, 0, columns, captions):
        names = ", ".join(headers[column] for column in sorted(hidden))
        needed = sum(_min_column_widths([heads, *rows], align)) + _NARROW_GAP * (len(headers) - 1)
        page.add_line((f"Not shown: {names} (needs COLUMNS={needed})", FAINT))


def style_rows(rows: Iterable[Sequence[str]]) -> Rows:
    """Return `rows` as kubectl shows them, with `<none>` in an empty cell, and with the colours of states."""
    return [
        [
            (cell, STATUS_COLOURS[cell]) if cell in STATUS_COLOURS else escape_to_one_line(cell) or "<none>"
            for cell in row
        ]
        for row in rows
    ]


def print_table(
    headers: Sequence[str], rows: Iterable[Sequence[str]], *, align: str = "", spare: Sequence[str] = ()
) -> None:
    page = TextLines(current_screen())
    add_listing_table(page, headers, style_rows(rows), align=align, spare=spare)
    print_text(page.text())


def _add_fitted_table(
    page: TextLines,
    heads: Sequence[Cell],
    rows: Rows,
    align: str,
    indent: int,
    spare: Sequence[int] = (),
    captions: Rows = (),
) -> Sequence[int]:
    """Add a table in the best layout that fits the screen; return the indexes of the dropped columns."""
    table = [heads, *rows] if heads else rows
    for layout, hidden in _fitting_layouts(table, align, page.width - indent, spare):
        _add_rows(page, [heads] if heads else [], align, indent, layout)
        for row, caption in zip_longest(rows, captions, fillvalue=()):
            _add_rows(page, [row], align, indent, layout)
            _add_caption(page, caption)
        return hidden
    for row, caption in zip_longest(rows, captions, fillvalue=()):
        cells = [
            (head, cell) for head, cell in zip_longest(heads, row, fillvalue="") if cell_text(cell).strip()
        ]
        parts = (part for head, cell in cells for part in ("; ", head, ": " if cell_text(head) else "", cell))
        page.add_with_prefix(Text(" " * indent), Text.assemble(*parts)[2:], hang=len(BELOW_INDENT))
        _add_caption(page, caption)
    return ()


def _add_caption(page: TextLines, lines: Sequence[Cell]) -> None:
    for line in lines:
        page.add_with_prefix(Text(BELOW_INDENT), Text.assemble(line), hang=2)


def _fitting_layouts(
    table: Rows, align: str, max_width: int, spare: Sequence[int]
) -> Iterator[tuple[_Layout, Sequence[int]]]:
    """Yield the layouts that fit `max_width`, the best first, each with the columns that it leaves out."""
    whole, least = _column_widths(table), _min_column_widths(table, align)
    for below in (None, len(align) - 1) if align.endswith(_WRAP_SIGN) else (None,):
        for count in range(len(spare) + 1):
            widths = {at: width for at, width in enumerate(whole) if at != below and at not in spare[:count]}
            gaps = len(widths) - 1
            gap = (
                len(COLUMN_GAP) if sum(widths.values()) + len(COLUMN_GAP) * gaps <= max_width else _NARROW_GAP
            )
            if sum(least[at] for at in widths) + gap * gaps <= max_width:
                for _ in range(sum(widths.values()) + gap * gaps - max_width):
                    widths[max((at for at in widths if widths[at] > least[at]), key=widths.__getitem__)] -= 1
                yield _Layout(widths, gap, below), spare[:count]


def _column_widths(table: Rows) -> list[int]:
    return [max(cell_len(cell_text(cell)) for cell in column) for column in zip(*table, strict=True)]


def _min_column_widths(table: Rows, align: str) -> list[int]:
    """Return each column's smallest readable width, at which no word is broken.

    The header of a right-aligned column may wrap.
    """
    widths = _column_widths(table)
    for at, column in enumerate(zip(*table, strict=True)):
        if align[at] == _WRAP_SIGN:
            narrowest = _MIN_LAST_TEXT_WIDTH if at == len(align) - 1 else _MIN_TEXT_WIDTH
            widths[at] = min(widths[at], max(narrowest, *map(_longest_word_width, column)))
        elif align[at] == ">":
            widths[at] = max(
                [_longest_word_width(column[0]), *(cell_len(cell_text(cell)) for cell in column[1:])]
            )
    return widths


def _longest_word_width(cell: Cell) -> int:
    return max(map(cell_len, cell_text(cell).split()), default=0)


def _add_rows(page: TextLines, table: Rows, align: str, indent: int, layout: _Layout) -> None:
    """Add the rows. rich's own Table is not used, since it needs seconds for some thousand rows."""
    for row in table:
        cells = [_wrap_cell_to_lines(cell_text(row[at]), width) for at, width in layout.widths.items()]
        for pieces in zip_longest(*cells, fillvalue=""):
            line, spans = " " * indent, []
            for (at, width), piece in zip(layout.widths.items(), pieces, strict=True):
                padding = " " * (width - cell_len(piece))
                start = len(line) + (len(padding) if align[at] == ">" else 0)
                line += (padding + piece if align[at] == ">" else piece + padding) + " " * layout.gap
                if piece and not isinstance(cell := row[at], str):
                    spans.append(Span(start, start + len(piece), cell[1]))
            if line.strip() or layout.below is None:
                page.add_raw_line(Text(line.rstrip(), spans=spans))
        if layout.below is not None and cell_text(row[layout.below]).strip():
            page.add_line(" " * indent, BELOW_INDENT, row[layout.below])


def _wrap_cell_to_lines(text: str, width: int) -> list[str]:
    """Wrap a cell's text to `width`. Lines after a newline in the text start with `| `."""
    if cell_len(text) <= width and "\n" not in text:
        return [text]
    first, *further = text.split("\n")
    marked = (
        line
        for each in further
        for line in wrap_lines(each, max(width - len(CONTINUATION_PREFIX), 1)) or [""]
    )
    return [*wrap_lines(first, width), *(CONTINUATION_PREFIX + line for line in marked)]
