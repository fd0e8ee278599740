"""The next runs behind the metrics are tested in short rounds, and keep their result in between."""

import math
import sys

import pytest

from ganger.counterfactuals import search_budget
from ganger.domain.interruption import check_for_interrupt
from ganger.domain.state.state import State
from ganger.store.errors import StoreUnavailable
from ganger.testing.manifests import node, pod
from ganger.why.next_runs import cron_jobs
from ganger.why.waiting import next_run_rounds
from ganger.why.waiting.next_run_rounds import NextRunRounds
from support.objects.submitted_jobs import cron_job_of, job, quota
from support.running.changing_cluster import ChangingCluster

POOL = node("gpu", gpu=8)
NIGHTLY = cron_job_of(job(1, 8), "nightly")
NO_ROOM = "scheduling.room"
WHOLE_PASS = math.inf
SHORTEST = 0


@pytest.fixture
def world(sqlite_store):
    return ChangingCluster(sqlite_store, node("system"), POOL)


@pytest.fixture
def rounds(world):
    return NextRunRounds(world.cluster)


@pytest.fixture
def tested(monkeypatch):
    """Return the names of the CronJobs in the order of their tests."""
    names, judge = [], cron_jobs.judge_next_run

    def note_and_judge(case, ref):
        names.append(ref.name)
        return judge(case, ref)

    monkeypatch.setattr(cron_jobs, "judge_next_run", note_and_judge)
    return names


def after_round(rounds, cpu_s=WHOLE_PASS):
    """Return the cause of each blocked run by the CronJob's name, and the number of untested runs."""
    rounds.run_round(cpu_s)
    known = rounds.known_runs()
    return {ref.name: code for ref, code in known.blocked.items()}, known.untested


def cron_jobs_named(names, gpus=8):
    return [cron_job_of(job(1, gpus), name) for name in names]


def test_a_run_is_blocked_while_its_pool_is_gone(world, rounds):
    world.put(NIGHTLY)
    assert after_round(rounds) == ({}, 0)
    world.put(node("gpu", gpu=8, unschedulable=True))
    assert after_round(rounds) == ({"nightly": NO_ROOM}, 0)
    world.delete(POOL)
    assert after_round(rounds) == ({"nightly": "scheduling.resourceAbsent"}, 0)
    world.put(POOL)
    assert after_round(rounds) == ({}, 0)


def test_a_run_has_the_cause_that_blocks_it(world, rounds):
    world.put(NIGHTLY, quota("requests.nvidia.com/gpu", "4"))
    assert after_round(rounds) == ({"nightly": "creation.quotaExceeded"}, 0)


@pytest.mark.parametrize(("restart", "blocked"), [("Never", {}), ("Always", {"nightly": NO_ROOM})])
def test_a_run_that_only_has_to_wait_is_not_blocked(world, rounds, restart, blocked):
    world.put(
        NIGHTLY, pod("user", gpu=8, node="gpu", restartPolicy=restart) | {"status": {"phase": "Running"}}
    )
    assert after_round(rounds) == (blocked, 0)


def test_short_rounds_reach_each_cron_job_before_any_is_tested_again(world, rounds, tested):
    world.put(*cron_jobs_named("abc"))
    began = world.clock.now()
    progress = []
    for _ in range(6):
        _, untested = after_round(rounds, SHORTEST)
        progress.append((untested, rounds.known_runs().tested_at))
        world.wait(1)
    assert tested == [*"abcabc"]
    assert progress == [(2, 0), (1, 0), (0, began), (0, began), (0, began), (0, began + 3)]


def test_a_new_cron_job_is_tested_first(world, rounds, tested):
    world.put(*cron_jobs_named("abc"))
    after_round(rounds)
    after_round(rounds, SHORTEST)
    world.put(*cron_jobs_named("z"))
    assert after_round(rounds, SHORTEST) == ({}, 0)
    assert tested == [*"abcaz"]


def test_a_round_tests_no_cron_job_twice(world, rounds, tested):
    world.put(*cron_jobs_named("a"), *cron_jobs_named("b", gpus=16))
    after_round(rounds)
    after_round(rounds)
    assert tested == [*"abba"]


