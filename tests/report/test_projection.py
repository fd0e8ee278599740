"""The cache of reports changes no answer, whatever happens to it or to the log."""

import lzma
import signal
import subprocess
import threading
from contextlib import closing
from functools import partial
from itertools import groupby
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from ganger.api.pages.timeline_chart import column_start_times
from ganger.domain.errors import CorruptLog
from ganger.domain.events import NotWatched, SchedulerConfigured
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.history.timeline import DAY, build_timeline, sample_cluster_at_times, window_from_log_start_to_now
from ganger.questions.observing import open_saved_or_running_cluster
from ganger.questions.settings import ObservedCluster
from ganger.report import cache_fold, caches, projection
from ganger.report.cache_fold import report_cache_of
from ganger.report.finished_jobs import JobSums, Series, jobs_with_longest_waits
from ganger.report.projection import build_projection, sum_jobs_at_times
from ganger.report.report import build_report
from ganger.report.tracker import JobTracker
from ganger.store.append import EventBatch
from ganger.store.engine import open_store
from ganger.store.errors import StoreError, StoreFull
from ganger.store.log import EventLog
from ganger.store.report_cache import BlockLost, CachedReport, ReportCache
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.folded_log import first_state
from support.commands.forking import python
from support.paths import DATA, REPO
from support.suite.rounds import rounds


@pytest.fixture(scope="module")
def batches(tmp_path_factory):
    """The log of a scheduler on a real cluster: 452 events, with preemptions, lost nodes and a gap."""
    path = tmp_path_factory.mktemp("log") / "a.db"
    path.write_bytes(lzma.decompress((DATA / "releases/4db36eea/gpu-schedule.db.xz").read_bytes()))
    with closing(open_store(str(path), create=False, read_only=True)) as store:
        by_time = groupby(events_of(EventLog(store, "default")), key=lambda event: event.at)
        return [
            EventBatch(drafts=[encode_event_for_append(e.payload, actor="a") for e in same], at=at)
            for at, same in by_time
        ]


@pytest.fixture(autouse=True)
def many_checkpoints(monkeypatch):
    monkeypatch.setattr(cache_fold, "CHECKPOINT_EVENTS", 90)
    monkeypatch.setattr(cache_fold, "BLOCK_JOBS", 1)


def events_of(log):
    return (EVENT_READER.decode_event(each.type, each.line) for each in log.read())


def open_cluster(log, now=0):
    return Cluster.open(log.store, log.stream, clock=VirtualClock(now))


def filled_log(store, batches):
    log = EventLog(store, "default")
    log.append_all(batches)
    return log


def assert_equals_full_fold(cluster):
    tracker = JobTracker(cluster, first_state(cluster.log))
    tracker.fold_events(events_of(cluster.log))
    closed, capacity = tracker.pop_closed_rows()
    found = build_projection(cluster)
    assert found.jobs == sorted(closed + tracker.rows_of_open_jobs(), key=lambda job: (job.created, job.id))
    assert found.capacity == capacity
    return found


def assert_reports_as_unpruned(cluster, batches):
    """Compare the time after the cut with a new log of these batches."""
    twin = EventLog(cluster.log.store, f"{cluster.log.stream}-{len(batches)}")
    twin.append_all(batches)
    found = build_projection(cluster)
    expected = assert_equals_full_fold(open_cluster(twin))._replace(notes=found.notes)
    report_after_cut = partial(build_report, since=found.begin, by="job")
    assert report_after_cut(found) == report_after_cut(expected)
    return found


def load_cache(log):
    """Return the checkpoint if it is valid, with all its blocks."""
    cache = report_cache_of(log)
    saved = cache.load()
    try:
        for block in saved.blocks if saved else ():
            cache.read_block(block)
    except BlockLost:
        return None
    return saved


@pytest.fixture
def folded_positions(monkeypatch):
    """The positions of the events that the fold of the caches has read."""
    positions, until_stopped = [], cache_fold.events_until_stopped

    def count_events(stop, events):
        for event in until_stopped(stop, events):
            positions.append(event.position)
            yield event

    monkeypatch.setattr(cache_fold, "events_until_stopped", count_events)
    return positions


