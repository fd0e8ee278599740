"""Declared features and image volumes in random clusters, checked against the plain model."""

from random import Random

import pytest

from ganger.testing.manifests import group, node, pod, priority_class
from support.comparing.model_checker import CheckedCluster

FEATURES = ["RestartAllContainersOnContainerExits", "UserNamespacesHostNetworkSupport"]
RULE = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [42]}}


def some_node(random, name):
    made = node(name, cpu=random.choice(["2", "4"]))
    made["status"]["declaredFeatures"] = [each for each in FEATURES if random.random() < 0.5]
    if random.random() < 0.4:
        made["status"]["images"] = [{"names": ["weights:latest"], "sizeBytes": 2**32}]
    return made


def some_pod(random, name, **spec):
    made = pod(name, cpu=random.choice(["1", "2"]), **spec)
    if random.random() < 0.5:
        made["spec"]["containers"][0] |= {"restartPolicy": "Never", "restartPolicyRules": [RULE]}
    if random.random() < 0.2:
        made["spec"] |= {"hostNetwork": True, "hostUsers": False}
    if random.random() < 0.5:
        made["spec"]["volumes"] = [{"name": "v", "image": {"reference": "weights"}}]
    return made


@pytest.mark.parametrize("seed", range(40))
def test_placements_messages_and_victims_are_those_of_the_model(seed):
    random = Random(seed)
    cluster = CheckedCluster(priority_class("high", 100), *(some_node(random, f"n{at}") for at in range(3)))
    size, high = random.randint(1, 3), {"priorityClassName": "high"}
    gang = [group("g", size, **high), *(some_pod(random, f"g-{at}", group="g", **high) for at in range(size))]
    low = [some_pod(random, f"low-{at}") for at in range(5)]
    for objects in (low, [some_pod(random, "single", **high)], gang):
        cluster.apply(objects)
        cluster.settle()
    grown = some_node(random, "n0")
    grown["status"]["declaredFeatures"] = FEATURES
    cluster.apply([grown])
    cluster.settle()
