"""A record that is pruned and backed up while it is written."""

import io
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from ganger.advising.logged_advice import ADVISED, decode_advice
from ganger.domain.events import NotWatched
from ganger.domain.kube.kinds import POD
from ganger.exporting.retention import prune
from ganger.history.logged_gaps import read_gaps_split_by_kind
from ganger.history.times.moments import Moment
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store, open_store
from ganger.store.files.backup import restore_backup, write_backup
from ganger.store.log_reader import LogReader
from ganger.store.verify import verify_log
from ganger.whatif.whatif import whatif
from ganger.why.question import why
from support.api_servers.changing_api_server import ChangingApiServer
from support.commands.record_process import RecordProcess
from support.objects.build import node, pod
from support.running.advising import Advising, refused
from support.running.observed import RECORDINGS, read_changes
from support.running.record_writing import cluster_of, event_keys, listed_pod, seen, writer_of
from support.stores.waiting import wait_for
from support.suite.rounds import rounds


@pytest.mark.slow(one_in=2)
def test_backup_taken_during_writes_and_prunes_restores_and_resumes_recording(
    store: Store, tmp_path: Path
) -> None:
    log, stop = LogReader(store, "default"), threading.Event()
    writer = writer_of(log)
    writer.write([seen(listed_pod("a/old")), seen(listed_pod("a/p0"))], {"pods": "0"})

    def record() -> None:
        for number in itertools.takewhile(lambda _: not stop.wait(0.005), itertools.count(1)):
            changes = seen(listed_pod(f"a/p{number - 1}"), "DELETED"), seen(listed_pod(f"a/p{number}"))
            writer.write(changes, {"pods": str(number)})

    def retain() -> None:
        while not stop.is_set():
            prune(cluster_of(log), log.head().position)

    with ThreadPoolExecutor(2) as threads:
        tasks = threads.submit(record), threads.submit(retain)
        try:
            wait_for(lambda: log.position_before_start() > 20 or any(task.done() for task in tasks))
            ((_, head),) = write_backup(store, file := io.BytesIO())
            verify_log(log, deep=True)
        finally:
            stop.set()
        for task in tasks:
            task.result()

    with closing(open_store(str(tmp_path / "new.db"), create=True)) as new:
        restore_backup(new, io.BytesIO(file.getvalue()))
        restored = LogReader(new, "default")
        assert verify_log(restored, deep=True) == head
        again = writer_of(restored)
        listed = "a/old", f"a/p{again.resource_versions()['pods']}", "a/new"
        assert event_keys(again.write([seen(listed_pod(key)) for key in listed], {})) == ["PodAdded a/new"]
        assert set(cluster_of(restored).state.pods) == set(listed)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("name", ["gang-lacks-gpus", "mixed-reasons", "preemption-by-gang"])
def test_recorded_advice_survives_and_replays_after_each_prune(sqlite_store: Store, name: str) -> None:
    record = Advising(sqlite_store)
    record.write(read_changes(RECORDINGS / f"{name}.jsonl"))
    cluster, log = record.cluster, record.cluster.log
    *_, last = log.events_of_type(ADVISED)
    for position in range(0, cluster.position, rounds(4, full=1)):
        prune(cluster, position)
        advice = [
            decode_advice(each) for each in log.events_of_type(ADVISED, after=log.position_before_start())
        ]
        repeatable = sum(each.snapshot >= log.position_before_start() for each in advice)
        result = replay(StoredLog(log))
        assert (result.differs, result.attempts) == (False, repeatable)
        assert result.same == (repeatable > 0 or not advice)
    assert log.get(last.position) == last
    for key in cluster.state.pods:
        assert why(cluster, POD, key).summary


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("cpu", "agrees"), [("1", False), ("100", True), ("1000", True)])
def test_why_agreement_with_scheduler_is_unchanged_after_pruning(
    sqlite_store: Store, cpu: str, agrees: bool
) -> None:
    record = Advising(sqlite_store, node("n1"))
    record.see(refused(pod("a", cpu=cpu)))
    record.see(node("n2", cpu="200"))
    record.see(node("n3"))
    assert why(record.cluster, POD, "default/a").agrees is agrees
    prune(record.cluster, record.cluster.position)
    assert why(record.cluster, POD, "default/a").agrees is agrees


def test_whatif_from_past_position_includes_pod_created_and_deleted_later(sqlite_store: Store) -> None:
    record, big = Advising(sqlite_store, node("n1")), refused(pod("big", cpu="100"))
    before = Moment(record.cluster.position, record.clock.now())
    record.see(big)
    record.see(node("n2"))
    record.write([{"type": "DELETED", "object": big}])
    found = whatif(record.cluster, lambda fork: fork.apply([node("large", cpu="200")]), at=before)
    assert [each.entity for each in found.differences] == ["Pod/default/big"]


def test_open_watch_gap_survives_pruning(log: LogReader) -> None:
    writer = writer_of(log)
    gaps = [
        NotWatched(cause="paused", kinds=("pods",), since=1, until=2),
        NotWatched(cause="paused", kinds=("nodes", "pods"), since=3),
        NotWatched(cause="paused", kinds=("pods",), since=3, until=4),
    ]
    writer.write([], {}, gaps)
    writer.write([seen(listed_pod("a/p"))], {})
    prune(cluster_of(log), log.head().position)
    assert [(gap.kinds, gap.until) for _, gap in read_gaps_split_by_kind(log)] == [
        (("nodes",), None),
        (("pods",), 4),
    ]


@pytest.mark.slow
def test_record_with_retain_prunes_history_of_deleted_pods(
    sqlite_store: Store, sqlite_path: Path, tmp_path: Path
) -> None:
    log = LogReader(sqlite_store, "default")
    with (
        ChangingApiServer().running() as server,
        closing(RecordProcess(server.url, str(sqlite_path), tmp_path)) as recorder,
    ):
        server.put(POD, pod("stays"))
        server.put(POD, pod("goes"))
        recorder.start("--retain", "1s")
        wait_for(lambda: len(cluster_of(log).state.pods) == 2)
        server.delete(POD, "default/goes")
        wait_for(lambda: len(cluster_of(log).state.pods) == 1)
        server.put(POD, pod("new"))
        wait_for(lambda: not any(log.history("Pod/default/goes")))
        recorder.wait_for_note("pruned ")
        assert recorder.stop() == 0
    assert cluster_of(log).get_object(POD, "default/stays") is not None
    verify_log(log, deep=True)