def execute_sql(store, statement):
    with store.write_transaction() as connection:
        return connection.exec_driver_sql(statement).rowcount


@pytest.mark.slow
@settings(max_examples=rounds(3, full=100))
@given(data=st.data())
def test_cached_projection_equals_full_fold_after_appends_and_prunes(new_log, batches, data):
    log, done = new_log(), 0
    for cut in [*sorted(data.draw(st.sets(st.integers(1, len(batches) - 1), max_size=3))), len(batches)]:
        log.append_all(batches[done:cut])
        cluster, done = open_cluster(log), cut
        if data.draw(st.booleans()):
            prune(cluster, data.draw(st.integers(0, cluster.position)))
        whole = assert_reports_as_unpruned(cluster, batches[:cut])
        assert load_cache(log).position == cluster.position
        since = data.draw(st.sampled_from(batches[:cut])).at
        part = build_projection(cluster, since)._replace(notes=whole.notes)
        assert build_report(part, since=since, by="job") == build_report(whole, since=since, by="job")


def test_cached_projection_folds_only_new_events_and_skips_old_jobs(sqlite_store, batches, folded_positions):
    log = filled_log(sqlite_store, batches[:-1])
    build_projection(open_cluster(log))
    log.append_all(batches[-1:])
    assert len(build_projection(open_cluster(log), batches[-1].at).jobs) < len(
        assert_equals_full_fold(open_cluster(log)).jobs
    )
    assert folded_positions == list(range(1, log.head().position + 1))


