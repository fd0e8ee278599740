"""A table as CSV, in which a spreadsheet reads each text as text."""

import csv
from collections.abc import Iterable
from io import StringIO
from typing import Final

from ganger.report.totals import GroupBy, Report, report_columns
from ganger.tables.unsafe_characters import escape_to_one_line

_FORMULA_PREFIXES: Final = ("=", "+", "-", "@", "\t", "\r", "\n")
"""First characters that make a spreadsheet run a cell as a formula (OWASP, CSV Injection)."""


def format_csv(columns: Iterable[str], rows: Iterable[Iterable[str | float | None]]) -> str:
    """Format a line of headings and a line for each row, without a final line break."""
    text = StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(columns)
    writer.writerows(map(_escaped_csv_cell, row) for row in rows)
    return text.getvalue().removesuffix("\n")


def report_csv(report: Report, by: GroupBy) -> str:
    """Format as CSV, one line for each group. There is no total, so that a column can be summed."""
    return format_csv(report_columns(by), (row.values() for row in report.rows()))


def _escaped_csv_cell(value: str | float | None) -> str:
    if value is None:
        return ""
    if not isinstance(value, str):
        return f"{value:f}".rstrip("0").removesuffix(".")  # never with an exponent
    return ("'" if value.startswith(_FORMULA_PREFIXES) else "") + escape_to_one_line(value)
