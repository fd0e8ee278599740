"""The sums of a report: by hand, against counting hour by hour, and as they add up."""

from itertools import accumulate

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import astuple, replace

from ganger.domain.errors import BadRequest
from ganger.domain.kube.times import SECOND
from ganger.interpreting.gpus.cards import CARD
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.interpreting.workloads.lives.standings import JobPeriod
from ganger.plan.waits import summarize_waits
from ganger.report.report import build_report
from ganger.report.rows import CapacityStep, GpuPeriod, JobRow, Projection
from ganger.report.summary import summary_sentences
from ganger.report.totals import GROUPINGS, gpu_size_bucket
from support.suite.rounds import rounds

H = 3600 * SECOND


def _job(name, namespace, gpus, *hours, queue="", preempted=False):
    """`hours` are those of its creation, admission, binding, start and end, as far as it came."""
    times = [None if each is None else each * H for each in (*hours, *[None] * (5 - len(hours)))]
    (created, _, bound, started, ended), gpus = times, gpus * CARD
    allocated = () if bound is None else (GpuPeriod(bound, ended, gpus),)
    waiting = (GpuPeriod(created, ended if bound is None else bound, gpus),)
    lost = allocated if preempted else ()
    row = JobRow(
        name, "Job", namespace, name, queue, gpus, *times, (created,) * preempted, allocated, lost, waiting
    )
    return replace(row, periods=_periods(created, started, ended))


def _periods(created, started, ended=None):
    steps = (created, PeriodActivity.WAITING), (started, PeriodActivity.RUNNING), (ended, PeriodActivity.IDLE)
    return tuple(JobPeriod(since, activity) for since, activity in steps if since is not None)


DAY = Projection(
    begin=0,
    end=10 * H,
    jobs=[
        _job("first", "a", 6, 0, 0, 0, 1, 4, preempted=True),
        _job("second", "b", 8, 1, 3, 4, 5, queue="q"),
        _job("gave-up", "a", 1, 5, None, None, None, 7),
        _job("waits", "a", 2, 7, 8),
    ],
    capacity=[CapacityStep(0, 8 * CARD), CapacityStep(9 * H, 16 * CARD)],
)


def test_report_totals_and_summary_match_hand_computed_example():
    report = build_report(DAY)
    # `second` waits for 3 hours beside 2 free GPUs, and `waits` for 1 hour with its 2 beside 8.
    assert astuple(report.gpu_hours) == (9 * 8 + 16, 24 + 48, 6 + 2, 6 + 8, 24, 0, 0)
    groups = [(*astuple(each)[:5], *astuple(each.wait_hours)) for each in (*report.groups, report.total)]
    assert groups == [
        ("b", 1, 0, 0, 48, 2, 1, 1),
        ("a", 3, 2, 1, 24, 3, 2, 1),
        ("total", 4, 2, 1, 72, 5, 3, 2),
    ]
    headline, waits, waste = summary_sentences(report)
    assert "72.0 of the cluster's 88.0 GPU-hours (82%)" in headline
    assert all(each in waits for each in ("2 have not", "2h30m", "4h", "50% in a queue", "20% in startup"))
    assert all(each in waste for each in ("8.00 GPU-hours were idle", "14.0 GPU-hours", "24.0 GPU-hours"))
    assert summary_sentences(report, beside_total=True) == [headline, waste]


def test_window_counts_whole_waits_of_new_jobs_but_clips_gpu_hours():
    groups = build_report(DAY, since=H, until=2 * H, by="job").groups
    found = [(each.name, each.jobs, each.gpu_hours, each.wait_seconds.max, each.queue) for each in groups]
    assert found == [("first", 0, 6, 0, None), ("second", 1, 0, 4 * 3600, "q")]


def test_wait_mean_and_percentiles_are_exact_for_1_to_100_seconds():
    waits = [(each * 37 % 100 + 1) * SECOND for each in range(100)]
    jobs = [
        JobRow(str(wait), "Job", "a", "x", "", 1, 0, wait, wait, wait, periods=_periods(0, wait))
        for wait in waits
    ]
    assert astuple(build_report(Projection(0, H, jobs, [])).total.wait_seconds) == (50.5, 50, 95, 100)
    assert astuple(summarize_waits([(wait, 1) for wait in waits])) == (50.5, 95, 100, 50.5)
    assert summarize_waits([(each * SECOND, 1) for each in range(1, 11)]).p95 == 10


