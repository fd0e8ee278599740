"""Conditions, nominated nodes, Events and metrics, for decisions that a test carries out itself."""

import copy
import math
from collections import deque
from typing import NamedTuple

import pytest
from prometheus_client.parser import text_string_to_metric_families
from starlette.testclient import TestClient

from ganger.api.monitoring.metrics_port import metrics_app
from ganger.api.monitoring.scheduler_metrics import create_scheduler_metrics
from ganger.domain.cycle import decide
from ganger.domain.events import (
    BindingCompleted,
    BindingFailed,
    HoldPaused,
    NodeRefused,
    PodStuck,
    PodUpdated,
    PreemptionPaused,
    SchedulerConfigured,
)
from ganger.domain.kube.messages import HELD_ROOM_MESSAGE, RELEASED_MESSAGE
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.volumes.topology import ZONE
from ganger.interpreting.describing.kube_events import NOTE_BYTES, PREEMPTED, SCHEDULED
from ganger.record.handover import SchedulerRole, role_change_events
from ganger.record.progress import RecorderProgress
from ganger.record.writer import RecordWriter
from ganger.schedule.actuator import TurnContext
from ganger.schedule.api_requests import ServerAnswer, no_response_placeholder
from ganger.schedule.kube_events import BURST, EventWriter
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.schedule.status_patches import StatusPatches
from ganger.schedule.status_reporter import (
    CAUSE_TIMEOUT_US,
    REMIND_EVERY_US,
    StatusReporter,
    event_note_with_cause,
)
from ganger.why.checks.runner import headline_text_for
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.api_servers.unreliable_api_server import (
    UnreliableApiServer,
    conditions_of,
    refusal,
    with_conditions,
)
from support.running.record_writing import NODE, NOW, listed_pod

NAME, MINIMUM = (f"pod-group.scheduling.sigs.k8s.io/{each}" for each in ("name", "min-available"))


class _Server(UnreliableApiServer):
    """It also has Events, nominated nodes, and PodGroups in their second version."""

    def __init__(self):
        super().__init__()
        self.events = {}
        self.patches = []

    def _answer(self, request):
        *_, namespace, plural, name = request.path.removesuffix("/status").split("/")
        if request.path.startswith("/apis/events.k8s.io/"):
            if request.method == "POST":
                self.events[request.body["metadata"]["name"]] = copy.deepcopy(request.body)
            elif name in self.events:
                self.events[name] |= request.body
            else:
                return refusal(404, "not found")
            return ServerAnswer(200, {})
        found = self.objects.get(("Pod" if plural == "pods" else "PodGroup", f"{namespace}/{name}"))
        if found is None or "/v1beta1/" in request.path:
            return refusal(404, "not found")
        if request.method == "PATCH":
            if request.body["metadata"] != {
                each: found["metadata"][each] for each in ("uid", "resourceVersion")
            }:
                return refusal(409, "the object has been modified")
            self.patches.append(name)
            status = dict(request.body["status"])
            found = with_conditions(found, status.pop("conditions", ()))
            self.put({**found, "status": found["status"] | status})
        return ServerAnswer(200, found)


