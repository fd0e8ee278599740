"""The stages of a job, and its wait."""

from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.job_life import JobLifecycle, JobState, job_state_of


@given(st.lists(st.sampled_from(JobState), max_size=8))
def test_each_time_is_that_of_the_first_move_to_its_stage_or_a_later_one(stages):
    life = JobLifecycle(0)
    for at, stage in enumerate(stages, 1):
        life.move_to(stage, at)
        assert (life.stage, life.ended is not None) == (stage, stage is JobState.ENDED)
    firsts = [
        next((at for at, each in enumerate(stages, 1) if least <= each < JobState.ENDED), None)
        for least in (JobState.SCHEDULING, JobState.STARTING, JobState.RUNNING)
    ]
    assert [life.admitted, life.bound, life.started] == firsts
    assert sum(life.wait_durations(now=99)) == (life.started or life.ended or 99)


def test_the_stage_follows_from_the_pods_that_a_job_needs():
    counts = (1, 0), (2, 1), (2, 2)
    assert [job_state_of(2, *each) for each in counts] == [
        JobState.SCHEDULING,
        JobState.STARTING,
        JobState.RUNNING,
    ]
    assert job_state_of(2, 0, 0, is_gated=True) is JobState.QUEUED
