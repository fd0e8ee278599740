"""Cluster traces: the nodes and jobs of real clusters.

A trace is a folder with `nodes.csv` and `jobs.csv`, or the file of its jobs alone.
docs/reference/traces.md describes
the columns. An empty field means unknown, never zero.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from math import ceil
from pathlib import Path
from typing import Any, Final

from ganger.domain.kube.resources import CPU, MEMORY, parse_amounts, to_quantity
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.admission.priority import HIGHEST_USER_DEFINABLE
from ganger.simulate import sacct
from ganger.simulate.team_names import describe_namespaces, namespace_of_team, queue_of_team
from ganger.simulate.trace_jobs import (
    GPU,
    GPU_MODEL,
    MAX_DEADLINE_S,
    MAX_PODS_PER_JOB,
    NAMESPACE,
    QUEUE,
    TraceJob,
    resource_quantities,
)
from ganger.simulate.trace_tables import (
    BadTrace,
    Seconds,
    TraceRow,
    TraceTable,
    may_be_spreadsheet_date,
    spreadsheet_date_to_seconds,
)
from ganger.store.files.compression import reject_log_or_backup

__all__ = [
    "GPU",
    "NAMESPACE",
    "BadTrace",
    "Trace",
    "TraceJob",
    "node_manifest",
    "oversized_node_cpu_and_memory",
    "read_trace",
]

_NODE_COLUMNS: Final = ("name", "gpu")
_OWN_NODE_COLUMNS: Final = (*_NODE_COLUMNS, "cpu_milli", "memory_mib", "gpu_model", "origin")
_JOB_COLUMNS: Final = ("job", "submit_s", "duration_s", "gpu")
_MORE_JOB_COLUMNS: Final = (
    "pods",
    "min_count",
    "cpu_milli",
    "memory_mib",
    "limit_s",
    "namespace",
    "queue",
    "priority",
    "wait_s",
)
_PODS_PER_NODE: Final = 110
_HEADER_COLUMNS: Final = (*_JOB_COLUMNS, *sacct.SACCT_COLUMNS)
_MAX_SPAN_DAYS: Final = 1100
"""Day numbers that are more than three years apart are more likely seconds."""
_TOTAL: Final = re.compile(r"((grand |sub)?totals?|sum|summe|gesamt):?( .*)?", re.IGNORECASE)


@dataclass(frozen=True)
class Trace:
    """A trace's Node manifests, and its jobs by submit time. `notes` are warnings about the input."""

    name: str
    nodes: tuple[dict[str, Any], ...]
    jobs: tuple[TraceJob, ...]
    notes: tuple[str, ...] = field(default=(), compare=False)
    start_s: int | None = field(default=None, compare=False)
    """The date from which submit times count, in seconds since 1970; None if the trace has no dates."""


def read_trace(path: Path) -> Trace:
    """Read a folder or a file. Raises BadTrace if a file is missing or a field is not valid."""
    reject_log_or_backup(path, "a trace")
    notes: list[str] = []
    of_nodes, of_jobs = path / "nodes.csv", path / "jobs.csv" if path.is_dir() else path
    has_nodes = path.is_dir() and (of_nodes.exists() or not of_jobs.exists())
    nodes = _parse_nodes(TraceTable(of_nodes, _NODE_COLUMNS), notes) if has_nodes else {}
    table = TraceTable(of_jobs, _HEADER_COLUMNS)
    if _has_jobs_csv_columns(table):
        divided = any(QUEUE in labels for _, labels in nodes.values())
        jobs, has_dates = _parse_jobs(table, notes, divided=divided, has_models=has_nodes)
    elif sacct.has_sacct_header(table):
        jobs = sacct.read_sacct(table, notes)
        has_dates = True
    else:
        raise BadTrace(
            f"{of_jobs}, line 1: must have a header with the columns {', '.join(_JOB_COLUMNS)}, "
            f"or be the output of `{sacct.SACCT_COMMAND}`"
        )
    jobs.sort(key=lambda job: (job.submit_s, job.name))
    start_s = None
    if has_dates and jobs:
        start_s = int(jobs[0].submit_s)
        jobs = [replace(job, submit_s=job.submit_s - start_s) for job in jobs]
    requests = {tuple(each.items()) for job in jobs for _, each in job.pod_counts_and_requests}
    unlimited = oversized_node_cpu_and_memory(parse_amounts(dict(each)) for each in requests)
    manifests = (node_manifest(name, unlimited | has, labels) for name, (has, labels) in nodes.items())
    return Trace(path.resolve().name, tuple(manifests), tuple(jobs), tuple(notes), start_s)


