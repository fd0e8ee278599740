"""`whatif` names a policy or webhook that is rejecting the Pods of another job in the namespace."""

import json

import pytest

from ganger.cli.text.whatif import render_whatif
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.interpreting.findings.finding import Effect
from ganger.testing.manifests import node
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.deleted_jobs import delete_from_fork, parse_kind_to_delete
from ganger.whatif.submitted_jobs import DryRun
from ganger.whatif.whatif import whatif
from ganger.why.checks.creation.webhooks import RefusedByWebhookCheck
from ganger.why.submitted.pod_dry_run import PodDryRun
from support.objects.build import VIRTUAL_START_US
from support.objects.submitted_jobs import job, lone_pod, spec_of, thing
from support.running.advising import Advising, bound

ADMISSION, NOW = "admissionregistration.k8s.io/v1", rfc3339(VIRTUAL_START_US)
DENIED = "ValidatingAdmissionPolicy 'costs' with binding 'all' denied request: no cost center"
HOOK_DENIES = 'admission webhook "pods.example.com" denied the request: not signed'
HOOK_DOWN = 'Internal error occurred: failed calling webhook "pods.example.com": connection refused'
POLICY = thing(ADMISSION, "ValidatingAdmissionPolicy", "costs", namespace="")
BINDING = thing(ADMISSION, "ValidatingAdmissionPolicyBinding", "all", {"policyName": "costs"}, namespace="")
HOOKS = thing(ADMISSION, "ValidatingWebhookConfiguration", "of-team-b", namespace="") | {
    "webhooks": [
        {"name": "pods.example.com", "clientConfig": {"service": {"namespace": "team-b", "name": "s"}}}
    ]
}
NEW = job(1, 1)


def refused_job(message, name="old", namespace="default", **own):
    """Return a Job without Pods, and the Event in which its controller repeats `message`."""
    about = {"apiVersion": "batch/v1", "kind": "Job", "namespace": namespace, "name": name, "uid": name}
    event = thing("v1", "Event", f"{name}.1", namespace=namespace, uid=f"event-{name}") | {
        "involvedObject": about,
        "type": "Warning",
        "reason": "FailedCreate",
        "message": f'Error creating: pods "{name}-x" is forbidden: {message}',
        "source": {"component": "job-controller"},
        "firstTimestamp": NOW,
        "lastTimestamp": NOW,
    }
    return [thing("batch/v1", "Job", name, job(2, 1, own=own)["spec"], namespace, uid=name), event]


def renamed(manifest):
    return manifest | {"metadata": {"name": "another"}}


def submit(store, *objects, later=(), after_s=60, manifest=NEW, deleted=(), **options):
    namespaces = [thing("v1", "Namespace", name, namespace="") for name in ("default", "other")]
    record = Advising(store, node("n1", cpu="8", gpu=8), *namespaces, *objects)
    record.see(node("n2"), *later, after_us=after_s * SECOND)
    targets = [(parse_kind_to_delete(kind), key) for kind, key in deleted]
    return whatif(
        record.cluster,
        lambda fork: [*delete_from_fork(fork, targets), *apply_to_fork(fork, [manifest])],
        **options,
    )


def mentions(answer):
    (submitted,) = answer.submitted
    found = (each for each in submitted.findings if each.code in RefusedByWebhookCheck.codes)
    return [each.summary for each in found if each.status is Effect.UNKNOWN]


@pytest.mark.parametrize(
    ("message", "summary"),
    [
        (DENIED, "ValidatingAdmissionPolicy costs is rejecting Job old, and may reject this job too"),
        (HOOK_DENIES, "the webhook pods.example.com is rejecting Job old, and may reject this job too"),
        (HOOK_DOWN, "the webhook pods.example.com is failing for Job old, and may fail for this job too"),
    ],
    ids=["policy", "webhook", "webhook that is down"],
)
def test_refusal_of_another_job_is_named_and_quoted(sqlite_store, message, summary):
    answer = submit(sqlite_store, POLICY, BINDING, HOOKS, *refused_job(message))
    assert (mentions(answer), answer.submitted[0].starts) == ([summary], True)
    text = " ".join(render_whatif(answer).plain.split())
    assert summary in text
    assert f"would start, unless {summary.partition(' is ')[0]} rejects it" in text
    assert f'job-controller says: Error creating: pods "old-x" is forbidden: {message}' in text
    assert "team-b" not in repr(answer.submitted)


