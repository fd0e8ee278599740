""" "Never" is not "not yet", and a rolling update is no plain job."""

import re

import pytest

from ganger.why.answer.headline import headline_of
from support.objects.job_objects import batch_job, new_job, owned, subject
from support.questions.asking import answer
from support.questions.creating import spec_of, thing


def node(name, cpu, **labels):
    found = thing(
        "Node", name, namespace="", status={"allocatable": {"cpu": str(cpu), "memory": "64Gi", "pods": "9"}}
    )
    found["metadata"]["labels"] = labels
    return found


def template(cpu, **spec):
    return {"spec": spec_of({"cpu": str(cpu)}) | spec}


def pod(name, cpu, on=None, *, by=None, labels=None, **spec):
    spec = template(cpu, **spec)["spec"] | ({"nodeName": on} if on else {})
    found = thing("Pod", name, spec=spec, status={"phase": "Running" if on else "Pending"})
    found["metadata"]["labels"] = labels or {}
    return found if by is None else owned(found, by)


def gang(name, minimum, **spec):
    policy = {"schedulingPolicy": {"gang": {"minCount": minimum}}}
    return thing("PodGroup", name, api="scheduling.k8s.io/v1beta1", spec=policy | spec)


def member_of(name):
    return {"schedulingGroup": {"podGroupName": name}}


@pytest.mark.parametrize(
    ("cpus", "in_one_rack", "outlook", "cause"),
    [
        pytest.param(
            [4, 4],
            False,
            "waiting",
            "2 nodes with 4 cpu free, and only 1",
            id="another Pod has the room",
        ),
        pytest.param(
            [4, 4, 4],
            False,
            "stuck",
            "3 nodes with 4 cpu, and there are only 2",
            id="more than all nodes",
        ),
        pytest.param(
            [4, 4],
            True,
            "stuck",
            "2 nodes with 4 cpu in one rack.* only 1",
            id="more than any rack",
        ),
        pytest.param(
            [1, 2, 2, 3],
            False,
            "unknown",
            "8 cpu .* 7 free",
            id="unequal Pods that a first fit misses",
        ),
    ],
)
def test_gang_is_stuck_only_if_it_cannot_fit_even_an_empty_cluster(cpus, in_one_rack, outlook, cause):
    rule = {"schedulingConstraints": {"topology": [{"key": "rack"}]}} if in_one_rack else {}
    members = [pod(f"w{index}", cpu, **member_of("g")) for index, cpu in enumerate(cpus)]
    objects = [
        node("a", 4, rack="1"),
        node("b", 4, rack="2"),
        pod("other", 1, "a"),
        gang("g", len(cpus), **rule),
    ]
    told = answer([*objects, *members], "PodGroup/team/g")
    assert told.outlook == outlook
    assert re.search(cause, headline_of(told).summary)


@pytest.mark.parametrize(("kind", "never"), [("StatefulSet", True), ("Job", False)])
def test_oversized_stateful_set_never_fits_but_job_pods_can_run_in_turn(kind, never):
    job = batch_job(parallelism=2) if kind == "Job" else new_job(kind, replicas=2, template=template(4))
    told = answer([node("a", 4), job, pod("w0", 4, "a", by=job), pod("w1", 4, by=job)], subject(job))
    line = headline_of(told).line
    assert ("cannot start" in line) == never
    assert line.endswith("it needs 2 nodes with 4 cpu, and there is only 1") == never


