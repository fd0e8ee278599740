"""Slurm's log. The file is the output of a real Slurm 22.05 with two nodes of 8 stand-in GPUs."""

import pytest

from ganger.simulate.sacct import SACCT_COMMAND
from ganger.simulate.traces import GPU, BadTrace, read_trace
from support.paths import DATA, REPO

REAL = DATA / "sacct-22.05.txt"


def read(folder, text):
    (folder / "log").write_text(text)
    return read_trace(folder / "log")


def test_real_sacct_log_parses_into_jobs_with_times_and_requests():
    jobs = {job.name: job for job in read_trace(REAL).jobs}
    assert {
        name: (
            job.submit_s,
            job.wait_s,
            job.duration_s,
            [(n, int(has.get(GPU, 0))) for n, has in job.pod_counts_and_requests],
        )
        for name, job in jobs.items()
        if job.duration_s is not None
    } == {
        "job-1": (0, 0, 8, [(2, 8)]),
        "job-2": (0, 8, 3, [(1, 1)]),
        "job-3-1": (0, 8, 2, [(1, 2)]),
        "job-3-2": (0, 8, 2, [(1, 2)]),
        "job-4": (0, 8, 3, [(1, 4), (1, 1)]),
        "job-7": (8, 1, 2, [(1, 2), (1, 1)]),
        "job-9": (1, 11, 1, [(1, 0)]),
        "job-11": (21, 0, 4, [(1, 2)]),
        "job-11-run-2": (28, 0, 6, [(1, 2)]),
        "job-12": (28, 0, 22, [(1, 8)]),
    }
    assert [name for name, job in jobs.items() if job.duration_s is None] == ["job-6", "job-13"]
    assert (jobs["job-1"].limit_s, jobs["job-4"].limit_s, jobs["job-4"].min_count) == (26 * 3600, None, 2)
    assert jobs["job-2"].requests == {"cpu": "8000m", "memory": "12800Mi", GPU: "1"}
    assert (jobs["job-2"].namespace, jobs["job-2"].cluster_queue) == ("ml-speech-2", "ml-speech-2")


@pytest.mark.parametrize(
    "saved",
    [
        pytest.param(lambda text: text.replace("\n", "|\n"), id="-p"),
        pytest.param(lambda text: text + text, id="two logs joined"),
        pytest.param(
            lambda text: "\n".join("|".join(line.split("|")[::-1]) for line in text.splitlines()), id="order"
        ),
    ],
)
def test_trailing_bars_duplicates_and_column_order_give_the_same_jobs(tmp_path, saved):
    assert read(tmp_path, saved(REAL.read_text())).jobs == read_trace(REAL).jobs


@pytest.mark.parametrize("memory", ["4Gn", "8G", "1024Mc"])
def test_alternative_sacct_columns_supply_duration_nodes_and_requests(tmp_path, memory):
    tres = "cpu=8,gres/gpu:a=1,gres/gpu:b=3,gres/gpumem=80G"
    (job,) = read(
        tmp_path, f"JobIDRaw|Submit|Start|End|NNodes|ReqMem|AllocTRES|ReqTRES\n1|5|7|9|2|{memory}||{tres}"
    ).jobs
    assert (job.wait_s, job.duration_s, job.pods) == (2, 2, 2)
    assert job.requests == {"cpu": "4000m", "memory": "4096Mi", GPU: "2"}


@pytest.mark.parametrize(
    "header", ["JobID|JobName|Partition|State", "JobID    JobName  Partition", "1|train"]
)
def test_missing_columns_error_shows_the_documented_sacct_command(tmp_path, header):
    with pytest.raises(BadTrace, match=f"log, line 1: .*`{SACCT_COMMAND}`"):
        read(tmp_path, header)
    assert SACCT_COMMAND in (REPO / "docs/reference/traces.md").read_text()


TRES = "cpu=8,gres/gpu=4,mem=64G,node=1"
LOG = [
    ["JobID", "JobName", "Account", "Submit", "Start", "Elapsed", "Timelimit", "AllocTRES"],
    ["11", "größe 2", "birch", "2026-03-02T08:00:00", "2026-03-02T08:10:00", "01:00:00", "02:00:00", TRES],
    ["12", "", "", "2026-03-02T09:00:00", "2026-03-02T09:00:00", "1-00:00:00", "Partition_Limit", TRES],
    ["12.extern", "extern", "", "2026-03-02T09:00:00", "2026-03-02T09:00:00", "1-00:00:00", "", TRES],
]


def joined(rows, separator="|", quote=""):
    return "".join(separator.join(f"{quote}{cell}{quote}" for cell in row) + "\n" for row in rows)


