"""The Pod garbage collector ends the Pods of a node that is gone, but not imported ones."""

import io

import pytest

from ganger.domain.state.snapshots.codec import encode_state
from ganger.exporting.log_window import build_start_with_older_events
from ganger.store.engine import Store
from ganger.store.files.archive import export_log
from ganger.store.files.importing import import_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.comparing.recorded_changes import Observation, facts_in, import_changes
from support.objects.build import Manifest, group, node, pod
from support.running.live_cluster import Live

HELD = ["example.com/held"]


@pytest.fixture
def live(sqlite_store: Store) -> Live:
    return Live(sqlite_store)


def _phases(live: Live) -> dict[str, str]:
    return {key.partition("/")[2]: each.phase for key, each in live.cluster.state.pods.items()}


def _with_finalizer(manifest: Manifest) -> Manifest:
    return {**manifest, "metadata": {**manifest["metadata"], "finalizers": HELD}}


def test_pods_are_deleted_forty_seconds_after_their_node(live: Live) -> None:
    live.apply(node("n"), node("m"), pod("a", node="n"), pod("b", node="m")).wait(100)
    live.delete("Node/n").wait(39)
    assert _phases(live) == {"a": "Running", "b": "Running"}
    assert _phases(live.wait(1)) == {"b": "Running"}
    gone = live.history("Pod/default/a")[-1]
    deleted = live.history("Node/n")[-2]
    assert (gone.type, gone.actor, gone.cause) == ("PodDeleted", "podgc", deleted.position)
    assert deleted.type == "NodeDeleted"


def test_pods_survive_if_node_returns_within_forty_seconds(live: Live) -> None:
    live.apply(node("n"), pod("a", node="n")).wait(1)
    live.delete("Node/n").wait(39)
    live.apply(node("n")).wait(60)
    assert _phases(live) == {"a": "Running"}
    live.delete("Node/n").wait(39)
    assert _phases(live) == {"a": "Running"}, "it has been gone for less than forty seconds again"
    assert _phases(live.settle()) == {}


@pytest.mark.parametrize(
    ("manifest", "phase"),
    [
        pytest.param(pod("a", node="n"), None, id="one that runs"),
        pytest.param(pod("a", node="never"), None, id="on a node that never was"),
        pytest.param(pod("a", node="n") | {"status": {"phase": "Unknown"}}, None, id="of unknown phase"),
        pytest.param(pod("a", node="n", terminationGracePeriodSeconds=3600), None, id="a long grace period"),
        pytest.param(_with_finalizer(pod("a", node="n")), "Failed", id="finalizers"),
        pytest.param(
            pod("a", node="n") | {"status": {"phase": "Succeeded"}}, "Succeeded", id="one that ended"
        ),
        pytest.param(pod("a", nodeSelector={"no": "node"}), "Pending", id="one without a node"),
    ],
)
def test_orphaned_pod_is_removed_unless_it_has_ended_or_has_finalizer(
    live: Live, manifest: Manifest, phase: str | None
) -> None:
    live.apply(node("n"), manifest).wait(5)
    live.delete("Node/n").settle()
    assert _phases(live).get("a") == phase


@pytest.mark.parametrize("held", [False, True], ids=["", "finalizers"])
def test_terminating_pod_on_deleted_node_ends_before_its_grace_period(live: Live, held: bool) -> None:
    slow = pod("a", node="n", terminationGracePeriodSeconds=3600)
    live.apply(node("n"), _with_finalizer(slow) if held else slow).wait(5)
    live.delete("Pod/default/a", "Node/n").wait(40)
    assert _phases(live) == ({"a": "Failed"} if held else {})


def test_terminating_group_is_removed_when_its_last_pod_is_collected(live: Live) -> None:
    live.apply(node("n"), group("g", 1), pod("g-0", node="n", group="g")).wait(5)
    live.delete("PodGroup/default/g", "Node/n")
    assert "default/g" in live.cluster.state.groups
    assert "default/g" not in live.settle().cluster.state.groups


def test_worker_restart_does_not_reset_forty_second_timer(live: Live) -> None:
    live.apply(node("n"), pod("a", node="n")).wait(5)
    live.delete("Node/n").wait(30)
    again = Cluster.open(live.cluster.log.store, "default", clock=live.clock)
    Worker(again).advance(live.clock, live.clock.now() + 10_000_000)
    assert not again.state.pods


def test_orphaned_pods_stay_if_pod_gc_is_disabled(live: Live) -> None:
    live.worker = Worker(live.cluster, pod_gc=False)
    live.apply(node("n"), pod("a", node="n")).wait(5)
    assert _phases(live.delete("Node/n").settle()) == {"a": "Running"}


LISTED = (
    node("listed"),
    pod("a", node="listed") | {"status": {"phase": "Running"}},
    pod("b", node="not-listed") | {"status": {"phase": "Running"}},
)


def _imported(store: Store) -> Live:
    live = Live(store)
    import_changes(live.cluster, list(facts_in(Observation(each["kind"], "ADDED", each) for each in LISTED)))
    return live


def test_imported_pod_on_unlisted_node_is_not_collected(sqlite_store: Store) -> None:
    live = _imported(sqlite_store).settle()
    assert _phases(live) == {"a": "Running", "b": "Running"}


def test_pods_orphaned_after_an_import_are_collected(sqlite_store: Store) -> None:
    live = _imported(sqlite_store)
    live.apply(pod("c", node="never")).delete("Node/listed").settle()
    assert _phases(live) == {"b": "Running"}


def test_imported_node_deletion_does_not_trigger_pod_gc(live: Live) -> None:
    manifests = [node("n"), pod("a", node="n") | {"status": {"phase": "Running"}}]
    seen = [Observation(each["kind"], "ADDED", each) for each in manifests]
    import_changes(live.cluster, list(facts_in([*seen, Observation("Node", "DELETED", node("n"))])))
    assert _phases(live.settle()) == {"a": "Running"}


def test_exported_log_window_preserves_which_pods_are_collected(sqlite_store: Store) -> None:
    live = _imported(sqlite_store)
    live.apply(node("more")).delete("Node/listed")
    file = io.BytesIO()
    export_log(live.cluster.log, file, beginning=build_start_with_older_events(live.cluster, live.position))
    file.seek(0)
    import_log(sqlite_store, "window", file)
    clock = VirtualClock(live.clock.now())
    window = Cluster.open(sqlite_store, "window", clock=clock)
    assert encode_state(window.state) == encode_state(live.cluster.state)
    Worker(window).settle(clock)
    assert list(window.state.pods) == ["default/b"]
