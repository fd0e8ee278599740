"""The jobs in the output of Slurm's `sacct`, with separators or with fixed columns.

A job becomes a gang with a Pod for each of its nodes, and comes when it was eligible: Slurm's hold or a
dependency is no wait for nodes. Each run of a requeued job is a job of its own. The components of a
heterogeneous job are one gang.

Source: a run of Slurm 22.05; src/sacct/print.c and src/common/print_fields.c of 26.11, and print.c of 20.02
for the suffixes of ReqMem.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from fractions import Fraction
from functools import lru_cache
from math import ceil
from typing import Final

from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.interpreting.gpus.cards import CARD, Gpus, Share, card_share_of_mig_profile, ceil_to_cards
from ganger.simulate.team_names import describe_namespaces, to_dns_label
from ganger.simulate.trace_jobs import (
    GPU,
    MAX_DEADLINE_S,
    MAX_PODS_PER_JOB,
    NAMESPACE,
    TraceJob,
    resource_quantities,
)
from ganger.simulate.trace_tables import (
    DAY_S,
    BadTrace,
    Seconds,
    TraceRow,
    TraceTable,
    may_be_spreadsheet_date,
    spreadsheet_date_to_seconds,
)

# How many whole GPUs a job of Slurm needs, if it had MIG slices, shards or MPS.
#
# The Pods of a trace request whole GPUs, so parts are rounded up, with a note. `gres/gpu` counts a MIG
# slice as one; only its type, such as `gres/gpu:a100_3g.20gb`, names the profile. How many `gres/shard` or
# `gres/mps` make a GPU is in gres.conf, not in the log. By default, those of a job are on one GPU of each
# node.
#
# Source: Slurm 26.11, doc/html/gres.shtml.


_GPU: Final = "gres/gpu"
_SHARED: Final = ("gres/shard", "gres/mps")
_LIKE_A_SLICE: Final = re.compile(r"(?<![a-z])(mig|slice|shared?|vgpu)(?![a-z])|(?<![0-9a-z])[1-7]g(?![a-z])")
_UNKNOWN: Final = "whose share of a GPU is unknown"


@lru_cache(maxsize=1024)
def is_accelerator_tres(tres: str) -> bool:
    """Whether a Slurm resource (TRES) counts GPUs, GPU shares or other accelerators; not `gres/gpumem`."""
    name = tres.partition(":")[0]
    return name in _SHARED or (name.startswith("gres/") and is_gpu(name))


class GpuTally:
    def __init__(self) -> None:
        self._doubts = Counter[str]()
        self._profiles: set[str] = set()
        self._sliced_jobs = 0
        self._counted_s = self._used_s = Fraction(0)

    def count_whole_gpus(self, devices: Mapping[str, int], nodes: int, duration_s: Seconds) -> int:
        """Return a Slurm job's total GPUs, rounding MIG slices, shards and MPS up to whole GPUs."""
        types = {name.partition(":")[2]: n for name, n in devices.items() if name.startswith(f"{_GPU}:")}
        # `gres/gpu` is the sum of the types. A site may log either, or both.
        count = devices.get(_GPU, sum(types.values()))
        if slices := [each for kind, n in types.items() if n and (each := self._count_mig_slices(kind, n))]:
            used = max(count - sum(n for n, _ in slices), 0) * CARD + sum(gpus for _, gpus in slices)
            count = max(ceil_to_cards(used), min(count, nodes))
            self._sliced_jobs += 1
            self._counted_s += count * duration_s
            self._used_s += Fraction(used, CARD) * duration_s
        for name in sorted({name.partition(":")[0] for name, n in devices.items() if n} - {_GPU}):
            if name in _SHARED:
                count = max(count, nodes)
                counted = "counted as a whole GPU on each node, which can be too many"
                self._doubts[f"{name}, {_UNKNOWN}: {counted}"] += 1
            else:
                self._doubts[f"{name}, which is not counted as a GPU"] += 1
        return count

    def gpu_count_caveats(self) -> Iterator[str]:
        if self._sliced_jobs:
            counted, used = (
                f"{float(s / 3600):,.2f}".removesuffix(".00") for s in (self._counted_s, self._used_s)
            )
            yield (
                f"{_format_n_jobs_have(self._sliced_jobs)} MIG slices ({first_few(sorted(self._profiles))}), "
                "which are rounded up to whole GPUs for each job: "
                f"they count as {counted} GPU-hours, but their slices were {used}"
            )
        yield from (f"{_format_n_jobs_have(count)} {doubt}" for doubt, count in self._doubts.items())

    def _count_mig_slices(self, kind: str, count: int) -> tuple[int, Gpus] | None:
        """For a MIG device type, return the slice count and its worth in GPUs; None for other types."""
        if (share := _mig_share_of_type(kind)) is not None:
            self._profiles.add(kind)
            return count, share.to_gpus(count)
        if _LIKE_A_SLICE.search(kind.lower()):
            self._doubts[f"{_GPU}:{kind}, {_UNKNOWN}: each is counted as a whole GPU"] += 1
        return None