@pytest.mark.parametrize(
    ("holder", "waited", "advice"),
    [("Running", True, "wait"), ("Succeeded", True, "checkController"), ("Succeeded", False, "nextStep")],
)
def test_waiting_for_a_workflow_lock_is_advised_only_while_its_owner_runs(holder, waited, advice):
    lock = "team/ConfigMap/limits/nightly"
    job = new_job(
        "Workflow", status={"phase": "Pending", "message": f"Waiting for {lock} lock. Lock status: 0/1"}
    )
    held = {"semaphore": {"holding": [{"semaphore": lock}]}}
    other = new_job("Workflow", "first", status={"phase": holder, "synchronization": held})
    if waited:
        job["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z"
    told = answer([node("a", 4), pod("other", 1, "a"), job, other], subject(job), forks=9)
    assert [each.kind for each in told.would_help] == [advice]


def rollout(replicas, *, new_cpu=4, waiting=1, new_spec=None, **limits):
    """Each old Pod fills a node."""
    web = new_job(
        "Deployment",
        replicas=replicas,
        template=template(new_cpu, **(new_spec or {})),
        strategy={"rollingUpdate": limits},
    )
    objects = [web, *(node(f"n{index}", 4) for index in range(replicas))]
    for revision, (name, size) in enumerate((("old", replicas), ("new", 1))):
        labels, is_old = {"pod-template-hash": name}, name == "old"
        cpu, spec = (4, {}) if is_old else (new_cpu, new_spec or {})
        part = new_job(
            "ReplicaSet", name, by=web, labels=labels, replicas=size, template=template(cpu, **spec)
        )
        part["metadata"]["annotations"] = {"deployment.kubernetes.io/revision": str(revision)}
        objects.append(part)
        places = [f"n{index}" for index in range(size)] if is_old else [None] * waiting
        objects += (
            pod(f"{name}-{index}", cpu, on, by=part, labels=labels, **spec) for index, on in enumerate(places)
        )
    return objects


def strategies(told):
    return [each.change for each in told.would_help if each.proved and each.commands]


def test_a_revision_of_thousands_of_digits_counts_as_none():
    objects = rollout(3)
    old = next(each for each in objects if each["metadata"]["name"] == "old")
    old["metadata"]["annotations"] = {"deployment.kubernetes.io/revision": "9" * 5000}
    assert answer(objects, "Deployment/team/train").findings[0].code == "scheduling.rollout"


def test_rollout_blocked_by_resources_of_old_pods_gets_strategy_remedies():
    told = answer(rollout(3), "Deployment/team/train", forks=40)
    assert answer(rollout(3), "Pod/team/new-0").findings[0].text == told.findings[0].text
    assert told.findings[0].code == "scheduling.rollout"
    assert re.search("resources .* old Pods", told.findings[0].summary)
    assert told.job.wanted == 3
    assert [each.loses[0].pods for each in told.would_help if each.kind == "changeStrategy"] == [1, 3]
    assert strategies(told)[:2] == [
        "set maxUnavailable of Deployment train to 1",
        "set the strategy of Deployment train to Recreate",
    ]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("forks", [0, 40])
@pytest.mark.parametrize("subject", ["Deployment/team/train", "Pod/team/new-0"])
def test_rollout_that_may_still_remove_an_old_pod_is_not_stuck(subject, forks):
    objects = rollout(4)
    for each in objects:
        if each["kind"] == "Pod":
            each["spec"]["restartPolicy"] = "Always"
    told = answer(objects, subject, forks=forks)
    assert told.outlook == "waiting"
    assert told.findings[1].summary == "its rollout has yet to remove an old Pod"
    assert answer(rollout(4, new_cpu=5), subject, forks=forks).outlook == "stuck"


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("forks", [0, 40])
@pytest.mark.parametrize("subject", ["Deployment/team/train", "Pod/team/new-0"])
def test_rollout_is_not_told_to_wait_if_a_new_pod_needs_the_room_of_two_old_pods(subject, forks):
    objects = [each for each in rollout(4, new_cpu=8, maxUnavailable=1) if each["kind"] != "Node"]
    for spec in (each["spec"] for each in objects if "nodeName" in each["spec"]):
        spec |= {"restartPolicy": "Always", "nodeName": "n"}
    told = answer([node("n", 16), *objects], subject, forks=forks)
    assert told.outlook == "unknown"
    assert told.findings[1].summary == "its rollout may not remove enough old Pods"
    assert not any(each.change.startswith("wait") for each in told.would_help)


def test_rollout_blocked_by_quota_of_old_pod_gets_recreate_remedy():
    amounts = {"requests.cpu": "4"}
    quota = thing("ResourceQuota", "cpu", spec={"hard": amounts}, status={"hard": amounts, "used": amounts})
    told = answer([*rollout(1, waiting=0), quota], "Deployment/team/train", forks=40)
    (cause,) = (each for each in told.findings if each.code == "scheduling.rollout")
    assert re.search("quota .* old Pod", cause.summary)
    assert "set the strategy of Deployment train to Recreate" in strategies(told)
    assert all(each.loses for each in told.would_help if each.kind == "changeStrategy")


def test_rollout_with_surge_below_gang_minimum_gets_max_surge_remedy():
    objects = [*rollout(2, new_spec=member_of("g")), gang("g", 2), node("spare", 8)]
    told = answer(objects, "Deployment/team/train", forks=40)
    assert told.findings[0].code == "scheduling.rollout"
    assert re.search("gang needs 2 .* only 1", told.findings[0].summary)
    assert strategies(told)[0] == "set maxSurge of Deployment train to 2"


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param(rollout(1, new_cpu=5), id="too large for any node"),
        pytest.param(rollout(4), id="the controller may still remove an old Pod"),
    ],
)
def test_rollout_is_not_blamed_if_pod_is_too_large_or_old_pod_can_be_removed(objects):
    told = answer(objects, "Deployment/team/train")
    assert told.findings[0].code == "scheduling.resources"
    assert ("scheduling.rollout", "blocks") not in [(each.code, each.status) for each in told.findings]
