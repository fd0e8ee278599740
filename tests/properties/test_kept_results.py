"""No answer depends on the kept results, whatever has happened to them or to the log."""

from contextlib import closing
from functools import partial
from random import Random
from unittest.mock import patch

import pytest
from sqlalchemy import delete, func, insert, select, update

from ganger.audit import kept_results
from ganger.audit.all_periods.pages import PeriodFilter, list_periods
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.periods import examination
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.store.tables import examinations
from ganger.worker.cluster_view import ClusterView
from support.objects.build import node, pod
from support.questions.lives import life_in_story
from support.running import whole_node_jobs
from support.running.advising import Advising, refused
from support.running.whole_node_jobs import Recorded, Scheduled, play
from support.stores.empty_store import open_new_store
from support.stores.kept_results import without_kept_results
from support.suite.rounds import rounds

each_world = pytest.mark.parametrize(
    ("kind", "policy"),
    [(Scheduled, "kube-scheduler"), (Scheduled, "gpu"), (Recorded, None)],
    ids=["kube-scheduler", "gpu", "record"],
)


def new_process(world):
    return ClusterView.open(world.cluster.log.store, "default", clock=world.clock)


def rejections(cluster, by=None):
    return find_rejections(cluster, RejectionFilter(), by=by, examiner=WaitExaminer(cluster))


def answers(cluster):
    periods = list_periods(SharedPeriodList(cluster, is_complete=True), PeriodFilter()).page
    stories = [life_in_story(cluster, each.job) for each in periods.items[-1:]]
    return rejections(cluster), rejections(cluster, "job"), periods, stories


def assert_answers_are_fresh(world):
    with without_kept_results():
        fresh = answers(new_process(world))
    assert answers(new_process(world)) == fresh
    assert answers(world.cluster) == fresh
    return fresh


def larger_node(usual, name, **options):
    """Return a node whose further GPU starts no job, but changes the figures of each cause."""
    made = usual(name, **options)
    made["status"]["allocatable"]["nvidia.com/gpu"] = "9"
    return made


def rows_of(store):
    with store.read_transaction() as connection:
        return [each._asdict() for each in connection.execute(select(examinations))]


def lose_or_damage_some_rows(store, random):
    with store.write_transaction() as connection:
        for row in connection.execute(select(examinations)).all():
            own, chance = examinations.c.key == row.key, random.random()
            if chance < 0.1:
                connection.execute(delete(examinations).where(own))
            elif chance < 0.2:
                connection.execute(update(examinations).where(own).values(body=row.body[:-1]))


@pytest.mark.parametrize("seed", range(rounds(1, ci=2, full=60)))
@each_world
def test_growing_log_with_a_partly_lost_cache_and_a_prune(tmp_path, kind, policy, seed):
    random = Random(seed)
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = kind(store, policy)
        wait = world.wait

        def wait_and_ask(seconds):
            pause = random.choice([0, 1, 3, 10])
            for part in (pause, seconds - pause):
                wait(part)
                if random.random() < 0.3:
                    assert_answers_are_fresh(world)
                    lose_or_damage_some_rows(store, random)

        world.wait = wait_and_ask
        play(world, Random(seed), steps=8)
        assert_answers_are_fresh(world)
        assert rows_of(store)

        prune(world.cluster, world.cluster.position // 2)
        assert_answers_are_fresh(world)


@pytest.mark.parametrize("seed", range(rounds(1, ci=2, full=30)))
@each_world
def test_results_of_another_history_are_not_used(tmp_path, monkeypatch, kind, policy, seed):
    """A store that went back and then went on can have the same jobs, positions and times, on other nodes."""
    with (
        closing(open_new_store(tmp_path / "a.db")) as lost,
        closing(open_new_store(tmp_path / "b.db")) as store,
    ):
        before = kind(lost, policy)
        play(before, Random(seed), steps=8)
        answers(before.cluster)
        monkeypatch.setattr(whole_node_jobs, "gpu_node", partial(larger_node, whole_node_jobs.gpu_node))
        world = kind(store, policy)
        play(world, Random(seed), steps=8)
        with store.write_transaction() as connection:
            connection.execute(insert(examinations), rows_of(lost))

        assert_answers_are_fresh(world)


@each_world
def test_results_of_another_release_are_replaced(tmp_path, kind, policy):
    examine = examination.examine
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = kind(store, policy)
        play(world, Random(1), steps=8)
        with (
            patch.object(kept_results, "code_digest", return_value=b"another release"),
            patch.object(examination, "examine", lambda case: examine(case)._replace(detail=("outdated",))),
        ):
            assert "outdated" in repr(answers(new_process(world)))
        count = len(rows_of(store))

        assert "outdated" not in repr(assert_answers_are_fresh(world))
        assert len(rows_of(store)) == count


def test_new_process_examines_nothing_again(store):
    world = Scheduled(store, "gpu")
    play(world, Random(1), steps=8)
    first = answers(new_process(world))

    with patch.object(examination, "examine", side_effect=AssertionError):
        assert answers(new_process(world)) == first

    assert any(each.cause for each in first[0].items)
    prune(world.cluster, world.cluster.position // 2)
    with store.read_transaction() as connection:
        assert connection.scalar(select(func.count()).select_from(examinations)) == 0


def test_cause_of_a_rejection_is_not_kept_before_it_is_final(sqlite_store):
    """A recorder can see a verdict just before the change that has led to it."""
    record = Advising(sqlite_store, node("n1", cpu="8"))
    record.see(pod("big", cpu="4"), after_us=600 * SECOND)
    record.see(refused(pod("big", cpu="4")), after_us=SECOND // 10)
    early = rejections(record.cluster).items

    record.see(node("n1", cpu="2"), after_us=SECOND // 10)

    late = assert_answers_are_fresh(record)[0].items
    assert early[0].cause.code != late[0].cause.code
