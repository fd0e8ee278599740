"""`ganger plan --goal` calls a number enough only if the runs can know it."""

import json
from xml.etree import ElementTree

import pytest

from support.questions.goals import TraceJob, write_trace

PLAN = ("plan", "--policy", "gpu", "--workers", "1", "--goal", "p95=1m")
H100, A100 = TraceJob(model="H100"), TraceJob(model="A100")


@pytest.fixture
def plan(ganger, folder):
    def run(jobs, *words):
        write_trace(folder, jobs)
        return ganger(*PLAN, ".", "--like", "h100", *words)

    return run


def test_omitted_gpu_job_makes_node_count_unknown_in_text_chart_and_json(plan, folder):
    jobs = [H100, TraceJob(gpus=0, cpus=99), TraceJob(gpus=9)]
    said = "The runs leave out 1 job that may need GPUs: 1 fit no node, such as j2."
    text = plan(jobs, "--chart", "a.svg")
    chart = "".join(ElementTree.parse(folder / "a.svg").getroot().itertext())
    for shown in text.out, chart:
        assert "the number of nodes is unknown" in shown
        assert said in shown
        assert "enough" not in shown
    result = plan(jobs, "-o", "json")
    assert (text.code, result.code) == (1, 1)
    assert json.loads(result.out)["enough"] == [
        {"policy": "gpu", "nodes": None, "estimate": 1, "doubts": [{"cause": "leftOut", "message": said}]}
    ]


@pytest.mark.parametrize(("asked", "code"), [("cpu=8,node=1", 0), ("cpu=8,gres/gpu=1,node=1", 1), ("", 1)])
def test_never_started_slurm_job_fails_the_plan_unless_it_needs_no_gpus(ganger, folder, asked, code):
    (folder / "log").write_text(
        "JobID|Submit|Start|Elapsed|ReqTRES|AllocTRES\n"
        f"1|0|0|01:00:00||cpu=8,gres/gpu=8,node=1\n2|0|Unknown|00:00:00|{asked}|\n"
    )
    result = ganger(*PLAN, "log", "--node", "gpu=8")
    assert result.code == code
    assert "no run was checked against the recorded waits" in result.out


@pytest.mark.parametrize("speedup", ["1", "2"])
def test_plan_exits_1_if_simulated_waits_are_far_from_recorded_ones(plan, speedup):
    result = plan([H100._replace(wait_s=600)], "--speedup", speedup)
    assert result.code == 1
    assert "far from the record: the p95 wait is 0s in the run, but it was 10m" in result.unwrapped


def test_speedup_is_not_mistaken_for_a_deviation_from_recorded_waits(plan):
    jobs = [H100._replace(submit_s=100 * number, wait_s=0) for number in range(3)]
    result = plan(jobs, "--speedup", "100")
    assert (result.code, "3 nodes are enough and 2 are not" in result.out) == (0, True)


def test_plan_reports_jobs_on_other_node_types_that_miss_the_goal(plan):
    result = plan([H100, H100, A100, A100])
    assert result.code == 1
    assert "Jobs that cannot use this kind of node miss the goal: their p95 wait is 1m40s." in result.out
    assert "The jobs that can use it need 2 nodes." in result.out


def test_plan_notes_if_extra_nodes_only_relieve_other_node_types(plan):
    result = plan([H100, TraceJob(submit_s=1), A100._replace(submit_s=2)], "-o", "json")
    (answer,) = json.loads(result.out)["enough"]
    assert answer["nodes"] != 1
    assert "need 1 node." in answer["notes"][0]


def test_plan_notes_if_cpu_only_jobs_raise_the_node_count(plan):
    result = plan([*[TraceJob(gpus=0, cpus=8)] * 5, H100._replace(submit_s=1)])
    assert result.code == 0
    assert "The goal does not count the waits of 5 jobs without GPUs." in result.out
    assert "If they ran on other nodes, the runs would need 1 node, not 4." in result.unwrapped
