"""After a prune, a cluster has the same current state, and reports pruned positions as gone."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ganger.advising.scheduler_verdicts import find_scheduler_refusal, last_admission_verdict
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.kinds import KINDS
from ganger.domain.state.snapshots.codec import encode_state
from ganger.exporting.retention import prune
from ganger.store.engine import Store
from ganger.store.verify import verify_log
from ganger.worker.cluster import Cluster
from support.commands.cli_world import MemoryCluster, sample_cluster
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, PODS, Api
from support.running.observed import FOREIGN, observed, read_changes


@pytest.fixture
def memory_cluster(tmp_path: Path) -> Iterator[MemoryCluster]:
    written = sample_cluster(tmp_path)
    with closing(written.store):
        yield written


def reopened(cluster: Cluster) -> Cluster:
    return Cluster.open(cluster.log.store, cluster.log.stream, clock=cluster.clock)


def present(cluster: Cluster) -> list[object]:
    fresh = reopened(cluster)
    state = fresh.state
    return [
        verify_log(fresh.log, deep=True),
        encode_state(state),
        [fresh.list_objects(kind) for kind in KINDS],
        [find_scheduler_refusal(fresh, state, each) for each in state.pods.values()],
        [
            (find_scheduler_refusal(fresh, state, each), last_admission_verdict(fresh, state, each))
            for each in state.groups.values()
        ],
    ]


def test_prune_preserves_current_state_and_dry_run_predicts_result(memory_cluster: MemoryCluster) -> None:
    cluster, before = memory_cluster.cluster, present(memory_cluster.cluster)
    for position in range(cluster.position + 1):
        assert prune(cluster, position, dry_run=True) == prune(cluster, position)
        assert present(cluster) == before
    assert 0 < cluster.log.position_before_start() < cluster.position


@pytest.mark.slow(one_in=9, ci_one_in=4)
@pytest.mark.parametrize(
    "path", sorted(FOREIGN.glob("*/*.jsonl*")), ids=lambda path: f"{path.parent.name}/{path.stem}"
)
def test_prune_preserves_verdicts_of_other_schedulers(tmp_path: Path, path: Path) -> None:
    with observed(tmp_path, read_changes(path)) as cluster:
        before = present(cluster)
        for position in cluster.position // 2, cluster.position:
            prune(cluster, position)
        assert cluster.log.position_before_start()
        assert present(cluster) == before


def test_prune_refuses_corrupt_log(memory_cluster: MemoryCluster) -> None:
    with memory_cluster.store.write_transaction() as connection:
        connection.exec_driver_sql("UPDATE events SET hash = X'00' WHERE position = 2")
    with pytest.raises(CorruptLog) as found:
        prune(memory_cluster.cluster, 15)
    assert (found.value.position, memory_cluster.cluster.log.position_before_start()) == (2, 0)


def test_a_worker_starts_a_pod_whose_creation_was_pruned_before_it_looked(
    memory_cluster: MemoryCluster,
) -> None:
    other, placed = reopened(memory_cluster.cluster), pod("placed")
    placed["spec"]["nodeName"] = "n1"
    other.apply([placed])
    other.apply([node("n3")])
    prune(other, other.position)
    assert memory_cluster.wait(60).cluster.state.pods["default/placed"].phase == "Running"


@pytest.mark.slow(one_in=2)
def test_lagging_server_survives_prune_and_returns_410_for_old_positions(store: Store) -> None:
    api = Api(store)
    api.served.requests.cluster.apply(
        [node("n1", gpu=1), group("big", 1), pod("big-0", gpu=4, group="big"), pod("a")]
    )
    api.settle()
    other = reopened(api.served.cluster)
    other.apply([pod("b")])
    other.apply([pod("c")])
    begins = prune(other, other.position).base.position

    assert len(api.get(PODS)["items"]) == 4
    for page in "", "nodes", "namespaces/default/podgroups/big", "namespaces/default/pods/a":
        assert api.client.get(f"/ui/{page}").status_code == 200
    gone = 410, "Expired", f"position 2 is not in the log, which begins after position {begins}"
    for path in "log?after=2", "log?after=2&subject=pod/default/a", "namespaces/default/pods/a/why?at=2":
        assert api.refused("GET", f"{GANGER_V1}/{path}") == gone
    assert api.refused("GET", f"{GANGER_V1}/log?after=2", headers={"accept": "text/event-stream"}) == gone
    assert '"code":410' in api.client.get(f"{PODS}?watch=1&resourceVersion=2").text
    api.clusters.close()
