"""Whatever is lost, delayed, reordered or refused, and whenever the scheduler crashes."""

from collections import Counter
from itertools import count

import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from ganger.domain.events import NotUnderstood, PodEvicted
from ganger.replay.replay import StoredLog, replay
from ganger.schedule.api_requests import no_response_placeholder
from ganger.store.log_reader import LogReader
from support.api_servers.unreliable_api_server import conditions_of, refusal, with_conditions
from support.running.binding_world import BindingWorld
from support.suite.rounds import rounds

NODES = {"a": 3, "b": 2}
ANY = st.integers(0, 11)
GANGS = {
    "add": st.sampled_from([BindingWorld.add_gang, BindingWorld.add_native_gang, BindingWorld.add_tree]),
    "size": st.integers(1, 3),
}
OTHERS_SAY = st.sampled_from(
    [("True", "EvictionByEvictionAPI"), ("True", "PreemptionByScheduler"), ("False", "")]
)
FATES = st.sampled_from(
    ["served"] * 5 + ["waits", "answer waits", "answer lost", "lost", "late", 409, 422, 429, 500, 504]
)


class BinderMachine(RuleBasedStateMachine):
    def __init__(self, log):
        super().__init__()
        self.world = BindingWorld(log, NODES)
        self.server = self.world.server
        self.gangs = 0
        self.world.add_pod("theirs", {"schedulerName": "other", "nodeName": "a"})

    @initialize(**GANGS, turns=st.integers(1, 4))
    def begin(self, add, size, turns):
        self.create(add, size, 0)
        self.world.run(turns)

    @rule(**GANGS, priority=st.integers(0, 2))
    def create(self, add, size, priority):
        self.gangs += 1
        add(self.world, f"g{self.gangs}", size, priority)

    @rule(which=ANY, what=st.sampled_from(["delete", "annotate", "deny", "bind elsewhere", "end"]))
    def change_a_pod(self, which, what):
        if not (pods := self.server.pods()):
            return
        key = sorted(pods)[which % len(pods)]
        if what == "delete":
            self.server.remove("Pod", key)
        elif what == "annotate":
            self.server.edit("Pod", key, "metadata", annotations={"n": str(which)})
        elif what == "deny":
            self.server.denied ^= {key}
        elif what == "bind elsewhere" and "nodeName" not in pods[key]["spec"]:
            self.server.edit("Pod", key, "spec", nodeName="elsewhere")
        elif what == "end":
            self.world.end_deleted_pods()

    @rule(which=ANY, said=OTHERS_SAY)
    def disrupt(self, which, said):
        if bound := sorted(self.server.nodes_of_pods()):
            condition = {"type": "DisruptionTarget", "status": said[0], "reason": said[1], "message": "other"}
            self.server.put(with_conditions(self.server.pods()[bound[which % len(bound)]], [condition]))

    @rule(node=st.sampled_from(sorted(NODES)), is_cordoned=st.booleans())
    def cordon(self, node, is_cordoned):
        self.server.edit("Node", node, "spec", unschedulable=is_cordoned)

    @rule(
        turns=st.lists(st.lists(st.tuples(ANY, FATES), max_size=5), min_size=1, max_size=5),
        changes=st.sampled_from([None, None, 1, 2]),
        seconds=st.sampled_from([0, 1, 1, 40, 700]),
    )
    def go_on(self, turns, changes, seconds):
        for fates in turns:
            self.world.watch(changes)
            self.world.decide()
            self.world.carry()
            for which, fate in fates:
                self._apply_request_fate(which, fate)
            self.world.wait(seconds)

    @rule(after_deciding=st.booleans())
    def crash(self, after_deciding):
        if after_deciding:
            self.world.watch()
            self.world.decide()
        self.world.restart()

    @rule()
    def deliver_late_answers(self):
        while self.server.answers:
            self.server.deliver(-1)

    def _apply_request_fate(self, which, fate):
        server = self.server
        if not server.requests:
            return
        index = which % len(server.requests)
        if fate == "waits":
            server.depart()
        elif fate in ("lost", "late"):
            server.depart()
            server.fail(index, no_response_placeholder("lost"), arrives_later=fate == "late")
        elif isinstance(fate, int):
            server.depart()
            server.fail(index, refusal(fate, "refused"), arrives_later=fate in (409, 500, 504))
        else:
            self._carry_out(index)
            if fate != "answer waits" and server.answers:
                server.deliver(-1, is_lost=fate == "answer lost")

    def _carry_out(self, index):
        """A request succeeds only while the log wants it."""
        server, pods = self.server, self.world.state.pods
        before, deleted = server.nodes_of_pods(), len(server.deleted)
        bound = {key: pod for key, pod in server.pods().items() if key in before}
        server.carry_out(index)
        victims = {each.uid for each in self.world.facts(PodEvicted)}
        for key, pod in bound.items():
            if (after := server.pods()[key]) != pod:
                assert pod["metadata"]["uid"] in victims
                said = conditions_of(pod).get("DisruptionTarget", {})
                if (said.get("status"), said.get("message")) == ("True", "other"):
                    assert conditions_of(after)["DisruptionTarget"] == said
        for key, node in server.nodes_of_pods().items() - before.items():
            assert pods[key].node == node
        for pod in server.deleted[deleted:]:
            assert pods[f"ns/{pod['metadata']['name']}"].deletion is not None
            assert conditions_of(pod)["DisruptionTarget"]["status"] == "True"

    @invariant()
    def no_node_is_overbooked_and_no_pod_bound_twice(self):
        used = Counter(self.server.nodes_of_pods().values())
        assert all(used[node] <= cpu for node, cpu in NODES.items())
        assert set(self.server.bindings.values()) <= {1}

    @invariant()
    def no_pod_of_another_scheduler_is_a_victim(self):
        assert "ns/theirs" not in {each.pod for each in self.world.facts(PodEvicted)}

    def teardown(self):
        self._come_to_rest()
        self._stays_at_rest()
        state, pods = self.world.state, self.server.pods()
        self.no_node_is_overbooked_and_no_pod_bound_twice()
        assert {key: (pod.uid, pod.node, pod.deletion) for key, pod in state.pods.items()} == {
            key: (pod["metadata"]["uid"], pod["spec"].get("nodeName"), None) for key, pod in pods.items()
        }
        for key, group in state.groups.items():
            members = state.members_of(key)
            if members.pending and 0 < len(members.bound) < group.min_count:
                assert state.is_below_minimum(state.chain_to_root(key).root)
        assert not self.world.facts(NotUnderstood)
        assert replay(StoredLog(self.world.log)).same

    def _come_to_rest(self):
        """Policies go on refusing, but not a preemptor, which would wait for ever."""
        world, server = self.world, self.server
        for _ in range(200):
            server.denied -= world.state.nominated.keys()
            while server.requests:
                self._carry_out(0)
            server.serve_all()
            world.end_deleted_pods()
            world.turn()
            if not (server.requests or server.watch or world.state.assumed or self._has_victims()):
                return
            if not server.requests:
                world.wait(1)
        raise AssertionError("the scheduler does not come to rest")

    def _has_victims(self):
        return any(pod.deletion for pod in self.world.state.pods.values())

    def _stays_at_rest(self):
        """Without news, nothing is sent, also by a new leader."""
        for step in (self.world.carry, self.world.restart, self.world.carry):
            step()
            assert not self.server.requests


@pytest.mark.slow
def test_bindings_and_evictions_are_safe_in_any_order(sqlite_store):
    names = count()
    run_state_machine_as_test(
        lambda: BinderMachine(LogReader(sqlite_store, f"c-{next(names)}")),
        settings=settings(
            max_examples=rounds(20, full=100),
            stateful_step_count=25,
            deadline=None,
            suppress_health_check=list(HealthCheck),
        ),
    )
