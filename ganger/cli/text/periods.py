"""The periods of jobs, as a table and as CSV."""

from collections.abc import Iterable, Sequence

import msgspec
from msgspec.structs import astuple
from rich.text import Text

from ganger.audit.all_periods.rows import PeriodRow
from ganger.cli.console import PIPE, Screen
from ganger.cli.text.lines import FAINT, Cell, TextLines
from ganger.cli.text.tables import add_listing_table
from ganger.domain.kube.times import SECOND, truncate_to_seconds
from ganger.tables.csv_table import format_csv
from ganger.text.ages import format_duration


def render_periods(rows: Sequence[PeriodRow], screen: Screen = PIPE) -> Text:
    """Format a table. A terminal shows each cause below its row. In a pipe, each line has its cause."""
    headers = ["SINCE", "LASTED", "JOB", "GPUS", "ACTIVITY", "OUTLOOK"]
    cells = [_cells_of(row) for row in rows]
    if screen.is_pipe:
        headers.append("CAUSE")
        for row, line in zip(rows, cells, strict=True):
            line.append("; ".join(_describe_cause(row)) or "-")
    page = TextLines(screen)
    captions = [_describe_cause(row) for row in rows]
    add_listing_table(page, headers, cells, align="<<<><<", spare=["GPUS", "OUTLOOK"], captions=captions)
    return page.text()


def _cells_of(row: PeriodRow) -> list[Cell]:
    length = format_duration(round(row.seconds * SECOND))
    return [
        (truncate_to_seconds(row.since), FAINT),
        length if row.until else f"{length} so far",
        f"{row.kind}/{row.namespace}/{row.name}",
        "-" if row.gpus is None else f"{row.gpus:g}",
        "teardown" if row.teardown else row.activity.value,
        row.outlook or "-",
    ]


def _describe_cause(row: PeriodRow) -> list[str]:
    return [each for each in (row.summary, row.detail) if each]


def periods_csv(rows: Iterable[PeriodRow]) -> str:
    """Format as CSV. Lists and labels are JSON, and a truth value is 1 or 0."""
    return format_csv(PeriodRow.__struct_fields__, (map(_csv_value, astuple(row)) for row in rows))


def _csv_value(value: str | float | tuple[str, ...] | dict[str, str] | None) -> str | float | None:
    return msgspec.json.encode(value).decode() if isinstance(value, tuple | dict) else value
