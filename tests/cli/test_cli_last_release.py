"""The last release uses a store that this release has written, or names the release that the store needs.

These tests run the real 0.8.0, which they take from the history of this clone.
"""

import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.testing.manifests import priority_class
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.gpu_cluster import HIGH, job, nodes
from support.paths import REPO
from support.releases.last_release import LAST_RELEASE
from support.releases.later_release import commands_of

NODES, NEW_NODE, TUNE, TRAIN = (
    str(REPO / f"examples/quickstart/{name}.yaml") for name in ("nodes", "one-more-node", "tune", "train")
)
SETTLE = ("run", "--until-settled", "--virtual-time")
GPU_POLICY = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
ganger: {policy: gpu}
"""

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def last(tmp_path_factory):
    folder = tmp_path_factory.mktemp("last")
    sources = ["ganger", "api", "domain", "migrations", "store"]
    archive = subprocess.run(
        ["git", "archive", LAST_RELEASE.name, *sources], cwd=REPO, capture_output=True, check=False
    )
    if archive.returncode != 0:
        pytest.skip(f"this clone lacks the commit of the last release: {archive.stderr.decode()}")
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    with commands_of(folder) as run:
        assert run(folder / "unused.db", "version").out == "ganger 0.8.0\n"
        yield run


@pytest.fixture
def gpu_policy(tmp_path):
    file = tmp_path / "policy.yaml"
    file.write_text(GPU_POLICY)
    return str(file)


def assert_refused(ganger, last, location, feature):
    before = ganger.out("--store", location, "log", "verify")
    for words in (("get", "pods"), ("apply", "-f", NEW_NODE), SETTLE):
        assert f"needs ganger 0.9.0 or newer, because it has {feature}" in last(location, *words, code=2).err
    assert ganger.out("--store", location, "log", "verify") == before

    ganger.out("--store", location, "db", "backup", "backup")
    restore = last(Path("restored.db").resolve(), "db", "restore", Path("backup").resolve(), code=2)
    assert "needs ganger 0.9.0 or newer" in restore.err


@pytest.mark.parametrize("is_pruned", [False, True], ids=["whole", "pruned"])
def test_both_releases_use_a_store_without_a_new_configuration(ganger, last, location, is_pruned):
    store = ("--store", location)
    ganger.out(*store, "apply", "-f", NODES, "-f", TUNE, "-f", TRAIN)
    assert "2 bound" in ganger(*store, *SETTLE).out
    if is_pruned:
        ganger.out(*store, "log", "prune", "--before", "0s")
    assert last(location, "log", "verify").out == ganger.out(*store, "log", "verify")

    last(location, "apply", "-f", NEW_NODE)
    assert "PodGroup/default/train scheduled" in last(location, *SETTLE).out
    assert last(location, "log", "verify").out == ganger.out(*store, "log", "verify")
    assert ganger(*store, "replay").code == 0

    ganger.out(*store, "db", "backup", "backup")
    restored = Path("restored.db").resolve()
    last(restored, "db", "restore", Path("backup").resolve())
    assert last(restored, "log", "verify").out == ganger.out(*store, "log", "verify")


def test_a_new_configuration_closes_a_store(ganger, last, location, gpu_policy):
    ganger.out("--store", location, "config", "set", "-f", gpu_policy)
    assert_refused(ganger, last, location, "version 7 of the event SchedulerConfigured")


def test_a_log_that_begins_with_a_gated_preemptor_closes_a_store(ganger, last, location, gpu_policy):
    last(location, "db", "upgrade")
    last(location, "config", "set", "-f", gpu_policy)
    with closing(open_store(location, create=False)) as store:
        clock = VirtualClock(EventLog(store, "default").head().at)
        cluster = Cluster.open(store, "default", clock=clock)
        worker = Worker(cluster)
        cluster.apply([priority_class("high", 100), *nodes(2), *job("low-0", 8), *job("low-1", 8)])
        worker.settle(clock)
        cluster.apply(job("vip", 8, 2, **HIGH))
        worker.advance(clock, clock.now() + SECOND)
        cluster.delete([(kind_named("Pod"), "default/vip-1")])
        cluster.apply([priority_class("other", 1)])
        assert cluster.state.gpu.gated_preemptors
        newest = cluster.state.position
    assert "vip-0" in last(location, "get", "pods").out

    ganger.out("--store", location, "log", "prune", "--before", str(newest))
    assert_refused(ganger, last, location, "a log that begins with a state of format 22")
