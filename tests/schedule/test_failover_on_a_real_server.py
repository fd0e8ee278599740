"""`schedule` and `record` behind a load balancer that loses its flows in silence."""

import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from ganger.cli.main import run
from ganger.history.logged_gaps import read_gaps_split_by_kind
from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.at_rest import open_log
from support.real_cluster.cluster import RealCluster, gang_labels, node_of, shared_cluster

pytestmark = needs_assets

PROMISED_S = 60


@pytest.fixture
def cluster(tmp_path) -> Iterator[RealCluster]:
    with shared_cluster(tmp_path) as cluster:
        cluster.create(node("n1", gpu=64))
        yield cluster
        assert "Traceback" not in cluster.notes()
        assert run(["--store", store_of(cluster), "replay"]) == 0


def store_of(cluster: RealCluster) -> str:
    return str(cluster.folder / "ganger.db")


def seconds_to_bind(cluster: RealCluster, gang: str, size: int) -> float:
    began, labels = time.monotonic(), gang_labels(gang, size)
    cluster.create(*(pod(f"{gang}-{i}", gpu=1, labels=labels, schedulerName="ganger") for i in range(size)))
    while not all(map(node_of, cluster.objects("Pod").values())):
        assert time.monotonic() - began < 2 * PROMISED_S, cluster.notes()
        time.sleep(0.5)
    return time.monotonic() - began


def has_pod(store: str, name: str) -> bool:
    with open_log(store) as opened:
        return f"default/{name}" in opened.state.pods


def renewed_watches(store: str) -> set[str]:
    """The kinds for which the log has a gap of silence, with its end."""
    with open_log(store) as opened:
        gaps = [gap for _, gap in read_gaps_split_by_kind(opened.log)]
    return {kind for gap in gaps if gap.cause == "silent" and gap.until for kind in gap.kinds}


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("replicas", [1, 2])
def test_the_next_gang_is_bound_and_recorded_within_a_minute_after_old_flows_go_silent(
    cluster: RealCluster, replicas: int
) -> None:
    record = str(cluster.folder / "record.db")
    with cluster.behind_a_forwarder() as forwarder, ExitStack() as running:
        running.enter_context(cluster.ganger(record, verb="record"))
        for _ in range(replicas):
            running.enter_context(cluster.ganger(store_of(cluster)))
        seconds_to_bind(cluster, "first", 20)  # it opens all connections
        wait_until(lambda: has_pod(record, "first-19"), "the recorder has the first gang")

        forwarder.drop_old_flows()
        dropped = time.monotonic()
        assert seconds_to_bind(cluster, "second", 20) < PROMISED_S, cluster.notes()
        wait_until(lambda: has_pod(record, "second-19"), "the recorder has the second gang")
        assert time.monotonic() - dropped < PROMISED_S
        wait_until(lambda: {"nodes", "pods"} <= renewed_watches(record), "the record has its gaps")


def test_a_standby_takes_over_from_a_leader_whose_new_flows_are_silent_too(cluster: RealCluster) -> None:
    with cluster.behind_a_forwarder() as forwarder, cluster.ganger(store_of(cluster)):
        seconds_to_bind(cluster, "first", 20)
        with cluster.behind_a_forwarder(), cluster.ganger(store_of(cluster)):
            wait_until(lambda: "this replica is waiting" in cluster.notes(), "the standby waits")
            forwarder.drop_all_flows()
            assert seconds_to_bind(cluster, "second", 20) < PROMISED_S, cluster.notes()
    assert cluster.notes().count("this replica leads") == 2
