"""A prune changes no report of a window after its cut. The judge folds the whole log, and has no cache."""

import re
from collections import Counter
from contextlib import closing, suppress
from functools import cache
from itertools import chain, count, groupby, repeat
from operator import attrgetter
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from unittest.mock import DEFAULT, patch

import pytest
import zstandard
from sqlalchemy import delete, select

from ganger.cli.text.report import render_report
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.exporting.retention import prune
from ganger.report import cache_fold
from ganger.report.cache_fold import CacheFold
from ganger.report.finished_jobs import JobSums, Series
from ganger.report.projection import build_projection, sum_jobs_at_times
from ganger.report.report import build_report
from ganger.report.rows import Projection
from ganger.report.tracker import JobTracker
from ganger.store import report_cache, tables
from ganger.store.append import EventBatch
from ganger.store.engine import open_store
from ganger.store.files.compression import open_archive
from ganger.store.files.importing import import_log
from ganger.store.log import EventLog
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import DATA
from support.stopped_jobs.cluster import PlayedCluster
from support.stopped_jobs.jobs import Deployment, create_queue
from support.stopped_jobs.script import KINDS
from support.stores.empty_store import open_new_store
from support.stores.restoring import backed_up
from support.suite.rounds import rounds

HOUR = 3600 * SECOND
GPU_POD = {"containers": [{"name": "main", "resources": {"limits": {"nvidia.com/gpu": "2"}}}]}


@pytest.fixture(autouse=True)
def several_blocks(monkeypatch):
    monkeypatch.setattr(cache_fold, "BLOCK_JOBS", 7)
    monkeypatch.setattr(cache_fold, "CHECKPOINT_EVENTS", 200)


def play_jobs(cluster):
    """Play a long job that is stopped now and then, short Pods in namespaces of their own, and new nodes."""
    random = cluster.random
    create_queue(cluster)
    long_job = random.choice(KINDS)(cluster, "train")
    pods = []
    for number in range(36):
        name = f"short-{number:02}"
        node = cluster.create("Node", name, namespace="", status={"allocatable": {"nvidia.com/gpu": "2"}})
        pod = cluster.create("Pod", name, namespace=name, spec=GPU_POD, status={"phase": "Pending"})
        cluster.wait(random.randint(1, 900))
        cluster.update(pod, spec={"nodeName": name})
        cluster.wait(random.randint(1, 90))
        cluster.update(pod, status={"phase": "Running"})
        pods.append((pod, node))
        if number % 9 == 2:
            random.choice(long_job.actions())()
        cluster.wait(random.randint(1, 900))
        if len(pods) > 4:
            for each in pods.pop(random.randrange(len(pods))):
                cluster.remove(each)
    cluster.wait(0)


class WholeLog:
    """The batches of a random record, and the rows of all its jobs."""

    def __init__(self, seed):
        with TemporaryDirectory() as folder, closing(open_new_store(Path(folder, "a.db"))) as store:
            play_jobs(PlayedCluster(store, Random(seed)))
            events = [EVENT_READER.decode_event(e.type, e.line) for e in EventLog(store, "default").read()]
        self.batches = [
            EventBatch(drafts=[encode_event_for_append(each.payload, actor="a") for each in same], at=at)
            for at, same in groupby(events, key=lambda each: each.at)
        ]
        tracker = JobTracker(None, State())
        tracker.fold_events(events)
        closed, capacity = tracker.pop_closed_rows()
        jobs = sorted(closed + tracker.rows_of_open_jobs(), key=lambda job: (job.created, job.id))
        self.rows = Projection(events[0].at, events[-1].at, jobs, capacity)

    def written_to(self, store):
        EventLog(store, "default").append_all(self.batches)
        return open_cluster(store)


whole_log = cache(WholeLog)


def open_cluster(store):
    return Cluster.open(store, "default", clock=VirtualClock(0))


def fold_up_to(cluster, position):
    fold = CacheFold.resume(cluster)
    fold.advance(cluster, stop=lambda: fold.position >= position)
    return fold


def assert_same_reports(cluster, whole, random):
    cut = max(cluster.log.head_before_start().at, whole.rows.begin)
    for since in (cut, random.randint(cut, whole.rows.end)):
        rows = build_projection(cluster, since)
        for by in ("job", "model"):
            assert build_report(rows, since=since, by=by) == build_report(whole.rows, since=since, by=by)
    times = [cut, *range(cut - cut % HOUR + HOUR, whole.rows.end, HOUR)]
    expected = JobSums(times)
    expected.add_jobs(whole.rows.jobs)
    _, sums = sum_jobs_at_times(cluster, times)
    assert list(map(sums.at_times, Series)) == list(map(expected.at_times, Series))


