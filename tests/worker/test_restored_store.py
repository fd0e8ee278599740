"""A store that is restored or removed under a running process."""

import asyncio
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from ganger.api.clusters import Clusters
from ganger.domain.errors import Expired
from ganger.domain.events import NotWatched
from ganger.store.engine import Store, open_store
from ganger.store.errors import NotAStore, StaleEpoch, StoreWentBack
from ganger.store.leases import UNSETTLED, acquire, read_lease_status, release, renew
from ganger.store.log_reader import LogReader
from ganger.store.verify import verify_log
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.objects.build import node, pod
from support.running.record_writing import writer_of
from support.stores.restoring import backed_up


def opened(store: Store) -> Cluster:
    return Cluster.open(store, "default", clock=SystemClock())


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("refilled", [0, 1, 2], ids=["shorter", "as long", "longer"])
def test_restore_from_backup_rejects_stale_appends_and_reloads_state(
    store: Store, location: str, refilled: int, caplog
):
    cluster, others = opened(store), [f"other-{number}" for number in range(refilled)]
    cluster.apply([node("kept")])
    with backed_up(location) as restore:
        cluster.apply([node("lost")])
        restore()
    opened(store).apply([node(name) for name in others])
    gap = NotWatched(cause="paused", kinds=(), since=0)

    for append in (lambda: cluster.append([gap], actor="user"), lambda: cluster.append_observed([])):
        with pytest.raises(StoreWentBack):
            append()
    cluster.apply([node("lost")])

    assert set(cluster.state.node_records) == {"kept", "lost", *others}
    assert cluster.position == 2 + refilled
    assert [each.position for each in cluster.log.history("Node/lost")] == [cluster.position]
    assert caplog.text.count("went back") == 1
    verify_log(cluster.log)


def test_recorder_detects_restore_that_lost_only_resource_versions(store: Store, location: str) -> None:
    writer = writer_of(LogReader(store, "default"))
    with backed_up(location) as restore:
        writer.write((), {"pods": "7"})
        restore()
    with pytest.raises(StoreWentBack):
        writer.write((), {"nodes": "8"})


def test_lease_epoch_reissued_after_restore_fences_off_old_holder(store: Store, location: str) -> None:
    with backed_up(location) as restore:
        lost = acquire(store, "default", "a")
        restore()
    assert acquire(store, "default", "b").epoch == lost.epoch
    with pytest.raises(StaleEpoch):
        renew(store, lost)
    release(store, {lost: UNSETTLED})
    assert read_lease_status(store, "default").holder == "b"


def test_restore_expires_open_watch_and_new_watch_follows_new_log(store: Store, location: str) -> None:
    clusters = Clusters(store, "default", clock=SystemClock, work=False)
    cluster = clusters.open("default").requests.cluster

    async def run() -> None:
        until = asyncio.get_running_loop().time() + 30
        with backed_up(location) as restore:
            cluster.apply([node("lost-1"), node("lost-2")])
            old = clusters.open("default").broadcast.follow_changes(0, 30, until)
            assert (await anext(old)).position == 2
            restore()
        cluster.apply([node("new")])
        new = clusters.open("default").broadcast.follow_changes(0, 30, until)
        with pytest.raises(Expired, match="went back"):
            await anext(old)
        assert [each.key for each in (await anext(new)).changes] == ["new"]

    try:
        asyncio.run(run())
    finally:
        clusters.close()


@pytest.mark.parametrize("is_replaced", [False, True], ids=["removed", "replaced"])
def test_writes_go_to_new_file_after_sqlite_file_is_removed_or_replaced(
    sqlite_path: Path, sqlite_template: Path, is_replaced: bool
):
    store = open_store(str(sqlite_path), create=True)
    cluster = opened(store)
    cluster.apply([node("lost")])
    for each in sqlite_path.parent.iterdir():
        each.unlink()
    if is_replaced:
        shutil.copy(sqlite_template, sqlite_path)
    cluster.apply([node("new")])
    store.close()

    again = open_store(str(sqlite_path), create=False)
    assert list(opened(again).state.node_records) == ["new"]
    again.close()


def test_the_write_ahead_log_of_a_moved_file_is_left_alone(sqlite_store: Store, sqlite_path: Path) -> None:
    cluster, wal = opened(sqlite_store), Path(f"{sqlite_path}-wal")
    cluster.apply([node("n")])
    before = wal.read_bytes()
    sqlite_path.rename(sqlite_path.with_name("moved.db"))
    with pytest.raises(NotAStore, match="removed or replaced while in use"):
        cluster.apply([node("m")])
    assert wal.read_bytes() == before


def test_a_server_writes_after_two_restores_with_only_reads_between_them(store, location):
    opened(store).apply([node("a")])
    with closing(Clusters(store, "default", clock=SystemClock, work=False)) as clusters:
        writing = clusters.open("default").requests.cluster
        with backed_up(location) as restore_first:
            writing.apply([node("b")])
            with backed_up(location) as restore_second:
                writing.apply([node("c")])
                restore_second()
            clusters.open("default").cluster.refresh()
            restore_first()
        clusters.open("default").cluster.refresh()
        writing.apply([node("d")])
    assert list(opened(store).state.node_records) == ["a", "d"]


def test_a_server_that_has_never_written_schedules_after_a_restore(store, location):
    opened(store).apply([node("n"), pod("p")])
    with closing(Clusters(store, "default", clock=SystemClock, work=False)) as clusters:
        with backed_up(location) as restore:
            opened(store).apply([node("lost")])
            clusters.open("default").cluster.refresh()
            restore()
        clusters.open("default").cluster.refresh()
        assert clusters._create_worker("default").step()
    assert opened(store).state.pods["default/p"].node == "n"