def fixed(rows, widths=(-8, 10, 10, 19, 19, 10, 10, 40)):
    """As sacct prints without -P. A width counts bytes, and a negative one aligns to the left."""

    def cell(text, width):
        raw = text.encode()
        raw = raw[: abs(width) - 1] + b"+" if len(raw) > abs(width) else raw
        return (b"%*s " % (width, raw)).decode()

    lines = [rows[0], ["-" * abs(width) for width in widths], *rows[1:]]
    return "".join("".join(map(cell, line, widths, strict=False)) + "\n" for line in lines)


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(fixed(LOG), id="fixed columns"),
        pytest.param(fixed(LOG).replace(" \n", "\r\n"), id="fixed columns, saved by an editor"),
        pytest.param(f"$ sacct\n{fixed(LOG)}\n{fixed(LOG)}", id="fixed columns, pasted twice"),
        pytest.param(joined(LOG, "|", '"'), id="quotes and bars"),
        pytest.param(joined(LOG, "|", '"').replace("größe", 'a "b"'), id="quotes inside quotes"),
        pytest.param(joined(LOG, ",", '"'), id="quotes and commas"),
        pytest.param(joined(LOG).replace(TRES, f'"{TRES}"'), id="quotes where there is a comma"),
        pytest.param(joined(LOG[:1]) + joined([["|".join(x)] for x in LOG[1:]], "", '"'), id="quoted lines"),
        pytest.param(joined(LOG).replace("größe", '"größe'), id="a lone quote in a name"),
        pytest.param(joined(LOG, ";").replace("größe", '"größe'), id="a lone quote and semicolons"),
        pytest.param(
            joined(LOG, ";")
            .replace("2026-03-02T08:00:00", "46083,333333")
            .replace("2026-03-02T08:10:00", "46083,340278")
            .replace("2026-03-02T09:00:00", "46083,375")
            .replace("01:00:00", "0,041666667")
            .replace("02:00:00", "0,083333333"),
            id="day numbers of a spreadsheet",
        ),
    ],
)
def test_fixed_width_quoted_and_spreadsheet_logs_parse_to_the_same_jobs(tmp_path, text):
    assert read(tmp_path, text).jobs == read(tmp_path, joined(LOG)).jobs


def test_space_separated_log_parses_like_a_pipe_separated_one(tmp_path):
    rows = [[row[0], *row[3:]] for row in LOG[:3]]
    assert read(tmp_path, joined(rows, "   ")).jobs == read(tmp_path, joined(rows)).jobs


def test_truncated_alloc_tres_value_is_rejected(tmp_path):
    with pytest.raises(BadTrace, match=r"line 3: alloctres: 'cpu=8,gres/gpu=4,mem=6\+': was cut .* -aXDP"):
        read(tmp_path, fixed(LOG, (-8, 10, 10, 19, 19, 10, 10, 23)))


def test_truncated_account_name_is_reported_in_a_note(tmp_path):
    notes = read(tmp_path, fixed(LOG).replace("     birch", "birch-and+")).notes
    assert any("birch-and+" in note for note in notes)


@pytest.mark.parametrize(
    ("gres", "gpus", "said"),
    [
        ("gres/gpu:a100_1g.5gb=1,gres/gpu=1", [1], "count as 1 GPU-hours, but their slices were 0.14"),
        ("gres/gpu:a100_1g.5gb=7,gres/gpu=7", [1], "1 job has MIG slices (a100_1g.5gb)"),
        ("gres/gpu:nvidia_h100_80gb_hbm3_3g.40gb=4,gres/gpu:h100=1", [3], "their slices were 2.71"),
        ("gres/gpu:1g.6gb=4,gres/gpu=6", [3], "MIG"),
        ("gres/gpu:1g.10gb=2,gres/gpu=2,node=2", [1, 1], "count as 2 GPU-hours"),
        ("gres/gpu:mig=2,gres/gpu=2", [2], "gres/gpu:mig, whose share of a GPU is unknown"),
        ("gres/gpu:1g.24gb=2", [2], "gres/gpu:1g.24gb, whose share of a GPU is unknown"),
        ("gres/shard:h100=12,gres/shard=12", [1], "gres/shard, whose share of a GPU is unknown"),
        ("gres/mps=100,node=2", [1, 1], "gres/mps, whose share of a GPU is unknown"),
        ("gres/gpu=1,gres/npu=2", [1], "gres/npu, which is not counted"),
        ("gres/gpu:nvidia_a100-sxm4-80gb=2,gres/gpu=2,gres/gpumem=80G,gres/gpuutil=9", [2], None),
    ],
)
def test_mig_shard_and_mps_gres_count_as_whole_gpus_with_a_note(tmp_path, gres, gpus, said):
    trace = read(tmp_path, f"JobID|Submit|Start|Elapsed|AllocTRES\n1|5|5|01:00:00|cpu=2,{gres}")
    assert [
        int(has[GPU]) for count, has in trace.jobs[0].pod_counts_and_requests for _ in range(count)
    ] == gpus
    assert [said in note for note in trace.notes] == ([True] if said else [])