@lru_cache(maxsize=1024)
def _mig_share_of_type(kind: str) -> Share | None:
    """Return the fraction of a GPU for a Slurm MIG type such as `a100_3g.20gb`; None if unknown."""
    name = kind.lower()
    share = card_share_of_mig_profile(name, model=re.sub(r"\dg\.\d+gb|mig|nvidia|[-_.]", "", name))
    return share if share is not None and share.known else None


def _format_n_jobs_have(count: int) -> str:
    return f"{count_noun(count, 'job')} {by_count(count, 'has', 'have')}"


SACCT_COMMAND: Final = (
    "TZ=UTC sacct -aXDP -S now-30days "
    "-o JobID,Account,Submit,Eligible,Start,Elapsed,Timelimit,ReqTRES,AllocTRES"
)
_REQUIRED_COLUMNS: Final = {
    "JobID": ("jobid", "jobidraw"),
    "Submit": ("eligible", "submit"),
    "Start": ("start",),
    "Elapsed": ("elapsed", "elapsedraw", "end"),
    "AllocTRES": ("alloctres", "reqtres"),
}
"""The required columns, each with the columns that can stand for it, the best first."""
SACCT_COLUMNS: Final = tuple(column for columns in _REQUIRED_COLUMNS.values() for column in columns)
_USED_COLUMNS: Final = (*SACCT_COLUMNS, "account", "timelimit", "timelimitraw", "nnodes", "reqmem")
_FREE_TEXT: Final = (
    "jobname",
    "constraints",
    "comment",
    "admincomment",
    "systemcomment",
    "submitline",
    "workdir",
)
_NO_VALUE: Final = frozenset(("Unknown", "None", "UNLIMITED", "Partition_Limit", "INVALID"))
_MAX_POD_SETS: Final = 1000
_CUT_MARK: Final = "+"
"""The last character of a value that is longer than its fixed column."""
_ID: Final = re.compile(r"(\d+(?:_\d+|_\[[^\]]*\]?)?)(\+\d+)?(\..+)?")
"""A job or tasks of an array, the component of a heterogeneous job, and a step."""
_AMOUNT: Final = re.compile(r"(\d{1,15}(?:\.\d{1,6})?)([KMGTP]?)\??")
_WAS_CUT: Final = f"was cut to the width of its column; save the log with `{SACCT_COMMAND}`"
_TRES_RULE: Final = "must have amounts such as cpu=8,gres/gpu=1,mem=64G,node=1"


def has_sacct_header(table: TraceTable) -> bool:
    """Whether the table's first lines name any sacct column, even if the format is incomplete."""
    words = {word for line in table.first_lines for word in re.findall(r"\w+", line.lower())}
    return not words.isdisjoint(SACCT_COLUMNS)


def read_sacct(table: TraceTable, notes: list[str]) -> list[TraceJob]:
    """Parse sacct output into jobs. Appends warnings on unused columns and uncertain data to `notes`."""
    if missing := [
        name for name, columns in _REQUIRED_COLUMNS.items() if set(columns).isdisjoint(table.names)
    ]:
        raise _bad_sacct_output_error(table, table.header_line, f"missing column {', '.join(missing)}")
    notes += table.unused_columns_note(_USED_COLUMNS)
    # Logs that were joined can have a record twice. The later one knows more.
    records: dict[tuple[str, str], dict[str, TraceRow]] = {}
    latest: Seconds = 0
    cut_accounts: set[str] = set()
    for row in _read_rows(table):
        column = _preferred_nonempty_column(row, "JobID")
        if (id_match := _ID.fullmatch(row.required_text(column))) is None:
            rule = "must be the ID of a job, such as 101, 101_4 or 101+0"
            raise row.field_error(column, _WAS_CUT if row.required_text(column).endswith(_CUT_MARK) else rule)
        if not id_match[3]:
            if table.has_fixed_columns:
                cut_accounts.update(_check_truncated_values(row))
            runs = records.setdefault((id_match[1], id_match[2] or ""), {})
            runs[row.fields.get("submit") or row.fields.get("start", "")] = row
            latest = max(
                latest,
                _parse_timestamp(row, "end")
                or _parse_timestamp(row, "start")
                or _parse_timestamp(row, "submit")
                or 0,
            )
    jobs: dict[str, TraceJob] = {}
    tally = GpuTally()
    teams: dict[str, str] = {}
    for (number, _), runs in records.items():
        for count, row in enumerate(runs.values(), 1):
            name = f"job-{to_dns_label(number)}" + (f"-run-{count}" if count > 1 else "")
            job = _parse_job(name, row, latest, tally)
            jobs[name] = _merge_heterogeneous_component(jobs[name], job) if name in jobs else job
            if job.cluster_queue:
                teams[row.fields["account"]] = job.namespace
            if len(jobs[name].other_pods) >= _MAX_POD_SETS:
                raise row.field_error(
                    _preferred_nonempty_column(row, "JobID"),
                    f"has more than {_MAX_POD_SETS:,} sets of equal Pods, the limit for a job",
                )
    notes += (f"{table.path}: {each}" for each in describe_namespaces(teams.items()))
    notes += (f"{table.path}: {each}" for each in tally.gpu_count_caveats())
    if cut_accounts:
        notes.append(
            f"{table.path}: accounts that sacct has cut can stand for several: "
            f"{first_few(sorted(cut_accounts))}"
        )
    if jobs and not any(
        GPU in requests for job in jobs.values() for _, requests in job.pod_counts_and_requests
    ):
        notes.append(
            f"{table.path}: no job has GPUs; Slurm logs them only with AccountingStorageTRES=gres/gpu"
        )
    return list(jobs.values())


