"""The stages of a job, and its wait."""

from hypothesis import given
from hypothesis import strategies as st

from ganger.interpreting.job_life import JobLifecycle, JobState, job_state_of


@given(st.lists(st.sampled_from(JobState), max_size=8))
def test_admitted_bound_and_started_times_record_first_reaching_the_stage(stages):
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


def test_job_stage_compares_bound_and_running_pods_with_its_minimum():
    counts = (1, 0), (2, 1), (2, 2)
    assert [job_state_of(2, *each) for each in counts] == [
        JobState.SCHEDULING,
        JobState.STARTING,
        JobState.RUNNING,
    ]
