"""A goal is called met only if it is met for the jobs with GPUs, whatever other jobs there are."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.plan.goal import GOAL_FIGURES, WaitGoal
from support.questions.goals import TraceJob, answer, load_of, run_with
from support.suite.rounds import rounds

GOALS = st.builds(WaitGoal, st.sampled_from(GOAL_FIGURES), st.sampled_from([0, 30, 150]))
WAITING = st.builds(
    TraceJob,
    cpus=st.just(1),
    wait_s=st.none(),
    submit_s=st.integers(0, 2),
    duration_s=st.sampled_from([100, 200]),
    gpus=st.sampled_from([4, 8]),
    model=st.just("H100"),
)
ANY_JOB = st.builds(
    TraceJob,
    cpus=st.just(1),
    wait_s=st.none(),
    submit_s=st.integers(0, 2),
    duration_s=st.sampled_from([100, 200, 200, 200, None]),
    gpus=st.sampled_from([4, 8, 8, 8, 9]),
    model=st.sampled_from(["H100", "A100", ""]),
)


def never_waiting(count, **fields):
    return [TraceJob(submit_s=1000 + 2 * number, duration_s=1, **fields) for number in range(count)]


@pytest.mark.slow
@settings(max_examples=rounds(15, full=150), deadline=None)
@given(
    st.lists(WAITING, min_size=1, max_size=4),
    st.sampled_from([{"gpus": 0}, {"gpus": 1, "model": "A100"}]),
    st.sampled_from([1, 60]),
    GOALS,
)
def test_jobs_outside_the_node_pool_do_not_change_the_planned_node_count(jobs, others, count, goal):
    more = load_of([*jobs, *never_waiting(count, **others)])
    assert answer(more, goal).nodes == answer(load_of(jobs), goal).nodes


@pytest.mark.slow
@settings(max_examples=rounds(12, full=250), deadline=None)
@given(WAITING, st.lists(ANY_JOB, max_size=4), st.sampled_from([0, 60]), GOALS)
def test_planned_node_count_lets_the_gpu_jobs_meet_the_wait_goal(first, others, without_gpus, goal):
    jobs = [first, *others]
    load = load_of([*jobs, *never_waiting(without_gpus, gpus=0)])
    if (found := answer(load, goal)).nodes is None:
        assert found.doubts or found.notes, "it says why"
        return
    (of_gpus,) = (each for each in run_with(load, found.nodes).groups if each.name == "with-gpus")
    assert (of_gpus.jobs, of_gpus.never_started) == (len(jobs), 0)
    assert getattr(of_gpus.wait_seconds, goal.figure) <= goal.seconds
