"""The simulated kubelet: what nodes do with their Pods, and when."""

import pytest

from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.testing.manifests import priority_class
from ganger.worker.kubelet import Kubelet
from support.objects.build import VIRTUAL_START_US, Manifest, group, node, pod
from support.objects.memory_clusters import MemoryCluster

RUN = "ganger.dev/run-seconds"


def phase(cluster: MemoryCluster, name: str = "a") -> str | None:
    found = cluster.state.pods.get(f"default/{name}")
    return None if found is None else found.phase


def after(cluster: MemoryCluster, seconds: int) -> MemoryCluster:
    cluster.now += seconds * SECOND
    return cluster.run_kubelet_and_controllers()


def test_a_bound_pod_runs_at_once() -> None:
    cluster = MemoryCluster(node("n"), pod("a"), pod("b", node="n"))
    cluster.run_kubelet_and_controllers()
    assert (phase(cluster, "a"), phase(cluster, "b")) == ("Pending", "Running")
    cluster.now += 1_500_000
    cluster.decide().run_kubelet_and_controllers()
    assert phase(cluster, "a") == "Running"
    # Whole seconds, as in Kubernetes.
    assert cluster.state.pods["default/a"].started_us == VIRTUAL_START_US + SECOND
    assert cluster.kubelet.next_due(cluster.state) is None


def test_pod_succeeds_after_its_run_seconds_annotation() -> None:
    cluster = (
        MemoryCluster(node("n"), pod("a", annotations={RUN: "120"})).decide().run_kubelet_and_controllers()
    )
    assert cluster.kubelet.next_due(cluster.state) == VIRTUAL_START_US + 120 * SECOND
    assert phase(after(cluster, 119)) == "Running"
    assert phase(after(cluster, 1)) == "Succeeded"
    assert cluster.kubelet.next_due(cluster.state) is None


@pytest.mark.parametrize(
    ("run", "ended"), [({}, "Failed"), ({RUN: "61"}, "Failed"), ({RUN: "60"}, "Succeeded")]
)
def test_pod_fails_at_active_deadline_unless_it_finishes_by_then(run: dict[str, str], ended: str) -> None:
    cluster = after(MemoryCluster(node("n"), pod("a", annotations=run, activeDeadlineSeconds=60)), 500)
    assert phase(after(cluster.decide().run_kubelet_and_controllers(), 59)) == "Running"
    assert phase(after(cluster, 1)) == ended


def test_pod_without_run_seconds_runs_forever() -> None:
    cluster = MemoryCluster(node("n"), pod("a")).decide().run_kubelet_and_controllers()
    assert phase(after(cluster, 10**7)) == "Running"


HELD = ["example.com/held"]


def _low(grace: int | None, *, held: bool = False, **status: str) -> Manifest:
    """A Pod that others may preempt, bound from the start."""
    spec = {} if grace is None else {"terminationGracePeriodSeconds": grace}
    made = pod("a", cpu="1", node="n", **spec)
    if held:
        made["metadata"]["finalizers"] = HELD
    return {**made, "status": status} if status else made


def _run_to_end(cluster: MemoryCluster) -> tuple[int | None, str | None]:
    """After how many seconds the last thing happens to the Pod `a`, and its phase then."""
    began, seconds = cluster.now, None
    while (due := cluster.kubelet.next_due(cluster.state)) is not None:
        cluster.now = max(cluster.now, due)
        cluster.run_kubelet_and_controllers()
        seconds = (cluster.now - began) // SECOND
    return seconds, phase(cluster)


GRACES = [
    # the Pod's own grace period, that of the request, and the seconds until a Pod ends which a user deletes
    pytest.param(None, None, 0, id="by default"),
    pytest.param(30, None, 0, id="the default, written"),
    pytest.param(0, None, 0, id="none"),
    pytest.param(5, None, 5, id="a period of its own"),
    pytest.param(600, None, 600, id="a long one"),
    pytest.param(600, 2, 2, id="shortened by the request"),
    pytest.param(None, 2, 2, id="given by the request"),
    pytest.param(600, 30, 0, id="the default, by the request"),
]