def _bad_sacct_output_error(table: TraceTable, line: int, problem: str) -> BadTrace:
    return BadTrace(f"{table.path}, line {line}: {problem}; save the log with `{SACCT_COMMAND}`")


def _read_rows(table: TraceTable) -> Iterator[TraceRow]:
    """Yield the rows, with the fields that are used and have a value.

    sacct does not escape a `|` in free text. So columns before such text count from the left, and those after
    it from the right. Those in between cannot be determined.
    """
    names = table.names
    free = [index for index, name in enumerate(names) if name in _FREE_TEXT]
    can_skip = bool(free) and set(names[free[0] : free[-1]]).isdisjoint(_USED_COLUMNS)
    used = [(index, name) for index, name in enumerate(names) if name in _USED_COLUMNS]
    for line, cells in table.read_cells(has_free_text=table.separator != ","):
        if not any(cells) or cells == table.written:
            continue
        if can_skip and len(cells) > len(names):
            del cells[free[0] : free[0] + len(cells) - len(names)]
        if len(cells) != len(names):
            raise _bad_sacct_output_error(
                table, line, f"has {len(cells)} fields, the header has {len(names)}"
            )
        yield TraceRow(
            table, line, {name: cells[at] for at, name in used if cells[at] and cells[at] not in _NO_VALUE}
        )


def _preferred_nonempty_column(row: TraceRow, needed: str) -> str:
    return next(
        (column for column in _REQUIRED_COLUMNS[needed] if column in row.fields), _REQUIRED_COLUMNS[needed][0]
    )


def _check_truncated_values(row: TraceRow) -> list[str]:
    """Raise BadTrace if sacct truncated a required value; return the account name if it was truncated."""
    needed = [_preferred_nonempty_column(row, each) for each in ("Submit", "Start", "Elapsed")]
    needed += [_preferred_nonempty_column(row, "AllocTRES")] if "start" in row.fields else []
    for column in needed:
        if row.fields.get(column, "").endswith(_CUT_MARK):
            raise row.field_error(column, _WAS_CUT)
    return [account] if (account := row.fields.get("account", "")).endswith(_CUT_MARK) else []


def _parse_timestamp(row: TraceRow, column: str) -> Seconds | None:
    """Parse a date, epoch seconds or a spreadsheet's day number into seconds since 1970."""
    at = row.parse_time(column)
    return (
        spreadsheet_date_to_seconds(at)
        if at and may_be_spreadsheet_date(at) and row.is_number(column)
        else at
    )


def _parse_duration(row: TraceRow, column: str) -> Seconds | None:
    """Parse a duration into seconds, converting from days if a spreadsheet has stored it so."""
    seconds = row.parse_seconds(column)
    if seconds and column != "elapsedraw" and row.is_number(column):
        is_in_days = seconds % 1 or _parse_timestamp(row, "start") != row.parse_time("start")
        return round(seconds * DAY_S) if is_in_days else seconds
    return seconds


