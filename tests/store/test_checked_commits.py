"""A decision is checked against exactly the stored events that it did not see."""

import pytest

from ganger.domain.cycle import decide
from ganger.domain.scheduling.decision import Decision
from ganger.exporting.retention import prune
from ganger.store.engine import Store
from ganger.store.errors import CommitConflict
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, node, pod


def open_cluster(store: Store) -> Cluster:
    return Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))


@pytest.fixture
def cluster(store: Store) -> Cluster:
    return open_cluster(store)


@pytest.fixture
def decision(cluster: Cluster) -> Decision:
    """A decision that was made at position 2."""
    cluster.apply([node("n"), pod("p", cpu="1")])
    decision = decide(cluster.state, cluster.clock.now())
    assert decision is not None
    assert decision.snapshot == 2
    return decision


def add_nodes(cluster: Cluster, count: int) -> None:
    """Append events that contradict no decision, as another process does."""
    other = open_cluster(cluster.log.store)
    for number in range(count):
        other.apply([node(f"n{number}")])


@pytest.mark.parametrize("unseen", [0, 2])
def test_only_the_events_after_the_snapshot_are_checked(
    cluster: Cluster, decision: Decision, unseen: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    checked = []

    def accept(_decision, event, _state) -> bool:
        checked.append(event.position)
        return True

    monkeypatch.setattr("ganger.worker.cluster.is_still_valid", accept)
    add_nodes(cluster, unseen)

    assert cluster.commit(decision)[0].position == 3 + unseen
    assert checked == list(range(3, 3 + unseen))


def test_a_conflict_with_another_process_names_both_positions_and_appends_nothing(
    cluster: Cluster, decision: Decision
) -> None:
    open_cluster(cluster.log.store).apply([node("other"), pod("takes-the-room", cpu="1", node="n")])
    head = cluster.log.head()

    with pytest.raises(CommitConflict) as caught:
        cluster.commit(decision)

    assert (caught.value.snapshot_position, caught.value.head) == (2, 4)
    assert cluster.log.head() == head


@pytest.mark.parametrize("is_refreshed", [False, True])
def test_a_decision_from_a_pruned_position_is_a_conflict(
    cluster: Cluster, decision: Decision, is_refreshed: bool
) -> None:
    add_nodes(cluster, 2)
    if is_refreshed:
        cluster.refresh()
    prune(open_cluster(cluster.log.store), 3)
    assert cluster.log.position_before_start() == 3

    with pytest.raises(CommitConflict):
        cluster.commit(decision)

    assert cluster.log.head().position == 4
