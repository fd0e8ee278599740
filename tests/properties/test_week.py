"""Each command tells the true life of the jobs of a simulated week. See "A simulated week" in the README."""

import pytest

from ganger.domain.kube.times import LATEST
from support.suite.rounds import rounds
from support.week.run import judge_week

SEEDS = range(1, 1 + rounds(3, full=30))
"""In the first three, the job that outgrows the cluster is a PodGroup, a labelled gang and a plain Job."""


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("seed", SEEDS)
def test_each_command_agrees_with_the_week(tmp_path, seed):
    found = judge_week(seed, tmp_path)
    assert not found, "\n".join(map(str, found))


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("rule", "fault", "command", "fact"),
    [
        pytest.param(
            "ganger.domain.workloads.lives.runs._end_of",
            lambda pod, _stop_times: pod.ended if pod.has_succeeded else LATEST,
            "blame",
            "sizes of the last run and this run",
            id="a last run that counts deleted Pods",
        ),
        pytest.param(
            "ganger.history.stops.has_lost_pods",
            lambda _gap: False,
            "why",
            "at least",
            id="stops that ignore gaps",
        ),
    ],
)
def test_the_week_catches_a_planted_fault(tmp_path, monkeypatch, rule, fault, command, fact):
    monkeypatch.setattr(rule, fault)
    assert fact in {each.fact for each in judge_week(3, tmp_path, [command])}
