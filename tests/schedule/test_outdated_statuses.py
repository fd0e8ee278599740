"""The search for outdated statuses finds what a look at all entities would, and looks at few of them."""

from itertools import count

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from ganger.domain.events import BINDING_REFUSED, NodeRefused
from ganger.domain.kube.times import SECOND
from ganger.domain.state.gpu.node_closures import DEVICE_ERROR
from ganger.domain.state.snapshots.codec import copy_state
from ganger.schedule import outdated_statuses
from ganger.schedule.outdated_statuses import (
    REVIEW_INTERVAL_US,
    OutdatedStatuses,
    has_reserved_or_avoided_nodes,
)
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes


class Follower:
    """Keeps for each entity what was true when it was last found outdated."""

    def __init__(self, cluster):
        self.cluster, self.finder, self.reported = cluster, OutdatedStatuses(), {}

    def turn(self):
        outdated, gone = self.finder.find_outdated_and_gone(self.cluster.state, self.cluster.now)
        for name in gone:
            del self.reported[name]
        for each in outdated:
            self.reported[each.name] = own_values(each), self.finder.cached_node_exclusion_flags(each.name)
        return [each.name for each in outdated]

    def settle(self):
        """Two reviews, and a turn for what they find. Returns the names of the outdated entities."""
        found = self.turn()
        for _ in range(3):
            self.cluster.now += REVIEW_INTERVAL_US
            found += self.turn()
        return found

    def full_scan(self):
        state, now = self.cluster.state, self.cluster.now
        entities = state.queue.entities.items()
        return {
            name: (own_values(each), has_reserved_or_avoided_nodes(state, each, now))
            for name, each in entities
        }


def own_values(entity):
    return entity.changed, entity.last_attempt, entity.errors, entity.gate


def before_a_hold():
    """Two nodes are busy. In five seconds, a gang will hold the first one."""
    pools = *nodes(1, prefix="a", pool="a"), *nodes(1, prefix="b", pool="b")
    cluster = GpuCluster(*pools, holdAfter="5s", holdFactor=0)
    cluster.submit(job("on-a", 6, nodeSelector={"pool": "a"}), job("on-b", 6, nodeSelector={"pool": "b"}))
    return cluster.submit(job("big", 8, nodeSelector={"pool": "a"}))


def with_a_hold(waiting):
    """So many jobs come after the holder, and do not fit either."""
    cluster = before_a_hold().run(6)
    assert cluster.held()
    return cluster.submit(*(job(f"small-{number}", 4) for number in range(waiting)))


JOBS = st.fixed_dictionaries(
    {"gpus": st.sampled_from([1, 4, 8]), "pods": st.integers(1, 2)},
    optional={
        "runs": st.sampled_from([3, 20]),
        "nodeSelector": st.sampled_from([{"pool": "a"}, {"pool": "b"}]),
        "priorityClassName": st.just(HIGH["priorityClassName"]),
    },
)
STEPS = st.one_of(
    st.tuples(st.just("submit"), JOBS),
    st.tuples(st.just("wait"), st.sampled_from([1, 6, 400])),
    st.tuples(st.sampled_from(["end", BINDING_REFUSED, DEVICE_ERROR]), st.integers(0, 9)),
    st.tuples(st.sampled_from(["relabel", "reload"]), st.sampled_from("ab")),
)


def apply_step(cluster, what, value, name):
    state = cluster.state
    running = [each for each in state.pods.values() if each.node and not each.terminal]
    waiting = [each for each in state.pods.values() if state.entity_of(each)]
    if what == "submit":
        cluster.apply(job(name, **value))
    elif what == "wait":
        cluster.now += value * SECOND
    elif what == "relabel":
        cluster.apply(nodes(1, prefix="a", pool=value))
    elif what == "reload":
        cluster.state = copy_state(state)
    elif pods := waiting if what == BINDING_REFUSED else running:
        pod = pods[value % len(pods)]
        if what != "end":
            node = pod.node or sorted(state.node_records)[value % 2]
            cluster.append(NodeRefused(group=pod.group, node=node, pod=pod.key, reason=what, uid=pod.uid))
        if pod.node:
            cluster.end(pod.name)
    cluster.run_kubelet_and_controllers().decide()


@pytest.mark.slow
@settings(suppress_health_check=list(HealthCheck))
@given(st.lists(st.tuples(STEPS, st.booleans()), min_size=3, max_size=12))
@example([(("wait", 6), True), (("relabel", "b"), True)])
def test_the_reported_statuses_equal_a_full_scan(steps):
    cluster, numbers = before_a_hold(), count()
    for pool, more in (("a", {}), ("a", HIGH), ("b", {})):  # they never fit, and differ in one respect each
        cluster.submit(job(f"job-{next(numbers)}", 8, 2, nodeSelector={"pool": pool}, **more))
    follower = Follower(cluster)
    follower.settle()
    for (what, value), settles in steps:
        apply_step(cluster, what, value, f"job-{next(numbers)}")
        follower.turn()
        own = {name: values for name, (values, _) in follower.reported.items()}
        assert own == {name: values for name, (values, _) in follower.full_scan().items()}
        if settles:
            expected = follower.full_scan()
            follower.settle()
            if follower.full_scan() == expected:  # else a time limit has ended between the reviews
                assert follower.reported == expected


def test_outdated_status_is_found_without_checking_every_waiting_job(monkeypatch):
    follower, asked = Follower(cluster := with_a_hold(40)), []
    follower.settle()
    monkeypatch.setattr(
        outdated_statuses,
        "has_reserved_or_avoided_nodes",
        lambda *about: asked.append(about) or has_reserved_or_avoided_nodes(*about),
    )
    cluster.apply(nodes(1, prefix="c"))  # two jobs start
    cluster.submit(job("new", 4))
    assert len(follower.settle()) == 1
    assert len(asked) < 10


def test_a_short_break_between_two_holds_outdates_no_other_job():
    follower = Follower(cluster := with_a_hold(3))
    follower.settle()
    holds, cluster.state.gpu.holds = cluster.state.gpu.holds, {}
    cluster.state.position += 1
    cluster.now += REVIEW_INTERVAL_US
    assert follower.turn() == []
    cluster.state.gpu.holds = holds
    cluster.state.position += 1
    assert follower.settle() == []


def test_refresh_of_all_statuses_is_batched_over_several_turns(monkeypatch):
    monkeypatch.setattr(outdated_statuses, "MAX_PER_TURN", 3)
    follower = Follower(with_a_hold(6))
    follower.settle()
    follower.finder.invalidate_all()
    assert [len(follower.turn()) for _ in range(4)] == [3, 3, 1, 0]
