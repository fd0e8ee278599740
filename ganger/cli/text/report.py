"""A report as a table with a summary."""

from collections.abc import Sequence
from typing import Final

from msgspec import UNSET
from msgspec.structs import astuple
from rich.text import Text

from ganger.cli.console import PIPE, Screen
from ganger.cli.text.lines import TextLines
from ganger.cli.text.tables import add_listing_table, style_rows
from ganger.domain.kube.wording import format_gpus
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.report.summary import (
    format_hours,
    format_percent,
    mark_lower_bound,
    mark_wait_part,
    summary_sentences,
)
from ganger.report.totals import GroupBy, Report, ReportGroup, grouping_label_key
from ganger.tables.unsafe_characters import escape_to_one_line
from ganger.text.ages import format_seconds

_WAIT_COLUMNS: Final = ("MEAN WAIT", "MEDIAN", "P95", "MAX")
_PHASE_COLUMNS: Final = ("IN QUEUE", "SCHEDULING", "STARTUP")
_STOP_COLUMNS: Final = ("STOPS", "AFTER STOPS")
_GROUP_COLUMNS: Final = ("JOBS", "NOT STARTED", "PREEMPTIONS", "GPU-HOURS", *_WAIT_COLUMNS, *_PHASE_COLUMNS)
_JOB_COLUMNS: Final = (
    "NAMESPACE",
    "JOB",
    "QUEUE",
    "GPUS",
    "CREATED",
    "STATE",
    "PREEMPTIONS",
    "GPU-HOURS",
    "WAIT",
)
_GROUP_DROP_ORDER: Final = (
    "MEDIAN",
    *_PHASE_COLUMNS[::-1],
    "PREEMPTIONS",
    "AFTER STOPS",
    "MAX",
    "STOPS",
    "P95",
    "NOT STARTED",
    "JOBS",
)
_JOB_DROP_ORDER: Final = (
    *_PHASE_COLUMNS[::-1],
    "PREEMPTIONS",
    "AFTER STOPS",
    "CREATED",
    "STOPS",
    "QUEUE",
    "GPUS",
    "STATE",
)


def render_report(report: Report, by: GroupBy, screen: Screen = PIPE) -> Text:
    """Format a report as its main figure, a table of its groups, and the rest of its summary."""
    page = TextLines(screen)
    headline, *sentences = summary_sentences(report, beside_total=bool(report.groups) and by != "job")
    page.add_line(headline, hang=4)
    page.add_blank_line()
    if report.groups:
        _add_table(page, report, by)
    page.add_blank_line()
    for sentence in sentences:
        page.add_line(sentence, hang=4)
    return page.text()


def _add_table(page: TextLines, report: Report, by: GroupBy) -> None:
    if by == "job":
        groups = report.groups
        header = [*_JOB_COLUMNS, *_PHASE_COLUMNS]
        rows = list(map(_job_row, groups))
    else:
        groups = (*report.groups, report.total)
        name = "GPUS PER JOB" if by == "size" else (grouping_label_key(by) or by).upper()
        header = [name, *_GROUP_COLUMNS, *(("ALLOCATABLE",) if by == "model" else ())]
        rows = list(map(_group_row, groups))
    if report.total.stops or report.total.wait_after_stops_hours:
        header += _STOP_COLUMNS
        rows = [(*row, *_stop_cells(group)) for row, group in zip(rows, groups, strict=True)]
    drop_order = _JOB_DROP_ORDER if by == "job" else _GROUP_DROP_ORDER
    add_listing_table(page, header, style_rows(rows), spare=[each for each in drop_order if each in header])


def _cell_of_created_jobs(figure: str, group: ReportGroup) -> str:
    return mark_lower_bound(figure, group) if group.jobs else "-"


def _stop_cells(group: ReportGroup) -> tuple[str, str]:
    count = _cell_of_created_jobs(str(group.stops), group)
    hours = group.wait_after_stops_hours
    return count, mark_lower_bound(format_seconds(hours * 3600), group) if hours else "-"


def _group_row(group: ReportGroup) -> Sequence[str]:
    counts = [str(group.jobs)]
    counts += (mark_lower_bound(str(each), group) for each in (group.not_started, group.preemptions))
    parts = astuple(group.wait_hours)
    lengths = (_cell_of_created_jobs(format_seconds(each), group) for each in astuple(group.wait_seconds))
    shares = (format_percent(each, sum(parts)) for each in parts)
    offered = () if group.allocatable_gpu_hours is UNSET else (format_hours(group.allocatable_gpu_hours),)
    return escape_to_one_line(group.name), *counts, format_hours(group.gpu_hours), *lengths, *shares, *offered


def _job_row(job: ReportGroup) -> Sequence[str]:
    """Return a job's table cells. A job older than the report's period has `-` for waits and preemptions."""
    state = _job_state(job)
    about = "~" if job.at_least else ""
    gpus = about + format_gpus(job.exact_gpus or 0)
    created = f"{about}{job.created}"
    return (
        *map(str, (job.namespace, f"{job.kind}/{job.name}", job.queue or "-", gpus, created, state)),
        _cell_of_created_jobs(str(job.preemptions), job),
        format_hours(job.gpu_hours),
        _cell_of_created_jobs(format_seconds(job.wait_seconds.max), job),
        *(mark_wait_part(format_seconds(hours * 3600), job) for hours in astuple(job.wait_hours)),
    )


def _job_state(job: ReportGroup) -> str:
    if job.ended or job.state in (LifeState.SUCCEEDED, LifeState.FAILED):
        return "never started" if job.has_started is False else "ended"
    if job.state is LifeState.SUSPENDED:
        return "suspended"
    if job.state is LifeState.RUNNING:
        return "started"
    if job.state is LifeState.WAITING and job.has_started is not None:
        return "waiting again" if job.has_started else "waiting"
    return "not running"