@pytest.mark.parametrize(("own", "asked", "seconds"), GRACES)
@pytest.mark.parametrize("status", [{}, {"phase": "Running"}], ids=["started here", "applied as running"])
def test_deleted_pod_is_removed_after_its_non_default_grace_period(
    own: int | None, asked: int | None, seconds: int, status: dict
) -> None:
    cluster = MemoryCluster(node("n"), _low(own, **status)).run_kubelet_and_controllers()
    cluster.delete("Pod", "default/a", grace=asked)
    if (own, asked) == (0, None):
        assert phase(cluster) is None  # the API server is done with it
    else:
        assert _run_to_end(cluster) == (seconds, None)


@pytest.mark.parametrize(("own", "asked", "seconds"), GRACES)
@pytest.mark.parametrize("status", [{}, {"phase": "Running"}], ids=["started here", "applied as running"])
def test_deleted_pod_with_finalizer_fails_and_stays_unless_forced(
    own: int | None, asked: int | None, seconds: int, status: dict
) -> None:
    """It has ended, and uses nothing; of a forced deletion nothing is reported, so that it keeps its room."""
    cluster = MemoryCluster(node("n"), _low(own, held=True, **status)).run_kubelet_and_controllers()
    cluster.delete("Pod", "default/a", grace=asked)
    assert _run_to_end(cluster) == ((None, "Running") if (own, asked) == (0, None) else (seconds, "Failed"))


@pytest.mark.parametrize(
    ("own", "seconds"),
    [
        pytest.param(None, 30, id="by default"),
        pytest.param(30, 30, id="the default, written"),
        pytest.param(0, 0, id="none"),
        pytest.param(5, 5, id="a period of its own"),
        pytest.param(600, 600, id="a long one"),
    ],
)
@pytest.mark.parametrize("held", [False, True], ids=["", "finalizers"])
def test_preemption_victim_runs_for_its_whole_grace_period(own: int | None, seconds: int, held: bool) -> None:
    cluster = MemoryCluster(
        priority_class("high", 100), node("n", cpu="1"), _low(own, held=held)
    ).run_kubelet_and_controllers()
    cluster.apply([pod("boss", cpu="1", priorityClassName="high")])
    cluster.decide()
    assert cluster.state.pods["default/a"].disruption is not None
    forced = held and own == 0
    assert _run_to_end(cluster) == (
        None if forced else seconds,
        "Running" if forced else "Failed" if held else None,
    )


def test_a_victim_ends_early_when_its_work_is_done() -> None:
    low = _low(None)
    low["metadata"]["annotations"] = {RUN: "50"}
    cluster = MemoryCluster(
        priority_class("high", 100), node("n", cpu="1"), low
    ).run_kubelet_and_controllers()
    after(cluster, 40).apply([pod("boss", cpu="1", priorityClassName="high")])
    cluster.decide()
    assert _run_to_end(cluster) == (10, None)


STOPPING = {"deletionTimestamp": "2026-01-01T00:00:20Z", "deletionGracePeriodSeconds": 30}


@pytest.mark.parametrize(
    ("metadata", "status", "on", "outcome"),
    [
        pytest.param({}, {"phase": "Running"}, "n", (None, "Running"), id="running"),
        pytest.param({}, {"phase": "Unknown"}, "n", (None, "Unknown"), id="unknown"),
        pytest.param({}, {"phase": "Failed"}, "n", (None, "Failed"), id="failed"),
        pytest.param({}, {"phase": "Pending"}, "n", (0, "Running"), id="about to start"),
        pytest.param({}, {"phase": "Pending"}, "gone", (None, "Pending"), id="about to start, no node"),
        pytest.param({}, {"phase": "Running"}, None, (None, "Running"), id="running, on no node"),
        pytest.param(STOPPING, {"phase": "Running"}, "n", (20, None), id="stopping"),
        pytest.param(STOPPING, {"phase": "Succeeded"}, "n", (20, None), id="stopping, its work done"),
        pytest.param(STOPPING, {"phase": "Running"}, "gone", (None, "Running"), id="stopping, no node"),
        pytest.param(
            STOPPING | {"finalizers": HELD}, {"phase": "Running"}, "n", (None, "Running"), id="stopping, held"
        ),
        pytest.param(
            STOPPING | {"finalizers": HELD}, {"phase": "Pending"}, "n", (None, "Pending"), id="held, pending"
        ),
        pytest.param(
            STOPPING | {"finalizers": HELD}, {"phase": "Failed"}, "n", (None, "Failed"), id="held, failed"
        ),
        pytest.param(
            STOPPING | {"finalizers": HELD}, {}, None, (None, "Pending"), id="stopping, held, on no node"
        ),
    ],
)
def test_kubelet_continues_from_phase_and_deletion_stated_in_manifest(
    metadata: dict, status: dict, on: str | None, outcome: tuple[int | None, str | None]
) -> None:
    made = pod("a", node=on)
    cluster = MemoryCluster(node("n"), {**made, "metadata": made["metadata"] | metadata, "status": status})
    assert _run_to_end(cluster) == outcome


