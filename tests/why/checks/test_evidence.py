"""Advice points to a message only if it has a cause, and to a daemon only if that is the Pod's daemon."""

import json

import pytest

from ganger.domain.kube.phrase import Audience
from ganger.interpreting.findings.finding import Quoted
from ganger.why.case.message_causes import names_cause
from ganger.why.question import why_job
from support.objects.job_objects import NODE, TEMPLATE, batch_job, pod
from support.paths import DATA
from support.questions.asking import answer, case_of, report
from support.questions.creating import thing

FOLDER = DATA / "saved_clusters" / "evidence"
FIT, RING, DAEMON = "Pod/lab/fit", "Pod/lab/ring", "fabric-q7x2m-5872c"
KAI_DEFAULT = "Unable to schedule pod"


def saved(name, *replacements):
    text = json.dumps(report(name, FOLDER))
    for old, new in replacements:
        assert old in text
        text = text.replace(old, new)
    return json.loads(text)


def named(objects, name):
    return next(each for each in objects if each["metadata"]["name"] == name)


def test_general_words_and_own_names_are_no_cause():
    without = ["", KAI_DEFAULT, "Node-Pool 'a': \nUnable to schedule podgroup.", "Pod lab/fit has failed."]
    without.append("pod didn't trigger scale-up:")
    causes = [f"{KAI_DEFAULT}group.\nNot enough GPUs", "failed to create pod: forbidden", "配额不足"]
    quotes = [Quoted(by="a", reason="Failed", message=each, since=0, last=0) for each in without + causes]
    with case_of(saved("kai-no-reason"), FIT) as case:
        assert [each.message for each in quotes if names_cause(case, each)] == causes


def test_kai_queue_without_parent_is_the_likely_cause_of_a_message_without_reason():
    told = answer(saved("kai-no-reason"), FIT, forks=5)
    assert "Queue spare has no parent" in told.findings[0].text
    assert told.would_help[-1].commands[0].startswith("kubectl logs scheduler-9cf6cbff6-8jl84")


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("scheduler", ["kai-scheduler", "own-scheduler"])
@pytest.mark.parametrize(("message", "has_cause"), [(KAI_DEFAULT, False), ("licence expired", True)])
def test_advice_points_to_the_message_only_if_it_has_a_cause(scheduler, message, has_cause):
    objects = saved("kai-no-reason", ("kai-scheduler", scheduler), (KAI_DEFAULT, message))
    told = answer([each for each in objects if each["kind"] != "Queue"], FIT, forks=5)
    assert ("for a reason that" in told.findings[0].text) == has_cause
    assert ("message names" if has_cause else "read the log") in told.would_help[0].change


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("part", "fields", "command"),
    [
        pytest.param("spec", {}, f"logs {DAEMON}", id="it crashes"),
        pytest.param(
            "status", {"phase": "Pending", "containerStatuses": []}, f"describe pod {DAEMON}", id="it waits"
        ),
        pytest.param("spec", {"nodeName": "n2"}, "get pods", id="another node"),
        pytest.param(
            "metadata",
            {"labels": {"resource.nvidia.com/computeDomain": "b"}},
            "get pods",
            id="another domain",
        ),
        pytest.param("metadata", {"ownerReferences": []}, "get pods", id="no daemon"),
    ],
)
def test_pod_is_pointed_only_to_the_daemon_of_its_domain_on_its_node(part, fields, command):
    objects = saved("domain-daemon-crashes")
    named(objects, DAEMON)[part].update(fields)
    assert answer(objects, RING, forks=5).would_help[0].commands[0].startswith(f"kubectl {command}")


def test_tenant_learns_that_the_daemon_crashes_but_not_its_name():
    newer_words = "ComputeDomain not Ready", "current node not ready in ComputeDomain"
    with case_of(saved("domain-daemon-crashes", newer_words), RING) as case:
        told = why_job(case.cluster, case.ref, now=case.now, sees=Audience.for_tenant("lab").sees)
    assert "the daemon of that domain is crashing" in told.findings[0].text
    assert told.would_help[0].change.startswith("ask your administrator")
    assert DAEMON not in repr(told)
    assert "nvidia-dra-driver-gpu" not in repr(told)


@pytest.mark.parametrize(
    ("selector", "origin"), [({"kata": "true"}, "RuntimeClass kata"), ({}, "find the webhook")]
)
def test_a_selector_outside_the_template_is_traced_to_the_runtime_class_that_has_it(selector, origin):
    runtime = thing("RuntimeClass", "kata", api="node.k8s.io/v1", namespace="", handler="kata")
    runtime["scheduling"] = {"nodeSelector": selector}
    spec = TEMPLATE["spec"] | {"runtimeClassName": "kata"}
    job = batch_job(template={"spec": spec})
    waiting = pod("a", job, "Pending") | {"spec": spec | {"nodeSelector": {"kata": "true"}}}
    told = answer([NODE, runtime, job, waiting], "Job/team/train", forks=20)
    (advice,) = (each.change for each in told.would_help if each.kind in ("resubmit", "fixTemplate"))
    assert origin in advice