class _World:
    def __init__(self, store):
        self.server, self.cluster = _Server(), Cluster.open(store, "prod", clock=VirtualClock(NOW))
        self.writer = RecordWriter(self.cluster, "uid-a")
        self.commit(self.cluster.state.observed.scheduler_change_events(("ganger",)))
        self.figures, self.asked, self.events = SchedulerMetrics(self.cluster, leads=lambda: True), [], []
        self.now = self.cluster.clock.now()
        self.cluster.listen(lambda _, events: self.events.extend(events))
        self.restart()
        self.put(NODE)

    def restart(self):
        self.reporter, self.is_first = StatusReporter(self.figures, self._because), True

    def _because(self, cluster, subject, now):
        self.asked.append(subject)
        return headline_text_for(cluster, subject, now)

    def commit(self, facts):
        self.writer.write((), {}, facts)

    def put(self, *bodies):
        self.server.watch = deque()  # the log has no echoes
        for body in bodies:
            self.server.put(body)
        self.writer.write([each for each, _ in self.server.watch], {})

    def decide(self):
        self.now += 20 * SECOND
        self.commit(decide(self.cluster.state, self.now).payloads)

    def bind(self, key, refused=None):
        pod = self.cluster.state.pods[key]
        about = {"pod": key, "uid": pod.uid, "group": pod.group, "node": pod.node}
        self.commit([BindingFailed(message=refused, **about) if refused else BindingCompleted(**about)])

    def turn(self):
        events, self.events = self.events, []
        turn_context = TurnContext(self.cluster, self.now, events, self.is_first, lambda *_: "", self.server)
        self.is_first = False
        assert not self.reporter.reconcile_once(turn_context)

    def settle(self):
        self.reporter._explains_from_s = 0
        for _ in range(12):
            self.turn()
            self.server.serve_all()
            self.now += SECOND

    def condition(self, key, kind="Pod", name="PodScheduled"):
        return conditions_of(self.server.objects[kind, key]).get(name)

    def notes(self, name, reason="FailedScheduling"):
        events = self.server.events.values()
        return [
            each["note"] for each in events if (each["regarding"]["name"], each["reason"]) == (name, reason)
        ]


@pytest.fixture
def world(sqlite_store):
    return _World(sqlite_store)


def _pod(key, cpu, labels=None, **spec):
    containers = [{"name": "c", "image": "i", "resources": {"requests": {"cpu": str(cpu)}}}]
    return listed_pod(key, {"schedulerName": "ganger", "containers": containers, **spec}, labels=labels or {})


def _gang(size, cpu, minimum=None, **spec):
    return [_pod(f"ml/g{i}", cpu, {NAME: "g", MINIMUM: str(minimum or size)}, **spec) for i in range(size)]


def test_each_pod_of_unschedulable_gang_gets_condition_and_event_with_cause(world):
    world.put(_pod("secret/hoarder", 2, nodeName="n"), *_gang(3, 3), _pod("ml/other", 9, schedulerName="x"))
    world.decide()
    world.settle()
    for name in ("g0", "g1", "g2"):
        condition = world.condition(f"ml/{name}")
        assert (condition["status"], condition["reason"]) == ("False", "Unschedulable")
        (note,) = world.notes(name)
        message, cause = note.split(" Because: ")
        assert message == condition["message"].removesuffix(".") + "."
        assert "cpu" in cause
        assert "hoarder" not in note
        assert "secret" not in note
    assert world.server.patches == ["g0", "g1", "g2"]
    assert len(world.server.events) == 3


def test_event_is_written_without_cause_after_explanation_timeout(world):
    world.put(*_gang(3, 3))
    world.decide()
    world.reporter._explains_from_s = math.inf  # other gangs have used the time for searches
    for wait_us, events in ((0, 0), (CAUSE_TIMEOUT_US - 1, 0), (1, 1)):
        world.now += wait_us
        world.turn()
        world.server.serve_all()
        assert len(world.notes("g0")) == events
    assert "Because" not in world.notes("g0")[0]


def test_cause_is_not_computed_in_the_same_loop_turn_as_a_decision(world):
    world.put(*_gang(3, 3))
    world.decide()
    world.turn()
    assert world.asked == []
    world.turn()
    assert world.asked == ["PodGroup/ml/g"]


def test_new_leader_patches_only_pods_whose_status_differs(world):
    world.put(*_gang(3, 3))
    world.decide()
    world.settle()
    world.server.edit("Pod", "ml/g1", "status", nominatedNodeName="stale")
    world.restart()
    world.settle()
    assert world.server.patches == ["g0", "g1", "g2", "g1"]
    assert world.server.objects["Pod", "ml/g1"]["status"]["nominatedNodeName"] is None


class _Nomination(NamedTuple):
    uid: str
    node: str | None
    api_paths = ("/api/v1/namespaces/ml/pods/g0",)

    def status_patch(self, found):
        is_right = found.get("status", {}).get("nominatedNodeName") == self.node
        return {} if is_right else {"nominatedNodeName": self.node}


