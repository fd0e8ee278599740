"""`settle` ends with an error if the steps of a cluster do not end."""

import pytest

from ganger.domain.cycle import decide_for
from ganger.domain.kube.times import SECOND
from ganger.testing import memory_cluster, memory_log
from ganger.testing.manifests import node, pod
from ganger.testing.memory_cluster import MemoryCluster
from ganger.worker import cycle_worker
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Livelock

TOO_LARGE = (node("n", cpu="1"), pod("p", cpu="2"))


@pytest.fixture(autouse=True)
def few_steps(monkeypatch):
    monkeypatch.setattr(cycle_worker, "_SPARE_STEPS", 20)


def always_again(state, now):
    return decide_for(state, state.queue.entities["Pod/default/p"], now)


def always_later(_state, now):
    return now + SECOND


def worker_for(store, *manifests):
    cluster = Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply(manifests)
    return cycle_worker.Worker(cluster)


@pytest.mark.parametrize(
    ("module", "name", "fault"),
    [(memory_log, "decide", always_again), (memory_cluster, "next_decision_time", always_later)],
)
def test_a_livelock_in_memory_is_an_error(module, name, fault, monkeypatch):
    monkeypatch.setattr(module, name, fault)
    with pytest.raises(Livelock, match="has not settled after 24 steps"):
        MemoryCluster(*TOO_LARGE).settle()


@pytest.mark.parametrize(("name", "fault"), [("decide", always_again), ("next_decision_time", always_later)])
def test_a_livelock_of_a_worker_is_an_error(name, fault, sqlite_store, monkeypatch):
    monkeypatch.setattr(cycle_worker, name, fault)
    worker = worker_for(sqlite_store, *TOO_LARGE)
    with pytest.raises(Livelock, match="has not settled after 24 steps"):
        worker.settle(worker.cluster.clock)


def test_timeouts_while_a_pod_runs_are_no_livelock(sqlite_store, monkeypatch):
    worker = worker_for(sqlite_store, node("n"), pod("p", annotations={"ganger.dev/run-seconds": "100"}))
    monkeypatch.setattr(
        cycle_worker, "next_bind_deadline", lambda state: always_later(state, worker.cluster.clock.now())
    )
    worker.settle(worker.cluster.clock)
    assert worker.cluster.state.pods["default/p"].phase == "Succeeded"
