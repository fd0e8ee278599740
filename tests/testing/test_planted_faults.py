"""The checks of `ganger.testing` find planted faults. A failure names the place, and a command shows it."""

import os
import re
import subprocess
import sys
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import ClassVar

import pytest
from hypothesis import Phase, seed, settings
from hypothesis.stateful import initialize, invariant, run_state_machine_as_test
from hypothesis.strategies import data, just
from msgspec.structs import replace

from examples.any_order import SETTINGS
from ganger.domain import events as ev
from ganger.domain import reducer
from ganger.domain.errors import GangerError
from ganger.domain.nodes.plugins.installed import install
from ganger.domain.queue.queue import Queue
from ganger.domain.state.snapshots.codec import decode_state
from ganger.exporting.retention import prune
from ganger.replay.replay import ArchivedLog, StoredLog, replay
from ganger.store.engine import open_store
from ganger.testing import decisions, folds
from ganger.testing.actions import Apply, ConfigureScheduler
from ganger.testing.determinism import (
    Processes,
    assert_decides_alike,
    assert_deterministic,
    assert_folds_alike,
    assert_replays,
)
from ganger.testing.differences import MISSING
from ganger.testing.failures import FOLDER_VARIABLE, DifferenceFound
from ganger.testing.lines import Lines, lines_of, log_from_events
from ganger.testing.machine import ClusterMachine
from ganger.testing.manifests import configuration, node, pod, priority_class
from ganger.testing.memory_cluster import MemoryCluster
from ganger.testing.plugins import assert_same_answers
from ganger.testing.policy import assert_policy_holds
from ganger.testing.strategies import SOME_CONTESTS
from support.commands.forking import search_path
from support.objects import planted_faults as faults
from support.paths import REPO, TESTS
from support.suite.rounds import rounds

NODES = [node(f"n{number}", cpu="2") for number in range(6)]
UNSHRUNK = settings(SETTINGS, phases=[Phase.generate])


@pytest.fixture(autouse=True)
def failed_logs(tmp_path, monkeypatch):
    monkeypatch.setenv(FOLDER_VARIABLE, str(tmp_path / "failed logs"))


@pytest.fixture(scope="module")
def processes():
    with Processes(("1", "2")) as started:
        yield started


@pytest.fixture
def everywhere(tmp_path, monkeypatch):
    """Plants a fault in each process that is started afterwards."""

    def plant(call):
        imports = "import operator, time\nfrom support.objects.planted_faults import *\n"
        (tmp_path / "sitecustomize.py").write_text(imports + call)
        monkeypatch.syspath_prepend(tmp_path)
        monkeypatch.setenv("PYTHONPATH", os.pathsep.join(map(str, (tmp_path, TESTS, REPO))))

    return plant


def scheduled_log(score=None):
    """Position 7 adds the Pod `a`, and 9 the Pod `b`, which fits nowhere. With a score, each is one later."""
    cluster = MemoryCluster(*NODES)
    if score is not None:
        install(score())
        cluster.configure(faults.config_with(score))
    cluster.apply([pod("a", cpu="1"), pod("passing"), pod("b", cpu="3")])
    return Lines(lines_of(cluster.decide()))


def failure_of(check, *arguments, **options):
    with pytest.raises(DifferenceFound) as raised:
        check(*arguments, **options)
    return raised.value


def place_of(failure):
    return failure.difference.position, failure.difference.unequal.field