@pytest.mark.parametrize("answer", [refusal(500, "request timed out"), no_response_placeholder("lost")])
def test_outdated_patch_that_is_stored_late_is_corrected(world, answer):
    patches, server = StatusPatches("Pods"), world.server

    def run(seconds):
        for _ in range(seconds):
            server.serve_all()
            world.now += SECOND
            patches.advance(server, world.now)

    world.put(*_gang(1, 1))
    pod = server.objects["Pod", "ml/g0"]
    patches.set_desired("ml/g0", _Nomination(pod["metadata"]["uid"], "n"))
    run(2)
    server.fail(0, answer, arrives_later=True)
    late = server.requests.pop()
    patches.set_desired("ml/g0", _Nomination(pod["metadata"]["uid"], None))
    run(30)
    server.requests.append(late)
    server.serve_all()
    assert server.objects["Pod", "ml/g0"]["status"]["nominatedNodeName"] == "n"
    run(10)
    assert server.objects["Pod", "ml/g0"]["status"]["nominatedNodeName"] is None


def test_repeated_failure_updates_event_series_and_is_explained_once(world):
    world.put(*_gang(3, 3))
    for round_ in range(2):
        body = world.server.objects["Pod", "ml/g0"]
        world.put(
            {
                **body,
                "metadata": body["metadata"] | {"labels": body["metadata"]["labels"] | {"r": str(round_)}},
            }
        )
        world.decide()
        world.settle()
    assert [each["series"]["count"] for each in world.server.events.values()] == [2, 2, 2]
    assert world.asked == ["PodGroup/ml/g"]
    assert len(world.server.patches) == 3


def test_the_event_of_a_gang_that_still_waits_is_written_again_when_it_has_expired(world):
    world.put(*_gang(3, 3))
    world.decide()
    world.events.clear()  # a first turn has none
    world.settle()
    (note,) = world.notes("g0")
    world.server.events.clear()
    world.now += REMIND_EVERY_US
    world.settle()
    assert world.notes("g0") == [note]


@pytest.mark.parametrize(
    ("pods", "text"),
    [
        pytest.param(_gang(2, 1, 3), "to appear in scheduling queue: 2 of 3 exist", id="lacks a member"),
        pytest.param(_gang(2, 1, "many"), 'Invalid value: "many"', id="no number"),
    ],
)
def test_incomplete_or_invalid_gang_gets_condition_and_event_after_a_delay(world, pods, text):
    world.put(*pods)
    world.turn()
    assert not world.server.requests
    world.settle()
    assert text in world.condition("ml/g1")["message"]
    assert text in world.notes("g1")[0]


def test_a_gated_pod_keeps_the_condition_of_the_api_server(world):
    world.put(_gang(2, 1, schedulingGates=[{"name": "quota"}])[0], _gang(2, 1)[1])
    world.settle()
    assert world.server.patches == ["g1"]
    assert "another Pod of its gang is waiting for scheduling gates" in world.condition("ml/g1")["message"]


@pytest.mark.parametrize("is_read", [False, True], ids=["before it is read", "after it is read"])
def test_nothing_is_written_to_a_pod_that_is_assumed_meanwhile(world, is_read):
    world.put(*_gang(3, 3))
    world.decide()
    world.turn()
    if is_read:
        world.server.serve_all()
    world.put({**NODE, "metadata": {"name": "m"}})
    world.decide()
    world.settle()
    assert len(world.cluster.state.assumed) == 3
    assert world.server.patches == []


def test_a_late_patch_does_not_reach_a_bound_pod(world):
    world.put(_pod("ml/a", 9))
    world.decide()
    world.turn()
    world.server.serve_all()
    world.turn()
    world.server.edit("Pod", "ml/a", "spec", nodeName="n")
    world.settle()
    assert world.condition("ml/a") is None
    assert world.figures.status_failures == 0


def test_lost_status_and_event_requests_are_retried(world):
    world.put(_pod("ml/a", 9))
    world.decide()
    world.turn()
    while world.server.requests:
        world.server.fail(0, no_response_placeholder("lost"))
    world.settle()
    assert world.notes("a") == [world.condition("ml/a")["message"]]
    assert world.figures.status_failures == 1


