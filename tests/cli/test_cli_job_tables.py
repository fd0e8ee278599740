"""`ganger report` is given a table of jobs, which only `ganger plan` reads."""

import pytest

JOBS = "job,submit_s,duration_s,gpu\na,0,60,8\n"
SACCT = "JobID|Submit|Start|Elapsed|AllocTRES\n1|5|5|01:00:00|cpu=2,gres/gpu=1\n"


@pytest.mark.parametrize("flag", [("-f",), ()])
@pytest.mark.parametrize(("text", "what"), [(JOBS, "a table of jobs"), (SACCT, "a log of sacct")])
def test_report_rejects_a_job_table_and_suggests_ganger_plan(ganger, folder, flag, text, what):
    (folder / "my log").write_text(text)
    (line,) = ganger.error("report", *flag, "my log").splitlines()
    assert what in line
    assert "`ganger plan 'my log' --node gpu=8,cpu=96,memory=1Ti --nodes N --by namespace`" in line


@pytest.mark.parametrize("flag", [("-f",), ()])
def test_suggested_plan_command_omits_node_flags_if_trace_has_nodes(ganger, folder, flag):
    (folder / "trace").mkdir()
    (folder / "trace" / "jobs.csv").write_text(JOBS)
    (folder / "trace" / "nodes.csv").write_text("name,gpu\nn,8\n")
    assert "`ganger plan trace --by namespace`" in ganger.error("report", *flag, "trace")


def test_report_error_for_other_files_does_not_suggest_plan(ganger, folder):
    (folder / "notes.txt").write_text("from start to end")
    assert "plan" not in ganger.error("report", "-f", "notes.txt")
    assert "plan" not in ganger.error("report", "notes.txt")
