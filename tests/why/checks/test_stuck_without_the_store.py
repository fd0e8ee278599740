"""Pods that are stuck in Terminating, in a cluster of which only the objects were read."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.times import SECOND
from ganger.why.question import why_job
from support.objects.job_objects import NODE, TEMPLATE, batch_job, new_job, owned, pod
from support.questions.asking import case_of, codes
from support.questions.creating import CREATED, spec_of, thing
from support.running.observed import refused

KEPT = {"deletionTimestamp": CREATED, "deletionGracePeriodSeconds": 2, "finalizers": ["example.com/keep"]}


def ask(objects, subject, seconds):
    with case_of([NODE, *objects], subject) as case:
        return why_job(case.cluster, case.ref, now=case.now + seconds * SECOND, budget=SearchBudget(200))


def running(name, cpu, **metadata):
    found = thing("Pod", name, spec=spec_of({"cpu": str(cpu)}, nodeName="n"), status={"phase": "Running"})
    found["metadata"] |= metadata
    return found


def waiting(cpu):
    spec = spec_of({"cpu": str(cpu)})
    job = batch_job(template={"spec": spec})
    message = "0/1 nodes are available: 1 Insufficient cpu."
    return job, refused(owned(thing("Pod", "train-0", spec=spec), job), message)


def deletions(told):
    return {each.change: each.proved for each in told.would_help if "delete" in each.kind}


@pytest.mark.parametrize("seconds", [1, 100], ids=["terminating", "stuck"])
def test_no_remedy_deletes_a_terminating_pod(seconds):
    assert not deletions(ask([running("low", 64, **KEPT), *waiting(64)], "Job/team/train", seconds))


@pytest.mark.parametrize("kept", [KEPT, KEPT | {"finalizers": []}], ids=["finalizer", "no finalizer"])
@pytest.mark.parametrize(("cpu", "expected"), [(32, {"delete Pod other": True}), (64, {})])
def test_the_resources_of_a_stuck_pod_are_not_freed(kept, cpu, expected):
    told = ask([running("low", 32, **kept), running("other", 32), *waiting(cpu)], "Job/team/train", 100)
    assert deletions(told) == expected
    assert any(each.proved and each.kind == "addNodes" for each in told.would_help)


def test_the_deletion_of_a_job_does_not_free_its_stuck_pod():
    old = batch_job("old", parallelism=2)
    pods = owned(running("old-0", 32, **KEPT), old), owned(running("old-1", 32), old)
    assert not any(deletions(ask([old, *pods, *waiting(64)], "Job/team/train", 100)).values())


@pytest.mark.parametrize(
    ("seconds", "is_said", "code"),
    [
        (10, False, "controller.podsNotMade"),
        (10, True, "scheduling.memberStuck"),
        (100, False, "scheduling.memberStuck"),
    ],
    ids=["terminating", "ganger has said so", "long after its grace period"],
)
def test_terminating_statefulset_pod_is_not_reported_as_missing(seconds, is_said, code):
    db = new_job("StatefulSet", "db", replicas=1, template=TEMPLATE)
    stuck = pod("db-0", db, **KEPT, uid="uid-db-0")
    event = thing(
        "Event",
        "db-0.1",
        involvedObject={"kind": "Pod", "namespace": "team", "name": "db-0", "uid": "uid-db-0"},
        type="Warning",
        reason="PodStuck",
        message="This Pod is stuck in Terminating on n.",
        source={"component": "ganger"},
        lastTimestamp=CREATED,
    )
    told = ask([db, stuck, *[event][:is_said]], "StatefulSet/team/db", seconds)
    assert codes(told)[0] == (code, "waits")
    assert "does not exist" not in told.findings[0].summary
