"""The table `job_periods` equals a new computation, also after prunes, failures and changes by hand."""

import sqlite3
from contextlib import closing
from random import Random

import pytest
from sqlalchemy import text

from ganger.audit.all_periods import pages, stored_rows, upkeep
from ganger.audit.all_periods.items import rows_of_items
from ganger.audit.all_periods.pages import PeriodFilter, list_periods
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.all_periods.stored_rows import read_current_rows
from ganger.audit.all_periods.upkeep import update_period_table
from ganger.cli.main import run
from ganger.exporting.retention import prune
from ganger.store import period_table
from ganger.store.engine import open_store
from ganger.store.errors import StoreFull
from ganger.store.period_table import PeriodTable, TableTaken
from ganger.testing.manifests import composite, group_with_pods, node, pod
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster_view import ClusterView
from support.paths import DATA
from support.running.whole_node_jobs import Recorded, Scheduled, play
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

HIDE_EVENTS = """
CREATE TEMP TABLE all_events AS SELECT * FROM events;
CREATE TEMP TABLE all_subjects AS SELECT * FROM subjects;
DELETE FROM events; DELETE FROM subjects; DELETE FROM snapshots; DELETE FROM report_checkpoints;
"""
SHOW_EVENTS = """
INSERT OR IGNORE INTO events SELECT * FROM all_events WHERE position <= {position};
INSERT OR IGNORE INTO subjects SELECT * FROM all_subjects WHERE position <= {position};
UPDATE streams SET (position, hash, at_us) = (SELECT position, hash, at_us FROM events ORDER BY 1 DESC);
"""


def computed_rows(cluster):
    page = list_periods(SharedPeriodList(cluster, is_complete=True), PeriodFilter(wide=True)).page
    return rows_of_items(page.items)


def execute(cluster, statement):
    with cluster.log.store.write_transaction() as connection:
        return connection.execute(text(statement)).rowcount


def count_rows(cluster, table="job_periods"):
    with cluster.log.store.read_transaction() as connection:
        return connection.scalar(text(f"SELECT count(*) FROM {table}"))


