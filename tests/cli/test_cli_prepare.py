"""`db prepare` builds snapshots beside those of an earlier release."""

from contextlib import closing

from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, encode_state
from ganger.store.engine import open_store, store_version
from ganger.store.snapshots import Snapshots
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, node
from support.running.api_world import Api
from support.stores.migrating import downgrade
from support.stores.waiting import wait_for


def test_prepared_snapshots_are_hidden_until_the_upgrade(store, location, ganger, monkeypatch):
    monkeypatch.setenv("GANGER_STORE", location)
    monkeypatch.setattr("ganger.worker.prepare_upgrade.OLD_SPACING", 2)
    cluster = Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply([node("a"), node("b"), node("c")])
    ganger.out("db", "prepare")
    cluster.apply([node("d"), node("e"), node("f")])
    earlier = Snapshots(store, "default", format=SNAPSHOT_FORMAT - 1)
    earlier.save(5, cluster.log.get(5).hash, b"old")
    downgrade(store, "0010")

    assert ganger.out("db", "prepare") == "prepared cluster 'default' up to position 6\n"
    assert store_version(location).revision == "0010"
    with closing(open_store(location, create=False, read_only=True)) as older:
        earlier = Snapshots(older, "default", format=SNAPSHOT_FORMAT - 1)
        assert (earlier.load().snapshot.body, earlier.positions()) == (b"old", [5])

    ganger.out("db", "upgrade", "--schema-only")
    current = Snapshots(store, "default", format=SNAPSHOT_FORMAT)
    assert current.positions() == [6, 5, 3, 2]
    assert current.load().snapshot.body == encode_state(cluster.state)


def test_server_that_began_before_the_upgrade_fails_livez(sqlite_store, sqlite_path, ganger, monkeypatch):
    monkeypatch.setattr("ganger.store.health.CHECK_INTERVAL_S", 0.02)
    downgrade(sqlite_store, "0010")
    with closing(open_store(sqlite_path, create=False, read_only=True)) as store:
        api = Api(store)
        with closing(api.clusters):
            assert api.client.get("/readyz").text == "ok"
            ganger.out("--store", str(sqlite_path), "db", "upgrade", "--schema-only")
            wait_for(lambda: "start ganger again" in api.client.get("/livez").text)
