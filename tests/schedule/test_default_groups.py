"""The basic PodGroup that the Job controller gives each Job yields to a declared gang."""

from itertools import permutations

import pytest

from tests.schedule.test_gang_terms import KAI, RACK, WAYS, Gang
from tests.schedule.test_gangs_of_kueue import below, workload
from tests.schedule.test_rules import manifest

ORDERS = list(permutations(range(3)))
JOB = manifest("batch/v1", "Job", "job", {"parallelism": 4})


def basic(owner=JOB, **spec):
    spec = {"schedulingPolicy": {"basic": {}}, "disruptionMode": {"single": {}}, **spec}
    return manifest("scheduling.k8s.io/v1beta1", "PodGroup", "own", spec, **(below(owner) if owner else {}))


def in_own(pods):
    return [{**each, "spec": {**each["spec"], "schedulingGroup": {"podGroupName": "own"}}} for each in pods]


def without_gang(gpus):
    world = Gang(gpus=gpus)
    world.labels = {}
    return world


@pytest.mark.parametrize("way", [*(each for each in WAYS if each != "native"), "Kueue"])
@pytest.mark.parametrize("order", ORDERS, ids=str)
def test_a_declared_gang_starts_whole_in_any_order(way, order):
    world = without_gang(3)
    world.labels, world.annotations, api_version = WAYS.get(way, ({}, {}, None))
    declared = [manifest(api_version, "PodGroup", "g", {"minMember": 4})] if api_version else []
    if way == "Kueue":
        declared = [workload(4, **below(JOB))]
    steps = [declared, [basic()], in_own(world.pods("a"))]
    world.see(*(each for step in order for each in steps[step]))
    assert world.run() == []
    world.add_racks(m=1)
    assert world.nodes_after_a_run() == ["m", "n", "n", "n"]


@pytest.mark.parametrize("step", [1, -1])
def test_pods_without_a_gang_stay_in_the_basic_group(step):
    world = without_gang(3)
    world.see(*[basic(), *in_own(world.pods("a"))][::step])
    assert {each.group for each in world.state.pods.values()} == {"default/own"}
    assert len(world.run()) == 3


def test_pods_return_to_the_basic_group_when_their_workload_is_gone():
    world, admitted = without_gang(3), workload(4, **below(JOB))
    world.see(basic(), admitted, *in_own(world.pods("a")))
    world.see(admitted, change="DELETED")
    assert {each.group for each in world.state.pods.values()} == {"default/own"}


@pytest.mark.parametrize("order", ORDERS, ids=str)
def test_a_job_that_requires_a_rack_is_a_gang_in_any_order(order):
    world = without_gang(0)
    world.add_racks(a=3, b=3)
    job = manifest("batch/v1", "Job", "job", {"parallelism": 4}, annotations={KAI: RACK})
    steps = [[job], [basic()], in_own(world.pods("a"))]
    world.see(*(each for step in order for each in steps[step]))
    assert world.run() == []
    world.add_racks(b2=1)
    assert world.nodes_after_a_run() == ["b", "b", "b", "b2"]


@pytest.mark.parametrize(
    "group",
    [
        basic(owner=None),
        basic(schedulingConstraints={"topology": [{"key": RACK}]}),
        basic(schedulingPolicy={"gang": {"minCount": 2}}),
    ],
    ids=["of a user", "with a topology", "a gang"],
)
@pytest.mark.parametrize("step", [1, -1])
def test_a_group_that_was_asked_for_does_not_yield(group, step):
    world = Gang()
    world.see(*[group, *in_own(world.pods("a"))][::step])
    assert {each.group for each in world.state.pods.values()} == {"default/own"}


def test_a_gang_outlives_the_basic_group():
    world = Gang(gpus=3)
    world.see(basic(), *in_own(world.pods("a")))
    world.see(basic(), change="DELETED")
    world.see(*in_own(world.pods("a", finalizers=["example.com/changed"])))
    assert {each.group for each in world.state.pods.values()} == {"default/g"}


def test_a_pod_that_is_gone_before_its_group_comes_is_forgotten():
    world = Gang()
    pods = in_own(world.pods("a"))
    world.see(*pods)
    world.see(*pods, change="DELETED")
    world.see(basic())
    assert world.state.group_of("PodGroup/default/g") is None