class Keeper:
    """Updates the table now and then, while the time of a world passes."""

    def __init__(self, world, random, monkeypatch, mishaps):
        self._cluster, self._random, self._wait = world.cluster, random, world.wait
        self._monkeypatch, self._mishaps = monkeypatch, mishaps
        world.wait = self._wait_and_update

    def _wait_and_update(self, _):
        self._wait(self._random.choice([0, 1, 2, 4, 8, 70, 400]))
        if self._mishaps and self._random.random() < 0.4:
            self._random.choice(self._mishaps)(self)
        if self._random.random() < 0.6:
            self.update()

    def update(self):
        update_period_table(self._cluster)
        assert read_current_rows(self._cluster) == computed_rows(self._cluster)

    def prune(self):
        begins = self._cluster.log.position_before_start()
        if prune(self._cluster, self._cluster.position // 2).base.position > begins:
            assert count_rows(self._cluster) == 0

    def delete_rows(self):
        if execute(self._cluster, "DELETE FROM job_periods WHERE id % 2 = 0"):
            assert read_current_rows(self._cluster) is None

    def delete_progress(self):
        execute(self._cluster, "DELETE FROM job_periods_progress")

    def interrupt(self):
        write, left = period_table._replace_rows, self._random.randint(0, 4)

        def fail_soon(*arguments):
            nonlocal left
            if (left := left - 1) < 0:
                raise StoreFull("the disk is full")
            return write(*arguments)

        with self._monkeypatch.context() as patch:
            patch.setattr(period_table, "_replace_rows", fail_soon)
            try:
                update_period_table(self._cluster)
            except StoreFull:
                assert read_current_rows(self._cluster) in (None, computed_rows(self._cluster))


each_world = pytest.mark.parametrize(
    ("kind", "policy"), [(Scheduled, "gpu"), (Recorded, None)], ids=["scheduled", "record"]
)


@pytest.fixture
def starts(monkeypatch):
    """Has an entry for each time that a table was filled from the start."""
    marks, start_again = [], PeriodTable.start_again

    def noting(table, mark):
        marks.append(mark)
        return start_again(table, mark)

    monkeypatch.setattr(PeriodTable, "start_again", noting)
    return marks


@pytest.fixture
def small_steps(monkeypatch):
    monkeypatch.setattr(pages, "_POSITIONS_AT_ONCE", 25)
    monkeypatch.setattr(period_table, "_ROWS_AT_ONCE", 3)


@pytest.mark.parametrize("seed", range(rounds(1, ci=2, full=100)))
@each_world
@pytest.mark.slow(one_in=2)
@pytest.mark.usefixtures("small_steps")
def test_table_that_goes_on_equals_a_new_list(tmp_path, monkeypatch, starts, kind, policy, seed):
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = kind(store, policy)
        keeper = Keeper(world, Random(seed), monkeypatch, [Keeper.interrupt])
        play(world, Random(seed), steps=10)
        # The random steps may all have been about nodes.
        world.apply(*(pod(f"late-{index}", gpu=8) for index in range(5)))
        world.wait(600)
        world.apply(node("later"))
        keeper.update()

        assert count_rows(world.cluster) > 4
        assert len(starts) == 1


@pytest.mark.parametrize("seed", rounds([0], ci=[0, 1, 43], full=range(100)))  # 43 prunes a preemption
@each_world
@pytest.mark.slow(one_in=2)
@pytest.mark.usefixtures("small_steps")
def test_table_recovers_from_prunes_and_deletions(tmp_path, monkeypatch, starts, kind, policy, seed):
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = kind(store, policy)
        mishaps = [Keeper.prune, Keeper.delete_rows, Keeper.delete_progress, Keeper.interrupt]
        keeper = Keeper(world, Random(seed), monkeypatch, mishaps)
        play(world, Random(seed), steps=10)
        keeper.prune()
        keeper.update()

        assert len(starts) > 1


@pytest.mark.slow
def test_table_goes_on_in_a_real_record_with_services_without_replicas(tmp_path, starts):
    path = tmp_path / "log.db"
    assert run(["--store", str(path), "log", "import", str(DATA / "lives/full.jsonl.zst")]) == 0
    with closing(sqlite3.connect(path, autocommit=True)) as database:
        database.executescript(HIDE_EVENTS)
        for position in (900, 1_100, 1_300, 1_459):
            database.executescript(SHOW_EVENTS.format(position=position))
            with closing(open_store(path, create=False)) as store:
                cluster = ClusterView.open(store, "default", clock=SystemClock())
                update_period_table(cluster)

    with closing(open_store(path, create=False)) as store:
        cluster = ClusterView.open(store, "default", clock=SystemClock())
        rows = read_current_rows(cluster)
        assert rows == computed_rows(cluster)
    assert any(each.activity == "idle" and each.until is None for each in rows)
    assert len(starts) == 1


def test_group_whose_parent_comes_late_gives_its_time_to_the_tree(store, starts):
    world = Scheduled(store, "gpu")
    world.apply(*group_with_pods("part", 1, [1], parent="tree"))
    world.wait(600)
    world.apply(node("other"))
    update_period_table(world.cluster)
    assert {each.name for each in read_current_rows(world.cluster)} == {"part"}

    world.apply(composite("tree", 1))
    world.wait(600)
    update_period_table(world.cluster)

    rows = read_current_rows(world.cluster)
    assert rows == computed_rows(world.cluster)
    assert {each.name for each in rows} == {"tree"}
    assert sum(each.seconds for each in rows) == 1200
    assert len(starts) == 1


@pytest.fixture
def world(store):
    world = Scheduled(store, "gpu")
    play(world, Random(1), steps=3)
    update_period_table(world.cluster)
    assert read_current_rows(world.cluster) == computed_rows(world.cluster)
    return world


def test_an_update_writes_only_lasting_periods(world, monkeypatch):
    before = read_current_rows(world.cluster)
    written, write = [], period_table._replace_rows

    def noting(connection, cluster, old, new):
        written.extend(new.values())
        return write(connection, cluster, old, new)

    monkeypatch.setattr(period_table, "_replace_rows", noting)
    world.clock.advance_to(world.clock.now() + 1)
    assert read_current_rows(world.cluster) is None

    update_period_table(world.cluster)

    assert read_current_rows(world.cluster) == computed_rows(world.cluster)
    assert 0 < len(written) == sum(each.until is None for each in before) < len(before)


def test_a_current_table_is_not_computed_again(world, monkeypatch):
    monkeypatch.delattr(SharedPeriodList, "entries")
    update_period_table(world.cluster)
    assert read_current_rows(world.cluster)


@pytest.mark.parametrize("change", ["seconds = seconds + 1", "blockers = '[\"Pod/a/b\"]'", "id = -id"])
def test_edited_rows_are_not_read(world, change):
    execute(world.cluster, f"UPDATE job_periods SET {change}")
    assert read_current_rows(world.cluster) is None
    assert stored_rows.update_and_read_rows(world.cluster) == computed_rows(world.cluster)


def test_rows_of_other_code_are_not_read(world, monkeypatch):
    for module in (stored_rows, upkeep):
        monkeypatch.setattr(module, "code_digest", lambda: b"another release")
    assert read_current_rows(world.cluster) is None
    assert stored_rows.update_and_read_rows(world.cluster) == computed_rows(world.cluster)


def test_rows_of_a_log_that_was_replaced_are_not_read(tmp_path):
    with closing(open_new_store(tmp_path / "a.db")) as one, closing(open_new_store(tmp_path / "b.db")) as two:
        first, second = Scheduled(one, "gpu"), Scheduled(two, "kube-scheduler")
        play(first, Random(1), steps=4)
        play(second, Random(2), steps=8)
        update_period_table(first.cluster)
        for name in ("job_periods", "job_periods_progress"):
            with one.read_transaction() as source, two.write_transaction() as target:
                rows = [tuple(each) for each in source.exec_driver_sql(f"SELECT * FROM {name}")]
                target.exec_driver_sql(f"INSERT INTO {name} VALUES ({','.join('?' * len(rows[0]))})", rows)

        update_period_table(second.cluster)

        assert read_current_rows(second.cluster) == computed_rows(second.cluster)


@pytest.mark.parametrize("rival", ["writer", "prune"])
def test_an_update_that_was_overtaken_writes_nothing(world, rival):
    cluster, counts = world.cluster, []
    world.wait(60)

    def overtake(*_):
        if not counts:
            if rival == "writer":
                update_period_table(cluster)
            else:
                assert prune(cluster, cluster.position // 2).removed
            counts.append(count_rows(cluster))

    with pytest.raises(TableTaken):
        update_period_table(cluster, give_way=overtake)
    assert counts == [count_rows(cluster)]