def _delete(world, key):
    body = world.server.objects["Pod", key]
    deletion = {"deletionTimestamp": rfc3339(world.now + 30 * SECOND), "deletionGracePeriodSeconds": 30}
    world.put(body | {"metadata": body["metadata"] | deletion})
    world.settle()


def test_preemptor_gets_nominated_node_and_deleted_victim_gets_event(world):
    world.put(_pod("ml/low", 8, nodeName="n"), _pod("ml/high", 8, priority=9))
    world.decide()
    world.settle()
    assert world.server.objects["Pod", "ml/high"]["status"]["nominatedNodeName"] == "n"
    assert world.notes("low", "Preempted") == []
    _delete(world, "ml/low")
    assert world.notes("low", "Preempted") == ["Preempted by pod uid-high on node n"]


def test_a_spared_victim_gets_no_preempted_event(world):
    world.put(_pod("ml/low", 8, nodeName="n"), _pod("ml/high", 8, priority=9))
    world.decide()
    world.settle()
    world.commit([PodUpdated(key="ml/low", node="n", spared=True)])
    world.settle()
    _delete(world, "ml/low")
    assert world.notes("low", "Preempted") == []


def test_gang_below_its_minimum_gets_condition_event_and_metric(world):
    client = TestClient(metrics_app("prod", RecorderProgress(), scheduler=world.figures))
    world.put(*_gang(2, 1))
    world.decide()
    world.bind("ml/g0")
    world.bind("ml/g1", refused="denied by a policy")
    world.settle()
    short = "the gang is below its minimum: 1 of 2 Pods are bound"
    assert world.condition("ml/g1")["message"] == f"{short}; denied by a policy"
    assert world.notes("g0", "Scheduled") == ["Successfully assigned ml/g0 to n"]
    assert world.notes("g0", "GangShort") == [short]
    assert world.notes("g1") == ["denied by a policy"]
    while not (reply := client.get("/metrics")).is_success:  # the first measurement is under way
        assert reply.status_code == 503
    values = {
        (each.name, each.labels.get("result")): each.value
        for family in text_string_to_metric_families(reply.text)
        for each in family.samples
    }
    assert values["ganger_scheduler_short_gangs", None] == 1
    assert values["leader_election_master_status", None] == 1
    assert values["ganger_scheduler_bindings_total", "failed"] == 1
    assert values["scheduler_podgroup_schedule_attempts_total", "scheduled"] == 1
    world.decide()
    world.bind("ml/g1")
    world.settle()
    assert world.figures.short_gangs == 0


@pytest.mark.parametrize(("phase", "short"), [("Succeeded", 0), ("Failed", 1)])
def test_short_gangs_metric_counts_failed_but_not_succeeded_members(world, phase, short):
    first, second = _gang(2, 1, nodeName="n")
    world.put(first, second)
    world.put({**first, "status": {"phase": phase}})
    world.settle()
    assert world.figures.short_gangs == short


def test_a_pod_group_is_scheduled_when_its_pods_are_bound(world):
    group = {
        "apiVersion": "scheduling.k8s.io/v1alpha3",
        "kind": "PodGroup",
        "metadata": {"name": "g", "namespace": "ml", "uid": "uid-g"},
        "spec": {"schedulingPolicy": {"gang": {"minCount": 2}}},
    }
    world.put(group, *(_pod(f"ml/g{i}", 5, schedulingGroup={"podGroupName": "g"}) for i in range(2)))

    def reason():
        world.settle()
        return world.condition("ml/g", "PodGroup", "PodGroupInitiallyScheduled")["reason"]

    world.decide()
    assert reason() == "Unschedulable"
    world.put({**NODE, "metadata": {"name": "m"}})
    world.decide()
    world.bind("ml/g0")
    assert reason() == "Unschedulable"
    world.bind("ml/g1")
    assert reason() == "Scheduled"


