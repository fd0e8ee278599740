"""A configuration is applied as a whole or not at all, and decisions made under it can be replayed."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.errors import Invalid
from ganger.domain.events import GroupAttempted, SchedulerConfigured
from ganger.domain.kube.profile import Profile
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.replay.replay import replay
from ganger.store.engine import Store
from ganger.testing.profiles import profiles
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, Manifest, node
from support.objects.memory_clusters import Lines, MemoryCluster, entities_with_missed_retry, lines_of
from support.objects.strategies import Action, actions, default_clusters, perform


@pytest.fixture
def cluster(sqlite_store: Store) -> Cluster:
    return Cluster.open(sqlite_store, "configured", clock=VirtualClock(VIRTUAL_START_US))


def document(**fields: object) -> Manifest:
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        **fields,
    }


def test_configure_logs_one_event_only_if_configuration_changes(cluster: Cluster) -> None:
    lean = document(ganger={"siblings": "lean"}, parallelism=4)
    outcome = cluster.configure(lean, actor="alice")
    assert (outcome.change, outcome.object) == ("configured", dump_configuration(cluster.state.config))
    assert outcome.warnings == ("parallelism has no effect in ganger: all nodes are looked at at once",)
    assert cluster.state.config == SchedulerConfigured(siblings="lean")
    assert cluster.configure(lean).change == "unchanged"
    assert [line.type for line in cluster.log.read()] == ["SchedulerConfigured"]


def test_fields_omitted_from_configuration_reset_to_defaults(cluster: Cluster) -> None:
    cluster.configure(document(podMaxBackoffSeconds=60, ganger={"retry": "byClock"}))
    cluster.configure(document(podInitialBackoffSeconds=2))
    assert cluster.state.config == SchedulerConfigured(initial_backoff_us=2_000_000)


def test_configure_dry_run_returns_result_without_logging(cluster: Cluster) -> None:
    outcome = cluster.configure(document(podMaxBackoffSeconds=60), dry_run=True)
    assert outcome.object is not None
    assert (outcome.change, outcome.object["podMaxBackoffSeconds"]) == ("configured", 60)
    assert cluster.log.head().position == 0


def test_invalid_configuration_leaves_log_and_config_unchanged(cluster: Cluster) -> None:
    cluster.apply([node("n")])
    with pytest.raises(Invalid):
        cluster.configure(document(podMaxBackoffSeconds=60, extenders=[{}]))
    assert cluster.log.head().position == 1
    assert cluster.state.config == SchedulerConfigured()


@given(default_clusters(), st.lists(profiles(), min_size=1, max_size=3), st.lists(actions(), max_size=8))
def test_log_with_configuration_changes_replays_without_divergence(
    memory_cluster: MemoryCluster, several: list[Profile], does: list[Action]
) -> None:
    for profile in several:
        memory_cluster.append(SchedulerConfigured(profiles=(profile,)))
        for action in does:
            perform(action, memory_cluster)
        memory_cluster.settle()
        assert entities_with_missed_retry(memory_cluster.state, memory_cluster.now) == []
    result = replay(Lines(lines_of(memory_cluster)))
    assert result.divergence is None
    assert result.attempts == sum(
        isinstance(event.payload, GroupAttempted) for event in memory_cluster.events
    )