def test_policy_is_named_once_for_all_jobs_that_it_refuses(sqlite_store):
    answer = submit(sqlite_store, *refused_job(DENIED), *refused_job(DENIED, "older"))
    assert mentions(answer) == [
        "ValidatingAdmissionPolicy costs is rejecting Job old and 1 more job, and may reject this job too"
    ]


OWNER = {"apiVersion": "batch/v1", "kind": "Job", "name": "old", "uid": "old", "controller": True}
CREATED = rfc3339(VIRTUAL_START_US + 30 * SECOND)
NEWER_POD = bound(
    thing("v1", "Pod", "old-y", spec_of(1), ownerReferences=[OWNER], creationTimestamp=CREATED), "n1"
)


@pytest.mark.parametrize(
    ("objects", "options"),
    [
        pytest.param(refused_job(DENIED), {"later": [NEWER_POD]}, id="the job has since created a Pod"),
        pytest.param(refused_job(DENIED), {"after_s": 31 * 60}, id="the Event is old"),
        pytest.param([refused_job(DENIED, "kept")[0], refused_job(DENIED)[1]], {}, id="the job is gone"),
        pytest.param(refused_job(DENIED, suspend=True), {}, id="the job is suspended"),
        pytest.param(refused_job(DENIED, namespace="other"), {}, id="another namespace"),
        pytest.param(refused_job('serviceaccount "a" not found'), {}, id="another kind of refusal"),
        pytest.param([renamed(POLICY), BINDING, *refused_job(DENIED)], {}, id="the policy is gone"),
        pytest.param([POLICY, renamed(BINDING), *refused_job(DENIED)], {}, id="the binding is gone"),
        pytest.param(
            [POLICY, renamed(POLICY), BINDING, *refused_job(DENIED)],
            {"deleted": [("validatingadmissionpolicy", "costs")]},
            id="the change deletes the policy",
        ),
        pytest.param(
            refused_job(DENIED),
            {"pod_dry_run": PodDryRun(lambda pod: json.loads(json.dumps(pod)), ())},
            id="a dry run accepts its Pods",
        ),
        pytest.param(
            refused_job(DENIED),
            {"manifest": lone_pod("p", 1), "dry_run": DryRun(asked=True, accepted=("Pod/default/p",))},
            id="a dry run accepts the single Pod",
        ),
    ],
)
def test_refusal_that_is_over_or_beside_the_point_is_not_named(sqlite_store, objects, options):
    assert mentions(submit(sqlite_store, *objects, **options)) == []


@pytest.mark.parametrize(
    "options",
    [
        pytest.param({"manifest": lone_pod("p", 1)}, id="a single Pod"),
        pytest.param({"manifest": job(1, 64)}, id="a job that is too large"),
        pytest.param({"deleted": [("job", "default/old")]}, id="the change deletes the refused job"),
        pytest.param(
            {"dry_run": DryRun(asked=True, accepted=("Job/default/train",))},
            id="no Pod was sent in the dry run",
        ),
    ],
)
def test_refusal_is_named_whatever_else_is_known_of_the_job(sqlite_store, options):
    assert len(mentions(submit(sqlite_store, POLICY, BINDING, *refused_job(DENIED), **options))) == 1


def test_refusal_in_a_status_does_not_age(sqlite_store):
    spec = {"type": "Python", "restartPolicy": {"type": "Always"}, "driver": {}, "executor": {"instances": 1}}
    state = {"state": "SUBMISSION_FAILED", "errorMessage": f'pods "etl-driver" is forbidden: {DENIED}'}
    spark = thing("sparkoperator.k8s.io/v1beta2", "SparkApplication", "etl", spec, uid="etl")
    answer = submit(sqlite_store, spark | {"status": {"applicationState": state}}, after_s=7200)
    assert mentions(answer) == [
        "ValidatingAdmissionPolicy costs is rejecting SparkApplication etl, and may reject this job too"
    ]