def test_pod_applied_as_terminating_can_be_deleted_with_new_grace_period() -> None:
    made = pod("a", node="n")
    made["metadata"] |= STOPPING | {"finalizers": HELD}
    cluster = MemoryCluster(node("n"), {**made, "status": {"phase": "Running"}})
    cluster.delete("Pod", "default/a", grace=5)
    assert _run_to_end(cluster) == (5, "Failed")


@pytest.mark.parametrize("noticed", [True, False], ids=["in the meantime looked", "not looked"])
def test_a_pod_that_was_stopping_ends_when_its_node_comes_back(noticed: bool) -> None:
    made = pod("a", node="m")
    made["metadata"] |= STOPPING
    cluster = MemoryCluster(node("n"), {**made, "status": {"phase": "Running"}})
    if noticed:
        after(cluster, 60)
    cluster.apply([node("m")])
    assert phase(after(cluster, 20)) is None


def test_reapplying_terminating_pod_does_not_change_its_end_time() -> None:
    """The manifest of a Pod that is being deleted says so; somebody changes a label of it."""
    cluster = MemoryCluster(node("n"), _low(5, held=True)).run_kubelet_and_controllers()
    cluster.now += 300_000
    cluster.delete("Pod", "default/a")
    found = cluster.stored("Pod", "default/a")
    assert found is not None
    found["metadata"]["labels"] = {"a": "b"}
    cluster.apply([found])
    assert _run_to_end(cluster) == (5, "Failed")


FOREVER = 2**63 - 1


@pytest.mark.parametrize("asked", [None, FOREVER])
def test_pod_with_maximum_int64_grace_period_never_ends(asked: int | None) -> None:
    cluster = (
        MemoryCluster(node("n"), pod("a", terminationGracePeriodSeconds=FOREVER))
        .decide()
        .run_kubelet_and_controllers()
    )
    cluster.delete("Pod", "default/a", grace=asked)
    assert cluster.kubelet.next_due(cluster.state) is None
    assert encode_state(decode_state(encode_state(cluster.state))) == encode_state(cluster.state)
    assert rfc3339(VIRTUAL_START_US + FOREVER * SECOND) == "9999-12-31T23:59:59Z"


@pytest.mark.parametrize("seconds", ["9" * 10, "9" * 11, "9" * 5000, "1.5", "-1", "soon", "", "٣"])
def test_invalid_or_huge_run_seconds_means_pod_never_ends(seconds: str) -> None:
    cluster = (
        MemoryCluster(node("n"), pod("a", annotations={RUN: seconds})).decide().run_kubelet_and_controllers()
    )
    due = VIRTUAL_START_US + 9_999_999_999 * SECOND if seconds == "9" * 10 else None
    assert cluster.kubelet.next_due(cluster.state) == due
    assert (
        decode_state(encode_state(cluster.state)).pods["default/a"].run_us
        == cluster.state.pods["default/a"].run_us
    )