def describe_trace_format(path: Path) -> str | None:
    """Return "a table of jobs" or "a log of sacct", by the file's header; None if it is neither."""
    try:
        of_jobs = path / "jobs.csv" if path.is_dir() else path
        if not of_jobs.is_file():  # a pipe can be read only once
            return None
        table = TraceTable(of_jobs, _HEADER_COLUMNS)
    except BadTrace, OSError:
        return None
    if _has_jobs_csv_columns(table):
        return "a table of jobs"
    return "a log of sacct" if {"jobid", "jobidraw"}.intersection(table.names) else None


def _has_jobs_csv_columns(table: TraceTable) -> bool:
    return len(set(_JOB_COLUMNS).intersection(table.names)) > 1


def oversized_node_cpu_and_memory(requests: Iterable[Mapping[str, int]]) -> dict[str, str]:
    """Return enough allocatable cpu and memory for 110 Pods with the largest requests (in base units)."""
    asked = list(requests)
    most = {name: max((each.get(name, 0) for each in asked), default=0) for name in (CPU, MEMORY)}
    return {name: to_quantity(name, amount * _PODS_PER_NODE) for name, amount in most.items() if amount}


def node_manifest(name: str, allocatable: Mapping[str, str], labels: Mapping[str, str]) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **labels}},
        "status": {"allocatable": {"pods": str(_PODS_PER_NODE), **allocatable}},
    }


def _parse_nodes(table: TraceTable, notes: list[str]) -> dict[str, tuple[dict[str, str], dict[str, str]]]:
    """Return each node's allocatable and labels, by its name."""
    known_columns = (*_OWN_NODE_COLUMNS, "queue")
    notes += (f"{note}; they become labels" for note in table.unused_columns_note(known_columns))
    # Labels preserve their spelling, unless the whole header is spelled in another way.
    if set(_NODE_COLUMNS) <= set(table.written):
        table.names = [
            name if name in known_columns else own
            for name, own in zip(table.names, table.written, strict=True)
        ]
    nodes, lines = {}, dict[str, int]()
    for row in table.rows(_NODE_COLUMNS):
        if _is_totals_row(row, "name"):
            notes.append(f"{row.file_and_line}: a row of totals is left out")
            continue
        name = row.required_text("name")
        if lines.setdefault(name, row.line) != row.line:
            raise row.field_error("name", f"is in line {lines[name]} already")
        own = {column: value for column, value in row.fields.items() if value}
        labels = {f"ganger.dev/{column}": own[column] for column in own if column not in _OWN_NODE_COLUMNS}
        if "queue" in own:
            labels[QUEUE] = queue_of_team(own["queue"])
        if "gpu_model" in own:
            labels[GPU_MODEL] = own["gpu_model"]
        nodes[name] = (
            resource_quantities(
                row.parse_int("cpu_milli"), row.parse_int("memory_mib"), row.parse_int("gpu")
            ),
            labels,
        )
    return nodes


def _is_totals_row(row: TraceRow, column: str) -> bool:
    """Whether a row is labelled like "total": in `column`, or in its first cell if `column` is empty."""
    return _TOTAL.fullmatch(row.fields[column] or next(iter(row.fields.values()))) is not None


