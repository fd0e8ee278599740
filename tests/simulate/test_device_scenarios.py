"""Devices through admission, log, controllers and scheduler: what is freed, and which change wakes a Pod."""

import json
from pathlib import Path
from typing import Any

import pytest

from ganger.simulate.scenarios import read_scenario, run_scenario
from ganger.store.engine import open_store
from support.objects.build import group, node, pod
from support.objects.devices import DRIVER, Manifest, allocated, claim, device, gpus, pool, request, resource

CLUSTER = [node("n1"), resource("DeviceClass", "gpu"), pool(gpus(1))]
SERVING = resource("DeviceClass", "gpu", extendedResourceName="nvidia.com/gpu")
RULE = resource("DeviceTaintRule", "rule", taint={"key": "k", "effect": "NoSchedule"}, deviceSelector={})
ENTRIES = [{"name": "c", "resourceClaimName": "c"}]
SLOW: Manifest = {"bindingConditions": ["Ready"], "bindingFailureConditions": ["Failed"]}


def claiming_pod(name: str, claimed: str = "c", **fields: Any) -> Manifest:
    return pod(name, resourceClaims=[{"name": claimed, "resourceClaimName": claimed}], **fields)


def apply(*manifests: Manifest) -> Manifest:
    return {"apply": manifests}


def expect_refused(name: str, text: str = "1 cannot allocate all claims") -> Manifest:
    return {"expect": {"unschedulable": [name], "explain": [{"kind": "Pod", "name": name, "contains": text}]}}


def expect_bound(**nodes: str) -> Manifest:
    return {"expect": {"scheduled": list(nodes), "nodes": nodes}}


def claim_with_condition(condition: str) -> Manifest:
    true = {
        "type": condition,
        "status": "True",
        "reason": "Done",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }
    return claim("c") | {
        "status": {"devices": [{"driver": DRIVER, "pool": "n1", "device": "d0", "conditions": [true]}]}
    }


