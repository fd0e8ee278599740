"""ClusterMachine finds wrong rules at the size of examples/any_order.py, and reaches what they decide."""

import re
from collections import Counter
from itertools import count
from typing import get_args

import pytest
from hypothesis import Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test

from examples.any_order import SETTINGS
from ganger.domain import events as ev
from ganger.testing.__main__ import main
from ganger.testing.failures import FOLDER_VARIABLE, DifferenceFound
from ganger.testing.machine import ClusterMachine
from ganger.testing.manifests import group_with_pods, node
from ganger.testing.strategies import actions
from support.objects import wrong_rules as faults
from support.suite.rounds import rounds

UNSHRUNK = settings(SETTINGS, phases=[Phase.generate], report_multiple_bugs=False)
COVERING_RUNS = rounds(3, full=SETTINGS.max_examples)


@pytest.fixture(autouse=True)
def failed_logs(tmp_path, monkeypatch):
    monkeypatch.setenv(FOLDER_VARIABLE, str(tmp_path))


def run_machine(factory, **options):
    run_state_machine_as_test(seed(0)(factory), settings=settings(UNSHRUNK, **options))


@pytest.mark.slow(ci_one_in=6)
@pytest.mark.parametrize(
    ("fault", "report"),
    [
        (faults.gang_bound_below_its_minimum, "is bound below its minCount"),
        (faults.composite_bound_below_its_minimum, "is bound below its minGroupCount"),
        (faults.gang_stays_gated, "although it is not gated|is tried before PodGroup"),
        (faults.priorities_inverted, "which has a higher priority"),
        (faults.youngest_first, "was queued earlier"),
        (faults.commit_check_always_passes, "is committed, although|overbooks|is bound below"),
        (faults.commit_check_misses_new_pods, "overbooks the node"),
        (faults.reducer_ignores_node_updates, "is not tried|although it fits|is bound to|overbooks"),
        (faults.snapshot_drops_attempts, r"field +pods\[.*\]\.attempts"),
    ],
)
def test_state_machine_detects_each_planted_scheduling_bug(sqlite_store, monkeypatch, fault, report):
    fault(monkeypatch)
    with pytest.raises(DifferenceFound, match=report):
        run_machine(lambda: ClusterMachine(sqlite_store))


@pytest.mark.parametrize(
    ("fault", "situation", "report"),
    [
        (faults.terminating_members_count, "replaced_member", "is bound below its minCount"),
        (faults.terminating_members_count, "replaced_gang", "evicts to start below its minCount"),
        (faults.terminating_members_count, "replaced_gang", "is bound below its minGroupCount"),
        (faults.nominations_never_expire, "blocked_gang", "has a nomination .* too few members"),
        (faults.nominations_never_expire, "blocked_gang", "has a nomination .* scheduling gates"),
        (faults.capacity_is_kept_for_any_gang, "shrunken_gang", "has kept capacity .* too few members"),
    ],
)
def test_a_situation_finds_nodes_that_go_to_a_gang_that_cannot_start(
    sqlite_store, monkeypatch, fault, situation, report
):
    fault(monkeypatch)

    def is_reported(variant):
        machine = ClusterMachine(sqlite_store)
        machine.apply(machine.classes)
        try:
            machine.play_a_situation(situation, variant)
        except DifferenceFound as found:
            return re.search(report, str(found))
        return None

    assert any(map(is_reported, range(1, 30)))


def test_printed_command_shows_rule_violation_after_the_bug_is_removed(sqlite_store, monkeypatch, capsys):
    machine = ClusterMachine(sqlite_store)
    machine.apply([node("n", cpu="1"), *group_with_pods("g", 2, [1, 1])])
    with monkeypatch.context() as patch:
        faults.gang_bound_below_its_minimum(patch)
        with pytest.raises(DifferenceFound) as raised:
            machine.settle()
    monkeypatch.setattr("sys.argv", raised.value.command.split()[2:])
    assert main() == 1
    assert capsys.readouterr().out.splitlines()[:5] == [
        "PodGroup/default/g is bound below its minCount.",
        "  position        6",
        "  field           its Pods on nodes",
        "  in the log      1",
        "  the rule needs  'at least 2'",
    ]


@pytest.mark.slow
def test_state_machine_reports_bug_that_occurs_in_only_one_run(sqlite_store, monkeypatch):
    runs = count(1)

    class Once(ClusterMachine):
        def teardown(self):
            """It does not call the machine's own, which must not lose the error."""

    def machine():
        patch.undo()
        if next(runs) == 3:
            faults.youngest_first(patch)
        return Once(sqlite_store)

    with monkeypatch.context() as patch, pytest.raises(DifferenceFound, match="was queued earlier"):
        run_machine(machine)


@pytest.mark.slow
def test_state_machine_covers_both_outcomes_of_each_kind_and_late_commits(sqlite_store):
    seen = Counter()

    class Counting(ClusterMachine):
        def teardown(self):
            self.the_scheduling_rules_pass()
            for event in map(self.cluster.event, range(1, self.state.position + 1)):
                seen[type(event.payload).__name__] += 1
                if isinstance(attempt := event.payload, ev.GroupAttempted):
                    seen[attempt.entity.partition("/")[0], attempt.outcome] += 1
                    seen["late"] += attempt.snapshot < event.position - 1

    run_machine(lambda: Counting(sqlite_store), stateful_step_count=1, max_examples=COVERING_RUNS)
    kinds, outcomes = ("Pod", "PodGroup", "CompositePodGroup"), ("scheduled", "unschedulable")
    decisions = [(kind, outcome) for kind in kinds for outcome in outcomes]
    assert [
        each for each in (*decisions, "NodeUpdated", "NodeDeleted", "PodEvicted", "late") if not seen[each]
    ] == []


@pytest.mark.slow
def test_state_machine_restarts_after_each_event_type_of_a_simulated_cluster(sqlite_store):
    seen = set()

    class Counting(ClusterMachine):
        def restart_from_a_snapshot(self, back, seconds):
            seen.update(each.type for each in self.cluster.log.read())
            super().restart_from_a_snapshot(back, seconds)

        def teardown(self):
            """The other tests run the final checks."""

    run_machine(lambda: Counting(sqlite_store), stateful_step_count=1, max_examples=COVERING_RUNS)
    only_in_real_clusters = {each.__name__ for each in (*get_args(ev.ObservedPayload), ev.NodeRefused)}
    assert seen == ev.PAYLOADS.keys() - only_in_real_clusters, "add a step to ganger/testing/situations.py"


@pytest.mark.slow
def test_machine_subclass_with_custom_actions_gets_no_built_in_scenarios(sqlite_store):
    nodes = set()

    class Own(ClusterMachine):
        asked = actions()

        def teardown(self):
            nodes.update(self.state.node_records)

    run_machine(lambda: Own(sqlite_store), max_examples=4)
    assert set() < nodes <= {"n0", "n1", "n2", "n3"}