def _parse_jobs(
    table: TraceTable, notes: list[str], *, divided: bool, has_models: bool
) -> tuple[list[TraceJob], bool]:
    """Return the jobs, and whether their submit times are dates, in seconds since 1970."""
    notes += table.unused_columns_note(
        (*_JOB_COLUMNS, *_MORE_JOB_COLUMNS, *(["gpu_model"] if has_models else []))
    )
    jobs: list[TraceJob] = []
    has_dates, all_s, fractions = False, 0.0, 0
    teams: dict[str, str] = {}
    for row in table.rows(_JOB_COLUMNS):
        # A job can be called "sum", too. But it has a time, and does not run as long as all others together.
        if _is_totals_row(row, "job") and (
            not row.fields["submit_s"]
            or (len(jobs) > 1 and abs((row.parse_seconds("duration_s") or 0) - all_s) < 1)
        ):
            notes.append(f"{row.file_and_line}: a row of totals is left out")
            continue
        jobs.append(_parse_job(row, divided=divided, has_models=has_models))
        teams[row.fields.get("namespace") or NAMESPACE] = jobs[-1].namespace
        all_s += jobs[-1].duration_s or 0
        fractions += row.has_fraction("gpu")
        if len(jobs) == 1:
            has_dates = row.is_date("submit_s")
        elif row.is_date("submit_s") != has_dates:
            raise row.field_error(
                "submit_s", f"must be {'a date' if has_dates else 'seconds'}, as in the rows above"
            )
    notes += (f"{table.path}: {each}" for each in describe_namespaces(teams.items()))
    unknown = sum(job.wait_s is None and job.duration_s is not None for job in jobs)
    if unknown and any(job.wait_s is not None for job in jobs):
        notes.append(
            f"{table.path}: jobs without wait_s count as never started in the row `as it was`: {unknown}"
        )
    if fractions:
        have = f"{count_noun(fractions, 'job')} {by_count(fractions, 'has', 'have')}"
        notes.append(
            f"{table.path}: {have} a fraction of a GPU, which is rounded up to a whole GPU for each Pod"
        )
    if not has_dates and jobs:
        notes += _check_for_day_numbers(table, [job.submit_s for job in jobs])
    return jobs, has_dates


def _check_for_day_numbers(table: TraceTable, times: list[Seconds]) -> list[str]:
    """Return a note if whole submit times look like a spreadsheet's dates. They are seconds all the same.

    Raises BadTrace if such times have fractions, which is how a spreadsheet stores the time of day.
    """
    first = min(times)
    if not all(map(may_be_spreadsheet_date, times)) or max(times) - first > _MAX_SPAN_DAYS:
        return []
    since = rfc3339(spreadsheet_date_to_seconds(first) * SECOND)[:10]
    as_dates = f"write them as dates, such as {since} 08:00:00"
    if any(time % 1 for time in times):
        raise BadTrace(
            f"{table.path}: submit_s could be seconds, or a spreadsheet's day numbers from {since}: "
            f"let seconds count from 0, or {as_dates}"
        )
    return [f"{table.path}: submit_s is read as seconds; if these are a spreadsheet's days, {as_dates}"]


def _parse_job(row: TraceRow, *, divided: bool, has_models: bool) -> TraceJob:
    name, submit_s = row.required_text("job"), row.parse_time("submit_s")
    if submit_s is None:
        raise row.field_error("submit_s", "must not be empty")
    if not (namespace := namespace_of_team(row.fields.get("namespace") or NAMESPACE)):
        raise row.field_error("namespace", "must have a letter or a digit")
    limit_s = row.parse_seconds("limit_s")
    if limit_s is not None and not 0 < limit_s <= MAX_DEADLINE_S:
        raise row.field_error("limit_s", f"must be a whole number from 1 to {MAX_DEADLINE_S}")
    pods = row.parse_int("pods", least=1, most=MAX_PODS_PER_JOB) or 1
    models = has_models and row.fields.get("gpu_model")
    queue = queue_of_team(row.fields.get("queue", "")) or None
    return TraceJob(
        name=name,
        submit_s=submit_s,
        duration_s=row.parse_seconds("duration_s"),
        pods=pods,
        min_count=row.parse_int("min_count", least=1) or pods,
        # A share of a GPU counts as a whole one, since Pods can only request whole GPUs.
        requests=resource_quantities(
            *(row.parse_int(each, round_up=True) for each in ("cpu_milli", "memory_mib", "gpu"))
        ),
        gpu_models=tuple(models.split("|")) if models else (),
        queue=queue if divided else None,
        limit_s=None if limit_s is None else ceil(limit_s),
        namespace=namespace,
        cluster_queue=None if divided else queue,
        priority=row.parse_int("priority", least=-(2**31), most=HIGHEST_USER_DEFINABLE) or 0,
        wait_s=row.parse_seconds("wait_s"),
    )
