"""The stages of a job, and its wait."""

from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.job_life import Life, Stage, stage_of


@given(st.lists(st.sampled_from(Stage), max_size=8))
def test_each_time_is_that_of_the_first_move_to_its_stage_or_a_later_one(stages):
    life = Life(0)
    for at, stage in enumerate(stages, 1):
        life.move_to(stage, at)
        assert (life.stage, life.ended is not None) == (stage, stage is Stage.ENDED)
    firsts = [
        next((at for at, each in enumerate(stages, 1) if least <= each < Stage.ENDED), None)
        for least in (Stage.SCHEDULING, Stage.STARTING, Stage.RUNNING)
    ]
    assert [life.admitted, life.bound, life.started] == firsts
    assert sum(life.wait(now=99)) == (life.started or life.ended or 99)


def test_the_stage_follows_from_the_pods_that_a_job_needs():
    counts = (1, 0), (2, 1), (2, 2)
    assert [stage_of(2, *each) for each in counts] == [Stage.SCHEDULING, Stage.STARTING, Stage.RUNNING]
    assert stage_of(2, 0, 0, is_held=True) is Stage.QUEUED
