"""A search that uses the results of earlier searches gives the answer of a fresh search."""

from contextlib import closing
from random import Random
from unittest.mock import patch

import pytest

from ganger.changes import stuck_jobs
from ganger.changes.listing import list_changes
from ganger.counterfactuals import search_budget
from ganger.domain.events import NotWatched
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.history import stops
from ganger.history.times.moments import Moment
from ganger.testing.manifests import node, pod
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.running.breaking_pools import POOLS, node_of, play
from support.running.changing_cluster import ChangingCluster
from support.stopped_jobs.cluster import PlayedCluster
from support.stopped_jobs.jobs import BatchJob
from support.stores.empty_store import open_new_store
from support.stores.kept_results import without_kept_results
from support.suite.rounds import SIZE, rounds
from support.week.operations import LOSSES, WeekOfOperations
from support.week.script import Week

HOUR_US = 3600 * SECOND
GOOD_NODE = node("a", gpu=8)
TRAIN = pod("train", gpu=8, restartPolicy="Never")


def record_past_wait(store, fault=None):
    """A Pod cannot start for some minutes, and is deleted."""
    record = ChangingCluster(store, GOOD_NODE)
    record.put(node("a", **{"gpu": 8} | (fault or {"unschedulable": True})))
    record.put(TRAIN)
    record.wait(600 * SECOND)
    record.delete(TRAIN)
    return record


def calls_of(owner, name):
    return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


def fresh_changes(*arguments, **question):
    with without_kept_results():
        return list_changes(*arguments, **question)


def count_examinations(cluster, **question):
    """Check the answer, and return how many jobs it has examined."""
    with calls_of(stuck_jobs, "_examine") as examine:
        answer = list_changes(cluster, **question)
    assert answer == fresh_changes(cluster, **question)
    return examine.call_count


def ask_at_random(cluster, random):
    """Ask with a random period, reader and deadline. A whole answer must be that of a fresh search."""
    head = cluster.log.head().position
    start = cluster.log.position_before_start() + 1
    since = random.choice([start, start, random.randint(start, head)])
    until = random.choice([head, head, random.randint(since, head)])
    period = [Moment(each, cluster.event(each).at) for each in (since, until)]
    hidden = random.choice(["\0", "\0", "Node/", "Job/", "Pod/"])
    question = {"with_harmless": True, "sees": lambda subject: not subject.startswith(hidden)}
    steps = iter(range(random.randrange(3000)))
    list_changes(cluster, *period, unwanted=lambda: next(steps, None) is None, **question)
    assert list_changes(cluster, *period, **question) == fresh_changes(cluster, *period, **question)


@pytest.mark.parametrize("seed", range(rounds(1, full=20)))
def test_earlier_questions_readers_and_further_events_change_no_answer(sqlite_store, seed):
    random = Random(seed)
    record = ChangingCluster(sqlite_store, *map(node_of, POOLS))
    for step, _ in enumerate(play(record, random)):
        if step % 4 == 1:
            ask_at_random(record.cluster, random)


@pytest.mark.slow
@pytest.mark.skipif(SIZE != "full", reason="a week takes a minute")
@pytest.mark.parametrize("seed", range(6))
def test_nor_do_they_in_a_week_with_stops_gaps_and_a_prune(sqlite_store, seed):
    random = Random(seed)
    if seed % 2:
        week = Week(sqlite_store, Random(seed))
    else:
        week = WeekOfOperations(sqlite_store, Random(seed), random.sample(LOSSES, k=1))
    settle = week._settle

    def ask():
        cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(week.cluster.now * SECOND))
        ask_at_random(cluster, random)
        return cluster

    def settle_and_ask(*seconds):
        settle(*seconds)
        if random.random() < 0.05:
            ask()

    week._settle = settle_and_ask
    for _ in week.play():
        cluster = ask()
    prune(cluster, random.randrange(1, cluster.position))
    ask()


def test_past_wait_is_examined_once_while_the_period_moves_and_its_operation_ends(sqlite_store):
    record = record_past_wait(sqlite_store)
    assert count_examinations(record.cluster) == 1

    record.wait(HOUR_US)
    record.put(GOOD_NODE)

    assert count_examinations(record.cluster, sees=lambda subject: "Node/" not in subject) == 0
    assert count_examinations(record.cluster) == 0
    (cordon,) = list_changes(record.cluster).operations
    assert cordon.taken_back is not None


def test_another_log_is_examined_anew(sqlite_store, tmp_path):
    count_examinations(record_past_wait(sqlite_store, {"gpu": 7}).cluster)
    with closing(open_new_store(tmp_path / "other.db")) as other:
        assert count_examinations(record_past_wait(other, {"gpu": 6}).cluster) == 1


def test_prune_ends_the_results(sqlite_store):
    cluster = record_past_wait(sqlite_store).cluster
    count_examinations(cluster)
    prune(cluster, 2)
    assert count_examinations(cluster) == 1


@pytest.mark.parametrize(("minutes_ago", "expected"), [(1, 0), (60, 1)])
def test_gap_ends_the_results_after_its_beginning(sqlite_store, minutes_ago, expected):
    record = record_past_wait(sqlite_store)
    count_examinations(record.cluster)
    now = record.clock.now()
    gap = NotWatched(
        cause="stopped", kinds=("pods",), lost=True, since=now - minutes_ago * 60 * SECOND, until=now
    )
    record.cluster.append_observed([gap])
    assert count_examinations(record.cluster) == expected


@pytest.mark.parametrize("step", ["_examine", "_blame"])
def test_result_of_an_error_is_not_kept(sqlite_store, monkeypatch, step):
    cluster = record_past_wait(sqlite_store).cluster
    monkeypatch.setattr(search_budget, "SURVIVED_ERRORS", (ZeroDivisionError,))
    with patch.object(stuck_jobs, step, side_effect=ZeroDivisionError):
        assert list_changes(cluster).unexamined
    assert count_examinations(cluster) == 1


def test_stops_are_read_again_only_after_an_event_of_their_job(sqlite_store):
    played = PlayedCluster(sqlite_store, Random(1), node_count=6)
    job = BatchJob(played, "train")

    def count_readings():
        played.wait(600)
        played.add_node()  # a record ends at its last change
        played.wait(0)
        cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(played.now * SECOND))
        with calls_of(stops._StopReader, "read") as read:
            answer = list_changes(cluster)
        assert answer.any_hurt
        assert answer == fresh_changes(cluster)
        return read.call_count

    played.wait(3600)
    job.lose_member("drained")
    assert [count_readings(), count_readings()] == [1, 0]
    job.lose_member("drained")
    assert [count_readings(), count_readings()] == [1, 0]
