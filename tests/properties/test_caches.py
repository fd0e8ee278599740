"""The writer keeps the caches current, and they change no answer, across prunes, restores and kills.

The judge is a new process with a copy of the store that has no caches. Such a copy knows less about the jobs
that span a cut, so `test_pruned_reports.py` judges their past.
"""

import lzma
from contextlib import ExitStack, closing, suppress
from itertools import count, groupby, product
from random import Random

import pytest
from msgspec.structs import replace
from sqlalchemy import event, func, select

from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.times import SECOND
from ganger.domain.state.snapshots.codec import encode_state
from ganger.exporting.retention import prune
from ganger.history.timeline import build_timeline
from ganger.report import caches
from ganger.report.gpu_time_series import add_gpu_counts_to_timeline
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.store import tables
from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import DATA
from support.stopped_jobs.cluster import PlayedCluster
from support.stopped_jobs.script import KINDS, play
from support.stores.caching import CACHE_INTERVAL, copy_without_caches, make_caches_dense
from support.stores.empty_store import open_new_store
from support.stores.restoring import backed_up
from support.suite.rounds import rounds


@pytest.fixture(autouse=True)
def dense_caches(monkeypatch):
    make_caches_dense(monkeypatch)


def stopped_jobs(path, random):
    """Write a record of jobs that are stopped, scaled, deleted and created again."""
    with closing(open_new_store(path)) as store:
        play(PlayedCluster(store, random), random.choice(KINDS))


def real_scheduler(path, _random):
    """Write the log of a scheduler on a real cluster, with preemptions, lost nodes and a gap."""
    path.write_bytes(lzma.decompress((DATA / "releases/4db36eea/gpu-schedule.db.xz").read_bytes()))


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize(
    ("seed", "source"), list(product(range(rounds(1, full=25)), [stopped_jobs, real_scheduler]))
)
def test_answers_with_caches_equal_those_without(location, tmp_path, seed, source):
    random = Random(seed)
    source(tmp_path / "source.db", random)
    with ExitStack() as stack:
        installation = Installation(location, read_events(tmp_path / "source.db"), random, stack)
        incidents = [installation.prune, installation.restore, installation.kill_writer] * 2
        random.shuffle(incidents)
        for number, incident in enumerate(incidents):
            installation.append()
            installation.keep_caches()
            assert_caches_are_current(installation.writer)
            incident()
            if incident == installation.prune:
                assert_caches_are_current(installation.writer)
            assert_answers_need_no_caches(installation, tmp_path / f"copy-{number}.db", random)


@pytest.mark.parametrize(
    ("seed", "source"), [(3, stopped_jobs), (5, real_scheduler)], ids=["node", "deletion"]
)
def test_a_change_that_is_seen_late_after_a_cut_counts_alike_without_caches(tmp_path, seed, source):
    location = tmp_path / "ganger.db"
    open_new_store(location).close()
    test_answers_with_caches_equal_those_without(str(location), tmp_path, seed, source)


def read_events(path):
    with closing(open_store(str(path), create=False, read_only=True)) as store:
        return [
            EVENT_READER.decode_event(each.type, each.line) for each in LogReader(store, "default").read()
        ]


class Killed(BaseException):
    """Ends the work of a writer, whatever errors it handles."""


