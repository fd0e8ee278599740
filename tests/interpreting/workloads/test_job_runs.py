"""The members, runs and waits that follow from the lives of Pods. Times are in minutes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.findings.stops import Stop, StopCause
from ganger.interpreting.workloads.lives.demand import DatedDemand, PartLife, demand_of
from ganger.interpreting.workloads.lives.members import members_of
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.lives.runs import job_life, length_of
from ganger.interpreting.workloads.lives.trees import GroupMinimum

MINUTE = 60 * SECOND


def pod(name, created, started=None, ended=None, **fields):
    started, ended = (None if each is None else each * MINUTE for each in (started, ended))
    times = {"created": created * MINUTE, "bound": started, "started": started, "ended": ended}
    return PodLife(key=name, uid=name, owner="job", **times, **fields)


def wants(pods, since=0, needs=0, **fields):
    return DatedDemand(since * MINUTE, needs or pods, pods, has_controller=True, **fields)


CASES = {
    "a replacement": (
        [pod("a", 0, 1), pod("evicted", 0, 2, 10), pod("c", 11, 15)],
        [wants(2)],
        [(2, 10), (15, None)],
    ),
    "no object": ([pod("a", 0, 1), pod("evicted", 0, 2, 10), pod("c", 11, 15)], [], [(2, 10), (15, None)]),
    "never together": ([pod("a", 0, 1, 5), pod("b", 0), pod("c", 6, 7)], [wants(2)], []),
    "uneven ends": ([pod("a", 0, 1, 5, has_succeeded=True), pod("b", 0, 1)], [wants(2)], [(1, None)]),
    "its minimum stays": ([pod("a", 0, 1, 5), pod("b", 0, 2)], [wants(2, needs=1)], [(1, None)]),
    "scaled up": ([pod("a", 0, 1), pod("b", 5)], [wants(1), wants(2, since=5)], [(1, None)]),
    "scaled down": ([pod("a", 0, 1), pod("b", 0, 1, 5)], [wants(2), wants(1, since=5)], [(1, None)]),
    "a rollout": ([pod("a", 0, 1, 7), pod("b", 5, 6)], [wants(1)], [(1, None)]),
    "a rollout without a surge": (
        [pod("a", 0, 1, 5), pod("b", 0, 1), pod("c", 5, 9)],
        [wants(2, is_service=True)],
        [(1, None)],
    ),
    "within one moment": ([pod("a", 3, 3, 3)], [wants(1)], [(3, 3)]),
}


@pytest.mark.parametrize(("pods", "demands", "runs"), CASES.values(), ids=CASES)
def test_runs(pods, demands, runs):
    expected = [(started * MINUTE, ended * MINUTE if ended else LATEST) for started, ended in runs]
    stops = [Stop(at=each.ended, cause=StopCause.EVICTED) for each in pods if each.name == "evicted"]
    assert [run[:2] for run in job_life(pods, demands, stops, created=0).runs()] == expected


@pytest.mark.parametrize(
    ("pods", "waited"),
    [([], 0), ([pod("a", 0, 1, 5, has_succeeded=True), pod("b", 0, 1, 9, phase="Failed")], 51)],
    ids=["its Pods were never seen", "its last Pod has failed"],
)
def test_a_job_lacks_pods_only_if_it_was_seen_to_lose_them(pods, waited):
    life = job_life(pods, [wants(2), wants(1, since=5)], created=0, ran=MINUTE)
    later_waits = (each for each in life.periods if each.is_wait and each.since >= life.started)
    assert length_of(later_waits, 60 * MINUTE) == waited * MINUTE


def test_a_run_ends_at_its_stop_and_a_suspension_ends_the_wait():
    stop = Stop(at=10 * MINUTE, cause=StopCause.NODE_LOST, ended_uids=("a",))
    demands = [wants(1), wants(1, since=20, is_held=True, is_paused=True), wants(1, since=50)]
    life = job_life(
        [pod("a", 0, 1, 15, node_lost=stop.at), pod("b", 15, None, 20), pod("c", 50, 52)],
        demands,
        [stop],
        created=0,
    )
    assert [(run.size, run.waited // MINUTE, run.stops) for run in life.runs()] == [
        (1, 1, (stop,)),
        (1, 12, ()),
    ]
    assert list(life.waits_after_stops()) == [(10 * MINUTE, 20 * MINUTE)]


@pytest.mark.parametrize(("minimum", "waited"), [(2, 0), (3, 4)], ids=["stays", "grows"])
def test_a_gang_that_is_scaled_up_waits_if_its_minimum_grows_too(minimum, waited):
    def demand(pods, minimum, since):
        job = PartLife(created=0, is_group=False, is_top=True, pods=pods)
        return demand_of([job, PartLife(created=0, is_group=True, needs=minimum)], since * MINUTE)

    pods = [pod("a", 0, 0), pod("b", 0, 0), pod("c", 5, 9)]
    life = job_life(pods, [demand(2, 2, since=0), demand(3, minimum, since=5)], created=0)
    assert length_of(each for each in life.periods if each.is_wait) == waited * MINUTE


def test_a_gang_that_has_run_does_not_wait_for_the_pods_that_the_log_lacks():
    job = PartLife(created=0, is_group=False, is_top=True, pods=3)
    demand = demand_of([job, PartLife(created=0, is_group=True, needs=3)], 0)
    pods = [pod(name, 0, 1, 9, has_succeeded=True) for name in "ab"]
    life = job_life(pods, [demand], created=0, ran=MINUTE)
    assert [run[:2] for run in life.runs()] == [(MINUTE, 9 * MINUTE)]


def test_an_index_decides_which_member_a_replacement_continues():
    pods = [pod("a", 0, 1, 5, index="0"), pod("b", 0, 1, 6, index="1"), pod("c", 7, index="1")]
    assert [[each.name for each in member] for member in members_of(pods)] == [["a"], ["b", "c"]]


def test_a_new_pod_replaces_a_failed_member_but_not_a_succeeded_member():
    pods = [pod("done", 0, 1, 5, has_succeeded=True), pod("failed", 0, 1, 6), pod("c", 7), pod("d", 8)]
    members = [[each.name for each in member] for member in members_of(pods)]
    assert members == [["done"], ["failed", "c"], ["d"]]


@given(
    st.lists(st.tuples(st.integers(0, 20), st.integers(0, 5), st.integers(1, 15)), max_size=8),
    st.integers(1, 4),
)
def test_a_gang_runs_in_the_minutes_in_which_its_minimum_runs(spans, minimum):
    pods = [pod(str(n), at, at + wait, at + wait + run) for n, (at, wait, run) in enumerate(spans)]
    minutes = range(0, 50 * MINUTE, MINUTE)
    running = [at for at in minutes if sum(each.started <= at < each.ended for each in pods) >= minimum]
    life = job_life(pods, [wants(9, needs=minimum)], created=0)
    assert life.started == min(running, default=None)
    assert (
        length_of((each for each in life.periods if each.is_wait), 50 * MINUTE)
        == (50 - len(running)) * MINUTE
    )
    most_at_once = max(sum(each.created <= at < each.ended for each in pods) for at in minutes)
    assert len(members_of(pods)) == most_at_once


@given(
    st.lists(st.tuples(st.sampled_from("xyz"), st.integers(0, 15), st.integers(1, 15)), max_size=9),
    st.lists(st.integers(1, 2), min_size=3, max_size=3),
    st.integers(1, 3),
)
def test_a_tree_runs_in_the_minutes_in_which_enough_groups_have_their_minimum(spans, sizes, groups):
    pods = [pod(str(n), 0, at, at + run, group=group) for n, (group, at, run) in enumerate(spans)]
    children = dict(zip("xyz", sizes, strict=True))
    minimums = [GroupMinimum(0, f"PodGroup/{name}", "tree", size) for name, size in children.items()]
    minimums.append(GroupMinimum(0, "tree", None, groups))
    demand = DatedDemand(needs=sum(sorted(sizes)[:groups]), has_object=True, awaits_pods=True)
    life = job_life(pods, [demand], created=0, minimums=minimums)
    for at in range(0, 31 * MINUTE, MINUTE):
        running = [each.group for each in pods if each.started <= at < each.ended]
        runs = sum(running.count(name) >= size for name, size in children.items()) >= groups
        assert [not each.is_wait for each in life.periods if each.since <= at < each.until] == [runs]