def assert_cache_names_nothing_pruned(cluster, whole):
    """A short Pod has the same name as its namespace and its node."""
    with cluster.log.store.read_transaction() as connection:
        bodies = [
            zstandard.decompress(body)
            for table in (tables.report_jobs, tables.report_checkpoints)
            for body in connection.scalars(select(table.c.body))
        ]
    named = {name.decode() for name in re.findall(rb"short-\d\d", b"".join(bodies))}
    cut = cluster.log.head_before_start().at
    assert named
    assert named <= {job.name for job in whole.rows.jobs if job.ended is None or job.ended > cut}


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("seed", range(rounds(1, full=40)))
@pytest.mark.parametrize("cached_share", [0, 0.1, 0.5, 1])
def test_repeated_prunes_change_no_later_report(sqlite_path, sqlite_store, seed, cached_share):
    whole = whole_log(seed)
    random = Random(f"{seed} {cached_share}")
    writer = whole.written_to(sqlite_store)
    if cached_share:
        fold_up_to(writer, writer.position * cached_share)
    with closing(open_store(str(sqlite_path), create=False, read_only=True)) as read_only:
        server = open_cluster(read_only)
        for cut in sorted(random.sample(range(writer.position // 5, writer.position), 3)):
            prune(writer, cut)
            assert_cache_names_nothing_pruned(writer, whole)
            assert_same_reports(server, whole, random)
    assert_same_reports(writer, whole, random)


@pytest.mark.parametrize("seed", range(rounds(1, full=40)))
def test_a_rebuilt_cache_gives_true_figures_or_marked_lower_bounds(sqlite_store, seed):
    whole = whole_log(seed)
    truth = {(job.name, job.created): job for job in build_report(whole.rows, by="job").groups}
    cluster = whole.written_to(sqlite_store)
    for cut in sorted(Random(seed).sample(range(cluster.position // 5, cluster.position), 4)):
        since = prune(cluster, cut).base.at
        with sqlite_store.write_transaction() as connection:
            connection.execute(delete(tables.report_checkpoints))
        report = build_report(build_projection(cluster), by="job")
        assert report.total.at_least
        for job in report.groups:
            if job.at_least and job.kind in ("Deployment", "StatefulSet"):  # dated by its oldest Pod
                assert job.started is None
                continue
            true = truth[job.name, job.created]
            assert job.at_least or job == true
            assert job.started in (None, true.started)
            for figure in map(attrgetter, ("wait_seconds.max", "preemptions", "stops", "not_started")):
                assert figure(job) <= figure(true), figure
        missing_hours = (
            build_report(whole.rows, since=since).gpu_hours.allocated_before_start
            - report.gpu_hours.allocated_before_start
        )
        assert missing_hours == 0 or (missing_hours > 0 and report.allocated_before_start_at_least)


RECORDS_AND_CUTS = [
    ("stories/recorded.jsonl.zst", (126, 250, 339)),
    ("pruning/busy.jsonl.zst", (718, 1080, 1436, 2100)),
    ("saved_clusters/day/reclaim.jsonl.zst", (2100, 3289)),
]


def jobs_by_name(cluster):
    report = build_report(build_projection(cluster), by="job")
    return {(job.namespace, job.kind, job.name, job.ended): job for job in report.groups}


def assert_says_nothing_false(job, true):
    assert job.at_least or job == true
    assert job.stage == true.stage
    assert job.started in (None, true.started)
    assert job.has_started in (None, true.started is not None)
    assert Counter(job.stops_by_cause) <= Counter(true.stops_by_cause)
    for figure in ("wait_seconds.max", "wait_after_stops_hours", "preemptions", "not_started"):
        assert attrgetter(figure)(job) <= attrgetter(figure)(true), figure


@pytest.mark.parametrize(("record", "cuts"), RECORDS_AND_CUTS[: rounds(1, full=3)])
def test_a_rebuilt_cache_of_a_real_record_has_the_same_jobs_and_nothing_false(sqlite_store, record, cuts):
    with open_archive(DATA / record, "r") as log:
        import_log(sqlite_store, "default", log)
    cluster = open_cluster(sqlite_store)
    whole = build_projection(cluster)
    truth = jobs_by_name(cluster)
    for cut in cuts:
        since = prune(cluster, cut).base.at
        pruned = jobs_by_name(cluster)
        assert len(pruned) == sum(job.ended is None or job.ended > since for job in whole.jobs)
        with sqlite_store.write_transaction() as connection:
            connection.execute(delete(tables.report_checkpoints))
        rebuilt = jobs_by_name(cluster)
        assert rebuilt.keys() == pruned.keys()
        for name, job in rebuilt.items():
            assert_says_nothing_false(job, truth[name])
        table = render_report(build_report(build_projection(cluster), by="job"), "job").plain
        rows = table.split("\n\n")[1].splitlines()[1:]
        for job, line in zip(rebuilt.values(), rows, strict=False):
            true = truth[job.namespace, job.kind, job.name, job.ended]
            gpus, created, state = line.split()[3:6]
            assert gpus.startswith("~") or job.exact_gpus == true.exact_gpus
            assert created.startswith("~") or created == true.created
            says_not_started = state in ("waiting", "never") and "waiting again" not in line
            assert state == "suspended" or says_not_started == bool(job.not_started)


class Killed(BaseException):
    """Ends a prune, whatever errors it handles."""


def prune_with_few_commits(cluster, cut, allowed):
    """Return whether the prune has finished."""
    store = cluster.log.store
    outcomes = chain(repeat(DEFAULT, allowed), repeat(Killed))
    dying = patch.object(store, "write_transaction", wraps=store.write_transaction, side_effect=outcomes)
    with dying, suppress(Killed):
        prune(cluster, cut)
        return True
    return False


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(1, full=6)))
def test_a_kill_at_each_transaction_changes_no_later_report(location, store, seed):
    whole = whole_log(seed)
    cut = whole.written_to(store).position * 2 // 3
    fold_up_to(open_cluster(store), cut * (seed % 2 + 0.8))
    with backed_up(location) as put_back:
        for allowed in count():
            with closing(open_store(location, create=False, durable=False)) as killed:
                if prune_with_few_commits(open_cluster(killed), cut, allowed):
                    break
            with closing(open_store(location, create=False, read_only=True)) as read_only:
                assert_same_reports(open_cluster(read_only), whole, Random(allowed))
            with closing(open_store(location, create=False, durable=False)) as restarted:
                cluster = open_cluster(restarted)
                prune(cluster, cut)
                assert_cache_names_nothing_pruned(cluster, whole)
                assert_same_reports(cluster, whole, Random(allowed))
            put_back()
    assert allowed >= 4


def test_a_fold_that_saves_after_the_prune_brings_nothing_back(store):
    whole = whole_log(0)
    cluster = whole.written_to(store)
    late = CacheFold.resume(cluster)
    late.may_save = False
    late.advance(cluster)
    prune(cluster, cluster.position * 2 // 3)
    late.cache.save(late.checkpoint(), late.unsaved)
    assert_cache_names_nothing_pruned(cluster, whole)
    assert_same_reports(cluster, whole, Random(0))


def test_a_prune_deletes_no_block_that_a_writer_has_saved_again(sqlite_store, monkeypatch):
    whole = whole_log(0)
    cluster = whole.written_to(sqlite_store)
    fold = fold_up_to(cluster, cluster.position)
    with sqlite_store.write_transaction() as connection:
        connection.execute(delete(tables.report_checkpoints))
    lock = report_cache.lock_stream_briefly

    def let_the_writer_go_first(log):
        monkeypatch.setattr(report_cache, "lock_stream_briefly", lock)
        fold_up_to(cluster, cluster.position)
        return lock(log)

    monkeypatch.setattr(report_cache, "lock_stream_briefly", let_the_writer_go_first)
    fold.cache.delete_unused_blocks()
    assert {len(fold.jobs_in(block)) for block in fold.cache.load().blocks} == {cache_fold.BLOCK_JOBS}


def test_a_service_keeps_only_the_first_of_its_old_gpu_periods(sqlite_store):
    played = PlayedCluster(sqlite_store, Random(0))
    service = Deployment(played, "serve")
    for action in service.actions():
        played.wait(600)
        action()
    played.wait(600)
    played.add_node()
    played.wait(0)
    cluster = open_cluster(sqlite_store)

    def ended_periods():
        (row,) = (job for job in build_projection(cluster).jobs if job.name == "serve" and not job.ended)
        return [each for each in row.allocated + row.lost + row.waiting if each.end is not None]

    before = ended_periods()
    prune(cluster, cluster.position)
    failed_but_not_deleted = sum(pod.terminal for pod in cluster.state.pods.values())
    assert len(ended_periods()) == 1 + failed_but_not_deleted < len(before)
