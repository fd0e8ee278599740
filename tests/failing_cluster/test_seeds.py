"""The simulation passes with all rules, and fails as soon as one rule is taken out."""

import pytest

from failing_cluster.progress import FIRST_IN_LINE, NODES_BACK, TEAMS_TURN
from failing_cluster.run import simulate
from failing_cluster.safety import Violation
from ganger.domain.log import events as ev
from ganger.domain.scheduling.gpu import candidates, contenders, holds, kept_room, policy
from ganger.domain.state import reducer
from support.running import binding_world
from support.suite.rounds import rounds


@pytest.mark.parametrize(
    "seed", rounds([6], ci=[2, 3, 5, 6, 8, 10, 15, 17, 19, 20, 23, 26, 30, 34, 44, 45, 48])
)
def test_no_promise_is_broken_in_twenty_days(seed):
    run = simulate(seed)
    assert run.jobs.completed > 50
    assert run.progress.kept[TEAMS_TURN] > 0


def test_a_seed_gives_the_same_log_again():
    first, second = (simulate(3, days=2).world.committed for _ in range(2))
    assert [(each.at, each.payload) for each in first] == [(each.at, each.payload) for each in second]


def no_pod_is_stuck(patch):
    patch.setattr(binding_world, "newly_stuck", lambda *_: [])
    patch.setattr(binding_world, "next_stuck", lambda _: None)


def a_failed_gang_keeps_no_capacity(patch):
    patch.setattr(kept_room, "will_replace", lambda *_: False)


def no_node_is_avoided(patch):
    patch.setitem(reducer.REDUCERS, ev.NodeRefused, lambda *_: None)


def no_preemption_pauses(patch):
    patch.setattr(policy, "unless_paused", lambda _state, _entity, found, _now: found)


def namespaces_take_no_turns(patch):
    for module in (candidates, contenders, holds):
        patch.setattr(module, "turn_to_hold", lambda _, each: (-each.priority, each.timestamp, each.arrival))


@pytest.mark.parametrize(
    ("take_out", "seed", "broken"),
    [
        (no_pod_is_stuck, 45, FIRST_IN_LINE),
        (a_failed_gang_keeps_no_capacity, 26, NODES_BACK),
        (no_node_is_avoided, 15, FIRST_IN_LINE),
        (no_preemption_pauses, 23, "evictions do not die down"),
        (namespaces_take_no_turns, 8, TEAMS_TURN),
    ],
)
def test_the_simulation_fails_without_a_rule_and_prints_its_seed(monkeypatch, take_out, seed, broken):
    take_out(monkeypatch)
    with pytest.raises(Violation, match=broken) as caught:
        simulate(seed)
    assert f"make soak ONLY=failures SEED={seed} " in caught.value.__notes__[0]
