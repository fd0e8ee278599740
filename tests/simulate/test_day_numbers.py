"""Numbers in a table of jobs that do not mean what their column says."""

import pytest

from ganger.simulate.traces import BadTrace, read_trace


def read(folder, times, duration="36000", gpu="8"):
    rows = "".join(f"j{number};{time};{duration};{gpu}\n" for number, time in enumerate(times))
    (folder / "jobs.csv").write_text(f"job;submit_s;duration_s;gpu\n{rows}")
    return read_trace(folder / "jobs.csv")


@pytest.mark.parametrize(
    ("times", "seconds", "said"),
    [
        pytest.param(["46083.333333", "46084.340278"], [0, 87_000], "read as dates", id="with times"),
        pytest.param(["46083,5", "46084"], [0, 43_200], "read as dates", id="a decimal comma"),
        pytest.param(["46083", "46085"], [0, 172_800], "read as dates", id="whole days"),
        pytest.param(["40000", "50000"], [40_000, 50_000], "read as seconds", id="decades apart as dates"),
        pytest.param(["0", "46083"], [0, 46_083], None, id="seconds"),
    ],
)
def test_spreadsheet_day_numbers_in_submit_column_are_read_as_dates(tmp_path, times, seconds, said):
    trace = read(tmp_path, times)
    assert [job.submit_s for job in trace.jobs] == seconds
    assert [said in note and "spreadsheet" in note for note in trace.notes] == ([True] if said else [])


def test_durations_that_may_be_days_are_refused(tmp_path):
    with pytest.raises(BadTrace, match=r"duration_s: '0.4166'.*86400"):
        read(tmp_path, ["46083.5", "46084.5"], duration="0.4166")


def test_trace_with_fractional_gpu_requests_gets_a_note(tmp_path):
    (note,) = read(tmp_path, ["0", "1"], gpu="0.5").notes
    assert "2 jobs have a fraction of a GPU" in note
