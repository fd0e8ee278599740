"""`ganger schedule` refuses an extended resource that only a DeviceClass serves."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import POD
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import node, pod
from ganger.why.question import why
from support.objects.devices import gpus, pool, resource
from support.questions.asking import answer, codes
from support.running.observed import refused
from support.running.staged_failures import StagedFailures

CODE = "scheduling.resourceOfDeviceClass"
IMPLICIT = "deviceclass.resource.kubernetes.io/acc"
CLASS = resource("DeviceClass", "acc", extendedResourceName="nvidia.com/gpu")


def pod_requesting(name, scheduler="ganger"):
    made = pod("p", schedulerName=scheduler)
    made["metadata"]["uid"] = "uid-p"
    made["spec"]["containers"][0]["resources"] = {"requests": {name: "1"}, "limits": {name: "1"}}
    return made


@pytest.mark.parametrize("name", [IMPLICIT, "nvidia.com/gpu"])
def test_device_class_resource_is_the_cause_even_if_no_device_is_free(sqlite_store, name):
    world = StagedFailures(LogReader(sqlite_store, "real"), 0).world
    for manifest in (node("n1"), CLASS, pool(gpus(0)), pod_requesting(name)):
        world.server.put(manifest)
    world.settle()
    told = why(world.cluster, POD, "default/p", budget=SearchBudget(200))
    assert codes(told)[0] == (CODE, "blocks")
    assert any("ResourceClaimTemplate" in each.change for each in told.would_help)
    assert not any(each.proved and IMPLICIT in each.change for each in told.would_help)


@pytest.mark.parametrize(
    ("name", "scheduler", "is_told"),
    [(IMPLICIT, "ganger", True), (IMPLICIT, "default-scheduler", False), ("nvidia.com/gpu", "ganger", False)],
    ids=["ganger", "another scheduler", "a device plugin serves it too"],
)
def test_dump_gets_finding_only_for_ganger_pod_without_device_plugin_resource(name, scheduler, is_told):
    waiting = refused(
        pod_requesting(name, scheduler), "0/1 nodes are available: 1 cannot allocate all claims."
    )
    told = answer([node("n1", gpu=1), CLASS, waiting], "Pod/default/p")
    assert (CODE in dict(codes(told))) is is_told
