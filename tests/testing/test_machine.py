"""Store, reducer and worker against the reference model, on both stores, in any order of events.

After every step, beside what the machine of `ganger.testing` looks at: the decisions are the model's
and nothing is over-committed.
"""

from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.stateful import rule, run_state_machine_as_test

from ganger.domain import events as ev
from ganger.history.kube_events import EVENT_TTL_US, events_about_pod, recent_events
from ganger.store.engine import Store
from ganger.testing.actions import Delete
from ganger.testing.machine import ClusterMachine
from ganger.testing.manifests import configuration
from support.comparing.model_checker import CheckedCluster, ModelChecker
from support.objects.build import VIRTUAL_START_US, group, node, pod
from support.objects.memory_clusters import event_counts
from support.objects.strategies import actions
from support.suite.rounds import rounds


class ModelCheckedMachine(ClusterMachine):
    """By the default profile, the only one that the model knows."""

    asked = actions()

    def __init__(self, store: Store) -> None:
        self.beside = ModelChecker(VIRTUAL_START_US)
        super().__init__(store)

    def open(self) -> None:
        super().open()
        self.cluster.listen(self.beside.observe)

    @rule()
    def settle(self) -> None:
        super().settle()
        self.beside.compare_at_rest(self.state, self.clock.now())

    def commit_after_newer_events(self) -> None:
        """No rule here: the model decides on all events, and knows no older snapshot."""

    def teardown(self) -> None:
        super().teardown()
        self.check_events_by_pod()

    def check_events_by_pod(self) -> None:
        """The Kubernetes Events of the cluster equal the sum of those of its Pods."""
        added = (
            self.cluster.event(each.position).payload for each in self.cluster.log.events_of_type("PodAdded")
        )
        keys = {payload.key for payload in added if isinstance(payload, ev.PodAdded)}
        told = [event for key in sorted(keys) for event in events_about_pod(self.cluster, key)]
        assert event_counts(told) == event_counts(
            recent_events(self.cluster, now=VIRTUAL_START_US + EVENT_TTL_US - 1)
        )


def run_machine(machine: type[ClusterMachine], store: Store) -> None:
    on_a_server = store.url.get_backend_name() != "sqlite"
    run_state_machine_as_test(
        lambda: machine(store),
        settings=settings(
            max_examples=rounds(2, full=10) if on_a_server else rounds(2, ci=8, full=100),
            stateful_step_count=30,
            suppress_health_check=list(HealthCheck),
        ),
    )


@pytest.mark.slow(one_in=2)
def test_decisions_match_the_reference_model_in_any_order_of_events(shared_store: Store) -> None:
    run_machine(ModelCheckedMachine, shared_store)


@pytest.mark.slow(one_in=2)
def test_invariants_survive_any_order_of_events_and_configurations(shared_store: Store) -> None:
    run_machine(ClusterMachine, shared_store)


def test_the_test_case_of_hypothesis_runs_on_temporary_stores_and_removes_them() -> None:
    ended = []

    class OwnMachine(ClusterMachine):
        def teardown(self) -> None:
            super().teardown()
            assert self.cluster.log.head().position > 0
            ended.append(self)

    OwnMachine.TestCase.settings = settings(
        OwnMachine.TestCase.settings, max_examples=1, stateful_step_count=3
    )
    OwnMachine.TestCase().runTest()
    assert {Path(machine.store.url.database).parent.exists() for machine in ended} == {False}


def test_group_retains_attempt_count_while_only_a_terminating_pod_is_left() -> None:
    leaving = pod("leaving", group="g")
    leaving["metadata"]["finalizers"] = ["example.com/slow"]
    memory_cluster = CheckedCluster(node("n"), group("g", 1), leaving, pod("first", group="g"))
    memory_cluster.delete("Pod", "default/leaving")
    memory_cluster.settle().apply([pod("second", group="g")])
    attempts = [
        each.payload for each in memory_cluster.settle().events if isinstance(each.payload, ev.GroupAttempted)
    ]
    assert [each.number for each in attempts] == [1, 2]


def machine_under_gpu(store, *manifests):
    machine = ClusterMachine(store)
    machine.configure(configuration(ganger={"policy": "gpu"}))
    machine.apply([*machine.classes, *manifests])
    machine.work_until(0)
    return machine


def test_replacement_is_not_bound_if_the_node_of_the_other_member_is_deleted_before_the_commit(sqlite_store):
    running = pod("old", gpu=1, group="g", node="n0")
    machine = machine_under_gpu(sqlite_store, node("n0", gpu=1), node("n1", gpu=1), group("g", 2), running)
    machine.apply([pod("new", gpu=1, group="g")])
    machine.commit_after_newer_events(Delete("Node", "n0", None))
    assert machine.state.pods["default/new"].node is None


def test_preemptor_that_waits_for_a_lost_member_has_not_missed_a_retry(sqlite_store):
    high = {"priorityClassName": "high"}
    slow = {"gpu": 1, "node": "n0", "terminationGracePeriodSeconds": 40}
    running = pod("low", **slow), pod("old", group="g", **slow, **high)
    machine = machine_under_gpu(sqlite_store, node("n0", gpu=2), group("g", 2, **high), *running)
    machine.delete("Pod", "default/low")
    machine.apply([pod("new", gpu=1, group="g", **high)])
    machine.work_until(0)
    machine.delete("Pod", "default/old")
    machine.work_until(0)
    assert machine.state.pods["default/new"].nominated == "n0"
    machine.no_retry_is_missed()
