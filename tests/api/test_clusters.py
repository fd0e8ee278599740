"""Which clusters a server works on."""

from contextlib import closing

import pytest
from sqlalchemy import update

from ganger.api.clusters import Clusters
from ganger.store import tables
from ganger.store.engine import Store
from ganger.store.errors import StoreUnavailable
from ganger.store.log import EventLog
from ganger.worker.clocks import SystemClock, VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, node, pod
from support.stores.drafts import drafts
from support.stores.waiting import wait_for


@pytest.fixture
def store(sqlite_store: Store) -> Store:
    """A store with the clusters `east` and `west`, each with a Pod to be bound."""
    for name in ("east", "west"):
        Cluster.open(sqlite_store, name, clock=VirtualClock(VIRTUAL_START_US)).apply([node("n"), pod("p")])
    return sqlite_store


def _types(store: Store, name: str) -> list[str]:
    return [event.type for event in EventLog(store, name).history("Pod/default/p")]


def test_server_schedules_pods_in_existing_and_newly_opened_clusters(store: Store) -> None:
    with closing(Clusters(store, "default", clock=SystemClock, work=True)) as clusters:
        wait_for(lambda: all("PodBound" in _types(store, name) for name in ("east", "west")))
        clusters.open("north").requests.cluster.apply([node("n"), pod("p")])
        wait_for(lambda: "PodBound" in _types(store, "north"))


def test_server_without_workers_opens_clusters_lazily_and_binds_nothing(store: Store) -> None:
    with closing(Clusters(store, "default", clock=SystemClock, work=False)) as clusters:
        assert [each.cluster.log.stream for each in clusters.all_open()] == ["default"]
        clusters.open("east")
        assert [each.cluster.log.stream for each in clusters.all_open()] == ["default", "east"]
        assert _types(store, "east") == ["PodAdded"]


def test_a_cluster_that_is_damaged_does_not_stop_the_others(store: Store) -> None:
    with store.write_transaction() as connection:
        first = connection.execute(tables.streams.select().where(tables.streams.c.name == "east")).one()
        connection.execute(
            update(tables.events).where(tables.events.c.stream_id == first.id).values(line=b"{}")
        )
    with closing(Clusters(store, "default", clock=SystemClock, work=True)) as clusters:
        assert clusters.workers is not None
        wait_for(lambda: "PodBound" in _types(store, "west"))
        wait_for(lambda: "east" in clusters.workers.ended)
        assert clusters.workers.ended.keys() == {"east"}


def test_closed_server_aborts_loading_a_cluster_with_a_long_log(store: Store) -> None:
    EventLog(store, "long").append(drafts(10_000), at=VIRTUAL_START_US)
    clusters = Clusters(store, "default", clock=SystemClock, work=False)
    clusters.close()
    with pytest.raises(StoreUnavailable):
        clusters.open("long")
