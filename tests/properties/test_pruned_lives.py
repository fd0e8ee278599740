"""A prune moves no step of a job. Where it has removed what a step rests on, the answer says so."""

from contextlib import closing
from random import Random

import pytest

from ganger.audit.all_periods.pages import PeriodFilter, list_periods
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.periods import waits
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.times import SECOND
from ganger.exporting import log_window
from ganger.exporting.retention import prune
from ganger.history.times.moments import Moment
from ganger.report.projection import build_projection
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import group, node, pod
from support.questions.lives import life_in_story
from support.questions.story_world import GANG, World
from support.stores.caching import copy_without_caches
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds
from support.week.script import Week


def steps_of(life):
    """Return when the job began to do something else, and its end. A prune takes the causes of waits."""
    steps = [(each.activity, each.since, each.until) for each in life.periods]
    return [life.state, *joined(steps)]


def joined(steps):
    whole = []
    for activity, since, until in steps:
        if whole and whole[-1][0] == activity:
            since = whole.pop()[1]
        whole.append((activity, since, until))
    return whole


def is_told_as_unknown(life):
    return any("unknown" in each for each in life.notes)


def items_after(cluster, place):
    page = list_periods(SharedPeriodList(cluster, is_complete=True), PeriodFilter(), place).page
    return [(each.job, each.position, each.time, each.state) for each in page.items]


def member(name, seconds):
    manifest = pod(name, cpu="1", group="g", restartPolicy="Never")
    manifest["metadata"]["annotations"] = {"ganger.dev/run-seconds": str(seconds)}
    return manifest


def play_gang_that_succeeds(store):
    """Its times have fractions of seconds, which the timestamps of its objects lack."""
    world = World(store)
    world.clock.advance_to(world.clock.now() + SECOND // 3)
    world.apply(group("g", 2), member("a", 100), member("b", 200), wait=60)
    world.apply(node("n", cpu="2"), wait=1000)
    for name in ("x", "y"):
        world.apply(node(name), wait=60)
    return world


def rows_without_caches(store, path):
    copy_without_caches(store, path)
    with closing(open_store(str(path), create=False, read_only=True)) as copy:
        return build_projection(Cluster.open(copy, "default", clock=VirtualClock(0))).jobs


def test_a_finished_gang_keeps_its_steps_and_a_follower_gets_its_end_once(store):
    world = play_gang_that_succeeds(store)
    cluster = world.cluster
    before = life_in_story(cluster, GANG)
    place = list_periods(SharedPeriodList(cluster), PeriodFilter()).place
    for cut in (cluster.position - 2, cluster.position - 1):
        prune(cluster, cut)
        after = life_in_story(cluster, GANG)
        assert steps_of(after) == steps_of(before)
        assert (after.waited_seconds, after.ran_seconds) == (before.waited_seconds, before.ran_seconds)
        assert not is_told_as_unknown(after)
    world.delete(POD, "a", "b")
    world.delete(POD_GROUP, "g", wait=60)
    assert items_after(cluster, place) == []


def test_a_report_without_its_cache_has_the_steps_of_a_job_from_before_the_cut(sqlite_store, tmp_path):
    world = play_gang_that_succeeds(sqlite_store)
    (before,) = build_projection(world.cluster).jobs
    prune(world.cluster, world.cluster.log.position_at(before.ended - SECOND))
    (after,) = rows_without_caches(sqlite_store, tmp_path / "copy.db")
    assert (after.bound, after.started, after.ended) == (before.bound, before.started, before.ended)


def test_an_end_that_an_earlier_release_has_pruned_is_unknown(store, monkeypatch):
    monkeypatch.setattr(log_window, "step_positions_of_pods", lambda *_: ())
    world = play_gang_that_succeeds(store)
    prune(world.cluster, world.cluster.position)
    life = life_in_story(world.cluster, GANG)
    assert (life.state, life.ran_seconds) == ("succeeded", 0)
    assert is_told_as_unknown(life)
    assert "ran for" not in world.story().summary


def test_a_gang_whose_finished_pods_were_deleted_before_the_cut_keeps_its_success(store):
    world = play_gang_that_succeeds(store)
    world.delete(POD, "a", "b", wait=60)
    world.apply(node("z"), wait=60)
    place = list_periods(SharedPeriodList(world.cluster), PeriodFilter()).place
    prune(world.cluster, world.cluster.position)
    life = life_in_story(world.cluster, GANG)
    assert (life.state, life.waited_seconds) == ("succeeded", 60)
    assert world.story().items
    world.delete(POD_GROUP, "g", wait=60)
    assert items_after(world.cluster, place) == []


def may_have_lost_pods(job, cut):
    """A job that was stopped, or whose Pods came late, looks after a prune like one that has lost Pods."""
    older = [pod for pod in job.pods if pod.created < cut]
    has_lost_pods = any(pod.down < cut and not pod.has_succeeded for pod in older)
    has_late_pods = not older or any(pod.created > job.created + 2 for pod in older)
    return has_lost_pods or has_late_pods or any(stop.at < cut for stop in job.stops)


@pytest.mark.slow
@pytest.mark.parametrize("seed", rounds([2], ci=[2, 18, 21], full=range(2, 32)))
def test_the_jobs_of_a_recorded_week_keep_their_steps_or_call_them_unknown(tmp_path, monkeypatch, seed):
    monkeypatch.setattr(waits, "MAX_EXAMINATIONS", 1000)  # a wait that a prune shortens reaches it later
    with closing(open_new_store(tmp_path / "week.db")) as store:
        *_, truth = Week(store, Random(seed)).play()
        cluster = Cluster.open(store, "default", clock=VirtualClock(truth.now * SECOND))
        cuts = sorted(Random(seed).sample(truth.quiet_times[:-1], k=3))
        jobs = [each for each in truth.newest_jobs() if each.deleted > cuts[0]]
        before = {each: life_in_story(cluster, each.subject) for each in jobs}
        places = {cut: Moment(cluster.log.position_at(cut * SECOND), cut * SECOND) for cut in cuts}
        items = {cut: items_after(cluster, places[cut]) for cut in cuts}
        for cut in cuts:
            prune(cluster, places[cut].position)
            assert items_after(cluster, places[cut]) == items[cut]
            for job in (each for each in jobs if each.created < cut < each.deleted):
                after = life_in_story(cluster, job.subject)
                assert after.state == before[job].state, job.subject
                if steps_of(after) != steps_of(before[job]):
                    assert may_have_lost_pods(job, cut), job.subject
                    assert is_told_as_unknown(after), job.subject
                    assert after.waited_seconds <= before[job].waited_seconds, job.subject
                    assert after.ran_seconds <= before[job].ran_seconds, job.subject