class Installation:
    """A writer that appends `events` by and by, and a read-only server that is never restarted."""

    def __init__(self, location, events, random, stack):
        self._location = location
        self._events = events
        self._random = random
        self._stack = stack
        self._delay_us = 0
        self._start_writer()
        self.server = self._open(read_only=True)

    def append(self):
        start = self.writer.position
        size = self._random.randint(len(self._events) // 14, len(self._events) // 8)
        for at, batch in groupby(self._events[start : start + size], key=lambda each: each.at):
            self.writer.clock.advance_to(at + self._delay_us)
            self.writer.append_observed([each.payload for each in batch])

    def keep_caches(self):
        """Do one round of the thread that fills the caches."""
        assert self._filler._fill_if_behind("default", lambda: False) is None

    def prune(self):
        prune(
            self.writer, self._random.randint(self.writer.log.position_before_start(), self.writer.position)
        )

    def restore(self):
        """Lose events that both processes have cached. They come again at other times."""
        with backed_up(self._location) as put_back:
            self._work()
            answers(self.server, Random(0))
            put_back()
        self._delay_us = self.writer.clock.now() - self._events[0].at + 400 * SECOND
        self.writer.refresh()
        self.append()

    def kill_writer(self):
        """Let no commit of the writer succeed from a random one on, and start another writer."""
        commits = count()
        fatal_commit = self._random.randrange(8)

        def die_before_commit(_connection):
            if next(commits) >= fatal_commit:
                raise Killed

        self.append()
        event.listen(self.writer.log.store.backend.writer, "commit", die_before_commit)
        with suppress(Killed):
            self._work()
        self.writer.log.store.close()
        self._start_writer()

    def _work(self):
        for step in self._random.sample([self.append, self.keep_caches, self.prune], k=3):
            step()

    def _start_writer(self):
        self.writer = self._open(read_only=False)
        self._filler = caches._CacheFiller(self.writer.log.store, "default")

    def _open(self, *, read_only):
        store = open_store(self._location, create=False, durable=False, read_only=read_only)
        self._stack.callback(store.close)
        return Cluster.open(store, "default", clock=VirtualClock(0))


def assert_caches_are_current(writer):
    start = writer.log.position_before_start()
    with writer.log.store.read_transaction() as connection:
        for table in (tables.snapshots, tables.report_checkpoints):
            newest = connection.scalar(select(func.max(table.c.position))) or 0
            assert writer.position - max(newest, start) <= CACHE_INTERVAL, table.name


def assert_answers_need_no_caches(installation, path, random):
    seed = random.random()
    copy_without_caches(installation.writer.log.store, path)
    now = max(installation.writer.clock.now(), installation.server.clock.now())
    with closing(open_store(str(path), create=False, read_only=True)) as copy:
        expected = answers(Cluster.open(copy, "default", clock=VirtualClock(now)), Random(seed))
    for cluster in (installation.server, installation.writer, installation.server):
        cluster.clock.advance_to(now)
        for question, answer in answers(cluster, Random(seed)).items():
            assert answer == expected[question], question


def report_of(cluster, since):
    """Return the GPU-hours of all jobs, and the report of those that were created after the cut."""
    rows = build_projection(cluster, since)
    younger = [job for job in rows.jobs if job.created > cluster.log.head_before_start().at]
    allocated = build_report(without_overdue_pods(cluster, rows), since=since).gpu_hours.allocated
    return allocated, build_report(rows._replace(jobs=younger), since=since, by="job")


def without_overdue_pods(cluster, rows):
    """Leave out the Pods that are overdue at the cut. Only the pruned events say if the log saw that late."""
    cut = cluster.log.head_before_start()
    leaving = (pod for pod in cluster.state_at(cut.position).pods.values() if pod.deletion)
    nodes = {pod.node for pod in leaving if pod.deletion.at + pod.deletion.grace * SECOND < cut.at}

    def known_periods(job):
        return tuple(each for each in job.allocated if each.begin > cut.at or each.node not in nodes)

    return rows._replace(jobs=[replace(job, allocated=known_periods(job)) for job in rows.jobs])


def timeline_of(cluster):
    """After a prune, leave out the waiting GPUs: they depend on whether a job had nodes before the cut."""
    timeline = add_gpu_counts_to_timeline(cluster, build_timeline(cluster, points=12), is_asked=True)
    if not cluster.log.position_before_start():
        return timeline
    moments = tuple(replace(each, gpus=replace(each.gpus, waiting=0)) for each in timeline.moments)
    return replace(timeline, moments=moments)


def answers(cluster, random):
    cluster.refresh()
    position = random.randint(cluster.log.position_before_start() + 1, cluster.position)
    since = cluster.event(position).at
    return {
        "state": encode_state(cluster.state),
        "past state": encode_state(cluster.state_at(position)),
        "recent report": report_of(cluster, since),
        "whole report": report_of(cluster, None),
        "timeline": timeline_of(cluster),
    }
