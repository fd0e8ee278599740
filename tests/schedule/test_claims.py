"""The claim of a PodGroup, and the claims that `ganger schedule` cannot serve, without a server."""

from concurrent.futures import Future
from copy import deepcopy
from types import SimpleNamespace

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain import events as ev
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.gpu.hold_choice import fits_when_others_end
from ganger.schedule.actuator import TurnContext
from ganger.schedule.api_requests import ServerAnswer, no_response_placeholder
from ganger.schedule.claims.claim_actuator import ClaimActuator
from ganger.schedule.claims.readiness import ClaimsReady
from ganger.why.question import why
from support.objects import devices
from support.questions.asking import answer
from tests.schedule.test_rules import SchedulerWorld, manifest, node, pod, stored_cluster

LINK = [{"name": "link", "resourceClaimName": "link"}]
FOR_GROUP = {"apiGroup": "scheduling.k8s.io", "resource": "podgroups", "name": "g", "uid": "uid-g"}
ATTACHED = {"bindingConditions": ["Attached"], "bindingFailureConditions": ["Failed"]}


def stored(made, **metadata):
    return {**made, "metadata": {**made["metadata"], "uid": f"uid-{made['metadata']['name']}", **metadata}}


def claiming(name, **spec):
    made = pod(name)
    made["spec"] |= {"resourceClaims": LINK, **spec}
    return made


class ClaimWorld(SchedulerWorld):
    """The node `n` has a device, which the claim `link` asks for. The world also plays the API server."""

    def __init__(self, *, is_listed=True, **device):
        super().__init__()
        self.device_class = stored(devices.resource("DeviceClass", "gpu"))
        self.claim = stored(devices.claim("link"), namespace="default", resourceVersion="1")
        self.slice = stored(devices.pool([devices.device("d0", **device)], "n"))
        self.see(self.device_class, self.slice, self.claim)
        if is_listed:
            self.add(ev.KindListed(kind="ResourceClaim", namespace=""))
        self.actuator, self.told, self.lost_requests = ClaimActuator(), 0, 0

    def add_gang(self, *members):
        spec = {"schedulingPolicy": {"gang": {"minCount": 2}}, "resourceClaims": LINK}
        self.see(manifest("scheduling.k8s.io/v1beta1", "PodGroup", "g", spec))
        self.see(*(claiming(name, schedulingGroup={"podGroupName": "g"}) for name in members))

    def send(self, request):
        answered = Future()
        if self.lost_requests:
            self.lost_requests -= 1
            answered.set_result(no_response_placeholder("lost"))
            return answered
        if request.method == "PATCH":
            for part, fields in request.body.items():
                merged = self.claim.get(part, {}) | fields
                self.claim[part] = {name: value for name, value in merged.items() if value is not None}
        found = self.device_class if "deviceclasses" in request.path else self.claim
        answered.set_result(ServerAnswer(200, deepcopy(found)))
        return answered

    def write_claims(self):
        """Let the actuator and the watch take turns, and return the assumed Pods that may now be bound."""
        for _ in range(4):
            self.now += SECOND
            events = [ev.Event(0, self.now, each) for batch in self.log[self.told :] for each in batch]
            cluster, self.told = SimpleNamespace(state=self.state), len(self.log)
            turn = TurnContext(cluster, self.now, events, False, lambda *_: "", self)
            if facts := self.actuator.reconcile_once(turn):
                self.add(*facts)
            self.see(deepcopy(self.claim))
        assumed = map(self.state.pods.get, self.state.assumed)
        return [
            each.name for each in assumed if self.actuator.claim_readiness_of(turn, each) == ClaimsReady()
        ]


def test_claim_of_a_pod_group_is_reserved_once_for_the_group_and_serves_later_members():
    world = ClaimWorld()
    world.add_gang("a", "b")
    assert world.run() == world.write_claims() == ["a", "b"]
    world.end_bindings(ev.BindingCompleted, ["a", "b"])
    world.add_gang("c")
    assert world.run() == world.write_claims() == ["c"]
    assert world.claim["status"]["reservedFor"] == [FOR_GROUP]
    assert [each["device"] for each in world.claim["status"]["allocation"]["devices"]["results"]] == ["d0"]


