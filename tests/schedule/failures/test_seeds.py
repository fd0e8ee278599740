"""The simulation passes with all rules, and fails as soon as one rule is taken out."""

import pytest

from support.failing_cluster.choices import KEPT_CAPACITY, REFUSING_NODE
from support.failing_cluster.mutations import MUTATIONS
from support.failing_cluster.progress import EARNED_HOLD, PREEMPTION, STUCK_VICTIM
from support.failing_cluster.run import simulate
from support.failing_cluster.safety import Violation
from support.suite.rounds import rounds


@pytest.mark.slow
@pytest.mark.parametrize("seed", rounds([1010], full=[1002, 1003, 1006, 1007, 1010, 1012, 1015]))
def test_seeded_failure_simulation_breaks_no_invariant(seed):
    run = simulate(seed)
    assert run.jobs.completed > 50
    assert run.progress.made[PREEMPTION] > 0


@pytest.mark.slow
def test_same_seed_gives_the_same_event_log():
    first, second = (simulate(3, days=0.3).world.committed for _ in range(2))
    assert [(each.at, each.payload) for each in first] == [(each.at, each.payload) for each in second]


NOTICED_IN = {
    "no_node_is_avoided": (1003, REFUSING_NODE),
    "a_failed_gang_keeps_no_capacity": (1003, KEPT_CAPACITY),
    "no_pod_is_stuck": (1002, STUCK_VICTIM),
    "no_preemption_pauses": (1012, "evictions do not die down"),
    "namespaces_take_no_turns": (1006, EARNED_HOLD),
    "no_gang_holds_nodes": (1015, EARNED_HOLD),
    "no_capacity_is_kept_in_a_backoff": (1003, KEPT_CAPACITY),
    "a_job_loses_its_place": (1015, EARNED_HOLD),
    "a_binding_pays_for_an_eviction": (1012, "evictions do not die down"),
}
"""By mutation: a seed that passes with all rules, and the promise that is broken without the rule."""


@pytest.mark.slow(one_in=9, ci_one_in=3)
@pytest.mark.parametrize("mutation", MUTATIONS)
def test_simulation_fails_and_prints_seed_when_a_policy_rule_is_removed(monkeypatch, mutation):
    seed, promise = NOTICED_IN[mutation]
    MUTATIONS[mutation](monkeypatch)
    with pytest.raises(Violation, match=promise) as caught:
        simulate(seed)
    assert f"make soak ONLY=failures SEED={seed} " in caught.value.__notes__[0]
