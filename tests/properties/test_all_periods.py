"""Pages that are read at any moments, with any limit, and joined by their cursors, equal the jobs' lives."""

from contextlib import closing
from random import Random

import pytest

import ganger
from ganger.audit.all_periods import pages
from ganger.audit.all_periods.pages import (
    BEGINNING,
    PeriodFilter,
    cursor_of_place,
    list_periods,
    place_of_cursor,
)
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.domain import events as ev
from ganger.domain.kube.times import LATEST
from ganger.history.times.moments import Moment
from support.paths import DATA
from support.questions.lives import life_in_story
from support.running.whole_node_jobs import Recorded, Scheduled, play
from support.stores.empty_store import open_new_store
from support.stores.kept_results import without_kept_results
from support.suite.rounds import rounds


class Follower:
    """Reads a page now and then, while the time of a world passes. Its server is often a new one."""

    def __init__(self, world, random):
        self.items = []
        self._cluster, self._random, self._wait = world.cluster, random, world.wait
        self._shared = SharedPeriodList(world.cluster)
        self._cursor = None
        world.wait = self._wait_and_read

    def _wait_and_read(self, seconds):
        pause = self._random.choice([0, 1, 3, 10, 100])
        for part in (pause, seconds - pause):
            self._wait(part)
            if self._random.random() < 0.6:
                self.read_page()

    def read_page(self):
        if self._random.random() < 0.2:
            self._shared = SharedPeriodList(self._cluster)
        log = self._cluster.log
        after = place_of_cursor(log, self._cursor) if self._cursor else BEGINNING
        limit = self._random.choice([1, 2, 100])
        page, place = list_periods(self._shared, PeriodFilter(), after, limit)
        self.items += page.items
        self._cursor = cursor_of_place(log, place)
        return page


class CloseFollowers:
    """Two readers of one server, of which one lags. Each page must be that of a new server, in all fields."""

    def __init__(self, world, random):
        self.items = 0
        self._cluster, self._random, self._wait = world.cluster, random, world.wait
        self._shared = SharedPeriodList(world.cluster)
        self._places = [BEGINNING, BEGINNING]
        world.wait = self._wait_and_read

    def _wait_and_read(self, _):
        for _ in range(self._random.randint(1, 2)):
            self._wait(self._random.choice([0, 1, 2, 4, 8, 8, 70, 400]))
            self._read_page(0)
            if self._random.random() < 0.2:
                self._read_page(1)

    def _read_page(self, reader):
        after = self._places[reader]
        read = list_periods(self._shared, PeriodFilter(), after)
        with without_kept_results():
            assert read == list_periods(SharedPeriodList(self._cluster), PeriodFilter(), after)
        self._places[reader] = read.place
        self.items += len(read.page.items)


def jobs_in(cluster):
    for event in cluster.read_all_events():
        if isinstance(event.payload, ev.PodGroupAdded):
            yield f"PodGroup/{event.payload.key}"
        elif isinstance(event.payload, ev.PodAdded) and event.payload.group is None:
            yield f"Pod/{event.payload.key}"


def final_facts(item):
    period = item.period
    cause = period and period.cause and (period.cause.code, period.cause.outlook)
    return item.position, item.time, item.job, item.uid, item.state, cause


each_world = pytest.mark.parametrize(
    ("kind", "policy"),
    [(Scheduled, "kube-scheduler"), (Scheduled, "gpu"), (Recorded, None)],
    ids=["kube-scheduler", "gpu", "record"],
)


@pytest.mark.parametrize("seed", range(rounds(1, ci=2, full=100)))
@each_world
def test_list_that_goes_on_equals_a_new_list(tmp_path, kind, policy, seed):
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = kind(store, policy)
        followers = CloseFollowers(world, Random(seed))
        play(world, Random(seed), steps=12)
        assert followers.items > 4


@pytest.mark.parametrize("seed", range(rounds(2, ci=4, full=100)))
@each_world
def test_joined_pages_equal_the_lives(tmp_path, monkeypatch, kind, policy, seed):
    monkeypatch.setattr(pages, "_POSITIONS_AT_ONCE", 25)
    with closing(open_new_store(tmp_path / "log.db")) as store:
        world = kind(store, policy)
        follower = Follower(world, Random(seed))
        play(world, Random(seed), steps=12)
        world.wait(60)
        while follower.read_page().next is not None:
            pass

        with without_kept_results():
            whole = list_periods(SharedPeriodList(world.cluster), PeriodFilter()).page.items

        assert list(map(final_facts, follower.items)) == list(map(final_facts, whole))
        assert [each.position for each in whole] == sorted(each.position for each in whole)
        assert {each.job for each in whole} == set(jobs_in(world.cluster))
        for job in jobs_in(world.cluster):
            life = life_in_story(world.cluster, job)
            own = [each for each in whole if each.job == job]
            has_ended = life.state not in ("waiting", "running")
            assert [each.period for each in own] == [*life.periods, *[None] * has_ended]
            assert own[-1].state == life.state


def test_examination_after_another_jobs_turn_does_not_depend_on_the_other_waits(tmp_path, monkeypatch):
    test_joined_pages_equal_the_lives(tmp_path, monkeypatch, Scheduled, "kube-scheduler", seed=8)


@pytest.mark.parametrize("name", ["late", "gap"])
def test_new_list_goes_on_from_any_place_of_a_real_record(name):
    with ganger.open(DATA / f"lives/{name}.jsonl.zst") as opened:
        whole = opened.periods().items
        stories = {job: opened.story(job).life for job in sorted({each.job for each in whole})[::4]}
        with opened._locked_backend() as questions:
            shared = SharedPeriodList(questions.cluster, is_complete=True)
            after = whole[len(whole) * 2 // 3].position
            rest = list_periods(shared, PeriodFilter(wide=True), Moment(after, LATEST)).page.items

    assert rest == tuple(each for each in whole if each.position > after)
    for job, life in stories.items():
        own = [each for each in whole if each.job == job]
        assert tuple(each.period for each in own if each.period and each.uid == own[-1].uid) == life.periods
        assert own[-1].state == life.state
