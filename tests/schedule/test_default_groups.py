"""The basic PodGroup that the Job controller gives each Job yields to a declared gang."""

from itertools import permutations

import pytest

from tests.schedule.test_gang_terms import KAI, RACK, WAYS, Gang
from tests.schedule.test_gangs_of_kueue import owned_by, workload
from tests.schedule.test_rules import manifest

ORDERS = list(permutations(range(3)))
JOB = manifest("batch/v1", "Job", "job", {"parallelism": 4})


def basic_group(owner=JOB, **spec):
    spec = {"schedulingPolicy": {"basic": {}}, "disruptionMode": {"single": {}}, **spec}
    return manifest(
        "scheduling.k8s.io/v1beta1", "PodGroup", "own", spec, **(owned_by(owner) if owner else {})
    )


def in_basic_group(pods):
    return [{**each, "spec": {**each["spec"], "schedulingGroup": {"podGroupName": "own"}}} for each in pods]


def without_gang(gpus):
    world = Gang(gpus=gpus)
    world.labels = {}
    return world


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("way", [*(each for each in WAYS if each != "native"), "Kueue"])
@pytest.mark.parametrize("order", ORDERS, ids=str)
def test_declared_gang_overrides_basic_pod_group_in_any_event_order(way, order):
    world = without_gang(3)
    world.labels, world.annotations, api_version = WAYS.get(way, ({}, {}, None))
    declared = [manifest(api_version, "PodGroup", "g", {"minMember": 4})] if api_version else []
    if way == "Kueue":
        declared = [workload(4, **owned_by(JOB))]
    steps = [declared, [basic_group()], in_basic_group(world.pods("a"))]
    world.see(*(each for step in order for each in steps[step]))
    assert world.run() == []
    world.add_racks(m=1)
    assert world.nodes_after_a_run() == ["m", "n", "n", "n"]


@pytest.mark.parametrize("step", [1, -1])
def test_pods_without_a_gang_stay_in_the_basic_group(step):
    world = without_gang(3)
    world.see(*[basic_group(), *in_basic_group(world.pods("a"))][::step])
    assert {each.group for each in world.state.pods.values()} == {"default/own"}
    assert len(world.run()) == 3


def test_pods_return_to_the_basic_group_when_their_workload_is_gone():
    world, admitted = without_gang(3), workload(4, **owned_by(JOB))
    world.see(basic_group(), admitted, *in_basic_group(world.pods("a")))
    world.see(admitted, change="DELETED")
    assert {each.group for each in world.state.pods.values()} == {"default/own"}


@pytest.mark.parametrize("order", ORDERS, ids=str)
def test_a_job_that_requires_a_rack_is_a_gang_in_any_order(order):
    world = without_gang(0)
    world.add_racks(a=3, b=3)
    job = manifest("batch/v1", "Job", "job", {"parallelism": 4}, annotations={KAI: RACK})
    steps = [[job], [basic_group()], in_basic_group(world.pods("a"))]
    world.see(*(each for step in order for each in steps[step]))
    assert world.run() == []
    world.add_racks(b2=1)
    assert world.nodes_after_a_run() == ["b", "b", "b", "b2"]


@pytest.mark.parametrize(
    "group",
    [
        basic_group(owner=None),
        basic_group(schedulingConstraints={"topology": [{"key": RACK}]}),
        basic_group(schedulingPolicy={"gang": {"minCount": 2}}),
    ],
    ids=["of a user", "with a topology", "a gang"],
)
@pytest.mark.parametrize("step", [1, -1])
def test_explicitly_configured_pod_group_takes_precedence_over_gang_labels(group, step):
    world = Gang()
    world.see(*[group, *in_basic_group(world.pods("a"))][::step])
    assert {each.group for each in world.state.pods.values()} == {"default/own"}


def test_pods_stay_in_their_gang_after_basic_pod_group_is_deleted():
    world = Gang(gpus=3)
    world.see(basic_group(), *in_basic_group(world.pods("a")))
    world.see(basic_group(), change="DELETED")
    world.see(*in_basic_group(world.pods("a", finalizers=["example.com/changed"])))
    assert {each.group for each in world.state.pods.values()} == {"default/g"}


def test_pods_deleted_before_their_pod_group_arrives_create_no_gang():
    world = Gang()
    pods = in_basic_group(world.pods("a"))
    world.see(*pods)
    world.see(*pods, change="DELETED")
    world.see(basic_group())
    assert world.state.group_of("PodGroup/default/g") is None