def output_of(failure):
    """Run the command of the failure in a shell, and return its output."""
    assert failure.command in str(failure)
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}:{search_path()}"}
    done = subprocess.run(
        failure.command, shell=True, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stdout


def run_machine(store, *, score=None, number=0, processes=None, machine=ClusterMachine):
    class WithScore(machine):
        configuration: ClassVar = score and faults.config_with(score)

    if score is not None:
        install(score())
    factory = seed(number)(lambda: WithScore(store, processes=processes))
    run_state_machine_as_test(factory, settings=UNSHRUNK)


# The four faults


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("score", [faults.RandomScore, faults.UnseededScore])
@pytest.mark.parametrize("number", range(rounds(1, full=10)))
def test_state_machine_detects_a_random_score_plugin(sqlite_store, score, number):
    with pytest.raises((DifferenceFound, ExceptionGroup)) as raised:  # Hypothesis wraps a flaky failure
        run_machine(sqlite_store, score=score, number=number)
    failure = getattr(raised.value, "exceptions", [raised.value])[0]
    assert failure.difference.unequal.field.endswith("node")
    assert f"--plugin support.objects.planted_faults:{score.name}" in failure.command


@pytest.mark.slow
def test_state_machine_detects_score_that_is_random_only_in_later_runs(sqlite_store, monkeypatch):
    runs = count(1)

    class Later(ClusterMachine):
        def __init__(self, store, *, processes):
            if next(runs) == rounds(2, full=3):
                monkeypatch.setattr(faults.SoundScore, "rate", faults.RandomScore.rate)
            super().__init__(store, processes=processes)

        @initialize(contest=just(Apply(SOME_CONTESTS[0])), data=data())
        def begin(self, contest, data):
            super().begin(contest, data)

    failure = failure_of(run_machine, sqlite_store, score=faults.SoundScore, machine=Later)
    assert failure.difference.unequal.field.endswith("node")


@pytest.mark.slow
def test_state_machine_passes_with_deterministic_score_and_leaves_it_enabled(sqlite_store, processes):
    class Kept(ClusterMachine):
        @invariant()
        def the_score_is_enabled(self):
            self.act([ConfigureScheduler(configuration())])
            assert self.state.config.added_plugins == {"SoundScore"}

    install(faults.SoundScore())
    Kept.configuration = faults.config_with(faults.SoundScore)
    small = settings(UNSHRUNK, max_examples=rounds(1, full=2), stateful_step_count=4)
    run_state_machine_as_test(lambda: Kept(sqlite_store, processes=processes), settings=small)


@pytest.mark.slow
def test_clock_read_in_reducer_is_detected_at_its_event_even_for_deleted_pod(monkeypatch, everywhere):
    cluster = MemoryCluster(*NODES, pod("a"))
    cluster.delete("Pod", "default/a")
    faults.clock_in_the_reducer(monkeypatch.setitem)
    failure = failure_of(assert_folds_alike, Lines(lines_of(cluster)))
    assert place_of(failure) == (7, "pods['default/a'].created_us")
    _, first, second = failure.difference.unequal
    assert first < second
    assert all(
        str(each) in str(failure) for each in (first, second, "6 Nodes created", "Pod default/a created")
    )
    everywhere("clock_in_the_reducer(operator.setitem)")
    assert "pods['default/a'].created_us" in output_of(failure)


def test_state_machine_detects_reducer_that_reads_the_clock(sqlite_store, monkeypatch):
    faults.clock_in_the_reducer(monkeypatch.setitem)
    failure = failure_of(run_machine, sqlite_store)
    assert failure.difference.unequal.field == "pods['default/small-0'].created_us"
    printed = "\n".join(failure.__notes__)
    assert "Pod small-0 (cpu 250m)" in printed
    assert "apiVersion" not in printed


@pytest.mark.slow
def test_process_comparison_detects_reducer_that_reads_the_current_day(everywhere):
    everywhere("clock_in_the_reducer(operator.setitem, lambda: int(time.time() // 86400))")
    with Processes(("0", "0")) as both:
        assert place_of(failure_of(both.assert_agree, scheduled_log())) == (7, "pods['default/a'].created_us")


@pytest.mark.slow
def test_process_comparison_detects_node_choice_by_hash_order(processes):
    log = scheduled_log(faults.FirstOfSet)
    assert_deterministic(log)  # one process has one order
    failure = failure_of(assert_deterministic, log, processes)
    assert place_of(failure) == (12, "node")
    assert failure.difference.sides[1].startswith("PYTHONHASHSEED=")
    assert "is different when repeated" in output_of(failure)


@pytest.mark.slow
def test_state_machine_detects_node_choice_by_hash_order(sqlite_store, processes):
    failure = failure_of(run_machine, sqlite_store, score=faults.FirstOfSet, processes=processes)
    assert failure.difference.unequal.field == "node"


@pytest.mark.slow
def test_process_comparison_locates_first_event_that_depends_on_hash_order(everywhere):
    everywhere("hash_order_in_the_reducer(operator.setitem)")
    with Processes(("1", "2")) as both:
        failure = failure_of(both.assert_agree, scheduled_log())
        position, field = place_of(failure)
        assert field == "nodes (the order of its keys)"
        assert (
            len(
                set(both.result_hashes(Lines([each.line for each in scheduled_log().stored[: position - 1]])))
            )
            == 1
        )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("shared", "place"),
    [
        ("node_records", (1, "node_records.n0")),
        ("bound_priorities", (11, "bound_priorities[0]")),  # an index, which no snapshot has
    ],
)
def test_determinism_check_detects_state_field_shared_between_forks(shared, place, monkeypatch, everywhere):
    log = scheduled_log()
    faults.shared_by_forks(monkeypatch.setattr, shared)
    failure = failure_of(assert_deterministic, log)
    assert (place_of(failure), failure.difference.unequal.first) == (place, MISSING)
    everywhere(f"shared_by_forks(setattr, {shared!r})")
    assert place[1] in output_of(failure)


def test_field_shared_between_forks_is_located_at_its_event_in_a_long_log(monkeypatch):
    log = scheduled_log()
    monkeypatch.setattr(folds, "_MAX_FORKS", 2)
    faults.shared_by_forks(monkeypatch.setattr, "bound_priorities")
    assert place_of(failure_of(assert_folds_alike, log)) == (11, "bound_priorities[0]")


