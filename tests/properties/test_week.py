"""Each command tells the true life of the jobs of a simulated week. See "A simulated week" in the README."""

import pytest

from support.suite.rounds import rounds
from support.week.run import judge_week

SEEDS = range(1, 1 + rounds(3, full=30))
"""In the first three, the job that outgrows the cluster is a PodGroup, a labelled gang and a plain Job."""


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("seed", SEEDS)
def test_each_command_agrees_with_the_week(tmp_path, seed):
    found = judge_week(seed, tmp_path)
    assert not found, "\n".join(map(str, found))
