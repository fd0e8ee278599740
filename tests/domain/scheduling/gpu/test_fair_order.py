"""Rule 2 of the policy gpu: the order among namespaces, and the shortcuts to the next attempt."""

from collections import Counter, defaultdict

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.cycle import decide_for
from ganger.domain.kube.times import SECOND
from ganger.domain.queue.queue import Lane, LastOutcome
from ganger.domain.scheduling.gpu.reservation import ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.scheduling.gpu.retry import attempt_has_effect, next_decision
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.state.snapshots.codec import copy_state
from ganger.interpreting.describing.next_try import queue_position
from ganger.interpreting.describing.queue_listing import list_queue
from ganger.testing.manifests import configuration
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.suite.rounds import rounds


def job_in(namespace, name, gpus, pods=1, **spec):
    return job(name, gpus, pods, namespace=namespace, of_group={"namespace": namespace}, **spec)


def running_pods(cluster):
    return {pod.name for pod in cluster.state.pods.values() if pod.node and not pod.terminal}


def queue_order(cluster):
    return [row.entity.rpartition("/")[2] for row in list_queue(cluster.state, cluster.now).waiters]


@pytest.mark.parametrize(("order", "starts"), [({}, "b"), ({"order": "smallest"}, "a2")])
def test_a_team_with_one_job_does_not_wait_for_all_jobs_of_another_team(order, starts):
    cluster = GpuCluster(*nodes(2), **order)
    cluster.submit(*(job_in("a", f"a{n}", 8, runs=60 + n) for n in range(16))).run(5)
    assert queue_order(cluster.submit(job_in("b", "b", 8)))[0] == starts
    assert running_pods(cluster.run(55)) == {"a1", starts}


def test_fair_order_is_recomputed_after_each_start_and_explained():
    cluster = GpuCluster(*nodes(1))
    for namespace in "ab":
        for number in range(4):
            cluster.apply(job_in(namespace, f"{namespace}{number}", 2))
    cluster.cycle()
    line = queue_position(cluster.state, cluster.state.queue.entities["Pod/a/a1"], cluster.now)
    assert (line.place, line.ahead[0].because) == (5, "its namespace uses 0 GPUs, this namespace uses 2")
    assert running_pods(cluster.run(0)) == {"a0", "b0", "a1", "b1"}


def test_queue_orders_by_priority_then_by_age_of_namespace_head_job():
    cluster = GpuCluster(*nodes(1)).submit(job_in("c", "full", 8, **HIGH))
    for namespace, name, gpus in [("a", "old", 8), ("b", "middle", 4), ("a", "young", 1)]:
        cluster.submit(job_in(namespace, name, gpus)).run(1)
    assert queue_order(cluster.submit(job_in("c", "urgent", 8, **HIGH))) == [
        "urgent",
        "middle",
        "young",
        "old",
    ]


def test_namespace_gpu_usage_includes_pods_bound_before_policy_switch():
    cluster = GpuCluster(*nodes(1), policy="kube-scheduler").submit(job_in("a", "a", 3, runs=9))
    cluster.configure(configuration(ganger={"policy": "gpu"}))
    assert cluster.state.gpu.in_use == copy_state(cluster.state).gpu.in_use == {"a": 3}
    assert cluster.run(9).state.gpu.in_use == {}


def reference_order(state, now, order):
    """The rule as the manual has it: take the next gang of the first namespace, again and again."""
    used, rooms, lines = Counter(), {}, defaultdict(list)
    for pod in state.pods.values():
        used[pod.namespace] += state.gpus_of(pod) if pod.node and not pod.terminal else 0
    for each in active_reservations(state, now):
        rooms.update(dict.fromkeys(each.entities, 1 if each.purpose is ReservationPurpose.LONG_WAIT else 0))
    for entity in sorted(state.queue.entities.values(), key=lambda each: each.sort_key()):
        if entity.gate is None:
            lines[entity.namespace if order == "fair" else None].append(entity)
    found = []
    while heads := [line[0] for line in lines.values() if line]:
        first = min(
            heads, key=lambda e: (-e.priority, not e.is_short, used[e.namespace], e.timestamp, e.arrival)
        )
        found.append(lines[first.namespace if order == "fair" else None].pop(0))
    return sorted(found, key=lambda each: (-each.priority, rooms.get(each.name, 2)))


def reference_decision(state, now, entities):
    due = state.queue.next_entity_to_try(now)
    for entity in entities:
        lane = state.queue.lane_of(entity, now)
        if entity is due or lane is Lane.ACTIVE:
            return decide_for(state, entity, now)
        in_backoff = entity.verdict is not LastOutcome.WAITING and state.queue.is_woken(entity)
        if not in_backoff and attempt_has_effect(state, entity, decision := decide_for(state, entity, now)):
            return decision
    return None


class CheckedCluster(GpuCluster):
    """Compares each search for the next attempt with the plain one."""

    def run(self, seconds):
        """Without the other checks, which are slow."""
        end = self.now + seconds * SECOND
        while (
            due := self.run_kubelet_and_controllers().decide().kubelet.next_due(self.state)
        ) is not None and due <= end:
            self.now = max(self.now, due)
        self.now = end
        return self.decide()

    def decide(self):
        while self.cycle():
            pass
        return self

    def cycle(self):
        state, now, policy = self.state, self.now, policy_of(self.state)
        entities = reference_order(state, now, state.policy.order)
        assert sorted(entities, key=policy.queue_order(now)) == entities
        found = next_decision(state, now, lambda entity: decide_for(state, entity, now))
        assert found == reference_decision(state, now, entities)
        return super().cycle()


_JOBS = st.tuples(
    st.sampled_from("abc"),
    st.sampled_from([(1, 1), (4, 1), (4, 1), (8, 1), (4, 2), (8, 2)]),
    st.sampled_from([20, 100, 300]),
    st.sampled_from([None, 1, 1, 4]),
    st.sampled_from([{}, {}, {}, {}, HIGH]),
    st.sampled_from([0, 0, 15, 60]),
)


@pytest.mark.slow
@settings(max_examples=rounds(12, full=100))
@given(st.lists(_JOBS, min_size=6, max_size=14), st.sampled_from(["fair", "fair", "smallest"]))
def test_next_decision_matches_brute_force_attempt_of_every_gang(jobs, order):
    cluster = CheckedCluster(*nodes(2), order=order, holdAfter="10s", holdFactor=0)
    cluster.submit(job_in("a", "long", 4, runs=400, activeDeadlineSeconds=401)).run(200)
    cluster.submit(job_in("b", "large", 8, 2, runs=20))
    for number, (namespace, size, runs, slack, priority, pause) in enumerate(jobs):
        limit = {} if slack is None else {"activeDeadlineSeconds": slack * runs + 1}
        cluster.apply(job_in(namespace, f"j{number}", *size, runs=runs, **limit, **priority))
        if pause:
            cluster.run(pause)
    assert not cluster.run(10_000).state.queue.entities
