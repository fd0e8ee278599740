"""The stage creation: each cause from the objects and from its Event, and what its remedies do."""

import re

import pytest

from ganger.domain.kube.phrase import Audience
from ganger.interpreting.creation.pod_security import ENFORCE_LABEL
from ganger.interpreting.findings.endless_jobs import RESTART_POLICY_ADVICE
from ganger.interpreting.findings.finding import Effect, Fix
from support.questions.asking import answer
from support.questions.creating import CREATED, case_of, creation_findings, job, spec_of, thing

GPU, GPUS = "nvidia.com/gpu", "requests.nvidia.com/gpu"
TWO_GPUS = spec_of({GPU: "2"}, {GPU: "2"})
EXCEEDED = f"exceeded quota: cap, requested: {GPUS}=2, used: {GPUS}=8, limited: {GPUS}=8"
HOOK_DOWN = 'Internal error occurred: failed calling webhook "pods.example.com": connection refused'
text = Audience("team").render


def quota(hard, used=None, *, name="cap", **spec):
    return thing("ResourceQuota", name, spec={"hard": hard, **spec}, status={"used": used or {}})


def limit_range(kind="Container", **item):
    return thing("LimitRange", "usual", spec={"limits": [{"type": kind, **item}]})


def namespace(level):
    made = thing("Namespace", "team", namespace="")
    made["metadata"]["labels"] = {ENFORCE_LABEL: level}
    return made


def pod_of(owner, number, spec=TWO_GPUS, *, phase="Running", **metadata):
    made = thing("Pod", f"{owner}-{number}", spec={**spec, "nodeName": "n"}, status={"phase": phase})
    reference = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "name": owner,
        "uid": f"uid-{owner}",
        "controller": True,
    }
    made["metadata"] |= {"ownerReferences": [reference], **metadata}
    return made


def event(message):
    about = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "namespace": "team",
        "name": "train",
        "uid": "uid-train",
    }
    return thing(
        "Event",
        "train.1",
        involvedObject=about,
        type="Warning",
        reason="FailedCreate",
        message=f'Error creating: pods "train-" is forbidden: {message}',
        source={"component": "job-controller"},
        firstTimestamp=CREATED,
        lastTimestamp=CREATED,
    )


def other(kind, api, **fields):
    return thing(kind, "other", api=f"{api}.k8s.io/v1", namespace="", **fields)


@pytest.fixture
def found(tmp_path):
    def findings(*objects):
        with case_of(tmp_path, *objects) as case:
            return creation_findings(case)

    return findings


def half_created(used="8", **metadata):
    pods = [
        pod_of("train", 0),
        pod_of("train", 1),
        pod_of("eval", 0, **metadata),
        pod_of("eval", 1, **metadata),
    ]
    return [job(TWO_GPUS, 4), job(TWO_GPUS, name="eval"), *pods, quota({GPUS: "8"}, {GPUS: used})]


def test_exceeded_quota_finding_has_amounts_users_and_remedies(tmp_path):
    with case_of(tmp_path, *half_created(), event(EXCEEDED)) as case:
        [finding] = creation_findings(case)
        assert [creation_findings(case.after_edits(each.edits)) for each in finding.remedies] == [[], []]
    assert (finding.status, finding.agrees, finding.said.by) == (Effect.BLOCKS, True, "job-controller")
    summary, limit, users, rejected = map(text, finding.facts)
    assert re.search(f"4 more {GPU}.*ResourceQuota cap has 0 free", summary)
    assert f"{GPUS} is 8" in limit
    assert "its own Pods (4), Job eval (4)" in users
    assert "2 of its 4 Pods" in rejected
    wait, raised = finding.remedies
    assert (wait.kind, wait.subjects) == (Fix.WAIT_FOR_JOBS, ("Job/team/eval",))
    assert (raised.kind.json_name, raised.after) == ("raiseQuota", "12")
    patch = '{"spec":{"hard":{"requests.nvidia.com/gpu":"12"}}}'
    (command,) = raised.commands
    assert command.text == f"kubectl patch resourcequota cap --type=merge -p '{patch}' -n team"


def test_quota_used_by_unread_pods_still_counts_on_a_forked_cluster(tmp_path):
    with case_of(tmp_path, job(TWO_GPUS), quota({GPUS: "8"}, {GPUS: "6"})) as case:
        [finding] = creation_findings(case)
        [after] = creation_findings(case.after_edits(()))
    assert text(finding.facts[2]) == "the quota is used by Pods that were not read (6)"
    assert "1 of its 2 Pods" in text(finding.facts[3])
    assert after.facts[:3] == finding.facts[:3]
    assert "1 of its 2 Pods" in text(after.facts[3])


