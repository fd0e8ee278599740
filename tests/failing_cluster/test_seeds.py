"""The simulation passes with all rules, and fails as soon as one rule is taken out."""

import pytest

from failing_cluster.mutations import MUTATIONS
from failing_cluster.progress import PREEMPTION
from failing_cluster.run import simulate
from failing_cluster.safety import Violation
from support.suite.rounds import rounds


@pytest.mark.parametrize("seed", rounds([8], ci=[3, 4, 6, 8, 9, 10]))
def test_no_promise_is_broken(seed):
    run = simulate(seed)
    assert run.jobs.completed > 50
    assert run.progress.made[PREEMPTION] > 0


def test_a_seed_gives_the_same_log_again():
    first, second = (simulate(3, days=0.3).world.committed for _ in range(2))
    assert [(each.at, each.payload) for each in first] == [(each.at, each.payload) for each in second]


@pytest.mark.parametrize("mutation", MUTATIONS)
def test_the_simulation_fails_without_a_rule_and_prints_its_seed(monkeypatch, mutation):
    MUTATIONS[mutation](monkeypatch)
    with pytest.raises(Violation) as caught:
        simulate(8)
    assert "make soak ONLY=failures SEED=8 " in caught.value.__notes__[0]
