"""A report as a table with a summary, and as CSV."""

import csv
from collections.abc import Sequence
from io import StringIO
from typing import Final

from msgspec import UNSET
from msgspec.structs import astuple
from rich.text import Text

from ganger.cli.console import PIPE, Screen, one_line
from ganger.cli.text.lines import TextLines
from ganger.cli.text.tables import add_listing, filled
from ganger.domain.kube.ages import format_seconds
from ganger.domain.kube.wording import format_gpus
from ganger.report.summary import percent, readable_hours, summary_of
from ganger.report.totals import GroupBy, Report, ReportGroup, columns_of, label_in

_WAITS: Final = ("MEAN WAIT", "MEDIAN", "P95", "MAX")
_PARTS: Final = ("IN QUEUE", "SCHEDULING", "STARTUP")
_OF_GROUP: Final = ("JOBS", "NOT STARTED", "PREEMPTIONS", "GPU-HOURS", *_WAITS, *_PARTS)
_OF_JOB: Final = ("NAMESPACE", "JOB", "QUEUE", "GPUS", "CREATED", "STATE", "PREEMPTIONS", "GPU-HOURS", "WAIT")
_SPARE_OF_GROUP: Final = ("MEDIAN", *_PARTS[::-1], "PREEMPTIONS", "MAX", "P95", "NOT STARTED", "JOBS")
_SPARE_OF_JOB: Final = (*_PARTS[::-1], "PREEMPTIONS", "CREATED", "QUEUE", "GPUS", "STATE")

_FORMULA: Final = ("=", "+", "-", "@", "\t", "\r", "\n")
"""A spreadsheet takes a cell that begins so for a formula (OWASP, CSV Injection)."""


def render_report(report: Report, by: GroupBy, screen: Screen = PIPE) -> Text:
    """Return the table, if there are groups, and the summary below it."""
    page = TextLines(screen)
    if report.groups and by == "job":
        add_listing(page, (*_OF_JOB, *_PARTS), filled(map(_job_row, report.groups)), spare=_SPARE_OF_JOB)
    elif report.groups:
        name = "GPUS PER JOB" if by == "size" else (label_in(by) or by).upper()
        header = name, *_OF_GROUP, *(("ALLOCATABLE",) if by == "model" else ())
        add_listing(
            page, header, filled(map(_group_row, (*report.groups, report.total))), spare=_SPARE_OF_GROUP
        )
    page.gap()
    for sentence in summary_of(report):
        page.line(sentence, hang=4)
    return page.text()


def _group_row(group: ReportGroup) -> Sequence[str]:
    counts = map(str, (group.jobs, group.not_started, group.preemptions))
    parts = astuple(group.wait_hours)
    lengths = (format_seconds(each) if group.jobs else "-" for each in astuple(group.wait_seconds))
    shares = (percent(each, sum(parts)) for each in parts)
    offered = () if group.allocatable_gpu_hours is UNSET else (readable_hours(group.allocatable_gpu_hours),)
    return one_line(group.name), *counts, readable_hours(group.gpu_hours), *lengths, *shares, *offered


def _job_row(job: ReportGroup) -> Sequence[str]:
    """An older job has only its GPU-hours in the window."""
    state = (
        ("ended" if job.started else "never started")
        if job.ended
        else ("started" if job.started else "waiting")
    )
    gpus = format_gpus(job.exact_gpus or job.gpus or 0)
    waits = job.wait_seconds.max, *(hours * 3600 for hours in astuple(job.wait_hours))
    return (
        *map(str, (job.namespace, f"{job.kind}/{job.name}", job.queue or "-", gpus, job.created, state)),
        str(job.preemptions) if job.jobs else "-",
        readable_hours(job.gpu_hours),
        *(format_seconds(each) if job.jobs else "-" for each in waits),
    )


def report_csv(report: Report, by: GroupBy) -> str:
    """A line for each group. There is none for the total, so that a column can be summed."""
    text = StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(columns_of(by))
    writer.writerows(map(_cell, row.values()) for row in report.rows())
    return text.getvalue().removesuffix("\n")


def _cell(value: str | float | None) -> str:
    if value is None:
        return ""
    if not isinstance(value, str):
        return f"{value:f}".rstrip("0").removesuffix(".")  # never with an exponent
    return ("'" if value.startswith(_FORMULA) else "") + one_line(value)