def test_job_behind_a_service_gets_the_quota_at_best_and_only_the_lasting_holder():
    four_gpus = spec_of({GPU: "4"}, {GPU: "4"})
    service = pod_of("serve", 0, {**four_gpus, "restartPolicy": "Always"}, ownerReferences=[])
    ending = [job(TWO_GPUS, 1, name="eval"), pod_of("eval", 0)]
    node = thing("Node", "n", namespace="", status={"allocatable": {GPU: "16", "pods": "110"}})
    objects = [node, job(four_gpus, 1), service, *ending, quota({GPUS: "6"}, {GPUS: "6"})]
    main = answer(objects, "Job/team/train").findings[0]
    summary, limit, users, *_, advice = main.clauses
    assert re.search(f"4 {GPU}.*ResourceQuota cap has 2 free at best", summary)
    assert re.findall(r"\d+", limit) == ["6", "4"]
    assert "Pod serve-0 (4)" in users
    assert "eval" not in main.text
    assert (advice,) == RESTART_POLICY_ADVICE


def test_quota_used_by_terminating_pods_gives_status_waits(found):
    [finding] = found(*half_created(deletionTimestamp="2026-01-01T00:00:30Z", deletionGracePeriodSeconds=30))
    assert finding.status is Effect.WAITS


def test_quota_with_terminating_scope_counts_only_pods_with_a_deadline(found):
    timed = {**TWO_GPUS, "activeDeadlineSeconds": 60}
    [finding] = found(
        job(timed), pod_of("a", 0, timed), pod_of("b", 0), quota({"pods": "2"}, scopes=["Terminating"])
    )
    assert text(finding.facts[2]) == "the quota is used by Job a (1)"


def test_one_remedy_raises_all_exceeded_quotas(found):
    [finding] = found(job(TWO_GPUS), quota({GPUS: "2"}), quota({"pods": "1"}, name="few"))
    assert [text(each.phrase) for each in finding.remedies] == [
        f"raise {GPUS} of ResourceQuota cap to 4 and pods of ResourceQuota few to 2"
    ]


def test_quota_event_blocks_job_even_if_template_lacks_that_request(found):
    [finding] = found(job(spec_of()), quota({GPUS: "8"}, {GPUS: "8"}), event(EXCEEDED))
    assert (finding.status, finding.agrees) == (Effect.BLOCKS, None)


def test_injected_sidecar_without_limits_required_by_quota_blocks_job(found):
    said = event("failed quota: cap: must specify limits.cpu for: proxy")
    [finding] = found(job(spec_of(limits={"cpu": "1"})), quota({"limits.cpu": "9"}), said)
    assert finding.status is Effect.BLOCKS
    assert re.search("ResourceQuota cap .*limits.cpu.*container proxy.* added", text(finding.summary))


CAUSES = [
    ("quotaExceeded", TWO_GPUS, [quota({GPUS: "2"})], EXCEEDED, "spec.hard for requests.nvidia.com/gpu is 2"),
    (
        "quotaNeedsResources",
        TWO_GPUS,
        [quota({"limits.cpu": "9"})],
        "failed quota: cap: must specify limits.cpu for: main",
        "to set limits.cpu",
    ),
    (
        "limitRange",
        spec_of(limits={"cpu": "4"}),
        [limit_range(max={"cpu": "2"})],
        "maximum cpu usage per Container is 2, but limit is 4",
        "at most 2 cpu per container",
    ),
    (
        "limitRange",
        spec_of({"cpu": "2"}, {"cpu": "5"}),
        [limit_range("Pod", maxLimitRequestRatio={"cpu": "2"})],
        "cpu max limit to request ratio per Pod is 2",
        "a ratio of 2.5",
    ),
    (
        "invalidTemplate",
        spec_of({"cpu": "2"}),
        [limit_range(default={"cpu": "500m"})],
        'Pod "a" is invalid: spec.containers[0].resources.requests: Invalid value',
        "default cpu limit of 500m",
    ),
    (
        "serviceAccountMissing",
        spec_of(serviceAccountName="runner"),
        [thing("ServiceAccount", "default")],
        'serviceaccount "runner" not found',
        "ServiceAccount runner does not exist",
    ),
    (
        "runtimeClassMissing",
        spec_of(runtimeClassName="kata"),
        [other("RuntimeClass", "node")],
        'pod rejected: RuntimeClass "kata" not found',
        "RuntimeClass kata does not exist",
    ),
    (
        "priorityClassMissing",
        spec_of(priorityClassName="high"),
        [other("PriorityClass", "scheduling", value=1)],
        "no PriorityClass with name high was found",
        "PriorityClass high does not exist",
    ),
    (
        "priorityMismatch",
        spec_of(priority=5),
        [other("PriorityClass", "scheduling", value=1, globalDefault=True)],
        "the integer value of priority (5) must not be provided in pod spec",
        "the default PriorityClass other requires 1",
    ),
    (
        "podSecurity",
        spec_of(hostPID=True),
        [namespace("baseline")],
        'violates PodSecurity "baseline:latest": host namespaces',
        "forbids hostPID",
    ),
]


