"""Slurm's log. The file is the output of a real Slurm 22.05 with two nodes of 8 stand-in GPUs."""

from pathlib import Path

import pytest

from ganger.replay.simulating.sacct import COMMAND
from ganger.replay.simulating.traces import GPU, BadTrace, read_trace
from support.paths import REPO

REAL = Path(__file__).with_name("sacct-22.05.txt")


def read(folder, text):
    (folder / "log").write_text(text)
    return read_trace(folder / "log")


def test_the_jobs_of_a_real_log():
    jobs = {job.name: job for job in read_trace(REAL).jobs}
    assert {
        name: (
            job.submit_s,
            job.wait_s,
            job.duration_s,
            [(n, int(has.get(GPU, 0))) for n, has in job.pod_sets],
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
def test_the_same_log_in_another_form(tmp_path, saved):
    assert read(tmp_path, saved(REAL.read_text())).jobs == read_trace(REAL).jobs


@pytest.mark.parametrize("memory", ["4Gn", "8G", "1024Mc"])
def test_other_columns_stand_in(tmp_path, memory):
    tres = "cpu=8,gres/gpu:a=1,gres/gpu:b=3,gres/gpumem=80G"
    (job,) = read(
        tmp_path, f"JobIDRaw|Submit|Start|End|NNodes|ReqMem|AllocTRES|ReqTRES\n1|5|7|9|2|{memory}||{tres}"
    ).jobs
    assert (job.wait_s, job.duration_s, job.pods) == (2, 2, 2)
    assert job.requests == {"cpu": "4000m", "memory": "4096Mi", GPU: "2"}


@pytest.mark.parametrize(
    "header", ["JobID|JobName|Partition|State", "JobID    JobName  Partition", "1|train"]
)
def test_a_log_without_the_columns_gets_the_command_of_the_manual(tmp_path, header):
    with pytest.raises(BadTrace, match=f"log, line 1: .*`{COMMAND}`"):
        read(tmp_path, header)
    assert COMMAND in (REPO / "docs" / "traces.md").read_text()