def test_second_delete_can_shorten_grace_period() -> None:
    cluster = (
        MemoryCluster(node("n"), pod("a", terminationGracePeriodSeconds=600))
        .decide()
        .run_kubelet_and_controllers()
    )
    cluster.delete("Pod", "default/a")
    cluster.delete("Pod", "default/a", grace=3)
    assert phase(after(cluster, 3)) is None


def test_deleted_pod_stays_failed_until_its_finalizer_is_removed() -> None:
    held = pod("a")
    held["metadata"]["finalizers"] = ["example.com/held"]
    cluster = MemoryCluster(node("n"), held).decide().run_kubelet_and_controllers()
    cluster.delete("Pod", "default/a")
    assert phase(cluster.run_kubelet_and_controllers()) == "Failed"
    assert cluster.kubelet.next_due(cluster.state) is None
    released = cluster.stored("Pod", "default/a")
    assert released is not None
    del released["metadata"]["finalizers"]
    cluster.apply([released])
    assert phase(cluster) is None


def test_pods_of_a_lost_node_neither_start_nor_stay_when_deleted() -> None:
    cluster = MemoryCluster(node("n"), pod("a", terminationGracePeriodSeconds=5)).decide()
    cluster.delete("Node", "n")
    assert phase(cluster.run_kubelet_and_controllers()) == "Pending"
    cluster.delete("Pod", "default/a")
    assert phase(after(cluster, 5)) is None


@pytest.mark.parametrize("noticed", [True, False], ids=["in the meantime looked", "not looked"])
def test_a_pod_starts_when_its_node_comes_back(noticed: bool) -> None:
    cluster = MemoryCluster(node("n"), pod("a"), pod("b", node="m")).decide()
    cluster.delete("Node", "n")
    if noticed:
        cluster.run_kubelet_and_controllers()
    assert (phase(cluster, "a"), phase(cluster, "b")) == ("Pending", "Pending")
    cluster.apply([node("n"), node("m")])
    cluster.run_kubelet_and_controllers()
    assert (phase(cluster, "a"), phase(cluster, "b")) == ("Running", "Running")


def test_restarted_kubelet_resumes_pending_starts_and_ends_of_pods() -> None:
    cluster = MemoryCluster(
        node("n"), pod("a"), pod("b", annotations={RUN: "60"}), pod("c", node="gone")
    ).decide()
    fresh = Kubelet(cluster.state)
    assert fresh.next_due(cluster.state) == 0
    cluster.run_kubelet_and_controllers()
    assert Kubelet(cluster.state).next_due(cluster.state) == VIRTUAL_START_US + 60 * SECOND


def test_pods_due_at_same_time_are_updated_together() -> None:
    cluster = MemoryCluster(node("n"), *[pod(f"p{number}") for number in range(5)]).decide()
    before = len(cluster.events)
    cluster.run_kubelet_and_controllers()
    updates = [event.payload for event in cluster.events[before:]]
    assert [type(update).__name__ for update in updates] == ["PodUpdated"] * 5
    assert {event.at for event in cluster.events[before:]} == {VIRTUAL_START_US}


def test_terminating_group_is_removed_when_its_last_member_ends() -> None:
    members = [pod(f"g-{number}", group="g", annotations={RUN: str(10 + number)}) for number in range(2)]
    cluster = MemoryCluster(node("n"), group("g", 2), *members).decide().run_kubelet_and_controllers()
    cluster.delete("PodGroup", "default/g")
    assert cluster.state.groups["default/g"].deletion is not None
    after(cluster, 10)
    assert "default/g" in cluster.state.groups
    after(cluster, 1)
    assert "default/g" not in cluster.state.groups
    assert isinstance(cluster.events[-1].payload, ev.PodGroupDeleted)


def test_pod_with_failed_binding_starts_only_after_it_is_bound_again() -> None:
    cluster = MemoryCluster(node("n"), pod("a")).decide()
    uid = cluster.state.pods["default/a"].uid
    cluster.append(ev.BindingFailed(pod="default/a", uid=uid, node="n", message="no"))
    assert cluster.kubelet.next_due(cluster.state) is None
    cluster.now += 2 * SECOND
    cluster.decide().run_kubelet_and_controllers()
    assert phase(cluster) == "Running"
