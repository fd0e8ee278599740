"""The object changes that are reported for each event are exactly those of the State."""

from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.kinds import KINDS, POD
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.history.changes import ChangeReader, apply_event_and_list_changes
from ganger.store.engine import Store
from ganger.testing.strategies import memory_clusters
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import visible_records_of
from support.objects.build import VIRTUAL_START_US, composite, group, node, pod
from support.objects.memory_clusters import MemoryCluster

PARENT = {
    "parentCompositePodGroupName": "c",
    "workloadRef": {"workloadName": "w", "templateName": "t"},
}


def _revisions(state: State) -> dict[tuple[str, str], int]:
    """The version of every object that can be read."""
    return {
        (kind.name, key): record.revision
        for kind in KINDS
        for key, record in visible_records_of(state, kind.name).items()
    }


@given(memory_clusters())
def test_reported_changes_are_exactly_the_objects_with_new_revision(memory_cluster: MemoryCluster) -> None:
    state = State()
    for event in memory_cluster.events:
        before = _revisions(state)
        steps = apply_event_and_list_changes(state, event)
        after = _revisions(state)
        changed = {each for each in {*before, *after} if before.get(each) != after.get(each)}
        assert {(step.kind, step.key) for step in steps} == changed
        assert len(steps) == len(changed)
        for step in steps:
            was, is_ = (None if side is None else side.record.revision for side in (step.before, step.after))
            assert (was, is_) == (before.get((step.kind, step.key)), after.get((step.kind, step.key)))
            assert is_ in (None, event.position)


@given(memory_clusters(), st.data())
def test_before_of_each_change_equals_after_of_previous_change(
    memory_cluster: MemoryCluster, data: st.DataObject
) -> None:
    state = State()
    seen: dict[tuple[str, str], object] = {}
    for event in memory_cluster.events:
        for step in apply_event_and_list_changes(state, event):
            known = seen.get((step.kind, step.key))
            if known is not None and not _by_time(step.kind):
                assert step.before == known
            seen[step.kind, step.key] = step.after


def _by_time(kind: str) -> bool:
    """Whether objects of a kind change without an event: Pods of an incomplete tree, and what is counted."""
    return kind in ("Pod", "PodDisruptionBudget")


def test_late_parent_reports_change_of_pod_in_incomplete_tree() -> None:
    memory_cluster = MemoryCluster(node("n"))
    memory_cluster.apply([group("g", 1, **PARENT), pod("p", cpu=1, group="g")])
    memory_cluster.now = VIRTUAL_START_US + 600 * SECOND
    memory_cluster.apply([composite("c", 5)])
    state = State()
    steps = [apply_event_and_list_changes(state, event) for event in memory_cluster.events][-1]
    assert [(step.kind, step.key) for step in steps] == [
        ("CompositePodGroup", "default/c"),
        ("Pod", "default/p"),
    ]


def test_changes_reader_returns_before_and_after_as_api_objects(store: Store) -> None:
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(store, "default", clock=clock)
    cluster.apply([node("n"), pod("p", cpu=1)])
    changes = ChangeReader(cluster, 0)
    first = changes.read(1)
    assert (changes.position, [(each.kind, each.before) for each in first]) == (1, [("Node", None)])
    cluster.delete([(POD, "default/p")])
    seen = changes.read(500)
    assert (changes.position, [(each.before is None, each.after is None) for each in seen]) == (
        3,
        [(True, False), (False, True)],
    )
    assert seen[0].after == seen[1].before
    assert seen[0].after == cluster.get_object(POD, "default/p", cluster.state_at(2))
    assert changes.read(500) == []
