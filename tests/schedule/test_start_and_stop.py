"""How `ganger schedule` starts, takes over and stops, on a real control plane."""

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from ganger.domain.events import KindListed, NotWatched, PodAdded, PodAssumed
from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.at_rest import open_log
from support.real_cluster.cluster import RealCluster, node_of, paused, shared_cluster

pytestmark = needs_assets

PATIENCE_S = 60


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    with shared_cluster(tmp_path_factory.mktemp("real"), forked=False) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared: RealCluster) -> Iterator[RealCluster]:
    """Has one node, and the Pod `first` waits."""
    shared.create(node("n1", cpu="4"), pod("first", schedulerName="ganger"))
    yield shared
    shared.clear()
    shared.client.delete("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/ganger")


@pytest.fixture
def store(tmp_path: Path) -> str:
    return str(tmp_path / "ganger.db")


def facts_in(store: str) -> list:
    with open_log(store) as opened:
        opened.refresh()
        return [opened.event(each + 1).payload for each in range(opened.position)]


def wait_until_bound(cluster: RealCluster, name: str) -> None:
    cluster.wait_for(lambda pods: node_of(pods[name]), f"{name} is bound")


def test_startup_lists_only_kinds_needed_for_scheduling_before_pods(cluster: RealCluster, store: str) -> None:
    def listed(facts: list) -> set[str]:
        return {each.kind for each in facts if isinstance(each, KindListed)}

    needed, others = {"Node", "PersistentVolumeClaim", "Job.batch"}, {"ResourceQuota", "ServiceAccount"}
    with cluster.ganger(store):
        wait_until_bound(cluster, "first")
        wait_until(lambda: others <= listed(facts_in(store)), "the other kinds are listed, too")
    facts = facts_in(store)
    before_pods = facts[: [type(each) for each in facts].index(PodAdded)]
    assert listed(before_pods) & (needed | others) == needed


def test_new_leader_resumes_watches_without_relist_and_catches_up_first(
    cluster: RealCluster, store: str
) -> None:
    def was_listed() -> dict[str, bool]:
        """A list loses the changes of a gap, and the log says so."""
        gaps = [each for each in facts_in(store) if isinstance(each, NotWatched) and each.cause == "stopped"]
        return {kind: each.lost for each in gaps if each.until is not None for kind in each.kinds}

    with cluster.ganger(store) as leader:
        wait_until_bound(cluster, "first")
        with cluster.ganger(store) as standby:
            wait_until(lambda: "this replica is waiting" in cluster.notes(), "there is a standby")
            with paused(standby):
                leader.terminate()
                leader.wait(PATIENCE_S)
                # The room for `large` is taken at the end of what the standby has missed.
                cluster.create(pod("large", cpu=3000, schedulerName="ganger"))
                cluster.create(pod("small", schedulerName="ganger"))
                cluster.create(*(pod(f"other-{number}") for number in range(50)))
                cluster.create(pod("rival", cpu=3000, nodeName="n1"))
            wait_until_bound(cluster, "small")
            wait_until(lambda: {"nodes", "pods"} <= was_listed().keys(), "the gaps have ended")
    assumed = [each.pod for each in facts_in(store) if isinstance(each, PodAssumed)]
    assert assumed == ["default/first", "default/small"]
    assert (was_listed()["nodes"], was_listed()["pods"]) == (False, False)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("number", "code"), [(signal.SIGTERM, 0), (signal.SIGINT, 130)], ids=["TERM", "INT"])
def test_a_paused_replica_ends_whichever_thread_gets_the_signal(
    cluster: RealCluster, store: str, number: int, code: int
) -> None:
    """After a pause, that is the thread which wakes first. Linux prefers the thread whose id is given."""
    with cluster.ganger(store) as process:
        wait_until_bound(cluster, "first")
        with paused(process):
            os.waitpid(process.pid, os.WUNTRACED)
            threads = {int(each.name) for each in Path(f"/proc/{process.pid}/task").glob("*")}
        os.kill(min(threads - {process.pid}, default=process.pid), number)
        assert process.wait(PATIENCE_S) == code