@pytest.mark.parametrize(
    ("cause", "spec", "objects", "message", "words"), CAUSES, ids=[row[0] for row in CAUSES]
)
class TestEachCause:
    def test_cause_is_found_from_objects_without_an_event(self, found, cause, spec, objects, message, words):
        [finding] = found(job(spec), *objects)
        assert (finding.code, finding.status, finding.said) == (f"creation.{cause}", Effect.BLOCKS, None)
        assert words in " ".join(map(text, finding.facts))
        assert [each.status for each in found(job(spec, suspend=True), *objects)] == [Effect.WOULD_BLOCK]

    def test_cause_is_found_from_the_event_alone(self, found, cause, spec, objects, message, words):
        [finding] = found(job(spec), event(message))
        assert (finding.code, finding.status) == (f"creation.{cause}", Effect.BLOCKS)
        assert finding.said.message.endswith(message)

    def test_each_remedy_clears_the_cause_and_an_empty_edit_does_not(
        self, tmp_path, cause, spec, objects, message, words
    ):
        with case_of(tmp_path, job(spec), *objects, event(message)) as case:
            [finding] = creation_findings(case)
            left = [
                creation_findings(case.after_edits(each.edits)) for each in finding.remedies if each.edits
            ]
            assert [each.needs_change for each in creation_findings(case.after_edits(()))] == [True]
        assert finding.agrees is True
        assert left
        assert not any(left)


@pytest.mark.parametrize(
    ("cause", "message"),
    [
        ("webhookFailed", HOOK_DOWN),
        ("webhookDenied", f'admission webhook "pods.example.com" denied the request: {EXCEEDED}'),
        ("policyDenied", "ValidatingAdmissionPolicy 'labels' with binding 'all' denied request: no team"),
        ("refused", "the moon is full"),
    ],
)
def test_webhook_or_policy_denial_event_blocks_until_a_newer_pod_exists(found, cause, message):
    [finding] = found(job(TWO_GPUS), event(message))
    assert (finding.code, finding.status, finding.agrees) == (f"creation.{cause}", Effect.BLOCKS, None)
    assert not any(each.edits for each in finding.remedies)
    assert (
        found(job(TWO_GPUS), event(message), pod_of("train", 0, creationTimestamp="2026-01-01T00:01:00Z"))
        == []
    )


def test_stale_quota_event_gives_status_waits_after_quota_was_raised(found):
    [finding] = found(job(TWO_GPUS), quota({GPUS: "16"}, {GPUS: "8"}), event(EXCEEDED))
    assert finding.status is Effect.WAITS


def test_job_with_all_its_pods_has_no_creation_findings(found):
    assert found(job(TWO_GPUS, 1), pod_of("train", 0), quota({GPUS: "0"}), event(HOOK_DOWN)) == []


@pytest.mark.parametrize(
    ("spec", "policy", "field"),
    [
        (spec_of({"cpu": "many"}), quota({"cpu": "1"}), "quantities must match"),
        (spec_of(hostNetwork="yes"), quota({"cpu": "1"}), "hostNetwork"),
        (TWO_GPUS, quota({"cpu": "many"}), "ResourceQuota cap: spec.hard.cpu: Invalid value: 'many'"),
        (TWO_GPUS, limit_range(max={"cpu": "many"}), "LimitRange usual: spec.limits.max.cpu"),
    ],
)
def test_unparsable_field_gives_not_judged_finding_that_names_it(found, spec, policy, field):
    [finding] = found(job(spec), policy)
    assert field in text(finding.clauses[0])
    assert (finding.code, finding.status) == ("creation.notJudged", Effect.UNKNOWN)


def test_terminating_namespace_blocks_pod_creation(found):
    team = namespace("privileged")
    assert found(job(TWO_GPUS), team) == []
    team["metadata"]["deletionTimestamp"] = CREATED
    [finding] = found(job(TWO_GPUS), team)
    assert (finding.code, finding.status) == ("creation.namespaceTerminating", Effect.BLOCKS)


def test_pod_count_quota_gets_remedy_to_delete_pods_of_another_job(found):
    [finding] = found(*half_created()[:-1], quota({"count/pods": "4"}, {"count/pods": "4"}))
    assert (finding.remedies[-1].kind.json_name, text(finding.remedies[-1].phrase)) == (
        "delete",
        "remove the Pods of Job eval",
    )
