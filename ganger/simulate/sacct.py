"""The jobs in the output of Slurm's `sacct`, with separators or with fixed columns.

A job becomes a gang with a Pod for each of its nodes, and comes when it was eligible: a hold or a dependency
is no wait for nodes. Each run of a requeued job is a job of its own. The components of a heterogeneous job
are one gang.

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

from ganger.domain.gpus.cards import CARD, Gpus, Share, ceil_to_cards, mig_share
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.simulate.trace_jobs import (
    GPU,
    LONGEST_DEADLINE,
    MOST_OF_A_JOB,
    NAMESPACE,
    Job,
    from_zero,
    quantities,
)
from ganger.simulate.trace_tables import (
    DAY_S,
    BadTrace,
    Row,
    Seconds,
    Table,
    from_day_number,
    may_be_day_number,
)

# How many whole GPUs a job of Slurm needs, if it had MIG slices, shards or MPS.
#
# The Pods of a trace request whole GPUs, so parts are rounded up, and a note says so. `gres/gpu` counts a MIG
# slice as one; only its type, such as `gres/gpu:a100_3g.20gb`, tells the profile. How many `gres/shard` or
# `gres/mps` make a GPU is in gres.conf, not in the log. By default, those of a job are on one GPU of each
# node.
#
# Source: Slurm 26.11, doc/html/gres.shtml.


_GPU: Final = "gres/gpu"
_SHARED: Final = ("gres/shard", "gres/mps")
_LIKE_A_SLICE: Final = re.compile(r"(?<![a-z])(mig|slice|shared?|vgpu)(?![a-z])|(?<![0-9a-z])[1-7]g(?![a-z])")
_UNKNOWN: Final = "whose share of a GPU is unknown"


@lru_cache(maxsize=1024)
def is_device(tres: str) -> bool:
    """Whether `tres` counts GPUs, parts of them or other accelerators, unlike `gres/gpumem`."""
    name = tres.partition(":")[0]
    return name in _SHARED or (name.startswith("gres/") and is_gpu(name))


class GpuTally:
    """Counts the GPUs of the jobs of one log, and keeps what a user must know of these counts."""

    def __init__(self) -> None:
        self._doubts = Counter[str]()
        self._profiles: set[str] = set()
        self._sliced_jobs = 0
        self._counted_s = self._used_s = Fraction(0)

    def whole_gpus(self, devices: Mapping[str, int], nodes: int, duration_s: Seconds) -> int:
        """Those of all `nodes` of a job that had these amounts of `devices`, by their TRES."""
        types = {name.partition(":")[2]: n for name, n in devices.items() if name.startswith(f"{_GPU}:")}
        # `gres/gpu` is the sum of the types. A site may log either, or both.
        count = devices.get(_GPU, sum(types.values()))
        if slices := [each for kind, n in types.items() if n and (each := self._slices(kind, n))]:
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

    def notes(self) -> Iterator[str]:
        if self._sliced_jobs:
            counted, used = (
                f"{float(s / 3600):,.2f}".removesuffix(".00") for s in (self._counted_s, self._used_s)
            )
            yield (
                f"{_jobs_have(self._sliced_jobs)} MIG slices ({first_few(sorted(self._profiles))}), "
                "which are rounded up to whole GPUs for each job: "
                f"they count as {counted} GPU-hours, but their slices were {used}"
            )
        yield from (f"{_jobs_have(count)} {doubt}" for doubt, count in self._doubts.items())

    def _slices(self, kind: str, count: int) -> tuple[int, Gpus] | None:
        """`count`, and what so many devices of this type are. None if they count as whole GPUs."""
        if (share := _share_of_type(kind)) is not None:
            self._profiles.add(kind)
            return count, share.to_gpus(count)
        if _LIKE_A_SLICE.search(kind.lower()):
            self._doubts[f"{_GPU}:{kind}, {_UNKNOWN}: each is counted as a whole GPU"] += 1
        return None


@lru_cache(maxsize=1024)
def _share_of_type(kind: str) -> Share | None:
    """None unless it is a MIG slice of a known size. What the type has beside the profile is the model."""
    name = kind.lower()
    share = mig_share(name, model=re.sub(r"\dg\.\d+gb|mig|nvidia|[-_.]", "", name))
    return share if share is not None and share.known else None


def _jobs_have(count: int) -> str:
    return f"{count_noun(count, 'job')} {by_count(count, 'has', 'have')}"


COMMAND: Final = (
    "TZ=UTC sacct -aXDP -S now-30days "
    "-o JobID,Account,Submit,Eligible,Start,Elapsed,Timelimit,ReqTRES,AllocTRES"
)
_NEEDED: Final = {
    "JobID": ("jobid", "jobidraw"),
    "Submit": ("eligible", "submit"),
    "Start": ("start",),
    "Elapsed": ("elapsed", "elapsedraw", "end"),
    "AllocTRES": ("alloctres", "reqtres"),
}
"""Each with the columns that can stand for it, the best first."""
TELLING_COLUMNS: Final = tuple(column for columns in _NEEDED.values() for column in columns)
_USED: Final = (*TELLING_COLUMNS, "account", "timelimit", "timelimitraw", "nnodes", "reqmem")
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
_CUT: Final = "+"
"""The last character of a value that is longer than its fixed column."""
_ID: Final = re.compile(r"(\d+(?:_\d+|_\[[^\]]*\]?)?)(\+\d+)?(\..+)?")
"""A job or tasks of an array, the component of a heterogeneous job, and a step."""
_AMOUNT: Final = re.compile(r"(\d{1,15}(?:\.\d{1,6})?)([KMGTP]?)\??")
_WAS_CUT: Final = f"was cut to the width of its column; save the log with `{COMMAND}`"
_SUCH_AS: Final = "must have amounts such as cpu=8,gres/gpu=1,mem=64G,node=1"


def is_sacct(table: Table) -> bool:
    """Whether it has a header of sacct, also one that lacks columns or `-P`."""
    words = {word for line in table.first_lines for word in re.findall(r"\w+", line.lower())}
    return not words.isdisjoint(TELLING_COLUMNS)


def read_sacct(table: Table, notes: list[str]) -> list[Job]:
    """Its jobs. Adds to `notes` what was not used, or is uncertain."""
    if missing := [name for name, columns in _NEEDED.items() if set(columns).isdisjoint(table.names)]:
        raise _other_command(table, table.header_line, f"missing column {', '.join(missing)}")
    notes += table.unused(_USED)
    # Logs that were joined can have a record twice. The later one knows more.
    records: dict[tuple[str, str], dict[str, Row]] = {}
    latest: Seconds = 0
    cut_accounts: set[str] = set()
    for row in _rows(table):
        column = _first(row, "JobID")
        if (found := _ID.fullmatch(row.text(column))) is None:
            rule = "must be the ID of a job, such as 101, 101_4 or 101+0"
            raise row.wrong(column, _WAS_CUT if row.text(column).endswith(_CUT) else rule)
        if not found[3]:
            if table.has_fixed_columns:
                cut_accounts.update(_check_cut_values(row))
            runs = records.setdefault((found[1], found[2] or ""), {})
            runs[row.fields.get("submit") or row.fields.get("start", "")] = row
            latest = max(latest, _moment(row, "end") or _moment(row, "start") or _moment(row, "submit") or 0)
    jobs: dict[str, Job] = {}
    tally = GpuTally()
    for (number, _), runs in records.items():
        for count, row in enumerate(runs.values(), 1):
            name = f"job-{_dashed(number)}" + (f"-run-{count}" if count > 1 else "")
            job = _job(name, row, latest, tally)
            jobs[name] = _joined(jobs[name], job) if name in jobs else job
    notes += (f"{table.path}: {each}" for each in tally.notes())
    if cut_accounts:
        notes.append(
            f"{table.path}: accounts that sacct has cut can stand for several: "
            f"{first_few(sorted(cut_accounts))}"
        )
    if jobs and not any(GPU in requests for job in jobs.values() for _, requests in job.pod_sets):
        notes.append(
            f"{table.path}: no job has GPUs; Slurm logs them only with AccountingStorageTRES=gres/gpu"
        )
    return from_zero(list(jobs.values()))


def _other_command(table: Table, line: int, problem: str) -> BadTrace:
    return BadTrace(f"{table.path}, line {line}: {problem}; save the log with `{COMMAND}`")


def _rows(table: Table) -> Iterator[Row]:
    """With the fields that are used and have a value.

    sacct does not escape a `|` in free text. So columns before such text count from the left, and those after
    it from the right. Those in between cannot be told.
    """
    names = table.names
    free = [index for index, name in enumerate(names) if name in _FREE_TEXT]
    can_skip = bool(free) and set(names[free[0] : free[-1]]).isdisjoint(_USED)
    used = [(index, name) for index, name in enumerate(names) if name in _USED]
    for line, cells in table.cells(has_free_text=table.separator != ","):
        if not any(cells) or cells == table.written:
            continue
        if can_skip and len(cells) > len(names):
            del cells[free[0] : free[0] + len(cells) - len(names)]
        if len(cells) != len(names):
            raise _other_command(table, line, f"has {len(cells)} fields, the header has {len(names)}")
        yield Row(
            table, line, {name: cells[at] for at, name in used if cells[at] and cells[at] not in _NO_VALUE}
        )


def _first(row: Row, needed: str) -> str:
    """The best column for `needed` that has a value."""
    return next((column for column in _NEEDED[needed] if column in row.fields), _NEEDED[needed][0])


def _check_cut_values(row: Row) -> list[str]:
    """The account, if sacct has cut it. Raises BadTrace if it has cut a value that a run needs."""
    needed = [_first(row, each) for each in ("Submit", "Start", "Elapsed")]
    needed += [_first(row, "AllocTRES")] if "start" in row.fields else []
    for column in needed:
        if row.fields.get(column, "").endswith(_CUT):
            raise row.wrong(column, _WAS_CUT)
    return [account] if (account := row.fields.get("account", "")).endswith(_CUT) else []


def _moment(row: Row, column: str) -> Seconds | None:
    """sacct writes dates or seconds since 1970, so a much smaller number is from a spreadsheet."""
    at = row.moment(column)
    return from_day_number(at) if at and may_be_day_number(at) and row.is_number(column) else at


def _length(row: Row, column: str) -> Seconds | None:
    """A spreadsheet that has made day numbers of the dates has done the same to `01:00:00`."""
    seconds = row.seconds(column)
    if seconds and column != "elapsedraw" and row.is_number(column):
        is_in_days = seconds % 1 or _moment(row, "start") != row.moment("start")
        return round(seconds * DAY_S) if is_in_days else seconds
    return seconds


def _job(name: str, row: Row, latest: Seconds, tally: GpuTally) -> Job:
    """A job that still runs ends at the `latest` time of the log."""
    came, start = _moment(row, _first(row, "Submit")), _moment(row, "start")
    duration_s = None if start is None else _duration(row, start, latest)
    # Slurm 22.05 gives a job that was cancelled in the queue a Start, but no time and no resources.
    if start is None or duration_s is None or not (duration_s or "alloctres" in row.fields):
        return Job(name, came or start or 0, None, 1, 1, _asked_in_vain(row), (), None)
    if came is None:
        raise row.wrong("submit", "must be known for a job that has started")
    (count, requests), *others = _pod_sets(row, tally, duration_s)
    pods = count + sum(more for more, _ in others)
    has_limit = not row.fields.get("timelimit", "").endswith(_CUT)  # such as `Partition+`
    limit_s = (has_limit and _length(row, "timelimit")) or 60 * (row.whole("timelimitraw") or 0)
    team = _dashed(row.fields.get("account", ""))
    return Job(
        name=name,
        submit_s=min(came, start),
        duration_s=duration_s,
        pods=pods,
        min_count=pods,
        requests=requests,
        gpu_models=(),
        queue=None,
        # Slurm lets a job run a little longer than its limit.
        limit_s=min(ceil(max(limit_s, duration_s)), LONGEST_DEADLINE) if limit_s else None,
        namespace=team or NAMESPACE,
        cluster_queue=team or None,
        wait_s=max(start - came, 0),
        other_pods=tuple(others),
    )


def _asked_in_vain(row: Row) -> Mapping[str, str]:
    """Of a job that never started, only this matters: one CPU if it surely needs no GPUs, else nothing."""
    asked = row.fields.get("reqtres", "")
    return {"cpu": "1"} if "cpu=" in asked and "gres/" not in asked and not asked.endswith(_CUT) else {}


def _duration(row: Row, start: Seconds, latest: Seconds) -> Seconds:
    if (column := _first(row, "Elapsed")) != "end" and (elapsed := _length(row, column)) is not None:
        return elapsed
    return max((_moment(row, "end") or latest) - start, 0)


def _pod_sets(row: Row, tally: GpuTally, duration_s: Seconds) -> list[tuple[int, Mapping[str, str]]]:
    """sacct has only the sums over the nodes. They are spread evenly, and GPUs stay whole."""
    column = _first(row, "AllocTRES")
    tres = {name: amount for name, _, amount in (each.partition("=") for each in row.text(column).split(","))}

    def amount(text: str, of: str = column, unit: str = "") -> Fraction:
        if (found := _amount(text, unit)) is None:
            raise row.wrong(of, _SUCH_AS)
        return found

    if "cpu" not in tres and "node" not in tres:
        raise row.wrong(column, _SUCH_AS)
    nodes = int(amount(tres["node"]) if "node" in tres else amount(row.fields.get("nnodes", "1"), "nnodes"))
    if not 1 <= nodes <= MOST_OF_A_JOB:
        raise row.wrong(column, f"must have from 1 to {MOST_OF_A_JOB} nodes")
    cpus = amount(tres.get("cpu", "0"))
    devices = {name: int(amount(text)) for name, text in tres.items() if is_device(name)}
    each, more = divmod(tally.whole_gpus(devices, nodes, duration_s), nodes)
    if "mem" in tres:
        memory = amount(tres["mem"], unit="M")
    else:  # until Slurm 21.08, ReqMem is for each node or each cpu
        asked = row.fields.get("reqmem", "0")
        memory = amount(asked.rstrip("nc"), "reqmem", "M")
        memory *= nodes if asked.endswith("n") else cpus if asked.endswith("c") else 1
    cpu_milli, memory_mib = cpus * 1000 // nodes or None, memory // (nodes << 20) or None
    sets = ((more, each + 1), (nodes - more, each))
    return [(count, quantities(cpu_milli, memory_mib, gpus)) for count, gpus in sets if count]


@lru_cache(maxsize=1024)
def _amount(text: str, unit: str) -> Fraction | None:
    """Each unit is 1,024 times the one before. `unit` is that of a plain number."""
    found = _AMOUNT.fullmatch(text)
    return found and Fraction(found[1]) * (1 << 10 * ("", *"KMGTP").index(found[2] or unit))


def _joined(job: Job, component: Job) -> Job:
    if job.duration_s is None or component.duration_s is None:
        return job
    return replace(
        job,
        duration_s=max(job.duration_s, component.duration_s),
        pods=job.pods + component.pods,
        min_count=job.pods + component.pods,
        limit_s=job.limit_s and component.limit_s and max(job.limit_s, component.limit_s),
        other_pods=(*job.other_pods, *component.pod_sets),
    )


@lru_cache(maxsize=1024)
def _dashed(text: str) -> str:
    """`text` as the name of a namespace: `ML_Speech.2` becomes `ml-speech-2`."""
    return "-".join(re.findall("[a-z0-9]+", text.lower()))[:63].rstrip("-")
