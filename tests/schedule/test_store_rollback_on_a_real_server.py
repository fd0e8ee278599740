"""PostgreSQL loses its last commits under `ganger schedule`."""

from pathlib import Path

from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import needs_assets
from support.real_cluster.cluster import is_unschedulable, node_of, shared_cluster
from support.stores.restoring import backed_up


@needs_assets
def test_database_rollback_overbooks_no_node_and_loses_no_pending_pod(
    tmp_path: Path, postgres_url: str
) -> None:
    def whole_node(name: str) -> dict[str, object]:
        return pod(name, gpu=8, schedulerName="ganger")

    with shared_cluster(tmp_path) as cluster, cluster.ganger(postgres_url) as scheduler:
        cluster.create(node("n1", gpu=8), pod("small", schedulerName="ganger"))
        cluster.wait_for(lambda pods: node_of(pods["small"]), "the scheduler runs")
        with backed_up(postgres_url) as restore:
            cluster.create(whole_node("first"))
            cluster.wait_for(lambda pods: node_of(pods["first"]), "the node is full")
            cluster.create(whole_node("waiting"))
            cluster.wait_for(lambda pods: is_unschedulable(pods["waiting"]), "a Pod waits")
            restore()
        cluster.create(whole_node("late"))
        pods = cluster.wait_for(lambda pods: pods["late"]["status"].get("conditions"), "it is decided")
        assert [name for name, each in pods.items() if node_of(each)] == ["first", "small"], cluster.notes()

        cluster.create(node("n2", gpu=8), node("n3", gpu=8))
        pods = cluster.wait_for(lambda pods: all(map(node_of, pods.values())), "all Pods are bound")
        assert sorted(node_of(pods[name]) for name in ("first", "waiting", "late")) == ["n1", "n2", "n3"]
        assert scheduler.poll() is None
        assert cluster.notes().count("went back") == 1, cluster.notes()
