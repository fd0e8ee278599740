"""Pods on a node that is gone: who ends them, when, and who does not."""

import io

import pytest

from ganger.domain.state.snapshots.codec import encode_state
from ganger.replay.exporting.log_window import window_beginning_at
from ganger.store.engine import Store
from ganger.store.files.archive import export_log
from ganger.store.files.importing import import_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.comparing.recorded_changes import Observation, facts_in, take
from support.objects.build import Manifest, group, node, pod
from support.running.live_cluster import Live

HELD = ["example.com/held"]


@pytest.fixture
def live(sqlite_store: Store) -> Live:
    return Live(sqlite_store)


def _phases(live: Live) -> dict[str, str]:
    return {key.partition("/")[2]: each.phase for key, each in live.cluster.state.pods.items()}


def _held(manifest: Manifest) -> Manifest:
    return {**manifest, "metadata": {**manifest["metadata"], "finalizers": HELD}}


def test_they_end_once_it_has_been_gone_for_forty_seconds(live: Live) -> None:
    live.apply(node("n"), node("m"), pod("a", node="n"), pod("b", node="m")).wait(100)
    live.delete("Node/n").wait(39)
    assert _phases(live) == {"a": "Running", "b": "Running"}
    assert _phases(live.wait(1)) == {"b": "Running"}
    gone = live.history("Pod/default/a")[-1]
    deleted = live.history("Node/n")[-2]
    assert (gone.type, gone.actor, gone.cause) == ("PodDeleted", "podgc", deleted.position)
    assert deleted.type == "NodeDeleted"


def test_they_go_on_if_it_comes_back_in_time(live: Live) -> None:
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
        pytest.param(_held(pod("a", node="n")), "Failed", id="finalizers"),
        pytest.param(
            pod("a", node="n") | {"status": {"phase": "Succeeded"}}, "Succeeded", id="one that ended"
        ),
        pytest.param(pod("a", nodeSelector={"no": "node"}), "Pending", id="one without a node"),
    ],
)
def test_what_becomes_of_a_pod(live: Live, manifest: Manifest, phase: str | None) -> None:
    live.apply(node("n"), manifest).wait(5)
    live.delete("Node/n").settle()
    assert _phases(live).get("a") == phase


@pytest.mark.parametrize("held", [False, True], ids=["", "finalizers"])
def test_one_that_is_being_deleted_does_not_have_its_whole_grace_period(live: Live, held: bool) -> None:
    slow = pod("a", node="n", terminationGracePeriodSeconds=3600)
    live.apply(node("n"), _held(slow) if held else slow).wait(5)
    live.delete("Pod/default/a", "Node/n").wait(40)
    assert _phases(live) == ({"a": "Failed"} if held else {})


def test_a_group_that_is_being_deleted_goes_with_its_last_pod(live: Live) -> None:
    live.apply(node("n"), group("g", 1), pod("g-0", node="n", group="g")).wait(5)
    live.delete("PodGroup/default/g", "Node/n")
    assert "default/g" in live.cluster.state.groups
    assert "default/g" not in live.settle().cluster.state.groups


def test_a_new_process_does_not_count_anew(live: Live) -> None:
    live.apply(node("n"), pod("a", node="n")).wait(5)
    live.delete("Node/n").wait(30)
    again = Cluster.open(live.cluster.log.store, "default", clock=live.clock)
    Worker(again).advance(live.clock, live.clock.now() + 10_000_000)
    assert not again.state.pods


def test_without_the_controller_they_stay(live: Live) -> None:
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
    take(live.cluster, list(facts_in(Observation(each["kind"], "ADDED", each) for each in LISTED)))
    return live


def test_what_was_imported_stays_as_it_was_listed(sqlite_store: Store) -> None:
    live = _imported(sqlite_store).settle()
    assert _phases(live) == {"a": "Running", "b": "Running"}


def test_what_happens_after_an_import_has_its_consequences(sqlite_store: Store) -> None:
    live = _imported(sqlite_store)
    live.apply(pod("c", node="never")).delete("Node/listed").settle()
    assert _phases(live) == {"b": "Running"}


def test_a_recorded_deletion_of_a_node_is_a_fact(live: Live) -> None:
    manifests = [node("n"), pod("a", node="n") | {"status": {"phase": "Running"}}]
    seen = [Observation(each["kind"], "ADDED", each) for each in manifests]
    take(live.cluster, list(facts_in([*seen, Observation("Node", "DELETED", node("n"))])))
    assert _phases(live.settle()) == {"a": "Running"}


def test_a_window_of_an_imported_log_still_knows(sqlite_store: Store) -> None:
    live = _imported(sqlite_store)
    live.apply(node("more")).delete("Node/listed")
    file = io.BytesIO()
    export_log(live.cluster.log, file, beginning=window_beginning_at(live.cluster, live.position))
    file.seek(0)
    import_log(sqlite_store, "window", file)
    clock = VirtualClock(live.clock.now())
    window = Cluster.open(sqlite_store, "window", clock=clock)
    assert encode_state(window.state) == encode_state(live.cluster.state)
    Worker(window).settle(clock)
    assert list(window.state.pods) == ["default/b"]