STEPS: dict[str, list[Manifest]] = {
    "a taint rule ends": [
        apply(RULE, claim("c"), claiming_pod("p")),
        expect_refused("p"),
        {"delete": ["DeviceTaintRule/rule"]},
        expect_bound(p="n1"),
    ],
    "a class comes": [
        apply(claim("c", [request(), request(deviceClassName="new")]), claiming_pod("p")),
        expect_refused("p", "request r0/a1: device class new does not exist. preemption: "),
        apply(resource("DeviceClass", "new")),
        expect_bound(p="n1"),
    ],
    "a pool becomes valid": [
        apply(
            pool([device("d0", consumesCounters=[{"counterSet": "x", "counters": {"y": {"value": "1"}}}])]),
            claim("c"),
            claiming_pod("p"),
        ),
        expect_refused("p", "1 invalid resource pools were encountered"),
        apply(pool(gpus(1))),
        expect_bound(p="n1"),
    ],
    "a surplus slice is deleted": [
        apply(pool(gpus(1)) | {"metadata": {"name": "old"}}, claim("c"), claiming_pod("p")),
        expect_refused("p"),
        {"delete": ["ResourceSlice/old"]},
        expect_bound(p="n1"),
    ],
    "an allocated claim is deleted": [
        apply(allocated("d", "d0"), claim("c"), claiming_pod("p")),
        expect_refused("p"),
        {"delete": ["ResourceClaim/d"]},
        expect_bound(p="n1"),
    ],
    "a node gets a device plugin": [
        apply(SERVING, pod("p", gpu=2)),
        expect_refused("p"),
        apply(node("n1", gpu=2)),
        expect_bound(p="n1"),
    ],
    "a Pod uses both a claim and a device plugin": [
        apply(SERVING, node("n1", gpu=2), claim("c"), claiming_pod("p", gpu=2)),
        expect_bound(p="n1"),
    ],
    "two nodes publish the same device": [
        apply(node("n2"), pool(gpus(1), nodeName="n2") | {"metadata": {"name": "n2"}}),
        apply(
            claim("c"),
            claim("d"),
            group("g", 2),
            claiming_pod("p", group="g"),
            claiming_pod("q", "d", group="g"),
        ),
        expect_refused("q", "2 cannot allocate all claims"),
    ],
    "a template comes after its Pod": [
        apply(pod("p", resourceClaims=[{"name": "c", "resourceClaimTemplateName": "t"}])),
        {"advance": "1m"},
        apply(resource("ResourceClaimTemplate", "t", spec=claim("t")["spec"])),
        expect_bound(p="n1"),
    ],
    "a device gets the attribute which a selector reads": [
        apply(node("n0"), pool([device("d0", "A")], "n0"), claim("c", request("A")), claiming_pod("p")),
        expect_refused("p", f"claim default/c: selector #0 on device {DRIVER}/n1/d0: CEL runtime error"),
        apply(pool([device("d0", "B")])),
        expect_bound(p="n0"),
    ],
    "an unused claim moves for a Pod": [
        apply(node("n2", cpu="16"), pool(gpus(1), "n2"), allocated("c", "d0"), claiming_pod("p", cpu="9")),
        expect_bound(p="n2"),
    ],
    "an unused claim moves for a gang": [
        apply(node("n2", cpu="32"), pool(gpus(1), "n2"), allocated("c", "d0"), group("g", 2)),
        apply(claiming_pod("p", cpu="9", group="g"), claiming_pod("q", cpu="9", group="g")),
        expect_bound(p="n2", q="n2"),
    ],
    "an unused claim moves for the second member": [
        apply(node("n2", cpu="32"), pool(gpus(1), "n2"), allocated("c", "d0"), group("g", 2)),
        apply(claiming_pod("p", cpu="5", group="g"), claiming_pod("q", cpu="5", group="g")),
        expect_bound(p="n2", q="n2"),
    ],
    "the claim of a group moves when no member runs": [
        apply(claim("c"), group("g", 1, resourceClaims=ENTRIES), claiming_pod("p", group="g")),
        expect_bound(p="n1"),
        apply(node("n2", cpu="32"), pool(gpus(1), "n2"), claiming_pod("q", cpu="9", group="g")),
        expect_refused("q", "resourceclaim not available on the node"),
        {"delete": ["Pod/p"]},
        expect_bound(q="n2"),
    ],
    "the device of a group fails to bind": [
        apply(pool([device("d0", **SLOW)]), claim("c"), group("g", 1, resourceClaims=ENTRIES)),
        apply(claiming_pod("p", group="g")),
        {"expect": {"binding": {"p": "n1"}}},
        apply(pool([device("d1")]), claim_with_condition("Failed")),
        expect_bound(p="n1"),
    ],
    "a group holds its claim until it is deleted": [
        apply(claim("c"), group("g", 1, resourceClaims=ENTRIES), claiming_pod("p", group="g")),
        expect_bound(p="n1"),
        {"delete": ["Pod/p"]},
        apply(claim("d"), claiming_pod("q", "d")),
        expect_refused("q"),
        {"delete": ["PodGroup/g"]},
        expect_bound(q="n1"),
    ],
    "members on different nodes compete for a network device": [
        apply(node("n2"), group("g", 2)),
        {"delete": ["ResourceSlice/n1"]},
        apply(pool(gpus(1), "net", nodeName=None, allNodes=True), claim("c"), claim("d")),
        apply(claiming_pod("p", group="g"), claiming_pod("q", "d", group="g")),
        expect_refused("q", "2 cannot allocate all claims"),
    ],
    "the first alternative outweighs a little more load": [
        apply(node("n2"), pool(gpus(2), "n2"), pod("other", cpu="1", node="n2")),
        apply(claim("c", [request(count=2), request()]), claiming_pod("p", cpu="1")),
        expect_bound(p="n2"),
    ],
    "a class comes to serve an extended resource": [
        apply(pod("p", gpu=1)),
        expect_refused("p", "Insufficient nvidia.com/gpu"),
        apply(SERVING),
        expect_bound(p="n1"),
    ],
    "an extended resource is freed": [
        apply(SERVING, pod("p", gpu=1), pod("q", gpu=1)),
        expect_refused("q"),
        {"delete": ["Pod/p"]},
        expect_bound(q="n1"),
    ],
    "cpu is freed for a Pod with an extended resource": [
        apply(SERVING, pod("p", cpu="8"), pod("q", cpu="1", gpu=1)),
        expect_refused("q", "1 Insufficient cpu. "),
        {"delete": ["Pod/p"]},
        expect_bound(q="n1"),
    ],
    "a node comes for an extended resource": [
        apply(SERVING, pool(gpus(2), "n2"), pod("p", gpu=2)),
        expect_refused("p"),
        apply(node("n2")),
        expect_bound(p="n2"),
    ],
    "a Pod with an extended resource preempts for cpu": [
        apply(SERVING, pod("p", cpu="8", node="n1")),
        apply(pod("q", cpu="1", gpu=1, priorityClassName="system-node-critical")),
        expect_bound(q="n1"),
    ],
    "a driver sets the binding condition": [
        apply(pool([device("d0", **SLOW)]), claim("c"), claiming_pod("p")),
        {"expect": {"binding": {"p": "n1"}}},
        apply(claim_with_condition("Ready")),
        expect_bound(p="n1"),
    ],
    "a driver fails to bind": [
        apply(pool([device("d0", **SLOW)]), claim("c"), claiming_pod("p")),
        {"expect": {"binding": {"p": "n1"}}},
        apply(pool([device("d1")]), claim_with_condition("Failed")),
        expect_bound(p="n1"),
    ],
    "the device of an extended resource does not get ready": [
        apply(SERVING, pool([device("d0", **SLOW)]), pod("p", gpu=1)),
        {"expect": {"binding": {"p": "n1"}}},
        apply(pool(gpus(1))),
        {"advance": "11m"},
        expect_bound(p="n1"),
    ],
}


@pytest.mark.slow(one_in=9)
@pytest.mark.parametrize("name", STEPS)
def test_dra_device_scenario_meets_its_scheduling_expectations(tmp_path: Path, name: str) -> None:
    path = tmp_path / "scenario.yaml"
    path.write_text(json.dumps({"name": name, "steps": [apply(*CLUSTER), *STEPS[name]]}))
    store = open_store(str(tmp_path / "ganger.db"), create=True, durable=False)
    report = run_scenario(store, read_scenario(path), "default")
    store.close()
    assert report.faults == []