def test_state_machine_detects_state_field_shared_between_forks(sqlite_store, monkeypatch):
    faults.shared_by_forks(monkeypatch.setattr, "bound_priorities")
    assert failure_of(run_machine, sqlite_store).difference.unequal.field == "bound_priorities[0]"


# Faults in rare states


def field_found_by_machine(store, number=0):
    with pytest.raises(DifferenceFound) as raised:
        run_state_machine_as_test(
            seed(number)(lambda: ClusterMachine(store)),
            settings=settings(UNSHRUNK, report_multiple_bugs=False),
        )
    return raised.value.difference.unequal.field


@pytest.mark.slow
@pytest.mark.parametrize("number", range(rounds(1, full=10)))
def test_state_machine_detects_a_clock_in_the_absence_of_a_node(sqlite_store, monkeypatch, number):
    faults.clock_in_node_absence(monkeypatch.setattr)
    assert field_found_by_machine(sqlite_store, number).startswith("absent")


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize(
    ("event_type", "field"), [(ev.PodAssumed, "assumed"), (ev.PodStuck, "due_us"), (ev.NodesHeld, "holds")]
)
def test_state_machine_detects_a_clock_in_a_rare_event(sqlite_store, monkeypatch, event_type, field):
    faults.clock_as_time_of(monkeypatch.setitem, event_type)
    assert field in field_found_by_machine(sqlite_store)


@pytest.mark.slow(ci_one_in=16)
@pytest.mark.parametrize(
    "field",
    """deleting_groups absent assumed evicted gpu.holds nominated budgets gpu.terminating gpu.in_use
    gpu.setbacks.stuck gpu.setbacks.preemptions gpu.setbacks.holds nodes.pods_on_nodes.namespaces
    gpu.turns gpu.vacancies""".split(),
)
def test_state_machine_detects_a_snapshot_that_loses_a_field(sqlite_store, monkeypatch, field):
    faults.snapshot_loses(monkeypatch.setattr, field)
    assert field.rpartition(".")[2] in field_found_by_machine(sqlite_store)


# The other failures


def test_fold_that_depends_on_chunk_size_is_detected_at_its_event(monkeypatch):
    def fold(state, events):
        state = reducer.fold(state, events)
        state.at += len(events) > 2
        return state

    monkeypatch.setattr(folds, "fold", fold)
    failure = failure_of(assert_folds_alike, scheduled_log(), (5,))
    assert (place_of(failure), failure.difference.sides[1]) == ((3, "at"), "folded 5 at once")
    assert "--pieces 5" in failure.command


def without_queue(body):
    state = decode_state(body)
    state.queue = Queue()
    return state


def test_fold_and_decision_checks_detect_snapshot_that_loses_the_queue(monkeypatch):
    monkeypatch.setattr(folds, "decode_state", without_queue)
    assert place_of(failure_of(assert_folds_alike, scheduled_log())) == (1, "last_changes[1]")
    monkeypatch.setattr(decisions, "decode_state", without_queue)
    assert place_of(failure_of(assert_decides_alike, scheduled_log())) == (9, "events[0]")


def test_decision_check_detects_decide_that_mutates_the_state(monkeypatch):
    monkeypatch.setattr(decisions, "decide", lambda state, _: state.priority_classes.clear())
    failure = failure_of(assert_decides_alike, Lines(lines_of(MemoryCluster(priority_class("high", 5)))))
    assert place_of(failure) == (1, "priority_classes.high")


def moved_to_another_node(lines):
    assert b'"node":"n0"' in lines[10]
    return [*lines[:10], lines[10].replace(b'n0"', b'n5"')]


@pytest.mark.slow
def test_ganger_replay_shows_a_decision_that_differs():
    failure = failure_of(
        assert_replays, Lines(moved_to_another_node([e.line for e in scheduled_log().stored]))
    )
    assert failure.difference.unequal == ("node", "n5", "n0")
    assert failure.command.startswith("ganger replay ")
    assert "position 11" in output_of(failure)
    assert "came out differently" in output_of(failure)
    assert failure_of(assert_replays, str(failure.log)).log == failure.log


@pytest.mark.parametrize("check", [assert_replays, assert_decides_alike])
def test_a_check_that_could_repeat_no_decision_fails(check):
    lines = lines_of(MemoryCluster(node("n"), pod("a")).decide())
    of_later_rules = [re.sub(rb", rules \d+", b", rules 9999", each) for each in lines]
    assert of_later_rules != lines
    with pytest.raises(AssertionError, match="None of the decisions"):
        check(Lines(of_later_rules))


