"""Where the objects show the cause behind a kubelet's or an operator's message, the answer names it."""

import pytest

from ganger.testing.manifests import group, node, pod
from support.objects import volumes
from support.objects.devices import allocated, claim, device, gpus, pool, request, resource
from support.objects.job_objects import NODE, TEMPLATE, batch_job, new_job, subject
from support.questions.asking import answer

GANG = "PodGroup/default/g"
DAY = "2030-01-01"


def warning(namespace, name, reason, time="10:00:00"):
    at = f"{DAY}T{time}Z"
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": f"{name}.{reason}".lower(), "namespace": namespace},
        "involvedObject": {
            "apiVersion": "v1",
            "kind": "Pod",
            "namespace": namespace,
            "name": name,
            "uid": name,
        },
        "type": "Warning",
        "reason": reason,
        "message": "it did not work",
        "firstTimestamp": at,
        "lastTimestamp": at,
    }


def in_default(manifest, **metadata):
    return manifest | {"metadata": manifest["metadata"] | {"namespace": "default", **metadata}}


def stuck_gang(reason, nodes, **spec):
    objects = [group("g", len(nodes))]
    for number, name in enumerate(nodes):
        member = in_default(pod(f"g-{number}", group="g", node=name, **spec), uid=f"g-{number}")
        objects += [member | {"status": {"phase": "Pending"}}, warning("default", f"g-{number}", reason)]
    return objects


@pytest.mark.parametrize(
    ("nodes", "cause"),
    [
        (["n2"], "Pod g-0 is bound to n2, but only n1 can use ResourceClaim card"),
        (["n2", "n3", "n1"], "2 Pods (g-0, g-1) are bound to n2, n3, but only n1 can use ResourceClaim card"),
        (["n1", "n1"], "the kubelet cannot prepare the claimed devices"),
    ],
)
def test_a_pod_outside_the_node_of_its_devices_is_the_cause(nodes, cause):
    entries = [{"name": "gpu", "resourceClaimName": "card"}]
    cluster = [node("n1"), node("n2"), node("n3"), pool(gpus(1)), in_default(allocated("card", "d0"))]
    told = answer(
        [*cluster, *stuck_gang("FailedPrepareDynamicResources", nodes, resourceClaims=entries)], GANG
    )
    assert told.findings[0].summary == cause
    advice = " ".join(each.change for each in told.would_help)
    assert ("DRA driver" in advice, "recreate" in advice) == ("n1" in nodes, "n2" in nodes)


@pytest.mark.parametrize(
    ("reason", "host", "cause"),
    [
        ("FailedMount", "b1", "Pod g-0 is bound to b1, but only a1 can use PersistentVolumeClaim data"),
        (
            "FailedAttachVolume",
            "b1",
            "Pod g-0 is bound to b1, but only a1 can use PersistentVolumeClaim data",
        ),
        ("FailedMount", "a1", "the kubelet cannot mount a volume"),
    ],
)
def test_a_pod_outside_the_zone_of_its_volume_is_the_cause(reason, host, cause):
    disk = [volumes.volume("disk", at="a"), in_default(volumes.claim("data", volumeName="disk"))]
    uses = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    told = answer(
        [volumes.host("a1"), volumes.host("b1"), *disk, *stuck_gang(reason, [host], volumes=uses)], GANG
    )
    assert told.findings[0].summary == cause


def gang_on_a_divisible_card(members):
    """Each member prefers the whole card to a half, and that to a quarter."""
    parts = []
    for model, count in (("whole", 1), ("half", 2), ("quarter", 4)):
        used = [{"counterSet": "card", "counters": {"units": {"value": str(4 // count)}}}]
        parts += (device(f"{model}-{number}", model, consumesCounters=used) for number in range(count))
    of_two = {"name": "n1", "generation": 1, "resourceSliceCount": 2}
    card = [{"name": "card", "counters": {"units": {"value": "4"}}}]
    counters = pool([], pool=of_two, sharedCounters=card) | {"metadata": {"name": "counters"}}
    objects = [
        node("n1"),
        resource("DeviceClass", "gpu"),
        pool(parts, pool=of_two),
        counters,
        group("g", members),
    ]
    for number in range(members):
        entries = [{"name": "gpu", "resourceClaimName": f"c{number}"}]
        objects.append(
            in_default(claim(f"c{number}", [request("whole"), request("half"), request("quarter")]))
        )
        objects.append(pod(f"g-{number}", group="g", resourceClaims=entries))
    return objects


@pytest.mark.parametrize(("members", "first"), [(2, "r0/a1"), (3, "r0/a2"), (4, "r0/a2")])
def test_a_first_alternative_that_takes_the_whole_device_is_the_cause(members, first):
    told = answer(gang_on_a_divisible_card(members), GANG, forks=60)
    assert "g-0 takes whole-0 by the alternative r0/a0" in told.findings[0].summary
    assert f"all members fit if they try {first} first" in told.findings[0].clauses
    assert any(f"with the alternative {first} first" in each.change for each in told.would_help)


def test_alternatives_are_not_blamed_if_no_order_fits():
    told = answer(gang_on_a_divisible_card(5), GANG, forks=60)
    assert not told.started
    assert "alternative" not in " ".join([told.findings[0].text, *(each.change for each in told.would_help)])


def failed(job):
    condition = {"type": "Failed", "status": "True", "lastTransitionTime": f"{DAY}T10:00:00Z"}
    return job | {"status": {"conditions": [condition]}}


PYTORCH = failed(new_job("PyTorchJob", pytorchReplicaSpecs={"Worker": {"replicas": 2, "template": TEMPLATE}}))


@pytest.mark.parametrize(
    ("job", "name", "time", "is_named"),
    [
        pytest.param(PYTORCH, "train-worker-1", "09:59:30", True, id="just before"),
        pytest.param(failed(batch_job()), "train-x7k2p", "10:00:40", True, id="noticed late"),
        pytest.param(PYTORCH, "train-worker-1", "09:00:00", False, id="long before"),
        pytest.param(PYTORCH, "train-worker-1", "10:05:00", False, id="afterwards"),
        pytest.param(PYTORCH, "other-worker-1", "09:59:30", False, id="another job"),
    ],
)
def test_a_node_that_was_not_ready_as_the_job_failed_is_the_likely_cause(job, name, time, is_named):
    finding = answer([NODE, job, warning("team", name, "NodeNotReady", time)], subject(job)).findings[0]
    assert finding.code == "controller.failed"
    assert (finding.summary == f"it probably lost the node of Pod {name}") is is_named
    assert ("not ready" in finding.text) is is_named


def test_a_crash_loop_comes_before_a_node_that_was_not_ready():
    events = [warning("team", "train-worker-1", reason, "09:59:00") for reason in ("NodeNotReady", "BackOff")]
    finding = answer([NODE, PYTORCH, *events], subject(PYTORCH)).findings[0]
    assert "probably" not in finding.summary
    assert "not ready" in finding.text
    assert "BackOff" in finding.text
