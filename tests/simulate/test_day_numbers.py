"""Numbers and dates in a table of jobs that can be read in two ways."""

from datetime import UTC, datetime, timedelta

import pytest

from ganger.simulate.traces import BadTrace, read_trace


def read(folder, times, gpu="8"):
    rows = "".join(f"j{number};{time};36000;{gpu}\n" for number, time in enumerate(times))
    (folder / "jobs.csv").write_text(f"job;submit_s;duration_s;gpu\n{rows}")
    return read_trace(folder / "jobs.csv")


@pytest.mark.parametrize(
    ("times", "has_note"),
    [
        pytest.param(["40000", "40010", "40020"], True, id="whole numbers"),
        pytest.param(["46083.0", "46085.0"], True, id="whole numbers with a point"),
        pytest.param(["40000.5", "50000"], False, id="decades apart as dates"),
        pytest.param(["0.5", "46083"], False, id="from 0"),
    ],
)
def test_numbers_in_submit_column_are_seconds(tmp_path, times, has_note):
    trace = read(tmp_path, times)
    assert ([job.submit_s for job in trace.jobs], trace.start_s) == (list(map(float, times)), None)
    assert ["is read as seconds" in note for note in trace.notes] == [True] * has_note


@pytest.mark.parametrize("times", [["46083.333333", "46084.340278"], ["46083,5", "46084"]])
def test_fractions_that_may_be_a_spreadsheets_dates_are_refused(tmp_path, times):
    with pytest.raises(BadTrace, match="could be seconds, or a spreadsheet's day numbers from 2026-03-02"):
        read(tmp_path, times)


@pytest.mark.parametrize("form", ["%d/%m/%Y %H:%M", "%m/%d/%Y %H:%M:%S", '"%d-%m-%Y %H:%M"'])
def test_the_last_date_of_a_file_shows_the_order_of_all(tmp_path, form):
    times = [datetime(2026, 3, 1, 8, tzinfo=UTC) + timedelta(hours=8 * step) for step in range(36)]
    assert [time.day for time in times[-2:]] == [12, 13]
    trace = read(tmp_path, [time.strftime(form) for time in times])
    assert [trace.start_s + job.submit_s for job in trace.jobs] == [time.timestamp() for time in times]


@pytest.mark.parametrize(
    ("times", "reason"),
    [
        (["01/03/2026", "02/03/2026"], "no other date shows which"),
        (["01/03/2026", "13/03/2026", "03/14/2026"], "the file has dates in both orders"),
    ],
)
def test_a_date_of_unknown_order_is_refused(tmp_path, times, reason):
    with pytest.raises(BadTrace, match=f"line 2: submit_s: '01/03/2026': .* month first, and {reason}"):
        read(tmp_path, times)


def test_only_a_cell_that_is_a_date_shows_the_order(tmp_path):

    jobs = tmp_path / "jobs.csv"
    jobs.write_text("job,submit_s,duration_s,gpu,note\na,01/03/2026 08:00,600,8,12/25/2025 freeze\n")
    with pytest.raises(BadTrace, match="no other date shows which"):
        read_trace(jobs)

    jobs.write_text(
        "job, submit_s, duration_s, gpu\na,  01/03/2026 08:00,600,8\nb,  13/03/2026 08:00,600,8\n"
    )
    assert read_trace(jobs).start_s == datetime(2026, 3, 1, 8, tzinfo=UTC).timestamp()


def test_trace_with_fractional_gpu_requests_gets_a_note(tmp_path):
    (note,) = read(tmp_path, ["0", "1"], gpu="0.5").notes
    assert "2 jobs have a fraction of a GPU" in note