def test_disruption_target_of_a_group_turns_false_when_it_is_placed_again(world):
    group = {
        "apiVersion": "scheduling.k8s.io/v1alpha3",
        "kind": "PodGroup",
        "metadata": {"name": "g", "namespace": "ml", "uid": "uid-g"},
        "spec": {"schedulingPolicy": {"gang": {"minCount": 1}}, "disruptionMode": {"all": {}}},
    }
    member = {"schedulingGroup": {"podGroupName": "g"}}

    def status():
        world.decide()
        world.settle()
        return world.condition("ml/g", "PodGroup", "DisruptionTarget")["status"]

    world.put(group, _pod("ml/g0", 5, nodeName="n", **member), _pod("ml/high", 5, priority=9))
    assert status() == "True"
    world.put({**NODE, "metadata": {"name": "m"}}, {**NODE, "metadata": {"name": "o"}})
    assert status() == "True"
    world.put(_pod("ml/g1", 5, **member))
    assert status() == "False"


def test_externally_removed_pod_group_disruption_condition_is_not_restored(world):
    group = {
        "apiVersion": "scheduling.k8s.io/v1alpha3",
        "kind": "PodGroup",
        "metadata": {"name": "g", "namespace": "ml", "uid": "uid-g"},
        "spec": {"schedulingPolicy": {"gang": {"minCount": 1}}},
    }
    drained = {"type": "DisruptionTarget", "status": "True", "reason": "Drain", "message": "any"}
    world.put(with_conditions(group, [drained]), _pod("ml/g0", 1, schedulingGroup={"podGroupName": "g"}))
    assert world.cluster.state.groups["ml/g"].disruption is not None
    world.server.put(group)
    world.settle()
    assert world.condition("ml/g", "PodGroup", "DisruptionTarget") is None


def test_events_are_written_at_a_bounded_rate(world):
    world.put(*(_pod(f"ml/p{i}", 1) for i in range(BURST + 60)))
    writer = EventWriter()
    for pod in world.cluster.state.pods.values():
        writer.queue_event(pod, SCHEDULED, "note", world.now)
    for now, written in ((world.now, BURST), (world.now + SECOND, BURST + 50)):
        for _ in range(BURST):
            writer.advance(world.server, now)
            world.server.serve_all()
        assert len(world.server.events) == written


def test_only_the_preempted_event_is_still_written_for_a_deleted_pod(world):
    world.put(_pod("ml/p", 1))
    writer, pod = EventWriter(), world.cluster.state.pods["ml/p"]
    for what in (SCHEDULED, PREEMPTED):
        writer.queue_event(pod, what, "note", world.now)
    writer.drop_events_of_deleted_pod(pod.uid)
    writer.advance(world.server, world.now)
    world.server.serve_all()
    assert [each["reason"] for each in world.server.events.values()] == ["Preempted"]


@pytest.mark.parametrize("message", ["2 scheduled, 1 remaining", "2 scheduled, 1 remaining."])
def test_with_cause_appends_because_clause_after_exactly_one_period(message):
    assert (
        event_note_with_cause(message, "it needs 9 cpu")
        == "2 scheduled, 1 remaining. Because: it needs 9 cpu"
    )


def test_with_cause_truncates_long_message_but_preserves_the_cause():
    note = event_note_with_cause("ä" * 2000, "it needs 9 cpu")
    assert len(note.encode()) <= NOTE_BYTES
    assert note.endswith(" ... Because: it needs 9 cpu")


def _under_gpu(world, **settings):
    """Returns what reads a metric by its name and its labels, but for the cluster."""
    world.commit([SchedulerConfigured(gpu=GpuPolicy(**settings))])
    registry = create_scheduler_metrics(world.figures).registry

    def measured(name, **labels):
        world.cluster.clock.advance_to(world.now)
        return registry.get_sample_value(name, {"cluster": "prod", **labels})

    return measured