def _parse_job(name: str, row: TraceRow, latest: Seconds, tally: GpuTally) -> TraceJob:
    """Build a job from an sacct row. A job that is still running ends at the trace's latest time."""
    came, start = (
        _parse_timestamp(row, _preferred_nonempty_column(row, "Submit")),
        _parse_timestamp(row, "start"),
    )
    duration_s = None if start is None else _run_duration(row, start, latest)
    # Slurm 22.05 gives a job that was cancelled in the queue a Start, but no time and no resources.
    if start is None or duration_s is None or not (duration_s or "alloctres" in row.fields):
        return TraceJob(name, came or start or 0, None, 1, 1, _unstarted_job_requests(row), (), None)
    if came is None:
        raise row.field_error("submit", "must be known for a job that has started")
    (count, requests), *others = _split_into_pod_sets(row, tally, duration_s)
    pods = count + sum(more for more, _ in others)
    has_limit = not row.fields.get("timelimit", "").endswith(_CUT_MARK)  # such as `Partition+`
    limit_s = (has_limit and _parse_duration(row, "timelimit")) or 60 * (row.parse_int("timelimitraw") or 0)
    team = to_dns_label(row.fields.get("account", ""))
    return TraceJob(
        name=name,
        submit_s=min(came, start),
        duration_s=duration_s,
        pods=pods,
        min_count=pods,
        requests=requests,
        gpu_models=(),
        queue=None,
        # Slurm lets a job run a little longer than its limit.
        limit_s=min(ceil(max(limit_s, duration_s)), MAX_DEADLINE_S) if limit_s else None,
        namespace=team or NAMESPACE,
        cluster_queue=team or None,
        wait_s=max(start - came, 0),
        other_pods=tuple(others),
    )


def _unstarted_job_requests(row: TraceRow) -> Mapping[str, str]:
    """Return placeholder requests for a job that never ran: one CPU if it surely needs no GPUs, else none."""
    asked = row.fields.get("reqtres", "")
    return {"cpu": "1"} if "cpu=" in asked and "gres/" not in asked and not asked.endswith(_CUT_MARK) else {}


def _run_duration(row: TraceRow, start: Seconds, latest: Seconds) -> Seconds:
    if (column := _preferred_nonempty_column(row, "Elapsed")) != "end" and (
        elapsed := _parse_duration(row, column)
    ) is not None:
        return elapsed
    return max((_parse_timestamp(row, "end") or latest) - start, 0)


def _split_into_pod_sets(
    row: TraceRow, tally: GpuTally, duration_s: Seconds
) -> list[tuple[int, Mapping[str, str]]]:
    """Split a job's resources evenly into one Pod per node, in whole GPUs; return (count, requests) pairs."""
    column = _preferred_nonempty_column(row, "AllocTRES")
    tres = {
        name: amount
        for name, _, amount in (each.partition("=") for each in row.required_text(column).split(","))
    }

    def parse_amount_or_raise(text: str, of: str = column, unit: str = "") -> Fraction:
        if (found := _parse_tres_amount(text, unit)) is None:
            raise row.field_error(of, _TRES_RULE)
        return found

    if "cpu" not in tres and "node" not in tres:
        raise row.field_error(column, _TRES_RULE)
    nodes = int(
        parse_amount_or_raise(tres["node"])
        if "node" in tres
        else parse_amount_or_raise(row.fields.get("nnodes", "1"), "nnodes")
    )
    if not 1 <= nodes <= MAX_PODS_PER_JOB:
        raise row.field_error(column, f"must have from 1 to {MAX_PODS_PER_JOB} nodes")
    cpus = parse_amount_or_raise(tres.get("cpu", "0"))
    devices = {
        name: int(parse_amount_or_raise(text)) for name, text in tres.items() if is_accelerator_tres(name)
    }
    each, more = divmod(tally.count_whole_gpus(devices, nodes, duration_s), nodes)
    if "mem" in tres:
        memory = parse_amount_or_raise(tres["mem"], unit="M")
    else:  # until Slurm 21.08, ReqMem is for each node or each cpu
        asked = row.fields.get("reqmem", "0")
        memory = parse_amount_or_raise(asked.rstrip("nc"), "reqmem", "M")
        memory *= nodes if asked.endswith("n") else cpus if asked.endswith("c") else 1
    cpu_milli, memory_mib = cpus * 1000 // nodes or None, memory // (nodes << 20) or None
    sets = ((more, each + 1), (nodes - more, each))
    return [(count, resource_quantities(cpu_milli, memory_mib, gpus)) for count, gpus in sets if count]


@lru_cache(maxsize=1024)
def _parse_tres_amount(text: str, unit: str) -> Fraction | None:
    """Parse an amount such as `64G` (powers of 1,024), with `unit` as the default suffix; None if invalid."""
    found = _AMOUNT.fullmatch(text)
    return found and Fraction(found[1]) * (1 << 10 * ("", *"KMGTP").index(found[2] or unit))


def _merge_heterogeneous_component(job: TraceJob, component: TraceJob) -> TraceJob:
    if job.duration_s is None or component.duration_s is None:
        return job
    return replace(
        job,
        duration_s=max(job.duration_s, component.duration_s),
        pods=job.pods + component.pods,
        min_count=job.pods + component.pods,
        limit_s=job.limit_s and component.limit_s and max(job.limit_s, component.limit_s),
        other_pods=(*job.other_pods, *component.pod_counts_and_requests),
    )