def test_size_of_maps_boundary_gpu_counts_to_their_size_buckets():
    assert [
        gpu_size_bucket(int(each * CARD)) for each in (0, 0.5, 1, 2, 4, 5, 8, 9, 32, 33)
    ] == "0 1 1 2-4 2-4 5-8 5-8 9-32 9-32 33+".split()


@pytest.mark.parametrize(
    ("since", "until", "allocated", "ending"),
    [
        (2, 2, 0, "The window is empty, because it ends when it begins."),
        (11, None, 0, "and the window is outside of that time."),
        (None, -1, 0, "and the window is outside of that time."),
        (-1, 1, 6, "so a part of the window is missing."),
        (9, 12, 8, "so a part of the window is missing."),
    ],
)
def test_empty_or_out_of_range_window_adds_a_note_to_the_report(since, until, allocated, ending):
    report = build_report(DAY, since=since and since * H, until=until and until * H)
    (note,) = report.notes
    assert (report.gpu_hours.allocated, note[-len(ending) :]) == (allocated, ending)
    assert ("got no GPUs" in summary_sentences(report)[0]) == (allocated == 0)


def test_a_window_cannot_end_before_it_begins():
    with pytest.raises(BadRequest, match=r"since: .*T02:00:00Z: must not be after until, .*T01:00:00Z"):
        build_report(DAY, since=2 * H, until=H)


@st.composite
def _projections(draw):
    """Of the hours from 2 to 20. Some jobs are older."""
    jobs = []
    for number in range(draw(st.integers(0, 6))):
        *steps, ended = accumulate(draw(st.lists(st.integers(0, 4), min_size=5, max_size=5)))
        reached, has_ended, gpus = draw(st.tuples(st.integers(1, 4), st.booleans(), st.integers(0, 40)))
        hours = *steps[:reached], *[None] * (4 - reached), ended if has_ended else None
        namespace, queue = draw(st.sampled_from("ab")), draw(st.sampled_from(["", "q", "r"]))
        jobs.append(_job(str(number), namespace, gpus, *hours, queue=queue, preempted=number % 2 == 1))
    steps = draw(st.dictionaries(st.integers(0, 20), st.integers(0, 64), max_size=3))
    return Projection(2 * H, 20 * H, jobs, [CapacityStep(at * H, steps[at] * CARD) for at in sorted(steps)])


def _sums(group):
    return group.jobs, group.not_started, group.preemptions, group.gpu_hours, *astuple(group.wait_hours)


@settings(max_examples=rounds(60, full=100))
@given(_projections(), st.sampled_from(GROUPINGS), st.integers(0, 22))
def test_groups_and_adjacent_windows_sum_to_the_report_total(projection, by, cut):
    reports = [
        build_report(projection, by=by, **edge) for edge in ({}, {"until": cut * H}, {"since": cut * H})
    ]
    for report in reports:
        assert tuple(map(sum, zip([0] * 7, *map(_sums, report.groups), strict=True))) == _sums(report.total)
    whole, *halves = ((*_sums(each.total), *astuple(each.gpu_hours)) for each in reports)
    assert tuple(map(sum, zip(*halves, strict=True))) == whole
    assert reports[0].total.jobs == len(projection.jobs)


@settings(max_examples=rounds(60, full=100))
@given(_projections(), st.sampled_from(["a", "ab"]))
def test_gpu_hours_equal_a_naive_hour_by_hour_count(projection, shown):
    def gpus(jobs, field, at):
        periods = (each for job in jobs for each in getattr(job, field))
        return sum(each.gpus for each in periods if each.begin <= at and (each.end is None or at < each.end))

    def figures(at):
        own = [job for job in projection.jobs if job.namespace in shown]
        offered = [0, *(each.gpus for each in projection.capacity if each.at <= at)][-1]
        idle = min(max(offered - gpus(projection.jobs, "allocated", at), 0), gpus(own, "waiting", at))
        starting = [job for job in own if job.started is None or at < job.started]
        return (
            offered,
            gpus(own, "allocated", at),
            idle,
            gpus(starting, "allocated", at),
            gpus(own, "lost", at),
        )

    counted = map(sum, zip(*map(figures, range(projection.begin, projection.end, H)), strict=True))
    assert astuple(build_report(projection, is_shown=lambda each: each in shown).gpu_hours)[:5] == tuple(
        each / CARD for each in counted
    )