@pytest.mark.parametrize("lost_requests", [0, 1])
def test_group_keeps_its_claim_after_a_failed_binding_until_it_is_rejected(lost_requests):
    world = ClaimWorld()
    world.add_gang("a", "b")
    world.run()
    world.write_claims()
    world.refuse("a", "b")
    world.write_claims()
    assert world.claim["status"]["reservedFor"] == [FOR_GROUP]
    world.see(node("n", 1))
    world.now += 60 * SECOND
    assert world.run() == []
    world.lost_requests = lost_requests
    world.write_claims()
    assert (world.claim["status"], world.claim["metadata"]["finalizers"]) == ({}, [])
    assert world.state.devices.claims["default/link"].allocation is None


def test_claim_stays_with_a_running_member_when_the_others_are_rejected():
    world = ClaimWorld()
    world.add_gang("a", "b")
    world.run()
    world.write_claims()
    world.end_bindings(ev.BindingCompleted, ["a"])
    world.refuse("b")
    world.see(node("n", 1))
    world.now += 60 * SECOND
    assert world.run() == world.write_claims() == []
    assert world.claim["status"]["reservedFor"] == [FOR_GROUP]


def test_allocation_that_was_never_written_is_withdrawn_when_the_binding_fails():
    world = ClaimWorld()
    world.add_gang("a", "b")
    world.run()
    world.refuse("a", "b")
    world.write_claims()
    assert world.state.devices.claims["default/link"].allocation is None


@pytest.mark.parametrize("policy", [None, GpuPolicy()], ids=["kube-scheduler", "gpu"])
@pytest.mark.parametrize("is_full", [False, True], ids=["room", "victims"])
@pytest.mark.parametrize(
    ("limit", "reason"), [(ATTACHED, "binding conditions"), ({"is_listed": False}, "resourceclaims")]
)
def test_gang_that_cannot_be_served_is_rejected_and_is_not_told_to_wait(
    sqlite_store, policy, is_full, limit, reason
):
    world = ClaimWorld(**limit)
    world.add(ev.SchedulerConfigured(gpu=policy))
    world.see(*(pod(f"low{number}", on="n", priority=-1) for number in range(4 * is_full)))
    world.add_gang("a", "b")
    assert world.run() == []
    assert not world.state.evicted
    assert world.pod("a").condition.reason == "Unschedulable"
    assert is_full or reason in world.reason("a")
    cluster = stored_cluster(world, sqlite_store)
    told = why(cluster, kind_named("PodGroup"), "default/g", budget=SearchBudget(200))
    assert [each.code for each in told.findings] == ["scheduling.wouldNotBind"]
    assert reason in told.findings[0].text
    assert told.outlook == "stuck"
    assert not any(each.kind == "wait" for each in told.would_help)


@pytest.mark.parametrize(("limit", "holds"), [({}, True), (ATTACHED, False), ({"is_listed": False}, False)])
def test_only_a_pod_that_can_be_served_has_nodes_to_reserve(limit, holds):
    world = ClaimWorld(**limit)
    world.add(ev.SchedulerConfigured(gpu=GpuPolicy()))
    for each in (pod(f"old{number}", on="n") for number in range(4)):
        each["spec"] |= {"restartPolicy": "Never", "activeDeadlineSeconds": 90_000}
        world.see(each)
    world.see(claiming("a"))
    world.run()
    assert fits_when_others_end(world.state, world.state.entity_of(world.pod("a"))) is holds


def test_node_with_binding_conditions_is_passed_over_for_one_without():
    world = ClaimWorld(**ATTACHED)
    world.see(node("other", 1), stored(devices.pool(devices.gpus(1), "other")), claiming("a"))
    assert world.run() == ["a"]
    assert world.pod("a").node == "other"


def test_saved_pod_with_the_message_of_ganger_gets_the_same_cause():
    world = ClaimWorld(**ATTACHED)
    world.see(waiting := claiming("a"))
    world.run()
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    waiting["status"]["conditions"] = [{**condition, "message": world.reason("a")}]
    told = answer([node("n", 4), world.device_class, world.slice, world.claim, waiting], "Pod/default/a")
    assert [each.code for each in told.findings] == ["scheduling.wouldNotBind"]
