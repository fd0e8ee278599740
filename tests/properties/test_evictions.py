"""Invariants of every eviction, in small crowded clusters with random priorities, groups and budgets."""

from collections.abc import Sequence
from itertools import count
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.reducer import fold
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.victims import priority_as_victim
from ganger.domain.state.snapshots.codec import copy_state, decode_state, encode_state
from ganger.domain.state.state import State
from support.comparing.decision_invariants import check_preemption_helps
from support.objects.build import Manifest, group, node, pod
from support.objects.memory_clusters import MemoryCluster, entities_with_missed_retry

CLASSES = {"low": 10, "mid": 20, "high": 30}
NODES = ("n0", "n1", "n2")
HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"


def _priority_class(name: str) -> Manifest:
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": CLASSES[name],
    }


def _budget(name: str, app: str, least: int | str) -> Manifest:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"minAvailable": least, "selector": {"matchLabels": {"app": app}}},
    }


def _affinity(kind: str, app: str, key: str) -> Manifest:
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key}
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def _spread(app: str, key: str) -> Manifest:
    rule = {"topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    return {"topologySpreadConstraints": [{**rule, "labelSelector": {"matchLabels": {"app": app}}}]}


RULES: list[Manifest] = [
    *(_affinity("podAntiAffinity", app, key) for app in "xyz" for key in (HOST, HOST, ZONE)),
    *(_affinity("podAffinity", app, key) for app in "xy" for key in (HOST, ZONE)),
    *(_spread(app, key) for app in "xy" for key in (HOST, ZONE)),
]


class RandomChanges:
    """Random things that happen to a cluster with little room. A Pod has rules about others with a
    chance of `rules`."""

    def __init__(self, random: Random, rules: float = 0) -> None:
        self._random = random
        self._rules = rules
        self._numbers = count()
        self.cluster = MemoryCluster(*map(_priority_class, CLASSES), *(self._node(name) for name in NODES))

    def make_change(self) -> None:
        random, cluster = self._random, self.cluster
        match random.randrange(9):
            case 0 | 1 | 2:
                cluster.apply(self._gang())
            case 3 | 4:
                cluster.apply([self._pod(random.choice(list(CLASSES)))])
            case 5 if cluster.state.pods:
                cluster.delete("Pod", random.choice(sorted(cluster.state.pods)))
            case 6:
                cluster.apply([self._node(random.choice(NODES))])
            case 7 if len(cluster.state.node_records) > 1:
                cluster.delete("Node", random.choice(sorted(cluster.state.node_records)))
            case 8:
                name = f"b{next(self._numbers)}"
                cluster.apply([_budget(name, random.choice("xy"), random.choice([1, 2, "50%"]))])
            case _:
                cluster.wait(random.choice([1, 7]))

    def _node(self, name: str) -> Manifest:
        cpu, slots = self._random.choice(["2", "3", "4"]), self._random.choice([3, 110])
        return node(name, cpu=cpu, pods=slots, labels={ZONE: "b" if name == "n2" else "a"})

    def _gang(self) -> list[Manifest]:
        random = self._random
        name, priority = f"g{next(self._numbers)}", random.choice(list(CLASSES))
        size = random.randint(1, 4)
        mode: Manifest = random.choice([{"single": {}}, {"all": {}}])
        least = random.choice([None, *range(1, size + 1)])
        spec: Manifest = {"priorityClassName": priority, "disruptionMode": mode}
        pods = [self._pod(priority, group=name) for _ in range(size)]
        return [group(name, least, **spec), *pods]

    def _pod(self, priority: str, **more: str) -> Manifest:
        random = self._random
        made = pod(
            f"p{next(self._numbers)}",
            cpu=random.choice(["500m", "1", "1", "2"]),
            priorityClassName=priority,
            terminationGracePeriodSeconds=random.choice([0, 5, 30]),
            ports=random.choice([[], [], [], [{"containerPort": 80, "hostPort": 80}]]),
            **more,
        )
        made["metadata"]["labels"] = {"app": random.choice("xyz")}
        if random.random() < self._rules:
            made["spec"].update(random.choice(RULES))
        return made


def _check_eviction(before: State, decision: Decision, after: State, now: int) -> None:
    """Check the invariants of evictions for `decision`, made on `before` and folded to `after`."""
    attempt = decision.attempt
    assert decide(decode_state(encode_state(before)), now) == decision
    evicted = [payload for payload in decision.payloads if isinstance(payload, ev.PodEvicted)]
    if not attempt.victims:
        assert not evicted
        return
    assert attempt.outcome == "waitingOnPreemption"
    rank = before.queue.entities[attempt.entity].priority
    for key in attempt.victims:
        victim = before.pods[key]
        assert priority_as_victim(before, victim) < rank
        found = None if victim.group is None else before.groups.get(victim.group)
        if evicted and found is not None and found.disrupted_whole:
            assert set(before.members_of(found.key).bound) <= set(attempt.victims)
    ending = {key for key in attempt.victims if before.pods[key].deletion is not None}
    assert {eviction.pod for eviction in evicted} in (set(attempt.victims) - ending, set())
    if evicted:
        check_preemption_helps(after, attempt, now)


def _decide_all(cluster: MemoryCluster) -> None:
    cluster.run_kubelet_and_controllers()
    while True:
        before = copy_state(cluster.state)
        decision = cluster.cycle()
        if decision is None:
            return
        _check_eviction(before, decision, cluster.state, cluster.now)


def _settle(cluster: MemoryCluster) -> None:
    while True:
        _decide_all(cluster)
        moments: Sequence[int | None] = (
            cluster.kubelet.next_due(cluster.state),
            cluster.state.queue.next_due_time(),
        )
        due = min((moment for moment in moments if moment is not None), default=None)
        if due is None:
            return
        cluster.now = max(cluster.now, due)


def check_crowded_cluster(random: Random, steps: int, rules: float) -> MemoryCluster:
    pods_on_nodes = RandomChanges(random, rules)
    for _ in range(steps):
        pods_on_nodes.make_change()
        if random.random() < 0.6:
            _decide_all(pods_on_nodes.cluster)
        if random.random() < 0.3:
            _settle(pods_on_nodes.cluster)
            assert entities_with_missed_retry(pods_on_nodes.cluster.state, pods_on_nodes.cluster.now) == []
    _settle(pods_on_nodes.cluster)
    assert entities_with_missed_retry(pods_on_nodes.cluster.state, pods_on_nodes.cluster.now) == []
    assert encode_state(pods_on_nodes.cluster.state) == encode_state(
        fold(State(), pods_on_nodes.cluster.events)
    )
    return pods_on_nodes.cluster


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("rules", [pytest.param(0, id="no rules"), pytest.param(0.3, id="rules")])
@given(random=st.randoms(use_true_random=False), steps=st.integers(1, 12))
def test_no_eviction_is_useless_and_no_preemptor_misses_its_retry(
    random: Random, steps: int, rules: float
) -> None:
    check_crowded_cluster(random, steps, rules)


@pytest.mark.parametrize("mode", ["single", "all"])
def test_preemption_evicts_one_pod_or_whole_group_by_disruption_mode(mode: str) -> None:
    """The property above would hold of a scheduler that evicts nobody."""
    cluster = MemoryCluster(*map(_priority_class, CLASSES), node("n0", cpu="2"))
    cluster.apply([group("low", 1, priorityClassName="low", disruptionMode={mode: {}})])
    cluster.apply(
        [pod(f"low-{number}", cpu="1", group="low", priorityClassName="low") for number in range(2)]
    )
    _settle(cluster)
    cluster.apply([pod("boss", cpu="1", priorityClassName="high")])
    _settle(cluster)
    gone = [event.payload.pod for event in cluster.events if isinstance(event.payload, ev.PodEvicted)]
    assert gone == (["default/low-1"] if mode == "single" else ["default/low-0", "default/low-1"])
    assert cluster.state.pods["default/boss"].node == "n0"
