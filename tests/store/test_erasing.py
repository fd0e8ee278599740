"""After a prune, the files of an SQLite store have no copy of what was deleted."""

import os
import subprocess
from contextlib import closing

import pytest
from sqlalchemy import delete, select

from ganger.domain.kube.kinds import POD
from ganger.exporting.retention import prune
from ganger.store.engine import open_store
from ganger.store.snapshots import Snapshots
from ganger.store.tables import snapshots
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, node, pod

PASSWORD = "a-made-up-password"


@pytest.fixture
def cluster(tmp_path):
    with closing(open_store(f"sqlite:///{tmp_path}/g.db?timeout=0.2", create=True)) as store:
        yield Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))


def add_and_delete_pods(cluster, *, count=100, padding=0, stays_every=None):
    """Pods with a password come and go, between Pods without one that stay."""
    manifests = []
    for number in range(count):
        manifest = pod(f"gone{number}")
        value = "x" * padding + PASSWORD
        manifest["spec"]["containers"][0]["env"] = [{"name": "PASSWORD", "value": value}]
        manifests.append(manifest)
        if stays_every and number % stays_every == 0:
            manifests.append(pod(f"stays{number}"))
    cluster.apply(manifests)
    cluster.delete([(POD, f"default/gone{number}") for number in range(count)])
    cluster.apply([node("last")])


def files_with(text, folder):
    # Another process reads them, since closing a file drops this process's locks on it.
    found = subprocess.run(["grep", "-rlaF", text, folder], capture_output=True, text=True, check=False)
    assert found.stderr == ""
    return found.stdout.split()


@pytest.mark.parametrize(
    "shape",
    [
        pytest.param({}, id="whole pages"),
        pytest.param({"count": 10, "padding": 30_000}, id="manifests of several pages"),
        pytest.param({"count": 300, "stays_every": 2}, id="half of each page stays"),
        pytest.param({"count": 600, "stays_every": 13}, id="little of each page stays"),
    ],
)
def test_a_prune_erases_manifests_while_the_store_is_open(cluster, tmp_path, shape):
    add_and_delete_pods(cluster, **shape)
    assert files_with(PASSWORD, tmp_path)
    assert prune(cluster, cluster.position).notes == ()
    assert files_with(PASSWORD, tmp_path) == []


def test_a_prune_leaves_nothing_of_a_snapshot_that_was_deleted_earlier(cluster, tmp_path):
    add_and_delete_pods(cluster, count=1)
    store, head = cluster.log.store, cluster.log.head()
    body = os.urandom(200_000) + PASSWORD.encode() + os.urandom(200_000)  # zstd stores it as it is
    Snapshots(store, "default", format=0).save(head.position, head.hash, body)
    with store.write_transaction() as connection:
        assert PASSWORD.encode() in connection.scalar(select(snapshots.c.body).filter_by(format=0))
        connection.execute(delete(snapshots))
    prune(cluster, cluster.position)
    assert files_with(PASSWORD, tmp_path) == []


def test_a_prune_says_that_a_long_read_keeps_old_data_and_the_next_prune_erases_it(cluster, tmp_path):
    add_and_delete_pods(cluster)
    with cluster.log.consistent_view() as backup:
        backup.head()
        (note,) = prune(cluster, cluster.position).notes
    assert "prune again" in note
    assert prune(cluster, cluster.position).notes == ()
    assert files_with(PASSWORD, tmp_path) == []
