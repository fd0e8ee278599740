"""The judges notice a scheduler that does wrong. Each test spoils one step of the policy."""

import pytest

from ganger.domain.scheduling.gpu import holds, order, reservations
from ganger.domain.scheduling.gpu import policy as gpu_policy
from ganger.domain.state.gpu import job_records
from ganger.store.log_reader import LogReader
from support.failing_cluster.choices import HELD_CAPACITY, NEEDLESS_VICTIM, OUT_OF_TURN
from support.failing_cluster.jobs import Job
from support.failing_cluster.objects import DAY, HOUR, MINUTE
from support.failing_cluster.progress import FREE_CAPACITY, UNEARNED_HOLD
from support.failing_cluster.safety import Violation
from support.running.staged_failures import StagedFailures


@pytest.fixture
def cluster_of(sqlite_store):
    return lambda nodes, **policy: StagedFailures(LogReader(sqlite_store, "failing"), nodes, **policy)


def test_judge_flags_idle_node_even_if_a_higher_priority_job_waits_too(cluster_of, monkeypatch):
    cluster = cluster_of(1).submit("red/too-large", 2, priority=100)
    monkeypatch.setattr(gpu_policy, "next_decision", lambda *_, **__: None)
    monkeypatch.setattr(cluster.world, "next_due", lambda: None)
    with pytest.raises(Violation, match=f"{FREE_CAPACITY}: blue/small"):
        cluster.submit("blue/small", gpus=1).run(60)


def test_judge_flags_nodes_kept_idle_over_an_hour_for_evicted_gang(cluster_of, monkeypatch):
    monkeypatch.setattr(job_records, "RETURN_US", 2 * HOUR)
    cluster = cluster_of(2).submit("red/train", 2, grace_s=5).run(3600)
    cluster.submit("blue/endless", gpus=1, priority=100).submit("green/other").run(3600)
    with pytest.raises(Violation, match=f"{FREE_CAPACITY}: green/other"):
        cluster.run(60)


def test_judge_flags_crash_looping_gang_keeping_nodes_over_an_hour(cluster_of, monkeypatch):
    monkeypatch.setattr(job_records, "PROPER_RUN_US", 0)
    cluster = cluster_of(2).submit("red/broken", 2, crashes_after=MINUTE).submit("blue/small", gpus=1)
    with pytest.raises(Violation, match=f"{FREE_CAPACITY}: blue/small"):
        cluster.run(80 * 60)


def test_judge_flags_evicted_job_passing_namespace_with_fewer_gpus(cluster_of, monkeypatch):
    monkeypatch.setattr(order, "namespaces_compete", lambda _: False)
    cluster = cluster_of(2)
    cluster.jobs.submit(Job("red", "sweep", 2, 8, None, 0, DAY))
    cluster.run(3600).submit("blue/other").submit("green/urgent", priority=100).run(300)
    with pytest.raises(Violation, match=f"{OUT_OF_TURN}: red/sweep passes blue/other"):
        cluster.delete("green/urgent").run(60)


def test_judge_flags_node_hold_by_gang_that_has_not_waited_enough(cluster_of, monkeypatch):
    monkeypatch.setattr(holds._HoldReview, "_has_waited_long_enough", lambda *_: True)
    cluster = cluster_of(2, hold_after_us=MINUTE).submit("red/old", gpus=1).run(3600)
    with pytest.raises(Violation, match=UNEARNED_HOLD):
        cluster.submit("blue/big", 2).run(300)


def test_judge_flags_job_bound_to_node_held_for_another_gang(cluster_of, monkeypatch):
    monkeypatch.setattr(reservations, "is_exempt_from_hold", lambda *_: True)
    cluster = cluster_of(2, hold_after_us=MINUTE, hold_factor_millionths=0)
    cluster.submit("red/old", gpus=1).submit("blue/big", 2).run(300)
    with pytest.raises(Violation, match=HELD_CAPACITY):
        cluster.submit("green/small")


def test_judge_flags_eviction_of_unnecessary_victim(cluster_of, monkeypatch):
    cluster = cluster_of(1).submit("red/first", gpus=4).submit("red/second", gpus=4)
    settle = cluster.world.settle

    def settle_and_evict_more():
        settle()
        (other,) = (pod for pod in cluster.objects.on_nodes() if pod.is_active)
        cluster.world.server.deleted.append(cluster.world.server.objects["Pod", other.key])
        cluster.world.server.delete_pod(other.key)

    monkeypatch.setattr(cluster.world, "settle", settle_and_evict_more)
    with pytest.raises(Violation, match=NEEDLESS_VICTIM):
        cluster.submit("blue/urgent", gpus=4, priority=100)