@pytest.mark.slow(one_in=2)
def test_corrupted_report_cache_is_rejected_and_rebuilt(store, batches):
    cluster = open_cluster(filled_log(store, batches[: len(batches) // 2]))
    expected = build_projection(cluster)
    for damage in (
        "UPDATE report_jobs SET body = (SELECT body FROM report_jobs ORDER BY number LIMIT 1)",
        "UPDATE report_jobs SET number = -number",
        "DELETE FROM report_jobs WHERE number = (SELECT max(number) FROM report_jobs)",
        "UPDATE report_checkpoints SET body = digest",
        "UPDATE report_checkpoints SET position = position - 1",
        "UPDATE report_checkpoints SET format = format + 1",
        "DELETE FROM report_checkpoints",
    ):
        assert execute_sql(store, damage)
        assert load_cache(cluster.log) is None, damage
        assert build_projection(cluster) == expected
        assert load_cache(cluster.log).position == cluster.position


def test_a_cache_that_cannot_be_decoded_is_built_again(sqlite_store, batches):
    log = filled_log(sqlite_store, batches)
    report_cache_of(log).save(CachedReport(*log.head()[:2], b"?", []), {})
    assert load_cache(log).body == b"?"
    assert assert_equals_full_fold(open_cluster(log)) == assert_equals_full_fold(open_cluster(log))
    assert load_cache(log).body != b"?"


def test_the_cache_of_another_log_is_not_used(sqlite_store, batches):
    build_projection(open_cluster(filled_log(sqlite_store, batches)))
    other = EventLog(sqlite_store, "other")
    other.append_all([replace(each, at=each.at + SECOND) for each in batches])
    for table in ("report_jobs", "report_checkpoints"):
        execute_sql(
            sqlite_store, f"UPDATE {table} SET stream_id = (SELECT id FROM streams WHERE name = 'other')"
        )
    assert load_cache(other) is None
    assert_equals_full_fold(open_cluster(other))


def test_read_only_process_folds_each_event_once(sqlite_path, sqlite_store, batches, folded_positions):
    log = filled_log(sqlite_store, batches[:-9])
    with closing(open_store(str(sqlite_path), create=False, read_only=True)) as store:
        reader = open_cluster(EventLog(store, "default"))
        build_projection(reader)
        log.append_all(batches[-9:])
        assert_equals_full_fold(reader)
        assert folded_positions == list(range(1, log.head().position + 1))
        timeline = build_timeline(reader)
        reader.state_at = None
        assert build_timeline(reader) == timeline


@pytest.mark.slow(one_in=2)
def test_a_prune_folds_nothing_and_leaves_nothing_to_fold(store, batches, folded_positions):
    log = filled_log(store, batches)
    caches.build_caches(store, "default")
    folded_positions.clear()
    assert prune(open_cluster(log), 200).removed
    caches.build_caches(store, "default")
    build_projection(open_cluster(log))
    assert folded_positions == []
    assert_reports_as_unpruned(open_cluster(log), batches)


def test_a_restarted_prune_folds_each_event_up_to_the_cut_once(sqlite_store, batches, folded_positions):
    log = filled_log(sqlite_store, batches)
    assert prune(open_cluster(log), 200, stop=lambda: len(folded_positions) >= 150).removed == 0
    assert log.position_before_start() == 0
    cut = prune(open_cluster(log), 200).base.position
    assert folded_positions == list(range(1, cut + 2))
    assert_reports_as_unpruned(open_cluster(log), batches)


@pytest.mark.slow(one_in=3, ci_one_in=3)
@pytest.mark.parametrize(
    "damage",
    [
        pytest.param("UPDATE report_checkpoints SET format = format - 1", id="older format"),
        pytest.param("INSERT INTO report_jobs VALUES (1, -200, 0, 0, x'')", id="draft of 0.5.0"),
        "DELETE FROM report_jobs",
    ],
)
def test_a_prune_replaces_what_it_cannot_use(sqlite_store, batches, damage):
    log = filled_log(sqlite_store, batches)
    caches.build_caches(sqlite_store, "default")
    assert execute_sql(sqlite_store, damage)
    prune(open_cluster(log), 200)
    assert execute_sql(sqlite_store, "UPDATE report_jobs SET body = body") == len(load_cache(log).blocks)
    assert_reports_as_unpruned(open_cluster(log), batches)


def test_a_prune_keeps_what_its_fold_could_not_save(sqlite_store, batches):
    cluster = open_cluster(filled_log(sqlite_store, batches))
    with patch.object(ReportCache, "save", side_effect=StoreError("it is locked")):
        assert prune(cluster, 300).removed
    assert load_cache(cluster.log) is not None
    assert_reports_as_unpruned(cluster, batches)


@pytest.mark.parametrize(
    ("function", "error"),
    [
        ("ganger.store.report_cache._write_blocks", StoreFull("the disk is full")),
        ("ganger.report.tracker.JobTracker.fold_events", CorruptLog("a wrong hash")),
        ("ganger.report.tracker.JobTracker.fold_events", KeyError("a bug")),
    ],
)
def test_a_failing_cache_prevents_no_prune(sqlite_store, batches, caplog, function, error):
    cluster = open_cluster(filled_log(sqlite_store, batches))
    with patch(function, side_effect=error):
        assert prune(cluster, 200).removed
    assert str(error) in caplog.text
    assert_equals_full_fold(cluster)


def test_mending_other_caches_keeps_the_past_of_pruned_jobs(sqlite_store, batches, monkeypatch):
    monkeypatch.setattr("ganger.worker.folded_log.SNAPSHOT_EVERY", 140)
    log = filled_log(sqlite_store, batches)
    caches.build_caches(sqlite_store, "default")
    prune(open_cluster(log), 200)
    damaged = execute_sql(sqlite_store, "UPDATE snapshots SET body = digest")
    caches.build_caches(sqlite_store, "default")
    assert execute_sql(sqlite_store, "DELETE FROM snapshots WHERE body != digest") == damaged > 0
    assert_reports_as_unpruned(open_cluster(log), batches)


def test_building_caches_replaces_what_is_damaged_or_missing(
    sqlite_store, batches, monkeypatch, folded_positions
):
    def build_and_read_caches():
        assert caches.build_caches(sqlite_store, "default") == []
        with sqlite_store.read_transaction() as connection:
            tables = ("snapshots", "samples", "report_jobs", "report_checkpoints")
            return [sorted(connection.exec_driver_sql(f"SELECT * FROM {each}")) for each in tables]

    monkeypatch.setattr("ganger.worker.folded_log.SNAPSHOT_EVERY", 140)
    monkeypatch.setattr("ganger.worker.past_totals.SAMPLE_INTERVAL_US", 10 * SECOND)
    log = filled_log(sqlite_store, batches)
    whole = build_and_read_caches()
    assert build_and_read_caches() == whole
    assert len(folded_positions) == log.head().position
    for damage in (
        "UPDATE snapshots SET body = digest WHERE position = 140",
        "UPDATE snapshots SET format = 1 WHERE position = 280",
        "DELETE FROM snapshots",
        "UPDATE samples SET body = digest",
        "UPDATE report_jobs SET number = -number",
    ):
        assert execute_sql(sqlite_store, damage)
        assert build_and_read_caches() == whole, damage


def test_a_writer_fills_the_caches_as_the_log_grows(store, batches, monkeypatch):
    monkeypatch.setattr(caches, "LOOK_EVERY_S", 0.01)
    monkeypatch.setattr(caches, "MAX_LAG_EVENTS", 1)
    log, save, saves = EventLog(store, "default"), ReportCache.save, threading.Semaphore(0)
    monkeypatch.setattr(ReportCache, "save", lambda *arguments: save(*arguments) or saves.release())
    with caches.fill_caches_in_background(store):
        for part in (batches[:20], batches[20:40]):
            log.append_all(part)
            while report_cache_of(log).position() < log.head().position:
                assert saves.acquire(timeout=60)
    assert load_cache(log).position == log.head().position
    assert_equals_full_fold(open_cluster(log))


def test_sums_and_longest_waits_equal_those_of_all_jobs(sqlite_store, batches):
    def two_longest_waits(jobs):
        return sorted(sum(job.lifecycle.wait_durations(0)) for job in jobs if job.ended)[-2:]

    log = filled_log(sqlite_store, batches[:-30])
    cluster = open_cluster(log)
    times = [*(each.at for each in batches[:-31]), batches[-1].at]
    for change in (list, partial(log.append_all, batches[-30:]), partial(prune, cluster, 200)):
        change()
        jobs = build_projection(cluster).jobs
        rest, sums = sum_jobs_at_times(cluster, times)
        assert len(rest.jobs) < len(jobs)
        periods = [period for job in jobs for period in job.allocated]
        assert sums.at_times(Series.GPUS_IN_USE) == [
            sum(each.gpus for each in periods if each.begin <= at < (each.end or at + 1)) for at in times
        ]
        assert sums.at_times(Series.JOBS_WAITING) == [
            sum(job.created <= at < (job.started or job.ended or at + 1) for job in jobs) for at in times
        ]
        picked = build_projection(cluster, pick=partial(jobs_with_longest_waits, 2, bool)).jobs
        assert two_longest_waits(picked) == two_longest_waits(jobs)


@pytest.mark.slow(one_in=4, ci_one_in=3)
@pytest.mark.parametrize(("days", "cut"), [(5, 100), (90, 100), (900, 100), (200, 290)])
def test_the_first_chart_of_a_whole_log_reads_no_block(sqlite_store, batches, monkeypatch, days, cut):
    gap = days * DAY // len(batches)
    slower = [EventBatch(drafts=each.drafts, at=each.at + index * gap) for index, each in enumerate(batches)]
    log = filled_log(sqlite_store, slower)
    for change in (list, partial(prune, open_cluster(log), cut)):
        change()
        jobs = build_projection(open_cluster(log)).jobs
        assert load_cache(log).blocks
        cluster = open_cluster(log)
        window = window_from_log_start_to_now(cluster)
        times = [window.clamp(each) for each in column_start_times(window)]
        with monkeypatch.context() as patch:
            patch.delattr(ReportCache, "read_block")
            _, sums = sum_jobs_at_times(cluster, times)
        periods = [period for job in jobs for period in job.allocated]
        assert sums.at_times(Series.GPUS_IN_USE) == [
            sum(each.gpus for each in periods if each.begin <= at < (each.end or at + 1)) for at in times
        ]
        assert sums.at_times(Series.JOBS_STARTED) == [
            sum((job.started or at + 1) <= at < (job.ended or at + 1) for job in jobs) for at in times
        ]


def test_a_chart_reads_no_block_although_an_event_came_after_its_last_time(
    sqlite_store, batches, monkeypatch
):
    log = filled_log(sqlite_store, batches)
    cluster = open_cluster(log)
    window = window_from_log_start_to_now(cluster)
    times = [window.begin, window.end + 7]
    expected = JobSums(times)
    expected.add_jobs(build_projection(cluster).jobs)
    draft = encode_event_for_append(cluster.state.config, actor="a")
    log.append_all([EventBatch(drafts=[draft], at=window.end + SECOND)])
    assert load_cache(log).blocks
    monkeypatch.delattr(ReportCache, "read_block")
    _, sums = sum_jobs_at_times(open_cluster(log), times)
    assert list(map(sums.at_times, Series)) == list(map(expected.at_times, Series))


def test_the_first_point_of_a_chart_is_cached_although_its_time_is_not_round(
    sqlite_store, batches, monkeypatch
):
    log = filled_log(sqlite_store, [EventBatch(drafts=each.drafts, at=each.at + 7) for each in batches])
    caches.build_caches(sqlite_store, log.stream)
    cluster = open_cluster(log)
    start = window_from_log_start_to_now(cluster).begin
    monkeypatch.setattr(cluster, "state_at", lambda position: pytest.fail(f"folded up to {position}"))
    (point,) = sample_cluster_at_times(cluster, [start], DAY)
    assert point.position == log.position_at(start) < log.head().position


KILLED = """
import os, signal, sys
from sqlalchemy import event
from ganger.report import cache_fold, projection
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster

store, signals = open_store(sys.argv[1], create=False), iter([0, 0, 0, signal.SIGKILL])
cache_fold.CHECKPOINT_EVENTS = 90
cache_fold.BLOCK_JOBS = 1

@event.listens_for(store.backend.writer, "before_cursor_execute")
def between_jobs_and_checkpoint(connection, cursor, statement, *_):
    if statement.startswith("INSERT INTO report_checkpoints"):
        os.kill(os.getpid(), next(signals))

projection.build_projection(Cluster.open(store, "default", clock=VirtualClock(0)))
"""


@pytest.mark.slow
def test_killed_cache_build_resumes_from_its_checkpoint(location, store, batches):
    log = filled_log(store, batches)
    assert subprocess.run([*python(), "-c", KILLED, location], check=False).returncode == -signal.SIGKILL
    assert load_cache(log).position == 270
    assert_equals_full_fold(open_cluster(log))


@pytest.mark.slow(one_in=4, ci_one_in=3)
@pytest.mark.parametrize(
    "other", [build_projection, lambda cluster: prune(cluster, 300)], ids=["report", "prune"]
)
def test_concurrent_report_or_prune_leaves_projection_and_cache_correct(store, batches, monkeypatch, other):
    log, save = filled_log(store, batches), ReportCache.save

    def overtaken(cache, report, *rest):
        if report.position == 180:
            monkeypatch.setattr(ReportCache, "save", save)
            other(open_cluster(log))
        return save(cache, report, *rest)

    monkeypatch.setattr(ReportCache, "save", overtaken)
    assert build_projection(open_cluster(log)) == assert_reports_as_unpruned(open_cluster(log), batches)
    assert load_cache(log).position == log.head().position


def test_read_only_role_gets_full_projection_without_updating_cache(postgres_url, postgres_store, batches):
    log = filled_log(postgres_store, batches[:40])
    build_projection(open_cluster(log))
    before = load_cache(log)
    log.append_all(batches[40:])
    standby = f"{postgres_url}&options=-c%20default_transaction_read_only%3Don"
    with closing(open_store(standby, create=False)) as store:
        assert_equals_full_fold(cluster := open_cluster(EventLog(store, "default")))
    assert [note.partition(":")[0] for note in cluster.notes] == ["the cache of reports was not saved"]
    assert load_cache(log) == before


def test_imported_record_ends_at_last_event_and_notes_pruning_and_gaps(sqlite_store, batches):
    log = filled_log(sqlite_store, batches)
    cluster = open_cluster(log, now=log.head().at + 9_999 * SECOND)
    build_projection(cluster)
    prune(cluster, 300)
    assert execute_sql(sqlite_store, "DELETE FROM report_jobs") == len(report_cache_of(log).load().blocks)
    found = build_projection(cluster)
    assert (found.begin, found.end) == (log.head_before_start().at, log.head().at)
    assert found.notes == (
        "The events before 2026-12-26T17:57:09Z were pruned or not exported, so that time is missing.",
        (
            "The record has a gap: pods, nodes and 26 more kinds were not watched from "
            "2026-12-26T17:57:12Z to 2026-12-26T17:57:16Z because the recorder did not run, so "
            "their changes were recorded late."
        ),
    )
    assert build_projection(cluster, found.begin, found.begin + SECOND).notes == ()


@pytest.mark.parametrize(("silent_s", "lasts_s", "notes"), [(29, 34, 0), (30, 5, 1)])
def test_a_record_ends_with_the_last_heartbeat_of_a_recorder_that_is_gone(
    sqlite_store, batches, silent_s, lasts_s, notes
):
    log, last = filled_log(sqlite_store, batches), batches[-1].at
    execute_sql(sqlite_store, f"INSERT INTO recorder_pages VALUES (1, 1, 1, {last + 5 * SECOND}, x'')")
    found = build_projection(open_cluster(log, now=last + (5 + silent_s) * SECOND), last)
    assert (found.end, len(found.notes)) == (last + lasts_s * SECOND, notes)


@pytest.mark.parametrize(("early_us", "notes"), [(200, 0), (SECOND, 1)])
def test_recording_gap_that_begins_at_report_end_adds_no_note(sqlite_store, batches, early_us, notes):
    end = batches[-1].at + 5 * SECOND
    stopped = encode_event_for_append(
        NotWatched(cause="stopped", kinds=("pods",), since=end - early_us), actor="a"
    )
    log = filled_log(sqlite_store, [*batches, EventBatch(drafts=[stopped], at=end)])
    found = build_projection(open_cluster(log, now=end + 99 * SECOND), batches[-1].at)
    assert (found.end, len(found.notes)) == (end, notes)


def test_a_timeline_names_the_gaps_of_its_record(sqlite_store, batches):
    cluster = open_cluster(filled_log(sqlite_store, batches), now=batches[-1].at)
    *gaps, effect = build_timeline(cluster).notes
    assert gaps == [each for each in build_projection(cluster).notes if "gap" in each]
    assert "only when the gap ends" in effect


def test_projection_of_cluster_dump_begins_at_its_oldest_job():
    with open_saved_or_running_cluster(
        ObservedCluster(files=(REPO / "examples/clusters/native.json",))
    ) as cluster:
        found = build_projection(cluster)
    assert found.begin == found.jobs[0].created < found.end == cluster.state.at
    assert found.notes == (projection.DELETED_JOBS_NOTE,)


@pytest.mark.parametrize(("silent_us", "lasts_us"), [(DAY, DAY), (DAY + 1, 0)])
def test_projection_of_simulation_idle_over_a_day_ends_at_last_event(sqlite_store, silent_us, lasts_us):
    log = filled_log(
        sqlite_store,
        [EventBatch(drafts=[encode_event_for_append(SchedulerConfigured(), actor="a")], at=SECOND)],
    )
    last = log.head().at
    assert build_projection(open_cluster(log, now=last + silent_us)).end == last + lasts_us