def test_determinism_check_accepts_pruned_log_and_saves_its_start_on_failure(
    sqlite_store, processes, monkeypatch
):
    machine = ClusterMachine(sqlite_store)
    machine.apply(NODES)
    machine.apply([pod("a")])
    machine.settle()
    prune(machine.cluster, len(NODES))
    assert_deterministic(StoredLog(machine.cluster.log), processes)
    faults.clock_in_the_reducer(monkeypatch.setitem)
    failure = failure_of(assert_deterministic, StoredLog(machine.cluster.log))
    assert place_of(failure) == (7, "pods['default/a'].created_us")
    assert replay(ArchivedLog(failure.log)).begins_after == len(NODES)


@pytest.mark.slow
def test_policy_check_reports_eviction_of_a_victim_with_equal_priority():
    cluster = MemoryCluster(priority_class("high", 5), node("n", cpu="1"), pod("low", cpu="1", node="n"))
    cluster.configure(configuration(ganger={"policy": "gpu"}))
    cluster.apply([pod("urgent", cpu="1", priorityClassName="high")])
    events = list(cluster.decide().events)
    assert_policy_holds(events)
    assert_replays(log_from_events(events))
    lowered = bytes(events[4].payload.object).replace(b'"priority":5', b'"priority":0')
    events[4] = replace(
        events[4], payload=replace(events[4].payload, object=type(events[4].payload.object)(lowered))
    )
    failure = failure_of(assert_policy_holds, events)
    assert isinstance(events[failure.difference.position - 1].payload, ev.PodEvicted)
    assert failure.difference.unequal == ("the victim's priority", 0, "at most -1")
    assert "the victim's priority" in output_of(failure)


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize(
    ("plugin", "field", "side"),
    [
        (faults.UnseededScore, "rate.n", "asked again"),
        (faults.FirstOfSet, "rate.n", "PYTHONHASHSEED="),
        (faults.TwoMinds, "refused.n0", "by rules_out"),
    ],
)
def test_plugin_check_reports_plugin_that_gives_inconsistent_answers(plugin, field, side):
    failure = failure_of(assert_same_answers, plugin, NODES, [pod("a")])
    assert (failure.difference.position, failure.difference.sides[1][: len(side)]) == (7, side)
    assert failure.difference.unequal.field.startswith(field)
    assert f"Plugin {plugin.name} gives two answers for Pod default/a" in output_of(failure)


def test_process_comparison_rejects_plugin_that_cannot_be_imported(processes):
    class Local(faults.SoundScore):
        name = "Local"

    with pytest.raises(GangerError, match="define it at the top of a module"):
        processes.assert_agree(scheduled_log(Local))


def test_failure_of_custom_invariant_reports_the_steps_and_saved_log(sqlite_store):
    class Strict(ClusterMachine):
        @invariant()
        def nothing_is_bound(self):
            assert not any(each.node for each in self.state.pods.values())

    with pytest.raises(AssertionError) as raised:
        run_machine(sqlite_store, machine=Strict)
    (note,) = (each for each in raised.value.__notes__ if each.startswith("The steps"))
    assert "Pod default/small-0 bound to" in note
    assert replay(ArchivedLog(note.rpartition("The log is in ")[2].removesuffix("."))).same


def test_steps_end_at_the_failure_although_own_rules_go_on(sqlite_store):
    class Growing(ClusterMachine):
        @invariant()
        def nothing_is_bound(self):
            assert not any(each.node for each in self.state.pods.values())

        def check_invariants(self, *arguments, **options):
            super().check_invariants(*arguments, **options)
            if any(each.node for each in self.state.pods.values()):
                self.cluster.apply([node("too-late")])

    with pytest.raises(AssertionError) as raised:
        run_machine(sqlite_store, machine=Growing)
    (note,) = (each for each in raised.value.__notes__ if each.startswith("The steps"))
    assert " bound to " in note
    assert "too-late" not in note


@pytest.mark.slow
def test_state_machine_reports_schedulable_pod_that_misses_its_retry(tmp_path, monkeypatch):
    with closing(open_store(tmp_path / "machine.db", create=True)) as store:
        machine = ClusterMachine(store)
        machine.apply([node("small", cpu="1"), pod("a", cpu="2")])
        machine.settle()
        monkeypatch.setattr(type(machine.state.queue), "is_woken", lambda *_: False)
        machine.apply([node("large")])
        failure = failure_of(machine.no_retry_is_missed)
    assert failure.difference.unequal[1:] == ("waits for a change", "Pod default/a bound to large")
    assert "Pod default/a" in output_of(failure)


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("words", [["missing.jsonl"], ["--plugin", "no:Such", "x"], ["--pieces", "0", "x"]])
def test_testing_cli_exits_2_without_traceback_on_bad_input(words):
    command = [sys.executable, "-m", "ganger.testing", *words]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, "error: " in done.stderr, "Traceback" in done.stderr) == (2, True, False)