def test_nodes_held_event_is_written_once_even_if_the_hold_changes_nodes(world):
    measured = _under_gpu(world, hold_after_us=60 * SECOND, hold_factor_millionths=0)
    other = {**NODE, "metadata": {**NODE["metadata"], "name": "m", "uid": "uid-m"}}
    hoarders = [_pod(f"secret/on-{name}", 5, nodeName=name, restartPolicy="Never") for name in "nm"]
    world.put(other, *hoarders, *_gang(1, 8))
    world.decide()
    world.settle()
    assert (world.notes("g0", "NodesHeld"), measured("ganger_held_nodes", purpose="longWait")) == ([], 0)
    world.now += 60 * SECOND
    world.decide()
    world.settle()
    (note,) = world.notes("g0", "NodesHeld")
    assert note.startswith("Reserving 1 node for this job, which has waited since ")
    (before,) = active_reservations(world.cluster.state, world.now)
    world.put({**{"n": NODE, "m": other}[before.nodes[0]], "spec": {"unschedulable": True}})
    world.decide()
    world.settle()
    assert active_reservations(world.cluster.state, world.now)[0].nodes != before.nodes
    assert ["series" in each for each in world.server.events.values() if each["reason"] == "NodesHeld"] == [
        False
    ]
    assert measured("ganger_held_nodes", purpose="longWait") == 1
    assert measured("ganger_holding_gangs", purpose="longWait") == 1
    assert measured("ganger_holding_gangs", purpose="lostMember") == 0
    assert measured("ganger_policy_info", policy="gpu") == 1


def test_stuck_pod_avoided_node_and_pauses_each_emit_an_event_on_the_pod(world):
    _under_gpu(world)
    leaving = _pod("ml/old", 8, nodeName="n")
    leaving["metadata"] |= {"deletionTimestamp": "2026-01-01T00:00:00Z", "deletionGracePeriodSeconds": 30}
    world.put(leaving, _pod("ml/p", 8))
    world.decide()
    world.settle()
    old, waiting = (world.cluster.state.pods[f"ml/{name}"] for name in ("old", "p"))
    pause = {"entity": waiting.subject, "until": world.now + 60 * SECOND}
    world.commit(
        [PodStuck(node="n", pod=old.key, uid=old.uid), PreemptionPaused(**pause), HoldPaused(**pause)]
    )
    world.commit([NodeRefused(node="n", pod=waiting.key, uid=waiting.uid, reason="BindingRefused")])
    world.settle()
    for name, reason, words in (
        ("old", "PodStuck", "This Pod is stuck in Terminating on n"),
        ("p", "NodeAvoided", "This Pod may not be bound to n; its job now avoids that node"),
        ("p", "PreemptionPaused", "its preemption is paused until"),
        ("p", "HoldPaused", "it reserves no nodes until"),
    ):
        (note,) = world.notes(name, reason)
        assert words in note


def test_condition_of_pod_blocked_by_another_gangs_hold_mentions_the_hold(world):
    _under_gpu(world, hold_after_us=0, hold_factor_millionths=0)
    for pods in (
        [_pod("secret/on-n", 5, nodeName="n", restartPolicy="Never"), *_gang(1, 8)],
        [],  # the hold is a decision of its own
        [_pod("ml/p", 1)],
    ):
        world.put(*pods)
        world.decide()
        world.settle()
    assert world.condition("ml/p")["message"].endswith(f". {HELD_ROOM_MESSAGE}")
    assert HELD_ROOM_MESSAGE not in world.condition("ml/g0")["message"]


def test_kept_capacity_and_gang_release_emit_events_and_update_metrics(world):
    measured = _under_gpu(world, release_short_gang_after_us=30 * SECOND)
    first, second = _gang(2, 4, nodeName="n")
    world.put(first, second)
    world.put({**first, "status": {"phase": "Failed"}})
    world.settle()
    (note,) = world.notes("g1", "RoomKept")
    assert note.startswith("Reserving capacity on 1 node for the gang to replace what it has lost, until ")
    assert measured("ganger_held_nodes", purpose="lostMember") == 1
    world.now += 120 * SECOND
    world.put(_pod("secret/next", 8))
    world.decide()
    world.settle()
    _delete(world, "ml/g1")
    assert world.notes("g1", "Released") == [RELEASED_MESSAGE]
    assert world.notes("g1", "Preempted") == []
    assert measured("ganger_released_pods_total") == 1
    assert measured("ganger_held_nodes", purpose="lostMember") == 0