def test_blocked_runs_keep_their_result_and_take_turns_beside_the_pass(world, rounds, tested):
    world.put(*cron_jobs_named("abcd"), *cron_jobs_named("xyz", gpus=16))
    after_round(rounds)
    tested.clear()
    for _ in range(4):
        assert after_round(rounds, SHORTEST) == (dict.fromkeys("xyz", NO_ROOM), 0)
    assert tested == [*"xaybzcxd"]
    assert rounds.known_runs().tested_at == world.clock.now()


@pytest.mark.parametrize("end", ["deleted", "suspended", "replaced"])
def test_a_result_goes_with_its_cron_job_without_a_test(world, rounds, tested, end):
    world.put(*cron_jobs_named("abc", gpus=16), last := cron_job_of(job(1, 16), "last"))
    after_round(rounds)
    if end == "suspended":
        world.put(cron_job_of(job(1, 16), "last", suspend=True))
    else:
        world.delete(last)
    if end == "replaced":
        world.put(*cron_jobs_named("d"), last)
    tested.clear()
    blocked, untested = after_round(rounds, SHORTEST)
    assert "last" not in [*tested, *blocked]
    assert untested == (end == "replaced")


def test_the_result_of_the_only_cron_job_goes_with_it(world, rounds):
    world.put(large := cron_job_of(job(1, 16), "large"))
    after_round(rounds)
    world.delete(large)
    assert after_round(rounds) == ({}, 0)


def test_a_run_in_doubt_is_untested(world, rounds):
    world.put(cron_job_of(job(1, 8, schedulerName="never-seen"), "nightly"))
    assert after_round(rounds) == ({}, 1)
    assert rounds.known_runs().tested_at == world.clock.now()


def test_a_failed_test_leaves_only_its_own_run_untested(world, rounds, monkeypatch, caplog):
    world.put(*cron_jobs_named("a"), *cron_jobs_named("b", gpus=16))
    assert after_round(rounds) == ({"b": NO_ROOM}, 0)
    judge = cron_jobs.judge_next_run
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (Exception,))
    monkeypatch.setattr(cron_jobs, "judge_next_run", lambda case, ref: {"b": judge}[ref.name](case, ref))
    assert after_round(rounds) == ({"b": NO_ROOM}, 1)
    assert "the check of CronJob/default/a failed: KeyError" in caplog.text


def test_slow_selectors_yield_and_leave_the_run_untested_at_their_limit(world, rounds, monkeypatch, caplog):
    pauses = []

    def evaluate_selectors_for_ever(*_):
        while True:
            check_for_interrupt()

    def pause():
        pauses.append(None)
        if len(pauses) == 5:
            monkeypatch.setattr(next_run_rounds, "_MAX_TEST_CPU_S", 0)

    world.put(NIGHTLY)
    monkeypatch.setattr(cron_jobs, "judge_next_run", evaluate_selectors_for_ever)
    rounds.run_round(WHOLE_PASS, pause)
    assert (len(pauses), rounds.known_runs().untested) == (5, 1)
    assert "the next run of CronJob/default/nightly was not tested" in caplog.text


def test_an_outage_of_the_store_changes_no_result(world, rounds, monkeypatch):
    def gone(*_):
        raise StoreUnavailable("the store x cannot be reached")

    world.put(*cron_jobs_named("a"), *cron_jobs_named("b", gpus=16))
    after_round(rounds)
    before = rounds.known_runs()
    world.wait(1)
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (Exception,))
    monkeypatch.setattr(cron_jobs, "judge_next_run", gone)
    with pytest.raises(StoreUnavailable):
        rounds.run_round(WHOLE_PASS)
    assert rounds.known_runs() == before


def test_a_cluster_without_cron_jobs_needs_no_copy_and_no_import(world, rounds, monkeypatch):
    monkeypatch.delattr(State, "fork")
    monkeypatch.setitem(sys.modules, cron_jobs.__name__, None)
    assert after_round(rounds) == ({}, 0)
    assert rounds.known_runs().tested_at == world.clock.now()