ASKS, WITHHELD = "Unschedulable", "UnschedulableWithoutScaleUp"


def _zone_gang(name):
    pods = [_pod(f"ml/{name}{index}", 100, {NAME: name, MINIMUM: "2"}) for index in range(2)]
    for each in pods:
        each["metadata"]["annotations"] = {"kueue.x-k8s.io/podset-required-topology": ZONE}
    return pods


def _scale_up_event(pod, now):
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "scale-up", "namespace": "ml", "uid": "uid-scale-up"},
        "involvedObject": {"apiVersion": "v1", "kind": "Pod", **pod["metadata"]},
        "source": {"component": "cluster-autoscaler"},
        "reason": "TriggeredScaleUp",
        "message": "pod triggered scale-up: [{gpu 0->2 (max: 8)}]",
        "lastTimestamp": rfc3339(now),
    }


def _restart(world, *, single_zone):
    world.commit(role_change_events(world.cluster.state, SchedulerRole("ganger", False, single_zone)))
    world.restart()
    world.turn()


def _reasons_after(world, minutes, gang):
    world.now += minutes * 60 * SECOND
    if decision := decide(world.cluster.state, world.now):
        world.commit(decision.payloads)
    world.settle()
    return {world.condition(f"ml/{gang}{index}")["reason"] for index in range(2)}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("single_zone", [False, True])
@pytest.mark.parametrize("order", ["!ab", "a!b", "ab!"])
def test_equal_gangs_ask_alike_whenever_an_event_reveals_the_autoscaler(world, order, single_zone):
    if single_zone:
        _restart(world, single_zone=True)
    for step in order:
        if step == "!":
            world.put(_scale_up_event(_zone_gang("a")[0], world.now))
        else:
            world.put(*_zone_gang(step))
            assert _reasons_after(world, 1, step) == {ASKS if single_zone else WITHHELD}
    world.restart()
    assert _reasons_after(world, 1, "a") == _reasons_after(world, 1, "b")


def test_a_request_outlasts_restarts_while_its_nodes_arrive_and_is_not_renewed(world):
    _restart(world, single_zone=True)
    for gang in "ab":
        world.put(*_zone_gang(gang))
        assert _reasons_after(world, 1, gang) == {ASKS}
    _restart(world, single_zone=False)
    assert _reasons_after(world, 0, "a") == {ASKS}, "the Events may not be read yet"
    world.put(_scale_up_event(_zone_gang("a")[0], world.now))
    assert _reasons_after(world, 1, "b") == {WITHHELD}
    _restart(world, single_zone=False)
    assert _reasons_after(world, 12, "a") == {ASKS}
    assert _reasons_after(world, 3, "a") == {WITHHELD}
    _restart(world, single_zone=False)
    assert _reasons_after(world, 0, "a") == {WITHHELD}


def test_a_request_stays_until_the_node_that_karpenter_nominated_is_overdue(world):
    _restart(world, single_zone=True)
    world.put(*_zone_gang("a"))
    assert _reasons_after(world, 1, "a") == {ASKS}
    event = _scale_up_event(_zone_gang("a")[0], world.now)
    event["source"] = {"component": "karpenter"}
    world.put(event | {"reason": "Nominated", "message": "Pod should schedule on: nodeclaim/gpu-x7k2p"})
    _restart(world, single_zone=False)
    assert _reasons_after(world, 14, "a") == {ASKS}
    assert _reasons_after(world, 2, "a") == {WITHHELD}


@pytest.mark.parametrize(
    ("key", "reason"), [("topology.ebs.csi.aws.com/zone", ASKS), ("acme.io/zone", WITHHELD)]
)
def test_an_alias_of_the_zone_label_pins_a_gang(world, key, reason):
    pods = _zone_gang("a")
    for each in pods:
        each["spec"]["nodeSelector"] = {key: "zone-a"}
    world.put(*pods)
    assert _reasons_after(world, 1, "a") == {reason}
